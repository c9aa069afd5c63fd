// SPDX-License-Identifier: Apache-2.0
// Reads and writes through descriptors, mappings, asynchronous I/O and an export.
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "tests/combinations/actor.h"
#include "tests/vhost/front.h"

enum { SMALL_STRIPE_SECTORS = 3, SMALL_STRIPES = 16 * WRITERS, READ_SECTORS_MAX = 2048 };

// --- ranges and descriptors ----------------------------------------------------------------------

// Writers share the pages at the start of a file. Behind them each has stripes of whole pages.
static struct range own_range(struct actor *actor)
{
    bool is_small = actor_below(actor, 2) == 0;
    unsigned length = is_small ? SMALL_STRIPE_SECTORS : STRIPE_SECTORS_MAX;
    unsigned rows = (is_small ? SMALL_STRIPES : SECTORS / STRIPE_SECTORS_MAX - 1) / WRITERS;
    unsigned stripe = actor_below(actor, rows) * WRITERS + actor->writer + !is_small;
    unsigned skipped = actor_below(actor, length);
    struct range range = {actor_below(actor, EXPORTED_FILE), stripe * length + skipped,
                          1 + actor_below(actor, length - skipped)};
    if (!is_small && actor_below(actor, 2) == 0) { // whole blocks take other paths
        range.first -= range.first % 8;
        range.count += (8 - range.count % 8) % 8;
    }
    return range;
}

static struct range any_range(struct actor *actor, unsigned file, unsigned count_max)
{
    unsigned count = 1 + actor_below(actor, actor_below(actor, 2) == 0 ? 16 : count_max);
    unsigned end = actor_below(actor, 2) == 0 ? STRIPE_SECTORS_MAX : SECTORS - count;
    return (struct range){file, actor_below(actor, end), count};
}

static off_t offset_of(struct range range)
{
    return (off_t)range.first * SECTOR_BYTES;
}

static size_t bytes_of(struct range range)
{
    return (size_t)range.count * SECTOR_BYTES;
}

static int descriptor_of(struct actor *actor, unsigned file, enum way way)
{
    int *descriptor = &actor->views[file].descriptors[way];
    bool is_writable = way != WAY_CACHED && file != EXPORTED_FILE;
    char path[PATH_MAX];
    if (*descriptor > 0)
        return *descriptor;
    actor_path(actor, actor->node, file_name(file), path);
    actor_begin(actor, "open");
    *descriptor = open(path, (is_writable ? O_RDWR : O_RDONLY) |
                                 (way == WAY_DIRECT ? O_DIRECT : 0) | O_CLOEXEC);
    actor_end(actor, *descriptor < 0 ? -errno : 0);
    return *descriptor;
}

// NULL before Linux 6.6, and for the exported file.
static volatile uint64_t *mapping_of(struct actor *actor, struct range range)
{
    struct view *view = &actor->views[range.file];
    if (view->map == NULL && range.file != EXPORTED_FILE) {
        void *map = mmap(NULL, FILE_BYTES, PROT_READ | PROT_WRITE, MAP_SHARED,
                         descriptor_of(actor, range.file, WAY_BUFFERED), 0);
        view->map = map != MAP_FAILED ? map : NULL;
    }
    return view->map != NULL ? view->map + offset_of(range) / sizeof(uint64_t) : NULL;
}

// Of a call that must transfer all of the range.
static long whole(struct range range, long result)
{
    return result < 0 ? -errno : (size_t)result == bytes_of(range) ? 0 : -EMSGSIZE;
}

static long transfer_asynchronously(struct actor *actor, struct range range, int descriptor,
                                    bool is_write)
{
    struct iocb request, *requests = &request;
    struct io_event event;
    (is_write ? io_prep_pwrite : io_prep_pread)(&request, descriptor, actor->data, bytes_of(range),
                                                offset_of(range));
    long result = actor->aio == NULL ? io_setup(1, &actor->aio) : 0;
    if (result == 0)
        result = io_submit(actor->aio, 1, &requests);
    while (result > 0 && io_getevents(actor->aio, 1, 1, &event, NULL) != 1) {
    }
    if (result > 0)
        result = (long)event.res;
    return result < 0 ? result : whole(range, result);
}

