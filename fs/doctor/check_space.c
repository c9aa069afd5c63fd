// SPDX-License-Identifier: Apache-2.0
// Whether the volume has room, and is undamaged.
#include <errno.h>
#include <limits.h>
#include <string.h>
#include <unistd.h>

#include "base/host/clock.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/client/file_walk.h"
#include "fs/client/tool_lost_data.h"
#include "fs/client/tool_promised.h"
#include "fs/client/tool_thick.h"
#include "fs/doctor/check.h"
#include "fs/protocol/control_client.h"

enum { PERCENT_TIGHT = 75, PERCENT_NEARLY_FULL = 90, PERCENT_FULL = 98 };
enum {
    DISK_MIB_MIN = 32,
    FRAGMENTS_MIN = 256, // and one for each MiB of the disk
    NAMED_MAX = 10,
    SEARCH_MS = 4000,
    UNASKED_FILES_MAX = 2000,
};

#define MAKE_ROOM                                                                                  \
    "Delete files or snapshots, enlarge the LUN and run lunfs grow, or add a LUN with lunfs "      \
    "device add."

// NULL if the check was skipped.
static struct json_object *get_space(const struct volume_facts *volume)
{
    struct json_object *space = volume_facts_answer(volume, "df");
    if (json_number(space, "size_bytes") > 0)
        return space;
    check_finding(CHECK_SKIPPED, "the daemon cannot report the free space now");
    return NULL;
}

static unsigned percent_used(struct json_object *space)
{
    double size = (double)json_number(space, "size_bytes");
    return (unsigned)(100 * (size - (double)json_number(space, "available_bytes")) / size);
}

static void check_full(const struct host_facts *host, const struct volume_facts *volume)
{
    struct json_object *space = get_space(volume);
    TEXT(available, 32);
    (void)host;
    if (space == NULL || percent_used(space) < PERCENT_NEARLY_FULL)
        return;
    text_add_size(&available, json_number(space, "available_bytes"));
    check_finding(percent_used(space) >= PERCENT_FULL ? CHECK_ERROR : CHECK_WARNING,
                  "the volume is %u%% full, with %s available", percent_used(space),
                  available.bytes);
    check_remedy(MAKE_ROOM);
}

// Looking at a file of a stalled host would start the countdown to that host's fence.
static bool can_walk(const struct volume_facts *volume)
{
    struct json_object *nodes = volume_facts_answer(volume, "nodes");
    for (unsigned i = 0; i < json_count(nodes, "nodes"); i++) {
        if (strcmp(json_text(json_element(nodes, "nodes", i), "state"), "stalled") == 0)
            return false;
    }
    return json_flag(nodes, "running") && json_count(nodes, "why") == 0;
}

struct counting {
    struct file_walk walk; // first
    size_t count;
};

static bool count_files(struct file_walk *walk, const struct walked_directory *,
                        const struct walked_file *, size_t count)
{
    struct counting *counting = (struct counting *)walk;
    counting->count += count;
    return counting->count <= UNASKED_FILES_MAX;
}

static bool count_directory(struct file_walk *walk, struct walked_directory *)
{
    return count_files(walk, NULL, NULL, 1);
}

// The check itself meets any error again, and reports it.
bool check_allows_walk(const struct volume_facts *volume, const char *name)
{
    struct json_object *space = volume_facts_answer(volume, "df");
    struct counting counting = {.walk = {.deadline_ms = clock_now_ms(CLOCK_MONOTONIC) + SEARCH_MS,
                                         .enters = count_directory,
                                         .visit = count_files}};
    if (geteuid() != 0 || !can_walk(volume) || json_number(space, "size_bytes") == 0 ||
        percent_used(space) >= PERCENT_TIGHT)
        return true;
    if (file_walk_run(&counting.walk, volume->directory) != -ETIMEDOUT &&
        counting.count <= UNASKED_FILES_MAX)
        return true;
    check_finding(CHECK_NOTE, "not checked, because the volume has many files");
    check_remedy("Run `lunfs doctor --only %s`.", name);
    return false;
}

// Thin provisioning is usually intended, and snapshots add to the sum, so this is a problem only
// once the volume fills up.
static void report_provisioned(struct json_object *space)
{
    TEXT(provisioned, 32);
    TEXT(size, 32);
    if (json_number(space, "promised_bytes") <= json_number(space, "size_bytes"))
        return;
    text_add_size(&provisioned, json_number(space, "promised_bytes"));
    text_add_size(&size, json_number(space, "size_bytes"));
    check_finding(percent_used(space) >= PERCENT_TIGHT ? CHECK_WARNING : CHECK_NOTE,
                  "the volume is overcommitted: files are provisioned with %s of its %s, and it is "
                  "%u%% full",
                  provisioned.bytes, size.bytes, percent_used(space));
    check_remedy("Thin disks cannot grow once it is full. " MAKE_ROOM);
}

