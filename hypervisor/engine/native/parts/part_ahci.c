// SPDX-License-Identifier: Apache-2.0
// The AHCI controller of a VM. Its disks have the first ports, in their order, and the CD-ROM drive
// has the last. Each drive's storage is a vhost-user back end, as that of a virtio disk.
#include <errno.h>
#include <linux/kvm.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/ioctl.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/engine/channel/vhost_user_driver.h"
#include "hypervisor/engine/native/devices/ahci/ahci.h"
#include "hypervisor/engine/native/devices/cache/write_cache.h"
#include "hypervisor/engine/native/devices/virtio/vhost_ring.h"
#include "hypervisor/engine/native/machine/machine_state.h"
#include "hypervisor/engine/native/parts/parts.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/log/vm_log.h"

enum { RETRY_NS = 100 * 1000 * 1000 };

_Static_assert(AHCI_PORTS_MAX == MACHINE_DISKS_MAX + 1, "all disks and a CD-ROM drive");

struct drive {
    struct ahci *ahci;
    unsigned port;
    const char *socket; // NULL: an empty CD-ROM drive
    struct vhost_user_driver driver;
    struct write_cache cache; // of a disk
};

struct part {
    struct machine *machine;
    struct guest_memory memory;
    struct ahci ahci;
    struct drive drives[AHCI_PORTS_MAX];
    unsigned drive_count;
    int news, retry_timer;
    struct drive *cdrom; // NULL: there is none
    uint64_t medium;     // machine_cdrom.medium of what the guest knows
    uint64_t tray;       // as the supervisor knows it
};

static struct atapi *atapi_of(const struct drive *drive)
{
    return &drive->ahci->ports[drive->port].drive.cdrom;
}

// --- wires ---------------------------------------------------------------------------------------

static void on_message(void *context, uint64_t address, uint32_t data)
{
    const struct part *part = context;
    const struct kvm_msi message = {
        .address_lo = (uint32_t)address, .address_hi = (uint32_t)(address >> 32), .data = data};
    ioctl(part->machine->file, KVM_SIGNAL_MSI, &message);
}

static void report_tray(void *context)
{
    struct part *part = context;
    if (part->cdrom == NULL)
        return;
    const struct atapi *atapi = atapi_of(part->cdrom);
    uint64_t tray = (atapi->is_open ? TRAY_OPEN : 0) | (atapi->is_locked ? TRAY_LOCKED : 0);
    if (tray != part->tray)
        machine_report(part->machine, REPORT_TRAY, 0, tray);
    part->tray = tray;
}

static void on_complete(void *context, unsigned tag, bool is_good)
{
    struct drive *drive = context;
    ahci_complete(drive->ahci, drive->port, tag, is_good);
}

static void on_answer_for_cache(void *context, unsigned tag, bool is_good)
{
    write_cache_hear(&((struct drive *)context)->cache, tag, is_good);
}

static void on_cache_wake(void *context)
{
    vhost_user_driver_wake(&((const struct drive *)context)->driver);
}

static void serve_caches(void *device)
{
    struct part *part = device;
    for (unsigned i = 0; i < part->drive_count; i++) {
        if (&part->drives[i] != part->cdrom)
            write_cache_work(&part->drives[i].cache);
    }
}

// --- back ends -----------------------------------------------------------------------------------

static bool is_disconnected(const struct drive *drive)
{
    return drive->socket != NULL && drive->driver.socket < 0;
}

static uint32_t blocks_of(const struct drive *drive)
{
    uint64_t blocks = drive->driver.capacity_bytes / ATAPI_BLOCK_BYTES;
    return blocks < UINT32_MAX ? (uint32_t)blocks : UINT32_MAX;
}

// A new medium is inserted when its size is known. After a failure the timer calls `work`.
static bool reconnect(struct part *part, struct drive *drive)
{
    const struct itimerspec soon = {.it_value = {.tv_nsec = RETRY_NS}};
    if (!is_disconnected(drive))
        return false;
    if (!vhost_user_driver_connect(&drive->driver, drive->socket)) {
        timerfd_settime(part->retry_timer, 0, &soon, NULL);
        return false;
    }
    if (drive == part->cdrom && atapi_of(drive)->blocks != blocks_of(drive))
        atapi_change_medium(atapi_of(drive), blocks_of(drive));
    return true;
}

