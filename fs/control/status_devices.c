// SPDX-License-Identifier: Apache-2.0
#include "fs/control/status_devices.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/error.h"
#include "base/json.h"
#include "fs/admin/volume_luns.h"
#include "fs/control/status_volume.h"
#include "fs/guard/guard_luns.h"
#include "fs/volume/volume.h"

static void add_last(const struct volume *volume, struct json_object *result)
{
    struct volume_luns_status last;
    volume_luns_status_get(volume->luns, &last);
    json_add_flag(result, "adding", last.is_adding);
    if (last.lun_id == 0 && last.leaving_id == 0)
        return;
    if (last.leaving_id != 0) {
        json_add_number(result, "copied_bytes", last.progress.copied_blocks * BLOCK_BYTES);
        json_add_number(result, "all_bytes", last.progress.all_blocks * BLOCK_BYTES);
        json_add_flag(result, "free", last.is_free);
    }
    if (last.is_adding || last.result == 0)
        return;
    json_add_text(result, "ended_by", last.why[0] != '\0' ? last.why : error_text(last.result));
    json_add_flag(result, "free", last.is_free);
    if (last.result == -EAGAIN)
        json_add_text(result, "waits_for", last.node_name);
}

// What lies behind the volume's end would be lost to it.
static bool must_grow(struct volume *volume)
{
    block_device_measure(volume->device);
    return volume->device->size_bytes / BLOCK_BYTES > volume->geometry.block_count &&
           geometry_used_lun_count(&volume->geometry) == volume->lun_count;
}

void status_devices(struct volume *volume, const char *first, const struct guard_luns *luns,
                    struct json_object *result)
{
    const char *paths[1 + FORMAT_FURTHER_LUNS_MAX] = {first};
    for (uint32_t i = 0; i < volume->lun_count; i++)
        paths[i + 1] = luns->luns[i].path;
    status_devices_add(result, &volume->geometry, paths);
    json_add_flag(result, "must_grow", must_grow(volume));
    add_last(volume, result);
}

// 0: there is none.
static uint64_t get_id(struct json_object *arguments, const char *name)
{
    struct json_object *id;
    const char *text =
        json_object_object_get_ex(arguments, name, &id) ? json_object_get_string(id) : "";
    return strlen(text) == 16 ? strtoull(text, NULL, 16) : 0;
}

int status_device_cancel(struct volume *volume)
{
    return volume_luns_cancel(volume);
}

int status_device_add(struct volume *volume, struct json_object *arguments, const char **why)
{
    uint64_t lun_id = get_id(arguments, "id"), leaving_id = get_id(arguments, "leaves");
    if (lun_id == 0 && leaving_id == 0) {
        *why = "missing or invalid argument: id or leaves (16 hexadecimal digits)";
        return -EINVAL;
    }
    if (leaving_id == 0 && must_grow(volume)) {
        *why = "the volume does not use all of its last LUN: run lunfs grow first";
        return -EBUSY;
    }
    int result = volume_luns_start(volume, lun_id, leaving_id);
    if (result == -EBUSY)
        *why = "this node is already adding or replacing a LUN";
    return result;
}
