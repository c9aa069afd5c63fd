// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/alerts/sender.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/param.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/host/mount_type.h"
#include "base/host/path_beneath.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/protocol/event_post.h"
#include "fs/protocol/mount_health.h"
#include "hypervisor/manage/alerts/backlog.h"
#include "hypervisor/manage/alerts/courier.h"
#include "hypervisor/manage/alerts/destination.h"
#include "hypervisor/manage/alerts/ledger.h"
#include "hypervisor/manage/alerts/message.h"
#include "hypervisor/manage/alerts/state/outbox.h"
#include "hypervisor/manage/alerts/state/settings.h"
#include "hypervisor/manage/alerts/state/survey.h"
#include "hypervisor/manage/cluster/background.h"
#include "hypervisor/manage/cluster/host_records.h"
#include "hypervisor/manage/health/health.h"
#include "hypervisor/manage/records/record_answer.h"
#include "hypervisor/manage/records/record_folder.h"
#include "hypervisor/vm/log/vm_log.h"

#define LOCAL_LEDGER "local-ledger.json"

enum { CHECK_MS = 50000, CHECK_WAIT_MS = 2000, SPEED_MAX = 100, PAGES_MAX = 400, GLANCE_MS = 50 };

struct round {
    struct ledger ledger;
    const char *name; // of the ledger's file
    int folder;       // on the volume, or -1
    struct json_object *settings;
    // Gives the ledger what is new. False if the round must end without that.
    bool (*gather)(struct round *round);
    struct json_object *saved; // a copy of the state as it was last read or written
};

// For tests, which cannot wait for minutes.
static unsigned read_speed(void)
{
    const char *given = secure_getenv("LUNVM_ALERT_SPEED");
    unsigned long speed = given != NULL ? strtoul(given, NULL, 10) : 1;
    return (unsigned)MIN(MAX(speed, 1), SPEED_MAX);
}

uint64_t sender_interval_ms(void)
{
    return SURVEY_ROUND_MS / read_speed();
}

// --- the hosts' reports --------------------------------------------------------------------------

static bool is_of_mount(struct json_object *condition)
{
    return condition_is(condition, KIND_VOLUME_UNAVAILABLE);
}

static void renew_report(const char *volume, const struct health_wish *wish)
{
    static struct nodes nodes;
    CLEANUP_PATHS struct paths usable = {.count = 0};
    CLEANUP_JSON struct json_object *report = report_new();
    host_records_nodes(&nodes);
    CLEANUP_JSON struct json_object *checked =
        parts_collect(nodes.each[nodes.own].name, false, wish);
    report_merge(report, checked);
    report_filter(report, is_of_mount);
    record_volumes(&usable);
    json_add_number(report, "volumes", paths_have(&usable, volume) ? usable.count : 0);
    record_write_own(RECORD_REPORT, report);
}

// The conditions KIND_VOLUME_UNAVAILABLE of all hosts as one report, which is the caller's.
static struct json_object *merge_mounts(struct survey *survey)
{
    struct json_object *report = report_new();
    survey_ask_all(survey);
    for (unsigned i = 0; i < survey->nodes.count; i++)
        report_merge(report, survey->reports[i]);
    report_filter(report, is_of_mount); // release 0.4.0 tells others too
    return report;
}

// --- the ledger's files --------------------------------------------------------------------------

static void remember(struct round *round)
{
    json_object_put(round->saved);
    round->saved = NULL;
    json_object_deep_copy(round->ledger.state, &round->saved, NULL);
}

static void save(struct round *round)
{
    struct json_object *state = round->ledger.state;
    if (json_object_equal(state, round->saved))
        return;
    json_add_number(state, "serial", json_number(state, "serial") + 1);
    record_write_own(round->name, state);
    if (round->folder >= 0 && record_write_spared(round->folder, round->name, state))
        backlog_sweep(round->saved, state);
    remember(round);
}