static int news(void *device)
{
    return ((const struct part *)device)->news;
}

static void work(void *device)
{
    struct part *part = device;
    uint64_t expirations;
    bool is_time = read(part->retry_timer, &expirations, sizeof(expirations)) > 0;
    for (unsigned i = 0; i < part->drive_count; i++) {
        struct drive *drive = &part->drives[i];
        bool was_connected = !is_disconnected(drive);
        vhost_user_driver_work(&drive->driver);
        if (was_connected && is_disconnected(drive))
            vm_log("%s: the disk's back end disconnected; guest I/O waits until it returns",
                   drive->socket);
        if ((was_connected || is_time) && reconnect(part, drive))
            vm_log("%s: the disk's back end reconnected", drive->socket);
    }
    serve_caches(part);
}

static bool lacks_disk(const void *device)
{
    const struct part *part = device;
    for (unsigned i = 0; i < part->drive_count; i++) {
        if (is_disconnected(&part->drives[i]) || part->drives[i].driver.waits_for_space)
            return true;
    }
    return false;
}

// --- media ---------------------------------------------------------------------------------------

// A read that is under way starts again, and so fails with the reason.
static void change_medium(struct part *part, uint64_t medium, unsigned socket)
{
    struct drive *drive = part->cdrom;
    vhost_user_driver_drop(&drive->driver);
    atapi_change_medium(atapi_of(drive), 0);
    part->medium = medium;
    drive->socket = medium != 0 ? part->machine->options->cdroms[0].sockets[socket] : NULL;
    reconnect(part, drive);
    ahci_restart(&part->ahci, drive->port);
}

static bool follow(void *device, const struct message *order, const int files[MESSAGE_FILES_MAX])
{
    struct part *part = device;
    (void)files;
    if (part->cdrom == NULL || (order->what != ORDER_MEDIUM && order->what != ORDER_OPEN_TRAY))
        return false;
    if (order->what == ORDER_OPEN_TRAY) {
        atapi_request_eject(atapi_of(part->cdrom));
        return true;
    }
    change_medium(part, order->number, order->index % MACHINE_CDROM_SOCKETS);
    machine_report(part->machine, REPORT_MEDIUM, 0, 0);
    return true;
}

// --- migration -----------------------------------------------------------------------------------

// Only `work` and the vCPUs write to guest memory, so nothing has to be stopped for a rest.
static void wake(void *device)
{
    struct part *part = device;
    vhost_ring_view_memory(&part->machine->ram, &part->memory);
}

static bool leave_disks(void *device)
{
    struct part *part = device;
    bool are_drained = true;
    for (unsigned i = 0; i < part->drive_count; i++) {
        struct drive *drive = &part->drives[i];
        if (drive != part->cdrom && !vhost_user_driver_leave(&drive->driver))
            are_drained = false;
    }
    return are_drained;
}

static void state(void *device, struct machine_passing *passing)
{
    struct part *part = device;
    struct device_state *section = machine_next_section(passing, "ahci");
    ahci_state(&part->ahci, section);
    device_state_u64(section, &part->medium);
}

// The medium of a saved VM may have been changed.
static void stay(void *device, bool has_arrived)
{
    struct part *part = device;
    const struct machine_cdrom *cdrom = &part->machine->options->cdroms[0];
    if (has_arrived && part->cdrom != NULL && part->medium != cdrom->medium)
        change_medium(part, cdrom->medium, cdrom->socket);
    for (unsigned i = 0; i < part->drive_count; i++) {
        reconnect(part, &part->drives[i]);
        if (has_arrived && part->ahci.ports[i].submitted == 0)
            ahci_restart(&part->ahci, i);
    }
    serve_caches(part);
}

// --- life ----------------------------------------------------------------------------------------

static bool is_wanted(const struct machine_options *options)
{
    for (unsigned i = 0; i < options->disk_count; i++) {
        if (hardware_is_ahci_disk(&options->hardware, i))
            return true;
    }
    return options->cdroms[0].is_present;
}

