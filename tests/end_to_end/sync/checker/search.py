"""Looks for marks in files, tables and topics. Each reader yields (store, content); compressed content comes decoded as well."""
import base64
import gzip
import os
import re
import struct
import subprocess
from contextlib import closing

import lz4.block
from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, TopicPartition

# storage/ledger/compressed.cpp: the size of the content and that of a piece, the end of each piece, and the pieces, each after a checksum.
PIECE_SIZES = re.compile(b"(?=%s|%s)" % (struct.pack(">I", 32 << 10), struct.pack(">I", 128 << 10)))
CHECKSUM_BYTES = 8


def spellings(mark):
    """In Base64 a text has three, of which the first and last letters depend on its neighbours."""
    plain = mark.encode()
    return [
        plain,
        plain.hex().encode(),
        plain.hex().upper().encode(),
        *(base64.b64encode(bytes(shift) + plain)[4:-4] for shift in range(3)),
    ]


def marks_in(content, marks):
    return {mark for mark in marks if any(spelling in content for spelling in spellings(mark))}


def lz4_pieces(content):
    """It follows no index, so it also finds the records in pages that a store has freed."""
    for match in PIECE_SIZES.finditer(content, 4):
        size, piece_bytes = struct.unpack_from(">II", content, match.start() - 4)
        count, ends_at = -(-size // piece_bytes), match.start() + 4
        begin = pieces_at = ends_at + 4 * count
        for index in range(count if pieces_at <= len(content) else 0):
            end = pieces_at + struct.unpack_from(">I", content, ends_at + 4 * index)[0]
            if not 0 < end - begin - CHECKSUM_BYTES <= piece_bytes:
                break
            try:
                yield lz4.block.decompress(content[begin + CHECKSUM_BYTES : end], piece_bytes)
            except lz4.block.LZ4BlockError:
                pass  # it is not compressed, or no record
            begin = end


def decoded(name, content):
    return b"\0".join([content, gzip.decompress(content)] if name.endswith(".gz") else [content, *lz4_pieces(content)])


def without_holes(path):
    parts, end = [], 0
    with open(path, "rb", buffering=0) as file:
        while True:
            try:
                begin = file.seek(end, os.SEEK_DATA)
                end = file.seek(begin, os.SEEK_HOLE)
            except OSError:  # no further data
                return b"".join(parts)
            parts.append(os.pread(file.fileno(), end - begin, begin))


def files(*paths):
    """These files, and all below these directories."""
    for top in paths:
        for path in [top] if top.is_file() else [top / folder / name for folder, _, names in os.walk(top) for name in names]:
            try:
                if path.is_file():
                    yield str(path.relative_to(top.parent)), decoded(path.name, without_holes(path))
            except FileNotFoundError:
                pass  # its owner has just replaced it


def sqlite_files(path):
    """Another process reads them, because closing a file would release the locks of our own connections."""
    for name in (path.name, f"{path.name}-wal", f"{path.name}-journal"):
        yield name, subprocess.run(["cat", path.with_name(name)], capture_output=True).stdout


def tables(database):
    with closing(database.connect()) as session:
        for (table,) in session(database.list_tables):
            values = (value for row in session(f"select * from {table}") for value in row)
            yield f"the table {table}", b"\0".join(
                bytes(value) if isinstance(value, (bytes, memoryview)) else str(value).encode() for value in values
            )


def topic(brokers, name, partitions):
    settings = {
        "bootstrap.servers": brokers,
        "group.id": "checker",
        "enable.auto.commit": False,
        "enable.partition.eof": True,
        "isolation.level": "read_uncommitted",
        "fetch.wait.max.ms": 5,
        "log_level": 0,
    }
    parts, unfinished = [], set(range(partitions))
    with closing(Consumer(settings)) as consumer:
        consumer.assign([TopicPartition(name, partition, OFFSET_BEGINNING) for partition in unfinished])
        while unfinished:
            record = consumer.poll(120)
            if record is None or record.error() and record.error().code() != KafkaError._PARTITION_EOF:
                raise RuntimeError(f"cannot read the topic {name}: {record and record.error()}")
            if record.error():
                unfinished.discard(record.partition())
            else:
                parts += [record.key() or b"", record.value() or b""]
    yield f"the topic {name}", b"\0".join(parts)
