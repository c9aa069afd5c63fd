// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/power/start.h"

#include <elf.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/memory.h"
#include "base/plural.h"
#include "hypervisor/errors/failure.h"
#include "hypervisor/manage/cluster/host_request.h"
#include "hypervisor/manage/cluster/vm_state.h"
#include "hypervisor/manage/ha/protection.h"
#include "hypervisor/manage/memory/overcommit.h"
#include "hypervisor/manage/placement/admission.h"
#include "hypervisor/manage/placement/layout.h"
#include "hypervisor/operations/boot/pending.h"
#include "hypervisor/operations/jobs.h"
#include "hypervisor/operations/power/start_here.h"
#include "hypervisor/operations/target.h"
#include "hypervisor/store/locks.h"
#include "hypervisor/vm/catalog/vm_uses.h"
#include "hypervisor/vm/status/run_record.h"
#include "hypervisor/vm/vm_labels.h"

enum { WHY_BYTES = 2 * PATH_MAX, MEASURE_MS = 500 };

enum start_way { START_BOOT, START_RESTORE, START_TAKEN };

struct start {
    struct vm *vm;
    const struct start_wish *wish;
    const struct remarks *remarks;
    enum start_way way;
    const char *snapshot; // for START_TAKEN, or NULL
    struct protection protection;
    struct inventory *inventory;
    size_t index;
    const char *host_name; // that is wished, or NULL
    bool is_anywhere;
    struct store_lock lock; // see start_placed
};

// --- the host ------------------------------------------------------------------------------------

static bool is_admitted(struct start *start, int host, struct text *why)
{
    struct model *model = &start->inventory->model;
    int tolerance = resources_get_tolerance(&start->protection.cib);
    TEXT(problem, WHY_BYTES);
    model->vms[start->index].host = host;
    bool holds = admission_check(model, tolerance, &problem);
    model->vms[start->index].host = MODEL_NOWHERE;
    if (!holds && why->length == 0)
        text_fail(why, CODE_ADMISSION,
                  "the cluster would no longer tolerate %d failed host%s: %s. Stop another VM, or "
                  "lower `lunvm ha enable --tolerate`",
                  tolerance, plural_s((uint64_t)tolerance), problem.bytes);
    return holds;
}

static bool has_partner_elsewhere(const struct layout *layout, size_t vm, int host)
{
    for (size_t other = layout->next_with[vm]; other != vm; other = layout->next_with[other]) {
        if (layout->host_of[other] != MODEL_NOWHERE && layout->host_of[other] != host)
            return true;
    }
    return false;
}

static int check_named_host(struct start *start, struct text *why)
{
    struct layout layout;
    int host = inventory_find_host(start->inventory, start->host_name, why);
    if (host == MODEL_NOWHERE)
        return MODEL_NOWHERE;
    layout_init(&layout, &start->inventory->model);
    bool is_allowed = layout_admits(&layout, start->index, host, why);
    layout_deinit(&layout);
    return is_allowed && is_admitted(start, host, why) ? host : MODEL_NOWHERE;
}

static int choose_host(struct start *start, struct text *why)
{
    struct layout layout;
    int own = (int)start->inventory->nodes.own, host = MODEL_NOWHERE;
    bool may_choose = start->way == START_BOOT;
    TEXT(objection, WHY_BYTES);
    TEXT(ignored, 1); // the first refusal is the one that is told
    layout_init(&layout, &start->inventory->model);
    bool fits_here = layout_admits(&layout, start->index, own, &objection);
    bool stays = !start->is_anywhere && fits_here &&
                 (!may_choose || !has_partner_elsewhere(&layout, start->index, own));
    if (stays)
        host = is_admitted(start, own, why) ? own : MODEL_NOWHERE;
    else if (!start->is_anywhere && (!may_choose || start->protection.resource == NULL))
        text_fail(why, CODE_RULE, "%s; use another host%s", objection.bytes,
                  may_choose ? ", or --any" : "");
    for (uint64_t tried = 0; !stays && (tried != 0 || why->length == 0);
         tried |= model_host_bit(host)) {
        host = layout_choose_host(&layout, start->index, tried, tried == 0 ? why : &ignored);
        if (host == MODEL_NOWHERE)
            text_set_code(why, CODE_RULE);
        if (host == MODEL_NOWHERE || is_admitted(start, host, why))
            break;
    }
    layout_deinit(&layout);
    return host;
}

