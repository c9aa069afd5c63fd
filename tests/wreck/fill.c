// SPDX-License-Identifier: Apache-2.0
// Fills a new volume with many files, written as structures, without the file system: what
// fsck.lunfs needs for a volume in use can then be measured in minutes.
//
//   lunfs-fill FILE FILES BLOCKS [EXTENTS]   FILES files of BLOCKS blocks each (no data is written)
//                                            in so many extents, 1000 a directory, directories in
//                                            the root; groups one after another
//   lunfs-fill FILE FILES BLOCKS EXTENTS scattered   the extents of a file lie in random order
//   lunfs-fill --aged FILE DISKS EXTENTS     in each of DISKS groups a disk of EXTENTS extents of
//                                            64 KiB, and snapshots that share every second one
#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "fs/format/format_map.h"
#include "fsck/repair/tree_build.h"
#include "tests/wreck/image.h"

enum {
    FILES_A_DIRECTORY = 1000,
    PIECE_BLOCKS = 16384,
    AGED_EXTENT_BLOCKS = 16,
    AGED_SNAPSHOTS = 4
};

struct filler {
    struct image *image;
    uint32_t ag;
    uint64_t next, end; // in group `ag`
    uint64_t generation;
    uint32_t extent_count; // of each file
    bool is_scattered;
    uint64_t owner, node_count; // of the tree being built
};

// --- space -----------------------------------------------------------------------------------

static void open_group(struct filler *filler, uint32_t ag)
{
    const struct geometry *g = &filler->image->g;
    if (ag >= g->ag_count)
        image_die("the volume is too small");
    filler->ag = ag;
    filler->next = geometry_ag_first_block(g, ag) + 1 + AG_RESERVE_MAX;
    filler->end = geometry_ag_first_block(g, ag) + geometry_ag_block_count(g, ag);
    if (ag == 0) // the root directory stands there already
        filler->next = g->root_inode + 1;
}

static void close_group(const struct filler *filler)
{
    const struct geometry *g = &filler->image->g;
    uint64_t first = geometry_ag_first_block(g, filler->ag);
    struct ag_map_disk *map = image_block(filler->image, FORMAT_AG_MAP_BLOCK);
    format_ag_header_init(image_block(filler->image, first), g, filler->ag,
                          filler->next - first - 1 - AG_RESERVE_MAX);
    image_seal(filler->image, first);
    map->bits[filler->ag / 8] |= (uint8_t)(1u << (filler->ag % 8));
    image_seal(filler->image, FORMAT_AG_MAP_BLOCK);
}

static uint64_t take(struct filler *filler, uint64_t count)
{
    if (filler->end - filler->next < count) {
        close_group(filler);
        open_group(filler, filler->ag + 1);
        if (filler->end - filler->next < count)
            image_die("no group has room for that in one piece");
    }
    filler->next += count;
    return filler->next - count;
}

// --- inodes ----------------------------------------------------------------------------------

static int write_node(struct tree_build *build, struct tree_block_disk *disk, uint64_t *block)
{
    struct filler *filler = build->context;
    *block = take(filler, 1);
    struct tree_block_disk *node =
        image_block_new(filler->image, BLOCK_TYPE_TREE_NODE, *block, filler->owner);
    memcpy(node->area, disk->area, sizeof(node->area));
    image_seal(filler->image, *block);
    filler->node_count++;
    return 0;
}

static struct inode_disk *make_inode(struct filler *filler, uint64_t number, uint32_t mode)
{
    struct inode_disk *disk = image_block_new(filler->image, BLOCK_TYPE_INODE, number, number);
    disk->generation = le64_make(++filler->generation);
    disk->mode = le32_make(mode);
    disk->link_count = le32_make(1);
    return disk;
}

static void build_tree(struct filler *filler, uint64_t owner, void *root, size_t root_bytes,
                       struct tree_build_items *items)
{
    struct tree_build build = {root, root_bytes, write_node, filler};
    filler->owner = owner;
    filler->node_count = 0;
    tree_build_run(&build, items);
    tree_build_items_deinit(items);
}

static void put_items(struct filler *filler, uint64_t number, struct inode_disk *disk,
                      struct tree_build_items *items, uint64_t data_blocks)
{
    build_tree(filler, number, disk->root, sizeof(disk->root), items);
    disk->block_count = le64_make(data_blocks + filler->node_count);
    image_seal(filler->image, number);
}

// The first block of each extent. Each lies in front of the one before it, so that no two can be
// joined.
static void place_extents(struct filler *filler, uint64_t *starts, uint32_t length)
{
    uint32_t piece = PIECE_BLOCKS / length;
    for (uint32_t left = filler->extent_count, count; left > 0; left -= count) {
        count = piece < 2 ? 2 : piece;
        count = left < count ? left : count;
        uint64_t first = take(filler, (uint64_t)count * length);
        for (uint32_t i = count; i-- > 0;)
            *starts++ = first + (uint64_t)i * length;
    }
}

static void shuffle(uint64_t *starts, uint32_t count)
{
    for (; count > 1; count--) {
        uint64_t *other = &starts[random() % count], start = *other;
        *other = starts[count - 1];
        starts[count - 1] = start;
    }
}

