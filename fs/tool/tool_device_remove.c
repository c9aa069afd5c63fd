// SPDX-License-Identifier: Apache-2.0
// lunfs device remove: what a LUN holds moves to the others, or to a new one, while the volume is
// in use. The daemon does it (fs/admin/lun_move.h); this shows how far it is. Whoever asks again
// after a node died in the middle has only that copied which differs.
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/block/block_device_file.h"
#include "base/host/clock.h"
#include "base/host/progress.h"
#include "base/host/stop_request.h"
#include "base/json.h"
#include "fs/client/tool.h"
#include "fs/client/tool_lun.h"
#include "fs/tool/encryption/further_lun.h"

enum { LOOK_EVERY_MS = 200, LOOKS_MAX = 25 };

// --- the one that leaves -------------------------------------------------------------------------

static bool read_label(const char *path, struct lun_label *label)
{
    struct block_device *device;
    if (block_device_file_open(path, BLOCK_DEVICE_READ_ONLY | BLOCK_DEVICE_ALLOW_BUFFERED,
                               &device) != 0)
        return false;
    bool result = lun_label_read(device, NULL, label) == 0;
    block_device_close(device);
    return result;
}

// By its label, or by its id, should this node not have it any more. NULL: the volume has none
// such.
static struct json_object *find(struct json_object *state, const char *path, const char *id)
{
    for (unsigned i = 1; i < json_count(state, "devices"); i++) {
        struct json_object *device = json_element(state, "devices", i);
        if (strcmp(json_text(device, "id"), id) == 0 || strcmp(json_text(device, "id"), path) == 0)
            return device;
    }
    return NULL;
}

static struct json_object *find_lun(struct json_object *state, const char *path,
                                    struct lun_label *label)
{
    TEXT(id, 20);
    if (read_label(path, label))
        text_add(&id, "%016llx", (unsigned long long)label->lun_id);
    return find(state, path, id.length > 0 ? id.bytes : "-");
}

static int refuse(const struct tool_target *target, const char *path)
{
    return tool_fail(TOOL_EXIT_FAILURE,
                     "%s: cannot remove %s: it is not part of the volume, or it is the first LUN, "
                     "which holds the superblock and the journals (see 'lunfs device list')",
                     target->name, path);
}

// --- watching ------------------------------------------------------------------------------------

static struct json_object *watch(const struct tool_target *target, struct stop_request *stop)
{
    const struct timespec pause = {0, LOOK_EVERY_MS * 1000000L};
    struct progress progress;
    progress_init(&progress);
    progress_begin(&progress, target->name, "MiB");
    struct json_object *state = tool_target_follow(target, "device-list", NULL);
    while (state != NULL && json_flag(state, "adding")) {
        progress_update(&progress, clock_now_ns(CLOCK_BOOTTIME),
                        json_number(state, "copied_bytes") >> 20,
                        json_number(state, "all_bytes") >> 20);
        json_object_put(state);
        nanosleep(&pause, NULL);
        if (stop_request_has_come(stop))
            json_object_put(tool_target_follow(target, "device-cancel", NULL));
        state = tool_target_follow(target, "device-list", NULL);
    }
    progress_clear(&progress);
    return state;
}

static int blame(const struct tool_target *target, const char *path, const char *onto,
                 struct json_object *state)
{
    const char *node = json_text(state, "waits_for");
    if (node[0] != '\0')
        return tool_fail(TOOL_EXIT_FAILURE,
                         "%s: %s was not removed: node %s cannot find or write to %s; check its "
                         "log and try again",
                         target->name, path, node, onto);
    return tool_fail(TOOL_EXIT_FAILURE, "%s: %s was not removed: %s", target->name, path,
                     json_text(state, "ended_by"));
}

// --- the verb ------------------------------------------------------------------------------------

// Another node may have let the volume have it just before: then its label must stay.
static bool is_forgotten(const struct tool_target *target, struct tool_lun *lun)
{
    const struct timespec pause = {0, LOOK_EVERY_MS * 1000000L};
    bool is_named = true;
    for (unsigned i = 0; i < LOOKS_MAX && is_named; i++) {
        nanosleep(&pause, NULL);
        struct json_object *state = tool_target_follow(target, "device-list", NULL);
        if (state == NULL)
            return false;
        is_named = find_lun(state, lun->path, &lun->label) != NULL;
        json_object_put(state);
    }
    return !is_named ||
           tool_fail(0, "%s: %s has just been added to the volume; run the command again",
                     target->name, lun->path);
}

