// SPDX-License-Identifier: Apache-2.0
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/cli/json.h"
#include "base/cli/table.h"
#include "base/escape.h"
#include "base/host/node_name.h"
#include "base/host/stop_request.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/moving/saved_state.h"
#include "hypervisor/link/vm_presence.h"
#include "hypervisor/manage/cluster/command.h"
#include "hypervisor/manage/cluster/host_request.h"
#include "hypervisor/operations/freeze.h"
#include "hypervisor/operations/hold.h"
#include "hypervisor/operations/revert.h"
#include "hypervisor/storage/moving/outside_disks.h"
#include "hypervisor/tool/tool_engine.h"
#include "hypervisor/tool/tool_firmware.h"
#include "hypervisor/tool/tool_protected.h"
#include "hypervisor/vm/catalog/snapshot.h"
#include "hypervisor/vm/catalog/snapshot_tree.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/files/vm_notes.h"
#include "hypervisor/vm/program.h"
#include "hypervisor/vm/vm_drives.h"

enum { WHY_BYTES = PATH_MAX + 500 };

// --- create --------------------------------------------------------------------------------------

static int create_frozen(const struct vm *vm, const struct snapshot_order *order)
{
    const char *name = order->name;
    struct freeze freeze;
    TEXT(why, WHY_BYTES);
    TEXT(of_freeze, WHY_BYTES);
    TEXT(of_thaw, WHY_BYTES);
    snapshot_prepare_maps(vm);
    bool is_frozen = freeze_begin(&freeze, vm, &of_freeze);
    bool is_made = hold_run_snapshot(vm, order, &why);
    bool has_held = freeze_end(&freeze, &of_thaw);
    if (is_made)
        tool_outcome_add("crash_consistent", json_object_new_boolean(!is_frozen || !has_held));
    if (!is_made)
        tool_fail_why(CODE_SNAPSHOT, &why);
    else if (is_frozen && has_held)
        tool_say("%s: created snapshot %s with the guest's file systems frozen", vm->name, name);
    else
        tool_say("%s: created snapshot %s (crash-consistent): %s", vm->name, name,
                 is_frozen ? "the freeze may not have held" : of_freeze.bytes);
    if (!has_held)
        return tool_fail(of_thaw.code, "%s: %s", vm->name, of_thaw.bytes);
    return is_made ? TOOL_EXIT_OK : TOOL_EXIT_FAILURE;
}

static int take(struct vm *vm, const struct tool_options *options, struct stop_request *stop)
{
    struct vm_runner runner;
    TEXT(why, WHY_BYTES);
    if (tool_is_given(options, "memory"))
        return tool_move_to(vm, TOOL_TO_SNAPSHOT, options->second, options, stop);
    SNAPSHOT_ORDER(order);
    if (!snapshot_order_make(&order, vm, options->second, &why))
        return tool_fail_why(CODE_SNAPSHOT, &why);
    firmware_flush(vm, &tool_remarks);
    vm_find_runner(vm, &runner);
    if (runner.is_running && !tool_is_given(options, "as-state"))
        return create_frozen(vm, &order);
    if (runner.is_running)
        snapshot_prepare_maps(vm);
    if (!hold_run_snapshot(vm, &order, &why))
        return tool_fail_why(CODE_SNAPSHOT, &why);
    bool is_crash_consistent = runner.is_running || vm_is_saved(vm);
    tool_outcome_add("crash_consistent", json_object_new_boolean(is_crash_consistent));
    tool_say("%s: created snapshot %s%s", vm->name, options->second,
             is_crash_consistent ? " (crash-consistent)" : "");
    return TOOL_EXIT_OK;
}

// NULL with a sentence in `why`.
static const char *parse_description(const char *typed, struct text *why)
{
    static struct vm_notes notes;
    TEXT(ignored, 1);
    if (vm_notes_parse(&notes, typed, &ignored) &&
        strlen(notes.text) <= SNAPSHOT_DESCRIPTION_BYTES_MAX)
        return notes.text;
    text_add(why, "a description is UTF-8 text of at most %d bytes",
             SNAPSHOT_DESCRIPTION_BYTES_MAX);
    return NULL;
}

