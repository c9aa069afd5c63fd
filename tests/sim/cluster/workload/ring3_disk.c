// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/cluster/workload/ring3_disk.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "base/cleanup.h"
#include "fs/volume/volume.h"

bool ring3_disk_has_power(const struct ring3_disk *disk)
{
    return disk->machine->is_up && disk->machine->up_since_ns == disk->up_since_ns;
}

static void close_file(struct ring3_disk *disk)
{
    operation_end_claim(disk->handle->open, true);
    operation_release(disk->handle->life->volume, disk->handle->open);
    disk->handle->open = NULL;
    ring3_handle_free(disk->handle);
    disk->handle = NULL;
}

static int claim(struct ring3_disk *disk, struct ring3_life *life, struct claim_wish wish)
{
    struct open_file *file;
    int result = operation_open(life->volume, disk->inode, O_RDONLY, &file);
    if (result != 0)
        return result;
    disk->handle = ring3_handle_new(life, file, NULL, O_RDONLY);
    result = operation_claim(life->volume, file, &wish);
    if (result != 0)
        close_file(disk);
    else if (!life->is_killed)
        disk->claim = wish.claim;
    return result;
}

// Its life, which is ending, has released it or is about to.
static void let_go(struct ring3_disk *disk)
{
    while (disk->handle->open != NULL)
        environment_sleep(&disk->machine->ring3->client_node.environment, 20 * RING3_MS);
    ring3_handle_free(disk->handle);
    disk->handle = NULL;
}

// NULL: no worker takes requests. Else `answer` follows.
static struct ring3_life *ask(struct ring3_disk *disk)
{
    if (disk->handle != NULL && (disk->handle->life->is_killed || !disk->handle->life->is_mounted))
        let_go(disk);
    struct ring3_life *life = disk->machine->life;
    if (!ring3_disk_has_power(disk) || life == NULL || !ring3_life_begin(life))
        return NULL;
    if (disk->handle != NULL || disk->claim.node_id == 0)
        return life;
    int result = claim(disk, life, (struct claim_wish){.claim = disk->claim, .resumes = true});
    if (result == -EBUSY && !life->is_killed)
        disk->claim.node_id = 0;
    if (result == 0 || disk->claim.node_id == 0)
        return life;
    ring3_life_end(life);
    return NULL;
}

static int answer(struct ring3_life *life, long result)
{
    bool is_said = ring3_life_may_answer(life);
    ring3_life_end(life);
    return !is_said ? -ENOTCONN : result > 0 ? 0 : (int)result;
}

static int offer(struct ring3_disk *disk, struct ring3_life *life)
{
    int result = operation_offer_claim(life->volume, disk->handle->open);
    if (result == 0 && !life->is_killed)
        disk->claim.node_id = 0;
    close_file(disk);
    return result;
}

void ring3_disk_expect(struct ring3_disk *disk)
{
    struct ring3_life *life = ask(disk);
    if (life == NULL)
        return;
    operation_expect_claim(life->volume, disk->inode);
    ring3_life_end(life);
}

int ring3_disk_take(struct ring3_disk *disk, uint64_t after, uint64_t ticket)
{
    struct claim_wish wish = {
        .claim = {.node_id = disk->machine->node_id}, .after = after, .is_forced = after == 0};
    struct ring3_life *life = ask(disk);
    if (life == NULL)
        return -ENOTCONN;
    memcpy(wish.claim.export_id, &ticket, sizeof(ticket));
    int result = disk->handle != NULL && disk->claim.generation == after ? offer(disk, life) : 0;
    return answer(life, result == 0 && disk->handle == NULL ? claim(disk, life, wish) : result);
}

int ring3_disk_offer(struct ring3_disk *disk)
{
    struct ring3_life *life = ask(disk);
    return life == NULL ? -ENOTCONN
                        : answer(life, disk->handle != NULL ? offer(disk, life) : -ENOENT);
}

static int transfer(struct ring3_disk *disk, bool writes, uint64_t block, uint64_t *number)
{
    struct ring3_life *life = ask(disk);
    if (life == NULL)
        return -ENOTCONN;
    if (disk->handle == NULL)
        return answer(life, -EBUSY);
    struct open_file *file = disk->handle->open;
    CLEANUP_FREE uint64_t *words = block_buffer_new(3 * BLOCK_BYTES);
    memset(words, 0, BLOCK_BYTES);
    words[0] = writes ? *number : 0;
    long result = writes
                      ? operation_write(life->volume, file, block * BLOCK_BYTES, words, BLOCK_BYTES)
                      : operation_read(life->volume, file, block * BLOCK_BYTES, words, BLOCK_BYTES);
    *number = words[0];
    return answer(life, writes && result > 0 ? operation_settle_file(life->volume, file) : result);
}

int ring3_disk_write(struct ring3_disk *disk, uint64_t block, uint64_t number)
{
    return transfer(disk, true, block, &number);
}

int ring3_disk_read(struct ring3_disk *disk, uint64_t block, uint64_t *number)
{
    return transfer(disk, false, block, number);
}

void ring3_disk_end(struct ring3_disk *disk)
{
    struct ring3_life *life = disk->handle != NULL ? disk->handle->life : NULL;
    if (life != NULL && ring3_life_begin(life)) {
        close_file(disk);
        ring3_life_end(life);
    } else if (life != NULL) {
        let_go(disk);
    }
}
