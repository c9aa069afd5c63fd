// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/alerts/ledger.h"

#include <string.h>
#include <sys/param.h>

#include "base/crc32c.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/manage/alerts/destination.h"

enum {
    RESOLVE_S = 60,           // so that a condition that comes and goes is one alert
    FORGET_S = 24 * 3600,     // a source that stays silent, such as a host that was removed
    LATE_EVENT_S = 24 * 3600, // a host stores its events late after it has lost the LUN
    SEEN_MAX = 5000,
    PACE_S = 120, // between two messages, after a burst
    BURST = 5,
    RETRY_S = 20,
    RETRY_S_MAX = 300,
};

static uint64_t ms_of(const struct ledger *ledger, uint64_t seconds)
{
    return seconds * 1000 / ledger->speed;
}

static bool has_passed(const struct ledger *ledger, struct json_object *object, const char *since,
                       uint64_t seconds)
{
    if (json_number(object, since) == 0 || json_number(object, since) > ledger->now_ms)
        json_add_number(object, since, ledger->now_ms);
    return ledger->now_ms - json_number(object, since) >= ms_of(ledger, seconds);
}

static struct json_object *part_of(struct json_object *object, const char *name)
{
    struct json_object *part = json_object_object_get(object, name);
    return json_object_is_type(part, json_type_object) ? part : json_add_object(object, name);
}

// --- outboxes ------------------------------------------------------------------------------------

static bool is_event(struct json_object *notice)
{
    return strcmp(json_text(notice, "type"), "event") == 0;
}

static int rank_of(struct json_object *notice)
{
    return level_rank(json_text(notice, "level"));
}

size_t ledger_sort_outbox(struct json_object *outbox)
{
    CLEANUP_JSON struct json_object *all =
        json_object_get(json_object_object_get(outbox, "notices"));
    struct json_object *sorted = json_add_array(outbox, "notices");
    size_t errors = 0;
    for (int rank = RANK_ERROR; rank >= RANK_INFO; rank--) {
        for (size_t i = 0; i < json_length(all); i++) {
            if (rank_of(json_at(all, i)) == rank)
                json_object_array_add(sorted, json_object_get(json_at(all, i)));
        }
        errors = rank == RANK_ERROR ? json_length(sorted) : errors;
    }
    return errors;
}

static bool repeats(struct json_object *notice, struct json_object *earlier)
{
    static const char *const members[] = {"message", "type", "level", "kind", "host", "vm", "user"};
    for (size_t i = 0; i < sizeof(members) / sizeof(members[0]); i++) {
        if (strcmp(json_text(notice, members[i]), json_text(earlier, members[i])) != 0)
            return false;
    }
    return is_event(notice);
}

// A condition has become an error. Its warning would be sent last, even after its end.
static bool supersedes(struct json_object *notice, struct json_object *earlier)
{
    return !is_event(notice) && rank_of(notice) > rank_of(earlier) &&
           strcmp(json_text(notice, "id"), json_text(earlier, "id")) == 0;
}

// The oldest event of the lowest level, or else a condition's notice. Never an error.
static void drop_one(struct json_object *outbox)
{
    struct json_object *notices = json_object_object_get(outbox, "notices");
    size_t victim = 0;
    int lowest = INT32_MAX;
    for (size_t i = 0; i < json_length(notices); i++) {
        struct json_object *notice = json_at(notices, i);
        if (rank_of(notice) == RANK_ERROR)
            continue;
        int rank = is_event(notice) ? rank_of(notice) : RANK_ERROR;
        victim = rank < lowest ? i : victim;
        lowest = MIN(rank, lowest);
    }
    if (lowest == INT32_MAX)
        return;
    json_add_number(outbox, "dropped",
                    json_number(outbox, "dropped") +
                        json_number(json_at(notices, victim), "count"));
    json_object_array_del_idx(notices, victim, 1);
}

// The notices of a batch must keep their places and their counts while it is on its way.
static bool is_held(struct json_object *outbox)
{
    return json_object_is_type(json_object_object_get(outbox, "held"), json_type_array);
}

// Takes `notice` over.
static void post(struct json_object *outbox, struct json_object *notice)
{
    struct json_object *notices = json_object_object_get(outbox, "notices");
    if (is_held(outbox)) {
        json_object_array_add(json_object_object_get(outbox, "held"), notice);
        return;
    }
    for (size_t i = 0; i < json_length(notices); i++) {
        struct json_object *earlier = json_at(notices, i);
        if (repeats(notice, earlier)) {
            json_add_number(earlier, "count", json_number(earlier, "count") + 1);
            json_object_put(notice);
            return;
        }
        if (supersedes(notice, earlier)) {
            json_object_array_del_idx(notices, i, 1);
            break;
        }
    }
    if (rank_of(notice) == RANK_ERROR)
        json_add_flag(outbox, "has_untried_error", true);
    json_object_array_add(notices, notice);
    if (json_length(notices) > LEDGER_OUTBOX_MAX)
        drop_one(outbox);
}

