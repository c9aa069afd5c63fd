// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/moving/arrival.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/host/path_beneath.h"
#include "hypervisor/engine/native/machine/host_clock.h"
#include "hypervisor/engine/native/moving/link.h"
#include "hypervisor/engine/native/moving/saved_msrs.h"
#include "hypervisor/engine/native/moving/shared_base.h"
#include "hypervisor/engine/native/moving/step.h"
#include "hypervisor/engine/native/moving/streams.h"
#include "hypervisor/vm/catalog/snapshot.h"
#include "hypervisor/vm/disk_exports.h"
#include "hypervisor/vm/vm_access.h"
#include "hypervisor/vm/vm_drives.h"

// --- before anything is made ---------------------------------------------------------------------

// With swap. Huge pages of hugetlb are reserved when the machine is built.
static bool has_memory(struct arrival *arrival, const struct vm *vm)
{
    char line[128];
    uint64_t kib, bytes = 0;
    FILE *file = fopen("/proc/meminfo", "re");
    if (file == NULL)
        return true;
    while (fgets(line, sizeof(line), file) != NULL) {
        if (sscanf(line, "MemAvailable: %" SCNu64, &kib) == 1 ||
            sscanf(line, "SwapFree: %" SCNu64, &kib) == 1)
            bytes += kib << 10;
    }
    fclose(file);
    if (bytes >= arrival->manifest.resident_bytes || vm->machine.pages == GUEST_PAGES_HUGETLB ||
        (arrival->manifest.is_linked && shared_base_is_here(arrival->manifest.id)))
        return true;
    text_add(&arrival->why,
             "this host has %" PRIu64 " MiB of memory available, but the VM uses %" PRIu64 " MiB",
             bytes >> 20, arrival->manifest.resident_bytes >> 20);
    return false;
}

static bool has_disks(struct arrival *arrival, const struct vm *vm)
{
    for (unsigned i = 0; i < vm->disk_count; i++) {
        if (!disk_exports_can_serve(vm->disks[i], &arrival->why))
            return false;
    }
    return true;
}

static bool can_run(struct arrival *arrival, const struct vm *vm)
{
    return manifest_fits(&arrival->manifest, vm, &arrival->why) && has_memory(arrival, vm) &&
           vm_access_check_all(vm, &arrival->why) && vm_medium_check_own(vm, &arrival->why) &&
           has_disks(arrival, vm);
}

static void begin(struct arrival *arrival)
{
    *arrival = (struct arrival){.is_live = false};
    text_init(&arrival->why, arrival->why_bytes, sizeof(arrival->why_bytes));
}

bool arrival_accept(struct arrival *arrival, int socket, const char *peer)
{
    begin(arrival);
    text_copy(arrival->name, sizeof(arrival->name), peer);
    alarm(LINK_PATIENCE_S); // a stranger may be slow, byte by byte
    arrival->is_live = link_accept(&arrival->from, socket, arrival->name, &arrival->why);
    alarm(0);
    return arrival->is_live && section_get(&arrival->from);
}

bool arrival_find_machine(struct arrival *arrival, struct vm *vm)
{
    if (!manifest_take(&arrival->manifest, &arrival->from))
        return false;
    move_step_reach(MOVE_asked);
    if (!vm_load(vm, arrival->manifest.directory, &arrival->why)) {
        text_add(&arrival->why,
                 " (check that the volume is mounted at the same path on both hosts)");
        return false;
    }
    return vm_lock_beside(vm, arrival->manifest.group, &arrival->why) && can_run(arrival, vm);
}

// A linked clone that has lost the end of its state would pass for its original.
static bool has_its_end(struct arrival *arrival)
{
    return arrival->manifest.id == 0 || le64_get(arrival->lazy.places.state) != 0 ||
           section_stream_fail(&arrival->from,
                               "the file is truncated, or damaged in section \"places\"");
}

bool arrival_open(struct arrival *arrival, const struct vm *vm, const struct arrival_wish *wish)
{
    const char *snapshot = wish->snapshot;
    begin(arrival);
    arrival->is_of_snapshot = snapshot != NULL;
    if (snapshot != NULL)
        snapshot_path(vm, snapshot, SNAPSHOT_STATE, arrival->name);
    else
        vm_path(vm, VM_STATE, arrival->name);
    if (!state_file_open(&arrival->from, arrival->name, &arrival->why) ||
        !state_file_get_head(&arrival->from, &arrival->manifest, &arrival->lazy.places) ||
        !has_its_end(arrival) || !can_run(arrival, vm))
        return false;
    arrival->lazy.path = arrival->name;
    arrival->lazy.bytes_per_s = wish->bytes_per_s;
    arrival->may_be_lazy = !wish->is_eager && !arrival->manifest.is_linked &&
                           le64_get(arrival->lazy.places.index) != 0;
    if (snapshot != NULL)
        memset(arrival->manifest.generations, 0, sizeof(arrival->manifest.generations));
    return true;
}

