// SPDX-License-Identifier: Apache-2.0
// In a guest: keeps memory and a disk busy, and knows what each page and sector must hold.
//
//   prover work DEVICE         for ever; "N promised" after each record that is durable
//   prover verify FILE COUNT   on a host: the disk's file has all of so many records
//
// Pages count the rounds: each equals its predecessor, but at the one edge that moves along.
// Record n goes to sector n modulo RECORDS, over the one that is checked first.
#include <fcntl.h>
#include <inttypes.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <zlib.h>

enum {
    PAGES = 2048,
    PAGE_WORDS = 512,
    PAGES_A_RECORD = 16,
    RECORDS = 64,
    REST_US = 100000, // emulated hosts copy some MiB a second
    READ_TRIES = 3,   // a sector may be written while it is read
};

struct record {
    _Alignas(512) uint64_t lba;
    uint64_t generation;
    uint8_t filling[492];
    uint32_t crc;
};

static uint32_t crc_of(const struct record *record)
{
    return (uint32_t)crc32(0, (const uint8_t *)record, offsetof(struct record, crc));
}

static int wrong(const char *what, uint64_t which, uint64_t found)
{
    printf("WRONG: %s %" PRIu64 " has %" PRIu64 "\n", what, which, found);
    return 1;
}

static bool read_record(int disk, uint64_t lba, struct record *record)
{
    return pread(disk, record, sizeof(*record), (off_t)(lba * sizeof(*record))) ==
               sizeof(*record) &&
           record->crc == crc_of(record) && record->lba == lba &&
           record->generation % RECORDS == lba;
}

static bool write_record(int disk, uint64_t generation)
{
    struct record record = {.lba = generation % RECORDS, .generation = generation};
    memset(record.filling, (int)generation, sizeof(record.filling));
    record.crc = crc_of(&record);
    return pwrite(disk, &record, sizeof(record), (off_t)(record.lba * sizeof(record))) ==
               sizeof(record) &&
           fdatasync(disk) == 0;
}

static int count_pages(uint64_t first)
{
    static volatile uint64_t pages[PAGES][PAGE_WORDS];
    for (uint64_t turn = first; turn < first + PAGES_A_RECORD; turn++) {
        volatile uint64_t *page = pages[turn % PAGES];
        if (page[0] != turn / PAGES || page[PAGE_WORDS - 1] != page[0])
            return wrong("page", turn % PAGES, page[0]);
        page[0] = page[PAGE_WORDS - 1] = turn / PAGES + 1;
    }
    return 0;
}

static int work(int disk)
{
    for (uint64_t generation = 0;; generation++) {
        struct record old = {.generation = 0};
        uint64_t lba = generation % RECORDS;
        if (count_pages(generation * PAGES_A_RECORD) != 0)
            return 1;
        if (generation >= RECORDS &&
            (!read_record(disk, lba, &old) || old.generation != generation - RECORDS))
            return wrong("sector", lba, old.generation);
        if (!write_record(disk, generation))
            return wrong("no write: sector", lba, old.generation);
        printf("%" PRIu64 " promised\n", generation + 1);
        fflush(stdout);
        usleep(REST_US);
    }
}

static int verify(int disk, uint64_t count)
{
    for (uint64_t promised = count > RECORDS ? count - RECORDS : 0; promised < count; promised++) {
        struct record record = {.generation = 0};
        bool is_whole = false;
        for (int i = 0; i < READ_TRIES && !is_whole; i++)
            is_whole = read_record(disk, promised % RECORDS, &record);
        if (!is_whole || record.generation < promised)
            return wrong("sector", promised % RECORDS, record.generation);
    }
    return 0;
}

int main(int argc, char **argv)
{
    bool works = argc == 3 && strcmp(argv[1], "work") == 0;
    if (!works && (argc != 4 || strcmp(argv[1], "verify") != 0)) {
        fputs("usage: prover work DEVICE | verify FILE COUNT\n", stderr);
        return 2;
    }
    int disk = open(argv[2], (works ? O_RDWR : O_RDONLY) | O_DIRECT | O_CLOEXEC);
    if (disk < 0) {
        perror(argv[2]);
        return 1;
    }
    return works ? work(disk) : verify(disk, strtoull(argv[3], NULL, 10));
}
