// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/moving/saved_msrs.h"

#include <string.h>

#include "base/text.h"
#include "hypervisor/engine/native/cpu/cpu_msrs.h"
#include "hypervisor/engine/native/devices/device_state.h"
#include "hypervisor/engine/native/machine/kvm_state.h"

static struct device_state state_of(const struct section_stream *stream)
{
    return (struct device_state){.bytes = stream->bytes, .capacity = stream->length, .loads = true};
}

bool saved_msrs_check(struct section_stream *from, const struct state_places *places,
                      const struct section_stream *fits)
{
    static const char vcpu_section[] = "processor ";
    struct device_state model_state = state_of(from), limits_state = state_of(fits);
    struct processor_model model = {0};
    struct cpu_msr_limits limits = {0};
    struct section_stream quiet = *from;
    TEXT(ignored, 1); // loading the state reports any damage
    quiet.why = &ignored;
    processor_model_state(&model, &model_state);
    cpu_msr_limits_state(&limits, &limits_state);
    if (model_state.is_cut || limits.count == 0 || le64_get(places->state) == 0)
        return true;
    le64_t position = state_file_tell(from);
    bool is_readable = state_file_seek(&quiet, places->state) && section_expect(&quiet, "state") &&
                       section_expect(&quiet, "time");
    while (is_readable && section_get(&quiet) &&
           strncmp(quiet.head.name, vcpu_section, strlen(vcpu_section)) == 0) {
        struct device_state vcpu = state_of(&quiet);
        if (!kvm_state_check_msrs(&model, &limits, &vcpu, from->why))
            return false;
    }
    return state_file_seek(from, position);
}
