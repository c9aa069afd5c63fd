// SPDX-License-Identifier: Apache-2.0
// The load and the checker of the SAN harness, for hosts and guests.
//
//   records write FILE STREAM FIRST      writes records from number FIRST on, slowly, until killed
//   records write FILE STREAM FIRST END  writes those before END, without pauses
//   records verify FILE STREAM COUNT     checks that the first COUNT records were not lost
//   records probe DEVICE                 reports when the device stops and resumes answering reads
//
// Record n of a stream is one block at position n modulo SLOTS, so a file first grows and is then
// overwritten. Its content depends only on the stream and on n. Times are milliseconds of this
// kernel's monotonic clock. Output lines:
//
//   acked COUNT TIME LATENCY    COUNT records are durable
//   error TEXT                  the last line of a writer or a checker that failed
//   failing TIME                the probe's first failed read after a good one
//   back TIME GAP               the probe's first good read after a failure or a gap
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <time.h>
#include <unistd.h>
#include <zlib.h>

enum {
    BLOCK_BYTES = 4096,
    SLOTS = 1024,
    WRITE_PAUSE_US = 400000,
    PROBE_PAUSE_US = 200000,
    PROBE_GAP_MS = 800,
};

struct record {
    _Alignas(BLOCK_BYTES) uint64_t stream;
    uint64_t number;
    uint8_t payload[BLOCK_BYTES - 20];
    uint32_t crc;
};

static int64_t now_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static uint32_t crc_of(const struct record *record)
{
    return (uint32_t)crc32(0, (const uint8_t *)record, offsetof(struct record, crc));
}

static off_t offset_of(uint64_t number)
{
    return (off_t)(number % SLOTS * BLOCK_BYTES);
}

static int fail(uint64_t number, const char *why)
{
    printf("error at record %" PRIu64 ": %s\n", number, why);
    return 1;
}

// Returns NULL if the slot of record `number` holds that record or its successor `unacked`, which
// may have been in flight. Otherwise returns what is wrong.
static const char *check_slot(int file, uint64_t stream, uint64_t number, uint64_t unacked)
{
    struct record record;
    ssize_t length = pread(file, &record, sizeof(record), offset_of(number));
    if (length < 0)
        return strerror(errno);
    if (length != sizeof(record))
        return "lost: the file ends before it";
    if (record.stream == 0 && record.crc == 0)
        return "lost: its block is empty";
    if (record.crc != crc_of(&record))
        return "wrong checksum";
    if (record.stream != stream)
        return "its block holds a record of another stream";
    if (offset_of(record.number) != offset_of(number))
        return "its block holds a misplaced record";
    if (record.number < number)
        return "lost: its block holds an older record";
    if (record.number != number && record.number != unacked)
        return "its block holds a record that was never written";
    return NULL;
}

static int write_records(int file, uint64_t stream, uint64_t first, uint64_t end)
{
    for (uint64_t number = first; number < end; number++) {
        int64_t begin_ms = now_ms();
        // The last chance to notice that the record about to be overwritten was lost.
        const char *problem =
            number >= SLOTS ? check_slot(file, stream, number - SLOTS, number) : NULL;
        if (problem != NULL)
            return fail(number - SLOTS, problem);

        struct record record = {.stream = stream, .number = number};
        memset(record.payload, (int)((stream + number) % 255 + 1), sizeof(record.payload));
        record.crc = crc_of(&record);
        ssize_t length = pwrite(file, &record, sizeof(record), offset_of(number));
        if (length >= 0 && length != sizeof(record))
            return fail(number, "short write");
        if (length < 0 || fdatasync(file) != 0)
            return fail(number, strerror(errno));

        int64_t end_ms = now_ms();
        printf("acked %" PRIu64 " %" PRId64 " %" PRId64 "\n", number + 1, end_ms,
               end_ms - begin_ms);
        if (end == UINT64_MAX)
            usleep(WRITE_PAUSE_US);
    }
    return 0;
}

static int verify_records(int file, uint64_t stream, uint64_t count)
{
    for (uint64_t number = count > SLOTS ? count - SLOTS : 0; number < count; number++) {
        const char *problem = check_slot(file, stream, number, count);
        if (problem != NULL)
            return fail(number, problem);
    }
    return 0;
}

static _Noreturn void probe(int device)
{
    bool is_failing = false;
    for (int64_t good_ms = now_ms();; usleep(PROBE_PAUSE_US)) {
        struct record block;
        bool is_good = pread(device, &block, sizeof(block), 0) == sizeof(block);
        int64_t time_ms = now_ms();
        if (!is_good && !is_failing)
            printf("failing %" PRId64 "\n", time_ms);
        if (is_good && (is_failing || time_ms - good_ms >= PROBE_GAP_MS))
            printf("back %" PRId64 " %" PRId64 "\n", time_ms, time_ms - good_ms);
        if (is_good)
            good_ms = time_ms;
        is_failing = !is_good;
    }
}

static bool parse_number(const char *text, uint64_t *number)
{
    char *end;
    *number = strtoull(text, &end, 10);
    return *text >= '0' && *text <= '9' && *end == '\0';
}

int main(int argc, char **argv)
{
    uint64_t stream = 0, count = 0, end = UINT64_MAX;
    bool has_numbers = argc >= 5 && parse_number(argv[3], &stream) && parse_number(argv[4], &count);
    bool writes = has_numbers && strcmp(argv[1], "write") == 0 &&
                  (argc == 5 || (argc == 6 && parse_number(argv[5], &end)));
    bool verifies = has_numbers && argc == 5 && strcmp(argv[1], "verify") == 0;
    if (!writes && !verifies && (argc != 3 || strcmp(argv[1], "probe") != 0)) {
        fputs("usage: records write FILE STREAM FIRST [END] | verify FILE STREAM COUNT | probe "
              "DEVICE\n",
              stderr);
        return 2;
    }
    setvbuf(stdout, NULL, _IOLBF, 0);
    int file = open(argv[2], (writes ? O_RDWR | O_CREAT : O_RDONLY) | O_DIRECT | O_CLOEXEC, 0644);
    // A writer locks its file as a hypervisor does. Only then do its writes outlive a rejoin.
    if (file < 0 || (writes && flock(file, LOCK_EX) != 0)) {
        printf("error opening %s: %s\n", argv[2], strerror(errno));
        return 1;
    }
    if (writes)
        return write_records(file, stream, count, end);
    if (verifies)
        return verify_records(file, stream, count);
    probe(file);
}
