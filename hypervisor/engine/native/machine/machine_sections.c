// SPDX-License-Identifier: Apache-2.0
// All that a machine is besides its memory, a section a part, in one list for both directions.
#include <stdio.h>

#include "base/text.h"
#include "hypervisor/engine/native/devices/device_state.h"
#include "hypervisor/engine/native/machine/kvm_state.h"
#include "hypervisor/engine/native/machine/machine_state.h"

struct machine_passing {
    struct section_stream *stream;
    bool loads, has_failed;
    char name[SECTION_NAME_BYTES]; // of the section under way; "": none
    struct device_state state;
};

static bool finish(struct machine_passing *p)
{
    const struct device_state *state = &p->state;
    if (p->has_failed || p->name[0] == '\0')
        return !p->has_failed;
    if (state->is_cut || (p->loads && state->length != state->capacity))
        return section_stream_fail(p->stream, "section \"%s\" does not match this VM", p->name);
    return p->loads || section_put(p->stream, p->name, state->bytes, state->length);
}

// Ends the section before it. After a failure nothing more is loaded or saved.
static struct device_state *next(struct machine_passing *p, const char *name)
{
    p->has_failed = !finish(p) || (p->loads && !section_expect(p->stream, name));
    text_copy(p->name, sizeof(p->name), name);
    p->state = (struct device_state){
        .bytes = p->stream->bytes,
        .capacity = p->loads ? p->stream->length : SECTION_BYTES_MAX,
        .loads = p->loads && !p->has_failed,
        .is_cut = p->has_failed,
    };
    return &p->state;
}

struct device_state *machine_next_section(struct machine_passing *passing, const char *name)
{
    return next(passing, name);
}

static struct device_state *next_of(struct machine_passing *p, const char *kind, unsigned number)
{
    TEXT(name, SECTION_NAME_BYTES);
    text_add(&name, "%s %u", kind, number);
    return next(p, name.bytes);
}

static void pass_kvm(struct machine_passing *p, struct machine *machine)
{
    struct kvm_state kvm = {machine->file, &machine->vcpus, machine_has_firmware(machine),
                            p->stream->why, 0};
    kvm_state_time(&kvm, next(p, "time"));
    for (unsigned i = 0; i < machine->vcpus.count; i++)
        kvm_state_processor(&kvm, i, next_of(p, "processor", i));
    kvm_state_controllers(&kvm, next(p, "interrupts"));
}

static void pass_board(struct machine_passing *p, struct machine *machine)
{
    struct firmware *firmware = &machine->firmware;
    device_state_flag(next(p, "paused"), &machine->is_paused);
    serial_state(&machine->serial, next(p, "serial"));
    device_state_flag(&p->state, &machine->serial_interrupts);
    rtc_state(&machine->rtc, next(p, "rtc"));
    pvpanic_state(&machine->pvpanic, next(p, "pvpanic"));
    pci_state(&machine->pci, next(p, "pci"));
    pci_device_state(&machine->pci.bridge, &p->state);
    pci_slots_state(&machine->slots, next(p, "slots"));
    pci_device_state(&machine->watchdog.pci, next(p, "watchdog"));
    watchdog_state(&machine->watchdog, &p->state);
    if (!machine_has_firmware(machine))
        return;
    fw_cfg_state(&firmware->fw_cfg, next(p, "fw_cfg"));
    pc_power_state(&firmware->pc_power, next(p, "pc power"));
    pci_device_state(&firmware->bridges.isa, next(p, "pc bridges"));
    pci_device_state(&firmware->bridges.power, &p->state);
}

static void pass_virtio(struct machine_passing *p, struct virtio_devices *devices)
{
    struct served_devices *served = &devices->served;
    for (unsigned slot = MACHINE_DISK_SLOT; slot < MACHINE_SLOTS_END; slot++) {
        struct virtio_pci *device = virtio_devices_in_slot(devices, slot);
        if (device != NULL && slot < MACHINE_CARD_SLOT)
            vhost_user_disk_state(&devices->disks[slot - MACHINE_DISK_SLOT],
                                  next_of(p, "disk", slot));
        else if (slot >= MACHINE_CARD_SLOT && devices->cards[slot - MACHINE_CARD_SLOT] != NULL)
            nic_state(devices->cards[slot - MACHINE_CARD_SLOT], next_of(p, "card", slot));
    }
    if (devices->has_vsock)
        virtio_pci_state(&devices->vsock.pci, next(p, "vsock"));
    virtio_pci_state(&served->rng.served.pci, next(p, "rng"));
    virtio_pci_state(&served->balloon.served.pci, next(p, "balloon"));
    if (served->memory.region != NULL)
        virtio_mem_state(&served->memory, next(p, "virtio-mem"));
    if (served->console.port_count > 0)
        virtio_console_state(&served->console, next(p, "console"));
}

bool machine_pass_state(struct machine *machine, struct section_stream *stream, bool loads)
{
    struct machine_passing p = {.stream = stream, .loads = loads};
    pass_kvm(&p, machine);
    pass_board(&p, machine);
    pass_virtio(&p, &machine->devices);
    machine_parts_state(&machine->parts, &p);
    next(&p, "end");
    return finish(&p);
}

bool machine_pass_model(struct processor_model *model, struct section_stream *stream, bool loads)
{
    struct machine_passing p = {.stream = stream, .loads = loads};
    processor_model_state(model, next(&p, "model"));
    return finish(&p);
}
