"""Operations, their typed form and signature, and receipts. Nothing here uses the network."""
from __future__ import annotations

import copy
import hashlib
import json
import os
import re
import struct
import time
from dataclasses import dataclass
from typing import Any, Iterable, Mapping, Sequence
from uuid import UUID

from nacl.signing import SigningKey

from ._errors import InvalidValueError
from ._http import member
from ._values import Type, canonical, canonical_fields, encode, sized, text_of, type_of

_MAX_OPERATION_BYTES = 256 * 1024


def checked_id(given: str | UUID) -> str:
    if not re.fullmatch(r"[0-9a-f]{32}|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", str(given).lower()):
        raise InvalidValueError("malformed", "an id must be a UUID, or 32 hexadecimal characters")
    return str(given).lower().replace("-", "")


def listed(key: Any) -> list[Any]:
    return list(key) if isinstance(key, (list, tuple)) else [key]


class Operation:
    """A change. However often it is submitted within 35 days, it is executed once, because it keeps its `id`.

    `table` is "contract.table". A key is one value, or a tuple. `expect` is a word such as "absent", or a
    mapping with old values. Pass an `id` only to repeat an operation, for example after a restart.
    """

    def __init__(self, contract: str, action: str, arguments: Mapping[str, Any], id: str | UUID | None = None) -> None:
        self.id = f"{time.time_ns() // 10**6:012x}{os.urandom(10).hex()}" if id is None else checked_id(id)
        self._contract, self._action = contract, action
        self._arguments = copy.deepcopy(dict(arguments))  # each attempt must send the same
        self._deliveries: list[None] = []  # one for each request that a gateway may have taken; a list is safe for threads

    def __repr__(self) -> str:
        return f"<Operation {self.id} {self._contract}.{self._action}>"

    @staticmethod
    def _on(table: str, action: str, id: str | UUID | None, **arguments: Any) -> Operation:
        contract, _, name = table.partition(".")
        if not contract or not name:
            raise InvalidValueError("unknown_table", f"the table {table!r} is invalid, expected CONTRACT.TABLE")
        return Operation(contract, action, {"table": name, **arguments}, id)

    @staticmethod
    def store(
        table: str,
        row: Mapping[str, Any],
        *,
        expect: str | Mapping[str, Any] | None = None,
        add: Mapping[str, Any] | None = None,
        id: str | UUID | None = None,
    ) -> Operation:
        """Inserts a row, or changes the given fields. None removes a value. `add` adds to numbers."""
        return Operation._on(table, "store", id, row=dict(row), expect=expect, add=add)

    @staticmethod
    def delete(table: str, key: Any, *, expect: str | Mapping[str, Any] | None = None, id: str | UUID | None = None) -> Operation:
        return Operation._on(table, "delete", id, key=listed(key), expect=expect)

    @staticmethod
    def rekey(
        table: str, key: Any, row: Mapping[str, Any], *, expect: str | Mapping[str, Any] | None = None, id: str | UUID | None = None
    ) -> Operation:
        """Gives a row the key in `row`. It keeps its other values, but `row` must have all encrypted ones."""
        return Operation._on(table, "rekey", id, key=listed(key), row=dict(row), expect=expect)

    @staticmethod
    def erase(table: str, key: Any, reason: str, *, fields: Sequence[str] | None = None, id: str | UUID | None = None) -> Operation:
        """Removes a row and the values in its history for good. With `fields`, the row stays without these personal fields: it is anonymised."""
        return Operation._on(table, "erase", id, key=listed(key), reason=reason, fields=fields)

    @staticmethod
    def call(contract: str, action: str, arguments: Mapping[str, Any] | None = None, *, id: str | UUID | None = None) -> Operation:
        return Operation(contract, action, arguments or {}, id)

    @staticmethod
    def store_rows(
        table: str,
        rows: Iterable[Mapping[str, Any]],
        *,
        atomic: bool = True,
        expect: str | Sequence[Any] | None = None,
        id: str | UUID | None = None,
    ) -> Operation:
        """Up to 1,000 rows with the same fields. `expect` is one word for all, or a condition for each."""
        rows = list(rows)
        fields = sorted(rows[0]) if rows else []
        if any(sorted(row) != fields for row in rows):
            raise InvalidValueError("malformed_arguments", "all rows of a set must have the same fields")
        return Operation._on(
            table, "store", id, fields=fields, rows=[[row[name] for name in fields] for row in rows], atomic=atomic, expect=expect
        )

    @staticmethod
    def delete_rows(
        table: str, keys: Iterable[Any], *, atomic: bool = True, expect: str | Sequence[Any] | None = None, id: str | UUID | None = None
    ) -> Operation:
        return Operation._on(table, "delete", id, keys=[listed(key) for key in keys], atomic=atomic, expect=expect)

    @staticmethod
    def transaction(steps: Iterable[Operation], *, id: str | UUID | None = None) -> Operation:
        """Up to 1,000 steps that take effect together or not at all. Their own ids are not used."""
        return Operation("", "transaction", {"steps": [(step._contract, step._action, step._arguments) for step in steps]}, id)


