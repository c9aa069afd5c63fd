// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/setup/setup_mount.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "fs/protocol/fuse_mount.h"
#include "fs/protocol/run_lock.h"
#include "fs/tool/setup/setup.h"
#include "fs/tool/setup/setup_files.h"
#include "fs/tool/setup/setup_fstab.h"
#include "fs/tool/setup/setup_programs.h"
#include "fs/tool/setup/setup_volume.h"

enum {
    DIRECTORY_BYTES_MAX = 200, // systemd limits the name of the mount unit
    EARLY_FAILURE_MS = 1000,   // a mount that is left in the background is watched for so long
};

bool setup_mount_resolve(const char *given, char directory[PATH_MAX])
{
    char resolved[PATH_MAX];
    struct text path;
    TEXT(copy, DIRECTORY_BYTES_MAX);
    text_add(&copy, "%s", given);
    text_init(&path, directory, PATH_MAX);
    for (char *rest = copy.bytes, *part; (part = strsep(&rest, "/")) != NULL;) {
        if (part[0] == '\0')
            continue;
        text_add(&path, "/%s", part);
        // A lunfs mount may be suspended, and is not touched.
        if (fuse_mount_is_lunfs(directory, NULL, 0) || realpath(directory, resolved) == NULL)
            continue;
        text_init(&path, directory, PATH_MAX);
        text_add(&path, "%s", strcmp(resolved, "/") != 0 ? resolved : "");
    }
    bool has_dots = strstr(directory, "/.") != NULL && strstr(given, "/.") != NULL;
    if (given[0] == '/' && !copy.truncated && path.length > 0 && !has_dots &&
        strchr(directory, '\n') == NULL)
        return true;
    return setup_fail("invalid mount point '%s': give a plain absolute path of fewer than %d "
                      "bytes, such as /vm",
                      given, DIRECTORY_BYTES_MAX);
}

bool setup_mount_is_started(const struct setup_volume *volume, const char *directory)
{
    uint8_t uuid[16];
    return run_lock_find(directory, uuid) && memcmp(uuid, volume->geometry.uuid, sizeof(uuid)) == 0;
}

static bool is_empty(const char *directory)
{
    DIR *folder = opendir(directory);
    if (folder == NULL)
        return errno == ENOENT ||
               setup_fail("cannot use %s as a mount point: %s", directory, strerror(errno));
    const struct dirent *entry = readdir(folder);
    while (entry != NULL && (strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0))
        entry = readdir(folder);
    bool has_entry = entry != NULL;
    closedir(folder);
    return !has_entry ||
           setup_fail("%s is not empty, and the mount would hide its files; move them, or give "
                      "'lunfs cluster init' another mount point",
                      directory);
}

bool setup_mount_check(const struct setup_volume *volume, const char *directory)
{
    uint8_t uuid[16];
    if (setup_mount_is_started(volume, directory))
        return true;
    if (fuse_mount_is_lunfs(directory, NULL, 0) || run_lock_find(directory, uuid))
        return setup_fail("%s is in use by another lunfs mount, or by one whose daemon has "
                          "stopped; unmount it, or give 'lunfs cluster init' another mount point",
                          directory);
    if (volume->exists && run_lock_wait(volume->geometry.uuid, 0) == -ETIMEDOUT)
        return setup_fail("the volume on %s is mounted elsewhere on this host; unmount it first",
                          volume->device);
    return is_empty(directory);
}

// As `systemd-escape --path --suffix=mount`.
static void add_unit_name(struct text *unit, const char *directory)
{
    for (const char *at = directory + 1; *at != '\0'; at++) {
        bool is_plain = isalnum((unsigned char)*at) || strchr(":_.", *at) != NULL;
        if (*at == '/')
            text_add(unit, "-");
        else
            text_add(unit, is_plain ? "%c" : "\\x%02x", (unsigned char)*at);
    }
    text_add(unit, ".mount");
}

static enum setup_outcome start_unit(const char *directory, uint64_t wait_ms)
{
    enum setup_outcome outcome = SETUP_FAILED;
    TEXT(unit, 4 * PATH_MAX);
    add_unit_name(&unit, directory);
    if (!setup_program_run(CHILD_ARGUMENTS("systemctl", "daemon-reload")))
        return SETUP_FAILED;
    if (wait_ms > 0)
        outcome =
            setup_program_start(CHILD_ARGUMENTS("systemctl", "start", "--", unit.bytes), wait_ms);
    else if (setup_program_run(
                 CHILD_ARGUMENTS("systemctl", "start", "--no-block", "--", unit.bytes)))
        outcome = SETUP_STILL_RUNNING;
    if (outcome == SETUP_FAILED)
        setup_program_show(CHILD_ARGUMENTS("systemctl", "status", "--no-pager", "--", unit.bytes));
    return outcome;
}

static enum setup_outcome start_mount(const struct setup_volume *volume,
                                      const struct fstab_entry *entry, const char *directory,
                                      uint64_t wait_ms)
{
    uint64_t deadline = setup_deadline(wait_ms);
    // A mount that an earlier run left in the background either completes or gives way to ours.
    while (setup_mount_is_started(volume, directory)) {
        if (fuse_mount_is_lunfs(directory, NULL, 0))
            return SETUP_DONE;
        if (!setup_pause_until(deadline))
            return SETUP_STILL_RUNNING;
    }
    if (setup_has_systemd())
        return start_unit(directory, wait_ms);
    return setup_program_start(
        CHILD_ARGUMENTS("mount.lunfs", "-o", entry->options, "--", entry->source, directory),
        wait_ms > 0 ? wait_ms : EARLY_FAILURE_MS);
}

bool setup_mount_start(struct setup *setup, const struct setup_volume *volume,
                       const struct fstab_entry *entry, const char *directory, bool waits)
{
    if (fuse_mount_is_lunfs(directory, NULL, 0) || !setup_announce(setup, "mount %s", directory))
        return true;
    if (!setup_directory_make(directory))
        return false;
    enum setup_outcome outcome =
        start_mount(volume, entry, directory, waits ? setup->timeout_ms : 0);
    if (outcome == SETUP_FAILED)
        return setup_fail("cannot mount %s. Correct the cause above and repeat this command; the "
                          "mount options are now in " FSTAB_PATH,
                          directory);
    return outcome == SETUP_DONE || !waits ||
           setup_fail("%s is not mounted yet, and the mount continues in the background; 'lunfs "
                      "nodes %s' shows what it is waiting for",
                      directory, directory);
}
