# SPDX-License-Identifier: Apache-2.0
"""Gives `lunfs replicate receive --below` damaged and hostile streams, on a real volume.

Usage: fuzz_receiver.py EMPTY-DIRECTORY SEED ROUNDS

Most streams get valid checksums after the damage, so that they reach the code behind them. The
receiver must exit with 0 or 1, change nothing outside its target, keep its earlier state, and
publish a state exactly if it has accepted the COMMIT.
"""
import collections
import json
import os
import random
import stat
import struct
import subprocess
import sys

HELLO, BEGIN, ENTRY, DATA, ZEROES, COMPARE, _, ATTRIBUTE, END, COMMIT = range(0x4C520001, 0x4C52000B)
NUMBERS = [0, 1, -1, 4095, 4096, 8192, 2**31, 2**32, 2**62, 2**63 - 1, 2**63, 2**64 - 1]
MODES = [0o100644, 0o106755, 0o40755, 0o120777, 0o10644, 0o60666, 0o20666, 0o140666, 0]


def crc_of_byte(value):
    for _ in range(8):
        value = value >> 1 ^ (0x82F63B78 if value & 1 else 0)
    return value


TABLE = [crc_of_byte(value) for value in range(256)]


def crc32c(crc, data):
    crc ^= 0xFFFFFFFF
    for byte in data:
        crc = TABLE[(crc ^ byte) & 255] ^ crc >> 8
    return crc ^ 0xFFFFFFFF


def encode(frames):
    stream, crc = b"", 0
    for kind, number, payload in frames:
        if isinstance(payload, dict):
            payload = json.dumps(payload).encode()
        header = struct.pack("<IIQ", kind, len(payload), number % 2**64)
        crc = crc32c(crc, header + payload)
        stream += header + struct.pack("<I", crc) + payload
    return stream


def state_name(number):
    return f"replica-{number:08}-20300101T000000Z-00000000"


def valid_frames(target, outside, number, base):
    def entry(name, mode, **more):
        return [ENTRY, 0, {"name": name, "mode": mode, "uid": 7, "gid": 7, "size": 0, "seconds": 1, **more}]

    origin = {"from": "base" if base else ""}
    return [
        [HELLO, 0, {"version": 1, "request": "send", "directory": target, "family": "f", "takes_busy": True}],
        [BEGIN, 0, {"state": state_name(number), "base": base, "keep": 1000, "entry": 0}],
        entry("top", 0o40755),
        entry("a", 0o120777, target=outside), [END, 0, b""],
        entry("b", 0o120777, target=outside + "/canary"), [END, 0, b""],
        entry("c", 0o40755),
        entry("canary", 0o100644, size=8192, **origin),
        [DATA, 100, os.urandom(200)], [ZEROES, 4096, struct.pack("<Q", 4096)], [COMPARE, 0, b""],
        [ATTRIBUTE, 0, b"user.x\0y"], [END, 0, b""],
        [END, 0, b""],
        entry("d", 0o104755, size=10, **origin), [DATA, 0, b"0123456789"], [END, 0, b""],
        [END, 0, b""], [COMMIT, 0, b""], [END, 0, b""],
    ]


def damage(frames, outside):
    texts = ["", ".", "..", "a", "b", "c", "a/canary", "../../../../../outside/canary", outside,
             outside + "/new", ".snapshots", "x" * 256, "x" * 5000, "a\0b", "base", "seed", "promote"]
    at = random.randrange(len(frames))
    frame, choice = frames[at], random.randrange(10)
    if choice == 0:
        del frames[at]
    elif choice == 1:
        frames.insert(random.randrange(len(frames)), list(frame))
    elif choice == 2:
        frame[0] = random.randrange(HELLO, HELLO + 13)
    elif isinstance(frame[2], dict):
        key = random.choice([key for key in frame[2] if key != "keep"] + ["name", "mode"])
        values = MODES if key == "mode" else texts if isinstance(frame[2].get(key), str) else NUMBERS
        frame[2] = {**frame[2], key: random.choice(values + [None, [], {}])}
    elif choice < 6:
        frame[1] = random.choice(NUMBERS)
    else:
        frame[2] = random.choice([b"", b"user.x", b"security.capability\0x", b"trusted.x\0x", b"[]",
                                  struct.pack("<Q", random.choice(NUMBERS) % 2**64), os.urandom(9)])


def picture(top):
    found = {}
    for folder, folders, files in os.walk(top):
        for path in [folder] + [os.path.join(folder, name) for name in folders + files]:
            status = os.lstat(path)
            found[path] = [status.st_mode, status.st_uid, status.st_size, status.st_mtime_ns]
            if stat.S_ISREG(status.st_mode):
                with open(path, "rb") as file:
                    found[path] += [file.read(8192), os.listxattr(path)]
    return found


def check_harmless(state):
    for path, (mode, *rest) in picture(state).items():
        assert not (stat.S_ISBLK(mode) or stat.S_ISCHR(mode)), path
        if stat.S_ISREG(mode):
            assert mode & 0o6000 == 0 and all(name.startswith("user.") for name in rest[-1]), path


def main():
    top, rounds = sys.argv[1], int(sys.argv[3])
    random.seed(sys.argv[2])
    outside, below = top + "/outside", top + "/below"
    target = below + "/target"
    snapshots = target + "/.snapshots/"
    os.mkdir(outside)
    os.mkdir(below)
    with open(outside + "/canary", "w", encoding="ascii") as file:
        file.write("untouched")

    def receive(stream):
        return subprocess.run(["lunfs", "replicate", "receive", "--below", below], input=stream,
                              capture_output=True, timeout=120, check=False)

    first = receive(encode(valid_frames(target, outside, 1, "")))
    assert first.returncode == 0, first.stderr
    for path in below, outside, below + "/../outside":
        refusal = receive(encode(valid_frames(path, outside, 1, "")))
        assert refusal.returncode == 1 and not os.path.exists(path + "/.snapshots"), path
    guarded = [outside, snapshots + state_name(1)]
    before = [picture(path) for path in guarded]
    outcomes = collections.Counter()
    for number in range(2, rounds + 2):
        frames = valid_frames(target, outside, number, state_name(1))
        is_corrupt = number % 10 == 0
        for _ in range(0 if is_corrupt else random.randint(1, 3)):
            damage(frames, outside)
        stream = bytearray(encode(frames))
        if is_corrupt:  # anywhere before the last frame
            stream[random.randrange(len(stream) - 20)] ^= 1 << random.randrange(8)
        result = receive(stream)
        context = (number, result.returncode, result.stderr, frames)
        state = snapshots + state_name(number)
        assert result.returncode in (0, 1), context
        assert [picture(path) for path in guarded] == before, context
        assert sorted(os.listdir(top)) == ["below", "outside"], context
        assert os.path.exists(state) == (state_name(number).encode() + b'"],' in result.stdout), context
        assert not (is_corrupt and os.path.exists(state)), context
        if os.path.exists(state):
            check_harmless(state)
            subprocess.run(["lunfs", "snapshot", "delete", target, state_name(number)], check=True)
        reason = result.stderr.decode(errors="replace").strip().rsplit(": ", 1)[-1]
        outcomes[reason.replace(top, "")[:60] or "accepted"] += 1
    for reason, count in outcomes.most_common():
        print(f"{count:5} {reason}")
    assert outcomes["accepted"] > 0 and len(outcomes) >= 10, "the streams reach too little"


main()
