// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/revert.h"

#include <sys/param.h>

#include "base/text.h"
#include "hypervisor/engine/engine.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/moving/arrival.h"
#include "hypervisor/manage/cluster/shared_files.h"
#include "hypervisor/manage/cluster/start_checks.h"
#include "hypervisor/vm/card_pool.h"
#include "hypervisor/vm/catalog/snapshot.h"
#include "hypervisor/vm/catalog/vm_id.h"

// Not arrival_open, which looks for the disks where the revert is yet to put them. The guest that
// runs will have returned its memory by then.
static bool can_continue(const struct vm *vm, const char *snapshot, const struct vm *then,
                         struct text *why)
{
    static struct arrival arrival;
    arrival = (struct arrival){.is_of_snapshot = true};
    text_init(&arrival.why, arrival.why_bytes, sizeof(arrival.why_bytes));
    snapshot_path(vm, snapshot, SNAPSHOT_STATE, arrival.name);
    bool can = state_file_open(&arrival.from, arrival.name, &arrival.why) &&
               state_file_get_head(&arrival.from, &arrival.manifest, &arrival.places);
    arrival.manifest.resident_bytes -=
        MIN(arrival.manifest.resident_bytes, vm->machine.memory_bytes);
    can = can && engine_of(&then->machine)->can_receive(&arrival, then);
    if (!can)
        text_fail(why, arrival.why.code, "%s", arrival.why.bytes);
    arrival_end(&arrival);
    return can;
}

bool revert_check_running(const struct vm *vm, const char *snapshot, struct vm *then,
                          struct text *why)
{
    TEXT(obstacle, 2 * PATH_MAX);
    if (!snapshot_check_revert(vm, snapshot, why) || !snapshot_load(then, vm, snapshot, why))
        return false;
    if (start_checks_pass(then, START_FORECAST, &obstacle) && maintenance_admits(then, &obstacle) &&
        card_pool_check(then, vm_id_find, &obstacle) &&
        (!snapshot_has(vm, snapshot, SNAPSHOT_STATE) ||
         can_continue(vm, snapshot, then, &obstacle)))
        return true;
    text_fail(why, code_or(&obstacle, CODE_START),
              "%s could not run on its host after the revert: %s", vm->name, obstacle.bytes);
    vm_unload(then);
    return false;
}
