// SPDX-License-Identifier: Apache-2.0
#include "mkfs/luns.h"

#include <errno.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>

#include "base/block/block_device_file.h"
#include "base/check.h"
#include "base/error.h"
#include "base/plural.h"
#include "base/runtime/environment.h"
#include "fs/format/boot_signature.h"
#include "fs/probe/lun_find.h"
#include "fs/probe/signatures.h"
#include "mkfs/geometry.h"

static const uint64_t skip_bytes = (uint64_t)FORMAT_LUN_DATA_BLOCK * BLOCK_BYTES;

// --- opening ---------------------------------------------------------------------------------

static const char *open_error_text(int error)
{
    switch (error) {
    case -EBUSY:
        return "the device is in use on this host (mounted, or part of another device)";
    case -ENOTBLK:
        return "not a block device or a regular file";
    case -ENOENT:
        return "no such file or device; to try lunfs on a file, create one with 'truncate -s 8G "
               "FILE'";
    case -EINVAL:
        return "the device has sectors larger than 4096 bytes";
    default:
        return error_text(error);
    }
}

// Also keeps a second mkfs.lunfs on this host, and udev, away from it while we write.
static int open_one(struct mkfs_lun *lun, unsigned flags, struct text *why)
{
    int result = block_device_file_open(lun->path, flags, &lun->device);
    if (result != 0) {
        lun->device = NULL;
        text_add(why, "%s", open_error_text(result));
        return result;
    }
    if (flock(block_device_file_descriptor(lun->device), LOCK_EX | LOCK_NB) == 0)
        return 0;
    text_add(why, "the device is locked by another program");
    return -EBUSY;
}

static bool was_named(const struct mkfs_luns *luns, const char *path)
{
    struct stat status, other;
    bool is_there = stat(path, &status) == 0, result = false;
    for (uint32_t i = 0; i < luns->count && is_there; i++)
        result = result ||
                 (stat(luns->luns[i].path, &other) == 0 && lun_is_same_device(&status, &other));
    return result;
}

static int join(const struct mkfs_luns *luns, struct mkfs_lun *lun, unsigned flags,
                struct block_device *device, struct text *why)
{
    if (lun->device->size_bytes < 2 * skip_bytes) {
        text_add(why, "the device is too small (minimum: 2 MiB)");
        return -ENOSPC;
    }
    if (!lun_is_in_reach(luns->luns[0].path, lun->path)) {
        text_add(why, "a mount would not find this LUN: the LUNs of a volume must all be block "
                      "devices, or all be files in one directory");
        return -EXDEV;
    }
    uint64_t striped =
        luns->stripes.start + (luns->count - 1) * luns->stripes.row_count * STRIPE_BYTES;
    lun->start_block = (luns->stripes.lun_count > 0 ? striped : device->size_bytes) / BLOCK_BYTES;
    block_device_file_stripe(device, luns->stripes);
    int result = block_device_file_add(device, lun->path, flags | BLOCK_DEVICE_EXCLUSIVE,
                                       lun->start_block * BLOCK_BYTES, skip_bytes);
    if (result != 0)
        text_add(why, "%s",
                 result == -EINVAL ? "the device has larger sectors than the first LUN"
                                   : open_error_text(result));
    return result;
}

// `device` has those before it, and gets this one.
static int open_next(struct mkfs_luns *luns, const char *path, unsigned flags,
                     struct block_device **device, struct text *why)
{
    struct mkfs_lun *lun = &luns->luns[luns->count];
    bool is_named_twice = was_named(luns, path);
    *lun = (struct mkfs_lun){.path = path};
    text_add(why, "%s: ", path);
    if (is_named_twice) {
        text_add(why, "the device was specified twice");
        return -EINVAL;
    }
    int result = open_one(lun, flags, why);
    luns->count += lun->device != NULL ? 1 : 0;
    if (result != 0)
        return result;
    if (*device != NULL)
        return join(luns, lun, flags, *device, why);
    result = block_device_file_open(path, flags | BLOCK_DEVICE_EXCLUSIVE, device);
    if (result != 0) {
        *device = NULL;
        text_add(why, "%s", open_error_text(result));
    }
    return result;
}

