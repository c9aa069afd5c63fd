// SPDX-License-Identifier: Apache-2.0
#include "fs/control/status_io_control.h"

#include <errno.h>

#include "base/json.h"
#include "fs/admin/io_control.h"
#include "fs/control/status.h"
#include "fs/protocol/control_protocol.h"

int status_io_control(struct status_source *source, struct json_object *arguments,
                      struct json_object *result, const char **why)
{
    uint32_t threshold_ms;
    (void)arguments;
    int error = io_control_read(source->volume, &threshold_ms);
    if (error == 0)
        json_add_number(result, "threshold_ms", threshold_ms);
    else if (error == -EBADMSG)
        *why = "the stored threshold is invalid: set it again, or turn I/O control off";
    return error;
}

int status_io_control_set(struct status_source *source, struct json_object *arguments,
                          struct json_object *result, const char **why)
{
    struct json_object *member = json_object_object_get(arguments, "threshold_ms");
    int64_t threshold_ms = json_object_get_int64(member);
    if (!json_object_is_type(member, json_type_int) || threshold_ms < 0 ||
        threshold_ms > CONTROL_IO_THRESHOLD_MS_MAX) {
        *why = "invalid threshold_ms: use 1 to 1000, or 0 for off";
        return -EINVAL;
    }
    int error = io_control_write(source->volume, (uint32_t)threshold_ms);
    if (error == 0)
        json_add_number(result, "threshold_ms", (uint64_t)threshold_ms);
    else if (error == -EBUSY)
        *why = "the volume is frozen: run lunfs thaw first";
    else if (error == -EPERM)
        *why = "the volume's root directory, which stores the setting, is immutable or append-only";
    return error;
}
