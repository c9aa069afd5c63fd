// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/cpu/processor_model.h"

#include <stddef.h>
#include <string.h>
#include <sys/ioctl.h>

#include "hypervisor/engine/native/cpu/cpu_leaves.h"
#include "hypervisor/engine/native/devices/device_state.h"

enum { FEATURE_TSC_DEADLINE = 1 << 24, FEATURE_HYPERVISOR = 1u << 31 };

struct leaves {
    struct kvm_cpuid2 head;
    struct kvm_cpuid_entry2 each[PROCESSOR_LEAVES_MAX];
};

struct one_msr {
    struct kvm_msrs head;
    struct kvm_msr_entry entry;
};

bool processor_get_msr(int vcpu, uint32_t index, uint64_t *value)
{
    struct one_msr msr = {{.nmsrs = 1}, {.index = index}};
    bool is_read = ioctl(vcpu, KVM_GET_MSRS, &msr) == 1;
    *value = msr.entry.data;
    return is_read;
}

// KVM takes fewer than 256 in a call, and stops at the first that it refuses.
uint32_t processor_get_msrs(int vcpu, const uint32_t *indices, uint32_t count, uint64_t *values)
{
    enum { AT_ONCE = 255 };
    struct {
        struct kvm_msrs head;
        struct kvm_msr_entry each[AT_ONCE];
    } msrs = {{.nmsrs = count < AT_ONCE ? count : AT_ONCE}, {{0}}};
    for (uint32_t i = 0; i < msrs.head.nmsrs; i++)
        msrs.each[i].index = indices[i];
    int read_count = ioctl(vcpu, KVM_GET_MSRS, &msrs);
    for (int i = 0; i < read_count; i++)
        values[i] = msrs.each[i].data;
    return read_count > 0 ? (uint32_t)read_count : 0;
}

bool processor_set_msr(int vcpu, uint32_t index, uint64_t value)
{
    struct one_msr msr = {{.nmsrs = 1}, {.index = index, .data = value}};
    return ioctl(vcpu, KVM_SET_MSRS, &msr) == 1;
}

// --- leaves --------------------------------------------------------------------------------------

uint32_t *processor_leaf_register(struct kvm_cpuid_entry2 *leaf, char letter)
{
    return (uint32_t *[]){&leaf->eax, &leaf->ebx, &leaf->ecx, &leaf->edx}[letter - 'a'];
}

// The model's leaf count if there is none.
static uint32_t find_leaf(const struct processor_model *model, uint32_t function, uint32_t index)
{
    uint32_t i = 0;
    while (i < model->leaf_count &&
           (model->leaves[i].function != function || model->leaves[i].index != index))
        i++;
    return i;
}

struct kvm_cpuid_entry2 *processor_model_leaf(struct processor_model *model, uint32_t function,
                                              uint32_t index)
{
    uint32_t i = find_leaf(model, function, index);
    return i < model->leaf_count ? &model->leaves[i] : NULL;
}

uint32_t processor_model_word(const struct processor_model *model, uint32_t function,
                              uint32_t index, char letter)
{
    uint32_t i = find_leaf(model, function, index);
    if (i == model->leaf_count)
        return 0;
    struct kvm_cpuid_entry2 leaf = model->leaves[i];
    return *processor_leaf_register(&leaf, letter);
}

void processor_model_add(struct processor_model *model, const struct kvm_cpuid_entry2 *leaf)
{
    if (model->leaf_count < PROCESSOR_LEAVES_MAX)
        model->leaves[model->leaf_count++] = *leaf;
}

void processor_model_drop(struct processor_model *model, uint32_t function)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < model->leaf_count; i++) {
        if (model->leaves[i].function != function)
            model->leaves[count++] = model->leaves[i];
    }
    model->leaf_count = count;
}

// --- AMX -----------------------------------------------------------------------------------------

