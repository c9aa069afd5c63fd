// SPDX-License-Identifier: Apache-2.0
// lunvm settings: the store of the cluster's records (hypervisor/store).
#include <unistd.h>

#include "hypervisor/manage/settings/adoption.h"
#include "hypervisor/manage/settings/settings_file.h"
#include "hypervisor/store/home.h"
#include "hypervisor/store/recovery.h"
#include "hypervisor/store/store.h"
#include "hypervisor/tool/settings/settings_network.h"
#include "hypervisor/tool/settings/settings_show.h"
#include "hypervisor/tool/tool.h"

enum { SHOW = 1, MOVE, SAVE, RESTORE, ADOPT, RESET, NETWORK };

static bool move(const struct cli_call *call, struct text *why)
{
    if (!store_move(call->operands[0], cli_has(call, "force"), why))
        return false;
    tool_say("%s is the home of the cluster's settings.", call->operands[0]);
    return true;
}

static bool save(const struct cli_call *call, struct text *why)
{
    size_t count;
    if (!settings_file_save(call->operands[0], cli_has(call, "no-ha"), &count, why))
        return false;
    tool_say("Saved %zu setting%s in %s. Keep it secret: it has passwords and keys.", count,
             count == 1 ? "" : "s", call->operands[0]);
    return true;
}

static void say(const char *sentence)
{
    tool_say("%s", sentence);
}

static bool restore(const struct cli_call *call, struct text *why)
{
    const struct archive_restoring how = {.replaces_users = cli_has(call, "users"),
                                          .accepts_foreign = cli_has(call, "force"),
                                          .say = say};
    return settings_file_restore(call->operands[0], &how, cli_has(call, "no-ha"), why);
}

static bool adopt(const struct cli_call *call, struct text *why)
{
    const char *mount = call->operands[0];
    bool is_separate = cli_has(call, "separate");
    if (!(is_separate ? adoption_separate : adoption_run)(mount, cli_has(call, "force"), why))
        return false;
    if (is_separate)
        tool_say("%s is a volume of its own. The original's jobs, places, alert destinations and "
                 "plans are set aside in its .lunvm/store.",
                 mount);
    else
        tool_say("%s has taken the place of its original. If `lunfs replicate list` shows a job "
                 "with the role "
                 "copy, renew it with `remove` and `add`.",
                 mount);
    return true;
}

static bool reset(const struct cli_call *call, struct text *why)
{
    if (!store_reset(call->operands[0], why))
        return false;
    tool_say("%s is the home of the cluster's settings. Check `lunvm-web user list`, and bring the "
             "others back with `lunvm settings restore`.",
             call->operands[0]);
    return true;
}

static int run(const struct cli_call *call)
{
    static bool (*const works[])(const struct cli_call *, struct text *) = {
        [MOVE] = move, [SAVE] = save, [RESTORE] = restore, [ADOPT] = adopt, [RESET] = reset};
    TEXT(why, 2 * STORE_WHY_BYTES);
    int id = call->command->id;
    if (id != SHOW && id != NETWORK && cli_has(call, "json"))
        tool_outcome_keep();
    if (geteuid() != 0)
        return tool_fail(CODE_PERMISSION, "permission denied: run `%s` as root", call->name);
    if (id == SHOW)
        return settings_show(call);
    if (id == NETWORK)
        return settings_network(call);
    return works[id](call, &why) ? TOOL_EXIT_OK : tool_fail_why(CODE_SETTINGS, &why);
}

// --- command line --------------------------------------------------------------------------------

static const struct cli_command show_command = {
    .name = "show",
    .summary = "Show which volume is the home of the settings, and what each volume has",
    .examples = "lunvm settings show\n",
    .options = {CLI_OPTIONS({.name = "json", .help = "Print the result as JSON"})},
    .id = SHOW,
    .run = run,
};

