// SPDX-License-Identifier: Apache-2.0
#include "fs/control/status_stat.h"

#include <errno.h>

#include "base/json.h"
#include "fs/files/inode_table.h"
#include "fs/looks/look.h"
#include "fs/protocol/control_protocol.h"
#include "fs/volume/volume.h"
#include "fs/walks/extent_walk.h"

enum { PART_NS = CONTROL_PATIENCE_MS / 4 * 1000000, PART_EXTENTS_MAX = 1 << 14 };

struct extent_list {
    struct json_object *rows;
    uint64_t from; // no rows for what ends before this byte of the file
    size_t row_count;
    size_t extent_count; // those that continue each other in the file and on the LUN are one
    uint64_t bytes;
    struct extent last;

    struct environment *environment;
    uint64_t first_block, deadline_ns; // of a part; both 0 for the whole file
    unsigned seen_count;
    bool has_more;
};

static void add_row(struct extent_list *list, const struct extent *extent)
{
    if (extent_end(extent) * BLOCK_BYTES <= list->from || list->row_count++ >= CONTROL_EXTENTS_MAX)
        return;
    struct json_object *row = json_append_object(list->rows);
    json_add_number(row, "file_offset", extent->file_block * BLOCK_BYTES);
    json_add_number(row, "volume_offset", extent->volume_block * BLOCK_BYTES);
    json_add_number(row, "length", extent->block_count * BLOCK_BYTES);
    json_add_flag(row, "unwritten", extent->state == EXTENT_UNWRITTEN_RUN);
    json_add_flag(row, "shared", extent->is_shared);
}

static bool is_part_over(struct extent_list *list)
{
    if (list->deadline_ns == 0 || ++list->seen_count % EXTENT_WALK_SLICE != 0)
        return false;
    return list->seen_count >= PART_EXTENTS_MAX ||
           environment_boot_ns(list->environment) >= list->deadline_ns;
}

static bool add_extent(void *context, const struct extent *extent)
{
    struct extent_list *list = context;
    if (extent->state == EXTENT_HOLE)
        return true;
    if (extent->file_block >= list->first_block) {
        list->extent_count +=
            extent->file_block != extent_end(&list->last) ||
            extent->volume_block != list->last.volume_block + list->last.block_count;
        list->bytes += extent->block_count * BLOCK_BYTES;
        add_row(list, extent);
    }
    list->last = *extent;
    list->has_more = is_part_over(list);
    return !list->has_more;
}

// It begins one block early, to see whether the first extent continues the part before.
static int list_extents(struct volume *volume, uint64_t number, struct extent_list *list)
{
    struct extent_walk walk;
    int result = extent_walk_begin(&walk, volume, number);
    if (result == 0 && inode_is_regular(&walk.inode) && list->first_block < EXTENT_FILE_BLOCKS)
        result = extent_walk_iterate(&walk, list->first_block - (list->first_block > 0), add_extent,
                                     list);
    extent_walk_release(&walk);
    return result;
}

static int add_extents(struct volume *volume, const struct attributes *attributes,
                       struct json_object *arguments, struct json_object *result)
{
    struct extent_list list = {.rows = json_add_array(result, "extents"),
                               .from = json_number(arguments, "from"),
                               .environment = volume->environment,
                               .first_block = json_number(arguments, "part") / BLOCK_BYTES};
    if (json_object_object_get_ex(arguments, "part", NULL))
        list.deadline_ns = environment_boot_ns(volume->environment) + PART_NS;
    int error =
        S_ISREG(attributes->stat.st_mode) ? list_extents(volume, attributes->inode, &list) : 0;
    json_add_number(result, "extent_count", list.extent_count);
    json_add_number(result, "extent_bytes", list.bytes);
    json_add_number(result, "mean_extent_bytes",
                    list.extent_count > 0 ? list.bytes / list.extent_count : 0);
    json_add_flag(result, "truncated", list.row_count > CONTROL_EXTENTS_MAX);
    if (list.has_more)
        json_add_number(result, "next_part", extent_end(&list.last) * BLOCK_BYTES);
    return error;
}

int status_stat(struct volume *volume, struct json_object *arguments, struct json_object *result,
                const char **why)
{
    struct json_object *inode;
    struct look_status status;
    if (!json_object_object_get_ex(arguments, "inode", &inode) ||
        !json_object_is_type(inode, json_type_int)) {
        *why = "missing argument: inode";
        return -EINVAL;
    }
    uint64_t number = json_object_get_uint64(inode);
    if (json_object_object_get_ex(arguments, "only_open", NULL) &&
        open_inode_find(volume, number) == NULL) {
        *why =
            "permission denied: only root can examine a file that is not a readable regular file";
        return -EACCES;
    }
    int error = look_at_status(volume, number, &status);
    if (error != 0)
        return error;
    const struct attributes attributes = status.attributes;
    json_add_number(result, "inode", attributes.inode);
    json_add_number(result, "generation", attributes.generation);
    json_add_number(result, "mode", attributes.stat.st_mode);
    json_add_number(result, "links", attributes.stat.st_nlink);
    json_add_number(result, "size", (uint64_t)attributes.stat.st_size);
    json_add_number(result, "allocated_bytes", (uint64_t)attributes.stat.st_blocks * 512);
    json_add_number(result, "disk_of_node", attributes.claim_node_id);
    json_add_number(result, "disk_generation", attributes.claim_generation);
    json_add_flag(result, "disk_is_offered", disk_claim_is_offer(&status.claim));
    return json_flag(arguments, "no_extents") ? 0
                                              : add_extents(volume, &attributes, arguments, result);
}
