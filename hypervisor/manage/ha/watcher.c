// SPDX-License-Identifier: Apache-2.0
// All work is done in child processes. One that hangs on a volume then delays no plan.
#include "hypervisor/manage/ha/watcher.h"

#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/crc32c.h"
#include "base/host/child.h"
#include "base/host/clock.h"
#include "base/host/mount_type.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/protocol/event_post.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/nodes.h"
#include "hypervisor/manage/cluster/background.h"
#include "hypervisor/manage/ha/ha_update.h"
#include "hypervisor/manage/ha/ha_warnings.h"
#include "hypervisor/manage/ha/host_facts.h"
#include "hypervisor/manage/ha/watcher_presence.h"
#include "hypervisor/manage/host/host_shutdown.h"
#include "hypervisor/manage/host/local_vms.h"
#include "hypervisor/manage/memory/pool.h"
#include "hypervisor/manage/pacemaker/resources.h"
#include "hypervisor/vm/events/vm_event.h"
#include "hypervisor/vm/log/vm_log.h"

enum {
    LOOK_EVERY_MS = 2000,
    IDLE_MS = 10000,  // without Pacemaker
    REST_FACTOR = 20, // a slow or busy host spends at most a twentieth of its time on looking
    US_PER_MS = 1000,
    FOLLOWER_MS = 10000,   // between two plans on a host that is not the coordinator
    FACTS_MS = 30000,      // between two checks of all VMs
    FACTS_MS_PER_VM = 600, // ... if that is longer, so that their cost stays the same
    WARN_AFTER_MS = 20000, // a restart in progress is no warning
    SETTLE_FACTOR = 40,    // for each millisecond that reading the CIB takes, it may wait so long
    SETTLE_MS_MAX = 10000, // ... for a series of changes to end
    HANG_MS = 120000,
    STAMP_BYTES = 100,
};

struct watcher {
    char plan_stamp[STAMP_BYTES], facts_stamp[STAMP_BYTES]; // of what each has last seen
    uint64_t plan_due_ms, checked_ms, begun_ms;
    size_t local_count; // of VMs
    bool is_stand_in, is_enabled, is_recording;
    struct cib cib;               // as last read; each child gets it by its fork
    uint64_t read_ms, behind_ms;  // how long that took; since when it is outdated, or 0
    char last_stamp[STAMP_BYTES]; // of the previous round
    struct vm_log_once failure, facts_failure;
    struct background facts;
    struct json_object *checked;  // host_facts_record
    struct json_object *warnings; // by kind and directory; with "since_ms" until they are posted
};

// --- the CIB -------------------------------------------------------------------------------------

static void make_stamp(const struct xml *version, struct text *stamp)
{
    text_add(stamp, "%s %s", xml_get(version, "epoch"), xml_get(version, "num_updates"));
}

// One start makes several changes. Where reading is expensive, one look after the last is enough.
static bool is_settling(struct watcher *watcher, const struct xml *version)
{
    uint64_t now_ms = clock_now_ms(CLOCK_MONOTONIC);
    TEXT(stamp, STAMP_BYTES);
    make_stamp(version, &stamp);
    if (strcmp(stamp.bytes, watcher->last_stamp) == 0)
        return false;
    text_copy(watcher->last_stamp, STAMP_BYTES, stamp.bytes);
    if (watcher->behind_ms == 0)
        watcher->behind_ms = now_ms;
    return now_ms - watcher->behind_ms + LOOK_EVERY_MS <=
           MIN(SETTLE_FACTOR * watcher->read_ms, SETTLE_MS_MAX);
}

static void refresh(struct watcher *watcher, bool is_current)
{
    uint64_t begun_ms = clock_now_ms(CLOCK_MONOTONIC);
    TEXT(ignored, 1); // the child then reads it, and reports why it cannot
    watcher->behind_ms = 0;
    if (is_current)
        return;
    cib_release(&watcher->cib);
    cib_read(&watcher->cib, &ignored);
    watcher->read_ms = clock_now_ms(CLOCK_MONOTONIC) - begun_ms;
}

