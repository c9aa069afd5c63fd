// SPDX-License-Identifier: Apache-2.0
#include "fs/protocol/mount_health.h"

#include <glob.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/host/mount_type.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/protocol/control_client.h"
#include "fs/protocol/run_lock.h"

const char *mount_state_name(enum mount_state state)
{
    static const char *const names[] = {
        [MOUNT_RUNNING] = "running", [MOUNT_WAITING] = "waiting", [MOUNT_STALLED] = "stalled",
        [MOUNT_JOINING] = "joining", [MOUNT_DEAD] = "dead",       [MOUNT_ABSENT] = "unmounted"};
    return names[state];
}

static bool find_socket(const char *directory, char path[RUN_PATH_BYTES])
{
    uint8_t volume_id[16];
    if (!run_lock_find(directory, volume_id))
        return false;
    run_path(volume_id, CONTROL_SOCKET_SUFFIX, path);
    return true;
}

static bool is_replaced(const char *directory)
{
    char path[RUN_PATH_BYTES];
    uint8_t volume_id[16];
    if (!run_lock_find(directory, volume_id))
        return false;
    run_path(volume_id, MOUNT_REPLACED_SUFFIX, path);
    return access(path, F_OK) == 0;
}

static bool is_in_mount_table(const char *directory)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    mount_type_list_volumes(&volumes);
    for (size_t i = 0; i < volumes.count; i++) {
        if (strcmp(volumes.each[i], directory) == 0)
            return true;
    }
    return false;
}

static enum mount_state state_of(const char *state)
{
    if (strcmp(state, "running") == 0)
        return MOUNT_RUNNING;
    if (strcmp(state, "stalled") == 0)
        return MOUNT_STALLED;
    return strcmp(state, "running without quorum") == 0 || strcmp(state, "suspended") == 0
               ? MOUNT_WAITING
               : MOUNT_JOINING;
}

static void interpret(struct json_object *answer, struct mount_health *health)
{
    struct json_object *nodes = json_object_object_get(answer, "nodes");
    struct json_object *why = json_object_object_get(answer, "why");
    bool all_respond = true;
    for (size_t i = 0; i < json_length(nodes); i++) {
        struct json_object *node = json_object_array_get_idx(nodes, i);
        const char *state = json_text_or(node, "state", NULL);
        if (state == NULL)
            continue;
        if (json_flag(node, "self"))
            health->state = state_of(state);
        if (!json_flag(node, "member") || json_flag(node, "absent") ||
            strcmp(state, "stalled") == 0)
            all_respond = false;
    }
    if (why != NULL && json_object_array_length(why) > 0)
        text_copy(health->reason, sizeof(health->reason),
                  json_object_get_string(json_object_array_get_idx(why, 0)));
    health->needs_fsck = json_flag(answer, "needs_fsck");
    health->is_unadopted = json_flag(answer, "is_unadopted");
    health->has_lost_data = json_count(answer, "unreadable_data") > 0;
    health->has_claims_at_limit = json_count(answer, "claims_at_limit") > 0;
    health->is_fully_responsive = health->state == MOUNT_RUNNING && all_respond;
}

void mount_health_read_daemon(const uint8_t volume_id[16], struct mount_health *health)
{
    char socket[RUN_PATH_BYTES];
    struct json_object *answer = NULL;
    TEXT(ignored, 1);
    *health = (struct mount_health){.state = MOUNT_JOINING};
    run_path(volume_id, CONTROL_SOCKET_SUFFIX, socket);
    // Between two workers nothing listens.
    if (control_client_call(socket, "nodes", NULL, &answer, &ignored) == 0)
        interpret(answer, health);
    json_object_put(answer);
}

void mount_health_read(const char *directory, struct mount_health *health)
{
    uint8_t volume_id[16];
    if (!run_lock_find(directory, volume_id)) {
        *health = (struct mount_health){.state = is_in_mount_table(directory) ? MOUNT_DEAD
                                                                              : MOUNT_ABSENT};
        return;
    }
    mount_health_read_daemon(volume_id, health);
    if (health->state != MOUNT_JOINING && !is_in_mount_table(directory))
        *health = (struct mount_health){.state = MOUNT_JOINING};
    health->is_replaced = health->state == MOUNT_JOINING && is_replaced(directory);
}

struct json_object *mount_health_ask(const char *directory, const char *verb,
                                     struct json_object *arguments)
{
    char socket[RUN_PATH_BYTES];
    struct json_object *answer = NULL;
    TEXT(ignored, 1);
    if (find_socket(directory, socket))
        control_client_call(socket, verb, arguments, &answer, &ignored);
    return answer;
}

bool mount_health_check_path(const char *path, struct text *why)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    struct mount_health health = {.state = MOUNT_RUNNING};
    mount_type_list_volumes(&volumes);
    for (size_t i = 0; i < volumes.count; i++) {
        size_t length = strlen(volumes.each[i]);
        if (strncmp(path, volumes.each[i], length) != 0 ||
            (path[length] != '/' && path[length] != '\0'))
            continue;
        mount_health_read(volumes.each[i], &health);
        if (health.state != MOUNT_RUNNING) {
            text_add(why, "the volume %s is %s on this host; see `lunfs nodes`", volumes.each[i],
                     mount_state_name(health.state));
            return false;
        }
    }
    return true;
}

static uint64_t ns_of(struct timespec time)
{
    return (uint64_t)time.tv_sec * 1000000000 + (uint64_t)time.tv_nsec;
}

// Each worker makes a new control socket. The directory's time is too coarse to skip a look that
// follows a change closely.
uint64_t mount_health_stamp(void)
{
    static uint64_t stamp, folder_ns;
    static bool is_settled;
    struct stat status;
    glob_t found = {.gl_pathc = 0};
    uint64_t changed_ns = stat(RUN_DIRECTORY, &status) == 0 ? ns_of(status.st_mtim) : 0;
    if (changed_ns == folder_ns && is_settled)
        return stamp;
    is_settled = changed_ns == folder_ns;
    folder_ns = changed_ns;
    stamp = 0;
    glob(RUN_DIRECTORY "/*" CONTROL_SOCKET_SUFFIX, GLOB_NOSORT, NULL, &found);
    for (size_t i = 0; i < found.gl_pathc; i++) {
        if (stat(found.gl_pathv[i], &status) == 0)
            stamp += status.st_ino + ns_of(status.st_mtim);
    }
    globfree(&found);
    return stamp;
}

// A daemon that rejoins does not say.
uint64_t mount_health_outlast_fence(uint64_t spare_ms)
{
    enum { USUAL_MS = 60000 };
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    uint64_t longest_ms = USUAL_MS;
    mount_type_list_volumes(&volumes);
    for (size_t i = 0; i < volumes.count; i++) {
        CLEANUP_JSON struct json_object *answer = mount_health_ask(volumes.each[i], "nodes", NULL);
        longest_ms = MAX(longest_ms, json_number(answer, "fence_ms"));
    }
    return longest_ms + spare_ms;
}
