// SPDX-License-Identifier: Apache-2.0
// Disks go to another directory, volume or format, one after the other
// (hypervisor/storage/mirror.h). All rounds but the last are ours; that one is of whoever has the
// machine.
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/host/clock.h"
#include "base/host/mount_type.h"
#include "base/host/path_beneath.h"
#include "base/host/progress.h"
#include "base/host/stop_request.h"
#include "base/json.h"
#include "hypervisor/link/control_call.h"
#include "hypervisor/manage/tolerance/standby.h"
#include "hypervisor/storage/disk_switch.h"
#include "hypervisor/storage/mirror.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/vm/catalog/disk_owner.h"
#include "hypervisor/vm/catalog/vm_disks.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/catalog/vm_uses.h"
#include "hypervisor/vm/disk_serials.h"
#include "hypervisor/vm/foreign_disk.h"
#include "hypervisor/vm/vm_access.h"
#include "hypervisor/vm/vm_parts.h"

enum { LITTLE_BYTES = 4 << 20, STILL_BEARABLE_BYTES = 256 << 20 };

struct moving {
    struct vhd_progress progress; // first
    struct progress bar;
    struct stop_request stop;
    struct vm *vm;
    const struct tool_options *options;
    char folder[PATH_MAX];
    struct vm_runner runner;
    struct foreign_disk foreign;
    bool has_left; // a disk is now outside the VM's directory
};

static bool report(struct vhd_progress *progress, uint64_t done_bytes, uint64_t total_bytes)
{
    struct moving *moving = (struct moving *)progress;
    progress_update(&moving->bar, clock_now_ns(CLOCK_MONOTONIC), done_bytes, total_bytes);
    return !stop_request_has_come(&moving->stop);
}

// Without a clone, the last round copies the `bytes` that are left. A guest waits for that.
static bool leave_to_last_round(const struct moving *moving, struct mirror *mirror, uint64_t bytes)
{
    struct stat found;
    if (bytes == UINT64_MAX && stat(mirror->source, &found) == 0)
        bytes = (uint64_t)found.st_blocks * S_BLKSIZE;
    text_init(mirror->why, mirror->why->bytes, mirror->why->capacity);
    if (!moving->runner.is_running || bytes <= STILL_BEARABLE_BYTES || moving->options->is_forced)
        return true;
    text_fail(mirror->why, CODE_VOLUME_FULL,
              "%s: the volume is too full to copy the disk while the guest uses it; stop the VM, "
              "or use --force to suspend its I/O for the remaining ",
              mirror->source);
    text_add_size(mirror->why, bytes);
    return false;
}

// While the rounds get shorter.
static bool converge(struct moving *moving, struct mirror *mirror)
{
    uint64_t before;
    mirror->copied_bytes = UINT64_MAX;
    do {
        before = mirror->copied_bytes;
        progress_begin(&moving->bar, strrchr(mirror->source, '/') + 1, "B");
        bool is_done = mirror_catch_up(mirror);
        progress_clear(&moving->bar);
        if (!is_done)
            return mirror->lacks_space && leave_to_last_round(moving, mirror, before);
    } while (mirror->copied_bytes > LITTLE_BYTES && mirror->copied_bytes < before / 10 * 9);
    if (mirror->copied_bytes <= STILL_BEARABLE_BYTES || moving->options->is_forced)
        return true;
    text_fail(mirror->why, CODE_TOO_BUSY,
              "the guest writes as fast as its disk is copied; use --force to suspend "
              "its I/O for the remaining ");
    text_add_size(mirror->why, mirror->copied_bytes);
    return false;
}

// The last round is long only if it is the first too.
static bool switch_stopped(struct moving *moving, unsigned index, const struct mirror *mirror)
{
    struct disk_switch_wish wish = {.index = index, .target = mirror->target};
    if (!mirror->lacks_space)
        return disk_switch(moving->vm, NULL, &wish, mirror->why);
    wish.progress = &moving->progress;
    progress_begin(&moving->bar, strrchr(mirror->source, '/') + 1, "B");
    bool is_done = disk_switch(moving->vm, NULL, &wish, mirror->why);
    progress_clear(&moving->bar);
    return is_done;
}

