// SPDX-License-Identifier: Apache-2.0
#include "fs/control/status_query.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/jobs/job_policy.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/runtime/coroutine.h"
#include "base/runtime/environment.h"
#include "base/runtime/errand.h"
#include "fs/admin/own_lun.h"
#include "fs/cluster/cluster.h"
#include "fs/control/long_waits.h"
#include "fs/control/status.h"
#include "fs/control/status_holders.h"
#include "fs/export/export_witness.h"
#include "fs/files/claim_witness.h"
#include "fs/guard/guard_luns.h"
#include "fs/locks/lock_statistics.h"
#include "fs/protocol/promises/abilities.h"
#include "fs/query/process_usage.h"
#include "fs/query/query_exchange.h"
#include "fs/query/space_estimate.h"
#include "fs/query/space_query.h"
#include "fs/query/stats_history.h"
#include "fs/volume/volume.h"

struct status_queries {
    struct environment_timer next_sample; // first
    struct status_source *source;
    struct query_exchange *exchange;
    struct process_reader *processes;
    struct stats_history history;
    unsigned witness_count; // calls of ask_owner that wait for answers
    struct wait_queue witness_ended;
    int64_t boot_date_s; // by the time of day, so it changes when that is set
    uint64_t steady_since_ns;
    bool has_time_jumped;
};

// Passes the text through as it is: parsing megabytes would hold up the metadata thread.
static struct json_object *verbatim(const char *text)
{
    struct json_object *object = json_object_new_object();
    char *copy = strdup(text);
    CHECK(copy != NULL);
    json_object_set_serializer(object, json_object_userdata_to_json_string, copy,
                               json_object_free_userdata);
    return object;
}

// --- the last hour -------------------------------------------------------------------------------

// Rule 125: only a process that stays can tell a clock that was set from time that has passed.
static void watch_time(struct status_queries *queries)
{
    struct environment *environment = queries->source->volume->environment;
    uint64_t now_ns = environment_boot_ns(environment);
    int64_t boot_date_s = (environment_wall_ns(environment) - (int64_t)now_ns) / 1000000000;
    bool is_first = queries->steady_since_ns == 0;
    if (is_first || llabs(boot_date_s - queries->boot_date_s) > JOB_CLOCK_TOLERANCE_S) {
        queries->steady_since_ns = now_ns;
        queries->has_time_jumped = !is_first;
    }
    queries->boot_date_s = boot_date_s;
}

static void take_sample(struct environment_timer *timer)
{
    struct status_queries *queries = (struct status_queries *)timer;
    const struct lun_map *map = queries->source->lun_map;
    const struct volume *volume = queries->source->volume;
    const struct histogram *waits = &lock_table_statistics(volume->locks)->waits;
    uint64_t now_ns = environment_boot_ns(volume->environment);
    uint64_t time_ms = (uint64_t)environment_wall_ns(volume->environment) / 1000000;
    struct history_counters now = {
        .clock_ms = now_ns / 1000000,
        .time_ms = time_ms,
        .lock_waits = histogram_count(waits),
        .lock_wait_ns = waits->sum_ns,
    };
    for (uint32_t number = 0; number < atomic_load(&map->count); number++) {
        now.has_lun[number] = lun_map_descriptor(map, number) >= 0;
        lun_meters_sum(map->meters, number, &now.luns[number]);
    }
    stats_history_add(&queries->history, &now);
    watch_time(queries);
    // At multiples of the step on the wall clock, so that the samples of all nodes line up.
    uint64_t wait_ms = HISTORY_STEP_MS - time_ms % HISTORY_STEP_MS;
    wait_ms += wait_ms < HISTORY_STEP_MS / 10 ? HISTORY_STEP_MS : 0;
    environment_timer_arm(volume->environment, timer, now_ns + wait_ms * 1000000);
}

// --- this node's answers -------------------------------------------------------------------------

// The result of a command that takes no arguments and does not wait.
static struct json_object *result_of(struct status_source *source, const char *verb)
{
    struct json_object *arguments = json_object_new_object(), *result = json_object_new_object();
    const char *why = NULL;
    status_handle(source, verb, arguments, result, &why);
    json_object_put(arguments);
    return result;
}

struct conversion {
    struct json_object *answer;
    char *text;
};

static int convert(void *argument)
{
    struct conversion *conversion = argument;
    conversion->text = strdup(json_object_to_json_string_ext(
        conversion->answer, JSON_C_TO_STRING_PLAIN | JSON_C_TO_STRING_NOSLASHESCAPE));
    CHECK(conversion->text != NULL);
    json_object_put(conversion->answer);
    return 0;
}

