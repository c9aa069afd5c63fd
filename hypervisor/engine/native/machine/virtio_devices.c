// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/machine/virtio_devices.h"

#include <errno.h>
#include <string.h>

#include "base/host/clock.h"
#include "base/text.h"
#include "hypervisor/engine/native/devices/cache/cached_disk.h"
#include "hypervisor/engine/native/devices/pci/pci.h"
#include "hypervisor/vm/log/vm_log.h"

_Static_assert((int)MACHINE_SLOTS_END == (int)PCI_DEVICES_MAX, "each slot is a disk's or a card's");

enum {
    SERVED,
    VSOCK,
    DISKS,
    NEWS = DISKS + MACHINE_DISKS_MAX,
    BOUNCES = NEWS + MACHINE_DISKS_MAX,
    CARDS = BOUNCES + MACHINE_DISKS_MAX
};
enum { RETRY_MS = 100, ANNOUNCEMENTS = 5, ANNOUNCE_FIRST_GAP_MS = 100, MS_NS = 1000000 };

// --- disks and cards -----------------------------------------------------------------------------

static bool has(const struct virtio_devices *devices, unsigned slot)
{
    return (devices->slots >> slot & 1) != 0;
}

static bool has_disk(const struct virtio_devices *devices, unsigned index)
{
    return has(devices, MACHINE_DISK_SLOT + index);
}

static struct cached_disk *cached_of(const struct virtio_devices *devices, unsigned index)
{
    return has_disk(devices, index) ? devices->disks[index].cached : NULL;
}

static bool is_connected(const struct vhost_user_disk *disk)
{
    return (disk->cached != NULL ? disk->cached->driver.socket : disk->socket) >= 0;
}

static struct virtio_place place_in(const struct virtio_devices *devices, unsigned slot)
{
    struct virtio_place place = devices->place;
    place.slot = slot;
    return place;
}

bool virtio_devices_add_disk(struct virtio_devices *devices, unsigned slot, const char *socket,
                             struct text *why)
{
    const struct virtio_place place = place_in(devices, slot);
    bool is_added = vhost_user_disk_init(&devices->disks[slot - MACHINE_DISK_SLOT], socket,
                                         devices->lacks_disks, &place, why);
    if (is_added && devices->has_small_sectors)
        vhost_user_disk_use_small_sectors(&devices->disks[slot - MACHINE_DISK_SLOT]);
    devices->slots |= (uint32_t)is_added << slot;
    return is_added;
}

bool virtio_devices_add_card(struct virtio_devices *devices, unsigned slot,
                             const struct card_options *card, const struct card_files *files,
                             struct text *why)
{
    const struct virtio_place place = place_in(devices, slot);
    struct nic *nic = nic_new(card, devices->is_level_2, files, &place, why);
    bool is_added = nic != NULL;
    devices->cards[slot - MACHINE_CARD_SLOT] = nic;
    devices->slots |= (uint32_t)is_added << slot;
    return is_added;
}

static void drop_cache(struct cache_image *image, unsigned slot)
{
    if (image->first != image->end)
        vm_log("the disk in slot %u is removed with %u requests in its write cache", slot,
               (unsigned)(image->end - image->first));
    cache_image_close(image);
}

void virtio_devices_remove(struct virtio_devices *devices, unsigned slot)
{
    if (!has(devices, slot))
        return;
    if (slot < MACHINE_CARD_SLOT) {
        vhost_user_disk_deinit(&devices->disks[slot - MACHINE_DISK_SLOT]);
        drop_cache(&devices->place.caches[slot - MACHINE_DISK_SLOT], slot);
    } else {
        nic_free(devices->cards[slot - MACHINE_CARD_SLOT]);
        devices->cards[slot - MACHINE_CARD_SLOT] = NULL;
    }
    devices->slots &= ~(1u << slot);
}

_Static_assert((int)MACHINE_DISK_SLOT == PCI_SLOT_FIRST, "disks have the first slots that change");

