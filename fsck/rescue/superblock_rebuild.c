// SPDX-License-Identifier: Apache-2.0
#include "fsck/rescue/superblock_rebuild.h"

#include <string.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "fs/check/check.h"
#include "fs/format/format_change.h"
#include "fs/format/format_quota.h"
#include "fsck/rescue/volume_scan.h"

enum { PROTOCOL_VERSION = 1 };

static uint64_t device_blocks(const struct check *check)
{
    return check->device->size_bytes / BLOCK_BYTES;
}

// --- from a copy -----------------------------------------------------------------------------

// Whether a group of `grown` has a header that describes blocks beyond the end of `g`.
static bool is_used_beyond(struct check *check, const struct geometry *g,
                           const struct geometry *grown)
{
    CLEANUP_FREE struct ag_header_disk *header = block_buffer_new(BLOCK_BYTES);
    for (uint32_t ag = g->ag_count - 1; ag < grown->ag_count; ag++) {
        const struct block_expectation expected = {g->format_id, geometry_ag_first_block(g, ag), ag,
                                                   BLOCK_TYPE_AG_HEADER};
        if (volume_scan_has_block(check, &expected, header) &&
            (ag >= g->ag_count || le64_get(header->block_count) > geometry_ag_block_count(g, ag)))
            return true;
    }
    return false;
}

// An older release grows a volume without updating the spread copies.
static void follow_growth(struct check *check, struct geometry *g)
{
    struct geometry grown = *g;
    TEXT(ignored, 256);
    if (g->further_lun_count == 0 && geometry_grow(&grown, device_blocks(check), &ignored) == 0 &&
        is_used_beyond(check, g, &grown))
        *g = grown;
}

// --- without one -----------------------------------------------------------------------------

static void make_identity(struct environment *environment, struct geometry *g)
{
    uint64_t random[6];
    for (size_t i = 0; i < sizeof(random) / sizeof(random[0]); i++)
        random[i] = environment_random_u64(environment);
    format_uuid_make(g->uuid, &random[0]);
    format_uuid_make(g->device_id, &random[2]);
    memcpy(g->hash_key, &random[4], sizeof(g->hash_key));
    if (g->created_ns == 0)
        g->created_ns = (uint64_t)environment_wall_ns(environment);
}

// With no journal header left, any layout will do that fits in front of the groups.
static void choose_slots(struct geometry *g)
{
    uint32_t count = FORMAT_SLOT_COUNT_DEFAULT;
    while (count > 0 && !geometry_fit_slots(g, count))
        count--;
}

static bool has_quota_bucket(struct check *check, const struct geometry *g)
{
    CLEANUP_FREE void *bytes = block_buffer_new(BLOCK_BYTES);
    for (uint32_t slot = 0; slot < g->slot_count; slot++) {
        const struct block_expectation expected = {
            g->format_id, geometry_quota_bucket_block(g, slot), slot, BLOCK_TYPE_QUOTA_BUCKET};
        if (volume_scan_has_block(check, &expected, bytes))
            return true;
    }
    return false;
}

// Starts from a volume of one group and grows it. The check adds the feature for clones if it finds
// shared blocks.
static int make_geometry(struct check *check, struct geometry *g, struct text *why)
{
    const char *reason = NULL;
    if (g->slot_count == 0)
        choose_slots(g);
    make_identity(check->environment, g);
    g->protocol_version = PROTOCOL_VERSION;
    g->feature_compat = FEATURE_COMPAT_SPREAD_COPIES;
    g->feature_incompat = FEATURE_INCOMPAT_PROTECTION | FEATURE_INCOMPAT_PROJECTS;
    g->feature_ro_compat = has_quota_bucket(check, g) ? FEATURE_RO_COMPAT_QUOTA_BLOCKS : 0;
    g->block_count = g->ag_base_block + FORMAT_AG_BLOCKS_MIN + 1;
    g->ag_count = g->ag_map_block_count = 1;
    if (geometry_check(g, &reason) != 0 || g->block_count >= device_blocks(check)) {
        text_add(why, "the superblock cannot be rebuilt: %s",
                 reason != NULL ? reason : "no allocation group is left");
        return -ERROR_SUPERBLOCK_GEOMETRY;
    }
    return geometry_grow(g, device_blocks(check), why);
}

int superblock_rebuild(struct check *check, const struct found_volume *volume, struct geometry *g,
                       struct text *why)
{
    *g = volume->geometry;
    if (volume->superblock_error != 0) {
        text_add(why, "block %llu: %s", (unsigned long long)volume->superblock_block,
                 error_text(volume->superblock_error));
        return volume->superblock_error;
    }
    if (volume->has_superblock) {
        follow_growth(check, g);
        return 0;
    }
    return make_geometry(check, g, why);
}
