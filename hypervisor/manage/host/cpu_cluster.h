// SPDX-License-Identifier: Apache-2.0
// The cluster's default CPU baseline, a record of the store. A start reads only the file on the
// VM's volume (cpu_baseline.h), so that it needs neither root nor the store, and is the same on a
// host of release 0.4.0. A volume without that file gets it from the record.
//
// All of it needs root. What returns false has put one sentence into `why`.
#pragma once

#include "hypervisor/manage/host/cpu_baseline.h"
#include "hypervisor/store/layout.h"

extern const struct layout cpu_cluster_layout;

// Also replaces the default of every mounted volume. It can be repeated.
bool cpu_cluster_set(const struct cpu_features *features, struct text *why);
// A default that all volumes have becomes the cluster's, which takes over that of release 0.4.0.
// Otherwise the cluster's goes to each volume that has none, if its recorded nodes can run it.
bool cpu_cluster_tend(struct text *why);
// Before the VMs of `volume` move to `successor`: gives that their default, if it has none.
bool cpu_cluster_pass_on(const char *volume, const char *successor, bool *is_passed,
                         struct text *why);
