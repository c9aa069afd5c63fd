// SPDX-License-Identifier: Apache-2.0
// The screen, keyboard and pointer of `--display vga`, and their side of the frame and the inputs
// (hypervisor/link/screen/screen_frame.h).
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/engine/native/boot/boot_file.h"
#include "hypervisor/engine/native/devices/display/vga.h"
#include "hypervisor/engine/native/devices/input/i8042.h"
#include "hypervisor/engine/native/devices/input/vmmouse.h"
#include "hypervisor/engine/native/machine/kvm_machine.h"
#include "hypervisor/engine/native/machine/machine_state.h"
#include "hypervisor/engine/native/parts/parts.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/screen/screen_files.h"

#define VGA_BIOS "/usr/share/seabios/vgabios-stdvga.bin"

enum { VGA_BIOS_BYTES = 0x10000, INPUTS_AT_ONCE = 64 };

_Static_assert((int)VGA_MEMORY_BYTES == GUEST_RAM_VIDEO_BYTES, "video memory");

struct screen {
    struct machine *machine;
    struct screen_frame *frame;
    struct vga vga;
    struct i8042 controller;
    struct vmmouse pointer;
    struct pointer_event last_event;
};

// --- the guest's side ----------------------------------------------------------------------------

// KVM refuses a place that overlaps RAM. Above the window are the interrupt controllers.
static void place_video(void *context, uint64_t address)
{
    struct screen *screen = context;
    struct machine *machine = screen->machine;
    bool fits = address + VGA_MEMORY_BYTES <= PCI_WINDOW_ADDRESS + PCI_WINDOW_BYTES;
    if (kvm_machine_place_video(machine->file, &machine->ram, fits ? address : 0))
        vga_mark_written(&screen->vga, (struct vga_range){0, VGA_MEMORY_BYTES});
}

static void on_interrupt(void *context, unsigned line)
{
    kvm_machine_pulse(((const struct machine *)context)->file, line);
}

static void on_reset(void *context)
{
    const struct power *power = &((const struct machine *)context)->power;
    power->wish(power->context, POWER_RESET);
}

static void read_data(void *controller, uint32_t offset, uint8_t *bytes, unsigned size)
{
    (void)offset, (void)size;
    *bytes = i8042_read_data(controller);
}

static void write_data(void *controller, uint32_t offset, const uint8_t *bytes, unsigned size)
{
    (void)offset, (void)size;
    i8042_write_data(controller, *bytes);
}

static void read_status(void *controller, uint32_t offset, uint8_t *bytes, unsigned size)
{
    (void)offset, (void)size;
    *bytes = i8042_read_status(controller);
}

static void write_command(void *controller, uint32_t offset, const uint8_t *bytes, unsigned size)
{
    (void)offset, (void)size;
    i8042_write_command(controller, *bytes);
}

static void call_pointer(void *pointer, uint32_t registers[VMMOUSE_REGISTERS])
{
    vmmouse_call(pointer, registers);
}

// As a wide port, the controller's command port comes before the board's bare reset line.
static void add_ports(struct screen *screen, struct port_bus *bus)
{
    struct vga *vga = &screen->vga;
    const struct range_device wide_ports[] = {
        {VGA_VBE_PORT, VGA_VBE_PORTS, vga, vga_vbe_port_read, vga_vbe_port_write},
        {I8042_DATA_PORT, 1, &screen->controller, read_data, write_data},
        {I8042_COMMAND_PORT, 1, &screen->controller, read_status, write_command},
    };
    for (size_t i = 0; i < sizeof(wide_ports) / sizeof(wide_ports[0]); i++)
        range_bus_add(&bus->wide_ports, &wide_ports[i]);
    port_bus_add(bus,
                 &(struct port_device){VGA_PORT, VGA_PORTS, vga, vga_port_read, vga_port_write});
    range_bus_add(&bus->memory, &(struct range_device){VGA_WINDOW_ADDRESS, VGA_WINDOW_BYTES, vga,
                                                       vga_window_read, vga_window_write});
    bus->call_port = (struct call_port){VMMOUSE_PORT, &screen->pointer, call_pointer};
}

// --- the VGA BIOS --------------------------------------------------------------------------------

static bool read_bios(uint8_t *bytes, struct text *why)
{
    struct boot_file file;
    if (!boot_file_open(&file, VGA_BIOS, why)) {
        text_add(why, " (the screen needs the package seabios)");
        return false;
    }
    if (file.bytes > VGA_BIOS_BYTES)
        text_fail(why, CODE_BOOT_FILE, VGA_BIOS ": is too large for a VGA BIOS");
    bool is_read = file.bytes <= VGA_BIOS_BYTES && boot_file_read(&file, 0, bytes, file.bytes, why);
    boot_file_close(&file);
    return is_read;
}

// SeaBIOS fetches it through fw_cfg. It is kept in the RAM that the VGA's window hides, and so it
// migrates: the guest never sees a byte of another host's file. OVMF has its own driver.
static bool offer_bios(struct machine *machine)
{
    uint8_t *bytes = guest_ram_at(&machine->ram, VGA_WINDOW_ADDRESS, VGA_BIOS_BYTES);
    if (!machine_has_firmware(machine) || machine->options->hardware.uefi != HARDWARE_UEFI_OFF)
        return true;
    fw_cfg_add_file(&machine->firmware.fw_cfg, "pci1234,1111.rom", bytes, VGA_BIOS_BYTES);
    return machine->options->arrives != NULL || read_bios(bytes, machine->why);
}

