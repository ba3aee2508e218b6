# Lists the keys of a backup by bucket, as an example of a program in another language: python3 backup-keys.py FILE
# docs/internals/backup-format.md has the format.
import json, struct, sys, zlib

def length(rows, at):
    value = shift = 0
    while True:
        byte = rows[at]
        value, shift, at = value | (byte & 127) << shift, shift + 7, at + 1
        if byte < 128: return value, at

keys = {}
with open(sys.argv[1], 'rb') as file:
    assert file.readline() == b'ringspun backup 1\n'
    kind = 0
    while kind != 4:
        size, kind, _, crc, _ = struct.unpack('<IBIII', file.read(17))
        contents = file.read(size)
        assert zlib.crc32(contents) == crc
        if kind == 2:
            bucket = json.loads(contents)['name']
            keys[bucket] = []
        if kind == 3:
            rows, at = zlib.decompress(contents), 0
            while at < len(rows):
                size, at = length(rows, at)
                keys[bucket].append(rows[at:at + size])
                size, at = length(rows, at + size)
                at += size
print(keys)
