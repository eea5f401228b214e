#!/usr/bin/python3
"""Tests the client libraries in Python and Java with the same cases. README.md describes them.

    libraries_test.py JAVA_CLASS_PATH                            the vectors, and gateways that fail or lie
    libraries_test.py --python                                   the same without Java
    libraries_test.py JAVA_CLASS_PATH KEY_FILE URL=TOKEN...      real nodes with shop.lua: the account's own, and another
"""
import hashlib, http.server, json, os, pathlib, random, socket, ssl, struct, subprocess, sys, tempfile, threading, time, unittest, urllib.parse

HERE = pathlib.Path(__file__).resolve().parent
VECTORS = json.loads((HERE.parent / "vectors.json").read_text(encoding="utf-8"))
ID = "01a2b0bee5085e301f129d0ca1da48cd"


def step(action, **arguments):
    return {"contract": "shop", "action": action, "arguments": arguments}


STORE = {"id": ID, **step("store", table="samples", row={"id": 1})}
SECRET = step("store", table="notes", row={"folder": "", "title": "secret", "phone": "13812345678"})
RECEIPT = {"id": ID, "status": "finalized", "height": 7, "ok": True, "result": "done", "detail": ""}


# --- What a gateway can answer. Each is a function of the handler.


def reply(body, status=200, headers=()):
    def send(handler):
        raw = body if isinstance(body, bytes) else json.dumps(body).encode()
        handler.send_response(status)
        for name, value in {"Content-Length": len(raw), **dict(headers)}.items():
            handler.send_header(name, value)
        handler.end_headers()
        handler.wfile.write(raw)

    return send


def problem(status, code, headers=()):
    return reply({"code": code, "detail": "no"}, status, headers)


def raw(start, repeated=b"", pause_s=0):
    """Then closes the connection."""

    def send(handler):
        handler.close_connection = True
        handler.wfile.write(start)
        while repeated:
            handler.wfile.write(repeated)
            time.sleep(pause_s)

    return send


OK = b"HTTP/1.1 200 OK\r\n"
CHUNKED = OK + b"Transfer-Encoding: chunked\r\n\r\n"


def stream(text):
    return raw(CHUNKED + b"".join(b"1\r\n%c\r\n" % byte for byte in text.encode()))


def change(event_id, number, **more):
    data = {"table": "shop.samples", "key": [str(number)], "after": {"id": str(number)}, **more}
    return f"id: {event_id}\nevent: change\ndata: {json.dumps(data)}\n\n"


def page(numbers, cursor, **more):
    return reply({"rows": [{"key": [str(each)], "row": {"id": str(each)}} for each in numbers], "next": cursor, **more})


ENTRY = {
    "height": 5,
    "time_ms": 1793867400123,
    "operation": ID,
    "author": "li-na@hq",
    "action": "store",
    "before": None,
    "after": {"id": "1"},
}


def history(cursor, *entries):
    return reply({"changes": [{**ENTRY, **entry} for entry in entries], "next": cursor})


class Gateway(http.server.ThreadingHTTPServer):
    """Publishes the types of the vectors. Gives other requests the `answers` in turn, and then the last one again."""

    def __init__(self, answers, tls=None):
        super().__init__(("127.0.0.1", 0), Handler)
        self.answers, self.requests, self.connections = list(answers), [], 0
        self.published = {name: VECTORS[name] for name in ("tables", "contracts", "session")}
        self.url = f"{'https' if tls else 'http'}://127.0.0.1:{self.server_port}"
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        threading.Thread(target=self.serve_forever, args=[0.005], daemon=True).start()

    def get_request(self):
        self.connections += 1
        return super().get_request()

    def handle_error(self, *_):
        if not isinstance(sys.exc_info()[1], OSError):  # otherwise the client has left
            super().handle_error(*_)

    def parameter(self, name):
        return [query.get(name) for _, query, _ in self.requests]


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version, disable_nagle_algorithm = "HTTP/1.1", True

    def do_GET(self):
        path, _, query = self.path.partition("?")
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if path[4:] in self.server.published:
            return reply(self.server.published[path[4:]])(self)
        self.server.requests.append((path, dict(urllib.parse.parse_qsl(query)), body))
        answers = self.server.answers
        (answers.pop(0) if len(answers) > 1 else answers[0])(self)

    do_POST = do_GET

    def log_message(self, *_):
        pass


