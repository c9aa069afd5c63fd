// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/vmfs/device.h"

#include <blkid/blkid.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"

enum { ALIGNMENT = 4096, BUFFER_BYTES = 4 << 20, SECTOR_BYTES = 512 };

// The partition type of ESXi's own data, which a boot disk has beside its datastore.
static const char local_type[] = "4eb2ea39-7855-4790-a79e-fae495e21f8d";

static int read_device(void *context, uint64_t offset, void *to, size_t bytes)
{
    struct vmfs_device *device = context;
    for (size_t done = 0; done < bytes;) {
        uint64_t at = device->start + offset + done;
        size_t skipped = at % ALIGNMENT;
        size_t wanted = (skipped + bytes - done + ALIGNMENT - 1) / ALIGNMENT * ALIGNMENT;
        ssize_t got = pread(device->descriptor, device->buffer,
                            wanted < BUFFER_BYTES ? wanted : BUFFER_BYTES, (off_t)(at - skipped));
        if (got < 0 && errno == EINTR)
            continue;
        if (got <= (ssize_t)skipped)
            return got < 0 ? -errno : -ENODATA;
        size_t part = (size_t)got - skipped < bytes - done ? (size_t)got - skipped : bytes - done;
        memcpy((char *)to + done, device->buffer + skipped, part);
        done += part;
    }
    return 0;
}

static bool holds_datastore(struct vmfs_device *device, blkid_partition partition)
{
    const char *type = blkid_partition_get_type_string(partition);
    uint64_t start = (uint64_t)blkid_partition_get_start(partition) * SECTOR_BYTES;
    le32_t magic = {0};
    return (type == NULL || strcasecmp(type, local_type) != 0) &&
           read_device(device, start + VMFS_DEVICE_HEADER_OFFSET, &magic, sizeof(magic)) == 0 &&
           le32_get(magic) == VMFS_DEVICE_MAGIC;
}

// Without a partition that holds a datastore, the device is taken for the partition.
static bool choose_partition(struct vmfs_device *device, struct text *why)
{
    blkid_probe probe = blkid_new_probe();
    blkid_partlist list = NULL;
    uint64_t start = 0, device_bytes = device->partition.bytes;
    unsigned found = 0;
    TEXT(numbers, 128);
    if (probe != NULL && blkid_probe_set_device(probe, device->descriptor, 0, 0) == 0)
        list = blkid_probe_get_partitions(probe);
    for (int i = 0; list != NULL && i < blkid_partlist_numof_partitions(list); i++) {
        blkid_partition partition = blkid_partlist_get_partition(list, i);
        if (!holds_datastore(device, partition))
            continue;
        text_add(&numbers, "%s%d", found++ > 0 ? ", " : "", blkid_partition_get_partno(partition));
        start = (uint64_t)blkid_partition_get_start(partition) * SECTOR_BYTES;
        uint64_t bytes = (uint64_t)blkid_partition_get_size(partition) * SECTOR_BYTES;
        device->partition.bytes = bytes < device_bytes - start ? bytes : device_bytes - start;
    }
    blkid_free_probe(probe);
    device->start = start;
    if (found > 1)
        text_fail(why, CODE_SOURCE,
                  "the partitions %s each hold a datastore; name the device of one of them",
                  numbers.bytes);
    return found <= 1;
}

// Another host's writes do not reach this host's page cache. A file system that has no direct I/O
// holds a local copy, for which the cache is right.
static bool bypass_cache(const struct vmfs_device *device, bool is_block_device)
{
    return fcntl(device->descriptor, F_SETFL, O_DIRECT) == 0 || !is_block_device;
}

static bool explain_errno(struct text *why)
{
    text_fail(why, code_of_errno(errno), "%s", strerror(errno));
    return false;
}

bool vmfs_device_open(struct vmfs_device *device, const char *path, struct text *why)
{
    struct stat status;
    *device = (struct vmfs_device){
        .partition = {.read = read_device, .context = device},
        .buffer = aligned_alloc(ALIGNMENT, BUFFER_BYTES),
    };
    CHECK(device->buffer != NULL);
    device->descriptor = open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY | O_NONBLOCK);
    if (device->descriptor < 0 || fstat(device->descriptor, &status) != 0)
        return explain_errno(why);
    if (!S_ISBLK(status.st_mode) && !S_ISREG(status.st_mode)) {
        text_fail(why, CODE_SOURCE, "it is neither a block device nor an image of one");
        return false;
    }
    off_t end = lseek(device->descriptor, 0, SEEK_END);
    if (end < 0)
        return explain_errno(why);
    device->partition.bytes = (uint64_t)end;
    // libblkid cannot use direct I/O.
    return choose_partition(device, why) &&
           (bypass_cache(device, S_ISBLK(status.st_mode)) || explain_errno(why));
}

void vmfs_device_close(struct vmfs_device *device)
{
    cleanup_close_descriptor(&device->descriptor);
    free(device->buffer);
}
