// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/mirror.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/endian.h"
#include "base/error.h"
#include "base/host/path_beneath.h"
#include "fs/protocol/copying/file_copy.h"
#include "fs/protocol/detailed_status.h"
#include "fs/protocol/file_identity.h"
#include "fs/protocol/persistent_id.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/storage/image_changes.h"
#include "hypervisor/vm/program.h"
#include "vhd/edit/create.h"
#include "vhd/host/file_posix.h"
#include "vhd/host/name.h"

#define MARK   "user.lunvm.mirror"
#define TARGET "user.lunvm.mirror-target" // of a clone
#define JOB    "user.lunvm.job"           // of a target that no description names yet

enum { PATH_BYTES = PATH_MAX + 16 };
enum { REST_US = 50000, ABANDON_RESTS = 200 };

// A clone is known by when it was made: a move to another target may have used its name since.
struct mark_disk {
    le64_t round;  // from 1 on; its clone is the one of round % 2
    le64_t offset; // UINT64_MAX: the round is over
    union {
        le64_t born_ns[2]; // of both clones; of a foreign source at rest: inode, ctime
        struct {           // of one that is served
            le64_t map_id;
            le32_t epochs[2]; // that the round has begun, at round % 2, and the one before
        };
    };
};

struct round {
    struct mirror *mirror;
    char partial[PATH_BYTES], clones[2][PATH_BYTES];
    int source;
    int file;                 // the partial one
    struct vhd_image *target; // in that file
    bool is_last, has_no_clone;
    struct mark_disk mark;
    struct image_changes changes;
    struct change_map map; // closed, unless the source has one
};

// --- files ---------------------------------------------------------------------------------------

static void name_beside(const char *path, const char *ending, char hidden[PATH_BYTES])
{
    const char *name = strrchr(path, '/') + 1;
    snprintf(hidden, PATH_BYTES, "%.*s.%s.%s", (int)(name - path), path, name, ending);
}

static void name_files(struct round *r, const struct mirror *mirror)
{
    name_beside(mirror->target, "partial", r->partial);
    name_beside(mirror->source, "clone-2", r->clones[0]);
    name_beside(mirror->source, "clone-1", r->clones[1]);
}

static bool check(const struct round *r, const char *path, int result)
{
    if (result != 0)
        text_fail(r->mirror->why, code_of_errno(result), "%s: %s", path,
                  result == -ENOLINK || result == -ELOOP || result == -EMLINK
                      ? path_beneath_error_text(result)
                      : error_text(result));
    return result == 0;
}

static bool has_name(const struct round *r, const char *path)
{
    struct stat held, named;
    return fstat(r->file, &held) == 0 && lstat(path, &named) == 0 && held.st_ino == named.st_ino;
}

static bool fail_without_partial(const struct round *r)
{
    text_fail(r->mirror->why, CODE_BUSY,
              "%s: another command has removed or completed the partial copy", r->mirror->target);
    return false;
}

// Before the locked file is used by its name. A user removes it regardless.
static bool check_partial_name(const struct round *r)
{
    return has_name(r, r->partial) || fail_without_partial(r);
}

// The partial file only if it is open, and then the caller has locked it.
static void remove_files(const struct round *r)
{
    path_named_unlink(r->clones[0]);
    path_named_unlink(r->clones[1]);
    if (r->file >= 0 && has_name(r, r->partial))
        path_named_unlink(r->partial);
}

// 0: it is not there. Nothing changes a clone, so its time of change serves as well where an older
// daemon tells no birth time.
static uint64_t born_ns(const char *path)
{
    struct file_identity identity;
    struct stat found;
    CLEANUP_CLOSE int file = open(path, O_PATH | O_CLOEXEC);
    if (file < 0 || file_identity_read(file, &identity) != 0 || fstat(file, &found) != 0)
        return 0;
    struct timespec born = file_identity_has_birth(&identity) ? identity.born : found.st_ctim;
    return (uint64_t)born.tv_sec * 1000000000 + (uint64_t)born.tv_nsec;
}

static enum vhd_format format_of(const char *path)
{
    return vhd_format_of_name(path) != VHD_FORMAT_AUTO ? vhd_format_of_name(path) : VHD_FORMAT_RAW;
}

