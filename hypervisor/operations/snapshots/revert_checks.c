// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/snapshots/revert_checks.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/crc32c.h"
#include "base/host/clock.h"
#include "base/host/progress.h"
#include "base/memory.h"
#include "base/space/full_volume.h"
#include "base/text.h"
#include "hypervisor/engine/engine.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/moving/arrival.h"
#include "hypervisor/manage/cluster/shared_files.h"
#include "hypervisor/manage/cluster/start_checks.h"
#include "hypervisor/manage/memory/pool.h"
#include "hypervisor/storage/moving/outside_disks.h"
#include "hypervisor/vm/card_pool.h"
#include "hypervisor/vm/catalog/snapshot.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/catalog/vm_uses.h"
#include "hypervisor/vm/vm_access.h"
#include "hypervisor/vm/vm_drives.h"

// Each section has a checksum. The guest runs meanwhile.
static bool is_intact(struct arrival *arrival)
{
    struct section_stream *from = &arrival->from;
    const char *last = arrival->manifest.id != 0 ? "places" : "end";
    struct stat file = {.st_size = 0};
    struct progress progress;
    bool is_read;
    fstat(from->file, &file);
    progress_init(&progress);
    progress_begin(&progress, "checking the memory", "B");
    while ((is_read = section_get(from)) && !section_is(from, last))
        progress_update(&progress, clock_now_ns(CLOCK_MONOTONIC), le64_get(state_file_tell(from)),
                        (uint64_t)file.st_size);
    progress_clear(&progress);
    return is_read;
}

// Not arrival_open, which looks for the disks where the revert is yet to put them. The guest that
// runs will have returned its memory by then.
static bool can_continue(const struct vm *vm, const char *snapshot, const struct vm *then,
                         struct text *why)
{
    CLEANUP_FREE struct arrival *arrival = memory_new(sizeof(*arrival));
    arrival->is_of_snapshot = true;
    text_init(&arrival->why, arrival->why_bytes, sizeof(arrival->why_bytes));
    snapshot_path(vm, snapshot, SNAPSHOT_STATE, arrival->name);
    bool can = state_file_open(&arrival->from, arrival->name, &arrival->why) &&
               state_file_get_head(&arrival->from, &arrival->manifest, &arrival->places);
    arrival->manifest.resident_bytes -= MIN(arrival->manifest.resident_bytes, vm_memory_bytes(vm));
    can = can && engine_of(&then->machine)->can_receive(arrival, then) && is_intact(arrival);
    if (!can)
        text_fail(why, arrival->why.code, "%s", arrival->why.bytes);
    arrival_end(arrival);
    return can;
}

// The revert replaces what is in the VM's directory, and ejects a CD whose image is gone.
static bool has_shared_files(const struct vm *then, struct text *why)
{
    const struct boot_options *boot = &then->machine.boot;
    const char *const files[] = {boot->kernel, boot->initrd, boot->firmware};
    for (size_t i = 0; i < sizeof(files) / sizeof(files[0]); i++) {
        if (files[i] != NULL && vm_inside(then, files[i]) == NULL && access(files[i], F_OK) != 0) {
            text_fail(why, code_of_errno(errno), "%s: %s", files[i], strerror(errno));
            return false;
        }
    }
    for (unsigned i = 0; i < MACHINE_CDROMS_MAX; i++) {
        const char *file = then->machine.cdroms[i].file;
        if (file != NULL && vm_inside(then, file) == NULL && access(file, F_OK) == 0 &&
            !vm_medium_check(file, why))
            return false;
    }
    return true;
}

// The clones of a revert need no space for data, but an inode each.
static bool has_space(const struct vm *vm, const struct vm *then, struct text *why)
{
    enum { OTHER_FILES = 8 };
    int files[MACHINE_DISKS_MAX + OTHER_FILES], error = 0;
    unsigned count = 0;
    CLEANUP_CLOSE int folder = vm_open(vm, ".", O_PATH | O_DIRECTORY, 0);
    for (; error == 0 && count < then->disk_count + OTHER_FILES; count++) {
        files[count] = openat(folder, ".", O_TMPFILE | O_WRONLY | O_CLOEXEC, S_IRUSR);
        error = files[count] < 0 ? errno : 0;
    }
    while (count > 0)
        cleanup_close_descriptor(&files[--count]);
    if (full_volume_is_cause(error))
        text_fail(why, code_of_errno(error), "%s: %s", vm->directory, strerror(error));
    return !full_volume_is_cause(error);
}

static bool add_inode(void *context, const struct vm_use *use)
{
    uint32_t *stamp = context;
    struct stat file = {.st_ino = 0};
    lstat(use->file, &file);
    *stamp = crc32c(*stamp, &file.st_ino, sizeof(file.st_ino));
    return true;
}

uint32_t revert_stamp_files(const struct vm *vm)
{
    uint32_t stamp = 0;
    vm_uses_list(vm, add_inode, &stamp);
    return stamp;
}

bool revert_check_running(const struct vm *vm, const char *snapshot, struct vm *then,
                          struct text *why)
{
    TEXT(obstacle, 2 * PATH_MAX);
    if (!outside_disks_check_revert(vm, snapshot, then, why))
        return false;
    if (start_checks_pass(then, START_FORECAST, &obstacle) && maintenance_admits(then, &obstacle) &&
        card_pool_check(then, vm_id_find, &obstacle) && vm_access_check_all(then, &obstacle) &&
        has_shared_files(then, &obstacle) && memory_pool_check_swap(vm, then, &obstacle) &&
        has_space(vm, then, &obstacle) &&
        (!snapshot_has(vm, snapshot, SNAPSHOT_STATE) ||
         can_continue(vm, snapshot, then, &obstacle)))
        return true;
    text_fail(why, code_or(&obstacle, CODE_START),
              "%s could not run on its host after the revert: %s", vm->name, obstacle.bytes);
    vm_unload(then);
    return false;
}
