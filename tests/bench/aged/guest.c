// SPDX-License-Identifier: Apache-2.0
// The guest of the benchmark `ageing`: aged_guest FILE|DEVICE|VHOST_SOCKET
//
// It has one request in flight, at random places in the first SPAN bytes. It answers each line of
// its input with the longest request since the last answer, in microseconds.
//
//   pace SPAN SEED                   360 writes and 360 reads a second, until another command
//   sync SPAN SEED                   the same with ten flushes a second
//   mark                             only answers
//   read SPAN SEED COUNT DISCARDS    4 KiB each, with DISCARDS discards for each thousand
//   write SPAN SEED COUNT DISCARDS   4 to 16 KiB each, and a flush
#include <err.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "tests/vhost/front.h"

enum {
    PAGE_BYTES = 4096,
    WRITE_PAGES_MAX = 4,
    DISCARD_BYTES = 65536,
    PERIOD_NS = 1000000000 / 360,
    PATIENCE_MS = 600000,
};

struct guest {
    struct front *front; // or else
    int file;
    void *buffer;
    uint64_t span_bytes, longest_ns;
    bool flushes;
};

static uint64_t now_ns(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000000000u + (uint64_t)now.tv_nsec;
}

static bool ask_socket(struct front_queue *queue, struct front_request request)
{
    uint8_t status;
    int slot = front_take_slot(queue);
    if (request.type == VIRTIO_BLK_T_DISCARD) {
        struct virtio_blk_discard_write_zeroes range = {request.sector, DISCARD_BYTES / 512, 0};
        memcpy(front_buffer(queue, slot), &range, sizeof(range));
        request = (struct front_request){.type = request.type, .length = sizeof(range)};
    }
    front_submit(queue, slot, &request);
    front_kick(queue);
    while (front_reap(queue, &status) < 0) {
        if (!front_wait(queue, PATIENCE_MS))
            return false;
    }
    return status == VIRTIO_BLK_S_OK;
}

static bool ask_file(const struct guest *guest, struct front_request request)
{
    off_t offset = (off_t)request.sector * 512, length = (off_t)request.length;
    switch (request.type) {
    case VIRTIO_BLK_T_IN:
        return pread(guest->file, guest->buffer, request.length, offset) == length;
    case VIRTIO_BLK_T_OUT:
        return pwrite(guest->file, guest->buffer, request.length, offset) == length;
    case VIRTIO_BLK_T_DISCARD:
        return fallocate(guest->file, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, offset, length) ==
               0;
    default:
        return fdatasync(guest->file) == 0;
    }
}

static void ask(struct guest *guest, uint32_t type, size_t length)
{
    struct front_request request = {.type = type, .length = length};
    if (length > 0) {
        uint64_t place_count = (guest->span_bytes - length) / PAGE_BYTES + 1;
        request.sector = (uint64_t)random() % place_count * (PAGE_BYTES / 512);
    }
    if (type == VIRTIO_BLK_T_OUT) // zeroes might be left out
        memset(guest->buffer, 'x', length);
    uint64_t began_ns = now_ns();
    if (!(guest->front != NULL ? ask_socket(guest->front->queues, request)
                               : ask_file(guest, request)))
        err(1, "request of type %u at sector %lu failed", type, request.sector);
    uint64_t took_ns = now_ns() - began_ns;
    if (took_ns > guest->longest_ns)
        guest->longest_ns = took_ns;
}

static void transfer(struct guest *guest, bool is_write)
{
    size_t page_count = is_write ? 1 + (size_t)random() % WRITE_PAGES_MAX : 1;
    ask(guest, is_write ? VIRTIO_BLK_T_OUT : VIRTIO_BLK_T_IN, page_count * PAGE_BYTES);
}

// Until there is input. Time that a stall took is not made up for.
static void pace(struct guest *guest)
{
    struct timespec rest = {0};
    unsigned count = 0;
    while (ppoll(&(struct pollfd){.fd = STDIN_FILENO, .events = POLLIN}, 1, &rest, NULL) == 0) {
        uint64_t began_ns = now_ns();
        transfer(guest, true);
        transfer(guest, false);
        if (guest->flushes && ++count % 36 == 0)
            ask(guest, VIRTIO_BLK_T_FLUSH, 0);
        uint64_t took_ns = now_ns() - began_ns;
        rest.tv_nsec = took_ns < PERIOD_NS ? (long)(PERIOD_NS - took_ns) : 0;
    }
}

// A discard draws as many numbers as a read, so a seed visits the same places with and without.
static void batch(struct guest *guest, bool is_write, unsigned count, unsigned discards)
{
    while (count-- > 0) {
        if (random() % 1000 < discards)
            ask(guest, VIRTIO_BLK_T_DISCARD, DISCARD_BYTES);
        else
            transfer(guest, is_write);
    }
    if (is_write)
        ask(guest, VIRTIO_BLK_T_FLUSH, 0);
}

static void attach(struct guest *guest, const char *path)
{
    static _Alignas(PAGE_BYTES) uint8_t buffer[WRITE_PAGES_MAX * PAGE_BYTES];
    struct stat status;
    if (stat(path, &status) == 0 && S_ISSOCK(status.st_mode)) {
        guest->front = front_open(&(struct front_options){
            .path = path, .queues = 1, .slots = 128, .buffer_bytes = sizeof(buffer)});
        front_start(guest->front);
        guest->buffer = front_buffer(guest->front->queues, 0);
        return;
    }
    guest->buffer = buffer;
    guest->file = open(path, O_RDWR | O_DIRECT | O_CLOEXEC);
    if (guest->file < 0)
        err(1, "cannot open %s", path);
}

int main(int argc, char **argv)
{
    struct guest guest = {0};
    bool is_paced = false;
    char line[128], verb[8] = "";
    if (argc != 2)
        errx(2, "usage: aged_guest FILE|DEVICE|VHOST_SOCKET");
    attach(&guest, argv[1]);
    while (fgets(line, sizeof(line), stdin) != NULL) {
        unsigned seed = 0, count, discards;
        int words =
            sscanf(line, "%7s %lu %u %u %u", verb, &guest.span_bytes, &seed, &count, &discards);
        if (strcmp(verb, "mark") != 0) {
            srandom(seed);
            guest.flushes = strcmp(verb, "sync") == 0;
            is_paced = words == 3 && (guest.flushes || strcmp(verb, "pace") == 0);
            if (words == 5)
                batch(&guest, strcmp(verb, "write") == 0, count, discards);
            else if (!is_paced)
                errx(2, "invalid command: %s", line);
        }
        dprintf(STDOUT_FILENO, "%lu\n", guest.longest_ns / 1000);
        guest.longest_ns = 0;
        if (is_paced)
            pace(&guest);
    }
    return 0;
}
