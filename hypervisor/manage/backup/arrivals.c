// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/backup/arrivals.h"

#include <fcntl.h>
#include <grp.h>
#include <stdio.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/crc32c.h"
#include "base/host/clock.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/memory.h"
#include "fs/protocol/file_identity.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/backup/pruned.h"
#include "hypervisor/manage/backup/series.h"
#include "hypervisor/manage/places/place_restic.h"
#include "hypervisor/storage/restic/restic_snapshots.h"
#include "hypervisor/storage/restoring/backup_chain.h"

#define ASIDE     ".set-aside-"
#define SETTINGS  "settings"
#define SNAPSHOTS "snapshots"

enum { NS_PER_S = 1000000000, ARRIVALS_STEP = 256, DECIMAL = 10, DAY_S = 86400, GAPS_MIN = 4 };

// --- the place -----------------------------------------------------------------------------------

static bool has_entry(const struct json_folder *folder, const char *name)
{
    return faccessat(folder->descriptor, name, F_OK, AT_SYMLINK_NOFOLLOW) == 0;
}

static uint64_t to_ns(struct timespec time)
{
    return (uint64_t)time.tv_sec * NS_PER_S + (uint64_t)time.tv_nsec;
}

// `rclone mount` answers the question for a birth time with EIO. The ctime is never earlier.
bool arrivals_read_time(const struct json_folder *folder, const char *name,
                        struct arrival_time *found, struct text *why)
{
    struct file_identity identity = {.inode = 0};
    struct stat status = {.st_mode = 0};
    CLEANUP_CLOSE int file = openat(folder->descriptor, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    bool is_read = file >= 0 && fstat(file, &status) == 0;
    bool has_birth =
        is_read && file_identity_read(file, &identity) == 0 && file_identity_has_birth(&identity);
    *found = (struct arrival_time){to_ns(has_birth ? identity.born : status.st_ctim),
                                   to_ns(has_birth ? identity.born : status.st_mtim),
                                   status.st_mode & S_IFMT};
    return is_read || json_folder_fail(folder, name, why);
}

bool arrivals_open_folder(const struct json_folder *place, const char *name,
                          struct json_folder *folder, struct paths *names, struct text *why)
{
    struct arrival_time found;
    return arrivals_read_time(place, name, &found, why) &&
           (found.type != S_IFDIR || (json_folder_open(folder, place, name, false, why) &&
                                      json_folder_list(folder, names, why)));
}

bool arrivals_remove_tree(const struct json_folder *place, const char *name, struct text *why)
{
    errno = -path_beneath_remove_tree(place->descriptor, name, NULL);
    return errno == 0 || json_folder_fail(place, name, why);
}

// A client can add the sign of the other kind, but not before the place was made.
static bool open_place(const char *directory, struct json_folder *place, struct paths *names,
                       bool *is_share, struct text *why)
{
    struct arrival_time mark = {.time_ns = UINT64_MAX}, config = mark;
    text_copy(place->path, sizeof(place->path), directory);
    place->descriptor = path_named_open(directory, O_RDONLY | O_DIRECTORY, 0);
    if (place->descriptor < 0)
        return json_folder_fail(place, "", why);
    if ((has_entry(place, PLACE_MARK) && !arrivals_read_time(place, PLACE_MARK, &mark, why)) ||
        (has_entry(place, "config") && has_entry(place, "keys") &&
         !arrivals_read_time(place, "config", &config, why)))
        return false;
    *is_share = mark.type == S_IFREG && mark.time_ns < config.time_ns;
    if (*is_share || config.type == S_IFREG)
        return json_folder_list(place, names, why);
    text_fail(why, CODE_PLACE, "%s is neither a share for backups nor a repository of restic",
              directory);
    return false;
}

// --- listing -------------------------------------------------------------------------------------

// NULL also for what is no regular file.
static struct arrival *enter(struct arrivals *all, const struct json_folder *folder,
                             const char *file, const char *group, struct text *why)
{
    struct arrival_time time;
    if (!arrivals_read_time(folder, file, &time, why) || time.type != S_IFREG)
        return NULL;
    struct arrival found = {.time_ns = time.time_ns};
    text_copy(found.file, sizeof(found.file), file);
    text_copy(found.group, sizeof(found.group), group);
    if (all->count % ARRIVALS_STEP == 0)
        all->each = memory_resize(all->each, all->count + ARRIVALS_STEP, sizeof(*all->each));
    all->each[all->count] = found;
    return &all->each[all->count++];
}

// The name is CLUSTER.NUMBER.json.
static void make_settings(struct arrival *arrival)
{
    char *dot = strchrnul(arrival->group, '.');
    arrival->is_settings = true;
    arrival->number = strtoull(dot + (*dot != '\0'), NULL, DECIMAL);
    *dot = '\0';
}

static uint32_t hash(const char *snapshot)
{
    return *snapshot != '\0' ? crc32c(0, snapshot, strlen(snapshot)) | 1 : 0;
}

static void describe(struct arrival *arrival, struct json_object *about)
{
    text_copy(arrival->vm, sizeof(arrival->vm), json_text(about, "vm"));
    arrival->number = json_number(about, "number");
    arrival->id = hash(json_text(about, "id"));
    arrival->follows = hash(json_text(about, "follows"));
}

static void read_links(struct arrival *arrival, const struct json_folder *folder)
{
    struct backup_input input;
    TEXT(path, 2 * PATH_MAX);
    TEXT(problem, 1); // such a file stays as a damaged one does, and with all before it
    text_add(&path, "%s/%s", folder->path, arrival->file);
    arrival->is_damaged = !backup_input_open(&input, path.bytes, &problem);
    if (!arrival->is_damaged) {
        arrival->snapshot = hash(input.snapshot);
        arrival->since = hash(input.since);
        arrival->alias = hash(input.alias);
        describe(arrival, input.about);
    }
    backup_input_close(&input);
}

static bool list_folder(const struct json_folder *place, const char *name, struct arrivals *all,
                        struct text *why)
{
    CLEANUP_PATHS struct paths files = {.count = 0};
    JSON_FOLDER(folder);
    bool is_settings = strcmp(name, SETTINGS) == 0;
    if (!is_settings && !series_is_id(name))
        return true;
    arrivals_open_folder(place, name, &folder, &files, why);
    for (size_t i = 0; i < files.count && why->length == 0; i++) {
        const char *file = files.each[i], *ending = strrchr(file, '.') ?: "";
        if (*file == '.' || strcmp(ending, is_settings ? ".json" : SERIES_STREAM) != 0)
            continue;
        struct arrival *arrival = enter(all, &folder, file, is_settings ? file : name, why);
        if (arrival != NULL && is_settings)
            make_settings(arrival);
        else if (arrival != NULL)
            read_links(arrival, &folder);
    }
    return why->length == 0;
}

static bool list_snapshots(const struct json_folder *place, const struct restic *restic,
                           struct arrivals *all, struct text *why)
{
    JSON_FOLDER(folder);
    CLEANUP_JSON struct json_object *listed = restic_snapshots_list(restic, why);
    if (listed == NULL ||
        (json_length(listed) > 0 && !json_folder_open(&folder, place, SNAPSHOTS, false, why)))
        return false;
    for (size_t i = 0; i < json_length(listed) && why->length == 0; i++) {
        struct json_object *about = json_at(listed, i);
        const char *series = json_string(about, "series");
        struct arrival *arrival = enter(all, &folder, json_text(about, "restic_id"),
                                        series ?: json_text(about, SETTINGS), why);
        if (arrival != NULL && series == NULL)
            make_settings(arrival);
        else if (arrival != NULL)
            describe(arrival, about);
    }
    return why->length == 0;
}

// --- what stays ----------------------------------------------------------------------------------

static int compare_groups(const struct arrival *a, const struct arrival *b)
{
    return a->is_settings != b->is_settings ? a->is_settings - b->is_settings
                                            : strcmp(a->group, b->group);
}

static int by_group_and_time(const void *one, const void *other)
{
    const struct arrival *a = one, *b = other;
    return compare_groups(a, b) ?: ((a->time_ns > b->time_ns) - (a->time_ns < b->time_ns))
                                ?: strverscmp(a->file, b->file);
}

// Any file can claim to be the base, so all that do stay. If the base is unknown, all before stay.
static bool keep_bases(struct arrival *each, size_t count, size_t index)
{
    const struct arrival *kept = &each[index];
    bool has_base = false, has_changed = false;
    for (size_t i = 0; kept->since != 0 && i < count; i++) {
        if (each[i].is_damaged ||
            (each[i].snapshot != kept->since && each[i].snapshot != kept->alias))
            continue;
        has_base = true;
        has_changed |= each[i].is_expired;
        each[i].is_expired = false;
    }
    for (size_t i = 0; (kept->is_damaged || (kept->since != 0 && !has_base)) && i < index; i++) {
        has_changed |= each[i].is_expired;
        each[i].is_expired = false;
    }
    return has_changed;
}

static int latest_first(const void *one, const void *other)
{
    const struct arrival *a = one, *b = other;
    return (a->time_ns < b->time_ns) - (a->time_ns > b->time_ns);
}

// The server's own clock can jump. So the time from one arrival of the place to the next, or to
// now, counts as a day or a quarter of the age at most.
static uint64_t find_young(struct arrivals *all, uint64_t age_s)
{
    uint64_t later_s = clock_now_s(CLOCK_REALTIME),
             gap_max_s = MAX(age_s / GAPS_MIN, (uint64_t)DAY_S);
    qsort(all->each, all->count, sizeof(*all->each), latest_first);
    for (size_t i = 0; i < all->count; i++) {
        uint64_t time_s = MIN(all->each[i].time_ns / NS_PER_S, later_s);
        uint64_t gap_s = MIN(later_s - time_s, gap_max_s);
        if (gap_s >= age_s)
            return time_s + gap_s - age_s + 1;
        age_s -= gap_s;
        later_s = time_s;
    }
    return 0;
}

static bool is_young(const struct arrivals *all, uint64_t time_ns)
{
    return time_ns / NS_PER_S >= all->young_s;
}

// A failed run of restic can leave a snapshot that lacks data. One is known to be whole only if a
// later one follows it.
static void keep_followed(const struct arrivals *all, struct arrival *each, size_t count)
{
    CLEANUP_FREE bool *needs_former = memory_new(count * sizeof(*needs_former));
    for (size_t i = 0; i < count; i++) {
        bool is_followed = false;
        for (size_t j = 0; !each[i].is_expired && j < count; j++)
            is_followed |= each[j].follows == each[i].id;
        needs_former[i] = !each[i].is_expired && each[i].follows != 0 &&
                          (!is_followed || is_young(all, each[i].time_ns));
    }
    for (size_t i = 0; i < count; i++) {
        for (size_t j = 0; needs_former[i] && j < count; j++)
            each[j].is_expired &= each[j].id != each[i].follows;
    }
}

// A copy of the place has arrived in any order.
static void keep_highest(struct arrival *each, size_t count)
{
    size_t highest = 0;
    for (size_t i = 0; i < count; i++)
        highest = each[i].number >= each[highest].number ? i : highest;
    each[highest].is_expired = false;
}

// No rule counts backups, so a flood takes the place of one backup for each day, week and month
// that it lasts. The chains are not those of the order of arrival, which a forged full backup
// would cut.
static void judge_group(const struct arrivals *place, struct arrival *each, size_t count,
                        const struct expiry_wish *wish)
{
    CLEANUP_FREE struct retention_backup *all = memory_new(count * sizeof(*all));
    uint64_t now = clock_now_s(CLOCK_REALTIME);
    struct retention_policy policy = {
        .last = 1, .rhythm.interval_s = UINT32_MAX, .least_age_s = wish->age_s};
    memcpy(policy.periods, wish->periods, sizeof(policy.periods));
    for (size_t i = 0; i < count; i++)
        all[i] = (struct retention_backup){
            .is_full = true, .is_damaged = each[i].is_damaged, .time = each[i].time_ns / NS_PER_S};
    retention_apply(all, count, &policy, &(struct clock_facts){.now = now, .steady_s = now});
    for (size_t i = 0; i < count; i++)
        each[i].is_expired =
            all[i].is_expired && i + 1 < count && !is_young(place, each[i + 1].time_ns);
    keep_highest(each, count);
    keep_followed(place, each, count);
    for (bool has_changed = true; has_changed;) {
        has_changed = false;
        for (size_t i = count; i-- > 0;)
            has_changed |= !each[i].is_expired && keep_bases(each, count, i);
    }
}

static void judge(struct arrivals *all, const struct expiry_wish *wish)
{
    if (all->count == 0)
        return;
    all->young_s = find_young(all, wish->age_s);
    qsort(all->each, all->count, sizeof(*all->each), by_group_and_time);
    for (size_t first = 0, end = 0; first < all->count; first = end) {
        while (end < all->count && compare_groups(&all->each[first], &all->each[end]) == 0)
            end++;
        judge_group(all, &all->each[first], end - first, wish);
    }
}

// --- expiring ------------------------------------------------------------------------------------

// A share that removes no name keeps the hidden one of a draft beside the file's own.
static bool remove_drafts(const struct json_folder *place, const char *name,
                          const struct arrivals *all, struct text *why)
{
    CLEANUP_PATHS struct paths files = {.count = 0};
    JSON_FOLDER(folder);
    bool is_done = (strcmp(name, SETTINGS) != 0 && !series_is_id(name)) ||
                   arrivals_open_folder(place, name, &folder, &files, why);
    for (size_t i = 0; is_done && i < files.count; i++) {
        const char *file = files.each[i];
        struct arrival_time found;
        if (*file == '.')
            is_done = arrivals_read_time(&folder, file, &found, why) &&
                      (found.type != S_IFREG || is_young(all, found.time_ns) ||
                       json_folder_remove(&folder, file, why));
    }
    return is_done;
}

// An increment goes before its base.
static bool expire_share(const struct json_folder *place, const struct paths *names,
                         const struct expiry_wish *wish, struct arrivals *all, struct text *why)
{
    for (size_t i = 0; i < names->count; i++) {
        if (!list_folder(place, names->each[i], all, why))
            return false;
    }
    judge(all, wish);
    for (size_t i = 0; !wish->is_dry_run && i < names->count; i++) {
        if (!remove_drafts(place, names->each[i], all, why))
            return false;
    }
    for (size_t i = all->count; !wish->is_dry_run && i-- > 0;) {
        const struct arrival *arrival = &all->each[i];
        JSON_FOLDER(folder);
        if (arrival->is_expired &&
            (!json_folder_open(&folder, place, arrival->is_settings ? SETTINGS : arrival->group,
                               false, why) ||
             !json_folder_remove(&folder, arrival->file, why)))
            return false;
    }
    return true;
}

static bool become_owner(const struct json_folder *place, struct text *why)
{
    struct stat status;
    return (fstatat(place->descriptor, "config", &status, AT_SYMLINK_NOFOLLOW) == 0 &&
            (status.st_uid == geteuid() || (setgroups(0, NULL) == 0 && setgid(status.st_gid) == 0 &&
                                            setuid(status.st_uid) == 0))) ||
           json_folder_fail(place, "", why);
}

static bool expire_pruned(const struct json_folder *place, const struct paths *names,
                          const struct arrivals *all, struct text *why)
{
    for (size_t i = 0; i < names->count; i++) {
        struct arrival_time made;
        if (strncmp(names->each[i], PRUNED_PREFIX, strlen(PRUNED_PREFIX)) == 0 &&
            (!arrivals_read_time(place, names->each[i], &made, why) ||
             (!is_young(all, made.time_ns) && !arrivals_remove_tree(place, names->each[i], why))))
            return false;
    }
    return true;
}

// It prunes in any case, because the cluster cannot remove what a failed backup has left.
static bool expire_restic(const struct json_folder *place, const struct paths *names,
                          const struct expiry_wish *wish, struct arrivals *all, struct text *why)
{
    CLEANUP_PATHS struct paths expired = {.count = 0};
    PLACE(keyed);
    struct restic restic = place_restic(&keyed);
    bool is_direct = wish->restic.where == NULL;
    restic.address = is_direct ? place->path : keyed.path;
    restic.directory = is_direct ? place->descriptor : 0;
    restic.has_no_cache = true;
    if (!(is_direct ? place_restic_read_key(&keyed, wish->restic.key_file, why) &&
                          become_owner(place, why)
                    : place_restic_define(&keyed, &wish->restic, why)) ||
        !list_snapshots(place, &restic, all, why))
        return false;
    judge(all, wish);
    for (size_t i = 0; i < all->count; i++) {
        if (all->each[i].is_expired)
            paths_add(&expired, all->each[i].file);
    }
    return wish->is_dry_run || (expire_pruned(place, names, all, why) &&
                                restic_snapshots_forget(&restic, &expired, why) &&
                                (is_direct ? pruned_make(place, &restic, &all->pruned_count, why)
                                           : restic_snapshots_prune(&restic, why)));
}

bool arrivals_expire(const struct expiry_wish *wish, struct arrivals *all, struct text *why)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    JSON_FOLDER(place);
    bool is_share = false;
    if (!open_place(wish->directory, &place, &names, &is_share, why))
        return false;
    if (is_share != (wish->restic.key_file == NULL)) {
        text_fail(why, CODE_SETTING, "%s is a %s --key-file", place.path,
                  is_share ? "share, and takes no" : "repository of restic, and needs");
        return false;
    }
    for (size_t i = 0; i < names.count && !wish->is_dry_run; i++) {
        if (strncmp(names.each[i], ASIDE, strlen(ASIDE)) != 0)
            continue;
        text_fail(why, CODE_PLACE,
                  "%s/%s may need data that would be deleted; remove it, or move its files back",
                  place.path, names.each[i]);
        return false;
    }
    return is_share ? expire_share(&place, &names, wish, all, why)
                    : expire_restic(&place, &names, wish, all, why);
}