static void post_held(struct json_object *outbox)
{
    CLEANUP_JSON struct json_object *held = json_object_get(json_object_object_get(outbox, "held"));
    json_object_object_del(outbox, "held");
    for (size_t i = 0; i < json_length(held); i++)
        post(outbox, json_object_get(json_at(held, i)));
}

void ledger_prepare(const struct ledger *ledger)
{
    struct json_object *outboxes = json_object_new_object();
    for (size_t i = 0; i < json_length(ledger->destinations); i++) {
        struct json_object *destination = json_at(ledger->destinations, i);
        struct json_object *outbox = json_object_get(ledger_outbox(ledger->state, destination));
        TEXT(id, DESTINATION_ID_BYTES);
        destination_add_id(&id, destination);
        outbox = outbox != NULL ? outbox : json_object_new_object();
        if (json_count(outbox, "notices") == 0)
            json_add_array(outbox, "notices");
        post_held(outbox); // of a sender that has died
        json_object_object_add(outboxes, id.bytes, outbox);
    }
    json_object_object_add(ledger->state, "outboxes", outboxes);
    if (!json_object_object_get_ex(ledger->state, "seen_errors_since_ms", NULL))
        json_add_number(ledger->state, "seen_errors_since_ms",
                        json_number(ledger->state, "seen_since_ms"));
}

// `cause` is an event or a condition.
static struct json_object *make_notice(const char *type, const char *id, uint64_t time_ms,
                                       struct json_object *cause)
{
    static const char *const members[] = {"level", "kind",  "message", "detail",
                                          "vm",    "vm_id", "user"};
    struct json_object *notice = json_object_new_object();
    json_add_text(notice, "id", id);
    json_add_text(notice, "type", type);
    json_add_number(notice, "time_ms", time_ms);
    for (size_t i = 0; i < sizeof(members) / sizeof(members[0]); i++)
        json_add_text(notice, members[i], json_string(cause, members[i]));
    json_add_text(notice, "host", json_text_or(cause, "host", json_string(cause, "node")));
    json_add_number(notice, "count", 1);
    return notice;
}

// --- events --------------------------------------------------------------------------------------

static bool is_recent(const struct ledger *ledger, uint64_t time_ms)
{
    return time_ms + (uint64_t)LATE_EVENT_S * 1000 >= ledger->now_ms;
}

// False if it is not new. A flood shortens the time that "seen" covers, so errors are also
// remembered by themselves, from when the ledger has begun to do so.
static bool note_event(const struct ledger *ledger, struct json_object *event)
{
    struct json_object *state = ledger->state;
    struct json_object *seen = part_of(state, "seen"), *errors = part_of(state, "seen_errors");
    const char *id = json_text(event, "id");
    uint64_t time_ms = json_number(event, "time_ms");
    bool is_kept = rank_of(event) == RANK_ERROR && is_recent(ledger, time_ms);
    if (time_ms < json_number(state, is_kept ? "seen_errors_since_ms" : "seen_since_ms") ||
        json_object_object_get_ex(seen, id, NULL) || json_object_object_get_ex(errors, id, NULL))
        return false;
    json_add_number(seen, id, time_ms);
    if (is_kept)
        json_add_number(errors, id, time_ms);
    return true;
}

static void forget_errors(const struct ledger *ledger)
{
    struct json_object *errors = part_of(ledger->state, "seen_errors");
    json_object_object_foreach(errors, id, time)
    {
        if (!is_recent(ledger, json_object_get_uint64(time)))
            json_object_object_del(errors, id);
    }
}

void ledger_take_event(const struct ledger *ledger, struct json_object *event)
{
    const char *id = json_text(event, "id");
    uint64_t time_ms = json_number(event, "time_ms");
    if (!note_event(ledger, event))
        return;
    for (size_t i = 0; i < json_length(ledger->destinations); i++) {
        struct json_object *destination = json_at(ledger->destinations, i);
        if (time_ms >= json_number(destination, "added_ms") &&
            destination_wants(destination, json_text(event, "level")))
            post(ledger_outbox(ledger->state, destination),
                 make_notice("event", id, time_ms, event));
    }
}

