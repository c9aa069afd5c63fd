// SPDX-License-Identifier: Apache-2.0
#include "fs/locks/range_locks_dlm.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/queue.h>

#include "base/memory.h"
#include "fs/locks/dlm_service.h"
#include "fs/locks/lock_types.h"

// What a call needs beside the front end's request.
struct range_call_context {
    TAILQ_ENTRY(range_call_context) link;
    struct range_locks_dlm *locks;
    struct range_lock_request *request;
    uint64_t cookie;
    bool is_test, is_parked;
    bool is_cancelled, is_taken_back; // by its caller; by a pause
    bool is_seen;                     // by the present pause
};

TAILQ_HEAD(range_calls, range_call_context);

struct range_locks_dlm {
    struct range_locks locks; // first
    struct dlm_service *service;
    uint32_t self_node_id;
    struct range_calls sent, parked;
    bool is_paused;
};

static struct dlm_service *service_of(struct range_locks *locks)
{
    return ((struct range_locks_dlm *)locks)->service;
}

static struct dlm_range to_dlm(const struct range_lock *lock)
{
    return (struct dlm_range){
        .owner = lock->owner,
        .handle = lock->handle,
        .start = lock->start,
        .end = lock->end,
        .pid = (uint32_t)lock->pid,
        .space = lock->space == RANGE_LOCK_FLOCK ? DLM_RANGE_FLOCK : DLM_RANGE_POSIX,
        .type = lock->is_exclusive ? DLM_RANGE_EXCLUSIVE : DLM_RANGE_SHARED,
    };
}

static void fill_conflict(const struct range_locks_dlm *locks, struct range_lock_request *request,
                          const struct dlm_effect_range_result *result)
{
    const struct dlm_range *found = &result->conflict;
    request->conflict = (struct range_lock){
        .inode = request->lock.inode,
        .owner = found->owner,
        .handle = found->handle,
        .start = found->start,
        .end = found->end,
        .pid = result->conflict_node.node_id == locks->self_node_id ? (pid_t)found->pid : 0,
        .space = request->lock.space,
        .is_exclusive = found->type == DLM_RANGE_EXCLUSIVE,
    };
}

static void finish(struct range_call_context *call, int result)
{
    struct range_lock_request *request = call->request;
    request->implementation = NULL;
    free(call);
    request->done(request, result);
}

static void submit(struct range_call_context *call);

static void answered(void *context, const struct dlm_effect_range_result *result)
{
    struct range_call_context *call = context;
    TAILQ_REMOVE(&call->locks->sent, call, link);
    if (result->error == -ECANCELED && call->is_taken_back && !call->is_cancelled) {
        submit(call);
        return;
    }
    if (result->error == -EAGAIN)
        fill_conflict(call->locks, call->request, result);
    finish(call, result->error == -ECANCELED ? -EINTR : result->error);
}

static void submit(struct range_call_context *call)
{
    struct range_locks_dlm *locks = call->locks;
    const struct range_lock_request *request = call->request;
    const struct lock_name name = lock_name_ranges(request->lock.inode);
    const struct dlm_range range = to_dlm(&request->lock);
    call->is_taken_back = call->is_seen = false;
    call->is_parked = locks->is_paused;
    TAILQ_INSERT_TAIL(call->is_parked ? &locks->parked : &locks->sent, call, link);
    if (call->is_parked)
        return;
    if (call->is_test)
        dlm_service_range_test(locks->service, name, &range, answered, call);
    else
        dlm_service_range_lock(locks->service, name, &range, request->waits, &call->cookie,
                               answered, call);
}

static void begin_call(struct range_locks *locks, struct range_lock_request *request, bool is_test)
{
    struct range_call_context *call = memory_new(sizeof(*call));
    call->locks = (struct range_locks_dlm *)locks;
    call->request = request;
    call->is_test = is_test;
    request->implementation = call;
    submit(call);
}

static void range_lock(struct range_locks *locks, struct range_lock_request *request)
{
    begin_call(locks, request, false);
}

