// SPDX-License-Identifier: Apache-2.0
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/progress.h"
#include "base/text.h"
#include "hypervisor/engine/engine.h"
#include "hypervisor/errors/relay.h"
#include "hypervisor/keeper/keeper.h"
#include "hypervisor/link/moving/arrival.h"
#include "hypervisor/link/moving/saved_state.h"
#include "hypervisor/manage/cluster/stale_claims.h"
#include "hypervisor/manage/cluster/start_checks.h"
#include "hypervisor/manage/host/local_vms.h"
#include "hypervisor/manage/host/systemd_scope.h"
#include "hypervisor/manage/memory/pool.h"
#include "hypervisor/operations/boot/pending.h"
#include "hypervisor/store/locks.h"
#include "hypervisor/tool/tool_engine.h"
#include "hypervisor/tool/tool_firmware.h"
#include "hypervisor/tool/tool_protected.h"
#include "hypervisor/vm/card_pool.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/catalog/vm_uses.h"
#include "hypervisor/vm/events/vm_event.h"
#include "hypervisor/vm/hardware/bridge.h"
#include "hypervisor/vm/log/vm_log.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/nvram/uefi_files.h"
#include "hypervisor/vm/status/run_record.h"
#include "hypervisor/vm/vm.h"

enum { LOG_BYTES = 4096 }; // how much of a failed start's log is shown

static bool settle_pending(struct vm *next, struct text *why)
{
    return pending_settle(next, &tool_remarks, why);
}

// What the keeper says goes to a file that outlives this terminal.
static int open_log(const struct vm *vm)
{
    char path[VM_RUN_PATH_BYTES];
    vm_run_path(vm, "log", path);
    return open(path, O_RDWR | O_CREAT | O_TRUNC | O_APPEND | O_CLOEXEC, 0600);
}

_Noreturn static void keep(struct vm *vm, struct arrival *arrival, int log, int started)
{
    int nothing = open("/dev/null", O_RDWR | O_CLOEXEC);
    setsid();
    progress_drop_descriptor();
    store_lock_close_inherited();
    if (nothing < 0 || dup2(nothing, STDIN_FILENO) < 0 || dup2(nothing, STDOUT_FILENO) < 0 ||
        dup2(log, STDERR_FILENO) < 0 || chdir("/") != 0)
        _exit(TOOL_EXIT_FAILURE);
    vm_log_begin();
    TEXT(why, 500);
    local_vm_register(vm);
    if (!systemd_scope_enter(vm, &why))
        vm_log("the VM has no systemd scope, so a host shutdown may cut its power: %s", why.bytes);
    static const struct keeper_upcalls upcalls = {memory_pool_admit, settle_pending};
    keeper_run(vm, arrival, started, &upcalls);
}

// The code of the first line that has one.
static int find_cause(const char *bytes)
{
    char copy[LOG_BYTES];
    int code = CODE_NONE;
    text_copy(copy, sizeof(copy), bytes);
    for (char *rest = copy; rest != NULL && code == CODE_NONE;)
        code = relay_take_code(strsep(&rest, "\n"));
    return code != CODE_NONE ? code : CODE_START;
}

// Returns the code of the cause, which is also given to the lines that have none.
static int show(int log)
{
    char bytes[LOG_BYTES] = "", *rest = bytes, *line;
    if (pread(log, bytes, sizeof(bytes) - 1, 0) < 0)
        return CODE_START;
    int cause = find_cause(bytes);
    while ((line = strsep(&rest, "\n")) != NULL) {
        int code = relay_take_code(line);
        if (*line != '\0')
            tool_fail(code != CODE_NONE ? code : cause, "%s", vm_log_text_of(line));
    }
    return cause;
}

int tool_launch(struct vm *vm, struct arrival *arrival)
{
    int pair[2], log = open_log(vm);
    char byte;
    if (log < 0 || socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) != 0)
        return tool_fail(CODE_HOST_RESOURCES, "/run/lunvm: %s", strerror(errno));
    fflush(NULL);
    pid_t child = fork();
    if (child < 0)
        return tool_fail(CODE_HOST_RESOURCES, "cannot start the VM supervisor: %s",
                         strerror(errno));
    if (child == 0)
        keep(vm, arrival, log, pair[1]);
    close(pair[1]);
    if (arrival != NULL) // it is the keeper's
        arrival_end(arrival);
    if (read(pair[0], &byte, 1) == 1)
        return TOOL_EXIT_OK;
    return tool_fail(show(log), "%s: the VM failed to start", vm->name);
}

static bool settle(struct vm *vm, struct text *why)
{
    return start_checks_pass(vm, START_NOW, why) && vm_settle_here(vm, why) &&
           memory_pool_admit(vm, why) && card_pool_claim(vm, vm_id_find, why) &&
           tool_settle_baseline(vm, why);
}

// A supervisor that died with its host, or was killed, could not say so itself.
static void record_lost_run(const struct vm *vm)
{
    struct run_record record;
    run_record_read(vm, &record);
    if (record.end == RUN_OPEN)
        vm_event(vm->directory, vm->id, EVENT_ERROR, "vm.crash",
                 "had crashed on %s: that host failed, or the VM's supervisor was killed",
                 record.node);
}

// The supervisor says the same, but only in its log.
static void warn_of_bridges(const struct machine_options *machine)
{
    CLEANUP_PATHS struct paths warnings = {.count = 0};
    for (unsigned i = 0; i < machine->card_count; i++) {
        if (machine->cards[i].tap == NULL)
            bridge_find_warnings(machine->cards[i].bridge, machine->cards[i].vlan, &warnings);
    }
    for (size_t i = 0; i < warnings.count; i++)
        tool_warn("warning: %s", warnings.each[i]);
}

