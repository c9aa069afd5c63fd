// SPDX-License-Identifier: Apache-2.0
// `lunvm backup`, `unpack`, `verify`, and `restore` from files.
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "hypervisor/operations/backup/restore.h"
#include "hypervisor/operations/snapshots/backup.h"
#include "hypervisor/tool/tool.h"

enum { WHY_BYTES = 3 * PATH_MAX };

static int write_out(struct vm *vm, const struct tool_options *options)
{
    const struct cli_call *call = options->call;
    const char *output = cli_value(call, "output");
    const struct backup_wish wish = {.snapshot = options->second,
                                     .since = options->since,
                                     .excluded = &(struct paths){.count = 0},
                                     .compresses = cli_has(call, "compress"),
                                     .path =
                                         output != NULL && strcmp(output, "-") != 0 ? output : NULL,
                                     .file = STDOUT_FILENO};
    TEXT(why, WHY_BYTES);
    if (wish.path == NULL && cli_has(call, "json"))
        return tool_refuse("--json needs --output FILE, because the backup uses standard output");
    if (wish.path == NULL && isatty(STDOUT_FILENO))
        return tool_refuse(
            "standard output is a terminal: redirect the backup to a file or a pipe");
    return tool_conclude(backup_create(vm, &wish, &tool_remarks, &why), CODE_BACKUP, &why);
}

static int run_backup(const struct cli_call *call)
{
    return tool_on_vm(call, write_out);
}

static int run_unpack(const struct cli_call *call)
{
    struct tool_options options;
    TEXT(why, WHY_BYTES);
    int status = tool_parse(call, &options);
    if (status >= 0)
        return status;
    const struct unpack_wish wish = {.path = cli_value(call, "input") ?: "-",
                                     .directory = options.target,
                                     .is_in_place = cli_has(call, "in-place"),
                                     .ignores_birth = cli_has(call, "ignore-time")};
    return tool_conclude(restore_unpack(&wish, &tool_remarks, &why), CODE_BACKUP, &why);
}

static int run_verify(const struct cli_call *call)
{
    const struct restore_files_wish wish = {.paths = call->operands,
                                            .count = (size_t)call->operand_count,
                                            .ignores_birth = cli_has(call, "ignore-time")};
    TEXT(why, WHY_BYTES);
    if (cli_has(call, "json"))
        tool_outcome_keep();
    return tool_conclude(restore_from_files(&wish, &tool_remarks, &why), CODE_BACKUP, &why);
}

int tool_restore_backup(const struct cli_call *call)
{
    const struct restore_files_wish wish = {.paths = call->operands + 1,
                                            .count = (size_t)call->operand_count - 1,
                                            .name = call->operands[0],
                                            .salvages = cli_has(call, "salvage"),
                                            .ignores_birth = cli_has(call, "ignore-time")};
    struct stat named;
    TEXT(why, WHY_BYTES);
    if (cli_has(call, "json"))
        tool_outcome_keep();
    for (int i = 0; i < call->given_count; i++) {
        const char *name = call->given[i].option->name;
        if (strcmp(name, "json") != 0 && strcmp(name, "ignore-time") != 0 &&
            strcmp(name, "salvage") != 0)
            return tool_refuse("--%s applies to a saved VM, not to a backup", name);
    }
    if (stat(call->operands[0], &named) == 0 && S_ISREG(named.st_mode))
        return tool_refuse("%s is a file; give the name of the new VM before the backups",
                           call->operands[0]);
    return tool_conclude(restore_from_files(&wish, &tool_remarks, &why), CODE_BACKUP, &why);
}

// --- command line --------------------------------------------------------------------------------

static const struct cli_option backup_options[] = {
    {.name = "since",
     .value = "SNAPSHOT",
     .id = TOOL_OPTION_SINCE,
     .help = "Read and write only what has changed since this snapshot"},
    {.name = "output",
     .letters = "o",
     .value = "FILE",
     .help = "Write to a new file, which appears only when the backup is complete"},
    {.name = "compress", .help = "Compress the data with zstd"},
    {0},
};

const struct cli_option tool_chain_options[] = {
    {.name = "ignore-time",
     .help = "Join backups although one of them has no time for the snapshot that they share",
     .details = "Older releases recorded none on Linux before 6.6. Use it only if you know that "
                "both backups mean the same snapshot, and not two with the same name."},
    {0},
};

static const struct cli_option unpack_options[] = {
    {.name = "input", .letters = "i", .value = "FILE", .help = "Read the backup from a file"},
    {.name = "in-place",
     .help = "Overwrite the earlier state, which needs no second copy but is not atomic",
     .details = "If this is interrupted, the directory is no VM until the same backup is unpacked "
                "again."},
    {0},
};

const struct cli_command tool_backup_command = {
    .name = "backup",
    .operands = "NAME SNAPSHOT",
    .summary = "Write a backup of a snapshot to a file or standard output",
    .examples = "lunvm backup web tue --since mon | ssh vault lunvm unpack /backup/web\n",
    .options = {backup_options, tool_outcome_options},
    .run = run_backup,
};

const struct cli_command tool_unpack_command = {
    .name = "unpack",
    .operands = "NEW",
    .summary = "Create a VM from a backup in a file or on standard input",
    .notes = "Unpack a backup made with --since into the VM that holds the earlier one. It is "
             "applied completely or not at all.",
    .examples = "lunvm unpack web < mon && lunvm unpack web < tue\n",
    .options = {unpack_options, tool_chain_options, tool_outcome_options},
    .run = run_unpack,
};

const struct cli_command tool_verify_command = {
    .name = "verify",
    .operands = "FILE...",
    .summary = "Check a full backup and its increments without restoring them",
    .notes = "The files may be given in any order; - is standard input. Needs no lunfs volume.",
    .examples = "lunvm verify /backup/web.*\n",
    .options = {tool_chain_options, tool_outcome_options},
    .run = run_verify,
};