// The limit moves only past events that are forgotten, so a clock that is ahead hides no new one.
void ledger_forget_events(const struct ledger *ledger)
{
    struct json_object *seen = part_of(ledger->state, "seen");
    forget_errors(ledger);
    for (uint64_t kept_ms = (uint64_t)LATE_EVENT_S * 1000; kept_ms > 0; kept_ms /= 2) {
        json_object_object_foreach(seen, id, time)
        {
            uint64_t time_ms = json_object_get_uint64(time);
            if (time_ms + kept_ms >= ledger->now_ms)
                continue;
            json_add_number(ledger->state, "seen_since_ms",
                            MAX(time_ms + 1, json_number(ledger->state, "seen_since_ms")));
            json_object_object_del(seen, id);
        }
        if (json_object_object_length(seen) <= SEEN_MAX)
            return;
    }
}

// --- conditions ----------------------------------------------------------------------------------

// A destination that was added meanwhile is told too. Only those that were told hear of the end.
static void announce(const struct ledger *ledger, struct json_object *condition, bool has_ended)
{
    struct json_object *told = part_of(condition, "told");
    const char *message = json_text(condition, "message");
    TEXT(id, DESTINATION_ID_BYTES);
    text_add(&id, "%llx%08x", json_number(condition, "since_ms"),
             crc32c(0, message, strlen(message)));
    for (size_t i = 0; i < json_length(ledger->destinations); i++) {
        struct json_object *destination = json_at(ledger->destinations, i);
        TEXT(whom, DESTINATION_ID_BYTES);
        destination_add_id(&whom, destination);
        bool knows = json_flag(told, whom.bytes);
        if (has_ended ? !knows
                      : knows || !destination_wants(destination, json_text(condition, "level")))
            continue;
        json_add_flag(told, whom.bytes, true);
        post(ledger_outbox(ledger->state, destination),
             make_notice(has_ended ? "resolved" : "firing", id.bytes,
                         json_number(condition, has_ended ? "absent_ms" : "since_ms"), condition));
    }
}

static bool has_text(struct json_object *array, const char *text)
{
    for (size_t i = 0; i < json_length(array); i++) {
        if (strcmp(json_object_get_string(json_at(array, i)), text) == 0)
            return true;
    }
    return false;
}

// Returns whether it is still of interest.
static bool follow(const struct ledger *ledger, struct json_object *condition, bool holds,
                   struct json_object *sources)
{
    if (holds) {
        json_object_object_del(condition, "absent_ms");
        json_object_object_del(condition, "silent_ms");
        if (has_passed(ledger, condition, "since_ms", json_number(condition, "for_s")))
            json_add_flag(condition, "firing", true);
        if (json_flag(condition, "firing"))
            announce(ledger, condition, false);
        return true;
    }
    if (!json_flag(condition, "firing"))
        return false;
    if (!has_text(sources, json_text(condition, "source")))
        return !has_passed(ledger, condition, "silent_ms", FORGET_S);
    if (!has_passed(ledger, condition, "absent_ms", RESOLVE_S))
        return true;
    announce(ledger, condition, true);
    return false;
}

void ledger_take_conditions(const struct ledger *ledger, struct json_object *report, bool begins)
{
    CLEANUP_JSON struct json_object *holding = json_object_new_object();
    struct json_object *known = part_of(ledger->state, "conditions");
    for (unsigned i = 0; i < json_count(report, "conditions"); i++) {
        struct json_object *found = json_element(report, "conditions", i);
        const char *key = json_text_or(found, "key", json_text(found, "message"));
        json_add_flag(holding, key, true);
        struct json_object *earlier = json_object_object_get(known, key);
        if (begins && earlier == NULL) {
            json_object_object_add(known, key, json_object_get(found));
        } else if (begins && rank_of(found) > rank_of(earlier)) {
            json_add_text(earlier, "level", json_text(found, "level"));
            json_add_text(earlier, "detail", json_string(found, "detail"));
            json_object_object_del(earlier, "told");
        }
    }
    json_object_object_foreach(known, key, condition)
    {
        bool holds = json_flag(holding, key) && (begins || json_flag(condition, "firing"));
        if (!follow(ledger, condition, holds, json_object_object_get(report, "sources")))
            json_object_object_del(known, key);
    }
}

bool ledger_is_announced(struct json_object *condition)
{
    return json_flag(condition, "firing") && json_number(condition, "absent_ms") == 0 &&
           json_number(condition, "silent_ms") == 0;
}

// --- sending -------------------------------------------------------------------------------------

