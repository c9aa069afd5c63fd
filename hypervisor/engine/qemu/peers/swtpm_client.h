// SPDX-License-Identifier: Apache-2.0
// A swtpm, and a *checkpoint* of its whole state as the guest has seen it. A new swtpm that is
// given the checkpoint is the same TPM. Every call waits, and no reply is trusted.
//
// What returns false has found swtpm dead, silent for a minute, or in error; the checkpoint is
// unchanged then.
#pragma once

#include "hypervisor/vm/hardware/nvram.h"

// Of the control channel (swtpm_ioctls(3)).
enum swtpm_request {
    SWTPM_GET_CAPABILITIES = 1,
    SWTPM_INIT,
    SWTPM_SHUTDOWN,
    SWTPM_GET_ESTABLISHED,
    SWTPM_SET_LOCALITY,
    SWTPM_RESET_ESTABLISHED = 11,
    SWTPM_GET_BLOB,
    SWTPM_SET_BLOB,
    SWTPM_STOP,
    SWTPM_SET_DATA_FILE = 16,
    SWTPM_SET_BUFFER_SIZE,
};
enum swtpm_blob_type { SWTPM_PERMANENT = 1, SWTPM_VOLATILE };

enum { SWTPM_HEADER_BYTES = 10, SWTPM_MESSAGE_BYTES_MAX = 0xf80 }; // the buffer of a CRB

// A command or a response.
struct swtpm_message {
    uint32_t length;
    uint8_t bytes[SWTPM_MESSAGE_BYTES_MAX];
};

struct swtpm_blob {
    uint32_t length; // 0: that of a new TPM, or of one that has just been powered on
    uint8_t bytes[TPM_BLOB_BYTES_MAX];
};

struct swtpm_client {
    int commands, control;                  // -1: there is no swtpm
    struct swtpm_blob permanent, transient; // the checkpoint
    struct swtpm_blob next[2];
};

// False: the peer is gone, or the message has an invalid length.
bool swtpm_message_get(struct swtpm_message *message, int socket);

// Gives swtpm the checkpoint, and powers it on.
bool swtpm_client_restore(const struct swtpm_client *client);
// Takes the next checkpoint, too.
bool swtpm_client_execute(struct swtpm_client *client, const struct swtpm_message *command,
                          struct swtpm_message *response);
