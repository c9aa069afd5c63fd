// SPDX-License-Identifier: Apache-2.0
// The interrupt, the timer and the kept offset of the RTC. Its state is in the board's sections.
#include <stdlib.h>
#include <unistd.h>

#include "base/memory.h"
#include "hypervisor/engine/native/machine/kvm_machine.h"
#include "hypervisor/engine/native/machine/machine_state.h"
#include "hypervisor/engine/native/parts/part_timer.h"
#include "hypervisor/engine/native/parts/parts.h"
#include "hypervisor/vm/hardware/machine_clock.h"

struct rtc_part {
    struct machine *machine;
    int timer;
};

static void on_interrupt(void *context, bool is_high)
{
    const struct rtc_part *part = context;
    kvm_machine_interrupt(part->machine->file, RTC_INTERRUPT, is_high);
}

static void on_wait(void *context, uint64_t ns)
{
    part_timer_set(((const struct rtc_part *)context)->timer, ns);
}

static void on_set(void *context, int64_t offset)
{
    const struct rtc_part *part = context;
    struct machine_clock *clock = part->machine->options->clock;
    if (clock == NULL)
        return;
    atomic_store(&clock->offset, offset);
    atomic_store(&clock->is_set, true);
    if (!atomic_exchange(&clock->is_reported, true))
        machine_report(part->machine, REPORT_CLOCK, 0, 0);
}

static bool is_wanted(const struct machine_options *options)
{
    return hardware_has_level(&options->hardware, 2);
}

static void *create(struct machine *machine)
{
    struct machine_clock *clock = machine->options->clock;
    int timer = part_timer_open(machine->why);
    if (timer < 0)
        return NULL;
    struct rtc_part *part = memory_new(sizeof(*part));
    *part = (struct rtc_part){machine, timer};
    rtc_connect(&machine->rtc, &(struct rtc_wires){on_interrupt, on_wait, on_set, part},
                clock != NULL ? atomic_load(&clock->offset) : 0);
    return part;
}

static int news(void *device)
{
    return ((const struct rtc_part *)device)->timer;
}

static void destroy(void *device)
{
    close(news(device));
    free(device);
}

static void work(void *device)
{
    const struct rtc_part *part = device;
    if (part_timer_take(part->timer))
        rtc_expire(&part->machine->rtc);
}

const struct machine_part part_rtc = {
    .is_wanted = is_wanted,
    .create = create,
    .destroy = destroy,
    .news = news,
    .work = work,
};