bool start_check_again(const struct vm *vm, const struct vm *then, struct text *why)
{
    CLEANUP_PROTECTION struct protection protection = {.resource = NULL};
    if (!protection_open(&protection, vm, why))
        return failure_or(why, CODE_HA);
    uint64_t percent;
    if (!overcommit_recall(&percent, why))
        return false;
    if (protection.resource == NULL && !resources_are_enabled(&protection.cib) &&
        percent == OVERCOMMIT_AUTO)
        return true;
    CLEANUP_INVENTORY struct inventory *inventory =
        inventory_read(&protection.cib, &(struct inventory_wish){.directory = vm->directory}, why);
    if (inventory == NULL)
        return failure_or(why, CODE_HA);
    struct start start = {.protection = protection,
                          .inventory = inventory,
                          .index = inventory_find_vm(inventory, vm->directory),
                          .host_name = inventory->nodes.each[inventory->nodes.own].name};
    struct model_vm *entry = &inventory->model.vms[start.index];
    entry->host = MODEL_NOWHERE;
    entry->pending_bytes = 0;
    entry->reserved_bytes = vm_reserved_bytes(then);
    entry->load[MODEL_MEMORY] = entry->demand_bytes = vm_demand_bytes(then);
    return check_named_host(&start, why) != MODEL_NOWHERE ||
           failure(why, code_or(why, CODE_HA), "%s could not be started again: %s", vm->name,
                   why->bytes);
}

// --- the start -----------------------------------------------------------------------------------

// The VM is as the user wanted it, so this is no failure.
static void warn(const struct start *start, const struct text *why)
{
    remark_problem(start->remarks, "%s: %s", start->vm->name, why->bytes);
}

// A VM is protected from its first start on, unless it has been excluded.
static void protect(struct start *start)
{
    struct protection *protection = &start->protection;
    const struct vm *vm = start->vm;
    TEXT(why, WHY_BYTES);
    if (!resources_are_enabled(&protection->cib) ||
        (protection->resource == NULL && resources_is_excluded(&protection->cib, vm->directory)))
        return;
    text_add(&why, "it will not be restarted safely after a failure: ");
    if (!protection_add(protection, vm, &why))
        warn(start, &why);
}

static void announce(struct start *start, const char *host)
{
    struct protection *protection = &start->protection;
    TEXT(why, WHY_BYTES);
    inventory_publish(start->inventory, &protection->cib);
    if (protection->resource == NULL) {
        if (!protection_commit(&protection->cib, &why))
            warn(start, &why);
        return;
    }
    run_record_set_protected(start->vm, true);
    run_record_forget_crashes(start->vm);
    bool is_told = protection_tell_running(&protection->cib, protection->resource, host, &why);
    store_lock_release(&start->lock);
    if (!is_told || !protection_await(protection->resource, host, &why))
        warn(start, &why);
}

static bool launch(const struct start *start, struct text *why)
{
    struct vm *vm = start->vm;
    if (start->way != START_TAKEN && !vm_take(vm, why))
        return failure_or(why, CODE_START);
    if (start->way == START_RESTORE && !vm_is_saved(vm))
        return failure(why, CODE_VM_NOT_SAVED,
                       "%s: the VM has no saved state; boot it with `lunvm start`", vm->name);
    return start->way == START_RESTORE || start->snapshot != NULL
               ? start_here_continue(vm, start->snapshot, &start->wish->reading, start->remarks,
                                     why)
               : start_here_boot(vm, start->wish->is_forced, start->remarks, why);
}

