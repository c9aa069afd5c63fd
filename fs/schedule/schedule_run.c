// SPDX-License-Identifier: Apache-2.0
// A run saves the new snapshot's name before it creates it, so the next run can take over a
// snapshot whose run has died. A snapshot is deleted only if the record has both its name and its
// identity: one that was renamed, or replaced under the same name, is no longer the schedule's.
#include "fs/schedule/schedule_run.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/random.h>
#include <time.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/host/child.h"
#include "base/host/mount_type.h"
#include "base/host/path_beneath.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/protocol/command_event.h"
#include "fs/protocol/persistent_id.h"
#include "fs/schedule/revert_locks.h"
#include "fs/schedule/schedule_cache.h"
#include "fs/schedule/schedule_follow.h"
#include "fs/trees/tool_emptied.h"
#include "fs/trees/tool_locate.h"
#include "fs/trees/tool_tree_lock.h"

enum { RETRY_S = 300, EVENT_EVERY_S = 3600, MESSAGE_BYTES = 2048, IDENTITY_BYTES = 64 };

struct run {
    struct schedule *schedule;
    struct json_object *record;
    const char *path;
    int folder; // of `path`
    uint64_t now;
    bool is_vm;
    struct text *message; // why it has failed, or what lunvm has said
};

static struct job_times times_of(struct json_object *record)
{
    return (struct job_times){
        .interval_s = json_number(record, "interval_seconds"),
        .retry_s = RETRY_S,
        .added = json_number(record, "added"),
        .attempt = json_number(record, "last_attempt"),
        .success = json_number(record, "last_success"),
        .has_failed = json_flag(record, "failed"),
    };
}

uint64_t schedule_due_time(struct json_object *record)
{
    const struct job_times times = times_of(record);
    return job_next_period(&times);
}

static bool is_due(struct json_object *record, uint64_t now)
{
    const struct job_times times = times_of(record);
    return record != NULL &&
           (*json_text(record, "pending") != '\0' || job_is_due_in_period(&times, now));
}

// --- other programs ------------------------------------------------------------------------------

enum outcome { SUCCEEDED, FAILED, NOT_INSTALLED };

// Adds what the program prints to `said`. It shares the schedule's lock, so no other run begins
// before it has ended, even if this process is killed.
static enum outcome run_program(const struct run *run, const char *const *arguments,
                                struct text *said)
{
    const struct child_options options = {
        .program = strcmp(arguments[0], "lunfs") == 0 ? CHILD_SELF : NULL,
        .output = CHILD_CAPTURED,
        .errors = CHILD_AS_OUTPUT,
        .files = {run->schedule->lock},
    };
    CLEANUP_CHILD struct child child;
    size_t length;
    int result = child_start(&child, arguments, &options);
    if (result != 0) {
        text_add(said, "%s cannot be run: %s", arguments[0], strerror(-result));
        return result == -ENOENT ? NOT_INSTALLED : FAILED;
    }
    child_wait(&child, CHILD_NO_LIMIT);
    CLEANUP_FREE char *bytes = child_read(child.output, MESSAGE_BYTES, &length);
    for (size_t i = 0; i < length; i++)
        text_add(said, "%.1s", bytes[i] != '\n' ? &bytes[i] : i + 1 < length ? " " : "");
    if (child.signal != 0)
        text_add(said, " %s was killed by signal %d", arguments[0], child.signal);
    return child.status == 0 ? SUCCEEDED : FAILED;
}

static bool read_id(const struct run *run, struct persistent_id *id)
{
    int result = persistent_id_read(run->folder, id);
    if (result != 0)
        text_add(run->message, "%scannot read the directory's ID: %s",
                 run->message->length > 0 ? "; " : "", strerror(-result));
    return result == 0;
}

static bool ask_lunfs(const struct run *run, const char *action, const char *name)
{
    TEXT(said, MESSAGE_BYTES);
    struct persistent_id id;
    if (!read_id(run, &id))
        return false;
    const char *const *arguments =
        CHILD_ARGUMENTS("lunfs", "snapshot", action, "--id", id.text, "--", run->path, name);
    if (run_program(run, arguments, &said) == SUCCEEDED)
        return true;
    text_add(run->message, "%s%s", run->message->length > 0 ? "; " : "", said.bytes);
    return false;
}

