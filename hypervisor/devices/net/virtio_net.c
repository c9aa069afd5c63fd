// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/devices/net/virtio_net.h"

#include <errno.h>
#include <linux/if_tun.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/endian.h"
#include "base/memory.h"
#include "base/text.h"

enum { RECEIVE, TRANSMIT, QUEUES, HOST = QUEUES };
enum { FRAME_AT = sizeof(struct virtio_net_hdr_v1), LENGTH_AT = FRAME_AT - sizeof(be32_t) };

// --- to the guest --------------------------------------------------------------------------------

static void expect_frame(struct virtio_net_frame *in)
{
    in->at = LENGTH_AT;
    in->end = FRAME_AT;
}

// A length that makes no sense ends the stream: nobody knows where the next frame begins.
static void take_length(struct virtio_net *net)
{
    be32_t length;
    memcpy(&length, net->in->bytes + LENGTH_AT, sizeof(length));
    if (be32_get(length) > 0 && be32_get(length) <= sizeof(net->in->bytes) - FRAME_AT) {
        net->in->end += be32_get(length);
        return;
    }
    card_close(&net->files);
    expect_frame(net->in);
}

// True: a whole one is there.
static bool read_frame(struct virtio_net *net)
{
    struct virtio_net_frame *in = net->in;
    while (in->at < in->end) {
        ssize_t got = net->is_stream ? read(net->files.tap, in->bytes + in->at, in->end - in->at)
                                     : read(net->files.tap, in->bytes, sizeof(in->bytes));
        if (got <= 0)
            return false;
        if (!net->is_stream)
            in->at = in->end = (size_t)got;
        else if ((in->at += (size_t)got) == FRAME_AT)
            take_length(net);
    }
    return true;
}

// False: there is none, or no room for it. One that does not fit its buffer is lost.
static bool receive(struct virtio_net *net)
{
    const struct virtio_net_hdr_v1 header = {.num_buffers = 1};
    struct virtio_chain chain;
    if (!read_frame(net) || !virtio_served_take(&net->served, RECEIVE, &chain))
        return false;
    memcpy(net->in->bytes, &header, sizeof(header));
    size_t written = virtio_served_write(&chain, net->in->bytes, net->in->end);
    virtio_served_finish(&net->served, RECEIVE, chain.head,
                         written == net->in->end ? (uint32_t)written : 0);
    expect_frame(net->in);
    return true;
}

// --- from the guest ------------------------------------------------------------------------------

// False: the host has no room. What it refuses is lost, as on a cable.
static bool write_frame(struct virtio_net *net)
{
    struct virtio_net_frame *out = net->out;
    while (out->at < out->end) {
        struct iovec rest = {out->bytes + out->at, out->end - out->at};
        struct msghdr message = {.msg_iov = &rest, .msg_iovlen = 1};
        ssize_t put = net->is_stream ? sendmsg(net->files.tap, &message, MSG_NOSIGNAL)
                                     : write(net->files.tap, rest.iov_base, rest.iov_len);
        if (put < 0 && errno == EAGAIN)
            return false;
        out->at = put > 0 ? out->at + (size_t)put : out->end;
    }
    return true;
}

static bool transmit(struct virtio_net *net)
{
    struct virtio_net_frame *out = net->out;
    struct virtio_chain chain;
    if (!write_frame(net) || !virtio_served_take(&net->served, TRANSMIT, &chain))
        return false;
    size_t end = virtio_served_read(&chain, out->bytes, sizeof(out->bytes));
    virtio_served_finish(&net->served, TRANSMIT, chain.head, 0);
    if (end < FRAME_AT + ETH_HLEN)
        return true;
    be32_t length = be32_make(net->is_stream ? (uint32_t)(end - FRAME_AT) : 0);
    memset(out->bytes, 0, LENGTH_AT);
    memcpy(out->bytes + LENGTH_AT, &length, sizeof(length));
    out->at = net->is_stream ? LENGTH_AT : 0;
    out->end = end;
    return true;
}

// --- work ----------------------------------------------------------------------------------------

static void carry(void *context, unsigned queue)
{
    struct virtio_net *net = context;
    for (unsigned i = 0; i < VIRTIO_QUEUE_SIZE_MAX; i++) {
        if (!(queue == RECEIVE ? receive(net) : transmit(net)))
            return;
    }
    virtio_served_postpone(&net->served, queue);
}

void virtio_net_work(struct virtio_net *net)
{
    struct epoll_event events[HOST + 1];
    int count = epoll_wait(net->news, events, HOST + 1, 0);
    for (int i = 0; i < count; i++) {
        if (events[i].data.u32 != HOST) {
            virtio_served_kicked(&net->served, events[i].data.u32);
            continue;
        }
        carry(net, RECEIVE);
        carry(net, TRANSMIT);
    }
}

// --- life ----------------------------------------------------------------------------------------

static bool watch(const struct virtio_net *net, int file, uint32_t number, uint32_t events)
{
    struct epoll_event event = {.events = events, .data.u32 = number};
    return epoll_ctl(net->news, EPOLL_CTL_ADD, file, &event) == 0;
}

static bool watch_all(const struct virtio_net *net)
{
    const struct virtio_queue *queues = net->served.pci.queues;
    return watch(net, queues[RECEIVE].kick, RECEIVE, EPOLLIN) &&
           watch(net, queues[TRANSMIT].kick, TRANSMIT, EPOLLIN) &&
           watch(net, net->files.tap, HOST, EPOLLIN | EPOLLOUT | EPOLLET);
}

static void release(struct virtio_net *net)
{
    card_close(&net->files);
    close(net->news);
    free(net->in);
    free(net->out);
}

bool virtio_net_init(struct virtio_net *net, const struct card_files *files,
                     const uint8_t mac[CARD_MAC_BYTES], const struct virtio_place *place,
                     struct text *why)
{
    const struct virtio_kind kind = {
        .id = VIRTIO_ID_NET,
        .class_code = CARD_PCI_CLASS,
        .features = UINT64_C(1) << VIRTIO_NET_F_MAC,
        .queue_count = QUEUES,
        .config = mac,
        .config_bytes = CARD_MAC_BYTES,
    };
    *net = (struct virtio_net){
        .served = {.pulled = 1 << RECEIVE | 1 << TRANSMIT, .refilled = carry, .context = net},
        .files = *files,
        .is_stream = !card_is_on_tap(files),
        .news = epoll_create1(EPOLL_CLOEXEC),
        .in = memory_new(sizeof(*net->in)),
        .out = memory_new(sizeof(*net->out)),
    };
    expect_frame(net->in);
    bool is_on_bus = (net->is_stream || ioctl(files->tap, TUNSETOFFLOAD, 0ul) == 0) &&
                     virtio_served_init(&net->served, place, &kind);
    if (is_on_bus && watch_all(net))
        return true;
    text_add(why, "cannot create a NIC: %s", strerror(errno));
    if (is_on_bus)
        virtio_served_deinit(&net->served);
    release(net);
    return false;
}

void virtio_net_deinit(struct virtio_net *net)
{
    virtio_served_deinit(&net->served);
    release(net);
}
