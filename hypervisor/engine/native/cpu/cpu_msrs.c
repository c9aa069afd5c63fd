// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/cpu/cpu_msrs.h"

#include <inttypes.h>

#include "base/text.h"
#include "hypervisor/engine/native/cpu/model_features.h"
#include "hypervisor/engine/native/devices/device_state.h"
#include "hypervisor/errors/codes.h"

#define HIGH_HALF UINT64_C(0xffffffff00000000)

// What is known of an MSR. One without a row matters if it is not zero.
static const struct row {
    uint32_t first, last;
    const char *name;
    const char *feature;   // without which the guest cannot use it; NULL: none
    uint64_t feature_bits; // of its value, which announce features
    uint64_t reset_value;
    bool is_essential; // a guest that has not used it yet will do so
} rows[] = {
    {0x48, 0x48, "SPEC_CTRL", .is_essential = true},
    {0x9e, 0x9e, "SMBASE", .reset_value = 0x30000},
    {0xc1, 0xd2, "PMC", .feature = NULL},
    {0xe1, 0xe1, "UMWAIT_CONTROL", .feature = "waitpkg"},
    {0x10a, 0x10a, "ARCH_CAPABILITIES", "arch_capabilities", .feature_bits = UINT64_MAX},
    {0x122, 0x122, "TSX_CTRL", .feature = NULL},
    {0x174, 0x176, "SYSENTER", .is_essential = true},
    {0x186, 0x197, "PERFEVTSEL", .feature = NULL},
    {0x1a0, 0x1a0, "MISC_ENABLE", .feature = NULL},
    {0x1c4, 0x1c5, "XFD", .feature = "xfd"},
    {0x277, 0x277, "PAT", .is_essential = true},
    {0x309, 0x30c, "FIXED_CTR", .feature = NULL},
    {0x345, 0x345, "PERF_CAPABILITIES", "pdcm", .feature_bits = UINT64_MAX},
    {0x38d, 0x390, "PERF_GLOBAL", .feature = NULL},
    {0x48b, 0x48b, "VMX_PROCBASED_CTLS2", "vmx", .feature_bits = HIGH_HALF},
    {0x48c, 0x48c, "VMX_EPT_VPID_CAP", "vmx", .feature_bits = UINT64_MAX},
    {0x48d, 0x490, "VMX_TRUE_CTLS", "vmx", .feature_bits = HIGH_HALF},
    {0x491, 0x491, "VMX_VMFUNC", "vmx", .feature_bits = UINT64_MAX},
    {0x480, 0x493, "VMX", .feature = "vmx"},
    {0x560, 0x587, "RTIT", .feature = "intel_pt"},
    {0xd90, 0xd90, "BNDCFGS", .feature = "mpx"},
    {0xda0, 0xda0, "XSS", .feature = "xsaves"},
    {0x40000000, 0x400000ff, "Hyper-V", .is_essential = true},
    {0x4b564d00, 0x4b564d01, "kvm-clock", .is_essential = true},
    {0xc0000081, 0xc0000084, "SYSCALL", .is_essential = true},
    {0xc0000102, 0xc0000102, "KERNEL_GS_BASE", .is_essential = true},
    {0xc0000103, 0xc0000103, "TSC_AUX", .feature = NULL},
    {0xc0000104, 0xc0000104, "TSC_RATIO", .feature = "tsc_scale"},
    {0xc0010114, 0xc0010117, "SVM", .feature = "svm"},
    {0xc0010200, 0xc001020b, "PERF_CTL and PERF_CTR", .feature = "perfctr_core"},
    {0, UINT32_MAX, NULL, .feature = NULL},
};

static const struct row *row_of(uint32_t index)
{
    const struct row *row = rows;
    while (index < row->first || index > row->last)
        row++;
    return row;
}

static void add_name(struct text *text, uint32_t index)
{
    text_add(text, "MSR %#x", index);
    if (row_of(index)->name != NULL)
        text_add(text, " (%s)", row_of(index)->name);
}

bool cpu_msr_is_hidden(const struct cpu_features *guest, uint32_t index)
{
    const char *feature = row_of(index)->feature;
    return feature != NULL && !cpu_features_have(guest, feature);
}

