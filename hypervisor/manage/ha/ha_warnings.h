// SPDX-License-Identifier: Apache-2.0
// What keeps protected VMs from running, or from restarting after the next failure. `lunvm ha
// status`, the events and the metrics all come from this list.
#pragma once

#include "hypervisor/manage/pacemaker/cib.h"

struct json_object;

// An array of {"kind", "directory", "text"}, which is the caller's. The directory is "" for the
// whole cluster. Kinds: off, crashed, no-host, rule, tolerance, volume and configuration.
struct json_object *ha_warnings_find(const struct cib *cib);
