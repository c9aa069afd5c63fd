// SPDX-License-Identifier: Apache-2.0
// many_routes LUN: gives a new device of lunfs_direct 2^20 + 2^16 routes, and reads through every
// 256th. Prints how many of these reads had no route, and the same after a recall.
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

int main(int argc, char **argv)
{
    static struct session session = {.lease_ns = UINT64_MAX};
    struct direct_device device = {.label = 1, .sectors = ROUTES, .flags = DIRECT_READ_ONLY};
    struct direct_routes batch = {.count = DIRECT_BATCH_MAX};
    uintptr_t closed = (uintptr_t)&session.is_closed;
    pthread_t server;
    if (argc != 2)
        errx(2, "usage: many_routes LUN");
    int lun = open(argv[1], O_RDONLY);
    session.descriptor = open(DIRECT_CONTROL_PATH, O_RDWR);
    command(session.descriptor, DIRECT_ADD, &device);
    command(session.descriptor, DIRECT_ATTACH,
            &(struct direct_attachment){.number = device.number,
                                        .lease_address = (uintptr_t)&session.lease_ns,
                                        .closed_addresses = {closed, closed, closed}});
    pthread_create(&server, NULL, serve, &session);
    command(session.descriptor, DIRECT_START, &device);
    for (uint64_t first = 0; first < ROUTES; first += batch.count) {
        for (unsigned i = 0; i < batch.count; i++)
            batch.each[i] =
                (struct direct_route){.sector = first + i, .sectors = 1, .descriptor = lun};
        command(session.descriptor, DIRECT_ROUTE, &batch);
    }
    unsigned before = count_misses(&session, device.number);
    command(session.descriptor, DIRECT_RECALL, NULL);
    printf("%u %u\n", before, count_misses(&session, device.number));
    command(session.descriptor, DIRECT_REMOVE, &device);
    return 0;
}
