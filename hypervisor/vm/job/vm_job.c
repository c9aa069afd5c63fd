// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/job/vm_job.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/crc32c.h"
#include "base/host/clock.h"
#include "base/host/mount_type.h"
#include "base/host/node_name.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/space/full_volume.h"
#include "base/text.h"
#include "fs/protocol/mount_health.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/store/layout.h"
#include "hypervisor/store/record_file.h"
#include "hypervisor/vm/catalog/vm_id.h"

#define FOLDER JOB_FOLDER
#define LOCK   "lock"
#define ENDING ".json"

enum { WHY_BYTES = 2 * PATH_MAX, FILE_NAME_BYTES = PERSISTENT_ID_BYTES + 8 };

static const struct {
    const char *name;
    enum job_class class;
} kinds[VM_JOB_KINDS] = {
    [VM_JOB_DELETE] = {"delete", JOB_EXCLUSIVE},
    [VM_JOB_UNDELETE] = {"trash restore", JOB_EXCLUSIVE},
    [VM_JOB_RENAME] = {"rename", JOB_EXCLUSIVE},
    [VM_JOB_RELOCATE] = {"relocate", JOB_MOVE},
    [VM_JOB_DISK_ADD] = {"disk add", JOB_EXCLUSIVE},
    [VM_JOB_DISK_MOVE] = {"disk move", JOB_MOVE},
    [VM_JOB_CREATE] = {"create", JOB_EXCLUSIVE},
    [VM_JOB_SNAPSHOT] = {"snapshot", JOB_COPY},
    [VM_JOB_REVERT] = {"snapshot revert", JOB_EXCLUSIVE},
    [VM_JOB_DECLARE] = {"declare", JOB_EXCLUSIVE},
    [VM_JOB_MIGRATE] = {"migrate", JOB_MIGRATION},
    [VM_JOB_SAVE] = {"save", JOB_MIGRATION},
};

#define MEMBER(...) LAYOUT_MEMBER(struct vm_job_record, __VA_ARGS__)
static const struct layout record_layout = LAYOUT(
    struct vm_job_record, MEMBER(kind, LAYOUT_TEXT, .is_required = true),
    MEMBER(vm_id, LAYOUT_TEXT, .is_required = true), MEMBER(vm_first, LAYOUT_TEXT),
    MEMBER(place, LAYOUT_TEXT, .is_required = true),
    MEMBER(folder_id, LAYOUT_TEXT, .is_required = true), MEMBER(host, LAYOUT_TEXT),
    MEMBER(started_ms, LAYOUT_NUMBER), MEMBER(problem, LAYOUT_TEXT),
    MEMBER(was_adopted, LAYOUT_FLAG), MEMBER(is_committed, LAYOUT_FLAG),
    MEMBER(skips_ha, LAYOUT_FLAG), MEMBER(destination, LAYOUT_TEXT),
    MEMBER(new_disks, LAYOUT_TEXTS), MEMBER(source, LAYOUT_TEXT), MEMBER(target, LAYOUT_TEXT),
    MEMBER(source_id, LAYOUT_TEXT), MEMBER(target_id, LAYOUT_TEXT), MEMBER(snapshot, LAYOUT_TEXT),
    MEMBER(disks_stamp, LAYOUT_NUMBER), MEMBER(lock_group, LAYOUT_TEXT),
    MEMBER(run_group, LAYOUT_TEXT), MEMBER(settings, LAYOUT_JSON));

static void drop_folder(struct vm_job *job)
{
    cleanup_close_descriptor(&job->lock);
    job->lock = -1;
    json_folder_close(&job->folder);
}

void vm_job_close(struct vm_job *job)
{
    drop_folder(job);
    job_lock_release(&job->vm_lock);
    layout_release(&record_layout, &job->record);
}

// --- locks ---------------------------------------------------------------------------------------

// Two IDs with the same byte only delay each other.
static struct flock byte_of(const char *id)
{
    return (struct flock){.l_type = F_WRLCK, .l_start = crc32c(0, id, strlen(id)), .l_len = 1};
}

