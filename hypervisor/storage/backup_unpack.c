// SPDX-License-Identifier: Apache-2.0
// Two links in the directory say which snapshot it has, and which one it is getting in place. While
// it has the second it has no description, so nobody starts it.
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/host/path_beneath.h"
#include "base/host/paths.h"
#include "base/host/progress.h"
#include "base/host/stop_request.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/storage/backup.h"
#include "hypervisor/storage/backup_check.h"
#include "hypervisor/storage/backup_stage.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/signal_cleanup.h"

struct unpacking {
    struct backup_input *input;
    struct section_stream *from;
    const char *directory;
    enum backup_mode mode;
    int folder;
    struct backup_stage stage;
    bool is_staged;
    struct progress progress;
    struct stop_request *stop; // NULL: signals are not held back
    struct stop_request held;
    struct paths names; // of the files in the stream
};

static bool fail(const struct unpacking *u)
{
    bool lacks_space = u->is_staged && (errno == ENOSPC || errno == EDQUOT);
    return section_stream_refuse(
        u->from, code_of_errno(errno), "%s: %s%s", u->directory, path_beneath_error_text(-errno),
        lacks_space ? "; free some space, or use --in-place, which needs no "
                      "second copy but cannot be undone"
                    : "");
}

static void abandon(void *context)
{
    struct unpacking *u = context;
    TEXT(ignored, 1); // what stays is no VM, and `lunvm delete` removes it
    backup_stage_close(&u->stage);
    if (!u->is_staged)
        machine_directory_remove(u->directory, &ignored);
}

// In place, an incremental backup overwrites the earlier one, so the only clean way out is its end.
static void prepare_for_signals(struct unpacking *u, bool is_incremental)
{
    if (!is_incremental || u->is_staged) {
        signal_cleanup_begin(abandon, u);
    } else if (u->input->total_bytes > 0) {
        u->stop = &u->held;
        stop_request_init(u->stop);
    }
}

static void report(struct unpacking *u)
{
    progress_update(&u->progress, clock_now_ns(CLOCK_MONOTONIC), u->input->done_bytes,
                    u->input->total_bytes);
    if (!stop_request_has_come(u->stop))
        return;
    u->stop = NULL;
    progress_clear(&u->progress);
    (void)fputs("lunvm: an incremental backup cannot be undone, so unpacking continues; a second "
                "interrupt leaves the VM incomplete\n",
                stderr);
}

static bool open_locked(struct unpacking *u)
{
    if (*u->input->since != '\0') {
        if (!backup_stage_open(&u->stage, u->directory, u->from->why))
            return false;
        u->folder = fcntl(u->stage.folder, F_DUPFD_CLOEXEC, 0);
        return u->folder >= 0 || fail(u);
    }
    CLEANUP_CLOSE int found = path_named_find(u->directory, R_OK | W_OK);
    u->folder = found >= 0 ? path_beneath_open(found, ".", O_RDONLY | O_DIRECTORY, 0) : -1;
    if (u->folder < 0 || flock(u->folder, LOCK_EX) != 0)
        return fail(u);
    // The flock holds on this node only.
    TEXT(of_lock, PATH_MAX + 100);
    return name_lock_acquire(&u->stage.lock, u->directory, &of_lock) ||
           u->stage.lock.file != -EAGAIN ||
           section_stream_refuse(u->from, CODE_BUSY, "%s", of_lock.bytes);
}

