// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/devices/vhost/vhost_user_disk.h"

#include <errno.h>
#include <linux/vhost_types.h>
#include <linux/virtio_blk.h>
#include <linux/virtio_config.h>
#include <linux/virtio_ids.h>
#include <linux/virtio_ring.h>
#include <stddef.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/check.h"
#include "base/text.h"
#include "base/virtio/vhost_user.h"
#include "hypervisor/engine/channel/disk_sockets.h"
#include "hypervisor/engine/channel/vhost_user_call.h"
#include "hypervisor/engine/native/devices/cache/cached_disk.h"
#include "hypervisor/engine/native/devices/device_state.h"
#include "hypervisor/engine/native/devices/guest_ram.h"
#include "hypervisor/engine/native/devices/vhost/bounce.h"
#include "hypervisor/engine/native/devices/virtio/vhost_ring.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/log/vm_log.h"

enum {
    QUEUES_WANTED_MAX = 16,
    CLASS_STORAGE = 0x010000,
    CONFIG_BYTES = 60, // as far as virtio 1.1 goes: a back end refuses to tell more than it knows
};
_Static_assert(CONFIG_BYTES <= sizeof(struct virtio_blk_config), "what a disk says of itself");
_Static_assert((int)QUEUES_WANTED_MAX <= CACHE_QUEUES, "a checkpoint has all queues");

#define BIT(feature) (UINT64_C(1) << (feature))

// What a guest may use; the transport and who serves the disk have their own.
static const uint64_t disk_features =
    BIT(VIRTIO_BLK_F_SIZE_MAX) | BIT(VIRTIO_BLK_F_SEG_MAX) | BIT(VIRTIO_BLK_F_GEOMETRY) |
    BIT(VIRTIO_BLK_F_RO) | BIT(VIRTIO_BLK_F_BLK_SIZE) | BIT(VIRTIO_BLK_F_FLUSH) |
    BIT(VIRTIO_BLK_F_TOPOLOGY) | BIT(VIRTIO_BLK_F_MQ) | BIT(VIRTIO_BLK_F_DISCARD) |
    BIT(VIRTIO_BLK_F_WRITE_ZEROES) | BIT(VIRTIO_RING_F_INDIRECT_DESC) |
    BIT(VIRTIO_RING_F_EVENT_IDX);

// --- calls ---------------------------------------------------------------------------------------

static void hang_up(struct vhost_user_disk *disk)
{
    if (disk->socket >= 0)
        close(disk->socket);
    disk->socket = -1;
}

// After a failure the other process counts as gone.
static bool ask(struct vhost_user_disk *disk, const struct vhost_user_call *call)
{
    bool is_good = disk->socket >= 0 && vhost_user_call(disk->socket, call);
    if (!is_good)
        hang_up(disk);
    return is_good;
}

static bool tell(struct vhost_user_disk *disk, uint32_t request, const void *payload, uint32_t size)
{
    return ask(disk,
               &(struct vhost_user_call){.request = request, .payload = payload, .size = size});
}

static bool tell_file(struct vhost_user_disk *disk, uint32_t request, uint64_t ring, int file)
{
    return ask(disk, &(struct vhost_user_call){.request = request,
                                               .payload = &ring,
                                               .size = sizeof(ring),
                                               .files = &file,
                                               .file_count = 1});
}

static bool ask_number(struct vhost_user_disk *disk, uint32_t request, uint64_t *number)
{
    return ask(disk, &(struct vhost_user_call){
                         .request = request, .answer = number, .answer_size = sizeof(*number)});
}

// --- work ----------------------------------------------------------------------------------------

static const struct guest_ram *its_ram(const struct vhost_user_disk *disk)
{
    return disk->bounce != NULL ? &disk->bounce->region : disk->ram;
}

static const struct virtio_queue *its_queues(const struct vhost_user_disk *disk)
{
    return disk->bounce != NULL ? disk->bounce->shadows : disk->pci.queues;
}

