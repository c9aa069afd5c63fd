// SPDX-License-Identifier: Apache-2.0
#include "fs/replicate/wire.h"

#include <endian.h>
#include <errno.h>
#include <json-c/json.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/check.h"
#include "base/crc32c.h"
#include "base/error.h"
#include "base/host/clock.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"

enum {
    SECOND_US = 1000000,
    SILENCE_S_MAX = 3600, // ssh notices a dead link much sooner; this is for a peer that hangs
    PACED_BYTES = 16 << 10,
    CREDIT_US = 100000, // how much unused time a limited sender may make up for
};

struct __attribute__((packed)) header_wire {
    uint32_t type, length;
    uint64_t number;
    uint32_t crc;
};

void wire_init(struct wire *wire, int in, int out, struct text *why)
{
    *wire = (struct wire){.in = in,
                          .out = out,
                          .why = why,
                          .silence_s = SILENCE_S_MAX,
                          .payload = memory_new(WIRE_PAYLOAD_BYTES_MAX + 1)};
}

void wire_deinit(struct wire *wire)
{
    free(wire->payload);
    wire->payload = NULL;
}

bool wire_refuse(struct wire *wire, const char *what)
{
    text_add(wire->why, "invalid replication stream: %s", what);
    return false;
}

static bool fail(struct wire *wire, const char *what)
{
    text_add(wire->why, "%s", what);
    return false;
}

static uint32_t checksum(uint32_t previous, const struct header_wire *header, const void *payload)
{
    uint32_t crc = crc32c(previous, header, offsetof(struct header_wire, crc));
    return header->length == 0 ? crc : crc32c(crc, payload, le32toh(header->length));
}

static bool is_call_due(const struct wire *wire)
{
    return clock_now_us(CLOCK_MONOTONIC) >= wire->next_call_us;
}

static bool call(struct wire *wire)
{
    bool goes_on = wire->goes_on == NULL || wire->goes_on(wire->context);
    wire->next_call_us = clock_now_us(CLOCK_MONOTONIC) + SECOND_US;
    return goes_on;
}

static bool wait_for(struct wire *wire, struct pollfd *wishes, nfds_t count)
{
    for (unsigned seconds = 0; seconds < wire->silence_s; seconds++) {
        if (wishes->events == POLLIN && is_call_due(wire) && !call(wire))
            return false;
        if (poll(wishes, count, 1000) > 0)
            return true;
    }
    text_add(wire->why, "the other site has not answered for %u s", wire->silence_s);
    return false;
}

static bool read_all(struct wire *wire, void *bytes, size_t length)
{
    for (size_t done = 0; done < length;) {
        if (!wait_for(wire, &(struct pollfd){wire->in, POLLIN, 0}, 1))
            return false;
        ssize_t count = read(wire->in, (char *)bytes + done, length - done);
        if (count > 0)
            done += (size_t)count;
        else if (count == 0 || (errno != EINTR && errno != EAGAIN))
            return fail(wire, "the connection was lost");
    }
    return true;
}

static bool receive_any(struct wire *wire, struct wire_frame *frame)
{
    struct header_wire header;
    if (!read_all(wire, &header, sizeof(header)))
        return false;
    *frame = (struct wire_frame){le32toh(header.type), le32toh(header.length),
                                 le64toh(header.number), wire->payload};
    if (frame->type < WIRE_HELLO || frame->type > (wire->takes_busy ? WIRE_BUSY : WIRE_ERROR))
        return wire_refuse(wire, wire->has_heard
                                     ? "unknown frame"
                                     : "unknown first frame; does a login script print text?");
    if (frame->length > WIRE_PAYLOAD_BYTES_MAX)
        return wire_refuse(wire, "a frame is too long");
    if (!read_all(wire, wire->payload, frame->length))
        return false;
    wire->payload[frame->length] = 0;
    wire->in_crc = checksum(wire->in_crc, &header, wire->payload);
    if (wire->in_crc != le32toh(header.crc))
        return wire_refuse(wire, "wrong checksum");
    wire->has_heard = true;
    wire->has_heard_error = frame->type == WIRE_ERROR;
    if (frame->type == WIRE_ERROR)
        text_add(wire->why, "the other site reports: %.2000s", (const char *)wire->payload);
    return frame->type != WIRE_ERROR;
}

