// SPDX-License-Identifier: Apache-2.0
#include "fs/format/format_ticket.h"

#include <string.h>

#include "fs/format/format.h"

static const char ticket_magic[16] = "lunfs ticket";
static const char notice_magic[16] = "lunfs notice";

void format_ticket_encode(uint8_t *block, const uint8_t holder[16])
{
    memset(block, 0, BLOCK_BYTES);
    memcpy(block, ticket_magic, sizeof(ticket_magic));
    memcpy(block + sizeof(ticket_magic), holder, 16);
}

bool format_ticket_is_of(const uint8_t *block, const uint8_t holder[16])
{
    return memcmp(block, ticket_magic, sizeof(ticket_magic)) == 0 &&
           memcmp(block + sizeof(ticket_magic), holder, 16) == 0;
}

void format_claim_notice_strip(void *claim_block)
{
    uint8_t *notice = (uint8_t *)claim_block + FORMAT_CLAIM_NOTICE_OFFSET;
    if (memcmp(notice, notice_magic, sizeof(notice_magic)) == 0)
        memset(notice, 0, sizeof(notice_magic) + 16);
}
