"""A client of tests/end_to_end/client_kills, which describes it."""
import os, sys, threading, time

from tallymesh import Client, Gateway, Operation

key_file, stop_file, *gateways = sys.argv[1:]
client = Client(*(Gateway(*each.split("=", 1)) for each in gateways), key_file=key_file, retry_for=120)
written, done = 0, False


def say(line):
    os.write(1, f"{line}\n".encode())


def list_entries():
    while not done:
        at_least, listed = written, 0
        for listed, row in enumerate(client.rows("shop.entries", {"client": "python"}, page_rows=2), 1):
            assert row["number"] == listed, row
            time.sleep(0.002)  # limits the load
        assert listed >= at_least
        say(f"listed {listed}")


def follow():
    with client.events("shop.counts", after="0-0") as events:
        for event in events:
            if event.key == ("python",):
                say(f"event {event.after['count']}")
                if event.after["done"]:
                    return


threading.excepthook = lambda failure: (sys.excepthook(*failure[:3]), os._exit(1))
readers = [threading.Thread(target=each, daemon=True) for each in (list_entries, follow)]
for each in readers:
    each.start()
while not done:
    is_last = os.path.exists(stop_file)
    client.submit(Operation.call("shop", "count", {"client": "python", "done": is_last}))
    written, done = written + 1, is_last
    assert client.get("shop.counts", "python")["count"] == written
    say(f"wrote {written}")
for each in readers:
    each.join()