static bool open_image(const struct round *r, const char *path, struct vhd_image **image)
{
    struct vhd_posix_opener opener;
    bool is_target = path == r->partial;
    vhd_posix_opener_init(&opener, !is_target && r->map.shared != NULL ? VHD_POSIX_NO_LOCK : 0);
    return check(r, path,
                 vhd_chain_open(&opener.opener, path,
                                format_of(is_target ? r->mirror->target : r->mirror->source),
                                is_target ? VHD_CHAIN_WRITABLE : 0, image, NULL));
}

// The mark goes first: it may be that of another source, whose move would rely on the data.
static bool empty_partial(const struct round *r)
{
    bool has_no_mark = fremovexattr(r->file, MARK) == 0 ? fsync(r->file) == 0 : errno == ENODATA;
    return has_no_mark && ftruncate(r->file, 0) == 0;
}

// Whatever a try has left that came to no mark is thrown away.
static bool make_target(const struct round *r, const struct vhd_information *source)
{
    struct vhd_posix_opener opener;
    struct vhd_file *file;
    enum vhd_format format = format_of(r->mirror->target);
    const struct vhd_create_request request = {
        .format = format,
        .kind = format == VHD_FORMAT_RAW ? VHD_FIXED : VHD_DYNAMIC,
        .size_bytes = source->size_bytes,
        .sector_bytes = format == VHD_FORMAT_VHDX ? source->sector_bytes : 0,
    };
    TEXT(refusal, NAME_MAX);
    vhd_posix_opener_init(&opener, 0);
    int result = empty_partial(r)
                     ? opener.opener.open(&opener.opener, NULL, r->partial, true, &file)
                     : -errno;
    if (result == 0) {
        result = vhd_create(file, &request, &refusal);
        vhd_file_close(file);
    }
    if (refusal.length == 0)
        return check(r, r->mirror->target, result);
    text_fail(r->mirror->why, CODE_IMAGE, "%s: %s", r->mirror->target, refusal.bytes);
    remove_files(r);
    return false;
}

// --- a round -------------------------------------------------------------------------------------

static int set_mark(void *context, uint64_t offset)
{
    struct round *r = context;
    r->mark.offset = le64_make(offset);
    int result = vhd_image_flush(r->target);
    if (result == 0 &&
        (fsetxattr(r->file, MARK, &r->mark, sizeof(r->mark), 0) != 0 || fsync(r->file) != 0))
        result = -errno;
    return result;
}

static int find_change(void *context, uint64_t offset, uint64_t *length, enum change *change)
{
    return image_changes_find(&((struct round *)context)->changes, offset, length, change);
}

static bool copy(struct round *r)
{
    struct copier unseen = {.stop = NULL}, *copier = r->mirror->copier ?: &unseen;
    const struct image_copy image = {.from = r->changes.after,
                                     .to = r->target,
                                     .file = r->file,
                                     .offset = le64_get(r->mark.offset),
                                     .find = find_change,
                                     .mark = set_mark,
                                     .context = r};
    uint64_t before = copier->copied_bytes;
    progress_begin(&copier->progress, strrchr(r->mirror->source, '/') + 1, "B");
    bool is_done = check(r, r->partial, set_mark(r, image.offset)) &&
                   check(r, r->mirror->target, file_copy_image(copier, &image)) &&
                   check(r, r->partial, set_mark(r, UINT64_MAX));
    r->mirror->copied_bytes = copier->copied_bytes - before;
    return is_done;
}

// Its tables are read while nobody changes them. Blocks stay where they are then.
static bool open_served(struct round *r, uint64_t round)
{
    if (!check(r, r->mirror->changes, change_map_lock(&r->map)))
        return false;
    if (le32_get(r->mark.epochs[round % 2]) == 0)
        r->mark.epochs[round % 2] = le32_make(change_map_begin_epoch(&r->map));
    bool is_open = open_image(r, r->mirror->source, &r->changes.after);
    change_map_unlock(&r->map);
    if (is_open && round == 1)
        changes_init_foreign(&r->changes.files, r->source);
    r->changes.map = round > 1 ? &r->map : NULL;
    r->changes.epoch = le32_get(r->mark.epochs[1 - round % 2]);
    return is_open;
}

static bool open_source(struct round *r, uint64_t round)
{
    struct image_changes *changes = &r->changes;
    if (r->map.shared != NULL)
        return open_served(r, round);
    if (r->mirror->is_foreign) {
        changes_init_foreign(&changes->files, r->source);
        return open_image(r, r->mirror->source, &changes->after);
    }
    const char *after = r->has_no_clone ? r->mirror->source : r->clones[round % 2];
    const char *before = round > 1 ? r->clones[1 - round % 2] : NULL;
    return open_image(r, after, &changes->after) &&
           (before == NULL || open_image(r, before, &changes->before)) &&
           changes_init(&changes->files, before, after, r->mirror->why);
}

