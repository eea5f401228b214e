# What the owner of a node can do with its disk, its memory and its accounts: for the tests of encrypted fields.
#
#   node_owner.py COMMAND ARGUMENT...    each public function below is a command
import contextlib, ctypes, errno, glob, hashlib, io, json, os, re, struct, sys, time
import lmdb, lz4.block
from nacl.bindings import crypto_aead_chacha20poly1305_ietf_encrypt as close_box
from nacl.bindings import crypto_aead_chacha20poly1305_ietf_decrypt as open_box
from nacl.exceptions import CryptoError
from nacl.public import PublicKey, SealedBox
from nacl.signing import SigningKey
from decrypt import encode_key, keyed_hash, masked, place_of

TABLE, FIELD = "crm.customers", "phone"
CHECKSUM_BYTES = 8
MAX_MAPPING_BYTES = 1 << 30  # larger ones are the shadow memory of a sanitizer


# storage/README.md, "Compression".
def _expand(value):
    size, piece_bytes = struct.unpack_from(">II", value, CHECKSUM_BYTES)
    ends = struct.unpack_from(f">{-(-size // piece_bytes)}I", value, CHECKSUM_BYTES + 8)
    pieces, out = value[CHECKSUM_BYTES + 8 + 4 * len(ends) :], b""
    for begin, end in zip((0,) + ends, ends):
        piece, length = pieces[begin + CHECKSUM_BYTES : end], min(piece_bytes, size - len(out))
        out += piece if len(piece) == length else lz4.block.decompress(piece, uncompressed_size=length)
    assert len(out) == size
    return out


# Batches or executions. The node must not run.
def _decompressed(path):
    name, header_bytes = {"batches": (b"batches", 32 + 4 + 64), "ledger": (b"blocks", 4 + 4 + 8)}[os.path.basename(path)]
    with lmdb.open(path, readonly=True, lock=False, max_dbs=16) as store, store.begin(db=store.open_db(name, create=False)) as tx:
        for key, value in tx.cursor():
            if name == b"batches" or key[-1] == 0:
                yield _expand(value[CHECKSUM_BYTES + header_bytes :])


# The stores are sparse files, and mostly holes.
def _written_parts(path):
    with open(path, "rb") as file:
        end = 0
        while True:
            try:
                begin = os.lseek(file.fileno(), end, os.SEEK_DATA)
            except OSError as failure:
                if failure.errno == errno.ENXIO:
                    return
                raise
            end = os.lseek(file.fileno(), begin, os.SEEK_HOLE)
            yield os.pread(file.fileno(), end - begin, begin)


def _varint(stream):
    byte = stream.read(1)[0]
    return byte if byte < 0x80 else byte - 0x80 + (_varint(stream) << 7)


# storage/archive/README.md, "Format". `entry`: from its key on.
def _decrypted(segment, entry):
    key, _, count = struct.unpack("<32sqI", entry.read(44))
    for number in range(count):
        entry.read(struct.unpack("<I", entry.read(4))[0])
        offset, size = struct.unpack("<QQ", entry.read(16))
        chunk = open_box(segment[offset : offset + size], None, struct.pack(">QI", number, 0), key)
        records = io.BytesIO(chunk)
        while records.tell() < len(chunk):  # in an overwritten entry, `size` can reach beyond the file
            group, value = records.read(_varint(records))[0], records.read(_varint(records))
            if group > 0:
                yield _expand(value[CHECKSUM_BYTES + (4 + 4 + 8 if group == 1 else 32 + 32 + 4 + 64) :])


# Batches and executions of all segments whose keys are in the ledger's file, also in its unused pages.
def _archived(path):
    ledger = b"".join(_written_parts(f"{path}/../ledger/data.mdb"))
    for name in os.listdir(path):
        for found in re.finditer(re.escape(struct.pack("<I", len(name)) + name.encode()), ledger):
            with contextlib.suppress(CryptoError, ValueError, struct.error):  # a partly overwritten entry
                yield from _decrypted(open(f"{path}/{name}", "rb").read(), io.BytesIO(ledger[found.end() :]))


def _contents(directory):
    for path in glob.glob("**", root_dir=directory, recursive=True, include_hidden=True):
        full = os.path.join(directory, path)
        if os.path.isfile(full):
            content = b"".join(_written_parts(full))
            yield path, content
            if path.endswith("journal"):  # without the headers of its sectors
                yield path, b"".join(content[at + 16 : at + 512] for at in range(0, len(content), 512))
        elif path in ("data/batches", "data/ledger"):
            yield from ((f"decompressed {path}", each) for each in _decompressed(full))
        elif path == "data/archive":
            yield from ((f"decrypted {path}", each) for each in _archived(full))


def _forms(text, notation="text"):
    raw = bytes.fromhex(text) if notation == "hex" else text.encode()
    return raw, raw.hex().encode()


# Prints where the directory of a node has the text. Bytes are given as `DIGITS hex`.
def search_files(directory, *wanted):
    for name in sorted({name for name, content in _contents(directory) if any(each in content for each in _forms(*wanted))}):
        print(name)


