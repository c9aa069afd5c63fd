// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/cpu/cpu_leaves.h"

#include <cpuid.h>
#include <string.h>

#include "base/text.h"
#include "hypervisor/engine/native/cpu/model_features.h"
#include "hypervisor/errors/codes.h"

enum { LEAF_SGX = 0x12, LEAF_TRACE = 0x14, LEAF_BRANCH_RECORDS = 0x1c, LEAF_SEV = 0x8000001f };

// --- the baseline --------------------------------------------------------------------------------

static bool is_between(uint32_t function, uint32_t first, uint32_t last)
{
    return function >= first && function <= last;
}

// Leaves that have no features, or only those of cpu_words or of another setting. Any other leaf
// could announce something that an older node lacks.
static bool is_in_baselines(const struct kvm_cpuid_entry2 *leaf)
{
    uint32_t function = leaf->function;
    if (function == LEAF_MORE_FEATURES)
        return leaf->index <= 2;
    return function <= LEAF_CACHES || function == LEAF_POWER || function == LEAF_PMU ||
           function == LEAF_XSAVE || is_between(function, LEAF_HYPERVISOR, LEAF_SVM) ||
           function == LEAF_AMD_CACHES || function == LEAF_AMD_FEATURES || function == LEAF_AMD_PMU;
}

// Clears the registers that cpu_words does not cover.
static void clear_unknown_features(struct kvm_cpuid_entry2 *leaf)
{
    if (leaf->function == LEAF_MORE_FEATURES && leaf->index == 2)
        leaf->eax = leaf->ecx = 0;
    if ((leaf->function == LEAF_MORE_FEATURES && leaf->index > 0) ||
        leaf->function == LEAF_AMD_FEATURES)
        leaf->ebx = 0;
    if (leaf->function == LEAF_AMD_FEATURES)
        leaf->edx = 0;
}

static void confine_to(struct processor_model *model, const struct cpu_features *baseline)
{
    uint32_t linear_bits = cpu_features_have(baseline, "la57") ? 57 : 48, count = 0;
    for (uint32_t i = 0; i < model->leaf_count; i++) {
        struct kvm_cpuid_entry2 leaf = model->leaves[i];
        clear_unknown_features(&leaf);
        if (leaf.function == LEAF_ADDRESSES)
            leaf.eax = linear_bits << 8 | baseline->address_bits;
        if (is_in_baselines(&leaf))
            model->leaves[count++] = leaf;
    }
    model->leaf_count = count;
}

// A VM without a directory has no recorded features, so its level is taken from this host.
static bool find_baseline(const struct cpu_features *offered, const struct hardware *hardware,
                          struct cpu_features *baseline, struct text *why)
{
    TEXT(missing, PROCESSOR_NAMES_BYTES);
    *baseline = hardware->cpu_features;
    if (baseline->baseline > HARDWARE_CPU_HOST)
        return cpu_features_meet(offered, baseline, why);
    if (hardware->cpu <= HARDWARE_CPU_HOST)
        return true;
    if (hardware->cpu == HARDWARE_CPU_COMMON) {
        text_fail(why, CODE_UNSUPPORTED,
                  "the CPU baseline common needs a VM on a volume; use `lunvm create`");
        return false;
    }
    if (!cpu_features_reach(offered, hardware->cpu, &missing)) {
        text_fail(why, CODE_CPU, "this host lacks features of the CPU baseline %s:%s",
                  cpu_baseline_names[hardware->cpu], missing.bytes);
        return false;
    }
    *baseline = cpu_features_portable(offered);
    cpu_features_reduce(baseline, hardware->cpu);
    return true;
}

// --- the other settings --------------------------------------------------------------------------

