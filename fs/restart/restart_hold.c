// SPDX-License-Identifier: Apache-2.0
#include "fs/restart/restart_hold.h"

#include <stdlib.h>

#include "base/log.h"
#include "base/memory.h"
#include "base/runtime/environment.h"
#include "fs/files/inode_table.h"
#include "fs/files/reaper.h"
#include "fs/locks/range_locks_dlm.h"
#include "fs/volume/volume.h"

// The difference allows for clocks of different rates.
static const uint64_t held_ns = 20000000000, trusted_ns = 18000000000;
static const uint64_t poll_period_ns = 1000000;

enum { VIEWS_OF_A_RESTART = 2 };
// Of the root directory, whose locks no program can take.
enum { TURN_BYTE = 158 };

struct restart_hold {
    struct environment_timer expiry; // first
    struct volume *volume;
    struct range_locks *ranges;
    // For another node.
    uint64_t guest_token; // 0: none
    uint64_t guest_view_count;
    // For this one.
    struct restart_ticket own;
    uint64_t checked_view_count;
    bool is_confirmed;
    bool is_deciding; // about the last worker's descriptors
};

static uint64_t now_ns(const struct restart_hold *hold)
{
    return environment_boot_ns(hold->volume->environment);
}

static void tell_reaper(const struct restart_hold *hold)
{
    if (hold->volume->inodes != NULL && volume_check(hold->volume) == 0)
        reaper_set_paused(inode_table_reaper(hold->volume),
                          hold->guest_token != 0 || hold->is_deciding);
}

// --- for another node ----------------------------------------------------------------------------

static void end_for_guest(struct restart_hold *hold)
{
    if (hold->guest_token == 0)
        return;
    hold->guest_token = 0;
    environment_timer_disarm(hold->volume->environment, &hold->expiry);
    tell_reaper(hold);
    range_locks_dlm_continue(hold->ranges);
}

static void expire(struct environment_timer *timer)
{
    struct restart_hold *hold = (struct restart_hold *)timer;
    log_notice(hold->volume->log, "a restarting node is not back: file locks are granted again");
    end_for_guest(hold);
}

// A request that waits in the lock manager would be granted as soon as the node has left.
static int begin_for_guest(struct restart_hold *hold, uint64_t token)
{
    struct volume *volume = hold->volume;
    while (hold->guest_token != 0 && glimpses_are_served(volume->glimpses)) // its END is under way
        environment_sleep(volume->environment, poll_period_ns);
    if (hold->guest_token != 0 || token == 0)
        return -EBUSY;
    hold->guest_token = token;
    hold->guest_view_count = glimpses_view_count(volume->glimpses);
    environment_timer_arm(volume->environment, &hold->expiry, now_ns(hold) + held_ns);
    tell_reaper(hold);
    range_locks_dlm_pause(hold->ranges);
    while (hold->guest_token == token && glimpses_are_served(volume->glimpses)) {
        if (range_locks_dlm_is_idle(hold->ranges))
            return 0;
        environment_sleep(volume->environment, poll_period_ns);
    }
    return -ECANCELED;
}

// A node that has joined meanwhile knows of no hold.
static int check_for_guest(const struct restart_hold *hold, uint64_t token)
{
    const uint64_t views = glimpses_view_count(hold->volume->glimpses) - hold->guest_view_count;
    return hold->guest_token == token && views <= VIEWS_OF_A_RESTART ? 0 : -ESTALE;
}

ssize_t restart_hold_serve(struct restart_hold *hold, const struct glimpse_question *question)
{
    if (hold == NULL)
        return GLIMPSE_DECLINED;
    if (question->kind == RESTART_GLIMPSE_BEGIN)
        return begin_for_guest(hold, question->argument);
    if (question->kind == RESTART_GLIMPSE_CHECK)
        return check_for_guest(hold, question->argument);
    if (hold->guest_token == question->argument)
        end_for_guest(hold);
    return 0;
}

// --- for this node -------------------------------------------------------------------------------

// A node that waits for its turn is held back, as for any such lock, until the other one's END.
static struct range_lock turn_of(const struct restart_hold *hold)
{
    return (struct range_lock){.inode = hold->volume->geometry.root_inode,
                               .owner = TURN_BYTE,
                               .start = TURN_BYTE,
                               .end = TURN_BYTE,
                               .is_exclusive = true};
}

struct turn {
    struct range_lock_request request; // first
    int result;
};

static void note_turn(struct range_lock_request *request, int result)
{
    ((struct turn *)request)->result = result;
}