static bool switch_over(struct moving *moving, unsigned index, const struct mirror *mirror)
{
    struct vm *vm = moving->vm;
    if (vm->lock >= 0)
        return switch_stopped(moving, index, mirror);
    struct json_object *arguments = json_object_new_object();
    json_add_text(arguments, "device", mirror->source);
    json_add_text(arguments, "target", mirror->target);
    json_add_flag(arguments, "needs_copy", !mirror->lacks_space);
    int socket = vm_connect(vm, "control", mirror->why);
    bool is_done =
        socket >= 0 && control_call(socket, "block-switch", arguments, NULL, mirror->why);
    json_object_put(arguments);
    return is_done;
}

// False: it is served on another node.
static bool prepare_foreign(struct moving *moving, struct mirror *mirror)
{
    struct stat found;
    mirror->is_foreign = true;
    if (moving->runner.is_running) {
        foreign_disk_name(&moving->foreign, moving->vm, mirror->source);
        mirror->changes = moving->foreign.changes;
        return access(mirror->changes, F_OK) == 0;
    }
    if (stat(mirror->source, &found) == 0 && S_ISBLK(found.st_mode))
        mirror_clear(mirror); // nothing tells what was written to it since the last try
    return true;
}

static void name_target(const struct moving *moving, const char *source, const char *prefix,
                        struct text *target)
{
    const char *name = strrchr(source, '/') + 1, *dot = strrchr(name, '.');
    const char *format = moving->options->format;
    text_init(target, target->bytes, target->capacity);
    if (format == NULL)
        text_add(target, "%s/%s%s", moving->folder, prefix, name);
    else
        text_add(target, "%s/%s%.*s.%s", moving->folder, prefix,
                 dot != NULL ? (int)(dot - name) : NAME_MAX, name, format);
}

static bool is_used(const char *path, struct text *why)
{
    struct disk_owner owner;
    return disk_owner_read(path, &owner) ||
           !vm_uses_check_none(&(struct vm_uses_query){.path = path}, why);
}

// The disk keeps its ID. The move works on a full volume too.
static void record(const char *directory, const struct vm_disks_change *change)
{
    TEXT(ignored, 1);
    vm_disks_record(directory, change, &ignored);
}

// `path` after the VM's directory has become `directory`.
static void follow(const struct vm *vm, const char *directory, const char *path, struct text *now)
{
    size_t length = strlen(vm->directory);
    bool is_inside = strncmp(path, vm->directory, length) == 0 && path[length] == '/';
    text_add(now, "%s%s", is_inside ? directory : "", is_inside ? path + length : path);
}

// A rename takes the clones along, so the copy can be continued. A move to another volume does not.
static int fail_after_leaving(const struct vm *vm, const struct mirror *mirror)
{
    char directory[PATH_MAX], target[PATH_MAX];
    TEXT(source, 2 * PATH_MAX);
    TEXT(ignored, 1); // a VM that is not found continues no copy
    if (vm_id_follow(vm, directory, &ignored))
        follow(vm, directory, mirror->source, &source);
    if (source.length > 0 && mirror_is_unfinished(source.bytes, target))
        return tool_fail(CODE_BUSY,
                         "%s was renamed meanwhile; repeat the command for %s to continue, or add "
                         "--abandon to discard the partial copy",
                         vm->name, directory);
    mirror_clear(mirror);
    return tool_fail(CODE_BUSY, "%s was moved meanwhile, and the partial copy was discarded",
                     vm->name);
}

// False also if the description cannot be read.
static bool has_lost_disk(const struct vm *vm, const char *file)
{
    struct vm now;
    TEXT(ignored, 1);
    if (!vm_load(&now, vm->directory, &ignored))
        return false;
    bool has_lost = true;
    for (unsigned i = 0; i < now.disk_count; i++)
        has_lost = has_lost && strcmp(now.disks[i], file) != 0;
    vm_unload(&now);
    return has_lost;
}

