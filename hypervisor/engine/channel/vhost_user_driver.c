// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/channel/vhost_user_driver.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/virtio_blk.h>
#include <linux/virtio_config.h>
#include <poll.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/virtio/vhost_user.h"
#include "hypervisor/engine/channel/disk_sockets.h"
#include "hypervisor/engine/channel/vhost_user_call.h"

#define BIT(number) (UINT64_C(1) << (number))

// The region:  │ ring │ an envelope for each tag │ a buffer for each tag │
enum {
    PAGE_BYTES = 4096,
    TAG_DESCRIPTORS = 4, // header, data and status, and one unused
    RING_SIZE = BLOCK_STORAGE_TAGS * TAG_DESCRIPTORS,
    ENVELOPES_AT = 3 * PAGE_BYTES,
    BUFFERS_AT = ENVELOPES_AT + PAGE_BYTES,
    REGION_BYTES = BUFFERS_AT + BLOCK_STORAGE_TAGS * BLOCK_BUFFER_BYTES,
    SECTOR_BYTES = 512,
    CONFIG_BYTES = VHOST_USER_LUNFS_WAITS_AT + 1,
};

struct envelope {
    struct virtio_blk_outhdr header;
    struct virtio_blk_discard_write_zeroes range;
    uint8_t status;
};
_Static_assert(BLOCK_STORAGE_TAGS * sizeof(struct envelope) <= PAGE_BYTES, "in one page");

// --- requests ------------------------------------------------------------------------------------

static struct envelope *envelope_of(const struct vhost_user_driver *driver, unsigned tag)
{
    return (struct envelope *)(driver->region.bytes + ENVELOPES_AT) + tag;
}

static struct vring_desc describe(const struct vhost_user_driver *driver, const void *bytes,
                                  uint32_t length, uint16_t flags)
{
    return (struct vring_desc){(uint64_t)((const uint8_t *)bytes - driver->region.bytes), length,
                               flags, 0};
}

static struct vring_desc describe_data(const struct vhost_user_driver *driver, unsigned tag)
{
    const struct block_request *request = &driver->requests[tag];
    uint8_t *buffer = driver->region.bytes + BUFFERS_AT + (size_t)tag * BLOCK_BUFFER_BYTES;
    const struct envelope *envelope = envelope_of(driver, tag);
    switch (request->operation) {
    case BLOCK_DISCARD:
    case BLOCK_ZERO:
        return describe(driver, &envelope->range, sizeof(envelope->range), 0);
    case BLOCK_GET_SERIAL:
        memset(buffer, 0, BLOCK_SERIAL_BYTES);
        return describe(driver, buffer, BLOCK_SERIAL_BYTES, VRING_DESC_F_WRITE);
    default:
        return describe(driver, buffer, request->bytes,
                        request->operation == BLOCK_READ ? VRING_DESC_F_WRITE : 0);
    }
}

static void offer(struct vhost_user_driver *driver, unsigned tag)
{
    static const uint32_t types[] = {
        [BLOCK_READ] = VIRTIO_BLK_T_IN,           [BLOCK_WRITE] = VIRTIO_BLK_T_OUT,
        [BLOCK_FLUSH] = VIRTIO_BLK_T_FLUSH,       [BLOCK_DISCARD] = VIRTIO_BLK_T_DISCARD,
        [BLOCK_GET_SERIAL] = VIRTIO_BLK_T_GET_ID, [BLOCK_ZERO] = VIRTIO_BLK_T_WRITE_ZEROES};
    const struct block_request *request = &driver->requests[tag];
    struct envelope *envelope = envelope_of(driver, tag);
    uint64_t sector = request->offset / SECTOR_BYTES;
    bool is_range = request->operation == BLOCK_DISCARD || request->operation == BLOCK_ZERO;
    uint16_t head = (uint16_t)(tag * TAG_DESCRIPTORS), last = head;
    struct vring_desc *table = driver->ring.desc;
    *envelope =
        (struct envelope){.header = {types[request->operation], 0, is_range ? 0 : sector},
                          .range = {sector, request->bytes / SECTOR_BYTES,
                                    request->may_unmap ? VIRTIO_BLK_WRITE_ZEROES_FLAG_UNMAP : 0},
                          .status = VIRTIO_BLK_S_IOERR};
    table[last++] = describe(driver, &envelope->header, sizeof(envelope->header), 0);
    if (request->operation != BLOCK_FLUSH)
        table[last++] = describe_data(driver, tag);
    table[last] = describe(driver, &envelope->status, 1, VRING_DESC_F_WRITE);
    for (uint16_t i = head; i < last; i++) {
        table[i].flags |= VRING_DESC_F_NEXT;
        table[i].next = i + 1;
    }
    driver->ring.avail->ring[driver->offered++ % RING_SIZE] = head;
    __atomic_store_n(&driver->ring.avail->idx, driver->offered, __ATOMIC_RELEASE);
    eventfd_write(driver->kick, 1);
}