static bool add_all(struct virtio_devices *devices, const struct machine_options *options,
                    struct text *why)
{
    struct card_files files;
    for (unsigned i = 0; i < options->disk_count; i++) {
        unsigned slot = machine_disk_slot(options, i);
        if (!hardware_is_ahci_disk(&options->hardware, i) &&
            !virtio_devices_add_disk(devices, slot, options->disks[slot - MACHINE_DISK_SLOT], why))
            return false;
    }
    for (unsigned i = 0; i < options->card_count; i++) {
        const struct card_options *card = &options->cards[i];
        unsigned slot = machine_card_slot(options, i);
        struct card_files held = card->held;
        bool is_open = card_open(&files, card, machine_guest_mtu(options, i), why);
        card_close(&held); // this process's copies would keep the tap device after a detach
        if (!is_open || !virtio_devices_add_card(devices, slot, card, &files, why))
            return false;
    }
    return true;
}

// A switch may miss the first announcement, so they are repeated at doubling intervals.
static void announce_cards(struct virtio_devices *devices)
{
    if (devices->announcements_left == 0 || clock_now_ns(CLOCK_MONOTONIC) < devices->announce_at_ns)
        return;
    unsigned round = ANNOUNCEMENTS - devices->announcements_left--;
    devices->announce_at_ns =
        clock_now_ns(CLOCK_MONOTONIC) + ((uint64_t)ANNOUNCE_FIRST_GAP_MS * MS_NS << round);
    for (unsigned i = 0; i < MACHINE_CARDS_MAX; i++) {
        if (devices->cards[i] != NULL && !nic_announce(devices->cards[i]) && round == 0)
            vm_log("cannot announce a NIC's MAC address: %s; check that its tap device is up",
                   strerror(errno));
    }
}

// --- all of them ---------------------------------------------------------------------------------

bool virtio_devices_init(struct virtio_devices *devices, const struct machine_options *options,
                         const struct virtio_place *place,
                         const struct virtio_balloon_wires *balloon, struct text *why)
{
    devices->place = *place;
    devices->is_level_2 = hardware_has_level(&options->hardware, 2);
    devices->has_small_sectors = options->hardware.has_small_sectors;
    devices->lacks_disks = options->arrives != NULL;
    if (!add_all(devices, options, why))
        return false;
    devices->has_vsock = options->vsock_cid != 0 &&
                         vhost_vsock_init(&devices->vsock, options->vsock_cid, place, why);
    if (options->vsock_cid != 0 && !devices->has_vsock)
        return false;
    return served_devices_init(&devices->served, place, balloon, machine_spare_memory(options) > 0,
                               options->ports, why);
}

void virtio_devices_deinit(struct virtio_devices *devices)
{
    for (unsigned i = MACHINE_DISK_SLOT; i < MACHINE_SLOTS_END; i++)
        virtio_devices_remove(devices, i);
    if (devices->has_vsock)
        vhost_vsock_deinit(&devices->vsock);
    served_devices_deinit(&devices->served);
}

int virtio_devices_list(const struct virtio_devices *devices,
                        struct pollfd files[VIRTIO_DEVICES_FILES_MAX])
{
    bool relays = vhost_vsock_relays(&devices->vsock);
    int patience_ms = devices->announcements_left > 0 || relays ? RETRY_MS : -1;
    files[VSOCK] = (struct pollfd){devices->has_vsock ? devices->vsock.news : -1, POLLIN, 0};
    files[SERVED] = (struct pollfd){devices->served.news, POLLIN, 0};
    for (unsigned i = 0; i < MACHINE_DISKS_MAX; i++) {
        int file = has_disk(devices, i) ? devices->disks[i].socket : -1;
        int news = has_disk(devices, i) ? devices->disks[i].news : -1;
        files[DISKS + i] = (struct pollfd){file, POLLRDHUP, 0};
        files[NEWS + i] = (struct pollfd){news, POLLIN, 0};
        files[BOUNCES + i] =
            (struct pollfd){has_disk(devices, i) ? devices->disks[i].bounce_news : -1, POLLIN, 0};
        if (cached_of(devices, i) != NULL)
            files[NEWS + i].fd = cached_of(devices, i)->queues.news;
        if (has_disk(devices, i) && !is_connected(&devices->disks[i]))
            patience_ms = RETRY_MS;
    }
    for (unsigned i = 0; i < MACHINE_CARDS_MAX; i++) {
        const struct nic *nic = devices->cards[i];
        files[CARDS + i] = (struct pollfd){nic != NULL ? nic->news : -1, POLLIN, 0};
    }
    return patience_ms;
}