// --- writes --------------------------------------------------------------------------------------

static void end_write(struct actor *actor, struct range range, uint32_t version, long result)
{
    if (actor_end(actor, result))
        model_acknowledge(&actor->run->model, range, version);
}

static void write_through(struct actor *actor, enum way way, bool is_asynchronous, const char *call)
{
    struct range range = own_range(actor);
    int descriptor = descriptor_of(actor, range.file, way);
    uint32_t version = model_begin_write(&actor->run->model, range, actor->data);
    actor_begin(actor, call);
    end_write(actor, range, version,
              is_asynchronous ? transfer_asynchronously(actor, range, descriptor, true)
                              : whole(range, pwrite(descriptor, actor->data, bytes_of(range),
                                                    offset_of(range))));
}

// On a full volume only fsync tells whether a store was kept.
static void store(struct actor *actor)
{
    struct range range = own_range(actor);
    volatile uint64_t *map = mapping_of(actor, range);
    if (map == NULL)
        return;
    int descriptor = descriptor_of(actor, range.file, WAY_BUFFERED);
    uint32_t version = model_begin_write(&actor->run->model, range, actor->data);
    actor_begin(actor, "store");
    for (size_t word = 0; word < bytes_of(range) / sizeof(uint64_t); word++)
        map[word] = actor->data[word];
    bool has_failed = actor->run->fill_phase % 2 == 1 && fsync(descriptor) != 0;
    end_write(actor, range, version, has_failed ? -errno : 0);
}

static void make_zeros(struct actor *actor, int mode, const char *call)
{
    struct range range = own_range(actor);
    int descriptor = descriptor_of(actor, range.file, WAY_BUFFERED);
    uint32_t version = model_begin_write(&actor->run->model, range, NULL);
    actor_begin(actor, call);
    int result =
        fallocate(descriptor, mode | FALLOC_FL_KEEP_SIZE, offset_of(range), (off_t)bytes_of(range));
    end_write(actor, range, version, result != 0 ? -errno : 0);
}

// --- reads ---------------------------------------------------------------------------------------

static void end_read(struct actor *actor, struct range range, long result)
{
    if (actor_end(actor, result) &&
        !model_verify(&actor->run->model, range, actor->oldest, actor->data))
        actor_fail(actor, "wrong data in %u sectors from %u", range.count, range.first);
}

static void read_through(struct actor *actor, enum way way, bool is_asynchronous, const char *call)
{
    struct range range = any_range(actor, actor_below(actor, FILES), READ_SECTORS_MAX);
    int descriptor = descriptor_of(actor, range.file, way);
    model_begin_read(&actor->run->model, range, actor->oldest);
    actor_begin(actor, call);
    end_read(actor, range,
             is_asynchronous
                 ? transfer_asynchronously(actor, range, descriptor, false)
                 : whole(range, pread(descriptor, actor->data, bytes_of(range), offset_of(range))));
}

static void load(struct actor *actor)
{
    struct range range = any_range(actor, actor_below(actor, EXPORTED_FILE), STRIPE_SECTORS_MAX);
    const volatile uint64_t *map = mapping_of(actor, range);
    if (map == NULL)
        return;
    model_begin_read(&actor->run->model, range, actor->oldest);
    actor_begin(actor, "load");
    for (size_t word = 0; word < bytes_of(range) / sizeof(uint64_t); word++)
        actor->data[word] = map[word];
    end_read(actor, range, 0);
}

// --- steps ---------------------------------------------------------------------------------------

