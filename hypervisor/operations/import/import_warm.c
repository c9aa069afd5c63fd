// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/import/import_warm.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/memory.h"
#include "fs/protocol/command_event.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/storage/import/source_chain.h"
#include "hypervisor/storage/import/warm_copy.h"
#include "hypervisor/storage/notes.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/name_lock.h"
#include "hypervisor/vm/trash/trash.h"

enum { WHY_BYTES = 4 * PATH_MAX };

struct stage {
    struct import_plan *plan;
    bool is_final;
    char path[PATH_MAX + 16];
    int folder;
    struct warm_copy copies[SOURCE_DISKS_MAX]; // without a label for a disk that has no chain
    struct text *why;
};

// --- planning ------------------------------------------------------------------------------------

static struct stage *stage_new(struct import_plan *plan, struct text *why)
{
    struct stage *stage = memory_new(sizeof(*stage));
    struct text path;
    stage->plan = plan;
    stage->is_final = plan->source->stage == SOURCE_STOPPED;
    stage->folder = -ENOENT;
    stage->why = why;
    text_init(&path, stage->path, sizeof(stage->path));
    machine_directory_name_warm(plan->directory, &path);
    return stage;
}

static void stage_cleanup(struct stage **stage)
{
    for (size_t i = 0; i < SOURCE_DISKS_MAX; i++)
        warm_copy_deinit(&(*stage)->copies[i]);
    cleanup_close_descriptor(&(*stage)->folder);
    free(*stage);
}
#define CLEANUP_STAGE __attribute__((cleanup(stage_cleanup)))

static bool fail_on(const struct stage *stage, unsigned index, const struct text *problem)
{
    text_fail(stage->why, problem->code, "disk %s: %s", stage->plan->source->vm.disks[index].label,
              problem->bytes);
    return false;
}

// The datastore may be mounted elsewhere in the next stage, so the path counts only without a UUID.
static void identify(const struct source *source, struct text *identity)
{
    if (memory_is_zero(source->vm.uuid, sizeof(source->vm.uuid))) {
        text_add(identity, "%s%s%s", source->store == NULL ? source->opener.top.path : "",
                 source->store == NULL ? "/" : "",
                 source->store == NULL ? source_last_name(source->path) : source->path);
    } else {
        text_add(identity, "%s with the UUID ", source_last_name(source->path));
        text_add_uuid(identity, source->vm.uuid);
    }
}

static bool verify_source(const struct stage *stage, bool claims)
{
    TEXT(identity, 2 * PATH_MAX);
    identify(stage->plan->source, &identity);
    return warm_record_verify_source(stage->folder, identity.bytes, claims, stage->why);
}

static bool open_folder(struct stage *stage, bool creates)
{
    int result = creates ? path_named_mkdir(stage->path, 0700) : 0;
    stage->folder =
        result < 0 ? result : path_named_open(stage->path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW, 0);
    if (stage->folder == -ENOENT && stage->is_final)
        text_fail(stage->why, CODE_IMPORT,
                  "%s has no warm import; begin with --warm, or import it without --finish",
                  stage->plan->directory);
    else if (stage->folder < 0 && (stage->folder != -ENOENT || creates))
        text_fail(stage->why, code_of_errno(stage->folder), "%s: %s", stage->path,
                  path_beneath_error_text(stage->folder));
    else
        return verify_source(stage, false);
    return false;
}

static bool plan_disk(struct stage *stage, unsigned index)
{
    struct source *source = stage->plan->source;
    struct warm_copy *copy = &stage->copies[index];
    TEXT(problem, WHY_BYTES);
    copy->folder = stage->folder;
    copy->label = source->vm.disks[index].label;
    if (!source_open_chain(source, index, &copy->chain, &problem))
        return fail_on(stage, index, &problem);
    copy->end = copy->chain.count - (stage->is_final ? 0 : 1);
    if (!warm_copy_plan(copy, &problem))
        return fail_on(stage, index, &problem);
    if (!stage->is_final || copy->finding != WARM_BASE_CHANGED)
        return true;
    text_fail(&problem, CODE_IMPORT,
              "%s has changed since it was copied, as when a snapshot is deleted or the disk is "
              "grown; repeat --warm while the VM runs on a snapshot, or run `lunvm delete %s` and "
              "import it without --finish",
              copy->chain.images[0].name, stage->plan->name);
    return fail_on(stage, index, &problem);
}

