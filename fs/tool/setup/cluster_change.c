// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/setup/cluster_change.h"

#include <string.h>
#include <sys/param.h>
#include <sys/random.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/tool/setup/cluster_serve.h"
#include "fs/tool/setup/key_envelope.h"
#include "fs/tool/setup/link_steps.h"
#include "fs/tool/setup/setup.h"

#define LOCK_GROUP "lunfs-cluster-command"

enum {
    SERVICE_WAIT_MS = 5000, // a service looks for a new corosync every second
    LINK_WAIT_MS = 30000,   // a link needs two pongs, and a ping is sent four times per token
    LOOK_EVERY_MS = 500,
    WHY_BYTES = 8192,
};

static uint32_t id_at(struct json_object *hosts, size_t index)
{
    return (uint32_t)json_object_get_uint64(json_at(hosts, index));
}

static const char *name_of(const struct cluster_change *change, uint64_t node_id)
{
    const struct node_entry *node =
        node_list_find_id(&change->corosync->conf.list, (uint32_t)node_id);
    return node != NULL ? node->name : "a host";
}

// --- requests --------------------------------------------------------------------------------

static struct json_object *new_request(const char *what, struct json_object *hosts)
{
    struct json_object *request = json_object_new_object();
    uint64_t number;
    CHECK(getrandom(&number, sizeof(number), 0) == sizeof(number));
    json_add_number(request, "request", number / 4);
    json_add_text(request, "what", what);
    json_object_object_add(request, "hosts", json_object_get(hosts));
    return request;
}

static struct json_object *find_answer(struct json_object *answers, uint32_t node_id)
{
    for (size_t i = 0; i < json_length(answers); i++) {
        if (json_number(json_at(answers, i), "from") == node_id)
            return json_at(answers, i);
    }
    return NULL;
}

// The first of `hosts` that has not answered and, with `must_be_gone`, never will; or 0.
static uint32_t find_silent(struct cluster_change *change, struct json_object *hosts,
                            struct json_object *answers, bool must_be_gone)
{
    for (size_t i = 0; i < json_length(hosts); i++) {
        uint32_t id = id_at(hosts, i);
        if (find_answer(answers, id) == NULL &&
            !(must_be_gone && group_channel_has_member(&change->channel, CLUSTER_SERVE_GROUP, id)))
            return id;
    }
    return 0;
}

// Adds the answers to `number` of all `hosts`. False with a sentence if one is missing or an error.
static bool collect(struct cluster_change *change, uint64_t number, struct json_object *hosts,
                    struct json_object *answers, struct text *why)
{
    uint64_t deadline = setup_deadline(change->setup->timeout_ms);
    uint32_t silent;
    while ((silent = find_silent(change, hosts, answers, false)) != 0) {
        CLEANUP_JSON struct json_object *message = NULL;
        if (!group_channel_receive(&change->channel, setup_deadline(LOOK_EVERY_MS), &message)) {
            text_add(why, "corosync has stopped on this host");
            return false;
        }
        if (json_number(message, "answer") == number)
            json_object_array_add(answers, json_object_get(message));
        uint32_t gone = message == NULL ? find_silent(change, hosts, answers, true) : 0;
        if (gone != 0 || (message == NULL && setup_deadline(0) >= deadline)) {
            text_add(why, "%s has not answered: it has failed, or has another " COROSYNC_KEY_PATH,
                     name_of(change, gone != 0 ? gone : silent));
            return false;
        }
    }
    for (size_t i = 0; i < json_length(hosts) && why->length == 0; i++) {
        const char *error = json_string(find_answer(answers, id_at(hosts, i)), "error");
        if (error != NULL)
            text_add(why, "%s: %s", name_of(change, id_at(hosts, i)), error);
    }
    return why->length == 0;
}

// The caller's answers; NULL with a sentence.
static struct json_object *exchange(struct cluster_change *change, struct json_object *request,
                                    struct text *why)
{
    CLEANUP_JSON struct json_object *answers = json_object_new_array();
    if (!group_channel_send(&change->channel, request, change->setup->timeout_ms)) {
        text_add(why, "corosync takes no message");
        return NULL;
    }
    return collect(change, json_number(request, "request"),
                   json_object_object_get(request, "hosts"), answers, why)
               ? json_object_get(answers)
               : NULL;
}

static bool ask(struct cluster_change *change, struct json_object *request)
{
    TEXT(why, WHY_BYTES);
    CLEANUP_JSON struct json_object *answers = exchange(change, request, &why);
    return answers != NULL || setup_fail("%s", why.bytes);
}