static bool give_memory(struct vhost_user_disk *disk)
{
    struct vhost_user_memory memory = {.count = its_ram(disk)->region_count};
    int files[GUEST_RAM_REGIONS_MAX];
    for (unsigned i = 0; i < its_ram(disk)->region_count; i++) {
        const struct guest_ram_region *region = &its_ram(disk)->regions[i];
        memory.regions[i] = (struct vhost_user_region){
            region->address, region->length, (uint64_t)(uintptr_t)region->bytes, region->offset};
        files[i] = its_ram(disk)->file;
    }
    struct vhost_user_call message = {
        .request = VHOST_USER_SET_MEM_TABLE,
        .payload = &memory,
        .size = (uint32_t)(offsetof(struct vhost_user_memory, regions) +
                           memory.count * sizeof(memory.regions[0])),
        .files = files,
        .file_count = memory.count,
    };
    return ask(disk, &message);
}

// The back end makes the region, and gets back the one that it, or who was there before it, has
// made.
static bool exchange_inflight(struct vhost_user_disk *disk)
{
    struct vhost_user_inflight wanted = {.queues = (uint16_t)disk->pci.queue_count,
                                         .queue_size = VIRTIO_QUEUE_SIZE_MAX};
    struct vhost_user_call get = {.request = VHOST_USER_GET_INFLIGHT_FD,
                                  .payload = &wanted,
                                  .size = sizeof(wanted),
                                  .answer = &disk->region,
                                  .answer_size = sizeof(disk->region),
                                  .answer_file = &disk->inflight};
    if ((disk->protocol_features & BIT(VHOST_USER_PROTOCOL_F_INFLIGHT_SHMFD)) == 0)
        return true;
    if (disk->inflight < 0 && (!ask(disk, &get) || disk->inflight < 0))
        return false;
    struct vhost_user_call set = {.request = VHOST_USER_SET_INFLIGHT_FD,
                                  .payload = &disk->region,
                                  .size = sizeof(disk->region),
                                  .files = &disk->inflight,
                                  .file_count = 1};
    return ask(disk, &set);
}

static uint16_t used_index(const struct vhost_vring_addr *address)
{
    const struct vring_used *used = (const struct vring_used *)(uintptr_t)address->used_user_addr;
    return __atomic_load_n(&used->idx, __ATOMIC_ACQUIRE);
}

// It goes on behind what was answered: what was taken and not answered is in the inflight region.
static bool start_ring(struct vhost_user_disk *disk, unsigned index,
                       const struct virtio_queue *queue)
{
    struct vhost_vring_addr address = {.index = index};
    if (!vhost_ring_find(its_ram(disk), queue, &address))
        return false;
    struct vhost_vring_state number = {index, queue->size}, base = {index, used_index(&address)},
                             enable = {index, 1};
    return tell(disk, VHOST_USER_SET_VRING_NUM, &number, sizeof(number)) &&
           tell(disk, VHOST_USER_SET_VRING_BASE, &base, sizeof(base)) &&
           tell(disk, VHOST_USER_SET_VRING_ADDR, &address, sizeof(address)) &&
           tell_file(disk, VHOST_USER_SET_VRING_KICK, index, queue->kick) &&
           tell_file(disk, VHOST_USER_SET_VRING_CALL, index, queue->call) &&
           tell(disk, VHOST_USER_SET_VRING_ENABLE, &enable, sizeof(enable));
}

// Whether all that the other process has taken from a ring, up to `next`, is answered.
static bool is_answered(const struct vhost_user_disk *disk, unsigned index, uint16_t next)
{
    struct vhost_vring_addr address;
    return vhost_ring_find(its_ram(disk), &its_queues(disk)[index], &address) &&
           used_index(&address) == next;
}

bool vhost_user_disk_is_idle(const struct vhost_user_disk *disk)
{
    for (unsigned i = 0; i < disk->pci.queue_count && disk->is_started; i++) {
        const struct virtio_queue *queue = &its_queues(disk)[i];
        const uint8_t *available =
            guest_ram_at(its_ram(disk), queue->available, sizeof(struct vring_avail));
        uint16_t offered;
        if (!queue->is_enabled || available == NULL)
            continue;
        memcpy(&offered, available + offsetof(struct vring_avail, idx), sizeof(offered));
        if (!is_answered(disk, i, offered))
            return false;
    }
    return true;
}

