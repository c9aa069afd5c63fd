// SPDX-License-Identifier: Apache-2.0
// All processors of a machine: they begin, rest and end together.
//
//   vcpus_pause ─► each leaves the guest, and waits ─► vcpus_pause returns ─► vcpus_resume
//                                    └─► vcpus_stop: ends for good
#pragma once

#include "hypervisor/engine/native/cpu/cpu_msrs.h"
#include "hypervisor/engine/native/machine/machine.h"
#include "hypervisor/engine/native/machine/vcpu.h"
#include "hypervisor/vm/hardware/topology.h"

struct vcpus {
    const struct hardware *hardware;
    struct topology topology;
    struct processor_model host, model; // all that KVM offers here, and what the guest gets
    struct cpu_msr_limits limits;       // of this host, while the machine arrives
    uint32_t tsc_tolerance_ppm;
    struct vcpu each[MACHINE_VCPUS_MAX];
    unsigned count;
    pthread_mutex_t lock; // of what follows, and of what tells a processor to leave the guest
    pthread_cond_t changed;
    unsigned resting;
    bool is_paused, is_over;
};

void vcpus_init(struct vcpus *vcpus, const struct hardware *hardware); // none yet
// So many processors like `one`, which says who answers them. As vcpu_init.
bool vcpus_make(struct vcpus *vcpus, unsigned count, const struct vcpu *one, int system,
                int machine, const struct boot_entry *entry, struct text *why);
// Before they start: they become those of a machine that arrives. False with one sentence in `why`.
bool vcpus_remodel(struct vcpus *vcpus, const struct processor_model *model, int system,
                   int machine, struct text *why);
// Whether the MSRs of all of them are within another host's limits. They must rest. As above.
bool vcpus_check_msrs(const struct vcpus *vcpus, const struct cpu_msr_limits *limits,
                      struct text *why);
// Gives `vcpu` its CPUID. 0, or -1 and errno.
int vcpus_give_model(const struct vcpus *vcpus, const struct vcpu *vcpu);
void vcpus_deinit(struct vcpus *vcpus);
// With `is_paused` they rest at once. False: a thread could not be started (errno), and none is
// left.
bool vcpus_start(struct vcpus *vcpus);
void vcpus_join(struct vcpus *vcpus);
// From any thread: all end.
void vcpus_stop(struct vcpus *vcpus);
// From one thread, no processor's: none is in the guest then, and nothing that it asked for is half
// done.
void vcpus_pause(struct vcpus *vcpus);
void vcpus_resume(struct vcpus *vcpus);

// For a processor's thread, when it was told to leave the guest: waits while all rest. False: it
// ends.
bool vcpus_rest(struct vcpus *vcpus, struct vcpu *vcpu);
