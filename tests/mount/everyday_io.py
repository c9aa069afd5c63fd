#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""The parts of test-programs that a shell cannot do. usage: everyday_io.py COMMAND FILE [ARGUMENT...]"""
import os
import random
import sqlite3
import sys

ROWS = 50000


def make_database(path):
    values = random.Random(1)
    with sqlite3.connect(path) as database:
        database.execute("create table t(a, b)")
        database.executemany("insert into t values(?, ?)", ((n, values.randbytes(50).hex()) for n in range(ROWS)))
        database.execute("create index i on t(b)")


def query(path):
    total = sqlite3.connect(path).execute("select sum(a) from t indexed by i where b > ''").fetchone()[0]
    assert total == ROWS * (ROWS - 1) // 2, total


def append_until(path, copy, seed, enough):
    """Appends of any length, also to `copy`, until the file `enough` exists. Reads some of them back."""
    sizes = random.Random(seed)
    with open(path, "r+b", buffering=0) as file, open(copy, "w+b", buffering=0) as same:
        while not os.path.exists(enough):
            data = sizes.randbytes(int(2 ** sizes.uniform(0, 19 if file.tell() < 64 << 20 else 6)))
            assert file.write(data) == same.write(data) == len(data)
            place = max(0, file.tell() - sizes.randrange(1, 3 << 20))
            if sizes.randrange(20) == 0:
                assert os.pread(file.fileno(), 70000, place) == os.pread(same.fileno(), 70000, place), place


if __name__ == "__main__":
    {"make-database": make_database, "query": query, "append-until": append_until}[sys.argv[1]](*sys.argv[2:])
