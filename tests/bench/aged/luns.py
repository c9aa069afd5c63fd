# SPDX-License-Identifier: Apache-2.0
"""Carries a sparse LUN into the memory of an emulated host, whose clock would race while it waits for one outside."""
import contextlib
import errno
import os
import pathlib
import pickle
from collections.abc import Iterator

from store import MIB

LATENCY_NS = 100_000


def pack(lun: pathlib.Path, packed: pathlib.Path) -> None:
    with open(lun, "rb", buffering=0) as source, open(packed, "wb") as out:
        pickle.dump(lun.stat().st_size, out)
        try:
            while True:
                offset = source.seek(source.tell(), os.SEEK_DATA)
                end = source.seek(offset, os.SEEK_HOLE)
                for at in range(offset, end, MIB):
                    pickle.dump((at, os.pread(source.fileno(), min(MIB, end - at), at)), out)
        except OSError as error:
            if error.errno != errno.ENXIO:  # no more data
                raise
        pickle.dump(None, out)


@contextlib.contextmanager
def unpacked(packed: pathlib.Path) -> Iterator[str]:
    """Gives a null_blk device."""
    folder = pathlib.Path("/sys/kernel/config/nullb", packed.name)
    folder.mkdir()
    try:
        with open(packed, "rb") as source:
            for key, value in dict(size=pickle.load(source) // MIB, memory_backed=1, irqmode=2, max_sectors=2048,
                                   completion_nsec=LATENCY_NS, hw_queue_depth=128, power=1).items():
                (folder / key).write_text(str(value))
            pathlib.Path("/sys/block", packed.name, "queue/scheduler").write_text("none")
            with open(f"/dev/{packed.name}", "r+b") as device:
                while piece := pickle.load(source):
                    os.pwrite(device.fileno(), piece[1], piece[0])
                os.fsync(device.fileno())
        yield device.name
    finally:
        folder.rmdir()