// One that was to take a LUN's place, or had just left its own, when the node that saw to it died.
static bool take_back(const struct tool_target *target, struct json_object *state, const char *onto)
{
    struct tool_lun lun = {.path = onto};
    struct json_object *device = find_lun(state, onto, &lun.label);
    if (device == NULL || !json_flag(device, "joins") || json_flag(state, "adding"))
        return true;
    struct json_object *answer = tool_target_follow(target, "device-cancel", NULL);
    if (answer == NULL)
        return false;
    json_object_put(answer);
    if (!is_forgotten(target, &lun))
        return false;
    tool_lun_give_back(&lun);
    return true;
}

static bool prepare(const struct tool_target *target, struct tool_lun *new, bool is_forced)
{
    uint8_t format_id[16];
    TEXT(why, 1024);
    return tool_device_format_id(target, format_id) &&
           (further_lun_prepare(target, new, format_id, is_forced, &why) == 0 ||
            tool_fail(0, "%s", why.bytes));
}

static int report_removed(const struct cli_call *call, const struct tool_target *target,
                          const char *path, const char *onto)
{
    struct json_object *result = tool_result_text("removed", path);
    json_add_text(result, "replaced_by", onto);
    return tool_report(call, result, "%s was removed from %s; its data is now on %s", path,
                       target->name, onto != NULL ? onto : "the other LUNs");
}

// `new` has no path if the data moves to the volume's other LUNs.
static int remove_found(const struct cli_call *call, const struct tool_target *target,
                        struct tool_lun *old, struct tool_lun *new, const char *id)
{
    const char *onto = new->path != NULL ? new->path : "the other LUNs";
    struct stop_request stop;
    if (new->path != NULL && !prepare(target, new, cli_has(call, "force")))
        return TOOL_EXIT_FAILURE;
    stop_request_init(&stop);
    struct json_object *answer = tool_device_begin(target, new, id);
    if (answer == NULL && new->path != NULL)
        tool_lun_give_back(new);
    if (answer == NULL)
        return TOOL_EXIT_FAILURE;
    json_object_put(answer);
    struct json_object *state = watch(target, &stop);
    if (state == NULL)
        return TOOL_EXIT_FAILURE;
    bool is_done = json_text(state, "ended_by")[0] == '\0';
    if (json_flag(state, "free") && (is_done || new->path != NULL))
        tool_lun_give_back(is_done ? old : new);
    int exit_code = is_done ? report_removed(call, target, old->path, new->path)
                            : blame(target, old->path, onto, state);
    json_object_put(state);
    return exit_code;
}

int tool_device_remove(const struct cli_call *call, const struct tool_target *target,
                       const char *path, const char *onto)
{
    struct tool_lun old = {.path = path}, new = {.path = onto};
    further_lun_resolve(&old);
    further_lun_resolve(&new);
    if (!target->is_mounted)
        return tool_fail(TOOL_EXIT_FAILURE,
                         "%s: a LUN can be removed only while the volume is mounted; mount it on "
                         "this node first",
                         target->name);
    struct json_object *state = tool_target_ask(target, "device-list", NULL);
    if (state == NULL)
        return TOOL_EXIT_FAILURE;
    struct json_object *device = find_lun(state, old.path, &old.label);
    int exit_code;
    if (device == NULL || (json_flag(device, "joins") && json_flag(state, "adding")))
        exit_code = refuse(target, path);
    else if (json_flag(device, "joins"))
        exit_code = take_back(target, state, old.path) ? report_removed(call, target, path, NULL)
                                                       : TOOL_EXIT_FAILURE;
    else if (onto != NULL && !take_back(target, state, new.path))
        exit_code = TOOL_EXIT_FAILURE;
    else
        exit_code = remove_found(call, target, &old, &new, json_text(device, "id"));
    json_object_put(state);
    return exit_code;
}
