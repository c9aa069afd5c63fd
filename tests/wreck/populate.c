// SPDX-License-Identifier: Apache-2.0
#include "tests/wreck/populate.h"

#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "fs/format/acl.h"
#include "fs/format/format_decode.h"
#include "fs/format/format_quota.h"
#include "tests/wreck/populate_maps.h"
#include "tests/wreck/populate_quotas.h"
#include "tests/wreck/populator.h"

enum {
    MANY_ENTRIES = 400,
    FRAGMENTS = 300,
    LISTED_USERS = 200,
    ENTRIES_MAX = 1024,
    SHARED_BLOCKS = 24,
    COPIED_BLOCKS = 8,
};

// --- inodes ----------------------------------------------------------------------------------

struct content {
    struct tree_build_items items; // ascending
    uint64_t data_blocks;
    uint32_t xattr_count;
};

static uint64_t make_inode(struct populator *p, uint64_t number, uint32_t mode, uint64_t size,
                           uint32_t link_count, uint64_t parent, struct content *content)
{
    struct inode_disk *disk = image_block_new(p->image, BLOCK_TYPE_INODE, number, number);
    struct time_disk now = {.seconds = le64_make(1700000000)};
    disk->generation = le64_make(++p->inode_generation);
    disk->size = le64_make(size);
    disk->mode = le32_make(mode);
    disk->link_count = le32_make(link_count);
    disk->parent = le64_make(parent);
    disk->xattr_count = le32_make(content->xattr_count);
    disk->accessed = disk->modified = disk->changed = disk->created = now;
    populator_build_tree(p, number, disk->root, sizeof(disk->root), &content->items);
    disk->block_count = le64_make(content->data_blocks + p->node_count);
    image_seal(p->image, number);
    tree_build_items_deinit(&content->items);
    *content = (struct content){.data_blocks = 0};
    return number;
}

static uint64_t make_file(struct populator *p, uint32_t mode, uint64_t size, uint32_t link_count,
                          struct content *content)
{
    return make_inode(p, populator_take_blocks(p, 1), mode, size, link_count, 0, content);
}

static void add_inline(struct content *content, const char *bytes, size_t size)
{
    for (uint32_t chunk = 0; size > 0; chunk++) {
        size_t part = size < TREE_VALUE_BYTES_MAX ? size : TREE_VALUE_BYTES_MAX;
        struct format_key key = {.kind = ITEM_INLINE, .minor = chunk};
        tree_build_items_add(&content->items, &key, bytes, (uint16_t)part);
        bytes += part;
        size -= part;
    }
}

static void add_extent(struct populator *p, struct content *content, uint64_t file_block,
                       uint32_t count, uint32_t flags)
{
    struct format_key key = {.kind = ITEM_EXTENT, .major = file_block};
    uint64_t start = populator_take_blocks(p, count);
    memset(image_block(p->image, start), 'x', (size_t)count * BLOCK_BYTES);
    struct extent_disk value = {
        .start_block = le64_make(start),
        .block_count = le32_make(count),
        .flags = le32_make(flags),
    };
    tree_build_items_add(&content->items, &key, &value, sizeof(value));
    content->data_blocks += count;
}

static uint64_t hash_of(const struct populator *p, const char *name)
{
    return format_name_hash(p->image->g.hash_key, name, strlen(name));
}

static void add_xattr(struct populator *p, struct content *content, const char *name,
                      const void *bytes, uint32_t value_length)
{
    uint8_t value[TREE_VALUE_BYTES_MAX] = {0};
    const uint8_t *from = bytes;
    struct xattr_disk head = {.value_length = le32_make(value_length),
                              .name_length = (uint8_t)strlen(name)};
    size_t prefix = sizeof(head) + strlen(name), at = prefix;
    struct format_key key = {.kind = ITEM_XATTR, .major = hash_of(p, name)};
    memcpy(value, &head, sizeof(head));
    memcpy(value + sizeof(head), name, strlen(name));
    for (uint32_t left = value_length; left > 0 || key.minor == 0; key.minor++) {
        size_t part = left < sizeof(value) - at ? left : sizeof(value) - at;
        memcpy(value + at, from, part);
        tree_build_items_add(&content->items, &key, value, (uint16_t)(at + part));
        left -= (uint32_t)part;
        from += part;
        at = 0;
    }
    content->xattr_count++;
}