static int take_turn(const struct restart_hold *hold)
{
    struct turn turn = {{.lock = turn_of(hold), .waits = true, .done = note_turn}, -EINPROGRESS};
    hold->ranges->operations->lock(hold->ranges, &turn.request);
    while (turn.result == -EINPROGRESS)
        environment_sleep(hold->volume->environment, poll_period_ns);
    return turn.result;
}

// True if all members have agreed, in one view.
static bool ask_all(const struct restart_hold *hold, uint16_t kind)
{
    struct glimpses *glimpses = hold->volume->glimpses;
    const struct glimpse_question question = {.kind = kind, .argument = hold->own.token};
    const uint64_t view_count = glimpses_view_count(glimpses);
    bool all_agree = hold->volume->older_member[0] == '\0';
    for (uint32_t i = 0; i < glimpses_peer_count(glimpses) && all_agree; i++)
        all_agree = glimpse_ask_peer(glimpses, i, true, &question, &(struct glimpse_answer){}) == 0;
    return all_agree && glimpses_view_count(glimpses) == view_count;
}

bool restart_hold_begin(struct restart_hold *hold, struct restart_ticket *ticket)
{
    struct volume *volume = hold->volume;
    *ticket = (struct restart_ticket){};
    if (take_turn(hold) != 0)
        return false;
    hold->own = (struct restart_ticket){.token = environment_random_u64(volume->environment) | 1,
                                        .until_ns = now_ns(hold) + trusted_ns,
                                        .peer_count = glimpses_peer_count(volume->glimpses)};
    if (!ask_all(hold, RESTART_GLIMPSE_BEGIN))
        restart_hold_end(hold);
    *ticket = hold->own;
    return ticket->token != 0;
}

void restart_hold_leave(struct restart_hold *hold)
{
    if (hold->own.token != 0 && volume_check(hold->volume) == 0)
        reaper_leave_all(inode_table_reaper(hold->volume));
}

void restart_hold_adopt(struct restart_hold *hold, struct restart_ticket *ticket)
{
    struct glimpses *glimpses = hold->volume->glimpses;
    hold->own = *ticket;
    *ticket = (struct restart_ticket){};
    hold->is_deciding = hold->own.token != 0;
    tell_reaper(hold);
    hold->checked_view_count = glimpses_view_count(glimpses);
    hold->is_confirmed = hold->own.has_left_cleanly &&
                         glimpses_peer_count(glimpses) == hold->own.peer_count &&
                         ask_all(hold, RESTART_GLIMPSE_CHECK);
    if (hold->own.token != 0 && !restart_hold_keeps_files(hold))
        log_notice(hold->volume->log, "this node's locks were not kept through the restart: it "
                                      "was interrupted or slow, or the members have changed");
}

void restart_hold_note_decided(struct restart_hold *hold)
{
    hold->is_deciding = hold->is_confirmed = false;
    tell_reaper(hold);
}

// The question reaches all members, although the first answer ends the wait.
void restart_hold_end(struct restart_hold *hold)
{
    const struct glimpse_question question = {.kind = RESTART_GLIMPSE_END,
                                              .argument = hold->own.token};
    if (hold->own.token == 0)
        return;
    hold->own = (struct restart_ticket){};
    glimpse_ask_all(hold->volume->glimpses, &question, &(struct glimpse_answer){});
    const struct range_lock turn = turn_of(hold); // held only if the restart is called off
    hold->ranges->operations->unlock(hold->ranges, &turn);
}

bool restart_hold_keeps_files(const struct restart_hold *hold)
{
    return hold != NULL && hold->is_confirmed && now_ns(hold) < hold->own.until_ns &&
           glimpses_view_count(hold->volume->glimpses) == hold->checked_view_count;
}

// Without a witness, a host may have come and gone. Its marks then tell.
bool restart_hold_keeps_locks(const struct restart_hold *hold)
{
    return restart_hold_keeps_files(hold) && hold->own.peer_count > 0;
}

// --- life ----------------------------------------------------------------------------------------

struct restart_hold *restart_hold_new(struct volume *volume, struct range_locks *ranges)
{
    struct restart_hold *hold = memory_new(sizeof(*hold));
    *hold = (struct restart_hold){.expiry.fire = expire, .volume = volume, .ranges = ranges};
    volume->restart_hold = hold;
    return hold;
}

void restart_hold_abandon(struct restart_hold *hold)
{
    if (hold != NULL)
        end_for_guest(hold);
}

void restart_hold_free(struct restart_hold *hold)
{
    if (hold == NULL)
        return;
    environment_timer_disarm(hold->volume->environment, &hold->expiry);
    hold->volume->restart_hold = NULL;
    free(hold);
}
