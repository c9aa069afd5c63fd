// SPDX-License-Identifier: Apache-2.0
#include "fs/fuse/fuse_state.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#include "fs/lanes/lane_async.h"

enum {
    // The first slots keep their pages, so that a steady stream of large writes causes no faults.
    WARM_SLOTS = 32,
    SMALL_REQUEST_BYTES = 16384,
    // So do the slots of a deep queue of asynchronous writes.
    QUEUE_SLOTS = 256,
    QUEUED_REQUEST_BYTES = LANE_ASYNC_BYTES_MAX + 4096,
    HUGE_PAGE_BYTES = 2 << 20,
    ADVICE_COLLAPSE = 25, // MADV_COLLAPSE, Linux 6.1
};

// The kernel numbers requests in steps of two; an odd number names the INTERRUPT of the one below.
static const uint64_t interrupt_bit = 1;

// On the boundary of a huge page, so that parts of it can become huge pages.
static void *map_aligned(int descriptor, size_t bytes)
{
    uint8_t *range = mmap(NULL, bytes + HUGE_PAGE_BYTES, PROT_NONE,
                          MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    if (range == MAP_FAILED)
        return MAP_FAILED;
    size_t before = -(uintptr_t)range % HUGE_PAGE_BYTES;
    munmap(range, bytes + HUGE_PAGE_BYTES);
    return mmap(range + before, bytes, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_NORESERVE,
                descriptor, 0); // the address is a hint
}

static int map_state(struct fuse_state_map *map, int descriptor)
{
    struct stat status;
    if (fstat(descriptor, &status) != 0 || ((size_t)status.st_size < sizeof(*map->state) &&
                                            ftruncate(descriptor, sizeof(*map->state)) != 0))
        return -errno;
    void *memory = map_aligned(descriptor, sizeof(*map->state));
    if (memory == MAP_FAILED)
        return -errno;
    madvise(memory, sizeof(*map->state), MADV_DONTDUMP);
    *map = (struct fuse_state_map){memory, descriptor};
    return 0;
}

int fuse_state_create(struct fuse_state_map *map)
{
    int descriptor = memfd_create("lunfs mount state", MFD_CLOEXEC);
    if (descriptor < 0)
        return -errno;
    int result = map_state(map, descriptor);
    if (result != 0) {
        close(descriptor);
        return result;
    }
    map->state->version = FUSE_STATE_VERSION;
    map->state->root = (struct fuse_attr){.ino = FUSE_ROOT_ID, .mode = S_IFDIR | 0755, .nlink = 2};
    return 0;
}

int fuse_state_open(struct fuse_state_map *map, int descriptor)
{
    uint32_t version = 0;
    if (pread(descriptor, &version, sizeof(version), 0) < 0 ||
        fcntl(descriptor, F_SETFD, FD_CLOEXEC) != 0)
        return -errno;
    int result = version == FUSE_STATE_VERSION ? map_state(map, descriptor) : -EPROTO;
    if (result != 0)
        return result;
    for (uint32_t i = 0; i < fuse_state_count(&map->state->lane_count, FUSE_STATE_LANES); i++)
        fuse_state_lane_request(map->state, i)->unique = 0; // it may be another build's data
    return 0;
}

void fuse_state_close(struct fuse_state_map *map)
{
    munmap(map->state, sizeof(*map->state));
    close(map->descriptor);
    map->state = NULL;
}

void fuse_state_cover(_Atomic uint32_t *count, uint32_t index)
{
    uint32_t value = atomic_load(count);
    while (value <= index && !atomic_compare_exchange_weak(count, &value, index + 1)) {
    }
}

struct fuse_file_record *fuse_state_file(struct fuse_state *state, uint64_t id)
{
    struct fuse_file_record *record = &state->files[id % FUSE_STATE_FILES];
    return atomic_load(&record->state) != FUSE_FILE_FREE && record->id == id ? record : NULL;
}

// --- requests ------------------------------------------------------------------------------------

// In huge pages, if the host has some, a large write is pinned quickly and is one or two segments
// for the LUN's adapter. The advice may unmap pages, so it leaves the buffers of earlier lanes
// alone, and this one is touched again afterwards.
void fuse_state_prepare_lane(struct fuse_state *state, uint32_t lane)
{
    uint8_t *buffer = memset(state->lane_buffers[lane], 0, FUSE_STATE_REQUEST_BYTES);
    uint8_t *huge = buffer - (uintptr_t)buffer % HUGE_PAGE_BYTES;
    for (; huge < buffer + FUSE_STATE_REQUEST_BYTES; huge += HUGE_PAGE_BYTES) {
        if (huge >= buffer || lane == 0)
            madvise(huge, HUGE_PAGE_BYTES, ADVICE_COLLAPSE);
    }
    memset(buffer, 0, FUSE_STATE_REQUEST_BYTES);
    fuse_state_cover(&state->lane_count, lane);
}

static struct fuse_slot *take_slot(struct fuse_state *state)
{
    for (uint32_t i = 0; i < FUSE_STATE_SLOTS; i++) {
        struct fuse_slot *slot = &state->slots[i];
        uint32_t expected = FUSE_SLOT_FREE;
        if (atomic_load_explicit(&slot->state, memory_order_relaxed) != FUSE_SLOT_FREE)
            continue;
        fuse_state_cover(&state->slot_count, i);
        if (atomic_compare_exchange_strong(&slot->state, &expected, FUSE_SLOT_FILLING))
            return slot;
    }
    return NULL;
}

struct fuse_slot *fuse_slot_store(struct fuse_state *state, const void *request, size_t bytes)
{
    struct fuse_slot *slot = take_slot(state);
    if (slot == NULL)
        return NULL;
    memcpy(fuse_slot_request(state, slot), request, bytes);
    slot->bytes = (uint32_t)bytes;
    slot->attempts = 0;
    slot->unique = fuse_slot_request(state, slot)->unique;
    slot->opened_id = 0;
    slot->since_ms = 0;
    slot->progress = (struct request_progress){0};
    atomic_store(&slot->state, FUSE_SLOT_WAITING);
    return slot;
}

void fuse_slot_free(const struct fuse_state_map *map, struct fuse_slot *slot)
{
    struct fuse_state *state = map->state;
    ptrdiff_t index = slot - state->slots;
    uint32_t kept_bytes = index < QUEUE_SLOTS ? QUEUED_REQUEST_BYTES : SMALL_REQUEST_BYTES;
    if (index >= WARM_SLOTS && slot->bytes > kept_bytes)
        fallocate(map->descriptor, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                  (char *)fuse_slot_request(state, slot) - (char *)state, FUSE_STATE_REQUEST_BYTES);
    atomic_store(&slot->state, FUSE_SLOT_FREE);
}

// The kernel looks the request up first (ENOENT). An answer to its INTERRUPT then does nothing with
// error 0, and with EAGAIN queues the INTERRUPT again, or fails if there was none.
static bool answer_interrupt(int channel, uint64_t unique, int error)
{
    struct fuse_out_header header = {
        .len = sizeof(header), .error = -error, .unique = unique | interrupt_bit};
    return write(channel, &header, sizeof(header)) == (ssize_t)sizeof(header);
}

bool fuse_channel_is_waiting(int channel, uint64_t unique)
{
    return unique != 0 && (unique & interrupt_bit) == 0 && answer_interrupt(channel, unique, 0);
}

bool fuse_channel_repeat_interrupt(int channel, uint64_t unique)
{
    return answer_interrupt(channel, unique, EAGAIN);
}

void fuse_channel_answer(int channel, uint64_t unique, int error, const void *body, size_t bytes)
{
    struct fuse_out_header header = {
        .len = (uint32_t)(sizeof(header) + bytes), .error = -error, .unique = unique};
    struct iovec parts[] = {{&header, sizeof(header)}, {(void *)(uintptr_t)body, bytes}};
    ssize_t written = writev(channel, parts, bytes > 0 ? 2 : 1);
    (void)written; // the request or the mount is gone
}
