// SPDX-License-Identifier: Apache-2.0
#include "fsck/repair/rebuild_access_lists.h"

#include <string.h>

#include "fs/check/passes/access_list.h"

static struct format_item item_at(const struct tree_build_items *items, size_t index)
{
    const struct tree_build_item *item = &items->items[index];
    return (struct format_item){
        .key = item->key, .value = items->heap + item->value, .length = item->length};
}

static bool is_further_chunk(const struct tree_build_items *items, size_t index)
{
    return index < items->count && items->items[index].key.kind == ITEM_XATTR &&
           (items->items[index].key.minor & 0xffff) != 0;
}

// Puts the attribute's chunks together; the index behind them.
static size_t gather(const struct tree_build_items *items, size_t first, struct access_list *list)
{
    struct format_item item = item_at(items, first);
    struct format_xattr xattr;
    size_t end = first + 1;
    list->name = NULL;
    if (format_xattr_decode(&item, &xattr, NULL) == 0)
        access_list_begin(list, &xattr);
    for (; is_further_chunk(items, end); end++) {
        item = item_at(items, end);
        access_list_add(list, item.value, item.length);
    }
    return end;
}

static void take_out(struct tree_build_items *items, size_t first, size_t end)
{
    memmove(&items->items[first], &items->items[end],
            (items->count - end) * sizeof(items->items[0]));
    items->count -= end - first;
}

// As long as the one that stands there.
static void put_value(struct tree_build_items *items, size_t first, size_t end,
                      const uint8_t *value)
{
    struct format_item item = item_at(items, first);
    struct format_xattr xattr;
    format_xattr_decode(&item, &xattr, NULL);
    memcpy(items->heap + (xattr.value - items->heap), value, xattr.part_length);
    value += xattr.part_length;
    for (size_t i = first + 1; i < end; i++) {
        memcpy(items->heap + items->items[i].value, value, items->items[i].length);
        value += items->items[i].length;
    }
}

bool rebuild_access_lists(struct tree_build_items *items, uint32_t *mode, uint32_t *xattr_count)
{
    struct access_list list;
    struct acl acl;
    const char *reason;
    bool is_changed = false;
    for (size_t i = 0, end; i < items->count; i = end) {
        end = i + 1;
        if (items->items[i].key.kind != ITEM_XATTR)
            continue;
        end = gather(items, i, &list);
        enum access_list_verdict verdict = access_list_judge(&list, *mode, &acl, &reason);
        if (verdict == ACCESS_LIST_INVALID) {
            take_out(items, i, end);
            end = i;
            (*xattr_count)--;
        } else if (verdict == ACCESS_LIST_OFF_MODE) {
            *mode = acl_inherit(&acl, *mode);
            acl_encode(&acl, list.value);
            put_value(items, i, end, list.value);
        }
        is_changed = is_changed || verdict != ACCESS_LIST_SOUND;
    }
    return is_changed;
}
