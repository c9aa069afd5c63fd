// SPDX-License-Identifier: Apache-2.0
// The verbs of the control protocol that change the volume (fs/admin/volume_change.h). All may be
// asked again if there was no answer in time.
#pragma once

struct json_object;
struct status_source;
struct volume;

// {"label"}
int status_change_label(struct volume *volume, struct json_object *arguments,
                        struct json_object *result, const char **why);
// Writes the spread copies of the superblock; answers {"copy_count"}.
int status_add_superblocks(struct volume *volume, struct json_object *result, const char **why);
// {"shared_maps": status_shared_maps, "older_hosts": []}. Release 0.4.0 has published that list.
int status_upgrade_state(struct volume *volume, struct json_object *result);
// Enables shared maps. The answer is the same.
int status_upgrade(struct volume *volume, struct json_object *result, const char **why);
// {"from", "to"}: inodes of directories. The files of the one come into the place of those with the
// same names in the other, all at once (operation_replace_files).
int status_replace(struct volume *volume, struct json_object *arguments, struct json_object *result,
                   const char **why);
// {"slot_count"}: so many slots, or more, as there are then; answers how many there are.
int status_change_slots(struct volume *volume, struct json_object *arguments,
                        struct json_object *result, const char **why);
// {"action": "start", "look" or "stop"}: {"running", "group", "group_count", "bytes", "ended_by"}.
int status_trim(struct volume *volume, struct json_object *arguments, struct json_object *result,
                const char **why);
// {"size_bytes"}: what the volume has now. If another node does not see all of the LUN yet, nothing
// has changed, and {"waits_for": its name, "sees_bytes"} comes too.
int status_change_size(struct volume *volume, struct json_object *arguments,
                       struct json_object *result, const char **why);
// Makes the LUN of a copy the volume's own; "changed" is false if it was that already.
int status_adopt(struct status_source *source, struct json_object *arguments,
                 struct json_object *result, const char **why);