// The command has done its work, which a full volume must not turn into a failure.
static void note(const struct vm *vm, const struct snapshot_note *note)
{
    TEXT(why, WHY_BYTES);
    if (!snapshot_tree_update(vm, note, &why))
        tool_say_warning(
            "warning: the tree of snapshots and their descriptions were not updated: %s",
            why.bytes);
}

static int create(struct vm *vm, const struct tool_options *options)
{
    const char *typed = cli_value(options->call, "description");
    const char *id = cli_value(options->call, "id");
    struct stop_request stop; // Ctrl-C leaves no guest frozen
    TEXT(why, WHY_BYTES);
    if (id != NULL && strcmp(id, vm->id) != 0)
        return tool_fail(CODE_BUSY, "%s: another command has replaced this VM; try again",
                         vm->directory);
    const char *description = typed != NULL ? parse_description(typed, &why) : "";
    if (description == NULL)
        return tool_refuse("%s", why.bytes);
    if (tool_is_given(options, "memory") && tool_engine_require(vm, ENGINE_MOVES) != TOOL_EXIT_OK)
        return TOOL_EXIT_FAILURE;
    CLEANUP_CLOSE int state = snapshot_lock_state(vm, false);
    stop_request_init(&stop);
    if ((state >= 0 && !vm_reload(vm, &why)) || !snapshot_prepare(vm, options->second, &why))
        return tool_fail_why(CODE_SNAPSHOT, &why);
    int status = take(vm, options, &stop);
    if (status == TOOL_EXIT_OK && !tool_is_given(options, "as-state"))
        note(vm, &(struct snapshot_note){options->second, description, .is_current = true});
    return status;
}

static int describe(struct vm *vm, const struct tool_options *options)
{
    TEXT(why, WHY_BYTES);
    const struct snapshot_note wish = {options->second, parse_description(options->third, &why),
                                       false};
    if (wish.description == NULL)
        return tool_refuse("%s", why.bytes);
    return snapshot_tree_update(vm, &wish, &why) ? TOOL_EXIT_OK
                                                 : tool_fail_why(CODE_SNAPSHOT, &why);
}

// --- the others ----------------------------------------------------------------------------------

// The time, and the space if that was counted.
static void add_figures(struct text *text, struct json_object *row)
{
    TEXT(size, 32);
    text_add_size(&size, json_number(row, "exclusive_bytes"));
    text_add(text, "%s", json_text(row, "made"));
    if (json_object_object_get_ex(row, "exclusive_bytes", NULL))
        text_add(text, "  %10s", size.bytes);
}

static void print_snapshots(struct json_object *rows)
{
    struct cli_table table;
    cli_table_init(&table, "\t\t");
    for (size_t i = 0; i < json_object_array_length(rows); i++) {
        struct json_object *row = json_object_array_get_idx(rows, i);
        bool has_memory = json_flag(row, "memory");
        TEXT(figures, 80);
        add_figures(&figures, row);
        cli_table_add(&table, "%s", figures.bytes);
        cli_table_add(&table, "%s", has_memory ? "memory" : "disks");
        cli_table_add(&table, "%s", json_text_or(row, "name", NULL));
    }
    cli_table_finish(&table, stdout);
}

// Each snapshot has one parent, so a cycle in an edited file is never reached from the top.
// NOLINTNEXTLINE(misc-no-recursion): as deep as the snapshots are many
static void print_tree(struct json_object *rows, const char *parent, int depth)
{
    for (size_t i = 0; i < json_length(rows); i++) {
        struct json_object *row = json_at(rows, i);
        const char *description = json_text(row, "description");
        if (strcmp(json_text(row, "parent"), parent) != 0)
            continue;
        TEXT(figures, 80);
        add_figures(&figures, row);
        escape_printf("%s  %*s%s%s%s%.*s\n", figures.bytes, 2 * depth, "", json_text(row, "name"),
                      json_flag(row, "current") ? " (current)" : "",
                      *description != '\0' ? ": " : "", (int)strcspn(description, "\n"),
                      description);
        print_tree(rows, json_text(row, "name"), depth + 1);
    }
}

