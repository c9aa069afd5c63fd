// SPDX-License-Identifier: Apache-2.0
// Asks KVM in the same way as the compact engine, so that a baseline means the same on both.
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/ioctl.h>

#include "base/cleanup.h"
#include "base/text.h"
#include "hypervisor/engine/native/cpu/cpu_host.h"
#include "hypervisor/engine/native/cpu/model_features.h"
#include "hypervisor/engine/qemu/cpu/guest_cpu.h"
#include "hypervisor/errors/codes.h"

#if defined(__x86_64__)
#include <cpuid.h>
#endif

enum { LEAF_NAME = 0x80000002, NAME_LEAVES = 3, QEMU_TOLERANCE_PPM = 250 };

// KVM leaves these leaves empty.
static void find_name(char name[49])
{
    uint32_t words[NAME_LEAVES][4] = {{0}};
#if defined(__x86_64__)
    for (unsigned i = 0; i < NAME_LEAVES; i++)
        __get_cpuid(LEAF_NAME + i, &words[i][0], &words[i][1], &words[i][2], &words[i][3]);
#endif
    memcpy(name, words, sizeof(words));
    name[sizeof(words)] = '\0';
}

// The version, number and width of the counters, which QEMU takes from each host anew.
static uint64_t find_pmu(const struct processor_model *model, const struct cpu_features *features)
{
    uint64_t intel = processor_model_word(model, LEAF_PMU, 0, 'a') & 0xffffff;
    uint64_t fixed = processor_model_word(model, LEAF_PMU, 0, 'd') & 0x1f;
    return (uint8_t)intel != 0 ? intel | fixed << 24 : cpu_features_have(features, "perfctr_core");
}

// Only a vCPU tells the frequency.
static void find_tsc(struct host_cpu *host, int system)
{
    CLEANUP_CLOSE int machine = TEMP_FAILURE_RETRY(ioctl(system, KVM_CREATE_VM, 0));
    CLEANUP_CLOSE int vcpu = ioctl(machine, KVM_CREATE_VCPU, 0);
    int khz = ioctl(vcpu, KVM_GET_TSC_KHZ, 0);
    uint32_t ppm = cpu_host_tsc_tolerance_ppm(machine);
    host->all.tsc_khz = khz > 0 ? (uint32_t)khz : 0;
    host->tsc_tolerance_ppm =
        ppm == UINT32_MAX || ppm < QEMU_TOLERANCE_PPM ? ppm : QEMU_TOLERANCE_PPM;
}

bool host_cpu_find(struct host_cpu *host, struct text *why)
{
    struct processor_model model;
    if (!cpu_host_features(&host->portable, why))
        return false;
    CLEANUP_CLOSE int system = open("/dev/kvm", O_RDWR | O_CLOEXEC);
    if (system < 0 || processor_model_begin(&model, system, system) != 0) {
        text_fail(why, CODE_KVM, "cannot query the CPU features of /dev/kvm: %s", strerror(errno));
        return false;
    }
    host->all.features = cpu_features_of(&model);
    host->all.features.address_bits = host->portable.address_bits;
    host->all.signature = processor_model_word(&model, LEAF_FEATURES, 0, 'a');
    host->all.pmu = find_pmu(&model, &host->all.features);
    find_name(host->all.name);
    find_tsc(host, system);
    return true;
}
