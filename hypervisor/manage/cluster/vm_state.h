// SPDX-License-Identifier: Apache-2.0
// A VM's state for all listings: from where its guest is (hypervisor/link/vm_presence.h), and from
// the signs of life of its supervisor and its process. No function waits for a VM for more than a
// few seconds.
#pragma once

#include <stdbool.h>

struct json_object;
struct text;
struct vm;
struct vm_runner;

// `state` gets "off", "saved", "unknown", or the status of query-status. `trouble` gets a phrase if
// something is wrong with a VM that runs. `survey` is one of query-status (vm_survey.h), or NULL.
void vm_state_find(struct json_object *survey, const struct vm *vm, struct vm_runner *runner,
                   struct text *state, struct text *trouble);
// The answer of the VM on `host` to that survey's command, from the survey if that knows the VM.
// The caller's, or NULL.
struct json_object *vm_state_ask(struct json_object *survey, const struct vm *vm, const char *host,
                                 const char *command);
// Asks the supervisor of a VM whose engine can emulate.
bool vm_state_is_emulated(const struct vm *vm);
// The answer of the VM's supervisor on any host, which is the caller's, or NULL. It may hang.
struct json_object *vm_state_query(const struct vm *vm, const char *command);
