"""Does with the Python library what libraries_test.py asks for. Probe.java is the same in Java."""
import datetime, decimal, itertools, json, pickle, sys, threading, uuid

import tallymesh
from tallymesh import Client, Gateway, Operation
from tallymesh._operation import Request, Schema, load_key
from tallymesh._values import native, text_of

CHINA = datetime.timezone(datetime.timedelta(hours=8))
NATIVE = {
    "float": 0.5,
    "long float": 0.123456789,
    "decimal": decimal.Decimal("1.25E+3"),
    "huge decimal": decimal.Decimal("1E+999999999"),
    "huge integer": 2**64,
    "true": True,
    "half a pair": "\ud800",
    "bytes": b"\0\xff",
    "uuid": uuid.UUID(int=10),
    "date": datetime.date(1, 2, 3),
    "local time": datetime.datetime(2026, 11, 5, 16, 30),
    "time in China": datetime.datetime(2026, 11, 5, 7, 30, tzinfo=CHINA),
    "nanoseconds": "2026-11-05T08:30:00.000000001Z",
}
decimal.setcontext(decimal.Context(prec=3))  # that of the application must not matter


def operation(given):
    if "steps" in given:
        return Operation.transaction(map(operation, given["steps"]), id=given.get("id"))
    arguments, options = dict(given["arguments"]), {"id": given.get("id")}
    if given["action"] not in ("store", "delete", "rekey", "erase"):
        return Operation.call(given["contract"], given["action"], arguments, **options)
    table = given["contract"] + "." + arguments.pop("table")
    if "rows" in arguments:
        fields = arguments.pop("fields")
        arguments["rows"] = [dict(zip(fields, row)) for row in arguments["rows"]]
    method = given["action"] + ("_rows" if "rows" in arguments or "keys" in arguments else "")
    return getattr(Operation, method)(table, **arguments, **options)


def sign(call):
    request = Request(operation(call["operation"]), Schema(call["tables"], call["contracts"]))
    request.sign(load_key(call["key_file"]), call["session"], call["valid_until"])
    return {
        "encoding": request.encoding.hex(),
        "digest": request.digest(call["session"], call["valid_until"]).hex(),
        "body": json.loads(request.to_json()),
    }


def value(call):
    schema, field = Schema(call["tables"], []), call["field"]
    request = Request(Operation.store("shop.samples", {field: NATIVE[call["native"]] if "native" in call else call["given"]}), schema)
    sent = request.body["arguments"]["row"][field]
    read = native(schema.table("shop.samples").fields[field], sent if isinstance(sent, bool) else text_of(sent), field)
    return {
        "text": text_of(sent),
        "encoding": request.encoding.hex(),
        "read_and_written": Request(Operation.store("shop.samples", {field: read}), schema).encoding.hex(),
    }


class Probe:
    client = last = None

    def connect(self, call):
        if self.client:
            self.client.close()
        self.client = Client(
            *(Gateway(*each) for each in call["gateways"]),
            key_file=call.get("key_file"),
            ca_file=call.get("ca_file"),
            timeout=call["timeout_ms"] / 1000,
            retry_for=call["retry_for_ms"] / 1000,
        )

    def submit(self, call):
        self.last = operation(call["operation"]) if "operation" in call else self.last
        receipt = self.client.submit(self.last)
        return {"result": receipt.result, "returned": receipt.returned, "refused_rows": receipt.refused_rows}

    def receipt(self, call):
        receipt = self.client.receipt(call["id"])
        return receipt and receipt.result

    def get(self, call):
        return self.client.get(call["table"], call["key"])

    def store_again(self, call):
        row = self.get(call)
        return self.client.submit(Operation.store(call["table"], row, expect=row)).result

    def rows(self, call):
        listed = []
        for row in self.client.rows(call["table"], call.get("where"), descending=call.get("descending", False), page_rows=2):
            listed.append(row)
            if "meanwhile" in call:
                self.receipt(call["meanwhile"])
        return listed

    def history(self, call):
        return [
            {
                **vars(change),
                "time": change.time.isoformat(timespec="milliseconds").replace("+00:00", "Z"),
                "migration": change.migration and vars(change.migration),
            }
            for change in self.client.history(call["table"], call["key"], follow=call.get("follow", True), page_changes=2)
        ]

    def take(self, call):
        taken = self.client.deliveries(call["table"], wait=call["wait_ms"] / 1000)
        self.client.acknowledge(each for each in taken if each.key[0] != call["but"])
        return [[each.key[0], each.row and each.row.get("name")] for each in taken]

    def events(self, call):
        seen = []
        with self.client.events(call["table"], after=call.get("after")) as stream:
            if "close_after_ms" in call:
                threading.Timer(call["close_after_ms"] / 1000, stream.close).start()
            end = answer(
                lambda: seen.extend(
                    {
                        "id": each.id,
                        "kind": each.kind,
                        "data": each.data,
                        "key": each.key,
                        "after": each.after,
                        "earlier_key": each.earlier_key,
                        "anonymised": each.anonymised,
                    }
                    for each in itertools.islice(stream, call.get("count"))
                )
            )
            return {"events": seen, "last_id": stream.last_id, "end": end}


def answer(work):
    try:
        return work()
    except tallymesh.Error as raised:
        failure = pickle.loads(pickle.dumps(raised))
        return {
            "error": type(failure).__name__[: -len("Error")],
            "code": failure.code,
            "message": str(failure),
            "id": getattr(failure, "operation_id", None),
        }


probe = Probe()
calls = {"sign": sign, "value": value, "id": lambda call: Operation.call("shop", "order", id=call.get("given")).id}
for line in sys.stdin:
    asked = json.loads(line)
    result = answer(lambda: (calls.get(asked["call"]) or getattr(probe, asked["call"]))(asked))
    print(
        json.dumps(result, default=lambda each: f"Encrypted({each.reason})" if isinstance(each, tallymesh.Encrypted) else str(each)),
        flush=True,
    )
