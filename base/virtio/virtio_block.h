// SPDX-License-Identifier: Apache-2.0
// The requests of a virtio block device (virtio 1.x, 5.2): from a chain of a ring to what is to be
// done, and the configuration that the guest sees. Nothing that a guest says is believed: a request
// that has no place for its status breaks the ring, every other fault is answered.
//
//   chain:  header 16 bytes | data to write ...   | status      segments are cut where they like
//           header 16 bytes | ... room for data   | status
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

#include "base/virtio/virtio_ring.h"

enum {
    VIRTIO_BLOCK_SECTOR_BYTES = 512,
    VIRTIO_BLOCK_SERIAL_BYTES = 20,
    VIRTIO_BLOCK_CONFIG_BYTES = 60,
};

enum virtio_block_kind {
    VIRTIO_BLOCK_READ,
    VIRTIO_BLOCK_WRITE,
    VIRTIO_BLOCK_FLUSH,
    VIRTIO_BLOCK_DISCARD,
    VIRTIO_BLOCK_ZERO,
    VIRTIO_BLOCK_ANSWERED, // done by decoding it: the status is there
};

struct virtio_block_disk {
    uint64_t size_bytes;   // read once a request: it may grow at any time
    uint32_t sector_bytes; // that the guest sees; 0: 512
    bool is_read_only;
    bool lacks_discards, lacks_zeros; // not offered
    uint16_t queue_count;
    char serial[VIRTIO_BLOCK_SERIAL_BYTES]; // not terminated if it is that long
};

struct virtio_block_request {
    enum virtio_block_kind kind;
    uint64_t offset, length; // bytes of the disk; a length of 0 is possible
    bool may_unmap;          // zeros need not take space
    struct iovec *vectors;   // the data's, within the chain
    unsigned vector_count;   //
    uint8_t *status;         // one byte of the guest's
    uint8_t answer;          // VIRTIO_BLOCK_ANSWERED: what the status is to be
    uint32_t written;        // ... and how many bytes were written before it
};

// Decodes `chain`, whose vectors are the request's from now on. NULL, or why the chain is no
// request: a constant sentence.
const char *virtio_block_decode(const struct virtio_block_disk *disk, struct virtio_chain *chain,
                                struct virtio_block_request *request);

// The features of the device alone (VIRTIO_BLK_F_*).
uint64_t virtio_block_features(const struct virtio_block_disk *disk);
void virtio_block_config(const struct virtio_block_disk *disk,
                         uint8_t config[VIRTIO_BLOCK_CONFIG_BYTES]);
