// SPDX-License-Identifier: Apache-2.0
// `lunfs cluster init`: the first host. Everything is checked before the first change.
#include <string.h>
#include <unistd.h>

#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/tool/setup/setup_encryption.h"
#include "fs/tool/setup/setup_fstab.h"
#include "fs/tool/setup/setup_host.h"
#include "fs/tool/setup/setup_mount.h"

#define DEFAULT_DIRECTORY "/vm"
#define DEFAULT_NAME      "lunfs"

static int take_cluster(const struct cli_call *call, struct node_list *list)
{
    const char *name = cli_value(call, "name");
    TEXT(why, 512);
    for (int i = 0; i < call->given_count; i++) {
        struct node_entry node;
        if (strcmp(call->given[i].option->name, "node") == 0 &&
            (!node_entry_parse(call->given[i].value, &node, &why) ||
             !node_list_add(list, &node, &why)))
            return cli_refuse(call, "%s", why.bytes);
    }
    if (name != NULL && (!node_name_is_valid(name) || strcmp(name, COROSYNC_STOCK_NAME) == 0))
        return cli_refuse(call,
                          "invalid cluster name '%s': use up to %d letters, digits, '.', '_' or "
                          "'-', and not '" COROSYNC_STOCK_NAME "'",
                          name, NODE_NAME_BYTES - 1);
    if (cli_has(call, "erase") && !cli_has(call, "force"))
        return cli_refuse(call, "--erase needs --force");
    if (cli_has(call, "force") && cli_has(call, "use-existing"))
        return cli_refuse(call, "--force and --use-existing exclude each other");
    return TOOL_EXIT_OK;
}

static bool plan_new_cluster(const char *name, const struct node_list *list,
                             struct corosync_host *corosync)
{
    struct text text;
    TEXT(why, 8192);
    if (list->count == 0)
        return setup_fail("this host is not in a corosync cluster yet; list all hosts, including "
                          "this one, with --node NAME=ADDRESS");
    if (node_list_find_self(list, &why) == NULL)
        return setup_fail("%s; check the --node options", why.bytes);
    text_init(&text, corosync->text, sizeof(corosync->text));
    corosync_conf_generate(name != NULL ? name : DEFAULT_NAME, list, &text);
    return corosync_host_make_key(corosync);
}

// A repeated command may name the hosts again; it cannot change them.
static bool check_existing_cluster(const char *name, const struct node_list *list,
                                   const struct corosync_conf *conf)
{
    if (name != NULL && strcmp(name, conf->cluster_name) != 0)
        return setup_fail(
            "this host is already in the corosync cluster '%s'; omit --name to use it",
            conf->cluster_name);
    if (list->count > 0 && conf->origin == COROSYNC_FOREIGN)
        return setup_fail("this host is already in the corosync cluster '%s', which lunfs does not "
                          "change; omit --node to use it",
                          conf->cluster_name);
    for (unsigned i = 0; i < list->count; i++) {
        const struct node_entry *known = node_list_find(&conf->list, list->nodes[i].name);
        if (known == NULL)
            return setup_fail("this host is already in the cluster '%s', which has no host %s; add "
                              "it with 'lunfs cluster add'",
                              conf->cluster_name, list->nodes[i].name);
        if (!node_entry_equals(known, &list->nodes[i]))
            return setup_fail("host %s has other addresses in " COROSYNC_CONF_PATH
                              "; change them with 'lunfs cluster set-address'",
                              known->name);
    }
    return true;
}

// A volume that exists may be a copy of one that other hosts of this cluster have mounted.
static bool check_existing_volume(const struct setup_host *host, bool was_there)
{
    return !was_there || host->setup.is_dry_run || !corosync_host_votes().is_quorate ||
           setup_mount_is_started(&host->volume, host->invitation.directory) ||
           setup_volume_check_shared(&host->setup, &host->volume);
}

