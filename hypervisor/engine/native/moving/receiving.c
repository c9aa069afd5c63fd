// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/moving/receiving.h"

#include <errno.h>
#include <string.h>

#include "base/host/path_beneath.h"
#include "hypervisor/engine/native/moving/following.h"
#include "hypervisor/engine/native/moving/kept_memory.h"
#include "hypervisor/engine/native/moving/page_streams.h"
#include "hypervisor/engine/native/moving/saved_msrs.h"
#include "hypervisor/link/moving/step.h"

struct receiving {
    struct arrival *arrival;
    const struct vm *vm;
    struct arrival_target *target;
    struct section_stream machine, spool;
    char spool_path[VM_PATH_BYTES];
};

static bool welcome(struct receiving *r)
{
    struct arrival *arrival = r->arrival;
    if (!remote_ram_get(&r->target->ram, &r->machine, r->target->process,
                        machine_all_memory(&r->vm->machine)) ||
        !arrival_greet(arrival))
        return false;
    if (!section_expect(&arrival->from, "model") || !section_pass(&arrival->from, &r->machine) ||
        !section_expect(&r->machine, "fits"))
        return false;
    return arrival->is_live ? section_pass(&r->machine, &arrival->from)
                            : saved_msrs_check(&arrival->from, &arrival->places, &r->machine);
}

// Once both have it open it needs no name, and goes with the last of them.
static bool take_spooled(struct receiving *r)
{
    if (r->spool.bytes == NULL && state_file_open(&r->spool, r->spool_path, &r->arrival->why))
        path_named_unlink(r->spool_path);
    return pages_receive(&r->spool, &r->target->ram) && section_require(&r->spool, "end");
}

static bool take_pages(struct receiving *r)
{
    struct section_stream *from = &r->arrival->from;
    // Huge ones would take again what the guest has lent.
    enum guest_pages pages =
        r->arrival->manifest.lent_bytes > 0 ? GUEST_PAGES_SMALL : r->vm->machine.pages;
    bool goes_on =
        remote_ram_map(&r->target->ram, pages) ||
        section_stream_fail(&r->machine, "cannot map the guest's memory: %s", strerror(errno));
    move_step_reach(MOVE_fits);
    while (goes_on && pages_receive(from, &r->target->ram)) {
        if (section_is(from, "spooled"))
            goes_on = take_spooled(r);
        else if (section_is(from, "round"))
            goes_on = arrival_say(r->arrival, "round");
        else if (section_is(from, "kept") && r->arrival->is_standby)
            goes_on = section_put_number(from, "kept", r->target->ram.is_kept);
        else if (section_is(from, "streams") && r->arrival->is_live)
            goes_on = page_streams_admit(from, r->arrival->manifest.id, &r->target->ram, pages);
        else
            return section_require(from, r->arrival->is_standby ? "cards" : "state");
    }
    return false;
}

// A linked clone has it already. KVM touches pages when it is given a state, so these can come by
// then.
static bool take_memory(struct receiving *r)
{
    struct arrival *arrival = r->arrival;
    if (r->target->ram.faults >= 0) {
        const struct lazy_load_config lazy = {arrival->name, arrival->places, arrival->bytes_per_s,
                                              r->target->channel};
        r->target->load = lazy_load_start(&lazy, &r->target->ram, &arrival->why);
        if (r->target->load == NULL)
            return false;
    } else if (!arrival->manifest.is_linked) {
        return take_pages(r);
    }
    return state_file_seek(&arrival->from, arrival->places.state) &&
           section_expect(&arrival->from, "state");
}

static bool take_state(struct receiving *r)
{
    struct arrival *arrival = r->arrival;
    return section_pass_all(&arrival->from, &r->machine,
                            arrival->manifest.is_linked ? "card " : NULL) &&
           section_expect(&r->machine, "loaded") && arrival_await_offer(arrival);
}

bool arrival_receive(struct arrival *arrival, const struct vm *vm, struct arrival_target *target)
{
    struct receiving r = {.arrival = arrival, .vm = vm, .target = target};
    vm_path(vm, VM_SPOOL, r.spool_path);
    section_stream_open(&r.machine, target->socket, "", &arrival->why);
    bool has_memory = welcome(&r) && take_memory(&r);
    // It has got only pages that the primary still counts as missed.
    if (!has_memory && target->ram.is_kept)
        kept_memory_leave(arrival, arrival->lost_standby, target->ram.file);
    bool is_there =
        has_memory &&
        (arrival->is_standby ? following_run(arrival, &r.machine, &target->ram) : take_state(&r));
    section_stream_close(&r.spool);
    section_stream_close(&r.machine);
    return is_there;
}
