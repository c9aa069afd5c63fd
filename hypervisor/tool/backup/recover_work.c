// SPDX-License-Identifier: Apache-2.0
// `lunvm catalog recover`.
#include <string.h>

#include "base/cli/value.h"
#include "hypervisor/manage/recovery/recovery.h"
#include "hypervisor/tool/backup/backup_work.h"
#include "hypervisor/tool/tool.h"

int work_catalog_recover(const struct cli_call *call)
{
    static const struct value_rule rule = {
        .name = "generation", .example = "3", .min = 1, .max = UINT32_MAX};
    struct recovery_wish wish = {
        .place = {.kind = cli_has(call, "key-file") ? PLACE_RESTIC : PLACE_BACKUP,
                  .where = call->operands[0],
                  .ssh_config = cli_value(call, "ssh-config"),
                  .key_file = cli_value(call, "key-file"),
                  .credentials = cli_value(call, "credentials"),
                  .ca_file = cli_value(call, "ca-file"),
                  .must_exist = true,
                  .say = work_say,
                  .warn = work_warn},
        .cluster = cli_value(call, "cluster"),
        .takes_over = !cli_has(call, "rehearse"),
        .is_dry_run = cli_has(call, "dry-run"),
        .ignores_space = cli_has(call, "ignore-space"),
        .skips_ha = cli_has(call, "no-ha"),
        .replaces_users = cli_has(call, "users")};
    int mode_count = cli_has(call, "take-over") + cli_has(call, "rehearse");
    TEXT(why, WORK_WHY_BYTES);
    if (mode_count > 1 || (mode_count == 0 && !wish.is_dry_run))
        return tool_refuse(
            "give either --take-over if the original cluster is gone, or --rehearse");
    if (wish.place.key_file == NULL &&
        (wish.place.ssh_config != NULL || wish.place.credentials != NULL ||
         wish.place.ca_file != NULL))
        return tool_refuse("a repository of restic needs --key-file");
    if (cli_has(call, "generation") && strcmp(wish.cluster ?: "", RECOVERY_NO_CLUSTER) == 0)
        return tool_refuse("--generation cannot be used with --cluster " RECOVERY_NO_CLUSTER);
    if (cli_has(call, "generation") &&
        !value_parse_number(cli_value(call, "generation"), &rule, &wish.generation, &why))
        return tool_refuse("%s", why.bytes);
    for (const struct cli_given *given = call->given; given < call->given + call->given_count;
         given++) {
        if (strcmp(given->option->name, "volume") == 0)
            paths_add(&wish.volumes, given->value);
        if (strcmp(given->option->name, "vm") == 0)
            paths_add(&wish.vms, given->value);
    }
    bool is_done = recovery_run(&wish, &why);
    paths_deinit(&wish.volumes);
    paths_deinit(&wish.vms);
    return is_done ? TOOL_EXIT_OK : tool_fail_why(CODE_BACKUP, &why);
}
