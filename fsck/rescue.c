// SPDX-License-Identifier: Apache-2.0
#include "fsck/rescue.h"

#include <errno.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "base/memory.h"
#include "fs/format/format_change.h"
#include "fs/format/format_text.h"
#include "fsck/rescue/superblock_rebuild.h"
#include "fsck/rescue/volume_scan.h"

typedef unsigned long long ull;

// --- choosing a volume -----------------------------------------------------------------------

static void add_creation(struct text *text, uint64_t created_ns)
{
    time_t seconds = (time_t)(created_ns / 1000000000);
    struct tm parts;
    char when[64];
    if (created_ns != 0 && gmtime_r(&seconds, &parts) != NULL &&
        strftime(when, sizeof(when), "%F %T UTC", &parts) != 0)
        text_add(text, "created %s", when);
    else
        text_add(text, "root directory lost");
}

static void describe(struct check *check, const char *verdict, const struct found_volume *volume)
{
    const struct geometry *g = &volume->geometry;
    TEXT(line, 1024);
    text_add_uuid(&line, g->format_id);
    text_add(&line, ": ");
    add_creation(&line, g->created_ns);
    text_add(&line, ", first block found %llu, ", (ull)volume->lowest_block);
    if (volume->has_superblock) {
        text_add(&line, "UUID ");
        text_add_uuid(&line, g->uuid);
        text_add(&line, ", label ");
        format_name_to_text((const uint8_t *)g->label, strnlen(g->label, sizeof(g->label)), &line);
    } else {
        text_add(&line, "no superblock copy");
    }
    check_tell(check, "%s volume %s", verdict, line.bytes);
}

static bool is_named(const uint8_t id[16], const char *name)
{
    TEXT(text, 64);
    text_add_uuid(&text, id);
    return strcasecmp(text.bytes, name) == 0;
}

static const struct found_volume *choose(const struct check *check,
                                         const struct found_volumes *found)
{
    const char *name = check->options->volume_id;
    for (size_t i = 0; i < found->count; i++) {
        const struct found_volume *volume = &found->volumes[i];
        if (name != NULL ? is_named(volume->geometry.format_id, name)
                         : volume->lowest_block <= FORMAT_SUPERBLOCK_COPY_BLOCK)
            return volume;
    }
    return name != NULL ? NULL : found_volumes_choose(found);
}

static int refuse_choice(struct check *check, const struct found_volumes *found)
{
    fflush(check->out);
    if (check->options->volume_id != NULL)
        return check_fail(check, -ERROR_SUPERBLOCK_NONE, "volume %s was not found",
                          check->options->volume_id);
    return check_fail(check, -ENOTUNIQ,
                      "blocks of %s%zu volumes were found, and it is not clear which is the "
                      "current one; the others may be earlier volumes or images in files. Inspect "
                      "each with -n --volume ID, then repair one with -y --volume ID",
                      found->has_more ? "more than " : "", found->count);
}

// --- a lost superblock -----------------------------------------------------------------------

static bool is_chosen_by(const struct format_superblock_finding *finding,
                         const struct found_volume *volume)
{
    if (finding->chosen < 0)
        return false;
    const struct format_superblock_place *place = &finding->places[finding->chosen];
    return memcmp(place->geometry.format_id, volume->geometry.format_id, 16) == 0 &&
           (place->block <= FORMAT_SUPERBLOCK_COPY_BLOCK ||
            place->version >= volume->superblock_version);
}

// Its superblock is lost, or dates from before the first LUN was added.
static bool misses_luns(const struct found_volume *volume)
{
    return volume->lowest_block > FORMAT_SUPERBLOCK_COPY_BLOCK && volume->has_further_luns &&
           volume->geometry.further_lun_count == 0;
}

static int adopt(struct rescue *rescue, struct check *check, const struct found_volume *volume)
{
    struct rescued_superblock *rescued = &rescue->superblock;
    TEXT(why, 512);
    int result = superblock_rebuild(check, volume, &rescued->geometry, &why);
    if (result != 0)
        return check_fail(check, result, "%s", why.bytes);
    rescued->is_lost = true;
    rescued->copy_block = volume->has_superblock ? volume->superblock_block : 0;
    rescued->version = volume->superblock_version;
    check->rescued = rescued;
    return 0;
}

