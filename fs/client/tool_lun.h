// SPDX-License-Identifier: Apache-2.0
// A LUN that a volume is to have: it gets a label first, by which each node finds it, whatever it
// is called there.
#pragma once

#include <limits.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/text.h"
#include "fs/client/tool_target.h"
#include "fs/format/lun_label.h"

struct cli_call;

struct tool_lun {
    const char *path;
    char map[PATH_MAX]; // holds `path` for an encrypted LUN
    struct block_device *device;
    struct lun_label label;
};

// Makes it the volume's that has `format_id`, with an id that no other LUN has: what was on it is
// gone. 0 or an error, with a sentence in `why`.
int tool_lun_prepare(struct tool_lun *lun, const uint8_t format_id[16], bool is_forced,
                     struct text *why);
// The volume did not take it, or has it no more: the label goes, if it is this one.
void tool_lun_give_back(struct tool_lun *lun);

// --- of tool_device.c, for a volume that is mounted ----------------------------------------------

// False, and the reason was printed.
bool tool_device_format_id(const struct tool_target *target, uint8_t format_id[16]);
// Has the daemon take the LUN, in place of the one with `leaving_id`, if that is not NULL. NULL,
// and the reason was printed.
struct json_object *tool_device_begin(const struct tool_target *target, const struct tool_lun *lun,
                                      const char *leaving_id);

// lunfs device remove.
int tool_device_remove(const struct cli_call *call, const struct tool_target *target,
                       const char *path, const char *onto);
bool tool_lun_has_label(const char *path, const struct lun_label *wanted);
