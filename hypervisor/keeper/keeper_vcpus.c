// SPDX-License-Identifier: Apache-2.0
// vCPUs that are added to a running VM:
//
//   set-vcpus ─► vm.json has the number ─► the engine adds them ─► the answer
//
// A life that ends in between is followed by one with what vm.json says.
#include <errno.h>

#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/keeper/keeper_devices.h"
#include "hypervisor/keeper/keeper_state.h"
#include "hypervisor/vm/log/vm_log.h"

enum { KEEPER_VCPUS_ANSWER = 700 }; // what `set-vcpus` waits for (control_socket_config)

static bool check_count(const struct machine_options *machine, int64_t count, struct text *why)
{
    unsigned most = machine->hardware.vcpus_max;
    if (machine->hardware.engine == HARDWARE_ENGINE_COMPACT)
        text_fail(why, CODE_VM_RUNNING,
                  "the compact engine cannot change the vCPUs of a running VM; stop it first (a VM "
                  "with --engine qemu and --vcpus-max can get more while it runs)");
    else if (count < machine->vcpu_count)
        text_fail(why, CODE_VM_RUNNING,
                  "vCPUs cannot be removed from a running VM, which has %u; stop it first",
                  machine->vcpu_count);
    else if (count > most)
        text_fail(why, CODE_LIMIT,
                  "the running VM can have at most %u; stop it and raise --vcpus or --vcpus-max",
                  most > machine->vcpu_count ? most : machine->vcpu_count);
    else
        return true;
    return false;
}

// It replaces a number that was pending.
static bool store_count(struct vm *vm, unsigned count, struct text *why)
{
    CLEANUP_JSON struct json_object *pending = json_object_get(vm->pending);
    vm->machine.vcpu_count = count;
    vm_pending_drop(vm, "vcpus");
    bool is_saved = vm_save(vm, vm->directory, why);
    if (!is_saved)
        vm_pending_replace(vm, json_object_get(pending));
    return is_saved;
}

int keeper_vcpus_set(struct keeper *keeper, struct json_object *arguments, const char **why)
{
    struct json_object *value = json_object_object_get(arguments, "count");
    struct vm *vm = keeper->vm;
    unsigned before = vm->machine.vcpu_count;
    int64_t count = json_object_is_type(value, json_type_int) ? json_object_get_int64(value) : 0;
    *why = "expected the argument count: the number of vCPUs";
    if (count < 1)
        return -EINVAL;
    if (count == before)
        return 0;
    struct text problem = keeper_answer(keeper, why);
    if (!check_count(&vm->machine, count, &problem) ||
        !store_count(vm, (unsigned)count, &problem)) {
        vm->machine.vcpu_count = before;
        return -code_or(&problem, CODE_CHANGE);
    }
    keeper->vcpus_before = before;
    if (keeper_order(keeper, ORDER_VCPUS, (uint64_t)count))
        return KEEPER_VCPUS_ANSWER;
    keeper_vcpus_hear(keeper, before);
    *why = "the VM process does not respond";
    return -CODE_VM_SILENT;
}

void keeper_vcpus_hear(struct keeper *keeper, uint64_t count)
{
    unsigned before = keeper->vcpus_before;
    TEXT(why, PATH_MAX + 200);
    if (before == 0)
        return;
    keeper->vcpus_before = 0;
    if (count >= keeper->vm->machine.vcpu_count) {
        control_socket_settle(keeper->control, KEEPER_VCPUS_ANSWER);
        return;
    }
    keeper->vm->machine.vcpu_count = count > before ? (unsigned)count : before;
    if (!keeper_description_store(keeper, &why))
        vm_log_failure(&why);
    control_socket_fail(keeper->control, KEEPER_VCPUS_ANSWER, CODE_CHANGE,
                        "not all vCPUs could be added; see `lunvm show`, and the VM's log in "
                        "/run/lunvm on its host");
}
