"""Client library for Tallymesh. Begin with `Client` and `Operation`."""
from ._client import Client, EventStream
from ._errors import (
    BadCertificateError,
    ConflictError,
    Error,
    InvalidValueError,
    OutcomeUnknownError,
    RefusedError,
    RequestError,
    UnavailableError,
)
from ._http import Gateway
from ._operation import Operation, Receipt
from ._results import Change, Delivery, Event, Migration
from ._values import Encrypted

__version__ = "0.9.0"
__all__ = [
    "BadCertificateError",
    "Change",
    "Client",
    "ConflictError",
    "Delivery",
    "Encrypted",
    "Error",
    "Event",
    "EventStream",
    "Gateway",
    "InvalidValueError",
    "Migration",
    "Operation",
    "OutcomeUnknownError",
    "Receipt",
    "RefusedError",
    "RequestError",
    "UnavailableError",
]
