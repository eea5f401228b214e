"""Retries, fail-over, lists, histories, events and deliveries."""
from __future__ import annotations

import os
import random
import re
import threading
import time
from typing import Any, Callable, Iterable, Iterator, Literal, Mapping, Sequence, TypeVar
from urllib.parse import quote, urlencode
from uuid import UUID

from ._errors import (
    BadCertificateError,
    ConflictError,
    Error,
    InvalidValueError,
    OutcomeUnknownError,
    RefusedError,
    RequestError,
    UnavailableError,
    bad_response,
)
from ._http import Endpoint, Exchange, Gateway, member, parse_json, talking_to
from ._operation import Operation, Receipt, Request, Schema, checked_id, listed, load_key
from ._results import Change, Decoder, Delivery, Event, untyped_event, why_undecrypted
from ._values import canonical, text_of, type_of

T = TypeVar("T")
_VALID_FOR_MS = 3_600_000
_MAX_SCHEMA_AGE_S = 60
_MAX_SILENCE_S = 30  # a stream sends something every 15 s
_MAX_HANDED_OVER = 1000  # numbers that one operation covers
_INBOX_CURSOR_S = 60


def _escaped(text: str) -> str:
    return quote(text, safe="") if text.strip(".") else text.replace(".", "%2E")  # proxies resolve "." and ".."


def _row_path(table: str, key_texts: list[str]) -> str:
    return f"/v1/tables/{_escaped(table)}/rows/{','.join(map(_escaped, key_texts))}"


def _key_texts(schema: Schema, table: str, key: Any) -> list[str]:
    declared = schema.table(table)
    return [text_of(value) for value in declared.values(declared.key_fields, listed(key), has_limits=False)]


def _next_cursor(page: Any, cursor: str | None) -> str | None:
    following = None if page["next"] is None else member(page, "next", str)
    if following is not None and following in ("", cursor):
        raise bad_response("it is not the next page")
    return following


def _require_home(endpoint: Endpoint, why: str) -> None:
    session = endpoint.request("/v1/session")
    if session["standing"] == "guest":
        raise InvalidValueError("bad_config", f"only {session['host']} {why}; make it the first gateway")


