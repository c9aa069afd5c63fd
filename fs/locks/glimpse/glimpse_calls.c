// SPDX-License-Identifier: Apache-2.0
// This node's questions.
#include <string.h>
#include <sys/param.h>

#include "fs/locks/cluster_lock.h"
#include "fs/locks/glimpse/glimpse_state.h"
#include "fs/locks/interruptible.h"
#include "fs/locks/lock_types.h"
#include "fs/volume/volume.h"

// A stalled peer may need a block from the LUN, or be cut off too. The look may be part of an open,
// so it then takes the lock, and with it starts the countdown of rule 49.
static const uint64_t patience_ns = 1000000000;

struct glimpse_call {
    struct environment_timer deadline; // first
    LIST_ENTRY(glimpse_call) link;
    struct glimpses *glimpses;
    uint64_t id;
    uint64_t peers;   // that have not declined yet
    uint64_t writers; // those of them that are waited for while they can reach the LUN
    struct glimpse_answer *answer;
    ssize_t result;
    struct wait_queue ended;
};

static uint64_t stalled_peers(const struct glimpses *glimpses)
{
    uint64_t stalled = 0;
    if (glimpses->any_stalled_until_ns == 0)
        return 0;
    uint64_t now_ns = environment_boot_ns(glimpses->volume->environment);
    if (glimpses->any_stalled_until_ns <= now_ns)
        return 0;
    for (unsigned i = 0; i < DLM_NODES_MAX; i++)
        stalled |= glimpses->stalled_until_ns[i] > now_ns ? glimpse_peer_bit(i) : 0;
    return stalled & glimpses->peer_set;
}

bool glimpses_is_any_stalled(const struct glimpses *glimpses)
{
    return glimpses != NULL && stalled_peers(glimpses) != 0;
}

static void end(struct glimpse_call *call, ssize_t result)
{
    call->peers = 0;
    call->result = result;
    wait_queue_wake_all(call->glimpses->volume->scheduler, &call->ended);
}

static void decline(struct glimpse_call *call, uint64_t peers)
{
    if (call->peers != 0 && (call->peers &= ~peers) == 0)
        end(call, GLIMPSE_DECLINED);
}

static void arm(struct glimpse_call *call)
{
    struct environment *environment = call->glimpses->volume->environment;
    environment_timer_arm(environment, &call->deadline,
                          environment_boot_ns(environment) + patience_ns);
}

static void on_deadline(struct environment_timer *timer)
{
    struct glimpse_call *call = (struct glimpse_call *)timer;
    decline(call, ~call->writers | stalled_peers(call->glimpses));
    if (call->peers != 0)
        arm(call);
}

void glimpse_calls_decline(struct glimpses *glimpses, uint64_t peers)
{
    struct glimpse_call *call;
    LIST_FOREACH (call, &glimpses->calls, link)
        decline(call, peers);
}

static size_t room_of(const struct glimpse_answer *answer)
{
    return MIN(answer->room, GLIMPSE_ANSWER_BYTES_MAX);
}

static bool fits(const struct glimpse_call *call, const struct glimpse_frame *frame)
{
    size_t room = room_of(call->answer);
    if (frame->result == -ERANGE || frame->result == -EFBIG)
        return room == call->answer->room;
    return frame->result < 0 || room == 0 ||
           (frame->length == (uint32_t)frame->result && frame->length <= room);
}

void glimpse_calls_receive(struct glimpses *glimpses, unsigned peer,
                           const struct glimpse_frame *frame)
{
    struct glimpse_call *call;
    LIST_FOREACH (call, &glimpses->calls, link) {
        if (call->id == frame->id)
            break;
    }
    if (call == NULL || (call->peers & glimpse_peer_bit(peer)) == 0)
        return;
    if (frame->type != GLIMPSE_FRAME_ANSWER || !fits(call, frame)) {
        decline(call, glimpse_peer_bit(peer));
        return;
    }
    if (frame->result > 0 && call->answer->room > 0)
        memcpy(call->answer->bytes, frame->bytes, frame->length);
    call->answer->generation = frame->value;
    end(call, frame->result);
}