// Releases `answer`. Hundreds of disks take milliseconds, so another thread does it (rule P4).
static char *to_text(struct status_source *source, struct json_object *answer)
{
    struct conversion conversion = {.answer = answer};
    if (errand_run(source->volume->environment, convert, &conversion) != 0)
        convert(&conversion);
    return conversion.text;
}

static char *answer_stats(struct status_source *source, struct status_queries *queries)
{
    struct json_object *answer = result_of(source, "stats");
    watch_time(queries);
    uint64_t now_ns = environment_boot_ns(source->volume->environment);
    json_add_number(answer, "time_steady_ms", (now_ns - queries->steady_since_ns) / 1000000);
    json_add_flag(answer, "time_has_jumped", queries->has_time_jumped);
    return to_text(source, answer);
}

static char *answer_history(struct status_source *source, struct status_queries *queries)
{
    struct json_object *answer = json_object_new_object(), *devices = json_object_new_array();
    CLEANUP_FREE char *samples = stats_history_to_text(&queries->history);
    json_append_text(devices, source->device);
    for (uint32_t number = 1; number < atomic_load(&source->lun_map->count); number++)
        json_append_text(devices, source->luns->luns[number - 1].path);
    json_object_object_add(answer, "devices", devices);
    json_object_object_add(answer, "samples", verbatim(samples));
    return to_text(source, answer);
}

static char *answer_holders(struct status_source *source, struct status_queries *queries)
{
    struct json_object *answer = json_object_new_object();
    status_holders_add(source, queries->processes, answer);
    return to_text(source, answer);
}

static char *answer_activity(struct status_source *source, struct status_queries *queries)
{
    struct json_object *answer = json_object_new_object(), *waits = json_object_new_object();
    status_holders_add(source, queries->processes, answer);
    long_waits_to_json(source, waits);
    json_object_object_add(answer, "waits", waits);
    json_object_object_add(answer, "stats", result_of(source, "stats"));
    return to_text(source, answer);
}

static char *answer_exported(struct status_source *source, struct status_queries *queries)
{
    (void)queries;
    return to_text(source, export_witness_answer(source->exports));
}

static char *answer_abilities(struct status_source *source, struct status_queries *queries)
{
    struct json_object *answer = json_object_new_object();
    (void)queries;
    json_object_object_add(answer, "abilities", abilities_list());
    json_add_flag(answer, "has_own_lun",
                  source->own_lun != NULL && !own_lun_is_unadopted(source->own_lun));
    return to_text(source, answer);
}

static char *answer_freeing(struct status_source *source, struct status_queries *queries)
{
    struct json_object *answer = json_object_new_object();
    struct space_freeing sum = {};
    (void)queries;
    space_query_count_freeing(source->volume, UINT64_C(1) << source->volume->slot, &sum);
    space_query_add_freeing(answer, &sum);
    json_add_number(answer, "slot", source->volume->slot);
    return to_text(source, answer);
}

// A question's index is its number on the wire: add new ones at the end.
static const struct {
    const char *name;
    char *(*answer)(struct status_source *source, struct status_queries *queries);
} questions[] = {
    {"stats", answer_stats},     {"holders", answer_holders},   {"activity", answer_activity},
    {"history", answer_history}, {"exported", answer_exported}, {"abilities", answer_abilities},
    {"freeing", answer_freeing},
};
enum { QUESTION_EXPORTED = 4, QUESTION_ABILITIES = 5, QUESTION_FREEING = 6 };
enum { QUESTION_COUNT = sizeof(questions) / sizeof(questions[0]) };
_Static_assert((int)QUESTION_COUNT <= (int)QUERY_QUESTIONS_MAX, "too many questions");

static char *produce(void *context, unsigned question)
{
    struct status_source *source = context;
    return question < QUESTION_COUNT ? questions[question].answer(source, source->queries) : NULL;
}

// --- the answers of all nodes --------------------------------------------------------------------

static const char *problem_of(const struct query_reply *reply)
{
    switch (reply != NULL ? reply->error : -EAGAIN) {
    case 0:
        return strchr(reply->text, '\n') == NULL ? NULL : "its answer is invalid";
    case -EAGAIN:
        return "it has only just joined";
    case -EOPNOTSUPP:
        return "its release of lunfs does not know the question";
    case -ENOTCONN:
        return "the lock connection to it is down";
    case -EMSGSIZE:
        return "its answer is too large";
    default:
        return "it did not answer in time";
    }
}

static struct dlm_node node_of(struct json_object *member)
{
    return (struct dlm_node){(uint32_t)json_number(member, "node_id"),
                             json_number(member, "incarnation")};
}

