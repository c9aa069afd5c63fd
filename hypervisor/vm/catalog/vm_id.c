// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/catalog/vm_id.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/mount_type.h"
#include "base/host/path_beneath.h"
#include "base/host/paths.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/errors/outdated.h"
#include "hypervisor/vm/catalog/vm_search.h"
#include "hypervisor/vm/vm.h"
#include "hypervisor/vm/vm_glance.h"

// A link for each VM that this host has found, which spares the next command the search.
#define HINTS "/run/lunvm-ids"

enum { IDS_PER_PEEK = 32 }; // whose answers fit into one

static bool check(int result, const char *directory, struct text *why)
{
    if (result == -EOPNOTSUPP)
        text_fail(why, CODE_OTHER_RELEASE,
                  "%s: the volume's daemon is of " OUTDATED_RELEASE
                  "; upgrade this host to 0.4.0 first, and run `lunfs restart`",
                  directory);
    else if (result != 0)
        text_fail(why, code_of_errno(result), "%s: %s", directory, path_beneath_error_text(result));
    return result == 0;
}

bool vm_id_read(const struct vm *vm, struct persistent_id *id, struct text *why)
{
    const struct peek_answer *seen =
        vm->glance != NULL
            ? peek_find(&vm->glance->files, PEEK_ATTRIBUTE, vm->name, "", PERSISTENT_ID_NAME)
            : NULL;
    if (seen != NULL && persistent_id_decode(seen->bytes, seen->length, id))
        return true;
    return check(vm->is_pinned ? persistent_id_read(vm->folder, id)
                               : persistent_id_read_path(vm->directory, id),
                 vm->directory, why);
}

bool vm_id_read_directory(const char *directory, struct persistent_id *id, struct text *why)
{
    return check(persistent_id_read_path(directory, id), directory, why);
}

void vm_id_note(struct vm *vm)
{
    struct persistent_id id;
    TEXT(ignored, 1); // whoever needs the ID finds it empty
    if (vm->id[0] == '\0' && vm_id_read(vm, &id, &ignored))
        text_copy(vm->id, sizeof(vm->id), id.text);
}

// --- finding -------------------------------------------------------------------------------------

// A hidden directory may be a VM that is being made or removed.
static bool take_hint(const char *id, const char *hint, char directory[PATH_MAX])
{
    struct persistent_id found;
    CLEANUP_CLOSE int folder = hint != NULL ? open(hint, O_PATH | O_DIRECTORY | O_CLOEXEC) : -1;
    return folder >= 0 && persistent_id_read(folder, &found) == 0 && strcmp(found.text, id) == 0 &&
           faccessat(folder, VM_DESCRIPTION, F_OK, 0) == 0 &&
           path_of_found(folder, directory) == 0 &&
           (strstr(directory, "/.") == NULL || strstr(directory, VM_ID_STAND_INS) != NULL);
}

void vm_id_remember(const char *id, const char *directory)
{
    char known[PATH_MAX] = "";
    TEXT(link, sizeof(HINTS) + PERSISTENT_ID_BYTES);
    text_add(&link, HINTS "/%s", id);
    if (readlink(link.bytes, known, sizeof(known) - 1) > 0 && strcmp(known, directory) == 0)
        return;
    mkdir(HINTS, 0700);
    unlink(link.bytes);
    (void)!symlink(directory, link.bytes);
}

// Asks for the IDs of the directories from `first` on that share its folder, which `glance` keeps
// open. Returns where they end.
static size_t peek_at_ids(struct vm_glance *glance, const struct paths *all, size_t first)
{
    const char *path = all->each[first];
    size_t length = (size_t)(basename(path) - path), end = first;
    vm_glance_enter(glance, path, length - 1);
    glance->files = (struct peek){.count = 0};
    while (
        end < all->count && end < first + IDS_PER_PEEK &&
        basename(all->each[end]) == all->each[end] + length &&
        strncmp(all->each[end], path, length) == 0 &&
        peek_add(&glance->files, PEEK_ATTRIBUTE, all->each[end] + length, "", PERSISTENT_ID_NAME))
        end++;
    peek_ask(&glance->files, glance->descriptor);
    return end;
}

bool vm_id_search(const struct paths *volumes, const char *id, struct paths *found,
                  struct text *why)
{
    CLEANUP_PATHS struct paths all = {.count = 0};
    VM_GLANCE(glance);
    for (size_t i = 0; i < volumes->count; i++) {
        if (!vm_search(volumes->each[i], &all, why))
            return false;
    }
    for (size_t i = 0, asked_end = 0; i < all.count; i++) {
        struct persistent_id each;
        if (i >= asked_end)
            asked_end = peek_at_ids(&glance, &all, i);
        const struct peek_answer *seen =
            peek_find(&glance.files, PEEK_ATTRIBUTE, basename(all.each[i]), "", PERSISTENT_ID_NAME);
        int result = seen != NULL && persistent_id_decode(seen->bytes, seen->length, &each)
                         ? 0
                         : persistent_id_read_path(all.each[i], &each);
        if (result == 0 && strcmp(each.text, id) == 0)
            paths_add(found, all.each[i]);
        if (result != -ENOENT && result != -ESTALE && !check(result, all.each[i], why))
            return false;
    }
    return true;
}

