// SPDX-License-Identifier: Apache-2.0
#include "fs/lanes/io_buffers.h"

#include <pthread.h>
#include <stdlib.h>
#include <sys/mman.h>

#include "base/block/block_device.h"
#include "base/check.h"

// Sizes of data, and the arena from which the buffers of each are cut and in which they are kept:
// about 27 MiB in all, touched as needed. Further buffers are mapped for one use.
static const struct size_class {
    size_t bytes, arena_bytes;
} classes[] = {
    {4 << 10, 768 << 10},
    {64 << 10, 10 << 20}, // the copies of 32 disks after a snapshot, four at a time
    {1 << 20, 16 << 20},
};

enum { CLASS_COUNT = sizeof(classes) / sizeof(classes[0]), HUGE_PAGE_BYTES = 2 << 20 };

struct idle_buffer {
    struct idle_buffer *next;
};

struct arena {
    uint8_t *bytes; // NULL: not mapped yet
    size_t cut_bytes;
    struct idle_buffer *idle;
};

struct io_buffers {
    pthread_mutex_t mutex;
    struct arena arenas[CLASS_COUNT];
    size_t taken;
};

struct io_buffers *io_buffers_new(void)
{
    struct io_buffers *buffers = calloc(1, sizeof(*buffers));
    if (buffers != NULL)
        pthread_mutex_init(&buffers->mutex, NULL);
    return buffers;
}

static size_t class_of(size_t bytes)
{
    size_t class = 0;
    while (classes[class].bytes < bytes)
        CHECK(++class < CLASS_COUNT);
    return class;
}

static size_t mapped_bytes(size_t class)
{
    return classes[class].bytes + 2 * BLOCK_BYTES;
}

void io_buffers_free(struct io_buffers *buffers)
{
    CHECK(buffers->taken == 0);
    for (size_t class = 0; class < CLASS_COUNT; class ++) {
        if (buffers->arenas[class].bytes != NULL)
            munmap(buffers->arenas[class].bytes, classes[class].arena_bytes);
    }
    pthread_mutex_destroy(&buffers->mutex);
    free(buffers);
}

// Never part of a fork's copy: a page under DMA must not be split (rule 17).
static void *map_buffer(size_t bytes)
{
    void *buffer = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (buffer == MAP_FAILED)
        return NULL;
    if (madvise(buffer, bytes, MADV_DONTFORK) == 0)
        return buffer;
    munmap(buffer, bytes);
    return NULL;
}

void *io_buffers_map_huge(size_t bytes)
{
    uint8_t *wide = map_buffer(bytes + HUGE_PAGE_BYTES);
    if (wide == NULL)
        return NULL;
    size_t before = -(uintptr_t)wide % HUGE_PAGE_BYTES;
    if (before > 0)
        munmap(wide, before);
    munmap(wide + before + bytes, HUGE_PAGE_BYTES - before);
    madvise(wide + before, bytes, MADV_HUGEPAGE);
    return wide + before;
}

static void *take_from_arena(struct arena *arena, size_t class)
{
    struct idle_buffer *idle = arena->idle;
    if (idle != NULL) {
        arena->idle = idle->next;
        return idle;
    }
    if (arena->bytes == NULL)
        arena->bytes = io_buffers_map_huge(classes[class].arena_bytes);
    if (arena->bytes == NULL || arena->cut_bytes + mapped_bytes(class) > classes[class].arena_bytes)
        return NULL;
    uint8_t *buffer = arena->bytes + arena->cut_bytes;
    arena->cut_bytes += mapped_bytes(class);
    return buffer;
}

// Counts the buffer as given back. False: it is not the arena's.
static bool give_to_arena(struct io_buffers *buffers, void *buffer, size_t class)
{
    struct arena *arena = &buffers->arenas[class];
    struct idle_buffer *idle = buffer;
    pthread_mutex_lock(&buffers->mutex);
    bool is_kept = idle != NULL && (uintptr_t)idle - (uintptr_t)arena->bytes < arena->cut_bytes;
    if (is_kept) {
        idle->next = arena->idle;
        arena->idle = idle;
    }
    buffers->taken--;
    pthread_mutex_unlock(&buffers->mutex);
    return is_kept;
}

void *io_buffers_take(struct io_buffers *buffers, size_t bytes)
{
    size_t class = class_of(bytes);
    pthread_mutex_lock(&buffers->mutex);
    void *buffer = take_from_arena(&buffers->arenas[class], class);
    buffers->taken++;
    pthread_mutex_unlock(&buffers->mutex);
    if (buffer == NULL)
        buffer = map_buffer(mapped_bytes(class));
    if (buffer == NULL)
        give_to_arena(buffers, NULL, class);
    return buffer;
}

void io_buffers_give(struct io_buffers *buffers, void *buffer, size_t bytes)
{
    size_t class = class_of(bytes);
    if (buffer != NULL && !give_to_arena(buffers, buffer, class))
        munmap(buffer, mapped_bytes(class));
}
