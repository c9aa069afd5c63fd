// SPDX-License-Identifier: Apache-2.0
// How volumes, fencing and VMs appear in Pacemaker's configuration. docs/reference/pacemaker.md
// lists every element. These functions change only the copy in memory.
#pragma once

#include <stdint.h>

#include "hypervisor/manage/pacemaker/cib.h"
#include "hypervisor/manage/placement/model.h"

struct paths;

// Cluster properties: the host failures to admit for; lunvm and not Pacemaker places the VMs.
#define RESOURCE_TOLERATE   "lunvm-tolerate"
#define RESOURCE_PLANNER    "lunvm-planner"
#define RESOURCE_OVERCOMMIT "lunvm-overcommit" // in percent
// Attributes of a host: its pool, and the demand of its other VMs, in bytes; + id: what it lacks
// for that VM; until it reboots: why it takes no VM, as in struct model_host.
#define RESOURCE_POOL       "lunvm-pool"
#define RESOURCE_OTHERS     "lunvm-unprotected"
#define RESOURCE_LACKS      "lunvm-lacks-"
#define RESOURCE_CLOSED     "lunvm-closed"
// Meta attributes of a VM: its demand in bytes; its ID; its SMBIOS UUID; see resources_set_off.
#define RESOURCE_DEMAND     "lunvm-demand"
#define RESOURCE_RESERVED   "lunvm-reserved" // and of a host: that of its other VMs
#define RESOURCE_VM_ID      "lunvm-id"
#define RESOURCE_UUID       "lunvm-uuid"
#define RESOURCE_OFF        "lunvm-off"
#define RESOURCE_RULES      "lunvm-rules"   // see ha_rules_sign
#define RESOURCE_PREFERS    "lunvm-prefers" // hosts, separated by blanks
#define RESOURCE_MOVED      "lunvm-moved" // when its directory last changed, in seconds since 1970

#define RESOURCE_CLOSED_FOR_MAINTENANCE "is in maintenance mode" // a value of RESOURCE_CLOSED

#define RESOURCE_AT            "lunvm-at-" // + id: a node attribute; the VM has been put there
#define RESOURCE_AT_SCORE      "200000"
// Meta attributes of a VM with a standby, which that host records: its name, and the bytes.
#define RESOURCE_STANDBY       "lunvm-standby"
#define RESOURCE_STANDBY_BYTES "lunvm-standby-bytes"

enum { RESOURCE_ID_BYTES = 128 };

// --- the cluster: resources_cluster.c ------------------------------------------------------------

bool resources_are_enabled(const struct cib *cib);
// False for the configuration of release 8e960478, in which Pacemaker places the VMs.
bool resources_are_planned(const struct cib *cib);
// False if `ha enable` of release 0.4.0 or older was the last: the store may have other rules.
bool resources_are_derived(const struct cib *cib);
// Also sets the tuning properties that have no value yet.
void resources_set_derived(struct cib *cib, uint64_t tolerance);
// Sets the cluster's properties, the fence device and a clone for each volume, and converts that
// earlier configuration. Can be repeated.
void resources_enable(struct cib *cib, const struct paths *volumes, uint64_t tolerance);
// Removes them and all VMs, and adds the ids of what it has removed.
void resources_disable(struct cib *cib, struct paths *removed);
// The id of a volume's resource, and the name of its node attribute.
void resources_volume_id(const char *mount, char id[RESOURCE_ID_BYTES]);
// The clone of that volume, or NULL.
struct xml *resources_find_volume(const struct cib *cib, const char *mount);
// The mount points of all volumes.
void resources_list_volumes(const struct cib *cib, struct paths *mounts);
void resources_remove_volume(struct cib *cib, const char *mount);
// A number in an attribute of a host, or a meta attribute of a VM; 0 if there is none.
void resources_set_number(struct cib *cib, struct xml *node_or_vm, const char *name,
                          uint64_t number);
