// SPDX-License-Identifier: Apache-2.0
#include "fs/files/awaited_disks.h"

#include "base/runtime/environment.h"
#include "fs/files/inode_table.h"
#include "fs/files/open_inode.h"
#include "fs/volume/volume.h"

static const uint64_t wait_ns = 120 * UINT64_C(1000000000);

void awaited_disk_add(const struct open_inode *open, const uint8_t *offer)
{
    struct awaited_disks *disks = inode_table_awaited_disks(open->volume);
    disks->until_ns = environment_boot_ns(open->volume->environment) + wait_ns;
    disks->each[disks->next] =
        (struct awaited_disk){open->number, open->generation, disks->until_ns, offer};
    disks->next = (disks->next + 1) % AWAITED_DISKS_MAX;
}

void awaited_disk_note_open(struct open_inode *open)
{
    const struct awaited_disks *disks = inode_table_awaited_disks(open->volume);
    uint64_t now_ns = environment_boot_ns(open->volume->environment);
    for (unsigned i = 0; now_ns < disks->until_ns && i < AWAITED_DISKS_MAX; i++) {
        const struct awaited_disk *disk = &disks->each[i];
        if (disk->number == open->number && disk->generation == open->generation &&
            now_ns < disk->until_ns)
            open->awaited_offer = disk->offer;
    }
}

void awaited_disk_remove(struct open_inode *open)
{
    struct awaited_disks *disks = inode_table_awaited_disks(open->volume);
    open->awaited_offer = NULL;
    for (unsigned i = 0; i < AWAITED_DISKS_MAX; i++) {
        if (disks->each[i].number == open->number)
            disks->each[i].until_ns = 0;
    }
}