static bool host_allows(const struct processor_model *host, const struct cpu_features *offered,
                        const struct hardware *hardware, struct text *why)
{
    bool has_pmu = (uint8_t)processor_model_word(host, LEAF_PMU, 0, 'a') != 0 ||
                   cpu_features_have(offered, "perfctr_core");
    if (hardware->has_nested && !cpu_features_have_any(offered, "vmx svm"))
        text_fail(why, CODE_CPU,
                  "this host's KVM offers no nested virtualization (vmx or svm); load "
                  "kvm_intel or kvm_amd with nested=1, or use --nested off");
    else if (hardware->has_pmu && !has_pmu)
        text_fail(why, CODE_CPU,
                  "this host's KVM offers no PMU; load kvm with enable_pmu=1, or use --pmu off");
    else
        return true;
    return false;
}

static void drop_leaves(struct processor_model *model, const struct hardware *hardware)
{
    processor_model_drop(model, LEAF_SGX);
    processor_model_drop(model, LEAF_TRACE);
    processor_model_drop(model, LEAF_SEV);
    if (!hardware->has_nested)
        processor_model_drop(model, LEAF_SVM);
    if (!hardware->has_pmu) {
        processor_model_drop(model, LEAF_PMU);
        processor_model_drop(model, LEAF_BRANCH_RECORDS);
        processor_model_drop(model, LEAF_AMD_PMU);
    }
}

// Leaf 0xd describes only the components that are left, and the size that they need.
static void trim_xsave(struct processor_model *model)
{
    enum { LEGACY_AND_HEADER_BYTES = 576 };
    struct kvm_cpuid_entry2 *head = processor_model_leaf(model, LEAF_XSAVE, 0);
    uint32_t components = processor_model_word(model, LEAF_XSAVE, 0, 'a') |
                          processor_model_word(model, LEAF_XSAVE, 1, 'c');
    uint32_t bytes = components != 0 ? LEGACY_AND_HEADER_BYTES : 0;
    for (uint32_t i = 2; i < 32; i++) {
        struct kvm_cpuid_entry2 *leaf = processor_model_leaf(model, LEAF_XSAVE, i);
        if (leaf != NULL && (components >> i & 1) == 0)
            leaf->eax = leaf->ebx = leaf->ecx = leaf->edx = 0;
        if (leaf != NULL && leaf->ebx + leaf->eax > bytes)
            bytes = leaf->ebx + leaf->eax;
    }
    if (head != NULL)
        head->ebx = head->ecx = bytes;
}

// KVM leaves the processor's name empty, and on some kernels the description of its first cache.
static void add_descriptions(struct processor_model *model)
{
    const uint32_t first_of_name = 0x80000002, first_cache = 0x80000005;
    for (uint32_t function = first_of_name; function <= first_cache; function++) {
        struct kvm_cpuid_entry2 *leaf = processor_model_leaf(model, function, 0);
        if (leaf != NULL && (leaf->eax | leaf->ebx | leaf->ecx | leaf->edx) == 0)
            __get_cpuid(function, &leaf->eax, &leaf->ebx, &leaf->ecx, &leaf->edx);
    }
}

bool cpu_leaves_select(struct processor_model *model, const struct hardware *hardware,
                       struct text *why)
{
    struct cpu_features offered = cpu_features_offered(model), features = cpu_features_of(model);
    struct cpu_features baseline;
    if (!host_allows(model, &offered, hardware, why) ||
        !find_baseline(&offered, hardware, &baseline, why))
        return false;
    if (baseline.baseline > HARDWARE_CPU_HOST) {
        cpu_features_impose(&features, &baseline);
        confine_to(model, &baseline);
    }
    cpu_features_withhold(&features);
    cpu_features_drop_aliases(&features);
    if (!hardware->has_nested)
        cpu_features_remove(&features, cpu_features_nested);
    if (!hardware->has_pmu)
        cpu_features_remove(&features, cpu_features_pmu);
    cpu_features_store(&features, model);
    drop_leaves(model, hardware);
    trim_xsave(model);
    if (hardware_has_level(hardware, 3))
        add_descriptions(model);
    return true;
}
