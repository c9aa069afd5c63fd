// SPDX-License-Identifier: Apache-2.0
#include "fsck/repair/rebuild_xattrs.h"

#include <stdlib.h>

enum { COLLISION_SHIFT = 16, CHUNK_MASK = 0xffff };

static bool is_first_chunk(const struct tree_build_item *item)
{
    return item->key.kind == ITEM_XATTR && (item->key.minor & CHUNK_MASK) == 0;
}

static uint32_t free_collision(const struct tree_build_items *items, uint64_t hash)
{
    uint32_t next = 0;
    for (size_t i = 0; i < items->count; i++) {
        const struct format_key *key = &items->items[i].key;
        if (key->kind == ITEM_XATTR && key->major == hash && key->minor >> COLLISION_SHIFT >= next)
            next = (key->minor >> COLLISION_SHIFT) + 1;
    }
    return next;
}

static void move_chunks(struct tree_build_items *items, size_t first, uint64_t hash)
{
    uint32_t collision = free_collision(items, hash);
    for (size_t i = first; i < items->count; i++) {
        struct format_key *key = &items->items[i].key;
        if (key->kind != ITEM_XATTR || (i > first && is_first_chunk(&items->items[i])))
            break;
        key->major = hash;
        key->minor = collision << COLLISION_SHIFT | (key->minor & CHUNK_MASK);
    }
}

static int compare_items(const void *a, const void *b)
{
    const struct tree_build_item *x = a, *y = b;
    return format_key_compare(&x->key, &y->key);
}

bool rebuild_xattrs_rehash(struct tree_build_items *items, const uint8_t hash_key[16])
{
    bool has_moved = false;
    for (size_t i = 0; i < items->count; i++) {
        const struct tree_build_item *built = &items->items[i];
        const struct format_item item = {built->key, items->heap + built->value, built->length};
        struct format_xattr xattr;
        if (!is_first_chunk(built) || format_xattr_decode(&item, &xattr, NULL) != 0)
            continue;
        uint64_t hash = format_name_hash(hash_key, xattr.name, xattr.name_length);
        if (hash == item.key.major)
            continue;
        move_chunks(items, i, hash);
        has_moved = true;
    }
    if (has_moved)
        qsort(items->items, items->count, sizeof(*items->items), compare_items);
    return has_moved;
}
