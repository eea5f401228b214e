"""Converts between Python's values and the types of a contract, exactly or not at all.

A canonical value is what the chain stores: None, bool, int, Decimal (up to 18 digits, with the scale of its
field), str, bytes, list or dict. All other types are texts with one spelling.
"""
from __future__ import annotations

import math
import re
import struct
from dataclasses import dataclass, field
from datetime import date, datetime, timedelta, timezone
from decimal import ROUND_HALF_EVEN, ROUND_UP, Context, Decimal
from fractions import Fraction
from typing import Any, Callable, Mapping
from uuid import UUID

from ._errors import InvalidValueError, bad_response

_TOKEN = re.compile(r'".{0,64}?"(?=[,}])|[^\s"{}(),=]+|[{}()=]', re.S)
_TIME = r"(\d{4})-(\d\d)-(\d\d)%s(\d\d):(\d\d):(\d\d)(?:\.(\d{1,6})0*)?"
_MAX_NUMBER_CHARACTERS = 1100


@dataclass(frozen=True)
class Encrypted:
    """In place of a value that the account cannot decrypt."""

    reason: str  # such as "not_a_reader"


@dataclass
class Type:
    kind: str
    options: dict[str, str] = field(default_factory=dict)
    members: dict[str, Type] = field(default_factory=dict)  # of a record; the element of a list has the name ""
    choices: str = ""  # quotes within a choice are not escaped, so this text is only searched
    is_optional: bool = False
    is_encrypted: bool = False

    @staticmethod
    def parse(text: str) -> Type:
        """Reads a type as a node publishes it, such as optional(decimal{scale=2})."""
        if found := re.fullmatch(r"(optional\()?(encrypted\()?one_of\{(.*)\}\)*", text, re.S):
            return Type("one_of", choices=found[3], is_optional=bool(found[1]), is_encrypted=bool(found[2]))
        return _take_type(_TOKEN.findall(text)[::-1])

    @property
    def is_long_decimal(self) -> bool:
        return int(self.options.get("precision", 0)) > 18


def _take_type(tokens: list[str]) -> Type:
    kind, _ = tokens.pop(), tokens.pop()
    if kind in ("optional", "encrypted"):
        inner = _take_type(tokens)
        tokens.pop()
        setattr(inner, "is_" + kind, True)
        return inner
    parsed = Type(kind)
    if kind == "list":
        parsed.members[""] = _take_type(tokens)
    while (name := tokens.pop()) != "}":
        if kind == "one_of":
            parsed.choices += name + ", "
        elif tokens.pop() == "=":
            if kind == "record":
                parsed.members[name] = _take_type(tokens)
            else:
                parsed.options[name] = tokens.pop().strip('"')
    return parsed


def _match(pattern: str, value: Any, expected: str) -> re.Match[str]:
    found = re.fullmatch(pattern, value, re.A) if isinstance(value, str) else None
    if not found:
        raise ValueError(expected)
    return found


def _number(value: Any, pattern: str, expected: str) -> Decimal:
    if isinstance(value, bool) or not isinstance(value, (int, Decimal)):
        _match(pattern, value, expected)
    number = Decimal(value)
    digits, exponent = number.as_tuple()[1:]
    if number.is_finite() and max(len(digits), abs(int(exponent))) > _MAX_NUMBER_CHARACTERS:
        raise ValueError("a number with fewer digits")
    return number


def _decimal(declared: Type, value: Any) -> Decimal | str:
    scale = int(declared.options["scale"])
    if not 0 <= scale <= 38:
        raise bad_response(f"a decimal has the scale {scale}")
    number = _number(value, r"[+-]?\d+(\.\d+)?", "a Decimal, an int or their text, never a float")
    units = Fraction(number) * 10**scale
    if units.denominator != 1:
        raise ValueError(f"a number with at most {scale} decimals")
    if not (abs(units) < 10**38 if declared.is_long_decimal else -(2**63) <= units < 2**63):
        raise ValueError("a number with fewer digits")
    exact = Decimal(f"{units}e-{scale}")
    return format(exact, "f") if declared.is_long_decimal else exact