// --- the plan ------------------------------------------------------------------------------------

// Empty if there is none, or if this host has not joined it.
static const char *find_coordinator(const struct cib *cib, bool *is_own)
{
    static struct nodes nodes;
    TEXT(ignored, 1); // without the list of nodes, this host counts as not joined
    const struct xml *node = xml_find(cib->nodes, "node", "id", xml_get(cib->root, "dc-uuid"));
    const char *own = nodes_read(&nodes, &ignored) ? nodes.each[nodes.own].name : NULL;
    *is_own = own != NULL && xml_has(node, "uname", own);
    return own != NULL && cib_node_is_up(cib, own) ? xml_get(node, "uname") : "";
}

static void report(struct cib *cib, void *context)
{
    struct json_object *result = context;
    bool coordinates;
    const char *coordinator = find_coordinator(cib, &coordinates);
    json_add_text(result, "follows", coordinates || cib_awaits_fence(cib) ? "" : coordinator);
    json_add_flag(result, "enabled", resources_are_enabled(cib));
    json_add_flag(result, "planned", resources_are_planned(cib));
    json_object_object_add(result, "warnings", coordinates ? ha_warnings_find(cib) : NULL);
}

static void check_coordinator(const char *coordinator, struct json_object *result)
{
    TEXT(message, 2 * NAME_MAX);
    TEXT(why, PATH_MAX);
    if (*coordinator == '\0' || !cib_renew_coordinator(coordinator, &why)) {
        json_add_text(result, "lag", why.bytes);
        return;
    }
    text_add(
        &message,
        "Pacemaker's coordinator %s had missed a change, and now has this host's configuration",
        coordinator);
    event_post(NULL, &(struct event_post){.kind = "ha.resync",
                                          .message = message.bytes,
                                          .user = "",
                                          .origin = "",
                                          .level = EVENT_INFO});
}

static struct json_object *renew(const void *context)
{
    const struct watcher *watcher = context;
    struct json_object *result = json_object_new_object();
    struct cib copy = watcher->cib;
    TEXT(why, PATH_MAX);
    if (!ha_update_unless_fencing(&copy, report, result, &why)) {
        json_object_put(result);
        return json_object_new_string(why.bytes);
    }
    if (json_flag(result, "enabled"))
        check_coordinator(json_text(result, "follows"), result);
    return result;
}

static void take_warnings(struct watcher *watcher, struct json_object *found)
{
    struct json_object *current = json_object_new_object();
    for (size_t i = 0; i < json_length(found); i++) {
        struct json_object *warning = json_object_array_get_idx(found, i), *old, *since;
        TEXT(key, PATH_MAX + STAMP_BYTES);
        text_add(&key, "%s %s", json_text_or(warning, "kind", NULL),
                 json_text_or(warning, "directory", NULL));
        if (!json_object_object_get_ex(watcher->warnings, key.bytes, &old))
            json_add_number(warning, "since_ms", clock_now_ms(CLOCK_MONOTONIC));
        else if (json_object_object_get_ex(old, "since_ms", &since))
            json_object_object_add(warning, "since_ms", json_object_get(since));
        json_object_object_add(current, key.bytes, json_object_get(warning));
    }
    json_object_put(watcher->warnings);
    watcher->warnings = current;
}

static void post_warnings(const struct watcher *watcher)
{
    json_object_object_foreach(watcher->warnings, key, warning)
    {
        const char *directory = json_text_or(warning, "directory", NULL);
        struct json_object *since;
        (void)key;
        if (!json_object_object_get_ex(warning, "since_ms", &since) ||
            clock_now_ms(CLOCK_MONOTONIC) - json_object_get_uint64(since) < WARN_AFTER_MS)
            continue;
        event_post(event_post_has_volume(directory) ? directory : NULL,
                   &(struct event_post){.kind = "ha.warning",
                                        .message = json_text_or(warning, "text", NULL),
                                        .vm = *directory != '\0' ? basename(directory) : NULL,
                                        .vm_id = json_string(warning, "vm_id"),
                                        .user = "",
                                        .origin = "",
                                        .level = EVENT_WARNING});
        json_object_object_del(warning, "since_ms");
    }
}