static void stop_rings(struct vhost_user_disk *disk)
{
    disk->has_unanswered = false;
    for (unsigned i = 0; i < disk->pci.queue_count; i++) {
        struct vhost_vring_state state = {i, VHOST_USER_LUNFS_KEEP};
        const struct vhost_user_call call = {.request = VHOST_USER_GET_VRING_BASE,
                                             .payload = &state,
                                             .size = sizeof(state),
                                             .answer = &state,
                                             .answer_size = sizeof(state)};
        if (its_queues(disk)[i].is_enabled &&
            !(ask(disk, &call) && is_answered(disk, i, (uint16_t)state.num)))
            disk->has_unanswered = true;
    }
}

static bool give_log(struct vhost_user_disk *disk)
{
    const struct vhost_user_log log = {.mmap_size = its_ram(disk)->log.bytes};
    uint64_t answer;
    return ask(disk, &(struct vhost_user_call){.request = VHOST_USER_SET_LOG_BASE,
                                               .payload = &log,
                                               .size = sizeof(log),
                                               .files = &its_ram(disk)->log.file,
                                               .file_count = 1,
                                               .answer = &answer,
                                               .answer_size = sizeof(answer)});
}

static bool give_rings(struct vhost_user_disk *disk)
{
    bool logs = its_ram(disk)->log.bits != NULL;
    uint64_t wanted = (logs ? BIT(VHOST_F_LOG_ALL) : 0) |
                      (disk->features & disk->backend_features) |
                      BIT(VHOST_USER_F_PROTOCOL_FEATURES);
    bool is_good = tell(disk, VHOST_USER_SET_FEATURES, &wanted, sizeof(wanted)) &&
                   give_memory(disk) && (!logs || give_log(disk)) && exchange_inflight(disk);
    for (unsigned i = 0; i < disk->pci.queue_count && is_good; i++)
        is_good = !its_queues(disk)[i].is_enabled || start_ring(disk, i, &its_queues(disk)[i]);
    return is_good;
}

// One that was kept over a rest has requests under way.
static bool prepare_bounce(struct vhost_user_disk *disk)
{
    bool is_needed = !guest_ram_can_be_shared(disk->ram);
    if (disk->bounce != NULL)
        vhost_ring_view_memory(disk->ram, &disk->bounce->memory);
    else if (is_needed)
        disk->bounce = bounce_new(&disk->pci, disk->ram, disk->bounce_news);
    return disk->bounce != NULL || !is_needed;
}

void vhost_user_disk_bounce(struct vhost_user_disk *disk)
{
    if (disk->bounce != NULL && disk->is_started)
        bounce_work(disk->bounce);
}

static void forget_requests(struct vhost_user_disk *disk)
{
    disk->has_unanswered = false;
    if (disk->inflight >= 0)
        close(disk->inflight);
    disk->inflight = -1;
    bounce_free(disk->bounce);
    disk->bounce = NULL;
}

// If the other process is gone just now, the next one gets the rings.
static bool on_start(void *context, uint64_t features, const struct virtio_queue *queues,
                     unsigned count)
{
    struct vhost_user_disk *disk = context;
    struct vhost_vring_addr ignored;
    if (disk->cached != NULL)
        return block_queues_start(&disk->cached->queues, disk->ram);
    for (unsigned i = 0; i < count; i++) {
        if (queues[i].is_enabled && !vhost_ring_find(disk->ram, &queues[i], &ignored))
            return false;
    }
    if (!prepare_bounce(disk))
        return false;
    disk->features = disk->bounce != NULL ? bounce_features(features) : features;
    disk->is_started = true;
    if (!give_rings(disk))
        hang_up(disk);
    return true;
}

static void on_stop(void *context)
{
    struct vhost_user_disk *disk = context;
    if (disk->cached != NULL) {
        block_queues_stop(&disk->cached->queues);
        return;
    }
    stop_rings(disk);
    disk->is_started = false;
    if (disk->bounce != NULL && disk->pci.is_resting)
        bounce_collect(disk->bounce);
    // Nothing is in flight, or the driver wants none of it.
    if (!disk->has_unanswered || !disk->pci.is_resting)
        forget_requests(disk);
}

static void on_reset(void *context)
{
    const struct vhost_user_disk *disk = context;
    if (disk->cached != NULL)
        cache_image_clear_queues(disk->cached->queues.image);
}

// --- life ----------------------------------------------------------------------------------------

struct offer {
    uint64_t queue_count;
    struct vhost_user_config config;
};

