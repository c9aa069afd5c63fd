// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/vm_check.h"

#include <libgen.h>
#include <net/if.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/host/path_beneath.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/hardware/engine_settings.h"
#include "hypervisor/vm/hardware/pci_places.h"
#include "hypervisor/vm/hardware/topology.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/record/earlier_layout.h"
#include "hypervisor/vm/vm_drives.h"
#include "hypervisor/vm/vm_labels.h"
#include "hypervisor/vm/vm_nics.h"
#include "hypervisor/vm/vm_settings.h"

bool vm_check_tap_name(const char *name, struct text *why)
{
    bool is_valid = *name != '\0' && strlen(name) < IFNAMSIZ && strpbrk(name, "/: \t\n") == NULL;
    if (!is_valid)
        text_fail(why, CODE_SETTING,
                  "invalid tap device name '%s': use 1 to 15 bytes without '/', ':' or spaces",
                  name);
    return is_valid;
}

bool vm_check_mac(const uint8_t mac[CARD_MAC_BYTES], struct text *why)
{
    static const uint8_t zero[CARD_MAC_BYTES];
    bool is_valid = memcmp(mac, zero, sizeof(zero)) != 0;
    if (!is_valid)
        text_fail(why, CODE_SETTING,
                  "invalid MAC address '00:00:00:00:00:00': it must not be all zeros (example: "
                  "02:12:34:56:78:9a)");
    return is_valid;
}

struct vm_memory_sizes vm_memory_sizes_of(const struct machine_options *machine,
                                          const struct vm_memory *memory)
{
    return (struct vm_memory_sizes){machine->memory_bytes, machine->memory_max_bytes,
                                    memory->reserved_bytes, memory->limit_bytes};
}

static bool check_fits(const char *name, uint64_t bytes, const char *bound_name,
                       uint64_t bound_bytes, struct text *why)
{
    if (bound_bytes == 0 || bytes <= bound_bytes)
        return true;
    text_fail(why, CODE_SETTING, "%s (", name);
    text_add_size(why, bytes);
    text_add(why, ") is larger than %s (", bound_name);
    text_add_size(why, bound_bytes);
    text_add(why, "): change one of them");
    return false;
}

static uint64_t most_bytes(struct vm_memory_sizes sizes)
{
    return sizes.max_bytes > sizes.bytes ? sizes.max_bytes : sizes.bytes;
}

// Memory may be raised past an existing maximum, which then has no effect.
bool vm_check_memory(struct vm_memory_sizes now, struct vm_memory_sizes before, struct text *why)
{
    bool is_same_reservation = now.reserved_bytes == before.reserved_bytes;
    if (now.max_bytes != before.max_bytes &&
        !check_fits("--memory", now.bytes, "--memory-max", now.max_bytes, why))
        return false;
    if ((!is_same_reservation || most_bytes(now) < most_bytes(before)) &&
        !check_fits("--reserve", now.reserved_bytes,
                    now.max_bytes > now.bytes ? "--memory-max" : "--memory", most_bytes(now), why))
        return false;
    return (is_same_reservation && now.limit_bytes == before.limit_bytes) ||
           check_fits("--reserve", now.reserved_bytes, "--limit", now.limit_bytes, why);
}

static bool check_vcpus_max(const struct machine_options *machine, struct text *why)
{
    unsigned most = machine->hardware.vcpus_max;
    if (most != 0 && machine->hardware.engine == HARDWARE_ENGINE_COMPACT)
        text_fail(why, CODE_UNSUPPORTED,
                  "the compact engine cannot add vCPUs to a running VM; use --engine qemu, or "
                  "--vcpus-max none");
    else if (most != 0 && machine->vcpu_count > most)
        text_fail(why, CODE_SETTING,
                  "--vcpus (%u) is more than --vcpus-max (%u): change one of them",
                  machine->vcpu_count, most);
    else
        return true;
    return false;
}

bool vm_check_hardware(const struct machine_options *machine, struct text *why)
{
    if (machine->hardware.passed_count > 0 && machine->hardware.engine == HARDWARE_ENGINE_COMPACT) {
        text_fail(
            why, CODE_UNSUPPORTED,
            "the compact engine has no pass-through; use --engine qemu, or --passthrough none");
        return false;
    }
    if (machine->hardware.uefi != HARDWARE_UEFI_OFF && machine->boot.kernel != NULL) {
        text_fail(why, CODE_SETTING,
                  "a VM boots either with --uefi or directly into a --kernel, not both");
        return false;
    }
    for (unsigned i = 0; i < machine->card_count; i++) {
        if (!vm_nic_check_level(&machine->cards[i], &machine->hardware, why))
            return false;
    }
    if (machine->cdroms[0].is_present && !hardware_has_level(&machine->hardware, 2)) {
        text_fail(why, CODE_UNSUPPORTED, "a CD-ROM drive needs hardware level 2; add --hardware 2");
        return false;
    }
    return pci_places_check(machine, 0, why) && vm_check_machine_type(&machine->hardware, why) &&
           vm_settings_check_level(&machine->hardware, why) && vm_check_drives(machine, why) &&
           check_vcpus_max(machine, why) &&
           topology_check(&machine->hardware, machine->vcpu_count, why);
}

