// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/alerts/courier.h"

#include <string.h>
#include <sys/param.h>

#include "base/host/clock.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/manage/alerts/destination.h"
#include "hypervisor/manage/alerts/message.h"

enum {
    TRIP_MS = 10000,          // the next round, which may have an error, waits for this one
    LESSER_MESSAGES_MAX = 10, // so that they leave a receiver's quota to the errors
    INTERRUPTIONS_MAX = 3,
    WHOLE_RETRIES = 3,
    SHORT_BYTES_MAX = 400,
    SHORT_BYTES_MIN = 100,
};

struct trip {
    const struct courier *courier;
    struct json_object *batch;
    size_t sent;
    size_t too_many; // for one message
    uint64_t began_ms;
    struct text *why; // of the last attempt
};

static uint64_t elapsed_ms(const struct trip *trip)
{
    return clock_now_ms(CLOCK_MONOTONIC) - trip->began_ms;
}

// The next `count` notices, or in their place `substitute`, which it takes over.
static enum delivery send_next(struct trip *trip, size_t count, struct json_object *substitute)
{
    CLEANUP_JSON struct json_object *part = json_object_new_object();
    json_add_text(part, "cluster", json_text(trip->batch, "cluster"));
    json_add_text(part, "sender", json_text(trip->batch, "sender"));
    json_add_number(part, "dropped", trip->sent == 0 ? json_number(trip->batch, "dropped") : 0);
    struct json_object *notices = json_add_array(part, "notices");
    if (substitute != NULL)
        json_object_array_add(notices, substitute);
    for (size_t i = 0; substitute == NULL && i < count; i++)
        json_object_array_add(
            notices, json_object_get(json_element(trip->batch, "notices", trip->sent + i)));
    text_init(trip->why, trip->why->bytes, trip->why->capacity);
    return trip->courier->send(trip->courier->context, part, trip->why);
}

static struct json_object *make_short(struct json_object *notice, size_t bytes_max)
{
    struct json_object *copy = NULL;
    TEXT(message, SHORT_BYTES_MAX + 1);
    message_add_shortened(&message, json_text(notice, "message"), bytes_max);
    json_object_deep_copy(notice, &copy, NULL);
    json_add_text(copy, "message", message.bytes);
    json_add_text(copy, "detail", NULL);
    return copy;
}

// It has nothing that a filter could find in this notice and not in the others.
static struct json_object *make_stand_in(struct json_object *notice)
{
    static const char *const members[] = {"detail", "host", "vm", "vm_id", "user"};
    struct json_object *copy = NULL;
    json_object_deep_copy(notice, &copy, NULL);
    for (size_t i = 0; i < sizeof(members) / sizeof(members[0]); i++)
        json_add_text(copy, members[i], NULL);
    json_add_text(copy, "kind", "alert.rejected");
    json_add_text(copy, "message",
                  "the receiver has rejected this alert's text; see lunfs events and lunvm status");
    if (message_is_resolved(notice)) {
        json_add_text(copy, "type", "event");
        json_add_text(copy, "level", "info");
    }
    return copy;
}

static bool has_time(const struct trip *trip)
{
    return elapsed_ms(trip) < (uint64_t)DELIVERY_S * 1000;
}

static enum delivery send_shortened(struct trip *trip, struct json_object *notice)
{
    size_t length = strlen(json_text(notice, "message")) + strlen(json_text(notice, "detail"));
    enum delivery result = DELIVERY_REJECTED;
    for (size_t bytes = SHORT_BYTES_MAX; bytes >= SHORT_BYTES_MIN; bytes /= 2) {
        if (result == DELIVERY_REJECTED && length > bytes && has_time(trip))
            result = send_next(trip, 1, make_short(notice, bytes));
    }
    return result;
}

// When several rounds have ended before they came to the stand-in, the next begins with it.
static enum delivery send_alone(struct trip *trip, struct json_object *notice)
{
    struct json_object *memory = trip->courier->memory;
    bool is_suspect = strcmp(json_text(memory, "suspect"), json_text(notice, "id")) == 0;
    uint64_t interruptions = is_suspect ? json_number(memory, "interruptions") : 0;
    enum delivery result = DELIVERY_REJECTED;
    if (interruptions < INTERRUPTIONS_MAX) {
        result = send_next(trip, 1, NULL);
        if (result != DELIVERY_REJECTED)
            return result;
        result = send_shortened(trip, notice);
    }
    if (result == DELIVERY_REJECTED)
        result = has_time(trip) ? send_next(trip, 1, make_stand_in(notice)) : DELIVERY_FAILED;
    json_add_text(memory, "suspect", json_text(notice, "id"));
    json_add_number(
        memory, "interruptions",
        result == DELIVERY_FAILED && interruptions < INTERRUPTIONS_MAX ? interruptions + 1 : 0);
    trip->too_many = SIZE_MAX; // this notice was the cause, and not their number
    // The fault may have been the receiver's own, or that of one server behind a load balancer.
    for (unsigned i = 0; result == DELIVERY_SENT && i < WHOLE_RETRIES && has_time(trip); i++) {
        if (send_next(trip, 1, NULL) != DELIVERY_REJECTED)
            break;
    }
    return result;
}

size_t courier_deliver(const struct courier *courier, struct json_object *batch, struct text *why)
{
    struct trip trip = {.courier = courier,
                        .batch = batch,
                        .too_many = SIZE_MAX,
                        .began_ms = clock_now_ms(CLOCK_MONOTONIC),
                        .why = why};
    const size_t total = json_count(batch, "notices");
    size_t portion = json_number(courier->memory, "portion"); // notices in a message; 0: all
    unsigned lesser = 0;
    do {
        struct json_object *first = json_element(batch, "notices", trip.sent);
        size_t count = MIN(portion > 0 ? portion : total, total - trip.sent);
        enum delivery result = count > 1 ? send_next(&trip, count, NULL) : send_alone(&trip, first);
        if (result == DELIVERY_SENT) {
            trip.sent += count;
            lesser += level_rank(json_text(first, "level")) != RANK_ERROR;
            portion = 2 * count + 1 < trip.too_many ? 2 * count : count;
        } else if (result == DELIVERY_REJECTED && count > 1) {
            trip.too_many = count;
            portion = count / 2;
        } else {
            break;
        }
    } while (trip.sent < total && lesser < LESSER_MESSAGES_MAX && elapsed_ms(&trip) < TRIP_MS);
    json_add_number(courier->memory, "portion", trip.sent < total ? portion : 0);
    return trip.sent;
}
