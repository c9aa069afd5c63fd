// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/devices/nvram/tpm_crb.h"

#include <string.h>

#include "base/check.h"
#include "base/endian.h"

enum {
    LOCALITY_STATE = 0x00,
    LOCALITY_CONTROL = 0x08,
    LOCALITY_STATUS = 0x0c,
    INTERFACE_ID = 0x30,
    DEVICE_ID = 0x34,
    REQUEST = 0x40,
    STATUS = 0x44,
    CANCEL = 0x48,
    START = 0x4c,
    COMMAND_SIZE = 0x58,
    COMMAND_ADDRESS = 0x5c,
    RESPONSE_SIZE = 0x64,
    RESPONSE_ADDRESS = 0x68,
};

enum { NOT_ESTABLISHED = 1, LOCALITY_ASSIGNED = 2, REGISTERS_VALID = 0x80 };
enum { REQUEST_ACCESS = 1, RELINQUISH = 2 };
enum { COMMAND_READY = 1, GO_IDLE = 2 };
enum { STATUS_IDLE = 2 };
enum {
    TYPE_AND_VERSION_CRB = 0x11,
    TRANSFERS_64_BYTES = 3 << 11,
    SUPPORTS_CRB = 1 << 14,
    CRB_SELECTED = 1 << 17,
    SELECTION_LOCKED = 1 << 19,
    IBM_DEVICE_1 = 0x00011014, // swtpm names IBM as its manufacturer too
};
enum {
    TAG_NO_SESSIONS = 0x8001,
    TAG_SESSIONS = 0x8002,
    RC_BAD_TAG = 0x1e,
    RC_COMMAND_SIZE = 0x142
};

struct header_wire {
    be16_t tag;
    be32_t size, code;
} __attribute__((packed));
_Static_assert(sizeof(struct header_wire) == TPM_HEADER_BYTES, "header of a command");

// --- commands ------------------------------------------------------------------------------------

static struct header_wire header_of(const struct tpm_crb *crb)
{
    struct header_wire header;
    memcpy(&header, crb->buffer, sizeof(header));
    return header;
}

// 0, or the response code. swtpm would wait for the rest of a short command, and would take another
// tag for a prefix that selects the locality.
static uint16_t check_header(const struct tpm_crb *crb)
{
    struct header_wire header = header_of(crb);
    if (be16_get(header.tag) != TAG_NO_SESSIONS && be16_get(header.tag) != TAG_SESSIONS)
        return RC_BAD_TAG;
    uint32_t size = be32_get(header.size);
    return size >= TPM_HEADER_BYTES && size <= TPM_CRB_BUFFER_BYTES ? 0 : RC_COMMAND_SIZE;
}

uint32_t tpm_crb_command(const struct tpm_crb *crb)
{
    return crb->is_started ? be32_get(header_of(crb).size) : 0;
}

void tpm_crb_respond(struct tpm_crb *crb, const uint8_t *response, uint32_t length)
{
    CHECK(length <= TPM_CRB_BUFFER_BYTES);
    memcpy(crb->buffer, response, length);
    crb->is_started = false;
}

void tpm_crb_refuse(struct tpm_crb *crb, uint16_t response_code)
{
    const struct header_wire header = {be16_make(TAG_NO_SESSIONS), be32_make(sizeof(header)),
                                       be32_make(response_code)};
    tpm_crb_respond(crb, (const uint8_t *)&header, sizeof(header));
}

static void start(struct tpm_crb *crb)
{
    uint16_t error = check_header(crb);
    if (error != 0) {
        tpm_crb_refuse(crb, error);
        return;
    }
    crb->is_started = true;
    crb->started(crb->context);
}

// --- registers -----------------------------------------------------------------------------------

static uint32_t read_register(const struct tpm_crb *crb, uint32_t offset)
{
    switch (offset) {
    case LOCALITY_STATE:
        return REGISTERS_VALID | NOT_ESTABLISHED | (crb->has_locality ? LOCALITY_ASSIGNED : 0);
    case LOCALITY_STATUS:
        return crb->has_locality;
    case INTERFACE_ID:
        return TYPE_AND_VERSION_CRB | TRANSFERS_64_BYTES | SUPPORTS_CRB | CRB_SELECTED |
               SELECTION_LOCKED;
    case DEVICE_ID:
        return IBM_DEVICE_1;
    case STATUS:
        return crb->is_ready ? 0 : STATUS_IDLE;
    case CANCEL:
        return crb->is_cancelled;
    case START:
        return crb->is_started;
    case COMMAND_SIZE:
    case RESPONSE_SIZE:
        return TPM_CRB_BUFFER_BYTES;
    case COMMAND_ADDRESS:
    case RESPONSE_ADDRESS:
        return TPM_CRB_ADDRESS + TPM_CRB_BUFFER;
    default:
        return 0; // also REQUEST: each one is carried out at once
    }
}

// All bits that can be written are in the first byte of their registers.
static void write_register(struct tpm_crb *crb, uint32_t offset, uint8_t value)
{
    if (offset == LOCALITY_CONTROL && (value & (REQUEST_ACCESS | RELINQUISH)) != 0)
        crb->has_locality = (value & REQUEST_ACCESS) != 0;
    else if (offset == REQUEST && (value & (COMMAND_READY | GO_IDLE)) != 0)
        crb->is_ready = (value & COMMAND_READY) != 0;
    else if (offset == CANCEL)
        crb->is_cancelled = (value & 1) != 0;
    else if (offset == START && (value & 1) != 0 && !crb->is_started)
        start(crb);
}

void tpm_crb_read(void *context, uint32_t offset, uint8_t *bytes, unsigned size)
{
    const struct tpm_crb *crb = context;
    for (uint32_t at = offset; at < offset + size; at++)
        *bytes++ = at >= TPM_CRB_BUFFER
                       ? crb->buffer[at - TPM_CRB_BUFFER]
                       : (uint8_t)(read_register(crb, at - at % 4) >> (8 * (at % 4)));
}

void tpm_crb_write(void *context, uint32_t offset, const uint8_t *bytes, unsigned size)
{
    struct tpm_crb *crb = context;
    for (uint32_t at = offset; at < offset + size; at++, bytes++) {
        if (at < TPM_CRB_BUFFER)
            write_register(crb, at, *bytes);
        else if (!crb->is_started)
            crb->buffer[at - TPM_CRB_BUFFER] = *bytes;
    }
}

void tpm_crb_state(struct tpm_crb *crb, struct device_state *state)
{
    device_state_flag(state, &crb->has_locality);
    device_state_flag(state, &crb->is_ready);
    device_state_flag(state, &crb->is_cancelled);
    device_state_flag(state, &crb->is_started);
    device_state_bytes(state, crb->buffer, sizeof(crb->buffer));
    if (crb->is_started && check_header(crb) != 0) {
        crb->is_started = false;
        state->is_cut = true;
    }
}