static bool open_and_copy(struct round *r)
{
    struct image_changes *changes = &r->changes;
    struct vhd_information source, target;
    uint64_t round = le64_get(r->mark.round);
    if (!open_source(r, round) || !check_partial_name(r))
        return false;
    vhd_image_information(changes->after, &source);
    if ((round == 1 && le64_get(r->mark.offset) == 0 && !make_target(r, &source)) ||
        !open_image(r, r->partial, &r->target))
        return false;
    vhd_image_information(r->target, &target);
    if (source.size_bytes == target.size_bytes && source.sector_bytes == target.sector_bytes &&
        (r->map.shared == NULL || r->map.shared->disk_bytes == source.size_bytes))
        return copy(r);
    text_fail(r->mirror->why, CODE_IMAGE,
              "%s would differ from the guest's disk in size or sector size", r->mirror->target);
    remove_files(r); // it may have been resized
    return false;
}

static bool finish_round(struct round *r)
{
    r->changes = (struct image_changes){.before = NULL};
    r->target = NULL;
    bool is_done = open_and_copy(r);
    int result = vhd_image_close(r->target);
    vhd_image_close(r->changes.before);
    vhd_image_close(r->changes.after);
    changes_deinit(&r->changes.files);
    return is_done && check(r, r->partial, result);
}

// No birth time is recorded for a clone that is missing, so nobody resumes such a round.
static bool clone_source(struct round *r, uint64_t round)
{
    struct mirror *mirror = r->mirror;
    const char *clone = r->clones[round % 2];
    TEXT(problem, 2 * PATH_MAX);
    path_named_unlink(clone);
    int status = program_run_for_status(
        (const char *const[]){"lunfs", "clone", mirror->source, clone, NULL}, &problem);
    if (status == 0) // without it, only a command that names the target finds the partial file
        (void)lsetxattr(clone, TARGET, mirror->target, strlen(mirror->target), 0);
    r->mark.born_ns[round % 2] = le64_make(status == 0 ? born_ns(clone) : 0);
    if (status == 0)
        return true;
    r->has_no_clone = status == DETAILED_STATUS_NO_SPACE && r->is_last;
    if (r->has_no_clone) // its extent map must show every write
        return check(r, mirror->source, fsync(r->source) == 0 ? 0 : -errno);
    mirror->lacks_space = status == DETAILED_STATUS_NO_SPACE;
    text_fail(mirror->why, mirror->lacks_space ? CODE_VOLUME_FULL : problem.code, "%s",
              problem.bytes);
    return false;
}

static bool begin_round(struct round *r)
{
    uint64_t round = le64_get(r->mark.round) + 1;
    r->mark.round = le64_make(round);
    r->mark.offset = le64_make(0);
    if (r->map.shared != NULL) {
        r->mark.map_id = le64_make(r->map.shared->id);
        r->mark.epochs[round % 2] = le32_make(0);
        return true;
    }
    return clone_source(r, round);
}

// --- all of them ---------------------------------------------------------------------------------

// Older releases recorded 0 for every clone on Linux before 6.6, which proves nothing.
static bool has_clone(const struct round *r, uint64_t round)
{
    uint64_t recorded_ns = le64_get(r->mark.born_ns[round % 2]);
    return round == 0 || (recorded_ns != 0 && born_ns(r->clones[round % 2]) == recorded_ns);
}

// Without the clones, or the map, that the mark speaks of all begins anew.
static bool resume(struct round *r)
{
    bool has_mark = fgetxattr(r->file, MARK, &r->mark, sizeof(r->mark)) == sizeof(r->mark);
    uint64_t round = le64_get(r->mark.round);
    bool is_over = le64_get(r->mark.offset) == UINT64_MAX;
    bool holds = r->map.shared != NULL
                     ? r->map.shared->id == le64_get(r->mark.map_id)
                     : has_clone(r, round) && (is_over || has_clone(r, round - 1));
    if (has_mark && holds)
        return is_over || finish_round(r);
    r->mark.round = le64_make(0);
    return true;
}

