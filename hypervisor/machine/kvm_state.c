// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/machine/kvm_state.h"

#include <errno.h>
#include <string.h>
#include <sys/ioctl.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/devices/device_state.h"
#include "hypervisor/machine/host_clock.h"
#include "hypervisor/machine/vcpus.h"

enum { PART_BYTES_MAX = 64 << 10 };

// Of the machine, or of one of its processors.
struct passing {
    struct kvm_state *kvm;
    struct device_state *state;
    int file;
};

struct part {
    const char *name;
    unsigned long get, set;
    size_t bytes;
};

#define PART(name) ((struct part){#name, KVM_GET_##name, KVM_SET_##name, _IOC_SIZE(KVM_GET_##name)})

static void call(const struct passing *p, const struct part *part, bool sets, void *bytes)
{
    if (p->state->is_cut || p->state->loads != sets ||
        ioctl(p->file, sets ? part->set : part->get, bytes) >= 0)
        return;
    text_add(p->kvm->why, "KVM_%s_%s: %s", sets ? "SET" : "GET", part->name, strerror(errno));
    p->state->is_cut = true;
}

static void pass_at(const struct passing *p, struct part part, void *bytes)
{
    call(p, &part, false, bytes);
    device_state_bytes(p->state, bytes, part.bytes);
    call(p, &part, true, bytes);
}

// This host's XSAVE area may be longer than the guest's: the rest is zeroes.
static void pass(const struct passing *p, struct part part)
{
    CLEANUP_FREE void *bytes = memory_new(PART_BYTES_MAX);
    pass_at(p, part, bytes);
}

// --- time ----------------------------------------------------------------------------------------

void kvm_state_time(struct kvm_state *kvm, struct device_state *state)
{
    const struct passing p = {kvm, state, kvm->machine};
    struct kvm_clock_data clock = {0};
    uint64_t now_ns = host_clock_ns(CLOCK_REALTIME), then_ns = now_ns;
    if (!processor_get_msr(kvm->vcpus->each[0].file, MSR_TSC, &kvm->counter))
        state->is_cut = true;
    call(&p, &PART(CLOCK), false, &clock);
    uint64_t clock_ns = clock.clock;
    device_state_u64(state, &then_ns);
    device_state_u64(state, &clock_ns);
    device_state_u64(state, &kvm->counter);
    uint64_t passed_ns = now_ns > then_ns ? now_ns - then_ns : 0;
    kvm->counter += (uint64_t)((unsigned __int128)passed_ns * kvm->vcpus->model.tsc_khz / 1000000);
    clock = (struct kvm_clock_data){.clock = clock_ns + passed_ns};
    call(&p, &PART(CLOCK), true, &clock);
}

// --- a processor ---------------------------------------------------------------------------------

static void refuse_msr(const struct passing *p, uint32_t index)
{
    text_add(p->kvm->why, "KVM rejected MSR %#x", index);
    p->state->is_cut = true;
}

// What has its value already is not written: KVM lists some that it only lets be read.
static void pass_msr(const struct passing *p, uint32_t index)
{
    uint64_t now;
    if (p->state->is_cut)
        return;
    bool is_read = processor_get_msr(p->file, index, &now);
    uint64_t value = now;
    device_state_u64(p->state, &value);
    if (!is_read || (value != now && !processor_set_msr(p->file, index, value)))
        refuse_msr(p, index);
}

// The deadline comes behind the APIC, or KVM drops it, and behind the counter that it is about.
static void pass_msrs(const struct passing *p, const struct processor_model *model)
{
    if (p->state->loads && !p->state->is_cut &&
        !processor_set_msr(p->file, MSR_TSC, p->kvm->counter))
        refuse_msr(p, MSR_TSC);
    for (uint32_t i = 0; i < model->msr_count; i++)
        pass_msr(p, model->msrs[i]);
    pass_msr(p, MSR_TSC_DEADLINE);
}

static void pass_nested(const struct passing *p, uint32_t bytes)
{
    CLEANUP_FREE struct kvm_nested_state *nested = memory_new(PART_BYTES_MAX);
    struct part part = PART(NESTED_STATE);
    part.bytes = nested->size = bytes;
    pass_at(p, part, nested);
}

// To read MP_STATE has KVM take in a pending INIT, which changes the rest: so that is first. To set
// the registers clears pending exceptions: so the events are last.
void kvm_state_processor(struct kvm_state *kvm, unsigned index, struct device_state *state)
{
    const struct processor_model *model = &kvm->vcpus->model;
    const struct passing p = {kvm, state, kvm->vcpus->each[index].file};
    struct kvm_mp_state activity = {0};
    call(&p, &PART(MP_STATE), false, &activity);
    device_state_u32(state, &activity.mp_state);
    pass(&p, PART(SREGS2));
    pass(&p, PART(REGS));
    pass(&p, PART(XCRS));
    pass(&p, (struct part){"XSAVE", KVM_GET_XSAVE2, KVM_SET_XSAVE, model->xsave_bytes});
    pass(&p, PART(DEBUGREGS));
    pass(&p, PART(LAPIC));
    pass_msrs(&p, model);
    call(&p, &PART(MP_STATE), true, &activity);
    if (model->nested_bytes > 0)
        pass_nested(&p, model->nested_bytes);
    pass(&p, PART(VCPU_EVENTS));
}

// --- the machine ---------------------------------------------------------------------------------

void kvm_state_controllers(struct kvm_state *kvm, struct device_state *state)
{
    const struct passing p = {kvm, state, kvm->machine};
    for (uint32_t chip = 0; chip < KVM_NR_IRQCHIPS; chip++)
        pass_at(&p, PART(IRQCHIP), &(struct kvm_irqchip){.chip_id = chip});
    if (kvm->has_timer)
        pass(&p, PART(PIT2));
}
