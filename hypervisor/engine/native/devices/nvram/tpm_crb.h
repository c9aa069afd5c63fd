// SPDX-License-Identifier: Apache-2.0
// The registers of a TPM 2.0 with the Command Response Buffer interface (TCG PC Client Platform TPM
// Profile, "CRB"). It has only locality 0, and no interrupt.
//
//   the guest fills the buffer ─► START ─► tpm_crb_command ... tpm_crb_respond ─► START reads 0
//
// A command is also accepted while the TPM is idle or the locality is not assigned. CANCEL is only
// remembered: the command then ends normally, which the profile allows.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "hypervisor/engine/native/devices/device_state.h"

#define TPM_CRB_ADDRESS UINT32_C(0xfed40000)

enum {
    TPM_CRB_BYTES = 0x1000,
    TPM_CRB_CONTROL_AREA = 0x40,
    TPM_CRB_BUFFER = 0x80,
    TPM_CRB_BUFFER_BYTES = TPM_CRB_BYTES - TPM_CRB_BUFFER,
    TPM_HEADER_BYTES = 10, // of a command or response: tag, size and code
    TPM_RC_FAILURE = 0x101,
};

// Zeroed but for the wire: as after a reset.
struct tpm_crb {
    void (*started)(void *context); // tpm_crb_command has one now
    void *context;
    bool has_locality, is_ready, is_cancelled, is_started;
    uint8_t buffer[TPM_CRB_BUFFER_BYTES]; // the guest cannot change it while a command runs
};

// For a range_device of TPM_CRB_BYTES.
void tpm_crb_read(void *context, uint32_t offset, uint8_t *bytes, unsigned size);
void tpm_crb_write(void *context, uint32_t offset, const uint8_t *bytes, unsigned size);

// The length of the command in `buffer` that waits for its response; 0: none. Its header is valid.
uint32_t tpm_crb_command(const struct tpm_crb *crb);
// `length` is at most TPM_CRB_BUFFER_BYTES.
void tpm_crb_respond(struct tpm_crb *crb, const uint8_t *response, uint32_t length);
void tpm_crb_refuse(struct tpm_crb *crb, uint16_t response_code);

void tpm_crb_state(struct tpm_crb *crb, struct device_state *state);
