// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/tool/import/import_plan.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/tool/tool_engine.h"
#include "hypervisor/vm/vm_check.h"
#include "hypervisor/vm/vm_drives.h"
#include "hypervisor/vm/vm_uuid.h"

enum { SENTENCE_BYTES = 3 * PATH_MAX, IDE_DISKS_MAX = 4 };

void import_plan_add_problem(struct import_plan *plan, const char *format, ...)
{
    TEXT(sentence, SENTENCE_BYTES);
    va_list arguments;
    va_start(arguments, format);
    text_add_arguments(&sentence, format, arguments);
    va_end(arguments);
    paths_add(&plan->problems, sentence.bytes);
}

static bool is_given(const struct import_plan *plan, const char *option)
{
    return tool_is_given(&plan->options, option);
}

// --- the guest -----------------------------------------------------------------------------------

static bool is_windows(const char *guest)
{
    return strncasecmp(guest, "win", strlen("win")) == 0 ||
           strcasestr(guest, "microsoft") != NULL ||
           strncasecmp(guest, "longhorn", strlen("longhorn")) == 0;
}

// Before Vista.
static bool lacks_ahci(const char *guest)
{
    static const char *const names[] = {"winxp",     "winnet",      "win2000",    "winnt",
                                        "windowsxp", "windows2000", "windows2003"};
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        if (strncasecmp(guest, names[i], strlen(names[i])) == 0)
            return true;
    }
    return false;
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
    uint64_t wanted = plan->source->vm.memory_bytes, *bytes = &plan->options.machine.memory_bytes;
    if (is_given(plan, "memory") || wanted == 0)
        return;
    *bytes = wanted < MACHINE_MEMORY_BYTES_MIN ? MACHINE_MEMORY_BYTES_MIN
                                               : (wanted + step - 1) / step * step;
    TEXT(size, 32);
    text_add_size(&size, wanted);
    if (*bytes != wanted)
        source_omit(&plan->source->vm, "the exact memory size of %s: it is rounded up", size.bytes);
    if (*bytes > MACHINE_MEMORY_BYTES_MAX && !plan->is_for_libvirt)
        import_plan_add_problem(plan, "%s of memory is more than lunvm supports; give --memory",
                                size.bytes);
}

