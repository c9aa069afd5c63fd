// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/catalog/vm_disks.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/mount_type.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/catalog/disk_owner.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/catalog/vm_uses.h"
#include "hypervisor/vm/disk_serials.h"
#include "hypervisor/vm/vm.h"
#include "hypervisor/vm/vm_labels.h"
#include "hypervisor/vm/vm_parts.h"
#include "vhd/host/name.h"

enum { VERSION = 1 };

#define ROLE_SEED "cloud-init"

struct reading {
    const struct vm *vm;
    struct vm_disks *disks;
    struct json_object *stored; // may be NULL
    bool has_new;
};

void vm_disks_deinit(struct vm_disks *disks)
{
    free(disks->each);
    paths_deinit(&disks->lent);
    *disks = (struct vm_disks){.count = 0};
}

// --- one disk ------------------------------------------------------------------------------------

bool vm_disks_parse_list(const struct vm *vm, const char *snapshot, int file,
                         struct json_object **list, struct text *why)
{
    int result = json_record_read(file, VM_RECORD_BYTES_MAX, list);
    if (result == -EBADMSG && snapshot != NULL) {
        text_fail(why, CODE_FILE,
                  "%s: the " VM_DISK_LIST
                  " of its snapshot %s is damaged; use another snapshot, or "
                  "copy the disks out of this one",
                  vm->directory, snapshot);
        return false;
    }
    // A link or a special file is no list, and whoever may not read it cannot change the VM.
    return result == 0 || result == -ENOENT || result == -ELOOP || result == -ENXIO ||
           result == -EMLINK || result == -EACCES || vm_record_fail(vm, VM_DISK_LIST, result, why);
}

static bool load(const struct vm *vm, struct json_object **list, struct text *why)
{
    CLEANUP_CLOSE int file = vm_open(vm, VM_DISK_LIST, O_RDONLY, 0);
    return vm_disks_parse_list(vm, NULL, file, list, why);
}

static const char *name_of(const struct vm *vm, const char *path)
{
    return vm_inside(vm, path) != NULL ? vm_inside(vm, path) : path;
}

static struct json_object *find_entry(struct json_object *list, const char *name)
{
    for (unsigned i = 0; i < json_count(list, "disks"); i++) {
        if (strcmp(json_text(json_element(list, "disks", i), "file"), name) == 0)
            return json_element(list, "disks", i);
    }
    return NULL;
}

static bool has_seed_role(struct json_object *entry)
{
    return strcmp(json_text(entry, "role"), ROLE_SEED) == 0;
}

// A revert gives a disk's ID to another file.
static bool is_id_of_seed(struct json_object *list, const char *id)
{
    for (unsigned i = 0; i < json_count(list, "disks"); i++) {
        struct json_object *entry = json_element(list, "disks", i);
        if (has_seed_role(entry) && strcmp(json_text(entry, "id"), id) == 0)
            return true;
    }
    return false;
}

// A seed that is new, or whose entry release 0.4.0 has written, is known by its name. A move may
// have changed the extension, and a clone may have added a number in front.
static bool is_seed(struct json_object *list, const char *name)
{
    const char *last = basename(name);
    last += strspn(last, "0123456789-");
    return has_seed_role(find_entry(list, name)) ||
           strncmp(last, VM_SEED_DISK, strcspn(VM_SEED_DISK, ".") + 1) == 0;
}

static bool has_id(const struct vm_disks *disks, const char *id)
{
    for (size_t i = 0; i < disks->count; i++) {
        if (strcmp(disks->each[i].id, id) == 0)
            return true;
    }
    return false;
}

static void derive_unlisted(const char *owner, struct json_object *list, const char *name,
                            char id[PERSISTENT_ID_BYTES])
{
    TEXT(salted, PERSISTENT_ID_BYTES + PATH_MAX);
    text_add(&salted, "%.*s%s", PERSISTENT_ID_BYTES - 1, json_text(list, "salt"), name);
    persistent_id_derive("", salted.bytes, id);
    persistent_id_inherit(id, "", owner, id);
}

// The list of a clone or a restored backup names another VM, and its disks are other disks.
static bool read_id(const struct reading *reading, struct json_object *entry, const char *key,
                    char id[PERSISTENT_ID_BYTES])
{
    const char *owner = reading->disks->vm_id, *listed_owner = json_text(reading->stored, "vm");
    if (!persistent_id_parse(json_text(entry, key), id))
        return false;
    if (strcmp(listed_owner, owner) != 0)
        persistent_id_inherit(id, listed_owner, owner, id);
    return true;
}

