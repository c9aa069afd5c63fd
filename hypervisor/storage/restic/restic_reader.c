// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/restic/restic_reader.h"

#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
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
#include "hypervisor/storage/restic/restic_errors.h"

// The mount fetches one blob at a time for each reader, so a remote repository needs several.
enum { READERS = 8, POLL_MS = 20, HOLE_BYTES = 64 << 10 };
enum { STRIKES = 2, OUTAGE_S = 60, BROKEN_MAX = 5, PAUSE_MS = 1000 };

static bool check_not_stopped(const struct restic_reader *reader, struct text *why)
{
    if (!stop_request_has_come(reader->restic->stop))
        return true;
    text_fail(why, CODE_CANCELLED, "the run was cancelled");
    return false;
}

static bool miss(struct restic_reader *reader, const char *name, uint64_t offset, struct text *why)
{
    reader->has_found_damage = true;
    text_fail(why, CODE_STREAM, "restic cannot read %s at byte %" PRIu64 " from %s", name, offset,
              reader->restic->address);
    restic_add_errors(&reader->mount.server, why);
    return false;
}

// --- threads -------------------------------------------------------------------------------------

// An access to the mount hangs as long as the repository does, so a thread makes it.
struct task {
    struct restic_reader *reader;
    void (*run)(struct task *task);
    bool is_done;
    size_t progress;  // in bytes
    unsigned strikes; // failures on new connections that had no outage
    pthread_t thread;
    bool has_thread;
};

static void *run_task(void *context)
{
    struct task *task = context;
    task->run(task);
    return NULL;
}

// Signals are for the main thread, which has to stop before it cleans up.
static void begin_task(struct task *task)
{
    sigset_t all, before;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    task->has_thread = pthread_create(&task->thread, NULL, run_task, task) == 0;
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (!task->has_thread)
        task->run(task);
}

// Only the end of restic ends a request that it has taken.
static void end_task(struct task *task)
{
    const struct child *server = &task->reader->mount.server;
    while (task->has_thread) {
        const struct timespec limit = {.tv_sec = (time_t)clock_now_s(CLOCK_REALTIME) + 1};
        task->has_thread = pthread_timedjoin_np(task->thread, NULL, &limit) == ETIMEDOUT;
        if (stop_request_has_come(task->reader->restic->stop) ||
            (task->has_thread && restic_has_lost_ssh(server)))
            child_signal(server, SIGKILL);
    }
}

// --- connections ---------------------------------------------------------------------------------

static void find_snapshots(struct task *task)
{
    TEXT(ids, sizeof(task->reader->path));
    text_add(&ids, "%s/ids", task->reader->mount.path);
    task->is_done = access(ids.bytes, F_OK) == 0;
    task->strikes = !task->is_done && errno != ENOENT;
}

// restic loads its index first, which takes as long as the repository is large. False only if it
// cannot be started; `*is_mounted` tells the rest.
static bool connect_anew(struct restic_reader *reader, bool uses_cache, bool *is_mounted,
                         struct text *why)
{
    struct private_mount *mount = &reader->mount;
    struct task probe = {.reader = reader, .run = find_snapshots};
    private_mount_close(mount);
    if (!restic_start(reader->restic,
                      CHILD_ARGUMENTS("mount", mount->path, "--no-lock", "--path-template=ids/%i",
                                      uses_cache ? NULL : "--no-cache"),
                      NULL, &mount->server, why))
        return false;
    do {
        begin_task(&probe);
        end_task(&probe);
    } while (!probe.is_done && probe.strikes == 0 && !child_wait(&mount->server, POLL_MS));
    *is_mounted = probe.is_done;
    return check_not_stopped(reader, why);
}

static bool is_open_question(const struct task *task)
{
    return !task->is_done && task->strikes < STRIKES;
}

// Returns whether any has got further.
static bool repeat_tasks(struct task *const *tasks, size_t count)
{
    size_t before = 0, after = 0;
    for (size_t i = 0; i < count; i++) {
        before += tasks[i]->progress;
        if (is_open_question(tasks[i]))
            begin_task(tasks[i]);
    }
    for (size_t i = 0; i < count; i++) {
        end_task(tasks[i]);
        after += tasks[i]->progress;
    }
    return after > before;
}

