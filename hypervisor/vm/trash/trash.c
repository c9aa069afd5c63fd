// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/trash/trash.h"

#include <errno.h>
#include <fcntl.h>
#include <fts.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/child.h"
#include "base/host/clock.h"
#include "base/host/mount_type.h"
#include "base/host/node_name.h"
#include "base/host/path_beneath.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/space/full_volume.h"
#include "base/text.h"
#include "fs/protocol/annex/annex.h"
#include "fs/protocol/clone_request.h"
#include "fs/protocol/event_post.h"
#include "fs/protocol/mount_health.h"
#include "fs/protocol/promises/host_clocks.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/errors/remarks.h"
#include "hypervisor/store/json_folder.h"
#include "hypervisor/store/record_file.h"
#include "hypervisor/store/vm_schedules.h"
#include "hypervisor/vm/catalog/vm_uses.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/trash/under_quota.h"

#define LOCK   "lock"
#define ENDING ".json"

// The trash is emptied while less is free than a fifth of the volume, and than this.
#define SPARE_BYTES_MAX (UINT64_C(1) << 40)
enum { SPARE_FRACTION = 5 };
enum { NOTICE_S = 24 * 3600, FORK_MS = 1000, DECIMAL = 10, WHY_BYTES = 2 * PATH_MAX };

#define MEMBER(...) LAYOUT_MEMBER(struct trash_entry, __VA_ARGS__)
static const struct layout entry_layout = LAYOUT(
    struct trash_entry, MEMBER(place, LAYOUT_TEXT, .is_required = true),
    MEMBER(bytes, LAYOUT_NUMBER), MEMBER(settings, LAYOUT_JSON), MEMBER(notices, LAYOUT_JSON));

static void release_entry(struct trash_entry *entry)
{
    layout_release(&entry_layout, entry);
}
#define TRASH_ENTRY(name)                                                                          \
    __attribute__((cleanup(release_entry))) struct trash_entry name = {.bytes = 0}

void trash_entries_release(struct layout_list *entries)
{
    while (entries->count > 0)
        layout_list_remove(entries, &entry_layout, entries->count - 1);
    free(entries->items);
    entries->items = NULL;
}

// --- the folder ----------------------------------------------------------------------------------

struct trash {
    const char *volume;
    struct json_folder folder; // closed if the volume has none
    struct paths names;
    int lock;
    uint64_t wanted_bytes; // that a writer is about to take
};

static void close_trash(struct trash *trash)
{
    cleanup_close_descriptor(&trash->lock);
    paths_deinit(&trash->names);
    json_folder_close(&trash->folder);
}
#define TRASH(name, of_volume)                                                                     \
    __attribute__((cleanup(close_trash))) struct trash name = {                                    \
        .volume = (of_volume), .folder.descriptor = -1, .lock = -1}

static int compare_names(const void *one, const void *other)
{
    return strcmp(*(const char *const *)one, *(const char *const *)other);
}

// The oldest first, whatever the locale.
static bool list_names(struct trash *trash, struct text *why)
{
    bool is_listed = json_folder_list(&trash->folder, &trash->names, why);
    if (trash->names.count > 0)
        qsort((void *)trash->names.each, trash->names.count, sizeof(char *), compare_names);
    return is_listed;
}

static bool has_name(const struct trash *trash, const char *name)
{
    return trash->names.count > 0 &&
           bsearch((const void *)&name, (const void *)trash->names.each, trash->names.count,
                   sizeof(char *), compare_names) != NULL;
}

static bool open_to_read(struct trash *trash, struct text *why)
{
    return json_folder_open_private(&trash->folder, trash->volume, TRASH_FOLDER, false, why) &&
           (trash->folder.descriptor < 0 || list_names(trash, why));
}

// Unless it `waits`, false without a sentence if the lock is held.
static bool open_to_change(struct trash *trash, bool waits, struct text *why)
{
    if (!json_folder_open_private(&trash->folder, trash->volume, TRASH_FOLDER, true, why))
        return false;
    trash->lock = json_folder_lock(&trash->folder, LOCK, waits, why);
    return trash->lock >= 0 && list_names(trash, why);
}

