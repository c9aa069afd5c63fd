// SPDX-License-Identifier: Apache-2.0
// vm.json after a change that cannot be taken back, such as a device that the guest has released.
// If the file cannot be written then, as on a full volume, a child tries again until it can. No
// state is captured meanwhile, because it would not fit the file (rule 115).
#pragma once

#include <stdbool.h>
#include <sys/types.h>

struct keeper;
struct text;

struct keeper_description {
    bool is_due;     // the file may differ from the running VM
    bool has_failed; // the child, while those who have waited for it are answered
    pid_t writer;    // that child; 0: there is none
    unsigned rest_s;
};

// False with a sentence in `why`; the file is then written later.
bool keeper_description_store(struct keeper *keeper, struct text *why);
// False from the moment at which another host may have taken the VM over, and its vm.json with it.
bool keeper_description_is_ours(const struct keeper *keeper);
// Before a state is captured: 0, or what the command answers.
int keeper_description_check(struct keeper *keeper, const char **why);

void keeper_description_tick(struct keeper *keeper); // once a second
void keeper_description_hear_child(struct keeper *keeper);
void keeper_description_end(struct keeper *keeper); // after the last life