static void destroy(void *device)
{
    struct part *part = device;
    pci_remove(&part->machine->pci, &part->ahci.pci);
    for (unsigned i = 0; i < part->drive_count; i++)
        vhost_user_driver_deinit(&part->drives[i].driver);
    close(part->news);
    close(part->retry_timer);
    free(part);
}

// The disks of a VM that arrives are not served yet, and its state says what they are. `place`
// is that of a disk's slot; -1 for the CD-ROM drive.
static bool add_drive(struct part *part, const char *socket, int place)
{
    bool is_cdrom = place < 0;
    struct drive *drive = &part->drives[part->drive_count];
    struct vhost_user_driver *driver = &drive->driver;
    bool connects = socket != NULL && part->machine->options->arrives == NULL;
    struct ata_drive ata;
    *drive = (struct drive){.ahci = &part->ahci, .port = part->drive_count++, .socket = socket};
    const struct vhost_user_driver_wires wires = {is_cdrom ? on_complete : on_answer_for_cache,
                                                  drive, part->news};
    if (!vhost_user_driver_init(driver, &wires) ||
        (connects && !vhost_user_driver_connect(driver, socket))) {
        text_fail(part->machine->why, CODE_EXPORT, "%s: %s",
                  socket != NULL ? socket : "CD-ROM drive",
                  errno == EPROTO ? "not a vhost-user-blk back end" : strerror(errno));
        return false;
    }
    if (is_cdrom) {
        ata_init_cdrom(&ata);
        ata.cdrom.blocks = blocks_of(drive);
        part->cdrom = drive;
    } else {
        ata_init_disk(&ata, driver->capacity_bytes, driver->sector_bytes,
                      vhost_user_driver_can_discard(driver));
        ata.has_small_sectors = part->machine->options->hardware.has_small_sectors;
    }
    const struct block_storage behind = vhost_user_driver_storage(driver);
    struct cache_image *image = is_cdrom ? NULL : &part->machine->caches.images[place];
    const struct write_cache_wires cached = {
        behind, &part->machine->epochs.gate, image, on_complete, on_cache_wake, drive};
    const struct block_storage storage =
        is_cdrom ? behind : write_cache_init(&drive->cache, &cached);
    ahci_add_drive(&part->ahci, &ata, &storage);
    return true;
}

static bool add_drives(struct part *part, const struct machine_options *options)
{
    const struct machine_cdrom *cdrom = &options->cdroms[0];
    for (unsigned i = 0; i < options->disk_count; i++) {
        unsigned place = machine_disk_slot(options, i) - MACHINE_DISK_SLOT;
        if (hardware_is_ahci_disk(&options->hardware, i) &&
            !add_drive(part, options->disks[place], (int)place))
            return false;
    }
    part->medium = cdrom->medium;
    return !cdrom->is_present ||
           add_drive(part, cdrom->medium != 0 ? cdrom->sockets[cdrom->socket] : NULL, -1);
}

static void *create(struct machine *machine)
{
    struct part *part = memory_new(sizeof(*part));
    struct epoll_event readable = {.events = EPOLLIN};
    part->machine = machine;
    part->news = epoll_create1(EPOLL_CLOEXEC);
    part->retry_timer = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC | TFD_NONBLOCK);
    wake(part);
    ahci_init(&part->ahci, &machine->pci, &part->memory,
              &(struct ahci_wires){on_message, report_tray, part});
    part->ahci.dma.heeds_interrupt_bit = hardware_has_level(&machine->options->hardware, 3);
    bool can_wait = epoll_ctl(part->news, EPOLL_CTL_ADD, part->retry_timer, &readable) == 0;
    if (!can_wait)
        text_fail(machine->why, CODE_HOST_RESOURCES, "cannot create the AHCI controller: %s",
                  strerror(errno));
    if (!can_wait || !add_drives(part, machine->options)) {
        destroy(part);
        return NULL;
    }
    return part;
}

const struct machine_part part_ahci = {
    .is_wanted = is_wanted,
    .create = create,
    .destroy = destroy,
    .news = news,
    .work = work,
    .follow = follow,
    .lacks_disk = lacks_disk,
    .wake = wake,
    .leave_disks = leave_disks,
    .state = state,
    .stay = stay,
    .release = serve_caches,
};
