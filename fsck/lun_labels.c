// SPDX-License-Identifier: Apache-2.0
#include "fsck/lun_labels.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/error.h"
#include "fs/format/lun_stamp.h"
#include "fs/probe/lun_recognise.h"

typedef unsigned long long ull;

static bool is_whole(const char *path, const struct lun_label *label)
{
    struct block_device *device;
    if (block_device_file_open(path, BLOCK_DEVICE_READ_ONLY | BLOCK_DEVICE_ALLOW_BUFFERED,
                               &device) != 0)
        return true; // opening it for the volume tells why
    bool result = lun_label_is_whole(device, NULL, label);
    block_device_close(device);
    return result;
}

// A LUN that was replaced, and a snapshot, have the right contents but old data. Their stamps tell.
static int check_stamp(struct block_device *first, const char *path, const struct lun_label *label,
                       struct text *why)
{
    struct block_device *device;
    struct lun_stamp stamp;
    if (block_device_file_open(path, BLOCK_DEVICE_READ_ONLY | BLOCK_DEVICE_ALLOW_BUFFERED,
                               &device) != 0)
        return 0;
    int descriptor = block_device_file_descriptor(device);
    bool is_stale =
        lun_stamp_read(descriptor, label->format_id, &stamp) == 0 && stamp.label.lun_id != 0 &&
        lun_stamp_compare(block_device_file_descriptor(first), descriptor, label) == -ESTALE;
    block_device_close(device);
    if (is_stale)
        text_add(
            why,
            "LUN %016llx of the volume was not found: %s looks like it, but was replaced or is a "
            "snapshot (see 'lunfs device accept')",
            (ull)label->lun_id, path);
    return is_stale ? -ESTALE : 0;
}

static int find(struct volume_file_finder *finder, struct block_device *device,
                const struct geometry *geometry, uint32_t number, char path[PATH_MAX],
                struct text *why)
{
    struct lun_labels *labels = (struct lun_labels *)finder;
    struct lun_label label = volume_file_label(geometry, number);
    size_t length = why->length;
    int result = lun_find(device->name, &label, path, why);
    if (result == -ENODEV) {
        why->length = length;
        result = lun_recognise(device, geometry, number, path, why);
    }
    if ((result != 0 && result != -ESTALE) || is_whole(path, &label))
        return result;
    why->bytes[why->length = length] = '\0'; // the stamp may have gone with the label
    result = check_stamp(device, path, &label, why);
    if (result != 0)
        return result;
    text_copy(labels->first, sizeof(labels->first), device->name);
    memcpy(labels->damaged[labels->damaged_count].path, path, PATH_MAX);
    labels->damaged[labels->damaged_count++].label = label;
    return 0;
}

int lun_labels_add(struct lun_labels *labels, struct block_device *device, unsigned flags,
                   const struct geometry *geometry, bool is_decided, struct text *why)
{
    labels->finder.find = find;
    return volume_file_add_luns(device, flags, &labels->finder, geometry, is_decided, why);
}

static int accept_stamps(const char *first, const struct lun_label *label)
{
    struct block_device *device;
    int result = block_device_file_open(first, BLOCK_DEVICE_ALLOW_BUFFERED, &device);
    if (result != 0)
        return result;
    result = lun_stamp_accept(block_device_file_descriptor(device), label->format_id);
    block_device_close(device);
    return result;
}

static int write_label(const char *first, const char *path, const struct lun_label *label,
                       uint64_t wall_ns)
{
    struct block_device *device;
    int result = accept_stamps(first, label);
    if (result == 0)
        result = block_device_file_open(path, BLOCK_DEVICE_ALLOW_BUFFERED, &device);
    if (result != 0)
        return result;
    result = lun_label_write(device, NULL, label, wall_ns);
    block_device_close(device);
    return result;
}

int lun_labels_mend(const struct lun_labels *labels, const struct fsck_options *options,
                    struct environment *environment, FILE *out, int status)
{
    bool is_sound = status == FSCK_EXIT_CLEAN || status == FSCK_EXIT_CORRECTED;
    bool may_write = is_sound && !options->no_changes && options->restore_path == NULL;
    for (uint32_t i = 0; i < labels->damaged_count; i++) {
        const char *path = labels->damaged[i].path;
        const struct lun_label *label = &labels->damaged[i].label;
        int result = may_write ? write_label(labels->first, path, label,
                                             (uint64_t)environment_wall_ns(environment))
                               : 0;
        fprintf(out, "%s: LUN_LABEL: the label of LUN %016llx of the volume is damaged: %s\n", path,
                (ull)label->lun_id,
                result != 0 ? error_text(result)
                : may_write ? "rewritten"
                            : "not repaired");
        if (is_sound)
            status = result != 0 ? FSCK_EXIT_OPERATIONAL
                     : may_write ? FSCK_EXIT_CORRECTED
                                 : FSCK_EXIT_UNCORRECTED;
        is_sound = is_sound && result == 0;
    }
    return status;
}
