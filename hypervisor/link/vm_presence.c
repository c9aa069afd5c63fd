// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/link/vm_presence.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/local_socket.h"
#include "base/host/mount_type.h"
#include "base/host/node_name.h"
#include "base/host/paths.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/far_group.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/status/run_record.h"
#include "hypervisor/vm/vm.h"

static bool answers_here(const struct vm *vm)
{
    char control[VM_RUN_PATH_BYTES], standby[VM_RUN_PATH_BYTES];
    vm_run_path(vm, "control", control);
    vm_run_path(vm, VM_RUN_STANDBY, standby);
    CLEANUP_CLOSE int socket =
        access(standby, F_OK) != 0 ? local_socket_connect_at_once(control) : -1;
    return socket >= 0 || socket == -EAGAIN;
}

// This host is asked without corosync, which it may not have.
static bool has_supervisor(const struct vm *vm, const struct run_record *record)
{
    return node_name_is_own(record->node) ? answers_here(vm) && !vm_run_is_of_other(vm)
                                          : far_group_has_member(record->group);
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

static bool is_same_directory(const struct vm *vm, const struct vm *now)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    mount_type_list_volumes(&volumes);
    const char *volume = paths_find_holder(&volumes, vm->directory);
    return now->inode == vm->inode && volume != NULL &&
           volume == paths_find_holder(&volumes, now->directory);
}

// The ID is not enough: the original of an adopted volume has a VM with it too.
static bool catch_up(struct vm *vm, const struct vm_runner *last)
{
    CLEANUP_FREE struct vm *now = memory_new(sizeof(*now));
    struct vm_runner runner;
    char directory[PATH_MAX];
    TEXT(ignored, 1); // the caller then asks the supervisor
    if (!vm_id_follow(vm, directory, &ignored) || !vm_find(now, directory, &ignored))
        return false;
    vm_presence_find(now, &runner);
    bool is_same_run =
        last->is_running && runner.is_running && strcmp(last->group, runner.group) == 0;
    if (!is_same_run && !is_same_directory(vm, now))
        return false;
    text_copy(vm->directory, sizeof(vm->directory), now->directory);
    vm->name = vm->directory + (now->name - now->directory);
    vm->inode = now->inode;
    return true;
}

// A later VM with the same name and inode has the same run folder.
static bool still_runs(const struct vm *vm, const struct vm_runner *last)
{
    char link[VM_RUN_PATH_BYTES], id[PERSISTENT_ID_BYTES] = "";
    vm_run_path(vm, VM_RUN_ID, link);
    bool is_of_other = readlink(link, id, sizeof(id) - 1) > 0 && strcmp(id, vm->id) != 0;
    return (node_name_is_own(last->node) && !is_of_other && answers_here(vm)) ||
           far_group_has_member(last->group);
}

// The path is checked after the look, so that the answer is about this VM. No search finds it in
// the middle of a relocation, or while any volume fails, so then its supervisor decides.
bool vm_presence_follow(struct vm *vm, struct vm_runner *runner)
{
    const struct vm_runner last = *runner;
    do {
        bool lacks_lock = vm_presence_find(vm, runner);
        if (!vm_id_has_left(vm))
            return lacks_lock;
    } while (catch_up(vm, &last));
    *runner = last;
    runner->is_running = last.is_running && still_runs(vm, &last);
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
