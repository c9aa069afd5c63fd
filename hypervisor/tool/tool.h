// SPDX-License-Identifier: Apache-2.0
// The verbs of lunvm, a file each (tool_*.c), and what they share.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/host/paths.h"
#include "fs/protocol/promises/abilities.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/errors/remarks.h"
#include "hypervisor/tool/tool_options.h"
#include "hypervisor/vm/vm.h"

enum {
    TOOL_EXIT_OK = 0,
    TOOL_EXIT_FAILURE = 1,
    TOOL_EXIT_USAGE = 2,
};

struct json_object;
struct text;

// tool_listen.c. After a command has accepted a promise: warns unless promise_is_kept.
void tool_check_promise(const char *ability, const char *path);
extern const struct cli_command tool_service_command;

// Executes a helper program where it is installed, or beside lunvm in a build, or in PATH. Returns
// only with errno.
void tool_execute_helper(char **arguments);
// Replaces this process by the helper program, with the same command line. Returns only after a
// failure, with the exit status.
int tool_become_helper(const char *helper, const struct cli_call *call);
// The main function of such a helper, whose subcommands are under `root`. It records their events.
int tool_run_helper(const struct cli_command *root, int argc, char **argv,
                    int (*run)(const struct cli_call *call));

// tool_outcome.c. A sentence each, on standard error or output.
void tool_say(const char *format, ...) __attribute__((format(printf, 1, 2)));
// Both record a warning (fs/protocol/command_warning.h), and the command continues. The first is
// printed as tool_say does; the second on standard error and among the errors, without a code.
void tool_say_warning(const char *format, ...) __attribute__((format(printf, 1, 2)));
void tool_warn(const char *format, ...) __attribute__((format(printf, 1, 2)));
// One line of the notes of an import (hypervisor/storage/notes.h).
void tool_say_note(const char *line, size_t length);
// With CODE_USAGE. Returns TOOL_EXIT_USAGE.
int tool_refuse(const char *format, ...) __attribute__((format(printf, 1, 2)));
// Returns TOOL_EXIT_FAILURE.
int tool_fail(int code, const char *format, ...) __attribute__((format(printf, 2, 3)));
// The same with the sentence of `why`, and with its code if it has one.
int tool_fail_why(int fallback, const struct text *why);
// The exit status for the result of an operation. It reports a failure as tool_fail_why does, or
// with CODE_USAGE as tool_refuse.
int tool_conclude(bool is_done, int fallback, const struct text *why);
// Prints the remarks of an operation.
extern const struct remarks tool_remarks;

// --json of a verb that has nothing else to show: the sentences are kept, and printed with the exit
// status. That is returned, or a failure if standard output could not be written.
void tool_outcome_keep(void);
int tool_outcome_end(int status);
// Adds a member to that result, and takes `value` over. False without --json.
bool tool_outcome_add(const char *name, struct json_object *value);

extern const struct cli_command tool_cpu_command;

// For --here: the folder in /run/lunvm of this host's instance of that VM, or of its standby. Does
// not read the volume. Returns the exit status.
int tool_find_here(const char *name, char folder[PATH_MAX]);
// For verbs whose first argument is a machine: `work` gets it loaded, and returns the
// exit status.
int tool_on_vm(const struct cli_call *call,
               int (*work)(struct vm *vm, const struct tool_options *options));
// The same, after tool_parse().
int tool_on_target(const struct tool_options *options,
                   int (*work)(struct vm *vm, const struct tool_options *options));

// For the folder screen. False with one sentence in `why` if the VM has no screen.
bool tool_check_screen(const struct vm *vm, struct text *why);
extern const struct cli_command tool_screenshot_command, tool_sendkey_command, tool_view_command;

// An array with the capacity of each disk as the guest sees it, null where unknown; the caller's.
struct json_object *tool_disk_capacities(const struct vm *vm);

// tool_create.c. `lunvm import` of disks alone.
int tool_import_disks(const struct cli_call *call);

// tool_backup.c: `lunvm restore NAME FILE...`.
int tool_restore_backup(const struct cli_call *call);
extern const struct cli_command tool_verify_command;

extern const struct cli_command tool_host_shutdown_command, tool_host_start_command,
    tool_link_command, tool_rename_command;
extern const struct cli_command tool_label_command, tool_nic_command, tool_template_command;
// hypervisor/tool/import. Becomes lunvm-import unless the call names disks alone; then it returns
// CLI_CONTINUE. Any other result is the exit status.
int tool_import_hand_over(const struct cli_call *call);
// hypervisor/tool/inventory. The rows of `lunvm host list --json`, which are the caller's; NULL if
// the hosts are unknown. `problem` gets a sentence then, and if the volumes cannot be read.
struct json_object *tool_hosts_describe(bool counts_vms, struct text *problem);
extern const struct cli_command tool_hosts_command, tool_notes_command, tool_passthrough_command,
    tool_users_command, tool_watch_command;
// hypervisor/tool/ha
extern const struct cli_command tool_ha_command, tool_host_remove_command, tool_maintenance_command,
    tool_rebalance_command, tool_volume_command;
extern const struct cli_command tool_addresses_command, tool_attach_command, tool_disk_add_command,
    tool_disk_detach_command, tool_nic_add_command, tool_nic_remove_command, tool_backup_command,
    tool_balance_command, tool_cancel_command, tool_clone_command, tool_console_command,
    tool_create_command, tool_define_command, tool_delete_command, tool_detach_command,
    tool_declare_command, tool_drain_command, tool_edit_command, tool_freeze_command,
    tool_import_command, tool_list_command, tool_listen_command, tool_migrate_command,
    tool_move_storage_command, tool_pause_command, tool_reset_command, tool_resize_command,
    tool_restore_command, tool_resume_command, tool_run_command, tool_save_command,
    tool_set_command, tool_show_command, tool_snapshot_command, tool_start_command,
    tool_stop_command, tool_thaw_command, tool_unpack_command;

// From now on this process and its children complete the declarations whose commands have died.
void tool_declare_offer_completion(const struct cli_program *program);