static void plan_if_due(struct watcher *watcher, const struct xml *version)
{
    TEXT(stamp, STAMP_BYTES);
    make_stamp(version, &stamp);
    if (strcmp(stamp.bytes, watcher->plan_stamp) == 0 ||
        clock_now_ms(CLOCK_MONOTONIC) < watcher->plan_due_ms)
        return;
    refresh(watcher, cib_has_version(&watcher->cib, version));
    struct json_object *result = background_run(renew, watcher, HANG_MS);
    struct json_object *warnings = json_object_object_get(result, "warnings");
    take_warnings(watcher, warnings);
    watcher->plan_due_ms =
        clock_now_ms(CLOCK_MONOTONIC) + (warnings == NULL && watcher->is_enabled ? FOLLOWER_MS : 0);
    if (!json_object_is_type(result, json_type_object)) {
        vm_log_once(&watcher->failure, "cannot renew the restart plan: %s",
                    result != NULL ? json_object_get_string(result) : "Pacemaker does not answer");
    } else {
        if (*json_text(result, "lag") != '\0')
            vm_log_once(&watcher->failure,
                        "cannot give Pacemaker's coordinator the change that it has missed: %s",
                        json_text(result, "lag"));
        else
            watcher->failure = (struct vm_log_once){0};
        // The facts of a host say that its service is upgraded, which a stand-in cannot know.
        watcher->is_enabled = json_flag(result, watcher->is_stand_in ? "planned" : "enabled");
        text_copy(watcher->plan_stamp, STAMP_BYTES, stamp.bytes);
    }
    json_object_put(result);
}

// --- the facts -----------------------------------------------------------------------------------

static uint32_t sum_paths(void (*list)(struct paths *paths))
{
    CLEANUP_PATHS struct paths paths = {.count = 0};
    uint32_t sum = 0;
    list(&paths);
    for (size_t i = 0; i < paths.count; i++)
        sum = crc32c(sum, paths.each[i], strlen(paths.each[i]) + 1);
    return sum;
}

static struct json_object *record_facts(const void *context)
{
    const struct watcher *watcher = context;
    struct cib copy = watcher->cib;
    return host_facts_record(&copy, watcher->checked);
}

static void end_facts(struct watcher *watcher)
{
    struct json_object *checked = background_end(&watcher->facts, 0);
    watcher->is_recording = false;
    if (!json_object_is_type(checked, json_type_object)) {
        if (checked != NULL)
            vm_log_once(&watcher->facts_failure, "cannot record this host for the restart plan: %s",
                        json_object_get_string(checked));
        json_object_put(checked);
        watcher->facts_stamp[0] = '\0';
        return;
    }
    watcher->facts_failure = (struct vm_log_once){0};
    json_object_put(watcher->checked);
    watcher->checked = checked;
}

// The command that has started a VM is about to tell Pacemaker. Recording the VM as unprotected
// just before would make three changes of one.
static bool has_new_vm(struct watcher *watcher)
{
    CLEANUP_PATHS struct paths folders = {.count = 0};
    local_vms_list(&folders);
    bool has_grown = folders.count > watcher->local_count;
    watcher->local_count = folders.count;
    return has_grown;
}

