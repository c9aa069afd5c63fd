// SPDX-License-Identifier: Apache-2.0
#include "fs/replicate/sender.h"

#include <fcntl.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/json.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/protocol/event_post.h"
#include "fs/replicate/authority.h"
#include "fs/replicate/contents.h"
#include "fs/replicate/remote.h"
#include "fs/replicate/roles.h"
#include "fs/replicate/tree_stream.h"
#include "fs/trees/tool_emptied.h"

static struct json_object *remote_states(const struct remote *remote)
{
    return json_object_object_get(remote->answer, "states");
}

// A snapshot loses its name before its files, so one that still has it was whole all along.
static bool check_not_deleted(const struct tool_directory *snapshot, struct text *why)
{
    return snapshot->fd < 0 || faccessat(snapshot->parent->fd, snapshot->name, F_OK, 0) == 0 ||
           tool_tree_refuse(why, snapshot, NULL, "it was deleted during the transfer");
}

// The same holds for a claim of Kubernetes, whose deletion takes its snapshots along.
static bool check_still_claim(const struct replicated *source)
{
    struct tool_directory now = source->directory;
    return source->claims != TOOL_CLAIMS_ONE || tool_tree_refresh(&now, source->why);
}

// `plan` has the members state, base and compares, and to resume also entry and offset.
static bool send_state(struct replicated *source, struct remote *remote, struct json_object *plan,
                       struct transfer *transfer)
{
    const char *state_name = transfer->state.bytes, *base_name = transfer->base.bytes;
    struct tree_sender tree = {
        .replicated = source,
        .wire = &remote->wire,
        .compares = json_flag(plan, "compares"),
        .resume = {json_number(plan, "entry"), json_number(plan, "offset")},
    };
    TOOL_DIRECTORY(state);
    TOOL_DIRECTORY(base);
    text_copy(transfer->state.bytes, sizeof(transfer->state.bytes), json_text(plan, "state"));
    text_copy(transfer->base.bytes, sizeof(transfer->base.bytes), json_text(plan, "base"));
    json_add_number(plan, "keep",
                    transfer->is_local ? REPLICATED_KEEP_MAX : json_number(source->record, "keep"));
    json_add_number(plan, "interval", json_number(source->record, "interval_seconds"));
    bool is_sent = tool_tree_enter(&source->snapshots, state_name, &state, source->why) &&
                   (base_name[0] == '\0' ||
                    tool_tree_enter(&source->snapshots, base_name, &base, source->why)) &&
                   wire_send_json(&remote->wire, WIRE_BEGIN, json_object_get(plan)) &&
                   tree_send(&tree, &state, &base) && check_not_deleted(&state, source->why) &&
                   check_not_deleted(&base, source->why) && check_still_claim(source) &&
                   replicated_holds_lock(source) &&
                   wire_send(&remote->wire, WIRE_COMMIT, 0, NULL, 0) &&
                   remote_read_answer(remote) &&
                   (names_contain(remote_states(remote), state_name) ||
                    wire_refuse(&remote->wire, "the target has not stored the state"));
    transfer->read_bytes += tree.read_bytes;
    if (is_sent && !transfer->is_local)
        replicated_set(source, "state", state_name);
    return is_sent;
}

static bool resume(struct replicated *source, struct remote *remote, struct transfer *transfer)
{
    CLEANUP_JSON struct json_object *plan =
        json_object_get(json_object_object_get(remote->answer, "incoming"));
    CLEANUP_JSON struct json_object *states = states_list(source);
    if (states == NULL)
        return false;
    if (!json_object_is_type(plan, json_type_object))
        return true;
    const char *base = json_text(plan, "base");
    if (json_number(plan, "entry") == 0 || !names_contain(states, json_text(plan, "state")) ||
        (base[0] != '\0' &&
         !(names_contain(states, base) && names_contain(remote_states(remote), base))))
        return true;
    transfer->has_resumed = true;
    if (send_state(source, remote, plan, transfer))
        return replicated_save(source);
    // The cause may be in the snapshot, and gone from the directory.
    text_add(source->why, "; to start over instead of resuming, delete the snapshot %s",
             transfer->state.bytes);
    return false;
}

static const char *newest_common(struct json_object *local, struct json_object *remote)
{
    for (size_t i = json_object_array_length(local); i > 0; i--) {
        if (names_contain(remote, names_at(local, i - 1)))
            return names_at(local, i - 1);
    }
    return "";
}

// A snapshot that was made for a transfer and never arrived only takes space.
static bool drop_unsent(struct replicated *source, const struct remote *remote,
                        struct json_object *states)
{
    const char *unsent = json_text(source->record, "unsent");
    return !names_contain(states, unsent) || names_contain(remote_states(remote), unsent) ||
           states_run(source, "delete", unsent);
}