// --- snapshots -----------------------------------------------------------------------------------

// Adds nothing if there is no such snapshot. False if that cannot be told.
static bool identify(const struct run *run, const char *name, struct text *identity)
{
    struct file_identity found;
    TEXT(below, NAME_MAX + 16);
    text_add(&below, TOOL_SNAPSHOTS "/%s", name);
    CLEANUP_CLOSE int folder = path_beneath_open(run->folder, below.bytes, O_PATH | O_DIRECTORY, 0);
    if (folder == -ENOENT || folder == -ENOTDIR || folder == -ELOOP)
        return true;
    int result = folder < 0 ? folder : persistent_id_read_first(folder, &found);
    if (result != 0) {
        text_add(run->message, "cannot examine snapshot %s: %s", name, strerror(-result));
        return false;
    }
    file_identity_to_text(&found, identity);
    return true;
}

// Lists the pending snapshot if it has come to be.
static bool settle_pending(const struct run *run)
{
    const char *name = json_text(run->record, "pending");
    TEXT(identity, IDENTITY_BYTES);
    if (!identify(run, name, &identity))
        return false;
    if (identity.length > 0) {
        struct json_object *entry = tool_result_text("name", name);
        json_add_text(entry, "identity", identity.bytes);
        json_object_array_add(json_object_object_get(run->record, "snapshots"), entry);
        json_add_number(run->record, "last_success", json_number(run->record, "last_attempt"));
    }
    json_object_object_del(run->record, "pending");
    return true;
}

// The run that died may have left the guest's file systems frozen.
static bool take_over(const struct run *run)
{
    TEXT(said, MESSAGE_BYTES);
    if (*json_text(run->record, "pending") == '\0')
        return true;
    if (run->is_vm &&
        run_program(run, CHILD_ARGUMENTS("lunvm", "thaw", run->path), &said) == FAILED)
        tool_warn("cannot thaw %s after an interrupted snapshot: %s", run->path, said.bytes);
    return settle_pending(run);
}

// The random part keeps a snapshot that a user has named from being taken for the pending one.
static void choose_name(const struct run *run, struct text *name)
{
    char stamp[32];
    struct tm utc;
    uint16_t random;
    CHECK(strftime(stamp, sizeof(stamp), "%Y%m%dT%H%M%SZ",
                   gmtime_r(&(time_t){(time_t)run->now}, &utc)) > 0);
    CHECK(getrandom(&random, sizeof(random), 0) == sizeof(random));
    text_add(name, "%s-%s-%04x", json_text(run->record, "name"), stamp, random);
}

static bool create_with_lunfs(const struct run *run, const char *name)
{
    REVERT_LOCKS(locks);
    return revert_locks_take(&locks, run->path, run->message) && ask_lunfs(run, "create", name);
}

static bool create(const struct run *run)
{
    TEXT(name, NAME_MAX + 1);
    choose_name(run, &name);
    struct persistent_id id;
    if (!read_id(run, &id))
        return false;
    json_add_text(run->record, "pending", name.bytes);
    json_add_number(run->record, "last_attempt", run->now);
    if (!schedule_save(run->schedule, run->message)) {
        json_object_object_del(run->record, "pending");
        return false;
    }
    const char *const *of_vm =
        CHILD_ARGUMENTS("lunvm", "snapshot", "create", run->path, name.bytes, "--id", id.text);
    enum outcome outcome = run->is_vm ? run_program(run, of_vm, run->message) : NOT_INSTALLED;
    if (outcome == NOT_INSTALLED && run->is_vm)
        text_add(run->message, ", so the snapshot is crash-consistent");
    bool is_made =
        outcome == NOT_INSTALLED ? create_with_lunfs(run, name.bytes) : outcome == SUCCEEDED;
    return settle_pending(run) && is_made;
}

