// SPDX-License-Identifier: Apache-2.0
#include "fs/export/ownership.h"

#include <endian.h>
#include <errno.h>
#include <string.h>

#include "base/memory.h"
#include "base/sabotage.h"
#include "fs/export/vhost/vhost_owner.h"
#include "fs/files/open_file.h"
#include "fs/files/open_inode.h"
#include "fs/operations/claim_exchange.h"
#include "fs/operations/claim_request.h"

// The history of a guest that was refused before it ever owned the disk. No record has it.
static const uint64_t refused_generation = INT64_MAX;

// An offer's export ID: the position's digest, little-endian, then this tag. The tag's first byte
// is even, where that of a random export ID is odd.
enum { DIGEST_BYTES = 8 };
static const uint8_t offer_tag[8] = {'v', 'h', 'o', 's', 't', 'p', 'o', 's'};

void ownership_make_label(uint64_t digest, uint8_t label[16])
{
    uint64_t stored = htole64(digest);
    memcpy(label, &stored, DIGEST_BYTES);
    memcpy(label + DIGEST_BYTES, offer_tag, sizeof(offer_tag));
}

static bool is_offer(const struct disk_claim *found)
{
    return found->node_id != 0 &&
           memcmp(found->export_id + DIGEST_BYTES, offer_tag, sizeof(offer_tag)) == 0;
}

static bool is_offer_for(const struct disk_claim *found, const struct vhost_position *position)
{
    uint8_t label[16];
    ownership_make_label(position->digest, label);
    return is_offer(found) && (memcmp(found->export_id, label, sizeof(label)) == 0 ||
                               SABOTAGE(disk_offer_for_any_guest));
}

// The generation is not compared: a worker can die between taking the disk and saving that.
static bool is_own_claim(const struct ownership *ownership, const struct disk_claim *found)
{
    return found->node_id == ownership->claim.node_id &&
           memcmp(found->export_id, ownership->claim.export_id, sizeof(found->export_id)) == 0;
}

// No guest runs on it any more. An ID of zeroes is an offer of lunvm, whose VM may be saved.
static bool is_abandoned(const struct ownership *ownership, const struct disk_claim *found)
{
    if (memory_is_zero(found->export_id, sizeof(found->export_id)))
        return false;
    return found->node_id == ownership->claim.node_id ||
           (ownership->is_gone != NULL &&
            ownership->is_gone(ownership->is_gone_context, found->node_id));
}

// The table in ownership.h: 0, -EBUSY or -ESTALE.
static int decide(const struct ownership *ownership, const struct disk_claim *found,
                  const struct vhost_position *position)
{
    const struct disk_claim *own = &ownership->claim;
    bool is_own_offer =
        is_offer(found) && found->node_id == own->node_id && found->generation == own->generation;
    if (is_own_claim(ownership, found) || is_own_offer || is_offer_for(found, position))
        return 0;
    if (own->generation != 0 && !SABOTAGE(disk_history_ignored))
        return -ESTALE;
    if (found->node_id == 0)
        return 0;
    if (!position->is_initial && !SABOTAGE(disk_restored_as_new))
        return -ESTALE;
    return is_abandoned(ownership, found) ? 0 : -EBUSY;
}

static int read_claim(const struct ownership *ownership, const struct open_file *file,
                      struct disk_claim *found)
{
    return operation_get_claim(ownership->volume, file->inode->number, found);
}

// -ESTALE: the record is no longer `found`.
static int take_from(struct ownership *ownership, struct open_file *file,
                     const struct disk_claim *found)
{
    struct claim_wish wish = {.claim = ownership->claim,
                              .resumes = is_own_claim(ownership, found),
                              .receipts = ownership->receipts,
                              .ring = ownership->ring};
    wish.claim.generation = found->generation;
    int result = operation_claim_from(ownership->volume, file, &wish, found);
    if (result != 0)
        return result == -EBUSY ? -EAGAIN : result;
    ownership->claim = wish.claim;
    ownership->is_owner = true;
    return 0;
}

int ownership_resume(struct ownership *ownership, struct open_file *file)
{
    struct disk_claim found;
    int result = read_claim(ownership, file, &found);
    if (result != 0 || !is_own_claim(ownership, &found))
        return result;
    result = take_from(ownership, file, &found);
    if (result == 0)
        return ownership->save(ownership);
    return result == -ESTALE || result == -EAGAIN ? 0 : result; // another node was faster
}

// Without a history the guest would get the disk as soon as its present user has finished.
static int refuse(struct ownership *ownership)
{
    if (ownership->claim.generation == 0 && !SABOTAGE(disk_refusal_forgotten)) {
        ownership->claim.generation = refused_generation;
        ownership->save(ownership);
    }
    return -ESTALE;
}

int ownership_take(struct ownership *ownership, struct open_file *file,
                   const struct vhost_position *position, uint32_t *holder)
{
    while (!ownership->is_owner) {
        struct disk_claim found;
        int result = read_claim(ownership, file, &found);
        if (result != 0)
            return result;
        *holder = found.node_id;
        result = decide(ownership, &found, position);
        if (result == -EBUSY && operation_expire_claim(ownership->volume, file, false) > 0)
            continue;
        if (result != 0)
            return result == -ESTALE ? refuse(ownership) : result;
        result = take_from(ownership, file, &found);
        if (result != 0 && result != -ESTALE)
            return result;
    }
    return ownership->save(ownership);
}

// Every new guest has the initial position, so outside a migration it identifies none.
int ownership_offer(struct ownership *ownership, struct open_file *file,
                    const struct vhost_position *position)
{
    uint8_t label[16];
    if (!ownership->is_owner)
        return 0;
    ownership_make_label(position->is_initial && !position->is_logged ? 0 : position->digest,
                         label);
    int result = operation_offer_claim_as(ownership->volume, file, label);
    operation_end_claim(file, true);
    ownership->is_owner = false;
    return result;
}

// An offer, or what this node left behind when it was rebooted.
static int withdraw_own_record(const struct ownership *ownership, struct open_file *file)
{
    struct disk_claim found;
    int result = read_claim(ownership, file, &found);
    if (result != 0 || found.node_id != ownership->claim.node_id ||
        !is_abandoned(ownership, &found))
        return result;
    return operation_withdraw_offer(ownership->volume, file, &found);
}

// The history ends first: if the worker dies in between, the next guest here finds a record of its
// own node and takes it.
int ownership_release(struct ownership *ownership, struct open_file *file)
{
    bool was_owner = ownership->is_owner;
    ownership->claim.generation = 0;
    ownership->is_owner = false;
    int saved = ownership->save(ownership);
    int result =
        was_owner ? operation_end_claim(file, false) : withdraw_own_record(ownership, file);
    if (result == 0 && was_owner)
        result = operation_sync_file(ownership->volume, file, false);
    return result != 0 ? result : saved;
}
