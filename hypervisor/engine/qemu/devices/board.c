// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/qemu/devices/board.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <time.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/host/local_socket.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/hardware/engine_settings.h"
#include "hypervisor/vm/hardware/machine_clock.h"

struct board {
    uint8_t generation[HARDWARE_UUID_BYTES];
    int64_t clock_offset; // that QEMU was started with
};

// As on the compact engine, so that inventories and licences see one machine on both.
static void add_identity(const char *uuid, struct assembly *assembly)
{
    assembly_add_option(assembly, "-smbios",
                        "type=1,manufacturer=lunfs,product=lunvm,serial=%s,family=Virtual Machine",
                        uuid);
    assembly_add_option(assembly, "-smbios", "type=2,manufacturer=lunfs,product=lunvm");
    assembly_add_option(assembly, "-smbios", "type=3,manufacturer=lunfs");
}

// QEMU prints the BIOS's text on the serial port if it has no graphics.
static void add_chipset(const struct hardware *hardware, struct assembly *assembly)
{
    TEXT(type, 20);
    TEXT(uuid, 40);
    vm_format_machine_type(hardware, &type);
    text_add_uuid(&uuid, hardware->uuid);
    assembly_add_option(assembly, "-machine", "%s,vmport=off,dump-guest-core=off,graphics=%s",
                        type.bytes, hardware->display != HARDWARE_DISPLAY_NONE ? "on" : "off");
    assembly_add_option(assembly, "-uuid", "%s", uuid.bytes);
    if (hardware_has_level(hardware, 3))
        add_identity(uuid.bytes, assembly);
    assembly_add_option(assembly, "-global", "ICH9-LPC.disable_s3=1");
    assembly_add_option(assembly, "-global", "ICH9-LPC.disable_s4=1");
    // QEMU offers this only if the kernel's vhost has it, so a guest could not go back to
    // Linux 6.1.
    assembly_add_option(assembly, "-global", "virtio-device.queue_reset=off");
    // A reset ends the life, and the supervisor decides what follows a panic.
    assembly_add_option(assembly, "-action", "reboot=shutdown,panic=none,watchdog=reset");
    // One bridge has all slots. A root port for each would exhaust the I/O ports, and slow the
    // boot.
    assembly_add_to_root(
        assembly, ROOT_SLOT_BRIDGE,
        MEMBERS(STRING("driver", "pci-bridge"), STRING("id", "slots"), NUMBER("chassis_nr", 1)));
    assembly_add_to_root(assembly, ROOT_SLOT_RANDOM, MEMBERS(STRING("driver", "virtio-rng-pci")));
    assembly_add_to_root(assembly, ROOT_SLOT_WATCHDOG, MEMBERS(STRING("driver", "i6300esb")));
    assembly_add(assembly, ASSEMBLY_DEVICE, MEMBERS(STRING("driver", "pvpanic")));
}

// QEMU tells the guest if the ID differs from that in the state which it loads.
static void add_generation(struct board *board, const struct driver *driver,
                           struct assembly *assembly)
{
    // QEMU takes the text of a GUID, whose first three fields are reversed in the guest's memory.
    static const uint8_t places[] = {3, 2, 1, 0, 5, 4, 7, 6, 8, 9, 10, 11, 12, 13, 14, 15};
    TEXT(id, 40);
    for (size_t i = 0; i < HARDWARE_UUID_BYTES; i++)
        board->generation[i] = driver->machine->hardware.generation[places[i]];
    for (size_t i = 0; driver->facts != NULL && !driver->is_rolled_back && i < HARDWARE_UUID_BYTES;
         i++)
        board->generation[i] =
            (uint8_t)json_object_get_int(json_element(driver->facts, "generation", i));
    text_add_uuid(&id, board->generation);
    assembly_add(assembly, ASSEMBLY_DEVICE,
                 MEMBERS(STRING("driver", "vmgenid"), STRING("guid", id.bytes)));
}

static void add_clock(struct board *board, const struct driver *driver, struct assembly *assembly)
{
    char date[32];
    struct tm parts;
    board->clock_offset = driver->machine->clock != NULL ? driver->machine->clock->offset : 0;
    time_t now = (time_t)clock_now_s(CLOCK_REALTIME) + board->clock_offset;
    strftime(date, sizeof(date), "%Y-%m-%dT%H:%M:%S", gmtime_r(&now, &parts));
    assembly_add_option(assembly, "-rtc", "base=%s,driftfix=slew",
                        board->clock_offset != 0 ? date : "utc");
}

static void add_consoles(const struct driver *driver, struct assembly *assembly)
{
    const struct virtio_console_options *ports = driver->machine->ports;
    assembly_add_socket(assembly, "console", driver->console, false);
    assembly_add_option(assembly, "-serial", "chardev:console");
    assembly_add_to_root(assembly, ROOT_SLOT_PORTS,
                         MEMBERS(STRING("driver", "virtio-serial-pci"),
                                 NUMBER("max_ports", VIRTIO_CONSOLE_PORTS_MAX + 1)));
    for (unsigned i = 0; i < VIRTIO_CONSOLE_PORTS_MAX && ports[i].name != NULL; i++) {
        const struct name id = name_of("port", i);
        CLEANUP_CLOSE int listener = local_socket_listen(ports[i].path, 4);
        if (listener < 0)
            assembly_fail(assembly, code_of_errno(listener), "%s: %s", ports[i].path,
                          strerror(-listener));
        assembly_add_socket(assembly, id.text, listener, true);
        assembly_add(assembly, ASSEMBLY_DEVICE,
                     MEMBERS(STRING("driver", "virtserialport"), STRING("id", id.text),
                             STRING("chardev", id.text), STRING("name", ports[i].name),
                             NUMBER("nr", i + 1)));
    }
}

