// SPDX-License-Identifier: Apache-2.0
// A seat is the block of the board in which one host tells the others how far it is and what it
// has found. It lasts for one test, among hosts with the same SEAT_VERSION.
#pragma once

#include "base/endian.h"
#include "fs/qualify/layout.h"

// In the order in which they run.
enum qualify_check {
    QUALIFY_LUN,
    QUALIFY_VISIBILITY,
    QUALIFY_ORDERING,
    QUALIFY_SECTORS,
    QUALIFY_CAPACITY,
    QUALIFY_FLUSH,
    QUALIFY_ZEROES,
    QUALIFY_DISCARD,
    QUALIFY_LATENCY,
    QUALIFY_IDENTITIES,
    QUALIFY_KEYS,
    QUALIFY_FENCE,
    QUALIFY_RESET,
    QUALIFY_RACE,
    QUALIFY_WATCH,
    QUALIFY_CHECK_COUNT,
};

// Of several findings for a check, the highest counts.
enum outcome { OUTCOME_NONE, OUTCOME_PASSED, OUTCOME_SKIPPED, OUTCOME_WARNING, OUTCOME_FAILED };

enum {
    SEAT_VERSION = 1, // changes with the layout, and with the steps of any check
    SEAT_STEPS = 2,   // no host gets more than one step ahead of another
};

struct finding_disk {
    uint8_t outcome;
    char text[199];
};

struct seat_disk {
    char mark[16];
    le32_t checksum; // CRC-32C of all that follows
    le32_t version;
    le64_t id;    // random
    le64_t group; // the sum of all hosts' ids; 0 until they have appeared
    le64_t pulse; // rises with each write
    le64_t step;
    le64_t values[SEAT_STEPS]; // what the host has brought to its latest steps
    le64_t key;                // its latest reservation key, or 0
    uint8_t host_count, path_count, unusable_count;
    uint8_t has_left; // it writes no more test data
    uint8_t reserved[4];
    struct finding_disk findings[QUALIFY_CHECK_COUNT];
};
_Static_assert(sizeof(struct seat_disk) <= BLOCK_BYTES, "one block");