// The copy is kept only if a repeat of the command would find it.
static int fail_unswitched(const struct vm *vm, const struct mirror *mirror, bool is_copied)
{
    if (vm_id_has_left(vm))
        return fail_after_leaving(vm, mirror);
    if (mirror->why->code != CODE_NO_DEVICE && !has_lost_disk(vm, mirror->source))
        return tool_fail(
            code_or(mirror->why, CODE_STORAGE),
            "%s; repeat the command to continue, or add --abandon to discard the partial copy",
            mirror->why->bytes);
    mirror_clear(mirror);
    if (is_copied)
        return tool_fail_why(CODE_STORAGE, mirror->why);
    return tool_fail(CODE_NO_DEVICE, "%s: another command has moved or detached this disk",
                     mirror->source);
}

// Whether the old file was removed. A running VM can be renamed at any moment after the switch, and
// its name given to another. A relocation also takes the new file away, with its ID.
static bool release_source(const struct vm *vm, const struct mirror *mirror, const char *disk_id,
                           bool is_inside)
{
    char directory[PATH_MAX], tried[PATH_MAX] = "";
    bool is_removed = false;
    while (vm_id_follow(vm, directory, mirror->why) && strcmp(directory, tried) != 0) {
        CLEANUP_JSON struct json_object *ids = json_object_new_object();
        TEXT(source, 2 * PATH_MAX);
        TEXT(target, 2 * PATH_MAX);
        TEXT(ignored, 1); // the caller says that the file has stayed
        follow(vm, directory, mirror->source, &source);
        follow(vm, directory, mirror->target, &target);
        json_add_text(ids, target.bytes, disk_id);
        is_removed =
            is_removed ||
            (is_inside &&
             vm_uses_check_none(&(struct vm_uses_query){.path = source.bytes}, mirror->why) &&
             vm_id_unlink(vm, directory, source.bytes, &ignored));
        record(directory, &(struct vm_disks_change){
                              .released = source.bytes, .ids = ids, .ids_depend_on = target.bytes});
        text_copy(tried, sizeof(tried), directory);
    }
    return is_removed;
}

// For the record after the switch: another command may store the list before it, without the
// target.
static void read_disk_id(const struct vm *vm, unsigned index, char id[PERSISTENT_ID_BYTES])
{
    VM_DISKS(disks);
    vm_disks_read_attached(vm, &disks);
    text_copy(id, PERSISTENT_ID_BYTES, disks.each[index].id);
}

// A file outside of its directory may be another machine's, too.
static int move_disk(struct moving *moving, unsigned index)
{
    TEXT(source, PATH_MAX);
    TEXT(target, PATH_MAX);
    TEXT(why, 2 * PATH_MAX);
    struct mirror mirror = {
        .source = source.bytes, .target = target.bytes, .progress = &moving->progress, .why = &why};
    text_add(&source, "%s", moving->vm->disks[index]);
    name_target(moving, source.bytes, "", &target);
    if (strcmp(source.bytes, target.bytes) == 0)
        return TOOL_EXIT_OK;
    if (is_used(target.bytes, &why)) { // most VMs have a disk0.raw
        TEXT(prefix, NAME_MAX + 1);
        text_add(&prefix, "%.100s-", moving->vm->name);
        name_target(moving, source.bytes, prefix.bytes, &target);
        text_init(&why, why.bytes, why.capacity);
    }
    if (is_used(target.bytes, &why))
        return tool_fail(CODE_EXISTS, "%s already exists; choose another directory", target.bytes);
    if (access(target.bytes, F_OK) == 0)
        return tool_fail(CODE_EXISTS, "%s already exists; remove it, or choose another directory",
                         target.bytes);
    if (vm_access_check(moving->vm, source.bytes, &why) == VM_ACCESS_DENIED)
        return tool_fail_why(CODE_STORAGE, &why);
    mirror_discard(source.bytes, target.bytes);
    if (tool_is_given(moving->options, "abandon"))
        return mirror_abandon(&mirror) ? TOOL_EXIT_OK : tool_fail_why(CODE_STORAGE, &why);
    if (!disk_serials_inherit(moving->vm, source.bytes, target.bytes, &why))
        return tool_fail_why(CODE_STORAGE, &why);
    if (mount_type_is_foreign(source.bytes) && !prepare_foreign(moving, &mirror))
        return tool_fail(
            CODE_NO_VOLUME,
            "%s is not on a lunfs volume; run this command on %s, where the VM is running",
            source.bytes, moving->runner.node);
    char id[PERSISTENT_ID_BYTES];
    read_disk_id(moving->vm, index, id);
    bool is_inside = vm_holds(moving->vm, source.bytes);
    bool is_copied = converge(moving, &mirror);
    if (is_copied)
        record(moving->vm->directory,
               &(struct vm_disks_change){.source = source.bytes, .target = target.bytes});
    if (!is_copied || !switch_over(moving, index, &mirror))
        return fail_unswitched(moving->vm, &mirror, is_copied);
    moving->has_left = moving->has_left || !vm_holds(moving->vm, target.bytes);
    bool is_removed = release_source(moving->vm, &mirror, id, is_inside);
    tool_say("%s moved to %s%s%s%s", source.bytes, target.bytes,
             is_removed ? "" : "; the old file was kept", why.length > 0 ? ": " : "", why.bytes);
    return TOOL_EXIT_OK;
}

