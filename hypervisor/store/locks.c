// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/store/locks.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/crc32c.h"
#include "base/host/path_beneath.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/errors/remarks.h"
#include "hypervisor/store/record_file.h"
#include "hypervisor/store/store.h"

static const struct {
    const char *name;
    int command;
} kinds[] = {
    [STORE_LOCK_PLACEMENT] = {"placement.lock", F_SETLKW},
    [STORE_LOCK_REBALANCE] = {"rebalance.lock", F_SETLK},
    [STORE_LOCK_KEYS] = {"declare.lock", F_SETLKW},
};

void store_lock_release(struct store_lock *lock)
{
    if (lock->is_held)
        close(lock->file);
    lock->is_held = false;
}

static bool is_lock(const char *path)
{
    const char *name = strstr(path, "/" RECORD_ROOT "/");
    for (size_t i = 0; name != NULL && i < sizeof(kinds) / sizeof(kinds[0]); i++) {
        if (strcmp(name + strlen("/" RECORD_ROOT "/"), kinds[i].name) == 0)
            return true;
    }
    return false;
}

void store_lock_close_inherited(void)
{
    enum { DECIMAL = 10 };
    DIR *files = opendir("/proc/self/fd");
    for (struct dirent *file; files != NULL && (file = readdir(files)) != NULL;) {
        char path[PATH_MAX] = "";
        if (readlinkat(dirfd(files), file->d_name, path, sizeof(path) - 1) > 0 && is_lock(path))
            close((int)strtol(file->d_name, NULL, DECIMAL));
    }
    if (files != NULL)
        closedir(files);
}

static bool take_on(struct store_lock *lock, const char *mount, enum store_lock_kind kind,
                    struct flock range, struct text *why)
{
    CLEANUP_CLOSE int folder = path_named_open_folder(mount, RECORD_ROOT, true);
    int file =
        folder >= 0 ? path_beneath_open(folder, kinds[kind].name, O_RDWR | O_CREAT, 0600) : -1;
    if (file >= 0 && TEMP_FAILURE_RETRY(fcntl(file, kinds[kind].command, &range)) == 0) {
        *lock = (struct store_lock){file, true};
        return true;
    }
    text_fail(why, errno == EAGAIN ? CODE_BUSY : code_of_errno(errno), "%s/" RECORD_ROOT "/%s: %s",
              mount, kinds[kind].name, path_beneath_error_text(-errno));
    cleanup_close_descriptor(&file);
    return false;
}

bool store_lock_take(struct store_lock *lock, enum store_lock_kind kind, struct text *why)
{
    const struct flock whole = {.l_type = F_WRLCK};
    STORE(store);
    return store_open(&store, why) && take_on(lock, store.home->mount, kind, whole, why);
}

void store_lock_take_or_warn(struct store_lock *lock, const struct remarks *remarks)
{
    TEXT(why, STORE_WHY_BYTES);
    if (!store_lock_take(lock, STORE_LOCK_PLACEMENT, &why) && why.code != CODE_NO_VOLUME)
        remark_problem(remarks, "the VMs of a simultaneous command may not be counted: %s",
                       why.bytes);
}

// Keys with the same byte merely take turns.
bool store_lock_take_key(struct store_lock *lock, const char *key, struct text *why)
{
    const struct flock byte = {
        .l_type = F_WRLCK, .l_start = crc32c(0, key, strlen(key)), .l_len = 1};
    STORE(store);
    return store_open(&store, why) && take_on(lock, store.home->mount, STORE_LOCK_KEYS, byte, why);
}
