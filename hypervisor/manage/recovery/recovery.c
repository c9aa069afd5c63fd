// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/recovery/recovery.h"

#include "base/cleanup.h"
#include "base/json.h"
#include "base/plural.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/recovery/steps.h"
#include "hypervisor/manage/settings/settings_file.h"
#include "hypervisor/store/store.h"

void recovery_tell(void (*to)(const char *sentence), const char *format, ...)
{
    va_list arguments;
    TEXT(sentence, STORE_WHY_BYTES);
    va_start(arguments, format);
    text_add_arguments(&sentence, format, arguments);
    va_end(arguments);
    to(sentence.bytes);
}

// Two at once could give one ID to two directories.
static int lock_recovery(const char *home, struct text *why)
{
    JSON_FOLDER(folder);
    int lock = json_folder_open_private(&folder, home, SIGN_FOLDER, true, why)
                   ? json_folder_lock(&folder, "recovery.lock", false, why)
                   : -1;
    if (lock == -EAGAIN)
        text_fail(why, CODE_BUSY, "another recovery is running in this cluster");
    return lock;
}

static void restore_settings(struct recovery *recovery)
{
    const struct recovery_wish *wish = recovery->wish;
    const struct archive_restoring how = {.replaces_users = true,
                                          .accepts_foreign = true,
                                          .keeps_jobs = true,
                                          .say = wish->place.say};
    TEXT(why, STORE_WHY_BYTES);
    // The VMs have taken hours, in which this cluster may have got settings of its own.
    bool is_complete = recovery_plan_settings(recovery, &why) &&
                       settings_restore("the backup", recovery->manifest.settings, &how,
                                        wish->skips_ha || !wish->takes_over, &why);
    recovery_note_settings(recovery, is_complete);
    if (!is_complete) {
        wish->place.warn(why.bytes);
        recovery->failed_count++;
    }
    for (size_t i = 0; wish->takes_over && i < recovery->count; i++)
        recovery_withdraw_deletions(recovery, &recovery->vms[i]);
    for (size_t i = 0; wish->takes_over && i < json_length(recovery->jobs); i++) {
        struct json_object *entry = json_at(recovery->jobs, i);
        TEXT(problem, STORE_WHY_BYTES);
        if (recovery_take_over_job(recovery, entry, &problem))
            continue;
        recovery_tell(wish->place.warn, "cannot take over the backup job %s: %s",
                      json_text(entry, "name"), problem.bytes);
        recovery->failed_count++;
    }
}

static bool conclude(const struct recovery *recovery, struct text *why)
{
    const struct recovery_wish *wish = recovery->wish;
    bool has_settings = recovery->manifest.settings != NULL;
    for (size_t i = 0; i < recovery->manifest.omissions.count; i++)
        wish->place.warn(recovery->manifest.omissions.each[i]);
    if (!has_settings)
        wish->place.warn("without the cluster's settings only VMs come back, also deleted ones and "
                         "those of other clusters; create the place, jobs, users and rules again");
    if (!wish->takes_over)
        wish->place.say("A rehearsal leaves out places, backup jobs, alerts, replication, recovery "
                        "plans, HA, autostart, tokens and, without --users, users. The VMs have "
                        "the original's MAC addresses.");
    recovery_tell(wish->place.say, "%s %u VM%s. No VM was started.",
                  wish->is_dry_run ? "Would restore" : "Restored", recovery->restored_count,
                  plural_s(recovery->restored_count));
    if (recovery->failed_count > 0)
        text_fail(why, CODE_BACKUP,
                  "the recovery is incomplete after %u failure%s; see the warnings, and repeat "
                  "this command for the rest",
                  recovery->failed_count, plural_s(recovery->failed_count));
    return recovery->failed_count == 0;
}

static bool recover(struct recovery *recovery, struct text *why)
{
    bool writes = !recovery->wish->is_dry_run;
    if (!recovery_choose_history(recovery, why) || !recovery_check_sources(recovery, why) ||
        !recovery_read_volumes(recovery, why))
        return false;
    CLEANUP_CLOSE int lock = writes ? lock_recovery(recovery->home, why) : -1;
    recovery_map_settings(recovery);
    if ((writes && lock < 0) || !ledger_load(recovery, why) ||
        !recovery_plan_settings(recovery, why) || !recovery_plan_vms(recovery, why) ||
        !recovery_check_space(recovery, why))
        return false;
    for (struct lost_vm *vm = recovery->vms; vm < recovery->vms + recovery->count; vm++) {
        if (vm->exists)
            recovery_check_age(recovery, vm);
        if (vm->is_wanted)
            recovery_restore_vm(recovery, vm);
        if (vm->exists && !ledger_save(recovery, why))
            return false;
    }
    if (writes && recovery->manifest.settings != NULL)
        restore_settings(recovery);
    for (size_t i = 0; i < recovery->count; i++) {
        if (recovery->vms[i].is_wanted && recovery->vms[i].exists && !recovery->vms[i].is_library)
            recovery_check_start(recovery, &recovery->vms[i]);
    }
    return ledger_save(recovery, why) && conclude(recovery, why);
}

bool recovery_run(const struct recovery_wish *wish, struct text *why)
{
    struct recovery recovery = {
        .wish = wish, .is_exact = wish->is_exact, .jobs = json_object_new_array()};
    bool is_done = recovery_open_given(&recovery, why);
    if (is_done && wish->only_lists)
        recovery_list_generations(&recovery);
    else if (is_done)
        is_done = recover(&recovery, why);
    for (size_t i = 0; i < recovery.count; i++) {
        free(recovery.vms[i].backups);
        free(recovery.vms[i].obstacle);
    }
    recovery_close_sources(&recovery);
    kit_release(&recovery.kit);
    layout_release(&ledger_layout, &recovery.ledger);
    free(recovery.vms);
    json_object_put(recovery.jobs);
    paths_deinit(&recovery.mounted);
    paths_deinit(&recovery.from);
    paths_deinit(&recovery.to);
    layout_release(&manifest_layout, &recovery.manifest);
    return is_done;
}
