// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/ha/ha_update.h"

#include <sys/stat.h>
#include <unistd.h>

#include "base/host/clock.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/members.h"
#include "hypervisor/manage/ha/ha_plan.h"
#include "hypervisor/vm/vm.h"

enum { PATIENCE_MS = 60000, BACK_OFF_US = 20000, BACK_OFF_STEPS = 16, WHY_BYTES = 600 };

// Several processes ask, so a file tells since when this host has seen the fence pending.
bool ha_update_yields(const struct cib *cib)
{
    enum { YIELD_S = 60 };
    static const char marker[] = VM_RUN "/.fence-awaited";
    struct stat found;
    if (!cib_awaits_fence(cib)) {
        unlink(marker);
        return false;
    }
    mknod(marker, S_IFREG | 0600, 0);
    return stat(marker, &found) == 0 &&
           clock_now_s(CLOCK_REALTIME) - (uint64_t)found.st_mtime < YIELD_S;
}

// `copy` may be NULL.
static bool update(struct cib *copy, ha_edit *change, void *context, bool yields_to_fence,
                   struct text *why)
{
    uint64_t deadline_ms = clock_now_ms(CLOCK_MONOTONIC) + PATIENCE_MS;
    for (unsigned attempt = 1;; attempt++) {
        CLEANUP_CIB struct cib cib = {.root = NULL};
        struct members members;
        TEXT(problem, WHY_BYTES);
        if (copy != NULL && copy->root != NULL) {
            cib = *copy;
            *copy = (struct cib){.root = NULL};
        } else if (!cib_read(&cib, why)) {
            return false;
        }
        if (change != NULL)
            change(&cib, context);
        if (yields_to_fence && ha_update_yields(&cib))
            return true;
        ha_plan_renew(&cib);
        members_read(&members);
        if (!members.is_quorate) {
            text_fail(why, CODE_NO_CLUSTER, "this host has no quorum");
            return false;
        }
        enum cib_outcome outcome = cib_commit_exactly(&cib, &problem);
        if (outcome != CIB_OUTDATED || clock_now_ms(CLOCK_MONOTONIC) >= deadline_ms) {
            text_fail(why, problem.code, "%s", problem.bytes);
            return outcome == CIB_DONE;
        }
        // Different for each process, so that they do not meet again.
        usleep(BACK_OFF_US * ((unsigned)getpid() * attempt % BACK_OFF_STEPS));
    }
}

bool ha_update(ha_edit *change, void *context, struct text *why)
{
    return update(NULL, change, context, false, why);
}

bool ha_update_unless_fencing(struct cib *copy, ha_edit *change, void *context, struct text *why)
{
    return update(copy, change, context, true, why);
}

// The plan goes into a copy, so that the caller can still commit its own changes alone.
bool ha_update_at_once(struct cib *cib)
{
    CLEANUP_CIB struct cib planned = {.root = NULL};
    struct members members;
    TEXT(ignored, 1); // the caller's own commit fails for the same cause, or succeeds
    members_read(&members);
    if (!members.is_quorate)
        return false;
    cib_copy(&planned, cib);
    ha_plan_renew(&planned);
    if (cib_commit_exactly(&planned, &ignored) != CIB_DONE)
        return false;
    cib_forget_changes(cib);
    return true;
}

struct news {
    const char *key, *host, *cause;
};

static void record(struct cib *cib, void *context)
{
    const struct news *news = context;
    struct xml *resource = resources_find_vm(cib, news->key);
    if (resource != NULL && news->host != NULL)
        resources_set_running(cib, resource, news->host);
    else if (resource != NULL)
        resources_set_off(cib, resource, news->cause);
}

bool ha_update_running(const char *key, const char *host, struct text *why)
{
    return ha_update(record, &(struct news){.key = key, .host = host}, why);
}

bool ha_update_off(const char *key, const char *cause, struct text *why)
{
    return ha_update(record, &(struct news){.key = key, .cause = cause}, why);
}

static void record_home(struct cib *cib, void *context)
{
    const struct news *news = context;
    struct xml *resource = resources_find_vm(cib, news->key);
    if (resource != NULL && !resources_is_stopped(cib, resource))
        resources_set_running(cib, resource, news->host);
}

bool ha_update_home(const char *key, const char *host, struct text *why)
{
    return ha_update(record_home, &(struct news){.key = key, .host = host}, why);
}
