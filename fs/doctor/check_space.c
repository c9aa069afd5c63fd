// SPDX-License-Identifier: Apache-2.0
// Whether the volume has room, and is undamaged.
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "base/json.h"
#include "base/text.h"
#include "fs/client/tool_promised.h"
#include "fs/doctor/check.h"

enum { PERCENT_TIGHT = 75, PERCENT_NEARLY_FULL = 90, PERCENT_FULL = 98 };

#define MAKE_ROOM                                                                                  \
    "Delete files or snapshots, enlarge the LUN and run lunfs grow, or add a LUN with lunfs "      \
    "device add."

// NULL if the check was skipped.
static struct json_object *get_space(const struct volume_facts *volume)
{
    struct json_object *space = volume_facts_answer(volume, "df");
    if (json_number(space, "size_bytes") > 0)
        return space;
    check_finding(CHECK_SKIPPED, "the daemon cannot report the free space now");
    return NULL;
}

static unsigned percent_used(struct json_object *space)
{
    double size = (double)json_number(space, "size_bytes");
    return (unsigned)(100 * (size - (double)json_number(space, "available_bytes")) / size);
}

static void check_full(const struct host_facts *host, const struct volume_facts *volume)
{
    struct json_object *space = get_space(volume);
    TEXT(available, 32);
    (void)host;
    if (space == NULL || percent_used(space) < PERCENT_NEARLY_FULL)
        return;
    text_add_size(&available, json_number(space, "available_bytes"));
    check_finding(percent_used(space) >= PERCENT_FULL ? CHECK_ERROR : CHECK_WARNING,
                  "the volume is %u%% full, with %s available", percent_used(space),
                  available.bytes);
    check_remedy(MAKE_ROOM);
}

// Looking at a file of a stalled host would start the countdown to that host's fence.
static bool can_walk(const struct volume_facts *volume)
{
    struct json_object *nodes = volume_facts_answer(volume, "nodes");
    for (unsigned i = 0; i < json_count(nodes, "nodes"); i++) {
        if (strcmp(json_text(json_element(nodes, "nodes", i), "state"), "stalled") == 0)
            return false;
    }
    return json_flag(nodes, "running") && json_count(nodes, "why") == 0;
}

// Thin provisioning is usually intended, and snapshots add to the sum, so this is a problem only
// once the volume fills up.
static void report_provisioned(struct json_object *space)
{
    TEXT(provisioned, 32);
    TEXT(size, 32);
    if (json_number(space, "promised_bytes") <= json_number(space, "size_bytes"))
        return;
    text_add_size(&provisioned, json_number(space, "promised_bytes"));
    text_add_size(&size, json_number(space, "size_bytes"));
    check_finding(percent_used(space) >= PERCENT_TIGHT ? CHECK_WARNING : CHECK_NOTE,
                  "the volume is overcommitted: files are provisioned with %s of its %s, and it is "
                  "%u%% full",
                  provisioned.bytes, size.bytes, percent_used(space));
    check_remedy("Thin disks cannot grow once it is full. " MAKE_ROOM);
}

static void check_overcommitted(const struct host_facts *host, const struct volume_facts *volume)
{
    struct json_object *space = get_space(volume);
    (void)host;
    if (space == NULL)
        return;
    if (geteuid() != 0) {
        check_denied();
        return;
    }
    int result = can_walk(volume) ? tool_promised_add(space, volume->directory) : -EAGAIN;
    if (result == -EAGAIN)
        check_finding(CHECK_SKIPPED, "files are not examined while the cluster is waiting");
    else if (result != 0)
        check_finding(CHECK_SKIPPED, "cannot examine all files: %s", strerror(-result));
    else
        report_provisioned(space);
}

static void check_damage(const struct host_facts *host, const struct volume_facts *volume)
{
    (void)host;
    if (!json_flag(volume_facts_answer(volume, "info"), "needs_fsck"))
        return;
    check_finding(CHECK_ERROR, "the volume is marked as damaged");
    check_remedy("Back up what you can, unmount it on all hosts, and run fsck.lunfs %s.",
                 json_text(volume->answers, "device"));
}

const struct check space_checks[] = {
    {"space.full", "The volume is less than 90% full", FOR_MOUNT | NEEDS_INFO, check_full},
    {"space.overcommitted", "The volume can hold its thin files at their full size",
     FOR_MOUNT | NEEDS_INFO | NEEDS_NODES, check_overcommitted},
    {"space.damage", "The volume is not marked as damaged", FOR_VOLUME | NEEDS_INFO, check_damage},
    {0},
};