// All of `peers` are asked at once, so that one that is silent does not hide another's answer.
static ssize_t call_peers(struct glimpses *glimpses, uint64_t peers, uint64_t writers,
                          const struct glimpse_question *question, struct glimpse_answer *answer)
{
    struct environment *environment = glimpses->volume->environment;
    struct glimpse_call call = {.deadline.fire = on_deadline,
                                .glimpses = glimpses,
                                .id = ++glimpses->last_id,
                                .peers = peers,
                                .writers = writers,
                                .answer = answer};
    const struct glimpse_frame frame = {
        .type = GLIMPSE_FRAME_QUESTION,
        .kind = question->kind,
        .id = call.id,
        .inode = question->inode,
        .value = question->argument,
        .result = (int32_t)room_of(answer),
        .length = question->name != NULL ? (uint32_t)strlen(question->name) : 0,
        .bytes = question->name,
    };
    if (peers == 0 || frame.length > GLIMPSE_NAME_BYTES_MAX)
        return GLIMPSE_DECLINED;
    wait_queue_init(&call.ended);
    LIST_INSERT_HEAD(&glimpses->calls, &call, link);
    if (!question->outlasts_stall || writers == 0)
        arm(&call);
    glimpses_send(glimpses, peers, &frame);
    int error = 0;
    while (call.peers != 0 && error == 0)
        error = interruptible_wait(glimpses->volume, &call.ended);
    environment_timer_disarm(environment, &call.deadline);
    LIST_REMOVE(&call, link);
    return error != 0 ? error : call.result;
}

static bool may_ask(const struct glimpses *glimpses, uint64_t inode)
{
    return volume_check(glimpses->volume) == 0 &&
           !lock_table_has(glimpses->volume->locks, lock_name_inode(inode));
}

// A node that writes the file itself is about to need the lock.
static uint64_t writers_to_ask(const struct glimpses *glimpses, uint64_t inode)
{
    uint64_t writers = glimpse_writers_of(glimpses, inode);
    return writers != 0 && !glimpses_is_written_here(glimpses, inode) ? writers : 0;
}

bool glimpse_is_due(const struct glimpses *glimpses, uint64_t inode)
{
    return glimpses != NULL && (writers_to_ask(glimpses, inode) | stalled_peers(glimpses)) != 0 &&
           may_ask(glimpses, inode);
}

ssize_t glimpse_ask(struct glimpses *glimpses, const struct glimpse_question *question,
                    struct glimpse_answer *answer)
{
    if (!glimpse_is_due(glimpses, question->inode))
        return GLIMPSE_DECLINED;
    uint64_t writers = writers_to_ask(glimpses, question->inode);
    ssize_t result = call_peers(glimpses, writers, writers, question, answer);
    if (result == GLIMPSE_DECLINED && may_ask(glimpses, question->inode))
        result = call_peers(glimpses, stalled_peers(glimpses) & ~writers, 0, question, answer);
    return result == -EINTR || may_ask(glimpses, question->inode) ? result : GLIMPSE_DECLINED;
}

ssize_t glimpse_ask_all(struct glimpses *glimpses, const struct glimpse_question *question,
                        struct glimpse_answer *answer)
{
    if (glimpses == NULL || volume_check(glimpses->volume) != 0)
        return GLIMPSE_DECLINED;
    return call_peers(glimpses, glimpses->peer_set, 0, question, answer);
}

ssize_t glimpse_ask_peer(struct glimpses *glimpses, uint32_t number, bool is_patient,
                         const struct glimpse_question *question, struct glimpse_answer *answer)
{
    if (glimpses == NULL || volume_check(glimpses->volume) != 0)
        return GLIMPSE_DECLINED;
    uint64_t peers = glimpses->peer_set;
    for (uint32_t i = 0; i < number; i++)
        peers &= peers - 1;
    uint64_t peer = peers & -peers;
    return call_peers(glimpses, peer, is_patient ? peer : 0, question, answer);
}
