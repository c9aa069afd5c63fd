// SPDX-License-Identifier: Apache-2.0
// The reservation commands of one protocol, on a descriptor of one path. The contracts are those of
// struct reservation_commands. For base/block/reservation_device.c alone.
#pragma once

#include "base/block/reservation.h"

struct reservation_protocol {
    int (*register_key)(int path, uint64_t old_key, uint64_t key, bool replaces);
    int (*reserve)(int path, uint64_t key);
    int (*preempt)(int path, uint64_t key, uint64_t victim);
    int (*report)(int path, struct reservation_report *report);
    int (*drain)(int path, bool follows_preempt);
    // Whether `key` was registered under this iSCSI name. NULL: the protocol has no such names.
    bool (*is_of_name)(int path, uint64_t key, const char *name);
    const char *(*fence_method)(int path);
    int (*erase)(int path, uint64_t key); // may be NULL
    int (*persists)(int path);            // as reservation_device_persists
};

const struct reservation_protocol *reservation_protocol_scsi(void);
// Other devices get the same requests, and answer -EOPNOTSUPP.
const struct reservation_protocol *reservation_protocol_nvme(void);