static struct json_object *only_host(uint32_t node_id)
{
    struct json_object *hosts = json_object_new_array();
    json_object_array_add(hosts, json_object_new_uint64(node_id));
    return hosts;
}

static bool survey(struct cluster_change *change)
{
    CLEANUP_JSON struct json_object *request = new_request("survey", change->present);
    TEXT(why, WHY_BYTES);
    json_object_put(change->survey);
    change->survey = exchange(change, request, &why);
    return change->survey != NULL || setup_fail("%s", why.bytes);
}

// --- one reload ------------------------------------------------------------------------------

static struct json_object *new_nodes_request(const struct cluster_change *change, const char *what,
                                             const struct node_list *list)
{
    struct json_object *request = new_request(what, change->present);
    TEXT(nodes, COROSYNC_CONF_BYTES_MAX);
    corosync_conf_add_nodes(list, &nodes);
    json_add_text(request, "nodes", nodes.bytes);
    return request;
}

static bool check(struct cluster_change *change, const struct node_list *list, bool is_next)
{
    CLEANUP_JSON struct json_object *request = new_nodes_request(change, "check", list);
    json_add_flag(request, "is_next", is_next);
    return ask(change, request);
}

// Returns after the reload.
static bool store(struct cluster_change *change, const struct corosync_host *wanted,
                  struct text *why)
{
    CLEANUP_JSON struct json_object *request =
        new_nodes_request(change, "store", &wanted->conf.list);
    struct json_object *keys = json_add_object(request, "keys");
    for (size_t i = 0; i < json_length(change->present); i++) {
        uint32_t id = id_at(change->present, i);
        struct json_object *envelope =
            key_envelope_seal(find_answer(change->survey, id), wanted->key, wanted->key_bytes);
        TEXT(name, 16);
        text_add(&name, "%u", id);
        if (envelope == NULL) {
            text_add(why, "cannot encrypt the key for %s", name_of(change, id));
            return false;
        }
        json_object_object_add(keys, name.bytes, envelope);
    }
    CLEANUP_JSON struct json_object *stored = exchange(change, request, why);
    CLEANUP_JSON struct json_object *own = only_host(change->channel.own_id);
    CLEANUP_JSON struct json_object *reloaded = json_object_new_array();
    return stored != NULL &&
           collect(change, json_number(request, "request") + 1, own, reloaded, why);
}

// The first host whose files or corosync differ from `wanted`, by the last survey; or 0.
static uint32_t find_differing(const struct cluster_change *change,
                               const struct corosync_host *wanted)
{
    CLEANUP_JSON struct json_object *own = new_nodes_request(change, "", &wanted->conf.list);
    key_envelope_add_digest(own, wanted->key, wanted->key_bytes);
    for (size_t i = 0; i < json_length(change->present); i++) {
        struct json_object *answer = find_answer(change->survey, id_at(change->present, i));
        if (!json_flag(answer, "is_loaded") ||
            strcmp(json_text(answer, "nodes"), json_text(own, "nodes")) != 0 ||
            strcmp(json_text(answer, "digest"), json_text(own, "digest")) != 0)
            return id_at(change->present, i);
    }
    return 0;
}

static void drop_host(struct cluster_change *change, uint32_t node_id)
{
    for (size_t i = json_length(change->present); i-- > 0;) {
        if (id_at(change->present, i) == node_id)
            json_object_array_del_idx(change->present, i, 1);
    }
}

static bool check_quorum(const struct cluster_change *change)
{
    return corosync_host_votes().is_quorate ||
           setup_fail(
               "the cluster has no quorum, so the absent hosts may be running without this "
               "one. Start them. If they stay off, 'corosync-quorumtool -e %zu' gives quorum "
               "to one 'lunfs cluster remove' of them all",
               json_length(change->present));
}

static bool has_other_key(const struct cluster_change *change)
{
    CLEANUP_JSON struct json_object *own = json_object_new_object();
    bool has = false;
    key_envelope_add_digest(own, change->corosync->key, change->corosync->key_bytes);
    for (size_t i = 0; i < json_length(change->survey); i++)
        has |=
            strcmp(json_text(json_at(change->survey, i), "digest"), json_text(own, "digest")) != 0;
    return has;
}

