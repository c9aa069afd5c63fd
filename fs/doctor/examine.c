// SPDX-License-Identifier: Apache-2.0
#include "fs/doctor/examine.h"

#include <stdarg.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/doctor/check.h"
#include "fs/doctor/json_lines.h"
#include "fs/doctor/task.h"

enum { CHECK_TIMEOUT_MS = 10000, SENTENCE_BYTES = 2048 };

static const struct check *const tables[] = {
    daemon_checks,  paths_checks,  timeouts_checks, fencing_checks, corosync_checks,
    ports_checks,   clocks_checks, versions_checks, libvirt_checks, space_checks,
    exports_checks, module_checks, boot_checks,     logins_checks,
};

static const struct {
    const char *status, *counter;
} levels[] = {
    [CHECK_OK] = {"ok", "passed"},
    [CHECK_NOTE] = {"note", "notes"},
    [CHECK_SKIPPED] = {"skipped", "skipped"},
    [CHECK_WARNING] = {"warning", "warnings"},
    [CHECK_ERROR] = {"error", "errors"},
};

// NULL past the last one.
static const struct check *check_at(size_t index)
{
    for (size_t i = 0; i < sizeof(tables) / sizeof(tables[0]); i++) {
        for (const struct check *check = tables[i]; check->name != NULL; check++) {
            if (index-- == 0)
                return check;
        }
    }
    return NULL;
}

// --- in the check's process ------------------------------------------------------------------

void check_finding(enum check_level level, const char *format, ...)
{
    va_list arguments;
    TEXT(finding, SENTENCE_BYTES);
    va_start(arguments, format);
    text_add_arguments(&finding, format, arguments);
    va_end(arguments);
    struct json_object *line = tool_result_text("finding", finding.bytes);
    json_add_number(line, "level", level);
    json_lines_print(line);
}

void check_remedy(const char *format, ...)
{
    va_list arguments;
    TEXT(remedy, SENTENCE_BYTES);
    va_start(arguments, format);
    text_add_arguments(&remedy, format, arguments);
    va_end(arguments);
    json_lines_print(tool_result_text("remedy", remedy.bytes));
}

void check_denied(void)
{
    check_finding(CHECK_SKIPPED, "permission denied: run as root");
}

struct job {
    const struct check *check;
    const struct host_facts *host;
    const struct volume_facts *volume;
    bool is_named;
};

static bool has_volume_facts(const struct volume_facts *volume, unsigned flags)
{
    if (((flags & NEEDS_INFO) == 0 || volume_facts_answer(volume, "info") != NULL) &&
        ((flags & NEEDS_NODES) == 0 || volume_facts_answer(volume, "nodes") != NULL) &&
        ((flags & NEEDS_DEVICE) == 0 || volume_facts_answer(volume, "device") != NULL))
        return true;
    if (volume_facts_is_denied(volume))
        check_denied();
    else
        check_finding(CHECK_SKIPPED, "%s",
                      volume->is_mounted ? "the daemon does not answer"
                                         : "the device cannot be read");
    return false;
}

static bool has_corosync(const struct host_facts *host)
{
    const char *state = json_text(host->corosync, "state");
    if (strcmp(state, "running") == 0)
        return true;
    if (strcmp(state, "denied") == 0)
        check_denied();
    else
        check_finding(CHECK_SKIPPED, "corosync does not answer");
    return false;
}

static int run_job(const void *context)
{
    const struct job *job = context;
    unsigned flags = job->check->flags;
    if ((job->volume == NULL || has_volume_facts(job->volume, flags)) &&
        ((flags & NEEDS_COROSYNC) == 0 || has_corosync(job->host)) &&
        ((flags & WALKS_FILES) == 0 || job->is_named ||
         check_allows_walk(job->volume, job->check->name)))
        job->check->run(job->host, job->volume);
    return 0;
}

// --- which checks run ------------------------------------------------------------------------

static bool has_name(const struct check *check, const char *name)
{
    size_t length = strlen(name);
    return strncmp(check->name, name, length) == 0 &&
           (check->name[length] == '\0' || check->name[length] == '.');
}

static bool is_listed(const struct check *check, const struct paths *names)
{
    for (size_t i = 0; i < names->count; i++) {
        if (has_name(check, names->each[i]))
            return true;
    }
    return false;
}

bool examine_is_name(const char *name)
{
    const struct check *check;
    for (size_t i = 0; (check = check_at(i)) != NULL; i++) {
        if (has_name(check, name))
            return true;
    }
    return false;
}

// Before the first volume exists, a running corosync shows that the host is meant for a cluster.
static bool is_in_cluster(const struct host_facts *host)
{
    for (size_t i = 0; i < host->volume_count; i++) {
        if (!host->volumes[i].is_bind && volume_facts_is_clustered(&host->volumes[i]))
            return true;
    }
    return host->volume_count == 0 && strcmp(json_text(host->corosync, "state"), "stopped") != 0;
}

