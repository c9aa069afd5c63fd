// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/qemu/unused_pages.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <linux/magic.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/pidfd.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/host/descriptors.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/vm/hardware/memory_file.h"

enum { PIECE_BYTES = MEMORY_FILE_HUGE_BYTES, PAGE_BYTES = 4096, BLOCK_BYTES = 512 };
enum { FOLLOW_BYTES = 256 << 20, MISSES_MAX = 1024, PIECES_AT_FIRST = 1024, PASSES_MAX = 4 };
enum { ALLOCATING_THREADS = 4, ALLOCATE_BYTES = 64 << 20, HEXADECIMAL = 16 };

// Within one huge page.
struct unused_piece {
    uint64_t offset;
    uint32_t length;
    bool is_released;
};

// --- QEMU's memory -------------------------------------------------------------------------------

// `line` is one of /proc/PID/maps, which the guest may control. The file is only ever read.
static bool open_area(struct unused_area *area, pid_t qemu, char *line)
{
    struct statfs system;
    TEXT(path, 80);
    uint64_t first = strtoull(line, &line, HEXADECIMAL),
             end = strtoull(line + 1, &line, HEXADECIMAL);
    if (end - first > MACHINE_MEMORY_BYTES_MAX + PIECE_BYTES ||
        strstr(line, " rw-s 00000000 ") != line || strstr(line, MEMORY_FILE_NAME) == NULL)
        return false;
    text_add(&path, "/proc/%d/map_files/%" PRIx64 "-%" PRIx64, (int)qemu, first, end);
    *area = (struct unused_area){.file = open(path.bytes, O_RDONLY | O_CLOEXEC),
                                 .address = first,
                                 .length = end - first,
                                 .is_spare = strstr(line, MEMORY_FILE_SPARE_NAME) != NULL};
    if (area->file >= 0 && (fstatfs(area->file, &system) != 0 || system.f_type != TMPFS_MAGIC))
        cleanup_close_descriptor(&area->file);
    return area->file >= 0;
}

static void open_areas(struct unused_pages *unused, pid_t qemu)
{
    char line[PATH_MAX];
    TEXT(path, 40);
    *unused = (struct unused_pages){.process = pidfd_open(qemu, 0)};
    text_add(&path, "/proc/%d/maps", (int)qemu);
    FILE *maps = unused->process >= 0 ? fopen(path.bytes, "re") : NULL;
    if (maps == NULL)
        return;
    while (unused->area_count < UNUSED_AREAS_MAX && fgets(line, sizeof(line), maps) != NULL)
        unused->area_count += open_area(&unused->areas[unused->area_count], qemu, line);
    (void)fclose(maps);
}

void unused_pages_close(struct unused_pages *unused)
{
    for (unsigned i = 0; i < unused->area_count; i++) {
        close(unused->areas[i].file);
        free(unused->areas[i].pieces);
    }
    cleanup_close_descriptor(&unused->process);
}

static uint64_t count_resident(const struct unused_area *area)
{
    struct stat found;
    return fstat(area->file, &found) == 0 ? (uint64_t)found.st_blocks * BLOCK_BYTES : 0;
}

static uint64_t seek(const struct unused_area *area, uint64_t offset, int whence)
{
    off_t found = lseek(area->file, (off_t)offset, whence);
    return found < 0 ? area->length : MIN((uint64_t)found, area->length);
}

static void add_pieces(struct unused_area *area, uint64_t offset, uint64_t end)
{
    while (offset < end) {
        uint64_t length = MIN(end - offset, PIECE_BYTES - offset % PIECE_BYTES);
        if (powerof2(area->count))
            area->pieces = memory_resize(area->pieces, MAX(2 * area->count, PIECES_AT_FIRST),
                                         sizeof(*area->pieces));
        area->pieces[area->count++] = (struct unused_piece){offset, (uint32_t)length, false};
        offset += length;
    }
}

// --- releasing -----------------------------------------------------------------------------------

static bool is_empty(const struct unused_area *area, uint64_t offset, size_t length, void *buffer)
{
    return pread(area->file, buffer, length, (off_t)offset) == (ssize_t)length &&
           memory_is_zero(buffer, length);
}

// What the guest has used meanwhile is left alone, because it would go to swap. False: QEMU is
// gone.
static bool release_piece(int process, const struct unused_area *area, struct unused_piece *piece,
                          void *buffer)
{
    // NOLINTNEXTLINE(performance-no-int-to-ptr): an address of another process
    const struct iovec range = {(void *)(uintptr_t)(area->address + piece->offset), piece->length};
    piece->is_released = true;
    return !is_empty(area, piece->offset, PAGE_BYTES, buffer) ||
           !is_empty(area, piece->offset, piece->length, buffer) ||
           process_madvise(process, &range, 1, MADV_PAGEOUT, 0) >= 0 || errno != ESRCH;
}

// QEMU reads upwards, so all but the last pass end where it has not been yet.
static void release_area(int process, struct unused_area *area, bool is_last)
{
    CLEANUP_FREE void *buffer = memory_resize(NULL, PIECE_BYTES, 1);
    uint64_t data = 0;
    unsigned misses = 0;
    for (size_t i = is_last ? 0 : area->first_kept; i < area->count; i++) {
        struct unused_piece *piece = &area->pieces[i];
        if (piece->is_released && !is_last)
            continue;
        if (data <= piece->offset) {
            data = seek(area, piece->offset, SEEK_DATA);
            misses++;
        }
        if (data == area->length || (misses > MISSES_MAX && !is_last))
            break;
        if (data >= piece->offset + piece->length)
            continue;
        if (!release_piece(process, area, piece, buffer))
            break;
        misses = 0;
    }
    while (area->first_kept < area->count && area->pieces[area->first_kept].is_released)
        area->first_kept++;
    area->resident_bytes = count_resident(area);
}

