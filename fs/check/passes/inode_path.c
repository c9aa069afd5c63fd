// SPDX-License-Identifier: Apache-2.0
#include "fs/check/passes/inode_path.h"

#include "fs/check/block_reader.h"
#include "fs/check/check.h"
#include "fs/format/format_text.h"

enum { DEPTH_MAX = 32 };

// The child of an inner node that holds the entries with this hash.
static uint64_t child_for(const struct format_node *node, uint64_t hash)
{
    const struct format_key key = {.kind = ITEM_DIRENT, .major = hash, .minor = UINT32_MAX};
    unsigned index = 0;
    for (unsigned i = 1; i < node->item_count; i++) {
        struct format_item item = format_node_item(node, i);
        if (format_key_compare(&item.key, &key) <= 0)
            index = i;
    }
    return format_node_child(node, index);
}

static bool add_name_from_leaf(const struct format_node *node, const struct inode_record *record,
                               struct text *text)
{
    for (unsigned i = 0; i < node->item_count; i++) {
        struct format_item item = format_node_item(node, i);
        struct format_dirent entry;
        if (item.key.kind == ITEM_DIRENT && format_dirent_decode(&item, &entry, NULL) == 0 &&
            entry.inode == record->number) {
            TEXT(quoted, 4 * FORMAT_NAME_BYTES_MAX + 8);
            format_name_to_text(entry.name, entry.name_length, &quoted);
            text_add(text, "%.*s", (int)quoted.length - 2, quoted.bytes + 1);
            return true;
        }
    }
    return false;
}

static bool add_name(struct check *check, const struct inode_record *record, struct text *text)
{
    uint64_t directory = record->linked_from;
    struct inode_disk inode;
    struct tree_block_disk block;
    struct format_node node;
    int result =
        block_reader_read_verified(check->reader, BLOCK_TYPE_INODE, directory, directory, &inode);
    if (result != 0 || format_node_open(&node, inode.root, sizeof(inode.root), NULL) != 0)
        return false;
    for (unsigned levels = node.level; levels > 0 && node.level > 0; levels--) {
        result =
            block_reader_read_verified(check->reader, BLOCK_TYPE_TREE_NODE,
                                       child_for(&node, record->linked_hash), directory, &block);
        if (result != 0 || format_node_open(&node, block.area, sizeof(block.area), NULL) != 0)
            return false;
    }
    return node.level == 0 && add_name_from_leaf(&node, record, text);
}

void inode_path_to_text(struct check *check, uint64_t number, struct text *text)
{
    const struct inode_record *way[DEPTH_MAX];
    size_t depth = 0;
    while (depth < DEPTH_MAX && number != check->geometry.root_inode) {
        const struct inode_record *record = inode_table_find(&check->inodes, number);
        if (record == NULL || record->linked_from == 0)
            break;
        way[depth++] = record;
        number = record->linked_from;
    }
    if (number != check->geometry.root_inode)
        text_add(text, "#%llu", (unsigned long long)number);
    else if (depth == 0)
        text_add(text, "/");
    while (depth-- > 0) {
        text_add(text, "/");
        if (!add_name(check, way[depth], text))
            text_add(text, "#%llu", (unsigned long long)way[depth]->number);
    }
}