static void choose_id(const struct reading *reading, struct json_object *entry,
                      struct vm_disk *disk)
{
    const char *owner = reading->disks->vm_id, *name = name_of(reading->vm, disk->path);
    struct disk_owner mark;
    if (read_id(reading, entry, "id", disk->id)) {
        reading->disks->is_list_stale |= json_flag(entry, "outside");
    } else if (disk->place != VM_DISK_FOREIGN &&
               (disk->place == VM_DISK_OUTSIDE || disk->index < 0 || reading->has_new) &&
               disk_owner_read(disk->path, &mark)) {
        text_copy(disk->id, sizeof(disk->id), mark.disk);
        reading->disks->is_list_stale = true;
    } else { // also a new disk: a snapshot may have seen it before it is listed
        derive_unlisted(owner, reading->stored, name, disk->id);
    }
    if (has_id(reading->disks, disk->id)) { // the file from which it was moved
        if (!read_id(reading, entry, "left", disk->id) || has_id(reading->disks, disk->id))
            persistent_id_derive(disk->id, name, disk->id);
        reading->disks->is_list_stale = true;
    }
}

static bool is_free_member(const struct reading *reading, const char *name)
{
    for (size_t i = 0; i < reading->disks->count; i++) {
        if (strcmp(reading->disks->each[i].member, name) == 0)
            return false;
    }
    CLEANUP_CLOSE int file = vm_open(reading->vm, name, O_PATH, 0);
    return *name >= '0' && *name <= '9' && strpbrk(name, "/=") == NULL && file == -ENOENT;
}

// It stays the same from one snapshot to the next, so that an increment has only the changes.
static void choose_member(const struct reading *reading, struct json_object *entry,
                          struct vm_disk *disk)
{
    text_copy(disk->member, sizeof(disk->member), json_text(entry, "member"));
    if (vhd_format_of_name(disk->member) != vhd_format_of_name(disk->path))
        *disk->member = '\0';
    for (size_t number = reading->disks->count;
         !is_free_member(reading, disk->member) && number < reading->disks->count + 1000;
         number++) {
        const char *name = strrchr(disk->path, '/') + 1;
        size_t skipped = strlen(name) > 200 ? strlen(name) - 200 : 0; // the ending is the format
        (void)snprintf(disk->member, sizeof(disk->member), "%zu-%.200s", number, name + skipped);
        for (char *sign; (sign = strchr(disk->member, '=')) != NULL;)
            *sign = '-';
    }
}

static void find_place(const struct vm *vm, struct vm_disk *disk)
{
    struct stat file, directory;
    if (vm_holds(vm, disk->path))
        return;
    bool is_file = stat(disk->path, &file) == 0 && stat(vm->directory, &directory) == 0 &&
                   S_ISREG(file.st_mode) && !mount_type_is_foreign(disk->path);
    disk->place = is_file ? VM_DISK_OUTSIDE : VM_DISK_FOREIGN;
    disk->is_on_other_volume = is_file && file.st_dev != directory.st_dev;
}

static void add(const struct reading *reading, const char *path, int index)
{
    struct vm_disks *disks = reading->disks;
    struct json_object *entry = find_entry(reading->stored, name_of(reading->vm, path));
    disks->each = memory_resize(disks->each, disks->count + 1, sizeof(*disks->each));
    struct vm_disk *disk = &disks->each[disks->count];
    *disk = (struct vm_disk){.index = index};
    text_copy(disk->path, sizeof(disk->path), path);
    find_place(reading->vm, disk);
    choose_id(reading, entry, disk);
    disk->is_seed = is_seed(reading->stored, name_of(reading->vm, path)) ||
                    is_id_of_seed(reading->stored, disk->id);
    if (disk->place == VM_DISK_OUTSIDE)
        choose_member(reading, entry, disk);
    disks->count++;
}

// --- unused disks --------------------------------------------------------------------------------

static bool note_file(void *files, const struct vm_use *use)
{
    char real[PATH_MAX];
    paths_add(files, use->file);
    if (path_named_resolve(use->file, R_OK, real) == 0)
        paths_add(files, real);
    return true;
}

static bool is_record(const char *name)
{
    static const char *const names[] = {
        VM_STATE,         VM_LOCK,           VM_NOTES,    VM_UEFI_CODE, VM_UEFI_SECURE_CODE,
        VM_UEFI_SMM_CODE, VM_UEFI_VARIABLES, VM_TPM_STATE};
    const char *ending = strrchr(name, '.');
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        if (strcmp(name, names[i]) == 0)
            return true;
    }
    return *name == '.' || (ending != NULL && strcmp(ending, ".json") == 0);
}

