// SPDX-License-Identifier: Apache-2.0
// The e1000's transmit ring, checksum offload and TCP segmentation.
//
// A packet is taken only when all its descriptors are in the ring, and they are handed back only
// when its last segment has left. An interrupted packet is read again, so its only state is the
// number of segments that were sent.
#include <linux/if_ether.h>
#include <string.h>

#include "hypervisor/engine/native/devices/net/e1000_ring.h"

// The command byte of a descriptor. The first three bits differ in a context descriptor.
enum {
    END_OF_PACKET = 1 << 0,
    LEGACY_CHECKSUM = 1 << 2,
    SEGMENT = 1 << 2,
    REPORT = 1 << 3 | 1 << 4,
    EXTENDED = 1 << 5,
    ADD_TAG = 1 << 6,
    CONTEXT_TCP = 1 << 0,
    CONTEXT_IPV4 = 1 << 1,
};
enum { INSERT_IP_SUM = 1 << 8, INSERT_TRANSPORT_SUM = 1 << 9 }; // of a data descriptor's `upper`

// One call stops after this many, so that a guest cannot keep the lock of the devices.
enum { DESCRIPTORS_MAX = 256, FRAMES_MAX = 128 };

struct checksum_place {
    uint8_t start, offset;
    uint16_t last; // 0: the end of the frame
};

struct context {
    struct checksum_place ip, transport;
    uint32_t payload_and_command; // the payload's length is that of the data descriptors
    uint8_t status, header_bytes;
    uint16_t segment_bytes;
};
_Static_assert(sizeof(struct context) == sizeof(struct e1000_descriptor), "context descriptor");

// The packet in nic->packet.
struct packet {
    struct e1000_descriptor first, last; // with data
    uint32_t descriptor_count;
    size_t length; // more than E1000_PACKET_BYTES_MAX: it was not stored
    bool is_segmented;
    struct context context;
};

static uint8_t command_of(const struct e1000_descriptor *descriptor)
{
    return (uint8_t)(descriptor->lower >> 24);
}

static bool is_extended(const struct e1000_descriptor *descriptor)
{
    return (command_of(descriptor) & EXTENDED) != 0;
}

static bool is_context(const struct e1000_descriptor *descriptor)
{
    return is_extended(descriptor) && (descriptor->lower >> 20 & 0xf) == 0;
}

// --- fields of a frame ---------------------------------------------------------------------------

// The guest chooses all offsets. A field that is not inside the frame is left alone.
struct frame {
    uint8_t *bytes;
    size_t length;
};

static uint32_t get_field(struct frame frame, size_t at, unsigned size)
{
    uint32_t value = 0;
    for (unsigned i = 0; i < size && at + size <= frame.length; i++)
        value = value << 8 | frame.bytes[at + i];
    return value;
}

static void put_field(struct frame frame, size_t at, unsigned size, size_t value)
{
    for (unsigned i = 0; i < size && at + size <= frame.length; i++)
        frame.bytes[at + i] = (uint8_t)(value >> 8 * (size - 1 - i));
}

static uint16_t fold(uint64_t sum)
{
    while (sum > UINT16_MAX)
        sum = (sum & UINT16_MAX) + (sum >> 16);
    return (uint16_t)sum;
}

// RFC 1071: the sum can be taken in the host's byte order and in wider words.
static uint16_t sum_of(const uint8_t *bytes, size_t length)
{
    uint64_t sum = 0;
    uint32_t word, rest = 0;
    size_t at = 0;
    for (; at + sizeof(word) <= length; at += sizeof(word)) {
        memcpy(&word, bytes + at, sizeof(word));
        sum += word;
    }
    memcpy(&rest, bytes + at, length - at);
    return __builtin_bswap16(fold(sum + rest));
}

// The field holds the driver's sum of the pseudo header. To UDP, 0 would mean "no checksum".
static void insert_checksum(struct frame frame, struct checksum_place place, size_t addend,
                            bool avoids_zero)
{
    size_t end = place.last != 0 && place.last < frame.length ? place.last + 1u : frame.length;
    if (place.start >= end)
        return;
    uint16_t sum = (uint16_t)~fold(sum_of(frame.bytes + place.start, end - place.start) + addend);
    put_field(frame, place.offset, 2, sum == 0 && avoids_zero ? UINT16_MAX : sum);
}