// A host that could not write its files must not be left with another key than the rest. The count
// rises again, because no host takes an earlier one.
static bool take_back(struct cluster_change *change, const char *cause)
{
    CLEANUP_FREE struct node_list *list = memory_new(sizeof(*list));
    TEXT(why, WHY_BYTES);
    TEXT(lost, WHY_BYTES);
    for (uint32_t gone; (gone = find_silent(change, change->present, NULL, true)) != 0;) {
        text_add(&lost, ". If %s cannot rejoin, run 'lunfs cluster replace %s'",
                 name_of(change, gone), name_of(change, gone));
        drop_host(change, gone);
    }
    bool can_replace = check_quorum(change);
    *list = change->corosync->conf.list;
    list->change += 2;
    bool is_undone =
        corosync_host_set_nodes(change->corosync, list) && survey(change) &&
        (store(change, change->corosync, &why) || (survey(change) && !has_other_key(change)));
    return setup_fail("%s. %s%s", cause,
                      is_undone ? "This step was undone; correct the cause and repeat the command"
                                : "The hosts' keys may differ now: repeat this command before "
                                  "you restart a host",
                      can_replace ? lost.bytes : "");
}

static bool install(struct cluster_change *change, const struct corosync_host *wanted)
{
    TEXT(why, WHY_BYTES);
    if (change->setup->is_dry_run)
        return true;
    if (!store(change, wanted, &why))
        return take_back(change, why.bytes);
    if (!survey(change))
        return setup_fail("all hosts have stored this step; repeat the command when they run");
    uint32_t differing = find_differing(change, wanted);
    return differing == 0 ||
           setup_fail("corosync on %s has refused " COROSYNC_CONF_PATH "; 'journalctl -t corosync' "
                      "shows why. Correct that, and repeat this command",
                      name_of(change, differing));
}

static void wipe_host(struct corosync_host **host)
{
    explicit_bzero(*host, sizeof(**host));
    free(*host);
}

// By corosync-quorumtool -e, which the next reload undoes.
static bool has_forced_quorum(const struct cluster_change *change)
{
    return corosync_host_votes().expected < change->corosync->conf.list.count &&
           json_length(change->present) < change->corosync->conf.list.count;
}

enum change_kind { SAME_AGAIN, NEW_NODES, NEW_KEY };

static bool apply(struct cluster_change *change, const struct node_list *list,
                  enum change_kind kind)
{
    __attribute__((cleanup(wipe_host))) struct corosync_host *wanted = memory_new(sizeof(*wanted));
    CLEANUP_FREE struct node_list *counted = memory_new(sizeof(*counted));
    if (has_forced_quorum(change) && json_length(change->present) < list->count)
        return setup_fail("this change would end the quorum that was given by hand; first take all "
                          "absent hosts out with 'lunfs cluster remove'");
    *wanted = *change->corosync;
    *counted = *list;
    counted->change = wanted->conf.list.change + (kind != SAME_AGAIN);
    if (!corosync_host_set_nodes(wanted, counted) ||
        (kind == NEW_KEY && !corosync_host_make_key(wanted)) ||
        !check(change, counted, !change->setup->is_dry_run) || !install(change, wanted))
        return false;
    *change->corosync = *wanted;
    return true;
}

bool cluster_change_nodes(struct cluster_change *change, const struct node_list *list)
{
    return apply(change, list, NEW_NODES);
}

bool cluster_change_key(struct cluster_change *change)
{
    const struct node_list *list = &change->corosync->conf.list;
    setup_announce(change->setup, "give all hosts a new key");
    return apply(change, list, NEW_KEY);
}

// --- addresses -------------------------------------------------------------------------------

static bool await_link(struct cluster_change *change, int link)
{
    uint64_t deadline = setup_deadline(MIN(LINK_WAIT_MS, change->setup->timeout_ms));
    while (link != LINK_NONE && !change->setup->is_dry_run) {
        CLEANUP_JSON struct json_object *request = new_request("reach", change->present);
        TEXT(why, WHY_BYTES);
        json_add_number(request, "link", (uint64_t)link);
        CLEANUP_JSON struct json_object *answers = exchange(change, request, &why);
        if (answers != NULL)
            break;
        if (!setup_pause_until(deadline))
            return setup_fail("%s", why.bytes);
    }
    return true;
}

static bool walk(struct cluster_change *change, const struct node_list *goal, bool only_checks)
{
    CLEANUP_FREE struct node_list *list = memory_new(sizeof(*list));
    bool is_fine = true;
    *list = change->corosync->conf.list;
    for (int needed; is_fine && link_steps_next(list, goal, &needed);)
        is_fine = only_checks ? check(change, list, false)
                              : await_link(change, needed) && apply(change, list, NEW_NODES);
    return is_fine;
}

