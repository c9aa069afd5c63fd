// SPDX-License-Identifier: Apache-2.0
// The e1000's receive filters and receive ring.
#include <linux/if_ether.h>
#include <string.h>

#include "hypervisor/engine/native/devices/net/e1000_ring.h"

enum { END_OF_PACKET = 1 << 1, IGNORE_CHECKSUM = 1 << 2, WAS_TAGGED = 1 << 3 }; // status
enum { STANDARD_BYTES_MAX = 1522 };

// A frame as it is stored in the guest's buffers.
struct arrival {
    size_t length;
    uint8_t status;
    uint16_t tag;
    uint8_t bytes[E1000_FRAME_BYTES_MAX];
};

// --- filters -------------------------------------------------------------------------------------

static uint16_t get_be16(const uint8_t *bytes)
{
    return (uint16_t)(bytes[0] << 8 | bytes[1]);
}

static bool is_tagged(const struct e1000 *nic, const uint8_t *frame, size_t length)
{
    return length >= ETH_HLEN + E1000_TAG_BYTES &&
           get_be16(frame + E1000_TAG_AT) == nic->registers[E1000_VET];
}

// Both tables have 4096 bits.
static bool is_in_table(const struct e1000 *nic, unsigned table, unsigned bit)
{
    return e1000_has(nic, table + (bit & 0xfff) / 32, 1u << bit % 32);
}

bool e1000_get_address(const struct e1000 *nic, unsigned index, uint8_t mac[CARD_MAC_BYTES])
{
    const uint32_t *entry = &nic->registers[E1000_RA + 2 * index];
    memcpy(mac, entry, CARD_MAC_BYTES);
    return entry[1] >> 31 != 0;
}

static bool is_for_guest(const struct e1000 *nic, const uint8_t *frame)
{
    static const uint8_t hash_shifts[] = {4, 3, 2, 0};
    uint8_t mac[CARD_MAC_BYTES];
    for (unsigned i = 0; i < E1000_ADDRESSES; i++) {
        if (e1000_get_address(nic, i, mac) && memcmp(mac, frame, sizeof(mac)) == 0)
            return true;
    }
    if ((frame[0] & 1) == 0)
        return e1000_has(nic, E1000_RCTL, E1000_RCTL_UPE);
    bool is_broadcast = memcmp(frame, "\xff\xff\xff\xff\xff\xff", CARD_MAC_BYTES) == 0;
    unsigned shift = hash_shifts[nic->registers[E1000_RCTL] >> E1000_RCTL_MO_SHIFT & 3];
    return e1000_has(nic, E1000_RCTL, E1000_RCTL_MPE | (is_broadcast ? E1000_RCTL_BAM : 0)) ||
           is_in_table(nic, E1000_MTA, (unsigned)(frame[5] << 8 | frame[4]) >> shift);
}

static bool passes_filters(const struct e1000 *nic, const uint8_t *frame, size_t length)
{
    if (e1000_has(nic, E1000_RCTL, E1000_RCTL_VFE) && is_tagged(nic, frame, length) &&
        !is_in_table(nic, E1000_VFTA, get_be16(frame + E1000_TAG_AT + 2)))
        return false;
    return is_for_guest(nic, frame);
}

static bool is_too_long(const struct e1000 *nic, size_t length)
{
    bool allows_long = e1000_has(nic, E1000_RCTL, E1000_RCTL_LPE | E1000_RCTL_SBP);
    return length + E1000_FCS_BYTES > (allows_long ? E1000_FRAME_BYTES_MAX : STANDARD_BYTES_MAX);
}

// --- the ring ------------------------------------------------------------------------------------

// The host does not pad short frames as a sender on a cable would.
static void prepare(const struct e1000 *nic, const uint8_t *frame, size_t length,
                    struct arrival *arrival)
{
    bool strips = e1000_has(nic, E1000_CTRL, E1000_CTRL_VME) && is_tagged(nic, frame, length);
    size_t skipped = strips ? E1000_TAG_BYTES : 0, kept = length - skipped;
    arrival->status = END_OF_PACKET | IGNORE_CHECKSUM | (strips ? WAS_TAGGED : 0);
    arrival->tag = strips ? get_be16(frame + E1000_TAG_AT + 2) : 0;
    arrival->length = kept < ETH_ZLEN ? ETH_ZLEN : kept;
    arrival->length += e1000_has(nic, E1000_RCTL, E1000_RCTL_SECRC) ? 0 : E1000_FCS_BYTES;
    memcpy(arrival->bytes, frame, E1000_TAG_AT);
    memcpy(arrival->bytes + E1000_TAG_AT, frame + E1000_TAG_AT + skipped, kept - E1000_TAG_AT);
    memset(arrival->bytes + kept, 0, arrival->length - kept);
}