static void submit(void *context, unsigned tag, const struct block_request *request)
{
    struct vhost_user_driver *driver = context;
    driver->requests[tag] = *request;
    driver->unanswered |= BIT(tag);
    if (driver->socket >= 0)
        offer(driver, tag);
}

static uint16_t used_index(const struct vhost_user_driver *driver)
{
    return __atomic_load_n(&driver->ring.used->idx, __ATOMIC_ACQUIRE);
}

static void collect(struct vhost_user_driver *driver)
{
    for (uint16_t end = used_index(driver); driver->answered != end; driver->answered++) {
        uint32_t head = driver->ring.used->ring[driver->answered % RING_SIZE].id;
        unsigned tag = head / TAG_DESCRIPTORS % BLOCK_STORAGE_TAGS;
        if ((driver->unanswered >> tag & 1) == 0)
            continue;
        driver->unanswered &= ~BIT(tag);
        driver->wires.complete(driver->wires.context, tag,
                               envelope_of(driver, tag)->status == VIRTIO_BLK_S_OK);
    }
}

// --- the connection ------------------------------------------------------------------------------

// `file` goes along unless it is -1.
static bool tell(const struct vhost_user_driver *driver, uint32_t request, const void *payload,
                 uint32_t size, int file)
{
    const struct vhost_user_call call = {.request = request,
                                         .payload = payload,
                                         .size = size,
                                         .files = &file,
                                         .file_count = file >= 0};
    return vhost_user_call(driver->socket, &call);
}

// The answer replaces the question, which may be empty.
static bool ask(const struct vhost_user_driver *driver, uint32_t request, void *bytes,
                uint32_t question_size, uint32_t answer_size)
{
    const struct vhost_user_call call = {.request = request,
                                         .payload = bytes,
                                         .size = question_size,
                                         .answer = bytes,
                                         .answer_size = answer_size};
    return vhost_user_call(driver->socket, &call);
}

static bool read_config(struct vhost_user_driver *driver)
{
    const uint32_t size = offsetof(struct vhost_user_config, bytes) + CONFIG_BYTES;
    struct vhost_user_config told = {.size = CONFIG_BYTES};
    struct virtio_blk_config config = {0};
    if (!ask(driver, VHOST_USER_GET_CONFIG, &told, size, size))
        return false;
    memcpy(&config, told.bytes, CONFIG_BYTES);
    bool has_size = (driver->features & BIT(VIRTIO_BLK_F_BLK_SIZE)) != 0;
    driver->capacity_bytes = config.capacity * SECTOR_BYTES;
    driver->sector_bytes = has_size ? config.blk_size : SECTOR_BYTES;
    driver->waits_for_space = told.bytes[VHOST_USER_LUNFS_WAITS_AT] != 0;
    return driver->sector_bytes == SECTOR_BYTES || driver->sector_bytes == 4096;
}

