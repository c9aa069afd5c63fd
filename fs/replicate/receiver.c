// SPDX-License-Identifier: Apache-2.0
#include "fs/replicate/receiver.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/protocol/mount_health.h"
#include "fs/replicate/roles.h"
#include "fs/replicate/states.h"
#include "fs/replicate/tree_stream.h"
#include "fs/trees/tool_clone_tree.h"
#include "fs/trees/tool_locate.h"
#include "fs/trees/tool_path.h"

#define TREE REPLICATED_TREE

enum { CHECKPOINT_US = 2000000, FAMILY_BYTES_MAX = 64 };
enum { STATES_MAX = 16000 }; // their names must fit into one answer
// A promotion clones each entry, and the guest then writes.
enum { RESERVE_BYTES = 4 << 20, RESERVE_BYTES_PER_ENTRY = 8 << 10 };

struct receiver {
    struct replicated *target;
    struct wire wire;
    const char *below;
    struct json_object *hello;
    struct tree_receiver *tree; // while one arrives
    struct tree_position saved;
    uint64_t checkpoint_us;
    struct host_clocks clocks;
};

// --- greeting ------------------------------------------------------------------------------------

// `real` is the resolved parent of `path`.
static bool check_below(const struct receiver *receiver, const char *path, const char *real)
{
    char below[PATH_MAX];
    if (receiver->below == NULL)
        return true;
    size_t length = realpath(receiver->below, below) != NULL ? strlen(below) : 0;
    if (length > 0 && strncmp(real, below, length) == 0 &&
        (real[length] == '/' || real[length] == '\0'))
        return true;
    text_add(receiver->wire.why, "%s: this key may only replicate to directories below %s", path,
             receiver->below);
    return false;
}

static bool is_valid_path(const char *path)
{
    char copy[PATH_MAX], *rest = NULL;
    if (path[0] != '/' || strlen(path) >= sizeof(copy))
        return false;
    text_copy(copy, sizeof(copy), path);
    for (char *name = strtok_r(copy, "/", &rest); name != NULL; name = strtok_r(NULL, "/", &rest)) {
        if (strcmp(name, ".") == 0 || strcmp(name, "..") == 0 || left_out_is_reserved(name) ||
            strcmp(name, REPLICATED_RECORDS) == 0)
            return false;
    }
    return true;
}

// A directory is only created on a lunfs volume, never below a mount point that is not mounted.
static bool create_path(struct receiver *receiver, const char *path)
{
    struct text *why = receiver->wire.why;
    CLEANUP_FREE struct tool_path_parts *parts = memory_new(sizeof(*parts));
    CLEANUP_FREE struct tool_target *volume = memory_new(sizeof(*volume));
    TOOL_DIRECTORY(parent);
    if (!replicated_is_missing(path) || tool_path_split(path, parts) != 0)
        return true;
    if (!create_path(receiver, parts->parent) || !tool_tree_open(parts->parent, true, &parent, why))
        return false;
    CLEANUP_FREE char *real = realpath(tool_path_of_fd(parent.fd).bytes, NULL);
    if (real == NULL)
        return tool_tree_fail(why, &parent, NULL, "cannot resolve it");
    return check_below(receiver, path, real) && tool_target_of_file(real, volume, why) &&
           (mkdirat(parent.fd, parts->name, 0755) == 0 || errno == EEXIST ||
            tool_tree_fail(why, &parent, parts->name, "cannot create it"));
}

static bool open_target(struct receiver *receiver, bool creates, bool may_be_missing)
{
    const char *path = json_text(receiver->hello, "directory");
    if (!is_valid_path(path))
        return wire_refuse(&receiver->wire,
                           "the target's path must be absolute, without . or .. or reserved names");
    if (creates && !create_path(receiver, path))
        return false;
    struct tool_path_parts parts;
    bool is_missing = may_be_missing && replicated_is_missing(path);
    return (is_missing ? replicated_open_missing : replicated_open)(receiver->target, path) &&
           replicated_check_own(receiver->target) &&
           tool_path_split(receiver->target->path, &parts) == 0 &&
           check_below(receiver, path, parts.parent);
}

