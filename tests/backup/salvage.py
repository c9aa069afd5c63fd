# SPDX-License-Identifier: Apache-2.0
"""salvage.py SEED ROUNDS VM FILE...: damages the chain of the VM at random, and checks each salvage against the VM."""
import random
import shutil
import struct
import subprocess
import sys
from pathlib import Path

MIB = 1 << 20
seed, rounds, vm, *names = sys.argv[1:]
chance = random.Random(seed)
chain = {Path(name): Path(name).read_bytes() for name in names}
disks = {path.name: path.read_bytes() for path in Path(vm).glob("*.raw")}
result = Path("share/salvaged").absolute()


def heads(stream):
    at = 0
    while at < len(stream):
        yield at
        at += 32 + struct.unpack_from("<I", stream, at + 20)[0]


def damage(stream, kind):
    near_head = chance.choice(list(heads(stream))) + chance.randrange(45)
    at = chance.choice([near_head, chance.randrange(len(stream))])
    if kind == "cut":
        return stream[:at]
    length = min(1 if kind == "byte" else chance.choice([512, 4096, 3 * MIB // 2]), len(stream) - at)
    damaged = stream[:at] + (bytes([stream[at] ^ 1]) if length == 1 else bytes(length)) + stream[at + length:]
    return damaged[:-4] + bytes(4) if kind == "no index" else damaged


def salvage():
    shutil.rmtree(result, ignore_errors=True)
    by_catalog = ["catalog", "restore", "vault", Path(names[-1]).stem, result]
    by_files = ["restore", result, *chance.sample(names, len(names))]
    command = chance.choice([by_catalog, by_files])
    subprocess.run(["lunvm", *command, "--salvage"], check=True, stdout=subprocess.DEVNULL)


def count_lost():
    found = {name: bytearray((result / name).read_bytes()) for name in disks}
    listed = result / "lost-ranges.txt"
    lost = 0
    for line in listed.read_text().splitlines() if listed.exists() else []:
        offset, length, name = line.split(" ", 2)
        if name in disks:
            part = slice(int(offset), int(offset) + int(length))
            found[name][part] = disks[name][part]
            lost += int(length)
    assert found == disks, "a byte is wrong, and is not listed"
    return lost


for number in range(int(rounds)):
    path, kind = chance.choice(list(chain)), chance.choice(["byte", "run", "cut", "no index"])
    path.write_bytes(damage(chain[path], kind))
    try:
        salvage()
        lost = count_lost()
        # One section, and the holes on both of its sides.
        assert kind != "byte" or path != Path(names[0]) or lost <= 3 * MIB, f"one bad byte has lost {lost}"
    except Exception:
        print(f"round {number}: {kind} in backup {names.index(str(path))}")
        raise
    finally:
        path.write_bytes(chain[path])
salvage()
assert count_lost() == 0