static bool check_not_of_template(const char *path, struct text *why)
{
    static struct vm owner;
    struct vm_labels labels;
    char real[PATH_MAX];
    TEXT(ignored, 1); // the file was just found in that directory
    if (path_named_resolve(path, R_OK, real) != 0 || !vm_find(&owner, dirname(real), &ignored))
        return true;
    if (!vm_labels_read(&owner, &labels, why))
        return false;
    if (!labels.is_template)
        return true;
    text_fail(why, CODE_TEMPLATE, "%s belongs to the template %s; use a clone of it", path,
              owner.name);
    return false;
}

bool vm_check_disk_name(const struct vm *vm, const char *path, struct text *why)
{
    static const char *const reserved[] = {
        VM_DESCRIPTION,   VM_LOCK,           VM_STATE,     VM_SPOOL,
        EARLIER_SERIALS,  EARLIER_DISK_LIST, VM_UEFI_CODE, VM_UEFI_SECURE_CODE,
        VM_UEFI_SMM_CODE, VM_UEFI_VARIABLES, VM_TPM_STATE, VM_CLOCK,
        VM_GENERATION,    VM_NOTES,          VM_LABELS,    VM_TOLERANCE,
        VM_SNAPSHOT_TREE};
    const char *name = vm_inside(vm, path);
    for (size_t i = 0; name != NULL && i < sizeof(reserved) / sizeof(reserved[0]); i++) {
        if (strcmp(name, reserved[i]) == 0) {
            text_fail(why, CODE_SETTING, "%s cannot be a disk: lunvm uses this file itself", path);
            return false;
        }
    }
    return name != NULL || check_not_of_template(path, why);
}

static bool is_same_disk(const char *one, const char *other)
{
    struct stat a, b;
    if (stat(one, &a) != 0 || stat(other, &b) != 0)
        return false;
    if (S_ISBLK(a.st_mode) && S_ISBLK(b.st_mode))
        return a.st_rdev == b.st_rdev;
    return a.st_dev == b.st_dev && a.st_ino == b.st_ino;
}

static bool check_disk(const struct vm *vm, unsigned index, struct text *why)
{
    const char *disk = vm->disks[index];
    for (unsigned i = 0; i < index; i++) {
        if (is_same_disk(vm->disks[i], disk)) {
            text_fail(why, CODE_SETTING, "%s: the VM would have this disk twice", disk);
            return false;
        }
    }
    return vm_check_disk_name(vm, disk, why) && machine_disk_check_type(disk, why);
}

bool vm_check_devices(const struct vm *vm, struct text *why)
{
    bool is_valid = vm_check_hardware(&vm->machine, why);
    for (unsigned i = 0; i < vm->disk_count && is_valid; i++)
        is_valid = check_disk(vm, i, why);
    for (unsigned i = 0; i < vm->machine.card_count && is_valid; i++)
        is_valid =
            vm->machine.cards[i].tap == NULL || vm_check_tap_name(vm->machine.cards[i].tap, why);
    return is_valid;
}

static bool check_boot_file(const char *path, struct text *why)
{
    struct stat found;
    bool is_valid = path == NULL || (stat(path, &found) == 0 && S_ISREG(found.st_mode));
    if (!is_valid)
        text_fail(why, CODE_BOOT_FILE, "%s: a kernel, initrd or firmware must be a regular file",
                  path);
    return is_valid;
}

bool vm_check_description(const struct vm *vm, struct text *why)
{
    const struct boot_options *boot = &vm->machine.boot;
    if (boot->kernel == NULL && boot->initrd != NULL) {
        text_fail(why, CODE_SETTING, "the description has an initrd but no kernel");
        return false;
    }
    if (boot->kernel == NULL && boot->firmware == NULL && vm->disk_count == 0 &&
        !vm->machine.cdroms[0].is_present) {
        text_fail(why, CODE_SETTING,
                  "the description has nothing to boot: name a kernel, firmware or a disk");
        return false;
    }
    for (unsigned i = 0; i < vm->machine.card_count; i++) {
        if (!vm_check_mac(vm->machine.cards[i].mac, why))
            return false;
    }
    return check_boot_file(boot->kernel, why) && check_boot_file(boot->initrd, why) &&
           check_boot_file(boot->firmware, why) && vm_medium_check_own(vm, why) &&
           vm_check_devices(vm, why);
}
