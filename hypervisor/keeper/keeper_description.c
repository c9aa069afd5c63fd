// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/keeper/keeper_description.h"

#include <signal.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/json.h"
#include "base/text.h"
#include "fs/protocol/mount_health.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/keeper/keeper_devices.h"
#include "hypervisor/keeper/keeper_state.h"
#include "hypervisor/link/moving/mover.h"
#include "hypervisor/vm/events/vm_event.h"
#include "hypervisor/vm/log/vm_log.h"

enum { REST_S = 5, WHY_BYTES = PATH_MAX + 200 };

// Its description is older than what is about to be written.
static void stop_writer(struct keeper_description *description)
{
    if (description->writer != 0 && kill(description->writer, SIGKILL) == 0)
        waitpid(description->writer, NULL, 0);
    description->writer = 0;
}

bool keeper_description_store(struct keeper *keeper, struct text *why)
{
    struct keeper_description *description = &keeper->description;
    stop_writer(description);
    control_socket_resume(keeper->control);
    description->is_due = !vm_save(keeper->vm, keeper->vm->directory, why);
    description->rest_s = 0;
    return !description->is_due;
}

bool keeper_description_is_ours(const struct keeper *keeper)
{
    const struct keeper_lock *lock = &keeper->lock;
    return !keeper_has_left(keeper) && !lock->is_due && lock->answer == NULL &&
           lock->daemons == mount_health_stamp();
}

// Another command may have written the file meanwhile, or the failure may have left it right.
static bool bring_up_to_date(const struct vm *vm, struct text *why)
{
    static struct vm stored;
    TEXT(ignored, 1); // it is replaced
    if (vm_load(&stored, vm->directory, &ignored)) {
        CLEANUP_JSON struct json_object *was = vm_describe(&stored);
        CLEANUP_JSON struct json_object *is = vm_describe(vm);
        vm_unload(&stored);
        if (json_object_equal(was, is) != 0)
            return true;
    }
    return vm_save(vm, vm->directory, why);
}

// Commands that write the file wait for the child, and it does not begin in the middle of one.
static void begin_writer(struct keeper *keeper)
{
    TEXT(ignored, 1); // the first failure was reported
    if (keeper->description.writer != 0 || !keeper_description_is_ours(keeper) ||
        keeper->hold.limit != NULL || keeper->cdrom.is_changing ||
        keeper_devices_find_hindrance(keeper) != NULL)
        return;
    pid_t child = mover_fork();
    if (child == 0)
        _exit(bring_up_to_date(keeper->vm, &ignored) ? EXIT_SUCCESS : EXIT_FAILURE);
    keeper->description.writer = child > 0 ? child : 0;
}

int keeper_description_check(struct keeper *keeper, const char **why)
{
    const struct keeper_description *description = &keeper->description;
    if (!description->is_due)
        return 0;
    if (!description->has_failed)
        begin_writer(keeper);
    *why = "the VM's vm.json is not up to date and cannot be written; if the volume is full, free "
           "some space first";
    return description->writer != 0 ? CONTROL_SOCKET_LATER : -CODE_DESCRIPTION_PENDING;
}

void keeper_description_tick(struct keeper *keeper)
{
    struct keeper_description *description = &keeper->description;
    if (description->rest_s > 0)
        description->rest_s--;
    else if (description->is_due)
        begin_writer(keeper);
}

void keeper_description_hear_child(struct keeper *keeper)
{
    struct keeper_description *description = &keeper->description;
    int waited;
    if (description->writer == 0 ||
        waitpid(description->writer, &waited, WNOHANG) != description->writer)
        return;
    description->writer = 0;
    description->rest_s = REST_S;
    description->is_due = description->has_failed = waited != 0;
    if (!description->is_due)
        vm_log("vm.json is up to date again");
    control_socket_resume(keeper->control);
    keeper_shell_take_commands(keeper);
    description->has_failed = false;
}

void keeper_description_end(struct keeper *keeper)
{
    TEXT(why, WHY_BYTES);
    stop_writer(&keeper->description);
    if (keeper->description.is_due && keeper_description_is_ours(keeper) &&
        !bring_up_to_date(keeper->vm, &why))
        vm_event(keeper->vm->directory, keeper->vm->id, EVENT_WARNING, "vm.description",
                 "has stopped before its description could be updated, so it may still have a "
                 "device that was detached: %s",
                 why.bytes);
}