// The driver leaves the length out of the pseudo header of a packet that is segmented.
static void insert_checksums(struct frame frame, const struct packet *packet)
{
    const struct context *context = &packet->context;
    const struct e1000_descriptor *last = &packet->last;
    if (!is_extended(&packet->first)) {
        const struct checksum_place place = {(uint8_t)(last->upper >> 8),
                                             (uint8_t)(last->lower >> 16), 0};
        if ((command_of(last) & LEGACY_CHECKSUM) != 0)
            insert_checksum(frame, place, 0, true);
        return;
    }
    bool is_tcp = (context->payload_and_command >> 24 & CONTEXT_TCP) != 0;
    if ((packet->first.upper & INSERT_IP_SUM) != 0)
        insert_checksum(frame, context->ip, 0, false);
    if ((packet->first.upper & INSERT_TRANSPORT_SUM) != 0)
        insert_checksum(frame, context->transport,
                        packet->is_segmented ? frame.length - context->transport.start : 0,
                        !is_tcp);
}

static void adjust_headers(struct frame frame, const struct context *context, uint32_t segment,
                           bool is_last)
{
    enum { IPV4_LENGTH = 2, IPV4_ID = 4, IPV6_LENGTH = 4, IPV6_BYTES = 40, UDP_LENGTH = 4 };
    enum { TCP_SEQUENCE = 4, TCP_FLAGS = 13, FIN = 0x01, PSH = 0x08, CWR = 0x80 };
    size_t ip = context->ip.start, transport = context->transport.start;
    uint32_t command = context->payload_and_command >> 24;
    if ((command & CONTEXT_IPV4) != 0) {
        put_field(frame, ip + IPV4_LENGTH, 2, frame.length - ip);
        put_field(frame, ip + IPV4_ID, 2, get_field(frame, ip + IPV4_ID, 2) + segment);
    } else {
        put_field(frame, ip + IPV6_LENGTH, 2, frame.length - ip - IPV6_BYTES);
    }
    if ((command & CONTEXT_TCP) == 0) {
        put_field(frame, transport + UDP_LENGTH, 2, frame.length - transport);
        return;
    }
    uint32_t cleared = (is_last ? 0 : FIN | PSH) | (segment == 0 ? 0 : CWR);
    put_field(frame, transport + TCP_SEQUENCE, 4,
              get_field(frame, transport + TCP_SEQUENCE, 4) + segment * context->segment_bytes);
    put_field(frame, transport + TCP_FLAGS, 1,
              get_field(frame, transport + TCP_FLAGS, 1) & ~cleared);
}

// The tag is in the first descriptor of a packet that is segmented, and in the last of any other.
static void insert_tag(const struct e1000 *nic, struct frame *frame, const struct packet *packet)
{
    const struct e1000_descriptor *tagged = packet->is_segmented ? &packet->first : &packet->last;
    if (!e1000_has(nic, E1000_CTRL, E1000_CTRL_VME) || (command_of(tagged) & ADD_TAG) == 0)
        return;
    memmove(frame->bytes + E1000_TAG_AT + E1000_TAG_BYTES, frame->bytes + E1000_TAG_AT,
            frame->length - E1000_TAG_AT);
    frame->length += E1000_TAG_BYTES;
    put_field(*frame, E1000_TAG_AT, 2, nic->registers[E1000_VET]);
    put_field(*frame, E1000_TAG_AT + 2, 2, tagged->upper >> 16);
}

// --- packets -------------------------------------------------------------------------------------

static void send_frame(struct e1000 *nic, struct frame frame, const struct packet *packet)
{
    insert_checksums(frame, packet);
    insert_tag(nic, &frame, packet);
    if (frame.length < ETH_ZLEN && e1000_has(nic, E1000_TCTL, E1000_TCTL_PSP)) {
        memset(frame.bytes + frame.length, 0, ETH_ZLEN - frame.length);
        frame.length = ETH_ZLEN;
    }
    e1000_count_frame(nic, E1000_TX, frame.bytes, frame.length);
    if (e1000_phy_loops_back(&nic->phy))
        e1000_receive(nic, frame.bytes, frame.length);
    else if (!nic->is_link_down)
        nic->wires.send(nic->wires.context, frame.length);
}

// How many frames the packet gives; 0 if it is invalid.
static size_t count_frames(const struct packet *packet)
{
    const size_t most = E1000_FRAME_BYTES_MAX - E1000_TAG_BYTES;
    size_t header = packet->context.header_bytes, step = packet->context.segment_bytes;
    if (!packet->is_segmented)
        return packet->length >= ETH_HLEN && packet->length <= most;
    if (packet->length > E1000_PACKET_BYTES_MAX || header < ETH_HLEN || header > packet->length ||
        step == 0 || (header + step > most && packet->length > most))
        return 0;
    return packet->length == header ? 1 : (packet->length - header + step - 1) / step;
}

