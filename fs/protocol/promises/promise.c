// SPDX-License-Identifier: Apache-2.0
#include "fs/protocol/promises/promise.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/host/mount_type.h"
#include "base/host/paths.h"
#include "base/jobs/due_jobs.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/protocol/mount_health.h"
#include "fs/protocol/promises/abilities.h"

#define SERVICE "lunvm-listen"

enum { TIMER_OVERDUE_S = 150 }; // each timer fires at least once a minute

static const struct {
    const char *ability, *work, *unit;
} promises[] = {
    {ABILITY_SCHEDULES, "take scheduled snapshots", "lunfs-schedule.timer"},
    {ABILITY_REPLICATION, "run replication jobs", "lunfs-replicate.timer"},
    {ABILITY_BACKUPS, "run backup jobs", SERVICE},
    {ABILITY_MONITOR, "send alerts", SERVICE},
    {ABILITY_HA, "keep the restart plan current", SERVICE},
    {ABILITY_STANDBYS, "make standbys", SERVICE},
};

static bool is_on_volume(const char *ability, const char *volume)
{
    CLEANUP_JSON struct json_object *question = json_object_new_object();
    json_add_text(question, "question", "abilities");
    CLEANUP_JSON struct json_object *result = mount_health_ask(volume, "query", question);
    for (unsigned i = 0; i < json_count(result, "nodes"); i++) {
        struct json_object *answer =
            json_object_object_get(json_element(result, "nodes", i), "answer");
        if (abilities_have(json_object_object_get(answer, "abilities"), ability))
            return true;
    }
    return false;
}

bool promise_is_kept(const char *ability, const char *path, struct text *warning)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    if (ability_is_here(ability))
        return true;
    mount_type_list_volumes(&volumes);
    const char *own = path != NULL ? paths_find_holder(&volumes, path) : NULL;
    for (size_t i = 0; i < volumes.count; i++) {
        if ((own == NULL || own == volumes.each[i]) && is_on_volume(ability, volumes.each[i]))
            return true;
    }
    for (size_t i = 0; i < sizeof(promises) / sizeof(promises[0]); i++) {
        if (strcmp(promises[i].ability, ability) == 0)
            text_add(warning, "no host is known to %s; run `systemctl enable --now %s` on each",
                     promises[i].work, promises[i].unit);
    }
    return false;
}

bool promise_run_due(const struct due_jobs *jobs, const char *ability, struct text *why)
{
    int held = ability_hold(ability);
    bool is_done = due_jobs_run(jobs, why);
    if (held >= 0)
        close(held);
    if (getenv(PROMISE_NO_TIMER_VARIABLE) == NULL)
        ability_promise(ability, TIMER_OVERDUE_S);
    return is_done;
}