static bool send_named(struct replicated *source, struct remote *remote, struct json_object *states,
                       const char *name, struct transfer *transfer)
{
    CLEANUP_JSON struct json_object *plan = json_object_new_object();
    const char *base = newest_common(states, remote_states(remote));
    json_add_text(plan, "state", name);
    json_add_text(plan, "base", base);
    json_add_flag(plan, "compares",
                  base[0] == '\0' && (json_flag(remote->answer, "has_seed") ||
                                      names_last(remote_states(remote))[0] != '\0'));
    return send_state(source, remote, plan, transfer);
}

// One tenant's claim must not leave the others without a copy.
static bool create_state(const struct replicated *source, const char *name,
                         struct transfer *transfer)
{
    struct replicated asking = *source;
    TEXT(cause, TOOL_TREE_WHY_BYTES);
    asking.why = &cause;
    if (states_run(&asking, "create", name))
        return true;
    if (source->claims == TOOL_CLAIMS_ALL && faccessat(source->snapshots.fd, name, F_OK, 0) == 0) {
        text_copy(transfer->lacking, sizeof(transfer->lacking), cause.bytes);
        return true;
    }
    text_add(source->why, "%s", cause.bytes);
    return false;
}

static bool send_new(struct replicated *source, struct remote *remote, struct transfer *transfer)
{
    CLEANUP_JSON struct json_object *states = states_list(source);
    if (states == NULL || !(transfer->is_local || drop_unsent(source, remote, states)))
        return false;
    if (!transfer->allows_empty &&
        tool_is_emptied(source->directory.fd, newest_common(states, remote_states(remote))))
        return replicated_refuse(source, "the directory has become empty, so the target keeps its "
                                         "states; `lunfs replicate run --allow-empty` sends it");
    struct state_name name = state_name_next(states, remote_states(remote));
    if (!state_name_is_valid(name.bytes))
        return replicated_refuse(source, "the numbers of its states are used up");
    replicated_set(source, "unsent", name.bytes);
    if (!replicated_save(source) || !create_state(source, name.bytes, transfer) ||
        !send_named(source, remote, states, name.bytes, transfer))
        return false;
    replicated_set(source, "unsent", NULL);
    return true;
}

// An older target would take the further names of a file for empty files.
static bool check_takes_claims(const struct replicated *source, const struct remote *remote)
{
    return !replicated_has_claims(source) || json_flag(remote->answer, "takes_claims") ||
           replicated_refuse(source, "claims of Kubernetes need 0.5.0 at the target; upgrade it");
}

static bool end(struct remote *remote, bool is_sent, struct transfer *transfer)
{
    struct text *why = remote->wire.why;
    TEXT(ignored, 1); // the target has stored the state
    transfer->sent_bytes = remote->wire.sent_bytes;
    remote->wire.why = &ignored;
    if (is_sent)
        wire_send(&remote->wire, WIRE_END, 0, NULL, 0);
    remote->wire.why = why;
    remote_close(remote, !is_sent);
    return is_sent;
}

static bool send_all(struct replicated *source, struct transfer *transfer)
{
    struct remote remote = {.answer = NULL};
    struct json_object *hello = json_object_new_object();
    json_add_flag(hello, "seed", transfer->seeds);
    json_add_flag(hello, "overwrite", transfer->overwrites);
    json_add_flag(hello, "ignore_vms", transfer->ignores_vms);
    json_add_flag(hello, "expects_replica",
                  !transfer->overwrites && !transfer->seeds && authority_expects_replica(source));
    if (!remote_open(&remote, source, "send", hello)) {
        transfer->was_refused = remote.wire.has_heard_error;
        return false;
    }
    replicated_set(source, "host", remote.session.host);
    const char *stray = transfer->precedes_handover ? json_text(remote.answer, "stray") : "";
    bool is_sent =
        (*stray == '\0' ||
         replicated_refuse(source, "the replica must have no files; move %.255s away at the target",
                           stray)) &&
        check_takes_claims(source, &remote) && resume(source, &remote, transfer) &&
        send_new(source, &remote, transfer);
    return end(&remote, is_sent, transfer);
}

// In their order, so that each shares its blocks with the one before.
static bool send_existing(struct replicated *source, struct remote *remote,
                          struct transfer *transfer)
{
    CLEANUP_JSON struct json_object *states = states_list(source);
    bool is_sent = states != NULL;
    for (size_t i = 0; is_sent && i < json_length(states); i++)
        is_sent = strcmp(names_at(states, i), names_last(remote_states(remote))) <= 0 ||
                  send_named(source, remote, states, names_at(states, i), transfer);
    return is_sent;
}