class Client:
    """Reads and writes as one account. Threads can share a client.

    The first gateway must be that of the account's own node. Reads go to the next gateway if one fails. So do
    operations, if `key_file` has the account's key. `timeout` limits each request, and `retry_for` says how long
    to begin new rounds of the gateways, both in seconds. `ca_file` replaces the certificates of the system.
    """

    def __init__(
        self,
        *gateways: Gateway,
        key_file: str | os.PathLike[str] | None = None,
        ca_file: str | os.PathLike[str] | None = None,
        timeout: float = 10,
        retry_for: float = 30,
        consistency: Literal["local", "bounded", "latest"] = "bounded",
    ) -> None:
        if not gateways or timeout <= 0:
            raise InvalidValueError("bad_config", "a client needs a gateway, and a timeout above 0")
        self._endpoints = [Endpoint(gateway, ca_file, timeout) for gateway in gateways]
        self._current = self._endpoints[0]
        self._inbox_cursors: dict[str | None, tuple[int | None, float]] = {}  # by table: where to go on, and until when
        self._key = None if key_file is None else load_key(key_file)
        self._retry_for, self._consistency = retry_for, consistency
        self._wait_ms = min(max(int(timeout * 800), 1), 300_000)  # so the node answers before the timeout
        self._lock = threading.Lock()
        self._min_height = 0
        self._schema: Schema | None = None
        self._session: Any = None  # set once: as another account, the same id would be executed again

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Closes the idle connections. Close each stream of events by itself."""
        for endpoint in self._endpoints:
            endpoint.close()

    @property
    def min_height(self) -> int:
        """Reads wait until their node has this block: that of the newest receipt."""
        return self._min_height

    def read_after(self, height: int) -> None:
        """Also read the writes up to this height, such as those of another client."""
        with self._lock:
            self._min_height = max(self._min_height, height)

    def submit(self, operation: Operation) -> Receipt:
        """Waits until the operation is final. Raises RefusedError if it was refused, and OutcomeUnknownError if
        there is no receipt but may be one. After any other Error, this object was not executed. If you have made it
        with the id of an earlier attempt, that one may have been: ask `receipt` before you use a new id.

        A set that is not atomic returns its receipt also if some rows were refused: check `refused_rows`.
        """
        deadline = time.monotonic() + self._retry_for
        try:
            try:
                receipt = self._submit(operation, deadline)
            except RequestError as failure:
                if failure.code != "unsigned_operation" or self._key is None:
                    raise
                self._schema = None  # the signature covers the types, which may have changed
                receipt = self._submit(operation, deadline)
        except Error as failure:
            if operation._deliveries:
                raise OutcomeUnknownError(operation.id, failure) from failure
            raise
        self.read_after(receipt.height)
        if receipt.ok or receipt.result == "rows_refused":
            return receipt
        raise (ConflictError if receipt.result == "conflict" else RefusedError)(receipt)

    def _submit(self, operation: Operation, deadline: float) -> Receipt:
        def prepare(endpoint: Endpoint) -> Request:
            request = self._with_schema(endpoint, lambda schema: Request(operation, schema))
            if self._key is not None and not request.has_secrets:
                if self._session is None:
                    session = endpoint.request("/v1/session")
                    request.digest(session, 0)  # fails if the session is malformed
                    with self._lock:
                        self._session = self._session or session
                request.sign(self._key, self._session, time.time_ns() // 10**6 + _VALID_FOR_MS)
            return request

        def send(endpoint: Endpoint) -> Receipt:
            operation._deliveries.append(None)
            try:
                answer = endpoint.request(f"/v1/operations?wait=finalized&timeout_ms={self._wait_ms}", body)
            except (BadCertificateError, RequestError, UnavailableError) as failure:
                if not isinstance(failure, UnavailableError) or not failure.was_received:
                    operation._deliveries.pop()
                raise
            receipt = Receipt._read(answer, operation.id)
            if receipt is None:
                raise UnavailableError("pending", "the operation is not final yet")
            return receipt

        request = self._retry(prepare, deadline=deadline)
        body, home = request.to_json(), self._endpoints[0]
        if request.has_secrets:
            self._retry(lambda endpoint: _require_home(endpoint, "may encrypt these values"), home, deadline)
        return self._retry(send, None if "signature" in request.body else home, deadline)

    def receipt(self, operation_id: str | UUID) -> Receipt | None:
        """None does not mean that the operation has failed: it may still be executed."""
        wanted = checked_id(operation_id)
        found = self._retry(lambda endpoint: self._find(endpoint, f"/v1/operations/{wanted}", lambda answer: Receipt._read(answer, wanted)))
        self.read_after(found.height if found else 0)
        return found

    def get(self, table: str, key: Any) -> dict[str, Any] | None:
        """The row with this key (one value, or a tuple), or None. Fields without a value are left out."""

        def attempt(endpoint: Endpoint) -> dict[str, Any] | None:
            texts = self._with_schema(endpoint, lambda schema: _key_texts(schema, table, key))

            def read(entry: Any) -> dict[str, Any]:
                if [str(each).lower() if isinstance(each, bool) else each for each in entry["key"]] != texts:
                    raise bad_response("it has another row")
                return self._decoded(endpoint, table, lambda decoder: decoder.row(entry["row"], entry.get("form")))

            return self._find(endpoint, _row_path(table, texts), read)

        return self._retry(attempt)

    def rows(
        self, table: str, where: Mapping[str, Any] | None = None, *, descending: bool = False, page_rows: int = 1000
    ) -> Iterator[dict[str, Any]]:
        """`where` has the first fields of the key or of an index, the last perhaps as "day.gte", .gt, .lte or .lt.

        A list by key has the rows of one block, also if it moves to another gateway. A list by an index stays at its gateway.
        """

        def conditions(schema: Schema) -> dict[str, str]:
            fields, texts = schema.table(table).fields, {}
            for condition, given in (where or {}).items():
                name, _, relation = condition.partition(".")
                declared = type_of(fields, name, table)
                text = texts[f"{name}.{relation or 'eq'}"] = text_of(canonical(declared, given, f"{table}.{name}", has_limits=False))
                if declared.is_optional and given is not None and not text and relation in ("", "eq"):
                    raise InvalidValueError("unsupported", f"{table}.{name}: a node would read an empty value as no value")
            return texts

        def next_page(endpoint: Endpoint) -> tuple[Endpoint, Any, list[tuple[Any, dict[str, Any]]]]:
            after = cursor if endpoint is source else None  # only its own node accepts a cursor
            query = {"limit": page_rows, "descending": "true" if descending else None, "at": height, "after": after}
            path = self._read_path(f"/v1/tables/{_escaped(table)}/rows", {**self._with_schema(endpoint, conditions), **query})
            page = endpoint.request(path)
            _next_cursor(page, after)
            if height not in (None, member(page, "height", int) if "height" in page else None):
                raise bad_response("it is not the next page")

            def read(decoder: Decoder) -> list[tuple[Any, dict[str, Any]]]:
                return [(member(entry, "key", list), decoder.row(entry["row"], page.get("form"))) for entry in member(page, "rows", list)]

            return endpoint, page, self._decoded(endpoint, table, read)

        source = cursor = height = last_key = None
        is_repeating = False
        while source is None or cursor is not None:
            endpoint, page, entries = self._retry(next_page, source if height is None else None, first=source)
            if endpoint is not source:
                is_repeating = last_key is not None
            source, cursor, height = endpoint, page["next"], page.get("height")
            for key, row in entries:
                if is_repeating:
                    is_repeating = key != last_key
                else:
                    last_key = key
                    yield row
        if is_repeating:
            raise UnavailableError("interrupted", f"the list of {table} cannot continue, because its last row was erased; begin again")

    def history(self, table: str, key: Any, *, follow: bool = True, page_changes: int = 100) -> Iterator[Change]:
        """The changes of the row with this key, newest first; none if there never was such a row.

        It follows the row to its earlier keys. With `follow=False`, it has all rows that have had this one key.
        After the first page it stays at its gateway, because only that one accepts the cursor.
        """

        def next_page(endpoint: Endpoint) -> tuple[Endpoint, str | None, list[Change]]:
            texts = self._with_schema(endpoint, lambda schema: _key_texts(schema, table, key))
            query = {"limit": page_changes, "follow": None if follow else "false", "before": cursor}
            try:
                page = endpoint.request(self._read_path(_row_path(table, texts) + "/history", query))
            except RequestError as failure:
                if failure.code == "not_found" and cursor is None:
                    return endpoint, None, []
                raise
            entries = member(page, "changes", list)
            changes = self._decoded(endpoint, table, lambda decoder: [decoder.change(entry, texts) for entry in entries])
            return endpoint, _next_cursor(page, cursor), changes

        source = cursor = None
        while source is None or cursor is not None:
            source, cursor, changes = self._retry(next_page, source)
            yield from changes

    def events(self, *tables: str, after: str | None = None, kinds: Sequence[str] = ("change", "erase")) -> EventStream:
        """The events of these tables, or of all. `after` is the id of the last event that you have processed;
        "0-0" begins with the first block, and None with the next one."""
        return EventStream(self, {"table": ",".join(tables) or None, "kinds": ",".join(kinds) or None}, after)

    def deliveries(self, table: str | None = None, *, wait: float = 0, limit: int = 100) -> list[Delivery]:
        """The oldest deliveries that the account may take, from its own node. They come again until you acknowledge them.
        Empty if there is none for `wait` seconds. After a grant of rights, older deliveries can take a minute to appear.
        One with a value that the account should be able to decrypt, but cannot, is left out. If it finds only such ones, it
        raises UnavailableError with the code cannot_decrypt. The next call goes on, and they are tried again after a minute."""

        def next_page(endpoint: Endpoint) -> tuple[int, list[Delivery]]:
            _require_home(endpoint, "has the account's deliveries")
            wait_ms = min(max(int((end - time.monotonic()) * 1000), 0), self._wait_ms, 60_000)
            page = endpoint.request(self._read_path("/v1/deliveries", {"table": table, "limit": limit, "after": after, "wait_ms": wait_ms}))
            entries = member(page, "deliveries", list)
            taken = [self._decoded(endpoint, member(entry, "table", str), lambda decoder: decoder.delivery(entry)) for entry in entries]
            return member(page, "next", int), taken

        end, short_pages = time.monotonic() + wait, 0
        after, expires = self._inbox_cursors.get(table, (None, 0.0))
        if expires <= time.monotonic():  # the account may have got more rights
            after, expires = None, time.monotonic() + _INBOX_CURSOR_S
        while True:  # a page can have only deliveries to others
            reached, fetched = self._retry(next_page, self._endpoints[0])
            found = [each for each in fetched if not why_undecrypted(each)]
            # After a recovery the numbers have a gap, so one short page need not be the last.
            short_pages = short_pages + 1 if after is not None and reached - after < _MAX_HANDED_OVER else 0
            is_at_end = reached == after or short_pages > 1
            after = found[0].number - 1 if found else reached
            self._inbox_cursors[table] = (after, expires)
            if fetched and not found:
                raise UnavailableError("cannot_decrypt", why_undecrypted(fetched[0]))
            if found or is_at_end and time.monotonic() >= end:
                return found

    def acknowledge(self, deliveries: Iterable[Delivery]) -> None:
        """Hands them over, so that they do not come again. It can be repeated. Raises as `submit` does."""
        numbers = sorted({each.number for each in deliveries})
        while numbers:
            part = [each - numbers[0] for each in numbers if each - numbers[0] < _MAX_HANDED_OVER]
            only = sum(1 << each for each in part).to_bytes(part[-1] // 8 + 1, "little")
            self.submit(Operation.call("distribution", "hand_over", {"first": numbers[0], "last": numbers[0] + part[-1], "only": only}))
            del numbers[: len(part)]

    def _retry(
        self, attempt: Callable[[Endpoint], T], only: Endpoint | None = None, deadline: float | None = None, first: Endpoint | None = None
    ) -> T:
        deadline = time.monotonic() + self._retry_for if deadline is None else deadline
        pause_s = 0.05
        untrusted: dict[Endpoint, BadCertificateError] = {}  # this call does not try them again
        while True:
            start = self._endpoints.index(first or self._current)
            failures: list[Error] = list(untrusted.values())
            refusal = None
            for endpoint in [only] if only else self._endpoints[start:] + self._endpoints[:start]:
                if endpoint in untrusted:
                    continue
                try:
                    with talking_to(endpoint):
                        result = attempt(endpoint)
                    self._current = self._current if endpoint in (only, first) else endpoint
                    return result
                except BadCertificateError as failure:
                    untrusted[endpoint] = failure
                    failures.append(failure)
                except (UnavailableError, RequestError) as failure:
                    # Each gateway has its own token, and another node can stop admitting the account.
                    is_barred = failure.code == "forbidden" and endpoint is not self._endpoints[0]
                    if isinstance(failure, RequestError) and failure.status != 401:
                        if not is_barred:
                            raise
                        refusal = failure
                    failures.append(failure)
            temporary = [each for each in failures if isinstance(each, UnavailableError)]
            if refusal or not temporary:
                raise refusal or failures[0]
            wait_s = max(pause_s * random.uniform(0.5, 1), min(each.retry_after for each in temporary))
            if time.monotonic() + wait_s > deadline:
                cause = next((each for each in temporary if each.code == "cannot_decrypt"), temporary[0])
                raise UnavailableError(cause.code, "; ".join(map(str, failures))) from cause
            time.sleep(wait_s)
            pause_s = min(2 * pause_s, 1)

    def _read_path(self, path: str, query: Mapping[str, Any] | None = None) -> str:
        query = {**(query or {}), "min_height": self._min_height or None, "timeout_ms": self._wait_ms}
        if self._consistency != "bounded" and not (self._consistency == "latest" and query.get("at")):
            query = {**query, "consistency": self._consistency}
        return f"{path}?{urlencode({name: each for name, each in query.items() if each is not None}, quote_via=quote)}"

    def _find(self, endpoint: Endpoint, path: str, read: Callable[[Any], T]) -> T | None:
        try:
            answer = endpoint.request(self._read_path(path))
        except RequestError as failure:
            if failure.code == "not_found":
                return None
            raise
        return read(answer)

    def _with_schema(self, endpoint: Endpoint, use: Callable[[Schema], T]) -> T:
        schema = self._schema
        if schema and time.monotonic() - schema.created < _MAX_SCHEMA_AGE_S:
            try:
                return use(schema)
            except InvalidValueError:
                pass  # the contract may have a new version
        self._schema = None
        schema = Schema(endpoint.request(self._read_path("/v1/tables")), endpoint.request(self._read_path("/v1/contracts")))
        result = use(schema)
        self._schema = schema
        return result

    def _sees(self, endpoint: Endpoint, table: str) -> bool:
        """An account gets the events of its own erasures, also if it has no other right to the table."""
        try:
            self._with_schema(endpoint, lambda schema: schema.table(table))
        except InvalidValueError:
            return False
        return True

    def _decoded(self, endpoint: Endpoint, table: str, decode: Callable[[Decoder], T]) -> T:
        is_fallback = endpoint is not self._endpoints[0]
        try:
            return self._with_schema(endpoint, lambda schema: decode(Decoder(schema.table(table), is_fallback)))
        except InvalidValueError as problem:
            raise bad_response(problem) from None


def _place(event_id: str) -> tuple[int, int]:
    found = re.fullmatch(r"([0-9]{1,18})-([0-9]{1,10})(-[0-9a-f]{1,64})?", event_id)
    if not found:
        raise ValueError(f"{event_id[:64]!r} is no id of an event, such as 75-1")
    return int(found[1]), int(found[2])


class EventStream(Iterator[Event]):
    """Each event once and in order, also after a broken connection. After an error, it can be read on.
    One thread reads; any thread can close it, which ends the iteration."""

    def __init__(self, client: Client, query: dict[str, Any], after: str | None) -> None:
        self._client, self._query = client, query
        self._last_id = after
        self._place = (-1, 0) if after is None else _place(after)
        self._closed = threading.Event()
        client._retry(self._open)

    @property
    def last_id(self) -> str:
        """Pass it as `after` to continue with the next event."""
        return self._last_id or ""

    def __enter__(self) -> EventStream:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self._closed.set()
        if exchange := self._exchange:
            exchange.interrupt()
            exchange.close()

    def _open(self, endpoint: Endpoint) -> None:
        if self._closed.is_set():
            return
        exchange = Exchange(endpoint)
        try:
            exchange.send(self._client._read_path("/v1/events", {**self._query, "after": self._last_id}))
            self._frames = exchange.frames()
            if self._last_id is None:  # the stream begins with its place
                first_id, _, _ = next(self._frames)
                self._place, self._last_id = _place(first_id), first_id
        except BaseException:
            exchange.close()
            raise
        self._exchange: Exchange | None = exchange

    def __next__(self) -> Event:
        client, deadline = self._client, None
        while not self._closed.is_set():
            exchange = self._exchange
            if exchange is None:
                client._retry(self._open, deadline=deadline)
                continue
            place, start = self._place, time.monotonic()
            try:
                with talking_to(exchange.endpoint):
                    event = self._read(exchange)
            except BaseException as failure:  # also KeyboardInterrupt, after which a frame may be lost
                self._exchange = None
                exchange.close()
                if self._closed.is_set() and isinstance(failure, Error):
                    break
                if not isinstance(failure, UnavailableError) or (deadline and time.monotonic() > deadline):
                    raise
                deadline = deadline or time.monotonic() + client._retry_for
                client._current = client._endpoints[(client._endpoints.index(exchange.endpoint) + 1) % len(client._endpoints)]
                self._closed.wait(random.uniform(0.05, 0.25))
                continue
            if event:
                return event
            if self._place != place or time.monotonic() - start > _MAX_SILENCE_S / 3:  # progress, or a heartbeat
                deadline = None
        self.close()
        raise StopIteration

    def _read(self, exchange: Exchange) -> Event | None:
        exchange.deadline = time.monotonic() + _MAX_SILENCE_S + exchange.endpoint.timeout_s
        event_id, kind, raw = next(self._frames)
        data: Any = parse_json(raw) if kind else None
        if kind == "error":
            code, detail = member(data, "code", str)[:64], member(data, "detail", str)[:2000]
            if code == "forbidden":
                raise RequestError(code, f"{exchange.endpoint.gateway.url}: {detail} ({code})", 403)
            raise UnavailableError(code, f"{detail} ({code})")
        if kind == "behind" or _place(event_id) <= self._place:
            return None
        if kind == "contract":
            self._client._schema = None
        if kind == "change" or kind == "erase" and self._client._sees(exchange.endpoint, data["table"]):
            event: Event | None = self._client._decoded(
                exchange.endpoint, data["table"], lambda decoder: decoder.event(event_id, kind, data)
            )
        else:
            event = untyped_event(event_id, kind, data) if kind else None
        self._place, self._last_id = _place(event_id), event_id
        return event