static void record_if_due(struct watcher *watcher, const struct xml *version)
{
    uint64_t now_ms = clock_now_ms(CLOCK_MONOTONIC);
    TEXT(stamp, STAMP_BYTES);
    text_add(&stamp, "%s %x %x %x %llu %d", xml_get(version, "epoch"), sum_paths(local_vms_list),
             sum_paths(local_standbys_list), sum_paths(mount_type_list_volumes),
             (unsigned long long)memory_pool_bytes(), host_shutdown_has_begun());
    uint64_t vm_count = watcher->checked != NULL ? json_object_object_length(watcher->checked) : 0;
    if (now_ms - watcher->checked_ms >= MAX(FACTS_MS, vm_count * FACTS_MS_PER_VM)) {
        json_object_put(watcher->checked);
        watcher->checked = NULL;
        watcher->checked_ms = now_ms;
    } else if (strcmp(stamp.bytes, watcher->facts_stamp) == 0) {
        return;
    }
    text_copy(watcher->facts_stamp, STAMP_BYTES, stamp.bytes);
    refresh(watcher, cib_is_current(&watcher->cib)); // the plan may just have changed it
    watcher->begun_ms = now_ms;
    watcher->is_recording = true;
    background_begin(&watcher->facts, record_facts, watcher);
}

// --- the process ---------------------------------------------------------------------------------

// Returns how long to rest, or 0 if Pacemaker does not run.
static uint64_t run_round(struct watcher *watcher)
{
    if (watcher->is_recording && (background_wait(&watcher->facts, 0) ||
                                  clock_now_ms(CLOCK_MONOTONIC) - watcher->begun_ms >= HANG_MS))
        end_facts(watcher);
    while (!watcher->is_recording && waitpid(-1, NULL, WNOHANG) > 0)
        continue;
    uint64_t begun_ms = clock_now_ms(CLOCK_MONOTONIC);
    struct xml *version = cib_read_version();
    uint64_t rest_ms = MIN(REST_FACTOR * (clock_now_ms(CLOCK_MONOTONIC) - begun_ms), FACTS_MS);
    if (version == NULL) {
        cib_release(&watcher->cib); // the next Pacemaker counts its updates from 0 again
        return 0;
    }
    if (!is_settling(watcher, version)) {
        plan_if_due(watcher, version);
        post_warnings(watcher);
        if (watcher->is_enabled && !watcher->is_recording && !has_new_vm(watcher))
            record_if_due(watcher, version);
    }
    xml_free(version);
    return MAX(rest_ms, LOOK_EVERY_MS);
}

void watcher_run(void)
{
    struct watcher watcher = {.warnings = json_object_new_object()};
    vm_event_act_as_ha();
    for (int presence = -1;;) {
        if (presence < 0) // its predecessor may not have ended yet
            presence = watcher_presence_take(WATCHER_OF_SERVICE);
        uint64_t rest_ms = run_round(&watcher);
        watcher_presence_renew(presence);
        usleep((useconds_t)((rest_ms != 0 ? rest_ms : IDLE_MS) * US_PER_MS));
    }
}

// Its log is its file in /run, because Pacemaker reads the output of an action only until it ends.
_Noreturn static void stand_in(void)
{
    struct watcher watcher = {.is_stand_in = true, .warnings = json_object_new_object()};
    int presence = watcher_presence_take(WATCHER_STAND_IN);
    if (presence < 0 || dup2(presence, STDERR_FILENO) < 0)
        _exit(EXIT_FAILURE);
    for (uint64_t rest_ms;
         !watcher_is_present(WATCHER_OF_SERVICE) && (rest_ms = run_round(&watcher)) != 0;) {
        watcher_presence_renew(presence);
        usleep((useconds_t)(rest_ms * US_PER_MS));
    }
    if (watcher.is_recording)
        end_facts(&watcher);
    _exit(EXIT_SUCCESS);
}

bool watcher_ensure(struct text *why)
{
    const struct child_options options = {
        .input = CHILD_NOTHING, .output = CHILD_NOTHING, .directory = "/", .has_session = true};
    if (watcher_is_present(WATCHER_OF_SERVICE) || watcher_is_present(WATCHER_STAND_IN))
        return true;
    CLEANUP_CHILD struct child child;
    int result = child_fork(&child, &options);
    if (result == 0 && child.pid == 0)
        stand_in();
    child_detach(&child);
    if (result != 0)
        text_fail(why, CODE_HOST_RESOURCES,
                  "cannot start a process that renews the restart plan: %s", strerror(-result));
    return result == 0;
}
