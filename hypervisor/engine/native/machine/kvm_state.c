// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/machine/kvm_state.h"

#include <errno.h>
#include <string.h>
#include <sys/ioctl.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/engine/native/cpu/cpu_fit.h"
#include "hypervisor/engine/native/cpu/model_features.h"
#include "hypervisor/engine/native/devices/device_state.h"
#include "hypervisor/engine/native/machine/vcpus.h"
#include "hypervisor/errors/codes.h"

enum { PART_BYTES_MAX = PROCESSOR_PART_BYTES_MAX };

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
    text_fail(p->kvm->why, CODE_KVM, "KVM_%s_%s: %s", sets ? "SET" : "GET", part->name,
              strerror(errno));
    p->state->is_cut = true;
}

static void pass_at(const struct passing *p, struct part part, void *bytes)
{
    call(p, &part, false, bytes);
    device_state_bytes(p->state, bytes, part.bytes);
    call(p, &part, true, bytes);
}

static void pass(const struct passing *p, struct part part)
{
    CLEANUP_FREE void *bytes = memory_new(part.bytes);
    pass_at(p, part, bytes);
}

// --- time ----------------------------------------------------------------------------------------

void kvm_state_time(struct kvm_state *kvm, struct device_state *state)
{
    const struct passing p = {kvm, state, kvm->machine};
    struct kvm_clock_data clock = {0};
    uint64_t now_ns = clock_now_ns(CLOCK_REALTIME), then_ns = now_ns;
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
    text_fail(p->kvm->why, CODE_KVM, "KVM rejected MSR %#x", index);
    p->state->is_cut = true;
}

static void load_msr(const struct passing *p, uint32_t index, uint64_t value)
{
    const struct cpu_msr_limit *limit = cpu_msr_limits_find(&p->kvm->vcpus->limits, index);
    uint64_t now;
    if (limit != NULL && !cpu_msr_check(limit, value, p->kvm->why))
        p->state->is_cut = true;
    if (p->state->is_cut || (limit != NULL && limit->is_absent))
        return;
    // What has its value already is not written: KVM lists some that it only lets be read.
    if (!processor_get_msr(p->file, index, &now) ||
        (value != now && !processor_set_msr(p->file, index, value)))
        refuse_msr(p, index);
}

static void read_msrs(const struct passing *p, const struct cpu_features *guest,
                      const uint32_t *indices, uint32_t count, uint64_t *values)
{
    for (uint32_t i = 0; i < count && !p->state->is_cut;) {
        uint32_t read_count = processor_get_msrs(p->file, indices + i, count - i, values + i);
        if (read_count == 0 && !cpu_msr_is_hidden(guest, indices[i]))
            refuse_msr(p, indices[i]);
        i += read_count > 0 ? read_count : 1;
    }
}

// The state has a value for each MSR of the model, but one that the guest cannot see is not loaded.
static void pass_listed_msrs(const struct passing *p, const struct cpu_features *guest,
                             const uint32_t *indices, uint32_t count)
{
    uint64_t values[PROCESSOR_MSRS_MAX];
    memset(values, 0, count * sizeof(values[0]));
    if (!p->state->loads)
        read_msrs(p, guest, indices, count, values);
    for (uint32_t i = 0; i < count; i++) {
        device_state_u64(p->state, &values[i]);
        if (p->state->loads && !p->state->is_cut && !cpu_msr_is_hidden(guest, indices[i]))
            load_msr(p, indices[i], values[i]);
    }
}

// KVM ignores a value within a second of the last one written, to keep the vCPUs in step. Linux 6.1
// counts their creation as a write of 0, and a standby's can be created within a second of the
// guest's boot. So the first vCPU gets a distant value first.
static bool load_counter(const struct passing *p)
{
    const uint64_t counter = p->kvm->counter, distant = counter + (UINT64_C(1) << 40);
    bool is_first = p->file == p->kvm->vcpus->each[0].file;
    return (!is_first || processor_set_msr(p->file, MSR_TSC, distant)) &&
           processor_set_msr(p->file, MSR_TSC, counter);
}