# Replaces a text in the rows of a node that does not run. storage/README.md has the checksum.
def change_rows(directory, old, new):
    xxh3 = ctypes.CDLL("libxxhash.so.0").XXH3_64bits_withSeed
    xxh3.restype, xxh3.argtypes = ctypes.c_uint64, [ctypes.c_char_p, ctypes.c_size_t, ctypes.c_uint64]
    with lmdb.open(f"{directory}/data/ledger", max_dbs=32, map_size=64 << 20) as store:
        with store.begin(db=store.open_db(b"rows", create=False), write=True) as tx:
            for key, value in list(tx.cursor()):
                content, checksum = value[CHECKSUM_BYTES:].replace(old.encode(), new.encode()), 0
                for part in b"ledger", b"row", key, content:
                    checksum = xxh3(part, len(part), checksum)
                tx.put(key, struct.pack(">Q", checksum) + content)


def search_memory(pid, text):
    try:
        memory = open(f"/proc/{pid}/mem", "rb", buffering=0)
    except PermissionError:
        return print("not permitted")
    for mapping in open(f"/proc/{pid}/maps").read().splitlines():
        begin, end = (int(each, 16) for each in mapping.split()[0].split("-"))
        if mapping.split()[1] == "rw-p" and end - begin <= MAX_MAPPING_BYTES:
            try:
                content = os.pread(memory.fileno(), end - begin, begin)
            except OSError:  # unmapped meanwhile
                continue
            if any(each in content for each in _forms(text)):
                print("memory", mapping)


# messages/README.md, "Encoding".
def _sized(content):
    return struct.pack("<I", len(content)) + content


def _encode_map(members):
    return struct.pack("<I", len(members)) + b"".join(_sized(name.encode()) + _encode(members[name]) for name in sorted(members))


def _encode(value):
    if isinstance(value, str):
        return b"\4" + _sized(value.encode())
    return b"\5" + _sized(bytes.fromhex(value["ciphertext"])) if "ciphertext" in value else b"\7" + _encode_map(value)


# Prints the last ciphertext that an operation has stored in the row with this id.
def ciphertext(directory, row_id):
    before = re.escape(_sized(b"id") + _encode(row_id) + _sized(FIELD.encode()) + b"\5")
    found = [
        each.group(2)[: struct.unpack("<I", each.group(1))[0]]
        for batch in _decompressed(f"{directory}/data/batches")
        for each in re.finditer(before + b"(....)(.*)", batch, re.DOTALL)
    ]
    print(found[-1].hex())


# Prints an operation that stores any ciphertext. `session`: the response of /v1/session.
def signed_store(key_file, session, province, row_id, content):
    session, operation_id, valid_until = json.loads(session), os.urandom(16), int(time.time() + 600) * 1000
    arguments = {"table": "customers", "row": {"province": province, "id": row_id, FIELD: {"ciphertext": content}}}
    encoded = _encode_map(arguments)
    head = operation_id + b"".join(_sized(each.encode()) for each in ("crm", "store", session["name"]))
    parts = (
        bytes.fromhex(session["chain"]),
        head + struct.pack("<qH", valid_until, session["home_index"]),
        struct.pack("<I", len(encoded)) + hashlib.sha256(b"a\0" + encoded).digest(),
    )
    digest = hashlib.blake2b(
        b"".join(struct.pack("<Q", len(each)) + each for each in parts), digest_size=32, person=b"tm.author", salt=b"tm.parts"
    ).digest()
    signature = SigningKey(bytes.fromhex(open(key_file).read())).sign(digest).signature
    print(
        json.dumps(
            {
                "id": operation_id.hex(),
                "contract": "crm",
                "action": "store",
                "arguments": arguments,
                "valid_until": valid_until,
                "signature": signature.hex(),
            }
        )
    )


# Here, the name of a data key is enough to derive it.
def _data_key(name):
    return hashlib.sha256(name.encode()).digest()


def _key_id(chain, name, province):
    return keyed_hash(b"tallymesh/key-id", 16, _data_key(name), place_of(chain, TABLE, FIELD, encode_key([province])))


# Prints a ciphertext under the data key `name` that claims the id of the key `claimed`.
def encrypt(chain, claimed, name, province, row_id, text):
    place, salt = place_of(chain, TABLE, FIELD, encode_key([province, row_id])), os.urandom(16)
    keys = keyed_hash(b"tallymesh/cipher", 64, keyed_hash(b"tallymesh/value", 32, _data_key(name), salt + place), place)
    header, padded = _key_id(chain, claimed, province) + salt + keys[32:], text.encode() + b"\x80"
    print((header + close_box(padded + bytes(-len(padded) % 32), header, bytes(12), keys[:32])).hex())


# Prints arguments for encryption.share with the id of the key `claimed`. Each gift is READER,PUBLIC_KEY,DATA_KEY.
def wraps(chain, claimed, province, *gifts):
    scope = place_of(chain, TABLE, FIELD, encode_key([province]))
    given = [
        {
            "reader": reader,
            "reader_key": key,
            "wrap": SealedBox(PublicKey(bytes.fromhex(key))).encrypt(masked(_data_key(name), reader, key, scope)).hex(),
        }
        for reader, key, name in (each.split(",") for each in gifts)
    ]
    print(
        json.dumps(
            {
                "id": _key_id(chain, claimed, province).hex(),
                "table": TABLE,
                "field": FIELD,
                "scope": encode_key([province]).hex(),
                "wraps": given,
            }
        )
    )


globals()[sys.argv[1]](*sys.argv[2:])
