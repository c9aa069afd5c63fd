// SPDX-License-Identifier: Apache-2.0
// `lunfs cluster add`, `remove`, `replace`, `set-address` and `rotate-key`: each runs on one host,
// and changes all.
#include <string.h>

#include "base/cleanup.h"
#include "base/host/paths.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/protocol/setup/cluster_options.h"
#include "fs/tool/setup/cluster_change.h"
#include "fs/tool/setup/host_volumes.h"
#include "fs/tool/setup/setup_fstab.h"
#include "fs/tool/setup/setup_host.h"
#include "fs/tool/setup/setup_pacemaker.h"

struct shape {
    struct setup_host *host;
    struct cluster_change change;
    struct paths excused, mounts;
    bool assumes_empty;
    struct node_list named; // by the operands
    struct node_list list;  // this host's, and then what it is to be
};

static void shape_free(struct shape **shape)
{
    cluster_change_end(&(*shape)->change);
    paths_deinit(&(*shape)->excused);
    paths_deinit(&(*shape)->mounts);
    free(*shape);
}

#define SHAPE(name)                                                                                \
    __attribute__((cleanup(shape_free))) struct shape *name = memory_new(sizeof(*name))

static int exit_code_of(bool is_done)
{
    return is_done ? TOOL_EXIT_OK : TOOL_EXIT_FAILURE;
}

// With `may_be_name` an operand without addresses is not resolved.
static bool take_operands(char *const *operands, int count, bool may_be_name, struct shape *shape,
                          struct text *why)
{
    for (int i = 0; i < count; i++) {
        struct node_entry node = {.id = 0};
        if (may_be_name && node_name_is_valid(operands[i]))
            text_copy(node.name, sizeof(node.name), operands[i]);
        else if (!node_entry_parse(operands[i], &node, why))
            return false;
        if (node_list_find(&shape->named, node.name) != NULL || i == NODE_LIST_MAX) {
            text_add(why, "host %s is named twice, or there are too many", node.name);
            return false;
        }
        shape->named.nodes[shape->named.count++] = node;
    }
    return true;
}

static bool begin(struct shape *shape, struct setup_host *host, bool excuses_named)
{
    for (unsigned i = 0; excuses_named && i < shape->named.count; i++)
        paths_add(&shape->excused, shape->named.nodes[i].name);
    shape->host = host;
    if (!cluster_change_begin(&shape->change, &host->setup, &host->corosync, &shape->excused))
        return false;
    shape->list = host->corosync.conf.list;
    return true;
}

static const struct node_entry *find_listed(const struct shape *shape, const char *name)
{
    const struct node_entry *node = node_list_find(&shape->list, name);
    TEXT(names, NODE_LIST_MAX * (NODE_NAME_BYTES + 2));
    for (unsigned i = 0; i < shape->list.count; i++)
        text_add(&names, "%s%s", i > 0 ? ", " : "", shape->list.nodes[i].name);
    if (node == NULL)
        setup_fail("the cluster has no host %s, only %s", name, names.bytes);
    return node;
}

// --- a token for a new host ------------------------------------------------------------------

static bool find_volumes(struct shape *shape, const char *only)
{
    if (only != NULL)
        paths_add(&shape->mounts, only);
    else if (!host_volumes_list(&shape->mounts))
        return false;
    return shape->mounts.count > 0 ||
           setup_fail(
               "no volume is mounted on this host, so there is none for the new one to join");
}

static bool read_volume(struct setup_host *host, const char *mount)
{
    struct invitation *invitation = &host->invitation;
    if (!host_volume_read(mount, &host->volume, invitation->directory))
        return false;
    setup_fstab_options(&host->volume, invitation->directory, invitation->options,
                        sizeof(invitation->options));
    return true;
}

static bool invite(const struct shape *shape)
{
    for (size_t i = 0; i < shape->mounts.count; i++) {
        if (!read_volume(shape->host, shape->mounts.each[i]) ||
            !setup_host_invite(shape->host, i == 0))
            return false;
    }
    return read_volume(shape->host, shape->mounts.each[0]);
}

// --- the commands ----------------------------------------------------------------------------

static bool add(struct shape *shape, const struct node_entry *node)
{
    struct setup *setup = &shape->host->setup;
    const struct node_entry *known = node_list_find(&shape->list, node->name);
    TEXT(why, 512);
    if (known != NULL && !node_entry_equals(known, node))
        return setup_fail("host %s is already in the cluster with other addresses (the first is "
                          "%s); 'lunfs cluster set-address' changes them while it runs, and 'lunfs "
                          "cluster replace' otherwise",
                          known->name, known->addresses[0]);
    if (known == NULL && !node_list_add(&shape->list, node, &why))
        return setup_fail("%s", why.bytes);
    for (size_t i = 0; i < shape->mounts.count; i++) {
        if (!host_volume_provide_slots(setup, shape->mounts.each[i], shape->list.count))
            return false;
    }
    if (known != NULL)
        return true;
    setup_announce(setup, "add %s on all hosts", node->name);
    return cluster_change_nodes(&shape->change, &shape->list);
}

