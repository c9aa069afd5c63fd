// SPDX-License-Identifier: Apache-2.0
// The VMs that run on this host, by their folders in /run/lunvm. These functions reach the instance
// here even if the volume is unavailable, or names another host because this one was fenced.
#pragma once

#include <limits.h>
#include <stdbool.h>
#include <stdint.h>

#include "fs/protocol/persistent_id.h"
#include "hypervisor/vm/status/run_record.h"

struct json_object;
struct paths;
struct text;

// The `first` of a VM's ID, by which all releases name its graphs. False if it cannot be read.
bool local_vm_identify(const char *directory, char identity[FILE_IDENTITY_TEXT_BYTES]);
// Records where the VM's directory is, its ID, and whether it is fault tolerant, once it has
// settled here.
void local_vm_register(struct vm *vm);
// Adds the folder of each VM that runs here. A standby is none until it has taken over.
void local_vms_list(struct paths *folders);
// The same for the standbys of VMs that run elsewhere.
void local_standbys_list(struct paths *folders);
bool local_vm_is_standby(const char *folder);
// False also without an answer. A standby without its link may have the only copy of the guest.
bool local_standby_has_link(const char *folder);
// Where the VM was when it started. False if that was not recorded. Does not touch the volume.
bool local_vm_read_directory(const char *folder, char directory[PATH_MAX]);
// The same for its identity.
bool local_vm_read_identity(const char *folder, char identity[FILE_IDENTITY_TEXT_BYTES]);
// The same for its ID.
bool local_vm_read_id(const char *folder, char id[PERSISTENT_ID_BYTES]);
// Whether the folder is that of the VM with this name, ID or absolute path.
bool local_vm_is_named(const char *folder, const char *name);
// Loads its description from the volume. False with one sentence in `why`.
bool local_vm_load(const char *folder, struct vm *vm, struct text *why);

// False if the VM is still running at the deadline. A deadline of 0 only looks.
bool local_vm_wait_gone(const char *folder, uint64_t deadline_ms);
// The same after the power button was pressed: asks the guest agent too.
bool local_vm_await_shutdown(const char *folder, uint64_t deadline_ms);
// control_call at its socket. It fails at the deadline, but the command may continue.
bool local_vm_call(const char *folder, const char *command, struct json_object *arguments,
                   uint64_t deadline_ms, struct text *why);
// The same, but each event goes to `hear`, which returns the new deadline.
typedef uint64_t local_vm_listener(void *context, struct json_object *event);
bool local_vm_follow(const char *folder, const char *command, struct json_object *arguments,
                     uint64_t deadline_ms, local_vm_listener *hear, void *context,
                     struct text *why);
// The answer to a command without arguments, which is the caller's; NULL if none by the deadline.
struct json_object *local_vm_ask(const char *folder, const char *command, uint64_t deadline_ms);
// The answer to query-status, or else the last one that a busy supervisor has left
// (hypervisor/vm/status/run_status.h); the caller's, or NULL.
struct json_object *local_vm_describe(const char *folder, uint64_t deadline_ms);
// Appends the status that query-status gives, or nothing if there is no answer by the deadline.
void local_vm_find_status(const char *folder, uint64_t deadline_ms, struct text *status);
// Before each command that stops or saves it and is not a user's: has the run record say so.
void local_vm_announce_stop(const char *folder, enum run_actor by, const char *reason);
// Whether its guest is off, while its supervisor waits for a volume in order to end.
bool local_vm_is_powered_off(const char *folder);
// Returns when the VM is gone, or false after a few seconds.
bool local_vm_power_off(const char *folder, struct text *why);
