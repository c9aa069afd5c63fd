// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/moving/arrival.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "hypervisor/machine/host_clock.h"
#include "hypervisor/moving/link.h"
#include "hypervisor/moving/step.h"
#include "hypervisor/vm/disk_exports.h"
#include "hypervisor/vm/snapshot.h"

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
    if (bytes >= arrival->manifest.resident_bytes || vm->machine.pages == GUEST_PAGES_HUGETLB)
        return true;
    text_add(&arrival->why,
             "this host has %" PRIu64 " MiB of memory to spare, and the machine uses %" PRIu64,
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
           has_disks(arrival, vm);
}

static void begin(struct arrival *arrival)
{
    *arrival = (struct arrival){.is_live = false};
    text_init(&arrival->why, arrival->why_bytes, sizeof(arrival->why_bytes));
}

bool arrival_accept(struct arrival *arrival, int socket, const char *peer, struct vm *vm)
{
    begin(arrival);
    text_copy(arrival->name, sizeof(arrival->name), peer);
    alarm(LINK_PATIENCE_S); // a stranger may be slow, byte by byte
    arrival->is_live = link_accept(&arrival->from, socket, arrival->name, &arrival->why);
    alarm(0);
    if (!arrival->is_live || !manifest_get(&arrival->manifest, &arrival->from))
        return false;
    move_step_reach(MOVE_asked);
    if (!vm_load(vm, arrival->manifest.directory, &arrival->why)) {
        text_add(&arrival->why, " (is the volume mounted, at the same place?)");
        return false;
    }
    return vm_lock_beside(vm, arrival->manifest.group, &arrival->why) && can_run(arrival, vm);
}

// For writing too: so it is read past the host's cache, where it would stand beside the machine's
// memory.
static bool open_file(struct section_stream *stream, const char *path, struct text *why)
{
    section_stream_open(stream, open(path, O_RDWR | O_CLOEXEC), path, why);
    return stream->file >= 0 || section_stream_fail(stream, "%s", strerror(errno));
}

bool arrival_open(struct arrival *arrival, const struct vm *vm, const char *snapshot)
{
    begin(arrival);
    arrival->is_of_snapshot = snapshot != NULL;
    if (snapshot != NULL)
        snapshot_path(vm, snapshot, SNAPSHOT_STATE, arrival->name);
    else
        vm_path(vm, VM_STATE, arrival->name);
    if (!open_file(&arrival->from, arrival->name, &arrival->why) ||
        !manifest_get(&arrival->manifest, &arrival->from) || !can_run(arrival, vm))
        return false;
    if (snapshot != NULL)
        memset(arrival->manifest.generations, 0, sizeof(arrival->manifest.generations));
    return true;
}

// --- into the machine's process ------------------------------------------------------------------

struct receiving {
    struct arrival *arrival;
    const struct vm *vm;
    struct section_stream machine, spool;
    char spool_path[VM_PATH_BYTES];
};

bool arrival_say(struct arrival *arrival, const char *name)
{
    return !arrival->is_live || section_say(&arrival->from, name);
}

static bool welcome(struct receiving *r)
{
    struct arrival *arrival = r->arrival;
    const struct machine_options *options = &r->vm->machine;
    int memory = pages_get_memory(&r->machine);
    if (memory < 0 || !page_receiver_init(&arrival->receiver, memory, machine_all_memory(options),
                                          options->pages))
        return section_stream_fail(&r->machine, "the guest's memory: %s", strerror(errno));
    if (arrival->is_live &&
        !section_put_number(&arrival->from, "welcome", host_clock_ns(CLOCK_REALTIME)))
        return false;
    return section_expect(&arrival->from, "model") && section_pass(&arrival->from, &r->machine) &&
           section_expect(&r->machine, "fits") && arrival_say(arrival, "fits");
}

// Up to a section that is none, which the stream has then.
static bool take_pages(struct arrival *arrival, struct section_stream *from)
{
    while (section_get(from)) {
        if (!section_is(from, "pages"))
            return true;
        if (!page_receiver_take(&arrival->receiver, from))
            return false;
    }
    return false;
}

// Once both have it open it needs no name, and goes with the last of them.
static bool take_spooled(struct receiving *r)
{
    if (r->spool.bytes == NULL && open_file(&r->spool, r->spool_path, &r->arrival->why))
        unlink(r->spool_path);
    return take_pages(r->arrival, &r->spool) && section_require(&r->spool, "end");
}

static bool take_memory(struct receiving *r)
{
    struct section_stream *from = &r->arrival->from;
    bool goes_on = true;
    move_step_reach(MOVE_fits);
    while (goes_on && take_pages(r->arrival, from)) {
        if (section_is(from, "spooled"))
            goes_on = take_spooled(r);
        else if (section_is(from, "round"))
            goes_on = arrival_say(r->arrival, "round");
        else
            return section_require(from, "state");
    }
    return false;
}

static bool take_state(struct receiving *r)
{
    struct arrival *arrival = r->arrival;
    if (!section_pass_all(&arrival->from, &r->machine) || !section_expect(&r->machine, "loaded"))
        return false;
    move_step_reach(MOVE_loaded);
    if (!arrival_say(arrival, "loaded") ||
        (arrival->is_live && !section_expect(&arrival->from, "go")))
        return false;
    move_step_reach(MOVE_told_to_go);
    return true;
}

bool arrival_receive(struct arrival *arrival, const struct vm *vm, int machine)
{
    struct receiving r = {.arrival = arrival, .vm = vm};
    vm_path(vm, VM_SPOOL, r.spool_path);
    section_stream_open(&r.machine, machine, "", &arrival->why);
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
    page_receiver_deinit(&arrival->receiver);
    manifest_deinit(&arrival->manifest);
}
