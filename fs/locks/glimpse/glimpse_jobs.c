// SPDX-License-Identifier: Apache-2.0
// The questions of other nodes. Each is answered by a coroutine of its own.
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "fs/locks/cluster_lock.h"
#include "fs/locks/glimpse/glimpse_state.h"
#include "fs/volume/volume.h"

// On a stalled node, jobs can pile up after their askers have given up.
enum { JOBS_MAX = 1024 };

struct glimpse_job {
    LIST_ENTRY(glimpse_job) link;
    struct glimpses *glimpses;
    struct coroutine *coroutine;
    unsigned peer;
    struct dlm_node asker;
    uint64_t id;
    struct glimpse_question question;
    char name[GLIMPSE_NAME_BYTES_MAX + 1];
    size_t room;
    uint8_t bytes[];
};

static void decline(struct glimpses *glimpses, unsigned peer, uint64_t id)
{
    glimpses_send(glimpses, glimpse_peer_bit(peer),
                  &(struct glimpse_frame){.type = GLIMPSE_FRAME_DECLINED, .id = id});
}

static void reply(const struct glimpse_job *job, ssize_t result, uint64_t generation)
{
    const struct dlm_node *peer = &job->glimpses->peers[job->peer];
    const struct glimpse_frame frame = {
        .type = GLIMPSE_FRAME_ANSWER,
        .id = job->id,
        .value = generation,
        .result = (int32_t)result,
        .length = result > 0 && job->room > 0 ? (uint32_t)result : 0,
        .bytes = job->bytes,
    };
    // The asker may have left, and another node may have its index and use the same ID.
    if (peer->node_id != job->asker.node_id || peer->incarnation != job->asker.incarnation)
        return;
    if (result == GLIMPSE_DECLINED || volume_check(job->glimpses->volume) != 0)
        decline(job->glimpses, job->peer, job->id);
    else
        glimpses_send(job->glimpses, glimpse_peer_bit(job->peer), &frame);
}

static void run(void *argument)
{
    struct glimpse_job *job = argument;
    struct glimpses *glimpses = job->glimpses;
    struct glimpse_answer answer = {.bytes = job->bytes, .room = job->room};
    ssize_t result = glimpses_are_served(glimpses)
                         ? glimpses->server(glimpses->volume, &job->question, &answer)
                         : GLIMPSE_DECLINED;
    reply(job, result, answer.generation);
    LIST_REMOVE(job, link);
    glimpses->job_count--;
    wait_queue_wake_all(glimpses->volume->scheduler, &glimpses->job_ended);
    free(job);
}

void glimpse_jobs_receive(struct glimpses *glimpses, unsigned peer,
                          const struct glimpse_frame *frame)
{
    if (!glimpses_are_served(glimpses) || glimpses->job_count == JOBS_MAX || frame->result < 0 ||
        frame->result > GLIMPSE_ANSWER_BYTES_MAX || frame->length > GLIMPSE_NAME_BYTES_MAX) {
        decline(glimpses, peer, frame->id);
        return;
    }
    struct glimpse_job *job = memory_new(sizeof(*job) + (size_t)frame->result);
    job->glimpses = glimpses;
    job->peer = peer;
    job->asker = glimpses->peers[peer];
    job->id = frame->id;
    job->question = (struct glimpse_question){
        .kind = frame->kind, .inode = frame->inode, .argument = frame->value, .name = job->name};
    job->room = (size_t)frame->result;
    memcpy(job->name, frame->bytes, frame->length);
    LIST_INSERT_HEAD(&glimpses->jobs, job, link);
    glimpses->job_count++;
    job->coroutine = coroutine_start(glimpses->volume->scheduler, "answer to a look", run, job);
}

void glimpses_serve(struct glimpses *glimpses, glimpse_server *server)
{
    if (glimpses != NULL)
        glimpses->server = server;
}

bool glimpses_are_served(const struct glimpses *glimpses)
{
    return glimpses != NULL && glimpses->server != NULL && volume_check(glimpses->volume) == 0;
}

void glimpses_stop_serving(struct glimpses *glimpses)
{
    struct glimpse_job *job;
    if (glimpses == NULL)
        return;
    glimpses->server = NULL;
    LIST_FOREACH (job, &glimpses->jobs, link)
        lock_table_interrupt(glimpses->volume->locks, job->coroutine, -EINTR);
    while (glimpses->job_count > 0)
        wait_queue_wait(glimpses->volume->scheduler, &glimpses->job_ended);
}