static void make_file(struct filler *filler, uint64_t number, uint32_t block_count)
{
    struct tree_build_items items;
    struct inode_disk *disk = make_inode(filler, number, S_IFREG | 0644);
    uint32_t length = block_count / filler->extent_count;
    CLEANUP_FREE uint64_t *starts = memory_new(filler->extent_count * sizeof(*starts));
    disk->size = le64_make((uint64_t)block_count * BLOCK_BYTES);
    place_extents(filler, starts, length);
    if (filler->is_scattered)
        shuffle(starts, filler->extent_count);
    tree_build_items_init(&items);
    for (uint64_t i = 0; i < filler->extent_count; i++) {
        struct format_key key = {.kind = ITEM_EXTENT, .major = i * length};
        struct extent_disk extent = {.start_block = le64_make(starts[i]),
                                     .block_count = le32_make(length)};
        tree_build_items_add(&items, &key, &extent, sizeof(extent));
    }
    put_items(filler, number, disk, &items, block_count);
}

// --- directories -----------------------------------------------------------------------------

struct entry {
    uint64_t hash, inode;
    char name[32];
};

struct entries {
    struct entry entries[8 * FILES_A_DIRECTORY];
    size_t count;
};

static void add_entry(const struct filler *filler, struct entries *entries, const char *kind,
                      uint64_t inode)
{
    struct entry *entry = &entries->entries[entries->count++];
    snprintf(entry->name, sizeof(entry->name), "%s-%zu", kind, entries->count);
    entry->inode = inode;
    entry->hash = format_name_hash(filler->image->g.hash_key, entry->name, strlen(entry->name));
}

static int compare_entries(const void *a, const void *b)
{
    const struct entry *x = a, *y = b;
    return x->hash < y->hash ? -1 : x->hash > y->hash;
}

static void make_directory(struct filler *filler, uint64_t number, uint64_t parent,
                           struct entries *entries, uint8_t type)
{
    struct tree_build_items items;
    struct inode_disk *disk = make_inode(filler, number, S_IFDIR | 0755);
    qsort(entries->entries, entries->count, sizeof(entries->entries[0]), compare_entries);
    tree_build_items_init(&items);
    for (size_t i = 0; i < entries->count; i++) {
        const struct entry *entry = &entries->entries[i];
        struct format_key key = {.kind = ITEM_DIRENT, .major = entry->hash};
        uint8_t value[sizeof(struct dirent_disk) + sizeof(entry->name)];
        struct dirent_disk head = {
            .inode = le64_make(entry->inode),
            .generation = le64_make(image_get(filler->image, entry->inode, "generation")),
            .type = type,
            .name_length = (uint8_t)strlen(entry->name),
        };
        memcpy(value, &head, sizeof(head));
        memcpy(value + sizeof(head), entry->name, strlen(entry->name));
        tree_build_items_add(&items, &key, value, (uint16_t)(sizeof(head) + strlen(entry->name)));
    }
    disk->size = le64_make(entries->count);
    disk->parent = le64_make(parent);
    disk->link_count = le32_make(type == DT_DIR ? 2 + (uint32_t)entries->count : 2);
    put_items(filler, number, disk, &items, 0);
    entries->count = 0;
}

static uint64_t fill_directory(struct filler *filler, struct entries *entries, uint64_t file_count,
                               uint32_t block_count)
{
    uint64_t inodes = take(filler, file_count), number = take(filler, 1);
    for (uint64_t i = 0; i < file_count; i++) {
        make_file(filler, inodes + i, block_count);
        add_entry(filler, entries, "file", inodes + i);
    }
    make_directory(filler, number, filler->image->g.root_inode, entries, DT_REG);
    return number;
}

// --- an aged volume --------------------------------------------------------------------------

// `file_count` files with one map of each `step`-th extent from `data` on. Returns its top node.
static uint64_t make_sharers(struct filler *filler, struct entries *entries, uint64_t data,
                             unsigned step, unsigned file_count)
{
    struct tree_build_items items = {.count = 0};
    _Alignas(8) uint8_t root[sizeof(((struct inode_disk *)0)->map_root)];
    uint64_t first = take(filler, file_count), count = filler->extent_count;
    for (uint64_t i = 0; i < count; i += step) {
        struct format_key key = {.kind = ITEM_EXTENT, .major = i * AGED_EXTENT_BLOCKS};
        struct extent_disk extent = {.start_block =
                                         le64_make(data + (count - 1 - i) * AGED_EXTENT_BLOCKS),
                                     .block_count = le32_make(AGED_EXTENT_BLOCKS)};
        tree_build_items_add(&items, &key, &extent, sizeof(extent));
    }
    build_tree(filler, first, root, sizeof(root), &items);
    uint64_t top = filler->next - 1;
    le64_t pointer = le64_make(top | MAP_CHILD_MARKS);
    memcpy(root + sizeof(root) - sizeof(pointer), &pointer, sizeof(pointer));
    for (uint64_t number = first; number < first + file_count; number++) {
        struct inode_disk *disk = make_inode(filler, number, S_IFREG | 0644);
        disk->flags = le32_make(INODE_FLAG_MAP_TREE);
        disk->size = le64_make(count * AGED_EXTENT_BLOCKS * BLOCK_BYTES);
        disk->block_count = le64_make(count / step * AGED_EXTENT_BLOCKS + filler->node_count);
        memcpy(disk->map_root, root, sizeof(root));
        format_node_init(disk->root, sizeof(disk->root), 0);
        image_seal(filler->image, number);
        add_entry(filler, entries, "disk", number);
    }
    return top;
}

