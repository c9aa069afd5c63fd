// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/link/moving/arrival.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/host/clock.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/errors/outdated.h"
#include "hypervisor/link/link.h"
#include "hypervisor/link/moving/departure.h"
#include "hypervisor/link/moving/standby_wire.h"
#include "hypervisor/link/moving/step.h"
#include "hypervisor/vm/catalog/snapshot.h"
#include "hypervisor/vm/disk_exports.h"
#include "hypervisor/vm/vm_access.h"
#include "hypervisor/vm/vm_drives.h"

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
    return manifest_fits(&arrival->manifest, vm, &arrival->why) &&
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

static bool take_wire(struct arrival *arrival)
{
    struct standby_wire wire;
    memcpy(&wire, arrival->from.bytes, sizeof(wire));
    if (arrival->from.length != sizeof(wire) || le64_get(wire.version) != STANDBY_WIRE)
        return section_stream_refuse(&arrival->from, CODE_STREAM,
                                     "unknown version of the standby's protocol");
    arrival->lost_standby = le64_get(wire.lost_standby);
    return section_get(&arrival->from);
}

// A primary that sends no "wire" is refused for its manifest.
static bool agree_to_stand_by(struct arrival *arrival)
{
    uint64_t timeout_ms = section_number(&arrival->from);
    arrival->is_standby = true;
    arrival->timeout_ms =
        timeout_ms < DEPARTURE_TIMEOUT_MS_MAX ? timeout_ms : DEPARTURE_TIMEOUT_MS_MAX;
    return section_put_number(&arrival->from, "standby", STANDBY_AUDITS) &&
           section_get(&arrival->from) &&
           (!section_is(&arrival->from, "wire") || take_wire(arrival));
}

bool arrival_find_machine(struct arrival *arrival, struct vm *vm)
{
    if ((section_is(&arrival->from, "standby") && !agree_to_stand_by(arrival)) ||
        !manifest_take(&arrival->manifest, &arrival->from))
        return false;
    if (arrival->manifest.protocol < LINK_PROTOCOL) {
        text_fail(&arrival->why, CODE_OTHER_RELEASE, "%s: " OUTDATED_SUPERVISOR,
                  arrival->manifest.directory);
        return false;
    }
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
    return arrival->manifest.id == 0 || le64_get(arrival->places.state) != 0 ||
           section_stream_refuse(&arrival->from, CODE_STREAM,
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
        !state_file_get_head(&arrival->from, &arrival->manifest, &arrival->places) ||
        !has_its_end(arrival) || !can_run(arrival, vm))
        return false;
    arrival->bytes_per_s = wish->bytes_per_s;
    arrival->may_be_lazy =
        !wish->is_eager && !arrival->manifest.is_linked && le64_get(arrival->places.index) != 0;
    if (snapshot != NULL)
        memset(arrival->manifest.generations, 0, sizeof(arrival->manifest.generations));
    return true;
}

// With swap. Huge pages of hugetlb are reserved when the machine is built.
bool arrival_has_memory(struct arrival *arrival, const struct vm *vm)
{
    char line[128];
    uint64_t kib, bytes = 0;
    FILE *file = fopen("/proc/meminfo", "re");
    if (file == NULL) {
        text_fail(&arrival->why, CODE_HOST_RESOURCES, "cannot read /proc/meminfo: %s",
                  strerror(errno));
        return false;
    }
    while (fgets(line, sizeof(line), file) != NULL) {
        if (sscanf(line, "MemAvailable: %" SCNu64, &kib) == 1 ||
            sscanf(line, "SwapFree: %" SCNu64, &kib) == 1)
            bytes += kib << 10;
    }
    fclose(file);
    if (bytes >= arrival->manifest.resident_bytes || vm->machine.pages == GUEST_PAGES_HUGETLB)
        return true;
    text_fail(&arrival->why, CODE_NO_MEMORY,
              "this host has %" PRIu64 " MiB of memory available, but the VM uses %" PRIu64 " MiB",
              bytes >> 20, arrival->manifest.resident_bytes >> 20);
    return false;
}

bool arrival_greet(struct arrival *arrival)
{
    return !arrival->is_live ||
           (section_put_number(&arrival->from, "protocol", LINK_PROTOCOL) &&
            section_put_number(&arrival->from, "welcome", clock_now_ns(CLOCK_REALTIME)));
}

bool arrival_await_offer(struct arrival *arrival)
{
    move_step_reach(MOVE_loaded);
    if (!arrival_say(arrival, "loaded") ||
        (arrival->is_live && !section_expect(&arrival->from, "go")))
        return false;
    move_step_reach(MOVE_told_to_go);
    return true;
}

bool arrival_say(struct arrival *arrival, const char *name)
{
    return !arrival->is_live || arrival->from.file < 0 || section_say(&arrival->from, name);
}

void arrival_end(struct arrival *arrival)
{
    if (arrival->is_live && arrival->why.length > 0)
        section_put_error(&arrival->from);
    link_close(&arrival->from);
    manifest_deinit(&arrival->manifest);
}
