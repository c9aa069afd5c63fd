// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/devices/vhost/bounce.h"

#include <linux/virtio_blk.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/memory.h"
#include "hypervisor/engine/native/devices/virtio/vhost_ring.h"
#include "hypervisor/engine/native/devices/virtio/virtio_served.h"

// The region has the shadows, and behind them requests. Their data begins at a page, for O_DIRECT:
//
//   │ table of two descriptors ... header │ data to be written │ ... │ data read, status │ ... │
enum {
    PAGE = GUEST_RAM_PAGE_BYTES,
    SHADOW_SIZE = VIRTIO_QUEUE_SIZE_MAX,
    SHADOW_BYTES = 3 * PAGE,
    REQUESTS_AT = VIRTIO_QUEUES_MAX * SHADOW_BYTES,
    QUESTION_AT = PAGE - sizeof(struct virtio_blk_outhdr),
};

struct bounce_request {
    unsigned queue;
    bool is_under_way;
    size_t question_bytes, answer_bytes;
    size_t first_page, page_count;
    struct virtio_chain chain; // last: only the vectors in use are touched
};

struct bounce_queue {
    struct virtio_ring ring; // the guest's
    struct vring shadow;
    uint16_t offered, kicked, answered;          // indices of the shadow
    struct bounce_request requests[SHADOW_SIZE]; // by their heads
};

// --- room ----------------------------------------------------------------------------------------

static size_t pages_of(size_t bytes)
{
    return (bytes + PAGE - 1) / PAGE;
}

static uint64_t address_of(const struct bounce_request *request)
{
    return REQUESTS_AT + request->first_page * PAGE;
}

static uint64_t address_of_answer(const struct bounce_request *request)
{
    return address_of(request) + pages_of(QUESTION_AT + request->question_bytes) * PAGE;
}

static size_t pages_in_window(const struct bounce_request *request)
{
    return request->page_count < BOUNCE_WINDOW_PAGES ? request->page_count : BOUNCE_WINDOW_PAGES;
}

// The first that fits: a calm guest costs its host a few pages.
static bool take_room(struct bounce *bounce, struct bounce_request *request)
{
    size_t count = pages_in_window(request);
    for (size_t first = 0; first + count <= BOUNCE_WINDOW_PAGES;) {
        const uint8_t *used = memrchr(bounce->is_used + first, true, count);
        if (used == NULL) {
            memset(bounce->is_used + first, true, count);
            request->first_page = first;
            return true;
        }
        first = (size_t)(used - bounce->is_used) + 1;
    }
    return false;
}

static void free_room(struct bounce *bounce, const struct bounce_request *request)
{
    memset(bounce->is_used + request->first_page, false, pages_in_window(request));
    if (request->page_count > BOUNCE_WINDOW_PAGES)
        guest_ram_release(&bounce->region, bounce->region.bytes + address_of(request),
                          request->page_count * PAGE);
}

// --- from the guest ------------------------------------------------------------------------------

// False: it is no request to a disk.
static bool measure(struct bounce_request *request)
{
    const struct virtio_chain *chain = &request->chain;
    for (unsigned i = 0; i < chain->readable_count; i++)
        request->question_bytes += chain->vectors[i].iov_len;
    for (unsigned i = 0; i < chain->writable_count; i++)
        request->answer_bytes += chain->vectors[chain->readable_count + i].iov_len;
    request->page_count =
        pages_of(QUESTION_AT + request->question_bytes) + pages_of(request->answer_bytes);
    return request->question_bytes >= sizeof(struct virtio_blk_outhdr) &&
           request->answer_bytes > 0 && request->page_count <= BOUNCE_PAGES_MAX;
}