// False unless it is the name of a VM's directory.
static bool parse_name(const char *name, uint64_t *deleted_s, char id[PERSISTENT_ID_BYTES])
{
    char *end;
    *deleted_s = strtoull(name, &end, DECIMAL);
    return end > name && *end == '-' && persistent_id_parse(end + 1, id);
}

static bool is_whole(const struct trash *trash, const char *name)
{
    TEXT(record, NAME_MAX + 1);
    text_add(&record, "%s" ENDING, name);
    return has_name(trash, name) && has_name(trash, record.bytes);
}

static bool load(const struct trash *trash, const char *name, struct trash_entry *entry,
                 struct text *why)
{
    CLEANUP_JSON struct json_object *value = NULL;
    struct text path;
    TEXT(record, NAME_MAX + 1);
    TEXT(damage, WHY_BYTES);
    text_add(&record, "%s" ENDING, name);
    bool is_read = json_folder_load(&trash->folder, record.bytes, &value, why);
    if (value != NULL && !layout_read(&entry_layout, value, entry, &damage)) {
        text_fail(why, CODE_FILE, "%s/%s is damaged: %s", trash->folder.path, record.bytes,
                  damage.bytes);
        is_read = false;
    }
    parse_name(name, &entry->deleted_s, entry->vm_id);
    text_copy(entry->volume, sizeof(entry->volume), trash->volume);
    text_init(&path, entry->path, sizeof(entry->path));
    text_add(&path, "%s/%s", trash->folder.path, name);
    return is_read;
}

static bool save(const struct trash *trash, const char *name, const struct trash_entry *entry,
                 struct text *why)
{
    CLEANUP_JSON struct json_object *value = layout_write(&entry_layout, entry);
    TEXT(record, NAME_MAX + 1);
    text_add(&record, "%s" ENDING, name);
    return record_write(trash->folder.descriptor, record.bytes, value) ||
           json_folder_fail(&trash->folder, record.bytes, why);
}

static bool remove_record(const struct trash *trash, const char *name, struct text *why)
{
    TEXT(record, NAME_MAX + 1);
    text_add(&record, "%s" ENDING, name);
    full_volume_remove_spare(trash->folder.descriptor, record.bytes);
    return json_folder_remove(&trash->folder, record.bytes, why);
}

// A store that is out of reach must not keep the space.
static void forget_schedules(const char *path)
{
    struct persistent_id id;
    TEXT(ignored, 1); // a schedule that stays fails, which health reports
    if (persistent_id_read_path(path, &id) == 0)
        vm_schedules_forget(&id, &ignored);
}

// An administrator may have attached one of its disks to another VM (rule 75).
static bool remove_vm(const struct trash *trash, const char *name, struct text *why)
{
    TEXT(path, PATH_MAX + NAME_MAX);
    text_add(&path, "%s/%s", trash->folder.path, name);
    if ((has_name(trash, name) &&
         !vm_uses_check_none(&(struct vm_uses_query){.path = path.bytes}, why)) ||
        !remove_record(trash, name, why))
        return false;
    forget_schedules(path.bytes);
    return machine_directory_discard(path.bytes, why);
}

bool trash_list(const char *volume, struct layout_list *entries, struct text *why)
{
    TRASH(trash, volume);
    bool is_read = open_to_read(&trash, why);
    for (size_t i = 0; i < trash.names.count; i++) {
        TEXT(problem, WHY_BYTES);
        if (!is_whole(&trash, trash.names.each[i]))
            continue;
        struct trash_entry *entry = layout_list_add(entries, &entry_layout);
        if (!load(&trash, trash.names.each[i], entry, &problem) && is_read) {
            text_fail(why, problem.code, "%s", problem.bytes);
            is_read = false;
        }
        if (*entry->place == '\0') // also if it has just been purged
            layout_list_remove(entries, &entry_layout, entries->count - 1);
    }
    return is_read;
}

// --- space ---------------------------------------------------------------------------------------

// How much the volume lacks of the space that the trash leaves free.
static bool find_shortage(const struct trash *trash, uint64_t *bytes, struct text *why)
{
    const char *volume = trash->volume;
    struct statvfs space;
    if (statvfs(volume, &space) != 0) {
        text_fail(why, code_of_errno(errno), "%s: %s", volume, strerror(errno));
        return false;
    }
    uint64_t spare = MIN(space.f_blocks * space.f_frsize / SPARE_FRACTION, SPARE_BYTES_MAX) +
                     trash->wanted_bytes;
    *bytes = spare - MIN(spare, space.f_bavail * space.f_frsize);
    return true;
}

