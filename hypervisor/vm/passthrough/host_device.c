// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/passthrough/host_device.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"

#define USB_DEVICES   "/sys/bus/usb/devices"
#define VFIO_DRIVER   "/sys/bus/pci/drivers/vfio-pci"
#define USB_CLASS_HUB "09"

// --- sysfs ---------------------------------------------------------------------------------------

// "": there is none.
struct attribute {
    char text[NAME_MAX + 1];
};

static struct attribute read_attribute(const char *folder, const char *device, const char *name)
{
    struct attribute value = {""};
    TEXT(path, PATH_MAX);
    text_add(&path, "%s/%s/%s", folder, device, name);
    CLEANUP_CLOSE int file = open(path.bytes, O_RDONLY | O_CLOEXEC);
    if (file >= 0 && read(file, value.text, sizeof(value.text) - 1) > 0)
        value.text[strcspn(value.text, "\n")] = '\0';
    return value;
}

// The last part of its target.
static struct attribute read_pci_link(const char *address, const char *name)
{
    struct attribute value = {""};
    char target[PATH_MAX] = "";
    TEXT(path, PATH_MAX);
    text_add(&path, PCI_DEVICES "/%s/%s", address, name);
    if (readlink(path.bytes, target, sizeof(target) - 1) > 0)
        text_copy(value.text, sizeof(value.text), basename(target));
    return value;
}

// False with errno.
static bool write_attribute(const char *path, const char *value)
{
    CLEANUP_CLOSE int file = open(path, O_WRONLY | O_CLOEXEC);
    return file >= 0 && write(file, value, strlen(value)) > 0;
}

// --- PCI -----------------------------------------------------------------------------------------

// Vendors' variants have names such as mlx5_vfio_pci.
static bool is_vfio(const char *driver)
{
    return strstr(driver, "vfio") != NULL;
}

// The kernel opens a group only if no driver of the host does DMA in it.
static bool check_group(const char *address, unsigned group, struct text *why)
{
    TEXT(path, PATH_MAX);
    text_add(&path, "/sys/kernel/iommu_groups/%u/devices", group);
    DIR *members = opendir(path.bytes);
    bool is_free = true;
    for (struct dirent *member; is_free && members != NULL && (member = readdir(members));) {
        const struct attribute driver = read_pci_link(member->d_name, "driver");
        is_free = *driver.text == '\0' || is_vfio(driver.text) ||
                  strcmp(driver.text, "pcieport") == 0 || strcmp(driver.text, "pci-stub") == 0;
        if (!is_free)
            text_fail(
                why, CODE_HOST_DEVICE,
                "%s shares IOMMU group %u with %s, which the host's driver %s uses; bind that "
                "to vfio-pci too, or move the device to another slot",
                address, group, member->d_name, driver.text);
    }
    if (members != NULL)
        closedir(members);
    return is_free;
}

static bool find_function(const char *address, unsigned *group, struct text *why)
{
    const struct attribute number = read_pci_link(address, "iommu_group");
    const struct attribute driver = read_pci_link(address, "driver");
    *group = (unsigned)strtoul(number.text, NULL, 10);
    if (*read_attribute(PCI_DEVICES, address, "vendor").text == '\0')
        text_fail(why, CODE_HOST_DEVICE, "this host has no PCI device %s; `lspci -D` lists them",
                  address);
    else if (*number.text == '\0')
        text_fail(
            why, CODE_HOST_DEVICE,
            "%s has no IOMMU group; enable VT-d or AMD-Vi in the host's firmware, and boot an "
            "Intel host with intel_iommu=on",
            address);
    else if (*driver.text != '\0' && !is_vfio(driver.text))
        text_fail(why, CODE_HOST_DEVICE,
                  "the host's driver %s uses %s; if the host does not need the device, run "
                  "`driverctl set-override %s vfio-pci`",
                  driver.text, address, address);
    else if (*driver.text == '\0' && access(VFIO_DRIVER, F_OK) != 0)
        text_fail(why, CODE_HOST_DEVICE,
                  "the driver vfio-pci is not loaded; run `modprobe vfio-pci`, and add it to "
                  "/etc/modules");
    else
        return true;
    return false;
}

