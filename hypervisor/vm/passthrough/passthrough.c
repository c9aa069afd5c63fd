// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/passthrough/passthrough.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/vm.h"

#define LOCKS VM_RUN "/.devices"

// --- locks ---------------------------------------------------------------------------------------

static unsigned count_locks(const struct host_device *device)
{
    return device->mapping.kind == DEVICE_PCI ? device->mapping.address_count : 1;
}

static int open_lock(const struct host_device *device, unsigned index, int flags)
{
    TEXT(path, 100);
    if (device->mapping.kind == DEVICE_PCI)
        text_add(&path, LOCKS "/iommu-group-%u", device->groups[index]);
    else
        text_add(&path, LOCKS "/usb-%s", device->port);
    return open(path.bytes, flags | O_CLOEXEC, 0644);
}

static void read_holder(int file, struct device_holder *holder)
{
    if (pread(file, holder, sizeof(*holder), 0) != sizeof(*holder))
        *holder = (struct device_holder){.name = "?"};
    holder->name[sizeof(holder->name) - 1] = '\0';
}

bool passthrough_find_holder(const struct host_device *device, struct device_holder *holder)
{
    for (unsigned i = 0; i < count_locks(device); i++) {
        struct flock lock = {.l_type = F_WRLCK};
        CLEANUP_CLOSE int file = open_lock(device, i, O_RDONLY);
        if (file >= 0 && fcntl(file, F_GETLK, &lock) == 0 && lock.l_type != F_UNLCK) {
            read_holder(file, holder);
            return true;
        }
    }
    return false;
}

static bool refuse_taken(const struct host_device *device, const struct device_holder *holder,
                         struct text *why)
{
    text_fail(why, CODE_HOST_DEVICE, "the VM %s has it%s", holder->name,
              device->mapping.kind == DEVICE_PCI ? ", or another device of its IOMMU group" : "");
    return false;
}

// A lock of the process can be taken again, as two functions in one group need. It would end with
// any of its descriptors, so all stay open.
static bool lock(const struct host_device *device, unsigned index, const struct device_holder *own,
                 struct text *why)
{
    struct device_holder other;
    mkdir(LOCKS, 0755);
    int file = open_lock(device, index, O_RDWR | O_CREAT);
    if (file >= 0 && fcntl(file, F_SETLK, &(struct flock){.l_type = F_WRLCK}) == 0 &&
        pwrite(file, own, sizeof(*own), 0) == sizeof(*own))
        return true;
    if (file >= 0 && (errno == EAGAIN || errno == EACCES)) {
        read_holder(file, &other);
        refuse_taken(device, &other, why);
    } else {
        text_fail(why, CODE_HOST_RESOURCES, LOCKS ": %s", strerror(errno));
    }
    cleanup_close_descriptor(&file);
    return false;
}

// --- a VM's devices ------------------------------------------------------------------------------

static bool is_available(const struct machine_options *machine, const struct host_device *device,
                         struct text *why)
{
    struct device_holder holder;
    return !passthrough_find_holder(device, &holder) ||
           memcmp(holder.uuid, machine->hardware.uuid, sizeof(holder.uuid)) == 0 ||
           refuse_taken(device, &holder, why);
}

static bool take(const struct machine_options *machine, const struct host_device *device,
                 struct text *why)
{
    struct device_holder own = {.name = ""};
    memcpy(own.uuid, machine->hardware.uuid, sizeof(own.uuid));
    text_copy(own.name, sizeof(own.name), machine->name);
    for (unsigned i = 0; i < count_locks(device); i++) {
        if (!lock(device, i, &own, why))
            return false;
    }
    return host_device_bind(device, why);
}

static bool are_same(const struct host_device *a, const struct host_device *b)
{
    for (unsigned i = 0; i < a->mapping.address_count; i++) {
        for (unsigned j = 0; j < b->mapping.address_count; j++) {
            if (strcmp(a->mapping.addresses[i], b->mapping.addresses[j]) == 0)
                return true;
        }
    }
    return *a->port != '\0' && strcmp(a->port, b->port) == 0;
}

static bool is_new(const struct host_device *devices, unsigned index, struct text *why)
{
    for (unsigned i = 0; i < index; i++) {
        if (are_same(&devices[i], &devices[index])) {
            text_fail(why, CODE_HOST_DEVICE, "on this host it is the same device as '%s'",
                      devices[i].mapping.name);
            return false;
        }
    }
    return true;
}

static bool visit_all(const struct machine_options *machine, struct host_device *devices,
                      bool (*visit)(const struct machine_options *machine,
                                    const struct host_device *device, struct text *why),
                      struct text *why)
{
    const struct hardware *hardware = &machine->hardware;
    CLEANUP_DEVICE_MAP struct device_map map = {.count = 0};
    if (hardware->passed_count > 0 && !device_map_load(&map, DEVICE_MAP_FILE, why))
        return false;
    for (unsigned i = 0; i < hardware->passed_count; i++) {
        TEXT(problem, 400);
        const struct device_mapping *mapping = device_map_find(&map, hardware->passed[i], &problem);
        if (mapping != NULL && host_device_find(&devices[i], mapping, &problem) &&
            is_new(devices, i, &problem) && visit(machine, &devices[i], &problem))
            continue;
        text_fail(why, problem.code, "pass-through device '%s': %s", hardware->passed[i],
                  problem.bytes);
        return false;
    }
    return true;
}

bool passthrough_check(const struct machine_options *machine, struct text *why)
{
    struct host_device devices[HARDWARE_PASSED_MAX];
    return visit_all(machine, devices, is_available, why);
}

bool passthrough_take(const struct machine_options *machine,
                      struct host_device devices[HARDWARE_PASSED_MAX], struct text *why)
{
    return visit_all(machine, devices, take, why);
}
