// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/qemu/devices/passed_devices.h"

#include "base/text.h"
#include "hypervisor/engine/qemu/devices/usb_controller.h"
#include "hypervisor/vm/passthrough/passthrough.h"

// Besides the guest's memory the kernel pins its ROMs and the like.
#define PINNED_EXTRA_BYTES (UINT64_C(1) << 30)

enum { FIRST_CHASSIS = 100 };

// Of sysfs QEMU needs only the number of the group, which is the end of this link.
static void allow_function(const char *address, unsigned group, struct assembly *assembly)
{
    TEXT(node, 40);
    TEXT(link, 100);
    text_add(&node, "/dev/vfio/%u", group);
    text_add(&link, PCI_DEVICES "/%s/iommu_group", address);
    assembly_allow_device(assembly, "/dev/vfio/vfio");
    assembly_allow_device(assembly, node.bytes);
    assembly_add_link(assembly, link.bytes, node.bytes);
}

// The addresses of a name become the functions of one device, behind a root port of its own.
static void add_pci(const struct host_device *device, unsigned index, struct assembly *assembly)
{
    const struct device_mapping *mapping = &device->mapping;
    const struct name port = name_of("passed", index);
    assembly_add_to_root(assembly, ROOT_SLOT_FREE + index,
                         MEMBERS(STRING("driver", "pcie-root-port"), STRING("id", port.text),
                                 NUMBER("chassis", FIRST_CHASSIS + index), FLAG("hotplug", false)));
    for (unsigned i = 0; i < mapping->address_count; i++) {
        allow_function(mapping->addresses[i], device->groups[i], assembly);
        TEXT(path, 100);
        text_add(&path, PCI_DEVICES "/%s", mapping->addresses[i]);
        assembly_add(assembly, ASSEMBLY_DEVICE,
                     MEMBERS(STRING("driver", "vfio-pci"), STRING("sysfsdev", path.bytes),
                             STRING("bus", port.text), STRING("addr", name_of("0.", i).text),
                             FLAG("multifunction", mapping->address_count > 1)));
    }
}

static void add_usb(const struct host_device *device, unsigned index, struct assembly *assembly)
{
    usb_controller_add(assembly);
    assembly_allow_device(assembly, device->node);
    assembly_add(assembly, ASSEMBLY_DEVICE,
                 MEMBERS(STRING("driver", "usb-host"), STRING("hostdevice", device->node),
                         STRING("bus", USB_BUS),
                         STRING("port", name_of("", USB_PORT_FREE + index).text)));
}

static void assemble(void *own, struct driver *driver, struct assembly *assembly)
{
    const struct machine_options *machine = driver->machine;
    struct host_device devices[HARDWARE_PASSED_MAX];
    (void)own;
    assembly->has_failed = !passthrough_take(machine, devices, assembly->why);
    for (unsigned i = 0; i < machine->hardware.passed_count && !assembly->has_failed; i++) {
        if (devices[i].mapping.kind == DEVICE_USB) {
            add_usb(&devices[i], i, assembly);
        } else {
            add_pci(&devices[i], i, assembly);
            assembly->pinned_bytes = machine_all_memory(machine) + PINNED_EXTRA_BYTES;
        }
    }
}

const struct part passed_devices_part = {.assemble = assemble};
