// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/machine/kvm_machine.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/kvm.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "base/check.h"
#include "base/text.h"
#include "hypervisor/engine/native/devices/guest_ram.h"
#include "hypervisor/errors/codes.h"

int kvm_machine_open(struct text *why)
{
    int system = open("/dev/kvm", O_RDWR | O_CLOEXEC);
    if (system >= 0 && ioctl(system, KVM_GET_API_VERSION, 0) == KVM_API_VERSION)
        return system;
    text_fail(why, errno == EACCES ? CODE_PERMISSION : CODE_KVM, "cannot use /dev/kvm: %s; %s",
              strerror(errno),
              errno == EACCES ? "run as root"
                              : "check that virtualization is enabled in the firmware and that "
                                "kvm_intel or kvm_amd is loaded, or emulate the guest with `lunvm "
                                "set NAME --engine qemu`");
    if (system >= 0)
        close(system);
    return -1;
}

// Four pages that Intel's processors need, where the guest has neither memory nor firmware.
static int set_hidden_pages(int machine)
{
    uint64_t identity_map = 0xfeffc000;
    int result = ioctl(machine, KVM_SET_IDENTITY_MAP_ADDR, &identity_map);
    return result != 0 ? result : ioctl(machine, KVM_SET_TSS_ADDR, 0xfeffd000);
}

enum { SLOT_BELOW_VGA = 16, SLOT_VIDEO, VGA_WINDOW = 0xa0000, VGA_WINDOW_END = 0xc0000 };

static struct guest_ram_region part_of(const struct guest_ram_region *region, uint64_t first,
                                       uint64_t end)
{
    return (struct guest_ram_region){region->address + first, end - first, region->bytes + first,
                                     region->offset + first};
}

// A VGA's window must be a gap between slots, for accesses to reach the device.
unsigned kvm_machine_list_slots(const struct guest_ram *ram,
                                struct kvm_machine_slot slots[KVM_MACHINE_SLOTS_MAX])
{
    const struct guest_ram_region *low = &ram->regions[0];
    unsigned count = 0;
    for (; count < ram->region_count; count++)
        slots[count] = (struct kvm_machine_slot){count, ram->regions[count]};
    if (ram->video.length == 0)
        return count;
    slots[0].memory = part_of(low, VGA_WINDOW_END, low->length);
    slots[count++] = (struct kvm_machine_slot){SLOT_BELOW_VGA, part_of(low, 0, VGA_WINDOW)};
    if (ram->video.address != 0)
        slots[count++] = (struct kvm_machine_slot){SLOT_VIDEO, ram->video};
    return count;
}

static int set_slot(int machine, const struct guest_ram *ram, const struct kvm_machine_slot *slot)
{
    struct kvm_userspace_memory_region region = {
        .slot = slot->number,
        .flags = ram->log.bits != NULL ? KVM_MEM_LOG_DIRTY_PAGES : 0,
        .guest_phys_addr = slot->memory.address,
        .memory_size = slot->memory.length,
        .userspace_addr = (uint64_t)(uintptr_t)slot->memory.bytes,
    };
    return ioctl(machine, KVM_SET_USER_MEMORY_REGION, &region);
}

int kvm_machine_set_memory(int machine, const struct guest_ram *ram)
{
    struct kvm_machine_slot slots[KVM_MACHINE_SLOTS_MAX];
    unsigned count = kvm_machine_list_slots(ram, slots);
    int result = 0;
    for (unsigned i = 0; i < count && result == 0; i++)
        result = set_slot(machine, ram, &slots[i]);
    return result;
}

bool kvm_machine_place_video(int machine, struct guest_ram *ram, uint64_t address)
{
    bool was_placed = ram->video.address != 0;
    if (address == ram->video.address)
        return false;
    if (was_placed)
        set_slot(machine, ram, &(struct kvm_machine_slot){.number = SLOT_VIDEO});
    ram->video.address = address;
    if (address != 0 &&
        set_slot(machine, ram, &(struct kvm_machine_slot){SLOT_VIDEO, ram->video}) != 0)
        ram->video.address = 0;
    return was_placed && ram->log.bits != NULL;
}

static int add_memory(int machine, const struct kvm_machine_options *options)
{
    int result = kvm_machine_set_memory(machine, options->ram);
    struct kvm_userspace_memory_region rom = {
        .slot = options->ram->region_count,
        .flags = KVM_MEM_READONLY,
        .guest_phys_addr = GUEST_RAM_HIGH_BEGIN - options->rom_bytes,
        .memory_size = options->rom_bytes,
        .userspace_addr = (uint64_t)(uintptr_t)options->rom,
    };
    if (result == 0 && options->rom != NULL)
        result = ioctl(machine, KVM_SET_USER_MEMORY_REGION, &rom);
    return result;
}

int kvm_machine_make(int system, const struct kvm_machine_options *options)
{
    struct kvm_pit_config timer = {.flags = KVM_PIT_SPEAKER_DUMMY};
    int machine = ioctl(system, KVM_CREATE_VM, 0);
    if (machine < 0 ||
        (set_hidden_pages(machine) == 0 && ioctl(machine, KVM_CREATE_IRQCHIP, 0) == 0 &&
         (!options->has_timer || ioctl(machine, KVM_CREATE_PIT2, &timer) == 0) &&
         add_memory(machine, options) == 0))
        return machine;
    int error = errno;
    close(machine);
    errno = error;
    return -1;
}

void kvm_machine_interrupt(int machine, uint32_t line, bool is_high)
{
    struct kvm_irq_level level = {.irq = line, .level = is_high};
    CHECK(ioctl(machine, KVM_IRQ_LINE, &level) == 0);
}

void kvm_machine_pulse(int machine, uint32_t line)
{
    kvm_machine_interrupt(machine, line, true);
    kvm_machine_interrupt(machine, line, false);
}
