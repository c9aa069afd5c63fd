// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/catalog/vm_uses.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/vfs.h>

#include "base/cleanup.h"
#include "base/host/mount_type.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/protocol/annex/annex.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/catalog/use_index.h"
#include "hypervisor/vm/catalog/vm_search.h"
#include "hypervisor/vm/log/vm_log.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/record/disk_owner.h"
#include "hypervisor/vm/record/earlier_layout.h"
#include "hypervisor/vm/vm.h"
#include "hypervisor/vm/vm_original.h"
#include "vhd/host/file_posix.h"
#include "vhd/host/name.h"

const char *vm_use_kind_name(enum vm_use_kind kind)
{
    static const char *const names[] = {
        [VM_USE_DESCRIPTION] = "description", [VM_USE_DISK] = "disk", [VM_USE_PARENT] = "parent",
        [VM_USE_BOOT_FILE] = "boot file",     [VM_USE_CD] = "CD",
    };
    return names[kind];
}

enum { UNREADABLE_BYTES_MAX = 1 << 20 };

// --- one VM --------------------------------------------------------------------------------------

// Notes each file that is opened as a parent, also one that turns out to have been changed.
struct noting_opener {
    struct vhd_opener opener; // first
    struct vhd_posix_opener posix;
    struct paths *parents;
};

static int open_and_note(struct vhd_opener *self, const struct vhd_file *from, const char *name,
                         bool is_writable, struct vhd_file **file)
{
    struct noting_opener *opener = (struct noting_opener *)self;
    int result = opener->posix.opener.open(&opener->posix.opener, from, name, is_writable, file);
    if (result != 0 || from == NULL)
        return result;
    TEXT(link, 32);
    text_add(&link, "/proc/self/fd/%d", vhd_posix_descriptor(*file));
    CLEANUP_FREE char *path = realpath(link.bytes, NULL);
    if (path != NULL)
        paths_add(opener->parents, path);
    return 0;
}

static bool is_image(const char *name)
{
    enum vhd_format format = vhd_format_of_name(name);
    return format == VHD_FORMAT_VHD || format == VHD_FORMAT_VHDX;
}

static int find_parents(const char *disk, struct paths *parents)
{
    struct noting_opener opener = {.opener = {open_and_note}, .parents = parents};
    struct vhd_image *image;
    if (!is_image(disk))
        return 0;
    vhd_posix_opener_init(&opener.posix, VHD_POSIX_NO_LOCK);
    int result = vhd_chain_open(&opener.opener, disk, vhd_format_of_name(disk), VHD_CHAIN_SAME_UUID,
                                &image, NULL);
    if (result == 0)
        vhd_image_close(image);
    return result;
}

// An image that is missing, damaged or not the caller's to read is no such failure: it would be one
// for ever.
static bool is_failed_read(int result)
{
    return result == -EIO || result == -ENOTCONN || result == -ENOMEM || result == -EMFILE ||
           result == -ENFILE;
}

struct listing {
    const char *vm;
    vm_use_visitor *visit;
    void *context;
};

static bool list_file(const struct listing *listing, const char *file, enum vm_use_kind kind)
{
    return file == NULL ||
           listing->visit(listing->context,
                          &(struct vm_use){.vm = listing->vm, .file = file, .kind = kind});
}

static bool list_description(const struct listing *listing)
{
    TEXT(path, VM_PATH_BYTES);
    text_add(&path, "%s/" VM_DESCRIPTION, listing->vm);
    return list_file(listing, path.bytes, VM_USE_DESCRIPTION);
}

static bool list_disk(const struct listing *listing, const char *disk)
{
    CLEANUP_PATHS struct paths parents = {.count = 0};
    int result = find_parents(disk, &parents);
    const struct vm_use use = {.vm = listing->vm,
                               .file = disk,
                               .kind = VM_USE_DISK,
                               .parents_error = is_failed_read(result) ? result : 0,
                               .may_have_parents = result != 0 || parents.count > 0};
    bool continues = listing->visit(listing->context, &use);
    for (size_t i = 0; i < parents.count && continues; i++)
        continues = list_file(listing, parents.each[i], VM_USE_PARENT);
    return continues;
}

static bool list_pending(const struct listing *listing, const struct vm *vm)
{
    char path[VM_PATH_BYTES];
    struct vm_use use = {.vm = listing->vm, .file = path, .is_pending = true};
    for (const char *const *member = vm_file_members; *member != NULL; member++) {
        use.kind = strstr(*member, "cdrom") != NULL ? VM_USE_CD : VM_USE_BOOT_FILE;
        if (vm_pending_find_file(vm, *member, path) && !listing->visit(listing->context, &use))
            return false;
    }
    return true;
}