static bool copy_resting(struct round *r)
{
    struct stat found;
    if (fstat(r->source, &found) != 0)
        return check(r, r->mirror->source, -errno);
    const struct mark_disk first = {
        .round = le64_make(1),
        .born_ns = {
            le64_make(found.st_ino),
            le64_make((uint64_t)(found.st_ctim.tv_sec * 1000000000 + found.st_ctim.tv_nsec))}};
    if (fgetxattr(r->file, MARK, &r->mark, sizeof(r->mark)) != sizeof(r->mark) ||
        memcmp(r->mark.born_ns, first.born_ns, sizeof(first.born_ns)) != 0)
        r->mark = first;
    return finish_round(r);
}

// Without the mark, a kill only leaves an unused disk. That of an earlier job must go.
static bool mark_with_job(const struct round *r)
{
    const char *job = r->mirror->job;
    return (job != NULL && fsetxattr(r->file, JOB, job, strlen(job), 0) == 0) ||
           fremovexattr(r->file, JOB) == 0 || errno == ENODATA;
}

// No description names the target yet, and one that stayed would be in the way of a repeat.
static bool publish(const struct round *r)
{
    char name[NAME_MAX + 1];
    CLEANUP_CLOSE int folder = path_named_parent(r->mirror->target, name);
    bool is_there =
        folder >= 0 && fremovexattr(r->file, MARK) == 0 && mark_with_job(r) &&
        renameat2(folder, strrchr(r->partial, '/') + 1, folder, name, RENAME_NOREPLACE) == 0 &&
        fsync(r->file) == 0;
    int result = is_there ? 0 : -errno;
    if (!is_there && has_name(r, r->mirror->target))
        path_named_unlink(r->mirror->target);
    return check(r, r->mirror->target, result);
}

// It may be a block device.
static int open_named(const char *path, int flags)
{
    TEXT(link, 32);
    CLEANUP_CLOSE int found = path_named_find(path, R_OK);
    text_add(&link, "/proc/self/fd/%d", found);
    return found >= 0 ? open(link.bytes, flags) : -1;
}

// A file that another user has put there would give that user the disk's contents.
static int open_partial(const char *path)
{
    struct stat found;
    if (lstat(path, &found) == 0 && found.st_uid != geteuid())
        path_named_unlink(path);
    int file = path_named_open(path, O_RDWR | O_CREAT, 0600);
    if (file < 0 || (fstat(file, &found) == 0 && found.st_uid == geteuid()))
        return file;
    close(file);
    errno = EEXIST;
    return -1;
}

// The supervisor completes the mirror of a command that was killed, so a repeat can find the target
// in use. No later command would find the files of another round.
static bool check_unpublished(const struct round *r)
{
    struct stat found;
    if (lstat(r->mirror->target, &found) != 0)
        return true;
    if (lstat(r->partial, &found) == 0 && found.st_size == 0)
        path_named_unlink(r->partial);
    return check(r, r->mirror->target, -EEXIST);
}

static bool check_copy_exists(const struct round *r)
{
    if (!r->mirror->needs_copy || fgetxattr(r->file, MARK, NULL, 0) >= 0 || errno != ENODATA)
        return true;
    remove_files(r);
    return fail_without_partial(r);
}

// Nobody else clones this source, or moves to this target, meanwhile.
static bool run(struct mirror *mirror, bool publishes)
{
    struct round r = {.mirror = mirror, .is_last = publishes};
    name_files(&r, mirror);
    mirror->lacks_space = false;
    bool rests = mirror->is_foreign && mirror->changes == NULL;
    // No device that is mounted.
    int flags = O_RDONLY | O_CLOEXEC | O_NONBLOCK | (rests ? O_EXCL : 0);
    CLEANUP_CLOSE int source = r.source = open_named(mirror->source, flags);
    if (source < 0 || (!mirror->is_foreign && flock(source, LOCK_EX | LOCK_NB) != 0))
        return check(&r, mirror->source, errno == EAGAIN ? -EALREADY : -errno);
    CLEANUP_CLOSE int file = r.file = open_partial(r.partial);
    if (file < 0 || flock(file, LOCK_EX | LOCK_NB) != 0)
        return check(&r, mirror->target, errno == EAGAIN ? -EALREADY : -errno);
    if (!check_partial_name(&r) || !check_unpublished(&r) || !check_copy_exists(&r))
        return false;
    if (mirror->changes != NULL &&
        !check(&r, mirror->changes, change_map_open(&r.map, mirror->changes)))
        return false;
    bool is_copied = rests ? copy_resting(&r) : resume(&r) && begin_round(&r) && finish_round(&r);
    change_map_close(&r.map);
    if (mirror->changes != NULL) // else its guest waits for that, when the export ends
        fdatasync(source);
    return is_copied && (!publishes || (check_partial_name(&r) && publish(&r)));
}