static int open_all(struct mkfs_luns *luns, const struct mkfs_options *options,
                    struct block_device **device, struct text *why)
{
    unsigned flags =
        BLOCK_DEVICE_ALLOW_BUFFERED | (options->is_dry_run ? BLOCK_DEVICE_READ_ONLY : 0);
    int result = 0;
    luns->count = 0;
    *device = NULL;
    for (uint32_t i = 0; i < options->path_count && result == 0; i++) {
        why->length = 0;
        result = open_next(luns, options->paths[i], flags, device, why);
    }
    if (result == 0)
        return 0;
    if (*device != NULL)
        block_device_close(*device);
    mkfs_luns_close(luns);
    return result;
}

static int refuse_first(const struct mkfs_luns *luns, const struct geometry *g, struct text *why)
{
    text_add(why, "%s: the first LUN is too small: it has ", luns->luns[0].path);
    text_add_size(why, luns->luns[1].start_block * BLOCK_BYTES);
    text_add(why, ", and the metadata for %u node slot%s needs ", g->slot_count,
             plural_s(g->slot_count));
    text_add_size(why, (g->ag_base_block + FORMAT_AG_BLOCKS_MIN) * BLOCK_BYTES);
    text_add(why, "; specify a larger LUN first, or use fewer slots (-N) or smaller journals (-J)");
    return -ENOSPC;
}

// As many rows as each LUN has room for; the first one behind slots and journals, which take no
// more than they would with the LUNs one behind the other, `all_bytes`.
static int plan_stripes(struct mkfs_luns *luns, const struct mkfs_options *options,
                        uint64_t all_bytes, struct text *why)
{
    struct mkfs_request request = {.device_bytes = all_bytes,
                                   .slot_count = options->slot_count,
                                   .journal_bytes = options->journal_bytes};
    struct geometry geometry;
    why->length = 0;
    text_add(why, "%s: ", options->paths[0]);
    int result = mkfs_geometry_plan(&request, &geometry, why);
    if (result != 0)
        return result;
    uint64_t head =
        (geometry.ag_base_block + FORMAT_AG_BLOCKS_MIN) * BLOCK_BYTES / STRIPE_BYTES + 1;
    uint64_t first = luns->luns[0].device->size_bytes / STRIPE_BYTES;
    if (first <= head) {
        why->length = 0;
        return refuse_first(luns, &geometry, why);
    }
    uint64_t rows = first - head < UINT32_MAX ? first - head : UINT32_MAX;
    for (uint32_t i = 1; i < luns->count; i++) {
        uint64_t room = (luns->luns[i].device->size_bytes - skip_bytes) / STRIPE_BYTES;
        rows = room < rows ? room : rows;
    }
    luns->stripes = (struct stripes){(first - rows) * STRIPE_BYTES, rows, luns->count};
    return 0;
}

// Where a striped LUN begins depends on the sizes of all: they are opened to learn these, and
// again.
int mkfs_luns_open(struct mkfs_luns *luns, const struct mkfs_options *options,
                   struct block_device **device, struct text *why)
{
    luns->stripes = (struct stripes){0};
    int result = open_all(luns, options, device, why);
    if (result != 0 || !options->is_striped)
        return result;
    CHECK(*device != NULL);
    result = plan_stripes(luns, options, (*device)->size_bytes, why);
    mkfs_luns_close(luns);
    block_device_close(*device);
    return result != 0 ? result : open_all(luns, options, device, why);
}

void mkfs_luns_close(struct mkfs_luns *luns)
{
    for (uint32_t i = 0; i < luns->count; i++)
        block_device_close(luns->luns[i].device);
    luns->count = 0;
}

