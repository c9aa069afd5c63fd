// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/ha/troubled_list.h"

#include <dirent.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/host/clock.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/protocol/mount_health.h"
#include "hypervisor/manage/cluster/background.h"
#include "hypervisor/manage/cluster/shared_files.h"
#include "hypervisor/vm/catalog/vm_names.h"
#include "hypervisor/vm/catalog/vm_search.h"
#include "hypervisor/vm/vm.h"

enum { LOOK_EVERY_MS = 1000, ANSWER_MS = 3000, AT_ONCE = 128, LEVEL_DIRECTORIES_MAX = 4096 };

static bool is_troubled(struct text *reason)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    if (geteuid() == 0)
        shared_volumes(&volumes);
    for (size_t i = 0; i < volumes.count; i++) {
        struct mount_health health;
        mount_health_read(volumes.each[i], &health);
        if (health.is_fully_responsive || health.state == MOUNT_DEAD) // that fails at once
            continue;
        text_add(reason, "%s: %s", volumes.each[i],
                 *health.reason != '\0' ? health.reason : "a host or the LUN does not respond");
        return true;
    }
    return false;
}

struct json_object *troubled_list_try(struct json_object *(*list)(const void *folder),
                                      const void *folder, struct text *reason)
{
    struct background job;
    background_begin(&job, list, folder);
    while (!background_wait(&job, clock_now_ms(CLOCK_MONOTONIC) + LOOK_EVERY_MS) &&
           !is_troubled(reason))
        continue;
    struct json_object *rows = background_end(&job, 0);
    if (rows == NULL && reason->length == 0)
        text_add(reason, "the process that reads the volumes has failed");
    return rows;
}

static struct json_object *list_names(const void *folder)
{
    CLEANUP_PATHS struct paths directories = {.count = 0};
    TEXT(ignored, 1); // the caller is told that the list is unknown
    if (!vm_names_list(folder, &directories, &ignored))
        return NULL;
    struct json_object *names = json_object_new_array();
    for (size_t i = 0; i < directories.count; i++)
        json_append_text(names, directories.each[i]);
    return names;
}

// An array with `work(path)` for each of the paths, or null where that has not answered.
static struct json_object *ask_each(struct json_object *(*work)(const void *path),
                                    struct json_object *paths)
{
    struct background jobs[AT_ONCE];
    struct json_object *answers = json_object_new_array();
    for (size_t first = 0; first < json_length(paths); first += AT_ONCE) {
        size_t batch = MIN(json_length(paths) - first, AT_ONCE);
        for (size_t i = 0; i < batch; i++)
            background_begin(&jobs[i], work, json_object_get_string(json_at(paths, first + i)));
        uint64_t deadline_ms = clock_now_ms(CLOCK_MONOTONIC) + ANSWER_MS;
        for (size_t i = 0; i < batch; i++)
            json_object_array_add(answers, background_end(&jobs[i], deadline_ms));
    }
    return answers;
}

// --- a search that gets past locked directories --------------------------------------------------

static bool is_usual(const char *directory)
{
    return strcmp(basename(directory), VM_FOLDER) == 0;
}

// Does not look at the entries, one of which may be locked by the failed host.
static struct json_object *read_directory(const void *context)
{
    const char *directory = context;
    struct json_object *answer = json_object_new_object();
    struct json_object *below = json_add_array(answer, "below");
    struct stat status;
    TEXT(path, PATH_MAX);
    text_add(&path, "%s/" VM_DESCRIPTION, directory);
    json_add_flag(answer, "is_vm", access(path.bytes, F_OK) == 0);
    if (lstat(directory, &status) != 0 || !S_ISDIR(status.st_mode))
        return answer;
    json_add_number(answer, "device", status.st_dev);
    struct dirent **entries = NULL;
    int count = scandir(directory, &entries, NULL, alphasort);
    for (int i = 0; i < count; i++) {
        const struct dirent *entry = entries[i];
        TEXT(child, PATH_MAX);
        text_add(&child, "%s/%s", directory, entry->d_name);
        if (entry->d_name[0] != '.' && !child.truncated &&
            (entry->d_type == DT_DIR || (entry->d_type == DT_LNK && is_usual(directory))))
            json_append_text(below, child.bytes);
        free(entries[i]);
    }
    free((void *)entries);
    return answer;
}

// Adds the VMs of one level, and returns the next. A directory that does not answer may be a VM.
// NULL if it is vms/.
static struct json_object *search_level(struct json_object *level, uint64_t device,
                                        struct json_object *names)
{
    CLEANUP_JSON struct json_object *answers = ask_each(read_directory, level);
    CLEANUP_JSON struct json_object *next = json_object_new_array();
    for (size_t i = 0; i < json_length(level); i++) {
        struct json_object *answer = json_at(answers, i);
        const char *directory = json_object_get_string(json_at(level, i));
        if (answer == NULL && is_usual(directory))
            return NULL;
        if (answer == NULL || json_flag(answer, "is_vm"))
            json_append_text(names, directory);
        unsigned count = json_count(answer, "below");
        // Each directory costs a process, so a large tree of other files is left out.
        if (json_number(answer, "device") != device ||
            (!is_usual(directory) && json_length(next) + count > LEVEL_DIRECTORIES_MAX))
            continue;
        for (unsigned j = 0; j < count; j++)
            json_object_array_add(next, json_object_get(json_element(answer, "below", j)));
    }
    return json_object_get(next);
}

static bool search(const char *top, struct json_object *names)
{
    CLEANUP_JSON struct json_object *answer = background_run(read_directory, top, ANSWER_MS);
    struct json_object *level = json_object_get(json_object_object_get(answer, "below"));
    for (unsigned depth = 0; depth < VM_SEARCH_DEPTH_MAX && json_length(level) > 0; depth++) {
        CLEANUP_JSON struct json_object *done = level;
        level = search_level(done, json_number(answer, "device"), names);
    }
    bool is_whole = level != NULL;
    json_object_put(level);
    return is_whole;
}

static struct json_object *search_all(const char *folder)
{
    CLEANUP_PATHS struct paths tops = {.count = 0};
    CLEANUP_JSON struct json_object *names = json_object_new_array();
    if (folder != NULL)
        paths_add(&tops, folder);
    else
        shared_volumes(&tops);
    for (size_t i = 0; i < tops.count; i++) {
        if (!search(tops.each[i], names))
            return NULL;
    }
    return json_object_get(names);
}

struct json_object *troubled_list(const char *folder, const char *reason,
                                  struct json_object *(*describe)(const void *directory),
                                  struct json_object *(*unknown)(const char *directory,
                                                                 const char *reason))
{
    CLEANUP_JSON struct json_object *names = background_run(list_names, folder, ANSWER_MS);
    if (names == NULL && (names = search_all(folder)) == NULL)
        return NULL;
    struct json_object *rows = ask_each(describe, names);
    for (size_t i = 0; i < json_length(names); i++) {
        if (json_at(rows, i) == NULL)
            json_object_array_put_idx(rows, i,
                                      unknown(json_object_get_string(json_at(names, i)), reason));
    }
    return rows;
}
