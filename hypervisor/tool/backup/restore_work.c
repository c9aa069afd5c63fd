// SPDX-License-Identifier: Apache-2.0
// `lunvm catalog verify` and `restore`. Given the path of a share, only a restore needs a volume.
#include "hypervisor/operations/backup/restore.h"
#include "hypervisor/tool/backup/backup_work.h"
#include "hypervisor/tool/tool.h"

int work_catalog_verify(const struct cli_call *call)
{
    TEXT(why, WORK_WHY_BYTES);
    bool is_good =
        restore_verify_in_catalog(call->operands[0], call->operands[1], &tool_remarks, &why);
    return tool_conclude(is_good, CODE_BACKUP, &why);
}

int work_catalog_restore(const struct cli_call *call)
{
    const struct restore_catalog_wish wish = {.place = call->operands[0],
                                              .backup = call->operands[1],
                                              .name = call->operands[2],
                                              .salvages = cli_has(call, "salvage"),
                                              .is_copy = cli_has(call, "copy")};
    TEXT(why, WORK_WHY_BYTES);
    return tool_conclude(restore_from_catalog(&wish, &tool_remarks, &why), CODE_BACKUP, &why);
}