// It may be the only copy of a site that is lost, and the new source's states would displace it.
static bool keep_foreign_state(struct replicated *target, const char *state)
{
    struct state_name name = state_name_unique("replaced");
    int snapshots = target->snapshots.fd;
    if (renameat2(snapshots, state, snapshots, name.bytes, RENAME_NOREPLACE) != 0)
        return tool_tree_fail(target->why, &target->snapshots, state, "cannot rename it");
    replicated_set(target, "seed", name.bytes);
    return tool_tree_sync(&target->snapshots, target->why);
}

// They would leave with the folder's files, and take the states along that must be kept (rule 126).
static bool check_no_replicas_below(const struct receiver *receiver)
{
    const struct replicated *target = receiver->target;
    CLEANUP_JSON struct json_object *records = replicated_list(target->volume.name, target->why);
    for (size_t i = 0; i < json_length(records); i++) {
        struct json_object *record = json_at(records, i);
        const char *directory = json_text(record, "directory");
        if (strcmp(directory, target->path) != 0 && path_is_below(directory, target->path) &&
            !replicated_is_astray(record) &&
            (receiver->below != NULL || strcmp(json_text(record, "role"), ROLE_REPLICA) == 0))
            return replicated_refuse(target, "it contains the replicated directory %s", directory);
    }
    return records != NULL;
}

// Rule: without the administrator's word, only an empty directory or a replica of the same source
// takes a state.
static bool admit(struct receiver *receiver)
{
    struct replicated *target = receiver->target;
    const char *family = json_text(receiver->hello, "family");
    bool overwrites = json_flag(receiver->hello, "overwrite");
    CLEANUP_JSON struct json_object *files = names_of(&target->directory, target->why);
    CLEANUP_JSON struct json_object *states = files != NULL ? states_list(target) : NULL;
    if (states == NULL)
        return false;
    bool has_files = json_object_array_length(files) > 0;
    bool has_states = json_object_array_length(states) > 0;
    bool is_replica = replicated_is(target, ROLE_REPLICA);
    bool is_new = json_text(target->record, "family")[0] == '\0'; // also after an interrupted seed
    bool is_ours = strcmp(json_text(target->record, "family"), family) == 0;
    if (family[0] == '\0' || strlen(family) > FAMILY_BYTES_MAX)
        return wire_refuse(&receiver->wire, "the source has no identity");
    if (is_replica && is_ours)
        return true;
    if (replicated_is(target, ROLE_PROMOTING))
        return replicated_refuse(target, "its promotion was interrupted; repeat it");
    if (is_new && (has_files || has_states) && !overwrites && !json_flag(receiver->hello, "seed"))
        return replicated_refuse(target, "it is not empty; if it is a copy of the source, use "
                                         "`lunfs replicate run --seed`");
    if (!is_new && !overwrites)
        return replicated_refuse(target, "it is %s; `lunfs replicate run --overwrite` replaces it",
                                 is_replica ? "a replica of another source"
                                            : "primary, and may have changes of its own");
    if (has_files && !check_no_replicas_below(receiver))
        return false;
    if (has_files && !json_flag(receiver->hello, "ignore_vms") && !roles_check_users(target))
        return false;
    if (has_files && !roles_demote_keeping(target))
        return false;
    if (!has_files && has_states && !is_ours && !keep_foreign_state(target, names_last(states)))
        return false;
    replicated_set(target, "role", ROLE_REPLICA);
    replicated_set(target, "family", family);
    replicated_set(target, "has_claims", NULL);
    replicated_set(target, "incoming", NULL);
    return replicated_save(target);
}

// An older host would leave names out, and count the entries of a resumed state differently.
static bool agree_on_claims(struct receiver *receiver)
{
    struct replicated *target = receiver->target;
    bool has_claims = json_flag(receiver->hello, "has_claims");
    if (has_claims == replicated_has_claims(target))
        return true;
    if (!has_claims)
        return replicated_refuse(
            target, "it has claims of Kubernetes, which a source host needs 0.5.0 to send");
    json_add_flag(target->record, "has_claims", true);
    replicated_set(target, "incoming", NULL);
    return replicated_save(target);
}

// Rule 99. The replica then keeps an ID of its own.
static bool may_claim(const struct receiver *receiver, const char *id)
{
    char below[PATH_MAX];
    return receiver->below == NULL ||
           (realpath(receiver->below, below) != NULL && !tool_locate_is_outside(id, below));
}

