// SPDX-License-Identifier: Apache-2.0
// Adds devices to a QEMU: to its command line before it starts, and through its monitor afterwards.
// A part describes a device once for both, so a destination gets the device that was hot-plugged.
//
// After the first failure, which puts one sentence into `why`, all calls do nothing.
#pragma once

#include "hypervisor/engine/qemu/control/members.h"
#include "hypervisor/engine/qemu/control/monitor.h"
#include "hypervisor/vm/jail.h"

enum { ASSEMBLY_ARGUMENTS_MAX = 512, ASSEMBLY_DEVICES_MAX = 96 };

struct assembly {
    struct monitor *monitor; // NULL: QEMU has not started
    struct text *why;
    bool has_failed;
    // For the start:
    char *arguments[ASSEMBLY_ARGUMENTS_MAX + 1];
    int files[JAIL_FILES_MAX];
    char *devices[ASSEMBLY_DEVICES_MAX];
    struct {
        char *path, *target;
    } links[ASSEMBLY_DEVICES_MAX];
    unsigned argument_count, file_count, device_count, link_count;
    uint64_t pinned_bytes; // of memory that QEMU may lock; 0: the default
    bool has_usb;          // devices/usb_controller.h
};

// An ID of QEMU, or the name by which it knows a descriptor.
struct name {
    char text[32];
};
struct name name_of(const char *kind, unsigned number);

// Closes our copies of the files.
void assembly_deinit(struct assembly *assembly);
void assembly_fail(struct assembly *assembly, int code, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

enum assembly_kind { ASSEMBLY_DEVICE, ASSEMBLY_NETDEV, ASSEMBLY_BLOCKDEV, ASSEMBLY_OBJECT };

// Takes `members`.
void assembly_add(struct assembly *assembly, enum assembly_kind kind, struct json_object *members);
// The same for a device in a slot of the VM (machine_options.h), whose ID is name_of("slot", slot).
// It fails with CODE_LIMIT if a running guest would have no address space for it.
void assembly_add_in_slot(struct assembly *assembly, unsigned slot, struct json_object *members);

// The slots of the root bus. Those from ROOT_SLOT_FREE to 30 are for pass-through.
enum root_slot {
    ROOT_SLOT_DISPLAY = 1,
    ROOT_SLOT_BRIDGE, // to the slots of the VM
    ROOT_SLOT_PORTS,
    ROOT_SLOT_BALLOON,
    ROOT_SLOT_RANDOM,
    ROOT_SLOT_WATCHDOG,
    ROOT_SLOT_VSOCK,
    ROOT_SLOT_MEMORY,
    ROOT_SLOT_USB,
    ROOT_SLOT_AHCI, // and the next, with a controller in each function
    ROOT_SLOT_FREE = 16,
};
void assembly_add_to_root(struct assembly *assembly, enum root_slot slot,
                          struct json_object *members);

// QEMU gets a copy of `file`. A negative one is a failure, which errno explains.
struct name assembly_add_file(struct assembly *assembly, int file);
// The same as the character device `id`, for a socket that is connected or listens.
void assembly_add_socket(struct assembly *assembly, const char *id, int socket, bool is_listening);
// The same for a new pair of sockets. Returns our end, or -1.
int assembly_add_pair(struct assembly *assembly, const char *id);

// Only before the start:
// QEMU splits most values at commas, so `format` must be given no text from a description.
void assembly_add_option(struct assembly *assembly, const char *option, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
// A word that QEMU takes as it is.
void assembly_add_argument(struct assembly *assembly, const char *argument);
// QEMU gets a copy of the file in memory, and never sees the volume. Returns its path for QEMU.
struct name assembly_copy_file(struct assembly *assembly, const char *title, const char *path);
// The same for an option that names a file.
void assembly_add_copy(struct assembly *assembly, const char *option, const char *path);
// QEMU may open this character device of the host.
void assembly_allow_device(struct assembly *assembly, const char *path);
// QEMU finds this symbolic link in its jail.
void assembly_add_link(struct assembly *assembly, const char *path, const char *target);