// --- directories -----------------------------------------------------------------------------

struct entry {
    uint64_t hash;
    char name[32];
    uint64_t inode;
};

struct entries {
    struct entry entries[ENTRIES_MAX];
    size_t count;
};

static void add_entry(const struct populator *p, struct entries *entries, const char *name,
                      uint64_t inode)
{
    struct entry *entry = &entries->entries[entries->count++];
    *entry = (struct entry){.hash = hash_of(p, name), .inode = inode};
    snprintf(entry->name, sizeof(entry->name), "%s", name);
}

static int compare_entries(const void *a, const void *b)
{
    const struct entry *x = a, *y = b;
    return x->hash < y->hash ? -1 : x->hash > y->hash;
}

static uint64_t make_directory(struct populator *p, uint64_t number, uint64_t parent,
                               uint32_t link_count, struct entries *entries)
{
    struct content content = {.data_blocks = 0};
    qsort(entries->entries, entries->count, sizeof(entries->entries[0]), compare_entries);
    for (size_t i = 0; i < entries->count; i++) {
        const struct entry *entry = &entries->entries[i];
        struct format_key key = {.kind = ITEM_DIRENT, .major = entry->hash};
        uint8_t value[sizeof(struct dirent_disk) + sizeof(entry->name)];
        struct dirent_disk head = {
            .inode = le64_make(entry->inode),
            .generation = le64_make(image_get(p->image, entry->inode, "generation")),
            .type = IFTODT(image_get(p->image, entry->inode, "mode")),
            .name_length = (uint8_t)strlen(entry->name),
        };
        memcpy(value, &head, sizeof(head));
        memcpy(value + sizeof(head), entry->name, strlen(entry->name));
        tree_build_items_add(&content.items, &key, value,
                             (uint16_t)(sizeof(head) + strlen(entry->name)));
    }
    make_inode(p, number, S_IFDIR | 0755, entries->count, link_count, parent, &content);
    entries->count = 0;
    return number;
}

// --- one of everything -------------------------------------------------------------------------

static uint64_t make_large(struct populator *p)
{
    struct content content = {.data_blocks = 0};
    add_extent(p, &content, 0, 16, 0);
    populator_leave_gap(p);
    add_extent(p, &content, 16, 8, EXTENT_UNWRITTEN);
    populator_leave_gap(p);
    add_extent(p, &content, 100, 4, 0);
    return make_file(p, S_IFREG | 0644, 104 * BLOCK_BYTES, 2, &content);
}

static uint64_t make_fragmented(struct populator *p, uint32_t link_count, unsigned extent_count)
{
    struct content content = {.data_blocks = 0};
    for (unsigned i = 0; i < extent_count; i++) {
        add_extent(p, &content, (uint64_t)i * 3, 2, 0);
        populator_leave_gap(p);
    }
    return make_file(p, S_IFREG | 0600, (uint64_t)extent_count * 3 * BLOCK_BYTES, link_count,
                     &content);
}

static void add_shared(struct content *content, uint64_t file_block, uint64_t start, uint32_t count)
{
    struct format_key key = {.kind = ITEM_EXTENT, .major = file_block};
    struct extent_disk value = {
        .start_block = le64_make(start),
        .block_count = le32_make(count),
        .flags = le32_make(EXTENT_SHARED),
    };
    tree_build_items_add(&content->items, &key, &value, sizeof(value));
    if (file_block < FORMAT_FILE_SPARE_BLOCK)
        content->data_blocks += count;
}

static void make_maps_and_references(struct populator *p, struct entries *entries, uint64_t start)
{
    struct ag_header_disk *header = image_block(p->image, p->first);
    struct tree_build_items items;
    struct format_key key = {.kind = ITEM_REFERENCE, .major = start};
    struct reference_disk value = {le64_make(SHARED_BLOCKS), le64_make(2)};
    tree_build_items_init(&items);
    tree_build_items_add(&items, &key, &value, sizeof(value));
    uint64_t disk = populate_maps(p, &items);
    add_entry(p, entries, "disk", disk);
    add_entry(p, entries, "monday", disk + MAPS_SNAPSHOT);
    add_entry(p, entries, "tuesday", disk + MAPS_SNAPSHOT + 1);
    populator_build_tree(p, 0, header->reference_root, sizeof(header->reference_root), &items);
    tree_build_items_deinit(&items);
}

