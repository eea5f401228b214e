"""Plays all systems of a mesh on this machine: each hosted platform gets an order, which is processed, answered and filed.

Every step is sent by its own party, to the node that hosts it. While that node is down, the client repeats the step with
the same id, so it is executed once. Prints a line for each order that is filed.
"""
import argparse, concurrent.futures, csv, decimal, itertools, json, pathlib, signal, subprocess, threading, uuid

from tallymesh import Client, Gateway, Operation

FEE = decimal.Decimal("30.00")
RETRY_FOR_S = 1800  # how long a node may be down


def connect(mesh, parties):
    """Returns a client for the administrator of each party, by name."""
    nodes = json.loads(subprocess.run(["tally", "up", mesh, "-o", "json"], check=True, stdout=subprocess.PIPE).stdout)
    urls = {node["node"]: node["gateway"] for node in nodes}
    clients = {}
    for party in parties:
        name, host = party["name"], party["host"]
        token_file = mesh / host / f"admin@{name}.token" if host else mesh / name / "admin.token"
        clients[name] = Client(Gateway(urls[host or name], token_file.read_text().strip()), timeout=60, retry_for=RETRY_FOR_S)
    return clients


def plan_routes(parties):
    """A platform belongs to the province that hosts it. The level 2 systems take the platforms in turn."""
    systems = itertools.cycle(party["name"] for party in parties if party["tier"] == "level2")
    platforms = (party for party in parties if party["tier"] == "level3" and party["host"])
    return [{"province": platform["host"], "platform": platform["name"], "system": system} for platform, system in zip(platforms, systems)]


def run_order(clients, starter, route):
    key = {"province": route["province"], "platform": route["platform"], "order_id": uuid.uuid4().hex[:12]}
    for party, action, arguments in [
        (starter, "start", {"subject": "SIM cards", "quantity": 200, "fee": FEE}),
        (route["system"], "process", {"note": "packed"}),
        (route["platform"], "receive", {}),
        (route["platform"], "answer", {"result": "done", "note": "handed out"}),
        (starter, "file", {}),
    ]:
        clients[party].submit(Operation.call("orders", action, key | arguments))
    return f"filed {','.join(key.values())} from {starter} through {route['system']}"


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("mesh", type=pathlib.Path, help="the directory of the mesh")
    parser.add_argument("table", type=pathlib.Path, help="the table from which the mesh was founded")
    parser.add_argument("--at-once", type=int, default=50, help="orders that are open at the same time")
    parser.add_argument("--repeat", action="store_true", help="start new orders until Ctrl-C, then finish the open ones")
    options = parser.parse_args()

    is_stopping = threading.Event()
    if options.repeat:
        signal.signal(signal.SIGINT, lambda *_: is_stopping.set())

    parties = list(csv.DictReader(options.table.read_text().splitlines()))
    starters = [party["name"] for party in parties if party["tier"] == "level1"]
    routes = plan_routes(parties)
    if not starters or not routes:
        parser.error("the table needs a party of level 1, one of level 2, and a hosted one of level 3")
    clients = connect(options.mesh, parties)
    clients[starters[0]].submit(Operation.store_rows("orders.routes", routes))

    def orders():
        """Each platform gets one order, even if the program is stopped early."""
        for number, (starter, route) in enumerate(zip(itertools.cycle(starters), itertools.cycle(routes))):
            if number >= len(routes) and (is_stopping.is_set() or not options.repeat):
                return
            yield starter, route

    waiting, running, filed = orders(), set(), 0
    with concurrent.futures.ThreadPoolExecutor(options.at_once) as pool:
        while True:
            running |= {pool.submit(run_order, clients, *order) for order in itertools.islice(waiting, options.at_once - len(running))}
            if not running:
                break
            finished, running = concurrent.futures.wait(running, return_when=concurrent.futures.FIRST_COMPLETED)
            for order in finished:
                print(order.result(), flush=True)
            filed += len(finished)
    print(f"{filed} orders of {len(routes)} platforms are filed")


if __name__ == "__main__":
    main()
