// SPDX-License-Identifier: Apache-2.0
// A SCSI array with one fault, linked into lunfs in front of its system calls. The data is on a
// loop device. Without a fault it follows SPC-4, with PREEMPT AND ABORT and TAS=0.
//
//   ARRAY_STATE   a file of zeroes that all hosts share
//   ARRAY_HOST    the initiator's number, from 1
//   ARRAY_FAULT   a word that `has` looks for below
#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <poll.h>
#include <scsi/sg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/memory.h"
#include "fs/qualify/layout.h"

int real_ioctl(int fd, unsigned long request, void *argument) __asm__("__real_ioctl");
int array_ioctl(int fd, unsigned long request, void *argument) __asm__("__wrap_ioctl");
int real_read(int fd, void *buffer, size_t length,
              uint64_t offset) __asm__("__real_block_device_pread");
int array_read(int fd, void *buffer, size_t length,
               uint64_t offset) __asm__("__wrap_block_device_pread");
int real_write(int fd, const void *buffer, size_t length,
               uint64_t offset) __asm__("__real_block_device_pwrite");
int array_write(int fd, const void *buffer, size_t length,
                uint64_t offset) __asm__("__wrap_block_device_pwrite");
int array_flush(int fd) __asm__("__wrap_block_device_sync");

enum { HOSTS = 7, GOOD = 0, CONFLICT = 0x18, QUEUED_BYTES = 65536, GRAIN = 65536, PAGE = 4 << 20 };

static struct {
    // The tests read and write the first 64 bytes.
    uint64_t keys[HOSTS];
    uint64_t holder; // 0: not reserved
    uint64_t aborts[HOSTS];
    struct {
        unsigned writer;
        uint64_t written_ms;
        char shown[BLOCK_BYTES], latest[BLOCK_BYTES];
    } seats[BOARD_SEATS];
} * array;
static unsigned host;
static const char *fault, *state_path;
static uint64_t late_discard[2];

static bool has(const char *name)
{
    return strcmp(fault, name) == 0;
}

// Until the descriptor is closed, or the process is killed.
static int lock_array(void)
{
    int fd = open(state_path, O_RDWR | O_CLOEXEC);
    CHECK(fd >= 0 && flock(fd, LOCK_EX) == 0);
    return fd;
}
#define LOCKED __attribute__((unused)) CLEANUP_CLOSE int lock = lock_array()