@dataclass(frozen=True)
class Receipt:
    """The result of an operation that is final."""

    id: str
    height: int
    ok: bool
    result: str  # such as "done", "no_change" or "conflict"
    detail: str
    step: int | None  # the first step or row that was refused, from 1
    returned: Any  # what the action has returned; numbers are texts
    refused_rows: dict[int, str]  # of a set that is not atomic: the result for each refused row, from 1

    @staticmethod
    def _read(answer: Any, operation_id: str) -> Receipt | None:
        if answer["id"] != operation_id:
            raise ValueError("it is about another operation")
        if answer["status"] in ("accepted", "pending"):
            return None
        ok, result = member(answer, "ok", bool), member(answer, "result", str)
        if answer["status"] != "finalized" or ok != (result in ("done", "no_change")):
            raise ValueError("it is no receipt")
        groups = answer.get("returned", {}).get("refused", []) if result == "rows_refused" else []
        return Receipt(
            operation_id,
            member(answer, "height", int),
            ok,
            result,
            member(answer, "detail", str),
            answer.get("step"),
            answer.get("returned"),
            {int(row): group["result"] for group in groups for row in group["rows"]},
        )


class Table:
    def __init__(self, published: Any) -> None:
        self.name = member(published, "table", str)
        self.fields = {name: Type.parse(text) for name, text in published["fields"].items()}
        self.key_fields = member(published, "key", list)

    def values(self, names: Sequence[str], given: Sequence[Any], has_limits: bool = True) -> list[Any]:
        if len(given) != len(names):
            raise InvalidValueError("malformed_arguments", f"{self.name} needs one value for each of: {', '.join(names)}")
        return [
            canonical(type_of(self.fields, name, self.name), each, f"{self.name}.{name}", has_limits) for name, each in zip(names, given)
        ]

    def field_names(self, given: Any) -> list[str]:
        if not isinstance(given, (list, tuple)) or not given or not all(isinstance(name, str) for name in given):
            raise InvalidValueError("malformed_arguments", "fields must be a list with at least one name")
        for name in given:
            type_of(self.fields, name, self.name)
        return list(given)

    def condition(self, given: Any) -> Any:
        if isinstance(given, (list, tuple)):
            return [self.condition(each) for each in given]
        if isinstance(given, Mapping):
            digests = {name: each for name, each in given.items() if str(name).startswith("sha256(")}  # the node checks them
            values = {name: each for name, each in given.items() if name not in digests}
            return {**canonical_fields(self.fields, values, self.name), **digests}
        if given not in (None, "absent", "present", "new", "deleted", "not_erased"):
            raise InvalidValueError("malformed_arguments", 'expect must be a word such as "absent", or old values')
        return given


class Schema:
    """The types of tables and actions, from /v1/tables and /v1/contracts."""

    def __init__(self, tables: Any, contracts: Any) -> None:
        self.created = time.monotonic()
        self._tables = {each["table"]: each for each in tables}
        self._actions = {f"{each['contract']}.{action['action']}": action["params"] for each in contracts for action in each["actions"]}
        self._parsed: dict[str, Table] = {}

    def table(self, name: str) -> Table:
        if name not in self._tables:
            raise InvalidValueError("unknown_table", f"there is no table {name!r}, or the account has no right to it")
        if name not in self._parsed:
            self._parsed[name] = Table(self._tables[name])
        return self._parsed[name]

    def parameters(self, action: str) -> Type:
        if action not in self._actions:
            raise InvalidValueError("unknown_action", f"there is no action {action!r}")
        return Type("record", members={name: Type.parse(text) for name, text in self._actions[action].items()})


