// SPDX-License-Identifier: Apache-2.0
// Whether this site's hosts could take the VMs of a plan, as `lunvm start --any` would decide.
#pragma once

#include "hypervisor/manage/plan/site.h"

// `report` is this site's copies_report. Only replicas count, since the others are here already.
bool capacity_check(const struct site *site, struct json_object *report, struct text *why);
