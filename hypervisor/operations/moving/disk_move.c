// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/moving/disk_move.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/mount_type.h"
#include "base/host/path_beneath.h"
#include "base/host/stop_request.h"
#include "base/json.h"
#include "base/memory.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/errors/failure.h"
#include "hypervisor/errors/remarks.h"
#include "hypervisor/manage/tolerance/standby.h"
#include "hypervisor/operations/change.h"
#include "hypervisor/storage/copying/rounds.h"
#include "hypervisor/storage/disk_switch.h"
#include "hypervisor/storage/mirror.h"
#include "hypervisor/vm/catalog/vm_disks.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/catalog/vm_uses.h"
#include "hypervisor/vm/foreign_disk.h"
#include "hypervisor/vm/record/disk_owner.h"
#include "hypervisor/vm/vm_access.h"

struct moving {
    struct copier copier;
    struct stop_request stop;
    struct vm *vm;
    const struct disk_move_wish *wish;
    struct disk_move_result *result;
    const struct remarks *remarks;
    char folder[PATH_MAX];
    struct vm_runner runner;
    struct foreign_disk foreign;
};

// Without a clone, the last round copies the `bytes` that are left. A guest waits for that.
static bool leave_to_last_round(const struct moving *moving, struct mirror *mirror, uint64_t bytes)
{
    struct stat found;
    if (bytes == UINT64_MAX && stat(mirror->source, &found) == 0)
        bytes = (uint64_t)found.st_blocks * S_BLKSIZE;
    text_init(mirror->why, mirror->why->bytes, mirror->why->capacity);
    if (!moving->runner.is_running || bytes <= ROUNDS_BEARABLE_BYTES || moving->wish->is_forced)
        return true;
    text_fail(mirror->why, CODE_VOLUME_FULL,
              "%s: the volume is too full to copy the disk while the guest uses it; stop the VM, "
              "or use --force to suspend its I/O for the remaining ",
              mirror->source);
    text_add_size(mirror->why, bytes);
    return false;
}

static bool catch_up(void *context, uint64_t *bytes)
{
    struct mirror *mirror = context;
    if (!mirror_catch_up(mirror))
        return false;
    *bytes = mirror->copied_bytes;
    return true;
}

static bool converge(const struct moving *moving, struct mirror *mirror)
{
    uint64_t bytes;
    return rounds_converge(catch_up, mirror, moving->wish->is_forced, &bytes, mirror->why) ||
           (mirror->lacks_space && leave_to_last_round(moving, mirror, bytes));
}

static bool switch_over(const struct moving *moving, unsigned index, const struct mirror *mirror)
{
    struct vm *vm = moving->vm;
    const struct disk_switch_wish wish = {
        .index = index, .target = mirror->target, .copier = mirror->copier, .job = mirror->job};
    if (vm->lock >= 0)
        return disk_switch(vm, NULL, &wish, mirror->why);
    struct json_object *arguments = json_object_new_object();
    json_add_text(arguments, "device", mirror->source);
    json_add_text(arguments, "target", mirror->target);
    json_add_flag(arguments, "needs_copy", !mirror->lacks_space);
    return change_ask(vm, "block-switch", arguments, NULL, mirror->why);
}

// False: it is served on another node.
static bool prepare_foreign(struct moving *moving, struct mirror *mirror)
{
    struct stat found;
    mirror->is_foreign = true;
    if (moving->runner.is_running) {
        foreign_disk_name(&moving->foreign, moving->vm, mirror->source);
        mirror->changes = moving->foreign.changes;
        return access(mirror->changes, F_OK) == 0;
    }
    if (stat(mirror->source, &found) == 0 && S_ISBLK(found.st_mode))
        mirror_clear(mirror); // nothing tells what was written to it since the last try
    return true;
}

static void name_target(const struct moving *moving, const char *source, const char *prefix,
                        struct text *target)
{
    const char *name = strrchr(source, '/') + 1, *dot = strrchr(name, '.');
    const char *format = moving->wish->format;
    text_init(target, target->bytes, target->capacity);
    if (format == NULL)
        text_add(target, "%s/%s%s", moving->folder, prefix, name);
    else
        text_add(target, "%s/%s%.*s.%s", moving->folder, prefix,
                 dot != NULL ? (int)(dot - name) : NAME_MAX, name, format);
}

static bool is_used(const char *path)
{
    struct disk_owner owner;
    TEXT(ignored, 1); // a doubt counts as a use
    return disk_owner_read(path, &owner) ||
           !vm_uses_check_none(&(struct vm_uses_query){.path = path}, &ignored);
}

