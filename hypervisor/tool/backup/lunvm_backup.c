// SPDX-License-Identifier: Apache-2.0
// lunvm-backup: the helper that does the work of the subcommands in backup_commands.h.
#include <stdlib.h>
#include <unistd.h>

#include "hypervisor/tool/backup/backup_commands.h"
#include "hypervisor/tool/backup/backup_work.h"
#include "hypervisor/tool/tool.h"

static const struct cli_command root = {
    .name = "lunvm",
    .summary = "Run backup jobs for lunvm",
    .subcommands = CLI_COMMANDS(&tool_place_command, &tool_backup_job_command,
                                &tool_catalog_command, &tool_replicate_command),
};

static int (*const works[BACKUP_COMMAND_COUNT])(const struct cli_call *) = {
    [BACKUP_PLACE_ADD] = work_place_add,
    [BACKUP_PLACE_SET] = work_place_set,
    [BACKUP_PLACE_REMOVE] = work_place_remove,
    [BACKUP_PLACE_LIST] = work_place_list,
    [BACKUP_PLACE_VMS] = work_place_vms,
    [BACKUP_REPLICATE] = work_replicate,
    [BACKUP_JOB_ADD] = work_job_change,
    [BACKUP_JOB_SET] = work_job_change,
    [BACKUP_JOB_REMOVE] = work_job_remove,
    [BACKUP_JOB_UNPROTECT] = work_job_unprotect,
    [BACKUP_JOB_LIST] = work_job_list,
    [BACKUP_JOB_RUN] = work_job_run,
    [BACKUP_JOB_RUN_DUE] = work_job_run_due,
    [BACKUP_JOB_PRUNE] = work_job_prune,
    [BACKUP_CATALOG_LIST] = work_catalog_list,
    [BACKUP_CATALOG_SHOW] = work_catalog_show,
    [BACKUP_CATALOG_RECOVER] = work_catalog_recover,
    [BACKUP_CATALOG_KIT] = work_catalog_kit,
    [BACKUP_CATALOG_EXPIRE] = work_catalog_expire,
    [BACKUP_CATALOG_SET_ASIDE] = work_catalog_set_aside,
    [BACKUP_CATALOG_FILES] = work_catalog_files,
    [BACKUP_CATALOG_EXTRACT] = work_catalog_extract,
    [BACKUP_CATALOG_OPEN] = work_catalog_open,
    [BACKUP_CATALOG_CLOSE] = work_catalog_close,
    [BACKUP_CATALOG_VERIFY] = work_catalog_verify,
    [BACKUP_CATALOG_RESTORE] = work_catalog_restore,
    [BACKUP_CATALOG_DELETE] = work_catalog_delete,
    [BACKUP_CATALOG_UNDELETE] = work_catalog_undelete,
};

static int run(const struct cli_call *call)
{
    for (int i = 0; i < call->given_count; i++) {
        if (call->given[i].option == tool_outcome_options)
            tool_outcome_keep();
    }
    if (geteuid() != 0)
        return tool_fail(CODE_PERMISSION, "permission denied: run `%s` as root", call->name);
    int id = call->command->id, status = works[id](call);
    if (status == TOOL_EXIT_OK && (id == BACKUP_JOB_ADD || id == BACKUP_JOB_SET))
        tool_check_promise(ABILITY_BACKUPS, NULL);
    return status;
}

int main(int argc, char **argv)
{
    return tool_run_helper(&root, argc, argv, run);
}
