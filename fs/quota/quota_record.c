// SPDX-License-Identifier: Apache-2.0
#include "fs/quota/quota_private.h"

#include <errno.h>
#include <stddef.h>

#include "base/block/block_device.h"
#include "base/cleanup.h"
#include "base/error.h"
#include "fs/cache/cache.h"
#include "fs/locks/lock_types.h"
#include "fs/volume/volume.h"

static int check_block(struct volume *volume, const struct cache_block *block)
{
    const char *reason = NULL;
    int result = format_quota_bucket_check((const struct quota_bucket_disk *)block->bytes, &reason);
    if (result != 0)
        cache_report_damage(volume->cache, result, "quota bucket, block %llu: %s",
                            (unsigned long long)block->address, reason);
    return result;
}

static struct cache_identity identity_of(const struct volume *volume, uint32_t slot)
{
    return (struct cache_identity){
        .address = geometry_quota_bucket_block(&volume->geometry, slot),
        .owner = slot,
        .type = BLOCK_TYPE_QUOTA_BUCKET,
        .lock = lock_name_quota(slot),
    };
}

int quota_bucket_load(struct quota_bucket *bucket, struct volume *volume, uint32_t slot)
{
    const struct cache_identity where = identity_of(volume, slot);
    bucket->volume = volume;
    bucket->slot = slot;
    int result = slot_tree_load(&bucket->root, volume, &where,
                                offsetof(struct quota_bucket_disk, record_root),
                                sizeof(((struct quota_bucket_disk *)0)->record_root));
    if (result != 0)
        return result;
    result = check_block(volume, bucket->root.block);
    if (result != 0)
        quota_bucket_unload(bucket);
    return result;
}

void quota_bucket_unload(struct quota_bucket *bucket)
{
    slot_tree_unload(&bucket->root);
}

// --- records -------------------------------------------------------------------------------------

static struct tree_key key_of(enum quota_kind kind, uint32_t id)
{
    return TREE_KEY(ITEM_QUOTA, quota_key(kind, id), 0);
}

static int decode(const struct quota_bucket *bucket, const struct tree_cursor *cursor,
                  struct format_quota *record)
{
    struct format_item item = {
        .key = {cursor->key.kind, cursor->key.minor, cursor->key.major},
        .value = cursor->value,
        .length = (uint16_t)cursor->length,
    };
    const char *reason = NULL;
    int result = format_quota_decode(&item, &bucket->volume->geometry, record, &reason);
    if (result != 0)
        cache_report_damage(bucket->volume->cache, result, "quota bucket of slot %u, key %llu: %s",
                            bucket->slot, (unsigned long long)item.key.major, reason);
    return result;
}

static int seek(struct quota_bucket *bucket, struct tree_key key, enum tree_seek how,
                struct format_quota *record)
{
    TREE_CURSOR(cursor, &bucket->root.tree);
    int result = tree_cursor_seek(&cursor, key, how);
    return result != 0 ? result : decode(bucket, &cursor, record);
}

int quota_record_get(struct quota_bucket *bucket, struct quota_owner owner,
                     struct format_quota *record)
{
    int result = seek(bucket, key_of(owner.kind, owner.id), TREE_EXACT, record);
    if (result == -ENOENT)
        *record = (struct format_quota){.kind = owner.kind, .id = owner.id};
    return result;
}

int quota_record_next(struct quota_bucket *bucket, enum quota_kind kind, uint32_t id,
                      struct format_quota *record)
{
    int result = seek(bucket, key_of(kind, id), TREE_CEILING, record);
    return result == 0 && record->kind != kind ? -ENOENT : result;
}

int quota_record_put(struct quota_bucket *bucket, struct transaction *t,
                     const struct format_quota *record)
{
    struct quota_disk disk;
    struct tree_key key = key_of(record->kind, record->id);
    format_quota_encode(record, &disk);
    bucket->root.space = &t->space;
    int result = tree_replace(&bucket->root.tree, t->handle, key, &disk, sizeof(disk));
    if (result == -ENOENT)
        result = tree_insert(&bucket->root.tree, t->handle, key, &disk, sizeof(disk));
    return result;
}

// The last item whose key is not above `key`, or else the first.
static unsigned find_floor(const struct format_node *node, const struct format_key *key)
{
    unsigned index = 0;
    for (; index + 1 < node->item_count; index++) {
        struct format_item next = format_node_item(node, index + 1);
        if (format_key_compare(&next.key, key) > 0)
            break;
    }
    return index;
}

// `node` is in `buffer`, before and after.
static int descend(struct volume *volume, struct cache_identity where, const struct format_key *key,
                   struct tree_block_disk *buffer, struct format_node *node)
{
    unsigned level = node->level - 1u;
    where.type = BLOCK_TYPE_TREE_NODE;
    where.address = format_node_child(node, find_floor(node, key));
    if (!geometry_is_data_range(&volume->geometry, where.address, 1))
        return -ERROR_CORRUPT_TREE;
    int result = cache_read_unlocked(volume->cache, &where, buffer);
    if (result == 0)
        result = format_node_open(node, buffer->area, sizeof(buffer->area), NULL);
    return result == 0 && node->level != level ? -ERROR_CORRUPT_TREE : result;
}

int quota_record_read_unlocked(struct volume *volume, struct quota_owner owner,
                               struct format_quota *record)
{
    const struct format_key key = {.kind = ITEM_QUOTA, .major = quota_key(owner.kind, owner.id)};
    const struct cache_identity where =
        identity_of(volume, geometry_quota_bucket_of(&volume->geometry, owner.kind, owner.id));
    CLEANUP_FREE struct quota_bucket_disk *disk = block_buffer_new(BLOCK_BYTES);
    struct format_node node;
    *record = (struct format_quota){.kind = owner.kind, .id = owner.id};
    int result = cache_read_unlocked(volume->cache, &where, disk);
    if (result == 0)
        result = format_node_open(&node, disk->record_root, sizeof(disk->record_root), NULL);
    while (result == 0 && node.level > 0)
        result = descend(volume, where, &key, (struct tree_block_disk *)disk, &node);
    if (result != 0 || node.item_count == 0)
        return result != 0 ? result : -ENOENT;
    struct format_item item = format_node_item(&node, find_floor(&node, &key));
    if (format_key_compare(&item.key, &key) != 0)
        return -ENOENT;
    return format_quota_decode(&item, &volume->geometry, record, NULL);
}

// --- changes -------------------------------------------------------------------------------------

static int change_both(struct transaction *t, void *context)
{
    struct quota_change *change = context;
    int result = quota_record_put(change->bucket, t, change->record);
    if (result == 0 && change->ledger != NULL)
        quota_entry_write(change->ledger, t->handle, change->index, &change->entry);
    return result;
}

int quota_change_run(struct quota_change *change)
{
    struct volume *volume = change->bucket->volume;
    struct transaction t;
    transaction_init(&t, volume, 0);
    t.charge.is_exempt = true;
    if (change->uses_margin)
        allocator_allow_margin(&t.space);
    transaction_add_cost(&t, tree_change_cost(&change->bucket->root.tree, 1));
    transaction_add_credits(&t, 1);
    int result = transaction_run(&t, change_both, change);
    change->bucket->root.space = NULL;
    if (result == 0 && change->ledger != NULL)
        quota_entry_note(change->ledger, change->index, &change->entry);
    return result;
}
