"""Client library for Tallymesh. Begin with `Client` and `Operation`."""
from ._client import Client, Delivery, Event, EventStream
from ._errors import (ConflictError, Error, InvalidValueError, OutcomeUnknownError, RefusedError, RequestError,
                      UnavailableError)
from ._http import Gateway
from ._operation import Operation, Receipt
from ._values import Encrypted

__version__ = "0.9.0"
__all__ = ["Client", "ConflictError", "Delivery", "Encrypted", "Error", "Event", "EventStream", "Gateway", "InvalidValueError",
           "Operation", "OutcomeUnknownError", "Receipt", "RefusedError", "RequestError", "UnavailableError"]
