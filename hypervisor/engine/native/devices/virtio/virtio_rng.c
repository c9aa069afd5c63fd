// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/devices/virtio/virtio_rng.h"

#include <linux/virtio_ids.h>
#include <sys/random.h>

enum { CLASS_OTHER = 0x00ff00, QUEUES = 1 };

static int64_t on_request(void *context, unsigned index, const struct virtio_chain *chain)
{
    int64_t written = 0;
    (void)context;
    (void)index;
    for (unsigned i = 0; i < chain->writable_count && written < VIRTIO_RNG_BYTES_MAX; i++) {
        const struct iovec *part = &chain->vectors[chain->readable_count + i];
        size_t room = VIRTIO_RNG_BYTES_MAX - (size_t)written;
        ssize_t count = getrandom(part->iov_base, part->iov_len < room ? part->iov_len : room, 0);
        if (count < 0)
            return written;
        written += count;
    }
    return written;
}

bool virtio_rng_init(struct virtio_rng *rng, const struct virtio_place *place)
{
    const struct virtio_kind kind = {
        .id = VIRTIO_ID_RNG, .class_code = CLASS_OTHER, .queue_count = QUEUES};
    *rng = (struct virtio_rng){.served = {.answer = on_request}};
    return virtio_served_init(&rng->served, place, &kind);
}
