// SPDX-License-Identifier: Apache-2.0
#include "fs/doctor/facts.h"

#include <errno.h>
#include <string.h>
#include <sys/select.h>

#include "base/cleanup.h"
#include "base/host/descriptors.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/control/status_volume.h"
#include "fs/doctor/corosync_facts.h"
#include "fs/doctor/host_file.h"
#include "fs/doctor/json_lines.h"
#include "fs/doctor/task.h"
#include "fs/doctor/volume_list.h"
#include "fs/probe/volume_probe.h"
#include "fs/protocol/control_client.h"
#include "fs/protocol/reply_states.h"

// Longer than the 5 s that the control client and the search for a device wait by themselves.
enum { STEP_TIMEOUT_MS = 8000 };

const char *volume_facts_name(const struct volume_facts *volume)
{
    return volume->directory[0] != '\0' ? volume->directory : volume->source;
}

struct json_object *volume_facts_answer(const struct volume_facts *volume, const char *name)
{
    return json_object_object_get(volume->answers, name);
}

unsigned volume_facts_device_count(const struct volume_facts *volume)
{
    unsigned count = json_count(volume_facts_answer(volume, "device-list"), "devices");
    return count > 0 ? count : 1;
}

const char *volume_facts_device(const struct volume_facts *volume, unsigned index)
{
    struct json_object *list = volume_facts_answer(volume, "device-list");
    return json_text(json_count(list, "devices") > 0 ? json_element(list, "devices", index)
                                                     : volume->answers,
                     "device");
}

bool volume_facts_is_clustered(const struct volume_facts *volume)
{
    return !volume->options.is_local && !volume->options.no_recovery;
}

bool volume_facts_fences_by(const struct volume_facts *volume, const char *method)
{
    return reply_has_fence_method(volume_facts_answer(volume, "nodes"), method);
}

bool volume_facts_is_denied(const struct volume_facts *volume)
{
    int error = (int)json_number(volume->answers, "errno");
    return error == EACCES || error == EPERM;
}

// --- in child processes ----------------------------------------------------------------------

static int print_error(int error, const char *sentence)
{
    json_lines_print_member("errno", json_object_new_int(error));
    json_lines_print_member("error", json_object_new_string(sentence));
    return 0;
}

// One after the other: a search briefly locks the files that dead daemons left, and a second search
// would take such a lock for a live daemon's.
static int find_sockets(const void *context)
{
    const struct host_facts *host = context;
    for (size_t i = 0; i < host->volume_count; i++) {
        const struct volume_facts *volume = &host->volumes[i];
        struct tool_target target;
        TEXT(why, 512);
        if (volume->is_mounted && tool_target_of_file(volume->directory, &target, &why))
            json_lines_print_member(volume->directory, json_object_new_string(target.socket));
    }
    return 0;
}

static int ask_daemon(const struct volume_facts *volume)
{
    static const char *const requests[] = {"info", "nodes", "device-list", "df"};
    const char *socket = json_text(volume->answers, "socket");
    json_lines_print_member("device", json_object_new_string(volume->source));
    if (socket[0] == '\0')
        return geteuid() == 0 ? print_error(ESRCH, "its daemon is not running")
                              : print_error(EACCES, strerror(EACCES));
    for (size_t i = 0; i < sizeof(requests) / sizeof(requests[0]); i++) {
        struct json_object *answer = NULL;
        TEXT(why, 512);
        int result = control_client_call(socket, requests[i], NULL, &answer, &why);
        if (result == 0)
            json_lines_print_member(requests[i], answer);
        else if (i == 0)
            return print_error(-result, why.bytes);
    }
    return 0;
}

static int read_device(const struct volume_facts *volume)
{
    char path[PATH_MAX];
    struct geometry geometry;
    TEXT(why, 512);
    // Without privileges the search reads no device, and so finds none.
    if (!volume_find(volume->source, path, &why))
        return print_error(geteuid() == 0 ? ENODEV : EACCES, why.bytes);
    int result = volume_probe(path, &geometry);
    if (result != 0) {
        text_add(&why, "%s: %s", path, volume_probe_error_text(result));
        return print_error(-result, why.bytes);
    }
    struct json_object *info = json_object_new_object();
    status_volume_add(info, &geometry);
    json_lines_print_member("device", json_object_new_string(path));
    json_lines_print_member("info", info);
    return 0;
}

static int ask_volume(const void *context)
{
    const struct volume_facts *volume = context;
    if (volume->is_bind)
        return 0;
    return volume->is_mounted ? ask_daemon(volume) : read_device(volume);
}

static int find_named(const void *context)
{
    struct tool_target target;
    TEXT(why, 512);
    if (!tool_target_find(context, &target, &why))
        return print_error(ENOENT, why.bytes);
    json_lines_print_member("name", json_object_new_string(target.name));
    json_lines_print_member("socket", json_object_new_string(target.socket));
    return 0;
}