// The entries of the directory that the VM does not use.
static bool list_strays(const struct vm *vm, const struct paths *used, struct paths *strays,
                        struct text *why)
{
    struct dirent **entries = NULL;
    CLEANUP_CLOSE int folder = vm_open(vm, ".", O_PATH | O_DIRECTORY, 0);
    int count = folder >= 0 ? scandirat(folder, ".", &entries, NULL, alphasort) : -1;
    if (count < 0)
        text_fail(why, code_of_errno(errno), "%s: %s", vm->directory,
                  path_beneath_error_text(-errno));
    for (int i = 0; i < count; i++) {
        char path[VM_PATH_BYTES];
        vm_path(vm, entries[i]->d_name, path);
        if (entries[i]->d_type != DT_LNK && !is_record(entries[i]->d_name) &&
            !paths_have(used, path))
            paths_add(strays, path);
        free(entries[i]);
    }
    free((void *)entries);
    return count >= 0;
}

struct lending {
    const struct paths *used;
    const struct vm *vm;
    struct paths *lent;
};

static bool note_lent(void *context, const struct vm_use *use)
{
    const struct lending *lending = context;
    char path[VM_PATH_BYTES];
    vm_path(lending->vm, use->below, path);
    if (use->kind == VM_USE_DISK && *use->below != '.' && !paths_have(lending->used, path) &&
        !paths_have(lending->lent, use->below))
        paths_add(lending->lent, use->below);
    return true;
}

static bool add_unused_inside(const struct reading *reading, const struct paths *used,
                              struct text *why)
{
    CLEANUP_PATHS struct paths strays = {.count = 0};
    const struct vm *vm = reading->vm;
    struct lending lending = {used, vm, &reading->disks->lent};
    if (!list_strays(vm, used, &strays, why) ||
        (strays.count > 0 &&
         !vm_uses_find(&(struct vm_uses_query){.path = vm->directory, .except = vm}, note_lent,
                       &lending, why)))
        return false;
    for (size_t i = 0; i < strays.count; i++) {
        const char *path = strays.each[i], *name = vm_inside(vm, path);
        struct disk_owner mark;
        if (paths_have(lending.lent, name))
            continue;
        if (disk_owner_read(path, &mark) && strcmp(mark.vm, reading->disks->vm_id) != 0)
            paths_add(lending.lent, name);
        else if ((vhd_format_of_name(name) != VHD_FORMAT_AUTO ||
                  find_entry(reading->stored, name) != NULL) &&
                 vm_holds(vm, path))
            add(reading, path, -1);
    }
    return true;
}

static bool is_disk_of_other(const void *context, const struct vm_use *use)
{
    (void)context;
    return use->kind == VM_USE_DISK;
}

// An earlier release, or `lunvm edit`, gives a disk to another VM without changing its attribute.
static bool add_unused_outside(const struct reading *reading, struct paths *used, struct text *why)
{
    for (unsigned i = 0; i < json_count(reading->stored, "disks"); i++) {
        const char *path = json_text(json_element(reading->stored, "disks", i), "file");
        const struct vm_uses_query query = {
            .path = path, .except = reading->vm, .counts = is_disk_of_other};
        struct disk_owner mark;
        TEXT(problem, 2 * PATH_MAX);
        if (*path != '/' || strlen(path) >= PATH_MAX || vm_inside(reading->vm, path) != NULL ||
            paths_have(used, path) || !disk_owner_read(path, &mark) ||
            strcmp(mark.vm, reading->disks->vm_id) != 0)
            continue;
        paths_add(used, path);
        if (vm_uses_check_none(&query, &problem)) {
            add(reading, path, -1);
        } else if (problem.code != CODE_FILE_IN_USE) {
            text_fail(why, problem.code, "%s", problem.bytes);
            return false;
        }
    }
    return true;
}

// --- all disks -----------------------------------------------------------------------------------

static void add_attached(const struct reading *reading)
{
    struct persistent_id id = {.text = ""};
    vm_disks_deinit(reading->disks);
    persistent_id_read_path(reading->vm->directory, &id);
    text_copy(reading->disks->vm_id, sizeof(reading->disks->vm_id), id.text);
    for (unsigned i = 0; i < reading->vm->disk_count; i++)
        add(reading, reading->vm->disks[i], (int)i);
}