static void add_vsock(uint32_t cid, struct assembly *assembly)
{
    CLEANUP_CLOSE int vhost = open("/dev/vhost-vsock", O_RDWR | O_CLOEXEC);
    if (vhost < 0)
        assembly_fail(assembly, CODE_HOST_RESOURCES,
                      "/dev/vhost-vsock: %s; load the module vhost_vsock", strerror(errno));
    assembly_add_to_root(assembly, ROOT_SLOT_VSOCK,
                         MEMBERS(STRING("driver", "vhost-vsock-pci"), NUMBER("guest-cid", cid),
                                 STRING("vhostfd", assembly_add_file(assembly, vhost).text)));
}

static void add_boot_files(const struct boot_options *boot, struct assembly *assembly)
{
    if (boot->kernel == NULL) {
        if (boot->firmware != NULL && boot->uefi_code == NULL)
            assembly_add_copy(assembly, "-bios", boot->firmware);
        return;
    }
    assembly_add_copy(assembly, "-kernel", boot->kernel);
    if (boot->initrd != NULL)
        assembly_add_copy(assembly, "-initrd", boot->initrd);
    assembly_add_argument(assembly, "-append");
    assembly_add_argument(assembly, boot->command_line);
}

static void assemble(void *own, struct driver *driver, struct assembly *assembly)
{
    add_chipset(&driver->machine->hardware, assembly);
    add_generation(own, driver, assembly);
    add_clock(own, driver, assembly);
    add_consoles(driver, assembly);
    if (driver->machine->vsock_cid != 0)
        add_vsock(driver->machine->vsock_cid, assembly);
    add_boot_files(&driver->machine->boot, assembly);
}

static void eject(struct driver *driver, const struct message *order)
{
    struct json_object *arguments = MEMBERS(STRING("id", name_of("slot", order->index).text));
    TEXT(ignored, 1); // the device may have just gone
    if (order->number != 0)
        monitor_do(&driver->monitor, "device_del", arguments, &ignored);
    else
        driver_command(driver, "device_del", arguments);
}

static bool obey(void *own, struct driver *driver, const struct message *order,
                 const int files[MESSAGE_FILES_MAX])
{
    (void)own, (void)files;
    if (order->what == ORDER_BUTTON)
        driver_command(driver, "system_powerdown", NULL);
    if (order->what == ORDER_EJECT)
        eject(driver, order);
    return order->what == ORDER_BUTTON || order->what == ORDER_EJECT;
}

// QEMU's offset is relative to the time that it was started with.
static void note_clock(const struct board *board, const struct driver *driver, int64_t offset)
{
    struct machine_clock *clock = driver->machine->clock;
    if (clock == NULL)
        return;
    clock->offset = board->clock_offset + offset % RTC_OFFSET_MAX;
    clock->is_set = true;
    if (!atomic_exchange(&clock->is_reported, true))
        driver_report(driver, REPORT_CLOCK, 0, 0);
}

static void note_removal(struct driver *driver, const char *id)
{
    for (unsigned slot = MACHINE_DISK_SLOT; slot < MACHINE_SLOTS_END; slot++) {
        if (strcmp(id, name_of("slot", slot).text) != 0)
            continue;
        driver->removed |= 1U << slot;
        driver_defer(driver, ORDER_RELEASE, slot);
    }
}

// QEMU tells of a port only if it has an ID, and of each once more after it has loaded a guest.
static void note_port(struct driver *driver, struct json_object *data)
{
    for (unsigned i = 0; i < VIRTIO_CONSOLE_PORTS_MAX; i++) {
        if (strcmp(json_text(data, "id"), name_of("port", i).text) == 0)
            driver_report(driver, REPORT_PORT, i, json_flag(data, "open"));
    }
}

static void hear(void *own, struct driver *driver, const char *event, struct json_object *data)
{
    if (strcmp(event, "GUEST_PANICKED") == 0)
        driver_report(driver, REPORT_PANICKED, 0, false);
    else if (strcmp(event, "GUEST_CRASHLOADED") == 0)
        driver_report(driver, REPORT_PANICKED, 0, true);
    else if (strcmp(event, "WATCHDOG") == 0)
        driver_report(driver, REPORT_WATCHDOG, 0, 0);
    else if (strcmp(event, "RTC_CHANGE") == 0)
        note_clock(own, driver, json_signed(data, "offset"));
    else if (strcmp(event, "VSERPORT_CHANGE") == 0)
        note_port(driver, data);
    else if (strcmp(event, "DEVICE_DELETED") == 0)
        note_removal(driver, json_text(data, "device"));
}

static bool tell(void *own, struct driver *driver, struct json_object *facts, struct text *why)
{
    const struct board *board = own;
    struct json_object *generation = json_add_array(facts, "generation");
    (void)driver, (void)why;
    for (size_t i = 0; i < HARDWARE_UUID_BYTES; i++)
        json_object_array_add(generation, json_object_new_int(board->generation[i]));
    return true;
}

const struct part board_part = {.own_bytes = sizeof(struct board),
                                .assemble = assemble,
                                .obey = obey,
                                .hear = hear,
                                .tell = tell};
