// SPDX-License-Identifier: Apache-2.0
#include "fs/query/space_query.h"

#include <errno.h>
#include <string.h>

#include "base/error.h"
#include "base/json.h"
#include "base/runtime/coroutine.h"
#include "base/runtime/environment.h"
#include "fs/cache/cache.h"
#include "fs/locks/lock_types.h"
#include "fs/query/space_estimate.h"
#include "fs/volume/volume.h"

// Within QUERY_PATIENCE_NS, and with that within CONTROL_PATIENCE_MS.
static const uint64_t freeing_patience_ns = 250000000;
static const uint64_t thick_patience_ns = 800000000;

struct unlocked_reader {
    struct space_reader reader; // first
    struct volume *volume;
    uint64_t end_ns;
    size_t read_count;
};

static struct lock_name lock_of(const struct space_place *place)
{
    if (place->owner_type == BLOCK_TYPE_INODE)
        return lock_name_inode(place->owner);
    return place->owner_type == BLOCK_TYPE_AG_HEADER ? lock_name_ag((uint32_t)place->owner)
                                                     : lock_name_orphans((uint32_t)place->owner);
}

static int read_unlocked(struct space_reader *reader, const struct space_place *place, void *buffer)
{
    struct unlocked_reader *unlocked = (struct unlocked_reader *)reader;
    struct volume *volume = unlocked->volume;
    const struct cache_identity identity = {.address = place->address,
                                            .owner = place->owner,
                                            .type = place->type,
                                            .lock = lock_of(place),
                                            .is_shared = place->is_shared};
    if (environment_boot_ns(volume->environment) >= unlocked->end_ns)
        return -ETIMEDOUT;
    coroutine_pause_in_loop(volume->scheduler, unlocked->read_count++);
    struct cache_block *block = cache_find(volume->cache, &identity);
    if (block == NULL)
        return cache_read_unlocked(volume->cache, &identity, buffer);
    memcpy(buffer, block->bytes, BLOCK_BYTES);
    cache_put(block);
    return 0;
}

static struct unlocked_reader reader_of(struct volume *volume, uint64_t patience_ns)
{
    return (struct unlocked_reader){.reader = {&volume->geometry, read_unlocked},
                                    .volume = volume,
                                    .end_ns =
                                        environment_boot_ns(volume->environment) + patience_ns};
}

void space_query_count_freeing(struct volume *volume, uint64_t slots, struct space_freeing *sum)
{
    struct unlocked_reader unlocked = reader_of(volume, freeing_patience_ns);
    for (uint32_t slot = 0; slot < volume->geometry.slot_count; slot++) {
        if ((slots >> slot & 1) != 0)
            space_estimate_freeing(&unlocked.reader, slot, sum);
    }
}

void space_query_add_freeing(struct json_object *result, const struct space_freeing *sum)
{
    json_add_number(result, "freeing_bytes", sum->blocks.block_count * BLOCK_BYTES);
    json_add_number(result, "freeing_shared_bytes", sum->blocks.shared_count * BLOCK_BYTES);
    json_add_number(result, "freeing_files", sum->file_count);
    json_add_flag(result, "freeing_is_partial", sum->is_partial);
}

void space_query_take_freeing(struct json_object *result, struct space_freeing *sum)
{
    sum->blocks.block_count += json_number(result, "freeing_bytes") / BLOCK_BYTES;
    sum->blocks.shared_count += json_number(result, "freeing_shared_bytes") / BLOCK_BYTES;
    sum->file_count += json_number(result, "freeing_files");
    sum->is_partial |= json_flag(result, "freeing_is_partial");
}

int space_query_thick(struct volume *volume, struct json_object *arguments,
                      struct json_object *result, const char **why)
{
    struct unlocked_reader unlocked = reader_of(volume, thick_patience_ns);
    struct json_object *answers = json_add_array(result, "shared_bytes");
    int error = 0;
    for (unsigned i = 0; i < json_count(arguments, "inodes") && error == 0; i++) {
        uint64_t inode = json_object_get_uint64(json_element(arguments, "inodes", i)), count;
        error = space_estimate_thick_shared(&unlocked.reader, inode, &count);
        if (error == 0)
            json_object_array_add(answers, json_object_new_uint64(count * BLOCK_BYTES));
    }
    if (json_length(answers) > 0) // the client asks again for the rest
        return 0;
    if (!error_is_check(error) || error == -ERROR_BLOCK_UNREADABLE)
        return error;
    *why =
        "its metadata cannot be read without a lock now: another host may have changed it in the "
        "last seconds";
    return -ESTALE;
}
