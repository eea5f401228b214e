"""What the clients of the tests with faults share. Their arguments are URL=TOKEN for each node."""
import http.client
import json
import os
import random
import sys
import time

NODES = [argument.removeprefix("http://").split("=", 1) for argument in sys.argv[1:]]


def request(node, method, path, body=None):
    address, token = node
    connection = http.client.HTTPConnection(address, timeout=10)
    try:
        connection.request(method, path, body, {"Authorization": f"Bearer {token}", "Content-Type": "application/json"})
        response = connection.getresponse()
        return response.status, json.load(response)
    except (OSError, http.client.HTTPException):
        return 503, {}
    finally:
        connection.close()


def pause():
    """Limits the load, so that the nodes keep most of the processor."""
    time.sleep(random.uniform(0, 0.02))
    return not os.path.exists("stop")
