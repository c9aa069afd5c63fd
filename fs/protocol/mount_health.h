// SPDX-License-Identifier: Apache-2.0
// Whether a mount can be used, as its daemon sees it. This never touches the volume, so it also
// answers while the LUN or another node does not.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct json_object;
struct text;

enum mount_state {
    MOUNT_RUNNING,
    MOUNT_WAITING, // has the LUN, but waits for quorum or for another node
    MOUNT_STALLED, // the LUN does not respond
    MOUNT_JOINING, // is no member yet, or rejoins after a restart, a crash or a fence
    MOUNT_DEAD,    // in the kernel's table, without a daemon
    MOUNT_ABSENT,
};

// This file of the volume (run_lock.h) exists from when a rejoining node has seen that the others
// have continued without it, until it has joined.
#define MOUNT_REPLACED_SUFFIX ".replaced"

enum { MOUNT_REASON_BYTES = 256 };

struct mount_health {
    enum mount_state state;
    bool needs_fsck;
    bool is_unadopted;               // mounted from a copy of its LUN (rule 150)
    bool has_lost_data;              // the answer to "nodes" lists it
    bool has_claims_at_limit;        // the same
    bool is_replaced;                // joining, and other nodes may have taken its disks meanwhile
    bool is_fully_responsive;        // running, and no node is stalled or being recovered
    char reason[MOUNT_REASON_BYTES]; // what the daemon waits for; may be empty
};

// `directory` is a mount point as the kernel's table spells it. Needs root.
void mount_health_read(const char *directory, struct mount_health *health);
// The part of that which the volume's daemon knows. Whether it is still mounted is not checked.
void mount_health_read_daemon(const uint8_t volume_id[16], struct mount_health *health);
// Any other request to that mount's daemon: its result, which is the caller's, or NULL.
struct json_object *mount_health_ask(const char *directory, const char *verb,
                                     struct json_object *arguments);
const char *mount_state_name(enum mount_state state);
// False with a sentence in `why` if `path` is spelled as below a mount on which it would hang.
bool mount_health_check_path(const char *path, struct text *why);
// A number that changes whenever a worker of any volume starts on this host. Cheap.
uint64_t mount_health_stamp(void);
// A time limit for something that may have to wait until a node is fenced: `spare_ms` more than the
// settings of any volume of this host allow for that. Touches no volume.
uint64_t mount_health_outlast_fence(uint64_t spare_ms);
