// SPDX-License-Identifier: Apache-2.0
// The LUN: formatting it on the first host, and recognizing it on the others.
#pragma once

#include <limits.h>
#include <stdbool.h>

#include "fs/format/format.h"

struct node_list;
struct setup;

struct setup_volume {
    char device[PATH_MAX];    // absolute
    struct geometry geometry; // before it is formatted, only the UUID that it will get
    char uuid[40];
    bool exists; // the device holds this volume
};

struct format_request {
    const char *device;
    const char *directory;
    const char *label;  // or NULL
    bool is_forced;     // overwrite what the device holds
    const char *doomed; // the label or UUID of that, if it has one; or NULL
    bool may_ask;       // on the terminal, in the place of `doomed`
    bool uses_existing;
    const char *key_id; // if lunfs has encrypted the device; or NULL
};

// Decides whether the device is formatted, used as it is, or refused. Writes nothing. A volume that
// an earlier run made or set up for `directory` is used as it is, even if `is_forced`.
bool setup_volume_plan(const struct format_request *request, struct setup_volume *volume);
// Formats the device unless the volume exists. Leaves a record by which the next run knows the
// volume, until setup_volume_finish.
bool setup_volume_format(struct setup *setup, const struct format_request *request,
                         struct setup_volume *volume);
// Only that record, for a step before.
bool setup_volume_record(const struct setup_volume *volume);
bool setup_volume_is_pending(const char *uuid);
// Call it once the volume is in fstab.
void setup_volume_finish(const struct setup *setup);

// The volume on `device`.
bool setup_volume_read(const char *device, struct setup_volume *volume);
// The volume with this UUID: on `device` or, if that is NULL, on any block device.
bool setup_volume_find(const char *device, const uint8_t uuid[16], struct setup_volume *volume);
// Whether a host that is not in `list` has had the volume mounted after `since_s`.
// Then `name` is that host's.
bool setup_volume_has_other_user(const struct setup_volume *volume, const struct node_list *list,
                                 int64_t since_s, char name[FORMAT_NODE_NAME_BYTES]);
// Needs quorum. Fails if other hosts use the volume but their heartbeats do not arrive on this
// host's device, which is then a snapshot or a copy of their LUN.
bool setup_volume_check_shared(const struct setup *setup, const struct setup_volume *volume);
