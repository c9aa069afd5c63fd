// SPDX-License-Identifier: Apache-2.0
#include "fs/control/status_freeze.h"

#include <errno.h>

#include "base/error.h"
#include "base/json.h"
#include "fs/control/status_volume.h"
#include "fs/locks/freeze.h"
#include "fs/quota/quota.h"
#include "fs/volume/volume.h"

enum { LIMIT_MS_MAX = 3600 * 1000 };

static const uint64_t ms = 1000000;

int status_freeze_begin(struct volume *volume, struct json_object *arguments,
                        struct json_object *result, const char **why)
{
    struct json_object *limit;
    int64_t limit_ms = 0;
    (void)result;
    if (json_object_object_get_ex(arguments, "timeout_ms", &limit))
        limit_ms = json_object_get_int64(limit);
    if (limit_ms <= 0 || limit_ms > LIMIT_MS_MAX) {
        *why = "missing or invalid argument: timeout_ms (at most one hour)";
        return -EINVAL;
    }
    int error = freeze_begin(volume->freeze, (uint64_t)limit_ms * ms);
    if (error == -EBUSY)
        *why = "the volume is already frozen: lunfs nodes shows by which node";
    return error;
}

static const char *ended_text(int ended)
{
    switch (ended) {
    case -ENODATA:
        return "this node has not frozen the volume";
    case -ETIMEDOUT:
        return "the freeze reached its time limit";
    case -ECANCELED:
        return "the freeze was ended by an earlier thaw request";
    case -EBUSY:
        return "another node has frozen the volume";
    default:
        return error_text(ended);
    }
}

int status_freeze_end(struct volume *volume, struct json_object *arguments,
                      struct json_object *result, const char **why)
{
    struct freeze_status status;
    (void)arguments;
    freeze_status_get(volume->freeze, &status);
    if (status.state == FREEZE_OTHER) {
        freeze_ask_end(volume->freeze);
        json_add_flag(result, "asked", true);
        return 0;
    }
    bool ends_count = status.state == FREEZE_NONE && quota_cancel_switch(volume->quota);
    int error = ends_count ? -ECANCELED : freeze_end(volume->freeze);
    json_add_flag(result, "held", error == 0);
    json_add_number(result, "for_ms", status.for_ns / ms);
    if (error != 0)
        *why = ends_count ? "the volume was not frozen; lunfs quota on was canceled"
                          : ended_text(error);
    return error;
}

void status_freeze_add(struct json_object *result, struct volume *volume)
{
    static const char *const states[] = {
        [FREEZE_NONE] = "none", [FREEZE_BEGINS] = "begins", [FREEZE_HOLDS] = "holds",
        [FREEZE_ENDS] = "ends", [FREEZE_OTHER] = "other",
    };
    struct freeze_status status;
    if (volume->freeze == NULL)
        return;
    freeze_status_get(volume->freeze, &status);
    struct json_object *freeze = json_add_object(result, "freeze");
    json_add_text(freeze, "state", states[status.state]);
    json_add_number(freeze, "for_ms", status.for_ns / ms);
    json_add_number(freeze, "left_ms", status.left_ns / ms);
    if (status.state == FREEZE_NONE && status.ended != 0 && status.ended != -ENODATA)
        json_add_text(freeze, "ended", ended_text(status.ended));
}
