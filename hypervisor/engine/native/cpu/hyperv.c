// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/cpu/hyperv.h"

#include <stddef.h>
#include <sys/ioctl.h>

#include "base/text.h"
#include "hypervisor/errors/codes.h"

// The leaves, from LEAF_HYPERVISOR on.
enum { VENDOR, INTERFACE, VERSION, FEATURES, HINTS, LIMITS, LEAVES };

// EAX of the features: the MSRs that the guest may use.
enum {
    RUNTIME = 1 << 0,
    REFERENCE_COUNTER = 1 << 1,
    SYNIC = 1 << 2,
    TIMERS = 1 << 3,
    APIC_MSRS = 1 << 4,
    HYPERCALLS = 1 << 5,
    VP_INDEX = 1 << 6,
    REFERENCE_TSC = 1 << 9,
    FREQUENCIES = 1 << 11,
};
// EDX of the features.
enum { HAS_FREQUENCY_MSRS = 1 << 8, HAS_DIRECT_TIMERS = 1 << 19 };
// EAX of the hints.
enum {
    USE_TLB_FLUSH_CALL = 1 << 2,
    USE_APIC_MSRS = 1 << 3,
    USE_RELAXED_TIMING = 1 << 5,
    USE_IPI_CALL = 1 << 10,
    USE_PROCESSOR_MASKS = 1 << 11,
};
enum { SPINLOCK_RETRIES = 0x1fff, PROCESSORS_MAX = 64 };

// The values are our own, so that a guest sees the same hypervisor on every kernel.
static const struct kvm_cpuid_entry2 wanted[LEAVES] = {
    [VENDOR] = {.eax = LEAF_HYPERVISOR + LIMITS,
                .ebx = 0x7263694d, // "Microsoft Hv"
                .ecx = 0x666f736f,
                .edx = 0x76482074},
    [INTERFACE] = {.eax = 0x31237648},           // "Hv#1"
    [VERSION] = {.eax = 14393, .ebx = 10 << 16}, // Windows Server 2016
    [FEATURES] = {.eax = RUNTIME | REFERENCE_COUNTER | SYNIC | TIMERS | APIC_MSRS | HYPERCALLS |
                         VP_INDEX | REFERENCE_TSC | FREQUENCIES,
                  .edx = HAS_FREQUENCY_MSRS | HAS_DIRECT_TIMERS},
    [HINTS] = {.eax = USE_TLB_FLUSH_CALL | USE_APIC_MSRS | USE_RELAXED_TIMING | USE_IPI_CALL |
                      USE_PROCESSOR_MASKS,
               .ebx = SPINLOCK_RETRIES},
    [LIMITS] = {.eax = PROCESSORS_MAX, .ebx = PROCESSORS_MAX},
};

static void move_kvm_leaves(struct processor_model *model)
{
    enum { DISTANCE = LEAF_KVM_BEHIND_HYPERV - LEAF_HYPERVISOR };
    for (uint32_t i = 0; i < model->leaf_count; i++) {
        struct kvm_cpuid_entry2 *leaf = &model->leaves[i];
        if (leaf->function == LEAF_HYPERVISOR)
            leaf->eax += DISTANCE;
        if (leaf->function >= LEAF_HYPERVISOR && leaf->function < LEAF_KVM_BEHIND_HYPERV)
            leaf->function += DISTANCE;
    }
}

bool hyperv_add_leaves(struct processor_model *model, int system, struct text *why)
{
    struct processor_model offered = {0};
    if (processor_model_query(&offered, system, KVM_GET_SUPPORTED_HV_CPUID) != 0 ||
        (processor_model_word(&offered, LEAF_HYPERV_FEATURES, 0, 'a') & HYPERCALLS) == 0) {
        text_fail(why, CODE_CPU,
                  "this host's KVM offers no Hyper-V enlightenments (KVM_CAP_SYS_HYPERV_CPUID "
                  "needs Linux 5.11 and CONFIG_KVM_HYPERV); use --hyperv off");
        return false;
    }
    move_kvm_leaves(model);
    for (uint32_t i = 0; i < LEAVES; i++) {
        struct kvm_cpuid_entry2 leaf = wanted[i];
        leaf.function = LEAF_HYPERVISOR + i;
        if (i == FEATURES || i == HINTS) {
            leaf.eax &= processor_model_word(&offered, leaf.function, 0, 'a');
            leaf.edx &= processor_model_word(&offered, leaf.function, 0, 'd');
        }
        processor_model_add(model, &leaf);
    }
    return true;
}

// KVM ignores the hypercall page until the guest's identity is set. A timer needs the SynIC that
// delivers its message, and its count comes before its configuration, because writing a count
// can enable or disable the timer.
void hyperv_add_msrs(struct processor_model *model)
{
    static const struct {
        uint32_t feature, first, count, step;
    } runs[] = {
        {HYPERCALLS, 0x40000000, 2, 1},    // GUEST_OS_ID, HYPERCALL
        {VP_INDEX, 0x40000002, 1, 1},      // VP_INDEX
        {RUNTIME, 0x40000010, 1, 1},       // VP_RUNTIME
        {REFERENCE_TSC, 0x40000021, 1, 1}, // REFERENCE_TSC
        {APIC_MSRS, 0x40000073, 1, 1},     // VP_ASSIST_PAGE
        {SYNIC, 0x40000080, 1, 1},         // SCONTROL
        {SYNIC, 0x40000082, 2, 1},         // SIEFP, SIMP
        {SYNIC, 0x40000090, 16, 1},        // SINT0 to SINT15
        {TIMERS, 0x400000b1, 4, 2},        // STIMERn_COUNT
        {TIMERS, 0x400000b0, 4, 2},        // STIMERn_CONFIG
    };
    uint32_t features = processor_model_word(model, LEAF_HYPERV_FEATURES, 0, 'a');
    for (size_t i = 0; i < sizeof(runs) / sizeof(runs[0]); i++) {
        for (uint32_t j = 0; j < runs[i].count && (features & runs[i].feature) != 0; j++) {
            if (model->msr_count < PROCESSOR_MSRS_MAX)
                model->msrs[model->msr_count++] = runs[i].first + j * runs[i].step;
        }
    }
}

// The first version of the SynIC clears the message page when its MSR is loaded.
int hyperv_prepare_vcpu(const struct processor_model *model, int vcpu)
{
    struct kvm_enable_cap synic = {.cap = KVM_CAP_HYPERV_SYNIC2};
    if ((processor_model_word(model, LEAF_HYPERV_FEATURES, 0, 'a') & SYNIC) == 0)
        return 0;
    return ioctl(vcpu, KVM_ENABLE_CAP, &synic);
}

// There is no VMBus, so changes of the SynIC need no action, and its hypercalls have no receiver.
void hyperv_answer(struct kvm_hyperv_exit *exit)
{
    enum { STATUS_INVALID_HYPERCALL_CODE = 2 };
    if (exit->type == KVM_EXIT_HYPERV_HCALL)
        exit->u.hcall.result = STATUS_INVALID_HYPERCALL_CODE;
}