static bool open_lock(struct vm_job *job, struct text *why)
{
    job->lock = path_beneath_open(job->folder.descriptor, LOCK, O_RDWR | O_CREAT, 0600);
    return job->lock >= 0 || json_folder_fail(&job->folder, LOCK, why);
}

static bool lock_byte(const struct vm_job *job, const char *id, int command)
{
    struct flock byte = byte_of(id);
    return TEMP_FAILURE_RETRY(fcntl(job->lock, command, &byte)) == 0;
}

// --- the job's own command -----------------------------------------------------------------------

static bool write_record(const struct vm_job *job, struct text *why)
{
    CLEANUP_JSON struct json_object *value = layout_write(&record_layout, &job->record);
    TEXT(name, FILE_NAME_BYTES);
    text_add(&name, "%s" ENDING, job->id);
    return record_write(job->folder.descriptor, name.bytes, value) ||
           json_folder_fail(&job->folder, name.bytes, why);
}

static bool create_record(struct vm_job *job, struct text *why)
{
    struct persistent_id folder;
    if (!json_folder_open_private(&job->folder, job->volume, FOLDER, true, why) ||
        !vm_id_read_directory(job->folder.path, &folder, why) || !open_lock(job, why))
        return false;
    text_copy(job->record.folder_id, sizeof(job->record.folder_id), folder.text);
    if (!lock_byte(job, job->id, F_OFD_SETLKW))
        return json_folder_fail(&job->folder, LOCK, why);
    return write_record(job, why);
}

// A full volume must not prevent what would free some of it.
static bool pass_on(const struct text *problem, struct text *why)
{
    if (problem->code == CODE_VOLUME_FULL || problem->code == CODE_PERMISSION)
        return true;
    text_fail(why, problem->code, "%s", problem->bytes);
    return false;
}

// Such a VM has the ID of its original, and so its backups and its files on other volumes (rule
// 150).
static bool check_adopted(enum vm_job_kind kind, const char *volume, struct text *why)
{
    struct mount_health health = {.is_unadopted = false};
    if (kind != VM_JOB_CREATE && kind != VM_JOB_MIGRATE && kind != VM_JOB_SAVE)
        mount_health_read(volume, &health);
    if (health.is_unadopted)
        text_fail(why, CODE_SETTINGS_COPY,
                  "%s is mounted from a copy of its LUN, so its VMs can only be run; see `lunvm "
                  "settings adopt --help`",
                  volume);
    return !health.is_unadopted;
}

// The job has its ID and its directory, and the record those of the VM.
static bool begin(struct vm_job *job, enum vm_job_kind kind, const char *on_volume,
                  struct text *why)
{
    CLEANUP_PATHS struct paths volume = {.count = 0};
    struct vm_job_record *record = &job->record;
    TEXT(problem, WHY_BYTES);
    job->kind = kind;
    text_copy(record->kind, sizeof(record->kind), kinds[kind].name);
    node_name_own(record->host);
    record->started_ms = clock_now_ms(CLOCK_REALTIME);
    mount_type_find_volume(on_volume, &volume);
    if (geteuid() != 0 || volume.count == 0 || !path_is_below(job->directory, volume.each[0]))
        return true;
    if (!check_adopted(kind, volume.each[0], why))
        return false;
    text_copy(job->volume, sizeof(job->volume), volume.each[0]);
    text_copy(record->place, sizeof(record->place), job->directory + strlen(job->volume));
    if (create_record(job, &problem))
        return true;
    drop_folder(job);
    return pass_on(&problem, why);
}

bool vm_job_begin(struct vm_job *job, enum vm_job_kind kind, const struct vm *vm, struct text *why)
{
    struct vm_job_record *record = &job->record;
    struct persistent_id id;
    if (!vm_id_read(vm, &id, why) ||
        !job_lock_take(&job->vm_lock, vm->directory, id.text, kinds[kind].class, true, why) ||
        !vm_id_check_not_replaced(vm, vm->directory, why))
        return false;
    job->vm = vm;
    persistent_id_make(job->id);
    text_copy(job->directory, sizeof(job->directory), vm->directory);
    text_copy(record->vm_id, sizeof(record->vm_id), *vm->id != '\0' ? vm->id : id.text);
    text_copy(record->vm_first, sizeof(record->vm_first), id.first);
    return begin(job, kind, vm->directory, why);
}

