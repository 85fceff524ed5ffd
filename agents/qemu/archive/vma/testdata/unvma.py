"""Unpack a VMA archive: unvma.py DIRECTORY < ARCHIVE

This decoder was written from the description of the format alone, without
sight of the Go package. It writes a file for each config and each device, and
fails on any departure from the description.
"""
import hashlib
import os
import struct
import sys

BLOCK, CLUSTER, BLOBS = 4096, 65536, 12288
archive, directory = sys.stdin.buffer, sys.argv[1]


def require(condition, fault):
    if not condition:
        sys.exit("unvma: " + fault)


def read(size):
    data = archive.read(size)
    require(len(data) == size, "the archive is cut off")
    return data


def check_md5(data, at):
    digest = hashlib.md5(data[:at] + bytes(16) + data[at + 16:]).digest()
    require(digest == data[at:at + 16], "wrong MD5")


def blob(pointer):
    require(0 < pointer <= used - 2, "pointer outside the blob buffer")
    (size,) = struct.unpack_from("<H", header, BLOBS + pointer)
    require(pointer + 2 + size <= used, "blob longer than the blob buffer")
    return header[BLOBS + pointer + 2:][:size]


def create(pointer):
    name = blob(pointer)
    require(name.endswith(b"\0"), "name without a final NUL")
    return open(os.path.join(directory, name[:-1].decode()), "xb")


header = read(BLOBS)
magic, version, uuid, offset, used, size = struct.unpack_from(">4sI16s24xIII", header)
require((magic, version, offset) == (b"VMA\0", 1, BLOBS), "no VMA of version 1")
require(size % 512 == 0 and BLOBS + used <= size <= 512 << 10, "wrong header size")
header += read(size - BLOBS)
check_md5(header, 32)

for name, data in zip(struct.unpack_from(">256I", header, 2044), struct.unpack_from(">256I", header, 3068)):
    require(bool(name) == bool(data), "config without name or data")
    if name:
        with create(name) as config:
            config.write(blob(data))

devices = {}
for device, (name, zero, size, zeros) in enumerate(struct.iter_unpack(">IIQ16s", header[4096:BLOBS])):
    require(zero == 0 and not any(zeros), "reserved bytes of a device are set")
    if name:
        require(1 <= device <= 254, "invalid device id")
        image = create(name)
        image.truncate(size)
        devices[device] = image, size, set(range((size + CLUSTER - 1) // CLUSTER))

while archive.peek(1):
    extent = read(512)
    magic, zero, blocks, owner = struct.unpack_from(">4sHH16s", extent)
    require((magic, zero, owner) == (b"VMAE", 0, uuid), "no extent of this archive")
    check_md5(extent, 24)
    for mask, zero, device, cluster in filter(any, struct.iter_unpack(">HBBI", extent[40:])):
        require(zero == 0 and device in devices, "cluster of an unknown device")
        image, size, missing = devices[device]
        require(cluster in missing, "cluster duplicated or past the device's end")
        missing.remove(cluster)
        for bit in range(16):
            if mask >> bit & 1:
                at, data = cluster * CLUSTER + bit * BLOCK, read(BLOCK)
                require(at < size and not any(data[size - at:]), "data past the device's end")
                image.seek(at)
                image.write(data[:size - at])
                blocks -= 1
    require(blocks == 0, "an extent's block count differs from its masks")

for image, _, missing in devices.values():
    require(not missing, "missing cluster")
    image.close()