// So a VM keeps its ID through a fail-over.
static bool adopt_id(struct receiver *receiver)
{
    struct replicated *target = receiver->target;
    struct persistent_id id = target->id;
    if (*id.text == '\0' || !persistent_id_parse(json_text(receiver->hello, "id"), id.text) ||
        strcmp(id.text, target->id.text) == 0 || !may_claim(receiver, id.text))
        return true;
    errno = -persistent_id_give(target->directory.fd, &id);
    if (errno != 0)
        return tool_tree_fail(target->why, &target->directory, NULL, "cannot record its ID");
    target->id = id;
    return replicated_save(target);
}

static bool answer(struct receiver *receiver)
{
    const struct replicated *target = receiver->target;
    struct json_object *states = states_list(target);
    const char *seed = json_text(target->record, "seed");
    if (states == NULL)
        return false;
    struct json_object *message = json_object_new_object();
    json_object_object_add(message, "states", states);
    json_add_text(message, "role", replicated_role(target));
    json_add_text(message, "id", target->id.text);
    json_add_flag(message, "takes_origins", true);
    json_add_flag(message, "takes_claims", true);
    roles_add_stray(target, message);
    json_add_flag(message, "has_seed", faccessat(target->snapshots.fd, seed, F_OK, 0) == 0);
    if (faccessat(target->snapshots.fd, REPLICATED_INCOMING "/" TREE, F_OK, 0) == 0)
        json_object_object_add(message, "incoming",
                               json_object_get(json_object_object_get(target->record, "incoming")));
    return wire_send_json(&receiver->wire, WIRE_ANSWER, message);
}

// --- one state -----------------------------------------------------------------------------------

// Rule: the position is recorded only after all before it is durable.
static bool checkpoint(struct receiver *receiver)
{
    struct replicated *target = receiver->target;
    struct json_object *incoming = json_object_object_get(target->record, "incoming");
    struct tree_position *position = &receiver->tree->position;
    receiver->checkpoint_us = clock_now_us(CLOCK_MONOTONIC);
    if (memcmp(position, &receiver->saved, sizeof(*position)) == 0)
        return true;
    if (!tree_receiver_flush(receiver->tree)) {
        *position = receiver->saved;
        return replicated_refuse(target, "cannot write the new state: %s", strerror(errno));
    }
    json_add_number(incoming, "entry", position->entry);
    json_add_number(incoming, "offset", position->offset);
    receiver->saved = *position;
    return tool_tree_sync(&target->snapshots, target->why) && replicated_save(target);
}

static bool goes_on(void *context)
{
    struct receiver *receiver = context;
    if (replicated_should_yield(receiver->target))
        return replicated_refuse(receiver->target, "another command has taken over");
    return receiver->tree == NULL ||
           clock_now_us(CLOCK_MONOTONIC) < receiver->checkpoint_us + CHECKPOINT_US ||
           checkpoint(receiver);
}

static bool is_same_text(struct json_object *left, struct json_object *right, const char *name)
{
    return strcmp(json_text(left, name), json_text(right, name)) == 0;
}

static bool open_staging(struct receiver *receiver, struct json_object *begin,
                         struct tool_directory *staging)
{
    struct replicated *target = receiver->target;
    struct json_object *incoming = json_object_object_get(target->record, "incoming");
    receiver->saved =
        (struct tree_position){json_number(begin, "entry"), json_number(begin, "offset")};
    if (receiver->saved.entry != 0) {
        if (incoming == NULL || !is_same_text(incoming, begin, "state") ||
            !is_same_text(incoming, begin, "base") || !is_same_text(incoming, begin, "entry") ||
            !is_same_text(incoming, begin, "offset"))
            return wire_refuse(&receiver->wire, "there is no such point to resume from");
        return tool_tree_enter(&target->snapshots, REPLICATED_INCOMING, staging, target->why) &&
               ((staging->status.st_uid == 0 && (staging->status.st_mode & 0077) == 0) ||
                tool_tree_refuse(target->why, staging, NULL, "it was replaced; remove it"));
    }
    incoming = json_object_new_object();
    json_add_text(incoming, "state", json_text(begin, "state"));
    json_add_text(incoming, "base", json_text(begin, "base"));
    json_add_flag(incoming, "compares", json_flag(begin, "compares"));
    json_object_object_add(target->record, "incoming", incoming);
    return replicated_save(target) &&
           tool_tree_remove(&target->snapshots, REPLICATED_INCOMING, true, target->why) &&
           tool_clone_stage(&target->snapshots, REPLICATED_INCOMING, staging, target->why);
}

