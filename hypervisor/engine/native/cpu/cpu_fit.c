// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/cpu/cpu_fit.h"

#include <string.h>

#include "base/text.h"
#include "hypervisor/engine/native/cpu/model_features.h"
#include "hypervisor/errors/codes.h"

bool cpu_can_nest(const struct processor_model *guest)
{
    struct cpu_features features = cpu_features_of(guest);
    return cpu_features_have_any(&features, "vmx svm");
}

// A saved model may announce features that its guest cannot use: parts of AMX without the tile
// data, and the details of SVM without SVM.
static struct cpu_features usable_features(const struct processor_model *guest)
{
    struct processor_model usable = *guest;
    if (!cpu_can_nest(guest))
        processor_model_drop(&usable, LEAF_SVM);
    struct cpu_features features = cpu_features_of(&usable);
    if (!cpu_features_have(&features, "xsave_tiledata"))
        cpu_features_remove(&features,
                            "amx_bf16 amx_tile amx_int8 amx_fp16 amx_complex xsave_tilecfg");
    return features;
}

static bool has_features(const struct cpu_features *wanted, const struct processor_model *host,
                         struct text *why)
{
    struct cpu_features offered = cpu_features_offered(host);
    TEXT(missing, PROCESSOR_NAMES_BYTES);
    if (strcmp(wanted->vendor, offered.vendor) != 0)
        text_fail(why, CODE_CPU, "this host's CPU vendor is %s, but the guest's is %s",
                  offered.vendor, wanted->vendor);
    else if (!cpu_features_cover(&offered, wanted, &missing))
        text_fail(why, CODE_CPU, "this host lacks CPUID features that the guest has seen:%s%s",
                  missing.bytes, missing.truncated ? "..." : "");
    else if (wanted->address_bits > offered.address_bits)
        text_fail(why, CODE_CPU, "this host has %u physical address bits, but the guest needs %u",
                  offered.address_bits, wanted->address_bits);
    else
        return true;
    return false;
}

// The state has each component at the offset that CPUID gives. The size of the whole area does not
// matter: it includes components that the guest was not offered.
static bool has_xsave_layout(const struct processor_model *guest,
                             const struct processor_model *host, struct text *why)
{
    uint32_t shared = processor_model_word(guest, LEAF_XSAVE, 0, 'a') &
                      processor_model_word(host, LEAF_XSAVE, 0, 'a');
    for (uint32_t i = 2; i < 32; i++) {
        uint32_t bytes = processor_model_word(guest, LEAF_XSAVE, i, 'a');
        uint32_t offset = processor_model_word(guest, LEAF_XSAVE, i, 'b');
        uint32_t host_bytes = processor_model_word(host, LEAF_XSAVE, i, 'a');
        uint32_t host_offset = processor_model_word(host, LEAF_XSAVE, i, 'b');
        if ((shared >> i & 1) == 0 || (bytes == host_bytes && offset == host_offset))
            continue;
        text_fail(why, CODE_CPU,
                  "XSAVE component %u has %u bytes at offset %u on this host, but %u bytes at "
                  "offset %u in the guest",
                  i, host_bytes, host_offset, bytes, offset);
        return false;
    }
    return true;
}

static bool has_pmu(const struct processor_model *guest, const struct processor_model *host,
                    struct text *why)
{
    static const struct {
        const char *name;
        uint32_t function;
        char letter;
        uint8_t first_bit, mask;
    } fields[] = {
        {"version", LEAF_PMU, 'a', 0, 0xff},
        {"number of counters", LEAF_PMU, 'a', 8, 0xff},
        {"counter width", LEAF_PMU, 'a', 16, 0xff},
        {"number of fixed counters", LEAF_PMU, 'd', 0, 0x1f},
        {"PerfMonV2 flag", LEAF_AMD_PMU, 'a', 0, 1},
        {"number of counters", LEAF_AMD_PMU, 'b', 0, 0xf},
    };
    for (size_t i = 0; i < sizeof(fields) / sizeof(fields[0]); i++) {
        uint32_t wanted = processor_model_word(guest, fields[i].function, 0, fields[i].letter);
        uint32_t offered = processor_model_word(host, fields[i].function, 0, fields[i].letter);
        wanted = wanted >> fields[i].first_bit & fields[i].mask;
        offered = offered >> fields[i].first_bit & fields[i].mask;
        if (wanted > offered) {
            text_fail(why, CODE_CPU, "the %s of this host's PMU is %u, but the guest has seen %u",
                      fields[i].name, offered, wanted);
            return false;
        }
    }
    return true;
}

bool cpu_fits(const struct processor_model *guest, const struct processor_model *host,
              struct text *why)
{
    struct cpu_features wanted = usable_features(guest);
    if (!has_features(&wanted, host, why) || !has_xsave_layout(guest, host, why) ||
        !has_pmu(guest, host, why))
        return false;
    if (cpu_can_nest(guest) && guest->nested_bytes > 0 && host->nested_bytes == 0) {
        text_fail(why, CODE_CPU,
                  "the guest has nested virtualization, but this host's KVM lacks "
                  "KVM_CAP_NESTED_STATE");
        return false;
    }
    return true;
}
