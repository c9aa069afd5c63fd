// SPDX-License-Identifier: Apache-2.0
// How commands cooperate with Pacemaker. A command starts, stops or migrates a protected VM itself,
// and tells Pacemaker afterwards:
//
//   command    migrates the VM ── marks the new host ·········· waits until the mark is gone
//   Pacemaker                       migrate_to, migrate_from: done already ── monitor: unmarks
//
// So a command keeps its options, progress and errors, a failed migration does not restart the VM,
// and Pacemaker, which recovers nothing while one of its actions runs, is never kept waiting. If
// the command is killed in between, the agent's next monitor tells Pacemaker in its place.
#pragma once

#include "hypervisor/manage/ha/inventory.h"

struct protection {
    struct cib cib;        // unread if Pacemaker does not run here
    struct xml *resource;  // NULL: the VM is not protected
    uint64_t buffer_bytes; // for message_size_admits
};

// All that return false put a sentence into `why`.

// Fails if Pacemaker runs here and does not answer, and for a protected VM also if it does not run.
bool protection_open(struct protection *protection, const struct vm *vm, struct text *why);
// The same for one that is open, but may be out of date.
bool protection_reopen(struct protection *protection, const struct vm *vm, struct text *why);
void protection_close(struct protection *protection);
#define CLEANUP_PROTECTION __attribute__((cleanup(protection_close)))

// Gives the VM the exclusion that is its own, and drops what a VM that is gone has left under its
// name. Commits the configuration. After protection_open.
bool protection_claim(struct protection *protection, const struct vm *vm, struct text *why);
// Before a move: Pacemaker could still restart the VM in `target`. After protection_open.
bool protection_check_target(const struct protection *protection, const char *target,
                             struct text *why);
// The VM has come from `from`, and may be running; or it was deleted. Both can be repeated.
bool protection_follow(const struct vm *vm, const char *from, struct text *why);
bool protection_drop(const struct vm *vm, struct text *why);
// What records that this VM is excluded, for resources_set_exclusion.
void protection_name_exclusion(const struct vm *vm, struct text *record);
// The volumes that have the VM's directory and disks. Fails if one is on no volume that Pacemaker
// knows.
bool protection_list_volumes(const struct cib *cib, const struct vm *vm, struct paths *volumes,
                             struct text *why);

// Adds the VM to the configuration in memory, as started if it runs. Fails if it cannot be
// restarted safely on another host, or if Pacemaker has no space for it.
bool protection_add(struct protection *protection, const struct vm *vm, struct text *why);
// Takes the resource out of Pacemaker at once, and leaves the VM as it is.
bool protection_remove(struct protection *protection, struct text *why);
// Makes Pacemaker forget a resource that has been removed.
void protection_forget(const char *id);
// Lets a VM that stays off at boot run until the whole cluster stops.
bool protection_grant_ticket(const char *ticket, struct text *why);

// Before a start or a migration: Pacemaker keeps a VM off a host where it has recently failed.
// Returns whether there were such failures, once Pacemaker has acted on their removal.
bool protection_clear_failures(const struct cib *cib, const struct xml *resource);
// Makes Pacemaker probe that host again for each resource whose agent was missing there, if this
// host has that agent. No action of those resources may be running. Returns whether there was one.
bool protection_probe_again(const struct cib *cib, const char *host);
// The VM now runs on that host. Commits the configuration.
bool protection_tell_running(struct cib *cib, struct xml *resource, const char *host,
                             struct text *why);
// The user has stopped it.
bool protection_tell_off(struct cib *cib, struct xml *resource, struct text *why);
// Commits the configuration, and then the plan that follows from it.
bool protection_commit(struct cib *cib, struct text *why);
// Whether Pacemaker takes a VM that runs for stopped, as after a start that was killed or had
// --no-ha. protection_tell_running corrects that.
bool protection_is_outdated(const struct cib *cib, const struct xml *resource);
// Waits, for about a minute at most, until Pacemaker has caught up. `host` is NULL for off.
bool protection_await(const struct xml *resource, const char *host, struct text *why);
// The same for several VMs, and the minute begins again with each that has caught up. Returns
// `count`, or after a failure the index of one that has not.
struct protection_place {
    const struct xml *resource; // NULL: there is nothing to wait for
    const char *host;
};
size_t protection_await_all(const struct protection_place *places, size_t count, struct text *why);

// host_shutdown_filter: a protected VM goes only where the plan has it go. If Pacemaker has stopped
// on this host, it has tried that already.
bool protection_may_migrate(const struct vm *vm, const char *node);
