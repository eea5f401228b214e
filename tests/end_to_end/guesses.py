# Prints the digests of the test `erasure` that someone can compute who guesses the notes of the persons c1 and c2.
# messages/README.md has the formats.
import hashlib, struct


def sized(text):
    return struct.pack("<I", len(text)) + text.encode()


def encoded(fields):
    return struct.pack("<I", len(fields)) + b"".join(sized(name) + b"\4" + sized(text) for name, text in sorted(fields.items()))


def table_digest(data, salt=b""):
    return hashlib.blake2b(data, digest_size=32, person=b"tm.table", salt=salt).digest()[:16]


arguments = encoded({"id": "c1", "by": "p17"})
for name, digest in {
    "row": hashlib.sha256(b"r\0" + encoded({"id": "c1", "name": "introduced", "note": "p17"})).digest(),
    "arguments": hashlib.sha256(b"a\0" + arguments).digest(),
    "arguments_with_zeros": hashlib.sha256(b"a\0" + bytes(16 + 1) + arguments).digest(),
    "row_read": table_digest(b"people.persons\0p17\0"),
    "row_named": table_digest(b"".join(struct.pack("<Q", len(part)) + part for part in (b"people.persons", b"p18\0")), b"tm.parts"),
}.items():
    print(name, digest.hex())