// --- in the parent ---------------------------------------------------------------------------

// The members that the function printed, for the caller to release.
static struct json_object *run_bounded(int (*function)(const void *context), const void *context)
{
    struct task task;
    struct json_object *members = json_object_new_object();
    task_start(&task, function, context);
    task_wait_all(&task, 1, STEP_TIMEOUT_MS);
    json_lines_merge(task.output, members);
    task_deinit(&task);
    return members;
}

static void add_sockets(struct host_facts *host)
{
    struct json_object *sockets = run_bounded(find_sockets, host);
    for (size_t i = 0; i < host->volume_count; i++) {
        struct volume_facts *volume = &host->volumes[i];
        if (json_text(sockets, volume->directory)[0] != '\0')
            json_add_text(volume->answers, "socket", json_text(sockets, volume->directory));
    }
    json_object_put(sockets);
}

static bool is_named(const struct volume_facts *volume, const char *name, const char *socket)
{
    return host_file_is_below(name, volume->directory) || strcmp(name, volume->source) == 0 ||
           (socket[0] != '\0' && strcmp(socket, json_text(volume->answers, "socket")) == 0);
}

// Drops all other volumes and returns true, if any has that name or socket. A volume keeps its
// bind mounts.
static bool keep_named(struct host_facts *host, const char *name, const char *socket)
{
    size_t index = host->volume_count, longest = 0, kept = 0;
    for (size_t i = 0; i < host->volume_count; i++) {
        size_t length = strlen(host->volumes[i].directory);
        if (length > longest && is_named(&host->volumes[i], name, socket)) {
            index = i;
            longest = length;
        }
    }
    if (index == host->volume_count)
        return false;
    unsigned long long mount_device = host->volumes[index].mount_device;
    for (size_t i = 0; i < host->volume_count; i++) {
        if (i == index || (mount_device != 0 && host->volumes[i].mount_device == mount_device))
            memmove(&host->volumes[kept++], &host->volumes[i], sizeof(*host->volumes));
        else
            json_object_put(host->volumes[i].answers);
    }
    host->volume_count = kept;
    return true;
}

static bool keep_only(struct host_facts *host, const char *only, struct text *why)
{
    if (strstr(only, "/..") == NULL && keep_named(host, only, ""))
        return true;
    struct json_object *found = run_bounded(find_named, only);
    const char *name = json_text(found, "name"), *error = json_text(found, "error");
    bool is_found = name[0] != '\0';
    if (!is_found && error[0] != '\0') {
        text_add(why, "%s", error);
    } else if (!is_found) {
        text_add(why, "%s did not respond within %d s", only, STEP_TIMEOUT_MS / 1000);
    } else if (!keep_named(host, name, json_text(found, "socket"))) {
        host_facts_deinit(host);
        text_copy(volume_list_add(host)->source, PATH_MAX, name);
    }
    json_object_put(found);
    return is_found;
}

static void take_answers(struct volume_facts *volume, const struct task *task)
{
    TEXT(ignored, 256);
    json_lines_merge(task->output, volume->answers);
    struct json_object *info = volume_facts_answer(volume, "info");
    if (info == NULL && volume_facts_answer(volume, "errno") == NULL) {
        json_add_number(volume->answers, "errno", ETIMEDOUT);
        json_add_text(volume->answers, "error", "it does not respond");
    }
    if (json_text(info, "options")[0] != '\0') {
        mount_options_init(&volume->options);
        mount_options_parse(&volume->options, json_text(info, "options"), &ignored);
    }
}

bool host_facts_collect(struct host_facts *host, const char *only, struct text *why)
{
    *host = (struct host_facts){0};
    descriptors_reserve(FD_SETSIZE); // each check of each volume takes a pipe
    volume_list_read(host);
    add_sockets(host);
    if (only != NULL && !keep_only(host, only, why))
        return false;
    size_t count = host->volume_count;
    CLEANUP_FREE struct task *tasks = memory_new((count + 1) * sizeof(*tasks));
    for (size_t i = 0; i < count; i++)
        task_start(&tasks[i], ask_volume, &host->volumes[i]);
    task_start(&tasks[count], corosync_facts_print, NULL);
    task_wait_all(tasks, count + 1, STEP_TIMEOUT_MS);
    for (size_t i = 0; i < count; i++)
        take_answers(&host->volumes[i], &tasks[i]);
    host->corosync = json_object_new_object();
    json_lines_merge(tasks[count].output, host->corosync);
    for (size_t i = 0; i <= count; i++)
        task_deinit(&tasks[i]);
    return true;
}

void host_facts_deinit(struct host_facts *host)
{
    for (size_t i = 0; i < host->volume_count; i++)
        json_object_put(host->volumes[i].answers);
    free(host->volumes);
    json_object_put(host->corosync);
    *host = (struct host_facts){0};
}