static void round_init(struct round *round, struct json_object *settings, const char *name,
                       struct json_object *stored)
{
    *round = (struct round){.name = name, .folder = -1, .settings = settings};
    round->ledger = (struct ledger){outbox_choose_ledger(name, stored),
                                    json_object_object_get(settings, "destinations"),
                                    clock_now_ms(CLOCK_REALTIME), read_speed()};
    remember(round);
    ledger_prepare(&round->ledger);
}

static void round_deinit(struct round *round)
{
    json_object_put(round->ledger.state);
    json_object_put(round->saved);
}

// --- sending -------------------------------------------------------------------------------------

struct parcel {
    struct json_object *destination, *batch, *outbox;
    bool may_omit, has_failed;
    uint64_t deadline_ms;
    char omission[EVENT_MESSAGE_BYTES]; // in the job
    struct background job;
};

// One bad address must not keep the alerts from the other recipients.
static enum delivery send_message(void *context, struct json_object *batch, struct text *why)
{
    struct parcel *parcel = context;
    TEXT(omission, EVENT_MESSAGE_BYTES);
    enum delivery result = delivery_send(parcel->destination, batch, true, why);
    if (result != DELIVERY_REFUSED && !(result == DELIVERY_DEFERRED && parcel->may_omit))
        return result;
    text_add(&omission, "not all recipients get the alerts: %s", why->bytes);
    text_copy(parcel->omission, sizeof(parcel->omission), omission.bytes);
    text_init(why, why->bytes, why->capacity);
    return delivery_send(parcel->destination, batch, false, why);
}

// A failure after some messages is none yet: it is usually a limit on their rate.
static struct json_object *deliver(const void *context)
{
    struct parcel parcel = *(const struct parcel *)context;
    struct json_object *memory = json_object_object_get(parcel.outbox, "courier");
    const struct courier courier = {
        send_message, &parcel, memory != NULL ? json_object_get(memory) : json_object_new_object()};
    struct json_object *result = json_object_new_object();
    TEXT(why, EVENT_MESSAGE_BYTES);
    size_t sent = courier_deliver(&courier, parcel.batch, &why);
    json_add_number(result, "sent", sent);
    json_object_object_add(result, "courier", courier.memory);
    if (sent == 0)
        json_add_text(result, "error", why.bytes);
    else if (parcel.omission[0] != '\0')
        json_add_text(result, "omission", parcel.omission);
    return result;
}

static void settle(struct round *round, struct parcel *parcel)
{
    CLEANUP_JSON struct json_object *result = background_end(&parcel->job, parcel->deadline_ms);
    const char *error = result != NULL ? json_string(result, "error") : "the delivery did not end";
    const char *name = json_text(parcel->destination, "name");
    const char *omission = json_string(result, "omission");
    TEXT(message, EVENT_MESSAGE_BYTES);
    parcel->has_failed = error != NULL;
    size_t sent = json_number(result, "sent"), unsent = json_count(parcel->batch, "notices") - sent;
    if (unsent > 0)
        json_object_array_del_idx(json_object_object_get(parcel->batch, "notices"), sent, unsent);
    json_object_object_add(parcel->outbox, "courier",
                           json_object_get(json_object_object_get(result, "courier")));
    if (ledger_settle(&round->ledger, parcel->destination, parcel->batch, error))
        text_add(&message, "cannot send alerts to %s, and keeps trying: %s", name, error);
    else if (error == NULL && ledger_note_omission(&round->ledger, parcel->destination, omission))
        text_add(&message, "%s: %s", name, omission);
    else
        return;
    vm_log("%s", message.bytes);
    event_post(NULL, &(struct event_post){.kind = "alert.failed",
                                          .message = message.bytes,
                                          .user = "",
                                          .origin = "",
                                          .level = EVENT_WARNING});
}

