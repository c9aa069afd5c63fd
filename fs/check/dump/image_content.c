// SPDX-License-Identifier: Apache-2.0
#include "fs/check/dump/image_content.h"

#include <string.h>
#include <sys/stat.h>

#include "base/siphash.h"
#include "fs/format/fence_history.h"
#include "fs/format/format_decode.h"

// Where the tree stands in a block of an inode.
struct area {
    uint8_t *bytes;
    size_t size;
};

static bool find_area(uint8_t *block, struct area *area)
{
    struct inode_disk *inode = (struct inode_disk *)block;
    struct tree_block_disk *tree = (struct tree_block_disk *)block;
    switch (le16_get(inode->header.type)) {
    case BLOCK_TYPE_INODE:
        *area = (struct area){inode->root, sizeof(inode->root)};
        return true;
    case BLOCK_TYPE_TREE_NODE:
        *area = (struct area){tree->area, sizeof(tree->area)};
        return true;
    default:
        return false;
    }
}

// --- gathering -----------------------------------------------------------------------------------

void image_owner_init(struct image_owner *owner, const struct image_keys *keys, bool is_inode)
{
    *owner = (struct image_owner){.keys = keys, .is_inode = is_inode};
    image_names_init(&owner->entries, keys, false);
    image_names_init(&owner->attributes, keys, true);
}

void image_owner_deinit(struct image_owner *owner)
{
    image_names_deinit(&owner->entries);
    image_names_deinit(&owner->attributes);
}

static void gather_item(struct image_owner *owner, const struct format_item *item, bool is_leaf)
{
    struct format_dirent entry = {.name = NULL};
    struct format_xattr xattr = {.name = NULL};
    bool has_entry =
        is_leaf && item->key.kind == ITEM_DIRENT && format_dirent_decode(item, &entry, NULL) == 0;
    bool has_xattr = is_leaf && item->key.kind == ITEM_XATTR && (item->key.minor & 0xffff) == 0 &&
                     format_xattr_decode(item, &xattr, NULL) == 0;
    if (item->key.kind == ITEM_DIRENT)
        image_names_add(&owner->entries, item->key.major, has_entry ? entry.name : NULL,
                        entry.name_length);
    else if (item->key.kind == ITEM_XATTR)
        image_names_add(&owner->attributes, item->key.major, has_xattr ? xattr.name : NULL,
                        xattr.name_length);
}

void image_owner_gather(struct image_owner *owner, const uint8_t *block)
{
    const struct inode_disk *inode = (const struct inode_disk *)block;
    struct area area;
    struct format_node node;
    if (le16_get(inode->header.type) == BLOCK_TYPE_INODE)
        owner->mode = le32_get(inode->mode);
    if (owner->keys == NULL || !find_area((uint8_t *)block, &area) ||
        format_node_open(&node, area.bytes, area.size, NULL) < 0)
        return;
    for (unsigned i = 0; i < node.item_count; i++) {
        struct format_item item = format_node_item(&node, i);
        gather_item(owner, &item, node.level == 0);
    }
}

void image_owner_choose(struct image_owner *owner)
{
    image_names_choose(&owner->entries);
    image_names_choose(&owner->attributes);
}

// --- values --------------------------------------------------------------------------------------

// As long as it was. A zero byte, which no target has, stays for fsck.lunfs to find.
static void strip_inline(const struct image_owner *owner, uint8_t *value, size_t length)
{
    for (size_t i = 0; i < length; i++) {
        if (!S_ISLNK(owner->mode))
            value[i] = 0;
        else if (owner->keys != NULL && value[i] != 0)
            value[i] = 'x';
    }
}

// One that cannot be read cannot afterwards.
static void strip_entry(const struct image_owner *owner, const struct format_item *item,
                        uint8_t *value)
{
    struct format_dirent entry;
    if (format_dirent_decode(item, &entry, NULL) == 0)
        image_names_replace(&owner->entries, item->key.major, value + (entry.name - item->value),
                            entry.name_length);
    else if (item->length > sizeof(struct dirent_disk))
        memset(value + sizeof(struct dirent_disk), '/', item->length - sizeof(struct dirent_disk));
}

static void strip_attribute(const struct image_owner *owner, const struct format_item *item,
                            uint8_t *value)
{
    struct format_xattr xattr;
    size_t kept = (item->key.minor & 0xffff) == 0 ? sizeof(struct xattr_disk) : 0;
    if (image_names_stays(&owner->attributes, item->key.major))
        return;
    if (kept > 0 && format_xattr_decode(item, &xattr, NULL) == 0) {
        image_names_replace(&owner->attributes, item->key.major, value + kept, xattr.name_length);
        kept += xattr.name_length;
    }
    if (item->length > kept)
        memset(value + kept, 'x', item->length - kept);
}

static void strip_value(const struct image_owner *owner, const struct format_item *item,
                        uint8_t *value)
{
    if (item->key.kind == ITEM_INLINE)
        strip_inline(owner, value, item->length);
    else if (owner->keys != NULL && item->key.kind == ITEM_DIRENT)
        strip_entry(owner, item, value);
    else if (owner->keys != NULL && item->key.kind == ITEM_XATTR)
        strip_attribute(owner, item, value);
}

// --- nodes ---------------------------------------------------------------------------------------

