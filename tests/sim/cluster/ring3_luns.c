// SPDX-License-Identifier: Apache-2.0
// In half of the histories in which the LUN becomes larger, what it gains is another LUN: a machine
// can open it once it has it, and until then the node there sees nothing of it. Its bytes stand
// behind those of the first one on the simulated disk, so that whoever looks at that finds all of
// the volume.
//
// Two LUNs are offered, equally large, and some machines have only the first one for a while: who
// has opened that must not count for the other. In half of these histories whoever adds the first
// one is interrupted, with all others having opened it. A third one comes when all is quiet.
#include "base/check.h"
#include "base/error.h"
#include "base/text.h"
#include "fs/admin/volume_change.h"
#include "fs/admin/volume_luns.h"
#include "fs/volume/volume.h"
#include "tests/sim/cluster/ring3.h"
#include "tests/sim/lib/disk.h"

enum { FIRST_OFFERED = 1, SECOND_OFFERED, LAST_OFFERED, OFFERS }; // an id modulo OFFERS: which one

bool ring3_has_luns(const struct ring3 *ring3)
{
    return ring3->options.seed % 8 == 6 && ring3_grow_rest(ring3) > 0;
}

// --- what a machine has --------------------------------------------------------------------------

struct ring3_life *ring3_life_of_access(struct lun_access *access)
{
    return (struct ring3_life *)(void *)((char *)access - offsetof(struct ring3_life, access));
}

void ring3_life_set_size(struct ring3_life *life, uint64_t size_bytes)
{
    sim_disk_show(life->path, size_bytes);
    life->path->size_bytes = life->gated->size_bytes = life->recovery->size_bytes = size_bytes;
}

static int add(struct lun_access *access, const struct geometry *geometry, uint32_t number,
               bool is_new, struct text *why)
{
    struct ring3_life *life = ring3_life_of_access(access);
    struct ring3 *ring3 = life->ring3;
    uint64_t id = geometry->further_luns[number - 1].id % OFFERS;
    (void)is_new;
    environment_sleep(&life->world_node.environment, ring3_between(ring3, 0, 300 * RING3_MS));
    if (life->is_killed)
        return -EIO;
    if ((life->machine->luns & 1u << id) == 0) {
        text_add(why, "n%u does not have LUN %u", life->machine->node_id, (unsigned)id);
        return -ERROR_LUN_MISSING;
    }
    ring3_trace(ring3, "life %u opens LUN %u", life->number, (unsigned)id);
    ring3_life_set_size(life, id == LAST_OFFERED ? ring3->lun_bytes
                                                 : ring3->lun_bytes - RING3_LAST_BYTES);
    return 0;
}

static void drop(struct lun_access *access, uint32_t number)
{
    struct ring3_life *life = ring3_life_of_access(access);
    (void)number;
    ring3_trace(life->ring3, "life %u gives a LUN back", life->number);
    ring3_life_set_size(life, life->volume->geometry.block_count * BLOCK_BYTES);
}

void ring3_luns_init(struct ring3_life *life)
{
    life->access = (struct lun_access){.add = add, .drop = drop};
}

static bool is_interrupted(const struct ring3 *ring3)
{
    return ring3->options.seed / 8 % 2 == 0;
}

void ring3_luns_begin(struct ring3_machine *machine)
{
    bool has_first = is_interrupted(machine->ring3) || machine->node_id % 2 == 0;
    machine->luns = has_first ? 1u << FIRST_OFFERED : 0;
}

void ring3_luns_show(struct ring3_machine *machine, bool is_last)
{
    machine->luns |= 1u << FIRST_OFFERED | 1u << SECOND_OFFERED;
    if (is_last)
        machine->luns |= 1u << LAST_OFFERED;
    ring3_trace(machine->ring3, "n%u has %s LUNs", machine->node_id, is_last ? "all" : "both");
}

// --- adding one ----------------------------------------------------------------------------------

// Each time it is labelled anew.
static uint64_t label(struct ring3 *ring3, uint64_t which)
{
    return ++ring3->lun_labels * OFFERS + which;
}

static int offer(struct ring3_life *life, uint64_t which)
{
    struct volume_laggard laggard;
    TEXT(why, 256);
    int result = volume_luns_add(life->volume, label(life->ring3, which), &laggard, &why);
    ring3_trace(life->ring3, "life %u adds LUN %u: %s %s", life->number, (unsigned)which,
                error_text(result), laggard.node_name);
    return result;
}

// Its nodes have opened it, and said so, when nobody goes on with it.
static int offer_in_vain(struct ring3_life *life)
{
    TEXT(why, 256);
    int result = volume_luns_name(life->volume, label(life->ring3, FIRST_OFFERED), &why);
    ring3_trace(life->ring3, "life %u names LUN %u and is interrupted: %s", life->number,
                (unsigned)FIRST_OFFERED, error_text(result));
    environment_sleep(&life->world_node.environment, 3 * life->lease.beat_ns);
    return -EINTR;
}

int ring3_luns_add(struct ring3_life *life, bool is_last)
{
    if (is_last)
        return offer(life, LAST_OFFERED);
    if (life->volume->lun_count > 0) // one has joined
        return -EALREADY;
    int result = is_interrupted(life->ring3) ? offer_in_vain(life) : offer(life, FIRST_OFFERED);
    return result != 0 && volume_check(life->volume) == 0 ? offer(life, SECOND_OFFERED) : result;
}

// Whether `other` has opened the LUNs on which the volume stands for `life`.
bool ring3_luns_agree(const struct ring3_life *life, const struct ring3_life *other)
{
    const struct volume *volume = life->volume;
    uint32_t used = geometry_used_lun_count(&volume->geometry);
    bool agree = other->volume->lun_count >= used;
    for (uint32_t i = 0; i < used && agree; i++)
        agree = other->volume->lun_ids[i] == volume->lun_ids[i];
    return agree;
}
