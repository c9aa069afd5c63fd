// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/cpu/processor_model.h"

#include <stddef.h>
#include <string.h>
#include <sys/ioctl.h>

#include "base/text.h"
#include "hypervisor/devices/device_state.h"

enum {
    LEAF_VENDOR = 0, // Intel SDM, volume 2, CPUID
    LEAF_FEATURES = 1,
    LEAF_TOPOLOGY = 0xb,
    LEAF_TOPOLOGY_V2 = 0x1f,
    LEAF_ADDRESSES = 0x80000008,
    FEATURE_TSC_DEADLINE = 1 << 24,
    FEATURE_HYPERVISOR = 1u << 31,
};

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

bool processor_set_msr(int vcpu, uint32_t index, uint64_t value)
{
    struct one_msr msr = {{.nmsrs = 1}, {.index = index, .data = value}};
    return ioctl(vcpu, KVM_SET_MSRS, &msr) == 1;
}

// --- AMX -----------------------------------------------------------------------------------------

// Guests get no AMX. KVM withholds its tile data from a process that has not asked for it, but
// reports the instructions, and Linux 6.1 also the tile configuration, with which XSETBV faults.

enum { LEAF_XSAVE = 0xd, XSAVE_TILE_CONFIG = 17, XSAVE_TILE_DATA = 18 };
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

int processor_model_begin(struct processor_model *model, int system, int machine)
{
    struct leaves leaves = {.head.nent = PROCESSOR_LEAVES_MAX};
    bool has_deadline = ioctl(machine, KVM_CHECK_EXTENSION, KVM_CAP_TSC_DEADLINE_TIMER) > 0;
    if (ioctl(system, KVM_GET_SUPPORTED_CPUID, &leaves) != 0)
        return -1;
    *model = (struct processor_model){.leaf_count = leaves.head.nent};
    for (uint32_t i = 0; i < model->leaf_count; i++) {
        model->leaves[i] = leaves.each[i];
        hide_amx(&model->leaves[i]);
        if (leaves.each[i].function == LEAF_FEATURES)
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

// Not those of Hyper-V, of which no guest is told.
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

int processor_model_give(const struct processor_model *model, int vcpu, unsigned index)
{
    struct leaves leaves = {.head.nent = model->leaf_count};
    for (uint32_t i = 0; i < model->leaf_count; i++) {
        struct kvm_cpuid_entry2 *leaf = &leaves.each[i];
        *leaf = model->leaves[i];
        if (leaf->function == LEAF_FEATURES)
            leaf->ebx = (leaf->ebx & 0xffffff) | index << 24;
        if (leaf->function == LEAF_TOPOLOGY || leaf->function == LEAF_TOPOLOGY_V2)
            leaf->edx = index;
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
    if (model->leaf_count > PROCESSOR_LEAVES_MAX || model->msr_count > PROCESSOR_MSRS_MAX)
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

// `letter`: of the register, e?x.
static uint32_t word_of(const struct processor_model *model, uint32_t function, uint32_t index,
                        char letter)
{
    for (uint32_t i = 0; i < model->leaf_count; i++) {
        const struct kvm_cpuid_entry2 *leaf = &model->leaves[i];
        if (leaf->function == function && leaf->index == index)
            return (uint32_t[]){leaf->eax, leaf->ebx, leaf->ecx, leaf->edx}[letter - 'a'];
    }
    return 0;
}

static bool has_features(const struct processor_model *wanted, const struct processor_model *host,
                         struct text *why)
{
    static const struct {
        uint32_t function, index;
        const char *letters;
    } features[] = {
        {1, 0, "cd"},         {7, 0, "bcd"},        {7, 1, "ad"},         {7, 2, "d"},
        {0xd, 0, "ad"},       {0xd, 1, "acd"},      {0x40000001, 0, "a"}, {0x80000001, 0, "cd"},
        {0x80000007, 0, "d"}, {0x80000008, 0, "b"}, {0x8000000a, 0, "d"}, {0x80000021, 0, "a"},
    };
    // A saved model may announce parts of AMX. Without the tile data its guest cannot use them.
    bool uses_amx = (word_of(wanted, LEAF_XSAVE, 0, 'a') >> XSAVE_TILE_DATA & 1) != 0;
    for (size_t i = 0; i < sizeof(features) / sizeof(features[0]); i++) {
        uint32_t function = features[i].function, index = features[i].index;
        for (const char *letter = features[i].letters; *letter != '\0'; letter++) {
            uint32_t missing = word_of(wanted, function, index, *letter) &
                               ~word_of(host, function, index, *letter);
            if (!uses_amx)
                missing &= ~amx_bits(function, index, *letter);
            if (missing == 0)
                continue;
            text_add(
                why,
                "this host's CPUs lack features that the guest uses: CPUID %#x.%u, e%cx, bits %#x",
                function, index, *letter, missing);
            return false;
        }
    }
    return true;
}

bool processor_model_fits(const struct processor_model *wanted, const struct processor_model *host,
                          struct text *why)
{
    uint8_t wanted_bits = (uint8_t)word_of(wanted, LEAF_ADDRESSES, 0, 'a');
    uint8_t host_bits = (uint8_t)word_of(host, LEAF_ADDRESSES, 0, 'a');
    uint32_t msr = 0;
    while (msr < wanted->msr_count && has_msr(host, wanted->msrs[msr]))
        msr++;
    if (word_of(wanted, LEAF_VENDOR, 0, 'b') != word_of(host, LEAF_VENDOR, 0, 'b'))
        text_add(why, "this host's CPU vendor differs from the guest's");
    else if (!has_features(wanted, host, why))
        return false;
    else if (wanted_bits > host_bits)
        text_add(why, "this host has %u physical address bits, but the guest needs %u", host_bits,
                 wanted_bits);
    else if (wanted->xsave_bytes > host->xsave_bytes)
        text_add(why, "this host's XSAVE area is %u bytes, but the guest's is %u",
                 host->xsave_bytes, wanted->xsave_bytes);
    else if (wanted->nested_bytes > host->nested_bytes)
        text_add(
            why,
            "the guest has nested virtualization enabled, but this host's KVM does not allow it");
    else if (msr < wanted->msr_count)
        text_add(why, "this host's KVM lacks the guest's MSR %#x; its kernel may be too old",
                 wanted->msrs[msr]);
    else
        return true;
    return false;
}