// --- into the machine's process ------------------------------------------------------------------

struct receiving {
    struct arrival *arrival;
    const struct vm *vm;
    struct arrival_target *target;
    struct section_stream machine, spool;
    char spool_path[VM_PATH_BYTES];
};

bool arrival_say(struct arrival *arrival, const char *name)
{
    return !arrival->is_live || section_say(&arrival->from, name);
}

static bool greet(struct arrival *arrival)
{
    uint64_t its = arrival->manifest.protocol,
             protocol = its < link_protocol() ? its : link_protocol();
    return (protocol <= LINK_PROTOCOL_FIRST ||
            section_put_number(&arrival->from, "protocol", protocol)) &&
           section_put_number(&arrival->from, "welcome", host_clock_ns(CLOCK_REALTIME));
}

static bool welcome(struct receiving *r)
{
    struct arrival *arrival = r->arrival;
    if (!remote_ram_get(&arrival->ram, &r->machine, r->target->process,
                        machine_all_memory(&r->vm->machine)) ||
        (arrival->is_live && !greet(arrival)))
        return false;
    if (!section_expect(&arrival->from, "model") || !section_pass(&arrival->from, &r->machine) ||
        !section_expect(&r->machine, "fits"))
        return false;
    return arrival->is_live ? section_pass(&r->machine, &arrival->from)
                            : saved_msrs_check(&arrival->from, &arrival->lazy.places, &r->machine);
}

// Once both have it open it needs no name, and goes with the last of them.
static bool take_spooled(struct receiving *r)
{
    if (r->spool.bytes == NULL && state_file_open(&r->spool, r->spool_path, &r->arrival->why))
        path_named_unlink(r->spool_path);
    return pages_receive(&r->spool, &r->arrival->ram) && section_require(&r->spool, "end");
}

static bool take_pages(struct receiving *r)
{
    struct section_stream *from = &r->arrival->from;
    // Huge ones would take again what the guest has lent.
    enum guest_pages pages =
        r->arrival->manifest.lent_bytes > 0 ? GUEST_PAGES_SMALL : r->vm->machine.pages;
    bool goes_on =
        remote_ram_map(&r->arrival->ram, pages) ||
        section_stream_fail(&r->machine, "cannot map the guest's memory: %s", strerror(errno));
    move_step_reach(MOVE_fits);
    while (goes_on && pages_receive(from, &r->arrival->ram)) {
        if (section_is(from, "spooled"))
            goes_on = take_spooled(r);
        else if (section_is(from, "round"))
            goes_on = arrival_say(r->arrival, "round");
        else if (section_is(from, "streams") && r->arrival->is_live)
            goes_on = streams_admit(from, r->arrival->manifest.id, &r->arrival->ram, pages);
        else
            return section_require(from, "state");
    }
    return false;
}

// A linked clone has it already. KVM touches pages when it is given a state, so these can come by
// then.
static bool take_memory(struct receiving *r)
{
    struct arrival *arrival = r->arrival;
    if (arrival->ram.faults >= 0) {
        arrival->lazy.channel = r->target->channel;
        r->target->load = lazy_load_start(&arrival->lazy, &arrival->ram, &arrival->why);
        if (r->target->load == NULL)
            return false;
    } else if (!arrival->manifest.is_linked) {
        return take_pages(r);
    }
    return state_file_seek(&arrival->from, arrival->lazy.places.state) &&
           section_expect(&arrival->from, "state");
}

static bool take_state(struct receiving *r)
{
    struct arrival *arrival = r->arrival;
    if (!section_pass_all(&arrival->from, &r->machine,
                          arrival->manifest.is_linked ? "card " : NULL) ||
        !section_expect(&r->machine, "loaded"))
        return false;
    move_step_reach(MOVE_loaded);
    if (!arrival_say(arrival, "loaded") ||
        (arrival->is_live && !section_expect(&arrival->from, "go")))
        return false;
    move_step_reach(MOVE_told_to_go);
    return true;
}

bool arrival_receive(struct arrival *arrival, const struct vm *vm, struct arrival_target *target)
{
    struct receiving r = {.arrival = arrival, .vm = vm, .target = target};
    vm_path(vm, VM_SPOOL, r.spool_path);
    section_stream_open(&r.machine, target->socket, "", &arrival->why);
    bool is_there = welcome(&r) && take_memory(&r) && take_state(&r);
    section_stream_close(&r.spool);
    section_stream_close(&r.machine);
    return is_there;
}

// Only now the memory is unmapped, which takes the longer the more it is: no guest waits for that.
void arrival_end(struct arrival *arrival)
{
    if (arrival->is_live && arrival->why.length > 0)
        section_put_error(&arrival->from);
    link_close(&arrival->from);
    remote_ram_close(&arrival->ram);
    manifest_deinit(&arrival->manifest);
}