def _nearest(number: Decimal, kind: str) -> float:
    if kind == "float64":
        return float(number)
    step = Fraction(2) ** max(math.frexp(float(number))[1] - 24, -149)  # by way of a double, it would round twice
    nearest = math.copysign(round(Fraction(number) / step) * step, number)
    return nearest if abs(nearest) < 2**128 else math.inf


def _shortest(number: float, kind: str) -> Decimal:
    candidates = (
        Context(digits, rounding, -999, 999, traps=[]).normalize(Decimal.from_float(number))
        for digits in range(1, 18)
        for rounding in (ROUND_HALF_EVEN, ROUND_UP)
    )
    return next(each for each in candidates if _nearest(each, kind) == number) if number else Decimal.from_float(number)


def _float(kind: str, value: Any) -> str:
    given = (
        Decimal.from_float(value)
        if isinstance(value, float)
        else _number(value, r"[+-]?\d+(\.\d+)?([eE][+-]?\d{1,4})?|NaN|-?Infinity", "a float")
    )
    if not given.is_finite():
        return "NaN" if given.is_nan() else str(given)
    if isinstance(value, float) and _nearest(given, kind) != value:
        given = Decimal(float.__repr__(value))  # Python has no float32, so 0.1 means these digits
    number = _nearest(given, kind)
    if math.isinf(number):
        raise ValueError("a smaller number")
    short = _shortest(number, kind)
    if given not in (short, Decimal.from_float(number)):
        raise ValueError(f"a number that a {kind} holds without rounding")
    if not number or -4 <= short.adjusted() < 15:
        return format(Decimal.from_float(number) if number.is_integer() else short, "f")
    return f"{format(short, 'e').partition('e')[0]}e{short.adjusted():+03d}"


def _time(kind: str, value: Any) -> str:
    if isinstance(value, datetime):
        value = (value if value.utcoffset() is None else value.astimezone(timezone.utc)).isoformat()
    if kind == "datetime":
        found = _match(_TIME % "T" + r"(?:Z|([+-])([01]\d|2[0-3]):([0-5]\d))", value, "a datetime with a time zone, in whole microseconds")
    else:
        found = _match(_TIME % "[T ]", value, "a datetime without a time zone, in whole microseconds")
    year, month, day, hour, minute, second = map(int, found.groups()[:6])
    time = datetime(year, month, day, hour, minute, second, int((found[7] or "").ljust(6, "0")))
    if kind == "datetime" and found[8]:
        time -= timedelta(hours=int(found[8] + found[9]), minutes=int(found[8] + found[10]))
    return time.isoformat(timespec="microseconds") + ("Z" if kind == "datetime" else "")


def _scalar(declared: Type, value: Any) -> Any:
    kind = declared.kind
    if kind in ("text", "one_of", "json"):
        if not isinstance(value, str):
            raise ValueError("a str")
        return value.encode().decode()  # refuses half a surrogate pair
    if kind == "int64":
        number = _number(value, r"-?\d+", "an int")
        if not -(2**63) <= number < 2**63 or number != int(number):
            raise ValueError("an int of 64 bits")
        return int(number)
    if kind == "decimal":
        return _decimal(declared, value)
    if kind in ("float32", "float64"):
        return _float(kind, value)
    if kind in ("datetime", "local_datetime"):
        return _time(kind, value)
    if kind == "bool":
        return value if isinstance(value, bool) else _match("true|false", value, "a bool")[0] == "true"
    if kind == "bytes":
        return bytes(value) if isinstance(value, (bytes, bytearray)) else bytes.fromhex(_match("[0-9a-fA-F]*", value, "bytes")[0])
    if kind == "date":
        text = value.isoformat() if isinstance(value, date) else value
        return date.fromisoformat(_match(r"\d{4}-\d\d-\d\d", text, "a date without a time")[0]).isoformat()
    if kind == "uuid":
        text = str(value) if isinstance(value, UUID) else value
        return _match(r"(?i)[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", text, "a UUID")[0].lower()
    raise ValueError(f"a {kind}")


def _fits(declared: Type, value: Any) -> bool:
    options = declared.options
    if declared.kind == "one_of":
        return f'"{value}"' in declared.choices
    if "precision" in options:
        return len(Decimal(value).as_tuple().digits) <= int(options["precision"])
    size = len(value) if isinstance(value, (str, bytes, list)) else value
    return not ("min" in options and size < Decimal(options["min"]) or "max" in options and size > Decimal(options["max"]))


