// SPDX-License-Identifier: Apache-2.0
// Whose a machine is, by what the file system says of its disks (rule 29, hand_over.h). Pure: the
// simulator's machines follow it, too.
#pragma once

enum hand_over_outcome {
    HAND_OVER_OURS, // all are exported here
    HAND_OVER_LOST, // for good
    HAND_OVER_OPEN, // no answer: ask again, with the same ticket
};

// What two answers say together.
enum hand_over_outcome hand_over_combine(enum hand_over_outcome a, enum hand_over_outcome b);
// `take` asks for the disks [first, end) at once.
enum hand_over_outcome
hand_over_decide(unsigned disk_count,
                 enum hand_over_outcome (*take)(void *context, unsigned first, unsigned end),
                 void *context);