bool cluster_change_addresses(struct cluster_change *change, const struct node_list *goal)
{
    CLEANUP_FREE struct node_list *before = memory_new(sizeof(*before));
    *before = change->corosync->conf.list;
    if (MAX(before->nodes[0].link_count, goal->nodes[0].link_count) == NODE_LINKS_MAX)
        return setup_fail("addresses can be changed with at most %d links", NODE_LINKS_MAX - 1);
    if (!walk(change, goal, true))
        return false;
    bool is_done = walk(change, goal, false);
    // A command that finds nothing to do may repeat one that was still waiting for a link.
    bool is_repeated = change->corosync->conf.list.change == before->change;
    for (unsigned link = is_repeated ? 0 : before->nodes[0].link_count;
         link < goal->nodes[0].link_count; link++)
        is_done = is_done && await_link(change, (int)link);
    if (is_done || is_repeated)
        return is_done;
    return setup_fail(walk(change, before, false)
                          ? "all hosts have their old addresses"
                          : "the change is unfinished: keep the old and the new "
                            "addresses, and repeat this command");
}

// --- leaving ---------------------------------------------------------------------------------

static bool ask_host(struct cluster_change *change, const char *what, uint32_t node_id)
{
    CLEANUP_JSON struct json_object *host = only_host(node_id);
    CLEANUP_JSON struct json_object *request = new_request(what, host);
    return ask(change, request);
}

bool cluster_change_check_leaving(struct cluster_change *change, uint32_t node_id)
{
    return ask_host(change, "may-leave", node_id);
}

bool cluster_change_check_gone(struct cluster_change *change, uint32_t node_id)
{
    CLEANUP_JSON struct json_object *request = new_request("is-gone", change->present);
    TEXT(why, WHY_BYTES);
    uint64_t volume_count = 0;
    json_add_number(request, "node", node_id);
    CLEANUP_JSON struct json_object *answers = exchange(change, request, &why);
    if (answers == NULL)
        return setup_fail("%s", why.bytes);
    for (size_t i = 0; i < json_length(answers); i++)
        volume_count += json_number(json_at(answers, i), "volumes");
    return volume_count > 0 ||
           setup_fail("no running host has a volume mounted, so nothing shows that %s has stopped "
                      "writing; mount the volumes first",
                      name_of(change, node_id));
}

// -1 if corosync does not say.
static int has_joined(uint32_t node_id)
{
    cmap_handle_t cmap;
    if (cmap_initialize(&cmap) != CS_OK)
        return -1;
    bool has = corosync_map_has_joined(cmap, node_id);
    cmap_finalize(cmap);
    return has;
}

static bool retire(struct cluster_change *change, uint32_t node_id)
{
    CLEANUP_JSON struct json_object *host = only_host(node_id);
    CLEANUP_JSON struct json_object *request = new_request("retire", host);
    struct setup_wait wait = setup_wait_begin(change->setup, "the host to leave corosync");
    TEXT(why, WHY_BYTES);
    json_object_put(exchange(change, request, &why));
    while (has_joined(node_id) != 0) {
        if (!setup_wait_pause(&wait))
            return setup_fail("%s is still in corosync (%s)", name_of(change, node_id), why.bytes);
    }
    return true;
}

bool cluster_change_send_away(struct cluster_change *change, uint32_t node_id)
{
    if (setup_announce(change->setup, "unmount the volumes of %s, and stop its corosync",
                       name_of(change, node_id)) &&
        !(ask_host(change, "leave", node_id) && retire(change, node_id)))
        return setup_fail("repeat this command. To keep %s instead, mount its volumes, and enable "
                          "and start its Pacemaker if it had one",
                          name_of(change, node_id));
    drop_host(change, node_id);
    return true;
}

// --- beginning -------------------------------------------------------------------------------

static bool check_origin(const struct corosync_conf *conf)
{
    if (conf->origin == COROSYNC_NONE)
        return setup_fail("this host is not in a cluster; run the command on one that is");
    return conf->origin == COROSYNC_OURS ||
           setup_fail(
               "lunfs did not create the corosync cluster '%s' and does not change it. Use "
               "that cluster's tools, such as 'pvecm add' or 'pcs cluster node add'; a new "
               "host then runs 'lunfs cluster join', and 'lunvm host remove' forgets an old one",
               conf->cluster_name);
}

static bool connect_and_lock(struct cluster_change *change)
{
    uint64_t timeout_ms = change->setup->timeout_ms;
    if (!group_channel_open(&change->lock, LOCK_GROUP, timeout_ms) ||
        !group_channel_open(&change->channel, CLUSTER_SERVE_GROUP, timeout_ms))
        return setup_fail("cannot connect to corosync: is it running?");
    return change->lock.earlier_members == 0 ||
           setup_fail("another host is changing the cluster; wait until its command has ended");
}

