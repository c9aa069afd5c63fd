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
#include "base/memory.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/protocol/command_event.h"
#include "fs/protocol/persistent_id.h"
#include "fs/protocol/promises/host_clocks.h"
#include "fs/schedule/revert_locks.h"
#include "fs/schedule/schedule_cache.h"
#include "fs/schedule/schedule_find.h"
#include "fs/schedule/schedule_takeover.h"
#include "fs/trees/tool_emptied.h"
#include "fs/trees/tool_tree_lock.h"

#define TIME_FORMAT "%Y%m%dT%H%M%SZ"

enum { RETRY_S = 300, EVENT_EVERY_S = 3600, MESSAGE_BYTES = 2048, IDENTITY_BYTES = 64 };

struct run {
    struct schedule *schedule;
    struct json_object *record;
    const char *path, *mount;
    int folder; // of `path`
    uint64_t now;
    bool is_vm;
    struct text *message; // why it has failed, or what lunvm has said
};

static struct job_times times_of(struct json_object *record)
{
    return (struct job_times){
        .rhythm = {.interval_s = json_number(record, "interval_seconds")},
        .retry_s = RETRY_S,
        .added = json_number(record, "added"),
        .attempt = json_number(record, "last_attempt"),
        .success = json_number(record, "last_success"),
        .has_failed = json_flag(record, "failed"),
        .others = job_other_runs_decode(json_object_object_get(record, JOB_OTHER_RUNS)),
    };
}

uint64_t schedule_due_time(struct json_object *record)
{
    const struct job_times times = times_of(record);
    return job_due_time(&times, (uint64_t)time(NULL));
}