static int list(struct vm *vm, const struct tool_options *options)
{
    const char *space = tool_is_given(options, "space") ? "--space" : NULL;
    const char *const arguments[] = {"lunfs",  "snapshot", "list", vm->directory,
                                     "--json", space,      NULL};
    struct json_object *rows = program_ask(arguments);
    if (rows == NULL)
        return tool_fail(CODE_PROGRAM_FAILED, "%s: cannot list its snapshots", vm->name);
    for (size_t i = 0; i < json_object_array_length(rows); i++) {
        struct json_object *row = json_object_array_get_idx(rows, i);
        const char *name = json_text_or(row, "name", NULL);
        json_add_flag(row, "memory", snapshot_has(vm, name, SNAPSHOT_STATE));
    }
    TEXT(why, PATH_MAX + 300);
    if (!snapshot_tree_annotate(vm, rows, &why)) {
        json_object_put(rows);
        return tool_fail_why(CODE_FILE, &why);
    }
    if (options->json)
        cli_json_print(rows);
    else if (tool_is_given(options, "tree"))
        print_tree(rows, "", 0);
    else
        print_snapshots(rows);
    json_object_put(rows);
    return TOOL_EXIT_OK;
}

// A shared CD image is not part of a snapshot, and may have been removed since, or have stayed on
// the volume that the VM has left.
static bool eject_missing_medium(struct vm *vm, unsigned drive, struct text *why)
{
    const char *file = vm->machine.cdroms[drive].file;
    struct stat medium, home;
    if (file == NULL)
        return true;
    bool exists = stat(file, &medium) == 0;
    if (exists ? stat(vm->directory, &home) != 0 || home.st_dev == medium.st_dev : errno != ENOENT)
        return true;
    tool_say_warning("warning: the CD image %s %s, so the drive is empty", file,
                     exists ? "is not on the VM's volume" : "no longer exists");
    return vm_medium_set(vm, drive, NULL, why) && vm_save(vm, vm->directory, why);
}

static int continue_snapshot(struct vm *vm, const struct tool_options *options)
{
    return tool_go_on(vm, options->second, options);
}

// The snapshot has its own description, perhaps with another engine.
static int check_bandwidth(const struct vm *vm, const char *name)
{
    static struct vm then;
    char path[VM_PATH_BYTES];
    TEXT(ignored, 1);
    snapshot_path(vm, name, VM_DESCRIPTION, path);
    CLEANUP_CLOSE int input =
        snapshot_has(vm, name, SNAPSHOT_STATE) ? vm_open_input(path, &ignored) : -1;
    if (input < 0 || !vm_read(&then, input, path, vm->directory, &ignored))
        return TOOL_EXIT_OK;
    int status = tool_engine_require(&then, ENGINE_LAZY_RESTORE);
    vm_unload(&then);
    return status;
}

static bool check_stopped(const struct vm *vm, const char *name, struct text *why)
{
    static struct vm then;
    if (!vm_is_saved(vm))
        return snapshot_check_revert(vm, name, why);
    if (!outside_disks_check_revert(vm, name, &then, why))
        return false;
    vm_unload(&then);
    return true;
}

static int revert_stopped(struct vm *vm, const struct tool_options *options)
{
    TEXT(why, WHY_BYTES);
    if (!vm_take(vm, &why) || !check_stopped(vm, options->second, &why))
        return tool_fail_why(CODE_SNAPSHOT, &why);
    if (options->bytes_per_s != 0 && check_bandwidth(vm, options->second) != TOOL_EXIT_OK)
        return TOOL_EXIT_FAILURE;
    saved_state_release_detached(vm);
    int state = snapshot_lock_state(vm, true);
    bool is_reverted = outside_disks_revert(vm, options->second, &why);
    cleanup_close_descriptor(&state);
    if (!is_reverted)
        return tool_fail_why(CODE_SNAPSHOT, &why);
    note(vm, &(struct snapshot_note){.name = options->second, .is_current = true});
    if (!eject_missing_medium(vm, 0, &why) || !eject_missing_medium(vm, 1, &why))
        return tool_fail_why(CODE_SNAPSHOT, &why);
    return TOOL_EXIT_OK;
}