static void check_overcommitted(const struct host_facts *host, const struct volume_facts *volume)
{
    struct json_object *space = get_space(volume);
    (void)host;
    if (space == NULL)
        return;
    if (geteuid() != 0) {
        check_denied();
        return;
    }
    int result = can_walk(volume) ? tool_promised_add(space, volume->directory) : -EAGAIN;
    if (result == -EAGAIN)
        check_finding(CHECK_SKIPPED, "files are not examined while the cluster is waiting");
    else if (result != 0)
        check_finding(CHECK_SKIPPED, "cannot examine all files: %s", strerror(-result));
    else
        report_provisioned(space);
}

// It is a warning well before the volume is full: once these disks alone could fill it, or it is
// tight.
static void report_thick(struct json_object *space)
{
    unsigned count = json_count(space, "unguaranteed_files");
    uint64_t needed = 0;
    for (unsigned i = 0; i < count; i++)
        needed += json_number(json_element(space, "unguaranteed_files", i), "shared_bytes");
    bool is_short =
        needed > json_number(space, "available_bytes") || percent_used(space) >= PERCENT_TIGHT;
    for (unsigned i = 0; i < count && i < NAMED_MAX; i++) {
        TEXT(line, PATH_MAX + 256);
        tool_thick_to_text(json_element(space, "unguaranteed_files", i), &line);
        check_finding(is_short ? CHECK_WARNING : CHECK_NOTE, "%s", line.bytes);
    }
    if (count > NAMED_MAX)
        check_finding(is_short ? CHECK_WARNING : CHECK_NOTE,
                      "%u more thick disks are not guaranteed", count - NAMED_MAX);
    TEXT(size, 32);
    text_add_size(&size, needed);
    if (count > 0)
        check_remedy("Keep %s free, or delete their snapshots and clones.", size.bytes);
}

static void check_thick(const struct host_facts *host, const struct volume_facts *volume)
{
    struct json_object *space = get_space(volume);
    TEXT(why, PATH_MAX + 512);
    (void)host;
    if (space == NULL)
        return;
    if (geteuid() != 0) {
        check_denied();
    } else if (!can_walk(volume)) {
        check_finding(CHECK_SKIPPED, "files are not examined while the cluster is waiting");
    } else {
        int result = tool_thick_add(space, volume->directory, json_text(volume->answers, "socket"),
                                    SEARCH_MS, &why);
        report_thick(space);
        if (result != 0)
            check_finding(CHECK_SKIPPED, "%s", why.bytes);
    }
}

struct fragments_search {
    struct file_walk walk; // first
    const char *socket;
    unsigned found;
};

static void report_timeout(void)
{
    check_finding(CHECK_SKIPPED, "not all files could be examined in %d s", SEARCH_MS / 1000);
}

// False: the daemon cannot tell, and the check is skipped.
static bool judge_disk(struct fragments_search *search, const struct walked_directory *directory,
                       const struct walked_file *file)
{
    uint64_t mib = file->allocated_bytes >> 20;
    if (mib < DISK_MIB_MIN)
        return true;
    TEXT(why, 512);
    TEXT(path, PATH_MAX);
    struct json_object *arguments = json_object_new_object(), *answer = NULL;
    file_walk_add_path(&path, directory, file->name);
    json_add_number(arguments, "inode", file->inode);
    int result;
    bool is_late;
    do { // an attempt that takes too long for a reply still fills the daemon's cache
        text_init(&why, why.bytes, why.capacity);
        result = control_client_call(search->socket, "fragments", arguments, &answer, &why);
        is_late = clock_now_ms(CLOCK_MONOTONIC) > search->walk.deadline_ms;
    } while (result == -EBUSY && !is_late);
    unsigned long long count = json_number(answer, "mergeable_extents");
    json_object_put(arguments);
    json_object_put(answer);
    if (count >= FRAGMENTS_MIN && count >= mib && search->found++ < NAMED_MAX)
        check_finding(CHECK_NOTE, "%s is fragmented: about %llu extents could be merged",
                      path.bytes, count);
    if (result != 0 && result != -ENOENT && result != -ESTALE) {
        check_finding(CHECK_SKIPPED, "cannot examine %s: %s", path.bytes, why.bytes);
        return false;
    }
    if (is_late)
        report_timeout();
    return !is_late;
}