// Guests get no AMX. KVM withholds its tile data from a process that has not asked for it, but
// reports the instructions, and Linux 6.1 also the tile configuration, with which XSETBV faults.

enum { XSAVE_TILE_CONFIG = 17, XSAVE_TILE_DATA = 18 };
enum { LEAF_TILES = 0x1d, LEAF_TILE_MULTIPLY = 0x1e };

// The bits of register e`letter`x that announce AMX.
static uint32_t amx_bits(uint32_t function, uint32_t index, char letter)
{
    static const struct {
        uint32_t function, index;
        char letter;
        uint32_t bits;
    } rows[] = {
        {7, 0, 'd', 1 << 22 | 1 << 24 | 1 << 25}, // BF16, TILE, INT8
        {7, 1, 'a', 1 << 21},                     // FP16
        {7, 1, 'd', 1 << 8},                      // COMPLEX
        {LEAF_XSAVE, 0, 'a', 1 << XSAVE_TILE_CONFIG | 1 << XSAVE_TILE_DATA},
    };
    if (function == LEAF_TILES || function == LEAF_TILE_MULTIPLY ||
        (function == LEAF_XSAVE && (index == XSAVE_TILE_CONFIG || index == XSAVE_TILE_DATA)))
        return UINT32_MAX;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        if (rows[i].function == function && rows[i].index == index && rows[i].letter == letter)
            return rows[i].bits;
    }
    return 0;
}

static void hide_amx(struct kvm_cpuid_entry2 *leaf)
{
    leaf->eax &= ~amx_bits(leaf->function, leaf->index, 'a');
    leaf->ebx &= ~amx_bits(leaf->function, leaf->index, 'b');
    leaf->ecx &= ~amx_bits(leaf->function, leaf->index, 'c');
    leaf->edx &= ~amx_bits(leaf->function, leaf->index, 'd');
}

// --- the host's ----------------------------------------------------------------------------------

int processor_model_query(struct processor_model *model, int system, unsigned long request)
{
    struct leaves leaves = {.head.nent = PROCESSOR_LEAVES_MAX};
    if (ioctl(system, request, &leaves) != 0)
        return -1;
    *model = (struct processor_model){.leaf_count = leaves.head.nent};
    memcpy(model->leaves, leaves.each, model->leaf_count * sizeof(leaves.each[0]));
    return 0;
}

int processor_model_begin(struct processor_model *model, int system, int machine)
{
    bool has_deadline = ioctl(machine, KVM_CHECK_EXTENSION, KVM_CAP_TSC_DEADLINE_TIMER) > 0;
    if (processor_model_query(model, system, KVM_GET_SUPPORTED_CPUID) != 0)
        return -1;
    if (!processor_get_msr(system, MSR_ARCH_CAPABILITIES, &model->capabilities))
        model->capabilities = 0;
    for (uint32_t i = 0; i < model->leaf_count; i++) {
        hide_amx(&model->leaves[i]);
        if (model->leaves[i].function == LEAF_FEATURES)
            model->leaves[i].ecx |= FEATURE_HYPERVISOR | (has_deadline ? FEATURE_TSC_DEADLINE : 0);
    }
    return 0;
}

static bool has_msr(const struct processor_model *model, uint32_t index)
{
    for (uint32_t i = 0; i < model->msr_count; i++) {
        if (model->msrs[i] == index)
            return true;
    }
    return false;
}

// Not those of Hyper-V, which hyperv.c adds in their order.
static void add_msr(struct processor_model *model, int vcpu, uint32_t index)
{
    uint64_t ignored;
    if (index != MSR_TSC && index != MSR_TSC_DEADLINE && index >> 16 != 0x4000 &&
        !has_msr(model, index) && model->msr_count < PROCESSOR_MSRS_MAX &&
        processor_get_msr(vcpu, index, &ignored))
        model->msrs[model->msr_count++] = index;
}