static bool ask_config(struct vhost_user_disk *disk, struct vhost_user_config *config)
{
    uint32_t size = (uint32_t)offsetof(struct vhost_user_config, bytes) + CONFIG_BYTES;
    *config = (struct vhost_user_config){.size = CONFIG_BYTES};
    return ask(disk, &(struct vhost_user_call){.request = VHOST_USER_GET_CONFIG,
                                               .payload = config,
                                               .size = size,
                                               .answer = config,
                                               .answer_size = size});
}

// A back end that never tells news is one whose disk does not grow.
static bool offer_news(struct vhost_user_disk *disk)
{
    return (disk->protocol_features & BIT(VHOST_USER_PROTOCOL_F_BACKEND_REQ)) == 0 ||
           ask(disk, &(struct vhost_user_call){.request = VHOST_USER_SET_BACKEND_REQ_FD,
                                               .files = &disk->its_news,
                                               .file_count = 1});
}

// What the disk is.
static bool negotiate(struct vhost_user_disk *disk, struct offer *offer)
{
    const uint64_t needed = BIT(VHOST_USER_PROTOCOL_F_MQ) | BIT(VHOST_USER_PROTOCOL_F_CONFIG),
                   wanted = needed | BIT(VHOST_USER_PROTOCOL_F_LOG_SHMFD) |
                            BIT(VHOST_USER_PROTOCOL_F_INFLIGHT_SHMFD) |
                            BIT(VHOST_USER_PROTOCOL_F_BACKEND_REQ);
    uint64_t *protocol = &disk->protocol_features;
    if (!ask_number(disk, VHOST_USER_GET_FEATURES, &disk->backend_features) ||
        (disk->backend_features & BIT(VHOST_USER_F_PROTOCOL_FEATURES)) == 0 ||
        !ask_number(disk, VHOST_USER_GET_PROTOCOL_FEATURES, protocol) ||
        (*protocol & needed) != needed)
        return false;
    *protocol &= wanted;
    return tell(disk, VHOST_USER_SET_PROTOCOL_FEATURES, protocol, sizeof(*protocol)) &&
           ask_number(disk, VHOST_USER_GET_QUEUE_NUM, &offer->queue_count) &&
           offer->queue_count > 0 && tell(disk, VHOST_USER_SET_OWNER, NULL, 0) &&
           offer_news(disk) && ask_config(disk, &offer->config);
}

static void make_sectors_small(uint8_t *config)
{
    const uint16_t min_io_size = 1;
    config[offsetof(struct virtio_blk_config, physical_block_exp)] = 0;
    memcpy(config + offsetof(struct virtio_blk_config, min_io_size), &min_io_size,
           sizeof(min_io_size));
}

void vhost_user_disk_use_small_sectors(struct vhost_user_disk *disk)
{
    disk->has_small_sectors = true;
    make_sectors_small(disk->pci.config);
}

// As the guest is told: it keeps the queues that it was promised.
static void take_config(struct vhost_user_disk *disk, const struct vhost_user_config *told)
{
    struct virtio_blk_config config;
    memcpy(&config, told->bytes, CONFIG_BYTES);
    config.num_queues = (uint16_t)disk->pci.queue_count;
    if (disk->has_small_sectors)
        make_sectors_small((uint8_t *)&config);
    disk->waits_for_space = told->bytes[VHOST_USER_LUNFS_WAITS_AT] != 0;
    memset(config.unused1, 0, sizeof(config.unused1));
    if (memcmp(disk->pci.config, &config, CONFIG_BYTES) != 0)
        virtio_pci_set_config(&disk->pci, 0, &config, CONFIG_BYTES);
}

void vhost_user_disk_hear(struct vhost_user_disk *disk)
{
    struct vhost_user_header header;
    struct vhost_user_config config;
    if (read(disk->news, &header, sizeof(header)) == sizeof(header) &&
        header.request == VHOST_USER_BACKEND_CONFIG_CHANGE_MSG && ask_config(disk, &config))
        take_config(disk, &config);
}

static void close_all(struct vhost_user_disk *disk)
{
    hang_up(disk);
    close(disk->news);
    close(disk->its_news);
    close(disk->bounce_news);
}