// The clone has written into its first blocks.
static void make_clone(struct populator *p, struct entries *entries)
{
    struct content content = {.data_blocks = 0};
    uint64_t start = populator_take_blocks(p, SHARED_BLOCKS), size = SHARED_BLOCKS * BLOCK_BYTES;
    populator_leave_gap(p);
    memset(image_block(p->image, start), 's', size);
    make_maps_and_references(p, entries, start);
    add_shared(&content, 0, start, SHARED_BLOCKS);
    add_entry(p, entries, "parent", make_file(p, S_IFREG | 0644, size, 1, &content));
    add_extent(p, &content, 0, COPIED_BLOCKS, 0);
    add_shared(&content, COPIED_BLOCKS, start + COPIED_BLOCKS, SHARED_BLOCKS - COPIED_BLOCKS);
    add_shared(&content, FORMAT_FILE_PAST_BLOCK, start, COPIED_BLOCKS);
    add_entry(p, entries, "clone", make_file(p, S_IFREG | 0644, size, 1, &content));
}

static uint64_t make_many(struct populator *p, struct entries *entries, uint64_t parent)
{
    struct content content = {.data_blocks = 0};
    for (int i = 0; i < MANY_ENTRIES; i++) {
        char name[32];
        snprintf(name, sizeof(name), "file-number-%d", i);
        add_entry(p, entries, name, make_file(p, S_IFREG | 0644, 0, 1, &content));
    }
    return make_directory(p, populator_take_blocks(p, 1), parent, 2, entries);
}

static uint64_t make_sub(struct populator *p, struct entries *entries, uint64_t parent,
                         uint64_t large)
{
    add_entry(p, entries, "hard", large);
    return make_directory(p, populator_take_blocks(p, 1), parent, 2, entries);
}

static uint64_t make_attributes(struct populator *p)
{
    struct content content = {.data_blocks = 0};
    char value[3000];
    memset(value, 'v', sizeof(value));
    bool is_first = hash_of(p, "user.long") < hash_of(p, "user.short");
    add_xattr(p, &content, is_first ? "user.long" : "user.short", value, is_first ? 3000 : 10);
    add_xattr(p, &content, is_first ? "user.short" : "user.long", value, is_first ? 10 : 3000);
    return make_file(p, S_IFREG | 0644, 0, 1, &content);
}

// So many users are named that the list takes several chunks; the mode is 0640.
static uint64_t make_listed(struct populator *p)
{
    struct content content = {.data_blocks = 0};
    struct acl acl = {.count = LISTED_USERS + 4};
    uint8_t value[ACL_VALUE_BYTES_MAX];
    acl.entries[0] = (struct acl_entry){ACL_OWNER, 06, 0};
    for (unsigned i = 1; i <= LISTED_USERS; i++)
        acl.entries[i] = (struct acl_entry){ACL_USER, 04, 1000 + i};
    acl.entries[LISTED_USERS + 1] = (struct acl_entry){ACL_GROUP, 0, 0};
    acl.entries[LISTED_USERS + 2] = (struct acl_entry){ACL_MASK, 04, 0};
    acl.entries[LISTED_USERS + 3] = (struct acl_entry){ACL_OTHERS, 0, 0};
    add_xattr(p, &content, ACL_ACCESS_NAME, value, (uint32_t)acl_encode(&acl, value));
    return make_file(p, S_IFREG | 0640, 0, 1, &content);
}

static uint64_t make_small(struct populator *p, uint32_t mode, size_t size)
{
    struct content content = {.data_blocks = 0};
    char bytes[FORMAT_SYMLINK_BYTES_MAX];
    memset(bytes, S_ISLNK(mode) ? 'l' : 'x', sizeof(bytes));
    add_inline(&content, bytes, size);
    return make_file(p, mode, size, 1, &content);
}

