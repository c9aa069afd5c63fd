// SPDX-License-Identifier: Apache-2.0
// `lunfs cluster join`: every further host. The LUN, the token and the host are checked before the
// first change.
#include <openssl/sha.h>
#include <stdio.h>
#include <time.h>

#include "base/cleanup.h"
#include "base/host/paths.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/protocol/fuse_mount.h"
#include "fs/tool/setup/setup_encryption.h"
#include "fs/tool/setup/setup_host.h"
#include "fs/tool/setup/setup_mount.h"
#include "fs/tool/setup/setup_pacemaker.h"

// Once another host answers, those that are running appear within this time too.
enum { MEMBERS_SETTLE_MS = 5000, TOKEN_DAYS = 7, DAY_S = 86400 };

#define NEW_TOKEN "Run 'lunfs cluster add NAME=ADDRESS' on a host of the cluster for a new token"

// One for each volume.
static void read_tokens(const char *operand, struct paths *tokens)
{
    CLEANUP_FREE char *all = memory_new(JOIN_TOKEN_BYTES_MAX);
    if (strcmp(operand, "-") != 0)
        text_copy(all, JOIN_TOKEN_BYTES_MAX, operand);
    else if (fread(all, 1, JOIN_TOKEN_BYTES_MAX - 1, stdin) == 0)
        all[0] = '\0';
    for (char *rest = all, *token; (token = strsep(&rest, ",")) != NULL;)
        paths_add(tokens, token);
}

static bool open_invitation(const char *token, const char *device, struct setup_host *host)
{
    char directory[PATH_MAX];
    uint8_t uuid[16];
    if (!join_token_volume(token, uuid))
        return setup_fail("the token is incomplete or mistyped; copy it again. Repeating 'lunfs "
                          "cluster init' or 'lunfs cluster add' prints a new one");
    if (!setup_volume_find(device, uuid, &host->volume))
        return false;
    if (!join_token_open(token, &host->volume.geometry, &host->invitation))
        return setup_fail("the token does not belong to the volume on %s, although the UUID "
                          "matches: the token was altered, or the LUN was formatted again",
                          host->volume.device);
    text_copy(directory, sizeof(directory), host->invitation.directory);
    return setup_mount_resolve(directory, host->invitation.directory);
}

static bool check_same_cluster(const struct setup_host *host)
{
    const struct invitation *invitation = &host->invitation;
    uint8_t ours[KEY_DIGEST_BYTES], theirs[KEY_DIGEST_BYTES];
    SHA256(host->corosync.key, host->corosync.key_bytes, ours);
    if (invitation->conf[0] != '\0')
        SHA256(invitation->key, invitation->key_bytes, theirs);
    else
        memcpy(theirs, invitation->key, sizeof(theirs));
    if (memcmp(ours, theirs, sizeof(ours)) == 0)
        return true;
    setup_fail("this host is in the corosync cluster '%s', whose key differs from that of "
               "the token's cluster. A host can be in only one cluster; if the key was "
               "changed, get a new token",
               host->corosync.conf.cluster_name);
    if (host->corosync.conf.origin == COROSYNC_OURS)
        setup_fail("if 'lunfs cluster init' was run on this host by mistake, stop its lunfs mounts "
                   "('systemctl stop DIRECTORY') and corosync, move " COROSYNC_CONF_PATH
                   " away and repeat this command");
    return false;
}

// A host with too short a list could have a quorum of its own, or two_node (rule 79).
static bool check_token_is_current(const struct setup_host *host, const struct node_list *list)
{
    int64_t issued_s = host->invitation.issued_s;
    char name[FORMAT_NODE_NAME_BYTES];
    if (issued_s != 0 && time(NULL) - issued_s > (int64_t)TOKEN_DAYS * DAY_S)
        return setup_fail(
            "the token is more than %d days old, or a host's clock is wrong. " NEW_TOKEN,
            TOKEN_DAYS);
    return !setup_volume_has_other_user(&host->volume, list, issued_s, name) ||
           setup_fail(
               "the token is out of date: it does not list %s, which uses the volume. " NEW_TOKEN,
               name);
}

