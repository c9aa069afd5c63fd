// SPDX-License-Identifier: Apache-2.0
// lunvm delete, which asks first on a terminal.
#include <dirent.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/escape.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/operations/deleting/delete.h"
#include "hypervisor/operations/target.h"
#include "hypervisor/storage/disk_capacity.h"
#include "hypervisor/tool/tool_power.h"
#include "hypervisor/vm/catalog/delete_protection.h"
#include "hypervisor/vm/catalog/vm_remains.h"
#include "hypervisor/vm/catalog/vm_uses.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/trash/trash.h"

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

static bool is_confirmed(const struct vm *vm, bool is_final)
{
    CLEANUP_FREE char *line = NULL;
    size_t capacity = 0;
    escape_fprintf(stderr, "This deletes %s and everything in it:\n", vm->directory);
    list_disks(vm);
    list_folder(vm, MACHINE_SNAPSHOTS, "  snapshots  ");
    list_folder(vm, ".", "  files      ");
    if (!is_final)
        escape_fprintf(stderr, "Where possible, it stays in the trash for %d days.\n", TRASH_DAYS);
    escape_fprintf(stderr, "Delete the %sVM %s? [y/N] ", vm_is_saved(vm) ? "saved " : "", vm->name);
    if (getline(&line, &capacity, stdin) < 0) {
        // NOLINTNEXTLINE(clang-analyzer-unix.Malloc): it does not see CLEANUP_FREE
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

// No lock is held during the question, which would keep the VM from starting or being backed up.
static int delete_vm(struct vm *vm, const struct tool_options *options)
{
    CLEANUP_PROTECTION struct protection protection = {.resource = NULL};
    TEXT(why, WHY_BYTES);
    bool asks = should_ask(vm, options);
    const struct delete_wish wish = {.is_final = tool_is_given(options, "now"),
                                     .skips_ha = tool_is_given(options, "no-ha")};
    bool is_in_trash = false;
    if (asks && (!delete_protection_check_vm(vm, &why) || !vm_uses_check_unshared(vm, &why) ||
                 (!wish.skips_ha && !protection_open(&protection, vm, &why))))
        return tool_fail_why(CODE_CHANGE, &why);
    if (asks)
        job_lock_leave_all();
    if (asks && !is_confirmed(vm, wish.is_final))
        return tool_fail(CODE_CANCELLED, "%s was not deleted", vm->name);
    JOB_LOCK(lock);
    bool is_done = (!asks || target_lock(&lock, vm->directory, JOB_EXCLUSIVE, &why)) &&
                   delete_run(vm, &wish, &is_in_trash, &tool_remarks, &why);
    if (is_done)
        tool_outcome_add("in_trash", json_object_new_boolean(is_in_trash));
    return tool_conclude(is_done, CODE_CHANGE, &why);
}

static int run_delete(const struct cli_call *call)
{
    struct tool_options options;
    TEXT(why, WHY_BYTES);
    int status = tool_parse(call, &options);
    if (status >= 0)
        return status;
    if (vm_remains_exist(options.target))
        return tool_conclude(delete_remains(options.target, &why), CODE_CHANGE, &why);
    return options.has_completed_deletion ? TOOL_EXIT_OK : tool_on_target(&options, delete_vm);
}

// --- command line --------------------------------------------------------------------------------

const struct cli_command tool_delete_command = {
    .name = "delete",
    .operands = "NAME",
    .summary = "Delete a stopped VM and everything in its directory",
    .notes = "The VM stays in the trash for 7 days, unless its volume needs the space; see "
             "'lunvm trash'. On a terminal, lists what would be deleted and asks. Also removes "
             "what a killed "
             "create, import, clone, define, unpack or delete has left of a VM, and gives up a "
             "warm import.",
    .examples = "lunvm delete web\n",
    .options = {CLI_OPTIONS(
                    {.name = "yes", .alias = "force", .letters = "y", .help = "Do not ask"},
                    {.name = "now", .help = "Free its space at once; it cannot be restored"}),
                tool_no_ha_options, tool_outcome_options},
    .run = run_delete,
};