// A folder that cannot be opened is the creation's own first error.
bool vm_job_begin_creation(struct vm_job *job, const char *target, struct text *why)
{
    char name[NAME_MAX + 1], folder[PATH_MAX];
    struct text directory;
    CLEANUP_CLOSE int parent = path_named_parent(target, name);
    if (parent < 0 || path_of_found(parent, folder) != 0)
        return true;
    persistent_id_make(job->id);
    text_copy(job->record.vm_id, sizeof(job->record.vm_id), job->id);
    text_init(&directory, job->directory, sizeof(job->directory));
    text_add(&directory, "%s/%s", folder, name);
    return begin(job, VM_JOB_CREATE, folder, why);
}

bool vm_job_save(struct vm_job *job, struct text *why)
{
    TEXT(problem, WHY_BYTES);
    return job->lock < 0 || write_record(job, &problem) || pass_on(&problem, why);
}

// Also what a killed writer has left.
static void remove_record(const struct vm_job *job)
{
    TEXT(draft, FILE_NAME_BYTES);
    TEXT(ignored, 1); // a job that stays is settled once more
    text_add(&draft, ".%s" ENDING, job->id);
    unlinkat(job->folder.descriptor, draft.bytes, 0);
    full_volume_remove_spare(job->folder.descriptor, draft.bytes + 1);
    json_folder_remove(&job->folder, draft.bytes + 1, &ignored);
}

bool vm_job_end(struct vm_job *job, vm_job_settler *settle, struct text *why)
{
    TEXT(ignored, 1); // the next attempt meets the same problem
    bool is_settled = settle(job, why);
    if (is_settled && job->lock >= 0) {
        remove_record(job);
    } else if (!is_settled) {
        text_copy(job->record.problem, sizeof(job->record.problem), why->bytes);
        vm_job_save(job, &ignored);
    }
    vm_job_close(job);
    return is_settled;
}

bool vm_job_settle_nothing(struct vm_job *job, struct text *why)
{
    (void)job;
    (void)why;
    return true;
}

// --- for a settler -------------------------------------------------------------------------------

int vm_job_is_vm_at(const struct vm_job *job, const char *path, struct text *why)
{
    struct persistent_id id;
    int result = persistent_id_read_path(path, &id);
    if (result == 0 || result == -ENOENT || result == -ESTALE || result == -ENOTDIR)
        return result == 0 && strcmp(id.text, job->record.vm_id) == 0;
    text_fail(why, code_of_errno(result), "%s: %s", path, path_beneath_error_text(result));
    return -1;
}

// No search finds a VM in a hidden directory, so the places that the job knows come first.
bool vm_job_find_vm(const struct vm_job *job, char directory[PATH_MAX], struct text *why)
{
    const char *const places[] = {job->directory, job->record.destination};
    for (size_t i = 0; i < sizeof(places) / sizeof(places[0]) && *places[i] != '\0'; i++) {
        int is_there = vm_job_is_vm_at(job, places[i], why);
        text_copy(directory, PATH_MAX, places[i]);
        if (is_there != 0)
            return is_there > 0;
    }
    return vm_id_find(job->record.vm_id, NULL, directory, why);
}

void vm_job_recall_vm(const struct vm_job *job, struct vm *vm)
{
    *vm = (struct vm){.lock = -1, .here = -1};
    text_copy(vm->directory, sizeof(vm->directory), job->directory);
    text_copy(vm->id, sizeof(vm->id), job->record.vm_id);
    vm->name = strrchr(vm->directory, '/') + 1;
}

// --- the jobs of other processes -----------------------------------------------------------------

