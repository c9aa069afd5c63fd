// SPDX-License-Identifier: Apache-2.0
#include "fs/csi/store/work.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "fs/csi/store/content.h"
#include "fs/protocol/persistent_id.h"
#include "fs/trees/tool_claims.h"

#define WORK "work"

static const char *new_name(int64_t lock)
{
    char unique[PERSISTENT_ID_BYTES];
    persistent_id_make(unique);
    return csi_text("%016" PRIx64 ".%s", lock, unique);
}

static int open_folder(const struct csi_volume *volume, const char *name, struct text *why)
{
    int folder = openat(volume->folder, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (folder < 0 && errno == ENOENT &&
        (mkdirat(volume->folder, name, 0700) == 0 || errno == EEXIST))
        folder = openat(volume->folder, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (folder < 0)
        csi_fail_errno(why, "cannot open the folder %s", name);
    return folder;
}

// Once the files are gone, the project's number may be another claim's.
static bool remove_work(const struct csi_volume *volume, int work, const char *name,
                        struct text *why)
{
    struct csi_record record;
    TEXT(cause, 512);
    CLEANUP_CLOSE int directory = openat(work, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (csi_record_read(directory, &record) && record.project != 0 &&
        faccessat(directory, CSI_DATA, F_OK, 0) == 0 &&
        !csi_content_limit(volume, record.project, 0, &cause))
        csi_log("the project %u keeps its limit: %s", record.project, cause.bytes);
    struct tool_directory folder = {.name = WORK, .fd = work};
    if (fstat(work, &folder.status) != 0)
        return csi_fail_errno(why, "cannot examine the folder " WORK);
    return tool_claims_remove(&folder, name, why) || csi_fail_as(why, errno);
}

static bool discard(const struct csi_volume *volume, int work, const char *path, int64_t lock,
                    struct text *why)
{
    const char *name = new_name(lock);
    if (renameat(volume->folder, path, work, name) != 0)
        return errno == ENOENT || csi_fail_errno(why, "cannot remove %s", path);
    return remove_work(volume, work, name, why);
}

// What is left of another claim does not fail this call.
static void sweep_other(const struct csi_volume *volume, int work, const char *path, int64_t lock)
{
    TEXT(why, 512);
    if (csi_lock_try(volume->locks, lock, F_WRLCK) == 0 && !discard(volume, work, path, lock, &why))
        csi_log("%s", why.bytes);
}

// Only a deletion also sweeps for others: a creation holds the shared lock of its source, and
// should be quick.
static bool sweep(const struct csi_claim *claim, int work, bool takes_all, struct text *why)
{
    struct dirent **entries;
    int count = scandirat(work, ".", &entries, NULL, NULL);
    for (int i = 0; i < count; i++) {
        char *end;
        const char *path = csi_text(WORK "/%s", entries[i]->d_name);
        int64_t lock = strtoll(entries[i]->d_name, &end, 16);
        bool is_own = lock == csi_lock_byte(claim->path);
        if (is_own && !discard(claim->volume, work, path, lock, why))
            return false;
        if (!is_own && takes_all && end == entries[i]->d_name + 16)
            sweep_other(claim->volume, work, path, lock);
    }
    return count >= 0 || csi_fail_errno(why, "cannot list the folder " WORK);
}

bool csi_work_confirm(const struct csi_claim *claim, struct text *why)
{
    return fsync(claim->volume->folder) == 0 ||
           csi_fail_errno(why, "cannot make %s durable", claim->path);
}

// A host that was fenced meanwhile has lost its locks, and another may have deleted a part of the
// source.
static bool check_still_there(const struct csi_claim *claim, struct text *why)
{
    struct stat opened, named;
    return (fstat(claim->directory, &opened) == 0 &&
            fstatat(claim->volume->folder, claim->path, &named, 0) == 0 &&
            opened.st_ino == named.st_ino) ||
           csi_fail(why, GRPC_STATUS_ABORTED, "%s has disappeared during the call", claim->path);
}

static bool build(struct csi_claim *claim, const struct csi_claim *source, int work,
                  const char *name, struct text *why)
{
    int folder = open_folder(claim->volume, claim->folder, why);
    if (folder < 0)
        return false;
    if (mkdirat(work, name, 0700) != 0 ||
        (claim->directory = openat(work, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC)) < 0)
        return csi_fail_errno(why, "cannot create %s", claim->path);
    claim->record.created_ns = clock_now_ns(CLOCK_REALTIME);
    return csi_content_make(claim, source, why) &&
           (source == NULL || check_still_there(source, why)) &&
           (renameat2(work, name, folder, claim->key, RENAME_NOREPLACE) == 0 ||
            csi_fail_errno(why, "cannot create %s", claim->path));
}

bool csi_work_create(struct csi_claim *claim, const struct csi_claim *source, struct text *why)
{
    const char *name = new_name(csi_lock_byte(claim->path));
    int work = open_folder(claim->volume, WORK, why);
    TEXT(cause, 512);
    if (work < 0 || !sweep(claim, work, false, why) || !csi_volume_check_space(claim->volume, why))
        return false;
    if (build(claim, source, work, name, why))
        return csi_work_confirm(claim, why) && check_still_there(claim, why);
    if (!remove_work(claim->volume, work, name, &cause))
        csi_log("%s", cause.bytes);
    return false;
}

bool csi_work_delete(const struct csi_claim *claim, struct text *why)
{
    if (claim->volume->folder < 0)
        return true;
    int work = open_folder(claim->volume, WORK, why);
    return work >= 0 &&
           (claim->directory < 0 ||
            discard(claim->volume, work, claim->path, csi_lock_byte(claim->path), why)) &&
           sweep(claim, work, true, why) && csi_work_confirm(claim, why);
}