static bool extends(const struct node_list *longer, const struct node_list *list)
{
    for (unsigned i = 0; i < list->count; i++) {
        const struct node_entry *same = node_list_find(longer, list->nodes[i].name);
        if (same == NULL || same->id != list->nodes[i].id ||
            !node_entry_equals(same, &list->nodes[i]))
            return false;
    }
    return longer->count > list->count;
}

// Whether the token has a later state of this host's cluster: the host was away for 'replace', or
// was restored from a backup. 0.4.0 did not count the changes, and could only add hosts.
static bool is_behind(const struct corosync_conf *ours, const struct corosync_conf *theirs)
{
    bool has_common_node = false;
    for (unsigned i = 0; i < ours->list.count; i++) {
        const struct node_entry *same = node_list_find(&theirs->list, ours->list.nodes[i].name);
        has_common_node |= same != NULL && same->id == ours->list.nodes[i].id;
    }
    return ours->origin == COROSYNC_OURS && has_common_node &&
           strcmp(ours->cluster_name, theirs->cluster_name) == 0 &&
           (theirs->list.change > ours->list.change ||
            (theirs->list.change == ours->list.change && extends(&theirs->list, &ours->list)));
}

static bool find_self(const struct node_list *list)
{
    TEXT(why, 8192);
    return node_list_find_self(list, &why) != NULL ||
           setup_fail("%s. To add it, run 'lunfs cluster add NAME=ADDRESS' on one of those hosts",
                      why.bytes);
}

static void take_key(struct setup_host *host)
{
    memcpy(host->corosync.key, host->invitation.key, host->invitation.key_bytes);
    host->corosync.key_bytes = host->invitation.key_bytes;
}

// Its other lines are kept. A host with quorum, or with the volume, is in a working cluster.
static bool plan_catching_up(struct setup_host *host, bool *is_stale)
{
    CLEANUP_FREE struct corosync_conf *theirs = memory_new(sizeof(*theirs));
    corosync_conf_parse(host->invitation.conf, theirs);
    *is_stale = is_behind(&host->corosync.conf, theirs) && !corosync_host_votes().is_quorate &&
                !fuse_mount_is_lunfs(host->invitation.directory, NULL, 0);
    if (!*is_stale)
        return check_same_cluster(host);
    take_key(host);
    return find_self(&theirs->list) && check_token_is_current(host, &theirs->list) &&
           corosync_host_set_nodes(&host->corosync, &theirs->list);
}

static bool plan_cluster(struct setup_host *host)
{
    const struct invitation *invitation = &host->invitation;
    struct corosync_host *corosync = &host->corosync;
    if (invitation->conf[0] == '\0')
        return setup_fail("this token is for hosts that are already in the corosync cluster, and "
                          "this host is in none. Add it first: with 'pvecm add', 'pcs cluster node "
                          "add', or 'lunfs cluster add' if lunfs created the cluster");
    corosync_conf_parse(invitation->conf, &corosync->conf);
    if (!find_self(&corosync->conf.list) || !check_token_is_current(host, &corosync->conf.list))
        return false;
    text_copy(corosync->text, sizeof(corosync->text), invitation->conf);
    take_key(host);
    return true;
}

// True also without quorum, if other hosts answer: too few of them have joined so far.
static bool reach_other_hosts(const struct setup *setup)
{
    struct setup_wait wait = setup_wait_begin(setup, "corosync to reach another host");
    struct corosync_votes votes = corosync_host_votes();
    for (; !votes.is_quorate && votes.present < 2; votes = corosync_host_votes()) {
        if (!setup_wait_pause(&wait))
            return setup_fail("corosync reaches no other host. Check that they are running and "
                              "that UDP port 5405 is open between the hosts (one more port for "
                              "each further link), then repeat this command");
    }
    uint64_t deadline = setup_deadline(MEMBERS_SETTLE_MS);
    while (!votes.is_quorate && setup_pause_until(deadline))
        votes = corosync_host_votes();
    return true;
}