static bool negotiate(struct vhost_user_driver *driver, uint64_t *protocol)
{
    const uint64_t messages = BIT(VHOST_USER_PROTOCOL_F_BACKEND_REQ);
    uint64_t *features = &driver->features;
    if (!ask(driver, VHOST_USER_GET_FEATURES, features, 0, sizeof(*features)) ||
        (*features & BIT(VHOST_USER_F_PROTOCOL_FEATURES)) == 0 ||
        !ask(driver, VHOST_USER_GET_PROTOCOL_FEATURES, protocol, 0, sizeof(*protocol)) ||
        (*protocol & BIT(VHOST_USER_PROTOCOL_F_CONFIG)) == 0)
        return false;
    *features &= BIT(VHOST_USER_F_PROTOCOL_FEATURES) | BIT(VIRTIO_F_VERSION_1) |
                 BIT(VIRTIO_BLK_F_BLK_SIZE) | BIT(VIRTIO_BLK_F_FLUSH) | BIT(VIRTIO_BLK_F_DISCARD) |
                 BIT(VIRTIO_BLK_F_WRITE_ZEROES);
    *protocol &=
        BIT(VHOST_USER_PROTOCOL_F_CONFIG) | BIT(VHOST_USER_PROTOCOL_F_INFLIGHT_SHMFD) | messages;
    return tell(driver, VHOST_USER_SET_PROTOCOL_FEATURES, protocol, sizeof(*protocol), -1) &&
           tell(driver, VHOST_USER_SET_OWNER, NULL, 0, -1) &&
           ((*protocol & messages) == 0 ||
            tell(driver, VHOST_USER_SET_BACKEND_REQ_FD, NULL, 0, driver->messages[1])) &&
           tell(driver, VHOST_USER_SET_FEATURES, features, sizeof(*features), -1) &&
           read_config(driver);
}

static bool give_memory(const struct vhost_user_driver *driver)
{
    const struct vhost_user_memory memory = {
        .count = 1, .regions = {{0, REGION_BYTES, (uintptr_t)driver->region.bytes, 0}}};
    return tell(driver, VHOST_USER_SET_MEM_TABLE, &memory,
                offsetof(struct vhost_user_memory, regions) + sizeof(memory.regions[0]),
                driver->region.file);
}

// lunfsd needs this record when it restarts without dropping the connection.
static bool give_inflight_region(const struct vhost_user_driver *driver)
{
    struct vhost_user_inflight region = {.queues = 1, .queue_size = RING_SIZE};
    CLEANUP_CLOSE int file = -1;
    const struct vhost_user_call get = {.request = VHOST_USER_GET_INFLIGHT_FD,
                                        .payload = &region,
                                        .size = sizeof(region),
                                        .answer = &region,
                                        .answer_size = sizeof(region),
                                        .answer_file = &file};
    return vhost_user_call(driver->socket, &get) && file >= 0 &&
           tell(driver, VHOST_USER_SET_INFLIGHT_FD, &region, sizeof(region), file);
}

static bool start_ring(struct vhost_user_driver *driver)
{
    const struct vhost_vring_state size = {0, RING_SIZE}, base = {0, 0}, enable = {0, 1};
    const struct vhost_vring_addr address = {.desc_user_addr = (uintptr_t)driver->ring.desc,
                                             .used_user_addr = (uintptr_t)driver->ring.used,
                                             .avail_user_addr = (uintptr_t)driver->ring.avail};
    const uint64_t index = 0;
    memset(driver->region.bytes, 0, ENVELOPES_AT);
    driver->offered = driver->answered = 0;
    return tell(driver, VHOST_USER_SET_VRING_NUM, &size, sizeof(size), -1) &&
           tell(driver, VHOST_USER_SET_VRING_BASE, &base, sizeof(base), -1) &&
           tell(driver, VHOST_USER_SET_VRING_ADDR, &address, sizeof(address), -1) &&
           tell(driver, VHOST_USER_SET_VRING_KICK, &index, sizeof(index), driver->kick) &&
           tell(driver, VHOST_USER_SET_VRING_CALL, &index, sizeof(index), driver->call) &&
           tell(driver, VHOST_USER_SET_VRING_ENABLE, &enable, sizeof(enable), -1);
}

static bool watch(const struct vhost_user_driver *driver, int file, uint32_t events)
{
    struct epoll_event event = {.events = events};
    return epoll_ctl(driver->wires.news, EPOLL_CTL_ADD, file, &event) == 0;
}

static void hang_up(struct vhost_user_driver *driver)
{
    if (driver->socket >= 0)
        close(driver->socket);
    driver->socket = -1;
    driver->waits_for_space = false;
}

