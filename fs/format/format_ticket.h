// SPDX-License-Identifier: Apache-2.0
// The ticket, which a program writes while it takes the claim of a clean volume
// (fs/cluster/fencing/claim.h). It has no meaning after that attempt. Pure.
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum {
    // In the boot area, where a late write harms no volume, whatever its geometry.
    FORMAT_TICKET_BLOCK = 15,
    // The second sector of the claim block. Each write of the claim erases it.
    FORMAT_CLAIM_NOTICE_OFFSET = 512,
};

// Fills all 4096 bytes of `block`.
void format_ticket_encode(uint8_t *block, const uint8_t holder[16]);
bool format_ticket_is_of(const uint8_t *block, const uint8_t holder[16]);

// Reads stored data: releases 0.2.0 to 0.4.0 write a notice into the claim block, and leave it
// there if they are interrupted. This removes it from a block that was read, so that it can be
// verified.
void format_claim_notice_strip(void *claim_block);