// QEMU reads on for a moment after its stream was closed.
static void release_rest(struct unused_pages *unused)
{
    for (unsigned i = 0; i < unused->area_count; i++) {
        struct unused_area *area = &unused->areas[i];
        for (unsigned pass = 0; pass < PASSES_MAX; pass++) {
            uint64_t before = count_resident(area);
            release_area(unused->process, area, true);
            if (area->resident_bytes == before)
                break;
        }
    }
}

// --- sending -------------------------------------------------------------------------------------

void unused_pages_find(struct unused_pages *unused, pid_t qemu)
{
    open_areas(unused, qemu);
    for (unsigned i = 0; i < unused->area_count; i++) {
        struct unused_area *area = &unused->areas[i];
        area->resident_bytes = count_resident(area);
        for (uint64_t hole, data = 0; (hole = seek(area, data, SEEK_HOLE)) < area->length;) {
            data = MAX(seek(area, hole, SEEK_DATA), hole + PAGE_BYTES);
            add_pieces(area, hole, data);
        }
    }
}

void unused_pages_follow(struct unused_pages *unused)
{
    for (unsigned i = 0; i < unused->area_count; i++) {
        struct unused_area *area = &unused->areas[i];
        if (count_resident(area) > area->resident_bytes + FOLLOW_BYTES)
            release_area(unused->process, area, false);
    }
}

// The caller keeps the pipe's other end until it exits.
void unused_pages_leave(struct unused_pages *unused)
{
    int ends[2];
    char none;
    if (unused->area_count == 0 || pipe2(ends, O_CLOEXEC) != 0)
        return;
    if (fork() != 0) {
        close(ends[0]);
        return;
    }
    const int kept[] = {ends[0], unused->process, unused->areas[0].file,
                        unused->areas[unused->area_count - 1].file};
    descriptors_keep_only(kept, sizeof(kept) / sizeof(kept[0]));
    prctl(PR_SET_NAME, "lunvm-unused");
    if (TEMP_FAILURE_RETRY(read(ends[0], &none, 1)) == 0)
        release_rest(unused);
    _exit(EXIT_SUCCESS);
}

// --- loading -------------------------------------------------------------------------------------

struct allocation {
    const struct unused_area *area;
    _Atomic uint64_t next;
};

// The pages stay in the file. Our own mapping must go, or the kernel would take them for shared.
static void *allocate(void *context)
{
    struct allocation *allocation = context;
    const struct unused_area *area = allocation->area;
    for (uint64_t at; (at = atomic_fetch_add(&allocation->next, ALLOCATE_BYTES)) < area->length;) {
        size_t length = MIN(area->length - at, ALLOCATE_BYTES);
        void *bytes = mmap(NULL, length, PROT_READ, MAP_SHARED, area->file, (off_t)at);
        if (bytes == MAP_FAILED)
            break;
        madvise(bytes, length, MADV_HUGEPAGE);
        madvise(bytes, length, MADV_POPULATE_READ);
        munmap(bytes, length);
    }
    return NULL;
}

static bool allocate_area(const struct unused_area *area, bool (*keep_alive)(void *context),
                          void *context)
{
    struct allocation allocation = {.area = area};
    pthread_t threads[ALLOCATING_THREADS];
    unsigned count = 0;
    bool is_wanted = true;
    while (count < ALLOCATING_THREADS &&
           pthread_create(&threads[count], NULL, allocate, &allocation) == 0)
        count++;
    while (count > 0) {
        struct timespec soon = clock_now(CLOCK_MONOTONIC);
        soon.tv_sec++;
        if (pthread_clockjoin_np(threads[count - 1], NULL, CLOCK_MONOTONIC, &soon) == 0)
            count--;
        else if (!(is_wanted = is_wanted && keep_alive(context)))
            allocation.next = area->length;
    }
    return is_wanted;
}

bool unused_pages_allocate(pid_t qemu, bool (*keep_alive)(void *context), void *context)
{
    struct unused_pages unused;
    bool is_wanted = true;
    open_areas(&unused, qemu);
    for (unsigned i = 0; i < unused.area_count; i++) {
        if (!unused.areas[i].is_spare && is_wanted)
            is_wanted = allocate_area(&unused.areas[i], keep_alive, context);
    }
    unused_pages_close(&unused);
    return is_wanted;
}

static void *release_all(void *context)
{
    CLEANUP_FREE struct unused_pages *unused = context;
    for (unsigned i = 0; i < unused->area_count; i++) {
        add_pieces(&unused->areas[i], 0, unused->areas[i].length);
        release_area(unused->process, &unused->areas[i], true);
    }
    unused_pages_close(unused);
    return NULL;
}

void unused_pages_release_all(pid_t qemu)
{
    struct unused_pages *unused = memory_new(sizeof(*unused));
    pthread_t thread;
    open_areas(unused, qemu);
    if (pthread_create(&thread, NULL, release_all, unused) == 0) {
        pthread_detach(thread);
        return;
    }
    unused_pages_close(unused);
    free(unused);
}
