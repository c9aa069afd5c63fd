// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/catalog/snapshot.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <json-c/json.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/host/child.h"
#include "base/host/lock_file.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/space/full_volume.h"
#include "base/text.h"
#include "fs/protocol/annex/annex.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/catalog/vm_disks.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/catalog/vm_uses.h"
#include "hypervisor/vm/disk_exports.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/program.h"
#include "hypervisor/vm/record/earlier_layout.h"
#include "hypervisor/vm/vm_access.h"

bool snapshot_is_name(const char *name)
{
    return strchr(".-", name[0]) == NULL && strchr(name, '/') == NULL &&
           strlen(name) < SNAPSHOT_NAME_BYTES;
}

void snapshot_path(const struct vm *vm, const char *name, const char *file,
                   char path[VM_PATH_BYTES])
{
    snprintf(path, VM_PATH_BYTES, "%s/" MACHINE_SNAPSHOTS "/%s/%s", vm->directory, name, file);
}

// NOLINTNEXTLINE(misc-no-recursion): once, for the directory
int snapshot_open(const struct vm *vm, const char *name, const char *file, int flags)
{
    char path[VM_PATH_BYTES];
    snapshot_path(vm, name, file, path);
    int opened = vm_open(vm, vm_inside(vm, path), flags, 0);
    if (opened != -ELOOP || *file == '\0')
        return opened;
    CLEANUP_CLOSE int folder = snapshot_open(vm, name, "", O_PATH | O_DIRECTORY);
    return folder >= 0 ? annex_open(folder, file, flags) : folder;
}

bool snapshot_has(const struct vm *vm, const char *name, const char *file)
{
    CLEANUP_CLOSE int found =
        snapshot_open(vm, name, file, O_PATH | (*file == '\0' ? O_DIRECTORY : 0));
    return found >= 0;
}

static bool is_denied(const struct vm *vm, const char *name)
{
    CLEANUP_CLOSE int found = snapshot_open(vm, name, VM_DESCRIPTION, O_PATH);
    return found == -EACCES;
}

bool snapshot_find(const struct vm *vm, const char *name, struct text *why)
{
    bool is_there = snapshot_is_name(name) && snapshot_has(vm, name, VM_DESCRIPTION);
    if (!is_there && snapshot_is_name(name) && is_denied(vm, name))
        text_fail(why, CODE_PERMISSION,
                  "%s: cannot read snapshot %s: permission denied: run as root", vm->name, name);
    else if (!is_there)
        text_fail(why, CODE_NO_SNAPSHOT,
                  "%s has no snapshot %s; `lunvm snapshot list` shows its snapshots", vm->name,
                  name);
    return is_there;
}

static bool has_disk(const struct vm *described, const char *name, const char *disk)
{
    char path[VM_PATH_BYTES], real[PATH_MAX];
    const char *file = vm_inside(described, disk);
    if (file == NULL)
        return false;
    if (snapshot_has(described, name, file))
        return true;
    // It may be the administrator's link to another file of the snapshot.
    snapshot_path(described, name, file, path);
    size_t length = strlen(path) - strlen(file);
    return path_named_resolve(path, R_OK, real) == 0 && strncmp(real, path, length) == 0;
}

bool snapshot_load(struct vm *described, const struct vm *vm, const char *name, struct text *why)
{
    char path[VM_PATH_BYTES];
    snapshot_path(vm, name, VM_DESCRIPTION, path);
    if (!snapshot_find(vm, name, why) ||
        !vm_load_file(described, vm->directory, vm_inside(vm, path), why))
        return false;
    for (unsigned i = 0; i < described->disk_count; i++) {
        if (has_disk(described, name, described->disks[i]))
            continue;
        text_fail(why, CODE_DISK_OUTSIDE, "snapshot %s does not contain the disk %s", name,
                  described->disks[i]);
        vm_unload(described);
        return false;
    }
    return true;
}

static bool fail(const struct vm *vm, struct text *why)
{
    text_fail(why, code_of_errno(errno), "%s: %s", vm->directory, path_beneath_error_text(-errno));
    return false;
}

static void add_words(struct paths *arguments, const char *const *words)
{
    for (; *words != NULL; words++)
        paths_add(arguments, *words);
}

// A VM that runs is not locked, so its path can lead to another by the time that lunfs opens it.
static void begin_command(struct paths *arguments, const struct vm *vm, const char *directory,
                          const char *action, const char *name)
{
    add_words(arguments, CHILD_ARGUMENTS("lunfs", "snapshot", action, directory, name));
    if (*vm->id != '\0')
        add_words(arguments, CHILD_ARGUMENTS("--id", vm->id));
}

