// SPDX-License-Identifier: Apache-2.0
// Asks all running VMs of the cluster one question, with one request to each host. Asking a VM on
// another host directly costs a join of its corosync group, which adds up with many VMs.
//
// A survey may lack any VM: its host has no listener, or it has started or migrated since.
// The caller then asks that VM directly.
#pragma once

#include <stdbool.h>

#include "hypervisor/vm/vm.h"

struct json_object;

// In place of a command: local_tolerance_describe of each fault-tolerant VM.
#define SURVEY_TOLERANCE "tolerance"

// `command` is "query-status" or "query-usage", of whose answer it has only the clock, the CPU
// time, the memory and the disks' bytes. Takes a few seconds at most. The caller's.
struct json_object *vm_survey_take(const char *command);
// A new reference to the answer of a VM that runs on `host`, or NULL. `survey` may be NULL.
struct json_object *vm_survey_find(struct json_object *survey, const struct vm *vm,
                                   const char *host);
// Whether the survey has asked that VM, with or without an answer.
bool vm_survey_knows(struct json_object *survey, const struct vm *vm, const char *host);
// The name of the VM's folder in /run/lunvm of that host.
void vm_survey_name_folder(struct json_object *survey, const struct vm *vm, const char *host,
                           char name[VM_RUN_NAME_BYTES]);

// This host's part: {HOST NAME: {FOLDER IN /run/lunvm: ANSWER}}. The answer of a VM that is busy
// is its last status, or null.
// The caller's; NULL for any other command.
struct json_object *vm_survey_answer(const char *command);