// For a VM that ran before a revert which has failed; `failure` follows its name. A command of its
// own, because a failed start leaves the description and the locks of this one in use.
static int boot_after(struct vm *vm, const char *failure)
{
    TEXT(why, WHY_BYTES);
    cleanup_close_descriptor(&vm->lock);
    cleanup_close_descriptor(&vm->here);
    if (command_run(CHILD_ARGUMENTS(CHILD_SELF, "start", vm_id_to_operand(vm->id, vm->directory)),
                    NULL, NULL, &why))
        return tool_fail(CODE_SNAPSHOT, "%s %s, and has booted again", vm->name, failure);
    return tool_fail(CODE_SNAPSHOT, "%s %s, and was not booted again: %s", vm->name, failure,
                     why.bytes);
}

static int start_reverted(struct vm *vm, const struct tool_options *options, bool has_run)
{
    if (!snapshot_has(vm, options->second, SNAPSHOT_STATE))
        return !has_run || tool_protected_start(vm, options, tool_boot, false) == TOOL_EXIT_OK
                   ? TOOL_EXIT_OK
                   : tool_fail(CODE_START, "%s was reverted, but has not started again", vm->name);
    if (tool_protected_start(vm, options, continue_snapshot, false) == TOOL_EXIT_OK)
        return TOOL_EXIT_OK;
    if (has_run)
        return boot_after(vm, "was reverted without its memory");
    return tool_fail(
        CODE_SNAPSHOT,
        "%s: the disks were reverted, but the guest did not continue; remove the cause "
        "and revert again, or boot it with `lunvm start`",
        vm->name);
}

// Neither Ctrl-C nor a lost terminal ends the command while the VM is off.
static int stop_and_revert(struct vm *vm, const struct tool_options *options)
{
    struct stop_request stop;
    stop_request_init(&stop);
    int status = tool_protected_stop(vm, options, tool_power_off);
    if (status != TOOL_EXIT_OK)
        return status;
    uint32_t stamp = revert_stamp_files(vm);
    if (revert_stopped(vm, options) == TOOL_EXIT_OK)
        return start_reverted(vm, options, true);
    if (vm->lock >= 0 && revert_stamp_files(vm) == stamp)
        return boot_after(vm, "was powered off but not reverted");
    return tool_fail(CODE_SNAPSHOT,
                     "%s was powered off, and may be partly reverted; revert it again",
                     options->target);
}

static int revert_running_here(struct vm *vm, const struct tool_options *options)
{
    static struct vm then;
    TEXT(why, 2 * WHY_BYTES);
    if (!revert_check_running(vm, options->second, &then, &why))
        return tool_fail_why(CODE_SNAPSHOT, &why);
    int status = tool_protected_check_restart(vm, &then);
    vm_unload(&then);
    if (status == TOOL_EXIT_OK && options->bytes_per_s != 0)
        status = check_bandwidth(vm, options->second);
    return status == TOOL_EXIT_OK ? stop_and_revert(vm, options) : status;
}

// Only the VM's host can tell whether it could run the snapshot, so that one does all the work.
static int revert_running_on(const char *host, const struct vm *vm,
                             const struct tool_options *options)
{
    const struct host_start request = {.directory = vm->directory,
                                       .id = vm->id,
                                       .snapshot = options->second,
                                       .is_eager = tool_is_given(options, "eager"),
                                       .bandwidth = cli_value(options->call, "bandwidth"),
                                       .is_forced = true,
                                       .warn = tool_warn};
    TEXT(why, 2 * WHY_BYTES);
    return snapshot_find(vm, options->second, &why) && host_request_start(host, &request, &why)
               ? TOOL_EXIT_OK
               : tool_fail_why(CODE_SNAPSHOT, &why);
}

static int revert(struct vm *vm, const struct tool_options *options)
{
    struct vm_runner runner = {.is_running = false};
    if (tool_is_given(options, "force"))
        vm_presence_find(vm, &runner);
    bool runs = runner.is_running && runner.error == 0;
    if (runs && node_name_is_own(runner.node))
        return revert_running_here(vm, options);
    if (runs && !tool_is_given(options, "here"))
        return revert_running_on(runner.node, vm, options);
    int status = revert_stopped(vm, options);
    return status == TOOL_EXIT_OK ? start_reverted(vm, options, false) : status;
}

