// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/vm_access.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/xattr.h>

#include "base/cleanup.h"
#include "base/crc32c.h"
#include "base/host/path_beneath.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/vm_original.h"

// Followed by a checksum of the path. The value is the path.
#define GRANT "trusted.lunvm.grant."

enum {
    GRANT_NAME_BYTES = sizeof(GRANT) + 8,
    FILES_MAX = MACHINE_DISKS_MAX + MACHINE_CDROMS_MAX + 3
};

struct files {
    const char *each[FILES_MAX];
    unsigned count;
};

static struct files files_of(const struct vm *vm)
{
    const struct boot_options *boot = &vm->machine.boot;
    const char *const boot_files[] = {boot->kernel, boot->initrd, boot->firmware,
                                      vm->machine.cdroms[0].file, vm->machine.cdroms[1].file};
    struct files files = {.count = vm->disk_count};
    memcpy(files.each, vm->disks, vm->disk_count * sizeof(*files.each));
    for (size_t i = 0; i < sizeof(boot_files) / sizeof(boot_files[0]); i++) {
        if (boot_files[i] != NULL)
            files.each[files.count++] = boot_files[i];
    }
    return files;
}

// What stands for a NIC's bridge and VLAN in a grant; "" if it has no bridge.
struct network {
    char name[40];
};

static struct network network_of(const struct card_options *card)
{
    struct network network;
    struct text text;
    text_init(&text, network.name, sizeof(network.name));
    if (card->tap == NULL)
        card_add_network(&text, card);
    return network;
}

// The same for a pass-through device. No bridge has a space in its name.
struct device {
    char name[HARDWARE_PASSED_NAME_BYTES + 24];
};

static struct device device_of(const struct vm *vm, unsigned index)
{
    struct device device;
    snprintf(device.name, sizeof(device.name), "pass-through device '%s'",
             vm->machine.hardware.passed[index]);
    return device;
}

static bool names(const struct vm *vm, const char *path)
{
    struct files files = files_of(vm);
    for (unsigned i = 0; i < vm->machine.hardware.passed_count; i++) {
        if (strcmp(device_of(vm, i).name, path) == 0)
            return true;
    }
    for (unsigned i = 0; i < files.count; i++) {
        if (strcmp(files.each[i], path) == 0)
            return true;
    }
    for (unsigned i = 0; i < vm->machine.card_count; i++) {
        if (strcmp(network_of(&vm->machine.cards[i]).name, path) == 0)
            return true;
    }
    return false;
}

// A caller other than root has only its own permissions, which the kernel checks.
static bool is_trusted(const struct vm *vm)
{
    return !vm->origin.is_user_writable || geteuid() != 0;
}

// --- grants --------------------------------------------------------------------------------------

static bool can_be_granted(const struct vm *vm, const char *path)
{
    return *path == '/' && vm_inside(vm, path) == NULL;
}

static void name_grant(const char *path, char name[GRANT_NAME_BYTES])
{
    snprintf(name, GRANT_NAME_BYTES, GRANT "%08x", crc32c(0, path, strlen(path)));
}

static bool read_grant(int directory, const char *name, char path[PATH_MAX])
{
    ssize_t length = fgetxattr(directory, name, path, PATH_MAX - 1);
    path[length > 0 ? length : 0] = '\0';
    return length > 0;
}

static bool has_grant(int directory, const char *path)
{
    char name[GRANT_NAME_BYTES], granted[PATH_MAX];
    name_grant(path, name);
    return read_grant(directory, name, granted) && strcmp(granted, path) == 0;
}

static bool add_grant(int directory, const char *path)
{
    char name[GRANT_NAME_BYTES];
    name_grant(path, name);
    return has_grant(directory, path) || fsetxattr(directory, name, path, strlen(path), 0) == 0;
}

static bool record_grant(const struct vm *vm, const char *path, struct text *why)
{
    CLEANUP_CLOSE int directory = vm_open(vm, ".", O_RDONLY | O_DIRECTORY, 0);
    if (directory >= 0 && add_grant(directory, path))
        return true;
    text_fail(why, code_of_errno(errno), "%s: cannot record that the VM may use %s: %s",
              vm->directory, path, path_beneath_error_text(-errno));
    return false;
}

bool vm_access_grant(const struct vm *vm, const char *path, struct text *why)
{
    return is_trusted(vm) || !can_be_granted(vm, path) || record_grant(vm, path, why);
}

bool vm_access_grant_bridge(const struct vm *vm, const struct card_options *card, struct text *why)
{
    return is_trusted(vm) || card->tap != NULL || record_grant(vm, network_of(card).name, why);
}

static bool grant_new_devices(const struct vm *vm, const struct vm *before, struct text *why)
{
    for (unsigned i = 0; i < vm->machine.hardware.passed_count && !is_trusted(vm); i++) {
        const struct device device = device_of(vm, i);
        if ((before == NULL || !names(before, device.name)) && !record_grant(vm, device.name, why))
            return false;
    }
    return true;
}

bool vm_access_grant_devices(const struct vm *vm, struct text *why)
{
    return grant_new_devices(vm, NULL, why);
}

bool vm_access_grant_new(const struct vm *vm, const struct vm *before, struct text *why)
{
    struct files files = files_of(vm);
    for (unsigned i = 0; i < files.count; i++) {
        if ((before == NULL || !names(before, files.each[i])) &&
            !vm_access_grant(vm, files.each[i], why))
            return false;
    }
    for (unsigned i = 0; i < vm->machine.card_count; i++) {
        const struct card_options *card = &vm->machine.cards[i];
        if ((before == NULL || !names(before, network_of(card).name)) &&
            !vm_access_grant_bridge(vm, card, why))
            return false;
    }
    return grant_new_devices(vm, before, why);
}