static bool plan_disks(struct stage *stage)
{
    struct source *source = stage->plan->source;
    bool has_work = stage->is_final;
    if ((stage->is_final && !source_verify_stopped(source, stage->why)) ||
        !open_folder(stage, false))
        return false;
    for (unsigned i = 0; i < source->vm.disk_count; i++) {
        if (source_has_chain(source, i) && !plan_disk(stage, i))
            return false;
        has_work = has_work || stage->copies[i].end > 0;
    }
    if (!has_work)
        text_fail(stage->why, CODE_IMPORT,
                  "the VM has no snapshot, so its disks change while it runs; take one in VMware, "
                  "without memory");
    return has_work;
}

// The source and the state of each of its disks. False if a disk has no stamps to show that.
static bool describe_origin(const struct stage *stage, struct paths *origin)
{
    const struct source *source = stage->plan->source;
    TEXT(identity, 2 * PATH_MAX);
    identify(source, &identity);
    paths_add(origin, identity.bytes);
    for (unsigned i = 0; i < source->vm.disk_count; i++) {
        const struct warm_copy *copy = &stage->copies[i];
        if (copy->label == NULL)
            return false;
        paths_add(origin, copy->label);
        for (size_t k = 0; k < copy->stamps.count; k++)
            paths_add(origin, copy->stamps.each[k]);
    }
    return true;
}

bool import_warm_is_finished(struct import_plan *plan)
{
    struct source *source = plan->source;
    TEXT(ignored, WHY_BYTES); // the import is then refused, because the VM exists
    CLEANUP_STAGE struct stage *stage = stage_new(plan, &ignored);
    CLEANUP_PATHS struct paths origin = {0};
    if (!stage->is_final || !plan->has_target || access(plan->directory, F_OK) != 0 ||
        !source_verify_stopped(source, &ignored))
        return false;
    for (unsigned i = 0; i < source->vm.disk_count; i++) {
        if (!source_has_chain(source, i) || !plan_disk(stage, i))
            return false;
    }
    return describe_origin(stage, &origin) && warm_record_has_origin(plan->directory, &origin);
}

// --- reporting -----------------------------------------------------------------------------------

static void show_disk(const struct stage *stage, const struct warm_copy *copy)
{
    TEXT(size, 32);
    text_add_size(&size, copy->bytes);
    if (copy->end == 0)
        remark_note(stage->plan->remarks,
                    NOTE_WARNING "disk %s has no snapshot, so the final stage will copy all of it.",
                    copy->label);
    else if (copy->finding == WARM_BASE_CHANGED)
        remark_note(stage->plan->remarks,
                    NOTE_WARNING
                    "%s has changed since it was copied, so disk %s is copied again: %s.",
                    copy->chain.images[0].name, copy->label, size.bytes);
    else if (copy->finding == WARM_SNAPSHOT_CHANGED)
        remark_note(stage->plan->remarks,
                    "A snapshot of disk %s has changed since it was copied: %s to copy.",
                    copy->label, size.bytes);
    else if (copy->finding == WARM_NOTHING_COPIED && stage->is_final)
        remark_note(stage->plan->remarks, NOTE_WARNING "disk %s was not copied before: %s to copy.",
                    copy->label, size.bytes);
    else
        remark_note(stage->plan->remarks, "Disk %s: %s to copy.", copy->label, size.bytes);
}

// Not a refusal: zeroes and overwrites take no space, and a stage that fills the volume resumes.
static void warn_of_space(const struct stage *stage)
{
    char folder[PATH_MAX];
    uint64_t bytes = 0, free_bytes;
    TEXT(needed, 32);
    TEXT(left, 32);
    for (size_t i = 0; i < SOURCE_DISKS_MAX; i++)
        bytes += stage->copies[i].bytes;
    if (!import_plan_find_folder(stage->plan, folder) ||
        !trash_find_space(folder, bytes, true, &free_bytes) || bytes <= free_bytes)
        return;
    text_add_size(&needed, bytes);
    text_add_size(&left, free_bytes);
    remark_note(stage->plan->remarks,
                NOTE_WARNING "this stage may need up to %s, and %s has %s free.", needed.bytes,
                folder, left.bytes);
}

static void show(const struct stage *stage)
{
    static const char *const findings[] = {
        [WARM_NOTHING_COPIED] = "nothing-copied",
        [WARM_UNCHANGED] = "unchanged",
        [WARM_SNAPSHOT_CHANGED] = "snapshot-changed",
        [WARM_BASE_CHANGED] = "base-changed",
    };
    struct json_object *disks = json_object_new_array();
    for (const struct warm_copy *copy = stage->copies; copy < stage->copies + SOURCE_DISKS_MAX;
         copy++) {
        if (copy->label == NULL)
            continue;
        struct json_object *disk = json_append_object(disks);
        json_add_text(disk, "label", copy->label);
        json_add_text(disk, "found", findings[copy->finding]);
        json_add_number(disk, "images", copy->end);
        json_add_number(disk, "bytes", copy->bytes);
        show_disk(stage, copy);
    }
    warn_of_space(stage);
    json_object_put(stage->plan->outcome->warm);
    stage->plan->outcome->warm = disks;
}