void virtio_devices_work(struct virtio_devices *devices,
                         const struct pollfd files[VIRTIO_DEVICES_FILES_MAX])
{
    if (files[SERVED].revents != 0)
        served_devices_work(&devices->served);
    for (unsigned i = 0; i < MACHINE_CARDS_MAX; i++) {
        if (files[CARDS + i].revents != 0)
            nic_work(devices->cards[i]);
    }
    vhost_vsock_work(&devices->vsock);
    announce_cards(devices);
    for (unsigned i = 0; i < MACHINE_DISKS_MAX; i++) {
        struct cached_disk *cached = cached_of(devices, i);
        if (cached != NULL && (files[NEWS + i].revents != 0 || cached->driver.socket < 0))
            cached_disk_work(cached);
        if (!has_disk(devices, i) || cached != NULL)
            continue;
        if (files[DISKS + i].fd < 0 || files[DISKS + i].revents != 0)
            vhost_user_disk_resume(&devices->disks[i]);
        if (files[NEWS + i].revents != 0)
            vhost_user_disk_hear(&devices->disks[i]);
        if (files[BOUNCES + i].revents != 0)
            vhost_user_disk_bounce(&devices->disks[i]);
    }
}

bool virtio_devices_lack_disk(const struct virtio_devices *devices)
{
    for (unsigned i = 0; i < MACHINE_DISKS_MAX; i++) {
        const struct vhost_user_disk *disk = &devices->disks[i];
        if (has_disk(devices, i) &&
            (!is_connected(disk) ||
             (disk->cached != NULL ? disk->cached->driver.waits_for_space : disk->waits_for_space)))
            return true;
    }
    return false;
}

// --- when the machine moves ----------------------------------------------------------------------

enum { ALL_MAX = MACHINE_DISKS_MAX + MACHINE_CARDS_MAX + 1 + SERVED_DEVICES_MAX };

struct virtio_pci *virtio_devices_in_slot(struct virtio_devices *devices, unsigned slot)
{
    if (!has(devices, slot))
        return NULL;
    if (slot < MACHINE_CARD_SLOT)
        return &devices->disks[slot - MACHINE_DISK_SLOT].pci;
    struct virtio_net *net = devices->cards[slot - MACHINE_CARD_SLOT]->virtio;
    return net != NULL ? &net->served.pci : NULL;
}

static unsigned list_all(struct virtio_devices *devices, struct virtio_pci *all[ALL_MAX])
{
    unsigned count = 0;
    for (unsigned slot = MACHINE_DISK_SLOT; slot < MACHINE_SLOTS_END; slot++) {
        if (virtio_devices_in_slot(devices, slot) != NULL)
            all[count++] = virtio_devices_in_slot(devices, slot);
    }
    if (devices->has_vsock)
        all[count++] = &devices->vsock.pci;
    for (unsigned i = 0; i < devices->served.count; i++)
        all[count++] = &devices->served.all[i]->pci;
    return count;
}

void virtio_devices_rest(struct virtio_devices *devices)
{
    struct virtio_pci *all[ALL_MAX];
    for (unsigned i = list_all(devices, all); i-- > 0;)
        virtio_pci_rest(all[i]);
}

void virtio_devices_wake(struct virtio_devices *devices)
{
    struct virtio_pci *all[ALL_MAX];
    for (unsigned i = 0; i < MACHINE_DISKS_MAX && devices->lacks_disks; i++) {
        if (has_disk(devices, i))
            vhost_user_disk_return(&devices->disks[i]);
    }
    devices->lacks_disks = false;
    for (unsigned i = list_all(devices, all); i-- > 0;)
        virtio_pci_wake(all[i]);
    for (unsigned i = 0; i < MACHINE_CARDS_MAX; i++) {
        if (devices->cards[i] != NULL)
            nic_wake(devices->cards[i]);
    }
}

