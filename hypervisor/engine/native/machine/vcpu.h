// SPDX-License-Identifier: Apache-2.0
// A processor of the guest: a thread that runs it, and answers what KVM does not.
#pragma once

#include <linux/kvm.h>
#include <pthread.h>
#include <stdbool.h>
#include <stddef.h>

struct boot_entry;
struct pci;
struct port_bus;
struct text;
struct vcpus;

// Why a processor has stopped for good.
enum vcpu_end { VCPU_STOPPED, VCPU_RESET, VCPU_FAILED };

struct vcpu {
    unsigned index;
    int file;
    struct kvm_run *run;
    size_t run_bytes;
    struct port_bus *ports;
    struct pci *pci;   // under the lock of `ports`
    struct vcpus *all; // it is one of them
    // Called on its thread, once: it does not run any more.
    void (*ended)(void *context, const struct vcpu *vcpu, enum vcpu_end end);
    // On its thread too. False with errno: it cannot continue.
    bool (*empty_dirty_ring)(void *context, unsigned index);
    void *context;
    pthread_t thread;
    bool has_rested;
    int error; // the errno of KVM_RUN, if that is why it has failed
};

// `system` is /dev/kvm, `machine` what KVM_CREATE_VM gave; the first processor begins at `entry`,
// the others wait for it. False with one sentence in `why`, and nothing is left.
bool vcpu_init(struct vcpu *vcpu, int system, int machine, const struct boot_entry *entry,
               struct text *why);
void vcpu_deinit(struct vcpu *vcpu); // its thread has been joined, or was never started
bool vcpu_start(struct vcpu *vcpu);
// It leaves the guest and asks vcpus_rest what now. Under the lock of `all`.
void vcpu_call_out(struct vcpu *vcpu);