// One row a host: a dead incarnation is left out if the host is back.
static void add_row(struct json_object *rows, struct json_object *node, const char *state,
                    const struct query_round *round)
{
    for (size_t i = 0; i < json_object_array_length(rows); i++) {
        if (node_of(json_object_array_get_idx(rows, i)).node_id == node_of(node).node_id)
            return;
    }
    bool is_member = json_flag(node, "member");
    const struct query_reply *reply = is_member ? query_round_find(round, node_of(node)) : NULL;
    const char *problem = is_member ? problem_of(reply) : "it has failed, and has not rejoined";
    struct json_object *row = json_append_object(rows);
    json_object_object_add(row, "node", json_object_get(json_object_object_get(node, "name")));
    json_add_number(row, "node_id", node_of(node).node_id);
    json_add_text(row, "state", state);
    json_add_flag(row, "self", json_flag(node, "self"));
    json_object_object_add(row, "answer",
                           reply != NULL && problem == NULL ? verbatim(reply->text) : NULL);
    json_object_object_add(row, "problem",
                           problem != NULL ? json_object_new_string(problem) : NULL);
}

static struct json_object *rows_of(struct json_object *view, const struct query_round *round)
{
    struct json_object *nodes = json_object_object_get(view, "nodes");
    struct json_object *fenced = json_object_object_get(view, "fenced");
    struct json_object *rows = json_object_new_array();
    for (size_t i = 0; i < json_object_array_length(nodes); i++) {
        struct json_object *node = json_object_array_get_idx(nodes, i);
        add_row(rows, node, json_text_or(node, "state", NULL), round);
    }
    for (size_t i = 0; i < json_length(fenced); i++)
        add_row(rows, json_object_array_get_idx(fenced, i), "fenced", round);
    return rows;
}

// The members of the view, this node first. 0 if it is not one of them.
static uint32_t list_members(struct json_object *view, struct dlm_node members[DLM_NODES_MAX])
{
    struct json_object *nodes = json_object_object_get(view, "nodes");
    uint32_t count = 1;
    bool has_self = false;
    for (size_t i = 0; i < json_object_array_length(nodes); i++) {
        struct json_object *node = json_object_array_get_idx(nodes, i);
        if (json_flag(node, "self")) {
            members[0] = node_of(node);
            has_self = true;
        } else if (json_flag(node, "member") && count < DLM_NODES_MAX) {
            members[count++] = node_of(node);
        }
    }
    return has_self ? count : 0;
}

static const char not_a_member[] =
    "this node is not a member of the cluster now: `lunfs nodes` shows why";

static unsigned find_question(struct json_object *arguments)
{
    const char *name = json_text_or(arguments, "question", NULL);
    unsigned question = 0;
    while (question < QUESTION_COUNT &&
           (name == NULL || strcmp(name, questions[question].name) != 0))
        question++;
    return question;
}

int status_query(struct status_source *source, struct json_object *arguments,
                 struct json_object *result, const char **why)
{
    struct dlm_node members[DLM_NODES_MAX];
    unsigned question = find_question(arguments);
    if (question == QUESTION_COUNT) {
        *why = "invalid question: use stats, history, holders, activity, exported, abilities or "
               "freeing";
        return -EINVAL;
    }
    struct json_object *view = result_of(source, "nodes");
    uint32_t member_count = list_members(view, members);
    if (member_count == 0) {
        json_object_put(view);
        *why = not_a_member;
        return -EAGAIN;
    }
    struct query_round *round =
        query_exchange_ask(source->queries->exchange, question, members, member_count);
    json_object_object_add(result, "nodes", rows_of(view, round));
    json_object_object_add(result, "why", json_object_get(json_object_object_get(view, "why")));
    query_round_release(round);
    json_object_put(view);
    return 0;
}

// A member's latest changes are only in its cache and its journal, so it counts its own list. The
// other lists are read from the LUN.
int status_query_freeing(struct status_source *source, struct json_object *arguments,
                         struct json_object *result, const char **why)
{
    struct dlm_node members[DLM_NODES_MAX];
    struct space_freeing sum = {};
    uint64_t counted_slots = 0;
    (void)arguments;
    CLEANUP_JSON struct json_object *view = result_of(source, "nodes");
    uint32_t count = list_members(view, members);
    if (count == 0) {
        *why = not_a_member;
        return -EAGAIN;
    }
    struct query_round *round =
        query_exchange_ask(source->queries->exchange, QUESTION_FREEING, members, count);
    for (uint32_t i = 0; i < count; i++) {
        const struct query_reply *reply = query_round_find(round, members[i]);
        CLEANUP_JSON struct json_object *answer =
            reply != NULL && reply->error == 0 ? json_tokener_parse(reply->text) : NULL;
        sum.is_partial |= answer == NULL;
        if (answer == NULL)
            continue;
        counted_slots |= UINT64_C(1) << json_number(answer, "slot") % FORMAT_SLOT_COUNT_MAX;
        space_query_take_freeing(answer, &sum);
    }
    query_round_release(round);
    space_query_count_freeing(source->volume, ~counted_slots, &sum);
    space_query_add_freeing(result, &sum);
    return 0;
}