bool vhost_user_driver_connect(struct vhost_user_driver *driver, const char *path)
{
    uint64_t protocol = 0;
    int socket = disk_socket_connect(path);
    if (socket < 0)
        return false;
    driver->socket = socket;
    if (!negotiate(driver, &protocol) || !give_memory(driver) ||
        ((protocol & BIT(VHOST_USER_PROTOCOL_F_INFLIGHT_SHMFD)) != 0 &&
         !give_inflight_region(driver)) ||
        !start_ring(driver) || !watch(driver, socket, EPOLLRDHUP)) {
        hang_up(driver);
        errno = EPROTO;
        return false;
    }
    for (unsigned tag = 0; tag < BLOCK_STORAGE_TAGS; tag++) {
        if ((driver->unanswered >> tag & 1) != 0)
            offer(driver, tag);
    }
    return true;
}

void vhost_user_driver_work(struct vhost_user_driver *driver)
{
    enum { SOCKET, MESSAGES, CALL, FILES };
    struct pollfd files[FILES] = {{driver->socket, POLLRDHUP, 0},
                                  {driver->messages[0], POLLIN, 0},
                                  {driver->call, POLLIN, 0}};
    struct vhost_user_header header;
    eventfd_t ignored;
    if (poll(files, FILES, 0) <= 0)
        return;
    if (files[CALL].revents != 0)
        eventfd_read(driver->call, &ignored);
    bool has_changed = files[MESSAGES].revents != 0 &&
                       read(driver->messages[0], &header, sizeof(header)) == sizeof(header) &&
                       header.request == VHOST_USER_BACKEND_CONFIG_CHANGE_MSG;
    if (driver->socket < 0)
        return;
    collect(driver);
    if (files[SOCKET].revents != 0 || (has_changed && !read_config(driver)))
        hang_up(driver);
}

void vhost_user_driver_wake(const struct vhost_user_driver *driver)
{
    eventfd_write(driver->call, 1);
}

bool vhost_user_driver_leave(struct vhost_user_driver *driver)
{
    struct vhost_vring_state taken = {0, VHOST_USER_LUNFS_KEEP};
    bool is_drained =
        driver->socket >= 0 &&
        ask(driver, VHOST_USER_GET_VRING_BASE, &taken, sizeof(taken), sizeof(taken)) &&
        used_index(driver) == (uint16_t)taken.num;
    hang_up(driver);
    return is_drained;
}

void vhost_user_driver_drop(struct vhost_user_driver *driver)
{
    vhost_user_driver_leave(driver);
    driver->unanswered = 0;
}

// --- life ----------------------------------------------------------------------------------------

static bool map_region(struct vhost_user_driver *driver)
{
    int file = driver->region.file = memfd_create("lunvm-drive", MFD_CLOEXEC | MFD_ALLOW_SEALING);
    if (file < 0 || ftruncate(file, REGION_BYTES) != 0 ||
        fcntl(file, F_ADD_SEALS, F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_SEAL) != 0)
        return false;
    void *bytes = mmap(NULL, REGION_BYTES, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (bytes == MAP_FAILED)
        return false;
    driver->region.bytes = bytes;
    madvise(bytes, REGION_BYTES, MADV_DONTDUMP);
    return true;
}

bool vhost_user_driver_init(struct vhost_user_driver *driver,
                            const struct vhost_user_driver_wires *wires)
{
    *driver = (struct vhost_user_driver){.wires = *wires,
                                         .socket = -1,
                                         .messages = {-1, -1},
                                         .kick = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK),
                                         .call = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK),
                                         .sector_bytes = SECTOR_BYTES};
    if (!map_region(driver))
        return false;
    vring_init(&driver->ring, RING_SIZE, driver->region.bytes, PAGE_BYTES);
    return driver->kick >= 0 && watch(driver, driver->call, EPOLLIN) &&
           socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, driver->messages) == 0 &&
           watch(driver, driver->messages[0], EPOLLIN);
}

void vhost_user_driver_deinit(struct vhost_user_driver *driver)
{
    hang_up(driver);
    close(driver->messages[0]);
    close(driver->messages[1]);
    close(driver->kick);
    close(driver->call);
    if (driver->region.bytes != NULL)
        munmap(driver->region.bytes, REGION_BYTES);
    close(driver->region.file);
}

struct block_storage vhost_user_driver_storage(struct vhost_user_driver *driver)
{
    return (struct block_storage){driver->region.bytes + BUFFERS_AT, submit, driver};
}

bool vhost_user_driver_can_discard(const struct vhost_user_driver *driver)
{
    return (driver->features & BIT(VIRTIO_BLK_F_DISCARD)) != 0;
}
