// SPDX-License-Identifier: Apache-2.0
// What a check is asked to do.
#pragma once

#include <stdbool.h>

struct fsck_options {
    const char *path;
    bool no_changes; // -n
    bool is_preen;   // -p, -a: a volume that was left cleanly needs no look
    bool is_yes;     // -y: put right also what may lose something
    bool is_forced;  // -f: look anyway
    bool is_verbose;
    bool is_json;
    bool hosts_are_fenced;
    bool may_shrink;       // --shrink: what lies beyond the end of the LUN may be given up
    bool scans_all;        // --scan: search the whole LUN for volumes, also if it has a superblock
    const char *volume_id; // --volume: the format_id of the volume to check; NULL: decide
    const char *undo_path; // --undo; NULL: none
    const char *restore_path; // --restore: nothing else is done; or NULL
    unsigned group_runs_max;  // for tests: as in struct space; 0: the usual
};
