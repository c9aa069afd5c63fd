// SPDX-License-Identifier: Apache-2.0
// A writer that verifies: churn DEVICE MIB PROGRESS
//
// Threads read and write their own parts of the first MIB of a zeroed device, with O_DIRECT, until
// SIGTERM. Every read must return exactly what was last written. PROGRESS gets one more byte for
// each 16 requests. In the end all is read once more. Any error or wrong sector ends it with 1.
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { THREADS = 4, SECTOR = 512, WORDS = SECTOR / 8, RUN_SECTORS = 64, PAUSE_US = 20000 };

struct part {
    pthread_t thread;
    int device, progress;
    unsigned first, count; // sectors
    uint32_t *versions;    // of all sectors; 0: zeroes
    uint64_t *buffer;
};

static atomic_bool must_end;

static void on_term(int number)
{
    (void)number;
    must_end = true;
}

static void require(bool is_right, const char *what, unsigned sector)
{
    if (is_right)
        return;
    (void)fprintf(stderr, "churn: %s at sector %u (%m)\n", what, sector);
    _exit(1);
}

static uint64_t word_of(const struct part *part, unsigned sector)
{
    return part->versions[sector] == 0 ? 0 : (uint64_t)sector << 32 | part->versions[sector];
}

static void put(struct part *part, unsigned sector, unsigned count)
{
    size_t bytes = (size_t)count * SECTOR;
    for (unsigned i = 0; i < count; i++)
        part->versions[sector + i]++;
    for (unsigned i = 0; i < count * WORDS; i++)
        part->buffer[i] = word_of(part, sector + i / WORDS);
    require(pwrite(part->device, part->buffer, bytes, (off_t)sector * SECTOR) == (ssize_t)bytes,
            "a write fails", sector);
}

static void verify(struct part *part, unsigned sector, unsigned count)
{
    size_t bytes = (size_t)count * SECTOR;
    require(pread(part->device, part->buffer, bytes, (off_t)sector * SECTOR) == (ssize_t)bytes,
            "a read fails", sector);
    for (unsigned i = 0; i < count * WORDS; i++)
        require(part->buffer[i] == word_of(part, sector + i / WORDS), "wrong data",
                sector + i / WORDS);
}

// A flush is rare, because most writes are to be lost with the daemon if any can be.
static void *run(void *argument)
{
    struct part *part = argument;
    for (unsigned done = 1; !must_end; done++) {
        unsigned grain = arc4random_uniform(8) == 0 ? 1 : 8;
        unsigned count = grain * (1 + arc4random_uniform(RUN_SECTORS / 8));
        unsigned sector =
            part->first + grain * arc4random_uniform((part->count - count) / grain + 1);
        (arc4random_uniform(2) == 0 ? put : verify)(part, sector, count);
        require(done % 500 != 0 || fdatasync(part->device) == 0, "a flush fails", sector);
        require(done % 16 != 0 || write(part->progress, ".", 1) == 1, "no progress file", sector);
        usleep(PAUSE_US);
    }
    for (unsigned done = 0; done < part->count; done += RUN_SECTORS)
        verify(part, part->first + done, RUN_SECTORS);
    return NULL;
}

int main(int argc, char **argv)
{
    struct part parts[THREADS];
    require(argc == 4, "usage: churn DEVICE MIB PROGRESS", 0);
    unsigned sectors = (unsigned)strtoul(argv[2], NULL, 10) * 2048;
    struct part all = {.device = open(argv[1], O_RDWR | O_DIRECT),
                       .progress = open(argv[3], O_WRONLY | O_CREAT | O_APPEND, 0600),
                       .count = sectors / THREADS,
                       .versions = calloc(sectors, sizeof(uint32_t))};
    require(all.device >= 0 && all.progress >= 0 && all.versions != NULL, "cannot begin", 0);
    (void)signal(SIGTERM, on_term);
    for (unsigned i = 0; i < THREADS; i++) {
        parts[i] = all;
        parts[i].first = i * all.count;
        parts[i].buffer = aligned_alloc(4096, (size_t)RUN_SECTORS * SECTOR);
        require(pthread_create(&parts[i].thread, NULL, run, &parts[i]) == 0, "no thread", 0);
    }
    for (unsigned i = 0; i < THREADS; i++) {
        pthread_join(parts[i].thread, NULL);
        free(parts[i].buffer);
    }
    free(all.versions);
    return 0;
}
