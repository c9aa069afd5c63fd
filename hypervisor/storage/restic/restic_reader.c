// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/restic/restic_reader.h"

#include <fcntl.h>
#include <inttypes.h>
#include <pthread.h>
#include <signal.h>
#include <sys/param.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/host/path_beneath.h"
#include "base/host/progress.h"
#include "base/host/stop_request.h"
#include "base/json.h"
#include "base/memory.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/storage/restic/bands.h"
#include "hypervisor/storage/restic/manifest_salvage.h"

// The mount fetches one blob at a time for each reader, so a remote repository needs several.
enum { READERS = 8, POLL_MS = 20, HOLE_BYTES = 64 << 10 };

static bool check_not_stopped(const struct restic_reader *reader, struct text *why)
{
    if (!stop_request_has_come(reader->restic->stop))
        return true;
    text_fail(why, CODE_CANCELLED, "the run was cancelled");
    return false;
}

static bool miss(struct restic_reader *reader, const char *name, uint64_t offset, struct text *why)
{
    reader->has_missed = true;
    text_fail(why, CODE_STREAM, "restic cannot read %s at byte %" PRIu64 " from %s", name, offset,
              reader->restic->address);
    restic_add_errors(&reader->mount.server, why);
    return false;
}

// --- threads -------------------------------------------------------------------------------------

// An access to the mount hangs as long as the repository does, so a thread makes it.
struct task {
    pthread_t thread;
    bool has_thread;
};

// Signals are for the main thread, which has to stop before it cleans up.
static void begin_task(struct task *task, void *(*run)(void *context), void *context)
{
    sigset_t all, before;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    task->has_thread = pthread_create(&task->thread, NULL, run, context) == 0;
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (!task->has_thread)
        run(context);
}

// Only the end of restic ends a request that it has taken.
static void end_task(struct task *task, const struct restic_reader *reader)
{
    while (task->has_thread) {
        const struct timespec limit = {.tv_sec = (time_t)clock_now_s(CLOCK_REALTIME) + 1};
        task->has_thread = pthread_timedjoin_np(task->thread, NULL, &limit) == ETIMEDOUT;
        if (stop_request_has_come(reader->restic->stop))
            child_signal(&reader->mount.server, SIGKILL);
    }
}

// --- opening -------------------------------------------------------------------------------------

struct probe {
    struct restic_reader *reader;
    int error; // of the directory of the snapshots
};

static void *run_probe(void *context)
{
    struct probe *probe = context;
    struct restic_reader *reader = probe->reader;
    TEXT(ids, sizeof(reader->path));
    TEXT(path, PATH_MAX);
    text_add(&ids, "%s/ids", reader->mount.path);
    text_add(&path, "%s/" BAND_MANIFEST, reader->path);
    probe->error = access(ids.bytes, F_OK) == 0 ? 0 : errno;
    CLEANUP_CLOSE int file =
        probe->error == 0 ? open(path.bytes, O_RDONLY | O_NOFOLLOW | O_CLOEXEC) : -1;
    reader->manifest = file >= 0 ? json_object_from_fd(file) : NULL;
    return NULL;
}

// restic loads its index first, which takes as long as the repository is large.
static bool wait_for_manifest(struct restic_reader *reader, struct text *why)
{
    struct probe probe = {.reader = reader};
    do {
        struct task task;
        begin_task(&task, run_probe, &probe);
        end_task(&task, reader);
        if (!check_not_stopped(reader, why))
            return false;
        if (probe.error == 0)
            return true;
    } while (probe.error == ENOENT && !child_wait(&reader->mount.server, POLL_MS));
    text_fail(why, CODE_PROGRAM_FAILED, "`restic mount` has failed");
    restic_add_errors(&reader->mount.server, why);
    return false;
}

static bool check_manifest(struct restic_reader *reader, struct text *why)
{
    if (reader->manifest == NULL)
        return miss(reader, BAND_MANIFEST, 0, why);
    if (json_number(reader->manifest, "version") == BAND_VERSION &&
        json_number(reader->manifest, "band_bytes") == BAND_BYTES)
        return true;
    text_fail(why, CODE_OTHER_RELEASE,
              "a newer lunvm has made this backup; upgrade lunvm on this host");
    return false;
}