__attribute__((constructor)) static void connect_array(void)
{
    const char *number = getenv("ARRAY_HOST");
    fault = getenv("ARRAY_FAULT");
    state_path = getenv("ARRAY_STATE");
    CHECK(number != NULL && fault != NULL && state_path != NULL);
    host = has("twins") ? 1 : (unsigned)strtoul(number, NULL, 10);
    CLEANUP_CLOSE int fd = open(state_path, O_RDWR | O_CLOEXEC);
    array = mmap(NULL, sizeof(*array), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    CHECK(array != MAP_FAILED && host < HOSTS);
}

// --- data ----------------------------------------------------------------------------------------

static uint64_t address(uint64_t offset)
{
    return has("32-bit-addresses") ? offset % (UINT64_C(512) << 32) : offset;
}

static void hide_seats(char *buffer, size_t length, uint64_t offset)
{
    for (size_t at = 0; at < length; at += BLOCK_BYTES) {
        uint64_t i = (offset + at - BOARD_OFFSET) / BLOCK_BYTES;
        if (i >= BOARD_SEATS || array->seats[i].writer == host)
            continue;
        if (has("private-writes"))
            memset(buffer + at, 0, BLOCK_BYTES);
        if (has("lagging-mirror") &&
            clock_now_ms(CLOCK_MONOTONIC) < array->seats[i].written_ms + 30)
            memcpy(buffer + at, array->seats[i].shown, BLOCK_BYTES);
    }
}

int array_read(int fd, void *buffer, size_t length, uint64_t offset)
{
    static char cache[BLOCK_BYTES];
    LOCKED;
    int result = real_read(fd, buffer, length, address(offset));
    hide_seats(buffer, length, offset);
    if (has("stale-cache") && offset == single_offset(0, 0) && length == BLOCK_BYTES) {
        if (memory_is_zero(cache, length))
            memcpy(cache, buffer, length);
        memcpy(buffer, cache, length);
    }
    return result;
}

// Reads, changes and writes the whole block, without a lock.
static int write_part(int fd, const char *buffer, size_t length, uint64_t offset)
{
    CLEANUP_FREE char *block = block_buffer_new(BLOCK_BYTES);
    uint64_t within = offset % BLOCK_BYTES;
    real_read(fd, block, BLOCK_BYTES, offset - within);
    memcpy(block + within, buffer, length);
    poll(NULL, 0, 7 * (int)host);
    return real_write(fd, block, BLOCK_BYTES, offset - within);
}

static int store(int fd, const void *buffer, size_t length, uint64_t offset)
{
    uint64_t i = (offset - BOARD_OFFSET) / BLOCK_BYTES;
    if (i < BOARD_SEATS) {
        array->seats[i].writer = host;
        array->seats[i].written_ms = clock_now_ms(CLOCK_MONOTONIC);
        memcpy(array->seats[i].shown, array->seats[i].latest, BLOCK_BYTES);
        memcpy(array->seats[i].latest, buffer, BLOCK_BYTES);
    }
    int result = real_write(fd, buffer, length, address(offset));
    if (late_discard[1] != 0) {
        real_ioctl(fd, BLKDISCARD, late_discard);
        late_discard[1] = 0;
    }
    return result;
}

// The key is checked when a write arrives. A host repeats a write that was aborted.
static int queue_write(int fd, const void *buffer, size_t length, uint64_t offset, int delay_ms)
{
    LOCKED;
    for (;;) {
        uint64_t aborts = array->aborts[host];
        if (array->holder != 0 && array->keys[host] == 0 && !has("no-enforcement"))
            return -EBADE;
        if (delay_ms > 0) {
            flock(lock, LOCK_UN);
            poll(NULL, 0, delay_ms);
            flock(lock, LOCK_EX);
        }
        if (aborts == array->aborts[host])
            return store(fd, buffer, length, offset);
    }
}

int array_write(int fd, const void *buffer, size_t length, uint64_t offset)
{
    static _Atomic bool is_loaded, was_slow;
    int delay_ms = 0;
    if (has("unlocked-update") && length < BLOCK_BYTES)
        return write_part(fd, buffer, length, offset);
    if (has("torn-sector") && length < BLOCK_BYTES && offset == CONTESTED_OFFSET)
        return write_part(fd, buffer, length / 2, offset);
    if (length == QUEUED_BYTES) {
        is_loaded = true;
        delay_ms = has("no-abort") || has("idle-reset") ? 500 : 50;
    } else if (has("slow") && is_loaded && !was_slow && offset >= REGIONS_OFFSET) {
        was_slow = true;
        delay_ms = 2100;
    }
    return queue_write(fd, buffer, length, offset, delay_ms);
}

int array_flush(int fd)
{
    (void)fd;
    return has("failing-flush") ? -EIO : 0;
}

// --- reservations --------------------------------------------------------------------------------

enum { REGISTER, RESERVE, PREEMPT = 4, PREEMPT_AND_ABORT, REGISTER_IGNORING };

static uint8_t preempt(uint64_t victim)
{
    uint8_t status = CONFLICT;
    for (unsigned i = 0; i < HOSTS; i++) {
        if (array->keys[i] != victim)
            continue;
        status = GOOD;
        array->keys[i] = 0;
        array->aborts[i] += !has("no-abort");
        if (has("mortal-holder") && array->holder == i)
            array->holder = 0;
    }
    return status;
}

static uint8_t reserve_out(int lock, uint8_t action, const void *parameters)
{
    uint64_t keys[2];
    memcpy(keys, parameters, sizeof(keys));
    if (action != REGISTER_IGNORING && keys[0] != array->keys[host])
        return CONFLICT;
    if (action == REGISTER || action == REGISTER_IGNORING) {
        array->keys[host] = keys[1];
        return GOOD;
    }
    if (action == RESERVE) {
        array->holder = array->holder != 0 ? array->holder : host;
        return has("one-holder") && array->holder != host ? CONFLICT : GOOD;
    }
    CHECK(action == PREEMPT_AND_ABORT);
    if (has("unlocked-preempt")) {
        flock(lock, LOCK_UN);
        poll(NULL, 0, 300);
        flock(lock, LOCK_EX);
    }
    return preempt(keys[1]);
}

static void reserve_in(uint8_t action, uint8_t *answer)
{
    enum { READ_KEYS, READ_RESERVATION };
    for (unsigned i = 0; action == READ_KEYS && i < HOSTS; i++) {
        memcpy(answer + 8 + answer[7], &array->keys[i], 8);
        answer[7] += array->keys[i] != 0 ? 8 : 0;
    }
    if (action == READ_RESERVATION && array->holder != 0) {
        answer[7] = 16;
        answer[21] = 7;
    }
}

static void reject(sg_io_hdr_t *io)
{
    enum { CHECK_CONDITION = 2, FIXED_FORMAT = 0x70, ILLEGAL_REQUEST = 5 };
    io->status = CHECK_CONDITION;
    io->sbp[0] = FIXED_FORMAT;
    io->sbp[2] = ILLEGAL_REQUEST;
}

static int execute(sg_io_hdr_t *io)
{
    enum { MODE_SENSE = 0x5a, RESERVE_IN = 0x5e, RESERVE_OUT = 0x5f, CONTROL_PAGE = 0x0a };
    LOCKED;
    if (io->cmdp[0] == RESERVE_OUT && has("no-preempt") &&
        (io->cmdp[1] == PREEMPT || io->cmdp[1] == PREEMPT_AND_ABORT))
        reject(io);
    else if (io->cmdp[0] == RESERVE_OUT)
        io->status = reserve_out(lock, io->cmdp[1], io->dxferp);
    else if (io->cmdp[0] == RESERVE_IN)
        reserve_in(io->cmdp[1], io->dxferp);
    else if (io->cmdp[0] == MODE_SENSE)
        ((uint8_t *)io->dxferp)[8] = CONTROL_PAGE;
    if (memory_is_zero(array->keys, sizeof(array->keys)))
        array->holder = 0;
    return 0;
}

static int reset(const int *kind)
{
    enum { NO_ESCALATE = 0x100 };
    LOCKED;
    CHECK(*kind == (SG_SCSI_RESET_DEVICE | NO_ESCALATE)); // any other could reach more LUNs
    for (unsigned i = 0; i < HOSTS; i++)
        array->aborts[i] += !has("idle-reset");
    if (has("releasing-reset")) {
        memset(array->keys, 0, sizeof(array->keys));
        array->holder = 0;
    }
    return 0;
}

int array_ioctl(int fd, unsigned long request, void *argument)
{
    uint64_t *range = argument;
    if (request == SG_GET_VERSION_NUM)
        return 0;
    if (request == SG_IO)
        return execute(argument);
    if (request == SG_SCSI_RESET)
        return reset(argument);
    if (request == BLKZEROOUT && has("short-zeroes"))
        range[1] -= (range[0] + range[1]) % GRAIN;
    if (request == BLKDISCARD && has("wide-discard"))
        range[0] -= range[0] % GRAIN;
    if (request == BLKDISCARD && has("late-discard"))
        memcpy(late_discard, range, sizeof(late_discard));
    if (request == BLKDISCARD && has("late-page-discard")) {
        uint64_t first = (range[0] + PAGE - 1) / PAGE, end = (range[0] + range[1]) / PAGE;
        late_discard[0] = first * PAGE;
        late_discard[1] = first < end ? (end - first) * PAGE : 0;
        return 0;
    }
    return real_ioctl(fd, request, argument);
}