void import_warm_inspect(struct import_plan *plan)
{
    TEXT(why, WHY_BYTES);
    CLEANUP_STAGE struct stage *stage = stage_new(plan, &why);
    if (plan->source->stage == SOURCE_COLD) {
        if (!machine_directory_check_unreserved(plan->directory, &why))
            import_plan_add_problem(plan, "%s", why.bytes);
    } else if (plan->source->kind != SOURCE_VMX && plan->source->kind != SOURCE_STORE) {
        import_plan_add_problem(plan, "a warm import needs a .vmx file, or a VM of --vmfs");
    } else if (plan->problems.count == 0 && plan->wish->is_dry_run) {
        if (plan_disks(stage))
            show(stage);
        else
            import_plan_add_problem(plan, "%s", why.bytes);
    }
}

// --- copying -------------------------------------------------------------------------------------

static bool update_disks(struct stage *stage)
{
    for (unsigned i = 0; i < SOURCE_DISKS_MAX; i++) {
        TEXT(problem, WHY_BYTES);
        stage->copies[i].folder = stage->folder;
        if (stage->copies[i].label != NULL && !warm_copy_update(&stage->copies[i], &problem))
            return fail_on(stage, i, &problem);
    }
    return true;
}

// The files are opened again: that finds what was replaced, and makes NFS ask its server.
static bool verify_disks(const struct stage *stage)
{
    struct source *source = stage->plan->source;
    for (unsigned i = 0; i < source->vm.disk_count; i++) {
        CLEANUP_VMDK_CHAIN struct vmdk_chain now = {0};
        TEXT(problem, WHY_BYTES);
        if (stage->copies[i].end > 0 && (!source_open_chain(source, i, &now, &problem) ||
                                         !warm_copy_verify(&stage->copies[i], &now, &problem)))
            return fail_on(stage, i, &problem);
    }
    return !stage->is_final || source_verify_stopped(source, stage->why);
}

static bool run(struct stage *stage)
{
    if (!plan_disks(stage) || (stage->folder < 0 && !open_folder(stage, true)) ||
        !verify_source(stage, true))
        return false;
    show(stage);
    return update_disks(stage) && verify_disks(stage);
}

bool import_warm_copy(struct import_plan *plan, struct text *why)
{
    const char *target = plan->directory;
    struct name_lock lock;
    CLEANUP_STAGE struct stage *stage = stage_new(plan, why);
    command_event_note_vm(target);
    if (!name_lock_acquire(&lock, target, why))
        return false;
    // Another command may have finished it since the plan was made.
    bool exists = access(target, F_OK) == 0;
    if (exists)
        text_fail(why, CODE_EXISTS, "%s already exists", target);
    bool is_copied = !exists && run(stage);
    name_lock_release(&lock);
    if (is_copied)
        remark_note(
            plan->remarks,
            "Copied %s up to its newest snapshot. Do not delete its snapshots. Shut it down "
            "on VMware, and repeat this command with --finish in place of --warm.",
            plan->name);
    return is_copied;
}

bool import_warm_supply(struct import_plan *plan, const char *partial, struct text *why)
{
    CLEANUP_STAGE struct stage *stage = stage_new(plan, why);
    CLEANUP_PATHS struct paths origin = {0};
    if (!run(stage) ||
        (describe_origin(stage, &origin) && !warm_record_save_origin(partial, &origin, why)))
        return false;
    for (unsigned i = 0; i < plan->source->vm.disk_count; i++) {
        const struct warm_copy *copy = &stage->copies[i];
        struct disk_imported *file = &plan->disks[i].file;
        TEXT(path, 2 * PATH_MAX);
        TEXT(problem, WHY_BYTES);
        if (copy->label == NULL)
            continue;
        snprintf(file->name, sizeof(file->name), "disk%u" WARM_DISK_ENDING, i);
        text_add(&path, "%s/%s", partial, file->name);
        if (!warm_copy_hand_over(copy, path.bytes, &problem))
            return fail_on(stage, i, &problem);
    }
    return true;
}

void import_warm_conclude(const struct import_plan *plan)
{
    TEXT(why, WHY_BYTES);
    if (plan->source->stage == SOURCE_STOPPED &&
        !machine_directory_remove_partial(plan->directory, &why))
        remark_note(plan->remarks, NOTE_WARNING "the copy of the first stage was not removed: %s",
                    why.bytes);
}
