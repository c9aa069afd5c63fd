// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/keeper/keeper_tpm.h"

#include <string.h>
#include <sys/wait.h>

#include "base/json.h"
#include "base/text.h"
#include "hypervisor/keeper/keeper_state.h"
#include "hypervisor/vm/log/vm_log.h"

// A command that kills swtpm is repeated for each new one.
enum { RESTARTS_MAX = 3, WHY_BYTES = 300 };

// We keep our ends of the sockets, so that swtpm does not complain when the VM process ends.
bool keeper_tpm_begin(struct keeper *keeper, struct text *why)
{
    struct machine_options *machine = &keeper->vm->machine;
    struct swtpm_process *process = &keeper->tpm.process;
    if (!machine->hardware.has_tpm || process->pid != 0)
        return true;
    keeper->tpm.restart_count = 0;
    bool is_started = swtpm_process_start(process, why);
    machine->files[MACHINE_FILE_TPM_COMMANDS] = process->commands;
    machine->files[MACHINE_FILE_TPM_CONTROL] = process->control;
    return is_started;
}

void keeper_tpm_renew(struct keeper *keeper)
{
    TEXT(why, WHY_BYTES);
    if (!keeper_tpm_begin(keeper, &why))
        vm_log_failure(&why);
}

void keeper_tpm_end(struct keeper *keeper)
{
    swtpm_process_end(&keeper->tpm.process);
}

static void describe_end(int waited, struct text *cause)
{
    if (WIFEXITED(waited))
        text_add(cause, "swtpm exited with status %d", WEXITSTATUS(waited));
    else if (WTERMSIG(waited) != SIGKILL)
        text_add(cause, "swtpm was killed by a signal: %s", strsignal(WTERMSIG(waited)));
    else
        text_add(cause, "swtpm was killed, or has reported an error");
}

static bool restart(struct keeper *keeper)
{
    TEXT(why, WHY_BYTES);
    if (keeper->tpm.restart_count++ >= RESTARTS_MAX)
        return false;
    if (swtpm_process_start(&keeper->tpm.process, &why))
        return true;
    vm_log_failure(&why);
    return false;
}

void keeper_tpm_hear_loss(struct keeper *keeper)
{
    struct swtpm_process *process = &keeper->tpm.process;
    TEXT(cause, WHY_BYTES);
    if (process->pid == 0)
        return;
    describe_end(swtpm_process_end(process), &cause);
    bool is_restarted = restart(keeper);
    vm_log("%s; %s", cause.bytes,
           is_restarted ? "a new one continues with the TPM's state"
                        : "the TPM fails all commands until the VM is reset or migrated");
    const int files[] = {process->commands, process->control};
    engine_order_files(&keeper->life, ORDER_TPM, files, is_restarted ? 2 : 0);
    struct json_object *data = json_object_new_object();
    json_add_text(data, "error", cause.bytes);
    json_add_flag(data, "restarted", is_restarted);
    control_socket_announce(keeper->control, "TPM_ERROR", data);
}
