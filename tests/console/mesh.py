"""A mesh of real nodes in a directory, and requests to them."""
import argparse
import base64
import hmac
import http.client
import json
import os
import signal
import subprocess
import sys
import time
import tomllib
import unittest
from pathlib import Path

RESERVE_PORTS = Path(__file__).resolve().parents[1] / "end_to_end/reserve_ports.py"
DEADLINE_S = 60  # long, for loaded machines


def wait_for(condition, describe=lambda: "", deadline_s=DEADLINE_S):
    """Returns the first true result of `condition`."""
    end = time.monotonic() + deadline_s
    while not (result := condition()):
        assert time.monotonic() < end, f"timeout: {describe()}"
        time.sleep(0.02)
    return result


def totp(key, steps_ahead=0):
    """What an authenticator app shows (RFC 6238)."""
    mac = hmac.digest(base64.b32decode(key), (int(time.time()) // 30 + steps_ahead).to_bytes(8), "sha1")
    return f"{int.from_bytes(mac[mac[-1] % 16:][:4]) % 2**31 % 10**6:06}"


def run_tests(**defaults):
    """Runs the tests of the main script, which gets the global `options`. `defaults`: further options."""
    script = sys.modules["__main__"]
    parser = argparse.ArgumentParser(description=script.__doc__, epilog="Other options go to unittest, such as -k NAME.")
    parser.add_argument("programs", help="directory with tally and tallyd")
    for name, default in defaults.items():
        parser.add_argument(f"--{name}", type=type(default), default=default)
    script.options, rest = parser.parse_known_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        unittest.main(argv=[sys.argv[0], "-v", *rest], warnings="ignore")
    finally:
        unittest.doModuleCleanups()  # also after an interruption


class Mesh:
    ALL_SCOPES = "write,decrypt,settle,erase"  # so that only contracts limit an account

    def __init__(self, programs, directory):
        self.programs, self.directory = Path(programs).resolve(), Path(directory)

    def tally(self, *words):
        done = subprocess.run([self.programs / "tally", *words], env={"TALLYMESH_MESH": self.directory}, capture_output=True, text=True)
        assert done.returncode == 0, f"tally {words}: {done.stdout}{done.stderr}"
        if words[:2] == ("init", self.directory):
            subprocess.run([sys.executable, "-IS", RESERVE_PORTS, self.directory, str(os.getpid())], check=True)
        return done.stdout

    def address(self, node="hq"):
        return tomllib.loads((self.directory / node / "node.toml").read_text())["gateway"]["listen"]

    def token(self, node="hq", account="admin"):
        return (self.directory / node / f"{account}.token").read_text().strip()

    def link(self, node="hq", account="admin"):
        return json.loads(self.tally("console", "--node", node, "--as", account, "-o", "json"))["link"]

    def request(self, method, path, headers, body=None, node="hq"):
        """Returns the response, before its body is read."""
        connection = http.client.HTTPConnection(self.address(node), timeout=10 * DEADLINE_S)
        connection.request(method, path, body, {"Connection": "close", **headers})
        return connection.getresponse()

    def bearer(self, node="hq", account="admin"):
        return {"Authorization": f"Bearer {self.token(node, account)}"}

    def get(self, path, node="hq", account="admin"):
        return json.load(self.request("GET", path, self.bearer(node, account), node=node))

    def call(self, name, *arguments, node="hq", account="admin", **more):
        """Calls "contract.action" once for each of `arguments`, and waits until hq has the result."""
        contract, action = name.split(".")
        lines = "\n".join(json.dumps({"contract": contract, "action": action, "arguments": x, **more}) for x in arguments)
        headers = {**self.bearer(node, account), "Content-Type": "application/x-ndjson"}
        result = json.load(self.request("POST", "/v1/import", headers, lines, node))
        assert result.get("ok") == len(arguments), result
        height = self.get("/v1/blocks?limit=1", node)["height"]
        wait_for(lambda: self.get("/v1/status")["height"] >= height)

    def store(self, table, *rows):
        self.call("shop.store", *({"table": table, "row": row} for row in rows))
