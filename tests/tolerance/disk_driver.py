# SPDX-License-Identifier: Apache-2.0
"""A virtio-blk driver for a guest on the mock of KVM (tests/web/mock_kvm/errands.h).

disk_driver.py MEMORY DISK STEP...: start, write=BLOCK,TEXT, read=BLOCK,TEXT, flush, or send=BLOCK,TEXT, which is a
write that is not waited for. It fails if a request does, gets no answer, or reads another text.
"""
import os
import struct
import sys
import time

PAGE, ERRANDS, ERRANDS_MAX, SLOTS = 4096, 14 << 20, 100, 16
READ, WRITE, FLUSH = 0, 1, 4
memory, disk = os.open(sys.argv[1], os.O_RDWR), int(sys.argv[2])
REGISTERS = 0xd8000000 + (disk << 20)
TABLE = ERRANDS + PAGE * (1 + 24 * disk)
AVAILABLE, USED, HEADERS, DATA = (TABLE + PAGE * i for i in range(1, 5))


def put(address, layout, *values):
    os.pwrite(memory, struct.pack("<" + layout, *values), address)


def get(address, layout):
    return struct.unpack("<" + layout, os.pread(memory, struct.calcsize("<" + layout), address))[0]


def wait(what, condition):
    deadline = time.monotonic() + 15
    while not condition():
        assert time.monotonic() < deadline, f"no answer to {what}"
        time.sleep(0.01)


def access(address, size, value):
    put(ERRANDS, "Q", 0xe44a)
    count = get(ERRANDS + 8, "Q")
    put(ERRANDS + 24 * (1 + count % ERRANDS_MAX), "3Q", address, size, value)
    put(ERRANDS + 8, "Q", count + 1)


def start():
    """The memory address and bus mastering; then flushes and virtio 1, one queue, and the final status."""
    put(TABLE, f"{3 * PAGE}x")
    for register, size, value in (0x10, 4, REGISTERS), (0x14, 4, 0), (4, 2, 6):
        access(0xcf8, 4, 1 << 31 | (8 + disk) << 11 | register)
        access(0xcfc, size, value)
    features = (20, 1, 3), (8, 4, 0), (12, 4, 1 << 9), (8, 4, 1), (12, 4, 1), (20, 1, 11)
    queue = (24, 2, 4 * SLOTS), (32, 4, TABLE), (40, 4, AVAILABLE), (48, 4, USED), (28, 2, 1)
    for register, size, value in *features, *queue, (20, 1, 15):
        access(REGISTERS + register, size, value)


def request(kind, block=0, text=""):
    operation = {"read": READ, "flush": FLUSH}.get(kind, WRITE)
    count = get(AVAILABLE + 2, "H")
    head, header, data = count % SLOTS * 4, HEADERS + count % SLOTS * 32, DATA + count % SLOTS * PAGE
    put(header, "IIQB", operation, 0, int(block) * 8, 255)
    put(data, f"{PAGE}s", text.encode() if operation == WRITE else b"unread")
    put(TABLE + head * 16, 3 * "QIHH", header, 16, 1, head + (2 if operation == FLUSH else 1),
        data, PAGE, 3 if operation == READ else 1, head + 2, header + 16, 1, 2, 0)
    put(AVAILABLE + 4 + count % (4 * SLOTS) * 2, "H", head)
    put(AVAILABLE + 2, "H", count + 1)
    access(REGISTERS + 0x3000, 2, 0)
    if kind != "send":
        wait(kind, lambda: get(header + 16, "B") != 255)
        assert get(header + 16, "B") == 0, f"the {kind} has failed"
        assert operation != READ or get(data, f"{PAGE}s").rstrip(b"\0") == text.encode(), "it has read other data"


for step in sys.argv[3:]:
    if step == "start":
        start()
    else:
        request(*step.replace("=", ",").split(","))
wait("the guest", lambda: get(ERRANDS + 8, "Q") == get(ERRANDS + 16, "Q"))