static bool build(struct receiver *receiver, const struct tool_directory *staging,
                  const struct tool_directory *base)
{
    struct replicated *target = receiver->target;
    struct tree_receiver tree = {.wire = &receiver->wire,
                                 .is_confined = receiver->below != NULL,
                                 .is_verbatim = replicated_has_claims(target),
                                 .resume = receiver->saved};
    struct wire_frame frame;
    struct text *why = target->why;
    TEXT(ignored, 1); // `why` has the first failure
    receiver->tree = &tree;
    receiver->checkpoint_us = clock_now_us(CLOCK_MONOTONIC);
    replicated_reserve(target, RESERVE_BYTES);
    bool is_whole = tree_receive(&tree, staging, TREE, base) &&
                    wire_expect(&receiver->wire, WIRE_COMMIT, &frame);
    if (is_whole && !tree.is_verbatim)
        replicated_reserve(target, RESERVE_BYTES + tree.position.entry * RESERVE_BYTES_PER_ENTRY);
    target->why = is_whole ? why : &ignored;
    is_whole = checkpoint(receiver) && is_whole;
    target->why = why;
    tree_receiver_deinit(&tree);
    receiver->tree = NULL;
    return is_whole;
}

// Rule: a state gets its name only when it is whole and durable.
static bool publish(struct replicated *target, const struct tool_directory *staging,
                    const char *state)
{
    TOOL_DIRECTORY(tree);
    if (!tool_tree_enter(staging, TREE, &tree, target->why) ||
        !tool_tree_remove(staging, REPLICATED_LINKS, false, target->why) ||
        !(replicated_has_claims(target) ? tool_claims_protect : states_protect)(&tree,
                                                                                target->why) ||
        !replicated_holds_lock(target))
        return false;
    if (renameat2(staging->fd, TREE, target->snapshots.fd, state, RENAME_NOREPLACE) != 0)
        return tool_tree_fail(target->why, &target->snapshots, state, "cannot create it");
    unlinkat(target->snapshots.fd, REPLICATED_INCOMING, AT_REMOVEDIR);
    replicated_set(target, "incoming", NULL);
    replicated_set(target, "handover", NULL);
    replicated_set(target, "seed", NULL);
    replicated_set(target, "state", state);
    return tool_tree_sync(&target->snapshots, target->why) && replicated_save(target);
}

// States that have reached their age may take the space that the new one needs. Younger ones never
// yield to it (rule 126).
static bool make_room(struct receiver *receiver, uint64_t keep, const char *base)
{
    struct replicated *target = receiver->target;
    if (!states_prune(target, &receiver->clocks, keep, base))
        return false;
    CLEANUP_JSON struct json_object *states = states_list(target);
    return states != NULL &&
           (json_length(states) < STATES_MAX ||
            replicated_refuse(target, "it has too many states that must be kept; lengthen the "
                                      "interval, or see `lunfs replicate protect`"));
}

static bool receive_state(struct receiver *receiver, struct json_object *begin)
{
    struct replicated *target = receiver->target;
    const char *state = json_text(begin, "state");
    uint64_t keep = json_number(begin, "keep");
    struct state_name base_name;
    TOOL_DIRECTORY(base);
    TOOL_DIRECTORY(staging);
    CLEANUP_JSON struct json_object *states = states_list(target);
    if (states == NULL)
        return false;
    if (!state_name_is_valid(state) || strcmp(state, names_last(states)) <= 0)
        return wire_refuse(&receiver->wire, "the state's name is invalid, or not the newest");
    text_copy(base_name.bytes, sizeof(base_name.bytes), json_text(begin, "base"));
    if (base_name.bytes[0] != '\0' && !names_contain(states, base_name.bytes))
        return wire_refuse(&receiver->wire, "the base is not a state of this replica");
    if (base_name.bytes[0] == '\0' && json_flag(begin, "compares")) {
        const char *seed = json_text(target->record, "seed");
        bool has_seed = faccessat(target->snapshots.fd, seed, F_OK, 0) == 0;
        text_copy(base_name.bytes, sizeof(base_name.bytes), has_seed ? seed : names_last(states));
    }
    json_add_number(target->record, "source_interval_seconds", json_number(begin, "interval"));
    if (!make_room(receiver, keep, base_name.bytes) ||
        (base_name.bytes[0] != '\0' &&
         !tool_tree_enter(&target->snapshots, base_name.bytes, &base, target->why)) ||
        !open_staging(receiver, begin, &staging) || !build(receiver, &staging, &base) ||
        !publish(target, &staging, state))
        return false;
    return states_prune(target, &receiver->clocks, keep, state) && answer(receiver);
}

