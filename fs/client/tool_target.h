// SPDX-License-Identifier: Apache-2.0
// What a verb works on: a mount of this node, asked through its daemon, or a device, read directly.
// A mount is never touched to find its daemon: it may be suspended, and would not answer.
#pragma once

#include <limits.h>
#include <stdbool.h>
#include <stdint.h>

#include "fs/format/format.h"

struct block_device;
struct json_object;
struct text;

struct tool_target {
    char name[PATH_MAX]; // as it was given, or the mount point that holds the file that was given
    bool is_mounted;     // on this node: `socket` answers
    bool is_denied;      // a daemon has refused this user
    char socket[128];
    struct geometry geometry; // not mounted: of the device `name`
};

// A mount point, a file below one, a device, UUID= or LABEL=. False with a sentence in `why`.
bool tool_target_find(const char *what, struct tool_target *target, struct text *why);
// The mount of this node that a file stands on; false with a sentence in `why` if it is on none.
bool tool_target_of_file(const char *file, struct tool_target *target, struct text *why);
// The one lunfs mount of this node; false with a sentence if there is none or more than one.
bool tool_target_only(struct tool_target *target, struct text *why);

// Asks the daemon; prints the error. NULL then.
struct json_object *tool_target_ask(const struct tool_target *target, const char *verb,
                                    struct json_object *arguments);
// The same for work that goes on if the command gives up, such as a job or a superblock's change: a
// request without an answer in time is repeated for 30 s. Only for requests that may be repeated.
struct json_object *tool_target_follow(const struct tool_target *target, const char *verb,
                                       struct json_object *arguments);
// The same as control_client_try, without printing.
int tool_target_try(const struct tool_target *target, const char *verb,
                    struct json_object *arguments, struct json_object **result, bool *is_unfinished,
                    struct text *why);
// The exit status of a command that has failed, by the last answer to any of those
// (fs/protocol/detailed_status.h).
int tool_target_failure_status(void);
// Opens the volume that begins on the device, with all of its LUNs, for reading; prints the error.
// NULL then.
struct block_device *tool_open_volume(const char *path);
// Opens the device of a target that is not mounted, the volume's first LUN, with its slots; prints
// the error. NULL then.
struct block_device *tool_target_open(const struct tool_target *target);
// A device or file as it was named, mounted or not; else UUID= or LABEL= of one that is not
// mounted. False, and the reason was printed.
bool tool_target_device(const char *what, char path[PATH_MAX]);