// A receiver that has failed gets no second parcel in a round, so that the round ends.
static void begin_due(struct round *round, struct parcel *parcels, size_t count)
{
    save(round);
    for (struct parcel *parcel = parcels; parcel < parcels + count; parcel++) {
        struct json_object *destination = json_at(round->ledger.destinations, parcel - parcels);
        if (parcel->has_failed || !ledger_is_due(&round->ledger, destination))
            continue;
        *parcel = (struct parcel){.destination = destination,
                                  .batch = message_new_batch(),
                                  .deadline_ms = clock_now_ms(CLOCK_MONOTONIC) +
                                                 (uint64_t)4 * DELIVERY_S * 1000};
        ledger_fill_batch(&round->ledger, destination, parcel->batch);
        parcel->may_omit = ledger_may_omit(&round->ledger, destination);
        parcel->outbox = ledger_outbox(round->ledger.state, destination);
        background_begin(&parcel->job, deliver, parcel);
    }
}

// Returns whether some are still on their way.
static bool settle_ended(struct round *round, struct parcel *parcels, size_t count)
{
    bool is_waiting = false;
    for (struct parcel *parcel = parcels; parcel < parcels + count; parcel++) {
        uint64_t now_ms = clock_now_ms(CLOCK_MONOTONIC);
        if (parcel->batch == NULL)
            continue;
        if (now_ms < parcel->deadline_ms && !background_wait(&parcel->job, now_ms + GLANCE_MS)) {
            is_waiting = true;
            continue;
        }
        settle(round, parcel);
        json_object_put(parcel->batch);
        parcel->batch = NULL;
    }
    save(round);
    return is_waiting;
}

// No other round begins while a receiver hangs, so this one then does their work for the others.
static void send_due(struct round *round)
{
    struct parcel parcels[SETTINGS_DESTINATIONS_MAX] = {{.batch = NULL}};
    size_t count = MIN(json_length(round->ledger.destinations), SETTINGS_DESTINATIONS_MAX);
    uint64_t next_ms = clock_now_ms(CLOCK_MONOTONIC) + sender_interval_ms();
    begin_due(round, parcels, count);
    while (settle_ended(round, parcels, count)) {
        if (clock_now_ms(CLOCK_MONOTONIC) < next_ms)
            continue;
        next_ms = clock_now_ms(CLOCK_MONOTONIC) + sender_interval_ms();
        round->ledger.now_ms = clock_now_ms(CLOCK_REALTIME);
        if (round->gather(round))
            begin_due(round, parcels, count);
        else
            next_ms = UINT64_MAX;
    }
}

// --- events --------------------------------------------------------------------------------------

// `position` has the arguments for the daemon, which then tells only what is new. Another host's
// daemon has another session, and begins at the start.
static void read_volume(const char *volume, struct json_object *position,
                        struct json_object *events)
{
    bool has_more = true;
    for (unsigned pages = 0; has_more && pages < PAGES_MAX; pages++) {
        json_add_flag(position, "refresh", pages == 0);
        CLEANUP_JSON struct json_object *page = mount_health_ask(volume, "events", position);
        if (page == NULL)
            return;
        for (unsigned i = 0; i < json_count(page, "events"); i++)
            json_object_array_add(events, json_object_get(json_element(page, "events", i)));
        json_add_number(position, "session", json_number(page, "session"));
        json_add_number(position, "cursor", json_number(page, "cursor"));
        has_more = json_flag(page, "more");
    }
}

static int by_order(const void *one, const void *other)
{
    uint64_t a = json_number(*(struct json_object *const *)one, "order");
    uint64_t b = json_number(*(struct json_object *const *)other, "order");
    return (a > b) - (a < b);
}

// Adds the new ones in their order, and returns the positions after them, which are the caller's.
static struct json_object *read_events(const struct ledger *ledger, struct json_object *events)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    struct json_object *before = json_object_object_get(ledger->state, "positions");
    struct json_object *positions = json_object_new_object();
    mount_type_list_volumes(&volumes);
    for (size_t i = 0; i < volumes.count; i++) {
        struct json_object *position = NULL;
        json_object_deep_copy(json_object_object_get(before, volumes.each[i]), &position, NULL);
        position = position != NULL ? position : json_object_new_object();
        json_object_object_add(positions, volumes.each[i], position);
        read_volume(volumes.each[i], position, events);
    }
    json_object_array_sort(events, by_order);
    return positions;
}

// --- the rounds ----------------------------------------------------------------------------------