int processor_model_complete(struct processor_model *model, int system, int machine, int vcpu)
{
    // KVM's list leaves out types of memory, banks of machine checks, and on older kernels
    // IA32_XSS.
    static const uint32_t ranges[][2] = {{0x200, 0x20f}, {0x250, 0x250}, {0x258, 0x259},
                                         {0x268, 0x26f}, {0x2ff, 0x2ff}, {0x400, 0x47f},
                                         {0xda0, 0xda0}};
    struct {
        struct kvm_msr_list head;
        uint32_t each[PROCESSOR_MSRS_MAX];
    } list = {.head.nmsrs = PROCESSOR_MSRS_MAX};
    int khz = ioctl(vcpu, KVM_GET_TSC_KHZ, 0);
    int xsave_bytes = ioctl(machine, KVM_CHECK_EXTENSION, KVM_CAP_XSAVE2);
    int nested_bytes = ioctl(machine, KVM_CHECK_EXTENSION, KVM_CAP_NESTED_STATE);
    if (khz < 0 || ioctl(system, KVM_GET_MSR_INDEX_LIST, &list) != 0)
        return -1;
    model->tsc_khz = (uint32_t)khz;
    model->xsave_bytes = xsave_bytes > 0 ? (uint32_t)xsave_bytes : sizeof(struct kvm_xsave);
    model->nested_bytes = nested_bytes > 0 ? (uint32_t)nested_bytes : 0;
    for (uint32_t i = 0; i < list.head.nmsrs; i++)
        add_msr(model, vcpu, list.each[i]);
    for (size_t i = 0; i < sizeof(ranges) / sizeof(ranges[0]); i++) {
        for (uint32_t index = ranges[i][0]; index <= ranges[i][1]; index++)
            add_msr(model, vcpu, index);
    }
    return 0;
}

int processor_model_give(const struct processor_model *model, const struct topology *topology,
                         int vcpu, unsigned index)
{
    struct leaves leaves = {.head.nent = model->leaf_count};
    for (uint32_t i = 0; i < model->leaf_count; i++) {
        struct kvm_cpuid_entry2 *leaf = &leaves.each[i];
        *leaf = model->leaves[i];
        if (leaf->function == LEAF_FEATURES)
            leaf->ebx = (leaf->ebx & 0xffffff) | index << 24;
        if (leaf->function == LEAF_TOPOLOGY || leaf->function == LEAF_TOPOLOGY_V2)
            leaf->edx = index;
        if (topology != NULL)
            cpu_leaves_identify(leaf, topology, index);
    }
    return ioctl(vcpu, KVM_SET_CPUID2, &leaves);
}

// --- another host's ------------------------------------------------------------------------------

void processor_model_state(struct processor_model *model, struct device_state *state)
{
    device_state_u32(state, &model->tsc_khz);
    device_state_u32(state, &model->xsave_bytes);
    device_state_u32(state, &model->nested_bytes);
    device_state_u32(state, &model->leaf_count);
    device_state_u32(state, &model->msr_count);
    if (model->leaf_count > PROCESSOR_LEAVES_MAX || model->msr_count > PROCESSOR_MSRS_MAX ||
        model->xsave_bytes > PROCESSOR_PART_BYTES_MAX ||
        model->nested_bytes > PROCESSOR_PART_BYTES_MAX)
        state->is_cut = true;
    for (uint32_t i = 0; i < model->leaf_count && !state->is_cut; i++) {
        struct kvm_cpuid_entry2 *leaf = &model->leaves[i];
        uint32_t *words[] = {&leaf->function, &leaf->index, &leaf->flags, &leaf->eax,
                             &leaf->ebx,      &leaf->ecx,   &leaf->edx};
        for (size_t j = 0; j < sizeof(words) / sizeof(words[0]); j++)
            device_state_u32(state, words[j]);
    }
    for (uint32_t i = 0; i < model->msr_count && !state->is_cut; i++)
        device_state_u32(state, &model->msrs[i]);
}
