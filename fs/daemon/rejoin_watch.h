// SPDX-License-Identifier: Apache-2.0
// While a node rejoins, the worker looks whether the others have continued without it: the node has
// no slot any more, and another node has one. Only then may its disks have another owner (rule
// 112). The answer is the file MOUNT_REPLACED_SUFFIX, which outlasts a failed attempt.
#pragma once

#include "base/runtime/environment.h"
#include "fs/control/status.h"

struct block_device;
struct rejoin_watch;

// `source` names the volume and the cluster that is joining, and outlives the result. Never NULL.
struct rejoin_watch *rejoin_watch_start(struct environment *environment, struct block_device *lun,
                                        const struct status_source *source);
// Waits for a read that is under way, and frees it. NULL is ignored.
void rejoin_watch_stop(struct rejoin_watch *watch);
// When the node has joined, and before it serves.
void rejoin_watch_forget(const uint8_t volume_id[16]);