void resources_set_reserved(struct cib *cib, struct xml *node_or_vm, uint64_t bytes);
uint64_t resources_get_number(const struct xml *node_or_vm, const char *name);
int resources_get_tolerance(const struct cib *cib);
// As `overcommit_percent` of struct model.
unsigned resources_get_overcommit(const struct cib *cib);
void resources_set_overcommit(struct cib *cib, uint64_t percent);
// Whether restarts may overcommit as far as commands have: not beside a planner of release 0.4.0,
// which would undo such a plan, and not if admission control is to guarantee their room.
bool resources_follow_load(const struct cib *cib);
// `prefix` and the name as an XML id. With `unique`, or if the name had to change, a checksum of
// `path` follows.
void resources_make_id(const char *prefix, const char *name, const char *path, bool is_unique,
                       char id[RESOURCE_ID_BYTES]);

// --- VMs: resources_vm.c -------------------------------------------------------------------------

// The VM resource after `previous`, which may be NULL.
struct xml *resources_next_vm(const struct cib *cib, const struct xml *previous);
// `key` is a VM's ID, or the directory in which the configuration has it.
struct xml *resources_find_vm(const struct cib *cib, const char *key);
// Its VM's ID, or the directory if release 0.3.0 has made the resource. Points into the resource.
const char *resources_get_key(const struct xml *vm);
// Restarts only the monitor.
void resources_set_vm_id(struct cib *cib, struct xml *vm, const char *id);
// Stopped. `volumes` are those with its files, all of which resources_find_volume must know.
struct xml *resources_add_vm(struct cib *cib, const char *directory, const struct paths *volumes);
// Makes it depend on these volumes and follow RESOURCE_AT, if it does not yet.
void resources_attach_vm(struct cib *cib, const struct xml *vm, const struct paths *volumes);
// Makes it depend on no other volume.
void resources_detach_vm(struct cib *cib, const struct xml *vm, const struct paths *volumes);
bool resources_uses_volume(const struct cib *cib, const struct xml *vm, const char *mount);
// Whether Pacemaker takes one of the VM's volumes for unavailable on that host.
bool resources_lacks_volume(const struct cib *cib, const struct xml *vm, const char *host);
// With all constraints that name it.
void resources_remove(struct cib *cib, struct xml *resource);

// Whether the administrator has excluded the VM. The record has its UUID, or "true".
bool resources_is_excluded(const struct cib *cib, const char *directory);
const char *resources_get_exclusion(const struct cib *cib, const char *directory);
// NULL removes it.
void resources_set_exclusion(struct cib *cib, const char *directory, const char *record);

// A parameter of the agent for one action. Pacemaker may restart a VM when a parameter of the
// resource changes, so these belong to the operation; the resource's value is the fallback. NULL if
// there is none; false if the resource lacks that operation.
const char *resources_get_policy(const struct xml *vm, const char *action, const char *name);
bool resources_set_policy(struct cib *cib, struct xml *vm, const char *action, const char *name,
                          const char *value);

// The VM runs on that host, and is to keep running.
void resources_set_running(struct cib *cib, struct xml *vm, const char *host);
// The VM has ended and is to stay off, by the wish of "user" or "guest", or after a "crash". Since
// it had ended, an instance that Pacemaker's stop finds has been started later. The mark stays
// until resources_set_running, and tells a start that this end is no news.
void resources_set_off(struct cib *cib, struct xml *vm, const char *cause);
// Whether it, its group or all resources have been told to stop.
bool resources_is_stopped(const struct cib *cib, const struct xml *vm);
// Whether Pacemaker would start it now.
bool resources_wants_running(const struct cib *cib, const struct xml *vm);
// False if an administrator has told Pacemaker to leave the VM alone.
bool resources_is_managed(const struct cib *cib, const struct xml *vm);

// A VM that stays off after a start of the whole cluster depends on a ticket, which Pacemaker
// forgets then. Returns its name, or NULL.
const char *resources_get_ticket(const struct cib *cib, const struct xml *vm);
void resources_set_ticket(struct cib *cib, const struct xml *vm, bool needs_ticket);

