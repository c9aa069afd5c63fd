// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/keeper/keeper_hold.h"

#include <errno.h>
#include <event2/event.h>
#include <libgen.h>
#include <string.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/host/mount_type.h"
#include "base/host/paths.h"
#include "base/host/socket_files.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/keeper/keeper_state.h"
#include "hypervisor/link/side_loop.h"
#include "hypervisor/storage/moving/relocation.h"
#include "hypervisor/vm/catalog/vm_transfer.h"
#include "hypervisor/vm/log/vm_log.h"
#include "hypervisor/vm/status/run_folder.h"

enum { LIMIT_S = 10, MORE_S_MAX = 3600 };

// --- the lock ------------------------------------------------------------------------------------

// A descriptor that is received without room for it is closed.
void keeper_hold_renew_lock(const struct keeper *keeper)
{
    if (!keeper->hold.has_pouch)
        return;
    char byte = 0;
    recv(keeper->hold.pouch[0], &byte, 1, MSG_DONTWAIT);
    socket_files_send(keeper->hold.pouch[1], &(struct iovec){&byte, 1}, 1, &keeper->vm->lock, 1,
                      MSG_DONTWAIT);
}

int keeper_hold_lend_lock(struct keeper *keeper)
{
    keeper->hold.has_pouch =
        socketpair(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0, keeper->hold.pouch) == 0;
    keeper_hold_renew_lock(keeper);
    return keeper->hold.has_pouch ? keeper->hold.pouch[0] : keeper->vm->lock;
}

// --- holding -------------------------------------------------------------------------------------

static bool resume_disks(struct keeper *keeper, struct text *why)
{
    bool is_served = true;
    for (unsigned i = 0; i < keeper->hold.suspended_count; i++)
        is_served &= disk_exports_resume(&keeper->exports, i, why);
    keeper->hold.suspended_count = 0;
    keeper_order(keeper, ORDER_EXPECT_LOSS, false);
    return is_served;
}

static bool is_of_disks(const struct keeper *keeper)
{
    return keeper_get_core(keeper).activity == ACTIVITY_HOLD_DISKS;
}

// False if the disks are not served again, or if the hold has not held.
static bool end_hold(struct keeper *keeper, struct text *why)
{
    const char *problem;
    keeper_stop_timer(&keeper->hold.limit);
    bool is_served = !is_of_disks(keeper) || resume_disks(keeper, why);
    bool has_held = keeper_ask(keeper, ON_ACTIVITY, ACTIVITY_NONE, &problem) != -CODE_CANCELLED;
    if (!has_held)
        text_fail(why, CODE_CANCELLED, "%s", problem);
    return is_served && has_held;
}

static void give_up(struct keeper *keeper)
{
    TEXT(why, 2 * PATH_MAX);
    if (keeper->hold.limit != NULL && !end_hold(keeper, &why) && why.code != CODE_CANCELLED)
        vm_log_failure(&why);
}

static void on_limit(int none, short what, void *keeper)
{
    (void)none, (void)what;
    vm_log("a command has held the guest's writes for too long; they continue");
    give_up(keeper);
}

void keeper_hold_end(struct keeper *keeper)
{
    give_up(keeper);
    for (int i = 0; i < 2 && keeper->hold.has_pouch; i++)
        close(keeper->hold.pouch[i]);
    keeper->hold.has_pouch = false;
}

// A daemon that is slow to answer ends the export all the same.
static bool suspend_disks(struct keeper *keeper, struct text *why)
{
    unsigned depth = side_loop_leave_all(keeper->shell.loop);
    keeper_order(keeper, ORDER_EXPECT_LOSS, true);
    bool is_done = keeper_leave_direct_path(keeper, why);
    while (is_done && keeper->hold.suspended_count < keeper->exports.count)
        is_done = disk_exports_suspend(&keeper->exports, keeper->hold.suspended_count++, why);
    if (!is_done)
        end_hold(keeper, why);
    side_loop_reenter(keeper->shell.loop, depth);
    return is_done;
}

