// SPDX-License-Identifier: Apache-2.0
// The SAN LUNs below a volume and their paths, from sysfs. Partitions and logical volumes are
// followed down; local disks and files are left out. No I/O goes to a device.
#pragma once

#include <limits.h>
#include <stdbool.h>

#include "fs/probe/lun_stack.h"

struct volume_facts;

enum { LUN_PATHS_MAX = 64, LUN_TIMEOUT_OFF = -1 };

enum lun_transport { TRANSPORT_OTHER, TRANSPORT_ISCSI, TRANSPORT_FC, TRANSPORT_NVME_FABRICS };

struct lun_path {
    char name[LUN_NAME_BYTES]; // "sdb", or of an NVMe controller "nvme1"
    char number[32];           // "8:16"; "" for a controller
    char state[32];            // as sysfs has it: "running", "live", "transport-offline" ...
    enum lun_transport transport;
    // Seconds, or LUN_TIMEOUT_OFF.
    long failover_s; // SCSI: until I/O on a lost path fails, so that another path can be used
    long loss_s;     // NVMe: until the host stops reconnecting
};

struct lun_paths {
    char name[LUN_NAME_BYTES]; // the kernel's name of the disk or multipath map
    char device[PATH_MAX];     // its name in /dev
    bool is_map;               // of dm-multipath
    unsigned count;
    struct lun_path paths[LUN_PATHS_MAX];
};

// Whether its transport is up, and dm-multipath has not failed it. `map_status` is the output of
// `dmsetup status` for its map, or "".
bool lun_path_works(const struct lun_path *path, const char *map_status);

// The paths of the disk or multipath map that the kernel calls `name`. A loop device has none.
void lun_paths_read(const char *name, struct lun_paths *lun);

typedef void lun_paths_visitor(const struct volume_facts *volume, const struct lun_paths *lun);

// Calls `visit`, unless it is NULL, for each LUN of the volume. Returns their number.
unsigned lun_paths_visit(const struct volume_facts *volume, lun_paths_visitor *visit);