static int search(struct rescue *rescue, struct check *check,
                  const struct format_superblock_finding *finding)
{
    CLEANUP_FREE struct found_volumes *found = memory_new(sizeof(*found));
    int result =
        volume_scan(check, check->options->scans_all ? UINT64_MAX : VOLUME_SCAN_BLOCKS, found);
    if (result != 0 || (found->count == 0 && check->options->volume_id == NULL))
        return result;
    const struct found_volume *chosen = choose(check, found);
    for (size_t i = 0; i < found->count; i++) {
        const char *other = chosen != NULL ? "ignoring" : "found";
        describe(check, &found->volumes[i] == chosen ? "using" : other, &found->volumes[i]);
    }
    if (chosen == NULL)
        return refuse_choice(check, found);
    if (misses_luns(chosen) && !check->options->may_shrink)
        return check_fail(check, -ERROR_LUN_MISSING,
                          "the volume has additional LUNs, and no superblock copy is left that "
                          "records their order; --shrink recovers only the data on the first LUN");
    return is_chosen_by(finding, chosen) ? 0 : adopt(rescue, check, chosen);
}

// The last block alone does not say whose LUN this is: it may be left from an earlier volume, or
// from the time before this one got a further LUN.
static bool needs_search(const struct fsck_options *options, int found,
                         const struct format_superblock_finding *finding)
{
    if (found == -ERROR_LUN_FURTHER || options->is_preen)
        return false;
    if (options->scans_all || options->volume_id != NULL)
        return true;
    if (finding->chosen < 0)
        return found == -ERROR_SUPERBLOCK_NONE;
    return finding->places[finding->chosen].block > FORMAT_SUPERBLOCK_COPY_BLOCK;
}

// --- a LUN that has shrunk -------------------------------------------------------------------

static int refuse_shrunk(struct check *check, const struct geometry *g, const char *advice)
{
    return check_fail(check, -ERROR_VOLUME_SHRUNK,
                      "%s: it has %llu bytes and needs %llu. Restore the size of the LUN if you "
                      "can; %s",
                      error_text(-ERROR_VOLUME_SHRUNK), (ull)check->device->size_bytes,
                      (ull)g->block_count * BLOCK_BYTES, advice);
}

static int shrink(struct rescue *rescue, struct check *check)
{
    struct rescued_superblock *rescued = &rescue->superblock;
    uint64_t had = rescued->geometry.block_count, has = check->device->size_bytes / BLOCK_BYTES;
    TEXT(why, 512);
    if (has < had && !check->options->may_shrink)
        return refuse_shrunk(check, &rescued->geometry,
                             "otherwise -n --shrink lists what is lost, and -y --shrink saves the "
                             "rest");
    if (has < had) {
        int result = geometry_shrink(&rescued->geometry, has, &why);
        if (result != 0)
            return check_fail(check, result, "%s; see SHRUNK LUNS in fsck.lunfs(8)", why.bytes);
        rescued->cut_block_count = had - has;
        check->rescued = rescued;
    }
    // Also if it has its new size already: a repair that was interrupted may still have to replay.
    if (check->options->may_shrink) {
        padded_device_init(&rescue->padded, check->device);
        check->device = &rescue->padded.device;
    }
    return 0;
}

// --- opening ---------------------------------------------------------------------------------

static int add_luns(struct rescue *rescue, struct check *check, unsigned flags, bool is_decided)
{
    TEXT(why, 512);
    int result = lun_labels_add(&rescue->labels, check->device, flags, &rescue->superblock.geometry,
                                is_decided, &why);
    if (result == -ERROR_VOLUME_SHRUNK)
        text_add(&why, ", or see SHRUNK LUNS in fsck.lunfs(8)");
    return result == 0 ? 0 : check_fail(check, result, "%s", why.bytes);
}

int rescue_open(struct rescue *rescue, struct check *check, unsigned flags)
{
    struct format_superblock_finding finding;
    int found = format_superblock_find(check->device, NULL, &finding);
    int result =
        needs_search(check->options, found, &finding) ? search(rescue, check, &finding) : 0;
    if (result != 0)
        return result;
    if (check->rescued == NULL) {
        if (found != 0 && found != -ERROR_VOLUME_SHRUNK)
            return 0;
        rescue->superblock.geometry = finding.places[finding.chosen].geometry;
    }
    result = add_luns(rescue, check, flags, check->rescued != NULL || finding.chosen == 0);
    return result != 0 ? result : shrink(rescue, check);
}