static void add_reference(struct tree_build_items *items, uint64_t block, uint64_t count,
                          uint64_t owners)
{
    struct format_key key = {.kind = ITEM_REFERENCE, .major = block};
    struct reference_disk value = {le64_make(count), le64_make(owners)};
    tree_build_items_add(items, &key, &value, sizeof(value));
}

// What costs a check the most memory: shared and unshared extents alternate, and all nodes are
// marked.
static void age_group(struct filler *filler, struct entries *entries)
{
    uint32_t ag = filler->ag;
    uint64_t first = geometry_ag_first_block(&filler->image->g, ag);
    struct ag_header_disk *header = image_block(filler->image, first);
    _Alignas(8) uint8_t root[sizeof(header->reference_root)];
    struct tree_build_items items = {.count = 0};
    uint64_t data = take(filler, (uint64_t)filler->extent_count * AGED_EXTENT_BLOCKS);
    for (uint64_t i = 1; i < filler->extent_count; i += 2)
        add_reference(&items, data + i * AGED_EXTENT_BLOCKS, AGED_EXTENT_BLOCKS, 2);
    make_sharers(filler, entries, data, 1, 1);
    add_reference(&items, make_sharers(filler, entries, data, 2, AGED_SNAPSHOTS), 1,
                  AGED_SNAPSHOTS);
    build_tree(filler, ag, root, sizeof(root), &items);
    if (filler->ag != ag)
        image_die("a disk must fit in one group");
    close_group(filler);
    memcpy(header->reference_root, root, sizeof(root));
    image_seal(filler->image, first);
    open_group(filler, ag + 1);
}

static int fill_aged(const char *path, unsigned long disk_count, unsigned long extent_count)
{
    static struct entries entries;
    struct image image;
    struct filler filler = {.image = &image, .extent_count = (uint32_t)extent_count};
    uint64_t superblocks[FORMAT_SUPERBLOCK_COUNT];
    if (disk_count > FILES_A_DIRECTORY || extent_count < 4 || extent_count % 2 != 0)
        image_die("at most 1000 disks, each with an even number of extents from 4 on");
    image_open(&image, path);
    open_group(&filler, 0);
    while (disk_count-- > 0)
        age_group(&filler, &entries);
    make_directory(&filler, image.g.root_inode, image.g.root_inode, &entries, DT_REG);
    close_group(&filler);
    geometry_superblock_blocks(&image.g, superblocks);
    for (unsigned i = 0; i < FORMAT_SUPERBLOCK_COUNT; i++)
        image_set(&image, superblocks[i], "feature_incompat",
                  image.g.feature_incompat | FEATURE_INCOMPAT_CLONES |
                      FEATURE_INCOMPAT_SHARED_MAPS);
    image_close(&image);
    return 0;
}

int main(int argc, char **argv)
{
    if (argc == 5 && strcmp(argv[1], "--aged") == 0)
        return fill_aged(argv[2], strtoul(argv[3], NULL, 10), strtoul(argv[4], NULL, 10));
    struct image image;
    struct filler filler = {.image = &image, .extent_count = 1};
    struct entries *entries = calloc(2, sizeof(*entries));
    filler.is_scattered = argc == 6 && strcmp(argv[5], "scattered") == 0;
    if (argc < 4 || (argc > 5 && !filler.is_scattered) || entries == NULL)
        image_die("usage: lunfs-fill FILE FILES BLOCKS [EXTENTS [scattered]] | --aged FILE DISKS "
                  "EXTENTS");
    uint64_t left = strtoull(argv[2], NULL, 10);
    uint32_t block_count = (uint32_t)strtoul(argv[3], NULL, 10);
    if (argc > 4)
        filler.extent_count = (uint32_t)strtoul(argv[4], NULL, 10);
    if (filler.extent_count == 0 || block_count % filler.extent_count != 0)
        image_die("the extents of a file are of one length");
    if (left > 8ull * FILES_A_DIRECTORY * FILES_A_DIRECTORY)
        image_die("that is more files than it makes directories for");
    image_open(&image, argv[1]);
    open_group(&filler, 0);
    while (left > 0) {
        uint64_t count = left < FILES_A_DIRECTORY ? left : FILES_A_DIRECTORY;
        add_entry(&filler, &entries[1], "directory",
                  fill_directory(&filler, &entries[0], count, block_count));
        left -= count;
    }
    make_directory(&filler, image.g.root_inode, image.g.root_inode, &entries[1], DT_DIR);
    close_group(&filler);
    image_close(&image);
    free(entries);
    return 0;
}