static void make_buckets(struct populator *p)
{
    for (uint32_t slot = 0; slot < p->image->g.slot_count; slot++) {
        struct tree_build_items items;
        uint64_t block = geometry_quota_bucket_block(&p->image->g, slot);
        struct quota_bucket_disk *disk =
            image_block_new(p->image, BLOCK_TYPE_QUOTA_BUCKET, block, slot);
        populate_records(p->image, slot, &items);
        populator_build_tree(p, slot, disk->record_root, sizeof(disk->record_root), &items);
        tree_build_items_deinit(&items);
        image_seal(p->image, block);
    }
}

void populate(struct image *image)
{
    struct populator p;
    struct content nothing = {.data_blocks = 0};
    struct entries *entries = calloc(2, sizeof(*entries));
    if (entries == NULL)
        image_die("out of memory");
    uint64_t root = image->g.root_inode;
    populator_open(&p, image);
    uint64_t large = make_large(&p);
    image_set(image, large, "uid", POPULATE_USER);
    image_set(image, large, "gid", POPULATE_GROUP);
    image_set(image, large, "project_id", POPULATE_PROJECT);
    add_entry(&p, entries, "large", large);
    add_entry(&p, entries, "small", make_small(&p, S_IFREG | 0644, 1200));
    add_entry(&p, entries, "link", make_small(&p, S_IFLNK | 0777, 1500));
    add_entry(&p, entries, "fragmented", make_fragmented(&p, 1, FRAGMENTS));
    make_clone(&p, entries);
    add_entry(&p, entries, "attributes", make_attributes(&p));
    add_entry(&p, entries, "listed", make_listed(&p));
    add_entry(&p, entries, "fifo", make_file(&p, S_IFIFO | 0644, 0, 1, &nothing));
    add_entry(&p, entries, "sub", make_sub(&p, &entries[1], root, large));
    add_entry(&p, entries, "many", make_many(&p, &entries[1], root));
    add_entry(&p, entries, "empty",
              make_directory(&p, populator_take_blocks(&p, 1), root, 2, &entries[1]));
    make_directory(&p, root, root, 2 + 3, entries);
    make_buckets(&p);
    populate_ledgers(image);
    populator_close(&p);
    free(entries);
}

uint64_t populate_nameless(struct image *image, uint32_t link_count, unsigned extent_count)
{
    struct populator p;
    populator_open(&p, image);
    uint64_t number = make_fragmented(&p, link_count, extent_count);
    populator_close(&p);
    populate_charge(image, number);
    return number;
}

// --- finding them again ------------------------------------------------------------------------

static uint64_t find_name(const struct image *image, uint64_t directory, const char *name)
{
    struct image_node area = image_node_of(image, directory, "root");
    struct format_node node;
    if (format_node_open(&node, area.area, area.area_bytes, NULL) != 0 || node.level != 0)
        image_die("directory %llu is not as expected", (unsigned long long)directory);
    for (unsigned i = 0; i < node.item_count; i++) {
        struct format_item item = format_node_item(&node, i);
        struct format_dirent entry;
        if (format_dirent_decode(&item, &entry, NULL) == 0 && entry.name_length == strlen(name) &&
            memcmp(entry.name, name, strlen(name)) == 0)
            return entry.inode;
    }
    image_die("there is no /%s: 'populate' makes it", name);
}

void places_find(const struct image *image, struct places *places)
{
    uint64_t root = image->g.root_inode;
    *places = (struct places){
        .root = root,
        .small = find_name(image, root, "small"),
        .large = find_name(image, root, "large"),
        .fragmented = find_name(image, root, "fragmented"),
        .link = find_name(image, root, "link"),
        .attributes = find_name(image, root, "attributes"),
        .listed = find_name(image, root, "listed"),
        .fifo = find_name(image, root, "fifo"),
        .sub = find_name(image, root, "sub"),
        .many = find_name(image, root, "many"),
        .empty = find_name(image, root, "empty"),
        .parent = find_name(image, root, "parent"),
        .clone = find_name(image, root, "clone"),
        .disk = find_name(image, root, "disk"),
    };
}
