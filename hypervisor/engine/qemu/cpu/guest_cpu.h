// SPDX-License-Identifier: Apache-2.0
// The CPU of a guest on QEMU with KVM. It is chosen at the boot and spelled out feature by feature,
// also for `--cpu host`, and it travels with the guest: QEMU compares no CPUs at a migration.
//
// What returns false has put one sentence into `why`.
#pragma once

#include "hypervisor/vm/hardware/hardware.h"

struct json_object;
struct text;

enum { GUEST_CPU_OPTION_BYTES = 6000 };

struct guest_cpu {
    struct cpu_features features;
    uint32_t signature; // CPUID.1.eax: family, model and stepping
    char name[49];
    uint64_t pmu;     // tells one kind of counters from another; 0: there are none
    uint32_t tsc_khz; // 0: not known, as in a guest that release 0.3.0 has booted
};

struct host_cpu {
    struct guest_cpu all;         // that KVM offers
    struct cpu_features portable; // its part in a baseline
    uint32_t tsc_tolerance_ppm;   // for a guest's TSC; UINT32_MAX: it can be scaled
};

bool host_cpu_find(struct host_cpu *host, struct text *why);

// For a guest that boots on `host`.
bool guest_cpu_choose(struct guest_cpu *cpu, const struct host_cpu *host,
                      const struct hardware *hardware, struct text *why);
// Whether a guest that has seen `cpu` can go on there.
bool guest_cpu_fits(const struct guest_cpu *cpu, const struct host_cpu *host, struct text *why);

void guest_cpu_save(const struct guest_cpu *cpu, struct json_object *facts);
bool guest_cpu_load(struct guest_cpu *cpu, struct json_object *facts, struct text *why);

// The model of QEMU that the option modifies.
const char *guest_cpu_model(const struct guest_cpu *cpu);
// Appends the value of -cpu.
void guest_cpu_format(const struct guest_cpu *cpu, const struct hardware *hardware,
                      struct text *option);