bool wire_receive(struct wire *wire, struct wire_frame *frame)
{
    while (receive_any(wire, frame)) {
        if (frame->type != WIRE_BUSY)
            return true;
    }
    return false;
}

// A receiver answers only when it is asked, so what arrives meanwhile is BUSY or an ERROR.
static bool wait_to_write(struct wire *wire)
{
    struct wire_frame frame;
    for (;;) {
        struct pollfd wishes[] = {{wire->out, POLLOUT, 0}, {wire->in, POLLIN, 0}};
        if (!wait_for(wire, wishes, wire->takes_busy ? 2 : 1))
            return false;
        if (wishes[0].revents != 0)
            return true;
        if (!receive_any(wire, &frame))
            return false;
        if (frame.type != WIRE_BUSY)
            return wire_refuse(wire, "a frame is out of place");
    }
}

static void pace(struct wire *wire, size_t length)
{
    uint64_t now = clock_now_us(CLOCK_MONOTONIC);
    if (wire->next_send_us + CREDIT_US < now)
        wire->next_send_us = now - CREDIT_US;
    wire->next_send_us += length * SECOND_US / wire->bytes_per_s;
    if (wire->next_send_us > now)
        usleep((useconds_t)(wire->next_send_us - now));
}

// The peer has closed its end, and may have said why.
static bool explain_loss(struct wire *wire)
{
    struct wire_frame frame;
    if (wire->why->length == 0 && wire_receive(wire, &frame))
        fail(wire, "the connection was lost");
    return false;
}

static bool write_all(struct wire *wire, const void *bytes, size_t length)
{
    for (size_t done = 0; done < length;) {
        size_t part = length - done;
        if (wire->bytes_per_s != 0 && part > PACED_BYTES)
            part = PACED_BYTES;
        if (!wait_to_write(wire))
            return false;
        ssize_t count = write(wire->out, (const char *)bytes + done, part);
        if (count < 0 && (errno == EINTR || errno == EAGAIN))
            continue;
        if (count <= 0)
            return explain_loss(wire);
        done += (size_t)count;
        wire->sent_bytes += (uint64_t)count;
        if (wire->bytes_per_s != 0)
            pace(wire, (size_t)count);
    }
    return true;
}

bool wire_send(struct wire *wire, uint32_t type, uint64_t number, const void *payload,
               size_t length)
{
    CHECK(length <= WIRE_PAYLOAD_BYTES_MAX);
    struct header_wire header = {htole32(type), htole32((uint32_t)length), htole64(number), 0};
    wire->out_crc = checksum(wire->out_crc, &header, payload);
    header.crc = htole32(wire->out_crc);
    return write_all(wire, &header, sizeof(header)) && write_all(wire, payload, length);
}

bool wire_keep_alive(struct wire *wire)
{
    return !is_call_due(wire) || (call(wire) && wire_send(wire, WIRE_BUSY, 0, NULL, 0));
}

bool wire_send_json(struct wire *wire, uint32_t type, struct json_object *message)
{
    const char *text = json_object_to_json_string_ext(message, JSON_C_TO_STRING_PLAIN);
    size_t length = strlen(text);
    bool is_sent = length <= WIRE_PAYLOAD_BYTES_MAX ? wire_send(wire, type, 0, text, length)
                                                    : fail(wire, "a message is too long to send");
    json_object_put(message);
    return is_sent;
}

bool wire_expect(struct wire *wire, uint32_t type, struct wire_frame *frame)
{
    return wire_receive(wire, frame) &&
           (frame->type == type || wire_refuse(wire, "a frame is out of place"));
}

struct json_object *wire_json(struct wire *wire, const struct wire_frame *frame)
{
    struct json_object *message = json_tokener_parse((const char *)frame->payload);
    if (json_object_is_type(message, json_type_object))
        return message;
    json_object_put(message);
    wire_refuse(wire, "a message is not a JSON object");
    return NULL;
}

struct json_object *wire_expect_json(struct wire *wire, uint32_t type)
{
    struct wire_frame frame;
    return wire_expect(wire, type, &frame) ? wire_json(wire, &frame) : NULL;
}

bool wire_check_release(struct json_object *message, const char *flag, const char *peer,
                        struct text *why)
{
    if (json_flag(message, flag))
        return true;
    text_add(why, "LUNFS-%d: %s: %s", ERROR_OLD_RELEASE, peer, error_text(-ERROR_OLD_RELEASE));
    return false;
}
