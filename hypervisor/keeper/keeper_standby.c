// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/keeper/keeper_standby.h"

#include <event2/event.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "hypervisor/errors/codes.h"
#include "hypervisor/keeper/keeper_state.h"
#include "hypervisor/link/link.h"
#include "hypervisor/link/moving/arrival.h"
#include "hypervisor/link/moving/mover.h"
#include "hypervisor/vm/events/vm_event.h"
#include "hypervisor/vm/log/vm_log.h"

enum { ASK_EVERY_MS = 100, LOCK_EVERY_MS = 5000 };

static void give_up(struct keeper *keeper, const char *reason)
{
    struct text *why = &keeper->move.arrival->why;
    if (why->length == 0)
        text_fail(why, CODE_STANDBY, "the standby ends: %s", reason);
    keeper_stop_timer(&keeper->standby.timer);
    keeper_cut(keeper, END_POWER_OFF);
}

// The primary may have saved UEFI variables of a later epoch.
static void take_over(struct keeper *keeper)
{
    keeper_stop_timer(&keeper->standby.timer);
    keeper_nvram_save_again(keeper);
    keeper_order(keeper, ORDER_STAY, 0);
    unlinkat(keeper->vm->here, VM_RUN_STANDBY, 0);
    keeper->primary.since_s = time(NULL);
    vm_log("the standby has taken over from %s", keeper->move.arrival->name);
    vm_event(keeper->vm->directory, keeper->vm->id, EVENT_WARNING, "ft.failover",
             "continues on this host, where its standby has taken over");
}

static void ask(int none, short what, void *context)
{
    struct keeper *keeper = context;
    (void)none, (void)what;
    if (keeper_is_ending(keeper) || !keeper_life_is_alive(keeper))
        return;
    enum hand_over_outcome outcome = hand_over_succeed(&keeper->move.hand_over);
    if (outcome == HAND_OVER_OURS)
        take_over(keeper);
    else if (outcome == HAND_OVER_LOST)
        give_up(keeper, "the VM has continued without it, or was stopped");
}

// Only a follower that has exited well has left the memory and the state of one epoch.
void keeper_standby_hear_child(struct keeper *keeper)
{
    struct keeper_standby *standby = &keeper->standby;
    int waited;
    if (standby->follower == 0 || waitpid(standby->follower, &waited, WNOHANG) != standby->follower)
        return;
    standby->follower = 0;
    if (!WIFEXITED(waited) || WEXITSTATUS(waited) != EXIT_SUCCESS) {
        give_up(keeper, "it has no checkpoint");
        return;
    }
    keeper_start_timer(keeper, &standby->timer, ASK_EVERY_MS, ask);
    event_active(standby->timer, EV_TIMEOUT, 0);
}

// The lock keeps others from booting the VM when the primary has died. It can be lost in a fence of
// this host. The primary then does better with a new standby.
static void check_lock(int none, short what, void *context)
{
    struct keeper *keeper = context;
    TEXT(ignored, 1); // giving up logs it
    (void)none, (void)what;
    if (vm_lock_share(keeper->vm, &ignored))
        return;
    keeper_standby_hear_child(keeper);
    if (keeper->standby.follower != 0)
        give_up(keeper, "it has lost the VM's lock");
}

_Noreturn static void follow(struct keeper *keeper, struct arrival *arrival)
{
    close(keeper->started);
    bool is_loaded = keeper->life.engine->receive(&keeper->life, arrival, keeper->vm);
    if (!is_loaded)
        vm_log_failure(&arrival->why);
    arrival_end(arrival);
    _exit(is_loaded ? EXIT_SUCCESS : EXIT_FAILURE);
}

void keeper_standby_begin(struct keeper *keeper)
{
    struct arrival *arrival = keeper->move.arrival;
    keeper_move_expect(keeper);
    pid_t follower =
        hand_over_can_succeed(&keeper->move.hand_over, &arrival->why) ? mover_fork() : -1;
    if (follower == 0)
        follow(keeper, arrival);
    if (follower < 0) {
        give_up(keeper, "this host is out of memory or processes");
        return;
    }
    keeper->standby.follower = follower;
    link_close(&arrival->from);
    keeper_start_timer(keeper, &keeper->standby.timer, LOCK_EVERY_MS, check_lock);
    keeper_tell_started(keeper);
}

void keeper_standby_end(struct keeper *keeper)
{
    struct keeper_standby *standby = &keeper->standby;
    if (!keeper_is_standby(keeper))
        return;
    // A VM process that has refused the VM has told the follower why, which passes that on. After
    // any other end the follower would confirm checkpoints that nobody can run.
    bool has_refused = keeper_get_core(keeper).end == END_DIED && WIFEXITED(keeper->waited);
    if (standby->follower != 0 && !has_refused)
        kill(standby->follower, SIGKILL);
    if (standby->follower != 0)
        waitpid(standby->follower, NULL, 0);
    standby->follower = 0;
    give_up(keeper, "it was stopped, or its VM process has died");
}