int keeper_hold_begin(struct keeper *keeper, struct json_object *arguments, const char **why)
{
    struct keeper_hold *hold = &keeper->hold;
    *why = "expected the argument token: a UUID";
    if (!persistent_id_parse(json_text(arguments, "token"), hold->token))
        return -EINVAL;
    *why = "the VM is changing its CD; try again shortly";
    if (keeper->cdrom.is_changing)
        return -CODE_BUSY;
    bool has_disks = json_flag(arguments, "disks");
    int answer =
        keeper_ask(keeper, ON_ACTIVITY, has_disks ? ACTIVITY_HOLD_DISKS : ACTIVITY_HOLD_VCPUS, why);
    if (answer < 0) {
        keeper_tell(keeper, ON_ACTIVITY, ACTIVITY_NONE);
        return answer;
    }
    struct text text = keeper_answer(keeper, why);
    if (has_disks && !suspend_disks(keeper, &text))
        return -code_or(&text, CODE_VM_SILENT);
    event_base_update_cache_time(keeper->base);
    time_t limit_s = LIMIT_S + (time_t)MIN(json_number(arguments, "more_seconds"), MORE_S_MAX);
    keeper_start_timer(keeper, &hold->limit, limit_s * 1000, on_limit);
    return answer;
}

static bool has_hold(const struct keeper *keeper, struct json_object *arguments, const char **why)
{
    *why = "the guest's writes were not held for long enough; try again";
    return keeper->hold.limit != NULL &&
           strcmp(json_text(arguments, "token"), keeper->hold.token) == 0;
}

int keeper_hold_release(struct keeper *keeper, struct json_object *arguments, const char **why)
{
    if (!has_hold(keeper, arguments, why))
        return -CODE_CANCELLED;
    struct text text = keeper_answer(keeper, why);
    return end_hold(keeper, &text) ? 0 : -code_or(&text, CODE_EXPORT);
}

// --- another directory ---------------------------------------------------------------------------

static void follow(struct keeper *keeper, const char *folder)
{
    vm_log("the VM's directory is now %s", keeper->vm->directory);
    if (!run_folder_follow(keeper->vm, folder))
        vm_log("cannot rename %s: %s", folder, strerror(errno));
}

int keeper_rename(struct keeper *keeper, struct json_object *arguments, const char **why)
{
    char folder[VM_RUN_PATH_BYTES];
    const char *target = json_text(arguments, "target");
    *why = "expected the argument target: an absolute path";
    if (*target != '/')
        return -EINVAL;
    *why = "another command has renamed the VM; try again";
    if (strcmp(json_text_or(arguments, "id", keeper->vm->id), keeper->vm->id) != 0)
        return -CODE_BUSY;
    struct text text = keeper_answer(keeper, why);
    vm_run_path(keeper->vm, "", folder);
    keeper_nvram_await_writers(keeper);
    // Saving the description makes the paths inside the directory relative.
    if (!run_folder_check_free(keeper->vm, target, keeper->vm->directory, &text) ||
        !vm_save(keeper->vm, keeper->vm->directory, &text) ||
        !relocation_rename(keeper->vm, target, &text))
        return -code_or(&text, CODE_CHANGE);
    follow(keeper, folder);
    return 0;
}

static bool commit(struct keeper *keeper, const struct vm_transfer *transfer, struct text *why)
{
    char folder[VM_RUN_PATH_BYTES], source[PATH_MAX];
    vm_run_path(keeper->vm, "", folder);
    text_copy(source, sizeof(source), keeper->vm->directory);
    keeper_nvram_await_writers(keeper);
    if (!disk_exports_can_serve(transfer->stage, why) ||
        !run_folder_check_free(keeper->vm, transfer->target, transfer->stage, why) ||
        !relocation_commit(keeper->vm, transfer, &keeper->runner, why))
        return false;
    keeper_hold_renew_lock(keeper);
    follow(keeper, folder);
    keeper_nvram_save_again(keeper);
    keeper_cdrom_follow(keeper, dirname(source));
    return true;
}

int keeper_relocate(struct keeper *keeper, struct json_object *arguments, const char **why)
{
    static struct vm_transfer transfer;
    if (!has_hold(keeper, arguments, why) || !is_of_disks(keeper))
        return -CODE_CANCELLED;
    struct text text = keeper_answer(keeper, why);
    transfer = (struct vm_transfer){.has_arrived = false};
    const char *volume = json_text(arguments, "volume");
    CLEANUP_PATHS struct paths mounted = {.count = 0};
    mount_type_list_volumes(&mounted);
    if (!paths_have(&mounted, volume))
        text_fail(&text, CODE_NO_VOLUME, "%s is not mounted on the VM's host", volume);
    bool is_done = text.length == 0 && vm_transfer_load(&transfer, volume, keeper->vm->id, &text) &&
                   commit(keeper, &transfer, &text);
    vm_transfer_deinit(&transfer);
    return end_hold(keeper, &text) && is_done ? 0 : -code_or(&text, CODE_STORAGE);
}
