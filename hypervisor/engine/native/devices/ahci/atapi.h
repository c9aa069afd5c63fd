// SPDX-License-Identifier: Apache-2.0
// A DVD-ROM drive with a tray (MMC-5). Its medium has one data track of 2048-byte blocks, and is
// reported as a CD if it fits on one.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "hypervisor/vm/hardware/machine_options.h"

struct device_state;

enum { ATAPI_PACKET_BYTES = 16, ATAPI_REPLY_BYTES = 2052 };

struct atapi {
    uint32_t blocks; // of the medium, also when it lies on the open tray; 0: there is none
    bool is_open, is_locked;
    bool has_changed; // a unit attention is due
    uint8_t events;   // media events that the guest has not fetched, a bit for each code
    uint32_t sense;   // of the last command: key, code and qualifier, a byte each
};

struct atapi_result {
    uint8_t sense_key; // 0: the command is good
    bool is_read;      // the data is at `offset` of the medium; else it is in the reply
    uint64_t offset, bytes;
};

struct atapi_result atapi_decode(struct atapi *drive, const uint8_t packet[ATAPI_PACKET_BYTES],
                                 uint8_t reply[ATAPI_REPLY_BYTES]);
// A decoded command has failed, on the medium or in the transfer. Returns the sense key.
uint8_t atapi_fail(struct atapi *drive, bool is_medium_error);
void atapi_reset(struct atapi *drive);

// Replaces the medium and closes the tray, even if that is locked. 0 blocks: no medium.
void atapi_change_medium(struct atapi *drive, uint32_t blocks);
// The eject button of a locked drive: the guest decides.
void atapi_request_eject(struct atapi *drive);

static inline bool atapi_is_ready(const struct atapi *drive)
{
    return drive->blocks > 0 && !drive->is_open;
}

void atapi_state(struct atapi *drive, struct device_state *state);
