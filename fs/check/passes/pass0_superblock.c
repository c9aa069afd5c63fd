// SPDX-License-Identifier: Apache-2.0
// Assumes nothing but a device. Finds the superblock without hints, compares its copies, looks at
// the claim block. Leaves the geometry. Who uses the volume is judged in pass 1.
#include <string.h>

#include "base/block/medium.h"
#include "base/error.h"
#include "base/plural.h"
#include "fs/check/check.h"
#include "fs/check/passes/passes.h"
#include "fs/format/lun_table_store.h"

static bool place_is_sound(const struct format_superblock_place *place)
{
    return place->verified == 0 && place->decoded == 0;
}

// Whoever changes a superblock writes its copies one by one: what can be changed may differ. Sizes
// change together.
static bool is_left_behind(const struct geometry *copy, const struct geometry *chosen)
{
    struct geometry geometry = *copy;
    memcpy(geometry.uuid, chosen->uuid, sizeof(geometry.uuid));
    memcpy(geometry.label, chosen->label, sizeof(geometry.label));
    geometry.block_count = chosen->block_count;
    geometry.ag_count = chosen->ag_count;
    geometry.ag_map_block_count = chosen->ag_map_block_count;
    geometry.slot_count = chosen->slot_count;
    geometry.added_slot_count = chosen->added_slot_count;
    memcpy(geometry.added_slots, chosen->added_slots, sizeof(geometry.added_slots));
    geometry.further_lun_count = chosen->further_lun_count;
    memcpy(geometry.further_luns, chosen->further_luns, sizeof(geometry.further_luns));
    geometry.indirect_luns = chosen->indirect_luns;
    geometry.moving_lun = chosen->moving_lun;
    geometry.lun_epoch = chosen->lun_epoch;
    uint64_t changed = FEATURE_INCOMPAT_GROWN | FEATURE_INCOMPAT_ADDED_SLOTS |
                       FEATURE_INCOMPAT_LUNS | FEATURE_INCOMPAT_LUN_MOVES |
                       FEATURE_INCOMPAT_INDIRECT;
    geometry.feature_incompat &= ~changed;
    geometry.feature_incompat |= chosen->feature_incompat & changed;
    geometry.feature_ro_compat &= ~FEATURE_RO_COMPAT_KNOWN;
    geometry.feature_ro_compat |= chosen->feature_ro_compat & FEATURE_RO_COMPAT_KNOWN;
    geometry.feature_incompat &= ~FEATURE_INCOMPAT_AT_FIRST_USE;
    geometry.feature_incompat |= chosen->feature_incompat & FEATURE_INCOMPAT_AT_FIRST_USE;
    geometry.state &= ~(uint32_t)SUPERBLOCK_STATE_DAMAGED;
    geometry.state |= chosen->state & SUPERBLOCK_STATE_DAMAGED;
    return memcmp(&geometry, chosen, sizeof(geometry)) == 0;
}

// The tables of indirect LUNs are what the superblock has no room for.
static void report_copy(void *context, uint64_t block, int error)
{
    struct check *check = context;
    problem_report(&check->problems, PROBLEM_SUPERBLOCK_COPY, block, "%s", error_text(error));
}

int pass0_read_tables(struct check *check, struct lun_tables *tables, struct text *why)
{
    const struct lun_table_store store = {.device = check->device,
                                          .scheduler = check->environment->scheduler,
                                          .geometry = &check->geometry,
                                          .context = check,
                                          .damaged = report_copy};
    lun_tables_deinit(tables);
    return lun_tables_read(&store, tables, why);
}

static void compare_copy(struct check *check, const struct format_superblock_place *place)
{
    const struct format_superblock_place *chosen = &check->finding.places[check->finding.chosen];
    bool is_behind = is_left_behind(&place->geometry, &chosen->geometry);
    if (is_behind && place_is_sound(place) && check->online != NULL)
        return; // a crash leaves that, and a volume in use is none the worse for it
    if (!place_is_sound(place))
        report_copy(check, place->block, place->verified != 0 ? place->verified : place->decoded);
    else if (memcmp(&place->geometry, &chosen->geometry, sizeof(place->geometry)) == 0)
        return;
    else if (is_behind)
        problem_report(&check->problems, PROBLEM_SUPERBLOCK_BEHIND, place->block,
                       "using the copy in block %llu", (unsigned long long)chosen->block);
    else
        problem_report(&check->problems, PROBLEM_SUPERBLOCK_DIFFERS, place->block,
                       "this copy has version %llu, block %llu has version %llu",
                       (unsigned long long)place->version, (unsigned long long)chosen->block,
                       (unsigned long long)chosen->version);
}

void pass0_compare_copies(struct check *check)
{
    for (int i = 0; i < FORMAT_SUPERBLOCK_COUNT; i++)
        compare_copy(check, &check->finding.places[i]);
}

static const char *search_advice(const struct check *check)
{
    return check->options->is_preen ? ". Run without -p to search the device for the volume" : "";
}