int setup_cluster_add(const struct cli_call *call, struct setup_host *host)
{
    SHAPE(shape);
    TEXT(why, 512);
    if (!take_operands(call->operands, 1, false, shape, &why))
        return cli_refuse(call, "%s", why.bytes);
    return exit_code_of(begin(shape, host, true) && find_volumes(shape, call->operands[1]) &&
                        add(shape, &shape->named.nodes[0]) && invite(shape));
}

static bool check_removal(struct shape *shape, const char *name)
{
    if (node_list_was_removed(&shape->list, name))
        return true;
    const struct node_entry *node = find_listed(shape, name);
    if (node == NULL)
        return false;
    if (node->id == shape->change.channel.own_id)
        return setup_fail("%s is this host; run the command on one that stays", name);
    return cluster_change_is_present(&shape->change, node->id)
               ? shape->assumes_empty || cluster_change_check_leaving(&shape->change, node->id)
               : cluster_change_check_gone(&shape->change, node->id);
}

// The absent ones go first and together, the others one at a time, so that the rest keeps its
// quorum.
static bool remove_listed(struct shape *shape, bool is_present)
{
    for (unsigned i = 0; i < shape->named.count; i++) {
        const char *name = shape->named.nodes[i].name;
        const struct node_entry *node = node_list_find(&shape->list, name);
        if (node == NULL || cluster_change_is_present(&shape->change, node->id) != is_present)
            continue;
        if (is_present && !cluster_change_send_away(&shape->change, node->id))
            return false;
        setup_announce(&shape->host->setup, "remove %s on all hosts", name);
        node_list_remove(&shape->list, name);
        if (is_present && !cluster_change_nodes(&shape->change, &shape->list))
            return false;
    }
    return shape->list.count == shape->host->corosync.conf.list.count ||
           cluster_change_nodes(&shape->change, &shape->list);
}

static bool remove_all(struct shape *shape)
{
    bool is_done = true;
    for (unsigned i = 0; is_done && i < shape->named.count; i++)
        is_done = check_removal(shape, shape->named.nodes[i].name);
    is_done = is_done && remove_listed(shape, false) && remove_listed(shape, true) &&
              cluster_change_key(&shape->change);
    for (unsigned i = 0; is_done && i < shape->named.count; i++)
        is_done = setup_pacemaker_forget(&shape->host->setup, shape->named.nodes[i].name);
    return is_done;
}

int setup_cluster_remove(const struct cli_call *call, struct setup_host *host)
{
    SHAPE(shape);
    TEXT(why, 512);
    if (!take_operands(call->operands, call->operand_count, true, shape, &why))
        return cli_refuse(call, "%s", why.bytes);
    for (unsigned i = 0; i < shape->named.count; i++) {
        if (shape->named.nodes[i].link_count > 0)
            return cli_refuse(call, "name the host %s without an address",
                              shape->named.nodes[i].name);
    }
    shape->assumes_empty = cli_has(call, CLUSTER_ASSUME_EMPTY);
    return exit_code_of(begin(shape, host, true) && remove_all(shape));
}

static bool set_addresses(struct shape *shape)
{
    TEXT(why, 512);
    for (unsigned i = 0; i < shape->named.count; i++) {
        const struct node_entry *node = &shape->named.nodes[i];
        const struct node_entry *known = find_listed(shape, node->name);
        if (known == NULL)
            return false;
        if (node->link_count == 0 || node_entry_equals(known, node))
            continue;
        setup_announce(&shape->host->setup, "change the addresses of %s on all hosts", node->name);
        node_list_set_addresses(&shape->list, node);
    }
    return (node_list_verify(&shape->list, &why) || setup_fail("%s", why.bytes)) &&
           cluster_change_addresses(&shape->change, &shape->list);
}

int setup_cluster_set_address(const struct cli_call *call, struct setup_host *host)
{
    SHAPE(shape);
    TEXT(why, 512);
    if (!take_operands(call->operands, call->operand_count, false, shape, &why))
        return cli_refuse(call, "%s", why.bytes);
    return exit_code_of(begin(shape, host, false) && set_addresses(shape));
}

// The new key shuts the old machine out, if it ever runs again.
static bool replace(struct shape *shape)
{
    const struct node_entry *node = find_listed(shape, shape->named.nodes[0].name);
    if (node == NULL)
        return false;
    if (cluster_change_is_present(&shape->change, node->id))
        return setup_fail("%s is running; empty it and power it off first", node->name);
    return find_volumes(shape, NULL) && cluster_change_check_gone(&shape->change, node->id) &&
           (shape->named.nodes[0].link_count == 0 || set_addresses(shape)) &&
           cluster_change_key(&shape->change) && invite(shape);
}

int setup_cluster_replace(const struct cli_call *call, struct setup_host *host)
{
    SHAPE(shape);
    TEXT(why, 512);
    if (!take_operands(call->operands, 1, true, shape, &why))
        return cli_refuse(call, "%s", why.bytes);
    return exit_code_of(begin(shape, host, true) && replace(shape));
}

int setup_cluster_rotate_key(const struct cli_call *, struct setup_host *host)
{
    SHAPE(shape);
    return exit_code_of(begin(shape, host, false) && cluster_change_key(&shape->change));
}
