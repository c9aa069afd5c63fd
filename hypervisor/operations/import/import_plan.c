// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/import/import_plan.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/storage/notes.h"
#include "hypervisor/vm/hardware/topology.h"
#include "hypervisor/vm/vm_uuid.h"

enum { SENTENCE_BYTES = 3 * PATH_MAX };

void import_plan_add_problem(struct import_plan *plan, const char *format, ...)
{
    TEXT(sentence, SENTENCE_BYTES);
    va_list arguments;
    va_start(arguments, format);
    text_add_arguments(&sentence, format, arguments);
    va_end(arguments);
    paths_add(&plan->problems, sentence.bytes);
}

// --- the guest -----------------------------------------------------------------------------------

static bool is_windows(const struct import_plan *plan)
{
    const char *guest = plan->source->vm.guest;
    if (plan->wish->chosen.os != NULL)
        return strcasecmp(plan->wish->chosen.os, "windows") == 0;
    return strncasecmp(guest, "win", strlen("win")) == 0 ||
           strcasestr(guest, "microsoft") != NULL ||
           strncasecmp(guest, "longhorn", strlen("longhorn")) == 0;
}

// Releases with a driver for virtio 1.0 NICs. VMware's "ubuntu" has no version, and may be too old.
static bool has_virtio_nic(const char *guest)
{
    static const struct {
        const char *name;
        long first_version;
    } systems[] = {
        {"rhel", 7},         {"centos", 7},        {"oraclelinux", 7}, {"debian", 9},
        {"sles", 15},        {"rockylinux", 0},    {"almalinux", 0},   {"amazonlinux", 0},
        {"vmwarephoton", 0}, {"vmware-photon", 0},
    };
    for (size_t i = 0; i < sizeof(systems) / sizeof(systems[0]); i++) {
        size_t length = strlen(systems[i].name);
        if (strncasecmp(guest, systems[i].name, length) != 0)
            continue;
        long version = guest[length] == '-' ? 0 : strtol(guest + length, NULL, 10);
        return version >= systems[i].first_version && version != 64; // "centos64Guest"
    }
    return false;
}

// --- settings ------------------------------------------------------------------------------------

static void plan_memory(struct import_plan *plan)
{
    const uint64_t step = MACHINE_MEMORY_BYTES_STEP;
    uint64_t wanted = plan->source->vm.memory_bytes, *bytes = &plan->create.machine.memory_bytes;
    if (wanted == 0)
        new_defaults_choose_memory(&plan->create.machine, &plan->wish->chosen);
    if (plan->wish->chosen.memory || wanted == 0)
        return;
    *bytes = wanted < MACHINE_MEMORY_BYTES_MIN ? MACHINE_MEMORY_BYTES_MIN
                                               : (wanted + step - 1) / step * step;
    TEXT(size, 32);
    text_add_size(&size, wanted);
    if (*bytes != wanted)
        source_omit(&plan->source->vm, "the exact memory size of %s: it is rounded up", size.bytes);
    if (*bytes > MACHINE_MEMORY_BYTES_MAX && !plan->wish->is_for_libvirt)
        import_plan_add_problem(plan, "%s of memory is more than lunvm supports; give --memory",
                                size.bytes);
}

