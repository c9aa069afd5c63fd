// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/keeper/keeper_freeze.h"

#include <event2/event.h>
#include <string.h>

#include "base/check.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/keeper/keeper_state.h"
#include "hypervisor/link/control_call.h"
#include "hypervisor/link/moving/arrival.h"
#include "hypervisor/link/side_loop.h"
#include "hypervisor/vm/log/vm_log.h"

enum {
    LIMIT_S = 60,
    RETRY_S = 3,
    CHECK_KEPT_S = 30,
    FAILOVER_CHECKS = 3,
    PAUSE_DELAY_S = 5,
    PAUSED_S = 3,
    // For the agent of a port that is closed: it may be starting, and QEMU may tell that a second
    // late.
    LATE_AGENT_MS = 1000,
};

// What clients wait for (control_socket_config).
enum {
    ANSWER_FREEZE = 1024,
    ANSWER_TURN, // of a second fs-freeze, which learns whether the agent answers at all
    ANSWER_OWN_THAW,
    ANSWER_THAW,
};

static const char busy[] = "another command is freezing or thawing the guest; try again";

static void keep_ticking(const struct keeper_freeze *freeze)
{
    bool has_work =
        freeze->stage != FREEZE_IDLE || freeze->is_owed || freeze->is_kept || freeze->doubts > 0;
    if (has_work && !evtimer_pending(freeze->ticks, NULL))
        CHECK(evtimer_add(freeze->ticks, &(struct timeval){.tv_sec = 1}) == 0);
}

static void enter(struct keeper *keeper, enum freeze_stage stage)
{
    static const char *const commands[] = {[FREEZE_PROBING] = "guest-fsfreeze-status",
                                           [FREEZE_FREEZING] = "guest-fsfreeze-freeze",
                                           [FREEZE_THAWING] = "guest-fsfreeze-thaw",
                                           [FREEZE_CHECKING] = "guest-fsfreeze-status"};
    struct keeper_freeze *freeze = &keeper->freeze;
    char folder[VM_RUN_PATH_BYTES];
    TEXT(path, VM_RUN_PATH_BYTES + 10);
    if (freeze->stage == FREEZE_IDLE)
        freeze->busy_s = freeze->paused_s = 0;
    freeze->stage = stage;
    freeze->seconds = 0;
    keep_ticking(freeze);
    keeper_get_folder(keeper, folder);
    text_add(&path, "%s/agent", folder);
    // Only a new freeze is given up early, and never a thaw.
    bool is_hopeless = stage == FREEZE_PROBING && freeze->lacks_agent;
    if (commands[stage] != NULL)
        agent_line_ask(&freeze->agent, path.bytes, commands[stage],
                       is_hopeless ? LATE_AGENT_MS : AGENT_SYNC_MS);
    else if (stage == FREEZE_IDLE)
        agent_line_close(&freeze->agent);
}

static void begin_thaw(struct keeper *keeper)
{
    struct keeper_freeze *freeze = &keeper->freeze;
    freeze->is_owed = freeze->is_owed || freeze->is_kept;
    freeze->is_kept = false;
    freeze->client = 0;
    enter(keeper, FREEZE_THAWING);
}

static void note_thawed(struct keeper_freeze *freeze)
{
    if (freeze->is_overdue)
        vm_log("the guest's file systems are thawed");
    freeze->is_owed = freeze->is_overdue = freeze->is_kept = false;
    freeze->doubts = 0;
}

// --- what the agent says -------------------------------------------------------------------------
// A client that is answered may send its next command at once, so each stage is entered before.

static bool says_frozen(struct json_object *status)
{
    return strcmp(json_object_get_string(status), "frozen") == 0;
}

static void answer_count(const struct keeper *keeper, int awaited, int count)
{
    CLEANUP_JSON struct json_object *result = json_object_new_object();
    json_add_signed(result, "count", count);
    control_socket_answer(keeper->control, awaited, result);
}

// What another program has frozen stays so.
static void hear_probe(struct keeper *keeper, struct json_object *status, const struct text *why)
{
    struct keeper_freeze *freeze = &keeper->freeze;
    CLEANUP_JSON struct json_object *result = json_object_new_object();
    bool is_frozen = status != NULL && says_frozen(status);
    if (status != NULL && !is_frozen)
        note_thawed(freeze);
    freeze->is_owed = status != NULL && !is_frozen && freeze->client != 0;
    enter(keeper, freeze->is_owed ? FREEZE_FREEZING : FREEZE_IDLE);
    json_add_flag(result, "frozen_before", true);
    if (status == NULL)
        control_socket_fail(keeper->control, ANSWER_FREEZE, why->code, why->bytes);
    else if (is_frozen && freeze->is_to_keep)
        control_socket_fail(keeper->control, ANSWER_FREEZE, CODE_PROGRAM_FAILED,
                            "the guest's file systems are already frozen");
    else if (is_frozen)
        control_socket_answer(keeper->control, ANSWER_FREEZE, result);
}

