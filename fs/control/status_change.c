// SPDX-License-Identifier: Apache-2.0
#include "fs/control/status_change.h"

#include <errno.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/admin/own_lun.h"
#include "fs/admin/slots.h"
#include "fs/admin/volume_change.h"
#include "fs/admin/volume_features.h"
#include "fs/admin/volume_slots.h"
#include "fs/admin/volume_spread.h"
#include "fs/allocator/allocator_discard.h"
#include "fs/control/status.h"
#include "fs/control/status_volume.h"
#include "fs/locks/freeze.h"
#include "fs/operations/operation.h"
#include "fs/volume/volume.h"
#include "fs/volume/volume_look.h"

static int explain(struct json_object *result, int error, const struct text *sentence,
                   const char **why)
{
    if (error == -EBUSY)
        *why = "the volume is frozen: run lunfs thaw first";
    if (error != 0 && sentence->length > 0)
        *why = status_keep_sentence(result, sentence->bytes);
    return error;
}

int status_change_label(struct volume *volume, struct json_object *arguments,
                        struct json_object *result, const char **why)
{
    struct json_object *label;
    TEXT(sentence, 256);
    if (!json_object_object_get_ex(arguments, "label", &label) ||
        !json_object_is_type(label, json_type_string)) {
        *why = "missing argument: label";
        return -EINVAL;
    }
    int error = volume_change_label(volume, json_object_get_string(label), &sentence);
    return explain(result, error, &sentence, why);
}

int status_adopt(struct status_source *source, struct json_object *, struct json_object *result,
                 const char **why)
{
    TEXT(sentence, 1);
    bool is_needed = own_lun_is_unadopted(source->own_lun);
    json_add_flag(result, "changed", is_needed);
    return is_needed ? explain(result, own_lun_adopt(source->own_lun), &sentence, why) : 0;
}

int status_replace(struct volume *volume, struct json_object *arguments, struct json_object *result,
                   const char **why)
{
    struct json_object *from, *to;
    (void)result;
    if (!json_object_object_get_ex(arguments, "from", &from) ||
        !json_object_is_type(from, json_type_int) ||
        !json_object_object_get_ex(arguments, "to", &to) ||
        !json_object_is_type(to, json_type_int)) {
        *why = "missing arguments: from and to are required";
        return -EINVAL;
    }
    return operation_replace_files(volume, json_object_get_uint64(from),
                                   json_object_get_uint64(to));
}

int status_add_superblocks(struct volume *volume, struct json_object *result, const char **why)
{
    TEXT(sentence, 8);
    int count = volume_spread_add(volume);
    if (count < 0)
        return explain(result, count, &sentence, why);
    json_add_number(result, "copy_count", (uint64_t)count);
    return 0;
}

int status_upgrade_state(struct volume *volume, struct json_object *result)
{
    volume_look(volume);
    json_add_text(result, "shared_maps", status_shared_maps(&volume->geometry));
    json_add_array(result, "older_hosts");
    return 0;
}

int status_upgrade(struct volume *volume, struct json_object *result, const char **why)
{
    TEXT(sentence, 8);
    // It would take effect after the thaw, when the command has long reported a failure.
    if (freeze_is_under_way(volume->freeze))
        return explain(result, -EBUSY, &sentence, why);
    int error = volume_enable_shared_maps(volume);
    return error != 0 ? error : status_upgrade_state(volume, result);
}

int status_change_slots(struct volume *volume, struct json_object *arguments,
                        struct json_object *result, const char **why)
{
    struct json_object *count;
    TEXT(sentence, 256);
    if (!json_object_object_get_ex(arguments, "slot_count", &count) ||
        !json_object_is_type(count, json_type_int)) {
        *why = "missing argument: slot_count";
        return -EINVAL;
    }
    uint64_t wanted = json_object_get_uint64(count);
    int error =
        volume_add_slots(volume, wanted < UINT32_MAX ? (uint32_t)wanted : UINT32_MAX, &sentence);
    json_add_number(result, "slot_count", volume->geometry.slot_count);
    return explain(result, error, &sentence, why);
}

int status_trim(struct volume *volume, struct json_object *arguments, struct json_object *result,
                const char **why)
{
    struct json_object *action;
    struct trim_status status;
    const char *what = json_object_object_get_ex(arguments, "action", &action)
                           ? json_object_get_string(action)
                           : "";
    int error = 0;
    (void)why;
    if (strcmp(what, "start") == 0)
        error = trim_start(volume);
    else if (strcmp(what, "stop") == 0)
        trim_stop(volume);
    trim_status_get(volume, &status);
    json_add_flag(result, "running", status.is_running);
    json_add_number(result, "group", status.group);
    json_add_number(result, "group_count", status.group_count);
    json_add_number(result, "bytes", status.block_count * BLOCK_BYTES);
    if (!status.is_running && status.ended != 0)
        json_add_text(
            result, "ended_by",
            status.ended == -EOPNOTSUPP
                ? "a LUN of the volume, or a layer above it, takes no discards (see lunfs info)"
                : error_text(status.ended));
    return error == -EALREADY ? 0 : error;
}

int status_change_size(struct volume *volume, struct json_object *arguments,
                       struct json_object *result, const char **why)
{
    struct volume_laggard laggard;
    TEXT(sentence, 256);
    uint64_t former_bytes = json_number(arguments, "former_bytes");
    int error = volume_change_size(volume, &laggard, &sentence);
    // An earlier request has done it, and was answered with EBUSY because it took long.
    if (error == -EALREADY && former_bytes != 0 &&
        former_bytes < geometry_size_bytes(&volume->geometry))
        error = 0;
    json_add_number(result, "size_bytes", geometry_size_bytes(&volume->geometry));
    if (error != -EAGAIN)
        return explain(result, error, &sentence, why);
    json_add_text(result, "waits_for", laggard.node_name);
    json_add_number(result, "sees_bytes", laggard.device_block_count * BLOCK_BYTES);
    return 0;
}