// A disk that is in place already keeps its path.
static bool choose_target(const struct moving *moving, const char *source, struct text *target,
                          struct text *why)
{
    name_target(moving, source, "", target);
    if (strcmp(source, target->bytes) == 0)
        return true;
    if (is_used(target->bytes)) { // most VMs have a disk0.raw
        TEXT(prefix, NAME_MAX + 1);
        text_add(&prefix, "%.100s-", moving->vm->name);
        name_target(moving, source, prefix.bytes, target);
    }
    if (is_used(target->bytes))
        text_fail(why, CODE_EXISTS, "%s already exists; choose another directory", target->bytes);
    else if (access(target->bytes, F_OK) == 0)
        text_fail(why, CODE_EXISTS, "%s already exists; remove it, or choose another directory",
                  target->bytes);
    else
        return true;
    return false;
}

static const char *name_of(const struct vm *vm, const char *path)
{
    return vm_inside(vm, path) != NULL ? vm_inside(vm, path) : path;
}

// A rename takes the clones along, so the copy can be continued. A move to another volume does not.
static void explain_leaving(const struct vm *vm, const struct mirror *mirror, struct text *why)
{
    char directory[PATH_MAX], target[PATH_MAX];
    TEXT(source, 2 * PATH_MAX);
    TEXT(ignored, 1); // a VM that is not found continues no copy
    if (vm_id_follow(vm, directory, &ignored))
        change_name_path(directory, name_of(vm, mirror->source), &source);
    if (source.length > 0 && mirror_is_unfinished(source.bytes, target)) {
        text_fail(why, CODE_BUSY,
                  "%s was renamed meanwhile; repeat the command for %s to continue, or add "
                  "--abandon to discard the partial copy",
                  vm->name, directory);
        return;
    }
    mirror_clear(mirror);
    text_fail(why, CODE_BUSY, "%s was moved meanwhile, and the partial copy was discarded",
              vm->name);
}

// 1, 0, or -1 with a sentence in `why`.
static int has_disk(const char *directory, const char *file, struct text *why)
{
    struct vm now;
    if (!vm_load(&now, directory, why))
        return -1;
    bool has = false;
    for (unsigned i = 0; i < now.disk_count; i++)
        has |= strcmp(now.disks[i], file) == 0;
    vm_unload(&now);
    return has;
}

// The copy is kept only if a repeat of the command would find it.
static bool fail_unswitched(const struct vm *vm, const struct mirror *mirror, bool is_copied,
                            struct text *why)
{
    const struct text *cause = mirror->why;
    TEXT(ignored, 1); // the failure of the move itself is reported
    if (vm_id_has_left(vm)) {
        explain_leaving(vm, mirror, why);
    } else if (cause->code != CODE_NO_DEVICE &&
               has_disk(vm->directory, mirror->source, &ignored) != 0) {
        text_fail(
            why, cause->code,
            "%s; repeat the command to continue, or add --abandon to discard the partial copy",
            cause->bytes);
    } else if (is_copied) {
        mirror_clear(mirror);
        text_fail(why, cause->code, "%s", cause->bytes);
    } else {
        mirror_clear(mirror);
        text_fail(why, CODE_NO_DEVICE, "%s: another command has moved or detached this disk",
                  mirror->source);
    }
    return false;
}

// --- the job -------------------------------------------------------------------------------------

// Other commands may have given its name to another file since the job's own has died.
static bool remove_source(const struct vm_job *job, const struct vm *vm, const char *directory,
                          const char *source, struct text *why)
{
    struct persistent_id found;
    if (*job->record.source_id == '\0')
        return true;
    if (job->vm == NULL && !vm_id_read_directory(source, &found, why))
        return false;
    return (job->vm == NULL && strcmp(found.text, job->record.source_id) != 0) ||
           (vm_uses_check_none(&(struct vm_uses_query){.path = source}, why) &&
            vm_id_unlink(vm, directory, source, why));
}