def canonical(declared: Type, value: Any, name: str, has_limits: bool = True) -> Any:
    """Errors do not show the value, because they end in logs."""
    if value is None:
        if declared.is_optional:
            return None
        raise InvalidValueError("missing_field", f"{name} needs a value")
    if declared.kind == "record" and isinstance(value, Mapping):
        members = canonical_fields(declared.members, value, name)
        return {member: each for member, each in members.items() if each is not None}
    if declared.kind == "list" and isinstance(value, (list, tuple)):
        value = [canonical(declared.members[""], each, f"{name}[{i}]") for i, each in enumerate(value)]
    else:
        try:
            value = _scalar(declared, value)
        except (ValueError, ArithmeticError) as problem:
            expected = problem if type(problem) is ValueError else f"a valid {declared.kind}"
            raise InvalidValueError("wrong_type", f"{name} cannot take this {type(value).__name__}: {expected}") from None
    if has_limits and not _fits(declared, value):
        raise InvalidValueError("out_of_range", f"{name} is out of range: {declared.options or declared.choices}")
    return value


def type_of(fields: Mapping[str, Type], name: str, owner: str) -> Type:
    if name not in fields:
        raise InvalidValueError("unknown_field", f"{owner} has no {name!r}; it has {', '.join(fields)}")
    return fields[name]


def canonical_fields(fields: Mapping[str, Type], given: Mapping[str, Any], owner: str, has_limits: bool = True) -> dict[str, Any]:
    if not isinstance(given, Mapping):
        raise InvalidValueError("malformed_arguments", f"{owner} needs a mapping of names to values")
    return {name: canonical(type_of(fields, name, owner), each, f"{owner}.{name}", has_limits) for name, each in given.items()}


def text_of(value: Any) -> str:
    """A canonical value in JSON or in a URL."""
    if isinstance(value, Decimal):
        return format(value, "f")
    if isinstance(value, bool):
        return "true" if value else "false"
    return value.hex() if isinstance(value, bytes) else "" if value is None else str(value)


_NATIVE: dict[str, Callable[[Any], Any]] = {
    "decimal": Decimal,
    "float32": float,
    "float64": float,
    "uuid": UUID,
    "date": date.fromisoformat,
    "datetime": lambda text: datetime.fromisoformat(text[:-1] + "+00:00"),
    "local_datetime": datetime.fromisoformat,
}


def native(declared: Type, received: Any, name: str) -> Any:
    """A value of a response. Another spelling than the canonical one shows that the type has changed."""
    if declared.is_encrypted and isinstance(received, dict):
        return Encrypted(received["encrypted"])
    value = canonical(declared, received, name, has_limits=False)
    if value is not None and not isinstance(received, bool) and text_of(value) != received:
        raise InvalidValueError("wrong_type", f"{name} is no {declared.kind}")
    return _NATIVE[declared.kind](value) if value is not None and declared.kind in _NATIVE else value


def sized(raw: bytes) -> bytes:
    return struct.pack("<I", len(raw)) + raw


def encode(value: Any) -> bytes:
    """A canonical value in the encoding of messages/README.md."""
    if value is None:
        return b"\0"
    if isinstance(value, bool):
        return bytes([1, value])
    if isinstance(value, int):
        return struct.pack("<Bq", 2, value)
    if isinstance(value, Decimal):
        return struct.pack("<BqB", 3, int(text_of(value).replace(".", "")), -int(value.as_tuple().exponent))
    if isinstance(value, str):
        return b"\4" + sized(value.encode())
    if isinstance(value, bytes):
        return b"\5" + sized(value)
    if isinstance(value, list):
        return struct.pack("<BI", 6, len(value)) + b"".join(map(encode, value))
    if not isinstance(value, dict):
        raise InvalidValueError("wrong_type", f"an argument cannot be a {type(value).__name__}")
    return struct.pack("<BI", 7, len(value)) + b"".join(sized(name.encode()) + encode(value[name]) for name in sorted(value))