static bool find_pci(struct host_device *device, struct text *why)
{
    const struct device_mapping *mapping = &device->mapping;
    bool is_found = true;
    for (unsigned i = 0; i < mapping->address_count && is_found; i++)
        is_found = find_function(mapping->addresses[i], &device->groups[i], why);
    for (unsigned i = 0; i < mapping->address_count && is_found; i++)
        is_found = check_group(mapping->addresses[i], device->groups[i], why);
    return is_found;
}

bool host_device_bind(const struct host_device *device, struct text *why)
{
    for (unsigned i = 0; i < device->mapping.address_count; i++) {
        const char *address = device->mapping.addresses[i];
        TEXT(override, PATH_MAX);
        text_add(&override, PCI_DEVICES "/%s/driver_override", address);
        if (*read_pci_link(address, "driver").text != '\0' ||
            (write_attribute(override.bytes, "vfio-pci") &&
             write_attribute(VFIO_DRIVER "/bind", address)))
            continue;
        text_fail(why, CODE_HOST_DEVICE, "cannot bind %s to vfio-pci: %s", address,
                  strerror(errno));
        write_attribute(override.bytes, "\n");
        return false;
    }
    return true;
}

// --- USB -----------------------------------------------------------------------------------------

static struct attribute read_usb(const char *port, const char *name)
{
    return read_attribute(USB_DEVICES, port, name);
}

// The other entries are root hubs and interfaces.
static bool is_meant(const struct device_mapping *mapping, const char *port)
{
    TEXT(id, sizeof(mapping->id));
    if (port[strspn(port, "0123456789-.")] != '\0' || *port == '.' ||
        (*mapping->port != '\0' && strcmp(mapping->port, port) != 0))
        return false;
    text_add(&id, "%s:%s", read_usb(port, "idVendor").text, read_usb(port, "idProduct").text);
    return (*mapping->id == '\0' || strcmp(mapping->id, id.bytes) == 0) &&
           (*mapping->serial == '\0' ||
            strcmp(mapping->serial, read_usb(port, "serial").text) == 0);
}

static bool find_usb(struct host_device *device, struct text *why)
{
    DIR *all = opendir(USB_DEVICES);
    unsigned count = 0;
    TEXT(ports, 100);
    for (struct dirent *entry; all != NULL && (entry = readdir(all)) != NULL;) {
        if (!is_meant(&device->mapping, entry->d_name))
            continue;
        text_copy(device->port, sizeof(device->port), entry->d_name);
        text_add(&ports, "%s%s", count++ > 0 ? ", " : "", entry->d_name);
    }
    if (all != NULL)
        closedir(all);
    snprintf(device->node, sizeof(device->node), "/dev/bus/usb/%03u/%03u",
             (uint16_t)strtoul(read_usb(device->port, "busnum").text, NULL, 10),
             (uint16_t)strtoul(read_usb(device->port, "devnum").text, NULL, 10));
    if (count == 0)
        text_fail(why, CODE_HOST_DEVICE, "no such USB device is plugged in; `lsusb` lists them");
    else if (count > 1)
        text_fail(why, CODE_HOST_DEVICE,
                  "the USB devices at the ports %s all match; add serial= or port=", ports.bytes);
    else if (strcmp(read_usb(device->port, "bDeviceClass").text, USB_CLASS_HUB) == 0)
        text_fail(why, CODE_HOST_DEVICE,
                  "the USB device at port %s is a hub; name the devices behind it", device->port);
    else
        return true;
    return false;
}

bool host_device_find(struct host_device *device, const struct device_mapping *mapping,
                      struct text *why)
{
    *device = (struct host_device){.mapping = *mapping};
    return mapping->kind == DEVICE_PCI ? find_pci(device, why) : find_usb(device, why);
}
