// SPDX-License-Identifier: Apache-2.0
// A child process that serves the disks of a backup as raw, read-only NBD exports. It ends with the
// calling thread.
#pragma once

#include <stdatomic.h>

#include "hypervisor/manage/backup/series.h"

#define DISK_SERVER_SOCKET "%s/disk%u" // in the directory, by the disk's index

// In memory that both processes share.
struct served_disks {
    unsigned count;
    uint32_t sector_bytes[MACHINE_DISKS_MAX];
    atomic_uint failures;           // of reads; counted before the client gets the error
    char problem[SERIES_WHY_BYTES]; // of the first one
};

// Returns when the sockets listen. NULL with one sentence in `why`. The caller has one thread.
const struct served_disks *disk_server_start(const char *place, const char *backup,
                                             const char *directory, struct text *why);