bool restic_reader_open(struct restic_reader *reader, const char *restic_id, bool uses_cache,
                        struct text *why)
{
    struct private_mount *mount = &reader->mount;
    struct text path;
    if (!private_mount_prepare(mount, "repository", why))
        return false;
    text_init(&path, reader->path, sizeof(reader->path));
    text_add(&path, "%s/ids/%.8s", mount->path, restic_id);
    return restic_start(reader->restic,
                        CHILD_ARGUMENTS("mount", mount->path, "--no-lock", "--path-template=ids/%i",
                                        uses_cache ? NULL : "--no-cache"),
                        NULL, &mount->server, why) &&
           wait_for_manifest(reader, why) && check_manifest(reader, why);
}

void restic_reader_close(struct restic_reader *reader)
{
    private_mount_close(&reader->mount);
    json_object_put(reader->manifest);
}

static bool check_answers(struct restic_reader *reader, struct text *why)
{
    if (child_wait(&reader->mount.server, POLL_MS)) {
        text_fail(why, CODE_PROGRAM_FAILED, "`restic mount` has ended");
        return false;
    }
    CLEANUP_JSON struct json_object *config = restic_read_config(reader->restic, why);
    return config != NULL;
}

bool restic_reader_has_found_damage(struct restic_reader *reader)
{
    TEXT(ignored, 1); // the read has its own error
    return reader->has_missed && check_answers(reader, &ignored);
}

bool restic_reader_salvage_manifest(struct restic_reader *reader, struct backup_target *target)
{
    if (!target->salvages || !restic_reader_has_found_damage(reader))
        return false;
    text_init(target->why, target->why->bytes, target->why->capacity);
    paths_add(&target->warnings,
              "the backup's manifest is lost, so the holes of its disks are listed as lost too");
    reader->manifest = manifest_salvage(reader->path, &target->warnings);
    return true;
}

// --- reading -------------------------------------------------------------------------------------

// `restic repair snapshots` cuts lost blobs out of a file, so one of another size has no right
// byte.
size_t restic_reader_read(const struct restic_reader *reader, const struct backup_file *file,
                          uint64_t offset, void *bytes, size_t length)
{
    uint64_t band = offset / BAND_BYTES, start = band * BAND_BYTES;
    struct stat status;
    TEXT(path, PATH_MAX);
    text_add(&path, "%s", file->name);
    if (bands_apply_to(file->size))
        text_add(&path, "/" BAND_GROUP "/" BAND_NAME, band / BAND_GROUP_BANDS, start);
    CLEANUP_CLOSE int root = open(reader->path, O_PATH | O_CLOEXEC);
    CLEANUP_CLOSE int input = path_beneath_open(root, path.bytes, O_RDONLY, 0);
    if (input < 0 || fstat(input, &status) != 0 ||
        (uint64_t)status.st_size != MIN(BAND_BYTES, file->size - start))
        return 0;
    ssize_t count = pread(input, bytes, length, (off_t)(offset - start));
    return count > 0 ? (size_t)count : 0;
}

struct batch;

struct fetch {
    const struct batch *batch;
    uint64_t offset;
    size_t length, read;
    struct task task;
    uint8_t bytes[BAND_BYTES];
};

// A ring of the bands of one file that are being read.
struct batch {
    struct restic_reader *reader;
    struct backup_target *target;
    struct backup_file file;
    bool knows_holes;
    struct progress progress;
    size_t begun, ended;
    struct fetch fetches[READERS];
};

static void *run_fetch(void *context)
{
    struct fetch *fetch = context;
    fetch->read = restic_reader_read(fetch->batch->reader, &fetch->batch->file, fetch->offset,
                                     fetch->bytes, fetch->length);
    return NULL;
}

static void begin_fetch(struct batch *batch, uint64_t offset)
{
    struct fetch *fetch = &batch->fetches[batch->begun++ % READERS];
    fetch->batch = batch;
    fetch->offset = offset;
    fetch->length = MIN(BAND_BYTES, batch->file.size - offset);
    begin_task(&fetch->task, run_fetch, fetch);
}

