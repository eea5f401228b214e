"""Increments a counter and transfers money at all nodes until the file `stop` exists. Prints what the clients saw.

    bank.py URL=TOKEN...

All reads are local, so many are old; only `expect` protects the writes.
"""
import collections
import json
import random
import threading
import uuid

from gateways import NODES, pause, request

ACCOUNTS, BALANCE = 10, 100
results = {"increments": [], "transfers": []}
totals = []


def perform(node, operation):
    """Repeats it with the same id until it has a receipt."""
    body = json.dumps({"id": uuid.uuid4().hex, **operation})
    while True:
        status, answer = request(node, "POST", "/v1/operations?wait=finalized&timeout_ms=2000", body)
        assert status in (200, 202, 429, 503), answer
        if "result" in answer:
            return answer["result"]
        pause()


def store(table, key, old, new):
    return {
        "contract": "trade",
        "action": "store",
        "arguments": {"table": table, "row": {"id": key, "number": new}, "expect": "absent" if old is None else {"number": old}},
    }


def read(node, table):
    status, answer = request(node, "GET", f"/v1/tables/trade.{table}/rows?consistency=local")
    return {each["row"]["id"]: int(each["row"]["number"]) for each in answer["rows"]} if status == 200 else {}


def increment(node):
    while pause():
        if rows := read(node, "counters"):
            results["increments"].append(perform(node, store("counters", "sum", rows["sum"], rows["sum"] + 1)))


def transfer(node):
    while pause():
        if rows := read(node, "accounts"):
            totals.append(sum(rows.values()))
            payer, payee = random.sample(sorted(rows), 2)
            amount = random.randint(1, BALANCE)
            # The credit comes first, so that a refused debit must undo it.
            results["transfers"].append(
                perform(
                    node,
                    {
                        "steps": [
                            store("accounts", payee, rows[payee], rows[payee] + amount),
                            store("accounts", payer, rows[payer], rows[payer] - amount),
                        ]
                    },
                )
            )


def watch(node):
    while pause():
        if rows := read(node, "accounts"):
            totals.append(sum(rows.values()))


failures = []
threading.excepthook = lambda failure: failures.append(repr(failure.exc_value))
assert (
    perform(
        NODES[0],
        {"steps": [store("counters", "sum", None, 0)] + [store("accounts", str(number), None, BALANCE) for number in range(ACCOUNTS)]},
    )
    == "done"
)
threads = [threading.Thread(target=work, args=(node,)) for node in NODES for work in [increment] * 4 + [transfer] * 2 + [watch]]
for thread in threads:
    thread.start()
for thread in threads:
    thread.join()
print(
    json.dumps(
        {kind: collections.Counter(outcomes) for kind, outcomes in results.items()}
        | {"totals": collections.Counter(totals), "failures": failures}
    )
)
