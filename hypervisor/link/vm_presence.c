// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/link/vm_presence.h"

#include <errno.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/local_socket.h"
#include "base/host/node_name.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/far_group.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/status/run_record.h"
#include "hypervisor/vm/vm.h"

// This host is asked without corosync, which it may not have.
static bool has_supervisor(const struct vm *vm, const struct run_record *record)
{
    char control[VM_RUN_PATH_BYTES], standby[VM_RUN_PATH_BYTES];
    if (!node_name_is_own(record->node))
        return far_group_has_member(record->group);
    vm_run_path(vm, "control", control);
    vm_run_path(vm, VM_RUN_STANDBY, standby);
    CLEANUP_CLOSE int socket =
        access(standby, F_OK) != 0 ? local_socket_connect_at_once(control) : -1;
    return (socket >= 0 || socket == -EAGAIN) && !vm_run_is_of_other(vm);
}

bool vm_presence_find(const struct vm *vm, struct vm_runner *runner)
{
    struct run_record record;
    vm_find_runner(vm, runner);
    if (runner->is_running)
        return false;
    run_record_read(vm, &record);
    if (record.end != RUN_OPEN || !has_supervisor(vm, &record))
        return false;
    runner->is_running = true;
    text_copy(runner->node, sizeof(runner->node), record.node);
    text_copy(runner->group, sizeof(runner->group), record.group);
    return true;
}

static bool catch_up(struct vm *vm)
{
    CLEANUP_FREE struct vm *now = memory_new(sizeof(*now));
    char directory[PATH_MAX];
    TEXT(ignored, 1);
    if (!vm_id_follow(vm, directory, &ignored) || !vm_find(now, directory, &ignored))
        return false;
    text_copy(vm->directory, sizeof(vm->directory), now->directory);
    vm->name = vm->directory + (now->name - now->directory);
    vm->inode = now->inode;
    return true;
}

// The path is checked after the look, so that the answer is about this VM.
bool vm_presence_follow(struct vm *vm, struct vm_runner *runner)
{
    do {
        bool lacks_lock = vm_presence_find(vm, runner);
        if (!vm_id_has_left(vm))
            return lacks_lock;
    } while (catch_up(vm));
    *runner = (struct vm_runner){.is_running = false};
    return false;
}

bool vm_presence_check_gone(const struct vm *vm, struct text *why)
{
    struct vm_runner runner;
    if (!vm_presence_find(vm, &runner))
        return true;
    text_fail(why, CODE_BUSY,
              "%s: the VM is running on %s, which has left the volume; try again when that host "
              "has rejoined, or stop the VM first",
              vm->name, runner.node);
    return false;
}

bool vm_presence_take_stopped(struct vm *vm, struct text *why)
{
    return vm_take(vm, why) && vm_presence_check_gone(vm, why);
}