static bool check_other_hosts(const struct setup_host *host)
{
    if (host->setup.is_dry_run || setup_mount_is_started(&host->volume, host->invitation.directory))
        return true;
    return reach_other_hosts(&host->setup) &&
           (!corosync_host_votes().is_quorate ||
            setup_volume_check_shared(&host->setup, &host->volume));
}

static bool enter_cluster(const struct cli_call *call, struct setup_host *host)
{
    struct setup *setup = &host->setup;
    struct corosync_host *corosync = &host->corosync;
    bool is_stale = true;
    if (!corosync_host_load(corosync))
        return false;
    bool is_new = corosync->conf.origin == COROSYNC_NONE;
    return (is_new ? plan_cluster(host) : plan_catching_up(host, &is_stale)) &&
           (!is_new || cli_has(call, "keep-pacemaker") || setup_pacemaker_reset(setup)) &&
           (!is_stale || corosync_host_install(setup, corosync)) &&
           corosync_host_activate(setup, corosync, is_stale);
}

// DEVICE is the first volume's. An exit code.
static int take_volume(const struct cli_call *call, const struct paths *tokens, size_t index,
                       struct setup_host *host)
{
    return open_invitation(tokens->each[index], index == 0 ? call->operands[1] : NULL, host)
               ? setup_host_take_options(call, host)
               : TOOL_EXIT_FAILURE;
}

// The token can be read only with the unlocked LUN, and then says how to keep the key. A dry run
// leaves a LUN locked.
static bool unlock(const struct cli_call *call, const char *token, const char *device,
                   struct setup_host *host, bool *is_locked)
{
    struct luks_lun lun;
    uint8_t uuid[16];
    HOST_KEY(key);
    if (!join_token_volume(token, uuid) || !setup_encryption_find(device, uuid, &lun))
        return true;
    if (!setup_encryption_unlock(call, host, &lun, &key))
        return false;
    *is_locked |= lun.map[0] == '\0';
    return lun.map[0] == '\0' || (open_invitation(token, lun.map, host) &&
                                  setup_encryption_keep_key(call, host, &lun, &key));
}

// Both rounds end with the first volume, which has the cluster's configuration and is reported.
int setup_cluster_join(const struct cli_call *call, struct setup_host *host)
{
    CLEANUP_PATHS struct paths tokens = {.count = 0};
    bool is_locked = false;
    if (setup_encryption_take_options(call, host, false) != TOOL_EXIT_OK)
        return TOOL_EXIT_USAGE;
    read_tokens(call->operands[0], &tokens);
    for (size_t i = 0; i < tokens.count; i++) {
        if (!unlock(call, tokens.each[i], i == 0 ? call->operands[1] : NULL, host, &is_locked))
            return TOOL_EXIT_FAILURE;
    }
    if (is_locked) {
        setup_warn("the other checks need the unlocked LUN, and were not run");
        return TOOL_EXIT_OK;
    }
    for (size_t i = tokens.count; i-- > 0;) {
        int exit_code = take_volume(call, &tokens, i, host);
        if (exit_code != TOOL_EXIT_OK || !setup_host_check(host))
            return exit_code != TOOL_EXIT_OK ? exit_code : TOOL_EXIT_FAILURE;
    }
    if (!enter_cluster(call, host))
        return TOOL_EXIT_FAILURE;
    for (size_t i = tokens.count; i-- > 0;) {
        if ((tokens.count > 1 && take_volume(call, &tokens, i, host) != TOOL_EXIT_OK) ||
            !check_other_hosts(host) || !setup_host_mount(host))
            return TOOL_EXIT_FAILURE;
    }
    return TOOL_EXIT_OK;
}