// From the newest to the oldest, so that snapshots that are gone do not count.
static bool prune(const struct run *run)
{
    struct json_object *snapshots = json_object_object_get(run->record, "snapshots");
    uint64_t kept = 0;
    bool is_pruned = true;
    for (size_t i = json_object_array_length(snapshots); i-- > 0;) {
        struct json_object *entry = json_object_array_get_idx(snapshots, i);
        const char *name = json_text(entry, "name");
        TEXT(identity, IDENTITY_BYTES);
        if (!identify(run, name, &identity))
            return false;
        // Older releases recorded no birth time on Linux before 6.6. The name has a random part.
        bool is_ours = identity.length > 0 &&
                       file_identity_texts_may_match(identity.bytes, json_text(entry, "identity"));
        if (is_ours && kept++ < json_number(run->record, "keep"))
            continue;
        if (!is_ours || ask_lunfs(run, "delete", name))
            json_object_array_del_idx(snapshots, i, 1);
        else
            is_pruned = false;
    }
    return is_pruned;
}

// After an `rm`, or once the directory is a replica, empty snapshots would displace the useful
// ones.
static bool check_not_emptied(const struct run *run)
{
    unsigned count = json_count(run->record, "snapshots");
    if (count == 0 ||
        !tool_is_emptied(run->folder,
                         json_text(json_element(run->record, "snapshots", count - 1), "name")))
        return true;
    text_add(run->message, "the directory has become empty, so its snapshots are kept as they are");
    return false;
}

static bool take_snapshot(struct run *run)
{
    if (schedule_find_tie(run->schedule) != SCHEDULE_AT_HOME) {
        text_add(run->message, "the VM was deleted, or moved to a volume that is not mounted here");
        return false;
    }
    schedule_tie(run->schedule);
    CLEANUP_CLOSE int volume = open(run->schedule->store->mount, O_PATH | O_DIRECTORY | O_CLOEXEC);
    CLEANUP_CLOSE int folder =
        path_beneath_open(volume, json_text(run->record, "directory"), O_PATH | O_DIRECTORY, 0);
    if (folder < 0) {
        text_add(run->message, "%s", path_beneath_error_text(folder));
        return false;
    }
    run->folder = folder;
    run->is_vm = faccessat(folder, "vm.json", F_OK, AT_SYMLINK_NOFOLLOW) == 0;
    if (!take_over(run))
        return false;
    const struct job_times times = times_of(run->record);
    if (job_is_ahead(&times, run->now)) {
        text_add(run->message, "the last snapshot is dated in the future; correct the clocks of "
                               "all nodes, and add the schedule again");
        return false;
    }
    bool is_wanted = run->now >= job_next_period(&times);
    if (is_wanted && !check_not_emptied(run))
        return false;
    // Also without a new one: a lower limit must free space on a volume that is too full for it.
    bool is_created = !is_wanted || create(run);
    return prune(run) && is_created;
}

// --- runs ----------------------------------------------------------------------------------------

// A failure that lasts is posted once an hour. The time before which it is not posted again is the
// lock file's modification time, which also a full volume can store.
static void report_failure(const struct run *run)
{
    struct stat lock;
    const struct timespec times[] = {{.tv_nsec = UTIME_OMIT},
                                     {.tv_sec = (time_t)run->now + EVENT_EVERY_S}};
    const char *id = json_string(run->record, "id");
    TEXT(sentence, PATH_MAX + MESSAGE_BYTES);
    text_add(&sentence, "snapshot schedule %s of %s has failed: %s", json_text(run->record, "name"),
             run->path, run->message->bytes);
    tool_fail(TOOL_EXIT_FAILURE, "%s", sentence.bytes);
    if (fstat(run->schedule->lock, &lock) == 0 && lock.st_mtime > time(NULL) + 1 &&
        lock.st_mtime <= times[1].tv_sec + RETRY_S)
        return;
    futimens(run->schedule->lock, times);
    command_event_step(
        run->schedule->store->mount,
        &(struct event_post){.kind = "schedule.failed",
                             .message = sentence.bytes,
                             .vm = run->is_vm || id != NULL ? basename(run->path) : NULL,
                             .vm_id = id,
                             .user = "",
                             .level = EVENT_ERROR});
}

