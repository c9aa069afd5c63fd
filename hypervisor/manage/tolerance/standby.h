// SPDX-License-Identifier: Apache-2.0
// Starts and ends the standby of a running VM, from any host. Whoever starts one holds the VM's
// vm_labels_lock from reading the wish (vm_tolerance.h) until the supervisor has begun to copy:
//
//   service, ft enable   lock ─ read or write the wish ─ ft-start ─ "copying" ─ unlock ··· "ready"
//   ft disable           lock ─ ft-stop ─ write the wish ─ unlock
//
// So no standby appears after `ft disable` has returned. All that return false have put a sentence
// into `why`.
#pragma once

#include "hypervisor/vm/files/vm_tolerance.h"

struct json_object;

// Whether the description allows a standby.
bool standby_check_vm(const struct vm *vm, struct text *why);
// The answer to query-ft, which is the caller's. NULL if the VM is off or does not answer.
struct json_object *standby_query(const struct vm *vm, struct text *why);
// `answer` may be NULL.
bool standby_is_in_state(struct json_object *answer, const char *state);

// Returns when the standby is ready. Closes `*lock` and sets it to -1 as soon as the copy has
// begun.
bool standby_start(const struct vm *vm, const char *host, const struct vm_tolerance *wish,
                   int *lock, struct text *why);
// Whether another host might not have had this failure of standby_start.
bool standby_failure_is_of_host(const struct text *why);
// Returns when the VM runs alone. If it is fault tolerant, its host then makes another standby.
bool standby_stop(const struct vm *vm, struct text *why);
// Lets the standby take over, and does not wait for it.
bool standby_fail_over(const struct vm *vm, struct text *why);

// For a command that would do much before the supervisor refuses it. `action` follows "cannot".
// Also fails if a fault-tolerant VM runs, and does not answer.
bool standby_check_none(const struct vm *vm, const char *action, struct text *why);

// For a host that shuts down, and is closed already: ends its standbys, but waits for one
// whose primary has failed to take over. Logs what happens.
void standby_end_all_here(uint64_t limit_ms);
