// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/snapshots/backup.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "fs/protocol/file_identity.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/errors/remarks.h"
#include "hypervisor/storage/backup.h"
#include "hypervisor/storage/backup_contents.h"
#include "hypervisor/vm/catalog/snapshot.h"
#include "hypervisor/vm/files/new_file.h"

struct writing {
    const struct vm *vm;
    const struct backup_wish *wish;
    const struct remarks *remarks;
};

// `file` stays open: some FUSE file systems take the close of any duplicate for the end.
static bool write_to(void *context, int file, struct text *why)
{
    const struct writing *writing = context;
    const struct backup_wish *wish = writing->wish;
    CLEANUP_CONTENTS struct backup_contents contents = {.vm = writing->vm,
                                                        .snapshot = wish->snapshot,
                                                        .since = wish->since,
                                                        .excluded = wish->excluded};
    struct section_stream to;
    section_stream_open(&to, file, "the backup", why);
    bool is_done = backup_contents_open(&contents, why) &&
                   backup_write(&contents, wish->compresses, wish->about, &to) &&
                   (fsync(to.file) == 0 || errno == EINVAL ||
                    section_stream_refuse(&to, code_of_errno(errno), "%s", strerror(errno)));
    to.file = -1;
    section_stream_close(&to);
    for (size_t i = 0; is_done && i < contents.skipped.count; i++)
        remark_problem(writing->remarks, "%s is not a regular file, and is not in the backup",
                       contents.skipped.each[i]);
    return is_done;
}

// -1 if there is no such snapshot, and 0 if its birth time is unknown.
static int64_t birth_ns(const struct vm *vm, const char *snapshot)
{
    struct file_identity found;
    CLEANUP_CLOSE int folder =
        snapshot_is_name(snapshot) ? snapshot_open(vm, snapshot, "", O_PATH | O_DIRECTORY) : -1;
    if (folder < 0 || file_identity_read(folder, &found) != 0)
        return -1;
    return found.born.tv_sec * INT64_C(1000000000) + found.born.tv_nsec;
}

bool backup_create(const struct vm *vm, const struct backup_wish *wish,
                   const struct remarks *remarks, struct text *why)
{
    struct writing writing = {vm, wish, remarks};
    int64_t made_ns = birth_ns(vm, wish->snapshot);
    // Such a backup is valid, and wanted after a revert, but more often the names were swapped.
    if (wish->since != NULL && made_ns > 0 && birth_ns(vm, wish->since) >= made_ns)
        remark_problem(remarks,
                       "snapshot %s is not older than %s; a restore with this backup gives the "
                       "state of %s",
                       wish->since, wish->snapshot, wish->snapshot);
    if (made_ns == 0)
        remark_problem(remarks,
                       "the creation time of snapshot %s is unknown, so this backup may be taken "
                       "for one of an earlier snapshot of that name; complete the upgrade with "
                       "'lunfs restart'",
                       wish->snapshot);
    return wish->path != NULL ? new_file_write(wish->path, write_to, &writing, why)
                              : write_to(&writing, wish->file, why);
}
