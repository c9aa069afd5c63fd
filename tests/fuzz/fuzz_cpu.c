// SPDX-License-Identifier: Apache-2.0
// What others wrote about vCPUs: a list of features from vm.json or the volume, the model of a
// saved state, and the MSR limits of another host. The first byte says which.
#include <string.h>

#include "base/check.h"
#include "base/text.h"
#include "hypervisor/engine/native/cpu/cpu_fit.h"
#include "hypervisor/engine/native/cpu/cpu_leaves.h"
#include "hypervisor/engine/native/cpu/cpu_msrs.h"
#include "hypervisor/engine/native/cpu/model_features.h"
#include "hypervisor/engine/native/devices/device_state.h"
#include "tests/fuzz/fuzz.h"

enum { LIST, MODEL, LIMITS, KINDS };
enum { LIST_READ = 1, LIST_REFUSED = 2, FITS = 4, MODEL_REFUSED = 8, MSR_REFUSED = 16 };
static const char *const marks[] = {"a list is read",     "a list is refused", "a model fits",
                                    "a model is refused", "an MSR is refused", NULL};

static const struct processor_model host = {
    .leaf_count = 4,
    .leaves = {{LEAF_FEATURES, .ecx = 0xffff, .edx = 0xffff},
               {LEAF_XSAVE, .eax = 7},
               {LEAF_XSAVE, 2, .eax = 256, .ebx = 576},
               {LEAF_ADDRESSES, .eax = 40}}};

// What is accepted can be written and read back, and applied to a host.
static uint64_t read_list(const char *list)
{
    struct hardware hardware = {.level = 2};
    struct processor_model model = host;
    struct cpu_features again;
    TEXT(why, 300);
    TEXT(line, 4096);
    if (!cpu_features_parse(&hardware.cpu_features, list, true, &why))
        return LIST_REFUSED;
    cpu_features_format(&hardware.cpu_features, &line);
    CHECK(cpu_features_parse(&again, line.bytes, true, &why));
    CHECK(memcmp(again.words, hardware.cpu_features.words, sizeof(again.words)) == 0);
    CHECK(cpu_leaves_select(&model, &hardware, &why) == (why.length == 0));
    return LIST_READ;
}

static uint64_t load_model(struct device_state *state)
{
    struct processor_model model = {0};
    TEXT(why, 300);
    processor_model_state(&model, state);
    if (state->is_cut)
        return 0;
    cpu_msrs_drop_hidden(&model);
    bool fits = cpu_fits(&model, &host, &why);
    CHECK(fits == (why.length == 0));
    return fits ? FITS : MODEL_REFUSED;
}

static uint64_t load_limits(struct device_state *state)
{
    struct cpu_msr_limits limits = {0};
    TEXT(why, 300);
    cpu_msr_limits_state(&limits, state);
    for (uint32_t i = 0; i < limits.count; i++) {
        if (!cpu_msr_check(&limits.each[i], UINT64_MAX, &why))
            return MSR_REFUSED;
    }
    return 0;
}

static uint64_t run(const uint8_t *bytes, size_t length)
{
    uint8_t copy[FUZZ_INPUT_BYTES_MAX + 1] = {0};
    if (length == 0 || length > FUZZ_INPUT_BYTES_MAX)
        return 0;
    memcpy(copy, bytes + 1, length - 1);
    struct device_state state = {.bytes = copy, .capacity = length - 1, .loads = true};
    if (bytes[0] % KINDS == LIST)
        return read_list((const char *)copy);
    return bytes[0] % KINDS == MODEL ? load_model(&state) : load_limits(&state);
}

static size_t seed(unsigned number, uint8_t *bytes)
{
    static const uint8_t kinds[] = {LIST, LIST, MODEL, MODEL, LIMITS};
    uint8_t lists[][48] = {"common ____________ 32 fpu xsave_avx rrsba", "common"};
    struct device_state state = {.bytes = bytes + 1, .capacity = FUZZ_INPUT_BYTES_MAX - 1};
    struct cpu_msr_limits limits = {1, {{MSR_ARCH_CAPABILITIES, false, 1}}};
    struct processor_model model = host;
    if (number >= sizeof(kinds))
        return 0;
    bytes[0] = kinds[number];
    model.leaves[2].ebx += number % 2;
    model.msrs[model.msr_count++] = MSR_ARCH_CAPABILITIES;
    if (kinds[number] == LIST)
        device_state_bytes(&state, lists[number], strlen((char *)lists[number]));
    else if (kinds[number] == MODEL)
        processor_model_state(&model, &state);
    else
        cpu_msr_limits_state(&limits, &state);
    return 1 + state.length;
}

const struct fuzz_target fuzz_target = {"cpu", run, seed, marks};
