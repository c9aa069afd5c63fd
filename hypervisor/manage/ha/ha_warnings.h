// SPDX-License-Identifier: Apache-2.0
// What keeps protected VMs from running, or from restarting after the next failure. `lunvm ha
// status`, the events and the metrics all come from this list.
#pragma once

#include "hypervisor/manage/pacemaker/cib.h"

struct json_object;
struct paths;

// An array of {"kind", "directory", "text"}, which is the caller's. The directory is "" for the
// whole cluster. Kinds: off, crashed, no-host, rule, tolerance, volume and configuration.
struct json_object *ha_warnings_find(const struct cib *cib);
// Whether a host lacks an agent, by Pacemaker's record. Then `sentence` says so.
bool ha_warnings_of_agents(const struct cib *cib, struct text *sentence);
// Adds a sentence for each option of Pacemaker that keeps it from restarting VMs.
void ha_warnings_of_options(const struct cib *cib, struct paths *sentences);
// For a VM that runs, and its resource or NULL: advice if Pacemaker would not restart it, else
// NULL.
const char *ha_warnings_of_running(const struct cib *cib, const struct xml *resource,
                                   const char *directory);