static void plan_processors(struct import_plan *plan)
{
    struct source_vm *vm = &plan->source->vm;
    struct machine_options *machine = &plan->options.machine;
    struct hardware *hardware = &machine->hardware;
    unsigned threads = vm->threads > 0 ? vm->threads : 1;
    TEXT(ignored, 1);
    if (is_given(plan, "vcpus") || vm->vcpu_count == 0)
        return;
    if (is_given(plan, "sockets") || is_given(plan, "cores") || is_given(plan, "threads")) {
        if (topology_check(hardware, vm->vcpu_count, &ignored))
            machine->vcpu_count = vm->vcpu_count;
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
    if (machine->vcpu_count > MACHINE_VCPUS_MAX && !plan->is_for_libvirt)
        import_plan_add_problem(plan,
                                "%u vCPUs are more than the %d that lunvm supports; give --vcpus",
                                machine->vcpu_count, MACHINE_VCPUS_MAX);
}

static void plan_board(struct import_plan *plan)
{
    struct source_vm *vm = &plan->source->vm;
    struct hardware *hardware = &plan->options.machine.hardware;
    TEXT(uuid, 40);
    TEXT(ignored, 1);
    text_add_uuid(&uuid, vm->uuid);
    if (!is_given(plan, "uuid"))
        vm_uuid_parse(hardware, uuid.bytes, &ignored);
    if (!is_given(plan, "clock") && (vm->has_local_clock || is_windows(vm->guest)))
        hardware->clock = HARDWARE_CLOCK_LOCAL;
    if (!is_given(plan, "hyperv"))
        hardware->has_hyperv = hardware->has_hyperv || vm->has_hyperv != 0;
    if (!is_given(plan, "tpm"))
        hardware->has_tpm = vm->has_tpm != 0;
    if (!is_given(plan, "display") && hardware_has_level(hardware, 2))
        hardware->display = HARDWARE_DISPLAY_VGA;
    if (vm->has_tpm)
        source_omit(vm, "the contents of the TPM: the guest cannot unseal its disk keys");
}

static void plan_firmware(struct import_plan *plan)
{
    struct source_vm *vm = &plan->source->vm;
    struct hardware *hardware = &plan->options.machine.hardware;
    if (is_given(plan, "uefi") || is_given(plan, "kernel"))
        return;
    plan->detects_firmware = vm->firmware == SOURCE_FIRMWARE_UNKNOWN;
    if (vm->firmware == SOURCE_SECURE_BOOT)
        hardware->uefi = HARDWARE_UEFI_SECURE;
    else if (vm->firmware == SOURCE_UEFI ||
             (plan->detects_firmware && plan->disks[0].file.needs_uefi))
        hardware->uefi = HARDWARE_UEFI_ON;
    if (hardware->uefi != HARDWARE_UEFI_OFF)
        source_omit(vm, "UEFI variables: the firmware starts EFI/BOOT/BOOTX64.EFI");
}

// --- disks ---------------------------------------------------------------------------------------

// `value` is LABEL=FILE, and both may hold an equals sign.
static bool place_disk(struct source *source, const char *value, struct text *why)
{
    const struct source_vm *vm = &source->vm;
    for (unsigned i = 0; i < vm->disk_count; i++) {
        size_t length = strlen(vm->disks[i].label);
        if (strncasecmp(value, vm->disks[i].label, length) != 0 || value[length] != '=')
            continue;
        const char *file = value + length + 1;
        source_place_disk(source, i, strcasecmp(file, "none") == 0 ? NULL : file);
        return true;
    }
    text_fail(why, CODE_IMPORT,
              "invalid --disk-file '%.200s': use DISK=FILE or DISK=none; the disks are", value);
    for (unsigned i = 0; i < vm->disk_count; i++)
        text_add(why, "%s '%s'", i > 0 ? "," : "", vm->disks[i].label);
    return false;
}

// A guest has a virtio driver in its boot path only if it has booted from such a disk before.
static enum hardware_bus choose_bus(const struct import_plan *plan, unsigned index)
{
    const struct source_disk *disk = &plan->source->vm.disks[index];
    if (is_given(plan, "disk-bus"))
        return hardware_disk_bus(&plan->options.machine.hardware, index);
    if (plan->adds_drivers || disk->is_virtio)
        return HARDWARE_BUS_VIRTIO;
    return import_plan_is_on_qemu(plan) ? import_bus_on_qemu(disk) : HARDWARE_BUS_AHCI;
}

static void plan_disks(struct import_plan *plan)
{
    struct source_vm *vm = &plan->source->vm;
    for (unsigned i = 0; i < vm->disk_count; i++) {
        struct import_disk *disk = &plan->disks[i];
        const char *label = vm->disks[i].label;
        TEXT(why, 2 * PATH_MAX);
        if (!source_inspect_disk(plan->source, i, &disk->file, &why))
            import_plan_add_problem(plan, "disk %s: %s (see --disk-file)", label, why.bytes);
        disk->bus = choose_bus(plan, i);
        if (disk->file.image_count > 1)
            source_omit(vm, "snapshots: each disk has its current state");
    }
    for (unsigned i = 0; i < vm->disk_count && i < MACHINE_DISKS_MAX; i++)
        vm_set_disk_bus(&plan->options.machine.hardware, i, plan->disks[i].bus);
    if (vm->disk_count > MACHINE_DISKS_MAX && !plan->is_for_libvirt)
        import_plan_add_problem(plan,
                                "%u disks are more than the %d that lunvm supports; use --libvirt, "
                                "or leave some out with --disk-file DISK=none",
                                vm->disk_count, MACHINE_DISKS_MAX);
    if (vm->disk_count == 0 && !is_given(plan, "cdrom") && !is_given(plan, "kernel"))
        import_plan_add_problem(plan, "the VM has no disk, so there is nothing to boot");
    bool is_old = plan->disks[0].bus == HARDWARE_BUS_AHCI && lacks_ahci(vm->guest);
    plan->needs_ide = is_old && plan->is_for_libvirt && vm->disk_count <= IDE_DISKS_MAX;
    if (is_old && !plan->needs_ide)
        text_add(plan->source->notes, "Warning: this Windows has no AHCI driver of its own. With "
                                      "--libvirt, it gets up to four IDE disks.\n");
}

// --- the whole plan ------------------------------------------------------------------------------

bool import_plan_make(struct import_plan *plan, struct text *why)
{
    const struct cli_call *call = plan->options.call;
    const struct machine_options *machine = &plan->options.machine;
    TEXT(problem, SENTENCE_BYTES);
    plan->is_for_libvirt = is_given(plan, "libvirt");
    plan->adds_drivers = is_given(plan, "virt-v2v");
    plan->source->wants_raw = plan->is_for_libvirt || plan->adds_drivers;
    for (int i = 0; i < call->given_count; i++) {
        if (strcmp(call->given[i].option->name, "disk-file") == 0 &&
            !place_disk(plan->source, call->given[i].value, why))
            return false;
    }
    if (!plan->is_for_libvirt &&
        !tool_engine_choose(&plan->options, is_windows(plan->source->vm.guest), plan->source->notes,
                            why))
        return false;
    if (!import_plan_nics(plan, plan->adds_drivers || has_virtio_nic(plan->source->vm.guest), why))
        return false;
    plan_memory(plan);
    plan_processors(plan);
    plan_disks(plan);
    plan_board(plan);
    plan_firmware(plan);
    import_plan_cdroms(plan);
    import_plan_fit_boot_disk(plan);
    import_plan_advise(plan);
    for (unsigned i = 0; plan->is_for_libvirt && i < plan->source->vm.disk_count; i++) {
        if (plan->disks[i].bus > HARDWARE_BUS_AHCI) {
            text_fail(why, CODE_IMPORT, "with --libvirt, --disk-bus is virtio or ahci");
            return false;
        }
    }
    if (!plan->is_for_libvirt &&
        (!vm_check_memory(vm_memory_sizes_of(machine, &plan->options.memory),
                          (struct vm_memory_sizes){0}, &problem) ||
         !vm_check_hardware(machine, &problem) || !tool_engine_check(machine, &problem)))
        import_plan_add_problem(plan, "%s", problem.bytes);
    return true;
}
