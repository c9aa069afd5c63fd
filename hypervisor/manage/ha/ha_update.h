// SPDX-License-Identifier: Apache-2.0
// Changes Pacemaker's configuration together with the plan (ha_plan.h), as one transaction. Hosts
// need no lock for it, which a failed host could hold: of two updates, the later one starts over.
#pragma once

#include "hypervisor/manage/pacemaker/cib.h"

// Gets the configuration as it is now, perhaps several times.
typedef void ha_edit(struct cib *cib, void *context);

// `change` may be NULL. False with a sentence in `why`, also without quorum: when the hosts join
// again, Pacemaker keeps the configuration that has had more changes.
bool ha_update(ha_edit *change, void *context, struct text *why);
// The same for periodic work, but while ha_update_yields it commits nothing and returns true. A
// change would make Pacemaker drop the starts that it has scheduled after the fence, and schedule
// them again, which takes a second or more. The agent of the first start renews the plan.
// The first attempt takes over `copy`, unless that is unread.
bool ha_update_unless_fencing(struct cib *copy, ha_edit *change, void *context, struct text *why);
// Commits the changes of a configuration that cib_is_current, and their plan, as one change. With
// two, each host's watcher would try to make the second. False if nothing has been committed.
bool ha_update_at_once(struct cib *cib);

// In the first minute of a fence. One that fails can stay pending until an administrator acts.
bool ha_update_yields(const struct cib *cib);
// resources_set_running and resources_set_off for a `key` of resources_find_vm, if it has a
// resource.
bool ha_update_running(const char *key, const char *host, struct text *why);
bool ha_update_off(const char *key, const char *cause, struct text *why);
// Only records the host, and leaves alone whether the VM is to run.
bool ha_update_home(const char *key, const char *host, struct text *why);