// NULL: there is none, and the guest will kick.
static struct bounce_request *take(struct bounce *bounce, unsigned index)
{
    struct bounce_queue *queue = bounce->queues[index];
    struct virtio_chain chain;
    if (queue == NULL || queue->ring.problem != NULL)
        return NULL;
    while (queue->ring.problem == NULL) {
        if (virtio_ring_take(&queue->ring, &chain)) {
            struct bounce_request *request = &queue->requests[chain.head];
            size_t count = (size_t)chain.readable_count + chain.writable_count;
            memset(request, 0, offsetof(struct bounce_request, chain));
            memcpy(&request->chain, &chain,
                   offsetof(struct virtio_chain, vectors) + count * sizeof(chain.vectors[0]));
            request->queue = index;
            if (measure(request))
                return request;
            queue->ring.problem = "a request has no header, no status, or too much data";
        } else if (queue->ring.problem == NULL && virtio_ring_sleep(&queue->ring)) {
            return NULL;
        }
    }
    virtio_pci_break(bounce->device);
    return NULL;
}

static void offer(struct bounce *bounce, struct bounce_request *request)
{
    struct bounce_queue *queue = bounce->queues[request->queue];
    request->is_under_way = true;
    queue->shadow.desc[request->chain.head] = (struct vring_desc){
        address_of(request), 2 * sizeof(struct vring_desc), VRING_DESC_F_INDIRECT, 0};
    queue->shadow.avail->ring[queue->offered++ % SHADOW_SIZE] = request->chain.head;
    __atomic_store_n(&queue->shadow.avail->idx, queue->offered, __ATOMIC_RELEASE);
}

static void admit(struct bounce *bounce, struct bounce_request *request)
{
    uint64_t address = address_of(request);
    const struct vring_desc table[] = {
        {address + QUESTION_AT, (uint32_t)request->question_bytes, VRING_DESC_F_NEXT, 1},
        {address_of_answer(request), (uint32_t)request->answer_bytes, VRING_DESC_F_WRITE, 0},
    };
    memcpy(bounce->region.bytes + address, table, sizeof(table));
    virtio_served_read(&request->chain, bounce->region.bytes + address + QUESTION_AT,
                       request->question_bytes);
    offer(bounce, request);
}

// One of each queue in turn. It ends, for nothing is given back meanwhile.
static void pass_on(struct bounce *bounce)
{
    unsigned count = bounce->device->queue_count;
    for (unsigned empty = 0; empty < count;) {
        if (bounce->waiting == NULL)
            bounce->waiting = take(bounce, bounce->turn++ % count);
        empty = bounce->waiting == NULL ? empty + 1 : 0;
        if (bounce->waiting == NULL)
            continue;
        if (!take_room(bounce, bounce->waiting))
            break;
        admit(bounce, bounce->waiting);
        bounce->waiting = NULL;
    }
    for (unsigned i = 0; i < count; i++) {
        struct bounce_queue *queue = bounce->queues[i];
        if (queue != NULL && queue->kicked != queue->offered) {
            queue->kicked = queue->offered;
            eventfd_write(bounce->shadows[i].kick, 1);
        }
    }
}

// --- to the guest --------------------------------------------------------------------------------

static void give(struct bounce *bounce, struct bounce_request *request, uint32_t written)
{
    virtio_served_write(&request->chain, bounce->region.bytes + address_of_answer(request),
                        request->answer_bytes);
    virtio_served_mark(&bounce->memory, &request->chain);
    virtio_ring_give(&bounce->queues[request->queue]->ring, request->chain.head, written);
    request->is_under_way = false;
    free_room(bounce, request);
}

static void collect_queue(struct bounce *bounce, struct bounce_queue *queue)
{
    uint16_t end = __atomic_load_n(&queue->shadow.used->idx, __ATOMIC_ACQUIRE);
    for (; queue->answered != end; queue->answered++) {
        const struct vring_used_elem used = queue->shadow.used->ring[queue->answered % SHADOW_SIZE];
        struct bounce_request *request = &queue->requests[used.id % SHADOW_SIZE];
        if (request->is_under_way)
            give(bounce, request, used.len);
        else
            virtio_pci_break(bounce->device);
    }
}