static bool read_all(const struct reading *reading, struct text *why)
{
    CLEANUP_PATHS struct paths used = {.count = 0};
    add_attached(reading);
    vm_uses_list(reading->vm, note_file, &used);
    return add_unused_inside(reading, &used, why) && add_unused_outside(reading, &used, why);
}

bool vm_disks_read(const struct vm *vm, struct vm_disks *disks, struct text *why)
{
    CLEANUP_JSON struct json_object *stored = NULL;
    return load(vm, &stored, why) && read_all(&(struct reading){vm, disks, stored, false}, why);
}

bool vm_disks_read_attached(const struct vm *vm, struct vm_disks *disks, struct text *why)
{
    CLEANUP_JSON struct json_object *stored = NULL;
    if (!load(vm, &stored, why))
        return false;
    add_attached(&(struct reading){vm, disks, stored, false});
    return true;
}

bool vm_disks_are_plain(const struct vm_disks *disks)
{
    bool is_plain = disks->lent.count == 0;
    for (size_t i = 0; i < disks->count; i++)
        is_plain &= disks->each[i].place == VM_DISK_INSIDE;
    return is_plain;
}

const char *vm_disks_find_foreign(const struct vm *vm)
{
    for (unsigned i = 0; i < vm->disk_count; i++) {
        struct vm_disk disk = {.index = (int)i};
        text_copy(disk.path, sizeof(disk.path), vm->disks[i]);
        find_place(vm, &disk);
        if (disk.place == VM_DISK_FOREIGN)
            return vm->disks[i];
    }
    return NULL;
}

int vm_disks_find_seed(const struct vm *vm, struct text *why)
{
    CLEANUP_JSON struct json_object *stored = NULL;
    bool is_new = *vm->directory == '\0', is_read = is_new || load(vm, &stored, why);
    for (unsigned i = 0; i < vm->disk_count; i++) {
        if (is_seed(stored, is_new ? vm->disks[i] : name_of(vm, vm->disks[i])))
            return (int)i;
    }
    return is_read ? VM_SEED_NONE : VM_SEED_UNKNOWN;
}

const struct vm_disk *vm_disks_select(const struct vm_disks *disks, const char *wish,
                                      struct text *why)
{
    char id[PERSISTENT_ID_BYTES] = "", real[PATH_MAX] = "";
    const struct vm_disk *named[2] = {NULL, NULL};
    persistent_id_parse(wish, id);
    if (strchr(wish, '/') != NULL)
        path_named_resolve(wish, R_OK, real);
    for (size_t i = 0; i < disks->count; i++) {
        const struct vm_disk *disk = &disks->each[i];
        if (strcmp(disk->id, id) == 0 || strcmp(disk->path, wish) == 0 ||
            strcmp(disk->path, real) == 0)
            return disk;
        if (strcmp(strrchr(disk->path, '/') + 1, wish) == 0)
            named[named[0] != NULL] = disk;
    }
    if (named[1] != NULL)
        text_fail(why, CODE_AMBIGUOUS, "%s: two disks have this name; give the path, %s or %s",
                  wish, named[0]->path, named[1]->path);
    else if (named[0] == NULL)
        text_fail(why, CODE_NO_DEVICE, "%s: the VM has no such disk; `lunvm disk list` shows them",
                  wish);
    return named[1] == NULL ? named[0] : NULL;
}

int vm_disks_select_attached(const struct vm *vm, const char *wish, struct text *why)
{
    char id[PERSISTENT_ID_BYTES];
    VM_DISKS(disks);
    if (persistent_id_parse(wish, id) && !vm_disks_read_attached(vm, &disks, why))
        return -1;
    for (size_t i = 0; i < disks.count; i++) {
        if (strcmp(disks.each[i].id, id) == 0)
            return disks.each[i].index;
    }
    return vm_select_disk(vm, wish, why);
}

// --- changes -------------------------------------------------------------------------------------

static struct json_object *add_entry(struct json_object *list, const struct vm_disk *disk,
                                     const char *name)
{
    struct json_object *entry = json_append_object(json_object_object_get(list, "disks"));
    json_add_text(entry, "id", disk->id);
    json_add_text(entry, "file", name);
    if (disk->is_seed)
        json_add_text(entry, "role", ROLE_SEED);
    if (*disk->member != '\0' && strcmp(disk->member, name) != 0)
        json_add_text(entry, "member", disk->member);
    return entry;
}

