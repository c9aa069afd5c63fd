# SPDX-License-Identifier: Apache-2.0
"""Clients for test-nbd.

    update SOCKET BITMAP FILE   apply the dirty ranges to FILE, as a backup program does; print their size
    misbehave SOCKET FILE       send what a faulty client might; FILE has the export's contents
    crowd SOCKET                take every connection and stay silent; another client must get in
"""
import socket
import struct
import sys

import nbd

MIB = 1 << 20


def connect(path, *contexts, structured=True):
    handle = nbd.NBD()
    handle.set_strict_mode(0)
    handle.set_request_structured_replies(structured)
    for context in contexts:
        handle.add_meta_context(context)
    handle.connect_unix(path)
    return handle


def update(path, bitmap, name):
    handle = connect(path, "qemu:dirty-bitmap:" + bitmap)
    size, offset, total = handle.get_size(), 0, 0
    with open(name, "r+b") as file:
        file.truncate(size)
        while offset < size:
            pairs = []
            handle.block_status(min(size - offset, 1 << 30), offset, lambda _c, _o, each, _e: pairs.extend(each))
            for length, flags in zip(pairs[::2], pairs[1::2]):
                if flags & 1:
                    total += length
                    file.seek(offset)
                    for done in range(0, length, MIB):
                        file.write(handle.pread(min(MIB, length - done), offset + done))
                offset += length
    print(total)


def fails(error, call, *arguments):
    try:
        call(*arguments)
    except nbd.Error as found:
        assert found.errno == error, found
    else:
        raise AssertionError(f"{call.__name__} succeeded")


def greeted(path):
    peer = socket.socket(socket.AF_UNIX)
    peer.connect(path)
    assert peer.recv(18, socket.MSG_WAITALL)[:8] == b"NBDMAGIC"
    return peer


def misbehave(path, name):
    with open(name, "rb") as file:
        start = file.read(5000)
    for structured in True, False:
        handle = connect(path, structured=structured)
        fails("EPERM", handle.pwrite, b"x" * 4096, 0)
        fails("EPERM", handle.trim, 4096, 0)
        fails("EPERM", handle.zero, 4096, 0)
        fails("EINVAL", handle.pread, 2, handle.get_size() - 1)
        fails("EINVAL", handle.pread, 512, 2**64 - 256)
        fails("EINVAL", handle.pread, 33 * MIB, 0)
        assert handle.pread(4999, 1) == start[1:]
    flags, option = struct.pack(">I", 3), b"IHAVEOPT"
    for message in b"GET / HTTP/1.0\r\n\r\n", flags + b"x" * 16, flags + option + struct.pack(">II", 7, 2**32 - 1):
        peer = greeted(path)
        peer.sendall(message)
        try:
            assert peer.recv(1) == b""
        except ConnectionResetError:
            pass
    # One that asks for much and reads nothing does not hold up the next.
    stalled = greeted(path)
    large_read = struct.pack(">IHHQQI", 0x25609513, 0, 0, 1, 0, 32 * MIB)
    stalled.sendall(flags + option + struct.pack(">II", 1, 0) + large_read)
    assert connect(path).pread(5000, 0) == start


def crowd(path):
    silent = [greeted(path) for _ in range(64)]
    assert connect(path).get_size() > 0
    assert silent[0].recv(1) == b""


{"update": update, "misbehave": misbehave, "crowd": crowd}[sys.argv[1]](*sys.argv[2:])
