// SPDX-License-Identifier: Apache-2.0
// A scrub of a sound volume, and a few changes on either of two nodes at any moment of it (rule
// 46). So few that the scrub still compares most things: on the busy volumes of ring 2 it seldom
// can.
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum { SCRUB_RACES_FAILURE_BYTES = 512 };

// Histories in which something changed during the scrub, and it has compared all the same:
struct scrub_races_tally {
    unsigned links, quotas;
    unsigned some_groups; // but not all
};

// One history, which is added to the tally. True if the scrub reported damage, or left something
// out although nothing changed: `failure` says which.
bool scrub_races_run(uint64_t seed, struct scrub_races_tally *tally,
                     char failure[SCRUB_RACES_FAILURE_BYTES]);