static bool search(const char *id, struct paths *found, struct text *why)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    mount_type_list_volumes(&volumes);
    if (volumes.count == 0)
        text_fail(why, CODE_NO_VOLUME, "no lunfs volume is mounted on this node");
    return volumes.count > 0 && vm_id_search(&volumes, id, found, why);
}

bool vm_id_find(const char *id, const char *hint, char directory[PATH_MAX], struct text *why)
{
    CLEANUP_PATHS struct paths found = {.count = 0};
    char valid[PERSISTENT_ID_BYTES];
    TEXT(link, sizeof(HINTS) + PERSISTENT_ID_BYTES);
    if (!persistent_id_parse(id, valid)) {
        text_fail(why, CODE_NO_VM, "invalid ID '%.80s' of a VM", id);
        return false;
    }
    text_add(&link, HINTS "/%s", valid);
    if (take_hint(valid, hint, directory) || take_hint(valid, link.bytes, directory))
        return true;
    // One search misses a VM that is renamed or moved meanwhile.
    if (!search(valid, &found, why) || (found.count == 0 && !search(valid, &found, why)))
        return false;
    if (found.count == 0)
        text_fail(why, CODE_NO_VM, "%s: no VM has this ID; `lunvm list` shows the VMs", valid);
    else if (found.count > 1)
        text_fail(why, CODE_AMBIGUOUS, "%s: two VMs have this ID; give the path, %s or %s", valid,
                  found.each[0], found.each[1]);
    if (found.count != 1)
        return false;
    text_copy(directory, PATH_MAX, found.each[0]);
    vm_id_remember(valid, directory);
    return true;
}

// No search finds a VM in a hidden directory, so its old place comes first.
bool vm_id_follow(const struct vm *vm, char directory[PATH_MAX], struct text *why)
{
    struct persistent_id id;
    text_copy(directory, PATH_MAX, vm->directory);
    return *vm->id == '\0' ||
           (persistent_id_read_path(directory, &id) == 0 && strcmp(id.text, vm->id) == 0) ||
           vm_id_find(vm->id, NULL, directory, why);
}

// --- a VM that is not locked ---------------------------------------------------------------------

static bool is_replaced(const struct vm *vm, const char *directory)
{
    struct persistent_id id;
    return *vm->id != '\0' && persistent_id_read_path(directory, &id) == 0 &&
           strcmp(id.text, vm->id) != 0;
}

bool vm_id_has_left(const struct vm *vm)
{
    return *vm->id != '\0' && (is_replaced(vm, vm->directory) ||
                               (access(vm->directory, F_OK) != 0 && errno == ENOENT));
}

static bool fail_replaced(const char *directory, struct text *why)
{
    text_fail(why, CODE_BUSY, "%s: another command has replaced this VM; try again", directory);
    return false;
}

bool vm_id_check_not_replaced(const struct vm *vm, const char *directory, struct text *why)
{
    return !is_replaced(vm, directory) || fail_replaced(directory, why);
}

static bool check_is_at(const struct vm *vm, const char *directory, struct text *why)
{
    struct persistent_id id;
    return vm_id_read_directory(directory, &id, why) &&
           (strcmp(id.text, vm->id) == 0 || fail_replaced(directory, why));
}

bool vm_id_unlink(const struct vm *vm, const char *directory, const char *path, struct text *why)
{
    char name[NAME_MAX + 1];
    CLEANUP_CLOSE int parent = path_named_parent(path, name);
    if (parent >= 0 && *vm->id != '\0' && !check_is_at(vm, directory, why))
        return false;
    int result = parent < 0 ? parent : unlinkat(parent, name, 0) == 0 ? 0 : -errno;
    if (result != 0)
        text_fail(why, code_of_errno(result), "%s: %s", path, path_beneath_error_text(result));
    return result == 0;
}

const char *vm_id_to_operand(const char *id, const char *directory)
{
    CLEANUP_PATHS struct paths volume = {.count = 0};
    struct persistent_id found;
    char valid[PERSISTENT_ID_BYTES];
    int result = persistent_id_read_path(directory, &found);
    if (result == 0)
        mount_type_find_volume(directory, &volume);
    if (!persistent_id_parse(id, valid) || strstr(directory, "/.") != NULL ||
        (result != -ENOENT && volume.count == 0))
        return directory;
    if (result == 0 && strcmp(found.text, valid) == 0)
        vm_id_remember(valid, directory);
    return id;
}
