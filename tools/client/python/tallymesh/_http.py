"""HTTP with one gateway. Each response has a deadline and a limit of size. Redirects and proxies are not used."""
from __future__ import annotations

import contextlib
import http.client
import io
import json
import os
import re
import socket
import ssl
import time
from dataclasses import dataclass, field
from decimal import Decimal
from typing import Any, Iterator, TypeVar
from urllib.parse import urlsplit

from ._errors import BadCertificateError, Error, InvalidValueError, RequestError, UnavailableError, bad_response

T = TypeVar("T")
MAX_RESPONSE_BYTES = 64 * 1024 * 1024
MAX_EVENT_BYTES = 16 * 1024 * 1024
_MAX_IDLE_S = 2  # a node closes idle connections, and a write that meets this has an unknown outcome
# What the code that reads a response raises if the response has another form.
MALFORMED = (ValueError, LookupError, TypeError, AttributeError, ArithmeticError, RecursionError)


@dataclass(frozen=True)
class Gateway:
    """The address of a node, such as "https://hq.example.com:8700", and the account's token there."""

    url: str
    token: str = field(repr=False)

    def __post_init__(self) -> None:
        if not re.fullmatch(r"https?://[^/?#@\s]+/?", self.url) or not urlsplit(self.url).hostname:
            raise InvalidValueError("bad_config", "the URL of a gateway must be http://HOST:PORT or https://HOST:PORT")
        if not re.fullmatch(r"[!-~]+", self.token):
            raise InvalidValueError("bad_config", f"the token for {self.url} is empty, or has whitespace")


def member(parent: Any, name: str, kind: type[T]) -> T:
    value = parent[name]
    if type(value) is not kind or (isinstance(value, int) and not 0 <= value < 2**63):
        raise ValueError(f"{name} is no valid {kind.__name__}")
    return value


def _integer(text: str) -> int:
    if len(text) > 20:  # the conversion takes quadratic time
        raise ValueError("a number is too long")
    return int(text)


def parse_json(raw: bytes) -> Any:
    return json.loads(raw.decode(), parse_int=_integer, parse_float=Decimal)


class _Reader(io.RawIOBase):
    """The timeout of a socket begins again with each byte, so a slow server could hold a call for ever."""

    def __init__(self, connected: socket.socket, exchange: Exchange) -> None:
        self._socket, self._exchange = connected, exchange

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        left_s = self._exchange.deadline - time.monotonic()
        if left_s <= 0:
            raise socket.timeout("timed out")
        self._socket.settimeout(left_s)
        return self._socket.recv_into(buffer)

    def makefile(self, _: str) -> io.BufferedReader:
        return io.BufferedReader(self)


class Endpoint:
    """A gateway and its idle connections. Any thread."""

    def __init__(self, gateway: Gateway, ca_file: Any, timeout_s: float) -> None:
        self.gateway, self.timeout_s = gateway, timeout_s
        self.address = urlsplit(gateway.url)
        self._port = self.address.port or (443 if self.address.scheme == "https" else 80)
        self._tls = ssl.create_default_context(cafile=ca_file) if self.address.scheme == "https" else None
        self.idle: list[tuple[float, socket.socket, int]] = []  # with the process, because a forked one needs its own

    def connect(self) -> socket.socket:
        with contextlib.suppress(IndexError):
            while True:
                since, connected, process = self.idle.pop()
                try:
                    if process == os.getpid() and time.monotonic() - since < _MAX_IDLE_S:
                        connected.setblocking(False)
                        connected.recv(1)  # returns if the node has closed it
                except (BlockingIOError, ssl.SSLWantReadError):
                    return connected
                except OSError:
                    pass
                connected.close()
        try:
            connected = socket.create_connection((self.address.hostname, self._port), self.timeout_s)
            connected.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            return self._tls.wrap_socket(connected, server_hostname=self.address.hostname) if self._tls else connected
        except ssl.SSLCertVerificationError as problem:
            advice = "check the host name in the URL, ca_file, and that the certificate has not expired"
            message = f"{self.gateway.url}: its certificate is not accepted ({problem.verify_message}); {advice}"
            raise BadCertificateError("bad_certificate", message) from problem
        except OSError as problem:
            failure = UnavailableError("tls_failed" if isinstance(problem, ssl.SSLError) else "unreachable", f"cannot connect: {problem}")
            failure.was_received = False
            raise failure from problem

    def request(self, path: str, body: bytes | None = None) -> Any:
        with contextlib.closing(Exchange(self)) as exchange:
            exchange.send(path, body)
            return parse_json(exchange.read_all())

    def close(self) -> None:
        with contextlib.suppress(IndexError):
            while True:
                self.idle.pop()[1].close()