static bool run_command(const struct paths *words, struct text *why)
{
    CLEANUP_FREE const char **arguments =
        (const char **)memory_new((words->count + 1) * sizeof(*arguments));
    memcpy((void *)arguments, (const void *)words->each, words->count * sizeof(*arguments));
    return program_run_quietly(arguments, why);
}

static bool ask_lunfs(const struct vm *vm, const char *directory, const char *action,
                      const char *name, struct text *why)
{
    CLEANUP_PATHS struct paths arguments = {.count = 0};
    begin_command(&arguments, vm, directory, action, name);
    paths_add(&arguments, "--ignore-vms"); // we have asked the VMs of all volumes already
    return run_command(&arguments, why);
}

// A revert that was cut off has left another snapshot's state.
bool snapshot_prepare(const struct vm *vm, const char *name, struct text *why)
{
    const char *outside = vm_disks_find_foreign(vm);
    if (!snapshot_is_name(name))
        text_fail(why, CODE_SETTING,
                  "invalid snapshot name '%s': use 1 to 200 bytes without '/', not starting with "
                  "'.' or '-'",
                  name);
    else if (snapshot_has(vm, name, ""))
        text_fail(why, CODE_EXISTS, "%s already has a snapshot %s", vm->name, name);
    else if (outside != NULL && access(outside, F_OK) != 0)
        text_fail(why, code_of_errno(errno), "cannot include %s in the snapshot: %s", outside,
                  path_beneath_error_text(-errno));
    else if (outside != NULL)
        text_fail(why, CODE_DISK_OUTSIDE,
                  "cannot include %s in the snapshot: it is not a file on a volume; move it to one "
                  "with `lunvm disk move`",
                  outside);
    else
        return vm_access_check_all(vm, why) &&
               (vm_remove_file(vm, SNAPSHOT_STATE) || fail(vm, why));
    return false;
}

void snapshot_prepare_maps(const struct vm *vm)
{
    TEXT(ignored, 1); // this only makes the snapshot faster
    program_run_quietly(CHILD_ARGUMENTS("lunfs", "snapshot", "prepare", vm->directory), &ignored);
    for (unsigned i = 0; i < vm->disk_count; i++) {
        if (vm_inside(vm, vm->disks[i]) == NULL)
            program_run_quietly(CHILD_ARGUMENTS("lunfs", "snapshot", "prepare", vm->disks[i]),
                                &ignored);
    }
}

static void add_option(struct snapshot_order *order, const char *option, const char *name,
                       const char *value)
{
    CLEANUP_FREE char *word = NULL;
    CHECK(asprintf(&word, "--%s=%s%s%s", option, name, value != NULL ? "=" : "", value ?: "") >= 0);
    paths_add(&order->arguments, word);
}

// Takes the record.
static bool add_record(struct snapshot_order *order, const char *name, struct json_object *taken,
                       struct text *why)
{
    CLEANUP_JSON struct json_object *record = taken;
    const char *text =
        json_record_encode(record, JSON_C_TO_STRING_PRETTY | JSON_C_TO_STRING_NOSLASHESCAPE, NULL);
    if (text != NULL)
        add_option(order, "replace", name, text);
    else
        text_fail(why, CODE_FILE, "the snapshot's %s cannot be encoded", name);
    return text != NULL;
}

// The snapshot is a VM's directory that needs nothing else, so all that reads one needs no more.
static bool add_members(struct snapshot_order *order, const struct vm *vm, struct vm_disks *disks,
                        struct text *why)
{
    DISK_RECORDS(gathered);
    for (const struct vm_disk *disk = disks->each; disk < disks->each + disks->count; disk++) {
        if (disk->place == VM_DISK_OUTSIDE)
            add_option(order, "with", disk->member, disk->path);
        order->spans_volumes |= disk->is_on_other_volume && disk->index >= 0;
    }
    for (size_t i = 0; i < disks->lent.count; i++)
        add_option(order, "without", disks->lent.each[i], NULL);
    return add_record(order, VM_DESCRIPTION, vm_disks_gather(vm, disks, &gathered), why) &&
           (!gathered.is_earlier ||
            (add_record(order, EARLIER_SERIALS, earlier_layout_encode_serials(&gathered), why) &&
             add_record(order, EARLIER_DISK_LIST, earlier_layout_encode_list(&gathered), why)));
}

bool snapshot_order_make(struct snapshot_order *order, const struct vm *vm, const char *name,
                         struct text *why)
{
    VM_DISKS(disks);
    if (!vm_disks_read(vm, &disks, why))
        return false;
    *order = (struct snapshot_order){
        .name = name, .is_plain = vm_disks_are_plain(&disks) && !disks.records.is_stale};
    begin_command(&order->arguments, vm, vm->directory, "create", name);
    return order->is_plain || add_members(order, vm, &disks, why);
}