// A time that is far beyond `limit_ms` comes from a wrong clock, and counts as now.
static uint64_t wait_ms(const struct ledger *ledger, struct json_object *outbox, const char *until,
                        uint64_t limit_ms)
{
    uint64_t until_ms = MAX(json_number(outbox, until), ledger->now_ms);
    return until_ms - ledger->now_ms <= 2 * limit_ms ? until_ms - ledger->now_ms : 0;
}

static bool is_backing_off(const struct ledger *ledger, struct json_object *outbox)
{
    return wait_ms(ledger, outbox, "retry_ms", ms_of(ledger, RETRY_S_MAX)) > 0;
}

// Of its first notices, after sorting.
static size_t count_due(const struct ledger *ledger, struct json_object *outbox)
{
    const uint64_t pace_ms = ms_of(ledger, PACE_S);
    size_t errors = ledger_sort_outbox(outbox);
    if (is_backing_off(ledger, outbox))
        return json_flag(outbox, "has_untried_error") ? errors : 0;
    bool is_paced = wait_ms(ledger, outbox, "paced_ms", BURST * pace_ms) > (BURST - 1) * pace_ms;
    return is_paced ? errors : json_count(outbox, "notices");
}

bool ledger_is_due(const struct ledger *ledger, struct json_object *destination)
{
    struct json_object *outbox = ledger_outbox(ledger->state, destination);
    return !is_held(outbox) && count_due(ledger, outbox) > 0;
}

void ledger_fill_batch(const struct ledger *ledger, struct json_object *destination,
                       struct json_object *batch)
{
    struct json_object *outbox = ledger_outbox(ledger->state, destination);
    struct json_object *notices = json_add_array(batch, "notices");
    size_t due = count_due(ledger, outbox);
    for (size_t i = 0; i < MIN(due, LEDGER_BATCH_MAX); i++)
        json_object_array_add(notices, json_object_get(json_element(outbox, "notices", i)));
    json_add_number(batch, "dropped", json_number(outbox, "dropped"));
    json_add_array(outbox, "held");
}

static void remove_sent(const struct ledger *ledger, struct json_object *outbox, size_t count)
{
    const uint64_t pace_ms = ms_of(ledger, PACE_S);
    if (rank_of(json_element(outbox, "notices", count - 1)) != RANK_ERROR)
        json_add_number(outbox, "paced_ms",
                        ledger->now_ms + wait_ms(ledger, outbox, "paced_ms", BURST * pace_ms) +
                            pace_ms);
    json_object_array_del_idx(json_object_object_get(outbox, "notices"), 0, count);
    json_add_number(outbox, "ahead", MAX(json_number(outbox, "ahead"), count) - count);
    json_add_number(outbox, "dropped", 0);
    json_add_number(outbox, "sent_ms", ledger->now_ms);
}

bool ledger_settle(const struct ledger *ledger, struct json_object *destination,
                   struct json_object *batch, const char *error)
{
    struct json_object *outbox = ledger_outbox(ledger->state, destination);
    const uint64_t last_s = json_number(outbox, "retry_s");
    const uint64_t retry_s = error != NULL ? MIN(MAX(2 * last_s, RETRY_S), RETRY_S_MAX) : 0;
    json_add_text(outbox, "error", error);
    json_object_object_del(outbox, "has_untried_error");
    // An extra attempt must not put off the regular one.
    bool was_extra = error != NULL && is_backing_off(ledger, outbox);
    if (!was_extra) {
        json_add_number(outbox, "retry_s", retry_s);
        json_add_number(outbox, "retry_ms", ledger->now_ms + ms_of(ledger, retry_s));
    }
    if (error == NULL)
        remove_sent(ledger, outbox, json_count(batch, "notices"));
    post_held(outbox);
    return error != NULL && !was_extra && last_s == 0;
}

bool ledger_may_omit(const struct ledger *ledger, struct json_object *destination)
{
    struct json_object *outbox = ledger_outbox(ledger->state, destination);
    return json_number(outbox, "retry_s") >= RETRY_S_MAX || json_string(outbox, "omission") != NULL;
}

bool ledger_note_omission(const struct ledger *ledger, struct json_object *destination,
                          const char *omission)
{
    struct json_object *outbox = ledger_outbox(ledger->state, destination);
    bool is_first = omission != NULL && json_string(outbox, "omission") == NULL;
    json_add_text(outbox, "omission", omission);
    return is_first;
}

bool ledger_is_busy(struct json_object *state)
{
    bool is_busy = json_object_object_length(part_of(state, "conditions")) > 0;
    json_object_object_foreach(part_of(state, "outboxes"), id, outbox)
    {
        (void)id;
        is_busy = is_busy || json_count(outbox, "notices") > 0;
    }
    return is_busy;
}