static struct json_object *new_list(const struct vm_disks *disks)
{
    struct json_object *list = json_object_new_object();
    json_add_number(list, "version", VERSION);
    json_add_text(list, "vm", disks->vm_id);
    json_add_array(list, "disks");
    return list;
}

// A disk that the guest writes in its own directory is not disturbed without a need.
static void mark(const struct vm_disks *disks, const struct vm_disk *disk, bool is_needed)
{
    if (disk->place == VM_DISK_OUTSIDE ||
        (disk->place == VM_DISK_INSIDE && (disk->index < 0 || is_needed)))
        disk_owner_write(disk->path, disks->vm_id, disk->id);
}

static bool has_path(const struct vm_disks *disks, const char *path)
{
    for (size_t i = 0; i < disks->count; i++) {
        if (strcmp(disks->each[i].path, path) == 0)
            return true;
    }
    return false;
}

static bool is_imposed(struct json_object *ids, const char *id)
{
    json_object_object_foreach(ids, path, imposed)
    {
        (void)path;
        if (strcmp(json_object_get_string(imposed), id) == 0)
            return true;
    }
    return false;
}

// `list` gets the entries of the files that are yet to come.
static void impose_ids(const struct vm *vm, struct vm_disks *disks, struct json_object *ids,
                       struct json_object *stored, struct json_object *list)
{
    for (struct vm_disk *disk = disks->each; disk < disks->each + disks->count; disk++) {
        const char *imposed = json_string(ids, disk->path);
        if (imposed != NULL && strcmp(imposed, disk->id) != 0) {
            text_copy(disk->id, sizeof(disk->id), imposed);
            disk->is_seed = is_id_of_seed(stored, imposed);
        } else if (imposed == NULL && is_imposed(ids, disk->id)) {
            persistent_id_make(disk->id);
        }
    }
    json_object_object_foreach(ids, path, id)
    {
        struct vm_disk coming = {.index = -1};
        text_copy(coming.id, sizeof(coming.id), json_object_get_string(id));
        coming.is_seed = is_id_of_seed(stored, coming.id);
        if (!has_path(disks, path))
            add_entry(list, &coming, name_of(vm, path));
    }
}

static bool record_locked(const struct vm *vm, const struct vm_disks_change *change,
                          struct text *why)
{
    VM_DISKS(disks);
    CLEANUP_JSON struct json_object *stored = NULL;
    if (!load(vm, &stored, why))
        return false;
    if (json_number(stored, "version") > VERSION) {
        text_fail(why, CODE_OTHER_RELEASE, "%s/" VM_DISK_LIST " was written by a later release",
                  vm->directory);
        return false;
    }
    if (!read_all(&(struct reading){vm, &disks, stored, change->has_new}, why))
        return false;
    CLEANUP_JSON struct json_object *list = new_list(&disks);
    if (change->ids != NULL &&
        (change->ids_depend_on == NULL || has_path(&disks, change->ids_depend_on)))
        impose_ids(vm, &disks, change->ids, stored, list);
    for (const struct vm_disk *disk = disks.each; disk < disks.each + disks.count; disk++) {
        const char *name = name_of(vm, disk->path);
        if (disk->index < 0 && change->released != NULL &&
            strcmp(disk->path, change->released) == 0) {
            disk_owner_remove(disk->path);
            continue;
        }
        struct json_object *entry = add_entry(list, disk, name);
        struct vm_disk marked = *disk;
        if (disk->index >= 0 && change->source != NULL && strcmp(disk->path, change->source) == 0) {
            add_entry(list, disk, name_of(vm, change->target));
            // If the command is killed after the switch, this file stays behind with that ID.
            persistent_id_make(marked.id);
            json_add_text(entry, "left", marked.id);
        }
        if (*disks.vm_id != '\0')
            mark(&disks, &marked,
                 change->detaches || (change->has_new && find_entry(stored, name) == NULL));
    }
    if (json_object_is_type(stored, json_type_object))
        json_object_object_del(stored, "salt");
    if (*disks.vm_id == '\0' || (!change->expects_new && json_object_equal(list, stored)))
        return true;
    char salt[PERSISTENT_ID_BYTES]; // so that no later disk gets the ID of one that is listed here
    persistent_id_make(salt);
    json_add_text(list, "salt", salt);
    return vm_write_record(vm, VM_DISK_LIST, list, why);
}