static bool has_same_disks(const struct vm *vm)
{
    CLEANUP_FREE struct vm *now = memory_new(sizeof(*now));
    TEXT(ignored, 1); // in doubt the snapshot is refused
    if (!vm_load(now, vm->directory, &ignored))
        return false;
    bool is_same = now->inode == vm->inode && now->disk_count == vm->disk_count;
    for (unsigned i = 0; i < vm->disk_count && is_same; i++)
        is_same = strcmp(now->disks[i], vm->disks[i]) == 0;
    vm_unload(now);
    return is_same;
}

bool snapshot_order_run(const struct vm *vm, const struct snapshot_order *order, struct text *why)
{
    if (!run_command(&order->arguments, why))
        return false;
    if (order->is_plain || has_same_disks(vm))
        return true;
    snapshot_discard(vm, order->name);
    text_fail(why, CODE_BUSY, "%s: another command has changed its disks meanwhile; try again",
              vm->name);
    return false;
}

void snapshot_order_deinit(struct snapshot_order *order)
{
    paths_deinit(&order->arguments);
}

bool snapshot_create(const struct vm *vm, const char *name, struct text *why)
{
    SNAPSHOT_ORDER(order);
    return snapshot_order_make(&order, vm, name, why) && snapshot_order_run(vm, &order, why);
}

void snapshot_discard(const struct vm *vm, const char *name)
{
    char directory[PATH_MAX];
    TEXT(ignored, 1); // the caller reports why the snapshot has failed
    if (vm_id_follow(vm, directory, &ignored))
        ask_lunfs(vm, directory, "delete", name, &ignored);
}

// As fs/trees/tool_tree_lock.h has it: a holder may remove the file. A volume without space for the
// file has none for a snapshot either.
int snapshot_lock(const struct vm *vm, struct text *why)
{
    CLEANUP_CLOSE int directory = vm_open(vm, ".", O_RDONLY | O_DIRECTORY, 0);
    if (directory < 0) {
        fail(vm, why);
        return -1;
    }
    for (mkdirat(directory, MACHINE_SNAPSHOTS, 0755);;) {
        struct flock whole = {.l_type = F_WRLCK};
        struct stat status;
        CLEANUP_CLOSE int file = lock_file_open(directory, MACHINE_SNAPSHOTS, ".lock", O_RDWR);
        if (file < 0 && (file == -ENOENT || full_volume_is_cause(file)))
            return dup(directory);
        if (file < 0 || TEMP_FAILURE_RETRY(fcntl(file, F_OFD_SETLKW, &whole)) != 0 ||
            fstat(file, &status) != 0) {
            fail(vm, why);
            return -1;
        }
        if (faccessat(directory, MACHINE_SNAPSHOTS "/.reverting", F_OK, 0) == 0) {
            text_fail(why, CODE_VM_INCOMPLETE, "%s: a revert was interrupted; repeat it first",
                      vm->name);
            return -1;
        }
        if (errno != ENOENT) {
            fail(vm, why);
            return -1;
        }
        if (status.st_nlink > 0)
            return dup(file);
    }
}

bool snapshot_wait_for_lock(const struct vm *vm, struct text *why)
{
    enum { WAIT_S = 600, RESTS_PER_S = 20 }; // as long as lunfs waits
    struct flock whole = {.l_type = F_WRLCK};
    CLEANUP_CLOSE int file = vm_open(vm, MACHINE_SNAPSHOTS "/.lock", O_RDWR, 0);
    for (int rests = 0; file >= 0 && fcntl(file, F_OFD_SETLK, &whole) != 0 && errno == EAGAIN;
         rests++) {
        if (rests == WAIT_S * RESTS_PER_S) {
            text_fail(
                why, CODE_BUSY,
                "%s: another command has kept its snapshots locked for %d s (see `lunfs locks`)",
                vm->name, WAIT_S);
            return false;
        }
        usleep(1000000 / RESTS_PER_S);
    }
    if (!vm_id_has_left(vm))
        return true;
    text_fail(why, CODE_BUSY, "%s: another command has moved or replaced this VM; try again",
              vm->directory);
    return false;
}

// lunfs locks the same file with fcntl, which is independent of this. Snapshots that were copied
// here, as by a relocation, come without the file.
int snapshot_lock_state(const struct vm *vm, bool is_exclusive)
{
    CLEANUP_CLOSE int directory = vm_open(vm, ".", O_PATH | O_DIRECTORY, 0);
    int file = lock_file_open(directory, MACHINE_SNAPSHOTS, ".lock", O_RDONLY);
    if (file >= 0 && TEMP_FAILURE_RETRY(flock(file, is_exclusive ? LOCK_EX : LOCK_SH)) != 0)
        cleanup_close_descriptor(&file);
    return file;
}