bool vm_uses_list(const struct vm *vm, vm_use_visitor *visit, void *context)
{
    const struct listing listing = {vm->directory, visit, context};
    const struct boot_options *boot = &vm->machine.boot;
    bool continues = list_description(&listing);
    for (unsigned i = 0; i < vm->disk_count && continues; i++)
        continues = list_disk(&listing, vm->disks[i]);
    return continues && list_file(&listing, boot->kernel, VM_USE_BOOT_FILE) &&
           list_file(&listing, boot->initrd, VM_USE_BOOT_FILE) &&
           list_file(&listing, boot->firmware, VM_USE_BOOT_FILE) &&
           list_file(&listing, vm->machine.cdroms[0].file, VM_USE_CD) &&
           list_file(&listing, vm->machine.cdroms[1].file, VM_USE_CD) && list_pending(&listing, vm);
}

// --- all VMs -------------------------------------------------------------------------------------

struct finding {
    const char *path;
    struct text *cause; // for which the search cannot tell
    struct stat wanted, except;
    vm_use_visitor *visit;
    void *context;
};

static const char *find_on_way(const struct stat *wanted, const char *path)
{
    char way[PATH_MAX];
    size_t length = strlen(path);
    for (size_t end = 1; end <= length && end < sizeof(way); end++) {
        struct stat found;
        if (end < length && path[end] != '/')
            continue;
        text_copy(way, end + 1, path);
        if (lstat(way, &found) == 0 && found.st_dev == wanted->st_dev &&
            found.st_ino == wanted->st_ino)
            return path + end + strspn(path + end, "/");
    }
    return NULL;
}

// The path as a VM names it may lead through links, which it needs as much as the file.
static const char *find_on_ways(const struct stat *wanted, const char *path, const char *real)
{
    const char *below = real != NULL ? find_on_way(wanted, real) : NULL;
    return below == NULL && (real == NULL || strcmp(real, path) != 0) ? find_on_way(wanted, path)
                                                                      : below;
}

bool vm_uses_is_on_way(const struct stat *wanted, const char *path)
{
    CLEANUP_FREE char *real = realpath(path, NULL);
    return find_on_ways(wanted, path, real) != NULL;
}

static int is_image_entry(const struct dirent *entry)
{
    return is_image(entry->d_name);
}

static bool is_or_has_image(const char *path)
{
    struct dirent **entries = NULL;
    int count = scandir(path, &entries, is_image_entry, NULL);
    for (int i = 0; i < count; i++)
        free(entries[i]);
    free((void *)entries);
    return count > 0 || is_image(path);
}

// A VM on a copy of the volume is refused the original's files, so it does not use them.
static bool visit_if_reached(void *context, const struct vm_use *use)
{
    struct finding *finding = context;
    struct vm_use found = *use;
    if (use->parents_error != 0 && is_or_has_image(finding->path)) {
        text_fail(finding->cause, code_of_errno(use->parents_error), "%s: %s", use->file,
                  strerror(-use->parents_error));
        return false;
    }
    CLEANUP_FREE char *real = realpath(use->file, NULL);
    found.below = find_on_ways(&finding->wanted, use->file, real);
    return found.below == NULL || vm_original_find(use->vm, use->file) == VM_ORIGINAL_YES ||
           finding->visit(finding->context, &found);
}

// As a whole part of a path in a JSON string, where a slash may be escaped.
static bool has_name(const char *text, const char *name)
{
    size_t length = strlen(name);
    for (const char *at = text; length > 0 && (at = strstr(at, name)) != NULL; at++) {
        if (at > text && strchr("\"/", at[-1]) != NULL && strchr("\"/\\", at[length]) != NULL)
            return true;
    }
    return false;
}