bool mirror_catch_up(struct mirror *mirror)
{
    return run(mirror, false);
}

bool mirror_complete(struct mirror *mirror)
{
    return run(mirror, true);
}

bool mirror_is_unfinished(const char *source, char target[PATH_MAX])
{
    struct round r;
    ssize_t length = 0;
    name_files(&r, &(struct mirror){.source = source, .target = source});
    for (unsigned i = 0; i < 2 && length <= 0; i++)
        length = lgetxattr(r.clones[i], TARGET, target, PATH_MAX - 1);
    target[length > 0 && *target == '/' ? length : 0] = '\0';
    return access(r.clones[0], F_OK) == 0 || access(r.clones[1], F_OK) == 0;
}

// A user can write the clone's attribute, and the target's name may have been used again. So the
// partial file must name one of these clones in turn.
static bool is_copy_of_clones(struct round *r)
{
    return fgetxattr(r->file, MARK, &r->mark, sizeof(r->mark)) == sizeof(r->mark) &&
           (has_clone(r, 1) || has_clone(r, 2));
}

void mirror_discard(const char *source, const char *kept)
{
    char target[PATH_MAX];
    struct round r;
    if (!mirror_is_unfinished(source, target) ||
        (kept != NULL && (*target == '\0' || strcmp(target, kept) == 0)))
        return;
    name_files(&r, &(struct mirror){.source = source, .target = *target != '\0' ? target : source});
    CLEANUP_CLOSE int file = r.file = path_named_open(r.partial, O_RDONLY, 0);
    if (file >= 0 && flock(file, LOCK_EX | LOCK_NB) != 0) // a command is copying
        return;
    if (file >= 0 && !is_copy_of_clones(&r))
        r.file = -1;
    remove_files(&r);
}

void mirror_remove_unmarked(const char *target)
{
    struct round r;
    name_beside(target, "partial", r.partial);
    CLEANUP_CLOSE int file = r.file = path_named_open(r.partial, O_RDONLY | O_NOFOLLOW, 0);
    if (file >= 0 && flock(file, LOCK_EX | LOCK_NB) == 0 && fgetxattr(file, MARK, NULL, 0) < 0 &&
        errno == ENODATA && has_name(&r, r.partial))
        path_named_unlink(r.partial);
}

// False: a round has the partial file, and nothing was removed.
static bool clear_unless_locked(struct round *r)
{
    CLEANUP_CLOSE int file = path_named_open(r->partial, O_RDONLY | O_NOFOLLOW | O_NONBLOCK, 0);
    r->file = -1;
    if (file >= 0 && flock(file, LOCK_EX | LOCK_NB) != 0)
        return false;
    r->file = file;
    remove_files(r);
    if (file < 0 && file != -ENOENT) // such as a symbolic link
        path_named_unlink(r->partial);
    return true;
}

void mirror_clear(const struct mirror *mirror)
{
    struct round r;
    name_files(&r, mirror);
    if (!clear_unless_locked(&r))
        remove_files(&r);
}

bool mirror_abandon(const struct mirror *mirror)
{
    struct round r;
    name_files(&r, mirror);
    for (unsigned rests = 0; rests < ABANDON_RESTS; rests++) {
        if (clear_unless_locked(&r))
            return true;
        usleep(REST_US);
    }
    text_fail(mirror->why, CODE_BUSY,
              "%s: another command is copying a disk to this file; stop it, or wait for it",
              mirror->target);
    return false;
}

int mirror_identify_copy(const struct mirror *mirror, struct persistent_id *id)
{
    char partial[PATH_BYTES];
    name_beside(mirror->target, "partial", partial);
    return persistent_id_read_path(partial, id);
}

int mirror_is_result_of(const char *target, const char *job)
{
    char found[PERSISTENT_ID_BYTES] = "";
    if (lgetxattr(target, JOB, found, sizeof(found) - 1) >= 0)
        return strcmp(found, job) == 0;
    return errno == ENODATA || errno == ERANGE ? 0 : -errno;
}

void mirror_unmark(const char *target)
{
    CLEANUP_CLOSE int file = path_named_open(target, O_RDONLY | O_NOFOLLOW, 0);
    if (file >= 0)
        (void)fremovexattr(file, JOB);
}
