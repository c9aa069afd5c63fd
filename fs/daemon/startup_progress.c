// SPDX-License-Identifier: Apache-2.0
#include "fs/daemon/startup_progress.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/text.h"
#include "fs/cluster/cluster.h"
#include "fs/cluster/solo.h"
#include "fs/protocol/startup.h"

enum { FIRST_REPORT_S = 2, REPEAT_S = 30, REASON_BYTES = 200 };
#define SECOND_NS ((uint64_t)1000000000)

struct startup_progress {
    struct environment_timer timer; // first
    struct environment *environment;
    struct log *log;
    const struct status_source *source;
    int descriptor;
    uint64_t reported_ns;
    char reported[REASON_BYTES]; // without digits: a countdown is not a new reason
};

// The first line of what `lunfs nodes` would show.
static void find_reason(const struct status_source *source, struct text *reason)
{
    if (source->solo != NULL) {
        solo_status_to_text(source->solo, reason);
    } else if (source->cluster != NULL) {
        CLEANUP_FREE struct cluster_status *status = malloc(sizeof(*status));
        CHECK(status != NULL);
        cluster_status_get(source->cluster, status);
        text_add(reason, "%s", status->why);
    }
    reason->bytes[strcspn(reason->bytes, "\n")] = '\0';
}

static void copy_without_digits(char *to, const char *from)
{
    for (; *from != '\0'; from++) {
        if (!isdigit((unsigned char)*from))
            *to++ = *from;
    }
    *to = '\0';
}

static void tick(struct environment_timer *timer)
{
    struct startup_progress *progress = (struct startup_progress *)timer;
    uint64_t now_ns = environment_boot_ns(progress->environment);
    char key[REASON_BYTES];
    TEXT(reason, REASON_BYTES);
    environment_timer_arm(progress->environment, timer, now_ns + SECOND_NS);
    find_reason(progress->source, &reason);
    const char *line = reason.bytes[0] != '\0' ? reason.bytes : "joining the volume";
    copy_without_digits(key, line);
    if (strcmp(key, progress->reported) == 0 &&
        now_ns < progress->reported_ns + REPEAT_S * SECOND_NS)
        return;
    text_copy(progress->reported, sizeof(progress->reported), key);
    progress->reported_ns = now_ns;
    log_notice(progress->log, "not mounted yet: %s", line);
    startup_send(progress->descriptor, STARTUP_WAITING, "not mounted yet: %s", line);
}

struct startup_progress *startup_progress_start(struct environment *environment, struct log *log,
                                                const struct status_source *source, int descriptor)
{
    struct startup_progress *progress = malloc(sizeof(*progress));
    CHECK(progress != NULL);
    *progress = (struct startup_progress){.timer.fire = tick,
                                          .environment = environment,
                                          .log = log,
                                          .source = source,
                                          .descriptor = descriptor};
    environment_timer_arm(environment, &progress->timer,
                          environment_boot_ns(environment) + FIRST_REPORT_S * SECOND_NS);
    return progress;
}

void startup_progress_stop(struct startup_progress *progress)
{
    environment_timer_disarm(progress->environment, &progress->timer);
    free(progress);
}
