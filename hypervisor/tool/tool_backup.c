// SPDX-License-Identifier: Apache-2.0
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/escape.h"
#include "base/host/descriptors.h"
#include "base/host/mount_type.h"
#include "base/host/path_beneath.h"
#include "base/plural.h"
#include "base/text.h"
#include "fs/protocol/command_event.h"
#include "fs/protocol/file_identity.h"
#include "hypervisor/manage/backup/backup_mark.h"
#include "hypervisor/manage/backup/series.h"
#include "hypervisor/storage/backup_contents.h"
#include "hypervisor/storage/restoring/backup_chain.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/vm/catalog/snapshot.h"
#include "hypervisor/vm/catalog/vm_names.h"
#include "hypervisor/vm/catalog/vm_uses.h"
#include "hypervisor/vm/files/new_file.h"
#include "hypervisor/vm/machine_files.h"

// `file` stays open: some FUSE file systems take the close of any duplicate for the end.
static bool write_to(int file, const struct vm *vm, const struct tool_options *options,
                     struct text *why)
{
    const struct cli_call *call = options->call;
    CLEANUP_PATHS struct paths excluded = {.count = 0};
    CLEANUP_CONTENTS struct backup_contents contents = {
        .vm = vm, .snapshot = options->second, .since = options->since, .excluded = &excluded};
    struct section_stream to;
    for (int i = 0; i < call->given_count; i++) {
        if (strcmp(call->given[i].option->name, "without") == 0)
            paths_add(&excluded, call->given[i].value);
    }
    section_stream_open(&to, file, "the backup", why);
    bool is_done =
        backup_contents_open(&contents, why) &&
        backup_write(&contents, cli_has(call, "compress"), cli_value(call, "about"), &to) &&
        (fsync(to.file) == 0 || errno == EINVAL ||
         section_stream_refuse(&to, code_of_errno(errno), "%s", strerror(errno)));
    to.file = -1;
    section_stream_close(&to);
    for (size_t i = 0; is_done && i < contents.skipped.count; i++)
        tool_warn("warning: %s is not a regular file, and is not in the backup",
                  contents.skipped.each[i]);
    return is_done;
}

static int refuse_output(const char *path, int error)
{
    if (error == EEXIST)
        return tool_fail(CODE_EXISTS, "%s already exists; remove it, or choose another name", path);
    return tool_fail(code_of_errno(error), "%s: %s", path, path_beneath_error_text(-error));
}

static int write_file(const char *path, const struct vm *vm, const struct tool_options *options)
{
    struct new_file file;
    struct stat found;
    TEXT(why, VM_PATH_BYTES + 300);
    if (lstat(path, &found) == 0) // not only after hours of copying
        return refuse_output(path, EEXIST);
    bool is_done = new_file_open(&file, path) && write_to(file.descriptor, vm, options, &why) &&
                   new_file_publish(&file, false);
    int error = errno;
    new_file_close(&file);
    if (is_done)
        return TOOL_EXIT_OK;
    return why.length > 0 ? tool_fail_why(CODE_BACKUP, &why) : refuse_output(path, error);
}

// -1 if there is no such snapshot, and 0 if its birth time is unknown.
static int64_t birth_ns(const struct vm *vm, const char *snapshot)
{
    struct file_identity found;
    CLEANUP_CLOSE int folder =
        snapshot_is_name(snapshot) ? snapshot_open(vm, snapshot, "", O_PATH | O_DIRECTORY) : -1;
    if (folder < 0 || file_identity_read(folder, &found) != 0)
        return -1;
    return found.born.tv_sec * INT64_C(1000000000) + found.born.tv_nsec;
}

// Such a backup is valid, and wanted after a revert, but more often the names were swapped.
static void warn_of_later_base(const struct vm *vm, const struct tool_options *options)
{
    int64_t made_ns = options->since != NULL ? birth_ns(vm, options->second) : 0;
    if (made_ns > 0 && birth_ns(vm, options->since) >= made_ns)
        tool_warn("warning: snapshot %s is not older than %s; a restore with this "
                  "backup gives the state of %s",
                  options->since, options->second, options->second);
}

static int write_out(struct vm *vm, const struct tool_options *options)
{
    const char *output = cli_value(options->call, "output");
    TEXT(why, VM_PATH_BYTES + 300);
    warn_of_later_base(vm, options);
    if (birth_ns(vm, options->second) == 0)
        tool_warn("warning: the creation time of snapshot %s is unknown, so this backup "
                  "may be taken for one of an earlier snapshot of that name; complete the "
                  "upgrade with 'lunfs restart'",
                  options->second);
    if (output != NULL && strcmp(output, "-") != 0)
        return write_file(output, vm, options);
    if (cli_has(options->call, "json"))
        return tool_refuse("--json needs --output FILE, because the backup uses standard output");
    if (isatty(STDOUT_FILENO))
        return tool_refuse(
            "standard output is a terminal: redirect the backup to a file or a pipe");
    return write_to(STDOUT_FILENO, vm, options, &why) ? TOOL_EXIT_OK
                                                      : tool_fail_why(CODE_BACKUP, &why);
}

static int run_backup(const struct cli_call *call)
{
    return tool_on_vm(call, write_out);
}

