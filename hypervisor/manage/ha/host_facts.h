// SPDX-License-Identifier: Apache-2.0
// What only this host knows, recorded in Pacemaker's configuration for the plan (ha_plan.h): its
// memory, the VMs and standbys that are here, and what it lacks for each protected VM.
#pragma once

struct cib;
struct json_object;

// Reads the volumes, so it may hang. Protected VMs that are members of `checked`, which may be
// NULL, are not looked at again, unless they have come here. Returns the new such object, a
// string with the cause of a failure, or NULL while Pacemaker is busy. `copy` is as for
// ha_update_unless_fencing.
struct json_object *host_facts_record(struct cib *copy, struct json_object *checked);