static void read_control(struct task *task)
{
    char byte;
    TEXT(path, PATH_MAX);
    text_add(&path, "%s/" BAND_MANIFEST, task->reader->path);
    CLEANUP_CLOSE int file = open(path.bytes, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
    task->is_done = file >= 0 && read(file, &byte, 1) == 1;
}

// restic has the same words for an outage and for a bad sector. After the latter, the connection
// still delivers the manifest, which it has not fetched before.
static bool still_delivers(struct restic_reader *reader)
{
    struct task control = {.reader = reader, .run = read_control};
    if (reader->manifest == NULL || restic_has_lost_link(&reader->mount.server))
        return false;
    begin_task(&control);
    end_task(&control);
    return control.is_done;
}

// Until the first task is done, or its data is proven damaged. The others share the new
// connections. All have been begun.
static bool settle(struct task *const *tasks, size_t count, struct text *why)
{
    struct restic_reader *reader = tasks[0]->reader;
    struct child *server = &reader->mount.server;
    end_task(tasks[0]);
    for (size_t i = 1; i < count && is_open_question(tasks[0]); i++)
        end_task(tasks[i]);
    uint64_t since_s = clock_now_s(CLOCK_MONOTONIC);
    unsigned broken_count = 0; // of connections that were made, and have brought nothing
    while (check_not_stopped(reader, why)) {
        bool is_mounted;
        if (!is_open_question(tasks[0]))
            return true;
        if (!connect_anew(reader, false, &is_mounted, why))
            return false;
        bool has_progress = is_mounted && repeat_tasks(tasks, count);
        bool is_sound = is_mounted && !child_wait(server, POLL_MS) &&
                        (!restic_met_outage(reader->restic, server) ||
                         (!has_progress && !tasks[0]->is_done && still_delivers(reader)));
        for (size_t i = 0; is_sound && i < count; i++)
            tasks[i]->strikes++;
        if (is_sound || has_progress || tasks[0]->is_done) {
            since_s = clock_now_s(CLOCK_MONOTONIC);
            broken_count = 0;
        } else if ((is_mounted && ++broken_count < BROKEN_MAX) ||
                   clock_now_s(CLOCK_MONOTONIC) - since_s < OUTAGE_S) {
            poll(NULL, 0, PAUSE_MS);
        } else {
            text_fail(why, CODE_PLACE, "%s has not delivered data for %d seconds",
                      reader->restic->address, OUTAGE_S);
            restic_add_errors(server, why);
            return false;
        }
    }
    return false;
}

static bool settle_one(struct task *task, struct text *why)
{
    begin_task(task);
    return settle(&task, 1, why);
}

// --- opening -------------------------------------------------------------------------------------

static void load_manifest(struct task *task)
{
    TEXT(path, PATH_MAX);
    text_add(&path, "%s/" BAND_MANIFEST, task->reader->path);
    CLEANUP_CLOSE int file = open(path.bytes, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
    task->reader->manifest = file >= 0 ? json_object_from_fd(file) : NULL;
    task->is_done = task->reader->manifest != NULL;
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
    struct task task = {.reader = reader, .run = load_manifest};
    bool is_mounted = false;
    if (!private_mount_prepare(mount, "repository", why))
        return false;
    text_init(&path, reader->path, sizeof(reader->path));
    text_add(&path, "%s/ids/%.8s", mount->path, restic_id);
    // What keeps restic from starting at all is seldom over in a minute.
    for (int i = 0; i < STRIKES && !is_mounted; i++) {
        if (!connect_anew(reader, uses_cache, &is_mounted, why))
            return false;
    }
    if (is_mounted)
        return settle_one(&task, why) && check_manifest(reader, why);
    text_fail(why, CODE_PLACE, "`restic mount` has failed");
    restic_add_errors(&mount->server, why);
    return false;
}

void restic_reader_close(struct restic_reader *reader)
{
    private_mount_close(&reader->mount);
    json_object_put(reader->manifest);
    paths_deinit(&reader->damaged);
}

bool restic_reader_salvage_manifest(struct restic_reader *reader, struct backup_target *target)
{
    if (!target->salvages || !reader->has_found_damage)
        return false;
    text_init(target->why, target->why->bytes, target->why->capacity);
    paths_add(&target->warnings,
              "the backup's manifest is lost, so the holes of its disks are listed as lost too");
    reader->manifest = manifest_salvage(reader->path, &target->warnings);
    if (!child_wait(&reader->mount.server, POLL_MS) &&
        !restic_met_outage(reader->restic, &reader->mount.server))
        return true;
    text_fail(target->why, CODE_PLACE, "the connection to %s has failed; try again",
              reader->restic->address);
    return false;
}

// --- reading -------------------------------------------------------------------------------------

struct fetch {
    struct task task; // first
    const struct backup_file *file;
    uint64_t offset;
    size_t length;
    uint8_t *bytes;
};

static void add_band_path(const struct fetch *fetch, struct text *path)
{
    uint64_t band = fetch->offset / BAND_BYTES;
    text_add(path, "%s", fetch->file->name);
    if (bands_apply_to(fetch->file->size))
        text_add(path, "/" BAND_GROUP "/" BAND_NAME, band / BAND_GROUP_BANDS, band * BAND_BYTES);
}

// `restic repair snapshots` cuts lost blobs out of a file, so one of another size has no right
// byte.
static void run_fetch(struct task *task)
{
    const struct fetch *fetch = (struct fetch *)task;
    uint64_t within = fetch->offset % BAND_BYTES;
    struct stat status;
    TEXT(path, PATH_MAX);
    add_band_path(fetch, &path);
    CLEANUP_CLOSE int root = open(task->reader->path, O_PATH | O_CLOEXEC);
    CLEANUP_CLOSE int input = path_beneath_open(root, path.bytes, O_RDONLY, 0);
    if (input < 0 || fstat(input, &status) != 0 ||
        (uint64_t)status.st_size != MIN(BAND_BYTES, fetch->file->size - (fetch->offset - within)))
        return;
    ssize_t count = pread(input, fetch->bytes + task->progress, fetch->length - task->progress,
                          (off_t)(within + task->progress));
    task->progress += count > 0 ? (size_t)count : 0;
    task->is_done = task->progress == fetch->length;
}

// A guest's kernel tries a bad block many times, and each proof costs two starts of restic.
size_t restic_reader_read(struct restic_reader *reader, const struct backup_file *file,
                          uint64_t offset, void *bytes, size_t length, struct text *why)
{
    struct fetch fetch = {{.reader = reader, .run = run_fetch}, file, offset, length, bytes};
    TEXT(band, PATH_MAX);
    add_band_path(&fetch, &band);
    bool is_known = paths_have(&reader->damaged, band.bytes);
    fetch.task.strikes = is_known ? STRIKES : 0;
    if (!settle_one(&fetch.task, why))
        return 0;
    if (!fetch.task.is_done && !is_known)
        paths_add(&reader->damaged, band.bytes);
    if (fetch.task.progress == 0)
        miss(reader, file->name, offset, why);
    return fetch.task.progress;
}

// A ring of the bands of one file that are being read.
struct batch {
    struct restic_reader *reader;
    struct backup_target *target;
    struct backup_file file;
    bool knows_holes;
    struct progress progress;
    size_t begun, ended;
    struct fetch fetches[READERS];
    uint8_t bytes[READERS][BAND_BYTES];
};

static void begin_fetch(struct batch *batch, uint64_t offset)
{
    size_t slot = batch->begun++ % READERS;
    batch->fetches[slot] = (struct fetch){{.reader = batch->reader, .run = run_fetch},
                                          &batch->file,
                                          offset,
                                          MIN(BAND_BYTES, batch->file.size - offset),
                                          batch->bytes[slot]};
    begin_task(&batch->fetches[slot].task);
}

// NULL after an outage.
static const struct fetch *end_fetch(struct batch *batch)
{
    struct task *tasks[READERS];
    size_t first = batch->ended++, count = 0;
    do
        tasks[count] = &batch->fetches[(first + count) % READERS].task;
    while (first + ++count < batch->begun);
    return settle(tasks, count, batch->target->why) ? &batch->fetches[first % READERS] : NULL;
}

// The holes of a band were read as zeroes, and become holes again.
static bool write_data(struct backup_target *target, const struct fetch *fetch)
{
    size_t read = fetch->task.progress;
    for (size_t from = 0, to; from < read; from = to + HOLE_BYTES) {
        to = from;
        while (to < read && !memory_is_zero(fetch->bytes + to, MIN(HOLE_BYTES, read - to)))
            to = MIN(to + HOLE_BYTES, read);
        if (to > from &&
            !backup_target_change(target, &(struct backup_change){fetch->offset + from, to - from,
                                                                  fetch->bytes + from}))
            return false;
    }
    return true;
}

static bool deliver(struct batch *batch)
{
    const struct fetch *fetch = end_fetch(batch);
    struct backup_target *target = batch->target;
    if (fetch == NULL)
        return false;
    size_t read = fetch->task.progress;
    if (read < fetch->length && !target->salvages)
        return miss(batch->reader, batch->file.name, fetch->offset + read, target->why);
    batch->reader->has_found_damage |= read < fetch->length;
    backup_target_lose(target, fetch->offset + read, fetch->offset + fetch->length);
    progress_update(&batch->progress, clock_now_ns(CLOCK_MONOTONIC), fetch->offset,
                    batch->file.size);
    const struct backup_change zeroes = {.offset = fetch->offset, .length = read};
    return (batch->knows_holes || read == 0 || backup_target_change(target, &zeroes)) &&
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
        end_task(&batch->fetches[batch->ended++ % READERS].task);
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
