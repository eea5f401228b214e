"""What a call can raise. The class says whether an operation has taken effect."""
from __future__ import annotations

from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from ._operation import Receipt


class Error(Exception):
    """The message is for people. `code` is for programs, such as "unknown_field"."""

    def __init__(self, code: str, message: str) -> None:
        super().__init__(message)
        self.code = code

    def __reduce__(self) -> tuple[Any, ...]:  # pools of processes pickle exceptions
        return type(self).__new__, (type(self), *self.args), self.__dict__


class InvalidValueError(Error, ValueError):
    """A name or value does not fit the contract, or not exactly. Nothing was sent."""


class RequestError(Error):
    """The node has not accepted the request; `status` is that of HTTP. Nothing was executed."""

    def __init__(self, code: str, message: str, status: int) -> None:
        super().__init__(code, message)
        self.status = status


class BadCertificateError(Error):
    """The TLS certificate of the gateway is not trusted, has expired, or is for another name. Nothing was sent."""


class UnavailableError(Error):
    """No gateway has given a valid answer in time. Nothing was executed."""

    retry_after = 0.0  # seconds, as the node has asked
    was_received = True  # false if the gateway has certainly not taken the request


class RefusedError(Error):
    """The operation is final, and has changed nothing. `code` is the result in its `receipt`."""

    def __init__(self, receipt: Receipt) -> None:
        step = f" in step or row {receipt.step}" if receipt.step else ""
        super().__init__(receipt.result, f"operation {receipt.id} was refused{step}: {receipt.result} ({receipt.detail})")
        self.receipt = receipt


class ConflictError(RefusedError):
    """What the operation expects does not hold. Read again, and submit a new operation."""


class OutcomeUnknownError(Error):
    """The operation may have been executed, or may still be. Submit it again with the same id to find out."""

    def __init__(self, operation_id: str, cause: Error) -> None:
        super().__init__(
            "outcome_unknown",
            f"the outcome of operation {operation_id} is unknown; " f"submit it again with the same id. The last problem: {cause}",
        )
        self.operation_id = operation_id


def bad_response(problem: object) -> UnavailableError:
    return UnavailableError("bad_response", f"invalid response: {str(problem)[:200]}")
