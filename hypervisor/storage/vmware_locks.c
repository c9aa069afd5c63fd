// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/vmware_locks.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/host/paths.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/storage/import/readers/charset.h"
#include "hypervisor/storage/import/readers/source_vm.h"
#include "hypervisor/storage/vmdk/keys.h"

#define DIGIT "[0-9]"

// --- names ---------------------------------------------------------------------------------------

// All files of a disk and its snapshots have one stem: "web" of web-000001-s002.vmdk.lck.
static void find_stem(const char *name, char stem[NAME_MAX + 1])
{
    static const char *const endings[] = {
        ".lck",
        ".vmdk",
        "-flat",
        "-delta",
        "-sesparse",
        "-[sf]" DIGIT DIGIT DIGIT,
        "-" DIGIT DIGIT DIGIT DIGIT DIGIT DIGIT,
    };
    text_copy(stem, NAME_MAX + 1, name);
    for (size_t i = 0; i < sizeof(endings) / sizeof(endings[0]); i++) {
        char *last = strrchr(stem, *endings[i]);
        if (last != NULL && fnmatch(endings[i], last, FNM_CASEFOLD) == 0)
            *last = '\0';
    }
}

// A name in a code page cannot be compared, so it may be that of any disk.
static bool may_be_of(const char *name, const struct paths *disks)
{
    char stem[NAME_MAX + 1], other[NAME_MAX + 1];
    find_stem(name, stem);
    for (size_t i = 0; i < disks->count; i++) {
        find_stem(disks->each[i], other);
        if (strcasecmp(stem, other) == 0 || !charset_is_utf8(other, strlen(other)))
            return true;
    }
    return !charset_is_utf8(name, strlen(name));
}

// --- locks ---------------------------------------------------------------------------------------

// Workstation locks a file with NAME.lck, ESXi its .vmx file likewise, and ESXi on NFS 3 any file
// with .lck-INODE. The swap files exist from power-on to power-off.
//
// The swap file of a crash can outlast later runs, and Workstation keeps the directory NAME.vmx.lck
// while it merely shows the VM. A VM that runs has other locks too: ESXi's NAME.vmx.lck is a file.
static bool is_sign(int folder, const char *name, const struct vmware_user *vm)
{
    struct stat found;
    if (strncmp(name, ".lck-", strlen(".lck-")) == 0)
        return true;
    if (source_has_ending(name, ".vmdk.lck"))
        return may_be_of(name, vm->disks);
    if (vm->vmx == NULL)
        return false;
    if (source_has_ending(name, ".vswp"))
        return !vm->is_shut_down;
    size_t length = strlen(vm->vmx);
    return strncasecmp(name, vm->vmx, length) == 0 && strcasecmp(name + length, ".lck") == 0 &&
           !(vm->is_shut_down && fstatat(folder, name, &found, 0) == 0 && S_ISDIR(found.st_mode));
}

static bool list(int folder, const char *path, struct paths *names, struct text *why)
{
    int error = -paths_add_entries(names, folder, ".");
    if (error != 0)
        text_fail(why, code_of_errno(error), "%s: %s", path, strerror(error));
    return error == 0;
}

static bool verify(int folder, const char *path, const struct paths *names,
                   const struct vmware_user *vm, struct text *why)
{
    for (size_t i = 0; i < names->count; i++) {
        if (!is_sign(folder, names->each[i], vm))
            continue;
        text_fail(why, CODE_FILE_IN_USE,
                  "the VM still runs on VMware, because %s/%s exists; shut it down, or remove that "
                  "file if a crash has left it",
                  path, names->each[i]);
        return false;
    }
    return true;
}

bool vmware_locks_verify_vm(int folder, const char *path, const struct vmware_user *vm,
                            struct text *why)
{
    CLEANUP_PATHS struct paths names = {0};
    return list(folder, path, &names, why) && verify(folder, path, &names, vm, why);
}

// --- a disk alone --------------------------------------------------------------------------------

// The caller's; NULL if it cannot be read, as when ESXi has locked it.
static char *load_vmx(int folder, const char *name)
{
    struct stat status;
    CLEANUP_CLOSE int file = path_beneath_open(folder, name, O_RDONLY, 0);
    if (file < 0 || fstat(file, &status) != 0 || status.st_size > SOURCE_BYTES_MAX)
        return NULL;
    char *text = memory_new((size_t)status.st_size + 1);
    if (pread(file, text, (size_t)status.st_size, 0) == status.st_size)
        return text;
    free(text);
    return NULL;
}

// Only a search, because the file is parsed in a confined process or not at all. Where the spelling
// depends on its encoding or escapes, the answer is yes.
static bool may_name_disk(const char *text, const char *name)
{
    char stem[NAME_MAX + 1];
    find_stem(name, stem);
    for (const char *at = stem; *at != '\0'; at++) {
        if ((unsigned char)*at >= 0x80 || strchr("|\"#", *at) != NULL)
            return true;
    }
    for (const char *end = text; (end = strcasestr(end, ".vmdk")) != NULL; end++) {
        char found[NAME_MAX + 1], other[NAME_MAX + 1];
        const char *start = end;
        while (start > text && end - start < NAME_MAX && strchr("\"/\\=\n", start[-1]) == NULL)
            start--;
        text_copy(found, (size_t)(end - start) + 1, start);
        find_stem(found, other);
        if (strcasecmp(stem, other) == 0)
            return true;
    }
    return false;
}

bool vmware_locks_verify_disk(int folder, const char *path, const char *name, struct text *why)
{
    CLEANUP_PATHS struct paths names = {0};
    CLEANUP_PATHS struct paths disks = {0};
    paths_add(&disks, name);
    if (!list(folder, path, &names, why))
        return false;
    for (size_t i = 0; i < names.count; i++) {
        char clean[8];
        if (!source_has_ending(names.each[i], ".vmx"))
            continue;
        CLEANUP_FREE char *text = load_vmx(folder, names.each[i]);
        vmdk_keys_copy(text != NULL ? text : "", "cleanShutdown", clean, sizeof(clean));
        const struct vmware_user vm = {names.each[i], source_is_true(clean), &disks};
        if ((text == NULL || may_name_disk(text, name)) && !verify(folder, path, &names, &vm, why))
            return false;
    }
    return verify(folder, path, &names, &(struct vmware_user){.disks = &disks}, why);
}