static bool place_and_launch(struct start *start, int *host, struct text *why)
{
    struct vm *vm = start->vm;
    const struct inventory_wish wish = {.directory = vm->directory,
                                        .measure_ms = start->is_anywhere ? MEASURE_MS : 0};
    start->inventory = inventory_read(&start->protection.cib, &wish, why);
    if (start->inventory == NULL)
        return failure_or(why, CODE_HA);
    start->index = inventory_find_vm(start->inventory, vm->directory);
    int running_on = start->inventory->model.vms[start->index].host;
    if (running_on != MODEL_NOWHERE)
        return failure(why, CODE_VM_RUNNING, "%s: the VM is running on %s", vm->directory,
                       start->inventory->model.hosts[running_on].name);
    *host = start->host_name != NULL ? check_named_host(start, why) : choose_host(start, why);
    if (*host == MODEL_NOWHERE)
        return failure(why, code_or(why, CODE_HA), "cannot start %s: %s", vm->name, why->bytes);
    text_init(why, why->bytes, why->capacity); // of the hosts that were refused
    if (*host == (int)start->inventory->nodes.own)
        return launch(start, why);
    const struct start_order order = {.directory = vm->directory,
                                      .id = vm->id,
                                      .restores = start->way != START_BOOT,
                                      .wish = *start->wish};
    return host_request_start(start->inventory->model.hosts[*host].name, &order, start->remarks,
                              why) ||
           failure_or(why, CODE_HA);
}

// Pacemaker may only have been waiting for its failures to expire.
static bool is_started_by_pacemaker(const struct start *start)
{
    struct vm_runner runner;
    vm_find_runner(start->vm, &runner);
    if (runner.is_running || start->protection.resource == NULL ||
        !protection_clear_failures(&start->protection.cib, start->protection.resource))
        return false;
    vm_find_runner(start->vm, &runner);
    if (runner.is_running)
        remark_note(start->remarks, "%s started on %s", start->vm->name, runner.node);
    return runner.is_running;
}

// The supervisor has its own copies. Ours would keep the VM locked after its end.
static void unlock(struct vm *vm)
{
    close(vm->lock);
    close(vm->here);
    vm->lock = vm->here = -1;
}

// The lock makes commands that start VMs at the same moment count each other's. So the
// configuration is read again under it, and it is held until Pacemaker has the VM.
static bool start_placed(struct start *start, struct text *why)
{
    struct protection *protection = &start->protection;
    bool has_pacemaker = protection->cib.root != NULL;
    int host = MODEL_NOWHERE;
    store_lock_take_or_warn(&start->lock, start->remarks);
    if (has_pacemaker && (!protection_reopen(protection, start->vm, why) ||
                          !protection_claim(protection, start->vm, why)))
        return failure_or(why, CODE_HA);
    protect(start);
    if (!place_and_launch(start, &host, why))
        return false;
    const char *name = start->inventory->model.hosts[host].name;
    unlock(start->vm);
    start->inventory->model.vms[start->index].host = host;
    if (start->is_anywhere || host != (int)start->inventory->nodes.own)
        remark_note(start->remarks, "%s started on %s", start->vm->name, name);
    if (protection->resource != NULL || resources_are_enabled(&protection->cib))
        announce(start, name);
    return true;
}

// Without corosync there is no other host.
static bool settle_anywhere(struct start *start, struct text *why)
{
    CLEANUP_FREE struct nodes *nodes = memory_new(sizeof(*nodes));
    if (start->wish->is_anywhere && !nodes_read_if_running(nodes, why))
        return false;
    start->is_anywhere = nodes->count > 0;
    return true;
}