static bool applies(const struct job *job)
{
    const struct volume_facts *volume = job->volume;
    unsigned flags = job->check->flags;
    if (volume == NULL)
        return (flags & (FOR_VOLUME | FOR_MOUNT | FOR_MOUNT_POINT)) == 0 &&
               ((flags & IF_CLUSTERED) == 0 || is_in_cluster(job->host));
    if ((flags & IF_CLUSTERED) != 0 && !volume_facts_is_clustered(volume))
        return false;
    if ((flags & FOR_MOUNT_POINT) != 0)
        return volume->directory[0] != '\0';
    return !volume->is_bind &&
           ((flags & FOR_VOLUME) != 0 || ((flags & FOR_MOUNT) != 0 && volume->is_mounted));
}

static size_t list_jobs(const struct host_facts *host, const struct examine_filter *filter,
                        struct job **jobs)
{
    const struct check *check;
    size_t count = 0;
    for (size_t i = 0; (check = check_at(i)) != NULL; i++) {
        if ((filter->only.count > 0 && !is_listed(check, &filter->only)) ||
            is_listed(check, &filter->skip))
            continue;
        for (size_t j = 0; j <= host->volume_count; j++) {
            struct job job = {check, host, j > 0 ? &host->volumes[j - 1] : NULL,
                              filter->only.count > 0};
            if (!applies(&job))
                continue;
            *jobs = memory_resize(*jobs, count + 1, sizeof(job));
            (*jobs)[count++] = job;
        }
    }
    return count;
}

// --- results ---------------------------------------------------------------------------------

static void add_entry(struct json_object *result, const struct job *job, enum check_level level,
                      const char *finding)
{
    struct json_object *entry = tool_result_text("name", job->check->name);
    json_add_text(entry, "volume", job->volume != NULL ? volume_facts_name(job->volume) : "");
    json_add_text(entry, "status", levels[level].status);
    json_add_text(entry, "finding", finding);
    json_add_text(entry, "remedy", "");
    json_object_array_add(json_object_object_get(result, "checks"), entry);
    json_add_number(result, levels[level].counter, json_number(result, levels[level].counter) + 1);
}

static void add_entries(struct json_object *result, const struct job *job, const struct task *task)
{
    unsigned first = json_count(result, "checks"), without_remedy = first;
    const char *cursor = task->output;
    struct json_object *line;
    while ((line = json_lines_next(&cursor)) != NULL) {
        const char *remedy = json_text(line, "remedy");
        if (remedy[0] == '\0' && json_number(line, "level") <= CHECK_ERROR)
            add_entry(result, job, json_number(line, "level"), json_text(line, "finding"));
        while (remedy[0] != '\0' && without_remedy < json_count(result, "checks"))
            json_add_text(json_element(result, "checks", without_remedy++), "remedy", remedy);
        json_object_put(line);
    }
    if (task->end == TASK_TIMED_OUT)
        add_entry(result, job, CHECK_SKIPPED, "the check timed out");
    else if (task->end != TASK_EXITED || task->exit_code != 0)
        add_entry(result, job, CHECK_SKIPPED, "the check's process failed");
    else if (json_count(result, "checks") == first)
        add_entry(result, job, CHECK_OK, "");
}

struct json_object *examine_run(const struct host_facts *host, const struct examine_filter *filter)
{
    CLEANUP_FREE struct job *jobs = NULL;
    size_t count = list_jobs(host, filter, &jobs);
    CLEANUP_FREE struct task *tasks = memory_new((count + 1) * sizeof(*tasks));
    struct json_object *result = json_object_new_object();
    for (int level = CHECK_ERROR; level >= CHECK_OK; level--)
        json_add_number(result, levels[level].counter, 0);
    json_add_array(result, "checks");
    for (size_t i = 0; i < count; i++)
        task_start(&tasks[i], run_job, &jobs[i]);
    task_wait_all(tasks, count, CHECK_TIMEOUT_MS);
    for (size_t i = 0; i < count; i++) {
        add_entries(result, &jobs[i], &tasks[i]);
        task_deinit(&tasks[i]);
    }
    return result;
}

struct json_object *examine_list(void)
{
    const struct check *check;
    struct json_object *result = json_object_new_object(), *list = json_object_new_array();
    for (size_t i = 0; (check = check_at(i)) != NULL; i++) {
        struct json_object *entry = tool_result_text("name", check->name);
        json_add_text(entry, "summary", check->summary);
        json_object_array_add(list, entry);
    }
    json_object_object_add(result, "checks", list);
    return result;
}