// `why` may also say after a success why the old file stays. A running VM can be renamed at any
// moment after the switch, and its name given to another. A relocation also takes the new file
// away, with its ID.
static bool release_source(const struct vm_job *job, struct text *why)
{
    CLEANUP_FREE struct vm *vm = memory_new(sizeof(*vm));
    char directory[PATH_MAX], tried[PATH_MAX] = "";
    bool is_removed = false;
    TEXT(search, 2 * PATH_MAX);
    vm_job_recall_vm(job, vm);
    while (vm_job_find_vm(job, directory, &search) && strcmp(directory, tried) != 0) {
        TEXT(source, 2 * PATH_MAX);
        TEXT(target, 2 * PATH_MAX);
        text_init(why, why->bytes, why->capacity); // this attempt has its own outcome
        change_name_path(directory, job->record.source, &source);
        change_name_path(directory, job->record.target, &target);
        mirror_unmark(target.bytes);
        is_removed = is_removed || remove_source(job, vm, directory, source.bytes, why);
        text_copy(tried, sizeof(tried), directory);
    }
    if (why->code == CODE_NO_FILE) // the job of an earlier command has removed it
        text_init(why, why->bytes, why->capacity);
    if (*tried == '\0')
        text_fail(why, search.code, "%s", search.bytes);
    return why->length == 0 || why->code == CODE_FILE_IN_USE || why->code == CODE_NO_VM;
}

static int is_result(const struct vm_job *job, const char *path)
{
    return mirror_is_result_of(path, job->id);
}

// Whether the VM has this job's copy in place of the source: 1, 0, or -1 with a sentence in `why`.
// It may have got another file of that name, or both files.
static int has_switched(const struct vm_job *job, const char *directory, const char *source,
                        const char *target, struct text *why)
{
    struct persistent_id found;
    int has_target = has_disk(directory, target, why);
    if (has_target <= 0)
        return has_target;
    int has_source = has_disk(directory, source, why);
    if (has_source != 0)
        return has_source < 0 ? -1 : 0;
    return vm_id_read_directory(target, &found, why)
               ? strcmp(found.text, job->record.target_id) == 0
               : -1;
}

// A supervisor completes the switch without the command, and removes the source's clones after it.
// So those are looked at before the description. A command whose switch has failed may see that of
// another, and leaves the source to that one.
bool disk_move_settle(struct vm_job *job, struct text *why)
{
    CLEANUP_FREE struct vm *vm = memory_new(sizeof(*vm));
    char directory[PATH_MAX], partial_target[PATH_MAX];
    TEXT(source, 2 * PATH_MAX);
    TEXT(target, 2 * PATH_MAX);
    if (job->vm != NULL && job->record.is_committed)
        return release_source(job, why);
    if (!vm_job_find_vm(job, directory, why) || !vm_find(vm, directory, why))
        return why->code == CODE_NO_VM;
    change_name_path(directory, job->record.source, &source);
    change_name_path(directory, job->record.target, &target);
    if (*job->record.target_id == '\0') { // it has not come to the switch
        mirror_remove_unmarked(target.bytes);
        return true;
    }
    bool may_switch = job->vm == NULL && change_is_running(vm) &&
                      mirror_is_unfinished(source.bytes, partial_target);
    int is_switched = has_switched(job, directory, source.bytes, target.bytes, why);
    if (is_switched > 0 && job->vm == NULL)
        mirror_discard(source.bytes, NULL);
    if (is_switched != 0)
        return is_switched > 0 && (job->vm != NULL || release_source(job, why));
    if (may_switch)
        return failure(why, CODE_BUSY, "repeat the command to continue, or add --abandon");
    mirror_remove_unmarked(target.bytes);
    return change_discard_file(job, job->record.target, is_result, why);
}

// A file outside the VM's directory may be another VM's too, so it is kept.
static bool begin_job(struct vm_job *job, const struct vm *vm, const struct mirror *mirror,
                      struct text *why)
{
    struct vm_job_record *stored = &job->record;
    struct persistent_id source = {.text = ""};
    if (vm_holds(vm, mirror->source) && !vm_id_read_directory(mirror->source, &source, why))
        return false;
    text_copy(stored->source, sizeof(stored->source), name_of(vm, mirror->source));
    text_copy(stored->target, sizeof(stored->target), name_of(vm, mirror->target));
    text_copy(stored->source_id, sizeof(stored->source_id), source.text);
    return vm_job_begin(job, VM_JOB_DISK_MOVE, vm, why);
}

// The switch reports a copy that another command has removed.
static bool announce_switch(struct vm_job *job, const struct mirror *mirror)
{
    struct persistent_id copy;
    int result = mirror_identify_copy(mirror, &copy);
    if (result == 0)
        text_copy(job->record.target_id, sizeof(job->record.target_id), copy.text);
    else if (result != -ENOENT)
        text_fail(mirror->why, code_of_errno(result), "%s: %s", mirror->target,
                  path_beneath_error_text(result));
    return result == -ENOENT || (result == 0 && vm_job_save(job, mirror->why));
}