// A freeze that has not been answered may be done yet, and one that has failed may be half done.
static void hear_freeze(struct keeper *keeper, struct json_object *count, const struct text *why)
{
    struct keeper_freeze *freeze = &keeper->freeze;
    if (count == NULL || freeze->client == 0) {
        begin_thaw(keeper);
        control_socket_fail(keeper->control, ANSWER_FREEZE, why->code, why->bytes);
        return;
    }
    freeze->count = json_object_get_int(count);
    freeze->is_kept = freeze->is_to_keep;
    freeze->is_owed = !freeze->is_kept;
    enter(keeper, freeze->is_kept ? FREEZE_IDLE : FREEZE_FROZEN);
    answer_count(keeper, ANSWER_FREEZE, freeze->count);
}

static void fail_own_thaw(const struct keeper *keeper, const char *cause)
{
    TEXT(why, sizeof(keeper->freeze.failure) + 200);
    bool is_owed = keeper->freeze.is_owed;
    text_add(&why, "the thaw failed: %s; the guest's file systems %s", cause,
             is_owed ? "may still be frozen, and are thawed as soon as its agent allows it"
                     : "are not frozen now, but may have changed during the snapshot");
    control_socket_fail(keeper->control, ANSWER_OWN_THAW, is_owed ? CODE_STILL_FROZEN : CODE_THAW,
                        why.bytes);
}

// Only the thaw tells whether the freeze has held: Windows ends one by itself after 10 s, and an
// agent that has lost it thaws nothing.
static void hear_thaw(struct keeper *keeper, struct json_object *count, const struct text *why)
{
    struct keeper_freeze *freeze = &keeper->freeze;
    if (count == NULL) {
        text_copy(freeze->failure, sizeof(freeze->failure), why->bytes);
        enter(keeper, freeze->is_owed ? FREEZE_CHECKING : FREEZE_IDLE);
        control_socket_fail(keeper->control, ANSWER_THAW, why->code, why->bytes);
        return;
    }
    note_thawed(freeze);
    enter(keeper, FREEZE_IDLE);
    if (json_object_get_int(count) == 0 && freeze->count > 0)
        fail_own_thaw(keeper, "no file system was frozen any more");
    answer_count(keeper, ANSWER_OWN_THAW, json_object_get_int(count));
    answer_count(keeper, ANSWER_THAW, json_object_get_int(count));
}

static void hear_check(struct keeper *keeper, struct json_object *status)
{
    struct keeper_freeze *freeze = &keeper->freeze;
    if (status != NULL && !says_frozen(status))
        note_thawed(freeze);
    if (freeze->is_owed && !freeze->is_overdue)
        vm_log("cannot thaw the guest's file systems, and will keep trying: %s", freeze->failure);
    freeze->is_overdue = freeze->is_owed;
    if (freeze->doubts > 0) {
        freeze->is_owed = status != NULL;
        freeze->doubts = status != NULL ? 0 : freeze->doubts - 1;
    }
    enter(keeper, FREEZE_IDLE);
    fail_own_thaw(keeper, freeze->failure);
}

static void hear_agent(void *context, struct json_object *result, const struct text *why)
{
    struct keeper *keeper = context;
    enum freeze_stage stage = keeper->freeze.stage;
    if (stage == FREEZE_PROBING)
        hear_probe(keeper, result, why);
    else if (stage == FREEZE_FREEZING)
        hear_freeze(keeper, result, why);
    else if (stage == FREEZE_THAWING)
        hear_thaw(keeper, result, why);
    else
        hear_check(keeper, result);
    control_socket_fail(keeper->control, ANSWER_TURN, result != NULL ? CODE_BUSY : why->code,
                        result != NULL ? busy : why->bytes);
    control_socket_resume(keeper->control);
}

// --- commands ------------------------------------------------------------------------------------

int keeper_freeze_begin(struct keeper *keeper, struct json_object *arguments, const char **why)
{
    struct keeper_freeze *freeze = &keeper->freeze;
    *why = busy;
    if (freeze->stage == FREEZE_FROZEN)
        return -CODE_BUSY;
    if (freeze->stage == FREEZE_IDLE && freeze->is_owed)
        begin_thaw(keeper);
    if (freeze->stage != FREEZE_IDLE)
        return ANSWER_TURN;
    freeze->client = control_socket_get_caller(keeper->control);
    freeze->is_to_keep = json_flag(arguments, "keep");
    freeze->doubts = 0;
    enter(keeper, FREEZE_PROBING);
    return ANSWER_FREEZE;
}

int keeper_freeze_thaw(struct keeper *keeper, struct json_object *arguments, const char **why)
{
    struct keeper_freeze *freeze = &keeper->freeze;
    bool is_own = json_flag(arguments, "own");
    *why = "the thaw failed: the freeze was ended before, by its time limit, a reset or `lunvm "
           "thaw`; the guest's file systems may have changed during the snapshot";
    if (is_own && (freeze->stage != FREEZE_FROZEN ||
                   freeze->client != control_socket_get_caller(keeper->control)))
        return -CODE_THAW;
    if (freeze->stage != FREEZE_IDLE && freeze->stage != FREEZE_FROZEN)
        return freeze->stage == FREEZE_THAWING ? ANSWER_THAW : CONTROL_SOCKET_LATER;
    begin_thaw(keeper);
    return is_own ? ANSWER_OWN_THAW : ANSWER_THAW;
}

