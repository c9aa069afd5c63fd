// SPDX-License-Identifier: Apache-2.0
// Directories and paths. A name is found by listing; the hash table of VMFS 6 is not used.
#include <inttypes.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/storage/vmfs/private.h"

// Enough for VMFS_DIRECTORY_ENTRIES_MAX, which is more files than a datastore can have.
#define DIRECTORY_BYTES_MAX (64 * VMFS_MIB)

struct listing {
    struct vmfs_file *directory;
    struct vmfs_entry *entries;
    size_t count, capacity;
};

static bool add_entry(struct listing *listing, le32_t type, le32_t address, const char *name,
                      size_t name_capacity)
{
    struct vmfs *vmfs = listing->directory->vmfs;
    size_t length = strnlen(name, name_capacity);
    if (length == 0 || length == name_capacity || memchr(name, '/', length) != NULL)
        return vmfs_fail(vmfs, "a directory entry has an invalid name");
    if (strcmp(name, ".") == 0 || strcmp(name, "..") == 0)
        return true;
    if (le32_get(type) < VMFS_DIRECTORY || le32_get(type) > VMFS_RAW_MAPPING)
        return vmfs_fail(vmfs, "the entry %s has the unknown type %" PRIu32, name, le32_get(type));
    if (listing->count == VMFS_DIRECTORY_ENTRIES_MAX)
        return vmfs_fail(vmfs, "a directory has more than %d entries", VMFS_DIRECTORY_ENTRIES_MAX);
    if (listing->count == listing->capacity) {
        listing->capacity *= 2;
        listing->entries =
            memory_resize(listing->entries, listing->capacity, sizeof(*listing->entries));
    }
    struct vmfs_entry *entry = &listing->entries[listing->count++];
    *entry = (struct vmfs_entry){.address = le32_get(address), .type = le32_get(type)};
    memcpy(entry->name, name, length);
    return true;
}

static bool list_5(struct listing *listing)
{
    struct vmfs_file *directory = listing->directory;
    if (directory->bytes % sizeof(struct vmfs5_entry_disk) != 0)
        return vmfs_fail(directory->vmfs, "a directory ends in the middle of an entry");
    CLEANUP_FREE struct vmfs5_entry_disk *disk = memory_new(directory->bytes + 1);
    if (!vmfs_file_read_metadata(directory, 0, disk, directory->bytes))
        return false;
    for (size_t i = 0; i < directory->bytes / sizeof(*disk); i++)
        if (le32_get(disk[i].address) != 0 &&
            !add_entry(listing, disk[i].type, disk[i].address, disk[i].name, sizeof(disk[i].name)))
            return false;
    return true;
}

static bool read_block_6(struct vmfs_file *directory, uint64_t number, unsigned type,
                         struct vmfs6_block_disk *block)
{
    if (!vmfs_file_read_metadata(directory, VMFS6_DIRECTORY_HEAD_BYTES + number * sizeof(*block),
                                 block, sizeof(*block)))
        return false;
    return le16_get(block->type) == type ||
           vmfs_fail(directory->vmfs, "a directory block is not of its listed type");
}

static bool list_block_6(struct listing *listing, uint64_t number)
{
    struct vmfs6_block_disk block;
    if (!read_block_6(listing->directory, number, VMFS6_BLOCK_OF_ENTRIES, &block))
        return false;
    if (le16_get(block.slot_count) > sizeof(block.entries) / sizeof(*block.entries))
        return vmfs_fail(listing->directory->vmfs, "a directory block has too many entries");
    for (unsigned i = 0; i < le16_get(block.slot_count); i++) {
        const struct vmfs6_entry_disk *entry = &block.entries[i];
        if ((block.free_slots[i / 8] >> i % 8 & 1) == 0 &&
            !add_entry(listing, entry->type, entry->address, entry->name, sizeof(entry->name)))
            return false;
    }
    return true;
}

