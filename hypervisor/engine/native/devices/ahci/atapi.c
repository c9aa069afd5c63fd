// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/devices/ahci/atapi.h"

#include <string.h>

#include "hypervisor/engine/native/devices/ahci/atapi_replies.h"
#include "hypervisor/engine/native/devices/device_state.h"

enum sense {
    SENSE_NONE = 0,
    SENSE_EMPTY = 0x023a01,
    SENSE_OPEN = 0x023a02,
    SENSE_READ_ERROR = 0x031100,
    SENSE_UNKNOWN_COMMAND = 0x052000,
    SENSE_NO_SUCH_BLOCK = 0x052100,
    SENSE_INVALID_FIELD = 0x052400,
    SENSE_LOCKED = 0x055302,
    SENSE_WRONG_TRACK_MODE = 0x056400,
    SENSE_CHANGED = 0x062800,
    SENSE_ABORTED = 0x0b0000,
};

enum event { EVENT_NONE, EVENT_EJECT_REQUEST, EVENT_NEW_MEDIUM, EVENT_REMOVAL };

// One command under way.
struct call {
    struct atapi *drive;
    const uint8_t *packet;
    uint8_t *reply;
    struct atapi_result result;
};

// --- the tray ------------------------------------------------------------------------------------

static void move_tray(struct atapi *drive, bool is_open, uint32_t blocks)
{
    if (atapi_is_ready(drive))
        drive->events = 1 << EVENT_REMOVAL;
    drive->is_open = is_open;
    drive->blocks = blocks;
    drive->has_changed = atapi_is_ready(drive);
    if (drive->has_changed)
        drive->events |= 1 << EVENT_NEW_MEDIUM;
}

void atapi_change_medium(struct atapi *drive, uint32_t blocks)
{
    move_tray(drive, false, blocks);
}

void atapi_request_eject(struct atapi *drive)
{
    drive->events |= 1 << EVENT_EJECT_REQUEST;
}

static enum sense start_or_stop(struct call *call)
{
    enum { START = 1, MOVES_TRAY = 2, POWER_CONDITION = 0xf0 };
    struct atapi *drive = call->drive;
    uint8_t wish = call->packet[4];
    bool opens = (wish & START) == 0;
    if ((wish & POWER_CONDITION) != 0 || (wish & MOVES_TRAY) == 0 || opens == drive->is_open)
        return SENSE_NONE;
    if (opens && drive->is_locked)
        return SENSE_LOCKED;
    move_tray(drive, opens, drive->blocks);
    return SENSE_NONE;
}

// The persistent kind of prevention does not stop an eject command, and there is no button.
static enum sense lock(struct call *call)
{
    enum { PREVENT = 1, PERSISTENT = 2 };
    if ((call->packet[4] & PERSISTENT) == 0)
        call->drive->is_locked = (call->packet[4] & PREVENT) != 0;
    return SENSE_NONE;
}

// A medium that was replaced is reported as removed first.
static enum event take_event(struct atapi *drive)
{
    for (unsigned event = EVENT_REMOVAL; event > EVENT_NONE; event--) {
        if ((drive->events >> event & 1) != 0) {
            drive->events &= (uint8_t) ~(1u << event);
            return (enum event)event;
        }
    }
    return EVENT_NONE;
}

// GET EVENT STATUS NOTIFICATION. An event is kept unless the guest has room for it.
static enum sense tell_event(struct call *call)
{
    enum { POLLED = 1, CLASS_MEDIA = 4, NO_CLASS = 0x80, HEADER_BYTES = 4, PRESENT = 2 };
    struct atapi *drive = call->drive;
    uint8_t *reply = call->reply;
    bool wants_media = (call->packet[4] >> CLASS_MEDIA & 1) != 0;
    if ((call->packet[1] & POLLED) == 0)
        return SENSE_INVALID_FIELD;
    call->result.bytes = wants_media ? 8 : HEADER_BYTES;
    atapi_put(reply, 2, call->result.bytes - 2);
    reply[2] = wants_media ? CLASS_MEDIA : NO_CLASS;
    reply[3] = 1 << CLASS_MEDIA;
    if (wants_media && atapi_get(call->packet + 7, 2) > HEADER_BYTES)
        reply[4] = (uint8_t)take_event(drive);
    reply[5] = (uint8_t)(drive->is_open | (atapi_is_ready(drive) ? PRESENT : 0));
    return SENSE_NONE;
}

// --- reading -------------------------------------------------------------------------------------

static enum sense read_blocks(struct call *call, uint64_t count)
{
    uint64_t first = atapi_get(call->packet + 2, 4);
    if (first + count > call->drive->blocks)
        return SENSE_NO_SUCH_BLOCK;
    call->result = (struct atapi_result){
        .is_read = true, .offset = first * ATAPI_BLOCK_BYTES, .bytes = count * ATAPI_BLOCK_BYTES};
    return SENSE_NONE;
}

static enum sense read_10(struct call *call)
{
    return read_blocks(call, atapi_get(call->packet + 7, 2));
}

static enum sense read_12(struct call *call)
{
    return read_blocks(call, atapi_get(call->packet + 6, 4));
}

static enum sense seek(struct call *call)
{
    return read_blocks(call, 0);
}

// An image has only the user data: no headers, error correction or subchannels.
static enum sense read_cd(struct call *call)
{
    enum { ANY_TYPE = 0, MODE_1 = 2, USER_DATA = 0x10 };
    unsigned type = call->packet[1] >> 2 & 7, fields = call->packet[9];
    if (type != ANY_TYPE && type != MODE_1)
        return SENSE_WRONG_TRACK_MODE;
    if ((fields != 0 && fields != USER_DATA) || (call->packet[10] & 7) != 0)
        return SENSE_INVALID_FIELD;
    return read_blocks(call, fields != 0 ? atapi_get(call->packet + 6, 3) : 0);
}

