// SPDX-License-Identifier: Apache-2.0
// The commands with which a guest learns about the drive and its medium. Each writes into a zeroed
// reply of ATAPI_REPLY_BYTES and returns the full length, or 0 for an invalid field in the packet.
#pragma once

#include <stddef.h>

#include "hypervisor/engine/native/devices/ahci/atapi.h"

typedef size_t atapi_reply_t(const struct atapi *drive, const uint8_t *packet, uint8_t *reply);

atapi_reply_t atapi_inquiry, atapi_mode_sense_6, atapi_mode_sense_10, atapi_configuration,
    atapi_mechanism_status;
// These need a medium.
atapi_reply_t atapi_capacity, atapi_toc, atapi_subchannel, atapi_disc_information,
    atapi_track_information, atapi_dvd_structure;

// Big-endian numbers of `size` bytes, at most 4.
uint32_t atapi_get(const uint8_t *bytes, size_t size);
void atapi_put(uint8_t *bytes, size_t size, uint64_t value);