class WithProbe:
    @classmethod
    def setUpClass(cls):
        environment = {
            **os.environ,
            "PYTHONPATH": str(HERE.parents[2] / "tools/client/python"),
            "PYTHONDONTWRITEBYTECODE": "1",
            "TZ": "Asia/Shanghai",
        }
        cls.probe = cls.enterClassContext(subprocess.Popen(cls.command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=environment))
        cls.addClassCleanup(cls.probe.kill)
        cls.scratch = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.key_file = str(cls.scratch / "key")
        pathlib.Path(cls.key_file).write_text(VECTORS["seed"] + "\n")
        os.chmod(cls.key_file, 0o600)

    def ask(self, call, **arguments):
        watchdog = threading.Timer(60, self.probe.kill)
        watchdog.start()
        try:
            self.probe.stdin.write(json.dumps({"call": call, **arguments}).encode() + b"\n")
            self.probe.stdin.flush()
            return json.loads(self.probe.stdout.readline())
        finally:
            watchdog.cancel()

    def gateway(self, *answers, tls=None):
        server = Gateway(answers, tls)
        self.addCleanup(lambda: (server.shutdown(), server.server_close()))
        return server

    def connect(self, *gateways, signs=False, timeout_ms=20000, retry_for_ms=0, **options):
        self.assertIsNone(
            self.ask(
                "connect",
                gateways=[[each.url, "token"] for each in gateways],
                key_file=self.key_file if signs else None,
                timeout_ms=timeout_ms,
                retry_for_ms=retry_for_ms,
                **options,
            )
        )

    def certificate(self):
        """A new one for 127.0.0.1: its file, and the context of a server."""
        key, certificate = str(self.scratch / "tls.key"), str(self.scratch / "tls.pem")
        subprocess.run(
            [
                "openssl",
                "req",
                "-x509",
                "-newkey",
                "ec",
                "-pkeyopt",
                "ec_paramgen_curve:P-256",
                "-nodes",
                "-keyout",
                key,
                "-out",
                certificate,
                "-subj",
                "/CN=hq",
                "-addext",
                "subjectAltName=IP:127.0.0.1",
            ],
            check=True,
            capture_output=True,
        )
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(certificate, key)
        return certificate, tls

    def assertFails(self, answer, error, code=None):
        self.assertIsInstance(answer, dict)
        self.assertEqual((answer.get("error"), code and answer.get("code")), (error, code), answer)


class Vectors(WithProbe):
    def test_ids_have_one_spelling(self):
        for each in VECTORS["ids"]:
            answer = self.ask("id", given=each["given"])
            self.assertEqual(answer, each["id"]) if each["id"] else self.assertFails(answer, "InvalidValue")

    def test_new_ids_begin_with_the_time(self):
        start_ms, first, second = time.time() * 1000 - 1, self.ask("id"), self.ask("id")
        self.assertRegex(first, "^[0-9a-f]{32}$")
        self.assertTrue(start_ms <= int(first[:12], 16) <= time.time() * 1000 and first[12:] != second[12:])

    def test_each_value_of_a_key_is_escaped(self):
        self.connect(node := self.gateway(problem(404, "not_found")))
        for each in VECTORS["keys"]:
            self.assertIsNone(self.ask("get", table="shop.notes", key=each["key"]))
            self.assertEqual(node.requests[-1][0], "/v1/tables/shop.notes/rows/" + each["path"])

    def test_values_are_exact_or_refused(self):
        for each in VECTORS["values"]:
            with self.subTest(each):
                answer = self.ask("value", tables=VECTORS["tables"], **each)
                if each["text"] is None:
                    self.assertFails(answer, "InvalidValue")
                else:
                    self.assertEqual(answer.get("text"), each["text"], answer)
                    self.assertIn(each["field"].encode().hex() + each["encoding"] + "05000000" + b"table".hex(), answer["encoding"])
                    self.assertEqual(answer["read_and_written"], answer["encoding"])

    def test_values_of_the_language_are_exact_or_refused(self):
        for native, field, text in [
            ("float", "double", "0.5"),
            ("float", "price", None),
            ("float", "total", None),
            ("long float", "single", None),
            ("decimal", "price", "1250.00"),
            ("huge decimal", "price", None),
            ("huge decimal", "count", None),
            ("huge decimal", "double", None),
            ("huge integer", "count", None),
            ("huge integer", "total", "18446744073709551616.0000000000"),
            ("true", "price", None),
            ("half a pair", "name", None),
            ("bytes", "raw", "00ff"),
            ("uuid", "ref", "00000000-0000-0000-0000-00000000000a"),
            ("date", "day", "0001-02-03"),
            ("local time", "day", None),
            ("local time", "at", None),
            ("local time", "wall", "2026-11-05T16:30:00.000000"),
            ("time in China", "at", "2026-11-04T23:30:00.000000Z"),
            ("time in China", "wall", None),
            ("nanoseconds", "at", None),
        ]:
            with self.subTest(native=native, field=field):
                answer = self.ask("value", tables=VECTORS["tables"], field=field, native=native)
                self.assertEqual(answer.get("text"), text, answer)

    def test_operations_have_these_encodings_digests_and_signatures(self):
        for each in VECTORS["operations"]:
            with self.subTest(each["name"]):
                answer = self.ask(
                    "sign",
                    operation=each["operation"],
                    key_file=self.key_file,
                    **{name: VECTORS[name] for name in ("tables", "contracts", "session", "valid_until")},
                )
                self.assertEqual(
                    (answer["encoding"], answer["digest"], answer["body"]["signature"]),
                    (each["encoding"], each["digest"], each["signature"]),
                )

    def test_streams_continue_after_their_last_whole_event(self):
        for each in VECTORS["streams"]:
            with self.subTest(each["name"]):
                self.connect(node := self.gateway(stream(each["text"]), problem(403, "forbidden")))
                answer = self.ask("events", table="shop.samples", after="0-0")
                self.assertEqual([{name: event[name] for name in ("id", "kind", "data")} for event in answer["events"]], each["events"])
                self.assertEqual((answer["last_id"], node.parameter("after")), (each["last_id"], ["0-0", each["last_id"]]))
                self.assertFails(answer["end"], "Request", "forbidden")