// `unreadable` is the answer for a file that cannot be read.
static bool text_may_mean(const char *directory, const char *name, const char *real,
                          bool unreadable)
{
    TEXT(path, PATH_MAX);
    text_add(&path, "%s/%s", directory, name);
    CLEANUP_CLOSE int file = open(path.bytes, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    CLEANUP_FREE char *text = memory_new(UNREADABLE_BYTES_MAX);
    if (file < 0 || read(file, text, UNREADABLE_BYTES_MAX - 1) < 0)
        return unreadable;
    return has_name(text, strrchr(real, '/') + 1) ||
           (strcasestr(text, ".vhd") != NULL && is_or_has_image(real));
}

// Whether `real`, or a file in that folder, has the VM's mark.
static bool has_disk_of(const char *directory, const char *real)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    struct persistent_id id;
    if (persistent_id_read_path(directory, &id) != 0)
        return false;
    (void)paths_add_entries(&names, AT_FDCWD, real); // a file has none
    paths_add(&names, "");
    for (size_t i = 0; i < names.count; i++) {
        struct disk_owner mark;
        TEXT(path, 2 * PATH_MAX);
        text_add(&path, "%s%s%s", real, *names.each[i] != '\0' ? "/" : "", names.each[i]);
        if (disk_owner_read(path.bytes, &mark) && strcmp(mark.vm, id.text) == 0)
            return true;
    }
    return false;
}

// A description that cannot be loaded still shows which names it has, and so which files it may
// mean. If it was cut off, the marks on its disks and the directory show the rest. The parents of
// its images are unknown.
static bool may_mean(const char *directory, const char *path)
{
    struct stat status;
    CLEANUP_FREE char *real = realpath(path, NULL);
    if (real == NULL || stat(directory, &status) != 0)
        return false;
    return text_may_mean(directory, VM_DESCRIPTION, real, find_on_way(&status, real) != NULL) ||
           text_may_mean(directory, EARLIER_DISK_LIST, real, false) ||
           has_disk_of(directory, real) || (is_or_has_image(directory) && is_or_has_image(real));
}

// False ends the search; with a sentence in `cause` if this VM may use the path.
static bool ask_vm(const char *directory, const struct vm_uses_query *query,
                   struct finding *finding, struct text *cause)
{
    CLEANUP_FREE struct vm *vm = memory_new(sizeof(*vm));
    TEXT(why, 512);
    bool is_loaded = vm_load_briefly(vm, directory, &why);
    bool is_excepted = query->except != NULL &&
                       (!is_loaded || vm->inode == finding->except.st_ino) &&
                       path_is_same_file(directory, query->except->directory);
    if (is_loaded) {
        bool continues = is_excepted || vm_uses_list(vm, visit_if_reached, finding);
        vm_unload(vm);
        return continues;
    }
    if (is_excepted)
        return true;
    CLEANUP_FREE char *real = realpath(directory, NULL);
    TEXT(ignored, 1); // only tells whose VM it is
    if (real != NULL && !vm_original_check_links(directory, real, &ignored))
        return true; // the original's own volume has that VM
    if (real != NULL && find_on_way(&finding->wanted, real) == NULL &&
        may_mean(directory, query->path)) {
        text_fail(cause, why.code, "%s", why.bytes);
        return false;
    }
    return list_description(&(struct listing){directory, visit_if_reached, finding});
}

