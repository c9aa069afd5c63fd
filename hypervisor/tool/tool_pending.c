// SPDX-License-Identifier: Apache-2.0
// What a boot does about pending changes, and what is said of them.
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/manage/cluster/start_checks.h"
#include "hypervisor/manage/host/cpu_baseline.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/tool/tool_cloud_init.h"
#include "hypervisor/tool/tool_firmware.h"
#include "hypervisor/vm/files/vm_pending.h"
#include "hypervisor/vm/vm_check.h"

static bool change_firmware(const struct vm *next, struct text *why)
{
    char code[VM_PATH_BYTES];
    vm_path(next, VM_PENDING_UEFI_CODE, code);
    const struct tool_firmware_wish wish = {
        .code = json_flag(next->pending, PENDING_UEFI_CODE) ? code : NULL,
        .resets_uefi = json_flag(next->pending, PENDING_RESET_UEFI),
        .resets_tpm = json_flag(next->pending, PENDING_RESET_TPM),
        .updates_certificates = json_flag(next->pending, PENDING_CERTIFICATES)};
    return tool_firmware_change(next, wish, why);
}

bool tool_pending_carry_out(struct vm *next, struct text *why)
{
    struct tool_cloud_init cloud_init;
    bool is_done = tool_cloud_init_recall(&cloud_init, next, why) &&
                   tool_cloud_init_change(&cloud_init, next, why) && change_firmware(next, why);
    vm_pending_replace(next, NULL);
    is_done = is_done && vm_save(next, next->directory, why);
    if (is_done)
        tool_cloud_init_finish(&cloud_init, next);
    tool_cloud_init_release(&cloud_init);
    return is_done;
}

// The VM has this host already, so maintenance mode does not count.
bool tool_pending_settle(struct vm *next, struct text *why)
{
    return vm_check_description(next, why) && start_checks_pass(next, START_OWN_FORECAST, why) &&
           cpu_baseline_settle(next, why) && tool_pending_carry_out(next, why);
}

void tool_pending_say(const struct vm *vm, const char *prefix)
{
    if (vm->pending == NULL)
        return;
    json_object_object_foreach(vm->pending, member, value)
    {
        TEXT(change, PATH_MAX);
        vm_pending_add_change(&change, member, value);
        tool_say("%s%s", prefix, change.bytes);
    }
}

void tool_pending_warn(const struct vm *vm)
{
    static struct vm stored;
    TEXT(ignored, 1); // the VM runs
    if (vm->pending == NULL || !vm_load(&stored, vm->directory, &ignored))
        return;
    if (stored.pending != NULL && *stored.pending_problem != '\0')
        tool_warn("warning: %s has booted without its pending changes: %s", vm->name,
                  stored.pending_problem);
    vm_unload(&stored);
}