// --- the user's side -----------------------------------------------------------------------------

static void move_pointer(struct screen *screen, const struct pointer_event *event)
{
    screen->last_event = *event;
    vmmouse_move(&screen->pointer, &screen->controller.mouse, event);
}

static void release_all(struct screen *screen)
{
    const struct pointer_event *last = &screen->last_event;
    ps2_keyboard_release_all(&screen->controller.keyboard);
    if (last->buttons != 0)
        move_pointer(screen, &(struct pointer_event){.x = last->x, .y = last->y});
}

// The vCPUs do not wait for the copy: video memory is theirs without the lock anyway.
static void capture(struct screen *screen)
{
    const struct screen_picture picture = {screen->vga.registers, screen->controller.keyboard.leds};
    port_bus_unlock(&screen->machine->ports);
    screen_frame_begin(screen->frame);
    bool has_new_pages = screen_frame_put_shown(screen->frame, &picture, screen->vga.memory);
    screen_frame_finish(screen->frame, &picture, has_new_pages);
    port_bus_lock(&screen->machine->ports);
}

static int news(void *device)
{
    const struct screen *screen = device;
    return screen->machine->options->files[MACHINE_FILE_INPUT];
}

static void work(void *device)
{
    struct screen *screen = device;
    struct screen_input input;
    bool captures = false;
    for (unsigned i = 0; i < INPUTS_AT_ONCE && screen_receive(news(screen), &input); i++) {
        if (input.kind == SCREEN_KEY_DOWN || input.kind == SCREEN_KEY_UP)
            ps2_keyboard_key(&screen->controller.keyboard, input.key,
                             input.kind == SCREEN_KEY_DOWN);
        else if (input.kind == SCREEN_POINTER)
            move_pointer(screen, &input.pointer);
        else if (input.kind == SCREEN_RELEASE)
            release_all(screen);
        captures |= input.kind == SCREEN_CAPTURE;
    }
    i8042_update(&screen->controller);
    if (captures)
        capture(screen);
}

// --- the part ------------------------------------------------------------------------------------

static bool is_wanted(const struct machine_options *options)
{
    return options->hardware.display == HARDWARE_DISPLAY_VGA;
}

static struct screen_frame *map_frame(const struct machine *machine)
{
    int file = machine->options->files[MACHINE_FILE_SCREEN];
    struct screen_frame *frame = file != 0 ? screen_frame_map(file, true) : NULL;
    if (file == 0)
        text_fail(machine->why, CODE_UNSUPPORTED,
                  "a temporary VM cannot have a screen; use `lunvm create`");
    else if (frame == NULL)
        text_fail(machine->why, CODE_HOST_RESOURCES, "cannot map the screen's memory: %s",
                  strerror(errno));
    return frame;
}

static void *create(struct machine *machine)
{
    struct screen_frame *frame = offer_bios(machine) ? map_frame(machine) : NULL;
    if (frame == NULL)
        return NULL;
    struct screen *screen = memory_new(sizeof(*screen));
    screen->machine = machine;
    screen->frame = frame;
    vga_init(&screen->vga, &machine->pci, machine->ram.video.bytes,
             &(struct vga_wires){place_video, screen});
    machine->ram.video_written = screen->vga.written;
    i8042_init(&screen->controller, &(struct i8042_wires){on_interrupt, on_reset, machine});
    add_ports(screen, &machine->ports);
    // Adding a slot waits for an SRCU grace period, which must not fall into a migration's pause.
    // If the guest moves its frame buffer meanwhile, the state corrects this.
    if (machine->options->arrives != NULL)
        place_video(screen, machine->options->arrives->video_address);
    else
        screen->vga.pci.configured(&screen->vga);
    return screen;
}

static void destroy(void *device)
{
    struct screen *screen = device;
    pci_remove(&screen->machine->pci, &screen->vga.pci);
    screen_frame_unmap(screen->frame);
    free(screen);
}

static void pass_state(void *device, struct machine_passing *passing)
{
    struct screen *screen = device;
    struct device_state *state = machine_next_section(passing, "screen");
    vga_state(&screen->vga, state);
    i8042_state(&screen->controller, state);
    vmmouse_state(&screen->pointer, state);
    device_state_u16(state, &screen->last_event.x);
    device_state_u16(state, &screen->last_event.y);
    device_state_u8(state, &screen->last_event.buttons);
}

// The release of a key that was held at the source may never come.
static void stay(void *device, bool has_arrived)
{
    struct screen *screen = device;
    if (has_arrived)
        release_all(screen);
    i8042_update(&screen->controller);
}

const struct machine_part part_screen = {.is_wanted = is_wanted,
                                         .create = create,
                                         .destroy = destroy,
                                         .news = news,
                                         .work = work,
                                         .state = pass_state,
                                         .stay = stay};