static bool list_6(struct listing *listing)
{
    struct vmfs_file *directory = listing->directory;
    struct vmfs6_directory_disk head;
    struct vmfs6_block_disk map;
    const uint64_t map_blocks = 2 * sizeof(map.map);
    if (!vmfs_file_read_metadata(directory, 0, &head, sizeof(head)))
        return false;
    if (le32_get(head.version) != VMFS6_DIRECTORY_VERSION ||
        le32_get(head.map_count) > VMFS6_DIRECTORY_MAPS_MAX)
        return vmfs_fail(directory->vmfs, "unknown directory format 0x%" PRIx32,
                         le32_get(head.version));
    for (uint32_t i = 0; i < le32_get(head.map_count); i++) {
        if (!read_block_6(directory, le32_get(head.maps[i]), VMFS6_BLOCK_OF_MAP, &map))
            return false;
        for (uint64_t k = 0; k < map_blocks; k++) {
            unsigned bits = map.map[k / 2] >> (k % 2 == 0 ? 4 : 0);
            if ((bits & (VMFS6_MAP_NOT_WRITTEN | VMFS6_MAP_TYPE_MASK)) == VMFS6_BLOCK_OF_ENTRIES &&
                !list_block_6(listing, i * map_blocks + k))
                return false;
        }
    }
    return listing->count + 2 == le32_get(head.entry_count) ||
           vmfs_fail(directory->vmfs, "a directory has %zu entries, but its header counts %" PRIu32,
                     listing->count + 2, le32_get(head.entry_count));
}

// An entry begins with its name, so this also compares a name with an entry.
static int compare_names(const void *first, const void *second)
{
    return strcmp(first, second);
}

bool vmfs_directory_list(struct vmfs_file *directory, struct vmfs_entry **entries, size_t *count)
{
    struct vmfs *vmfs = directory->vmfs;
    *entries = NULL;
    *count = 0;
    if (directory->type != VMFS_DIRECTORY)
        return vmfs_fail(vmfs, "%s",
                         directory->type == VMFS_LINK ? "symbolic links are not followed"
                                                      : "not a directory");
    if (directory->bytes > DIRECTORY_BYTES_MAX)
        return vmfs_fail(vmfs, "a directory is larger than 64 MiB");
    struct listing listing = {directory, memory_new(16 * sizeof(**entries)), 0, 16};
    bool is_listed = vmfs->version == 5 ? list_5(&listing) : list_6(&listing);
    *entries = listing.entries;
    if (!is_listed)
        return false;
    qsort(listing.entries, listing.count, sizeof(**entries), compare_names);
    for (size_t i = 1; i < listing.count; i++)
        if (compare_names(&listing.entries[i - 1], &listing.entries[i]) == 0)
            return vmfs_fail(vmfs, "a directory lists %s twice", listing.entries[i].name);
    *count = listing.count;
    return true;
}

// --- paths ---------------------------------------------------------------------------------------

bool vmfs_path_normalize(const char *path, char normal[VMFS_PATH_BYTES])
{
    size_t end = 0;
    normal[0] = '\0';
    for (size_t length; *path != '\0'; path += length + (path[length] == '/')) {
        length = strcspn(path, "/");
        if (length == 2 && strncmp(path, "..", 2) == 0) {
            if (end == 0)
                return false;
            const char *slash = strrchr(normal, '/');
            end = slash == NULL ? 0 : (size_t)(slash - normal);
        } else if (length > 1 || (length == 1 && *path != '.')) {
            if (end + length + 2 > VMFS_PATH_BYTES)
                return false;
            if (end > 0)
                normal[end++] = '/';
            memcpy(normal + end, path, length);
            end += length;
        }
        normal[end] = '\0';
    }
    return true;
}

static struct vmfs_file *open_child(struct vmfs_file *directory, const char *name)
{
    CLEANUP_FREE struct vmfs_entry *entries = NULL;
    size_t count;
    if (!vmfs_directory_list(directory, &entries, &count))
        return NULL;
    const struct vmfs_entry *entry =
        count == 0 ? NULL : bsearch(name, entries, count, sizeof(*entry), compare_names);
    if (entry != NULL)
        return vmfs_file_open_inode(directory->vmfs, entry->address);
    vmfs_fail(directory->vmfs, "no such file on the datastore");
    return NULL;
}

struct vmfs_file *vmfs_file_open(struct vmfs *vmfs, const char *path)
{
    char normal[VMFS_PATH_BYTES], *position = NULL;
    if (!vmfs_path_normalize(path, normal)) {
        vmfs_fail(vmfs, "the path %s is too long or leaves the datastore", path);
        return NULL;
    }
    struct vmfs_file *file = vmfs_file_open_inode(vmfs, VMFS_INODE);
    for (const char *name = strtok_r(normal, "/", &position); name != NULL && file != NULL;
         name = strtok_r(NULL, "/", &position)) {
        CLEANUP_VMFS_FILE struct vmfs_file *directory = file;
        file = open_child(directory, name);
    }
    if (file == NULL)
        vmfs_fail_in(vmfs, *path == '\0' ? "/" : path);
    return file;
}
