#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Keeps many files open: open_files.py DIRECTORY COUNT BLOCKS

It opens or creates the files 1 to COUNT for direct I/O, and writes BLOCKS scattered blocks to each without a flush.
Then it prints "open" and waits for a line. After that it verifies every block through the same descriptors.
"""
import mmap
import os
import resource
import sys

BLOCK = 4096
STRIDE = 3 * BLOCK


def content(number, block):
    return (number << 32 | block + 1).to_bytes(8, "little") * (BLOCK // 8)


def main():
    directory, count, blocks = sys.argv[1], int(sys.argv[2]), int(sys.argv[3])
    resource.setrlimit(resource.RLIMIT_NOFILE, (count + 100, count + 100))
    page = mmap.mmap(-1, BLOCK)
    files = [os.open(f"{directory}/{i + 1}", os.O_RDWR | os.O_CREAT | os.O_DIRECT) for i in range(count)]
    for number, file in enumerate(files):
        if blocks > 0:
            os.ftruncate(file, blocks * STRIDE)
        for block in range(blocks):
            page[:] = content(number, block)
            assert os.pwrite(file, page, block * STRIDE) == BLOCK
    print("open", flush=True)
    sys.stdin.readline()
    for number, file in enumerate(files):
        for block in range(blocks):
            assert os.preadv(file, [page], block * STRIDE) == BLOCK
            assert page[:] == content(number, block), f"file {number + 1}, block {block} is wrong"


main()
