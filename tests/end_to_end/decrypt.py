# Decrypts one value without the code of Tallymesh, as "Format" in contracts/encryption.md describes it.
# The input is `tally export encryption.keys`. The fields of the row's key must be texts.
#
#   decrypt.py ENCRYPTION_KEY_FILE CHAIN TABLE FIELD CIPHERTEXT KEY...
import hashlib, json, struct, sys
from nacl.bindings import crypto_aead_chacha20poly1305_ietf_decrypt as open_box
from nacl.public import PrivateKey, SealedBox


def keyed_hash(purpose, size, key, data):
    return hashlib.blake2b(data, digest_size=size, key=key, person=purpose).digest()


def encode_key(texts):
    return b"".join(each.encode().replace(b"\1", b"\1\2").replace(b"\0", b"\1\1") + b"\0" for each in texts)


def place_of(chain, table, field, key):
    return bytes.fromhex(chain) + b"".join(struct.pack("<I", len(part)) + part for part in (table.encode(), field.encode(), key))


def masked(data_key, reader, reader_key, scope):
    mask = keyed_hash(b"tallymesh/reader", 32, bytes.fromhex(reader_key), reader.encode() + scope)
    return bytes(a ^ b for a, b in zip(data_key, mask))


def decrypt(key_file, chain, table, field, ciphertext, *key):
    secrets = [PrivateKey(bytes.fromhex(line.split()[0])) for line in open(key_file)]
    secrets = {bytes(each.public_key).hex(): each for each in secrets}
    stored, place = bytes.fromhex(ciphertext), place_of(chain, table, field, encode_key(key))
    for row in map(json.loads, sys.stdin):
        if row["id"] != stored[:16].hex() or row["reader_key"] not in secrets:
            continue
        scope = place_of(chain, table, field, bytes.fromhex(row["scope"]))
        content = SealedBox(secrets[row["reader_key"]]).decrypt(bytes.fromhex(row["wrap"]))
        data_key = masked(content, row["reader"], row["reader_key"], scope)
        assert keyed_hash(b"tallymesh/key-id", 16, data_key, scope) == stored[:16], "wrong key id"
        value_key = keyed_hash(b"tallymesh/value", 32, data_key, stored[16:32] + place)
        keys = keyed_hash(b"tallymesh/cipher", 64, value_key, place)
        assert keys[32:] == stored[32:64], "wrong commitment"
        return open_box(stored[64:], stored[:64], bytes(12), keys[:32]).rstrip(b"\0").removesuffix(b"\x80").decode()
    sys.exit("no wrap for these keys")


if __name__ == "__main__":
    print(decrypt(*sys.argv[1:]))
