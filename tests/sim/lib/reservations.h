// SPDX-License-Identifier: Apache-2.0
// A LUN's persistent reservations as the standards have them: a key for each path that a host has
// registered (SPC-4, 5.13; "nexus" there), and one reservation of the type 'write exclusive, all
// registrants'. Behind base/block/reservation.h.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/block/reservation.h"

enum { SIM_NEXUS_NONE, SIM_NEXUS_MAX = 65 }; // numbers from 1; NONE: a host that registers nothing

struct sim_reservations {
    uint64_t keys[SIM_NEXUS_MAX]; // 0: not registered
    // Not in the standards' simplest form, but in arrays:
    uint8_t same_as[SIM_NEXUS_MAX]; // this nexus shares the registration of that one; 0: of none
    bool is_refused[SIM_NEXUS_MAX]; // although it has a key, until it registers anew
    bool lists_shared_twice;
    int preempt_error;         // the answer to every preempt, unless 0
    bool preempts_absent_keys; // with success, as SPDK does
    bool ignores_preempts;     // and reports success
    bool is_reserved;
    bool is_foreign; // by somebody, in another way: nobody else may reserve
};

// The paths of one host: `count` nexuses from `first` on.
struct sim_host {
    struct sim_reservations *reservations;
    unsigned first, count;
    // A key has gone from a path of another host; may be NULL.
    void (*preempted)(void *context, unsigned nexus);
    // As `drain` of struct reservation_commands; NULL: succeeds.
    int (*drain)(void *context, bool follows_preempt);
    // Called before a path gets a key in place of whatever it had; may be NULL.
    void (*registers)(void *context, unsigned nexus);
    void *context;
    bool has_name_of_all; // every key was registered under its initiator name
    uint32_t astray;      // a bit for each nexus that reports another LUN, which has no keys
    uint32_t rejects;     // a bit for each nexus on which a new registration fails with -EIO
    unsigned timeouts;    // how many commands were sent to a nexus that is down
    uint32_t down, idle;  // a bit for each nexus that fails all commands, or carries no I/O
};

struct reservation_commands sim_host_commands(struct sim_host *host);
bool sim_reservations_admit(const struct sim_reservations *reservations, unsigned nexus);
