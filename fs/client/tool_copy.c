// SPDX-License-Identifier: Apache-2.0
#include "fs/client/tool_copy.h"

#include <errno.h>
#include <string.h>

#include "base/block/block_device_luns.h"
#include "base/error.h"
#include "base/runtime/environment.h"
#include "fs/client/tool.h"
#include "fs/client/tool_change.h"
#include "fs/format/format_change.h"
#include "fs/format/format_find.h"
#include "fs/format/lun_identity.h"
#include "fs/format/lun_stamp.h"
#include "fs/probe/lun_find.h"
#include "fs/probe/volume_file.h"

enum { LOOKING = BLOCK_DEVICE_READ_ONLY | BLOCK_DEVICE_ALLOW_BUFFERED };

struct separation {
    struct tool_change change; // first
    struct volume_file_finder finder;
    char *const *named;
    unsigned named_count;
    char paths[FORMAT_FURTHER_LUNS_MAX][PATH_MAX];
};

// --- which LUNs are the copy's -------------------------------------------------------------------

// Also if an interrupted call has given it a new id.
static bool is_lun(const char *path, const struct lun_label *wanted)
{
    struct block_device *device;
    struct lun_label label;
    struct lun_stamp stamp;
    if (block_device_file_open(path, LOOKING, &device) != 0)
        return false;
    bool is_it =
        lun_label_read(device, NULL, &label) == 0 &&
        memcmp(label.format_id, wanted->format_id, sizeof(label.format_id)) == 0 &&
        lun_stamp_read(block_device_file_descriptor(device), label.format_id, &stamp) == 0 &&
        (label.lun_id == wanted->lun_id || stamp.former_id == wanted->lun_id);
    block_device_close(device);
    return is_it;
}

struct owner_search {
    struct lun_search search; // first
    const struct lun_label *label;
    struct stat own;
    int candidate;
};

// Whether the device is the first LUN of another volume that would accept the candidate.
static bool would_take(const struct lun_search *search, struct block_device *device)
{
    const struct owner_search *sought = (const struct owner_search *)search;
    int descriptor = block_device_file_descriptor(device);
    struct format_superblock_finding finding;
    struct stat status;
    if (fstat(descriptor, &status) != 0 || lun_is_same_device(&status, &sought->own) ||
        format_superblock_find(device, NULL, &finding) != 0)
        return false;
    const struct geometry *geometry = &finding.places[finding.chosen].geometry;
    bool is_named = false;
    for (uint32_t i = 0; i < geometry->further_lun_count; i++)
        is_named |= geometry->further_luns[i].id == sought->label->lun_id;
    return is_named && lun_stamp_compare(descriptor, sought->candidate, sought->label) != -ESTALE;
}

// Whether the volume on `owner` has a LUN with this label besides `path`.
static bool has_another(const char *owner, const char *path, const struct lun_label *label)
{
    char found[PATH_MAX];
    struct stat one, other;
    TEXT(ignored, 1);
    int result = lun_find(owner, label, found, &ignored);
    return result == -ENOTUNIQ || (result == 0 && stat(found, &one) == 0 &&
                                   stat(path, &other) == 0 && !lun_is_same_device(&one, &other));
}

// Of two LUNs that are alike, the administrator may choose one.
static int check_unclaimed(struct block_device *first, const char *path, bool is_named,
                           const struct lun_label *label, struct text *why)
{
    struct owner_search owners = {.search.is_wanted = would_take, .label = label};
    struct block_device *candidate;
    int result = block_device_file_open(path, LOOKING, &candidate);
    if (result != 0)
        return result;
    owners.candidate = block_device_file_descriptor(candidate);
    fstat(block_device_file_descriptor(first), &owners.own);
    lun_search(&owners.search, first->name);
    block_device_close(candidate);
    if (owners.search.count == 0 || (is_named && has_another(owners.search.found, path, label)))
        return 0;
    text_add(why,
             "%s belongs to the volume on %s too: present all LUNs of the copy to this host, "
             "and name them",
             path, owners.search.found);
    return -ENOTUNIQ;
}

static int find_named(const struct separation *separation, const struct lun_label *label,
                      char path[PATH_MAX], struct text *why)
{
    unsigned count = 0;
    for (unsigned i = 0; i < separation->named_count; i++) {
        if (is_lun(separation->named[i], label) && count++ == 0)
            text_copy(path, PATH_MAX, separation->named[i]);
    }
    if (count != 1)
        text_add(why, "%s of the named devices is LUN %016llx of the volume",
                 count == 0 ? "none" : "more than one", (unsigned long long)label->lun_id);
    return count == 1 ? 0 : -ENODEV;
}