class Request:
    """An operation with canonical values. A node converts them in the same way before it checks the signature."""

    def __init__(self, operation: Operation, schema: Schema) -> None:
        self._operation, self._schema = operation, schema
        self.has_secrets = False  # values of encrypted fields
        self.body: dict[str, Any] = {"id": operation.id}
        if operation._contract:
            arguments = self._typed(operation._contract, operation._action, operation._arguments)
            self.body.update(contract=operation._contract, action=operation._action, arguments=arguments)
        else:
            arguments = {"steps": [[*step[:2], self._typed(*step)] for step in operation._arguments["steps"]]}
            self.body["steps"] = [dict(zip(("contract", "action", "arguments"), step)) for step in arguments["steps"]]
        self.encoding = encode(arguments)[1:]
        if len(self.encoding) > _MAX_OPERATION_BYTES:
            raise InvalidValueError("too_large", "the operation is larger than 256 KiB; split it")

    def _typed(self, contract: str, action: str, given: dict[str, Any]) -> dict[str, Any]:
        if action not in ("store", "delete", "rekey", "erase", "distribute"):
            parameters = self._schema.parameters(f"{contract}.{action}")
            typed: dict[str, Any] = canonical(parameters, given, f"{contract}.{action}")
            self._note_secrets(parameters.members, typed)
            return typed
        table = self._schema.table(f"{contract}.{given.get('table')}")
        typed = {name: each for name, each in given.items() if each is not None}
        for name, each in typed.items():
            if name in ("row", "add"):
                typed[name] = canonical_fields(table.fields, each, table.name, has_limits=name == "row")
            elif name == "expect":
                typed[name] = table.condition(each)
            elif name == "key":
                typed[name] = table.values(table.key_fields, listed(each))
            elif name == "fields" and action == "erase":
                typed[name] = table.field_names(each)
            elif name in ("rows", "keys"):
                typed[name] = [table.values(given.get("fields", table.key_fields), row) for row in each]
        if "rows" in typed or "keys" in typed:
            typed.setdefault("independent", not typed.setdefault("atomic", True))
        rows = [dict(zip(typed["fields"], row)) for row in typed.get("rows", [])]
        for row in [typed.get("row"), *listed(typed.get("expect")), *rows]:
            self._note_secrets(table.fields, row)
        return typed

    def _note_secrets(self, fields: dict[str, Type], row: Any) -> None:
        if isinstance(row, dict) and any(declared.is_encrypted and row.get(name) is not None for name, declared in fields.items()):
            self.has_secrets = True

    def digest(self, session: Any, valid_until_ms: int) -> bytes:
        """See "Digests" in messages/README.md."""
        operation = self._operation
        names = b"".join(sized(each.encode()) for each in (operation._contract, operation._action, session["name"]))
        parts = (
            bytes.fromhex(session["chain"]),
            bytes.fromhex(operation.id) + names + struct.pack("<q", valid_until_ms) + session["home_index"].to_bytes(2, "little"),
            struct.pack("<I", len(self.encoding)) + hashlib.sha256(b"a\0" + self.encoding).digest(),
        )
        return hashlib.blake2b(
            b"".join(struct.pack("<Q", len(part)) + part for part in parts), digest_size=32, salt=b"tm.parts", person=b"tm.author"
        ).digest()

    def sign(self, key: SigningKey, session: Any, valid_until_ms: int) -> None:
        self.body.update(valid_until=valid_until_ms, signature=key.sign(self.digest(session, valid_until_ms)).signature.hex())

    def to_json(self) -> bytes:
        return json.dumps(self.body, default=text_of, ensure_ascii=False, separators=(",", ":")).encode()


def load_key(path: str | os.PathLike[str]) -> SigningKey:
    """Reads a file of `tally account key`."""
    with open(path, "rb") as file:
        if os.name == "posix" and os.fstat(file.fileno()).st_mode & 0o077:
            raise InvalidValueError("bad_config", f"the key file {path} is readable by other users; run: chmod 600 {path}")
        seed = file.read(66)
    if not re.fullmatch(rb"[0-9a-fA-F]{64}\n?", seed):
        raise InvalidValueError("bad_config", f"{path} is no key file; create one with `tally account key`")
    return SigningKey(bytes.fromhex(seed.decode()))
