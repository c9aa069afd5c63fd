// SPDX-License-Identifier: Apache-2.0
// VMs that are meant to have backups (backup/backup_mark.h), and that no job backs up.
#include <errno.h>
#include <unistd.h>

#include "base/host/mount_type.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/manage/backup/backup_mark.h"
#include "hypervisor/manage/health/checks.h"
#include "hypervisor/vm/catalog/vm_names.h"
#include "hypervisor/vm/vm_glance.h"

#define SOURCE "backups of %s"

enum { SENTENCE_BYTES = 2 * PATH_MAX };

static struct json_object *entry_of(struct json_object *index, const char *vm_id)
{
    return json_object_object_get(index, vm_id) ?: json_add_object(index, vm_id);
}

// By the ID of a VM: whether it is "covered", a "disabled" job that has backed it up, and the jobs
// by which it is "excluded". The caller's.
static struct json_object *index_jobs(struct json_object *jobs)
{
    struct json_object *index = json_object_new_object();
    for (size_t i = 0; i < json_length(jobs); i++) {
        struct json_object *job = json_at(jobs, i);
        for (unsigned j = 0; j < json_count(job, "vms"); j++) {
            struct json_object *vm = json_element(job, "vms", j);
            struct json_object *entry = entry_of(index, json_text(vm, "id"));
            if (json_flag(job, "enabled"))
                json_add_flag(entry, "covered", true);
            else if (json_number(vm, "last_success") != 0)
                json_add_text(entry, "disabled", json_text(job, "name"));
        }
        for (unsigned j = 0; j < json_count(job, "excluded_vms"); j++) {
            const char *id = json_text(json_element(job, "excluded_vms", j), "vm_id");
            json_add_flag(entry_of(entry_of(index, id), "excluded"), json_text(job, "name"), true);
        }
    }
    return index;
}

// A VM that only release 0.3.0 has backed up has no mark.
static void judge_mark(struct json_object *report, const char *source, const char *directory,
                       const struct backup_mark *mark, struct json_object *entry)
{
    const char *job = mark->is_set ? mark->job : json_text(entry, "disabled");
    TEXT(detail, SENTENCE_BYTES);
    TEXT(remedy, SENTENCE_BYTES);
    if (*job == '\0' || json_flag(entry, "covered") ||
        json_flag(json_object_object_get(entry, "excluded"), job))
        return;
    text_add(&detail, "its last job was %s", job);
    text_add(&remedy, "Add it to a job. If it needs no backups, run: lunvm backup-job unprotect %s",
             directory);
    report_add(report,
               &(struct condition){.kind = KIND_VM_BACKUP_ENDED,
                                   .source = source,
                                   .directory = directory,
                                   .vm_id = mark->vm_id,
                                   .is_of_vm = true,
                                   .detail = detail.bytes,
                                   .remedy = remedy.bytes},
               "%s used to be backed up, and is in no enabled backup job now", directory);
}

void check_marks(struct json_object *report, const char *host, struct json_object *jobs)
{
    CLEANUP_JSON struct json_object *index = index_jobs(jobs);
    CLEANUP_PATHS struct paths directories = {.count = 0};
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    VM_GLANCE(glance);
    TEXT(why, SENTENCE_BYTES);
    mount_type_list_volumes(&volumes);
    vm_names_list(NULL, &directories, &why);
    for (size_t i = 0; i < directories.count; i++) {
        const char *directory = directories.each[i];
        struct backup_mark mark;
        TEXT(source, SENTENCE_BYTES);
        TEXT(problem, SENTENCE_BYTES);
        text_add(&source, SOURCE, paths_find_holder(&volumes, directory) ?: directory);
        if (backup_mark_read(directory, &glance, &mark, &problem))
            judge_mark(report, source.bytes, directory, &mark,
                       json_object_object_get(index, mark.vm_id));
        else if (why.length == 0 && (access(directory, F_OK) == 0 || errno != ENOENT))
            text_add(&why, "%s", problem.bytes);
    }
    if (why.length > 0)
        report_add_unchecked(report, host, "which VMs need backups", why.bytes);
    for (size_t i = 0; why.length == 0 && i < volumes.count; i++)
        report_add_source(report, SOURCE, volumes.each[i]);
}
