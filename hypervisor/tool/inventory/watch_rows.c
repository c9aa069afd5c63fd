// SPDX-License-Identifier: Apache-2.0
// The tables of lunvm watch, and how a VM gets into them.
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/host/clock.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/manage/cluster/parallel_map.h"
#include "hypervisor/manage/cluster/vm_survey.h"
#include "hypervisor/tool/inventory/vm_row.h"
#include "hypervisor/tool/inventory/watch.h"
#include "hypervisor/vm/vm_glance.h"

enum { COPY_MS = 60000 }; // a directory that is being copied gets its vm.json at any time

void watch_init(struct watch *watch)
{
    *watch = (struct watch){.rows = json_object_new_object(),
                            .running = json_object_new_object(),
                            .unsettled = json_object_new_object(),
                            .due = json_object_new_object(),
                            .folders = json_object_new_object(),
                            .others = json_object_new_object()};
}

void watch_deinit(struct watch *watch)
{
    struct json_object *const tables[] = {watch->rows,     watch->running, watch->unsettled,
                                          watch->due,      watch->folders, watch->others,
                                          watch->answered, watch->usage};
    for (size_t i = 0; i < sizeof(tables) / sizeof(tables[0]); i++)
        json_object_put(tables[i]);
    paths_deinit(&watch->volumes);
    free(watch->search_failure);
}

bool watch_has(struct json_object *table, const char *key)
{
    return json_object_object_get_ex(table, key, NULL);
}

void watch_make_due(struct watch *watch, const char *directory)
{
    json_object_object_add(watch->due, directory, NULL);
}

void watch_make_all_due(struct watch *watch, struct json_object *table)
{
    struct json_object_iter each;
    json_object_object_foreachC(table, each) watch_make_due(watch, each.key);
}

// --- reading -------------------------------------------------------------------------------------

static bool is_gone(const char *directory)
{
    TEXT(path, VM_PATH_BYTES);
    text_add(&path, "%s/" VM_DESCRIPTION, directory);
    return access(path.bytes, F_OK) != 0 && (errno == ENOENT || errno == ENOTDIR);
}

// The name by which a survey knows a VM that runs.
static void add_run_folder(struct json_object *row, const char *directory,
                           struct json_object *survey)
{
    static struct vm vm;
    char folder[VM_RUN_NAME_BYTES];
    TEXT(ignored, 1); // the VM has gone since its row was made
    if (!vm_find(&vm, directory, &ignored))
        return;
    vm_survey_name_folder(survey, &vm, json_text(row, "node"), folder);
    json_add_text(row, "run_folder", folder);
}

struct json_object *watch_describe(const char *directory, struct json_object *survey,
                                   struct vm_glance *glance)
{
    CLEANUP_JSON struct json_object *row = vm_row_describe(directory, survey, glance);
    if (watch_has(row, "problem") && is_gone(directory))
        return NULL;
    if (json_string(row, "node") != NULL)
        add_run_folder(row, directory, survey);
    return json_object_get(row);
}

struct reading {
    const struct paths *directories;
    struct json_object *survey;
};

static struct json_object *read_part(const void *context, size_t first, size_t end)
{
    const struct reading *reading = context;
    struct json_object *rows = json_object_new_array();
    struct vm_glance glance = {.folder = ""};
    for (size_t i = first; i < end; i++)
        json_object_array_add(
            rows, watch_describe(reading->directories->each[i], reading->survey, &glance));
    vm_glance_end(&glance);
    return rows;
}

struct json_object *watch_read(const struct paths *directories)
{
    CLEANUP_JSON struct json_object *survey =
        directories->count >= SURVEY_FROM_VMS ? vm_survey_take("query-status") : NULL;
    return parallel_map(read_part, &(struct reading){directories, survey}, directories->count);
}

// --- storing -------------------------------------------------------------------------------------

static const char *text_of(struct json_object *row)
{
    return json_object_to_json_string_ext(row, JSON_C_TO_STRING_PLAIN);
}

bool watch_knows(const struct watch *watch, const char *directory, struct json_object *row)
{
    return row != NULL && strcmp(json_text(watch->rows, directory), text_of(row)) == 0;
}

static bool is_settled(struct json_object *row)
{
    static const char *const passing[] = {"starting", "migrating", "restarting", "unknown"};
    for (size_t i = 0; i < sizeof(passing) / sizeof(passing[0]); i++) {
        if (strcmp(json_text(row, "status"), passing[i]) == 0)
            return false;
    }
    return true;
}

static void forget(struct watch *watch, const char *directory)
{
    json_object_object_del(watch->running, directory);
    json_object_object_del(watch->unsettled, directory);
}

static void note_folder(struct watch *watch, const char *directory)
{
    TEXT(folder, PATH_MAX);
    text_add(&folder, "%.*s", (int)(strrchr(directory, '/') - directory), directory);
    if (!watch_has(watch->folders, folder.bytes))
        json_add_number(watch->folders, folder.bytes, 0);
}

static void remove_vm(struct watch *watch, const char *directory, struct json_object *line)
{
    if (watch_has(watch->rows, directory))
        json_append_text(json_object_object_get(line, "removed"), directory);
    else if (!watch_has(watch->others, directory))
        json_add_number(watch->others, directory, clock_now_ms(CLOCK_MONOTONIC) + COPY_MS);
    json_object_object_del(watch->rows, directory);
    forget(watch, directory);
}

void watch_store(struct watch *watch, const char *directory, struct json_object *row,
                 struct json_object *line)
{
    if (row == NULL) {
        remove_vm(watch, directory, line);
        return;
    }
    if (watch_knows(watch, directory, row))
        return;
    json_add_text(watch->rows, directory, text_of(row));
    json_object_object_del(watch->others, directory);
    forget(watch, directory);
    note_folder(watch, directory);
    if (!is_settled(row))
        json_object_object_add(watch->unsettled, directory, NULL);
    if (watch_has(row, "run_folder")) {
        struct json_object *run = json_add_object(watch->running, directory);
        json_add_text(run, "node", json_text(row, "node"));
        json_add_text(run, "state", json_text(row, "state"));
        json_add_text(run, "run_folder", json_text(row, "run_folder"));
        json_object_object_del(row, "run_folder");
    }
    json_object_array_add(json_object_object_get(line, "changed"), json_object_get(row));
}
