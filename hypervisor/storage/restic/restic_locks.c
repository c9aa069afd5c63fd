// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/restic/restic_locks.h"

#include <string.h>

#include "base/cleanup.h"
#include "base/json.h"
#include "base/text.h"

enum { ANSWER_S = 60, LIST_BYTES = 1 << 20 };

static bool is_own_and_dead(const struct restic *restic, const char *id, bool is_alone,
                            struct text *why)
{
    CLEANUP_JSON struct json_object *lock = restic_ask(
        restic, CHILD_ARGUMENTS("cat", "lock", id, "--quiet", "--no-lock"), ANSWER_S, why);
    return strncmp(json_text(lock, "hostname"), restic->owner, strlen(restic->owner)) == 0 &&
           (is_alone || json_flag(lock, "exclusive"));
}

bool restic_locks_clear(const struct restic *restic, bool is_alone)
{
    CLEANUP_CHILD struct child child = {.pid = 0};
    TEXT(why, 1); // the command that a lock hinders reports it
    if (*restic->owner == '\0' ||
        !restic_start(restic, CHILD_ARGUMENTS("list", "locks", "--quiet", "--no-lock"), NULL,
                      &child, &why) ||
        !restic_wait(restic, &child, ANSWER_S, &why))
        return false;
    CLEANUP_FREE char *ids = child_read(child.output, LIST_BYTES, NULL);
    char *rest = NULL, *id = strtok_r(ids, "\n", &rest);
    bool has_any = id != NULL;
    while (id != NULL && is_own_and_dead(restic, id, is_alone, &why))
        id = strtok_r(NULL, "\n", &rest);
    return has_any && id == NULL && restic_run(restic, CHILD_ARGUMENTS("unlock"), ANSWER_S, &why);
}