// --- for the rest of the supervisor --------------------------------------------------------------

bool keeper_freeze_is_busy(const struct keeper_freeze *freeze)
{
    return freeze->stage != FREEZE_IDLE && !freeze->is_overdue;
}

bool keeper_freeze_delays_pause(const struct keeper_freeze *freeze)
{
    return keeper_freeze_is_busy(freeze) && freeze->busy_s < PAUSE_DELAY_S;
}

bool keeper_freeze_is_pending(const struct keeper_freeze *freeze)
{
    return freeze->is_owed && (freeze->is_overdue || freeze->stage == FREEZE_IDLE ||
                               (freeze->stage == FREEZE_FREEZING && freeze->client == 0));
}

void keeper_freeze_describe(const struct keeper *keeper, struct manifest *manifest)
{
    side_loop_enter(keeper->shell.loop);
    manifest->owes_thaw = keeper->freeze.is_owed;
    manifest->is_kept_frozen = keeper->freeze.is_kept;
    side_loop_leave(keeper->shell.loop);
}

static bool is_guest(const struct keeper *keeper, enum keeper_guest state)
{
    const struct keeper_core core = keeper_get_core(keeper);
    return core.phase == PHASE_LIVE && core.guest == state;
}

// A hold pauses the guest too, but only for a moment.
static void give_up_if_paused(struct keeper *keeper)
{
    struct keeper_freeze *freeze = &keeper->freeze;
    TEXT(why, 100);
    freeze->paused_s = is_guest(keeper, GUEST_PAUSED) ? freeze->paused_s + 1 : 0;
    if (freeze->paused_s < PAUSED_S || freeze->stage == FREEZE_IDLE ||
        freeze->stage == FREEZE_FROZEN)
        return;
    agent_line_close(&freeze->agent);
    text_fail(&why, CODE_GUEST_SILENT, "the guest is paused, so its agent cannot respond");
    hear_agent(keeper, NULL, &why);
}

// The guest itself, or a client of its agent, may end a freeze that is kept.
static void tick(int none, short what, void *context)
{
    struct keeper *keeper = context;
    struct keeper_freeze *freeze = &keeper->freeze;
    (void)none, (void)what;
    freeze->seconds++;
    keep_ticking(freeze);
    if (++freeze->busy_s == PAUSE_DELAY_S)
        control_socket_resume(keeper->control);
    give_up_if_paused(keeper);
    if (freeze->stage == FREEZE_FROZEN && freeze->seconds > LIMIT_S) {
        vm_log("a command has kept the guest frozen for %d s; it is thawed", LIMIT_S);
        begin_thaw(keeper);
    }
    if (freeze->stage != FREEZE_IDLE || !is_guest(keeper, GUEST_RUNNING))
        return;
    if (freeze->is_owed && (!freeze->is_overdue || freeze->seconds > RETRY_S))
        begin_thaw(keeper);
    else if (freeze->doubts > 0 || (freeze->is_kept && freeze->seconds >= CHECK_KEPT_S))
        enter(keeper, FREEZE_CHECKING);
}

void keeper_freeze_end_life(struct keeper *keeper)
{
    side_loop_enter(keeper->shell.loop);
    struct event_base *base = side_loop_get_base(keeper->shell.loop);
    struct event *ticks = keeper->freeze.ticks ?: evtimer_new(base, tick, keeper);
    CHECK(ticks != NULL);
    agent_line_close(&keeper->freeze.agent);
    keeper->freeze = (struct keeper_freeze){
        .agent = {.base = base, .done = hear_agent, .context = keeper}, .ticks = ticks};
    side_loop_leave(keeper->shell.loop);
}

// A checkpoint does not say what the primary owed, so a standby that takes over asks the agent.
void keeper_freeze_begin_life(struct keeper *keeper)
{
    const struct arrival *arrival = keeper->move.arrival;
    struct keeper_freeze *freeze = &keeper->freeze;
    side_loop_enter(keeper->shell.loop);
    keeper_freeze_end_life(keeper);
    freeze->lacks_agent = arrival == NULL && !keeper_is_standby(keeper);
    if (keeper_is_standby(keeper)) {
        freeze->doubts = FAILOVER_CHECKS;
    } else if (arrival != NULL) {
        freeze->is_owed = arrival->manifest.owes_thaw;
        freeze->is_kept = arrival->manifest.is_kept_frozen;
    }
    keep_ticking(freeze);
    side_loop_leave(keeper->shell.loop);
}

void keeper_freeze_hear_leave(void *context, uint64_t client)
{
    struct keeper *keeper = context;
    struct keeper_freeze *freeze = &keeper->freeze;
    if (freeze->client != client)
        return;
    freeze->client = 0;
    if (freeze->stage != FREEZE_FROZEN)
        return;
    vm_log("the command that froze the guest has ended; it is thawed");
    begin_thaw(keeper);
}
