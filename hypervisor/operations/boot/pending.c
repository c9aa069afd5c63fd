// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/boot/pending.h"

#include "base/json.h"
#include "base/text.h"
#include "hypervisor/manage/cluster/start_checks.h"
#include "hypervisor/manage/host/cpu_baseline.h"
#include "hypervisor/operations/boot/firmware.h"
#include "hypervisor/storage/cloud_init/cloud_init.h"
#include "hypervisor/vm/files/vm_pending.h"
#include "hypervisor/vm/vm_check.h"

static bool change_firmware(const struct vm *next, const struct remarks *remarks, struct text *why)
{
    char code[VM_PATH_BYTES];
    vm_path(next, VM_PENDING_UEFI_CODE, code);
    const struct firmware_wish wish = {
        .code = json_flag(next->pending, PENDING_UEFI_CODE) ? code : NULL,
        .resets_uefi = json_flag(next->pending, PENDING_RESET_UEFI),
        .resets_tpm = json_flag(next->pending, PENDING_RESET_TPM),
        .updates_certificates = json_flag(next->pending, PENDING_CERTIFICATES)};
    return firmware_change(next, wish, remarks, why);
}

bool pending_carry_out(struct vm *next, const struct remarks *remarks, struct text *why)
{
    CLOUD_INIT_WISH(cloud_init);
    bool is_done = cloud_init_recall(&cloud_init, next, why) &&
                   cloud_init_change(&cloud_init, next, remarks, why) &&
                   change_firmware(next, remarks, why);
    vm_pending_replace(next, NULL);
    is_done = is_done && vm_save(next, next->directory, why);
    if (is_done)
        cloud_init_finish(&cloud_init, next);
    return is_done;
}

// The VM has this host already, so maintenance mode does not count.
bool pending_settle(struct vm *next, const struct remarks *remarks, struct text *why)
{
    return vm_check_description(next, why) && start_checks_pass(next, START_OWN_FORECAST, why) &&
           cpu_baseline_settle(next, why) && pending_carry_out(next, remarks, why);
}

void pending_note(const struct vm *vm, const char *prefix, const struct remarks *remarks)
{
    if (vm->pending == NULL)
        return;
    json_object_object_foreach(vm->pending, member, value)
    {
        TEXT(change, PATH_MAX);
        vm_pending_add_change(&change, member, value);
        remark_note(remarks, "%s%s", prefix, change.bytes);
    }
}

void pending_warn(const struct vm *vm, const struct remarks *remarks)
{
    struct vm stored;
    TEXT(ignored, 1); // the VM runs
    if (vm->pending == NULL || !vm_load(&stored, vm->directory, &ignored))
        return;
    if (stored.pending != NULL && *stored.pending_problem != '\0')
        remark_problem(remarks, "%s has booted without its pending changes: %s", vm->name,
                       stored.pending_problem);
    vm_unload(&stored);
}
