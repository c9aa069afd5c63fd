// SPDX-License-Identifier: Apache-2.0
// A TPM whose commands swtpm executes. It has two sockets to that process: one for commands, and
// the control channel (swtpm_ioctls(3)). Nothing here waits, and no reply is trusted.
//
// After each command, and before the guest gets the response, swtpm's whole state is fetched:
//
//   idle ─► execute ─► get permanent ─► get volatile ─► checkpoint and response ─► idle
//   tpm_restore ─► stop ─► set buffer size ─► set permanent ─► set volatile ─► init ─► idle
//
// So the checkpoint is always the state that the guest has seen, and can be saved at any moment
// without swtpm. A new swtpm, after a migration or the death of the old one, is given the
// checkpoint, and then executes the command that was in flight.
#pragma once

#include "hypervisor/engine/native/devices/nvram/tpm_crb.h"
#include "hypervisor/vm/hardware/nvram.h"

enum { TPM_REPLY_HEAD_BYTES = 16 };

enum tpm_step {
    TPM_DISCONNECTED, // commands wait for tpm_connect
    TPM_FAILED,       // commands fail
    TPM_IDLE,
    TPM_EXECUTING,
    TPM_GETTING_PERMANENT,
    TPM_GETTING_VOLATILE,
    TPM_STOPPING,
    TPM_SIZING,
    TPM_SETTING_PERMANENT,
    TPM_SETTING_VOLATILE,
    TPM_STARTING,
};

struct tpm_wires {
    void (*changed)(void *context);      // nvram_replace has asked for a report
    void (*disconnected)(void *context); // swtpm has died, or has sent an error or nonsense
    void *context;
};

struct tpm_blob {
    uint32_t length; // 0: that of a new TPM, or of one that has just been powered on
    uint8_t bytes[TPM_BLOB_BYTES_MAX];
};

struct tpm {
    struct tpm_wires wires;
    struct tpm_crb crb;
    struct nvram *nvram; // gets the permanent state
    int commands, control;
    enum tpm_step step;
    struct tpm_blob permanent, transient; // the checkpoint; swtpm calls the second one volatile
    // Of the command in flight.
    uint32_t response_length, reply_length;
    uint8_t response[TPM_CRB_BUFFER_BYTES];
    struct tpm_blob next_permanent;
    uint8_t reply[TPM_REPLY_HEAD_BYTES + TPM_BLOB_BYTES_MAX];
};

// `tpm` is zeroed. It is disconnected then. False if `nvram` is too large for a TPM's state.
bool tpm_init(struct tpm *tpm, struct nvram *nvram, const struct tpm_wires *wires);
void tpm_deinit(struct tpm *tpm);
// Takes the sockets of a new swtpm, and restores the checkpoint. The send buffer of `control` must
// hold a whole blob. With -1 for both the TPM has failed.
void tpm_connect(struct tpm *tpm, int commands, int control);

// The socket that is readable when tpm_work is due, or -1. The guest's accesses never select the
// other socket.
int tpm_socket(const struct tpm *tpm);
void tpm_work(struct tpm *tpm);

// An idle TPM can be loaded. tpm_restore must follow, before the guest runs.
void tpm_state(struct tpm *tpm, struct device_state *state);
void tpm_restore(struct tpm *tpm);