// The deadline comes behind the APIC, or KVM drops it, and behind the counter that it is about.
static void pass_msrs(const struct passing *p, const struct processor_model *model)
{
    struct cpu_features features = cpu_features_of(model);
    if (p->state->loads && !p->state->is_cut && !load_counter(p))
        refuse_msr(p, MSR_TSC);
    pass_listed_msrs(p, &features, model->msrs, model->msr_count);
    pass_listed_msrs(p, &features, &(uint32_t){MSR_TSC_DEADLINE}, 1);
}

// A host without XSAVE has no such registers, and refuses even an empty list.
static void pass_xcrs(const struct passing *p)
{
    struct kvm_xcrs xcrs = {0};
    call(p, &PART(XCRS), false, &xcrs);
    device_state_bytes(p->state, (uint8_t *)&xcrs, sizeof(xcrs));
    if (xcrs.nr_xcrs > 0 && ioctl(p->kvm->machine, KVM_CHECK_EXTENSION, KVM_CAP_XCRS) > 0)
        call(p, &PART(XCRS), true, &xcrs);
}

// This host's area may be longer or shorter than the guest's, by components that the guest was not
// offered. Some kernels mark those as present, and others refuse them.
static void pass_xsave(const struct passing *p, const struct processor_model *model)
{
    enum { PRESENT_WORD = 128, X87_AND_SSE = 3 };
    bool has_long_area = ioctl(p->kvm->machine, KVM_CHECK_EXTENSION, KVM_CAP_XSAVE2) > 0;
    const struct part part = {"XSAVE", has_long_area ? KVM_GET_XSAVE2 : KVM_GET_XSAVE,
                              KVM_SET_XSAVE, model->xsave_bytes};
    CLEANUP_FREE struct kvm_xsave *area = memory_new(PART_BYTES_MAX);
    call(p, &part, false, area);
    device_state_bytes(p->state, (uint8_t *)area, part.bytes);
    area->region[PRESENT_WORD] &= processor_model_word(model, LEAF_XSAVE, 0, 'a') | X87_AND_SSE;
    call(p, &part, true, area);
}

// Hardware level 1 has this part even if its guest sees neither VMX nor SVM, and the next host's
// KVM may then lack the calls.
static void pass_nested(const struct passing *p, const struct processor_model *model)
{
    CLEANUP_FREE struct kvm_nested_state *nested = memory_new(PART_BYTES_MAX);
    struct part part = PART(NESTED_STATE);
    part.bytes = nested->size = model->nested_bytes;
    if (p->kvm->vcpus->host.nested_bytes > 0)
        call(p, &part, false, nested);
    device_state_bytes(p->state, (uint8_t *)nested, part.bytes);
    if (nested->size > part.bytes)
        p->state->is_cut = true;
    if (cpu_can_nest(model))
        call(p, &part, true, nested);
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
    pass_xcrs(&p);
    pass_xsave(&p, model);
    pass(&p, PART(DEBUGREGS));
    pass(&p, PART(LAPIC));
    pass_msrs(&p, model);
    call(&p, &PART(MP_STATE), true, &activity);
    if (model->nested_bytes > 0)
        pass_nested(&p, model);
    pass(&p, PART(VCPU_EVENTS));
}

bool kvm_state_check_msrs(const struct processor_model *model, const struct cpu_msr_limits *limits,
                          struct device_state *state, struct text *why)
{
    size_t before_msrs = sizeof(struct kvm_mp_state) + sizeof(struct kvm_sregs2) +
                         sizeof(struct kvm_regs) + sizeof(struct kvm_xcrs) + model->xsave_bytes +
                         sizeof(struct kvm_debugregs) + sizeof(struct kvm_lapic_state);
    state->length = before_msrs < state->capacity ? before_msrs : state->capacity;
    for (uint32_t i = 0; i < model->msr_count; i++) {
        const struct cpu_msr_limit *limit = cpu_msr_limits_find(limits, model->msrs[i]);
        uint64_t value = 0;
        device_state_u64(state, &value);
        if (!state->is_cut && limit != NULL && !cpu_msr_check(limit, value, why))
            return false;
    }
    return true;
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