// --- the conversation ----------------------------------------------------------------------------

// The answer to an earlier request may have been lost, so it can be repeated.
static bool promote(struct receiver *receiver)
{
    struct replicated *target = receiver->target;
    const char *state = json_text(receiver->hello, "state");
    CLEANUP_JSON struct json_object *states = states_list(target);
    if (states == NULL)
        return false;
    if (!is_same_text(target->record, receiver->hello, "family"))
        return replicated_refuse(target, "it is not a replica of this source");
    if (replicated_is(target, ROLE_PRIMARY))
        return strcmp(json_text(target->record, "promoted"), state) == 0 ||
               replicated_refuse(target, "it was promoted with another state than %s", state);
    if (strcmp(names_last(states), state) != 0)
        return replicated_refuse(target, "its newest state is not %s", state);
    return roles_promote(target, state, false);
}

static bool receive_states(struct receiver *receiver)
{
    struct wire_frame frame;
    receiver->wire.goes_on = goes_on;
    receiver->wire.context = receiver;
    while (wire_receive(&receiver->wire, &frame)) {
        if (frame.type != WIRE_BEGIN)
            return frame.type == WIRE_END ||
                   wire_refuse(&receiver->wire, "a frame is out of place");
        CLEANUP_JSON struct json_object *begin = wire_json(&receiver->wire, &frame);
        if (begin == NULL || !receive_state(receiver, begin))
            return false;
    }
    return false;
}

// Rule 130. It looks without creating anything.
static bool check_has_role(struct receiver *receiver)
{
    struct replicated *target = receiver->target;
    REPLICATED(seen, target->why);
    receiver->target = &seen;
    bool has_role =
        open_target(receiver, false, true) &&
        (!replicated_is(&seen, ROLE_NONE) ||
         replicated_refuse(&seen, "it is no replica any more, and may have been promoted "
                                  "while the source was down; if not, run `lunfs "
                                  "replicate check --force` at the source"));
    receiver->target = target;
    return has_role;
}

static bool converse(struct receiver *receiver)
{
    struct replicated *target = receiver->target;
    const char *request = json_text(receiver->hello, "request");
    bool sends = strcmp(request, "send") == 0;
    if (json_number(receiver->hello, "version") != WIRE_VERSION)
        return wire_refuse(&receiver->wire, "unknown protocol version; upgrade the target");
    if (!wire_check_release(receiver->hello, "takes_busy", "the source site", receiver->wire.why))
        return false;
    if (!mount_health_check_path(json_text(receiver->hello, "directory"), receiver->wire.why))
        return false;
    if (strcmp(request, "status") == 0)
        return open_target(receiver, false, true) && answer(receiver);
    if (!sends && strcmp(request, "promote") != 0)
        return wire_refuse(&receiver->wire, "unknown request");
    if (sends && json_flag(receiver->hello, "expects_replica") && !check_has_role(receiver))
        return false;
    if (!open_target(receiver, sends, false) || !replicated_lock(target, REPLICATED_LOCK_WAIT_S) ||
        !roles_recover(target))
        return false;
    return sends ? admit(receiver) && agree_on_claims(receiver) && adopt_id(receiver) &&
                       answer(receiver) && receive_states(receiver)
                 : promote(receiver) && answer(receiver);
}

bool receiver_serve(const char *below, struct text *why)
{
    struct receiver receiver = {.below = below};
    bool is_done;
    wire_init(&receiver.wire, STDIN_FILENO, STDOUT_FILENO, why);
    {
        REPLICATED(target, why);
        receiver.target = &target;
        receiver.hello = wire_expect_json(&receiver.wire, WIRE_HELLO);
        is_done = receiver.hello != NULL && converse(&receiver);
    } // the lock is released before a write to a link that may be dead
    if (!is_done)
        wire_send(&receiver.wire, WIRE_ERROR, 0, why->bytes, why->length);
    json_object_put(receiver.hello);
    wire_deinit(&receiver.wire);
    return is_done;
}