static bool begin(struct unpacking *u)
{
    const char *next = u->input->snapshot, *since = u->input->since;
    bool is_new = *since == '\0' && path_named_mkdir(u->directory, 0755) == 0;
    if (*since == '\0' && !is_new && (errno == ENOSPC || errno == EDQUOT))
        return fail(u);
    if (!open_locked(u))
        return false;
    bool goes_on = backup_link_says(u->folder, VM_UNPACKING, next);
    if (faccessat(u->folder, VM_LOCK, F_OK, 0) == 0)
        return section_stream_fail(u->from, "%s has been used as a VM; unpack into a new directory",
                                   u->directory);
    if (*since == '\0' && !is_new && !goes_on)
        return section_stream_refuse(u->from, CODE_EXISTS, "%s already exists", u->directory);
    char held[PATH_MAX];
    backup_link_read(u->folder, BACKUP_HOLDS, held);
    if (!backup_input_follows(u->input, held) ||
        !(goes_on || backup_link_says(u->folder, VM_UNPACKING, "")))
        return section_stream_fail(
            u->from, "%s does not hold the base of this incremental backup, snapshot %s%s",
            u->directory, since,
            strcmp(held, next) == 0 ? "; it already holds the result"
                                    : backup_input_advice(u->input, held));
    // What was begun in place has no whole state left to protect.
    u->is_staged = *since != '\0' && u->mode == BACKUP_ATOMIC && !goes_on;
    prepare_for_signals(u, *since != '\0');
    if (u->is_staged)
        return backup_stage_begin(&u->stage) || fail(u);
    return ((goes_on || symlinkat(next, u->folder, VM_UNPACKING) == 0) &&
            (unlinkat(u->folder, VM_DESCRIPTION, 0) == 0 || errno == ENOENT) &&
            fsync(u->folder) == 0) ||
           fail(u);
}

static bool has_size(const struct unpacking *u, const char *name, uint64_t size)
{
    struct stat found;
    return fstatat(u->folder, name, &found, AT_SYMLINK_NOFOLLOW) == 0 && S_ISREG(found.st_mode) &&
           (uint64_t)found.st_size == size;
}

// Up to the next section that is not of this file, which the stream has then.
static bool take_file(struct unpacking *u)
{
    struct backup_file file;
    struct backup_change change;
    if (!backup_input_file(u->input, &file))
        return false;
    const char *name = strcmp(file.name, VM_DESCRIPTION) == 0 ? BACKUP_NEXT_DESCRIPTION : file.name;
    paths_add(&u->names, file.name);
    bool has_change = backup_input_change(u->input, &file, &change);
    if (u->from->why->length > 0)
        return false;
    if (u->is_staged && !has_change && has_size(u, name, file.size))
        return true;
    bool is_replaced = has_change && change.length == file.size;
    CLEANUP_CLOSE int target = u->is_staged
                                   ? backup_stage_add(&u->stage, name, !is_replaced)
                                   : path_beneath_open(u->folder, name, O_WRONLY | O_CREAT, 0600);
    if (target < 0 || ftruncate(target, (off_t)file.size) != 0)
        return fail(u);
    for (; has_change; has_change = backup_input_change(u->input, &file, &change)) {
        if (!backup_change_apply(&change, target))
            return fail(u);
        report(u);
    }
    return u->from->why->length == 0 && (fsync(target) == 0 || fail(u));
}

static bool commit(struct unpacking *u)
{
    stop_request_init(&u->held); // a signal does not interrupt the renames
    signal_cleanup_end();
    if (backup_stage_commit(&u->stage, u->input->snapshot))
        return true;
    return errno == EBUSY
               ? section_stream_fail(u->from, "%s has been used as a VM meanwhile", u->directory)
               : fail(u);
}

static bool end(struct unpacking *u, struct paths *warnings)
{
    if (!backup_check_unpacked(u->directory, u->is_staged, &u->names, warnings, u->from->why))
        return false;
    if (u->is_staged)
        return commit(u);
    return (renameat(u->folder, BACKUP_NEXT_DESCRIPTION, u->folder, VM_DESCRIPTION) == 0 &&
            renameat(u->folder, VM_UNPACKING, u->folder, BACKUP_HOLDS) == 0 &&
            fsync(u->folder) == 0) ||
           fail(u);
}

bool backup_unpack(struct backup_input *input, const char *directory, enum backup_mode mode,
                   struct paths *warnings)
{
    struct section_stream *from = &input->stream;
    struct unpacking u = {.input = input,
                          .from = from,
                          .directory = directory,
                          .mode = mode,
                          .folder = -1,
                          .stage = {.folder = -1, .staged = -1, .lock.file = -1}};
    progress_init(&u.progress);
    progress_begin(&u.progress, "unpacking", "B");
    bool is_good = begin(&u) && section_get(from);
    while (is_good && section_is(from, "file"))
        is_good = take_file(&u);
    is_good = is_good && section_require(from, "end") && end(&u, warnings);
    progress_clear(&u.progress);
    signal_cleanup_end();
    backup_stage_close(&u.stage);
    paths_deinit(&u.names);
    if (u.folder >= 0)
        close(u.folder);
    return is_good;
}