static bool copy_and_switch(struct moving *moving, unsigned index, struct mirror *mirror,
                            struct text *why)
{
    const struct vm *vm = moving->vm;
    VM_JOB(job);
    TEXT(left, 2 * PATH_MAX);
    if (!begin_job(&job, vm, mirror, why))
        return false;
    mirror->job = job.id;
    bool is_inside = *job.record.source_id != '\0';
    bool is_copied = converge(moving, mirror) && announce_switch(&job, mirror);
    bool is_switched = job.record.is_committed = is_copied && switch_over(moving, index, mirror);
    if (is_switched)
        moving->result->has_left |= !vm_holds(vm, mirror->target);
    vm_job_end(&job, disk_move_settle, &left);
    mirror->job = NULL;
    if (!is_switched)
        return fail_unswitched(vm, mirror, is_copied, why);
    bool is_removed = is_inside && left.length == 0;
    // The path counts too, because vm_holds is false after an I/O error.
    bool is_left_over = !is_removed && (is_inside || vm_inside(vm, mirror->source) != NULL);
    remark_tell(moving->remarks, is_left_over ? REMARK_WARNING : REMARK_NOTE, CODE_NONE,
                "%s moved to %s%s%s%s", mirror->source, mirror->target,
                is_removed ? "" : "; the old file was kept", left.length > 0 ? ": " : "",
                left.bytes);
    return true;
}

// --- the command ---------------------------------------------------------------------------------

static bool move_disk(struct moving *moving, unsigned index, struct text *why)
{
    TEXT(source, PATH_MAX);
    TEXT(target, PATH_MAX);
    TEXT(cause, 2 * PATH_MAX);
    struct mirror mirror = {
        .source = source.bytes, .target = target.bytes, .copier = &moving->copier, .why = why};
    text_add(&source, "%s", moving->vm->disks[index]);
    if (!choose_target(moving, source.bytes, &target, why))
        return false;
    if (strcmp(source.bytes, target.bytes) == 0)
        return true;
    if (vm_access_check(moving->vm, source.bytes, why) == VM_ACCESS_DENIED)
        return false;
    mirror_discard(source.bytes, target.bytes);
    if (moving->wish->abandons)
        return mirror_abandon(&mirror);
    if (!change_update_disks(moving->vm, why))
        return false;
    if (mount_type_is_foreign(source.bytes) && !prepare_foreign(moving, &mirror)) {
        text_fail(why, CODE_NO_VOLUME,
                  "%s is not on a lunfs volume; run this command on %s, where the VM is running",
                  source.bytes, moving->runner.node);
        return false;
    }
    mirror.why = &cause;
    return copy_and_switch(moving, index, &mirror, why);
}

static bool take(struct moving *moving, struct text *why)
{
    struct vm *vm = moving->vm;
    bool abandons = moving->wish->abandons;
    vm_find_runner(vm, &moving->runner);
    if (!disk_exports_can_serve(moving->folder, why) ||
        (!abandons && !standby_check_none(vm, "move its disks", why)) ||
        (!moving->runner.is_running && !vm_take(vm, why)))
        return false;
    if (abandons) // that replaces no disk, and the proof would make a saved state useless
        return true;
    if (vm_is_saved(vm)) {
        text_fail(why, CODE_VM_SAVED,
                  "%s: cannot move the disks of a saved VM; run `lunvm restore` first", vm->name);
        return false;
    }
    return moving->runner.is_running || disk_exports_prove_idle(vm, why);
}

bool disk_move(struct vm *vm, const struct disk_move_wish *wish, struct disk_move_result *result,
               const struct remarks *remarks, struct text *why)
{
    struct moving moving = {.vm = vm, .wish = wish, .result = result, .remarks = remarks};
    result->has_left = false;
    if (path_named_resolve(wish->folder, R_OK | W_OK, moving.folder) != 0)
        return failure_of_errno(why, wish->folder);
    if (!take(&moving, why))
        return false;
    rounds_init_copier(&moving.copier, moving.folder, &moving.stop);
    stop_request_init(&moving.stop);
    unsigned count = wish->disk_count > 0 ? wish->disk_count : vm->disk_count;
    for (unsigned i = 0; i < count; i++) {
        int index =
            wish->disk_count > 0 ? vm_disks_select_attached(vm, wish->disks[i], why) : (int)i;
        if (index < 0 || !move_disk(&moving, (unsigned)index, why))
            return false;
    }
    return true;
}