bool vm_disks_record(const char *directory, const struct vm_disks_change *change, struct text *why)
{
    CLEANUP_FREE struct vm *vm = memory_new(sizeof(*vm));
    CLEANUP_CLOSE int lock = vm_find(vm, directory, why) ? vm_labels_lock(vm, why) : -1;
    if (lock < 0 || !vm_load(vm, directory, why))
        return false;
    bool is_done = record_locked(vm, change, why);
    vm_unload(vm);
    return is_done;
}

bool vm_disks_id_in(const struct vm_disks *disks, struct json_object *list, const char *name,
                    char id[PERSISTENT_ID_BYTES])
{
    const char *listed = json_text(find_entry(list, name), "id");
    if (!persistent_id_parse(listed, id))
        derive_unlisted(disks->vm_id, list, name, id);
    else if (strcmp(json_text(list, "vm"), disks->vm_id) != 0) // it has come with a copy
        persistent_id_inherit(id, json_text(list, "vm"), disks->vm_id, id);
    return *listed != '\0';
}

bool vm_disks_return(const struct vm *vm, const char *lent, struct text *why)
{
    char path[VM_PATH_BYTES], directory[PATH_MAX];
    struct disk_owner mark;
    TEXT(problem, 2 * PATH_MAX);
    TEXT(name, NAME_MAX + 1);
    vm_path(vm, lent, path);
    if (strchr(lent, '/') != NULL || !disk_owner_read(path, &mark))
        return true;
    if (!vm_id_find(mark.vm, NULL, directory, &problem)) {
        if (problem.code != CODE_NO_VM)
            text_fail(why, problem.code, "%s", problem.bytes);
        return problem.code == CODE_NO_VM;
    }
    text_add(&name, "%.8s-%s", mark.disk, lent + (strlen(lent) > 200 ? strlen(lent) - 200 : 0));
    CLEANUP_CLOSE int from = vm_open(vm, ".", O_PATH | O_DIRECTORY, 0);
    CLEANUP_CLOSE int to = path_named_open(directory, O_RDONLY | O_DIRECTORY, 0);
    if (from >= 0 && to >= 0 && renameat2(from, lent, to, name.bytes, RENAME_NOREPLACE) == 0 &&
        fsync(to) == 0)
        return true;
    text_fail(
        why, CODE_FILE_IN_USE,
        "%s is an unused disk of %s, and cannot be moved there: %s; see `lunvm disk delete` and "
        "`lunvm disk release`",
        path, directory, path_beneath_error_text(-errno));
    return false;
}

bool vm_disks_return_all(const struct vm *vm, struct text *why)
{
    VM_DISKS(disks);
    bool is_done = vm_disks_read(vm, &disks, why);
    for (size_t i = 0; i < disks.lent.count && is_done; i++)
        is_done = vm_disks_return(vm, disks.lent.each[i], why);
    return is_done;
}

// --- with all disks inside -----------------------------------------------------------------------

void vm_disks_name_inside(const struct vm *vm, const struct vm_disk *disk, char name[PATH_MAX])
{
    char real[PATH_MAX];
    bool is_resolved =
        disk->place == VM_DISK_INSIDE && path_named_resolve(disk->path, R_OK, real) == 0;
    text_copy(name, PATH_MAX,
              disk->place == VM_DISK_OUTSIDE ? disk->member
                                             : name_of(vm, is_resolved ? real : disk->path));
}

bool vm_disks_gather(const struct vm *vm, const struct vm_disks *disks,
                     struct vm_gathered *gathered, struct text *why)
{
    CLEANUP_FREE struct vm *copy = memory_new(sizeof(*copy));
    *copy = *vm;
    *gathered = (struct vm_gathered){.serials = disk_serials_collect(vm, why)};
    if (gathered->serials == NULL)
        return false;
    gathered->list = new_list(disks);
    for (const struct vm_disk *disk = disks->each; disk < disks->each + disks->count; disk++) {
        char name[PATH_MAX];
        vm_disks_name_inside(vm, disk, name);
        struct json_object *entry = add_entry(gathered->list, disk, name);
        const char *serial = json_string(gathered->serials, name_of(vm, disk->path));
        if (disk->place == VM_DISK_OUTSIDE)
            json_add_flag(entry, "outside", true);
        if (serial != NULL)
            json_add_text(gathered->serials, name, serial);
        if (disk->index >= 0)
            copy->disks[disk->index] = json_text(entry, "file");
    }
    gathered->description = vm_describe(copy);
    return true;
}

void vm_gathered_deinit(struct vm_gathered *gathered)
{
    json_object_put(gathered->description);
    json_object_put(gathered->serials);
    json_object_put(gathered->list);
}
