"""Keeps other tests from choosing the ports of a mesh while its nodes are down. Continues in the background until PID ends.

    reserve_ports.py MESH_DIRECTORY PID

`tally init` takes only ports that it can bind without SO_REUSEADDR. A node sets this option, so it can share its port
with a socket that does not listen.
"""
import os, pathlib, re, socket, sys, time

mesh, test_pid = pathlib.Path(sys.argv[1]), sys.argv[2]
settings = "".join(path.read_text() for path in (mesh / "genesis.toml", *mesh.glob("*/node.toml")))
sockets = []
for port in re.findall(r'^(?:address|listen) = "127.0.0.1:(\d+)"', settings, re.M):
    sockets.append(socket.socket())
    sockets[-1].setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    sockets[-1].bind(("127.0.0.1", int(port)))
if os.fork() == 0:
    os.closerange(0, 3)  # CTest waits until its pipes are closed
    while mesh.exists() and os.path.exists(f"/proc/{test_pid}"):
        time.sleep(0.2)
