// SPDX-License-Identifier: Apache-2.0
#include "fs/protocol/promises/host_clocks.h"

#include <sys/param.h>

#include "base/host/clock.h"
#include "base/host/mount_type.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "fs/protocol/mount_health.h"

enum { FRESH_MS = 5000, TRIES = 10 };

// A daemon of release 0.4.0 tells only its time.
static struct clock_facts ask(const char *volume)
{
    CLEANUP_JSON struct json_object *question = json_object_new_object();
    json_add_text(question, "question", "stats");
    CLEANUP_JSON struct json_object *result = mount_health_ask(volume, "query", question);
    struct clock_facts facts = {.is_unknown = true};
    uint64_t earliest_ms = UINT64_MAX, latest_ms = 0;
    for (unsigned i = 0; i < json_count(result, "nodes"); i++) {
        struct json_object *node = json_element(result, "nodes", i);
        struct json_object *answer = json_object_object_get(node, "answer");
        uint64_t time_ms = json_number(answer, "time_ms");
        if (time_ms == 0)
            continue;
        facts.is_unknown &= !json_flag(node, "self");
        earliest_ms = MIN(earliest_ms, time_ms);
        latest_ms = MAX(latest_ms, time_ms);
        facts.skew_s = (latest_ms - earliest_ms) / 1000;
        clock_facts_add_host(&facts, json_number(answer, "time_steady_ms") / 1000,
                             json_flag(answer, "time_has_jumped"));
    }
    return facts;
}

const struct clock_facts *host_clocks_read(struct host_clocks *clocks, const char *path)
{
    uint64_t now = clock_now_s(CLOCK_REALTIME);
    // This also asks again if the time of day has jumped since the last call.
    if (clock_now_ms(CLOCK_MONOTONIC) - clocks->asked_ms > FRESH_MS ||
        now - clocks->facts.now > FRESH_MS / 1000) {
        CLEANUP_PATHS struct paths volumes = {.count = 0};
        mount_type_list_volumes(&volumes);
        const char *volume = paths_find_holder(&volumes, path);
        clocks->facts = (struct clock_facts){.is_unknown = true};
        for (unsigned i = 0; volume != NULL && clocks->facts.is_unknown && i < TRIES; i++)
            clocks->facts = ask(volume);
        clocks->asked_ms = clock_now_ms(CLOCK_MONOTONIC);
    }
    clocks->facts.now = now;
    return &clocks->facts;
}