static int refuse(struct check *check, int error)
{
    const struct format_superblock_finding *finding = &check->finding;
    const char *reason = NULL;
    if (finding->chosen < 0)
        return check_fail(
            check, error,
            "%s (checked blocks %llu, %llu and %llu); make sure that this is the right device%s",
            error_text(error), (unsigned long long)finding->places[0].block,
            (unsigned long long)finding->places[1].block,
            (unsigned long long)finding->places[2].block, search_advice(check));
    const struct format_superblock_place *chosen = &finding->places[finding->chosen];
    if (error == -ERROR_SUPERBLOCK_GEOMETRY)
        geometry_check(&chosen->geometry, &reason);
    return check_fail(check, error, "block %llu: %s%s%s", (unsigned long long)chosen->block,
                      error_text(error), reason != NULL ? ": " : "", reason != NULL ? reason : "");
}

// Block 16 may be the damaged one while its copies are sound: then the first sound copy decides.
static void prefer_sound_copy(struct format_superblock_finding *finding)
{
    const struct format_superblock_place *chosen =
        finding->chosen < 0 ? NULL : &finding->places[finding->chosen];
    if (chosen == NULL || chosen->decoded != -ERROR_SUPERBLOCK_GEOMETRY)
        return;
    for (int i = 0; i < FORMAT_SUPERBLOCK_COUNT; i++) {
        if (place_is_sound(&finding->places[i]) &&
            memcmp(finding->places[i].geometry.format_id, chosen->geometry.format_id, 16) == 0) {
            finding->chosen = i;
            return;
        }
    }
}

static void report_lost(struct check *check, const struct rescued_superblock *rescued)
{
    TEXT(source, 256);
    if (rescued->copy_block != 0) {
        text_add(&source, "using the copy in block %llu", (unsigned long long)rescued->copy_block);
    } else {
        text_add(&source,
                 "no copy is left, so it is rebuilt: the volume gets a new UUID and loses its "
                 "label and any added slots, quotas are turned off, and all names are rehashed");
    }
    problem_report(&check->problems, PROBLEM_SUPERBLOCK_LOST, FORMAT_SUPERBLOCK_BLOCK, "%s",
                   source.bytes);
    check_tell(check, "warning: file data has no checksums: whatever overwrote the superblocks may "
                      "have changed files too");
}

static void report_rescue(struct check *check, const struct rescued_superblock *rescued)
{
    if (rescued->is_lost)
        report_lost(check, rescued);
    if (rescued->cut_block_count > 0)
        problem_report(&check->problems, PROBLEM_VOLUME_SHRUNK, FORMAT_SUPERBLOCK_BLOCK,
                       "missing blocks: %llu; %llu blocks and %u node slot%s remain",
                       (unsigned long long)rescued->cut_block_count,
                       (unsigned long long)check->geometry.block_count, check->geometry.slot_count,
                       plural_s(check->geometry.slot_count));
}

static int choose_superblock(struct check *check)
{
    struct format_superblock_finding *finding = &check->finding;
    int result = format_superblock_find(check->device, check->environment->scheduler, finding);
    for (unsigned i = 0; i < FORMAT_SUPERBLOCK_COUNT; i++) {
        int read = finding->places[i].verified;
        if (read != 0 && !error_is_check(read) && !medium_is_suspected(read))
            return check->read_error = read;
    }
    if (check->rescued != NULL) {
        check->geometry = check->rescued->geometry;
        check->superblock_version = check->rescued->version;
        return 0;
    }
    prefer_sound_copy(finding);
    if (finding->chosen < 0 || !place_is_sound(&finding->places[finding->chosen]))
        return refuse(check, result);
    check->geometry = finding->places[finding->chosen].geometry;
    check->superblock_version = finding->places[finding->chosen].version;
    return 0;
}

int pass0_superblock(struct check *check)
{
    int result = choose_superblock(check);
    if (result != 0)
        return result;
    check->has_lost_names = check->options->may_shrink; // directories may lie beyond the end
    const struct geometry *g = &check->geometry;
    if ((g->feature_ro_compat & ~FEATURE_RO_COMPAT_KNOWN) != 0)
        return check_fail(check, -ERROR_SUPERBLOCK_FEATURE, "block %d: %s", FORMAT_SUPERBLOCK_BLOCK,
                          error_text(-ERROR_SUPERBLOCK_FEATURE));
    TEXT(why, 256);
    result = pass0_read_tables(check, &check->lun_tables, &why);
    if (result != 0)
        return check_fail(check, result, "%s", why.bytes);
    if (check->rescued != NULL)
        report_rescue(check, check->rescued);
    else
        pass0_compare_copies(check);
    if (g->state & SUPERBLOCK_STATE_NEEDS_FSCK)
        problem_report(&check->problems, PROBLEM_NEEDS_FSCK, FORMAT_SUPERBLOCK_BLOCK,
                       "an earlier repair was interrupted");
    if (g->state & SUPERBLOCK_STATE_DAMAGED)
        problem_report(&check->problems, PROBLEM_DAMAGE_MET, FORMAT_SUPERBLOCK_BLOCK,
                       "the log of that node names the block");
    return 0;
}
