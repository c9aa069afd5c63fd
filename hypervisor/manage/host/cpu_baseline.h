// SPDX-License-Identifier: Apache-2.0
// CPU baselines of a volume and of its VMs. Each file is one line of cpu_features_format, and is
// replaced as a whole:
//
//   VOLUME/.lunvm/cpu/default        the baseline of VMs that have none of their own
//                     nodes/HOST     what that node offers
//
// A baseline becomes a fixed list of features when it is chosen, and vm.json keeps the list. So a
// guest sees the same features at every boot, whichever nodes have come or gone since.
//
// What returns false has put one sentence into `why`.
#pragma once

#include <limits.h>

#include "hypervisor/vm/hardware/hardware.h"

struct machine_options;
struct remarks;
struct text;
struct vm;

enum { CPU_NODES_MAX = 128 };

struct cpu_node {
    char name[HOST_NAME_MAX + 1];
    struct cpu_features features;
};

struct cpu_nodes {
    struct cpu_node each[CPU_NODES_MAX]; // those of one volume by name
    unsigned count;
};

// Where the volume that has `path` is mounted. False, without a sentence, if it is on none.
bool cpu_volume_of(const char *path, char volume[PATH_MAX]);

// Writes this node's record if it is missing or out of date.
bool cpu_volume_record(const char *volume, const struct cpu_features *host, struct text *why);
// The same for every mounted volume, as far as that is possible.
void cpu_volumes_record(void);
bool cpu_volume_forget(const char *volume, const char *node, struct text *why);
// Adds those that `nodes` does not have yet.
bool cpu_volume_read_nodes(const char *volume, struct cpu_nodes *nodes, struct text *why);

// Zeroed features stand for the baseline host.
bool cpu_volume_read_default(const char *volume, struct cpu_features *features, struct text *why);
// Whether it has certainly never been given one, not even the baseline host.
bool cpu_volume_lacks_default(const char *volume);
bool cpu_volume_write_default(const char *volume, const struct cpu_features *features,
                              struct text *why);

// The features of `baseline` for VMs that can run on `host`. Nodes of another vendor, or below the
// x86-64 level, can never run them and do not count.
bool cpu_baseline_resolve(enum hardware_cpu baseline, const struct cpu_features *host,
                          const struct cpu_nodes *nodes, struct cpu_features *features,
                          struct text *why);

bool cpu_baselines_are_equal(const struct cpu_features *a, const struct cpu_features *b);

// False where the VM would be emulated. Its own baseline then waits for a host with KVM.
bool cpu_baseline_applies(const struct machine_options *machine);

// Before a VM that is locked starts here: gives it the features of its baseline if it does not
// have them yet, and saves them in vm.json. If it has a baseline, this node is recorded too.
bool cpu_baseline_settle(struct vm *vm, struct text *why);
// Tells of each other node of the cluster that is not among those.
void cpu_nodes_hint_unrecorded(const struct cpu_nodes *recorded, const struct remarks *remarks);