static void plan_processors(struct import_plan *plan)
{
    struct source_vm *vm = &plan->source->vm;
    struct machine_options *machine = &plan->create.machine;
    struct hardware *hardware = &machine->hardware;
    unsigned threads = vm->threads > 0 ? vm->threads : 1;
    TEXT(ignored, 1); // the plan lists what does not fit
    if (plan->wish->also_chosen.vcpus || vm->vcpu_count == 0)
        return;
    if (plan->wish->also_chosen.topology) {
        if (topology_check(hardware, vm->vcpu_count, &ignored))
            machine->vcpu_count = vm->vcpu_count;
        else
            source_omit(vm, "the number of vCPUs, %u, which does not fit the given topology",
                        vm->vcpu_count);
    } else if (vm->cores > 0 && threads <= 2 && vm->vcpu_count % (vm->cores * threads) == 0 &&
               hardware_has_level(hardware, 2)) {
        machine->vcpu_count = vm->vcpu_count;
        hardware->sockets = vm->vcpu_count / (vm->cores * threads);
        hardware->cores = vm->cores;
        hardware->threads = threads;
    } else {
        machine->vcpu_count = vm->vcpu_count;
        if (vm->cores > 0)
            source_omit(vm, "the topology (cores %u, threads %u)", vm->cores, threads);
    }
    if (machine->vcpu_count > MACHINE_VCPUS_MAX && !plan->wish->is_for_libvirt)
        import_plan_add_problem(plan,
                                "%u vCPUs are more than the %d that lunvm supports; give --vcpus",
                                machine->vcpu_count, MACHINE_VCPUS_MAX);
}

// The new VM has SMBIOS 3, so every guest reads its UUID as it is written here. A source that does
// not name its guest is Hyper-V's, on which Windows is the most likely.
static void plan_uuid(struct import_plan *plan)
{
    struct source_vm *vm = &plan->source->vm;
    uint8_t bytes[sizeof(vm->uuid)];
    TEXT(of_windows, 40);
    TEXT(of_others, 40);
    TEXT(ignored, 1); // both texts are valid
    if (plan->wish->also_chosen.uuid || memory_is_zero(vm->uuid, sizeof(vm->uuid)))
        return;
    memcpy(bytes, vm->uuid, sizeof(bytes));
    text_add_uuid(&of_windows, bytes);
    if (vm->has_old_smbios)
        source_swap_uuid(bytes);
    text_add_uuid(&of_others, bytes);
    bool is_guessed = vm->guest[0] == '\0' && vm->has_hyperv && plan->wish->chosen.os == NULL;
    vm_uuid_parse(&plan->create.machine.hardware,
                  plan->is_windows || is_guessed ? of_windows.bytes : of_others.bytes, &ignored);
    if (is_guessed && vm->has_old_smbios)
        text_add(plan->source->notes,
                 "The UUID is the one that Windows saw. For another guest, give --uuid %s.\n",
                 of_others.bytes);
}

static void plan_board(struct import_plan *plan)
{
    struct source_vm *vm = &plan->source->vm;
    struct hardware *hardware = &plan->create.machine.hardware;
    if (!plan->wish->chosen.clock && (vm->has_local_clock || plan->is_windows))
        hardware->clock = HARDWARE_CLOCK_LOCAL;
    if (!plan->wish->chosen.hyperv && hardware_has_level(hardware, 2))
        hardware->has_hyperv = hardware->has_hyperv || vm->has_hyperv != 0 || plan->is_windows;
    else if (!plan->wish->chosen.hyperv && vm->has_hyperv)
        source_omit(vm, "the Hyper-V enlightenments, which need hardware level 2");
    if (!plan->wish->also_chosen.tpm)
        hardware->has_tpm = vm->has_tpm != 0;
    if (!plan->wish->chosen.display && hardware_has_level(hardware, 2))
        hardware->display = HARDWARE_DISPLAY_VGA;
    if (vm->has_tpm)
        source_omit(vm, "the contents of the TPM: the guest cannot unseal its disk keys");
}

static void plan_firmware(struct import_plan *plan)
{
    struct source_vm *vm = &plan->source->vm;
    struct hardware *hardware = &plan->create.machine.hardware;
    if (plan->wish->also_chosen.uefi || plan->wish->also_chosen.kernel)
        return;
    plan->detects_firmware =
        vm->firmware == SOURCE_FIRMWARE_UNKNOWN && !plan->wish->also_chosen.firmware;
    if (vm->firmware == SOURCE_SECURE_BOOT)
        hardware->uefi = HARDWARE_UEFI_SECURE;
    else if (vm->firmware == SOURCE_UEFI)
        hardware->uefi = HARDWARE_UEFI_ON;
}