static int move_disks(struct vm *vm, const struct tool_options *options)
{
    struct moving moving = {.progress = {report}, .vm = vm, .options = options};
    TEXT(why, PATH_MAX + 200);
    if (path_named_resolve(options->second, R_OK | W_OK, moving.folder) != 0)
        return tool_fail(code_of_errno(errno), "%s: %s", options->second,
                         path_beneath_error_text(-errno));
    vm_find_runner(vm, &moving.runner);
    bool abandons = tool_is_given(options, "abandon");
    if (!disk_exports_can_serve(moving.folder, &why) ||
        (!abandons && !standby_check_none(vm, "move its disks", &why)) ||
        (!moving.runner.is_running && !vm_take(vm, &why)))
        return tool_fail_why(CODE_STORAGE, &why);
    if (!abandons && vm_is_saved(vm))
        return tool_fail(CODE_VM_SAVED,
                         "%s: cannot move the disks of a saved VM; run `lunvm restore` first",
                         vm->name);
    // Abandoning replaces no disk, and the proof would make a saved state useless.
    if (!abandons && !moving.runner.is_running && !disk_exports_prove_idle(vm, &why))
        return tool_fail_why(CODE_STORAGE, &why);
    progress_init(&moving.bar);
    stop_request_init(&moving.stop);
    int status = TOOL_EXIT_OK;
    unsigned count = options->disk_count > 0 ? options->disk_count : vm->disk_count;
    for (unsigned i = 0; i < count && status == TOOL_EXIT_OK; i++) {
        int index = options->disk_count > 0 ? vm_disks_select_attached(vm, options->disks[i], &why)
                                            : (int)i;
        status =
            index >= 0 ? move_disk(&moving, (unsigned)index) : tool_fail_why(CODE_STORAGE, &why);
    }
    if (moving.has_left)
        tool_say_warning(
            "%s now has a disk outside its directory. Snapshots, backups and replication "
            "include it; deleting the VM leaves it.",
            vm->name);
    return status;
}

static int run_move_storage(const struct cli_call *call)
{
    return tool_on_vm(call, move_disks);
}

// --- command line --------------------------------------------------------------------------------

static const struct cli_option move_storage_options[] = {
    {.name = "disk",
     .value = "FILE",
     .id = TOOL_OPTION_DISK,
     .repeats = true,
     .help = "Move only this disk"},
    {.name = "format",
     .value = "raw|vhd|vhdx",
     .id = TOOL_OPTION_FORMAT,
     .help = "Convert the disks to this format (default: keep it)"},
    {.name = "force",
     .help = "Finish even if a busy guest must wait for more than 256 MiB to be copied"},
    {.name = "abandon", .help = "Remove what an interrupted run of the same command left behind"},
    {0},
};

const struct cli_command tool_move_storage_command = {
    .name = "move",
    .operands = "NAME TARGET",
    .summary = "Move the disks of a VM to a directory, also while it runs",
    .examples = "lunvm disk move web /fast/web\n"
                "lunvm disk move web /vm/vms/web --disk disk1.vhd --format raw\n",
    .options = {move_storage_options, tool_outcome_options},
    .run = run_move_storage,
};
