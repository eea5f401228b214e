# shellcheck shell=bash
# Hooks of API.md: the reader's program that receives webhooks.

before 'tally node webhook add' start_receiver
before 'cat received.txt' wait_for_webhook

# The program listens at $TARGET, and saves the first request in received.txt.
start_receiver() {
  mkfifo receiver.port receiver.done
  python3 - << 'END' &> receiver.log &
import http.server, pathlib


class Receiver(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"])).decode()
        received = pathlib.Path("received.txt")
        is_first = not received.exists()
        if is_first:
            received.write_text(f"{self.requestline}\n{self.headers}{body}\n")
        self.send_response(204)
        self.end_headers()
        if is_first:
            pathlib.Path("receiver.done").write_text("done\n")


server = http.server.HTTPServer(("127.0.0.1", 0), Receiver)
pathlib.Path("receiver.port").write_text(f"{server.server_port}\n")
server.serve_forever()
END
  receiver_pid=$!
  trap 'kill "$receiver_pid"' EXIT
  TARGET=http://127.0.0.1:$(timeout 60 cat receiver.port)/events
  export TARGET
}

wait_for_webhook() { timeout 60 cat receiver.done; }
