"""Plays Debezium's connector for MySQL with GTIDs: it writes the application's transactions to a mock cluster of Kafka."""
import json
import subprocess
import time
from collections import Counter

from confluent_kafka import Producer

PARTITIONS = 2


def column(name, kind, source_type, length=None):
    parameters = {"__debezium.source.column.type": source_type} | ({"__debezium.source.column.length": length} if length else {})
    return {"field": name, "type": kind, "optional": name != "id", "parameters": parameters}


COLUMNS = [
    column("id", "int64", "BIGINT"),
    column("amount", "int64", "BIGINT"),
    column("note", "string", "VARCHAR", "40"),
    column("parent", "int64", "BIGINT"),
]
CUSTOMER_COLUMNS = COLUMNS[:2] + [column(name, "string", "VARCHAR", "60") for name in ("city", "name", "phone")]
KEY_SCHEMA = {"type": "struct", "fields": COLUMNS[:1]}


def envelope(schema, payload):
    return json.dumps({"schema": schema, "payload": payload}, separators=(",", ":"))


class Cluster:
    def __init__(self, programs, topics):
        self.process = subprocess.Popen([programs / "mock_kafka", *topics], stdout=subprocess.PIPE, text=True)
        self.brokers = self.process.stdout.readline().strip()

    def close(self):
        self.process.kill()
        self.process.communicate()


class Connector:
    def __init__(self, programs, tables):
        self.cluster = Cluster(programs, [f"erp.main.{table}:{PARTITIONS}" for table in tables] + ["erp.transaction:1"])
        self.brokers = self.cluster.brokers
        # The mock cluster keeps only 5 MB of a partition.
        self.producer = Producer(
            {"bootstrap.servers": self.brokers, "compression.type": "gzip", "linger.ms": 1, "max.in.flight": 1, "log_level": 0}
        )
        self.position = 100
        self.written = []  # the records of each transaction

    def close(self):
        self.producer = None
        self.cluster.close()

    def write_snapshot(self, changes):
        time_ms = time.time_ns() // 10**6
        self._produce(
            [
                self._event(row, "r", None, image, time_ms, None, "last" if number == len(changes) else "true")
                for number, (row, _, image) in enumerate(changes, 1)
            ]
        )

    def write_transaction(self, changes):
        """Each change is (row, before, after). In the delete and the create of a changed key, the row also has a header and the other key."""
        name, time_ms = f"a:{len(self.written) + 1}", time.time_ns() // 10**6
        records = [self._marker("BEGIN", name, time_ms, None)]
        for order, (row, before, after) in enumerate(changes, 1):
            self.position += 0 if "oldkey" in row else 10  # both halves of a changed key have one position
            operation = "c" if before is None else "d" if after is None else "u"
            records.append(self._event(row, operation, before, after, time_ms, {"id": name, "total_order": order}, "false"))
            if after is None:
                records.append(records[-1] | {"value": None})  # a tombstone
        counts = Counter(row[0] for row, _, _ in changes)
        records.append(
            self._marker(
                "END", name, time_ms, [{"data_collection": f"main.{table}", "event_count": count} for table, count in counts.items()]
            )
        )
        self.written.append(records)
        self._produce(records)

    def repeat(self, count):
        """After a crash, a connector starts again at the last position that it has stored."""
        for records in self.written[-count:]:
            self._produce(records)

    def _event(self, row, operation, before, after, time_ms, transaction, snapshot):
        table, key, *move = row
        columns = CUSTOMER_COLUMNS if table == "customers" else COLUMNS
        source = {
            "connector": "mysql",
            "name": "erp",
            "db": "main",
            "table": table,
            "snapshot": snapshot,
            "ts_ms": time_ms,
            "file": "binlog.000001",
            "pos": self.position,
            "row": 0,
            "gtid": transaction and transaction["id"],
        }
        # Only the customers have old values, because a partition of the mock cluster is small.
        images = {"before": before, "after": after} if table == "customers" else {"after": after}
        schema = {"type": "struct", "fields": [{"type": "struct", "field": side, "fields": columns} for side in images]}
        rows = {side: image and {each["field"]: value for each, value in zip(columns, (key, *image))} for side, image in images.items()}
        return {
            "topic": f"erp.main.{table}",
            "partition": key % PARTITIONS,
            "key": envelope(KEY_SCHEMA, {"id": key}),
            "headers": {f"__debezium.{move[0]}": json.dumps({"id": move[1]})} if move else {},
            "value": envelope(schema, rows | {"source": source, "transaction": transaction, "op": operation}),
        }

    @staticmethod
    def _marker(status, name, time_ms, counts):
        return {
            "topic": "erp.transaction",
            "partition": 0,
            "value": envelope({}, {"status": status, "id": name, "ts_ms": time_ms, "data_collections": counts}),
        }

    def _produce(self, records):
        errors = []
        for record in records:
            self.producer.produce(**record, on_delivery=lambda error, _: error and errors.append(error))
        if self.producer.flush(120) or errors:
            raise RuntimeError(f"the mock cluster has not taken all records: {errors[:1]}")
