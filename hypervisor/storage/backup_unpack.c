// SPDX-License-Identifier: Apache-2.0
// Two links in the directory say which snapshot it has, and which one it is getting. While it has
// the second it has no description, so nobody starts it.
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/host/progress.h"
#include "base/host/stop_request.h"
#include "base/text.h"
#include "hypervisor/machine/host_clock.h"
#include "hypervisor/storage/backup.h"
#include "hypervisor/storage/backup_check.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/signal_cleanup.h"

#define HAS              ".backup"
#define GETS             VM_UNPACKING
#define NEXT_DESCRIPTION "." VM_DESCRIPTION

struct unpacking {
    struct section_stream *from;
    const char *directory;
    int folder;
    uint64_t done_bytes, total_bytes; // of the stream; the total is 0 unless it is a file
    struct progress progress;
    struct stop_request *stop; // NULL: signals are not held back
    struct stop_request held;
};

static bool fail(const struct unpacking *u)
{
    return section_stream_fail(u->from, "%s: %s", u->directory, path_beneath_error_text(-errno));
}

// One that is not there says "".
static bool says(const struct unpacking *u, const char *link, const char *text)
{
    char found[PATH_MAX];
    ssize_t length = readlinkat(u->folder, link, found, sizeof(found) - 1);
    found[length > 0 ? length : 0] = '\0';
    return strcmp(found, text) == 0;
}

static void abandon(void *context)
{
    const struct unpacking *u = context;
    TEXT(ignored, 1);
    machine_directory_remove(u->directory, &ignored);
}

// An incremental backup overwrites the earlier one, so the only clean way out is its end.
static void prepare_for_signals(struct unpacking *u, bool is_incremental)
{
    if (!is_incremental) {
        signal_cleanup_begin(abandon, u);
    } else if (u->total_bytes > 0) {
        u->stop = &u->held;
        stop_request_init(u->stop);
    }
}

static void report(struct unpacking *u)
{
    u->done_bytes += sizeof(u->from->head) + u->from->length;
    progress_update(&u->progress, host_clock_ns(CLOCK_MONOTONIC), u->done_bytes, u->total_bytes);
    if (!stop_request_has_come(u->stop))
        return;
    u->stop = NULL;
    progress_clear(&u->progress);
    (void)fputs("lunvm: an incremental backup cannot be undone, so unpacking continues; a second "
                "interrupt leaves the VM incomplete\n",
                stderr);
}

static bool begin(struct unpacking *u)
{
    const char *next = (const char *)u->from->bytes;
    size_t length = strlen(next);
    if (length == 0 || length == u->from->length)
        return section_stream_fail(u->from, "it does not name a snapshot");
    const char *since = next + length + 1;
    bool is_new = *since == '\0' && path_named_mkdir(u->directory, 0755) == 0;
    if (*since == '\0' && !is_new && (errno == ENOSPC || errno == EDQUOT))
        return fail(u);
    CLEANUP_CLOSE int found = path_named_find(u->directory, R_OK | W_OK);
    u->folder = found >= 0 ? path_beneath_open(found, ".", O_RDONLY | O_DIRECTORY, 0) : -1;
    if (u->folder < 0 || flock(u->folder, LOCK_EX) != 0)
        return fail(u);
    bool goes_on = says(u, GETS, next);
    if (faccessat(u->folder, VM_LOCK, F_OK, 0) == 0)
        return section_stream_fail(u->from, "%s has been used as a VM; unpack into a new directory",
                                   u->directory);
    if (*since == '\0' && !is_new && !goes_on)
        return section_stream_fail(u->from, "%s already exists", u->directory);
    if (!says(u, HAS, since) || !(goes_on || says(u, GETS, "")))
        return section_stream_fail(
            u->from, "%s does not hold the base of this incremental backup, snapshot %s",
            u->directory, since);
    prepare_for_signals(u, *since != '\0');
    return ((goes_on || symlinkat(next, u->folder, GETS) == 0) &&
            (unlinkat(u->folder, VM_DESCRIPTION, 0) == 0 || errno == ENOENT) &&
            fsync(u->folder) == 0) ||
           fail(u);
}

// 0 if the section is too short for it.
static off_t number_at(const struct section_stream *from, size_t index)
{
    const le64_t *numbers = (const void *)from->bytes;
    return from->length / sizeof(le64_t) > index ? (off_t)le64_get(numbers[index]) : 0;
}

// False with errno. Not every file system punches holes: one that is there is enough.
static bool take_change(const struct section_stream *from, int file)
{
    off_t offset = number_at(from, 0);
    if (section_is(from, "zeroes"))
        return (lseek(file, offset, SEEK_DATA) < 0 && errno == ENXIO) ||
               fallocate(file, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, offset,
                         number_at(from, 1)) == 0;
    size_t length = from->length > sizeof(le64_t) ? from->length - sizeof(le64_t) : 0;
    errno = ENOSPC; // of a short write
    return pwrite(file, from->bytes + sizeof(le64_t), length, offset) == (ssize_t)length;
}

// Up to the next section that is not of this file, which the stream has then.
static bool take_file(struct unpacking *u)
{
    struct section_stream *from = u->from;
    const char *name = (const char *)from->bytes + sizeof(le64_t);
    if (from->length <= sizeof(le64_t) || *name == '.' || strchr(name, '/') != NULL)
        return section_stream_fail(from, "it contains an invalid file name");
    CLEANUP_CLOSE int file =
        path_beneath_open(u->folder, strcmp(name, VM_DESCRIPTION) == 0 ? NEXT_DESCRIPTION : name,
                          O_WRONLY | O_CREAT, 0600);
    if (file < 0 || ftruncate(file, number_at(from, 0)) != 0)
        return fail(u);
    while (section_get(from)) {
        if (!section_is(from, "data") && !section_is(from, "zeroes"))
            return fsync(file) == 0 || fail(u);
        if (!take_change(from, file))
            return fail(u);
        report(u);
    }
    return false;
}

static bool end(const struct unpacking *u)
{
    return (renameat(u->folder, NEXT_DESCRIPTION, u->folder, VM_DESCRIPTION) == 0 &&
            renameat(u->folder, GETS, u->folder, HAS) == 0 && fsync(u->folder) == 0) ||
           fail(u);
}

bool backup_unpack(struct section_stream *from, const char *directory)
{
    struct unpacking u = {.from = from, .directory = directory, .folder = -1};
    struct stat input;
    if (fstat(from->file, &input) == 0 && S_ISREG(input.st_mode))
        u.total_bytes = (uint64_t)input.st_size;
    progress_init(&u.progress);
    progress_begin(&u.progress, "unpacking", "B");
    bool is_good = section_expect(from, "backup") && begin(&u) && section_get(from);
    while (is_good && section_is(from, "file"))
        is_good = take_file(&u);
    is_good = is_good && section_require(from, "end") &&
              backup_check_unpacked(directory, NEXT_DESCRIPTION, from->why) && end(&u);
    progress_clear(&u.progress);
    signal_cleanup_end();
    if (u.folder >= 0)
        close(u.folder);
    return is_good;
}
