// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/records/local_tasks.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/host/child.h"
#include "base/host/node_name.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/records/record_folder.h"
#include "hypervisor/store/record.h"

#define OUTDATED                                                                                   \
    RECORD_RUN "/tasks-outdated" // while the archive is; locked by the next to renew it
#define WRITING RECORD_RUN "/tasks-writing"

enum { WARNINGS_MAX = 10 };

// --- this host's tasks ---------------------------------------------------------------------------

bool local_task_has_runner(const char *id)
{
    TEXT(path, PATH_MAX);
    text_add(&path, LOCAL_TASKS_FOLDER "/%s.lock", id);
    CLEANUP_CLOSE int file = open(path.bytes, O_RDONLY | O_CLOEXEC);
    return file >= 0 && flock(file, LOCK_SH | LOCK_NB) != 0;
}

static bool is_running(struct json_object *task)
{
    return strcmp(json_text(task, "state"), "running") == 0;
}

static void end(struct json_object *task, const char *state, const char *reason)
{
    TEXT(error, PATH_MAX);
    text_add(&error, "%s; the events show how its command ended", reason);
    json_add_text(task, "state", state);
    json_add_flag(task, "cancellable", false);
    json_add_signed(task, "code", CODE_CANCELLED);
    json_add_text(task, "error", error.bytes);
}

struct json_object *local_task_read(const char *id)
{
    TEXT(path, PATH_MAX);
    if (id[strspn(id, "0123456789abcdef")] != '\0')
        return NULL;
    text_add(&path, LOCAL_TASKS_FOLDER "/%s", id);
    bool had_runner = local_task_has_runner(id); // first: a runner stores the end before it lets go
    struct json_object *task = json_object_from_file(path.bytes);
    if (is_running(task) && !had_runner)
        end(task, "failed", "the task's process was killed");
    return task;
}

bool local_task_cancel(const char *id)
{
    TEXT(path, PATH_MAX);
    text_add(&path, LOCAL_TASKS_FOLDER "/%s.cancel", id);
    return mknod(path.bytes, S_IFREG | S_IRUSR | S_IWUSR, 0) == 0 || errno == EEXIST;
}

static struct json_object *abridge(struct json_object *task)
{
    struct json_object *warnings = json_object_object_get(task, "warnings");
    json_object_object_del(task, "result");
    if (!is_running(task))
        json_add_text(task, "progress", NULL);
    if (warnings == NULL) // as release 0.3.0 has stored it
        json_add_array(task, "warnings");
    if (json_length(warnings) > WARNINGS_MAX + 1) {
        json_object_array_del_idx(warnings, WARNINGS_MAX, json_length(warnings) - WARNINGS_MAX);
        json_append_text(warnings, "the events have further warnings");
    }
    return task;
}

int tasks_compare(const void *one, const void *other)
{
    return strcmp(json_text(*(struct json_object *const *)other, "id"),
                  json_text(*(struct json_object *const *)one, "id"));
}

struct json_object *local_tasks_list(void)
{
    struct json_object *tasks = json_object_new_array();
    DIR *entries = opendir(LOCAL_TASKS_FOLDER);
    for (struct dirent *entry; entries != NULL && (entry = readdir(entries)) != NULL;) {
        struct json_object *task = local_task_read(entry->d_name);
        if (task != NULL)
            json_object_array_add(tasks, abridge(task));
    }
    if (entries != NULL)
        closedir(entries);
    json_object_array_sort(tasks, tasks_compare);
    return tasks;
}

// --- the archive ---------------------------------------------------------------------------------

void task_interrupt(struct json_object *task, const char *reason)
{
    if (!is_running(task))
        return;
    end(task, "interrupted", reason);
    json_add_text(task, "progress", NULL);
}

struct json_object *tasks_merge(struct json_object *stored, struct json_object *present)
{
    CLEANUP_JSON struct json_object *ids = json_object_new_object();
    struct json_object *all = json_object_new_array();
    for (size_t i = 0; i < json_length(present); i++) {
        json_add_flag(ids, json_text(json_at(present, i), "id"), true);
        json_object_array_add(all, json_object_get(json_at(present, i)));
    }
    for (size_t i = 0; i < json_length(stored); i++) {
        struct json_object *task = json_at(stored, i);
        if (json_flag(ids, json_text(task, "id")))
            continue;
        task_interrupt(task, "its host was restarted");
        json_object_array_add(all, json_object_get(task));
    }
    json_object_array_sort(all, tasks_compare);
    return all;
}

static bool store(void)
{
    char host[HOST_NAME_MAX + 1];
    node_name_own(host);
    RECORD(record);
    TEXT(why, 1);
    // A damaged archive is replaced.
    if (!record_take_any(&record, &task_records, host, &why) && !record.is_damaged)
        return false;
    CLEANUP_JSON struct json_object *present = local_tasks_list();
    struct json_object *tasks = tasks_merge(json_object_object_get(record.value, "tasks"), present);
    for (size_t i = json_length(tasks); i-- > TASK_ARCHIVE_TASKS_MAX;) {
        if (!is_running(json_at(tasks, i)))
            json_object_array_del_idx(tasks, i, 1);
    }
    if (record.value == NULL)
        record.value = json_folder_new_value();
    json_object_object_add(record.value, "tasks", tasks);
    return record_save(&record, &why);
}

static int open_mark(const char *path)
{
    mkdir(RECORD_RUN, S_IRWXU);
    return open(path, O_RDONLY | O_CREAT | O_CLOEXEC, S_IRUSR | S_IWUSR);
}

// One process writes and one waits, however many tasks end while a volume hangs.
static void renew(void)
{
    CLEANUP_CLOSE int outdated = open_mark(OUTDATED);
    CLEANUP_CLOSE int writing = open_mark(WRITING);
    if (flock(outdated, LOCK_EX | LOCK_NB) != 0 || flock(writing, LOCK_EX) != 0)
        return;
    unlink(OUTDATED);
    if (!store())
        close(open_mark(OUTDATED));
}

// A grandchild, so that the caller has nothing to wait for.
void task_archive_renew(void)
{
    const struct child_options options = {.input = CHILD_NOTHING,
                                          .output = CHILD_NOTHING,
                                          .errors = CHILD_NOTHING,
                                          .closes_files = true};
    CLEANUP_CHILD struct child child;
    if (child_fork(&child, &options) == 0 && child.pid == 0) {
        if (fork() == 0)
            renew();
        _exit(0);
    }
    child_wait(&child, CHILD_NO_LIMIT);
}

void task_archive_retry(void)
{
    if (access(OUTDATED, F_OK) == 0)
        task_archive_renew();
}
