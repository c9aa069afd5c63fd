// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/power/host_guests.h"

#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/memory.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/cluster/autostart.h"
#include "hypervisor/manage/ha/protection.h"
#include "hypervisor/manage/host/host_shutdown.h"
#include "hypervisor/manage/host/resume_list.h"
#include "hypervisor/manage/tolerance/standby.h"
#include "hypervisor/operations/power/start.h"
#include "hypervisor/operations/target.h"
#include "hypervisor/vm/log/vm_log.h"
#include "hypervisor/vm/status/run_record.h"

bool host_guests_stop(uint64_t timeout_ms, uint64_t extension_ms)
{
    if (!host_shutdown_begin())
        return false;
    uint64_t begun_ms = clock_now_ms(CLOCK_MONOTONIC);
    standby_end_all_here(timeout_ms / 2);
    timeout_ms -= MIN(clock_now_ms(CLOCK_MONOTONIC) - begun_ms, timeout_ms / 2);
    return host_shutdown_run(timeout_ms, extension_ms, protection_may_migrate);
}

bool host_guests_stop_unmigrated(uint64_t timeout_ms, uint64_t extension_ms)
{
    return host_shutdown_run(timeout_ms, extension_ms, NULL);
}

static bool load_and_restore(const char *directory, const struct start_wish *wish,
                             const struct remarks *remarks)
{
    CLEANUP_FREE struct vm *vm = memory_new(sizeof(*vm));
    TEXT(why, 2 * PATH_MAX);
    bool is_loaded = target_load(vm, directory, "", &why);
    bool is_done = is_loaded && start_restore(vm, wish, remarks, &why);
    if (!is_done)
        remark_cause(remarks, code_or(&why, CODE_FAILED), "%s", why.bytes);
    if (is_loaded)
        vm_unload(vm);
    return is_done;
}

// In a child, so that the supervisor inherits nothing of the VMs before it.
static bool restore(const char *directory, const struct start_wish *wish,
                    const struct remarks *remarks)
{
    pid_t child = fork();
    if (child == 0)
        _exit(load_and_restore(directory, wish, remarks) ? EXIT_SUCCESS : EXIT_FAILURE);
    bool is_restored = child_reap(child) == EXIT_SUCCESS;
    vm_log("%s: %s", directory, is_restored ? "restored" : "not restored; the VM stays saved");
    return is_restored;
}

// Pacemaker restores a protected VM, where there is a host for it. But one that it takes for
// stopped, as release 0.2.0 has left a VM that it saved, is restored here.
static enum resume_state ask_ha(const char *directory)
{
    CLEANUP_FREE struct vm *vm = memory_new(sizeof(*vm));
    CLEANUP_PROTECTION struct protection protection = {.resource = NULL};
    struct run_record record;
    TEXT(ignored, 1); // the restore or the last pass tells it
    if (!vm_load(vm, directory, &ignored))
        return RESUME_DUE;
    bool is_known = protection_open(&protection, vm, &ignored);
    run_record_read(vm, &record);
    vm_unload(vm);
    if (!is_known)
        return RESUME_WAITING;
    if (protection.resource == NULL)
        return RESUME_DUE;
    bool is_acknowledged = record.since_s == 0;
    return resources_is_stopped(&protection.cib, protection.resource) && !is_acknowledged
               ? RESUME_DUE
               : RESUME_OBSOLETE;
}

// One pass over the list. Returns how many VMs still wait for their volume or for Pacemaker.
static unsigned restore_due(const struct start_wish *wish, bool is_last, struct paths *failed,
                            const struct remarks *remarks)
{
    CLEANUP_PATHS struct paths entries = {.count = 0};
    unsigned waiting = 0;
    resume_list_read(&entries);
    for (size_t i = 0; i < entries.count && !host_shutdown_has_begun(); i++) {
        char directory[PATH_MAX];
        enum resume_state state = resume_list_examine(entries.each[i], directory);
        const char *obstacle = state == RESUME_DUE       ? "Pacemaker is not running"
                               : state == RESUME_WAITING ? "its volume is not mounted"
                                                         : "its files cannot be read";
        if (state == RESUME_DUE)
            state = ask_ha(directory);
        bool waits = state == RESUME_WAITING || state == RESUME_UNREADABLE;
        if (waits && is_last)
            vm_log("%s: not restored: %s", directory, obstacle);
        if (state == RESUME_DUE && !restore(directory, wish, remarks))
            paths_add(failed, directory);
        if (waits)
            waiting++;
        else
            unlink(entries.each[i]);
    }
    return waiting;
}

// For the next host-start. The failed restore has changed what an entry is compared with.
static void record_again(const struct paths *directories)
{
    CLEANUP_FREE struct vm *vm = memory_new(sizeof(*vm));
    for (size_t i = 0; i < directories->count; i++) {
        TEXT(why, PATH_MAX + 200);
        if (!vm_find(vm, directories->each[i], &why) || !resume_list_add(vm, &why))
            vm_log("%s: will need `lunvm restore`: %s", directories->each[i], why.bytes);
    }
}

bool host_guests_start(const struct start_wish *wish, bool is_boot, uint64_t timeout_ms,
                       const struct remarks *remarks)
{
    host_shutdown_forget();
    CLEANUP_PATHS struct paths failed = {.count = 0};
    struct autostart *autostart = is_boot ? autostart_begin(timeout_ms) : NULL;
    bool restores = true, starts = autostart != NULL;
    unsigned waiting = 0;
    for (uint64_t deadline_ms = clock_now_ms(CLOCK_MONOTONIC) + timeout_ms;; sleep(1)) {
        if (restores) {
            bool is_last = clock_now_ms(CLOCK_MONOTONIC) >= deadline_ms;
            waiting = restore_due(wish, is_last, &failed, remarks);
            restores = waiting > 0 && !is_last;
            if (!restores)
                record_again(&failed);
        }
        starts = starts && autostart_step(autostart);
        if (!restores && !starts)
            break;
    }
    bool have_started = autostart != NULL ? autostart_end(autostart) : !is_boot;
    return waiting == 0 && failed.count == 0 && have_started;
}
