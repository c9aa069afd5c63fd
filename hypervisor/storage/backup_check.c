// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/backup_check.h"

#include <errno.h>
#include <fcntl.h>
#include <json-c/json.h>
#include <string.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/host/draft.h"
#include "base/host/path_beneath.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/storage/backup_stage.h"
#include "hypervisor/vm/catalog/snapshot.h"
#include "hypervisor/vm/vm_record.h"
#include "vhd/host/file_posix.h"
#include "vhd/host/name.h"

bool backup_includes(const char *name)
{
    return name[0] != '.' && strchr(name, '/') == NULL && strcmp(name, VM_LOCK) != 0 &&
           strcmp(name, VM_STATE) != 0;
}

const char *backup_name_inside(const struct vm *vm, const char *path)
{
    const char *name = vm_inside(vm, path) ?: "";
    while (strncmp(name, "./", 2) == 0)
        name += 2;
    return name;
}

// --- a snapshot ----------------------------------------------------------------------------------

// Finds parents only among the files that the backup includes.
struct included_opener {
    struct vhd_opener opener; // first
    struct vhd_posix_opener posix;
    const struct vm *vm;
    const char *snapshot;
    const struct paths *excluded;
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
    if (!backup_includes(name) || paths_have(opener->excluded, name) ||
        !snapshot_has(opener->vm, opener->snapshot, name))
        return -ENOENT;
    snapshot_path(opener->vm, opener->snapshot, name, path);
    return opener->posix.opener.open(&opener->posix.opener, NULL, path, is_writable, file);
}

// An image that is damaged in itself is backed up as it is.
static bool has_parents(const struct vm *vm, const char *snapshot, const char *name,
                        const struct paths *excluded, struct text *why)
{
    struct included_opener opener = {
        .opener = {open_included}, .vm = vm, .snapshot = snapshot, .excluded = excluded};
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
              "the backup would lack a parent of the differencing image %s: `lunvm disk move "
              "--format` converts it to an image without parents",
              name);
    return false;
}

static bool includes_disk(const struct vm *described, const char *snapshot, const char *disk,
                          const struct paths *excluded, struct text *why)
{
    const char *name = backup_name_inside(described, disk);
    if (backup_includes(name))
        return has_parents(described, snapshot, name, excluded, why);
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

bool backup_check_snapshot(const struct vm *described, const char *snapshot,
                           const struct paths *excluded, struct text *why)
{
    bool is_complete = names_disks_relatively(described, why);
    for (unsigned i = 0; i < described->disk_count && is_complete; i++)
        is_complete = includes_disk(described, snapshot, described->disks[i], excluded, why);
    return is_complete;
}

// --- a backup that is read -----------------------------------------------------------------------

int backup_find_missing_disk(const struct vm *vm, const struct paths *names)
{
    for (unsigned i = 0; i < vm->disk_count; i++) {
        if (!paths_have(names, backup_name_inside(vm, vm->disks[i])))
            return (int)i;
    }
    return -1;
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

// A link or a subdirectory of the VM is in no backup.
static bool must_drop(const struct vm *vm, const char *path, const struct paths *names,
                      struct paths *warnings)
{
    TEXT(warning, VM_PATH_BYTES + NAME_MAX);
    if (path == NULL)
        return false;
    const char *name = backup_name_inside(vm, path);
    bool is_outside = *name == '\0' || strncmp(name, "../", 3) == 0;
    if (is_outside ? is_public(path) : paths_have(names, name))
        return false;
    text_add(&warning,
             "the restored VM lacks %s, which is not in the backup%s; `lunvm set` adds it again",
             *name != '\0' ? name : path, is_outside ? " and which not every user may read" : "");
    paths_add(warnings, warning.bytes);
    return true;
}

static void drop_passthrough(struct vm *vm, struct paths *warnings)
{
    TEXT(warning, PATH_MAX);
    const char *pending = json_text(vm->pending, "passthrough");
    if (vm->machine.hardware.passed_count == 0 && *pending == '\0')
        return;
    text_add(&warning,
             "the restored VM lacks its pass-through devices (%s), which a backup cannot grant; "
             "`lunvm set --passthrough` adds them again",
             *pending != '\0' ? pending : json_text(vm->json, "passthrough"));
    paths_add(warnings, warning.bytes);
    vm->machine.hardware.passed_count = 0;
    vm_pending_drop(vm, "passthrough");
}

// A description needs its kernel or firmware, so it gets a name in the directory for those.
bool backup_drop_devices(struct vm *vm, const struct paths *names, struct paths *warnings)
{
    struct boot_options *boot = &vm->machine.boot;
    const struct {
        const char **path, *instead;
    } files[] = {{&boot->kernel, "missing-kernel"},
                 {&boot->firmware, "missing-firmware"},
                 {&boot->initrd, NULL},
                 {&vm->machine.cdroms[0].file, NULL},
                 {&vm->machine.cdroms[1].file, NULL}};
    char pending[VM_PATH_BYTES];
    size_t earlier = warnings->count;
    for (size_t i = 0; i < sizeof(files) / sizeof(files[0]); i++) {
        if (must_drop(vm, *files[i].path, names, warnings))
            *files[i].path = files[i].instead != NULL ? vm_keep_path(vm, files[i].instead) : NULL;
    }
    for (const char *const *member = vm_file_members; *member != NULL; member++) {
        if (vm_pending_find_file(vm, *member, pending) && must_drop(vm, pending, names, warnings))
            vm_pending_drop(vm, *member);
    }
    drop_passthrough(vm, warnings);
    return warnings->count > earlier;
}

// The file is not vm.json yet, so it need not be replaced atomically.
static bool rewrite(const struct vm *vm, const char *name, struct text *why)
{
    CLEANUP_JSON struct json_object *description = vm_record_encode(vm, NULL);
    const char *text = json_record_encode(description, BACKUP_JSON_STYLE, NULL);
    CLEANUP_CLOSE int file = text != NULL ? vm_open(vm, name, O_WRONLY, 0) : -1;
    if (file >= 0 && ftruncate(file, 0) == 0 && draft_write(file, text, strlen(text)) == 0 &&
        fsync(file) == 0)
        return true;
    text_fail(why, code_of_errno(errno), "%s: %s", vm->directory, path_beneath_error_text(-errno));
    return false;
}

bool backup_check_unpacked(const char *directory, bool is_staged, const struct paths *names,
                           struct paths *warnings, struct text *why)
{
    const char *description =
        is_staged ? BACKUP_STAGE "/" BACKUP_NEXT_DESCRIPTION : BACKUP_NEXT_DESCRIPTION;
    struct vm vm;
    if (!vm_load_file(&vm, directory, description, why))
        return false;
    int missing = backup_find_missing_disk(&vm, names);
    if (missing >= 0 && is_staged)
        text_fail(why, CODE_DISK_OUTSIDE,
                  "the backup does not contain %s, so nothing was changed; `lunvm unpack "
                  "--in-place` unpacks its other files",
                  vm.disks[missing]);
    else if (missing >= 0)
        text_fail(why, CODE_DISK_OUTSIDE,
                  "the backup does not contain %s; its other files are unpacked, and `lunvm define "
                  "%s %s/%s` makes a VM that uses this path",
                  vm.disks[missing], vm.directory, vm.directory, description);
    bool is_done = missing < 0 &&
                   (!backup_drop_devices(&vm, names, warnings) || rewrite(&vm, description, why));
    vm_unload(&vm);
    return is_done;
}
