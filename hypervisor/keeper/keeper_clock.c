// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/keeper/keeper_clock.h"

#include "base/text.h"
#include "hypervisor/keeper/keeper_state.h"
#include "hypervisor/vm/files/vm_clock.h"
#include "hypervisor/vm/hardware/machine_clock.h"
#include "hypervisor/vm/log/vm_log.h"

// The zone is that of this moment, so a guest that follows a change to summer time has no offset,
// and does not get the hour a second time at its next boot.
static void store(const struct keeper *keeper)
{
    const struct machine_options *machine = &keeper->vm->machine;
    TEXT(why, PATH_MAX + 200);
    if (!atomic_exchange(&machine->clock->is_set, false))
        return;
    int64_t offset = atomic_load(&machine->clock->offset) % RTC_OFFSET_MAX;
    if (!vm_clock_store(keeper->vm, offset - machine_clock_zone(&machine->hardware), &why))
        vm_log("cannot keep the time that the guest has set: %s", why.bytes);
}

static void on_pause_over(int none, short what, void *context)
{
    struct keeper *keeper = context;
    (void)none, (void)what;
    keeper_stop_timer(&keeper->clock_pause);
    atomic_store(&keeper->vm->machine.clock->is_reported, false);
    store(keeper);
}

void keeper_clock_begin(struct keeper *keeper)
{
    struct machine_options *machine = &keeper->vm->machine;
    if (!hardware_has_level(&machine->hardware, 2))
        return;
    if (machine->clock == NULL)
        machine->clock = machine_clock_new();
    int64_t offset;
    TEXT(why, PATH_MAX + 200);
    if (!vm_clock_load(keeper->vm, &offset, &why)) // as a board whose battery is flat, it boots
        vm_log("the guest starts with the host's time: %s", why.bytes);
    atomic_store(&machine->clock->offset, machine_clock_zone(&machine->hardware) + offset);
    atomic_store(&machine->clock->is_reported, false);
}

void keeper_clock_hear(struct keeper *keeper)
{
    if (keeper->vm->machine.clock == NULL || keeper->clock_pause != NULL)
        return;
    store(keeper);
    keeper_start_timer(keeper, &keeper->clock_pause, 1000, on_pause_over);
}

void keeper_clock_end(struct keeper *keeper)
{
    keeper_stop_timer(&keeper->clock_pause);
    if (keeper->vm->machine.clock != NULL)
        store(keeper);
}
