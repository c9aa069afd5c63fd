// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/keeper/keeper_lock.h"

#include <event2/event.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/host/descriptors.h"
#include "base/host/socket_files.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/protocol/mount_health.h"
#include "hypervisor/keeper/keeper_state.h"
#include "hypervisor/link/moving/mover.h"
#include "hypervisor/vm/log/vm_log.h"
#include "hypervisor/vm/status/run_record.h"

enum { QUICK_TRIES = 10, REST_S_MAX = 10 };

// --- the child -----------------------------------------------------------------------------------

// lunfsd restores no export whose disk another host has used. Without disks, the record decides.
static bool is_rightful(const void *context)
{
    const struct keeper *keeper = context;
    struct run_record record;
    for (unsigned i = 0; i < keeper->exports.count; i++) {
        CLEANUP_JSON struct json_object *export = disk_exports_find(&keeper->exports, i);
        if (export == NULL)
            return false;
    }
    return keeper->exports.count > 0 ||
           (run_record_read(keeper->vm, &record) &&
            (*record.group == '\0' || strcmp(record.group, keeper->runner.group) == 0));
}

// Sends a byte if the VM has its lock, and with it the descriptor if that is a new one.
_Noreturn static void take(const struct keeper *keeper, int parent)
{
    TEXT(ignored, 1); // the descriptor has not survived
    descriptors_keep_only((const int[]){parent, keeper->vm->lock}, 2);
    bool is_held = vm_lock_share(keeper->vm, &ignored);
    int file = is_held ? -1 : vm_lock_if(keeper->vm, &keeper->runner, is_rightful, keeper);
    if (file >= 0)
        run_record_reopen(keeper->vm, &keeper->runner);
    if (is_held || file >= 0)
        socket_files_send(parent, &(struct iovec){(char[]){0}, 1}, 1, &file, file >= 0, 0);
    _exit(EXIT_SUCCESS);
}

// --- the supervisor ------------------------------------------------------------------------------

static void forget_taker(struct keeper_lock *lock)
{
    close(event_get_fd(lock->answer));
    event_free(lock->answer);
    lock->answer = NULL;
    kill(lock->taker, SIGKILL);
}

static void adopt(struct keeper *keeper, int file)
{
    close(keeper->vm->lock);
    keeper->vm->lock = file;
    keeper_hold_renew_lock(keeper);
    vm_log("the VM has its lock again");
}

static void on_answer(int socket, short what, void *context)
{
    struct keeper *keeper = context;
    struct keeper_lock *lock = &keeper->lock;
    char byte;
    int file = -1;
    (void)what;
    bool is_held = socket_files_receive(socket, &byte, 1, &file, 1, MSG_DONTWAIT);
    forget_taker(lock);
    // The VM may have moved to another volume meanwhile, or may be handing its lock over.
    bool is_current =
        lock->examined == keeper->vm->lock && !keeper_move_is_under_way(&keeper->move);
    if (file >= 0 && is_current)
        adopt(keeper, file);
    else if (file >= 0)
        close(file);
    if (!is_held && lock->misses == 0)
        vm_log("the VM has lost its lock; it is taken again as soon as this host has the disks");
    lock->misses = is_held ? 0 : lock->misses + 1;
    lock->rest_s = lock->misses < QUICK_TRIES ? 0 : REST_S_MAX;
    lock->is_due |= !is_held || !is_current;
}

static bool has_taker(struct keeper_lock *lock)
{
    if (lock->taker != 0 && lock->answer == NULL && waitpid(lock->taker, NULL, WNOHANG) != 0)
        lock->taker = 0;
    return lock->taker != 0;
}

static void begin_if_due(struct keeper *keeper)
{
    struct keeper_lock *lock = &keeper->lock;
    int pair[2];
    if (has_taker(lock) || !lock->is_due || keeper_move_is_under_way(&keeper->move) ||
        socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, pair) != 0)
        return;
    pid_t child = mover_fork();
    if (child == 0)
        take(keeper, pair[1]);
    close(pair[1]);
    if (child < 0) {
        close(pair[0]);
        return;
    }
    lock->taker = child;
    lock->examined = keeper->vm->lock;
    lock->is_due = false;
    lock->answer = keeper_watch(keeper, keeper->base, pair[0], on_answer);
}

void keeper_lock_check(struct keeper *keeper)
{
    keeper->lock.is_due = true;
    keeper->lock.rest_s = 0;
    begin_if_due(keeper);
}

// A guest that stays connected through a restart of the daemon reports nothing.
void keeper_lock_tick(struct keeper *keeper)
{
    struct keeper_lock *lock = &keeper->lock;
    uint64_t daemons = mount_health_stamp();
    if (daemons != lock->daemons) {
        lock->daemons = daemons;
        keeper_lock_check(keeper);
    } else if (lock->rest_s > 0) {
        lock->rest_s--;
    } else {
        begin_if_due(keeper);
    }
}

void keeper_lock_end(struct keeper *keeper)
{
    if (keeper->lock.answer != NULL)
        forget_taker(&keeper->lock);
}
