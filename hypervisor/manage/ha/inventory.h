// SPDX-License-Identifier: Apache-2.0
// The model of this cluster as it is now: VMs from the volumes, hosts from corosync and from their
// listeners, and rules from Pacemaker.
#pragma once

#include "base/host/paths.h"
#include "hypervisor/link/nodes.h"
#include "hypervisor/manage/pacemaker/resources.h"
#include "hypervisor/manage/placement/model.h"

struct vm;

struct inventory_wish {
    const char *directory;     // of a VM that must be in it, and that hosts are asked about
    uint64_t measure_ms;       // 0: load is estimated from the VMs' sizes
    uint64_t disk_bytes_per_s; // that a host can transfer; 0: the default
    uint64_t unasked;          // hosts that may have just died, and are not waited for
    uint64_t report_ms;        // for the answer of each host; 0: the default
    bool is_eager;             // a VM that has just started or moved is not fixed
};

struct inventory {
    struct model model;
    struct nodes nodes;
    struct paths directories;    // of model.vms, sorted
    struct xml **resources;      // the same; NULL: Pacemaker does not have it
    bool *has_moved;             // the same; by this command, and Pacemaker does not know yet
    uint64_t reported;           // hosts whose listener has told its capacity
    uint64_t measured;           // ... and its load
    char *objections[NODES_MAX]; // of each host, to the VM of the wish
    struct paths astray;         // VMs whose lock names a host that is no node
    struct paths immobile;       // running VMs that their engine cannot migrate; they are fixed
    // By host: VMs that it runs and that no volume lists, such as one that was moved while it ran.
    struct paths unlisted[NODES_MAX];
    struct paths missing_volumes[NODES_MAX]; // by host: those of ours that it cannot use
};

// `cib` may be unread, and must outlive the result. NULL with a sentence in `why`.
struct inventory *inventory_read(const struct cib *cib, const struct inventory_wish *wish,
                                 struct text *why);
void inventory_free(struct inventory *inventory);
void inventory_cleanup(struct inventory **inventory);
#define CLEANUP_INVENTORY __attribute__((cleanup(inventory_cleanup)))

// Reads again what comes from `cib`, which has been changed.
void inventory_follow(struct inventory *inventory, const struct cib *cib);
// Records the hosts' memory and the VMs' demands for the plan.
void inventory_publish(const struct inventory *inventory, struct cib *cib);

// The name of a VM that runs, but no host is known to have it; or NULL.
const char *inventory_find_astray(const struct inventory *inventory);
// The index, or model.vm_count.
size_t inventory_find_vm(const struct inventory *inventory, const char *directory);
// Ignores letter case and a domain if that leaves one host. MODEL_NOWHERE with a sentence in `why`.
int inventory_find_host(const struct inventory *inventory, const char *name, struct text *why);
