"""What reads return, and its conversion from the JSON of a node. Nothing here uses the network."""
from __future__ import annotations

from dataclasses import dataclass, replace
from datetime import datetime, timedelta, timezone
from typing import Any

from ._errors import UnavailableError
from ._http import member
from ._operation import Table
from ._values import Encrypted, native, type_of


@dataclass(frozen=True)
class Delivery:
    """A row that a contract has distributed to this account or its node."""

    number: int  # in the node's inbox, ascending
    table: str
    key: tuple[Any, ...]
    row: dict[str, Any] | None  # as it is now; None if it was deleted
    author: str
    deadline_ms: int | None  # since 1970


def why_undecrypted(delivery: Delivery) -> str:
    """Empty if the row has all values that are meant for its recipient."""
    for name, value in (delivery.row or {}).items():
        if isinstance(value, Encrypted) and value.reason != "not_a_reader":
            cause = "the account lacks the scope decrypt" if value.reason == "no_scope" else value.reason
            return f"the delivery {delivery.number} stays open, because {delivery.table}.{name} cannot be decrypted: {cause}"
    return ""


@dataclass(frozen=True)
class Event:
    """`data` is the event as the node has sent it. A change also has typed values, and an erasure `key` or `earlier_key`."""

    id: str
    kind: str
    data: dict[str, Any]
    table: str | None = None
    key: tuple[Any, ...] | None = None
    before: dict[str, Any] | None = None
    after: dict[str, Any] | None = None
    earlier_key: tuple[Any, ...] | None = None  # remove the values that the row `identity` had under this key
    anonymised: tuple[str, ...] = ()  # the erased fields, if the row stays without them
    identity: str | None = None  # of the row; it stays the same under a new key


@dataclass(frozen=True)
class Migration:
    """The version of a contract whose activation has changed a row."""

    contract: str
    version: int
    proposal: str


@dataclass(frozen=True)
class Change:
    """An entry in the history of a row."""

    key: tuple[Any, ...]  # that the row had then
    height: int
    time: datetime
    operation_id: str
    author: str  # of a migration: who has stored the values before
    action: str  # "store", "delete", or "retire" if the row has left the table because of its age
    before: dict[str, Any] | None  # None if there was no row, or if it was erased
    after: dict[str, Any] | None
    erased: bool
    migration: Migration | None
    old_key: tuple[Any, ...] | None  # a change of the key is a delete with `new_key`, and then a store with `old_key`
    new_key: tuple[Any, ...] | None
    anonymises: bool = False  # this store has taken personal fields away, and has no `before`


def untyped_event(event_id: str, kind: str, data: Any) -> Event:
    anonymised = member(data, "anonymised", list) if "anonymised" in data else ()
    return Event(event_id, kind, dict(data), data.get("table"), anonymised=tuple(anonymised), identity=data.get("identity"))


@dataclass(frozen=True)
class Decoder:
    """Reads what one gateway has sent about one table."""

    table: Table
    is_fallback: bool  # not the first gateway

    def _value(self, name: str, received: Any, form: Any) -> Any:
        table = self.table
        if form and (form.get("mixed") or name in form["changed"] or name not in table.fields):
            value = Encrypted(received["encrypted"]) if isinstance(received, dict) else received
        else:
            value = native(type_of(table.fields, name, table.name), received, f"{table.name}.{name}")
        # The other reasons depend on the account, so its own node would give them, too.
        if self.is_fallback and value == Encrypted("no_key"):
            advice = "try again when the first gateway is back, or add the gateway of a node that may read this field"
            raise UnavailableError("cannot_decrypt", f"this node has no key to decrypt {table.name}.{name}; {advice}")
        return value

    def row(self, fields: Any, form: Any = None) -> dict[str, Any]:
        """A value that had another type in an earlier version of the contract stays a text."""
        return {name: self._value(name, received, form) for name, received in fields.items() if received is not None}

    def key(self, values: list[Any]) -> tuple[Any, ...]:
        if len(values) != len(self.table.key_fields):
            raise ValueError("a key has another number of values")
        return tuple(self.row(dict(zip(self.table.key_fields, values))).values())

    def _row_in(self, data: Any, name: str) -> dict[str, Any] | None:
        return None if data.get(name) is None else self.row(data[name], data.get(name + "_form"))

    def _key_in(self, data: Any, name: str) -> tuple[Any, ...] | None:
        return None if data.get(name) is None else self.key(member(data, name, list))

    def delivery(self, data: Any) -> Delivery:
        key, row = self.key(member(data, "key", list)), None if data["row"] is None else self.row(data["row"])
        return Delivery(member(data, "number", int), self.table.name, key, row, member(data, "author", str), data.get("deadline_ms"))

    def event(self, event_id: str, kind: str, data: Any) -> Event:
        key, earlier_key = self._key_in(data, "key"), self._key_in(data, "earlier_key")
        before, after = self._row_in(data, "before"), self._row_in(data, "after")
        return replace(untyped_event(event_id, kind, data), key=key, earlier_key=earlier_key, before=before, after=after)

    def change(self, data: Any, requested_key: list[str]) -> Change:
        migration = None
        if (facts := data.get("migration")) is not None:
            migration = Migration(member(facts, "contract", str), member(facts, "version", int), member(facts, "proposal", str))
        return Change(
            key=self._key_in(data, "key") or self.key(requested_key),
            height=member(data, "height", int),
            time=datetime(1970, 1, 1, tzinfo=timezone.utc) + timedelta(milliseconds=member(data, "time_ms", int)),
            operation_id=member(data, "operation", str),
            author=member(data, "author", str),
            action=member(data, "action", str),
            before=self._row_in(data, "before"),
            after=self._row_in(data, "after"),
            erased="erased" in data and member(data, "erased", bool),
            migration=migration,
            old_key=self._key_in(data, "old_key"),
            new_key=self._key_in(data, "new_key"),
            anonymises="anonymises" in data and member(data, "anonymises", bool),
        )