bool virtio_devices_leave_disks(struct virtio_devices *devices)
{
    bool are_drained = true;
    devices->lacks_disks = true;
    for (unsigned i = 0; i < MACHINE_DISKS_MAX; i++) {
        if (has_disk(devices, i) && !vhost_user_disk_leave(&devices->disks[i]))
            are_drained = false;
    }
    return are_drained;
}

void virtio_devices_announce(struct virtio_devices *devices)
{
    struct virtio_pci *all[ALL_MAX];
    for (unsigned i = list_all(devices, all); i-- > 0;)
        virtio_pci_call_all(all[i]);
    vhost_vsock_announce(&devices->vsock);
    devices->announcements_left = devices->slots >> MACHINE_CARD_SLOT != 0 ? ANNOUNCEMENTS : 0;
    announce_cards(devices);
}

// --- with a standby ------------------------------------------------------------------------------

bool virtio_devices_are_idle(const struct virtio_devices *devices)
{
    for (unsigned i = 0; i < MACHINE_DISKS_MAX; i++) {
        if (has_disk(devices, i) && !vhost_user_disk_is_idle(&devices->disks[i]))
            return false;
    }
    return true;
}

bool virtio_devices_are_answered(const struct virtio_devices *devices)
{
    for (unsigned i = 0; i < MACHINE_DISKS_MAX; i++) {
        if (has_disk(devices, i) && devices->disks[i].has_unanswered)
            return false;
    }
    return true;
}

// All others write only on the machine's thread or on a vCPU.
void virtio_devices_seal(struct virtio_devices *devices)
{
    vhost_vsock_seal(&devices->vsock);
}

void virtio_devices_continue(struct virtio_devices *devices)
{
    vhost_vsock_continue(&devices->vsock);
}

void virtio_devices_release(struct virtio_devices *devices)
{
    for (unsigned i = 0; i < MACHINE_CARDS_MAX; i++) {
        if (devices->cards[i] != NULL)
            nic_release(devices->cards[i]);
    }
    for (unsigned i = 0; i < MACHINE_DISKS_MAX; i++) {
        if (cached_of(devices, i) != NULL)
            cached_disk_work(cached_of(devices, i));
    }
    virtio_console_release(&devices->served.console);
    vhost_vsock_work(&devices->vsock);
}

bool virtio_devices_begin_caching(struct virtio_devices *devices)
{
    devices->lacks_disks = true;
    for (unsigned i = 0; i < MACHINE_DISKS_MAX; i++) {
        if (has_disk(devices, i) &&
            !vhost_user_disk_begin_caching(&devices->disks[i], &devices->place.caches[i])) {
            virtio_devices_end_caching(devices);
            return false;
        }
    }
    return true;
}

bool virtio_devices_can_drain(const struct virtio_devices *devices)
{
    for (unsigned i = 0; i < MACHINE_DISKS_MAX; i++) {
        if (cached_of(devices, i) != NULL && !cached_disk_can_drain(cached_of(devices, i)))
            return false;
    }
    return true;
}

bool virtio_devices_drain(struct virtio_devices *devices, bool drains)
{
    bool are_drained = drains;
    for (unsigned i = 0; i < MACHINE_DISKS_MAX; i++) {
        if (cached_of(devices, i) != NULL && !cached_disk_drain(cached_of(devices, i), drains))
            are_drained = false;
    }
    return are_drained;
}

void virtio_devices_end_caching(struct virtio_devices *devices)
{
    devices->lacks_disks = true;
    for (unsigned i = 0; i < MACHINE_DISKS_MAX; i++) {
        if (has_disk(devices, i))
            vhost_user_disk_end_caching(&devices->disks[i]);
    }
}

void virtio_devices_discard_input(struct virtio_devices *devices)
{
    for (unsigned i = 0; i < MACHINE_CARDS_MAX; i++) {
        if (devices->cards[i] != NULL)
            nic_discard_input(devices->cards[i]);
    }
}

uint64_t virtio_devices_card_features(const struct virtio_devices *devices, unsigned index)
{
    const struct nic *nic = devices->cards[index];
    return nic != NULL && nic->virtio != NULL ? nic->virtio->served.pci.offered : 0;
}
