// SPDX-License-Identifier: Apache-2.0
// many_routes LUN: gives a new device of lunfs_direct 2^20 + 2^16 routes, and reads through every
// 256th. Prints how many of these reads had no route, and the same after a recall.
// many_routes LUN offers: gives it 2^16 + 2^12 offers, all for the LUN's first MiB, and writes
// twice to every 16th. Prints how many writes came to the session, and how many notes there are,
// after each.
#include <err.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "fs/export/direct/direct_abi.h"

enum { ROUTES = (1 << 20) + (1 << 16), STRIDE = 256, SECTOR = 512 };
enum { WINDOWS = (1 << 16) + (1 << 12), WINDOW_STRIDE = 16, WINDOW_BYTES = 1 << 20 };

struct session {
    _Alignas(32) uint64_t lease_ns;
    uint8_t is_closed;
    int descriptor;
    atomic_uint misses;
};

static void command(int descriptor, unsigned long number, void *argument)
{
    if (ioctl(descriptor, number, argument) != 0)
        err(1, "command %#lx", _IOC_NR(number));
}

static void *serve(void *argument)
{
    struct session *session = argument;
    struct direct_news news;
    while (poll(&(struct pollfd){session->descriptor, POLLIN, 0}, 1, -1) == 1) {
        command(session->descriptor, DIRECT_FETCH, &news);
        if ((news.events & DIRECT_DRAINED) != 0)
            command(session->descriptor, DIRECT_RELEASE, NULL);
        session->misses += news.count;
        for (unsigned i = 0; i < news.count; i++)
            command(session->descriptor, DIRECT_ANSWER,
                    &(struct direct_answer){.tag = news.requests[i].tag});
    }
    return NULL;
}

static unsigned count_misses(struct session *session, unsigned number)
{
    _Alignas(SECTOR) char sector[SECTOR];
    char path[32];
    snprintf(path, sizeof(path), "/dev/lunfs%u", number);
    int disk = open(path, O_RDONLY | O_DIRECT);
    for (off_t at = 0; at < ROUTES; at += STRIDE) {
        if (pread(disk, sector, SECTOR, at * SECTOR) != SECTOR)
            err(1, "%s", path);
    }
    close(disk);
    return atomic_exchange(&session->misses, 0);
}

static void try_routes(struct session *session, unsigned number, int lun)
{
    struct direct_routes batch = {.count = DIRECT_BATCH_MAX};
    for (uint64_t first = 0; first < ROUTES; first += batch.count) {
        for (unsigned i = 0; i < batch.count; i++)
            batch.each[i] =
                (struct direct_route){.sector = first + i, .sectors = 1, .descriptor = lun};
        command(session->descriptor, DIRECT_ROUTE, &batch);
    }
    unsigned before = count_misses(session, number);
    command(session->descriptor, DIRECT_RECALL, NULL);
    printf("%u %u\n", before, count_misses(session, number));
}

static void try_offers(struct session *session, unsigned number, int lun)
{
    static _Alignas(DIRECT_BLOCK_BYTES) struct direct_notes notes;
    static _Alignas(DIRECT_BLOCK_BYTES) char block[DIRECT_BLOCK_BYTES];
    struct direct_offers batch = {.notes_address = (uintptr_t)&notes, .count = DIRECT_OFFERS_MAX};
    char path[32];
    for (uint64_t first = 0; first < WINDOWS; first += batch.count) {
        for (unsigned i = 0; i < batch.count; i++)
            batch.each[i] =
                (struct direct_offer){.window = first + i, .blocks = {1}, .descriptor = lun};
        command(session->descriptor, DIRECT_OFFER, &batch);
    }
    snprintf(path, sizeof(path), "/dev/lunfs%u", number);
    int disk = open(path, O_WRONLY | O_DIRECT);
    for (unsigned round = 0; round < 2; round++) {
        for (off_t window = 0; window < WINDOWS; window += WINDOW_STRIDE) {
            if (pwrite(disk, block, sizeof(block), window * WINDOW_BYTES) != sizeof(block))
                err(1, "%s", path);
        }
        printf("%u %llu\n", atomic_exchange(&session->misses, 0), notes.added_count);
        notes.ended_count = notes.added_count;
    }
    close(disk);
}

int main(int argc, char **argv)
{
    static struct session session = {.lease_ns = UINT64_MAX};
    struct direct_device device = {.label = 1, .sectors = ROUTES, .flags = DIRECT_READ_ONLY};
    uintptr_t closed = (uintptr_t)&session.is_closed;
    pthread_t server;
    if (argc != 2 && argc != 3)
        errx(2, "usage: many_routes LUN [offers]");
    if (argc == 3)
        device = (struct direct_device){.label = 1,
                                        .sectors = (uint64_t)WINDOWS * (WINDOW_BYTES / SECTOR)};
    int lun = open(argv[1], argc == 3 ? O_RDWR : O_RDONLY);
    session.descriptor = open(DIRECT_CONTROL_PATH, O_RDWR);
    command(session.descriptor, DIRECT_ADD, &device);
    command(session.descriptor, DIRECT_ATTACH,
            &(struct direct_attachment){.number = device.number,
                                        .lease_address = (uintptr_t)&session.lease_ns,
                                        .closed_addresses = {closed, closed, closed}});
    pthread_create(&server, NULL, serve, &session);
    command(session.descriptor, DIRECT_START, &device);
    (argc == 3 ? try_offers : try_routes)(&session, device.number, lun);
    command(session.descriptor, DIRECT_REMOVE, &device);
    return 0;
}