static void range_test(struct range_locks *locks, struct range_lock_request *request)
{
    begin_call(locks, request, true);
}

static void cancel_sent(const struct range_call_context *call)
{
    dlm_service_range_cancel(call->locks->service, lock_name_ranges(call->request->lock.inode),
                             call->cookie);
}

static void range_cancel(struct range_locks *locks, struct range_lock_request *request)
{
    struct range_call_context *call = request->implementation;
    (void)locks;
    if (call == NULL)
        return;
    call->is_cancelled = true;
    if (call->is_parked) {
        TAILQ_REMOVE(&call->locks->parked, call, link);
        finish(call, -EINTR);
    } else if (!call->is_taken_back) {
        cancel_sent(call);
    }
}

static void range_unlock(struct range_locks *locks, const struct range_lock *lock)
{
    struct dlm_range range = to_dlm(lock);
    dlm_service_range_unlock(service_of(locks), lock_name_ranges(lock->inode), &range,
                             DLM_SCOPE_RANGE);
}

static void range_release_owner(struct range_locks *locks, uint64_t inode, uint64_t owner,
                                enum range_lock_space space)
{
    struct dlm_range range = {.owner = owner,
                              .end = UINT64_MAX,
                              .space =
                                  space == RANGE_LOCK_FLOCK ? DLM_RANGE_FLOCK : DLM_RANGE_POSIX};
    dlm_service_range_unlock(service_of(locks), lock_name_ranges(inode), &range, DLM_SCOPE_OWNER);
}

static void range_release_handle(struct range_locks *locks, uint64_t inode, uint64_t handle)
{
    struct dlm_range range = {.handle = handle, .end = UINT64_MAX};
    dlm_service_range_unlock(service_of(locks), lock_name_ranges(inode), &range, DLM_SCOPE_HANDLE);
}

static const struct range_locks_operations operations = {
    .lock = range_lock,
    .test = range_test,
    .cancel = range_cancel,
    .unlock = range_unlock,
    .release_owner = range_release_owner,
    .release_handle = range_release_handle,
};

struct range_locks *range_locks_dlm_new(struct dlm_service *service, uint32_t self_node_id)
{
    struct range_locks_dlm *locks = memory_new(sizeof(*locks));
    locks->locks.operations = &operations;
    locks->service = service;
    locks->self_node_id = self_node_id;
    TAILQ_INIT(&locks->sent);
    TAILQ_INIT(&locks->parked);
    return &locks->locks;
}

void range_locks_dlm_free(struct range_locks *locks)
{
    free(locks);
}

// --- a pause -------------------------------------------------------------------------------------

// An answer may come before the cancel returns, and its caller may end others. So each call is
// moved to the end before it is looked at.
void range_locks_dlm_pause(struct range_locks *locks)
{
    struct range_locks_dlm *own = (struct range_locks_dlm *)locks;
    struct range_call_context *call;
    own->is_paused = true;
    while ((call = TAILQ_FIRST(&own->sent)) != NULL && !call->is_seen) {
        TAILQ_REMOVE(&own->sent, call, link);
        TAILQ_INSERT_TAIL(&own->sent, call, link);
        call->is_seen = true;
        if (call->is_test || !call->request->waits || call->is_cancelled || call->is_taken_back)
            continue;
        call->is_taken_back = true;
        cancel_sent(call);
    }
}

bool range_locks_dlm_is_idle(const struct range_locks *locks)
{
    return TAILQ_EMPTY(&((const struct range_locks_dlm *)locks)->sent);
}

void range_locks_dlm_continue(struct range_locks *locks)
{
    struct range_locks_dlm *own = (struct range_locks_dlm *)locks;
    struct range_call_context *call;
    own->is_paused = false;
    TAILQ_FOREACH (call, &own->sent, link)
        call->is_seen = false;
    while ((call = TAILQ_FIRST(&own->parked)) != NULL) {
        TAILQ_REMOVE(&own->parked, call, link);
        submit(call);
    }
}
