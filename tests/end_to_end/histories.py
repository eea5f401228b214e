"""Writes and reads registers at all nodes until the file `stop` exists, then checks the history.

    histories.py URL=TOKEN...

Each register has one writer, which stores 1, 2, 3, ... and repeats each operation until it has the receipt. So a
history is linearizable if and only if no read returns less than a write or read that ended before it began, nor more
than the writes that began before it ended. Prints the number of reads and of violations for each consistency level.
"""
import bisect
import collections
import itertools
import json
import os
import random
import sys
import threading
import time
import uuid

from gateways import NODES, pause, request

Call = collections.namedtuple("Call", "register number began ended")
writes = []
reads = {"latest": [], "local": []}


def write(register):
    for number in itertools.count(1):
        operation = json.dumps(
            {
                "id": uuid.uuid4().hex,
                "contract": "registers",
                "action": "store",
                "arguments": {"table": "values", "row": {"id": str(register), "number": number}},
            }
        )
        began, ended = time.monotonic(), float("inf")
        while ended == float("inf") and pause():
            if request(NODES[register], "POST", "/v1/operations?wait=finalized&timeout_ms=2000", operation)[1].get("ok"):
                ended = time.monotonic()
        writes.append(Call(register, number, began, ended))
        if ended == float("inf"):
            return


def read(node, level):
    while pause():
        register = random.randrange(len(NODES))
        began = time.monotonic()
        status, answer = request(node, "GET", f"/v1/tables/registers.values/rows/{register}?consistency={level}")
        if status in (200, 404):
            number = int(answer["row"]["number"]) if status == 200 else 0
            reads[level].append(Call(register, number, began, time.monotonic()))


def violations(all_reads):
    count = 0
    for register in range(len(NODES)):
        own_reads = [each for each in all_reads if each.register == register]
        own_writes = [each for each in writes if each.register == register]
        ended = sorted(own_reads + own_writes, key=lambda each: each.ended)
        end_times = [each.ended for each in ended]
        highest = [0, *itertools.accumulate((each.number for each in ended), max)]
        start_times = [each.began for each in own_writes]
        for each in own_reads:
            lowest = highest[bisect.bisect_left(end_times, each.began)]
            count += not lowest <= each.number <= bisect.bisect_right(start_times, each.ended)
    return count


threading.excepthook = lambda failure: (sys.excepthook(*failure[:3]), os._exit(1))
threads = [threading.Thread(target=write, args=(register,)) for register in range(len(NODES))]
threads += [threading.Thread(target=read, args=(node, level)) for node in NODES for level in reads]
for thread in threads:
    thread.start()
for thread in threads:
    thread.join()
print(
    json.dumps({"writes": len(writes)} | {level: {"reads": len(calls), "violations": violations(calls)} for level, calls in reads.items()})
)
