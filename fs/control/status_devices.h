// SPDX-License-Identifier: Apache-2.0
// The verbs of the control protocol about the volume's LUNs (fs/admin/volume_luns.h).
//
//   device-list {}       {"devices": [{"device", "id", "size_bytes", "joins"}], "must_grow",
//                         "adding", "ended_by", "waits_for", "free", "copied_bytes", "all_bytes"}:
//                         of the LUN that is being added, or was last
//   device-add {"id", "leaves"}  begins it: the device with this label, 16 hex digits, joins, or
//   takes
//                        the place of the one with the id "leaves"; the list says how it goes on
//   device-cancel {}     a LUN that was to take another one's place does not; or one that nobody
//   adds
//                        any more is forgotten
#pragma once

struct guard_luns;
struct json_object;
struct volume;

void status_devices(struct volume *volume, const char *first, const struct guard_luns *luns,
                    struct json_object *result);
int status_device_add(struct volume *volume, struct json_object *arguments, const char **why);
int status_device_cancel(struct volume *volume);