// --- rules: resources_rules.c --------------------------------------------------------------------

// False unless the constraint is an order or a colocation. Then "`*vm` KIND `*other`", as ids.
bool resources_read_rule(const struct xml *constraint, enum model_rule_kind *kind, const char **vm,
                         const char **other);
void resources_add_rule(struct cib *cib, const struct xml *vm, enum model_rule_kind kind,
                        const struct xml *other);
// An empty list allows all hosts.
void resources_set_hosts(struct cib *cib, const struct xml *vm, const struct paths *hosts);
void resources_get_hosts(const struct cib *cib, const struct xml *vm, struct paths *hosts);
void resources_set_preferred(struct cib *cib, struct xml *vm, const struct paths *hosts);
void resources_get_preferred(const struct xml *vm, struct paths *hosts);
bool resources_have_preferences(const struct cib *cib);
// Gives the model's VMs their priorities, preferred and banned hosts and objections, Pacemaker's
// own included, and the model its rules. `resources` has one for each VM, or NULL. The objections
// point into `cib`.
void resources_read_model(const struct cib *cib, struct xml *const *resources, struct model *model);
// Makes Pacemaker ignore the rules between VMs that an earlier release has made.
void resources_convert_rules(struct cib *cib);

// --- Pacemaker's own verdict: resources_verdict.c ------------------------------------------------

// What Pacemaker has done with a resource on a host that is up, or NULL; `next` leads to the
// others.
struct xml *resources_first_history(const struct cib *cib, const char *host);
// What a history, which may be NULL, says about the resource on its host.
struct resource_activity {
    const char *host;
    bool is_active;               // it runs there, or an action other than a probe is pending
    bool is_pending, is_starting; // such an action; a start
    bool is_monitored;            // its recurring monitor has succeeded since the last action
    bool has_failed;              // ... or has failed
    bool has_failure_on_record;   // of that monitor, at any time
};
struct resource_activity resources_read_activity(const struct xml *history);
// Whether an agent of lunfs or lunvm was missing. Pacemaker never looks again by itself.
bool resources_lacks_agent(const struct xml *history);
// Why Pacemaker would not start that VM, or any VM, on the host; or NULL.
const char *resources_judge_history(const struct xml *history);
const char *resources_judge_host(const struct cib *cib, const char *host);

// --- the plan: resources_plan.c ------------------------------------------------------------------

// Pacemaker may run the VM on these two hosts only. Each may be NULL. See struct restart.
struct resource_plan {
    const char *home, *next;
    bool is_leaving;
    bool is_binding; // otherwise they are only preferred
};

// The names point into `cib`.
struct resource_plan resources_get_plan(const struct cib *cib, const struct xml *vm);
// Changes only what differs. The names must not point into the VM's plan.
void resources_set_plan(struct cib *cib, const struct xml *vm, struct resource_plan plan);
bool resources_is_of_plan(const struct xml *constraint);
// Asks Pacemaker only for the home of the resource with this id. False also without an answer.
bool resources_ask_is_home(const char *id, const char *host);
// Pacemaker starts the VM, or any other resource, on no host before that time, in seconds since
// 1970. 0 is none. Each leader that it starts after has its own date, and the latest counts.
uint64_t resources_get_wait(const struct cib *cib, const struct xml *vm);
void resources_add_wait(struct cib *cib, const struct xml *vm, const struct xml *leader,
                        uint64_t until_s);
void resources_drop_wait(struct cib *cib, const struct xml *vm);
// Gives all that wait for this leader another date; with 0 they no longer wait for it.
void resources_change_waits(struct cib *cib, const struct xml *leader, uint64_t until_s);
// Removes those that have passed. One that stayed would keep its resource from being deleted.
void resources_drop_waits(struct cib *cib, uint64_t now_s);
