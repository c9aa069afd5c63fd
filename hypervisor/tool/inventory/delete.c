// SPDX-License-Identifier: Apache-2.0
// lunvm delete, which asks first on a terminal.
#include <dirent.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/escape.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/operations/delete.h"
#include "hypervisor/storage/disk_capacity.h"
#include "hypervisor/tool/tool_power.h"
#include "hypervisor/vm/catalog/delete_protection.h"
#include "hypervisor/vm/catalog/vm_uses.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/vm_remains.h"

enum { WHY_BYTES = PATH_MAX + 600 };

static int is_visible(const struct dirent *entry)
{
    return entry->d_name[0] != '.';
}

static void list_folder(const struct vm *vm, const char *folder, const char *title)
{
    char path[VM_PATH_BYTES];
    struct dirent **entries;
    vm_path(vm, folder, path);
    int count = scandir(path, &entries, is_visible, alphasort);
    for (int i = 0; i < count; i++) {
        escape_fprintf(stderr, "%s%s", i == 0 ? title : ", ", entries[i]->d_name);
        free(entries[i]);
    }
    if (count > 0)
        (void)fputc('\n', stderr);
    if (count >= 0)
        free(entries);
}

static void list_disks(const struct vm *vm)
{
    for (unsigned i = 0; i < vm->disk_count; i++) {
        TEXT(size, NAME_MAX);
        uint64_t bytes;
        if (!vm_holds(vm, vm->disks[i]))
            text_add(&size, "is kept");
        else if (disk_capacity(vm->disks[i], &bytes) == 0)
            text_add_size(&size, bytes);
        else
            text_add(&size, "size unknown");
        escape_fprintf(stderr, "  disk       %s (%s)\n", vm->disks[i], size.bytes);
    }
}

static bool is_confirmed(const struct vm *vm)
{
    CLEANUP_FREE char *line = NULL;
    size_t capacity = 0;
    escape_fprintf(stderr, "This deletes %s and everything in it:\n", vm->directory);
    list_disks(vm);
    list_folder(vm, MACHINE_SNAPSHOTS, "  snapshots  ");
    list_folder(vm, ".", "  files      ");
    escape_fprintf(stderr, "Delete the %sVM %s? [y/N] ", vm_is_saved(vm) ? "saved " : "", vm->name);
    if (getline(&line, &capacity, stdin) < 0) {
        (void)fputc('\n', stderr);
        return false;
    }
    char *rest;
    const char *answer = strtok_r(line, " \t\r\n", &rest);
    return answer != NULL && (strcasecmp(answer, "y") == 0 || strcasecmp(answer, "yes") == 0);
}

// A running VM is refused without a question.
static bool should_ask(const struct vm *vm, const struct tool_options *options)
{
    struct vm_runner runner;
    if (tool_is_given(options, "yes") || !isatty(STDIN_FILENO) || !isatty(STDERR_FILENO))
        return false;
    vm_find_runner(vm, &runner);
    return !runner.is_running;
}

// The question comes before the lock, which would keep the VM from starting until it is answered.
static int delete_vm(struct vm *vm, const struct tool_options *options)
{
    CLEANUP_PROTECTION struct protection protection = {.resource = NULL};
    TEXT(why, WHY_BYTES);
    bool asks = should_ask(vm, options);
    bool skips_ha = tool_is_given(options, "no-ha");
    if (asks && (!delete_protection_check_vm(vm, &why) || !vm_uses_check_unshared(vm, &why) ||
                 (!skips_ha && !protection_open(&protection, vm, &why))))
        return tool_fail_why(CODE_CHANGE, &why);
    if (asks && !is_confirmed(vm))
        return tool_fail(CODE_CANCELLED, "%s was not deleted", vm->name);
    return tool_conclude(delete_run(vm, skips_ha, &tool_remarks, &why), CODE_CHANGE, &why);
}

static int run_delete(const struct cli_call *call)
{
    struct tool_options options;
    TEXT(why, WHY_BYTES);
    int status = tool_parse(call, &options);
    if (status >= 0)
        return status;
    if (!vm_remains_exist(options.target))
        return tool_on_target(&options, delete_vm);
    return tool_conclude(delete_remains(options.target, &tool_remarks, &why), CODE_CHANGE, &why);
}

// --- command line --------------------------------------------------------------------------------

const struct cli_command tool_delete_command = {
    .name = "delete",
    .operands = "NAME",
    .summary = "Delete a stopped VM and everything in its directory",
    .notes = "On a terminal, lists what would be deleted and asks. Also removes what a killed "
             "create, import, clone, define, unpack or delete has left of a VM, and gives up a "
             "warm import.",
    .examples = "lunvm delete web\n",
    .options = {CLI_OPTIONS(
                    {.name = "yes", .alias = "force", .letters = "y", .help = "Do not ask"}),
                tool_no_ha_options, tool_outcome_options},
    .run = run_delete,
};