class Faults(WithProbe):
    def test_an_unclear_answer_to_an_operation_is_an_unknown_outcome_with_its_id(self):
        whole = json.dumps(RECEIPT).encode()
        for name, answer in {
            "no answer": raw(b""),
            "429": problem(429, "overloaded"),
            "503": problem(503, "unavailable"),
            "500": problem(500, "internal"),
            "pending": reply({"id": ID, "status": "pending"}, 202),
            "a proxy": reply(b"<html>", 403),
            "a redirect": reply(b"", 307, {"Location": "/"}),
            "no content": raw(b"HTTP/1.1 204 X\r\n\r\n"),
            "truncated": raw(OK + b"Content-Length: 999\r\n\r\n" + whole),
            "no last chunk": raw(CHUNKED + b"%x\r\n%s\r\n" % (len(whole), whole)),
            "a negative chunk": raw(CHUNKED + b"-5\r\n" + whole),
            "no HTTP": raw(b"SSH-2.0\r\n"),
            "null": reply(None),
            "no UTF-8": reply(whole.replace(b'""', b'"\xff"')),
            "another id": reply({**RECEIPT, "id": "0" * 32}),
            "a contradiction": reply({**RECEIPT, "result": "conflict"}),
            "deep": reply(b"[" * 100000),
            "a long number": reply(whole.replace(b": 7", b": " + b"7" * 1000000)),
            **{f"height {each}": reply({**RECEIPT, "height": each}) for each in (2**63, -1, 7.5, "7", True, None)},
        }.items():
            with self.subTest(name):
                self.connect(node := self.gateway(answer))
                failure = self.ask("submit", operation=STORE)
                self.assertFails(failure, "OutcomeUnknown")
                self.assertEqual((failure["id"], len(node.requests)), (ID, 1))

    def test_a_slow_answer_ends_at_the_timeout(self):
        for start in OK + b"X: ", OK + b"Content-Length: 99999\r\n\r\n":
            self.connect(self.gateway(raw(start, b" ", 0.05)), timeout_ms=300)
            self.assertFails(self.ask("receipt", id=ID), "Unavailable", "timeout")

    def test_an_endless_answer_ends_at_its_limit(self):
        for start, repeated in (OK + b"\r\n", b" " * 2**20), (OK, b"X: y\r\n" * 100), (OK + b"X: ", b"y" * 2**16):
            self.connect(self.gateway(raw(start, repeated)))
            self.assertFails(answer := self.ask("receipt", id=ID), "Unavailable")
            self.assertNotEqual(answer["code"], "timeout")
        self.connect(self.gateway(raw(OK + b"\r\ndata: ", b"x" * 2**20), problem(403, "forbidden")))
        self.assertFails(self.ask("events", table="shop.samples", after="0-0")["end"], "Request")

    def test_an_operation_that_no_gateway_has_taken_has_failed(self):
        for answer, error in (problem(503, "catching_up"), "Unavailable"), (problem(403, "forbidden"), "Request"):
            self.connect(self.gateway(answer))
            self.assertFails(self.ask("submit", operation=STORE), error)
        with socket.socket() as closed:
            closed.bind(("127.0.0.1", 0))
            self.connect(type("Down", (), {"url": f"http://127.0.0.1:{closed.getsockname()[1]}"}), self.gateway(reply(RECEIPT)))
            self.assertFails(self.ask("submit", operation=STORE), "Unavailable", "unreachable")

    def test_a_refusal_after_an_unclear_answer_is_no_failure(self):
        self.connect(
            self.gateway(problem(503, "unavailable")),
            self.gateway(problem(403, "forbidden"), problem(429, "overloaded"), reply(RECEIPT)),
            signs=True,
        )
        self.assertFails(self.ask("submit", operation=STORE), "OutcomeUnknown")
        self.connect(self.gateway(problem(503, "catching_up"), reply(RECEIPT)))
        self.assertFails(self.ask("submit"), "OutcomeUnknown")
        self.assertEqual(self.ask("submit")["result"], "done")

    def test_only_a_signed_operation_moves_and_it_stays_the_same(self):
        home, guest = self.gateway(problem(503, "unavailable")), self.gateway(reply(RECEIPT))
        self.connect(home, guest)
        self.assertFails(self.ask("submit", operation=STORE), "OutcomeUnknown")
        self.connect(home, self.gateway(problem(401, "unauthenticated")), guest, signs=True)
        self.assertEqual(self.ask("submit", operation=STORE)["result"], "done")
        self.assertEqual([body for _, _, body in guest.requests], [home.requests[-1][2]])

    def test_an_operation_is_never_signed_again_as_another_account(self):
        def take_and_fail(handler):
            handler.server.published.clear()
            raw(b"")(handler)

        other = self.gateway(problem(422, "unsigned_operation"))
        other.published["session"] = {**VECTORS["session"], "home_index": 3}
        self.connect(self.gateway(take_and_fail), other, signs=True)
        self.assertFails(self.ask("submit", operation=STORE), "OutcomeUnknown")
        sent = json.loads(other.requests[-1][2])
        expected = self.ask(
            "sign",
            operation=STORE,
            key_file=self.key_file,
            valid_until=sent["valid_until"],
            **{name: VECTORS[name] for name in ("tables", "contracts", "session")},
        )
        self.assertEqual(sent["signature"], expected["body"]["signature"])

    def test_a_retry_waits_as_long_as_the_node_asks(self):
        self.connect(node := self.gateway(raw(b""), problem(429, "overloaded", {"Retry-After": 600})), retry_for_ms=20000)
        self.assertFails(self.ask("submit", operation=STORE), "OutcomeUnknown")
        self.assertEqual(len(node.requests), 2)

    def test_values_of_encrypted_fields_go_only_to_the_own_node(self):
        home, guest = self.gateway(problem(503, "catching_up")), self.gateway(reply(RECEIPT))
        guest.published["session"] = {**VECTORS["session"], "node": "coop", "standing": "guest"}
        for gateways, error in ((home, guest), "Unavailable"), ((guest, home), "InvalidValue"):
            self.connect(*gateways, signs=True)
            self.assertFails(self.ask("submit", operation=SECRET), error)
        self.assertEqual(guest.requests, [])

    def test_a_delivery_with_a_value_that_is_not_decrypted_stays_open(self):
        def deliveries(*causes):
            return reply(
                {
                    "next": causes[-1][0],
                    "deliveries": [
                        {
                            "number": number,
                            "table": "shop.notes",
                            "key": [cause, "note"],
                            "row": {"phone": {"encrypted": cause}},
                            "author": "li-na@hq",
                        }
                        for number, cause in causes
                    ],
                }
            )

        gateway = self.gateway(deliveries((1, "no_scope")), deliveries((2, "no_key"), (3, "not_a_reader"), (4, "invalid")))
        self.connect(gateway)
        self.assertFails(self.ask("take", table="shop.notes", wait_ms=0, but=None), "Unavailable", "cannot_decrypt")
        self.assertEqual(self.ask("take", table="shop.notes", wait_ms=0, but="not_a_reader"), [["not_a_reader", None]])
        self.assertEqual(gateway.parameter("after"), [None, "1"])

    def test_a_value_that_only_another_gateway_cannot_decrypt_is_an_error(self):
        key, row = ["", "secret"], {"phone": {"encrypted": "no_key"}}
        for call, answer in [
            ("get", reply({"key": key, "row": row})),
            ("rows", reply({"rows": [{"key": key, "row": row}], "next": None})),
            ("history", history(None, {"after": row})),
            ("history", history(None, {"after": row, "after_form": {"changed": ["phone"]}})),
            ("events", stream(change("4-1", 1, table="shop.notes", key=key, after=row))),
        ]:
            with self.subTest(call):
                self.connect(self.gateway(raw(b"")), self.gateway(answer))
                failure = self.ask(call, table="shop.notes", key=key, after="0-0", count=1)
                if call == "events":
                    self.assertEqual((failure["events"], failure["last_id"]), ([], "0-0"))
                    failure = failure["end"]
                self.assertFails(failure, "Unavailable", "cannot_decrypt")
                self.assertIn("no key to decrypt shop.notes.phone", failure["message"])

    def test_a_client_returns_to_the_gateway_that_can_decrypt(self):
        def note(phone):
            return reply({"key": ["", "secret"], "row": {"phone": phone}})

        self.connect(
            self.gateway(raw(b""), note("138"), note({"encrypted": "no_key"})),
            self.gateway(note({"encrypted": "no_scope"}), note({"encrypted": "no_key"})),
        )
        self.assertEqual(
            [self.ask("get", table="shop.notes", key=["", "secret"]).get("phone") for _ in range(3)],
            ["Encrypted(no_scope)", "138", "Encrypted(no_key)"],
        )

    def test_a_read_at_another_gateway_waits_for_the_own_write(self):
        self.connect(self.gateway(reply(RECEIPT), raw(b"")), other := self.gateway(problem(404, "not_found")))
        self.ask("submit", operation=STORE)
        self.assertIsNone(self.ask("get", table="shop.samples", key=[1]))
        self.assertEqual(other.parameter("min_height"), ["7"])

    def test_a_client_leaves_a_node_that_no_longer_admits_it(self):
        self.connect(
            self.gateway(raw(b""), raw(b""), reply(RECEIPT)), self.gateway(reply(RECEIPT), problem(403, "forbidden")), retry_for_ms=20000
        )
        self.assertEqual(self.ask("receipt", id=ID), "done")
        self.assertFails(self.ask("receipt", id=ID), "Request", "forbidden")
        self.assertEqual(self.ask("receipt", id=ID), "done")

    def test_a_wrong_row_is_not_returned(self):
        for answer in [
            reply({"key": ["2"], "row": {"id": "2"}}),
            reply(b"Not Found", 404),
            reply({"key": ["1"], "row": None}),
            *(
                reply({"key": ["1"], "row": {field: value}})
                for field, value in [
                    ("price", 0.1),
                    ("price", "1e999999999"),
                    ("price", "9" * 100000),
                    ("count", "007"),
                    ("count", 7),
                    ("name", []),
                    ("other", ""),
                ]
            ),
        ]:
            self.connect(self.gateway(answer))
            self.assertFails(self.ask("get", table="shop.samples", key=[1]), "Unavailable", "bad_response")

    def test_wrong_types_are_an_invalid_response(self):
        for text in "", "optional(" * 20000, "decimal{scale=999999999}", "record{a=one_of{" + '"' * 20000, 7:
            self.connect(node := self.gateway(reply(RECEIPT)))
            node.published["tables"] = [{"table": "shop.samples", "key": ["id"], "fields": {"id": text}}]
            self.assertFails(self.ask("submit", operation=STORE), "Unavailable", "bad_response")

    def test_a_new_version_of_the_contract_is_noticed(self):
        node = self.gateway(
            reply(RECEIPT),
            problem(422, "unsigned_operation"),
            reply(RECEIPT),
            reply({"rows": [{"key": ["1"], "row": {"new": "5"}}], "next": None}),
        )
        self.connect(node, signs=True)
        self.ask("submit", operation=STORE)
        fields = {"id": "decimal{scale=1}"}
        node.published["tables"] = [{"table": "shop.samples", "key": ["id"], "fields": fields}]
        self.assertEqual(self.ask("submit", operation=STORE)["result"], "done")
        self.assertEqual(json.loads(node.requests[2][2])["arguments"]["row"], {"id": "1.0"})
        fields["new"] = "int64{}"
        self.assertEqual(self.ask("rows", table="shop.samples"), [{"new": 5}])

    def test_a_list_by_key_continues_at_another_gateway_at_the_same_height(self):
        other = self.gateway(page([1], "b", height=5), page([], "c", height=5), page([2, 3], "d", height=5), page([4], None, height=5))
        self.connect(self.gateway(page([1, 2], "a", height=5), raw(b"")), other)
        self.assertEqual(self.ask("rows", table="shop.samples"), [{"id": each} for each in (1, 2, 3, 4)])
        self.assertEqual((other.parameter("at"), other.parameter("after")), (["5"] * 4, [None, "b", "c", "d"]))

    def test_a_list_stays_at_its_gateway_when_another_request_moves(self):
        self.connect(
            self.gateway(page([1], "a", height=5), problem(429, "overloaded"), page([2], None, height=5)),
            other := self.gateway(reply(RECEIPT)),
        )
        self.assertEqual(self.ask("rows", table="shop.samples", meanwhile={"id": ID}), [{"id": 1}, {"id": 2}])
        self.assertEqual(other.parameter("at"), [None, None])

    def test_a_list_that_cannot_continue_fails(self):
        for name, first, second in [
            ("by an index", page([1, 2], "a"), page([1, 2, 3], None)),
            ("erased", page([1, 2], "a", height=5), page([1, 3], None, height=5)),
            ("another height", page([1, 2], "a", height=5), page([1, 2, 3], None, height=6)),
            ("in a circle", page([1, 2], "a", height=5), page([1, 2], "a", height=5)),
            ("no end", reply({"rows": []}), reply({"rows": []})),
        ]:
            with self.subTest(name):
                self.connect(self.gateway(first, raw(b"")), self.gateway(second))
                self.assertFails(self.ask("rows", table="shop.samples"), "Unavailable")

    def test_a_history_has_typed_changes_of_all_pages(self):
        migration = {"contract": "shop", "version": 2, "proposal": ID}
        migrated = {
            "migration": migration,
            "before": {"id": "1", "count": "007"},
            "before_form": {"changed": ["count"]},
            "after": {"id": "1", "count": "7"},
        }
        self.connect(
            node := self.gateway(
                history("a", migrated, {"old_key": ["2"]}),
                history("b"),
                history(None, {"key": ["2"], "new_key": ["1"], "action": "delete", "after": None, "erased": True}),
            )
        )
        plain = {
            "key": [1],
            "height": 5,
            "time": "2026-11-05T08:30:00.123Z",
            "operation_id": ID,
            "author": "li-na@hq",
            "action": "store",
            "before": None,
            "after": {"id": 1},
            "erased": False,
            "migration": None,
            "old_key": None,
            "new_key": None,
            "anonymises": False,
        }
        self.assertEqual(
            self.ask("history", table="shop.samples", key=[1]),
            [
                {**plain, "migration": migration, "before": {"id": 1, "count": "007"}, "after": {"id": 1, "count": 7}},
                {**plain, "old_key": [2]},
                {**plain, "key": [2], "new_key": [1], "action": "delete", "after": None, "erased": True},
            ],
        )
        self.assertEqual(node.parameter("before"), [None, "a", "b"])

    def test_a_history_that_cannot_continue_fails(self):
        for name, second, error in [
            ("broken", raw(b""), "Unavailable"),
            ("in a circle", history("a", {}), "Unavailable"),
            ("no end", reply({"changes": []}), "Unavailable"),
            ("a short key", history(None, {"key": []}), "Unavailable"),
            ("gone", problem(404, "not_found"), "Request"),
        ]:
            with self.subTest(name):
                self.connect(self.gateway(history("a", {}), second), self.gateway(history(None, {})))
                self.assertFails(self.ask("history", table="shop.samples", key=[1]), error)

    def test_an_erasure_of_fields_names_some_that_exist(self):
        self.connect(node := self.gateway(reply(RECEIPT)))
        for fields, code in ([], "malformed_arguments"), (["name", "nmae"], "unknown_field"):
            self.assertFails(
                self.ask("submit", operation=step("erase", table="samples", key=[1], reason="asked", fields=fields)), "InvalidValue", code
            )
        self.assertEqual(node.requests, [])

    def test_an_anonymised_row_is_not_taken_for_an_erased_one(self):
        self.connect(
            self.gateway(stream(change("4-1", 1, key=None, after=None, earlier_key=["1"], anonymised=["name"]).replace("change", "erase")))
        )
        event = self.ask("events", table="shop.samples", after="0-0", count=1)["events"][0]
        self.assertEqual((event["key"], event["earlier_key"], event["anonymised"]), (None, [1], ["name"]))

    def test_events_that_a_gateway_repeats_or_damages_come_once(self):
        first = self.gateway(stream("id: 4-0\n\n"), stream(change("4-1", 1) + change("4-2", 2) + change("4-3", 3)))
        second = self.gateway(stream(change("3-1", 0) + change("4-1", 1) + "id: 1-0\n\n" + change("4-2", "two") + change("4-3", 3)))
        self.connect(first, second, retry_for_ms=20000)
        answer = self.ask("events", table="shop.samples", count=3)
        self.assertEqual([event["key"] for event in answer["events"]], [[1], [2], [3]])
        self.assertEqual((first.parameter("after"), second.parameter("after")), ([None, "4-1"], ["4-0"]))

    def test_a_value_of_an_earlier_version_stays_a_text(self):
        self.connect(self.gateway(stream(change("4-1", 1, after={"id": "1", "count": "007"}, after_form={"changed": ["count"]}))))
        self.assertEqual(self.ask("events", table="shop.samples", after="0-0", count=1)["events"][0]["after"], {"id": 1, "count": "007"})

    def test_an_erasure_in_a_table_without_types_does_not_stop_a_stream(self):
        erasures = (
            change(f"4-{i}", i, table=table, after=None).replace("change", "erase")
            for i, table in [(1, "shop.hidden"), (2, "shop.samples")]
        )
        self.connect(self.gateway(stream("".join(erasures))))
        self.assertEqual([event["key"] for event in self.ask("events", table="shop.samples", after="0-0", count=2)["events"]], [None, [2]])

    def test_a_stream_that_always_breaks_fails(self):
        self.connect(self.gateway(stream("id: 4-0\n\n")))
        self.assertFails(self.ask("events", table="shop.samples")["end"], "Unavailable")

    def test_another_thread_can_end_a_stream(self):
        self.connect(self.gateway(raw(OK + b"\r\nid: 4-0\n\n", b" ", 3600)))
        self.assertEqual(self.ask("events", table="shop.samples", close_after_ms=100), {"events": [], "last_id": "4-0", "end": None})

    def test_tls_needs_the_authority_and_the_name(self):
        certificate, tls = self.certificate()
        self.connect(node := self.gateway(reply(RECEIPT), tls=tls), ca_file=certificate)
        self.assertEqual(self.ask("submit", operation=STORE)["result"], "done")
        self.connect(
            quiet := self.gateway(raw(OK + b"\r\nid: 4-0\n\n", b" ", 3600), tls=tls),
            ca_file=certificate,
            timeout_ms=400,
            retry_for_ms=20000,
        )
        self.assertIsNone(self.ask("events", table="shop.samples", close_after_ms=1500)["end"])
        self.assertNotIn("4-0", quiet.parameter("after"), "a stream may be silent for longer than the timeout")
        for host, options in ("127.0.0.1", {}), ("localhost", {"ca_file": certificate}):
            node.url, node.connections = f"https://{host}:{node.server_port}", 0
            self.connect(node, retry_for_ms=20000, **options)
            self.assertFails(answer := self.ask("submit", operation=STORE), "BadCertificate", "bad_certificate")
            self.assertIn(node.url + ": its certificate is not accepted", answer["message"])
            self.assertEqual(node.connections, 1)

    def test_a_gateway_with_a_bad_certificate_is_passed_over_and_takes_no_operation(self):
        untrusted = self.gateway(reply(RECEIPT), tls=self.certificate()[1])
        self.connect(untrusted, self.gateway(raw(b""), raw(b""), reply(RECEIPT)), retry_for_ms=20000)
        self.assertEqual((self.ask("receipt", id=ID), untrusted.connections), ("done", 1))
        self.assertFails(self.ask("submit", operation=STORE), "BadCertificate")

    def test_a_broken_handshake_is_no_bad_certificate(self):
        with socket.create_server(("127.0.0.1", 0)) as listener:
            threading.Thread(target=lambda: listener.accept()[0].close(), daemon=True).start()
            self.connect(type("Closing", (), {"url": f"https://127.0.0.1:{listener.getsockname()[1]}"}))
            self.assertFails(self.ask("receipt", id=ID), "Unavailable")

    def test_a_token_cannot_add_a_header(self):
        self.assertFails(self.ask("connect", gateways=[["http://hq", "token\r\nX: y"]], timeout_ms=1, retry_for_ms=0), "InvalidValue")