// An earlier run may have encrypted the LUN, or --use-existing may name such a one. Only that asks
// for the recovery key. A dry run cannot look into a locked LUN, and then leaves `lun->map` empty.
static bool unlock_existing(const struct cli_call *call, struct setup_host *host,
                            struct luks_lun *lun)
{
    HOST_KEY(key);
    TEXT(why, 1024);
    if (!luks_lun_is_first(lun))
        return setup_fail("%s is a further LUN of the encrypted volume with UUID %s", lun->path,
                          lun->key_id);
    if (!cli_has(call, "use-existing") &&
        !(host_key_load(&key, lun->key_id, &why) && luks_check_key(lun, &key, &why)))
        return setup_fail(
            "%s is encrypted for the volume with UUID %s, and %s. If another host has "
            "set it up, run 'lunfs cluster join' here. Otherwise --use-existing keeps "
            "its files, and 'wipefs --all' destroys them",
            lun->path, lun->key_id, why.bytes);
    return setup_encryption_unlock(call, host, lun, &key) &&
           setup_encryption_keep_key(call, host, lun, &key);
}

static bool format(const struct cli_call *call, struct setup_host *host,
                   struct format_request *request)
{
    if (cli_has(call, "encrypt") && request->key_id == NULL) {
        if (host->volume.exists)
            return setup_fail("the volume on %s exists, and is not encrypted. Create an encrypted "
                              "one on another LUN, and move the VMs there",
                              host->volume.device);
        if (!setup_encryption_format(call, host, request))
            return false;
        request->key_id = host->volume.uuid;
    }
    request->is_forced |= request->key_id != NULL; // a new map reads as noise
    return setup_volume_format(&host->setup, request, &host->volume);
}

static bool set_up(const struct cli_call *call, const struct node_list *list,
                   struct setup_host *host)
{
    const char *name = cli_value(call, "name");
    struct luks_lun lun;
    bool is_encrypted = luks_lun_read(call->operands[0], &lun) == 0;
    if (is_encrypted && !unlock_existing(call, host, &lun))
        return false;
    if (is_encrypted && lun.map[0] == '\0')
        return true;
    struct format_request request = {.device = is_encrypted ? lun.map : call->operands[0],
                                     .key_id = is_encrypted ? lun.key_id : NULL,
                                     .directory = host->invitation.directory,
                                     .label = cli_value(call, "label"),
                                     .is_forced = cli_has(call, "force"),
                                     .doomed = cli_value(call, "erase"),
                                     .may_ask = !host->setup.is_dry_run && isatty(STDIN_FILENO) &&
                                                isatty(STDERR_FILENO),
                                     .uses_existing = cli_has(call, "use-existing")};
    struct corosync_host *corosync = &host->corosync;
    bool is_new = corosync->conf.origin == COROSYNC_NONE;
    if (!(is_new ? plan_new_cluster(name, list, corosync)
                 : check_existing_cluster(name, list, &corosync->conf)) ||
        !setup_volume_plan(&request, &host->volume) || !setup_host_check(host))
        return false;
    bool was_there = host->volume.exists;
    if (!format(call, host, &request) ||
        (is_new && !corosync_host_install(&host->setup, corosync)) ||
        !corosync_host_activate(&host->setup, corosync, is_new) ||
        !check_existing_volume(host, was_there) || !setup_host_mount(host))
        return false;
    setup_volume_finish(&host->setup);
    // A repeated command need not give -o again.
    setup_fstab_options(&host->volume, host->invitation.directory, host->invitation.options,
                        sizeof(host->invitation.options));
    return setup_host_invite(host, list->count > 0 && list->count == corosync->conf.list.count) &&
           setup_encryption_finish(call, host);
}

int setup_cluster_init(const struct cli_call *call, struct setup_host *host)
{
    struct node_list list = {0};
    int exit_code = take_cluster(call, &list);
    if (exit_code == TOOL_EXIT_OK)
        exit_code = setup_encryption_take_options(call, host, true);
    if (exit_code == TOOL_EXIT_OK)
        exit_code = setup_host_take_options(call, host);
    if (exit_code != TOOL_EXIT_OK)
        return exit_code;
    if (!setup_mount_resolve(call->operand_count > 1 ? call->operands[1] : DEFAULT_DIRECTORY,
                             host->invitation.directory))
        return TOOL_EXIT_USAGE;
    return corosync_host_load(&host->corosync) && set_up(call, &list, host) ? TOOL_EXIT_OK
                                                                            : TOOL_EXIT_FAILURE;
}