// Level 1 has no --uefi, but takes a firmware file, as in create.c.
static void choose_uefi(struct import_plan *plan)
{
    struct machine_options *machine = &plan->create.machine;
    text_add(plan->source->notes, "The first disk boots with UEFI, so the VM has that firmware.\n");
    if (hardware_has_level(&machine->hardware, 2)) {
        machine->hardware.uefi = HARDWARE_UEFI_ON;
        return;
    }
    machine->boot.firmware = DISK_FIRMWARE_UEFI;
    plan->has_uefi_file = true;
    if (access(DISK_FIRMWARE_UEFI, F_OK) != 0)
        import_plan_add_problem(plan, DISK_FIRMWARE_UEFI " is missing; install the package ovmf");
}

static void finish_firmware(struct import_plan *plan)
{
    struct source_vm *vm = &plan->source->vm;
    struct hardware *hardware = &plan->create.machine.hardware;
    if (plan->detects_firmware && plan->disks[0].file.needs_uefi)
        choose_uefi(plan);
    if (hardware->uefi != HARDWARE_UEFI_OFF || plan->has_uefi_file)
        source_omit(vm, "UEFI variables: the firmware starts EFI/BOOT/BOOTX64.EFI");
    else if (plan->disks[0].file.needs_uefi && !plan->wish->also_chosen.kernel &&
             !plan->wish->also_chosen.firmware)
        text_add(plan->source->notes, NOTE_WARNING
                 "the VM has a BIOS, but its first disk seems to need UEFI; see --uefi.\n");
}

// --- the whole plan ------------------------------------------------------------------------------

static bool check_buses(const struct import_plan *plan, struct text *why)
{
    for (unsigned i = 0; plan->wish->is_for_libvirt && i < MACHINE_DISKS_MAX; i++) {
        if (hardware_disk_bus(&plan->create.machine.hardware, i) > HARDWARE_BUS_AHCI) {
            text_fail(why, CODE_IMPORT, "with --libvirt, --disk-bus is virtio or ahci");
            return false;
        }
    }
    return true;
}

bool import_plan_make(struct import_plan *plan, struct text *why)
{
    struct source *source = plan->source;
    plan->is_windows = is_windows(plan);
    bool suits_windows = plan->is_windows;
    source->wants_raw = plan->wish->is_for_libvirt || plan->wish->adds_drivers;
    source->reads_compressed = plan->wish->is_dry_run;
    if (!import_plan_take_disk_options(plan, why) || !check_buses(plan, why) ||
        (!plan->wish->is_for_libvirt &&
         !new_defaults_choose_engine(&plan->create.machine, plan->directory, &plan->wish->chosen,
                                     &suits_windows, source->notes, why)) ||
        !import_plan_nics(plan, plan->wish->adds_drivers || has_virtio_nic(source->vm.guest), why))
        return false;
    plan_memory(plan);
    plan_processors(plan);
    plan_uuid(plan);
    plan_board(plan);
    plan_firmware(plan);
    import_plan_cdroms(plan);
    import_plan_check_options(plan);
    if (!source_is_packed(source))
        import_plan_finish(plan, NULL);
    return true;
}

// An import that is refused anyway does not spend minutes on checksums.
void import_plan_finish(struct import_plan *plan, const char *staging)
{
    TEXT(why, SENTENCE_BYTES);
    bool prepares = (staging != NULL || !source_is_packed(plan->source)) &&
                    (plan->wish->is_dry_run || plan->problems.count == 0);
    if (prepares && !source_prepare(plan->source, staging, &why)) {
        plan->problem_code = plan->problems.count == 0 ? why.code : 0;
        import_plan_add_problem(plan, "%s", why.bytes);
    }
    import_plan_inspect_disks(plan);
    finish_firmware(plan);
    import_plan_choose_buses(plan);
    import_plan_advise(plan);
    import_plan_check_result(plan);
    plan->is_finished = true;
}