class Exchange:
    """One request and its response. Only `interrupt` is for other threads."""

    def __init__(self, endpoint: Endpoint) -> None:
        self.endpoint = endpoint
        self.deadline = time.monotonic() + endpoint.timeout_s
        self._socket = endpoint.connect()
        self._is_reusable = False
        reader: Any = _Reader(self._socket, self)
        self._response = http.client.HTTPResponse(reader)

    def send(self, path: str, body: bytes | None = None) -> None:
        """Raises an error unless the status is 200 or 202."""
        head = (
            f"{'POST' if body else 'GET'} {path} HTTP/1.1\r\nHost: {self.endpoint.address.netloc}\r\n"
            f"Authorization: Bearer {self.endpoint.gateway.token}\r\n"
        )
        if body:
            head += f"Content-Type: application/json\r\nContent-Length: {len(body)}\r\n"
        self._socket.settimeout(self.endpoint.timeout_s)
        self._socket.sendall(head.encode() + b"\r\n" + (body or b""))
        self._response.begin()
        if self._response.status not in (200, 202):
            raise self._failure(self._response.status)

    def _failure(self, status: int) -> Error:
        try:
            problem = parse_json(self.read_all())
            code, message = member(problem, "code", str)[:64], member(problem, "detail", str)[:2000]
        except MALFORMED:  # not from a node, so perhaps from a proxy that has passed the request on
            return bad_response(f"status {status}")
        if code == "unsigned_operation":  # the node replaces such a row before it checks the signature
            message += "; check the key file. A set that is not atomic can also have an invalid row, which an atomic one would name"
        if 400 <= status < 500 and status not in (408, 429):
            return RequestError(code, f"{self.endpoint.gateway.url}: {message} ({code})", status)
        failure = UnavailableError(code, f"{message} ({code})")
        failure.was_received = code != "catching_up"  # after 429, a batch that was forwarded can still be executed
        if re.fullmatch("[0-9]{1,6}", seconds := self._response.getheader("Retry-After", "")):
            failure.retry_after = int(seconds)
        return failure

    def _pieces(self) -> Iterator[bytes]:
        return iter(lambda: self._response.read1(65536), b"")

    def read_all(self) -> bytes:
        body = bytearray()
        for piece in self._pieces():
            body += piece
            if len(body) > MAX_RESPONSE_BYTES:
                raise bad_response("it is larger than 64 MiB")
        if self._response.length:
            raise bad_response("it ends early")
        self._is_reusable = not self._response.will_close
        return bytes(body)

    def frames(self) -> Iterator[tuple[str, str, bytes]]:
        """Id, kind and data of each complete server-sent event."""
        line, data, event_id, kind = bytearray(), bytearray(), "", ""
        for piece in self._pieces():
            *ends, rest = piece.split(b"\n")
            for end in ends:
                line += end
                text, line = line[:-1] if line.endswith(b"\r") else line, bytearray()
                name, _, content = text.partition(b":")
                content = content[1:] if content.startswith(b" ") else content
                if name == b"data":
                    data += content + b"\n"
                elif name == b"id":
                    event_id = content.decode()
                elif name == b"event":
                    kind = content.decode()
                elif not text:
                    if event_id or kind:
                        yield event_id, kind, bytes(data)
                    data, event_id, kind = bytearray(), "", ""
            line += rest
            if len(line) + len(data) > MAX_EVENT_BYTES:
                raise bad_response("an event is larger than 16 MiB")
        raise UnavailableError("interrupted", "the stream of events has ended")

    def interrupt(self) -> None:
        with contextlib.suppress(OSError):
            socket.socket.shutdown(self._socket, socket.SHUT_RDWR)  # that of SSLSocket is not for other threads

    def close(self) -> None:
        if self._is_reusable:
            self.endpoint.idle.append((time.monotonic(), self._socket, os.getpid()))
        else:
            self._socket.close()


@contextlib.contextmanager
def talking_to(endpoint: Endpoint) -> Iterator[None]:
    """Turns a broken connection or a malformed response into an UnavailableError that names the gateway."""
    try:
        try:
            yield
        except Error:
            raise
        except (OSError, http.client.HTTPException) as problem:
            code = "timeout" if isinstance(problem, socket.timeout) else "interrupted"
            raise UnavailableError(code, f"no complete answer: {problem!r:.200}") from problem
        except MALFORMED as problem:
            raise bad_response(f"{type(problem).__name__}: {problem}") from problem
    except UnavailableError as failure:
        failure.args = (f"{endpoint.gateway.url}: {failure}",)
        raise
