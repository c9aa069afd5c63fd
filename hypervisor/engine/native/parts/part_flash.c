// SPDX-License-Identifier: Apache-2.0
// The flash with the UEFI variables. It lies directly below the firmware's code, where OVMF expects
// it. The guest reads it through a read-only memory slot, and only its writes exit.
#include <errno.h>
#include <linux/kvm.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>

#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/engine/native/devices/nvram/flash.h"
#include "hypervisor/engine/native/machine/machine_state.h"
#include "hypervisor/engine/native/parts/parts.h"
#include "hypervisor/errors/codes.h"

enum { MEMORY_SLOT = 24 }; // above those of the RAM, the firmware and the PCI devices

struct flash_part {
    struct machine *machine;
    struct flash flash;
    uint64_t address;
};

static void on_changed(void *context)
{
    const struct flash_part *part = context;
    machine_report(part->machine, REPORT_NVRAM, NVRAM_UEFI, 0);
}

// If KVM cannot add the slot, reads exit and get the same answer.
static void set_readable(void *context, bool is_readable)
{
    const struct flash_part *part = context;
    const struct kvm_userspace_memory_region slot = {
        .slot = MEMORY_SLOT,
        .flags = KVM_MEM_READONLY,
        .guest_phys_addr = part->address,
        .memory_size = is_readable ? part->flash.length : 0,
        .userspace_addr = (uintptr_t)part->flash.bytes,
    };
    ioctl(part->machine->file, KVM_SET_USER_MEMORY_REGION, &slot);
}

static bool is_wanted(const struct machine_options *options)
{
    return options->hardware.uefi != HARDWARE_UEFI_OFF;
}

static void *create(struct machine *machine)
{
    struct nvram *nvram = nvram_map(machine->options->files[MACHINE_FILE_VARIABLES]);
    if (nvram == NULL) {
        text_fail(machine->why, CODE_HOST_RESOURCES, "cannot map the UEFI variables: %s",
                  strerror(errno));
        return NULL;
    }
    struct flash_part *part = memory_new(sizeof(*part));
    part->machine = machine;
    flash_init(&part->flash, nvram, &(struct flash_wires){on_changed, set_readable, part});
    part->address = GUEST_RAM_HIGH_BEGIN - machine->firmware.length - part->flash.length;
    range_bus_add(&machine->ports.memory,
                  &(struct range_device){part->address, part->flash.length, &part->flash,
                                         flash_read, flash_write});
    set_readable(part, true);
    return part;
}

static void destroy(void *device)
{
    struct flash_part *part = device;
    nvram_unmap(part->flash.nvram);
    free(part);
}

// A departure begins with a rest, before its log. The destination reads the file later, so it needs
// only the blocks that change from here on.
static void rest(void *device)
{
    struct flash_part *part = device;
    if (part->machine->ram.log.bits == NULL && nvram_is_saved(part->flash.nvram))
        flash_forget_changes(&part->flash);
}

static void state(void *device, struct machine_passing *passing)
{
    struct flash_part *part = device;
    flash_state(&part->flash, machine_next_section(passing, "uefi-vars"));
}

const struct machine_part part_flash = {
    .is_wanted = is_wanted, .create = create, .destroy = destroy, .rest = rest, .state = state};