static size_t build_frame(const struct e1000 *nic, const struct packet *packet, uint8_t *bytes)
{
    if (!packet->is_segmented) {
        memcpy(bytes, nic->packet, packet->length);
        return packet->length;
    }
    size_t header = packet->context.header_bytes, step = packet->context.segment_bytes;
    size_t at = header + nic->segments_sent * step, left = packet->length - at;
    size_t part = left < step ? left : step;
    memcpy(bytes, nic->packet, header);
    memcpy(bytes + header, nic->packet + at, part);
    adjust_headers((struct frame){bytes, header + part}, &packet->context, nic->segments_sent,
                   part == left);
    return header + part;
}

// False: the host is busy, or `*budget` frames were sent.
static bool send_packet(struct e1000 *nic, const struct packet *packet, unsigned *budget)
{
    size_t count = count_frames(packet);
    for (; nic->segments_sent < count; nic->segments_sent++, --*budget) {
        uint8_t *bytes = *budget > 0 ? nic->wires.reserve(nic->wires.context) : NULL;
        if (bytes == NULL)
            return false;
        send_frame(nic, (struct frame){bytes, build_frame(nic, packet, bytes)}, packet);
    }
    nic->segments_sent = 0;
    if (packet->is_segmented)
        e1000_count(nic, count > 0 ? E1000_TSCTC : E1000_TSCTFC);
    return true;
}

// --- the ring ------------------------------------------------------------------------------------

static void add_data(struct e1000 *nic, struct packet *packet, const struct e1000_descriptor *data)
{
    size_t length = data->lower & (is_extended(data) ? 0xfffff : 0xffff);
    if (packet->length == 0)
        packet->first = *data;
    packet->last = *data;
    if (data->address == 0)
        return;
    if (packet->length + length <= sizeof(nic->packet))
        e1000_dma_read(nic, data->address, nic->packet + packet->length, length);
    packet->length += length;
}

// Reads the next packet, or a context descriptor before it as an empty one. False: the driver has
// not yet supplied its end.
static bool gather(struct e1000 *nic, struct packet *packet)
{
    uint32_t owned = e1000_ring_owned(nic, E1000_TX);
    bool is_complete = false;
    *packet = (struct packet){.length = 0};
    while (!is_complete && packet->descriptor_count < owned) {
        struct e1000_descriptor next = e1000_ring_read(nic, E1000_TX, packet->descriptor_count++);
        if (is_context(&next))
            nic->contexts[(command_of(&next) & SEGMENT) != 0] = next;
        else
            add_data(nic, packet, &next);
        is_complete = is_context(&next) ? packet->descriptor_count == 1
                                        : (command_of(&next) & END_OF_PACKET) != 0;
    }
    packet->is_segmented =
        is_extended(&packet->first) && (command_of(&packet->first) & SEGMENT) != 0;
    memcpy(&packet->context, &nic->contexts[packet->is_segmented], sizeof(packet->context));
    return is_complete;
}

// Returns the interrupt causes.
static uint32_t complete(struct e1000 *nic, uint32_t count)
{
    uint32_t causes = 0, threshold = 8 * (nic->registers[E1000_TX + E1000_DCTL] >> 25);
    for (uint32_t i = 0; i < count; i++) {
        struct e1000_descriptor descriptor = e1000_ring_read(nic, E1000_TX, 0);
        bool reports = (command_of(&descriptor) & REPORT) != 0;
        e1000_ring_complete(nic, E1000_TX, reports ? E1000_DONE : 0);
        causes |= reports ? E1000_TXDW : 0;
    }
    uint32_t left = e1000_ring_owned(nic, E1000_TX);
    return causes | (left == 0 ? E1000_TXQE : 0) | (left < threshold ? E1000_TXD_LOW : 0);
}

void e1000_transmit(struct e1000 *nic)
{
    struct packet packet;
    uint32_t causes = 0;
    size_t descriptors = 0, bytes = 0;
    unsigned budget = FRAMES_MAX;
    while (budget > 0 && e1000_has(nic, E1000_TCTL, E1000_TCTL_EN) && gather(nic, &packet) &&
           send_packet(nic, &packet, &budget)) {
        causes |= complete(nic, packet.descriptor_count);
        descriptors += packet.descriptor_count;
        bytes += packet.length;
        if (descriptors >= DESCRIPTORS_MAX || bytes >= E1000_PACKET_BYTES_MAX)
            budget = 0;
    }
    if (causes != 0)
        e1000_raise(nic, causes);
    if (budget == 0)
        nic->wires.wake(nic->wires.context);
}
