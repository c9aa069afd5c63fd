// SPDX-License-Identifier: Apache-2.0
// Whether the volume is mounted from its own LUN, or from a copy that nobody has adopted (rule
// 150). On the core's thread.
#pragma once

#include <stdbool.h>

struct own_lun;
struct volume;

struct own_lun_config {
    struct volume *volume;
    int descriptor; // of its first LUN
    // Whether another member says that its LUN is the volume's own. Waits.
    bool (*ask_others)(void *context);
    void *context;
};

// Never NULL. Waits.
struct own_lun *own_lun_new(const struct own_lun_config *config);
// Once the volume is started: asks the others if need be, and from then on keeps the superblock
// current. Waits.
void own_lun_start(struct own_lun *own);
// Before the volume stops. NULL is allowed. Waits.
void own_lun_free(struct own_lun *own);

// NULL is allowed, and is no copy.
bool own_lun_is_unadopted(struct own_lun *own);
// As volume_change_superblock. Waits.
int own_lun_adopt(struct own_lun *own);
