// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/backup_check.h"

#include <errno.h>
#include <fcntl.h>
#include <json-c/json.h>
#include <string.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/storage/backup_stage.h"
#include "hypervisor/vm/catalog/snapshot.h"
#include "vhd/host/file_posix.h"
#include "vhd/host/name.h"

bool backup_includes(const char *name)
{
    return name[0] != '.' && strchr(name, '/') == NULL && strcmp(name, VM_LOCK) != 0 &&
           strcmp(name, VM_STATE) != 0;
}

// --- a snapshot ----------------------------------------------------------------------------------

// Finds parents only among the files that the backup includes.
struct included_opener {
    struct vhd_opener opener; // first
    struct vhd_posix_opener posix;
    const struct vm *vm;
    const char *snapshot;
    bool has_looked_for_parent;
};

static int open_included(struct vhd_opener *self, const struct vhd_file *from, const char *name,
                         bool is_writable, struct vhd_file **file)
{
    struct included_opener *opener = (struct included_opener *)self;
    char path[VM_PATH_BYTES];
    opener->has_looked_for_parent |= from != NULL;
    while (strncmp(name, "./", 2) == 0)
        name += 2;
    if (!backup_includes(name) || !snapshot_has(opener->vm, opener->snapshot, name))
        return -ENOENT;
    snapshot_path(opener->vm, opener->snapshot, name, path);
    return opener->posix.opener.open(&opener->posix.opener, NULL, path, is_writable, file);
}

// An image that is damaged in itself is backed up as it is.
static bool has_parents(const struct vm *vm, const char *snapshot, const char *name,
                        struct text *why)
{
    struct included_opener opener = {.opener = {open_included}, .vm = vm, .snapshot = snapshot};
    struct vhd_image *image = NULL;
    enum vhd_format format = vhd_format_of_name(name);
    if (format != VHD_FORMAT_VHD && format != VHD_FORMAT_VHDX)
        return true;
    vhd_posix_opener_init(&opener.posix, VHD_POSIX_NO_LOCK);
    int result = vhd_chain_open(&opener.opener, name, format, VHD_CHAIN_SAME_UUID, &image, NULL);
    if (result == 0)
        vhd_image_close(image);
    if (result == 0 || !opener.has_looked_for_parent)
        return true;
    text_fail(why, CODE_DISK_OUTSIDE,
              "the backup would lack a parent of the differencing image %s: `lunvm move-storage "
              "--format` converts it to an image without parents",
              name);
    return false;
}

static bool includes_disk(const struct vm *described, const char *snapshot, const char *disk,
                          struct text *why)
{
    const char *name = vm_inside(described, disk);
    while (strncmp(name, "./", 2) == 0)
        name += 2;
    if (backup_includes(name))
        return has_parents(described, snapshot, name, why);
    text_fail(why, CODE_DISK_OUTSIDE,
              "the backup would lack the disk %s: hidden files and subdirectories are left out",
              disk);
    return false;
}

// A description that names the original by its absolute path would use it after a restore.
static bool names_disks_relatively(const struct vm *described, struct text *why)
{
    struct json_object *disks = json_object_object_get(described->json, "disks");
    for (unsigned i = 0; i < described->disk_count; i++) {
        const char *name = json_object_get_string(json_object_array_get_idx(disks, i));
        if (*name == '/') {
            text_fail(why, CODE_DISK_OUTSIDE,
                      "the snapshot's " VM_DESCRIPTION " names the disk %s by an absolute path",
                      name);
            return false;
        }
    }
    return true;
}

bool backup_check_snapshot(const struct vm *vm, const char *snapshot, struct text *why)
{
    struct vm described;
    if (!snapshot_load(&described, vm, snapshot, why))
        return false;
    bool is_complete = names_disks_relatively(&described, why);
    for (unsigned i = 0; i < described.disk_count && is_complete; i++)
        is_complete = includes_disk(&described, snapshot, described.disks[i], why);
    vm_unload(&described);
    return is_complete;
}

