// SPDX-License-Identifier: Apache-2.0
// I1, I4: nothing of a life lands once a living node takes it for fenced.
#include "tests/sim/cluster/checks/ring3_check.h"
#include "tests/sim/lib/disk.h"

void ring3_check_fenced(struct ring3 *ring3, const struct ring3_life *writer,
                        const struct sim_disk_write *write)
{
    const struct ring3_life *other;
    if (writer->key != RING3_KEY_KEPT && ring3->world->now_ns >= writer->machine->abort_until_ns)
        ring3_fail(ring3, "a write of life %u to %llu landed; the LUN has taken its key away",
                   writer->number, (unsigned long long)write->offset);
    LIST_FOREACH (other, &ring3->lives, link) {
        if (other != writer && ring3_life_has_fenced(other, writer))
            ring3_fail(ring3, "a write of life %u to %llu landed; life %u takes it for fenced",
                       writer->number, (unsigned long long)write->offset, other->number);
    }
}