static bool is_due(struct json_object *record, uint64_t now)
{
    const struct job_times times = times_of(record);
    return record != NULL &&
           (*json_text(record, "pending") != '\0' || job_next_time(&times, now) <= now);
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
    CHECK(strftime(stamp, sizeof(stamp), TIME_FORMAT, gmtime_r(&(time_t){(time_t)run->now}, &utc)) >
          0);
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

// Snapshots that are gone must not count.
static bool forget_missing(const struct run *run, struct json_object *snapshots)
{
    for (size_t i = json_length(snapshots); i-- > 0;) {
        struct json_object *entry = json_at(snapshots, i);
        TEXT(identity, IDENTITY_BYTES);
        if (!identify(run, json_text(entry, "name"), &identity))
            return false;
        // Older releases recorded no birth time on Linux before 6.6. The name has a random part.
        if (identity.length == 0 ||
            !file_identity_texts_may_match(identity.bytes, json_text(entry, "identity")))
            json_object_array_del_idx(snapshots, i, 1);
    }
    return true;
}

// The date that choose_name has put into it, or 0.
static uint64_t time_of_name(const char *name)
{
    size_t length = strlen(name), suffix = strlen("20300101T000000Z-0000");
    struct tm utc = {0};
    return length >= suffix && strptime(name + length - suffix, TIME_FORMAT, &utc) != NULL
               ? (uint64_t)timegm(&utc)
               : 0;
}

static bool prune(const struct run *run)
{
    struct json_object *snapshots = json_object_object_get(run->record, "snapshots");
    const struct retention_policy policy = {.last = json_number(run->record, "keep"),
                                            .rhythm = times_of(run->record).rhythm};
    struct host_clocks clocks = {.asked_ms = 0};
    bool is_pruned = true;
    if (!forget_missing(run, snapshots))
        return false;
    size_t count = json_length(snapshots);
    CLEANUP_FREE struct retention_backup *all = memory_new((count + 1) * sizeof(*all));
    for (size_t i = 0; i < count; i++)
        all[i] = (struct retention_backup){
            .is_full = true, .time = time_of_name(json_text(json_at(snapshots, i), "name"))};
    const struct clock_facts *facts = host_clocks_read(&clocks, run->mount);
    retention_apply(all, count, &policy, facts);
    json_add_text(run->record, "retention_hold", retention_find_hold(all, count, &policy, facts));
    for (size_t i = count; i-- > 0;) {
        if (!all[i].is_expired)
            continue;
        if (ask_lunfs(run, "delete", json_text(json_at(snapshots, i), "name")))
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

static bool is_its_directory(const struct run *run, int folder)
{
    struct persistent_id id;
    return *json_text(run->record, "id") == '\0' ||
           (persistent_id_read(folder, &id) == 0 &&
            strcmp(id.text, json_text(run->record, "id")) == 0);
}

static bool take_snapshot(struct run *run)
{
    const char *rest = run->path + strlen(run->mount);
    CLEANUP_CLOSE int volume = open(run->mount, O_PATH | O_DIRECTORY | O_CLOEXEC);
    CLEANUP_CLOSE int folder =
        path_beneath_open(volume, *rest != '\0' ? rest + 1 : ".", O_PATH | O_DIRECTORY, 0);
    if (!is_its_directory(run, folder)) {
        text_add(run->message, "the VM was deleted, or moved to a volume that is not mounted here");
        return false;
    }
    if (folder < 0) {
        text_add(run->message, "%s", path_beneath_error_text(folder));
        return false;
    }
    run->folder = folder;
    run->is_vm = faccessat(folder, "vm.json", F_OK, AT_SYMLINK_NOFOLLOW) == 0;
    if (!take_over(run))
        return false;
    const struct job_times times = times_of(run->record);
    bool is_wanted = run->now >= job_due_time(&times, run->now);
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
    command_event_step(run->mount, &(struct event_post){
                                       .kind = "schedule.failed",
                                       .message = sentence.bytes,
                                       .vm = run->is_vm || id != NULL ? basename(run->path) : NULL,
                                       .vm_id = id,
                                       .user = "",
                                       .level = EVENT_ERROR});
}

static bool run_locked(struct schedule *schedule, const char *path, uint64_t now)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    char node[HOST_NAME_MAX + 1] = "";
    TEXT(message, MESSAGE_BYTES);
    TEXT(of_saving, MESSAGE_BYTES);
    mount_type_list_volumes(&volumes);
    const char *mount = paths_find_holder(&volumes, path);
    if (mount == NULL) // another host has that volume
        return true;
    struct run run = {schedule, schedule->record, path, mount, -1, now, false, &message};
    const struct job_times before = times_of(run.record);
    bool is_done = take_snapshot(&run);
    json_object_object_add(run.record, JOB_OTHER_RUNS,
                           job_other_runs_encode(job_note_run(&before, now)));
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

// A path in the store is corrected at once, so that listings need not search, and so that a host
// that has only the VM's former volume leaves the schedule to the others.
static bool has_work(struct schedule *schedule)
{
    char path[PATH_MAX];
    schedule->is_due = is_due(schedule->record, (uint64_t)time(NULL));
    if (schedule_awaits_takeover(schedule))
        return true;
    enum schedule_place place = schedule_locate(schedule, false, path);
    return (place == SCHEDULE_PRESENT && schedule->is_in_store &&
            strcmp(path, json_text(schedule->record, "directory")) != 0) ||
           (place <= SCHEDULE_LOST && schedule->is_due);
}

static bool note_path(struct schedule *schedule, const char *path, struct text *why)
{
    if (!schedule->is_in_store || strcmp(path, json_text(schedule->record, "directory")) == 0)
        return true;
    schedule_set_path(schedule, path);
    if (*json_text(schedule->record, "pending") == '\0') // it may have missed its directory
        json_add_number(schedule->record, "last_attempt", 0);
    return schedule_save(schedule, why);
}

// The record is read again under the lock: another node may just have taken the snapshot.
static bool run_if_due(struct schedule *schedule, struct text *why)
{
    char path[PATH_MAX];
    bool is_busy;
    if (!has_work(schedule))
        return true;
    if (!schedule_try_lock(schedule, &is_busy, why))
        return is_busy;
    if (!schedule_load(schedule, why) || schedule->record == NULL)
        return why->length == 0;
    if (schedule_awaits_takeover(schedule) && schedule_take_over(schedule, why))
        return why->length == 0;
    if (schedule_locate(schedule, true, path) > SCHEDULE_LOST)
        return true;
    if (!note_path(schedule, path, why))
        return false;
    if (schedule->is_in_store || schedule_is_at_its_path(schedule))
        schedule_tie(schedule);
    uint64_t now = (uint64_t)time(NULL);
    return !is_due(schedule->record, now) || run_locked(schedule, path, now);
}

struct turn {
    bool has_schedules, has_failed;
};

static void run_one(void *context, struct schedule *schedule)
{
    struct turn *turn = context;
    TEXT(path, PATH_MAX);
    TEXT(why, TOOL_TREE_WHY_BYTES);
    schedule_add_path(schedule, &path);
    turn->has_schedules = true;
    turn->has_failed |= !run_if_due(schedule, &why);
    if (why.length > 0)
        tool_fail(TOOL_EXIT_FAILURE, "cannot run a snapshot schedule of %s: %s", path.bytes,
                  why.bytes);
}

// The volume's own come first: they do not need the store, and some may move there.
static bool run_volume(const char *mount)
{
    struct turn turn = {.has_failed = false};
    TEXT(why, TOOL_TREE_WHY_BYTES);
    schedule_visit_own(mount, run_one, &turn, &why);
    schedule_visit_store(mount, run_one, &turn, &why);
    if (why.length > 0)
        tool_fail(TOOL_EXIT_FAILURE, "%s", why.bytes);
    volume_cache_renew(&schedule_cache, mount, turn.has_schedules);
    return !turn.has_failed && why.length == 0;
}

// While one volume keeps its process waiting, the others get their next turns.
const struct due_jobs schedule_jobs = {
    .list = tool_list_job_volumes, .run = run_volume, .again_s = 60};