// --- an unpacked backup --------------------------------------------------------------------------

static bool is_unpacked(const struct vm *vm, const char *path)
{
    const char *name = vm_inside(vm, path);
    TEXT(staged, VM_PATH_BYTES);
    if (name == NULL)
        return false;
    text_add(&staged, BACKUP_STAGE "/%s", name);
    CLEANUP_CLOSE int file = vm_open(vm, name, O_PATH, 0);
    if (file == -ENOENT)
        file = vm_open(vm, staged.bytes, O_PATH, 0);
    return file >= 0;
}

// A missing file is none that could be disclosed.
static bool is_public(const char *path)
{
    char real[PATH_MAX];
    struct stat found;
    int result = path_named_resolve(path, R_OK, real);
    if (result != 0)
        return result == -ENOENT;
    for (mode_t needed = S_IROTH; real[0] != '\0'; needed = S_IXOTH) {
        if (stat(real, &found) != 0 || (found.st_mode & needed) == 0)
            return false;
        *strrchr(real, '/') = '\0';
    }
    return true;
}

// The result may be in `pending`.
static const char *find_missing(const struct vm *vm, char pending[VM_PATH_BYTES])
{
    const struct boot_options *boot = &vm->machine.boot;
    const char *const boot_files[] = {boot->kernel, boot->initrd, boot->firmware,
                                      vm->machine.cdroms[0].file, vm->machine.cdroms[1].file};
    for (unsigned i = 0; i < vm->disk_count; i++) {
        if (!is_unpacked(vm, vm->disks[i]))
            return vm->disks[i];
    }
    for (size_t i = 0; i < sizeof(boot_files) / sizeof(boot_files[0]); i++) {
        if (boot_files[i] != NULL && !is_unpacked(vm, boot_files[i]) && !is_public(boot_files[i]))
            return boot_files[i];
    }
    for (const char *const *member = vm_file_members; *member != NULL; member++) {
        if (vm_pending_find_file(vm, *member, pending) && !is_unpacked(vm, pending) &&
            !is_public(pending))
            return pending;
    }
    return NULL;
}

bool backup_check_unpacked(const char *directory, enum backup_place place, struct text *why)
{
    const char *description =
        place == BACKUP_STAGED ? BACKUP_STAGE "/" BACKUP_NEXT_DESCRIPTION : BACKUP_NEXT_DESCRIPTION;
    struct vm vm;
    if (!vm_load_file(&vm, directory, description, why))
        return false;
    char pending[VM_PATH_BYTES];
    const char *missing = find_missing(&vm, pending);
    bool is_complete = missing == NULL;
    if (!is_complete && place != BACKUP_UNPACKED)
        text_fail(why, CODE_DISK_OUTSIDE,
                  "the backup does not contain %s, so nothing was changed; `lunvm unpack "
                  "--in-place` unpacks its other files",
                  missing);
    else if (!is_complete)
        text_fail(why, CODE_DISK_OUTSIDE,
                  "the backup does not contain %s; its other files are unpacked, and `lunvm define "
                  "%s %s/%s` makes a VM that uses this path",
                  missing, vm.directory, vm.directory, description);
    // The unpacked description is root's, so it would have the devices without a grant.
    if (is_complete && (vm.machine.hardware.passed_count > 0 ||
                        json_object_object_get(vm.pending, "passthrough") != NULL)) {
        is_complete = false;
        text_fail(
            why, CODE_ACCESS,
            "the VM in the backup has pass-through devices, which a backup cannot grant; `lunvm "
            "unpack --in-place` unpacks its files, and `lunvm define %s %s/%s` then makes the VM",
            vm.directory, vm.directory, BACKUP_NEXT_DESCRIPTION);
    }
    vm_unload(&vm);
    return is_complete;
}
