// SPDX-License-Identifier: Apache-2.0
// What the two halves of a scrub share: the look at each object (scrub.c), and the comparison of
// objects with each other (scrub_relations.c).
#pragma once

#include "fs/check/check.h"
#include "fs/check/scrub/scrub.h"
#include "fs/check/scrub/scrub_look.h"

// Problems in words, until it is known whether they count.
struct scrub_lines {
    char **lines;
    size_t count;
};

// An object that relations rest on, as it was first read.
struct scrub_noted {
    struct scrub_object object;
    struct read_set blocks;
    bool has_changed; // while it was read
};

struct scrub {
    struct scrub_config config;
    struct fsck_options options;
    struct check check;
    struct check_online online;
    struct scrub_status status;
    uint64_t begun_ns;
    bool is_cancelled;
    struct scrub_reading reading;
    struct format_key suspects[SCRUB_SUSPECTS_MAX]; // lead to what the last walk has found
    unsigned suspect_count;
    struct scrub_noted *noted;
    size_t noted_count, noted_capacity;
    bool may_have_miscounted;      // blocks of any group, since an owner changed while it was read
    bool has_met_change;           // something that relations rest on was seen changing
    struct scrub_lines findings;   // of the object that is looked at
    struct scrub_lines suspicions; // of online.suspicions
};

// Holds an object: 0 or the hook's error. Waits.
int scrub_take(struct scrub *scrub, enum scrub_kind kind, uint64_t id);
// Unless the reading has let go already.
void scrub_drop(struct scrub *scrub);
void scrub_forget_findings(struct scrub *scrub);
// Tells what `problems` has counted and `lines` has kept, and forgets it.
void scrub_report(struct scrub *scrub, struct problems *problems, struct scrub_lines *lines);
// Nothing is held: whoever waits for the core, the disk or a lock goes first, and the rate is kept.
// 0 or -ECANCELED. Waits.
int scrub_breathe(struct scrub *scrub);
// What the status says from now on; `what` is a constant.
void scrub_begin(struct scrub *scrub, const char *what, uint64_t total);

// After all objects were looked at, and found sound: passes 4 to 6 on what has not changed
// meanwhile. As scrub_run.
int scrub_relations(struct scrub *scrub);