static bool run_locked(struct schedule *schedule, uint64_t now)
{
    char node[HOST_NAME_MAX + 1] = "";
    TEXT(path, 2 * PATH_MAX);
    TEXT(message, MESSAGE_BYTES);
    TEXT(of_saving, MESSAGE_BYTES);
    schedule_add_path(schedule, &path);
    struct run run = {schedule, schedule->record, path.bytes, -1, now, false, &message};
    bool is_done = take_snapshot(&run);
    gethostname(node, sizeof(node) - 1);
    if (*json_text(run.record, "pending") == '\0')
        json_add_number(run.record, "last_attempt", now);
    json_add_text(run.record, "node", node);
    json_add_text(run.record, "message", message.bytes);
    json_add_flag(run.record, "failed", !is_done);
    if (!schedule_save(schedule, &of_saving) && is_done) {
        run.message = &of_saving;
        is_done = false;
    }
    if (is_done)
        futimens(schedule->lock, NULL);
    else
        report_failure(&run);
    return is_done;
}

static bool run_if_due(struct schedule *schedule, bool follows, struct text *why);

static bool run_moved(const char *path, const char *name, struct text *why)
{
    CLEANUP_PATHS struct paths volume = {.count = 0};
    struct schedule_store store;
    struct schedule schedule = {.lock = -1};
    mount_type_find_volume(path, &volume);
    if (volume.count == 0)
        return true;
    const char *mount = volume.each[0];
    bool is_done = schedule_store_open(&store, mount, false, why) &&
                   schedule_find(&schedule, &store, path + strlen(mount) + 1, name, false, why) &&
                   run_if_due(&schedule, false, why);
    schedule_deinit(&schedule);
    schedule_store_close(&store);
    return is_done;
}

// A VM that is not found is reported by the run.
static bool follow_and_run(struct schedule *schedule, uint64_t now, struct text *why)
{
    char path[PATH_MAX];
    struct persistent_id id;
    TEXT(former, 2 * PATH_MAX);
    TEXT(name, NAME_MAX + 1);
    TEXT(ignored, 1);
    schedule_add_path(schedule, &former);
    text_add(&name, "%s", json_text(schedule->record, "name"));
    if (schedule_find_tie(schedule) != SCHEDULE_ASTRAY ||
        !tool_locate_read(schedule->record, &id) || !tool_locate(&id, former.bytes, path, &ignored))
        return run_locked(schedule, now);
    return schedule_move(schedule, path, why) && run_moved(path, name.bytes, why);
}

// The record is read again under the lock: another node may just have taken the snapshot.
static bool run_if_due(struct schedule *schedule, bool follows, struct text *why)
{
    if (!schedule_load(schedule, why))
        return false;
    if (!is_due(schedule->record, (uint64_t)time(NULL)) ||
        schedule_find_tie(schedule) == SCHEDULE_COPIED)
        return true;
    bool is_busy;
    if (!schedule_try_lock(schedule, &is_busy, why))
        return is_busy;
    uint64_t now = (uint64_t)time(NULL);
    if (!schedule_load(schedule, why))
        return false;
    return !is_due(schedule->record, now) ||
           (follows ? follow_and_run(schedule, now, why) : run_locked(schedule, now));
}

static bool run_volume(const char *mount)
{
    struct schedule_store store;
    CLEANUP_PATHS struct paths ids = {.count = 0};
    TEXT(of_store, TOOL_TREE_WHY_BYTES);
    bool is_good = schedule_store_open(&store, mount, false, &of_store) &&
                   schedule_store_list(&store, &ids, &of_store);
    if (!is_good)
        tool_fail(TOOL_EXIT_FAILURE, "%s", of_store.bytes);
    for (size_t i = 0; i < ids.count; i++) {
        struct schedule schedule;
        TEXT(why, TOOL_TREE_WHY_BYTES);
        schedule_init(&schedule, &store, ids.each[i]);
        bool is_done = run_if_due(&schedule, true, &why);
        if (!is_done && why.length > 0)
            tool_fail(TOOL_EXIT_FAILURE, "%s", why.bytes);
        is_good = is_good && is_done;
        schedule_deinit(&schedule);
    }
    if (store.folder.fd >= 0)
        volume_cache_renew(&schedule_cache, mount, true);
    schedule_store_close(&store);
    return is_good;
}

// While one volume keeps its process waiting, the others get their next turns.
const struct due_jobs schedule_jobs = {
    .list = tool_list_job_volumes, .run = run_volume, .again_s = 60};