static struct health_wish make_wish(void)
{
    return (struct health_wish){CHECK_MS / read_speed(), CHECK_WAIT_MS, .searches = true};
}

// The local round has those whose notices cannot wait for the volume.
static bool is_for_stored_round(struct json_object *condition)
{
    return condition_level(condition) != LEVEL_NOTE &&
           !condition_is(condition, KIND_VOLUME_UNAVAILABLE);
}

static bool have_destinations_changed(struct json_object *settings)
{
    TEXT(ignored, 1); // each round reports that at its start
    CLEANUP_JSON struct json_object *now =
        settings_renew_copy(&ignored) ? settings_read_copy() : NULL;
    return now != NULL && !json_object_equal(json_object_object_get(now, "destinations"),
                                             json_object_object_get(settings, "destinations"));
}

// A destination that has been added meanwhile must get these events from the next round.
static bool gather_stored(struct round *round)
{
    CLEANUP_JSON struct json_object *events = json_object_new_array();
    CLEANUP_JSON struct json_object *positions = read_events(&round->ledger, events);
    if (have_destinations_changed(round->settings))
        return false;
    json_object_object_add(round->ledger.state, "positions", json_object_get(positions));
    for (size_t i = 0; i < json_length(events); i++)
        ledger_take_event(&round->ledger, json_at(events, i));
    ledger_forget_events(&round->ledger);
    const struct health_wish wish = make_wish();
    CLEANUP_JSON struct json_object *report = health_gather(&wish);
    report_filter(report, is_for_stored_round);
    ledger_take_conditions(&round->ledger, report, true);
    return true;
}

// Two hosts may both take themselves for the first, as when one's listener is slow.
static void run_as_sender(struct json_object *settings, struct text *why)
{
    const char *volume = json_text(settings, "volume");
    CLEANUP_CLOSE int folder = record_folder_open(volume, SETTINGS_SENDER_FOLDER, false);
    CLEANUP_CLOSE int lock = folder >= 0 ? path_beneath_open(folder, "lock", O_RDWR, 0) : -1;
    if (lock < 0 || fcntl(lock, F_OFD_SETLK, &(struct flock){.l_type = F_WRLCK}) != 0) {
        if (errno != EAGAIN)
            text_add(why, "cannot take the sender's lock on %s: %s", volume, strerror(errno));
        return;
    }
    struct round round;
    CLEANUP_JSON struct json_object *stored = record_read(folder, STORED_LEDGER);
    if (stored == NULL && errno != ENOENT && errno != EBADMSG) {
        text_add(why, "cannot read the waiting alerts on %s: %s", volume, record_error_text(errno));
        return; // a new ledger would send every event again
    }
    round_init(&round, settings, STORED_LEDGER, stored);
    round.folder = folder;
    if (json_number(round.saved, "serial") > json_number(stored, "serial"))
        record_write_spared(folder, STORED_LEDGER, round.saved); // an earlier round could not
    round.gather = gather_stored;
    if (gather_stored(&round)) {
        for (size_t i = 0; i < json_length(round.ledger.destinations); i++)
            backlog_balance(
                ledger_outbox(round.ledger.state, json_at(round.ledger.destinations, i)), volume);
        send_due(&round);
    }
    round_deinit(&round);
}

// Each round is a process of its own, so the last failure is kept in /run. Health shows it.
static void note_failure(const struct text *why)
{
    CLEANUP_JSON struct json_object *last = record_read_own(HEALTH_SENDER_FAILURE, UINT64_MAX);
    CLEANUP_JSON struct json_object *record = json_object_new_object();
    bool is_new = strcmp(json_text(last, "error"), why->bytes) != 0;
    if (is_new && why->length > 0)
        vm_log("this host cannot send alerts: %s", why->bytes);
    json_add_text(record, "error", why->bytes);
    if (is_new || why->length > 0)
        record_write_own(HEALTH_SENDER_FAILURE, record);
}

