// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/metrics/scrape.h"

#include <errno.h>
#include <pthread.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/host/cached_result.h"
#include "base/host/mount_type.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/client/tool_promised.h"
#include "fs/doctor/facts.h"
#include "fs/doctor/volume_list.h"
#include "fs/protocol/control_client.h"
#include "fs/tool/metrics/volume_metrics.h"

// The walk takes the lock of every file for a moment, also from the nodes that run VMs on them.
enum { PROVISIONED_INTERVAL_S = 3600, PROVISIONED_WAIT_MS = 200 };

// --- asking the daemons --------------------------------------------------------------------------

static int ask(struct volume_facts *volume, const char *verb)
{
    struct json_object *answer = NULL;
    TEXT(ignored, 1);
    int result =
        control_client_call(json_text(volume->answers, "socket"), verb, NULL, &answer, &ignored);
    if (result == 0)
        json_object_object_add(volume->answers, verb, answer);
    return result;
}

static bool is_running(const struct volume_facts *volume)
{
    return json_flag(volume_facts_answer(volume, "nodes"), "running") &&
           !json_flag(volume_facts_answer(volume, "stats"), "suspended");
}

// `df` may need the LUN. During a suspension each scrape would leave one more request waiting.
static void *ask_daemon(void *argument)
{
    struct volume_facts *volume = argument;
    struct tool_target target;
    TEXT(ignored, 1);
    json_add_text(volume->answers, "device", volume->source);
    if (!tool_target_of_file(volume->directory, &target, &ignored)) {
        json_add_number(volume->answers, "errno", target.is_denied ? EACCES : ESRCH);
        return NULL;
    }
    json_add_text(volume->answers, "socket", target.socket);
    if (ask(volume, "nodes") != 0)
        return NULL;
    ask(volume, "stats");
    ask(volume, "device-list");
    if (is_running(volume))
        ask(volume, "df");
    return NULL;
}

// Side by side, so that several slow daemons take no longer than one.
static void ask_daemons(struct host_facts *host)
{
    CLEANUP_FREE pthread_t *threads = memory_resize(NULL, host->volume_count + 1, sizeof(*threads));
    size_t count = 0;
    for (size_t i = 0; i < host->volume_count; i++) {
        if (!host->volumes[i].is_mounted)
            continue;
        if (pthread_create(&threads[count], NULL, ask_daemon, &host->volumes[i]) == 0)
            count++;
        else
            ask_daemon(&host->volumes[i]);
    }
    while (count > 0)
        pthread_join(threads[--count], NULL);
}

// --- provisioned space ---------------------------------------------------------------------------

static struct json_object *measure_provisioned(const void *directory)
{
    struct json_object *result = json_object_new_object();
    if (tool_promised_add(result, directory) == 0)
        return result;
    json_object_put(result);
    return NULL;
}

// The figure is stored beside the control socket. Only root can write there, or see every file.
static bool add_provisioned(struct volume_facts *volume, const struct scrape_request *request,
                            struct text *why)
{
    const char *socket = json_text(volume->answers, "socket");
    uint64_t age_s;
    TEXT(path, PATH_MAX);
    if (volume_facts_answer(volume, "nodes") == NULL)
        return true;
    text_add(&path, "%.*s.provisioned", (int)(strlen(socket) - strlen(CONTROL_SOCKET_SUFFIX)),
             socket);
    const struct cached_result cache = {path.bytes, 0644, PROVISIONED_INTERVAL_S,
                                        measure_provisioned, volume->directory};
    if (request->refreshes && is_running(volume) && !cached_result_renew(&cache)) {
        text_add(why, "%s: cannot measure the provisioned space; see 'lunfs df --all'",
                 volume->directory);
        return false;
    }
    if (!request->is_light && volume_facts_answer(volume, "df") != NULL)
        cached_result_renew_if_due(&cache, PROVISIONED_WAIT_MS);
    struct json_object *provisioned = cached_result_read(&cache, &age_s);
    if (provisioned != NULL) {
        json_add_number(provisioned, "age_s", age_s);
        json_object_object_add(volume->answers, "provisioned", provisioned);
    }
    return true;
}

// --- the volumes ---------------------------------------------------------------------------------

static bool is_expected(const struct volume_facts *volume)
{
    return volume->is_mounted ? !volume->is_bind
                              : !mount_has_option(volume->boot_options, "noauto");
}

// A mount point counts also while it has no daemon, so that the failure shows as lunfs_up.
static bool find_mount_point(const struct host_facts *host, const char *mount,
                             struct tool_target *target, struct text *why)
{
    text_copy(target->name, sizeof(target->name), mount);
    for (size_t i = 0; i < host->volume_count; i++) {
        if (is_expected(&host->volumes[i]) && strcmp(host->volumes[i].directory, mount) == 0)
            return true;
    }
    return tool_target_of_file(mount, target, why);
}

static bool list_volumes(struct host_facts *host, const char *mount, struct text *why)
{
    struct tool_target target;
    size_t kept = 0;
    volume_list_read(host);
    if (mount != NULL && !find_mount_point(host, mount, &target, why))
        return false;
    for (size_t i = 0; i < host->volume_count; i++) {
        const struct volume_facts *volume = &host->volumes[i];
        if (mount != NULL ? strcmp(volume->directory, target.name) == 0 : is_expected(volume))
            host->volumes[kept++] = *volume;
        else
            json_object_put(volume->answers);
    }
    host->volume_count = kept;
    return true;
}

static bool add_volume(struct metrics *metrics, struct volume_facts *volume,
                       const struct scrape_request *request, struct text *why)
{
    if (volume_facts_is_denied(volume)) {
        text_add(why, "%s: " CONTROL_NOT_A_MEMBER, volume->directory);
        return false;
    }
    if (!add_provisioned(volume, request, why))
        return false;
    volume_metrics_add(metrics, volume);
    path_metrics_add(metrics, volume);
    replication_metrics_add(metrics, volume);
    schedule_metrics_add(metrics, volume);
    return true;
}

bool scrape_print(const struct scrape_request *request, FILE *out, struct text *why)
{
    struct host_facts host = {0};
    struct metrics *metrics = metrics_new(volume_metrics, VOLUME_METRIC_COUNT, request->is_json);
    bool is_good = list_volumes(&host, request->mount, why);
    if (is_good)
        ask_daemons(&host);
    for (size_t i = 0; i < host.volume_count && is_good; i++)
        is_good = add_volume(metrics, &host.volumes[i], request, why);
    metrics_finish(metrics, is_good ? out : NULL);
    host_facts_deinit(&host);
    return is_good;
}