bool sender_copy(struct replicated *source, const char *path, struct transfer *transfer)
{
    struct remote remote;
    transfer->is_local = transfer->allows_empty = true;
    return remote_open_local(&remote, source, path) &&
           end(&remote,
               resume(source, &remote, transfer) && send_existing(source, &remote, transfer) &&
                   (!replicated_is(source, ROLE_PRIMARY) || send_new(source, &remote, transfer)),
               transfer);
}

// Only a change is an event: a job may run, or fail, every minute.
static void post_change(const struct replicated *source, bool is_sent)
{
    bool has_failed_before = json_text(source->record, "error")[0] != '\0';
    TEXT(message, EVENT_MESSAGE_BYTES);
    if (is_sent != has_failed_before)
        return;
    text_add(&message, "replication of %s %s%s", source->path,
             is_sent ? "works again" : "has failed: ", is_sent ? "" : source->why->bytes);
    event_post(source->path,
               &(struct event_post){.kind = is_sent ? "replicate.recovered" : "replicate.failed",
                                    .message = message.bytes,
                                    .user = "",
                                    .level = is_sent ? EVENT_INFO : EVENT_ERROR});
}

static bool check_job(const struct replicated *source)
{
    if (json_text(source->record, "target")[0] == '\0')
        return replicated_refuse(source, "it has no target; see `lunfs replicate add`");
    return replicated_is(source, ROLE_PRIMARY) ||
           replicated_refuse(source, "only a primary can send, and its role is %s",
                             replicated_role(source));
}

struct job_times sender_times(struct json_object *record)
{
    uint64_t attempt = json_number(record, "attempt_time");
    // A state that lacks a claim is not repeated each minute: the target keeps each one for a day.
    bool has_failed = (*json_text(record, "error") != '\0' && !json_flag(record, "lacks_claims")) ||
                      *json_text(record, "unsent") != '\0';
    return (struct job_times){
        .rhythm = {.interval_s = MAX(json_number(record, "interval_seconds"), 1)},
        .drifts = true,
        .retry_s = SENDER_RETRY_S,
        .attempt = attempt,
        .success = has_failed ? 0 : attempt,
        .has_failed = has_failed,
        .others = job_other_runs_decode(json_object_object_get(record, JOB_OTHER_RUNS)),
    };
}

bool sender_run(struct replicated *source, struct transfer *transfer)
{
    struct text *why = source->why;
    TEXT(ignored, 1); // `why` has the transfer's failure
    if (!check_job(source))
        return false;
    const struct job_times times = sender_times(source->record);
    uint64_t now = (uint64_t)time(NULL);
    json_object_object_add(source->record, JOB_OTHER_RUNS,
                           job_other_runs_encode(job_note_run(&times, now)));
    json_add_number(source->record, "attempt_time", now);
    bool is_sent = send_all(source, transfer);
    bool is_whole = is_sent && *transfer->lacking == '\0';
    if (is_sent && !is_whole)
        text_add(why, "%s", transfer->lacking);
    post_change(source, is_whole);
    replicated_set(source, "error", is_whole ? NULL : why->bytes);
    if (source->claims == TOOL_CLAIMS_ALL)
        json_add_flag(source->record, "lacks_claims", is_sent && !is_whole);
    if (!is_sent) {
        if (transfer->was_refused)
            authority_ask(source);
        source->why = &ignored;
        replicated_save(source);
        source->why = why;
        return false;
    }
    authority_confirm(source);
    replicated_set(source, "forced", NULL);
    if (!replicated_save(source))
        return false;
    states_prune_sent(source, transfer->state.bytes);
    return is_whole;
}

// Rule: the source stops being primary before the target starts.
bool sender_hand_over(struct replicated *source, struct transfer *transfer)
{
    struct remote remote;
    if (replicated_has_claims(source))
        return replicated_refuse(source, TOOL_CLAIMS_NEED_IMPORT);
    transfer->precedes_handover = true;
    if (json_text(source->record, "handover")[0] == '\0' &&
        !(check_job(source) && contents_check_idle(source, &source->directory) &&
          (transfer->ignores_vms || roles_check_users(source)) && sender_run(source, transfer) &&
          roles_demote_unchanged(source, transfer->state.bytes)))
        return false;
    text_copy(transfer->state.bytes, sizeof(transfer->state.bytes),
              json_text(source->record, "handover"));
    if (!remote_open(&remote, source, "promote",
                     tool_result_text("state", transfer->state.bytes))) {
        text_add(source->why, "; %s is now a replica: repeat the handover", source->path);
        return false;
    }
    remote_close(&remote, false);
    replicated_set(source, "handover", NULL);
    return replicated_save(source);
}