// Also true if the folder cannot be read.
static bool has_entry(const struct vm *vm, const char *folder,
                      bool (*fits)(const struct vm *vm, const char *name))
{
    struct dirent **entries = NULL;
    CLEANUP_CLOSE int opened = vm_open(vm, folder, O_PATH | O_DIRECTORY, 0);
    int count = opened >= 0 ? scandirat(opened, ".", &entries, NULL, NULL) : -1;
    bool has = count < 0 && opened != -ENOENT;
    for (int i = 0; i < count; i++) {
        has = has || fits(vm, entries[i]->d_name);
        free(entries[i]);
    }
    free((void *)entries);
    return has;
}

static bool is_partial(const struct vm *vm, const char *name)
{
    (void)vm;
    return fnmatch(".*.partial", name, 0) == 0;
}

static bool is_tidy(const struct vm *vm, const char *name)
{
    return !snapshot_has(vm, name, "") && !has_entry(vm, MACHINE_SNAPSHOTS, is_partial);
}

// lunfs removes partial snapshots as soon as it has their lock, even if it then lacks the one to
// delete. It would also remove the mark of an interrupted revert, which keeps the VM from starting.
bool snapshot_tidy(const struct vm *vm, const char *name, struct text *why)
{
    TEXT(problem, 2 * PATH_MAX);
    if (is_tidy(vm, name))
        return true;
    int lock = snapshot_lock(vm, &problem); // waits for a revert that is under way
    cleanup_close_descriptor(&lock);
    if (problem.code == CODE_VM_INCOMPLETE ||
        (problem.length == 0 &&
         (ask_lunfs(vm, vm->directory, "delete", name, &problem) || is_tidy(vm, name))))
        return true;
    text_fail(why, problem.code, "%s", problem.bytes);
    return false;
}

bool snapshot_delete(const struct vm *vm, const char *name, struct text *why)
{
    char path[VM_PATH_BYTES];
    if (!snapshot_find(vm, name, why))
        return false;
    snapshot_path(vm, name, "", path);
    return vm_uses_check_none(&(struct vm_uses_query){.path = path}, why) &&
           ask_lunfs(vm, vm->directory, "delete", name, why);
}

struct reverting {
    const struct vm *vm;
    const char *name;
};

static bool is_replaced(const void *context, const struct vm_use *use)
{
    const struct reverting *reverting = context;
    CLEANUP_CLOSE int copy = snapshot_open(reverting->vm, reverting->name, use->below, O_PATH);
    return copy != -ENOENT;
}

bool snapshot_check_revert(const struct vm *vm, const char *name, struct text *why)
{
    const struct reverting reverting = {vm, name};
    const struct vm_uses_query query = {
        .path = vm->directory, .except = vm, .counts = is_replaced, .context = &reverting};
    return snapshot_find(vm, name, why) && vm_uses_check_none(&query, why);
}

// Emptied rather than removed, because an incremental backup removes no file.
static bool clear_notes(const struct vm *vm)
{
    CLEANUP_CLOSE int file = vm_open(vm, VM_NOTES, O_WRONLY, 0);
    return file == -ENOENT || (file >= 0 && ftruncate(file, 0) == 0 && fsync(file) == 0);
}

static bool is_known_to_lack(const struct vm *vm, const char *name, const char *file)
{
    CLEANUP_CLOSE int found = snapshot_open(vm, name, file, O_PATH);
    return found == -ENOENT;
}

// A revert keeps the files that the snapshot does not have, but an RTC offset is part of its state.
// Without a record the VM gets a new generation ID.
static bool remove_leftovers(const struct vm *vm, const char *name)
{
    return vm_remove_file(vm, VM_STATE) && vm_remove_file(vm, SNAPSHOT_STATE) &&
           vm_remove_file(vm, VM_GENERATION) &&
           (!is_known_to_lack(vm, name, VM_CLOCK) || vm_remove_file(vm, VM_CLOCK)) &&
           (!is_known_to_lack(vm, name, VM_NOTES) || clear_notes(vm));
}

// lunfs leaves the file that we have locked, and the labels. A state that a crash leaves is
// refused: the disks are other files now.
bool snapshot_revert(struct vm *vm, const char *name, struct json_object *record, struct text *why)
{
    CLEANUP_PATHS struct paths arguments = {.count = 0};
    begin_command(&arguments, vm, vm->directory, "revert", name);
    add_words(&arguments, CHILD_ARGUMENTS("--ignore-vms", "--keep-links", "--vm-record",
                                          json_object_to_json_string(record)));
    return disk_exports_prove_idle(vm, why) && run_command(&arguments, why) &&
           (remove_leftovers(vm, name) || fail(vm, why)) && vm_reload(vm, why);
}

bool snapshot_has_annex_on(const struct vm *vm, const char *mount)
{
    CLEANUP_CLOSE int folder = vm_open(vm, ".", O_PATH | O_DIRECTORY, 0);
    return folder < 0 || annex_is_on(folder, mount);
}