static bool find_present(struct cluster_change *change, const struct paths *excused)
{
    const struct node_list *list = &change->corosync->conf.list;
    CLEANUP_FREE struct corosync_nodes *running = corosync_host_running_nodes();
    TEXT(absent, WHY_BYTES);
    for (unsigned i = 0; running != NULL && i < running->count; i++) {
        const struct corosync_node *node = &running->each[i];
        if (node_list_find_id(list, node->id) == NULL && has_joined(node->id) != 0)
            return setup_fail("%s is running in the cluster, but " COROSYNC_CONF_PATH " lacks it; "
                              "restore its node section, or use another host",
                              corosync_node_label(node));
    }
    for (const struct node_entry *node = list->nodes; node < list->nodes + list->count; node++) {
        if (has_joined(node->id) != 0)
            json_object_array_add(change->present, json_object_new_uint64(node->id));
        else if (!paths_have(excused, node->name))
            text_add(&absent, "%s%s", absent.length > 0 ? ", " : "", node->name);
    }
    if (absent.length > 0)
        setup_fail("corosync is not running on %s, which would miss the change. Start each host, "
                   "or take it out with 'lunfs cluster remove'",
                   absent.bytes);
    return running != NULL && check_quorum(change) && absent.length == 0;
}

static bool await_services(struct cluster_change *change)
{
    uint64_t deadline = setup_deadline(SERVICE_WAIT_MS);
    uint32_t missing;
    while ((missing = find_silent(change, change->present, NULL, true)) != 0) {
        if (!setup_pause_until(deadline))
            return setup_fail("%s does not run " CLUSTER_SERVE_UNIT ". Start that there, or 'lunfs "
                              "cluster serve' without systemd; a host of 0.4.0 needs an upgrade",
                              name_of(change, missing));
    }
    return true;
}

// A reload also loads every other edit, and hosts with different ciphers cannot hear each other.
static bool check_settings(const struct cluster_change *change)
{
    for (size_t i = 0; i < json_length(change->survey); i++) {
        struct json_object *answer = json_at(change->survey, i);
        if (json_number(answer, "settings") != change->corosync->conf.shared_settings)
            return setup_fail("the sections totem or quorum of " COROSYNC_CONF_PATH " differ "
                              "between this host and %s; make them the same",
                              name_of(change, json_number(answer, "from")));
    }
    return true;
}

// Nothing shows which key corosync runs with, so it always reloads. That also finds a host that
// refuses a reload, and would be cut off by a new key.
static bool settle(struct cluster_change *change)
{
    CLEANUP_FREE struct node_list *list = memory_new(sizeof(*list));
    uint32_t differing = find_differing(change, change->corosync);
    *list = change->corosync->conf.list;
    if (has_forced_quorum(change))
        return true; // the removal of the absent hosts is the first reload
    if (differing != 0)
        setup_announce(change->setup, "bring the configuration of %s up to date",
                       name_of(change, differing));
    if (!apply(change, list, SAME_AGAIN))
        return false;
    if (list->spare.is_used)
        setup_announce(change->setup, "end an interrupted change of addresses");
    link_steps_settle(list);
    return walk(change, list, false);
}

// This host's service may still be writing the files for a command that was killed.
static bool load_when_idle(struct cluster_change *change)
{
    change->present = only_host(change->channel.own_id);
    bool is_idle = cluster_serve_start() && await_services(change) && survey(change);
    json_object_put(change->present);
    change->present = json_object_new_array();
    return is_idle && corosync_host_load(change->corosync);
}

bool cluster_change_begin(struct cluster_change *change, struct setup *setup,
                          struct corosync_host *corosync, const struct paths *excused)
{
    *change = (struct cluster_change){.setup = setup, .corosync = corosync};
    return corosync_host_load(corosync) && check_origin(&corosync->conf) &&
           connect_and_lock(change) && load_when_idle(change) && find_present(change, excused) &&
           await_services(change) && survey(change) && check_settings(change) && settle(change);
}

bool cluster_change_is_present(const struct cluster_change *change, uint32_t node_id)
{
    for (size_t i = 0; i < json_length(change->present); i++) {
        if (id_at(change->present, i) == node_id)
            return true;
    }
    return false;
}

void cluster_change_end(struct cluster_change *change)
{
    group_channel_close(&change->channel);
    group_channel_close(&change->lock);
    json_object_put(change->present);
    json_object_put(change->survey);
}
