// SPDX-License-Identifier: Apache-2.0
// Why KVM cannot continue a vCPU, with all that a report to KVM's developers needs.
#pragma once

struct kvm_run;
struct text;

// Appends the reason and the registers. `error` is the errno of KVM_RUN, or 0 if it returned an
// exit that has no answer. The vCPU does not run.
void cpu_failure_describe(int vcpu, const struct kvm_run *run, int error, struct text *why);