class RealNodes(WithProbe):
    """The guest is the only gateway, so each operation needs a valid signature."""

    def setUp(self):
        self.use(sys.argv[4])

    def use(self, gateway):
        self.ask("connect", gateways=[gateway.split("=", 1)], key_file=sys.argv[2], timeout_ms=30000, retry_for_ms=60000)

    def submit(self, action, **arguments):
        return self.ask("submit", operation=step(action, **arguments))

    def test_the_operations_of_the_vectors_are_executed(self):
        self.submit("delete", table="samples", key=[1])
        for each in VECTORS["operations"]:
            operation = json.loads(json.dumps(each["operation"]).replace('"new"', '"absent"'))
            del operation["id"]
            if operation.get("action") == "rekey":  # from 2 to 3
                self.submit("store", table="samples", row={"id": 2, "price": "2"})
                self.submit("delete", table="samples", key=[3])
            self.assertEqual((answer := self.ask("submit", operation=operation)).get("result"), "done", answer)
        self.assertEqual(self.ask("submit"), {"result": "done", "returned": [None, {"lines": "1"}, None], "refused_rows": {}})
        self.assertEqual(self.ask("store_again", table="shop.samples", key=[1]), "no_change")
        self.assertEqual([row["id"] for row in self.ask("rows", table="shop.samples", where={"name": "北京"})], [1])

    def test_floats_are_signed_as_the_node_spells_them(self):
        draw = random.Random(1)
        singles = [2.0**each for each in range(-149, 128)] + [
            struct.unpack("f", struct.pack("f", draw.random() * 10 ** draw.randint(-6, 16)))[0] for _ in range(123)
        ]
        doubles = [2.0**each for each in range(-1074, 1024, 11)] + [draw.random() * 10 ** draw.randint(-6, 16) for _ in range(209)]
        rows = [[1000, format(single, ".120g"), repr(double)] for single, double in zip(singles, doubles)]
        self.assertEqual(
            (answer := self.submit("store", table="samples", fields=["id", "single", "double"], rows=rows)).get("result"), "done", answer
        )

    def test_a_digest_stands_for_an_old_value(self):
        self.submit("store", table="samples", row={"id": 12, "name": "old"})
        change = {"table": "samples", "row": {"id": 12, "name": "next"}, "expect": {"sha256(name)": hashlib.sha256(b"old").hexdigest()}}
        self.assertEqual((answer := self.submit("store", **change)).get("result"), "done", answer)
        self.assertFails(self.submit("store", **change), "Conflict")

    def test_refusals_have_their_types(self):
        self.submit("store", table="samples", row={"id": 10})
        self.assertFails(self.submit("store", table="samples", row={"id": 10}, expect="absent"), "Conflict")
        self.assertFails(self.submit("delete", table="samples", key=[11]), "Refused", "not_found")
        self.assertFails(self.submit("store", table="counts", row={"client": "x"}), "Request", "forbidden")
        self.assertEqual(self.submit("delete", table="samples", keys=[[11], [10]], atomic=False)["refused_rows"], {"1": "not_found"})
        self.assertIsNone(self.ask("receipt", id=ID))

    def test_odd_keys_are_stored_found_and_listed(self):
        keys = [each["key"] for each in VECTORS["keys"]] + [[".", ".."], ["a,b", ""], ["a,b", "history"]]
        self.submit("store", table="notes", fields=["folder", "title", "limit"], rows=[[*key, 5] for key in keys])
        for key in keys:
            row = {"folder": key[0], "title": key[1], "limit": 5}
            self.assertEqual(self.ask("get", table="shop.notes", key=key), row)
            self.assertEqual(self.ask("rows", table="shop.notes", where={"folder": key[0], "title": key[1]}), [row])
        self.assertEqual(
            [row["title"] for row in self.ask("rows", table="shop.notes", where={"folder": "a,b", "title.gte": ""}, descending=True)],
            ["history", "c/d", ""],
        )

    def test_a_history_follows_a_row_through_a_new_key_and_an_erasure(self):
        def changes(key, *names, **options):
            return [[entry[name] for name in names] for entry in self.ask("history", table="shop.samples", key=[key], **options)]

        old = time.time_ns()  # both languages use the same mesh
        new = old + 1
        self.assertEqual(changes(old), [])
        self.submit("store", table="samples", row={"id": old, "name": "李娜", "count": 3})
        self.submit("rekey", table="samples", key=[old], row={"id": new})
        self.assertEqual(
            changes(new, "action", "key", "old_key", "new_key"),
            [["store", [new], [old], None], ["delete", [old], None, [new]], ["store", [old], None, None]],
        )
        self.assertEqual(changes(new, "author", "after", follow=False), [["li-na@hq", {"id": new, "name": "李娜", "count": 3}]])

        answer = self.submit("erase", table="samples", key=[new], reason="asked", fields=["name", "day"])
        self.assertEqual(answer.get("result"), "done", answer)
        self.assertEqual(changes(new, "after", "erased")[:3], [[{"id": new, "count": 3}, False], [None, True], [None, True]])
        event = self.ask("events", table="shop.samples", after=f"{changes(new, 'height')[0][0]}-0", count=1)["events"][0]
        self.assertEqual((event["kind"], event["key"], event["earlier_key"], event["anonymised"]), ("erase", [new], None, ["day", "name"]))
        self.assertEqual(self.ask("get", table="shop.samples", key=[new]), {"id": new, "count": 3})
        self.assertEqual(self.submit("erase", table="samples", key=[new], reason="asked").get("result"), "done")
        self.assertIsNone(self.ask("get", table="shop.samples", key=[new]))

    def test_deliveries_come_from_the_own_node_until_they_are_acknowledged(self):
        def take(but=None, wait_ms=0):
            return self.ask("take", table="shop.samples", wait_ms=wait_ms, but=but)

        self.assertFails(take(), "InvalidValue", "bad_config")
        self.use(sys.argv[3])
        take()
        for key in range(70, 80):
            self.submit("store", table="samples", row={"id": key, "name": "工单"})
            self.submit("distribute", table="samples", key=[key], to={"party": "hq"})
        self.submit("delete", table="samples", key=[79])
        self.assertEqual(take(but=71), [[key, "工单" if key < 79 else None] for key in range(70, 80)])
        self.assertEqual(take(), [[71, "工单"]])
        self.assertEqual(take(wait_ms=50), [])

    def test_an_encrypted_value_is_read_only_at_a_reader(self):
        self.use(sys.argv[3])
        self.assertIn((answer := self.ask("submit", operation=SECRET)).get("result"), ("done", "no_change"), answer)
        self.assertEqual(self.ask("get", table="shop.notes", key=["", "secret"])["phone"], "13812345678")
        self.use(sys.argv[4])
        self.submit("order", lines=[{"product": "sim", "price": 1}])  # so that the read waits for the earlier block
        self.assertRegex(self.ask("get", table="shop.notes", key=["", "secret"])["phone"], r"^Encrypted\(")
        self.ask("connect", gateways=[[self.gateway(raw(b"")).url, "token"], sys.argv[4].split("=", 1)], timeout_ms=30000, retry_for_ms=0)
        self.assertFails(self.ask("get", table="shop.notes", key=["", "secret"]), "Unavailable", "cannot_decrypt")


if __name__ == "__main__":
    commands = {
        "Python": [sys.executable, HERE / "probe.py"],
        "Java": ["java", "-XX:TieredStopAtLevel=1", "-Xmx512m", "-cp", sys.argv[1], "tallymesh.Probe"],
    }
    if sys.argv[1] == "--python":
        del commands["Java"]
    suites = (RealNodes,) if len(sys.argv) > 2 else (Vectors, Faults)
    cases = [
        unittest.defaultTestLoader.loadTestsFromTestCase(type(name, (*suites, unittest.TestCase), {"command": command}))
        for name, command in commands.items()
    ]
    sys.exit(not unittest.TextTestRunner().run(unittest.TestSuite(cases)).wasSuccessful())
