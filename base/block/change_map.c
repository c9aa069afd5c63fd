// SPDX-License-Identifier: Apache-2.0
#include "base/block/change_map.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/random.h>
#include <unistd.h>

#include "base/check.h"

// Locks of files are not fair: who waits for the room stands in its door meanwhile.
enum { BYTE_DOOR, BYTE_ROOM };

static int map_file(struct change_map *map, const char *path, int flags)
{
    void *mapped = MAP_FAILED;
    int file = open(path, O_RDWR | O_CLOEXEC | O_NOFOLLOW | flags, 0600);
    if (file < 0)
        return -errno;
    // Allocated now: where the folder is full a store into the mapping would be a SIGBUS.
    if (fallocate(file, 0, 0, sizeof(*map->shared)) == 0)
        mapped = mmap(NULL, sizeof(*map->shared), PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (mapped == MAP_FAILED) {
        int result = -errno;
        close(file);
        return result;
    }
    *map = (struct change_map){mapped, file};
    return 0;
}

int change_map_create(struct change_map *map, const char *path, uint64_t disk_id,
                      uint64_t disk_bytes)
{
    unlink(path);
    int result = map_file(map, path, O_CREAT | O_EXCL);
    if (result != 0)
        return result;
    struct change_map_file *shared = map->shared;
    CHECK(getrandom(&shared->id, sizeof(shared->id), 0) == sizeof(shared->id));
    shared->disk_id = disk_id;
    shared->disk_bytes = disk_bytes;
    shared->epoch = 1;
    __atomic_store_n(&shared->version, CHANGE_MAP_VERSION, __ATOMIC_RELEASE);
    return 0;
}

int change_map_open(struct change_map *map, const char *path)
{
    int result = map_file(map, path, 0);
    if (result != 0 ||
        __atomic_load_n(&map->shared->version, __ATOMIC_ACQUIRE) == CHANGE_MAP_VERSION)
        return result;
    change_map_close(map);
    return -EPROTO;
}

void change_map_close(struct change_map *map)
{
    if (map->shared == NULL)
        return;
    munmap(map->shared, sizeof(*map->shared));
    close(map->file);
    map->shared = NULL;
}

static int set_lock(const struct change_map *map, short type, off_t byte)
{
    struct flock lock = {.l_type = type, .l_whence = SEEK_SET, .l_start = byte, .l_len = 1};
    return TEMP_FAILURE_RETRY(fcntl(map->file, F_OFD_SETLKW, &lock)) == 0 ? 0 : -errno;
}

int change_map_lock(const struct change_map *map)
{
    int result = set_lock(map, F_WRLCK, BYTE_DOOR);
    if (result == 0)
        result = set_lock(map, F_WRLCK, BYTE_ROOM);
    set_lock(map, F_UNLCK, BYTE_DOOR);
    return result;
}

void change_map_unlock(const struct change_map *map)
{
    set_lock(map, F_UNLCK, BYTE_ROOM);
}

static uint64_t chunk_bytes_of(const struct change_map *map)
{
    uint64_t covered_bytes = (uint64_t)CHANGE_MAP_CHUNKS * CHANGE_MAP_CHUNK_BYTES_MIN;
    return (map->shared->disk_bytes / covered_bytes + 1) * CHANGE_MAP_CHUNK_BYTES_MIN;
}

void change_map_stamp(const struct change_map *map, uint64_t offset, uint64_t length)
{
    uint64_t chunk_bytes = chunk_bytes_of(map);
    CHECK(offset + length <= map->shared->disk_bytes);
    for (uint64_t chunk = offset / chunk_bytes; chunk * chunk_bytes < offset + length; chunk++)
        atomic_store(&map->shared->stamps[chunk], map->shared->epoch);
}

uint32_t change_map_begin_epoch(const struct change_map *map)
{
    return ++map->shared->epoch;
}

bool change_map_has_changed(const struct change_map *map, uint32_t epoch, uint64_t offset,
                            uint64_t *length)
{
    uint64_t chunk_bytes = chunk_bytes_of(map), chunk = offset / chunk_bytes;
    CHECK(offset + *length <= map->shared->disk_bytes);
    bool has_changed = atomic_load(&map->shared->stamps[chunk]) >= epoch;
    while (++chunk * chunk_bytes < offset + *length) {
        if ((atomic_load(&map->shared->stamps[chunk]) >= epoch) != has_changed)
            *length = chunk * chunk_bytes - offset;
    }
    return has_changed;
}
