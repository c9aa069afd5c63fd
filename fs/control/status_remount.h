// SPDX-License-Identifier: Apache-2.0
// The daemon's part of what the kernel does to a mount without asking it: a remount, and sync(2).
// mount.lunfs asks whether a remount would be done, has the kernel change its flags, and asks
// again:
//
//   remount {"options": "ro,noatime", "dry_run": true}  ─►  {"kernel_flags": 1025}
//
// A mount that became read-only keeps its journal: it goes on recovering others and freeing
// orphans, and can be made writable again. One that began read-only has none.
#pragma once

struct json_object;
struct status_source;

// The options are as for mount_options_change. Once read-only, all that was written is durable.
// -EINVAL: an option that is unknown or cannot be changed; -EROFS; -ETXTBSY: a disk is exported for
// writing; each with a sentence in *why, which lives as long as `result`. Waits.
int status_remount(struct status_source *source, struct json_object *arguments,
                   struct json_object *result, const char **why);

// 0 once a sync of the volume has ended that began after `since_ns`, a time of CLOCK_BOOTTIME; what
// it could not store fails the next fsync. Also 0 if the mount has never been served.
// -EAGAIN: ask again with the same time. Waits.
int status_sync(struct status_source *source, struct json_object *arguments,
                struct json_object *result, const char **why);
