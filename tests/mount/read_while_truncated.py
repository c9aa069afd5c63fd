# SPDX-License-Identifier: Apache-2.0
"""read_while_truncated.py HERE THERE TURNS SEED: one file, as two nodes see it. It never holds a zero, so no read may
return one. In each turn it is filled there, and then truncated while several processes read it here."""

import multiprocessing
import os
import random
import sys

READERS = 4
READS = 12


def read(path, sizes, seed, barrier):
    draw = random.Random(seed)
    file = os.open(path, os.O_RDONLY)
    wrong = 0
    for size in sizes:
        barrier.wait()
        os.fstat(file)
        barrier.wait()
        for _ in range(READS):
            wrong += 0 in os.pread(file, draw.choice((100, 4096, 65536)), draw.randrange(size))
            if draw.random() < 0.2:
                os.stat(path)
        barrier.wait()
    if wrong > 0:
        sys.exit(f"{wrong} reads have returned zeros")


def main():
    here, there, turns, seed = sys.argv[1:]
    draw = random.Random(int(seed))
    sizes = [draw.choice((3000, 1 << 20, 1 << 20)) for _ in range(int(turns))]
    file = os.open(there, os.O_WRONLY | os.O_CREAT)
    barrier = multiprocessing.Barrier(READERS + 1, timeout=60)
    readers = [multiprocessing.Process(target=read, args=(here, sizes, draw.random(), barrier)) for _ in range(READERS)]
    for reader in readers:
        reader.start()
    for size in sizes:
        os.pwrite(file, b"x" * size, 0)
        barrier.wait()
        barrier.wait()
        os.ftruncate(file, draw.randrange(size // 4))
        barrier.wait()
    for reader in readers:
        reader.join()
    sys.exit(any(reader.exitcode != 0 for reader in readers))


if __name__ == "__main__":
    main()