// What is still lacking when the daemon has stopped freeing blocks, which it does in the
// background. Shared blocks are not freed at all.
static uint64_t await_space(const struct trash *trash)
{
    enum { LOOK_US = 50000, STILL_LOOKS = 20 };
    uint64_t least = UINT64_MAX, shortage;
    TEXT(ignored, 1); // the next round reports it
    for (unsigned looks = 0; looks < STILL_LOOKS; looks++, usleep(LOOK_US)) {
        if (!find_shortage(trash, &shortage, &ignored) || shortage == 0)
            return 0;
        looks = shortage < least ? 0 : looks;
        least = MIN(least, shortage);
    }
    return least;
}

// Too little only makes more VMs go when space is short.
static uint64_t count_bytes(const struct vm *vm)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    JSON_FOLDER(folder);
    uint64_t bytes = 0;
    struct stat file;
    TEXT(ignored, 1); // see above
    folder.descriptor = vm_open(vm, ".", O_RDONLY | O_DIRECTORY, 0);
    json_folder_list(&folder, &names, &ignored);
    for (size_t i = 0; i < names.count; i++) {
        if (fstatat(folder.descriptor, names.each[i], &file, AT_SYMLINK_NOFOLLOW) == 0)
            bytes += (uint64_t)file.st_blocks * S_BLKSIZE;
    }
    return bytes;
}

// --- in and out ----------------------------------------------------------------------------------

// What cannot be read is no obstacle: that would destroy the VM.
bool trash_admits(const struct vm *vm, const struct remarks *remarks, struct text *obstacle)
{
    CLEANUP_PATHS struct paths volume = {.count = 0};
    CLEANUP_PATHS struct paths annexes = {.count = 0};
    uint64_t shortage;
    TEXT(doubt, WHY_BYTES);
    TEXT(ignored, 1); // see above
    CLEANUP_CLOSE int folder = vm_open(vm, ".", O_PATH | O_DIRECTORY, 0);
    mount_type_find_volume(vm->directory, &volume);
    if (geteuid() != 0)
        text_add(obstacle, "only root has a trash");
    else if (volume.count == 0 || !path_is_below(vm->directory, volume.each[0]))
        text_add(obstacle, "it was not below the mount point of a volume");
    else if (vm->lock < 0 ||
             (find_shortage(&(struct trash){.volume = volume.each[0]}, &shortage, &ignored) &&
              shortage > 0))
        text_add(obstacle, "%s is short of space", volume.each[0]);
    else if (folder >= 0 && annex_list_recorded(folder, &annexes) == 0 && annexes.count > 0)
        text_add(obstacle, "its snapshots took space on another volume");
    else if (vm_is_under_quota(vm, volume.each[0], &doubt) > 0)
        text_add(obstacle, "its files counted against a quota");
    if (doubt.length > 0)
        remark_warning(remarks, "%s may still count against a quota in the trash: %s", vm->name,
                       doubt.bytes);
    return obstacle->length == 0;
}

// The VM has moved even if that is not durable yet. False with errno.
static bool move(const struct trash *trash, const char *name, const char *directory, bool is_out)
{
    char other[NAME_MAX + 1];
    int folder = trash->folder.descriptor;
    CLEANUP_CLOSE int parent = path_named_parent(directory, other);
    if (parent < 0 || (is_out ? renameat2(folder, name, parent, other, RENAME_NOREPLACE)
                              : renameat2(parent, other, folder, name, RENAME_NOREPLACE)) != 0)
        return false;
    (void)fsync(folder);
    return true;
}

// A new VM can be given the ID of a deleted one.
static void choose_name(const struct trash *trash, const char *id, struct text *name)
{
    uint64_t deleted_s = clock_now_s(CLOCK_REALTIME);
    do {
        text_init(name, name->bytes, name->capacity);
        text_add(name, "%010" PRIu64 "-%s", deleted_s++, id);
    } while (has_name(trash, name->bytes));
}