void cpu_msrs_drop_hidden(struct processor_model *model)
{
    struct cpu_features guest = cpu_features_of(model);
    uint32_t count = 0;
    for (uint32_t i = 0; i < model->msr_count; i++) {
        if (!cpu_msr_is_hidden(&guest, model->msrs[i]))
            model->msrs[count++] = model->msrs[i];
    }
    model->msr_count = count;
}

void cpu_msrs_drop_absent(struct processor_model *model, const struct cpu_msr_limits *limits)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < model->msr_count; i++) {
        const struct cpu_msr_limit *limit = cpu_msr_limits_find(limits, model->msrs[i]);
        if (limit == NULL || !limit->is_absent)
            model->msrs[count++] = model->msrs[i];
    }
    model->msr_count = count;
}

// --- limits --------------------------------------------------------------------------------------

static uint64_t find_allowed_bits(const struct processor_model *guest,
                                  const struct processor_model *host, int system, uint32_t index)
{
    uint64_t offered;
    if (index == MSR_ARCH_CAPABILITIES)
        return cpu_features_allowed_capabilities(guest, host);
    return (processor_get_msr(system, index, &offered) ? offered : 0) |
           ~row_of(index)->feature_bits;
}

bool cpu_msrs_find_limits(struct cpu_msr_limits *limits, const struct processor_model *guest,
                          const struct processor_model *host, int system, int vcpu,
                          struct text *why)
{
    struct cpu_features features = cpu_features_of(guest);
    limits->count = 0;
    for (uint32_t i = 0; i < guest->msr_count; i++) {
        uint32_t index = guest->msrs[i];
        const struct row *row = row_of(index);
        uint64_t ignored;
        if (cpu_msr_is_hidden(&features, index))
            continue;
        bool is_absent = !processor_get_msr(vcpu, index, &ignored);
        if (is_absent && row->is_essential) {
            text_fail(why, CODE_CPU, "this host's KVM lacks the guest's ");
            add_name(why, index);
            return false;
        }
        if (is_absent)
            limits->each[limits->count++] = (struct cpu_msr_limit){index, true, row->reset_value};
        else if (row->feature_bits != 0)
            limits->each[limits->count++] =
                (struct cpu_msr_limit){index, false, find_allowed_bits(guest, host, system, index)};
    }
    return true;
}

void cpu_msr_limits_state(struct cpu_msr_limits *limits, struct device_state *state)
{
    device_state_u32(state, &limits->count);
    if (limits->count > PROCESSOR_MSRS_MAX)
        state->is_cut = true;
    for (uint32_t i = 0; i < limits->count && !state->is_cut; i++) {
        device_state_u32(state, &limits->each[i].index);
        device_state_flag(state, &limits->each[i].is_absent);
        device_state_u64(state, &limits->each[i].allowed);
    }
    if (state->is_cut)
        limits->count = 0;
}

const struct cpu_msr_limit *cpu_msr_limits_find(const struct cpu_msr_limits *limits, uint32_t index)
{
    for (uint32_t i = 0; i < limits->count; i++) {
        if (limits->each[i].index == index)
            return &limits->each[i];
    }
    return NULL;
}

static void add_capability_names(struct text *text, uint64_t bits)
{
    struct processor_model model = {.capabilities = bits};
    struct cpu_features wanted = cpu_features_of(&model), none = {0};
    cpu_features_cover(&none, &wanted, text);
}

bool cpu_msr_check(const struct cpu_msr_limit *limit, uint64_t value, struct text *why)
{
    uint64_t missing = value & ~limit->allowed;
    if (limit->is_absent ? value == limit->allowed : missing == 0)
        return true;
    text_fail(why, CODE_CPU, "the new host's KVM lacks %s", limit->is_absent ? "" : "features of ");
    add_name(why, limit->index);
    if (limit->is_absent) {
        text_add(why, ", in which the guest has the value %#" PRIx64, value);
        return false;
    }
    text_add(why, " that the guest has seen:");
    if (limit->index == MSR_ARCH_CAPABILITIES)
        add_capability_names(why, missing);
    else
        text_add(why, " bits %#" PRIx64, missing);
    return false;
}