int tool_boot(struct vm *vm, const struct tool_options *options)
{
    TEXT(why, PATH_MAX + 200);
    if (options->is_forced)
        saved_state_release_detached(vm);
    if (!settle(vm, &why))
        return tool_fail_why(CODE_START, &why);
    if (vm_is_saved(vm) && !options->is_forced)
        return tool_fail(CODE_VM_SAVED,
                         "%s: the VM is saved; continue it with `lunvm restore`, or discard the "
                         "saved state and boot it with `lunvm start --force`",
                         vm->name);
    if (!vm_remove_file(vm, VM_STATE) || !vm_remove_file(vm, VM_SPOOL))
        return tool_fail(code_of_errno(errno), "%s: %s", vm->directory, strerror(errno));
    if (vm->machine.hardware.uefi == HARDWARE_UEFI_SECURE && !uefi_has_keys(vm))
        firmware_warn_of_certificates(&vm->machine.hardware, &tool_remarks);
    warn_of_bridges(&vm->machine);
    record_lost_run(vm);
    stale_claims_ask_last_host(vm);
    vm_prepare_for_full_volume(vm);
    return vm_mark_running(vm, &why) ? tool_launch(vm, NULL) : tool_fail_why(CODE_START, &why);
}

static int take_and_start(struct vm *vm, const struct tool_options *options)
{
    TEXT(why, PATH_MAX + 200);
    return vm_take(vm, &why) ? tool_boot(vm, options) : tool_fail_why(CODE_START, &why);
}

int tool_go_on(struct vm *vm, const char *snapshot, const struct tool_options *options)
{
    const struct arrival_wish wish = {snapshot, tool_is_given(options, "eager"),
                                      options->bytes_per_s};
    static struct arrival arrival;
    TEXT(why, PATH_MAX + 200);
    if (!settle(vm, &why) || !vm_mark_running(vm, &why))
        return tool_fail_why(CODE_START, &why);
    if (arrival_open(&arrival, vm, &wish) && engine_of(&vm->machine)->can_receive(&arrival, vm))
        return tool_launch(vm, &arrival);
    arrival_end(&arrival);
    return tool_fail_why(CODE_START, &arrival.why);
}

static int take_and_restore(struct vm *vm, const struct tool_options *options)
{
    TEXT(why, PATH_MAX + 200);
    if (!vm_take(vm, &why))
        return tool_fail_why(CODE_START, &why);
    if (!vm_is_saved(vm))
        return tool_fail(CODE_VM_NOT_SAVED,
                         "%s: the VM has no saved state; boot it with `lunvm start`", vm->name);
    return tool_go_on(vm, NULL, options);
}

int tool_restore(struct vm *vm, const struct tool_options *options)
{
    return tool_protected_start(vm, options, take_and_restore, false);
}

// HA's own start is not checked, because it continues what was running.
static int start(struct vm *vm, const struct tool_options *options)
{
    TEXT(why, 2 * PATH_MAX);
    if (!options->is_forced && !cli_has(options->call, "no-ha") && !vm_uses_check_start(vm, &why))
        return tool_fail(code_or(&why, CODE_START), "%s; or start it with --force", why.bytes);
    int status = tool_protected_start(vm, options, take_and_start, true);
    if (status == TOOL_EXIT_OK)
        pending_warn(vm, &tool_remarks);
    return status;
}

static int run_start(const struct cli_call *call)
{
    return tool_on_vm(call, start);
}

static int restore(struct vm *vm, const struct tool_options *options)
{
    int status =
        options->bytes_per_s != 0 ? tool_engine_require(vm, ENGINE_LAZY_RESTORE) : TOOL_EXIT_OK;
    return status == TOOL_EXIT_OK ? tool_restore(vm, options) : status;
}

static int run_restore(const struct cli_call *call)
{
    if (call->operand_count > 1)
        return tool_restore_backup(call);
    if (cli_has(call, "ignore-time") || cli_has(call, "salvage"))
        return tool_refuse("--%s applies to a backup, not to a saved VM",
                           cli_has(call, "salvage") ? "salvage" : "ignore-time");
    return tool_on_vm(call, restore);
}

// --- command line --------------------------------------------------------------------------------

static const struct cli_option start_options[] = {
    {.name = "force",
     .help = "Boot a saved VM and discard its saved state",
     .details = "Also boot a VM whose disk is the parent of another, which then no longer opens."},
    {0},
};

static const struct cli_option host_options[] = {
    {.name = "any", .help = "Run it on the least busy host that its rules allow"},
    {.name = "on",
     .value = "HOST",
     .help = "Run it on this host (default: the local one)",
     .details =
         "Another host must run 'lunvm host listen'. Placement rules and admission control apply."},
    {0},
};

const struct cli_command tool_start_command = {
    .name = "start",
    .operands = "NAME",
    .summary = "Start a VM in the background",
    .notes = "A VM runs on one node at a time.",
    .examples = "lunvm start web && lunvm console web\n",
    .options = {start_options, host_options, tool_no_ha_options, tool_outcome_options},
    .run = run_start,
};

const struct cli_command tool_restore_command = {
    .name = "restore",
    .operands = "NAME [FILE...]",
    .summary = "Continue a saved VM, or create a VM from backup files",
    .notes = "The files are a full backup and its increments, in any order; - is standard input. "
             "The VM that they create must not exist yet, and is not started.",
    .examples = "lunvm restore web\n"
                "lunvm restore web /backup/web.*\n",
    .options = {tool_restore_options, host_options, tool_no_ha_options, tool_chain_options,
                tool_salvage_options, tool_outcome_options},
    .run = run_restore,
};
