// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/cpu/model_features.h"

#include <ctype.h>
#include <string.h>

// A processor that is immune need not clear its buffers, and may not announce that it does.
static const struct {
    const char *mitigation, *immunity;
} needless[] = {{"md_clear", "mds_no"},
                {"fb_clear", "fbsdp_no"},
                {"rfds_clear", "rfds_no"},
                {"verw_clear", "tsa_sq_no tsa_l1_no"}};

// Hyper-V's leaves displace KVM's.
static uint32_t function_in(const struct processor_model *model, const struct cpu_word *word)
{
    bool has_moved = word->function == LEAF_HYPERVISOR + 1 &&
                     processor_model_word(model, LEAF_KVM_BEHIND_HYPERV, 0, 'b') != 0;
    return has_moved ? LEAF_KVM_BEHIND_HYPERV + 1 : word->function;
}

struct cpu_features cpu_features_of(const struct processor_model *model)
{
    const uint32_t vendor[] = {processor_model_word(model, LEAF_VENDOR, 0, 'b'),
                               processor_model_word(model, LEAF_VENDOR, 0, 'd'),
                               processor_model_word(model, LEAF_VENDOR, 0, 'c')};
    struct cpu_features features = {
        .baseline = HARDWARE_CPU_HOST,
        .address_bits = (uint8_t)processor_model_word(model, LEAF_ADDRESSES, 0, 'a')};
    memcpy(features.vendor, vendor, sizeof(vendor));
    for (size_t i = 0; i < sizeof(vendor); i++) // some vendors pad their name with spaces
        features.vendor[i] = isalnum((unsigned char)features.vendor[i]) ? features.vendor[i] : '_';
    for (unsigned i = 0; i < CPU_FEATURE_WORDS; i++) {
        const struct cpu_word *word = &cpu_words[i];
        features.words[i] =
            word->function == CPU_WORD_CAPABILITIES
                ? (uint32_t)(model->capabilities >> (word->letter == 'a' ? 0 : 32))
                : processor_model_word(model, function_in(model, word), word->index, word->letter);
    }
    return features;
}

static uint64_t capabilities_of(const struct cpu_features *features)
{
    uint64_t bits = 0;
    for (unsigned i = 0; i < CPU_FEATURE_WORDS; i++) {
        if (cpu_words[i].function == CPU_WORD_CAPABILITIES)
            bits |= (uint64_t)features->words[i] << (cpu_words[i].letter == 'a' ? 0 : 32);
    }
    return bits;
}

void cpu_features_store(const struct cpu_features *features, struct processor_model *model)
{
    for (unsigned i = 0; i < CPU_FEATURE_WORDS; i++) {
        const struct cpu_word *word = &cpu_words[i];
        struct kvm_cpuid_entry2 *leaf =
            processor_model_leaf(model, function_in(model, word), word->index);
        if (leaf != NULL)
            *processor_leaf_register(leaf, word->letter) = features->words[i];
    }
    model->capabilities = capabilities_of(features);
}

struct cpu_features cpu_features_offered(const struct processor_model *host)
{
    struct cpu_features features = cpu_features_of(host);
    for (size_t i = 0; i < sizeof(needless) / sizeof(needless[0]); i++) {
        if (cpu_features_have(&features, needless[i].immunity))
            cpu_features_add(&features, needless[i].mitigation);
    }
    return features;
}

uint64_t cpu_features_allowed_capabilities(const struct processor_model *guest,
                                           const struct processor_model *host)
{
    struct cpu_features allowed = cpu_features_offered(host), seen = cpu_features_of(guest);
    cpu_features_add(&allowed, cpu_features_weaknesses);
    if (!cpu_features_have(&allowed, "rtm")) // KVM then omits it, though no attack is possible
        cpu_features_add(&allowed, "taa_no");
    if (!cpu_features_have(&seen, "vmx"))
        cpu_features_add(&allowed, "skip_l1dfl_vmentry");
    return capabilities_of(&allowed);
}