// --- the volume on them ------------------------------------------------------------------------

int mkfs_luns_name(struct mkfs_luns *luns, struct environment *environment,
                   struct geometry *geometry, struct text *why)
{
    if (luns->count > 1 &&
        luns->luns[1].start_block < geometry->ag_base_block + FORMAT_AG_BLOCKS_MIN)
        return refuse_first(luns, geometry, why);
    for (uint32_t i = 1; i < luns->count; i++) {
        struct mkfs_lun *lun = &luns->luns[i];
        memcpy(lun->label.format_id, geometry->format_id, sizeof(lun->label.format_id));
        lun->label.lun_id = environment_random_u64(environment) | 1; // never 0
        geometry->further_luns[i - 1] = (struct geometry_lun){lun->label.lun_id, lun->start_block};
        geometry->further_lun_count = i;
        geometry->feature_incompat |= FEATURE_INCOMPAT_LUNS;
    }
    geometry->stripe_lun_count = luns->stripes.lun_count;
    geometry->stripe_row_count = (uint32_t)luns->stripes.row_count;
    if (luns->stripes.lun_count > 0)
        geometry->feature_incompat |= FEATURE_INCOMPAT_STRIPES;
    return geometry_head_blocks(geometry) < geometry->ag_base_block
               ? refuse_first(luns, geometry, why)
               : 0;
}

// --- what stands on them -----------------------------------------------------------------------

static int check_one(struct mkfs_lun *lun, const struct mkfs_options *options,
                     struct stop_request *stop, struct text *why)
{
    const struct occupied_question question = {
        .device = lun->device,
        .path = lun->path,
        .paths = options->paths,
        .path_count = options->path_count,
        .is_forced = options->is_forced,
        .hosts_are_fenced = options->hosts_are_fenced,
        .only_look = options->is_dry_run,
        .stop = stop,
    };
    text_add(why, "%s: ", lun->path);
    size_t length = why->length;
    int result = occupied_check(&question, &lun->occupied, why);
    if (result != 0 && why->length == length)
        text_add(why, "%s", error_text(result));
    return result;
}

// While one LUN was watched the claims on the others stood still: somebody may have taken them.
static int keep_claims(struct mkfs_luns *luns, struct text *why)
{
    int result = 0;
    for (uint32_t i = 0; i < luns->count && result == 0; i++) {
        struct mkfs_lun *lun = &luns->luns[i];
        result = lun->occupied.has_claim ? claim_beat(&lun->occupied.claim) : 0;
        if (result != 0)
            text_add(why, "%s: lost exclusive access to the lunfs volume on the device: %s",
                     lun->path, error_text(result));
    }
    return result;
}

int mkfs_luns_check(struct mkfs_luns *luns, const struct mkfs_options *options,
                    struct stop_request *stop, struct text *why)
{
    int result = 0;
    for (uint32_t i = 0; i < luns->count && result == 0; i++) {
        why->length = 0;
        result = check_one(&luns->luns[i], options, stop, why);
    }
    if (result == 0) {
        why->length = 0;
        result = keep_claims(luns, why);
    }
    for (uint32_t i = 0; i < luns->count && result != 0; i++) {
        if (luns->luns[i].occupied.has_claim)
            claim_release(&luns->luns[i].occupied.claim);
    }
    return result;
}

int mkfs_luns_begin(struct mkfs_luns *luns, const struct geometry *geometry)
{
    int result = 0;
    for (uint32_t i = 0; i < luns->count && result == 0; i++) {
        struct mkfs_lun *lun = &luns->luns[i];
        result = signatures_wipe(lun->path);
        if (result == 0 && i == 0)
            result = boot_signature_write(lun->device, NULL, geometry);
        if (result == 0 && i > 0)
            result = lun_label_write(lun->device, NULL, &lun->label, geometry->created_ns);
    }
    return result;
}