void bounce_collect(struct bounce *bounce)
{
    for (unsigned i = 0; i < bounce->device->queue_count; i++) {
        if (bounce->queues[i] == NULL)
            continue;
        collect_queue(bounce, bounce->queues[i]);
        if (virtio_ring_publish(&bounce->queues[i]->ring))
            eventfd_write(bounce->device->queues[i].call, 1);
    }
}

// Each write to an eventfd is an edge: none has to be read.
void bounce_work(struct bounce *bounce)
{
    struct epoll_event ignored[2 * VIRTIO_QUEUES_MAX];
    epoll_wait(bounce->news, ignored, 2 * VIRTIO_QUEUES_MAX, 0);
    bounce_collect(bounce);
    pass_on(bounce);
}

// --- life ----------------------------------------------------------------------------------------

static bool watch(const struct bounce *bounce, unsigned index, int operation)
{
    struct epoll_event event = {.events = EPOLLIN | EPOLLET};
    return epoll_ctl(bounce->news, operation, bounce->device->queues[index].kick, &event) == 0 &&
           epoll_ctl(bounce->news, operation, bounce->shadows[index].call, &event) == 0;
}

static bool open_queue(struct bounce *bounce, const struct guest_ram *ram, unsigned index)
{
    struct bounce_queue *queue = bounce->queues[index] = memory_new(sizeof(*queue));
    uint64_t address = (uint64_t)index * SHADOW_BYTES;
    struct virtio_ring_place place;
    vring_init(&queue->shadow, SHADOW_SIZE, bounce->region.bytes + address, PAGE);
    bounce->shadows[index] = (struct virtio_queue){
        .size = SHADOW_SIZE,
        .is_enabled = true,
        .descriptors = address,
        .available = (uint64_t)((uint8_t *)queue->shadow.avail - bounce->region.bytes),
        .used = (uint64_t)((uint8_t *)queue->shadow.used - bounce->region.bytes),
        .kick = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK),
        .call = eventfd(1, EFD_CLOEXEC | EFD_NONBLOCK), // a first look: requests may be waiting
    };
    if (!vhost_ring_find_place(ram, &bounce->device->queues[index], bounce->device->accepted,
                               &place) ||
        !virtio_ring_open(&queue->ring, &bounce->memory, &place))
        return false;
    queue->ring.next_available = queue->ring.next_used;
    return bounce->shadows[index].kick >= 0 && watch(bounce, index, EPOLL_CTL_ADD);
}

struct bounce *bounce_new(struct virtio_pci *device, const struct guest_ram *ram, int news)
{
    struct bounce *bounce = memory_new(sizeof(*bounce));
    bounce->device = device;
    bounce->news = news;
    vhost_ring_view_memory(ram, &bounce->memory);
    bool is_good = guest_ram_init(&bounce->region, REQUESTS_AT + (uint64_t)BOUNCE_PAGES_MAX * PAGE,
                                  0, GUEST_PAGES_SMALL) == 0;
    for (unsigned i = 0; i < device->queue_count && is_good; i++)
        is_good = !device->queues[i].is_enabled || open_queue(bounce, ram, i);
    if (is_good)
        return bounce;
    bounce_free(bounce);
    return NULL;
}

void bounce_free(struct bounce *bounce)
{
    if (bounce == NULL)
        return;
    for (unsigned i = 0; i < VIRTIO_QUEUES_MAX; i++) {
        if (bounce->queues[i] == NULL)
            continue;
        watch(bounce, i, EPOLL_CTL_DEL);
        close(bounce->shadows[i].kick);
        close(bounce->shadows[i].call);
        free(bounce->queues[i]);
    }
    guest_ram_deinit(&bounce->region);
    free(bounce);
}

uint64_t bounce_features(uint64_t features)
{
    return (features | UINT64_C(1) << VIRTIO_RING_F_INDIRECT_DESC) &
           ~(UINT64_C(1) << VIRTIO_RING_F_EVENT_IDX);
}
