# SPDX-License-Identifier: Apache-2.0
"""What a disk image must hold, and a guest that keeps the image and this model in step.

Each written block is filled with a tag that no other write has used, so stale, lost and misplaced data all differ.
"""
import contextlib
import ctypes
import dataclasses
import errno
import mmap
import os
import random
from collections.abc import Iterator

BLOCK = 4096
MIB = 1 << 20
GIB = 1 << 30
CHUNK_BLOCKS = MIB // BLOCK
PUNCH_HOLE, ZERO_RANGE = 3, 16  # what QEMU passes to fallocate for a discard, and for a write of zeros

_libc = ctypes.CDLL(None, use_errno=True)
_libc.fallocate.argtypes = [ctypes.c_int, ctypes.c_int, ctypes.c_int64, ctypes.c_int64]


class Failure(Exception):
    """The file system has broken a promise."""


@dataclasses.dataclass
class Content:
    size: int
    tags: dict[int, int] = dataclasses.field(default_factory=dict)  # by block; the others hold zeros
    # After a failed request, a block may also have this tag. The next verification learns which it has.
    earlier_tags: dict[int, int] | None = None

    def copy(self) -> "Content":
        return Content(self.size, dict(self.tags))


def fallocate(descriptor: int, mode: int, offset: int, length: int) -> None:
    if _libc.fallocate(descriptor, mode, offset, length) != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def _block_bytes(tag: int) -> bytes:
    return tag.to_bytes(8, "little") * (BLOCK // 8)


def _chunks_with_data(descriptor: int) -> Iterator[int]:
    offset = 0
    while True:
        try:
            chunk = os.lseek(descriptor, offset, os.SEEK_DATA) // MIB
        except OSError as error:
            if error.errno != errno.ENXIO:
                raise
            return
        yield chunk
        offset = (chunk + 1) * MIB


def _wrong_blocks(content: Content, blocks: range, found: bytes) -> Iterator[str]:
    for index, block in enumerate(blocks):
        data, tag = found[index * BLOCK:(index + 1) * BLOCK], content.tags.get(block, 0)
        if data == _block_bytes(tag):
            continue
        if content.earlier_tags is not None and data == _block_bytes(content.earlier_tags.get(block, 0)):
            content.tags[block] = content.earlier_tags.get(block, 0)
        else:
            yield f"block {block} begins with {int.from_bytes(data[:8], 'little'):#x} instead of {tag:#x}"


def verify(path: str, content: Content) -> None:
    """Reads each MiB in which the model or the file has data. So the rest is a hole in both, even of 2 TiB."""
    wrong: list[str] = []
    zeros = _block_bytes(0)
    with open(os.open(path, os.O_RDONLY | os.O_DIRECT), "rb", buffering=0) as file, mmap.mmap(-1, MIB) as buffer:
        if (size := os.fstat(file.fileno()).st_size) != content.size:
            raise Failure(f"{path} has {size} bytes instead of {content.size}")
        for chunk in sorted({block // CHUNK_BLOCKS for block in content.tags}.union(_chunks_with_data(file.fileno()))):
            blocks = range(chunk * CHUNK_BLOCKS, min((chunk + 1) * CHUNK_BLOCKS, size // BLOCK))
            found = buffer[:os.preadv(file.fileno(), [buffer], chunk * MIB)]
            if found != b"".join([_block_bytes(tag) if tag else zeros for tag in map(content.tags.get, blocks)]):
                wrong += _wrong_blocks(content, blocks, found)
    content.earlier_tags = None
    if wrong:
        raise Failure(f"{path}: {len(wrong)} blocks are wrong; {wrong[0]}")


class Guest:
    """Uses an image as QEMU does. Offsets and lengths are in blocks."""

    def __init__(self, path: str, content: Content, chance: random.Random) -> None:
        self.path, self.content, self.chance = path, content, chance
        self._descriptor = os.open(path, os.O_RDWR | os.O_DIRECT)
        self._buffer = mmap.mmap(-1, MIB)
        self._request_count = 0

    def __enter__(self) -> "Guest":
        return self

    def __exit__(self, kind: type | None, *_: object) -> None:
        try:
            if kind is None:
                self.flush()
        finally:
            with contextlib.suppress(OSError if kind else ()):  # it would hide the first error
                os.close(self._descriptor)

    @contextlib.contextmanager
    def _request(self, what: str) -> Iterator[None]:
        self._request_count += 1
        try:
            yield
        except OSError as error:
            raise OSError(error.errno, f"request {self._request_count}, {what}: {error.strerror}", self.path) from None

    def write(self, block: int, count: int = 1) -> None:
        first_tag = self.chance.getrandbits(62) + 1
        tags = range(first_tag, first_tag + count)
        self._buffer[:count * BLOCK] = b"".join(map(_block_bytes, tags))
        self.content.tags.update(zip(range(block, block + count), tags))
        with self._request(f"a write of {count} blocks at {block}"):
            if os.pwrite(self._descriptor, memoryview(self._buffer)[:count * BLOCK], block * BLOCK) != count * BLOCK:
                raise Failure(f"{self.path}: the write at block {block} was short")

    def write_through(self, blocks: range) -> None:
        for block in blocks[::CHUNK_BLOCKS]:
            self.write(block, min(CHUNK_BLOCKS, blocks.stop - block))

    def discard(self, block: int, count: int, mode: int = PUNCH_HOLE) -> None:
        for cleared in range(block, block + count):
            self.content.tags.pop(cleared, None)
        with self._request(f"{'a discard' if mode == PUNCH_HOLE else 'zeroing'} of {count} blocks at {block}"):
            fallocate(self._descriptor, mode, block * BLOCK, count * BLOCK)

    def flush(self) -> None:
        with self._request("a flush"):
            os.fdatasync(self._descriptor)

    def places(self, blocks: range, count: int) -> list[int]:
        """Different ones, in random order."""
        return self.chance.sample(blocks, count)

    def work(self, blocks: range, request_count: int) -> None:
        """Scattered writes of 4 to 16 KiB, with some discards, zeroing and flushes."""
        for number in range(1, request_count + 1):
            count = self.chance.randint(1, 4)
            block = self.chance.randrange(blocks.start, blocks.stop - count)
            if number % 20 == 0:
                self.discard(block, count, ZERO_RANGE if number % 100 == 0 else PUNCH_HOLE)
            else:
                self.write(block, count)
            if number % 100 == 0:
                self.flush()
