// SPDX-License-Identifier: Apache-2.0
// The VMs' HA rules and policies, and admission control: one record of the store, by the VMs' IDs.
// Pacemaker's configuration is derived from it (docs/internals/high-availability.md). A change is
// ha_rules_load, cib_read, ha_rules_take_over, the edit, ha_rules_derive, ha_rules_save and
// cib_commit. What returns false has put one sentence into `why`.
#pragma once

#include "base/host/paths.h"
#include "hypervisor/manage/ha/policy.h"
#include "hypervisor/manage/pacemaker/resources.h"
#include "hypervisor/store/record.h"

// Texts are spelled as `lunvm ha status` has them, and NULL is the default.
struct vm_rules {
    struct json_object *stored;
    char id[PERSISTENT_ID_BYTES];
    char *directory; // where the VM was last
    bool never, at_boot;
    char *priority, *policies[POLICIES];
    // IDs, by enum model_rule_kind. Only the VM that was given a "with" or an "apart" lists it.
    struct paths others[HA_RULE_KINDS];
    struct paths hosts; // empty: all
    struct paths prefer_hosts;
    uint64_t deleted_s; // when the VM went to the trash, or 0
};

struct ha_rules {
    struct json_object *stored;
    bool is_off;
    uint64_t tolerate;
    struct layout_list vms; // of struct vm_rules
};

struct ha_record {
    struct record record;
    struct ha_rules rules;
};

extern const struct layout vm_rules_layout, ha_rules_layout;

void ha_record_close(struct ha_record *held);
#define HA_RECORD(name)                                                                            \
    __attribute__((cleanup(ha_record_close))) struct ha_record name = {                            \
        .record = {.folder.descriptor = -1, .lock = -1}}

// With `takes`, other changes wait until ha_record_close.
bool ha_rules_load(struct ha_record *held, bool takes, struct text *why);
// Writes only what has changed.
bool ha_rules_save(struct ha_record *held, struct text *why);

// Much cheaper than a look at Pacemaker's configuration.
bool ha_rules_find_preferences(bool *has_any, struct text *why);

struct vm_rules *ha_rules_at(const struct ha_rules *rules, size_t index);
// NULL if that VM has no entry.
struct vm_rules *ha_rules_find(const struct ha_rules *rules, const char *id);
// The VM is in `directory`, and protected. Adds an entry if there is none, which moves the others.
struct vm_rules *ha_rules_enter(struct ha_rules *rules, const char *id, const char *directory);
// Removes the rules of that kind by which other VMs name this one.
void ha_rules_drop_naming(struct ha_rules *rules, enum model_rule_kind kind, const char *id);
// With both, the VM loses all its settings, and the rules that name it.
void ha_rules_remove(struct ha_rules *rules, size_t index);
void ha_rules_exclude(struct ha_rules *rules, const char *id, const char *directory);

// What Pacemaker has for a resource with a VM's ID. `found` is zeroed, and needs layout_release.
void ha_rules_read(const struct cib *cib, const struct xml *resource, struct vm_rules *found);
// Of the ID, the rules and the policies, however they are spelled or ordered. 0 for the defaults.
uint32_t ha_rules_digest(const struct vm_rules *entry);
uint32_t ha_rules_digest_resource(const struct cib *cib, const struct xml *resource);
// Changes what differs in `cib`: the rules between all VMs that have resources, and the other
// settings of `resource`. Then it calls ha_rules_sign, which gives each resource its digest.
bool ha_rules_derive(const struct ha_rules *rules, struct cib *cib, struct xml *resource,
                     struct text *why);
void ha_rules_sign(struct cib *cib);

// --- what others have set in Pacemaker: ha_takeover.c --------------------------------------------

// Adds what an earlier release or an administrator has set there. It looks for the exclusion of the
// VM in `directory`, or with NULL of all. A record that was taken is saved, and `cib` committed.
bool ha_rules_take_over(struct ha_record *held, struct cib *cib, const char *directory,
                        struct text *why);
// The one of Pacemaker, unless that has none, or the 0 with which release 0.4.0 enables it.
uint64_t ha_rules_tolerance(const struct ha_rules *rules, const struct cib *cib);
// Before a VM's resource is removed for its deletion. Its rules stay for as long as the trash could
// return it.
bool ha_rules_retire(const char *id, const char *directory, struct text *why);