void actor_sync_files(struct actor *actor)
{
    for (unsigned file = 0; file < EXPORTED_FILE; file++) {
        for (int way = 0; way < WAY_COUNT; way++) {
            int descriptor = actor->views[file].descriptors[way];
            if (descriptor <= 0)
                continue;
            actor_begin(actor, "fsync");
            actor_end(actor, fsync(descriptor) != 0 ? -errno : 0);
        }
    }
}

void actor_open_files(struct actor *actor)
{
    for (unsigned file = 0; file < EXPORTED_FILE; file++) {
        for (enum way way = 0; way < WAY_COUNT; way++)
            descriptor_of(actor, file, way);
    }
}

void actor_close_files(struct actor *actor)
{
    for (unsigned file = 0; file < FILES; file++) {
        struct view *view = &actor->views[file];
        long result = 0;
        actor_begin(actor, "close");
        if (view->map != NULL)
            munmap(view->map, FILE_BYTES);
        for (int way = 0; way < WAY_COUNT; way++) {
            if (view->descriptors[way] > 0 && close(view->descriptors[way]) != 0)
                result = -errno;
        }
        actor_end(actor, result);
        *view = (struct view){.map = NULL};
    }
}

void writer_step(struct actor *actor)
{
    unsigned dice = actor_below(actor, 100);
    if (dice < 12)
        write_through(actor, WAY_BUFFERED, false, "buffered write");
    else if (dice < 24)
        write_through(actor, WAY_DIRECT, false, "direct write");
    else if (dice < 36)
        write_through(actor, WAY_DIRECT, true, "asynchronous write");
    else if (dice < 48)
        store(actor);
    else if (dice < 53)
        make_zeros(actor, FALLOC_FL_PUNCH_HOLE, "punch");
    else if (dice < 55)
        make_zeros(actor, FALLOC_FL_ZERO_RANGE, "zero range");
    else if (dice < 63)
        read_through(actor, WAY_BUFFERED, false, "buffered read");
    else if (dice < 73)
        read_through(actor, WAY_CACHED, false, "cached read");
    else if (dice < 81)
        read_through(actor, WAY_DIRECT, false, "direct read");
    else if (dice < 89)
        read_through(actor, WAY_DIRECT, true, "asynchronous read");
    else if (dice < 98)
        load(actor);
    else if (dice < 99 || actor->run->is_reverting)
        actor_sync_files(actor);
    else
        actor_close_files(actor);
}

// virtio has one status for all errors. The export is made with --no-space fail.
static long guest_do(struct actor *actor, uint32_t type, struct range range)
{
    struct front_queue *queue = &actor->front->queues[0];
    if (type == VIRTIO_BLK_T_OUT)
        memcpy(front_buffer(queue, 0), actor->data, bytes_of(range));
    uint8_t status = front_do(queue, &(struct front_request){type, range.first, bytes_of(range)});
    if (type == VIRTIO_BLK_T_IN)
        memcpy(actor->data, front_buffer(queue, 0), bytes_of(range));
    return status == VIRTIO_BLK_S_OK ? 0 : type == VIRTIO_BLK_T_OUT ? -ENOSPC : -EIO;
}

void guest_step(struct actor *actor)
{
    struct range range = any_range(actor, EXPORTED_FILE, STRIPE_SECTORS_MAX);
    if (actor->front == NULL) {
        actor->front = front_open(&(struct front_options){
            .path = actor->run->socket,
            .queues = 1,
            .slots = 2,
            .buffer_bytes = (size_t)STRIPE_SECTORS_MAX * SECTOR_BYTES,
        });
        front_start(actor->front);
    }
    if (actor_below(actor, 2) == 0) {
        uint32_t version = model_begin_write(&actor->run->model, range, actor->data);
        actor_begin(actor, "guest write");
        end_write(actor, range, version, guest_do(actor, VIRTIO_BLK_T_OUT, range));
    } else {
        model_begin_read(&actor->run->model, range, actor->oldest);
        actor_begin(actor, "guest read");
        end_read(actor, range, guest_do(actor, VIRTIO_BLK_T_IN, range));
    }
    usleep(1000); // or it would take all of a small machine
}