// --- commands ------------------------------------------------------------------------------------

static enum sense tell_sense(struct call *call)
{
    enum { FIXED_FORMAT = 0x70, BYTES = 18 };
    struct atapi *drive = call->drive;
    if (drive->sense == SENSE_NONE && drive->has_changed) {
        drive->sense = SENSE_CHANGED;
        drive->has_changed = false;
    }
    call->reply[0] = FIXED_FORMAT;
    call->reply[2] = drive->sense >> 16 & 0xf;
    call->reply[7] = BYTES - 8;
    atapi_put(call->reply + 12, 2, drive->sense);
    call->result.bytes = BYTES;
    return SENSE_NONE;
}

enum { NEEDS_MEDIUM = 1, IGNORES_CHANGE = 2 };

static const struct command {
    uint8_t code, flags;
    uint8_t limit_at, limit_bytes; // the allocation length in the packet
    atapi_reply_t *reply;
    enum sense (*run)(struct call *call);
} commands[] = {
    {0x00, NEEDS_MEDIUM, 0, 0, NULL, NULL}, // TEST UNIT READY
    {0x03, IGNORES_CHANGE, 4, 1, NULL, tell_sense},
    {0x12, IGNORES_CHANGE, 3, 2, atapi_inquiry, NULL},
    {0x1a, 0, 4, 1, atapi_mode_sense_6, NULL},
    {0x1b, 0, 0, 0, NULL, start_or_stop},
    {0x1e, 0, 0, 0, NULL, lock},
    {0x25, NEEDS_MEDIUM, 0, 0, atapi_capacity, NULL},
    {0x28, NEEDS_MEDIUM, 0, 0, NULL, read_10},
    {0x2b, NEEDS_MEDIUM, 0, 0, NULL, seek},
    {0x35, 0, 0, 0, NULL, NULL}, // SYNCHRONIZE CACHE
    {0x42, NEEDS_MEDIUM, 7, 2, atapi_subchannel, NULL},
    {0x43, NEEDS_MEDIUM, 7, 2, atapi_toc, NULL},
    {0x46, IGNORES_CHANGE, 7, 2, atapi_configuration, NULL},
    {0x4a, IGNORES_CHANGE, 7, 2, NULL, tell_event},
    {0x51, NEEDS_MEDIUM, 7, 2, atapi_disc_information, NULL},
    {0x52, NEEDS_MEDIUM, 7, 2, atapi_track_information, NULL},
    {0x5a, 0, 7, 2, atapi_mode_sense_10, NULL},
    {0xa8, NEEDS_MEDIUM, 0, 0, NULL, read_12},
    {0xad, NEEDS_MEDIUM, 8, 2, atapi_dvd_structure, NULL},
    {0xbb, 0, 0, 0, NULL, NULL}, // SET CD SPEED
    {0xbd, 0, 8, 2, atapi_mechanism_status, NULL},
    {0xbe, NEEDS_MEDIUM, 0, 0, NULL, read_cd},
};

static const struct command *find_command(uint8_t code)
{
    for (size_t i = 0; i < sizeof(commands) / sizeof(commands[0]); i++) {
        if (commands[i].code == code)
            return &commands[i];
    }
    return NULL;
}

static enum sense run(const struct command *command, struct call *call)
{
    struct atapi *drive = call->drive;
    if (drive->has_changed && (command->flags & IGNORES_CHANGE) == 0) {
        drive->has_changed = false;
        return SENSE_CHANGED;
    }
    if ((command->flags & NEEDS_MEDIUM) != 0 && !atapi_is_ready(drive))
        return drive->is_open ? SENSE_OPEN : SENSE_EMPTY;
    if (command->reply == NULL)
        return command->run != NULL ? command->run(call) : SENSE_NONE;
    call->result.bytes = command->reply(drive, call->packet, call->reply);
    return call->result.bytes > 0 ? SENSE_NONE : SENSE_INVALID_FIELD;
}

struct atapi_result atapi_decode(struct atapi *drive, const uint8_t packet[ATAPI_PACKET_BYTES],
                                 uint8_t reply[ATAPI_REPLY_BYTES])
{
    const struct command *command = find_command(packet[0]);
    struct call call = {.drive = drive, .packet = packet, .reply = reply};
    memset(reply, 0, ATAPI_REPLY_BYTES);
    drive->sense = command != NULL ? run(command, &call) : SENSE_UNKNOWN_COMMAND;
    if (command == NULL || drive->sense != SENSE_NONE)
        return (struct atapi_result){.sense_key = (uint8_t)(drive->sense >> 16)};
    uint32_t limit = atapi_get(packet + command->limit_at, command->limit_bytes);
    if (command->limit_bytes > 0 && limit < call.result.bytes)
        call.result.bytes = limit;
    return call.result;
}

uint8_t atapi_fail(struct atapi *drive, bool is_medium_error)
{
    drive->sense = is_medium_error ? SENSE_READ_ERROR : SENSE_ABORTED;
    return (uint8_t)(drive->sense >> 16);
}

void atapi_reset(struct atapi *drive)
{
    drive->is_locked = false;
    drive->sense = SENSE_NONE;
}

void atapi_state(struct atapi *drive, struct device_state *state)
{
    device_state_u32(state, &drive->blocks);
    device_state_flag(state, &drive->is_open);
    device_state_flag(state, &drive->is_locked);
    device_state_flag(state, &drive->has_changed);
    device_state_u8(state, &drive->events);
    device_state_u32(state, &drive->sense);
}
