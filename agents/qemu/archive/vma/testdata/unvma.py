"""unvma.py DIR < ARCHIVE: a strict decoder of VMA that shares no code with the package."""
import hashlib
import os
import struct
import sys

data = sys.stdin.buffer.read()


def check_md5(part, at):
    assert hashlib.md5(part[:at] + bytes(16) + part[at + 16:]).digest() == part[at:at + 16]


def blob(pointer):
    (length,) = struct.unpack_from("<H", data, blobs + pointer)
    assert 0 < pointer and pointer + 2 + length <= blobs_size
    return data[blobs + pointer + 2:blobs + pointer + 2 + length]


def name(pointer):
    assert blob(pointer).endswith(b"\0")
    return blob(pointer)[:-1].decode()


magic, version, uuid, _, _, blobs, blobs_size, at = struct.unpack_from(">4sI16sq16sIII", data)
assert (magic, version, blobs) == (b"VMA\0", 1, 12288)
assert at % 512 == 0 and blobs + blobs_size <= at <= 512 * 1024
check_md5(data[:at], 32)
pointers = zip(struct.unpack_from(">256I", data, 2044), struct.unpack_from(">256I", data, 3068))
files = {name(n): blob(d) for n, d in pointers if n}

disks, missing = {}, set()
for device, (pointer, zero, size, rest) in enumerate(struct.iter_unpack(">IIQ16s", data[4096:12288])):
    assert zero == 0 and not any(rest)
    if pointer:
        assert 1 <= device <= 254
        disks[device] = files[name(pointer)] = bytearray(size)
        missing |= {(device, offset // 65536) for offset in range(0, size, 65536)}

while at < len(data):
    head, at = data[at:at + 512], at + 512
    magic, zero, blocks, owner = struct.unpack_from(">4sHH16s", head)
    assert (magic, zero, owner) == (b"VMAE", 0, uuid)
    check_md5(head, 24)
    end = at + 4096 * blocks
    for mask, zero, device, cluster in struct.iter_unpack(">HBBI", head[40:]):
        assert zero == 0 and (device or mask == cluster == 0)
        if device:
            missing.remove((device, cluster))
        for offset in (cluster * 65536 + bit * 4096 for bit in range(16) if mask >> bit & 1):
            length = min(4096, len(disks[device]) - offset)
            assert length > 0 and not any(data[at + length:at + 4096])
            disks[device][offset:offset + length] = data[at:at + length]
            at += 4096
    assert at == end <= len(data)
assert not missing

for file, content in files.items():
    with open(os.path.join(sys.argv[1], file), "wb") as out:
        out.write(content)
