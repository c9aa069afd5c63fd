// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/import/import_drivers.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/host/child.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/storage/import/readers/source_vm.h"

#define PROGRAM "virt-v2v-in-place"
#define WITHOUT "without --virt-v2v the VM gets devices that need no new drivers"

enum { WORDS_BYTES = 128 };

// Some distributions keep it out of PATH.
static bool find_program(struct text *path)
{
    const char *variable = getenv("PATH");
    TEXT(list, 2 * PATH_MAX);
    text_add(&list, "%s:/usr/libexec", variable != NULL ? variable : "/usr/bin");
    for (char *rest = list.bytes; rest != NULL;) {
        text_init(path, path->bytes, path->capacity);
        text_add(path, "%s/" PROGRAM, strsep(&rest, ":"));
        if (access(path->bytes, X_OK) == 0)
            return true;
    }
    return false;
}

// Where virt-v2v looks for them.
static const char *find_windows_drivers(void)
{
    const char *path =
        getenv("VIRTIO_WIN") != NULL ? getenv("VIRTIO_WIN") : getenv("VIRTIO_WIN_DIR");
    return path != NULL ? path : "/usr/share/virtio-win";
}

static bool is_filled(const char *path)
{
    DIR *directory = opendir(path);
    const struct dirent *entry = NULL;
    if (directory == NULL)
        return errno == ENOTDIR && access(path, R_OK) == 0;
    while ((entry = readdir(directory)) != NULL && entry->d_name[0] == '.')
        continue;
    closedir(directory);
    return entry != NULL;
}

bool import_drivers_check(bool is_windows, struct text *why)
{
    TEXT(path, PATH_MAX);
    if (!find_program(&path))
        text_fail(why, CODE_PROGRAM_MISSING,
                  "--virt-v2v needs " PROGRAM "; install the package virt-v2v");
    else if (is_windows && !is_filled(find_windows_drivers()))
        text_fail(why, CODE_PROGRAM_MISSING,
                  "--virt-v2v needs the virtio-win drivers for Windows, but %s has none; set "
                  "VIRTIO_WIN to the path of virtio-win.iso; " WITHOUT,
                  find_windows_drivers());
    else
        return true;
    return false;
}

// It exits with 0 after these warnings. It wraps its lines, so blanks are left out.
static const char *find_lack(const char *words, bool has_nic)
{
    if (source_has_ending(words, "doesnothavevirtiodrivers") ||
        source_has_ending(words, "novirtiodrivers") ||
        source_has_ending(words, "novirtioblockdevicedriver"))
        return "disks";
    return has_nic && source_has_ending(words, "novirtionetworkdriver") ? "NICs" : NULL;
}

// Passes the program's output on until it ends. The devices that have got no driver, or NULL.
static const char *follow(int output, bool has_nic)
{
    char bytes[PIPE_BUF], words[WORDS_BYTES + 1] = "";
    const char *lack = NULL;
    memset(words, ' ', WORDS_BYTES);
    for (ssize_t count; (count = TEMP_FAILURE_RETRY(read(output, bytes, sizeof(bytes)))) > 0;) {
        fwrite(bytes, 1, (size_t)count, stderr);
        for (ssize_t i = 0; i < count && lack == NULL; i++) {
            if (!isalpha((unsigned char)bytes[i]))
                continue;
            memmove(words, words + 1, WORDS_BYTES - 1);
            words[WORDS_BYTES - 1] = bytes[i];
            lack = find_lack(words, has_nic);
        }
    }
    return lack;
}

bool import_drivers_add(const char *domain, bool has_nic, struct text *why)
{
    const char *backend = getenv("LIBGUESTFS_BACKEND");
    int ends[2];
    TEXT(path, PATH_MAX);
    TEXT(setting, PATH_MAX);
    find_program(&path);
    // Through libvirt, QEMU would run as a user who may not open the disks.
    text_add(&setting, "LIBGUESTFS_BACKEND=%s", backend != NULL ? backend : "direct");
    if (pipe2(ends, O_CLOEXEC) != 0) {
        text_fail(why, code_of_errno(errno), "cannot run " PROGRAM ": %s", strerror(errno));
        return false;
    }
    CLEANUP_CLOSE int output = ends[0];
    const struct child_options options = {
        .output = ends[1], .errors = CHILD_AS_OUTPUT, .death_signal = SIGTERM};
    CLEANUP_CHILD struct child child;
    child_start(&child,
                CHILD_ARGUMENTS("env", setting.bytes, "LANGUAGE=C", path.bytes, "--root", "first",
                                "-i", "libvirtxml", domain),
                &options);
    close(ends[1]);
    const char *lack = follow(output, has_nic);
    child_wait(&child, CHILD_NO_LIMIT);
    if (child.status != 0)
        text_fail(why, CODE_PROGRAM_FAILED,
                  PROGRAM " has failed (exit status %d), so nothing was imported; " WITHOUT,
                  child.status);
    else if (lack != NULL)
        text_fail(why, CODE_PROGRAM_FAILED,
                  PROGRAM " has installed no virtio driver for the guest's %s, so nothing was "
                          "imported; for Windows, set VIRTIO_WIN to a virtio-win.iso that supports "
                          "its version; " WITHOUT,
                  lack);
    return child.status == 0 && lack == NULL;
}