// After a failed rename the record stays for trash_tend, because the VM may have moved even so.
bool trash_put(const struct vm *vm, struct json_object *settings, struct text *obstacle,
               struct text *why)
{
    CLEANUP_PATHS struct paths volume = {.count = 0};
    TRASH_ENTRY(entry);
    TEXT(name, NAME_MAX + 1);
    TEXT(problem, WHY_BYTES);
    mount_type_find_volume(vm->directory, &volume);
    TRASH(trash, volume.count > 0 ? volume.each[0] : "");
    text_copy(entry.place, sizeof(entry.place), vm->directory + strlen(trash.volume));
    entry.bytes = count_bytes(vm);
    entry.settings = json_object_get(settings);
    bool is_open = open_to_change(&trash, true, &problem);
    choose_name(&trash, vm->id, &name);
    if (is_open && save(&trash, name.bytes, &entry, &problem)) {
        if (move(&trash, name.bytes, vm->directory, false))
            return true;
        if (errno == EXDEV)
            text_add(obstacle, "it would have left its quota");
        else
            text_fail(&problem, code_of_errno(errno), "%s: %s", vm->directory,
                      path_beneath_error_text(-errno));
    }
    if (problem.code == CODE_VOLUME_FULL)
        text_add(obstacle, "%s is short of space", trash.volume);
    if (obstacle->length == 0)
        text_fail(why, problem.code, "cannot move %s to the trash: %s; --now deletes it for good",
                  vm->name, problem.bytes);
    return obstacle->length > 0;
}

static bool open_with(struct trash *trash, const struct trash_entry *entry, struct text *why)
{
    if (!open_to_change(trash, true, why))
        return false;
    if (is_whole(trash, basename(entry->path)))
        return true;
    text_fail(why, CODE_NO_VM, "%s has just left the trash", basename(entry->place));
    return false;
}

bool trash_take_out(const struct trash_entry *entry, const char *directory, struct text *why)
{
    TRASH(trash, entry->volume);
    TEXT(ignored, 1); // the next trash_tend removes the record
    if (!open_with(&trash, entry, why))
        return false;
    if (!move(&trash, basename(entry->path), directory, true)) {
        text_fail(why, code_of_errno(errno), "%s: %s", directory,
                  errno == EXDEV ? "its folder has become a project; lift that with `chattr -P` "
                                   "while you restore the VM"
                                 : path_beneath_error_text(-errno));
        return false;
    }
    remove_record(&trash, basename(entry->path), &ignored);
    return true;
}

bool trash_purge(const struct trash_entry *entry, struct text *why)
{
    TRASH(trash, entry->volume);
    return open_with(&trash, entry, why) && remove_vm(&trash, basename(entry->path), why);
}

// --- emptying ------------------------------------------------------------------------------------

// Its name without what the record, its draft and its spare have around it.
static void find_stem(const char *name, char stem[NAME_MAX + 1])
{
    text_copy(stem, NAME_MAX + 1, name + (*name == '.'));
    stem[strcspn(stem, ".")] = '\0';
}

static bool is_from_future(uint64_t deleted_s)
{
    return deleted_s > clock_now_s(CLOCK_REALTIME) + NOTICE_S;
}

static bool needs_notice(uint64_t deleted_s)
{
    return clock_now_s(CLOCK_REALTIME) >= deleted_s + TRASH_KEEP_S - NOTICE_S ||
           is_from_future(deleted_s);
}

bool trash_is_due(const char *volume)
{
    TRASH(trash, volume);
    char stem[NAME_MAX + 1], id[PERSISTENT_ID_BYTES];
    uint64_t deleted_s, shortage;
    bool has_vms = false;
    TEXT(ignored, 1); // trash_tend reports it
    if (!open_to_read(&trash, &ignored))
        return true;
    for (size_t i = 0; i < trash.names.count; i++) {
        find_stem(trash.names.each[i], stem);
        if (!parse_name(stem, &deleted_s, id))
            continue;
        if (!is_whole(&trash, stem) || needs_notice(deleted_s))
            return true;
        has_vms = true;
    }
    return has_vms && (!find_shortage(&trash, &shortage, &ignored) || shortage > 0);
}