static void move_key(const struct image_owner *owner, uint8_t *slot_bytes)
{
    struct tree_slot_disk slot;
    memcpy(&slot, slot_bytes, sizeof(slot));
    const struct image_names *names = slot.key.kind == ITEM_DIRENT  ? &owner->entries
                                      : slot.key.kind == ITEM_XATTR ? &owner->attributes
                                                                    : NULL;
    if (names == NULL)
        return;
    slot.key.major = le64_make(image_names_hash(names, le64_get(slot.key.major)));
    memcpy(slot_bytes, &slot, sizeof(slot));
}

// Into a new area, so that what belongs to no item stays behind.
static void strip_items(const struct image_owner *owner, const struct format_node *node,
                        const struct area *area)
{
    uint8_t stripped[BLOCK_BYTES] = {0};
    size_t slots = sizeof(struct tree_node_disk);
    memcpy(stripped, area->bytes, slots + node->item_count * sizeof(struct tree_slot_disk));
    for (unsigned i = 0; i < node->item_count; i++) {
        struct format_item item = format_node_item(node, i);
        uint8_t *value = stripped + (item.value - area->bytes);
        memcpy(value, item.value, item.length);
        if (node->level == 0)
            strip_value(owner, &item, value);
        if (owner->keys != NULL)
            move_key(owner, stripped + slots + i * sizeof(struct tree_slot_disk));
    }
    memcpy(area->bytes, stripped, area->size);
}

static bool is_slot(const uint8_t *bytes, size_t area_bytes)
{
    struct tree_slot_disk slot;
    memcpy(&slot, bytes, sizeof(slot));
    return le32_get(slot.reserved) == 0 && slot.key.reserved[0] == 0 && slot.key.reserved[1] == 0 &&
           slot.key.reserved[2] == 0 && le16_get(slot.offset) <= area_bytes;
}

static bool may_hold_secrets(const struct image_owner *owner)
{
    return owner->is_inode &&
           (owner->keys != NULL || !(S_ISDIR(owner->mode) || S_ISLNK(owner->mode)));
}

// What makes a node unreadable stands in its head and its slots.
static void strip_unreadable(const struct area *area)
{
    struct tree_node_disk head;
    size_t end = sizeof(head);
    memcpy(&head, area->bytes, sizeof(head));
    for (unsigned left = le16_get(head.item_count);
         left > 0 && end + sizeof(struct tree_slot_disk) <= area->size &&
         is_slot(area->bytes + end, area->size);
         left--)
        end += sizeof(struct tree_slot_disk);
    memset(area->bytes + end, 0, area->size - end);
}

// --- names in other blocks -----------------------------------------------------------------------

// Letters for all before the padding; equal texts stay equal.
static void scramble_text(const struct image_keys *keys, uint8_t *text, size_t size)
{
    size_t length = strnlen((const char *)text, size);
    uint64_t bits = siphash24(keys->secret, text, length);
    memset(text + length, 0, size - length);
    for (size_t i = 0; i < length; i++) {
        text[i] = (uint8_t)('a' + bits % 26);
        bits = siphash24(keys->secret, &bits, sizeof(bits));
    }
}

static void scramble_texts(const struct image_keys *keys, uint8_t *block)
{
    struct superblock_disk *superblock = (struct superblock_disk *)block;
    struct claim_disk *claim = (struct claim_disk *)block;
    struct heartbeat_disk *heartbeat = (struct heartbeat_disk *)block;
    struct mailbox_disk *mailbox = (struct mailbox_disk *)block;
    struct fence_history_disk *history = (struct fence_history_disk *)block;
    switch (le16_get(superblock->header.type)) {
    case BLOCK_TYPE_SUPERBLOCK:
        scramble_text(keys, superblock->label, sizeof(superblock->label));
        if (memcmp(superblock->hash_key, keys->old, sizeof(keys->old)) == 0)
            memcpy(superblock->hash_key, keys->new, sizeof(keys->new));
        break;
    case BLOCK_TYPE_CLAIM:
        scramble_text(keys, claim->host_name, sizeof(claim->host_name));
        break;
    case BLOCK_TYPE_HEARTBEAT:
        scramble_text(keys, heartbeat->node_name, sizeof(heartbeat->node_name));
        break;
    case BLOCK_TYPE_MAILBOX:
        scramble_text(keys, mailbox->reason, sizeof(mailbox->reason));
        break;
    case BLOCK_TYPE_FENCE_HISTORY:
        for (size_t i = 0; i < FENCE_HISTORY_RECORDS_MAX; i++)
            scramble_text(keys, history->records[i].name, sizeof(history->records[i].name));
        break;
    default:
        break;
    }
}

// --- blocks --------------------------------------------------------------------------------------

void image_block_strip(const struct image_owner *owner, uint8_t *block)
{
    struct area area;
    struct format_node node;
    if (may_hold_secrets(owner) && find_area(block, &area)) {
        if (format_node_open(&node, area.bytes, area.size, NULL) == 0)
            strip_items(owner, &node, &area);
        else
            strip_unreadable(&area);
    }
    if (owner->keys != NULL)
        scramble_texts(owner->keys, block);
}

void image_block_strip_broken(const struct image_owner *owner, uint8_t *block)
{
    if (owner->keys != NULL)
        memset(block + sizeof(struct block_header_disk), 0,
               BLOCK_BYTES - sizeof(struct block_header_disk));
    else
        image_block_strip(owner, block);
}
