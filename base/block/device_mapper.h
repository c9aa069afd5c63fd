// SPDX-License-Identifier: Apache-2.0
// What only device-mapper's control device tells about a map. Asking it takes CAP_SYS_ADMIN.
//
// Whether a multipath device queues for ever when all of its paths are lost is read from the table
// that is active in the kernel, not from a configuration file that multipathd may have overruled.
//
//   features of the table     multipath.conf            what happens without a path
//   0                         no_path_retry fail        an error at once: bounded
//   1 queue_if_no_path        no_path_retry queue       waits for a path
//   1 queue_if_no_path        no_path_retry N           waits until multipathd ends it: if it lives
//
// The last two look alike, and multipathd may be dead: both count as queueing, unless
// dm_multipath's own parameter queue_if_no_path_timeout_secs bounds them.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

enum { DEVICE_MAPPER_TYPES_MAX = 8, DEVICE_MAPPER_TYPE_BYTES = 16 };

// The distinct target types of a map's active table: "linear", "thin" ...
struct device_mapper_types {
    unsigned count; // 0: they cannot be read, or are too many
    char names[DEVICE_MAPPER_TYPES_MAX][DEVICE_MAPPER_TYPE_BYTES];
};

// Does no I/O, and does not read the table's parameters, which may hold a key.
void device_mapper_read_types(dev_t device, struct device_mapper_types *types);

// Whether a line of a multipath table (what stands behind the target's name) says queue_if_no_path.
// True also for what cannot be read: the cautious answer.
bool device_multipath_table_queues(const char *table);

// Whether the device's active table queues. True when it cannot be read.
bool device_multipath_queues(dev_t device);

// Fails or reinstates one path of a map, as multipathd does. multipathd also reinstates a working
// path by itself at its next check. 0 or a negative errno.
int device_multipath_set_failed(dev_t map, dev_t path, bool is_failed);