// --- setting aside -------------------------------------------------------------------------------

// restic gives up after 20 keys that do not fit. A share's reader takes any directory with a
// catalog for a series.
static bool describes_backups(const struct json_folder *place, bool is_share, const char *name)
{
    TEXT(catalog, PATH_MAX);
    text_add(&catalog, "%s/" SERIES_CATALOG, name);
    if (!is_share)
        return strcmp(name, SNAPSHOTS) == 0 || strcmp(name, "keys") == 0 ||
               strcmp(name, "index") == 0 || strcmp(name, "locks") == 0;
    return strcmp(name, SETTINGS) == 0 || series_is_id(name) ||
           (*name != '.' && has_entry(place, catalog.bytes));
}

static bool move(const struct json_folder *from, const char *name, const struct json_folder *to,
                 size_t *count, struct text *why)
{
    ++*count;
    return renameat(from->descriptor, name, to->descriptor, name) == 0 ||
           json_folder_fail(from, name, why);
}

static bool move_later(const struct json_folder *place, const char *name, uint64_t limit_ns,
                       const struct json_folder *aside, size_t *count, struct text *why)
{
    CLEANUP_PATHS struct paths files = {.count = 0};
    JSON_FOLDER(from);
    JSON_FOLDER(to);
    if (!arrivals_open_folder(place, name, &from, &files, why))
        return false;
    if (from.descriptor < 0)
        return move(place, name, aside, count, why);
    for (size_t i = 0; i < files.count; i++) {
        struct arrival_time found;
        if (!arrivals_read_time(&from, files.each[i], &found, why))
            return false;
        if ((strcmp(name, "index") == 0 ? found.linked_ns : found.time_ns) >= limit_ns &&
            ((to.descriptor < 0 && !json_folder_open(&to, aside, name, true, why)) ||
             !move(&from, files.each[i], &to, count, why)))
            return false;
    }
    return true;
}