// Else the volume's VMs cannot be found. In a chroot the table of mounts may lack a file system.
static bool is_whole_volume_mounted(const char *path)
{
    CLEANUP_PATHS struct paths volume = {.count = 0};
    CLEANUP_CLOSE int file = open(path, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    struct statfs found;
    mount_type_find_volume(path, &volume);
    return volume.count > 0 || fstatfs(file, &found) != 0 || found.f_type != FUSE_SUPER_MAGIC ||
           mount_type_is_foreign(path);
}

bool vm_uses_find(const struct vm_uses_query *query, vm_use_visitor *visit, void *context,
                  struct text *why)
{
    CLEANUP_PATHS struct paths mounted = {.count = 0};
    CLEANUP_PATHS struct paths vms = {.count = 0};
    TEXT(cause, PATH_MAX + 100);
    struct finding finding = {
        .path = query->path, .cause = &cause, .visit = visit, .context = context};
    const struct paths *volumes = query->volumes != NULL ? query->volumes : &mounted;
    if (lstat(query->path, &finding.wanted) != 0) {
        if (errno == ENOENT)
            return true;
        text_add(&cause, "%s", strerror(errno));
    }
    if (cause.length == 0 && !is_whole_volume_mounted(query->path))
        text_add(&cause, "only a part of its volume is mounted here");
    if (query->volumes == NULL)
        mount_type_list_volumes(&mounted);
    for (size_t i = 0; i < volumes->count && cause.length == 0; i++)
        vm_search(volumes->each[i], &vms, &cause);
    if (cause.length == 0)
        use_index_narrow(&vms, query->path, &finding.wanted);
    if (query->except != NULL)
        stat(query->except->directory, &finding.except); // in doubt its own uses count too
    for (size_t i = 0; i < vms.count && cause.length == 0; i++) {
        if (!ask_vm(vms.each[i], query, &finding, &cause))
            break;
    }
    if (cause.length > 0)
        text_fail(why, cause.code, "cannot tell whether a VM uses %s: %s", query->path,
                  cause.bytes);
    return cause.length == 0;
}

struct checking {
    const struct vm_uses_query *query;
    struct text *why;
    bool is_used;
};

static bool refuse(void *context, const struct vm_use *use)
{
    static const char *const advice[] = {
        [VM_USE_DESCRIPTION] = "its description; move or delete that VM first",
        [VM_USE_DISK] = "a disk; detach it, or move it with `lunvm disk move`",
        [VM_USE_PARENT] = "the parent of a disk; `lunvm disk move` gives it a disk without one",
        [VM_USE_BOOT_FILE] = "a boot file; give it a copy first",
        [VM_USE_CD] = "its CD; eject it first",
    };
    struct checking *checking = context;
    const struct vm_uses_query *query = checking->query;
    if (query->counts != NULL && !query->counts(query->context, use))
        return true;
    checking->is_used = true;
    text_fail(checking->why, CODE_FILE_IN_USE, "%s: the VM %s uses this file as %s", use->file,
              strrchr(use->vm, '/') + 1,
              use->is_pending ? "a pending change; withdraw that with `lunvm set --cancel-pending`"
                              : advice[use->kind]);
    return false;
}

bool vm_uses_check_none(const struct vm_uses_query *query, struct text *why)
{
    struct checking checking = {.query = query, .why = why};
    return vm_uses_find(query, refuse, &checking, why) && !checking.is_used;
}

bool vm_uses_check_unshared(const struct vm *vm, struct text *why)
{
    return vm_uses_check_none(&(struct vm_uses_query){.path = vm->directory, .except = vm}, why);
}

// --- before a VM writes --------------------------------------------------------------------------

static bool is_parent(const void *context, const struct vm_use *use)
{
    (void)context;
    return use->kind == VM_USE_PARENT;
}

bool vm_uses_check_not_parent(const char *disk, struct text *why)
{
    return !is_image(disk) ||
           vm_uses_check_none(&(struct vm_uses_query){.path = disk, .counts = is_parent}, why);
}

// Only the disk's own volume is asked, and a doubt does not count: a VM must start on a bad day.
static bool is_no_parent(void *why, const struct vm_use *use)
{
    CLEANUP_PATHS struct paths volume = {.count = 0};
    CLEANUP_FREE char *real = realpath(use->file, NULL);
    const struct vm_uses_query query = {.path = real, .volumes = &volume, .counts = is_parent};
    struct checking checking = {.query = &query, .why = why};
    TEXT(doubt, PATH_MAX);
    if (use->is_pending || real == NULL || use->kind != VM_USE_DISK || !is_image(real))
        return true;
    mount_type_find_volume(real, &volume);
    if (!vm_uses_find(&query, refuse, &checking, &doubt) && !checking.is_used)
        vm_log("cannot tell whether another disk builds on %s: %s", real, doubt.bytes);
    return !checking.is_used;
}

bool vm_uses_check_no_parent(const struct vm *vm, struct text *why)
{
    return vm_uses_list(vm, is_no_parent, why);
}

static bool may_start_with(void *why, const struct vm_use *use)
{
    CLEANUP_FREE char *real = realpath(use->file, NULL);
    if (use->is_pending) // a change does not keep a VM down
        return true;
    if (real != NULL && strstr(real, "/" MACHINE_SNAPSHOTS "/replica-") != NULL) {
        text_fail(why, CODE_FILE_IN_USE,
                  "%s: replication will delete this file; give the VM a clone of it", real);
        return false;
    }
    // A revert was interrupted, or was made by release 0.3.0.
    if (real != NULL && use->kind == VM_USE_DISK && strstr(real, "/" ANNEX_FOLDER "/") != NULL) {
        text_fail(why, CODE_FILE_IN_USE,
                  "%s is a link to a snapshot's file; run `lunvm snapshot revert` again",
                  use->file);
        return false;
    }
    return is_no_parent(why, use);
}

bool vm_uses_check_start(const struct vm *vm, struct text *why)
{
    return vm_uses_list(vm, may_start_with, why);
}