bool vm_jobs_list(const char *volume, struct paths *ids, struct text *why)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    JSON_FOLDER(folder);
    if (!json_folder_open_private(&folder, volume, FOLDER, false, why) ||
        (folder.descriptor >= 0 && !json_folder_list(&folder, &names, why)))
        return false;
    for (size_t i = 0; i < names.count; i++) {
        char id[PERSISTENT_ID_BYTES], beginning[PERSISTENT_ID_BYTES];
        text_copy(beginning, sizeof(beginning), names.each[i] + (*names.each[i] == '.'));
        if (persistent_id_parse(beginning, id) && !paths_have(ids, id))
            paths_add(ids, id);
    }
    return true;
}

static bool open_job(struct vm_job *job, const char *volume, const char *id, struct text *why)
{
    text_copy(job->volume, sizeof(job->volume), volume);
    text_copy(job->id, sizeof(job->id), id);
    return json_folder_open_private(&job->folder, volume, FOLDER, false, why);
}

// A job that has come with a copy of its volume is about the original's VM, so it has ended here.
static enum vm_job_state load(struct vm_job *job, struct text *why)
{
    CLEANUP_JSON struct json_object *value = NULL;
    struct persistent_id folder;
    struct text directory;
    TEXT(name, FILE_NAME_BYTES);
    TEXT(damage, WHY_BYTES);
    text_add(&name, "%s" ENDING, job->id);
    if (!json_folder_load(&job->folder, name.bytes, &value, why) ||
        !vm_id_read_directory(job->folder.path, &folder, why))
        return VM_JOB_UNREADABLE;
    if (value == NULL)
        return VM_JOB_ENDED;
    if (!layout_read(&record_layout, value, &job->record, &damage)) {
        text_fail(why, CODE_FILE, "%s/%s is damaged: %s", job->folder.path, name.bytes,
                  damage.bytes);
        return VM_JOB_UNREADABLE;
    }
    for (job->kind = 0; job->kind < VM_JOB_KINDS; job->kind++) {
        if (strcmp(kinds[job->kind].name, job->record.kind) == 0)
            break;
    }
    text_init(&directory, job->directory, sizeof(job->directory));
    text_add(&directory, "%s%s", job->volume, job->record.place);
    return strcmp(folder.text, job->record.folder_id) == 0 ? VM_JOB_ABANDONED : VM_JOB_ENDED;
}

// The lock comes first: a job that ends in between has no record any more.
enum vm_job_state vm_job_read(struct vm_job *job, const char *volume, const char *id,
                              struct text *why)
{
    struct flock byte = byte_of(id);
    if (!open_job(job, volume, id, why))
        return VM_JOB_UNREADABLE;
    CLEANUP_CLOSE int lock = path_beneath_open(job->folder.descriptor, LOCK, O_RDONLY, 0);
    if (lock < 0 || TEMP_FAILURE_RETRY(fcntl(lock, F_OFD_GETLK, &byte)) != 0) {
        json_folder_fail(&job->folder, LOCK, why);
        return VM_JOB_UNREADABLE;
    }
    enum vm_job_state state = load(job, why);
    return state == VM_JOB_ABANDONED && byte.l_type != F_UNLCK ? VM_JOB_RUNNING : state;
}

enum vm_job_state vm_job_adopt(struct vm_job *job, const char *volume, const char *id,
                               struct text *why)
{
    if (!open_job(job, volume, id, why) || !open_lock(job, why))
        return VM_JOB_UNREADABLE;
    if (!lock_byte(job, id, F_OFD_SETLK)) {
        if (errno == EAGAIN)
            return VM_JOB_RUNNING;
        json_folder_fail(&job->folder, LOCK, why);
        return VM_JOB_UNREADABLE;
    }
    enum vm_job_state state = load(job, why);
    if (state == VM_JOB_ENDED)
        remove_record(job);
    TEXT(obstacle, WHY_BYTES);
    if (state != VM_JOB_ABANDONED || job->kind == VM_JOB_KINDS ||
        job_lock_take(&job->vm_lock, volume, job->record.vm_id, kinds[job->kind].class, false,
                      &obstacle))
        return state;
    if (obstacle.code == CODE_BUSY || obstacle.code == CODE_MOVE_IN_PROGRESS)
        return VM_JOB_RUNNING;
    text_fail(why, obstacle.code, "%s", obstacle.bytes);
    return VM_JOB_UNREADABLE;
}