static const struct fetch *end_fetch(struct batch *batch)
{
    struct fetch *fetch = &batch->fetches[batch->ended++ % READERS];
    end_task(&fetch->task, batch->reader);
    return fetch;
}

// The holes of a band were read as zeroes, and become holes again.
static bool write_data(struct backup_target *target, const struct fetch *fetch)
{
    for (size_t from = 0, to; from < fetch->read; from = to + HOLE_BYTES) {
        to = from;
        while (to < fetch->read &&
               !memory_is_zero(fetch->bytes + to, MIN(HOLE_BYTES, fetch->read - to)))
            to = MIN(to + HOLE_BYTES, fetch->read);
        if (to > from &&
            !backup_target_change(target, &(struct backup_change){fetch->offset + from, to - from,
                                                                  fetch->bytes + from}))
            return false;
    }
    return true;
}

// A salvage must not take a broken connection for the loss of all that follows.
static bool deliver(struct batch *batch)
{
    const struct fetch *fetch = end_fetch(batch);
    struct backup_target *target = batch->target;
    if (!check_not_stopped(batch->reader, target->why))
        return false;
    if (fetch->read < fetch->length && !target->salvages)
        return miss(batch->reader, batch->file.name, fetch->offset + fetch->read, target->why);
    if (fetch->read < fetch->length && !check_answers(batch->reader, target->why))
        return false;
    batch->reader->has_missed |= fetch->read < fetch->length;
    backup_target_lose(target, fetch->offset + fetch->read, fetch->offset + fetch->length);
    progress_update(&batch->progress, clock_now_ns(CLOCK_MONOTONIC), fetch->offset,
                    batch->file.size);
    const struct backup_change zeroes = {.offset = fetch->offset, .length = fetch->read};
    return (batch->knows_holes || fetch->read == 0 || backup_target_change(target, &zeroes)) &&
           write_data(target, fetch);
}

static bool fetch_run(struct batch *batch, uint64_t first, uint64_t count)
{
    uint64_t all = howmany(batch->file.size, BAND_BYTES);
    if (first > all || count > all - first)
        return miss(batch->reader, BAND_MANIFEST, 0, batch->target->why);
    for (uint64_t band = first; band < first + count; band++) {
        if (batch->begun - batch->ended == READERS && !deliver(batch))
            return false;
        begin_fetch(batch, band * BAND_BYTES);
    }
    return true;
}

static bool restore_file(struct batch *batch, struct json_object *entry)
{
    struct backup_file *file = &batch->file;
    file->size = json_number(entry, "size");
    text_copy(file->name, sizeof(file->name), json_text(entry, "name"));
    batch->knows_holes = !json_flag(entry, "rebuilt");
    progress_begin(&batch->progress, file->name, "B");
    bool is_done =
        backup_target_begin_file(batch->target, file) &&
        (!batch->knows_holes ||
         backup_target_change(batch->target, &(struct backup_change){.length = file->size})) &&
        (bands_apply_to(file->size) || fetch_run(batch, 0, file->size > 0));
    for (size_t i = 0; is_done && i < json_count(entry, "runs"); i += 2)
        is_done = fetch_run(batch, bands_run_number(entry, i), bands_run_number(entry, i + 1));
    while (is_done && batch->ended < batch->begun)
        is_done = deliver(batch);
    while (batch->ended < batch->begun)
        end_fetch(batch);
    progress_clear(&batch->progress);
    return is_done;
}

bool restic_reader_restore(struct restic_reader *reader, struct json_object *manifest,
                           struct backup_target *target)
{
    CLEANUP_FREE struct batch *batch = memory_new(sizeof(*batch));
    batch->reader = reader;
    batch->target = target;
    progress_init(&batch->progress);
    for (unsigned i = 0; i < json_count(manifest, "files"); i++) {
        if (!restore_file(batch, json_element(manifest, "files", i)))
            return false;
    }
    return backup_target_end_backup(target, true);
}