// An increment replaces the files of the copy, from which another VM may have been given a disk.
static bool check_copy_unshared(const char *directory, struct text *why)
{
    static struct vm copy;
    TEXT(ignored, 1);
    return mount_type_is_foreign(directory) || !vm_find(&copy, directory, &ignored) ||
           vm_uses_check_unshared(&copy, why);
}

static int run_unpack(const struct cli_call *call)
{
    struct tool_options options;
    struct backup_input input;
    CLEANUP_PATHS struct paths warnings = {.count = 0};
    TEXT(why, PATH_MAX + 500);
    int status = tool_parse(call, &options);
    if (status >= 0)
        return status;
    const char *path = cli_value(call, "input");
    bool is_done = backup_input_open(&input, path != NULL ? path : "-", &why);
    input.ignores_birth = cli_has(call, "ignore-time");
    is_done = is_done && (*input.since == '\0' || check_copy_unshared(options.target, &why)) &&
              backup_unpack(&input, options.target,
                            cli_has(call, "in-place") ? BACKUP_IN_PLACE : BACKUP_ATOMIC, &warnings);
    if (is_done)
        tool_warn_all(&warnings);
    else if (path != NULL && why.code == CODE_STREAM)
        series_record_damage_of_file(path, why.bytes);
    if (is_done && *input.since == '\0')
        tool_warn_of_labels(options.target);
    backup_input_close(&input);
    return is_done ? TOOL_EXIT_OK : tool_fail_why(CODE_BACKUP, &why);
}

// The length of the name in "NAME INODE.BIRTH".
static int name_length(const char *snapshot)
{
    const char *space = strrchr(snapshot, ' ');
    return (int)(space != NULL ? (size_t)(space - snapshot) : strlen(snapshot));
}

static void report_chain(const struct backup_chain *chain, const char *what)
{
    const char *newest = chain->inputs[chain->count - 1].snapshot ?: "(unknown)";
    for (size_t i = 0; i + 1 < chain->count; i++) {
        const char *base = chain->inputs[i].snapshot;
        if (base != NULL && file_identity_text_lacks_birth(base))
            tool_warn("warning: an older release has recorded no time for snapshot "
                      "%.*s, so only its name and inode number tie it to the next backup",
                      name_length(base), base);
    }
    tool_say("%s snapshot %.*s: a full backup and %zu increment%s", what, name_length(newest),
             newest, chain->count - 1, plural_s(chain->count - 1));
}

struct reading {
    struct backup_chain chain;
    struct backup_target target;
};

static bool read_into(void *context, const char *directory, struct text *why)
{
    struct reading *reading = context;
    (void)why; // the target has it
    return backup_target_open(&reading->target, directory) &&
           backup_chain_restore(&reading->chain, &reading->target);
}

static int end_reading(struct reading *reading, bool is_done)
{
    struct text *why = reading->target.why;
    if (reading->chain.damaged != NULL)
        series_record_damage_of_file(reading->chain.damaged, why->bytes);
    if (is_done)
        tool_warn_all(&reading->target.warnings);
    else if (reading->chain.damaged != NULL && !reading->target.salvages)
        text_add(why, "; `lunvm restore --salvage` restores what is intact");
    backup_chain_close(&reading->chain);
    backup_target_close(&reading->target);
    return is_done ? TOOL_EXIT_OK : tool_fail_why(CODE_BACKUP, why);
}

static int run_verify(const struct cli_call *call)
{
    TEXT(why, 2 * PATH_MAX + 500);
    struct reading reading = {.target.why = &why};
    if (cli_has(call, "json"))
        tool_outcome_keep();
    bool is_good = backup_chain_open(&reading.chain, call->operands, (size_t)call->operand_count,
                                     cli_has(call, "ignore-time"), &reading.target) &&
                   read_into(&reading, NULL, &why);
    if (is_good)
        report_chain(&reading.chain, "verified");
    return end_reading(&reading, is_good);
}

static bool check_is_new(const char *directory, struct text *why)
{
    struct stat found;
    if (lstat(directory, &found) != 0)
        return true;
    text_fail(why, CODE_EXISTS, "%s already exists; choose another name, or delete that VM first",
              directory);
    return false;
}

int tool_restore_backup(const struct cli_call *call)
{
    struct stat named;
    char directory[PATH_MAX];
    TEXT(why, 3 * PATH_MAX);
    struct reading reading = {.target = {.why = &why, .salvages = cli_has(call, "salvage")}};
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
    bool is_done =
        backup_chain_open(&reading.chain, call->operands + 1, (size_t)call->operand_count - 1,
                          cli_has(call, "ignore-time"), &reading.target) &&
        vm_name_resolve(call->operands[0], ".", directory, &why) && check_is_new(directory, &why) &&
        machine_directory_make(directory, read_into, &reading, &why);
    if (is_done) {
        command_event_note_vm(directory);
        report_chain(&reading.chain, reading.chain.damaged != NULL ? "salvaged" : "restored");
        backup_mark_restored(directory, reading.chain.inputs[0].about, false,
                             &reading.target.warnings);
        tool_warn_of_labels(directory);
    }
    return end_reading(&reading, is_done);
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
    // For jobs: the ID of an excluded disk, and what the backup is to say of itself.
    {.name = "without", .value = "ID", .repeats = true, .is_hidden = true},
    {.name = "about", .value = "JSON", .is_hidden = true},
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