// A pruning replaces the index, and what it has replaced may be gone. A new one would also take in
// what an intruder has planted, so that step is the administrator's.
static bool check_index(const struct json_folder *place, const char *aside, struct text *why)
{
    CLEANUP_PATHS struct paths index = {.count = 0}, snapshots = {.count = 0};
    JSON_FOLDER(index_folder);
    JSON_FOLDER(snapshot_folder);
    if (!arrivals_open_folder(place, "index", &index_folder, &index, why) ||
        !arrivals_open_folder(place, SNAPSHOTS, &snapshot_folder, &snapshots, why))
        return false;
    if (index.count == 0 && snapshots.count > 0)
        text_fail(why, CODE_PLACE,
                  "the later files are in %s, but no index is as old as that; run `restic "
                  "rebuild-index` before you recover",
                  aside);
    return why->length == 0;
}

bool arrivals_set_aside(const char *directory, uint64_t time_ns, struct text *aside, size_t *count,
                        size_t *returned_count, struct text *why)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    JSON_FOLDER(place);
    JSON_FOLDER(folder);
    char id[PLACE_ID_BYTES];
    bool is_share = false;
    TEXT(name, NAME_MAX);
    place_make_id(id);
    text_add(&name, ASIDE "%s", id);
    bool is_done = open_place(directory, &place, &names, &is_share, why) &&
                   json_folder_open(&folder, &place, name.bytes, true, why);
    for (size_t i = 0; is_done && !is_share && i < names.count; i++)
        is_done = strncmp(names.each[i], PRUNED_PREFIX, strlen(PRUNED_PREFIX)) != 0 ||
                  pruned_put_back(&place, names.each[i], time_ns, returned_count, why);
    for (size_t i = 0; is_done && i < names.count; i++)
        is_done = !describes_backups(&place, is_share, names.each[i]) ||
                  move_later(&place, names.each[i], time_ns, &folder, count, why);
    text_add(aside, "%s", folder.path);
    if (*count == 0)
        unlinkat(place.descriptor, name.bytes, AT_REMOVEDIR);
    return is_done && (syncfs(place.descriptor) == 0 || json_folder_fail(&place, "", why)) &&
           (is_share || check_index(&place, aside->bytes, why));
}
