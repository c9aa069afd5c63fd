// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/settings/saved_entry.h"

#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "base/plural.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/errors/remarks.h"
#include "hypervisor/manage/plan/child.h"
#include "hypervisor/store/store.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/vm.h"

static const struct saved_member common_members[] = {
    {"directory", .type = json_type_string, .is_required = true},
    {"id", .type = json_type_string},
    {0},
};

static struct json_object *value_of(struct json_object *entry, const struct saved_member *member)
{
    return json_object_object_get(entry, member->name);
}

struct json_object *saved_entry_make(struct json_object *row, const char *id,
                                     const struct saved_member *members)
{
    struct json_object *entry = json_object_new_object();
    json_add_text(entry, "directory", json_text(row, "directory"));
    if (*id != '\0')
        json_add_text(entry, "id", id);
    for (const struct saved_member *member = members; member->name != NULL; member++) {
        if (value_of(row, member) != NULL)
            json_object_object_add(entry, member->name, json_object_get(value_of(row, member)));
    }
    return entry;
}

// --- checking ------------------------------------------------------------------------------------

static const struct saved_member *find_fault(struct json_object *entry,
                                             const struct saved_member *members)
{
    for (const struct saved_member *member = members; member->name != NULL; member++) {
        struct json_object *value = value_of(entry, member);
        if (value == NULL ? member->is_required : !json_object_is_type(value, member->type))
            return member;
    }
    return NULL;
}

bool saved_entries_check(struct json_object *entries, const char *noun,
                         const struct saved_member *members, struct text *problem)
{
    if (entries != NULL && !json_object_is_type(entries, json_type_array)) {
        text_add(problem, "its %ss are not an array", noun);
        return false;
    }
    for (size_t i = 0; i < json_length(entries); i++) {
        struct json_object *entry = json_at(entries, i);
        const struct saved_member *fault = find_fault(entry, common_members);
        char id[PERSISTENT_ID_BYTES];
        if (fault == NULL)
            fault = find_fault(entry, members);
        if (fault != NULL)
            text_add(problem, "its %s number %zu needs \"%s\" as a JSON %s", noun, i + 1,
                     fault->name, json_type_to_name(fault->type));
        else if (json_text(entry, "directory")[0] != '/')
            text_add(problem, "its %s number %zu needs an absolute \"directory\"", noun, i + 1);
        else if (*json_text(entry, "id") != '\0' &&
                 !persistent_id_parse(json_text(entry, "id"), id))
            text_add(problem, "its %s number %zu has an invalid \"id\"", noun, i + 1);
        else
            continue;
        return false;
    }
    return true;
}

// --- restoring -----------------------------------------------------------------------------------

bool saved_entry_is_same(struct json_object *saved, struct json_object *present,
                         const struct saved_member *members)
{
    for (const struct saved_member *member = members; member->name != NULL; member++) {
        struct json_object *wanted = value_of(saved, member), *found = value_of(present, member);
        if (wanted != NULL && !json_object_equal(wanted, found))
            return false;
    }
    return present != NULL;
}

void saved_entry_add_options(struct json_object *entry, const struct saved_member *members,
                             struct paths *arguments)
{
    for (const struct saved_member *member = members; member->name != NULL; member++) {
        const char *value = json_object_get_string(value_of(entry, member));
        TEXT(word, 2 * PATH_MAX);
        if (value == NULL || member->option == NULL)
            continue;
        text_add(&word, "--%s=%s%s", member->option, value,
                 member->unit != NULL ? member->unit : "");
        paths_add(arguments, word.bytes);
    }
}

void restoring_say(const struct restoring *restoring, const char *format, ...)
{
    va_list arguments;
    TEXT(sentence, STORE_WHY_BYTES);
    va_start(arguments, format);
    text_add_arguments(&sentence, format, arguments);
    va_end(arguments);
    if (restoring->remarks != NULL)
        remark_note(restoring->remarks, "%s", sentence.bytes);
}

void restoring_warn(struct restoring *restoring, const char *warning)
{
    if (paths_have(&restoring->warnings, warning))
        return;
    paths_add(&restoring->warnings, warning);
    restoring_say(restoring, "%s", warning);
}

void restoring_fail(struct restoring *restoring, const char *subject, const struct text *why)
{
    if (restoring->failed_count++ == 0)
        text_copy(restoring->first_failure, sizeof(restoring->first_failure), why->bytes);
    restoring_say(restoring, "cannot restore %s: %s", subject, why->bytes);
}

bool restoring_end(struct restoring *restoring, struct text *why)
{
    paths_deinit(&restoring->warnings);
    if (restoring->failed_count > 0)
        text_fail(why, CODE_SETTINGS, "%u setting%s could not be restored (%s)",
                  restoring->failed_count, plural_s(restoring->failed_count),
                  restoring->first_failure);
    return restoring->failed_count == 0;
}

bool saved_directory_is_vm(const char *directory)
{
    TEXT(path, 2 * PATH_MAX);
    text_add(&path, "%s/" VM_DESCRIPTION, directory);
    return access(path.bytes, F_OK) == 0;
}

bool restoring_locate(struct restoring *restoring, const char *saved_id, const char *last,
                      const char *subject, char directory[PATH_MAX])
{
    char id[PERSISTENT_ID_BYTES];
    struct persistent_id found;
    TEXT(why, STORE_WHY_BYTES);
    text_copy(directory, PATH_MAX, last);
    if (!persistent_id_parse(saved_id, id)) {
        if (access(last, F_OK) == 0 && !saved_directory_is_vm(last))
            return true;
        restoring_say(restoring, "left out %s: that directory is gone, or is a VM now", subject);
        return false;
    }
    if ((persistent_id_read_path(last, &found) == 0 && strcmp(found.text, id) == 0) ||
        vm_id_find(id, NULL, directory, &why))
        return true;
    if (why.code == CODE_NO_VM)
        restoring_say(restoring, "left out %s: no VM has the ID %s now", subject, id);
    else
        restoring_fail(restoring, subject, &why);
    return false;
}

bool restoring_run(struct restoring *restoring, const char *const *words,
                   const struct paths *arguments, struct text *why)
{
    size_t count = 0, more = arguments != NULL ? arguments->count : 0;
    struct plan_child child;
    TEXT(warning, STORE_WHY_BYTES);
    while (words[count] != NULL)
        count++;
    CLEANUP_FREE const char **all = (const char **)memory_new((count + more + 1) * sizeof(*all));
    for (size_t i = 0; i < count + more; i++)
        all[i] = i < count ? words[i] : arguments->each[i - count];
    plan_child_begin(&child, all, CHILD_NOTHING);
    child_wait(&child.process, CHILD_NO_LIMIT);
    if (child.result == 0 && child.process.status == 0 &&
        child_add_errors(&child.process, "", &warning))
        restoring_warn(restoring, warning.bytes);
    return plan_child_end(&child, why) == 0;
}