static size_t buffer_bytes(const struct e1000 *nic)
{
    unsigned size = nic->registers[E1000_RCTL] >> E1000_RCTL_BSIZE_SHIFT & 3;
    bool is_extended = e1000_has(nic, E1000_RCTL, E1000_RCTL_BSEX) && size != 0;
    return (is_extended ? 32768u : 2048u) >> size;
}

// A descriptor without a buffer is handed back empty. Returns how many bytes were stored.
static size_t fill_buffer(struct e1000 *nic, const struct arrival *arrival, size_t done)
{
    struct e1000_descriptor descriptor = e1000_ring_read(nic, E1000_RX, 0);
    size_t left = arrival->length - done, room = descriptor.address != 0 ? buffer_bytes(nic) : 0;
    size_t part = left < room ? left : room;
    e1000_dma_write(nic, descriptor.address, arrival->bytes + done, part);
    descriptor.lower = (uint32_t)part;
    descriptor.upper = part == left ? (uint32_t)arrival->tag << 16 : 0;
    e1000_dma_write(nic, e1000_ring_address(nic, E1000_RX, 0) + sizeof(descriptor.address),
                    (const uint8_t *)&descriptor + sizeof(descriptor.address),
                    2 * sizeof(uint32_t));
    e1000_ring_complete(nic, E1000_RX, E1000_DONE | (part == left ? arrival->status : 0));
    return part;
}

static uint32_t causes_of(const struct e1000 *nic, size_t length)
{
    unsigned shift = 1 + (nic->registers[E1000_RCTL] >> E1000_RCTL_RDMTS_SHIFT & 3);
    bool is_low = e1000_ring_owned(nic, E1000_RX) <= e1000_ring_size(nic, E1000_RX) >> shift;
    return E1000_RXT0 | (is_low ? E1000_RXDMT0 : 0) |
           (length <= nic->registers[E1000_RSRPD] ? E1000_SRPD : 0);
}

// False: the frame is lost. Few descriptors are looked at, however many lack a buffer.
static bool store(struct e1000 *nic, const struct arrival *arrival)
{
    enum { DESCRIPTORS_MAX = 256 };
    uint32_t owned = e1000_ring_owned(nic, E1000_RX);
    size_t done = 0;
    for (uint32_t i = 0; i < owned && i < DESCRIPTORS_MAX && done < arrival->length; i++)
        done += fill_buffer(nic, arrival, done);
    return done == arrival->length;
}

// The host's queue takes the place of the chip's FIFO: a frame waits if the ring could hold it.
static bool must_wait(const struct e1000 *nic, size_t needed)
{
    uint32_t size = e1000_ring_size(nic, E1000_RX), owned = e1000_ring_owned(nic, E1000_RX);
    return owned == 0 ||
           (owned < needed && needed < size && nic->registers[E1000_RX + E1000_TAIL] != size);
}

bool e1000_receive(struct e1000 *nic, const uint8_t *frame, size_t length)
{
    struct arrival arrival;
    if (!e1000_has(nic, E1000_RCTL, E1000_RCTL_EN) || length < ETH_HLEN ||
        !passes_filters(nic, frame, length))
        return true;
    if (is_too_long(nic, length)) {
        e1000_count(nic, E1000_ROC);
        return true;
    }
    prepare(nic, frame, length, &arrival);
    size_t needed = (arrival.length + buffer_bytes(nic) - 1) / buffer_bytes(nic);
    if (must_wait(nic, needed)) {
        nic->is_frame_waiting = true;
        return false;
    }
    if (needed <= e1000_ring_owned(nic, E1000_RX) && store(nic, &arrival)) {
        e1000_count_frame(nic, E1000_RX, frame, length < ETH_ZLEN ? ETH_ZLEN : length);
        e1000_raise(nic, causes_of(nic, arrival.length));
    } else {
        e1000_count(nic, E1000_MPC);
        e1000_raise(nic, E1000_RXO);
    }
    return true;
}
