// SPDX-License-Identifier: Apache-2.0
// `lunfs cluster add`: run on every host of a cluster, it makes room for one more.
//
// A new host that only some members know would keep corosync's membership from settling. So each
// member notes the node list that it has loaded in an extended attribute of the volume's root, and
// the token is printed only when all have.
#include <errno.h>
#include <string.h>
#include <sys/xattr.h>

#include "base/crc32c.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/tool/setup/setup_fstab.h"
#include "fs/tool/setup/setup_host.h"

#define NOTE_NAME "trusted.lunfs.cluster.%u" // of a node id

static bool check_origin(const struct corosync_conf *conf)
{
    if (conf->origin == COROSYNC_NONE)
        return setup_fail(
            "this host is not in a cluster. Run 'lunfs cluster add' on the hosts that "
            "are, then 'lunfs cluster join' on the new one");
    return conf->origin == COROSYNC_OURS ||
           setup_fail("lunfs did not create the corosync cluster '%s' and does not change it. Add "
                      "the host with that cluster's tools ('pvecm add', 'pcs cluster node add'), "
                      "then run 'lunfs cluster join' on it",
                      conf->cluster_name);
}

static bool find_volume(const char *mount, struct setup_host *host)
{
    struct tool_target target;
    struct invitation *invitation = &host->invitation;
    TEXT(why, 512);
    if (!(mount != NULL ? tool_target_find(mount, &target, &why) : tool_target_only(&target, &why)))
        return setup_fail("%s", why.bytes);
    if (!target.is_mounted)
        return setup_fail("%s is not mounted on this host", mount);
    struct json_object *info = tool_target_ask(&target, "info", NULL);
    bool is_found = info != NULL && setup_volume_read(json_text(info, "device"), &host->volume);
    if (is_found) {
        text_copy(invitation->directory, sizeof(invitation->directory), json_text(info, "mount"));
        setup_fstab_options(&host->volume, invitation->directory, invitation->options,
                            sizeof(invitation->options));
    }
    json_object_put(info);
    return is_found;
}

// One more vote raises the quorum, which the hosts that are present might then miss.
static bool check_all_present(const struct corosync_conf *conf)
{
    struct corosync_votes votes = corosync_host_votes();
    return (votes.is_quorate && votes.present >= conf->list.count) ||
           setup_fail("only %u of the cluster's %u hosts are running corosync; all of them must "
                      "run before a host is added ('corosync-quorumtool' lists them)",
                      votes.present, conf->list.count);
}

static bool extend_configuration(struct setup_host *host, const struct node_entry *node)
{
    struct corosync_host *corosync = &host->corosync;
    struct node_list list = corosync->conf.list;
    const struct node_entry *known = node_list_find(&list, node->name);
    TEXT(why, 512);
    if (known != NULL && node_entry_equals(known, node))
        return true;
    if (known != NULL)
        return setup_fail(
            "host %s is already in " COROSYNC_CONF_PATH
            " with other addresses (the first is %s). If they are wrong, delete its node section "
            "on all hosts, run 'corosync-cfgtool -R' and repeat this command",
            known->name, known->addresses[0]);
    if (!node_list_add(&list, node, &why))
        return setup_fail("%s", why.bytes);
    return check_all_present(&corosync->conf) &&
           corosync_host_add_node(&host->setup, corosync, &list.nodes[list.count - 1]);
}

static void add_fingerprint(struct text *out, const struct node_list *list)
{
    text_add(out, "%08x", crc32c(0, list->nodes, list->count * sizeof(list->nodes[0])));
}

static bool has_noted(const char *directory, const struct node_entry *node, const char *fingerprint)
{
    char value[16] = "";
    TEXT(name, 64);
    text_add(&name, NOTE_NAME, node->id);
    return getxattr(directory, name.bytes, value, sizeof(value) - 1) > 0 &&
           strcmp(value, fingerprint) == 0;
}

// Notes this host's node list, and lists in `host->pending` the members that have another one.
static bool compare_with_members(struct setup_host *host, const struct node_entry *self,
                                 const struct node_entry *added)
{
    const struct node_list *list = &host->corosync.conf.list;
    const char *directory = host->invitation.directory;
    struct text pending;
    TEXT(name, 64);
    TEXT(fingerprint, 16);
    text_init(&pending, host->pending, sizeof(host->pending));
    text_add(&name, NOTE_NAME, self->id);
    add_fingerprint(&fingerprint, list);
    if (!host->setup.is_dry_run &&
        setxattr(directory, name.bytes, fingerprint.bytes, fingerprint.length, 0) != 0)
        return setup_fail("cannot record the new node list on %s: %s", directory, strerror(errno));
    for (const struct node_entry *node = list->nodes; node < added; node++) {
        if (node != self && !has_noted(directory, node, fingerprint.bytes))
            text_add(&pending, "%s%s", pending.length > 0 ? " " : "", node->name);
    }
    return true;
}

static bool add(const struct cli_call *call, const struct node_entry *node, struct setup_host *host)
{
    const struct node_list *list = &host->corosync.conf.list;
    TEXT(why, 8192);
    if (!corosync_host_load(&host->corosync) || !check_origin(&host->corosync.conf) ||
        !find_volume(call->operands[1], host))
        return false;
    const struct node_entry *self = node_list_find_self(list, &why);
    if (self == NULL)
        return setup_fail("%s", why.bytes);
    if (!extend_configuration(host, node) || !corosync_host_activate(&host->setup, &host->corosync))
        return false;
    // If all hosts are present, the new one has joined. A first host has no other member to ask,
    // and no quorum until the second one joins.
    bool is_settled = list->count <= 2 || corosync_host_votes().present >= list->count;
    if (!is_settled && !compare_with_members(host, self, node_list_find(list, node->name)))
        return false;
    return host->pending[0] != '\0' || setup_host_invite(host, true);
}

int setup_cluster_add(const struct cli_call *call, struct setup_host *host)
{
    struct node_entry node;
    TEXT(why, 512);
    if (!node_entry_parse(call->operands[0], &node, &why))
        return cli_refuse(call, "%s", why.bytes);
    return add(call, &node, host) ? TOOL_EXIT_OK : TOOL_EXIT_FAILURE;
}
