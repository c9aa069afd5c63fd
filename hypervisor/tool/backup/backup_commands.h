// SPDX-License-Identifier: Apache-2.0
// `lunvm place`, `backup-job`, `catalog` and `replicate`. lunvm has only their tables, and executes
// the helper lunvm-backup, which parses the same tables and selects the work by the command's id.
#pragma once

#include "base/cli/cli.h"

enum backup_command_id {
    BACKUP_PLACE_ADD,
    BACKUP_PLACE_SET,
    BACKUP_PLACE_REMOVE,
    BACKUP_PLACE_LIST,
    BACKUP_PLACE_VMS,
    BACKUP_REPLICATE,
    BACKUP_JOB_ADD,
    BACKUP_JOB_SET,
    BACKUP_JOB_REMOVE,
    BACKUP_JOB_UNPROTECT,
    BACKUP_JOB_LIST,
    BACKUP_JOB_RUN,
    BACKUP_JOB_RUN_DUE,
    BACKUP_JOB_PRUNE,
    BACKUP_CATALOG_LIST,
    BACKUP_CATALOG_SHOW,
    BACKUP_CATALOG_RECOVER,
    BACKUP_CATALOG_KIT,
    BACKUP_CATALOG_EXPIRE,
    BACKUP_CATALOG_SET_ASIDE,
    BACKUP_CATALOG_FILES,
    BACKUP_CATALOG_EXTRACT,
    BACKUP_CATALOG_OPEN,
    BACKUP_CATALOG_CLOSE,
    BACKUP_CATALOG_VERIFY,
    BACKUP_CATALOG_RESTORE,
    BACKUP_CATALOG_DELETE,
    BACKUP_CATALOG_UNDELETE,
    BACKUP_COMMAND_COUNT,
};

extern const struct cli_command tool_place_command, tool_backup_job_command, tool_catalog_command,
    tool_replicate_command;
