// SPDX-License-Identifier: Apache-2.0
// The next worker repeats the changes that the last one acknowledged and did not commit (rule 155).
//
//   tickets   ... durable ... | one whose commit had started | ... later ones, and pending writes
//   records   passed over     | repeated if it did not land  | repeated
//
// Other nodes have had the locks in between. A record is given up, with all later ones, if it
// would undo what one of them has done to an inode, or if one has taken its name. All are given up
// if `has_lost_lock`. An inode that is created again has a new number, which the later records get
// in place of the old one.
#pragma once

struct intent_log;
struct volume;

struct change_repetition {
    unsigned repeated_count, lost_count;
};

// Before any request is served. What is repeated is committed, and the log is empty afterwards.
// Each loss is logged, and fails the next sync. 0, or the error that has ended the volume: if no
// change was made by then, the log is left for the next worker, and else that one gives it up.
// Waits.
int change_repeat_all(struct volume *volume, struct intent_log *log,
                      struct change_repetition *done);