static const struct cli_command move_command = {
    .name = "move",
    .operands = "MOUNT",
    .summary = "Make a volume the home of the settings, and bring them all there",
    .notes = "If it is interrupted, or a backup job is running, nothing is lost; repeat it.",
    .examples = "lunvm settings move /vm2\n",
    .options = {CLI_OPTIONS(
                    {.name = "force", .help = "Move them although a host has not mounted MOUNT"}),
                tool_outcome_options},
    .id = MOVE,
    .run = run,
};

static const struct cli_option no_ha_options[] = {
    {.name = "no-ha", .help = "Leave out the settings of high availability"},
    {0},
};

static const struct cli_command save_command = {
    .name = "save",
    .operands = "FILE",
    .summary = "Save all settings in a file",
    .notes = "The file has passwords and keys, and only root can read it. Keep it off the volumes.",
    .examples = "lunvm settings save /backup/settings.json\n",
    .options = {no_ha_options, tool_outcome_options},
    .id = SAVE,
    .run = run,
};

static const struct cli_command restore_command = {
    .name = "restore",
    .operands = "FILE",
    .summary = "Restore the settings of a file",
    .notes = "It adds and replaces settings, and removes none. Tokens that were revoked since are "
             "left out. VMs are found by their IDs, and an HA rule that does not hold causes "
             "live migrations.",
    .examples = "lunvm settings restore /backup/settings.json\n",
    .options = {CLI_OPTIONS(
                    {.name = "users",
                     .help = "Also replace users and permissions that differ from the "
                             "file's (default: only if the cluster has none)"},
                    {.name = "force",
                     .help = "Accept the file of another cluster, which this one replaces"}),
                no_ha_options, tool_outcome_options},
    .id = RESTORE,
    .run = run,
};

static const struct cli_command adopt_command = {
    .name = "adopt",
    .operands = "MOUNT",
    .summary = "Let a copy of a volume take the place of its lost original",
    .notes = "Its backup jobs, alerts and plans are carried out again, and its VMs get their IDs "
             "back. Never do that while the original is in use anywhere: a test cluster needs "
             "--separate.",
    .examples = "lunvm settings adopt /vm\nlunvm settings adopt --separate /vm-copy\n",
    .options = {CLI_OPTIONS({.name = "separate",
                             .help = "Make it a volume of its own, without the original's jobs, "
                                     "places, alert destinations and plans"},
                            {.name = "force",
                             .help = "Adopt it although snapshots of its VMs have disks on a "
                                     "volume that is not mounted"}),
                tool_outcome_options},
    .id = ADOPT,
    .run = run,
};

static const struct cli_command reset_command = {
    .name = "reset",
    .operands = "MOUNT",
    .summary = "Give the home of the settings up for lost, and begin a new one on a volume",
    .notes = "Users and alert destinations are taken from this host's copies, so run it on a host "
             "with lunvm-web. Refused while the home is mounted.",
    .examples = "lunvm settings reset /vm2\n",
    .options = {tool_outcome_options},
    .id = RESET,
    .run = run,
};

static const struct cli_command network_command = {
    .name = "network",
    .operands = "[NETWORK]",
    .summary = "Show or name the network for live migrations and standbys",
    .notes = "Each host needs an address in it, with TCP port 7712 open. With 'none', and whenever "
             "it fails, corosync's links are used.",
    .examples = "lunvm settings network 10.0.1.0/24\nlunvm settings network\n",
    .options = {CLI_OPTIONS(
        {.name = "force", .help = "Name it although a host has no address in it"},
        {.name = "json", .help = "Print the result as JSON"})},
    .id = NETWORK,
    .run = run,
};

const struct cli_command tool_settings_command = {
    .name = "settings",
    .summary = "Show, move, save or restore the cluster's settings",
    .subcommands = CLI_COMMANDS(&show_command, &move_command, &save_command, &restore_command,
                                &adopt_command, &reset_command, &network_command),
};