// A host purges a VM only a day after it has first seen it in its last day. So a clock that is
// wrong, here or where the VM was deleted, cannot empty the trash at once. A VM that is dated in
// the future gets its whole time from a notice of its own.
static bool has_expired(const struct trash *trash, struct trash_entry *entry, struct text *why)
{
    char host[HOST_NAME_MAX + 1];
    struct host_clocks clocks = {.asked_ms = 0};
    bool is_ahead = is_from_future(entry->deleted_s);
    TEXT(key, HOST_NAME_MAX + 16);
    if (!needs_notice(entry->deleted_s))
        return false;
    node_name_own(host);
    text_add(&key, "%s%s", host, is_ahead ? " (future)" : "");
    uint64_t now_s = clock_now_s(CLOCK_REALTIME),
             noticed_s = json_number(entry->notices, key.bytes);
    if (noticed_s != 0 && noticed_s <= now_s)
        return now_s >= (is_ahead ? noticed_s + TRASH_KEEP_S
                                  : MAX(entry->deleted_s + TRASH_KEEP_S, noticed_s + NOTICE_S)) &&
               clock_facts_doubt(host_clocks_read(&clocks, trash->volume), TRASH_KEEP_S) == NULL;
    if (!json_object_is_type(entry->notices, json_type_object)) {
        json_object_put(entry->notices);
        entry->notices = json_object_new_object();
    }
    json_add_number(entry->notices, key.bytes, now_s);
    save(trash, basename(entry->path), entry, why);
    return false;
}

static void announce(const struct trash_entry *entry, bool is_early)
{
    const char *name = basename(*entry->place != '\0' ? entry->place : entry->path);
    TEXT(message, WHY_BYTES);
    text_add(&message, "%s was removed from the trash%s", name,
             is_early ? " early, because the volume is short of space" : "");
    event_post(entry->volume, &(struct event_post){.kind = "vm.purge",
                                                   .message = message.bytes,
                                                   .vm = name,
                                                   .vm_id = entry->vm_id,
                                                   .user = "",
                                                   .origin = "",
                                                   .level = EVENT_INFO});
}

// The shortage is measured again only when the VMs that have gone may have ended it. A record that
// cannot be read yields only to a shortage.
static void tend_vm(const struct trash *trash, const char *name, uint64_t *shortage,
                    struct text *why)
{
    TRASH_ENTRY(entry);
    uint64_t deleted_s;
    parse_name(name, &deleted_s, entry.vm_id);
    bool is_early = *shortage > 0;
    if (!is_early && !needs_notice(deleted_s))
        return;
    bool is_read = load(trash, name, &entry, why);
    if ((is_early || (is_read && has_expired(trash, &entry, why))) && remove_vm(trash, name, why)) {
        *shortage -= MIN(*shortage, entry.bytes);
        announce(&entry, is_early);
        if (is_early && *shortage == 0)
            *shortage = await_space(trash);
    }
}

static bool tend(const struct trash *trash, struct text *why)
{
    uint64_t shortage, deleted_s;
    if (!find_shortage(trash, &shortage, why))
        return false;
    for (size_t i = 0; i < trash->names.count; i++) {
        const char *name = trash->names.each[i];
        char stem[NAME_MAX + 1], id[PERSISTENT_ID_BYTES];
        TEXT(problem, WHY_BYTES);
        find_stem(name, stem);
        if (!parse_name(stem, &deleted_s, id))
            continue;
        if (!is_whole(trash, stem)) {
            if (remove_vm(trash, stem, &problem))
                unlinkat(trash->folder.descriptor, name, 0);
        } else if (strcmp(name, stem) == 0) {
            tend_vm(trash, name, &shortage, &problem);
        }
        if (why->length == 0 && problem.length > 0)
            text_fail(why, problem.code, "%s", problem.bytes);
    }
    return why->length == 0;
}

bool trash_tend(const char *volume, struct text *why)
{
    TRASH(trash, volume);
    if (trash_is_due(volume) && open_to_change(&trash, false, why))
        return tend(&trash, why);
    return why->length == 0;
}

static bool has_snapshots(const char *folder)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    bool has_any = false;
    paths_add_entries(&names, AT_FDCWD, folder);
    for (size_t i = 0; i < names.count; i++)
        has_any |= names.each[i][0] != '.';
    return has_any;
}

