// SPDX-License-Identifier: Apache-2.0
// Starts and stops a volume. This is where the layers of the file system are wired together: the
// parts are built from the bottom up, and the table of fs/volume/upcalls.h is filled.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "fs/volume/volume.h"

struct lock_service;

// Builds the core: journal (clean by now; none if read-only), cache, locks over `service`,
// allocator, inodes. The gate is open and the lock service has its first view. While another node
// keeps the volume frozen it waits, but for a read-only mount. On an error nothing is left; after
// an I/O error the volume has failed. -ERROR_OLD_RELEASE (rule 88) has been logged. Waits.
int volume_start(struct volume *volume, uint32_t slot, uint64_t incarnation,
                 struct lock_service *service);
// The clean end: no operation is under way and no file open. Everything durable and in place, all
// rights given back, the journal marked clean. Waits. After an error the mount has failed.
int volume_stop(struct volume *volume);
// The end after a failure: nothing is written. No operation is under way any more. Waits.
void volume_abandon(struct volume *volume);

// Whether a lane may have I/O in flight. Lanes do not use `device`.
bool volume_has_lane_io(const struct volume *volume);
// The routes of the direct path count as such I/O until they are recalled. Does not wait.
void volume_recall_routes(struct volume *volume);