static bool fail(struct vhost_user_disk *disk, const char *what, struct text *why)
{
    text_fail(why, CODE_EXPORT, "%s: %s", disk->path, what);
    close_all(disk);
    return false;
}

bool vhost_user_disk_init(struct vhost_user_disk *disk, const char *path, bool is_absent,
                          const struct virtio_place *place, struct text *why)
{
    struct offer offer = {.queue_count = QUEUES_WANTED_MAX};
    struct virtio_blk_config config = {0};
    int pair[2];
    CHECK(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) == 0);
    *disk = (struct vhost_user_disk){.path = path,
                                     .socket = is_absent ? -1 : disk_socket_connect(path),
                                     .backend_features = disk_features,
                                     .news = pair[0],
                                     .its_news = pair[1],
                                     .ram = place->ram,
                                     .bounce_news = epoll_create1(EPOLL_CLOEXEC),
                                     .inflight = -1};
    disk->work = (struct virtio_work){
        .context = disk, .start = on_start, .stop = on_stop, .reset = on_reset};
    if (!is_absent && disk->socket < 0)
        return fail(disk, strerror(errno), why);
    if (!is_absent && !negotiate(disk, &offer))
        return fail(disk, "not a vhost-user-blk back end", why);
    if (offer.queue_count > QUEUES_WANTED_MAX)
        offer.queue_count = QUEUES_WANTED_MAX;
    memcpy(&config, offer.config.bytes, CONFIG_BYTES);
    config.num_queues = (uint16_t)offer.queue_count;
    struct virtio_kind kind = {
        .id = VIRTIO_ID_BLOCK,
        .class_code = CLASS_STORAGE,
        .features = disk->backend_features & disk_features,
        .queue_count = (unsigned)offer.queue_count,
        .config = (const uint8_t *)&config,
        .config_bytes = CONFIG_BYTES,
    };
    if (virtio_pci_init(&disk->pci, place, &kind, &disk->work))
        return true;
    virtio_pci_deinit(&disk->pci);
    return fail(disk, "cannot create the disk's queues", why);
}

// The guest has been promised features and queues: who offers less is another disk.
static bool find_again(struct vhost_user_disk *disk)
{
    struct offer offer;
    disk->socket = disk_socket_connect(disk->path);
    bool is_back = disk->socket >= 0 && negotiate(disk, &offer) &&
                   (disk->pci.offered & disk_features & ~disk->backend_features) == 0 &&
                   offer.queue_count >= disk->pci.queue_count &&
                   (!disk->is_started || give_rings(disk));
    if (is_back)
        take_config(disk, &offer.config);
    return is_back;
}

void vhost_user_disk_resume(struct vhost_user_disk *disk)
{
    if (disk->socket >= 0)
        vm_log("%s: the disk's back end disconnected; guest I/O waits until it returns",
               disk->path);
    hang_up(disk);
    if (find_again(disk))
        vm_log("%s: the disk's back end reconnected", disk->path);
    else
        hang_up(disk);
}

bool vhost_user_disk_leave(struct vhost_user_disk *disk)
{
    bool is_drained = disk->socket >= 0 && !disk->has_unanswered;
    hang_up(disk);
    return is_drained;
}

void vhost_user_disk_return(struct vhost_user_disk *disk)
{
    if (disk->cached != NULL)
        cached_disk_work(disk->cached);
    else if (disk->socket < 0 && !find_again(disk))
        hang_up(disk);
}

// The back end serves one connection at a time.
bool vhost_user_disk_begin_caching(struct vhost_user_disk *disk, struct cache_image *image)
{
    disk->cached = cached_disk_new(&disk->pci, image, disk->path);
    if (disk->cached != NULL)
        hang_up(disk);
    return disk->cached != NULL;
}

void vhost_user_disk_end_caching(struct vhost_user_disk *disk)
{
    cached_disk_free(disk->cached);
    disk->cached = NULL;
}

void vhost_user_disk_state(struct vhost_user_disk *disk, struct device_state *state)
{
    device_state_u64(state, &disk->pci.offered);
    virtio_pci_state(&disk->pci, state);
}

void vhost_user_disk_deinit(struct vhost_user_disk *disk)
{
    virtio_pci_deinit(&disk->pci);
    vhost_user_disk_end_caching(disk);
    forget_requests(disk);
    close_all(disk);
}