void sender_run_stored_round(void)
{
    static struct survey survey;
    TEXT(of_copy, PATH_MAX);
    TEXT(why, PATH_MAX);
    bool is_renewed = settings_renew_copy(&of_copy);
    CLEANUP_JSON struct json_object *settings = settings_read_copy();
    if (settings != NULL && record_volume_is_usable(json_text(settings, "volume"))) {
        survey_init(&survey);
        if (survey_is_sender(&survey))
            run_as_sender(settings, &why);
        survey_deinit(&survey);
    }
    note_failure(is_renewed ? &why : &of_copy);
}

// A host that is no longer the first still reports the end of what it has announced.
static bool gather_local(struct round *round)
{
    static struct survey survey;
    const struct health_wish wish = make_wish();
    renew_report(json_text(round->settings, "volume"), &wish);
    survey_init(&survey);
    bool is_first = survey_find_first(&survey) == survey.nodes.own;
    bool has_work = is_first || ledger_is_busy(round->ledger.state);
    CLEANUP_JSON struct json_object *report = has_work ? merge_mounts(&survey) : NULL;
    if (has_work)
        ledger_take_conditions(&round->ledger, report, is_first);
    survey_deinit(&survey);
    return has_work;
}

void sender_run_local_round(void)
{
    struct round round;
    CLEANUP_JSON struct json_object *settings = settings_read_copy();
    if (settings == NULL)
        return;
    round_init(&round, settings, LOCAL_LEDGER, NULL);
    round.gather = gather_local;
    if (gather_local(&round))
        send_due(&round);
    round_deinit(&round);
}

// --- describing ----------------------------------------------------------------------------------

static void add_destination(struct json_object *rows, struct json_object *destination,
                            struct json_object *state)
{
    struct json_object *row = destination_describe(destination);
    struct json_object *outbox = ledger_outbox(state, destination);
    json_add_number(row, "waiting", backlog_count_waiting(outbox));
    json_object_object_add(row, "sent_ms",
                           json_object_get(json_object_object_get(outbox, "sent_ms")));
    json_add_text(row, "error", outbox_error(outbox));
    json_object_array_add(rows, row);
}

static void add_condition(struct json_object *rows, struct json_object *condition)
{
    static const char *const members[] = {"kind", "level", "message", "host", "vm", "since_ms"};
    for (size_t i = 0; i < json_length(rows); i++) {
        if (strcmp(json_text(json_at(rows, i), "message"), json_text(condition, "message")) == 0)
            return;
    }
    struct json_object *row = json_append_object(rows);
    for (size_t i = 0; i < sizeof(members) / sizeof(members[0]); i++)
        json_object_object_add(row, members[i],
                               json_object_get(json_object_object_get(condition, members[i])));
}

static void add_conditions(struct json_object *rows, struct survey *survey,
                           struct json_object *state)
{
    CLEANUP_JSON struct json_object *mounts = merge_mounts(survey);
    struct json_object *known = json_object_object_get(state, "conditions");
    for (unsigned i = 0; i < json_count(mounts, "conditions"); i++)
        add_condition(rows, json_element(mounts, "conditions", i));
    if (!json_object_is_type(known, json_type_object))
        return;
    json_object_object_foreach(known, message, condition)
    {
        (void)message;
        if (ledger_is_announced(condition))
            add_condition(rows, condition);
    }
}

struct json_object *sender_describe(struct json_object *settings)
{
    static struct survey survey;
    struct json_object *result = json_object_new_object();
    json_add_text(result, "sender", NULL);
    struct json_object *destinations = json_add_array(result, "destinations");
    struct json_object *conditions = json_add_array(result, "conditions");
    if (json_count(settings, "destinations") == 0)
        return result;
    CLEANUP_JSON struct json_object *state = outbox_read_ledger(settings);
    for (unsigned i = 0; i < json_count(settings, "destinations"); i++)
        add_destination(destinations, json_element(settings, "destinations", i), state);
    survey_init(&survey);
    unsigned sender = survey_find_sender(&survey, settings);
    // Without a sender nothing would take out those that have ended.
    add_conditions(conditions, &survey, sender != NODES_MAX ? state : NULL);
    json_add_text(result, "sender", sender != NODES_MAX ? survey.nodes.each[sender].name : NULL);
    survey_deinit(&survey);
    return result;
}