static int remove_one(struct vm *vm, const struct tool_options *options)
{
    TEXT(why, WHY_BYTES);
    return snapshot_delete(vm, options->second, &why) ? TOOL_EXIT_OK
                                                      : tool_fail_why(CODE_SNAPSHOT, &why);
}

static int run_snapshot_create(const struct cli_call *call)
{
    return tool_on_vm(call, create);
}

static int run_snapshot_describe(const struct cli_call *call)
{
    return tool_on_vm(call, describe);
}

static int run_snapshot_list(const struct cli_call *call)
{
    return tool_on_vm(call, list);
}

static int run_snapshot_revert(const struct cli_call *call)
{
    return tool_on_vm(call, revert);
}

static int run_snapshot_delete(const struct cli_call *call)
{
    return tool_on_vm(call, remove_one);
}

// --- command line --------------------------------------------------------------------------------

static const struct cli_option snapshot_create_options[] = {
    {.name = "id",
     .value = "ID",
     .help = "For schedules: refuse a VM that has another ID (rule 99)",
     .is_hidden = true},
    {.name = "memory", .help = "Include the memory, so that a revert continues the guest"},
    {.name = "as-state",
     .help = "As replication takes it: no freeze, no event, and no place in the tree"},
    {.name = "description", .value = "TEXT", .help = "What it is for, in up to 1,000 bytes"},
    {0},
};

static const struct cli_command create_command = {
    .name = "create",
    .operands = "NAME SNAPSHOT",
    .summary = "Take a snapshot of all disks of a VM",
    .notes = "Without --memory, the guest's file systems are frozen for the snapshot if its agent "
             "answers. --downtime, --bandwidth and --compress apply to --memory.",
    .examples = "lunvm snapshot create web before-update --memory\n",
    .options = {snapshot_create_options, tool_copy_options, tool_outcome_options},
    .run = run_snapshot_create,
};

static const struct cli_command list_command = {
    .name = "list",
    .operands = "NAME",
    .summary = "List the snapshots of a VM",
    .examples = "lunvm snapshot list web\n",
    .options = {CLI_OPTIONS(
                    {.name = "tree", .help = "Show each below its parent, with its description"},
                    {.name = "space", .help = "Show how much space deleting each one would free"}),
                cli_json_options},
    .run = run_snapshot_list,
};

static const struct cli_command describe_command = {
    .name = "describe",
    .operands = "NAME SNAPSHOT TEXT",
    .summary = "Replace the description of a snapshot",
    .examples = "lunvm snapshot describe web before-update 'Keep until March'\n",
    .options = {tool_outcome_options},
    .run = run_snapshot_describe,
};

static const struct cli_command revert_command = {
    .name = "revert",
    .operands = "NAME SNAPSHOT",
    .summary = "Revert a VM to a snapshot",
    .notes = "Everything written since the snapshot is lost. If the snapshot includes memory, a "
             "stopped VM continues on this node.",
    .examples = "lunvm snapshot revert web before-update --force\n",
    .options = {CLI_OPTIONS(
                    {.name = "force",
                     .help =
                         "If the VM is running, power it off first, and run it again on its host"},
                    {.name = "here",
                     .help = "Do not pass the command to another host",
                     .is_hidden = true}),
                tool_restore_options, tool_outcome_options},
    .run = run_snapshot_revert,
};

static const struct cli_command delete_command = {
    .name = "delete",
    .operands = "NAME SNAPSHOT",
    .summary = "Delete a snapshot",
    .notes = "Other snapshots do not depend on it.",
    .examples = "lunvm snapshot delete web before-update\n",
    .options = {tool_outcome_options},
    .run = run_snapshot_delete,
};

const struct cli_command tool_snapshot_command = {
    .name = "snapshot",
    .summary = "Manage snapshots of a VM",
    .subcommands = CLI_COMMANDS(&create_command, &list_command, &describe_command, &revert_command,
                                &delete_command),
};