static void revoke_unused(const struct vm *vm, int directory)
{
    char path[PATH_MAX];
    CLEANUP_FREE char *list = memory_new(XATTR_LIST_MAX);
    ssize_t length = flistxattr(directory, list, XATTR_LIST_MAX);
    for (ssize_t at = 0; at < length; at += (ssize_t)strlen(list + at) + 1) {
        if (strncmp(list + at, GRANT, strlen(GRANT)) == 0 &&
            read_grant(directory, list + at, path) && !names(vm, path))
            fremovexattr(directory, list + at);
    }
}

void vm_access_update(const struct vm *vm, int directory)
{
    struct files files = files_of(vm);
    if (geteuid() != 0)
        return;
    revoke_unused(vm, directory);
    for (unsigned i = 0; i < files.count && is_trusted(vm); i++) {
        if (can_be_granted(vm, files.each[i]))
            add_grant(directory, files.each[i]);
    }
    for (unsigned i = 0; i < vm->machine.card_count && is_trusted(vm); i++) {
        if (vm->machine.cards[i].tap == NULL)
            add_grant(directory, network_of(&vm->machine.cards[i]).name);
    }
    for (unsigned i = 0; i < vm->machine.hardware.passed_count && is_trusted(vm); i++)
        add_grant(directory, device_of(vm, i).name);
}

// --- checks --------------------------------------------------------------------------------------

// Only if one user alone can have written the description.
static bool is_users_own(const struct vm *vm, int directory, const char *path)
{
    const struct vm_origin *origin = &vm->origin;
    uid_t user = origin->owner != 0 ? origin->owner : origin->directory_owner;
    struct stat file, folder;
    CLEANUP_CLOSE int found = path_named_find(path, R_OK | W_OK);
    return user != 0 && found >= 0 && fstat(found, &file) == 0 && fstat(directory, &folder) == 0 &&
           (folder.st_uid == 0 || folder.st_uid == user) &&
           ((folder.st_mode | origin->mode) & S_IWOTH) == 0 && S_ISREG(file.st_mode) &&
           file.st_uid == user && file.st_dev == folder.st_dev;
}

static enum vm_access check_users_path(const struct vm *vm, const char *path, struct text *why)
{
    const char *name = *path == '/' ? vm_inside(vm, path) : path;
    CLEANUP_CLOSE int directory = vm_open(vm, ".", O_RDONLY | O_DIRECTORY, 0);
    CLEANUP_CLOSE int file = directory < 0  ? directory
                             : name != NULL ? path_beneath_open(directory, name, O_PATH, 0)
                                            : -EXDEV;
    if (file >= 0 || file == -ENOENT)
        return VM_ACCESS_USERS;
    if (file == -EXDEV && has_grant(directory, path))
        return VM_ACCESS_GRANTED;
    if ((file == -EXDEV || file == -ELOOP) && is_users_own(vm, directory, path))
        return VM_ACCESS_USERS;
    if (file == -EXDEV)
        text_fail(why, CODE_ACCESS,
                  "%s: refused: it is outside the VM's directory, and a user other than root can "
                  "change this VM; to allow it, name its absolute path with `lunvm disk add` or "
                  "`lunvm define`",
                  path);
    else
        text_fail(why, CODE_ACCESS, "%s: refused: %s", path, path_beneath_error_text(file));
    return VM_ACCESS_DENIED;
}

enum vm_access vm_access_check(const struct vm *vm, const char *path, struct text *why)
{
    enum vm_access access = is_trusted(vm) ? VM_ACCESS_GRANTED : check_users_path(vm, path, why);
    return access == VM_ACCESS_DENIED || vm_original_check_untouched(vm, path, why)
               ? access
               : VM_ACCESS_DENIED;
}

bool vm_access_check_bridge(const struct vm *vm, const struct card_options *card, struct text *why)
{
    if (is_trusted(vm) || card->tap != NULL)
        return true;
    CLEANUP_CLOSE int directory = vm_open(vm, ".", O_RDONLY | O_DIRECTORY, 0);
    if (has_grant(directory, network_of(card).name))
        return true;
    text_fail(why, CODE_ACCESS,
              "%s: refused: a user other than root can change this VM; to allow this network, name "
              "it with `lunvm nic add` or `lunvm define`",
              network_of(card).name);
    return false;
}

static bool check_devices(const struct vm *vm, struct text *why)
{
    for (unsigned i = 0; i < vm->machine.hardware.passed_count && !is_trusted(vm); i++) {
        CLEANUP_CLOSE int directory = vm_open(vm, ".", O_RDONLY | O_DIRECTORY, 0);
        if (has_grant(directory, device_of(vm, i).name))
            continue;
        text_fail(why, CODE_ACCESS,
                  "%s: refused: a user other than root can change this VM; to allow it, name it "
                  "with `lunvm set --passthrough`",
                  device_of(vm, i).name);
        return false;
    }
    return true;
}

bool vm_access_check_all(const struct vm *vm, struct text *why)
{
    struct files files = files_of(vm);
    for (unsigned i = 0; i < files.count; i++) {
        if (vm_access_check(vm, files.each[i], why) == VM_ACCESS_DENIED)
            return false;
    }
    for (unsigned i = 0; i < vm->machine.card_count; i++) {
        if (!vm_access_check_bridge(vm, &vm->machine.cards[i], why))
            return false;
    }
    return check_devices(vm, why);
}