static bool start_somewhere(struct start *start, struct text *why)
{
    struct protection *protection = &start->protection;
    if (start->wish->is_anywhere && start->wish->host != NULL)
        return failure(why, CODE_USAGE, "give either --any or --on, not both");
    start->host_name = start->wish->host;
    if (!settle_anywhere(start, why))
        return false;
    if (!start->wish->skips_ha && !protection_open(protection, start->vm, why))
        return failure_or(why, CODE_HA);
    uint64_t percent = OVERCOMMIT_AUTO;
    if (!start->wish->skips_ha && !overcommit_recall(&percent, why))
        return false;
    if (!start->is_anywhere && start->host_name == NULL && protection->resource == NULL &&
        percent == OVERCOMMIT_AUTO && !resources_are_enabled(&protection->cib)) {
        protection_close(protection);
        return launch(start, why);
    }
    bool is_done = is_started_by_pacemaker(start) || start_placed(start, why);
    store_lock_release(&start->lock);
    inventory_free(start->inventory);
    protection_close(protection);
    return is_done;
}

static void warn_of_emulation(const struct vm *vm, const struct remarks *remarks)
{
    const struct hardware *hardware = &vm->machine.hardware;
    remark_problem(
        remarks,
        "%s was booted on a host without KVM, so its vCPUs are emulated "
        "and it runs many times slower%s%s; enable virtualization in that host's firmware",
        vm->name, hardware->has_hyperv ? "; --hyperv has no effect" : "",
        hardware->has_pmu ? "; --pmu has no effect" : "");
}

// QEMU loads the initrd of an ELF kernel 160 KiB below the top of the low memory. With a TPM's log,
// SeaBIOS has put the ACPI tables there. The loader of a bzImage asks the BIOS first.
static bool may_lose_acpi(const struct machine_options *machine)
{
    char magic[SELFMAG];
    if (machine->hardware.engine != HARDWARE_ENGINE_QEMU || !machine->hardware.has_tpm ||
        machine->boot.kernel == NULL || machine->boot.initrd == NULL)
        return false;
    CLEANUP_CLOSE int kernel = path_named_open(machine->boot.kernel, O_RDONLY, 0);
    return kernel >= 0 && read(kernel, magic, SELFMAG) == SELFMAG &&
           memcmp(magic, ELFMAG, SELFMAG) == 0;
}

static bool run(struct start *start, struct text *why)
{
    const struct vm *vm = start->vm;
    if (!vm_check_no_template(vm, why)) // before Pacemaker or another host is asked
        return failure_or(why, CODE_START);
    if (!jobs_check_site(vm->directory, start->remarks, why) || !start_somewhere(start, why))
        return false;
    if (vm_state_is_emulated(vm))
        warn_of_emulation(vm, start->remarks);
    if (may_lose_acpi(&vm->machine))
        remark_problem(start->remarks,
                       "the guest of %s may find neither ACPI nor its TPM, because QEMU loads "
                       "the initrd of an ELF kernel over their tables; give --kernel a bzImage",
                       vm->name);
    return true;
}

// HA's own start continues what was running, so only the loss of another VM's disk stops it. For a
// saved VM, --force means no more than to discard its state.
bool start_boot(struct vm *vm, const struct start_wish *wish, const struct remarks *remarks,
                struct text *why)
{
    if (!wish->skips_ha && !target_await_declaration(vm, why))
        return false;
    if (!wish->is_forced && !wish->skips_ha && !vm_uses_check_start(vm, why))
        return failure(why, code_or(why, CODE_START), "%s; or start it with --force", why->bytes);
    if ((wish->is_forced ? vm_is_saved(vm) : wish->skips_ha) && !vm_uses_check_no_parent(vm, why))
        return failure_or(why, CODE_START);
    if (!run(&(struct start){vm, wish, remarks, .way = START_BOOT}, why))
        return false;
    pending_warn(vm, remarks);
    return true;
}

bool start_restore(struct vm *vm, const struct start_wish *wish, const struct remarks *remarks,
                   struct text *why)
{
    return (vm_uses_check_no_parent(vm, why) || failure_or(why, CODE_START)) &&
           run(&(struct start){vm, wish, remarks, .way = START_RESTORE}, why);
}

bool start_taken(struct vm *vm, const char *snapshot, const struct start_wish *wish,
                 const struct remarks *remarks, struct text *why)
{
    return run(&(struct start){vm, wish, remarks, .way = START_TAKEN, .snapshot = snapshot}, why);
}
