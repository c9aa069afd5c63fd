// SPDX-License-Identifier: Apache-2.0
// KVM passes on the host's topology or none, so every field is written here. The threads of a core
// share the L1 and L2 caches, and the cores of a socket the others.
// Sources: Intel SDM volume 2, CPUID; AMD APM volume 3, appendix E.
#include <stddef.h>

#include "hypervisor/engine/native/cpu/cpu_leaves.h"
#include "hypervisor/engine/native/cpu/model_features.h"

enum { LEAF_AMD_TOPOLOGY = 0x8000001e, LEAF_AMD_TOPOLOGY_V2 = 0x80000026 };
enum { FEATURE_HTT = 1 << 28, FEATURE_CMP_LEGACY = 1 << 1, FEATURE_TOPOEXT = 1 << 22 };

static void set_field(uint32_t *word, unsigned first_bit, unsigned bit_count, uint32_t value)
{
    uint32_t mask = ((1u << bit_count) - 1) << first_bit;
    *word = (*word & ~mask) | (value << first_bit & mask);
}

static void set_flag(uint32_t *word, uint32_t flag, bool is_set)
{
    *word = is_set ? *word | flag : *word & ~flag;
}

// Leaves above the highest one of their range do not count.
static void raise_limit(struct processor_model *model, uint32_t range, uint32_t function)
{
    struct kvm_cpuid_entry2 *first = processor_model_leaf(model, range, 0);
    if (first != NULL && first->eax < function)
        first->eax = function;
}

static void add_levels(struct processor_model *model, uint32_t function,
                       const struct topology *topology)
{
    enum { TYPE_THREAD = 1, TYPE_CORE = 2 };
    const struct kvm_cpuid_entry2 levels[] = {
        {.eax = topology_core_shift(topology), .ebx = topology->threads, .ecx = TYPE_THREAD << 8},
        {.eax = topology_socket_shift(topology),
         .ebx = topology->threads * topology->cores,
         .ecx = TYPE_CORE << 8 | 1},
        {.ecx = 2},
    };
    for (uint32_t i = 0; i < sizeof(levels) / sizeof(levels[0]); i++) {
        struct kvm_cpuid_entry2 leaf = levels[i];
        leaf.function = function;
        leaf.index = i;
        leaf.flags = KVM_CPUID_FLAG_SIGNIFCANT_INDEX;
        processor_model_add(model, &leaf);
    }
}

// `socket_size` is what the vendor reports of a socket: Intel its APIC IDs, AMD its threads.
static void describe_caches(struct processor_model *model, const struct topology *topology,
                            uint32_t socket_size)
{
    unsigned core_bits = topology_socket_shift(topology) - topology_core_shift(topology);
    for (uint32_t i = 0; i < model->leaf_count; i++) {
        struct kvm_cpuid_entry2 *leaf = &model->leaves[i];
        uint32_t type = leaf->eax & 0x1f, level = leaf->eax >> 5 & 7;
        if ((leaf->function != LEAF_CACHES && leaf->function != LEAF_AMD_CACHES) || type == 0)
            continue;
        set_field(&leaf->eax, 14, 12, (level <= 2 ? topology->threads : socket_size) - 1);
        if (leaf->function == LEAF_CACHES)
            set_field(&leaf->eax, 26, 6, (1u << core_bits) - 1);
    }
}

// Guests look for AMD's cache leaf and for threads only with the topology extensions.
static void describe_amd(struct processor_model *model, const struct topology *topology)
{
    struct kvm_cpuid_entry2 *features = processor_model_leaf(model, LEAF_EXTENDED_FEATURES, 0);
    struct kvm_cpuid_entry2 *sizes = processor_model_leaf(model, LEAF_ADDRESSES, 0);
    uint32_t count = topology->cores * topology->threads;
    bool is_extended =
        topology->threads > 1 || processor_model_word(model, LEAF_AMD_CACHES, 0, 'a') != 0;
    if (features == NULL || sizes == NULL)
        return;
    set_flag(&features->ecx, FEATURE_CMP_LEGACY, count > 1);
    set_flag(&features->ecx, FEATURE_TOPOEXT, is_extended);
    sizes->ecx = topology_socket_shift(topology) << 12 | (count - 1);
    if (!is_extended)
        return;
    raise_limit(model, LEAF_EXTENDED, LEAF_AMD_TOPOLOGY);
    processor_model_add(model, &(struct kvm_cpuid_entry2){.function = LEAF_AMD_TOPOLOGY,
                                                          .ebx = (topology->threads - 1) << 8});
}

void cpu_leaves_describe_topology(struct processor_model *model, const struct topology *topology)
{
    struct cpu_features all = cpu_features_of(model);
    bool is_amd = cpu_features_are_of_amd(&all);
    uint32_t socket_size =
        is_amd ? topology->cores * topology->threads : 1u << topology_socket_shift(topology);
    processor_model_drop(model, LEAF_TOPOLOGY);
    processor_model_drop(model, LEAF_TOPOLOGY_V2);
    processor_model_drop(model, LEAF_AMD_TOPOLOGY);
    processor_model_drop(model, LEAF_AMD_TOPOLOGY_V2);
    struct kvm_cpuid_entry2 *features = processor_model_leaf(model, LEAF_FEATURES, 0);
    if (features != NULL) {
        set_field(&features->ebx, 16, 8, socket_size);
        set_flag(&features->edx, FEATURE_HTT, socket_size > 1);
    }
    raise_limit(model, LEAF_VENDOR, LEAF_TOPOLOGY);
    add_levels(model, LEAF_TOPOLOGY, topology);
    if (processor_model_word(model, LEAF_VENDOR, 0, 'a') >= LEAF_TOPOLOGY_V2)
        add_levels(model, LEAF_TOPOLOGY_V2, topology);
    describe_caches(model, topology, socket_size);
    if (is_amd)
        describe_amd(model, topology);
}

void cpu_leaves_identify(struct kvm_cpuid_entry2 *leaf, const struct topology *topology,
                         unsigned index)
{
    uint32_t apic_id = topology_apic_id(topology, index), core = index / topology->threads;
    if (leaf->function == LEAF_FEATURES)
        set_field(&leaf->ebx, 24, 8, apic_id);
    if (leaf->function == LEAF_TOPOLOGY || leaf->function == LEAF_TOPOLOGY_V2)
        leaf->edx = apic_id;
    if (leaf->function == LEAF_AMD_TOPOLOGY) {
        leaf->eax = apic_id;
        set_field(&leaf->ebx, 0, 8, core % topology->cores);
        leaf->ecx = core / topology->cores; // one node in each socket
    }
}