// The daemon tells which blocks a file shares, but not with whom. Beside snapshots they may all be
// shared with those, and then count. Otherwise another VM has them, and keeps them.
static uint64_t estimate_file(const FTSENT *entry)
{
    struct lunfs_usage usage;
    TEXT(snapshots, PATH_MAX);
    text_add(&snapshots, "%.*s" MACHINE_SNAPSHOTS, entry->fts_pathlen - entry->fts_namelen,
             entry->fts_path);
    CLEANUP_CLOSE int file = open(entry->fts_path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    if (file < 0 || ioctl(file, LUNFS_IOC_USAGE, &usage) != 0)
        return 0;
    return usage.exclusive_bytes + (has_snapshots(snapshots.bytes) ? usage.shared_bytes : 0);
}

// Snapshots share most of their blocks, so they are left out, as is what cannot be read. That can
// only refuse a writer.
static uint64_t estimate_bytes(struct trash *trash)
{
    uint64_t bytes = 0;
    FTS *tree = fts_open((char *[]){trash->folder.path, NULL}, FTS_PHYSICAL | FTS_NOCHDIR, NULL);
    for (FTSENT *entry; tree != NULL && (entry = fts_read(tree)) != NULL;) {
        if (entry->fts_info == FTS_D && strcmp(entry->fts_name, MACHINE_SNAPSHOTS) == 0)
            fts_set(tree, entry, FTS_SKIP);
        bytes += entry->fts_info == FTS_F ? estimate_file(entry) : 0;
    }
    if (tree != NULL)
        fts_close(tree);
    return bytes;
}

static bool find_free(const char *folder, uint64_t *bytes)
{
    struct statvfs space;
    if (statvfs(folder, &space) != 0)
        return false;
    *bytes = space.f_blocks > 0 ? space.f_bavail * space.f_frsize : UINT64_MAX; // it has no limit
    return true;
}

bool trash_find_space(const char *folder, uint64_t bytes, bool is_dry_run, uint64_t *free_bytes)
{
    CLEANUP_PATHS struct paths volume = {.count = 0};
    TEXT(inside, PATH_MAX + 2);
    TEXT(ignored, 1); // the writer learns what is free, and the service logs the rest
    if (!find_free(folder, free_bytes))
        return false;
    text_add(&inside, "%s/.", folder);
    if (bytes > *free_bytes)
        mount_type_find_volume(inside.bytes, &volume);
    TRASH(trash, volume.count > 0 ? volume.each[0] : NULL);
    if (volume.count == 0 || !open_to_read(&trash, &ignored) || trash.names.count == 0)
        return true;
    uint64_t possible_bytes = *free_bytes + estimate_bytes(&trash);
    if (bytes > possible_bytes)
        return true;
    if (is_dry_run) {
        *free_bytes = possible_bytes;
        return true;
    }
    TRASH(locked, trash.volume);
    locked.wanted_bytes = bytes;
    if (open_to_change(&locked, true, &ignored)) {
        tend(&locked, &ignored);
        await_space(&locked);
    }
    return find_free(folder, free_bytes);
}

static bool are_all_running(const struct paths *volumes)
{
    struct mount_health health = {.state = MOUNT_RUNNING};
    for (size_t i = 0; i < volumes->count && health.state == MOUNT_RUNNING; i++)
        mount_health_read(volumes->each[i], &health);
    return health.state == MOUNT_RUNNING;
}

_Noreturn static void tend_all(const struct paths *volumes)
{
    for (size_t i = 0; i < volumes->count; i++) {
        TEXT(ignored, 1); // the service meets the same problem, and logs it
        trash_tend(volumes->each[i], &ignored);
    }
    _exit(EXIT_SUCCESS);
}

// A grandchild, which the caller need not reap. Even closing an inherited file can hang on its
// volume.
void trash_tend_detached(void)
{
    const struct child_options options = {.input = CHILD_NOTHING,
                                          .output = CHILD_NOTHING,
                                          .errors = CHILD_NOTHING,
                                          .directory = "/",
                                          .closes_files = true};
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    CLEANUP_CHILD struct child child = {.pid = 0};
    mount_type_list_volumes(&volumes);
    if (!are_all_running(&volumes) || child_fork(&child, &options) != 0)
        return;
    if (child.pid != 0) {
        if (!child_wait(&child, FORK_MS))
            child_detach(&child);
        return;
    }
    if (child_fork(&child, &options) == 0 && child.pid == 0)
        tend_all(&volumes);
    _exit(EXIT_SUCCESS);
}
