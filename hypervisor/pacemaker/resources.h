// SPDX-License-Identifier: Apache-2.0
// How volumes, fencing and VMs appear in Pacemaker's configuration. docs/admin/pacemaker.md lists
// every element. These functions change only the copy in memory.
#pragma once

#include <stdint.h>

#include "hypervisor/pacemaker/cib.h"
#include "hypervisor/placement/model.h"

struct paths;

#define RESOURCE_MEMORY   "lunvm-memory"   // utilization, in MiB
#define RESOURCE_TOLERATE "lunvm-tolerate" // cluster property: host failures to admit for
#define RESOURCE_AT       "lunvm-at-"      // + id: a node attribute; the VM has been put there
#define RESOURCE_AT_SCORE "200000"

enum { RESOURCE_ID_BYTES = 128 };

// --- the cluster: resources_cluster.c ------------------------------------------------------------

bool resources_are_enabled(const struct cib *cib);
// Sets the cluster's properties, the fence device and a clone for each volume. Can be repeated.
void resources_enable(struct cib *cib, const struct paths *volumes);
// Removes them and all VMs, and adds the ids of what it has removed.
void resources_disable(struct cib *cib, struct paths *removed);
// The id of a volume's resource, and the name of its node attribute.
void resources_volume_id(const char *mount, char id[RESOURCE_ID_BYTES]);
// The clone of that volume, or NULL.
struct xml *resources_find_volume(const struct cib *cib, const char *mount);
void resources_set_memory(struct cib *cib, struct xml *node_or_vm, uint64_t bytes);
uint64_t resources_get_memory(const struct xml *node_or_vm);
int resources_get_tolerance(const struct cib *cib);
// `prefix` and the name as an XML id. With `unique`, or if the name had to change, a checksum of
// `path` follows.
void resources_make_id(const char *prefix, const char *name, const char *path, bool is_unique,
                       char id[RESOURCE_ID_BYTES]);

// --- VMs: resources_vm.c -------------------------------------------------------------------------

// The VM resource after `previous`, which may be NULL.
struct xml *resources_next_vm(const struct cib *cib, const struct xml *previous);
struct xml *resources_find_vm(const struct cib *cib, const char *directory);
// Stopped. `volumes` are those with its files, all of which resources_find_volume must know.
struct xml *resources_add_vm(struct cib *cib, const char *directory, const struct paths *volumes);
// Makes it depend on these volumes and follow RESOURCE_AT, if it does not yet.
void resources_attach_vm(struct cib *cib, const struct xml *vm, const struct paths *volumes);
// With all constraints that name it.
void resources_remove(struct cib *cib, struct xml *resource);

// Whether the administrator has excluded the VM.
bool resources_is_excluded(const struct cib *cib, const char *directory);
void resources_set_excluded(struct cib *cib, const char *directory, bool is_excluded);

// A parameter of the agent for one action. Pacemaker may restart a VM when a parameter of the
// resource changes, so these belong to the operation; the resource's value is the fallback. NULL if
// there is none; false if the resource lacks that operation.
const char *resources_get_policy(const struct xml *vm, const char *action, const char *name);
bool resources_set_policy(struct cib *cib, struct xml *vm, const char *action, const char *name,
                          const char *value);

void resources_set_started(struct cib *cib, struct xml *vm, bool is_started);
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
// Removes the VM's rules of that kind. `of_others`: also each "with" or "apart" that names it.
void resources_clear_rules(struct cib *cib, const struct xml *vm, enum model_rule_kind kind,
                           bool of_others);
void resources_add_rule(struct cib *cib, const struct xml *vm, enum model_rule_kind kind,
                        const struct xml *other);
// An empty list allows all hosts.
void resources_set_hosts(struct cib *cib, const struct xml *vm, const struct paths *hosts);
// Applies a location constraint to the VM of the model. One that it cannot interpret fixes the VM.
void resources_read_location(const struct xml *constraint, const struct model *model,
                             struct model_vm *vm);