bool status_query_has_own_lun(void *context)
{
    struct status_source *source = context;
    struct dlm_node members[DLM_NODES_MAX];
    CLEANUP_JSON struct json_object *view = result_of(source, "nodes");
    uint32_t count = list_members(view, members);
    bool has_it = false;
    if (count < 2)
        return false;
    struct query_round *round =
        query_exchange_ask(source->queries->exchange, QUESTION_ABILITIES, members, count);
    for (uint32_t i = 1; i < count && !has_it; i++) {
        const struct query_reply *reply = query_round_find(round, members[i]);
        CLEANUP_JSON struct json_object *answer =
            reply != NULL && reply->error == 0 ? json_tokener_parse(reply->text) : NULL;
        has_it = json_flag(answer, "has_own_lun");
    }
    query_round_release(round);
    return has_it;
}

// --- whether another node still has an export (rule 80)
// -------------------------------------------

static bool round_denies(struct status_queries *queries, const struct dlm_node *members,
                         uint32_t count, struct dlm_node owner, uint64_t inode)
{
    struct query_round *round =
        query_exchange_ask(queries->exchange, QUESTION_EXPORTED, members, count);
    const struct query_reply *reply = query_round_find(round, owner);
    struct json_object *answer =
        reply != NULL && reply->error == 0 ? json_tokener_parse(reply->text) : NULL;
    bool denies = export_witness_denies(answer, inode);
    json_object_put(answer);
    query_round_release(round);
    return denies;
}

static enum claim_finding ask_owner(void *context, uint32_t node_id, uint64_t inode)
{
    struct status_source *source = context;
    struct status_queries *queries = source->queries;
    struct dlm_node members[DLM_NODES_MAX];
    struct json_object *view = result_of(source, "nodes");
    uint32_t count = list_members(view, members), owner = 0;
    json_object_put(view);
    while (owner < count && members[owner].node_id != node_id)
        owner++;
    if (count == 0 || (owner == count && source->cluster == NULL))
        return CLAIM_STANDS;
    if (owner == count)
        return cluster_sees_node(source->cluster, node_id) ? CLAIM_STANDS : CLAIM_OF_ABSENT;
    // The first round may be shared with an earlier caller, and so be older than the ownership.
    bool has_ended = true;
    queries->witness_count++;
    for (unsigned i = 0; i < 2 && has_ended; i++)
        has_ended = round_denies(queries, members, count, members[owner], inode);
    queries->witness_count--;
    wait_queue_wake_all(source->volume->scheduler, &queries->witness_ended);
    return has_ended ? CLAIM_ENDED : CLAIM_STANDS;
}

// --- wiring --------------------------------------------------------------------------------------

static int send_frame(void *context, struct dlm_node to, const uint8_t *bytes, size_t length)
{
    struct status_source *source = context;
    return source->cluster != NULL ? cluster_send_query(source->cluster, to, bytes, length)
                                   : -ENOTCONN;
}

void status_queries_receive(struct status_source *source, struct dlm_node from,
                            const uint8_t *bytes, size_t length)
{
    if (source->queries != NULL && source->queries->exchange != NULL)
        query_exchange_receive(source->queries->exchange, from, bytes, length);
}

void status_queries_start(struct status_source *source)
{
    struct status_queries *queries = memory_new(sizeof(*queries));
    queries->processes = process_reader_new(source->volume->environment);
    queries->exchange = query_exchange_new(&(struct query_exchange_config){
        .environment = source->volume->environment,
        .context = source,
        .send = send_frame,
        .produce = produce,
    });
    source->queries = queries;
    queries->source = source;
    wait_queue_init(&queries->witness_ended);
    *inode_table_claim_witness(source->volume) = (struct claim_witness){ask_owner, source};
    queries->next_sample.fire = take_sample;
    take_sample(&queries->next_sample);
}

void status_queries_stop(struct status_source *source)
{
    struct status_queries *queries = source->queries;
    if (queries == NULL)
        return;
    if (source->volume->inodes != NULL)
        inode_table_claim_witness(source->volume)->ask = NULL;
    while (queries->witness_count > 0)
        wait_queue_wait(source->volume->scheduler, &queries->witness_ended);
    struct query_exchange *exchange = queries->exchange;
    queries->exchange = NULL; // no new question is taken while the last answers are produced
    query_exchange_free(exchange);
    process_reader_free(queries->processes);
    environment_timer_disarm(source->volume->environment, &queries->next_sample);
    stats_history_deinit(&queries->history);
    free(queries);
    source->queries = NULL;
}
