// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/dependents/dependents.h"

#include <errno.h>
#include <string.h>

#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/ha/protection.h"
#include "hypervisor/manage/records/history_files.h"
#include "hypervisor/vm/card_pool.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/vm.h"

enum { WHY_BYTES = 2 * PATH_MAX };

struct change {
    const struct vm *vm;
    struct persistent_id id;
    const char *from; // NULL: the VM was deleted
    bool skips_ha;
};

// A claim on the volume that the VM has left stays, and keeps the address from that one's VMs.
static bool follow_addresses(const struct change *change, struct text *why)
{
    return card_pool_claim(change->vm, vm_id_find, why);
}

static bool drop_addresses(const struct change *change, struct text *why)
{
    (void)why; // a claim that stays is void
    card_pool_release(change->vm);
    return true;
}

static bool follow_graphs(const struct change *change, struct text *why)
{
    struct history_place from, to;
    if (!history_place_of_key(&from, change->id.first, change->from) ||
        !history_place_of_key(&to, change->id.first, change->vm->directory) ||
        history_move(&from, &to))
        return true;
    text_fail(why, code_of_errno(errno), "%s", strerror(errno));
    return false;
}

static bool drop_graphs(const struct change *change, struct text *why)
{
    struct history_place place;
    (void)why; // a file that stays expires
    if (history_place_of_key(&place, change->id.first, change->vm->directory))
        history_remove(&place);
    return true;
}

static bool follow_protection(const struct change *change, struct text *why)
{
    return change->skips_ha || protection_follow(change->vm, change->from, why);
}

static bool drop_protection(const struct change *change, struct text *why)
{
    return change->skips_ha || protection_drop(change->vm, why);
}

typedef bool step(const struct change *change, struct text *why);

static const struct kind {
    const char *name;
    step *follow, *drop; // NULL: there is nothing to do
} kinds[] = {
    {"HA settings", follow_protection, drop_protection},
    {"MAC addresses", follow_addresses, drop_addresses},
    {"graphs", follow_graphs, drop_graphs},
    // These two look the ID up each time. They keep a deleted VM, and fail until it is taken out:
    // the VM that is restored in its place would otherwise be unprotected without a sign.
    {"backup jobs", NULL, NULL},
    {"recovery plans", NULL, NULL},
    // It lies on a host that is down. Any command that locks the VM voids the entry.
    {"entry of a resume list", NULL, NULL},
};

static bool apply(const struct change *change, struct text *why)
{
    unsigned failed_count = 0;
    for (const struct kind *kind = kinds; kind < kinds + sizeof(kinds) / sizeof(kinds[0]); kind++) {
        step *run = change->from != NULL ? kind->follow : kind->drop;
        TEXT(problem, WHY_BYTES);
        if (run != NULL && !run(change, &problem))
            text_fail(why, problem.code, "%sits %s: %s", failed_count++ > 0 ? "; " : "", kind->name,
                      problem.bytes);
    }
    return failed_count == 0;
}

bool dependents_follow(const char *from, const char *to, bool skips_ha, struct text *why)
{
    static struct vm vm;
    struct change change = {.vm = &vm, .from = from, .skips_ha = skips_ha};
    if (!vm_load(&vm, to, why))
        return false;
    bool is_done = vm_id_read(&vm, &change.id, why);
    if (is_done) {
        text_copy(vm.id, sizeof(vm.id), change.id.text);
        vm_id_remember(vm.id, vm.directory);
        is_done = apply(&change, why);
    }
    vm_unload(&vm);
    return is_done;
}

bool dependents_drop(const struct vm *vm, const struct persistent_id *id, bool skips_ha,
                     struct text *why)
{
    return apply(&(struct change){.vm = vm, .id = *id, .skips_ha = skips_ha}, why);
}