static bool judge_disks(struct file_walk *walk, const struct walked_directory *directory,
                        const struct walked_file *files, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (!judge_disk((struct fragments_search *)walk, directory, &files[i]))
            return false;
    }
    return true;
}

static bool is_outside_snapshots(struct file_walk *, struct walked_directory *directory)
{
    return strcmp(directory->name, ".snapshots") != 0;
}

static void find_fragmented(const struct volume_facts *volume)
{
    struct fragments_search search = {
        .walk = {.reads_sizes = true,
                 .deadline_ms = clock_now_ms(CLOCK_MONOTONIC) + SEARCH_MS,
                 .enters = is_outside_snapshots,
                 .visit = judge_disks},
        .socket = json_text(volume->answers, "socket")};
    int result = file_walk_run(&search.walk, volume->directory);
    if (result == -ETIMEDOUT)
        report_timeout();
    else if (result != 0)
        check_finding(CHECK_SKIPPED, "cannot examine all files: %s", strerror(-result));
    if (search.found > NAMED_MAX)
        check_finding(CHECK_NOTE, "%u more files are fragmented", search.found - NAMED_MAX);
    if (search.found > 0)
        check_remedy("Run `lunfs defrag FILE` on the host that uses the file. It may stay in use.");
}

static void check_fragmented(const struct host_facts *, const struct volume_facts *volume)
{
    if (geteuid() != 0)
        check_denied();
    else if (!can_walk(volume))
        check_finding(CHECK_SKIPPED, "files are not examined while the cluster is waiting");
    else
        find_fragmented(volume);
}

static void check_damage(const struct host_facts *host, const struct volume_facts *volume)
{
    (void)host;
    if (!json_flag(volume_facts_answer(volume, "info"), "needs_fsck"))
        return;
    check_finding(CHECK_ERROR, "the volume is marked as damaged");
    check_remedy("Back up what you can, unmount it on all hosts, and run fsck.lunfs %s.",
                 json_text(volume->answers, "device"));
}

static void check_adopted(const struct host_facts *, const struct volume_facts *volume)
{
    if (!json_flag(volume_facts_answer(volume, "info"), "is_unadopted"))
        return;
    check_finding(CHECK_ERROR,
                  "the volume is mounted from a copy of its LUN, so its jobs do not run");
    check_remedy("If the copy replaces the original, run `lunfs adopt %s`.", volume->directory);
}

static void check_unreadable(const struct host_facts *host, const struct volume_facts *volume)
{
    struct json_object *nodes = volume_facts_answer(volume, "nodes");
    (void)host;
    if (json_count(nodes, "unreadable_data") > 0 && can_walk(volume))
        tool_lost_data_name(nodes, volume->directory, SEARCH_MS);
    unsigned count = json_count(nodes, "unreadable_data");
    if (count == 0)
        return;
    for (unsigned i = 0; i < count && i < NAMED_MAX; i++) {
        TEXT(line, PATH_MAX + 128);
        tool_lost_data_to_text(nodes, i, &line);
        check_finding(CHECK_ERROR, "%s", line.bytes);
    }
    if (count > NAMED_MAX)
        check_finding(CHECK_ERROR, "%u more ranges are unreadable", count - NAMED_MAX);
    check_remedy(
        "Check the array, and rewrite or restore the data. Then run `lunfs scrub --data %s` "
        "on this host, which renews the list.",
        volume->directory);
}

const struct check space_checks[] = {
    {"space.full", "The volume is less than 90% full", FOR_MOUNT | NEEDS_INFO, check_full},
    {"space.overcommitted", "The volume can hold its thin files at their full size",
     FOR_MOUNT | NEEDS_INFO | NEEDS_NODES | WALKS_FILES, check_overcommitted},
    {"space.thick", "No thick disk depends on free space",
     FOR_MOUNT | NEEDS_INFO | NEEDS_NODES | WALKS_FILES, check_thick},
    {"space.fragmented", "No disk would gain much from lunfs defrag",
     FOR_MOUNT | NEEDS_INFO | NEEDS_NODES | WALKS_FILES, check_fragmented},
    {"space.damage", "The volume is not marked as damaged", FOR_VOLUME | NEEDS_INFO, check_damage},
    {"space.adopted", "The volume is on its own LUN", FOR_MOUNT | NEEDS_INFO, check_adopted},
    {"space.unreadable", "This host has met no unreadable data", FOR_MOUNT | NEEDS_NODES,
     check_unreadable},
    {0},
};
