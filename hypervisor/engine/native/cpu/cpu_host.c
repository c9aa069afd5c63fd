// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/cpu/cpu_host.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/text.h"
#include "hypervisor/engine/native/cpu/model_features.h"
#include "hypervisor/errors/codes.h"

bool cpu_host_features(struct cpu_features *features, struct text *why)
{
    struct processor_model model;
    CLEANUP_CLOSE int system = open("/dev/kvm", O_RDWR | O_CLOEXEC);
    if (system < 0 || processor_model_begin(&model, system, system) != 0) {
        text_fail(why, CODE_KVM, "cannot query the CPU features of /dev/kvm: %s", strerror(errno));
        return false;
    }
    struct cpu_features offered = cpu_features_offered(&model);
    *features = cpu_features_portable(&offered);
    // With 4-level EPT, KVM can map fewer address bits than the processor has, and says so here.
    uint8_t mappable_bits = (uint8_t)(processor_model_word(&model, LEAF_ADDRESSES, 0, 'a') >> 16);
    if (mappable_bits != 0 && mappable_bits < features->address_bits)
        features->address_bits = mappable_bits;
    return true;
}

// --- capabilities --------------------------------------------------------------------------------

static bool has(int machine, unsigned capability)
{
    return ioctl(machine, KVM_CHECK_EXTENSION, capability) > 0;
}

static int enable_if_there(int machine, unsigned capability, uint64_t argument)
{
    struct kvm_enable_cap enable = {.cap = capability, .args = {argument}};
    return has(machine, capability) ? ioctl(machine, KVM_ENABLE_CAP, &enable) : 0;
}

// AMD's first four counters have no CPUID bit, so hiding the PMU does not turn it off. Without the
// exception payload, a nested guest's pending exception would be saved as already delivered.
int cpu_host_prepare(int machine, const struct hardware *hardware)
{
    if (!hardware->has_pmu &&
        enable_if_there(machine, KVM_CAP_PMU_CAPABILITY, KVM_PMU_CAP_DISABLE) != 0)
        return -1;
    return hardware->has_nested ? enable_if_there(machine, KVM_CAP_EXCEPTION_PAYLOAD, 1) : 0;
}

bool cpu_host_can_pass_state(int machine, const struct hardware *hardware, struct text *why)
{
    static const struct {
        const char *name;
        unsigned capability;
        bool is_for_nested;
    } needs[] = {
        {"SREGS2 (Linux 5.14)", KVM_CAP_SREGS2, false},
        {"XSAVE", KVM_CAP_XSAVE, false},
        {"DEBUGREGS", KVM_CAP_DEBUGREGS, false},
        {"VCPU_EVENTS", KVM_CAP_VCPU_EVENTS, false},
        {"MP_STATE", KVM_CAP_MP_STATE, false},
        {"ADJUST_CLOCK", KVM_CAP_ADJUST_CLOCK, false},
        {"NESTED_STATE", KVM_CAP_NESTED_STATE, true},
        {"EXCEPTION_PAYLOAD", KVM_CAP_EXCEPTION_PAYLOAD, true},
    };
    for (size_t i = 0; i < sizeof(needs) / sizeof(needs[0]); i++) {
        if ((needs[i].is_for_nested && !hardware->has_nested) || has(machine, needs[i].capability))
            continue;
        text_fail(why, CODE_KVM,
                  "this host's KVM lacks KVM_CAP_%s, so it cannot save or load the VM's state",
                  needs[i].name);
        return false;
    }
    return true;
}

// --- the TSC -------------------------------------------------------------------------------------

uint32_t cpu_host_tsc_tolerance_ppm(int machine)
{
    enum { KERNEL_DEFAULT_PPM = 250 };
    char bytes[16] = "";
    if (has(machine, KVM_CAP_TSC_CONTROL))
        return UINT32_MAX;
    CLEANUP_CLOSE int file =
        open("/sys/module/kvm/parameters/tsc_tolerance_ppm", O_RDONLY | O_CLOEXEC);
    if (file < 0 || read(file, bytes, sizeof(bytes) - 1) <= 0)
        return KERNEL_DEFAULT_PPM;
    return (uint32_t)strtoul(bytes, NULL, 10);
}

// Without scaling, KVM refuses only a slower TSC. It accepts a faster one and advances it in jumps,
// which breaks the guest's clocks.
bool cpu_host_set_tsc(int vcpu, uint32_t guest_khz, uint32_t host_khz, uint32_t tolerance_ppm,
                      struct text *why)
{
    uint64_t difference_khz = guest_khz > host_khz ? guest_khz - host_khz : host_khz - guest_khz;
    if (difference_khz == 0 || (difference_khz * 1000000 <= (uint64_t)host_khz * tolerance_ppm &&
                                ioctl(vcpu, KVM_SET_TSC_KHZ, (unsigned long)guest_khz) == 0))
        return true;
    text_fail(why, CODE_CPU,
              "this host's TSC runs at %u kHz and cannot be scaled to the guest's %u kHz "
              "(kvm.tsc_tolerance_ppm sets the allowed difference)",
              host_khz, guest_khz);
    return false;
}