static int find(struct volume_file_finder *finder, struct block_device *device,
                const struct geometry *geometry, uint32_t number, char path[PATH_MAX],
                struct text *why)
{
    struct separation *separation =
        (struct separation *)(void *)((char *)finder - offsetof(struct separation, finder));
    struct lun_label label = volume_file_label(geometry, number);
    int result = separation->named_count > 0 ? find_named(separation, &label, path, why)
                                             : lun_find(device->name, &label, path, why);
    if (result == 0)
        result = check_unclaimed(device, path, separation->named_count > 0, &label, why);
    if (result == 0)
        text_copy(separation->paths[number], PATH_MAX, path);
    return result;
}

// --- the change ----------------------------------------------------------------------------------

static int descriptor_of(const struct separation *separation, uint32_t number)
{
    return lun_map_descriptor(&block_device_file_parts(separation->change.device)->map, number);
}

// A LUN of the original that was named by mistake has moved on while the claim was taken, if the
// original is mounted.
static int check_stamps(const struct separation *separation, const struct geometry *geometry,
                        struct text *why)
{
    int result = 0;
    for (uint32_t i = 0; i < geometry->further_lun_count && result == 0; i++) {
        struct lun_label label = volume_file_label(geometry, i);
        if (!geometry_lun_is_indirect(geometry, i))
            result = lun_stamp_compare(descriptor_of(separation, 0),
                                       descriptor_of(separation, i + 1), &label);
        if (result == -ESTALE)
            text_add(why,
                     "%s is not from the same moment as this LUN: it belongs to the original "
                     "or to another copy",
                     separation->paths[i]);
    }
    return result;
}

// The stamp comes first, because it remembers the id by which a repeated call finds the LUN.
static int rename_lun(const struct separation *separation, struct geometry *geometry,
                      uint32_t number)
{
    struct environment *environment = separation->change.environment;
    int descriptor = descriptor_of(separation, number + 1);
    struct block_device *device;
    struct lun_stamp stamp;
    int result = lun_stamp_read(descriptor, geometry->format_id, &stamp);
    stamp.former_id = geometry->further_luns[number].id;
    stamp.label.lun_id = environment_random_u64(environment) | 1; // never 0
    if (result == 0)
        result = lun_stamp_write(descriptor, &stamp);
    if (result == 0)
        result =
            block_device_file_open(separation->paths[number], BLOCK_DEVICE_ALLOW_BUFFERED, &device);
    if (result != 0)
        return result;
    result =
        lun_label_write(device, NULL, &stamp.label, (uint64_t)environment_wall_ns(environment));
    block_device_close(device);
    geometry->further_luns[number].id = stamp.label.lun_id;
    return result;
}

static int mark_as_copy(const struct separation *separation, const struct geometry *geometry)
{
    struct lun_stamp stamp;
    int result = lun_stamp_read(descriptor_of(separation, 0), geometry->format_id, &stamp);
    stamp.is_copy = true;
    return result != 0 ? result : lun_stamp_write(descriptor_of(separation, 0), &stamp);
}

static int separate(struct tool_change *change, struct geometry *geometry, struct text *why)
{
    const struct separation *separation = (const struct separation *)change;
    uint64_t random[2] = {environment_random_u64(change->environment),
                          environment_random_u64(change->environment)};
    unsigned direct_count = 0;
    if (geometry_used_lun_count(geometry) != geometry->further_lun_count) {
        text_add(why, "the copy was taken while a LUN was being added or removed: mount it on a "
                      "host that does not see the original, and run 'lunfs device cancel'");
        return -EBUSY;
    }
    for (uint32_t i = 0; i < geometry->further_lun_count; i++)
        direct_count += !geometry_lun_is_indirect(geometry, i);
    if (separation->named_count > direct_count) {
        text_add(why, "more devices are named than the volume has LUNs (%u)", direct_count + 1);
        return -EINVAL;
    }
    int result = check_stamps(separation, geometry, why);
    if (result == 0)
        result = mark_as_copy(separation, geometry);
    for (uint32_t i = 0; i < geometry->further_lun_count && result == 0; i++)
        result = geometry_lun_is_indirect(geometry, i) ? 0 : rename_lun(separation, geometry, i);
    format_uuid_make(geometry->uuid, random);
    lun_identity_forget(geometry);
    return result;
}

int tool_copy_separate(const char *first, char *const *further, unsigned count,
                       struct geometry *geometry)
{
    struct separation separation = {
        .change = {.run = separate, .finder = &separation.finder},
        .finder = {.find = find},
        .named = further,
        .named_count = count,
    };
    return tool_change_device(first, &separation.change, geometry);
}
