// SPDX-License-Identifier: Apache-2.0
// The supervisor's part in a TPM: each VM process gets a swtpm of its own, and another one if that
// fails (hypervisor/engine/native/devices/nvram/tpm.h). Without a TPM these functions do nothing.
#pragma once

#include "hypervisor/vm/nvram/swtpm_process.h"

struct keeper;

struct keeper_tpm {
    struct swtpm_process process;
    unsigned restart_count; // for this VM process
};

// Before the first VM process. False with one sentence in `why`.
bool keeper_tpm_begin(struct keeper *keeper, struct text *why);
// Before each one. If swtpm cannot start, that is logged, and the VM process fails.
void keeper_tpm_renew(struct keeper *keeper);
void keeper_tpm_end(struct keeper *keeper);
void keeper_tpm_hear_loss(struct keeper *keeper); // REPORT_TPM_LOST
