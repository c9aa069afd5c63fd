// SPDX-License-Identifier: Apache-2.0
// The e1000 as a driver sees it. Offsets and bits are spelt out as in Intel's manual, so that a
// wrong constant in the device does not cancel itself out.
#include <linux/pci_regs.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/memory.h"
#include "hypervisor/engine/native/devices/device_state.h"
#include "hypervisor/engine/native/devices/net/e1000.h"

enum { CTRL = 0x0, STATUS = 0x8, EECD = 0x10, EERD = 0x14, MDIC = 0x20, ICR = 0xc0, IMS = 0xd0 };
enum { IMC = 0xd8, RCTL = 0x100, TCTL = 0x400, RDBAL = 0x2800, RDLEN = 0x2808, RDH = 0x2810 };
enum { RDT = 0x2818, TDBAL = 0x3800, TDLEN = 0x3808, TDH = 0x3810, TDT = 0x3818, MPC = 0x4010 };
enum { GPTC = 0x4080, GOTCL = 0x4090, ROC = 0x40ac, PTC64 = 0x40d8, TSCTFC = 0x40fc };
enum { ITR = 0xc4, RDTR = 0x2820, RADV = 0x282c, TIDV = 0x3820, TADV = 0x382c, GPRC = 0x4074 };
enum { MTA = 0x5200, RAL = 0x5400, VFTA = 0x5600 };
enum { TXDW = 1, LSC = 4, RXO = 0x40, RXT0 = 0x80, RST = 1 << 26, VME = 1 << 30 };
enum { EN = 2, UPE = 8, LPE = 0x20, BAM = 0x8000, VFE = 1 << 18, SECRC = 1 << 26, PSP = 8 };
enum { EOP = 1 << 24, IC = 1 << 26, TSE = 1 << 26, RS = 1 << 27, DEXT = 1 << 29, VLE = 1 << 30 };
enum { DATA = DEXT | 1 << 20, TCP = 1 << 24, IPV4 = 1 << 25, IXSM = 0x100, TXSM = 0x200 };

enum { MEMORY_BYTES = 4 << 20, TX_RING = 0x10000, RX_RING = 0x30000, BUFFERS = 0x40000 };
enum { PACKET = 0x100000, TX_SIZE = 4096, RX_SIZE = 16, HEADERS = 54 };

static const uint8_t mac[] = {2, 0x12, 0x34, 0x56, 0x78, 0x9a};

struct world {
    struct pci bus;
    struct guest_memory memory;
    struct e1000 nic;
    uint8_t ram[MEMORY_BYTES], log[MEMORY_BYTES / 4096 / 8], frame[E1000_FRAME_BYTES_MAX];
    size_t length, payload_bytes;
    unsigned frames, room; // the host is busy after `room` frames
    uint32_t tail;
    bool is_woken, checks_segments;
};

// --- the host ------------------------------------------------------------------------------------

static uint32_t get(const uint8_t *bytes, unsigned size)
{
    uint32_t value = 0;
    for (unsigned i = 0; i < size; i++)
        value = value << 8 | bytes[i];
    return value;
}

static uint32_t sum(const uint8_t *bytes, size_t length, uint32_t total)
{
    for (size_t i = 0; i < length; i++)
        total += (uint32_t)bytes[i] << (i % 2 == 0 ? 8 : 0);
    while (total > 0xffff)
        total = (total & 0xffff) + (total >> 16);
    return total;
}

static void check_segment(struct world *w)
{
    const uint8_t *ip = w->frame + 14, *tcp = ip + 20;
    assert_int_equal(get(ip + 2, 2), w->length - 14);
    assert_int_equal(get(ip + 4, 2), (0xfffe + w->frames) & 0xffff);
    assert_int_equal(sum(ip, 20, 0), 0xffff);
    assert_int_equal(get(tcp + 4, 4), (uint32_t)(0xffffff00 + w->payload_bytes));
    assert_int_equal(sum(tcp, w->length - 34, sum(ip + 12, 8, 6 + (uint32_t)w->length - 34)),
                     0xffff);
    assert_memory_equal(w->frame + HEADERS, w->ram + PACKET + HEADERS + w->payload_bytes,
                        w->length - HEADERS);
    w->payload_bytes += w->length - HEADERS;
}

static uint8_t *on_reserve(void *context)
{
    struct world *w = context;
    return w->frames < w->room ? w->frame : NULL;
}

static void on_send(void *context, size_t length)
{
    struct world *w = context;
    w->length = length;
    if (w->checks_segments)
        check_segment(w);
    w->frames++;
}

static void on_wake(void *context)
{
    ((struct world *)context)->is_woken = true;
}

static void work(struct world *w)
{
    while (w->is_woken) {
        w->is_woken = false;
        e1000_transmit(&w->nic);
    }
}

// --- the driver ----------------------------------------------------------------------------------

static uint32_t in(struct world *w, uint32_t offset)
{
    uint32_t value;
    assert_true(pci_read(&w->bus, pci_memory_address(&w->nic.pci) + offset, (uint8_t *)&value, 4));
    return value;
}

static void out(struct world *w, uint32_t offset, uint32_t value)
{
    assert_true(pci_write(&w->bus, pci_memory_address(&w->nic.pci) + offset, (uint8_t *)&value, 4));
}

static struct e1000_descriptor *descriptor(struct world *w, uint32_t ring, uint32_t index)
{
    return (struct e1000_descriptor *)(void *)(w->ram + ring) + index;
}

static void queue(struct world *w, uint64_t address, uint32_t lower, uint32_t upper)
{
    *descriptor(w, TX_RING, w->tail) = (struct e1000_descriptor){address, lower, upper};
    w->tail = (w->tail + 1) % TX_SIZE;
}

static void plug_in(struct world *w)
{
    memset(&w->nic, 0, sizeof(w->nic));
    pci_init(&w->bus);
    e1000_init(&w->nic, mac, &w->bus, 24, &w->memory,
               &(struct e1000_wires){on_reserve, on_send, on_wake, w});
}

static int set_up(void **state)
{
    struct world *w = *state = memory_new(sizeof(*w));
    w->memory = (struct guest_memory){.log = w->log, .log_bytes = sizeof(w->log)};
    guest_memory_add(&w->memory, &(struct guest_region){0, 0, MEMORY_BYTES, w->ram});
    w->room = UINT32_MAX;
    plug_in(w);
    w->nic.pci.config[PCI_COMMAND] |= PCI_COMMAND_MASTER;
    for (uint32_t i = 0; i < RX_SIZE; i++)
        descriptor(w, RX_RING, i)->address = BUFFERS + i * 0x4000;
    for (size_t i = 0; i < MEMORY_BYTES - PACKET; i++)
        w->ram[PACKET + i] = (uint8_t)(i % 251);
    memcpy(w->ram + PACKET, mac, sizeof(mac));
    const uint32_t writes[][2] = {{TDBAL, TX_RING}, {TDLEN, TX_SIZE * 16}, {TCTL, EN},
                                  {RDBAL, RX_RING}, {RDLEN, RX_SIZE * 16}, {RDT, RX_SIZE - 1},
                                  {RCTL, EN | BAM}};
    for (size_t i = 0; i < sizeof(writes) / sizeof(writes[0]); i++)
        out(w, writes[i][0], writes[i][1]);
    return 0;
}

static int tear_down(void **state)
{
    free(*state);
    return 0;
}

// A TCP packet whose IP identification and sequence number wrap, with FIN and PSH.
static void queue_tso(struct world *w, uint32_t payload, uint32_t mss, uint32_t piece)
{
    static const uint8_t ip[] = {0x45, 0, 0,  0, 0xff, 0xfe, 0,  0, 64, 6,
                                 0,    0, 10, 0, 0,    1,    10, 0, 0,  2};
    uint8_t *tcp = w->ram + PACKET + 34;
    uint32_t pseudo = sum(ip + 12, 8, 6), all = HEADERS + payload;
    memcpy(w->ram + PACKET + 14, ip, sizeof(ip));
    memcpy(tcp + 4, (uint8_t[]){0xff, 0xff, 0xff, 0}, 4);
    tcp[13] = 0x19;
    memcpy(tcp + 16, (uint8_t[]){(uint8_t)(pseudo >> 8), (uint8_t)pseudo}, 2);
    queue(w, 14 | 24 << 8 | 33 << 16 | UINT64_C(34) << 32 | UINT64_C(50) << 40,
          DEXT | TSE | TCP | IPV4 | payload, HEADERS << 8 | mss << 16);
    for (uint32_t at = 0; at < all; at += piece)
        queue(w, PACKET + at, DATA | TSE | (all - at > piece ? piece : (all - at) | EOP | RS),
              IXSM | TXSM);
    w->checks_segments = true;
}

static uint16_t shift_word_in(struct world *w, unsigned address)
{
    enum { SK = 1, CS = 2, DI = 4, DO = 8, REQ = 0x40 };
    uint32_t command = 6 << 6 | address, word = 0;
    out(w, EECD, REQ);
    for (int bit = 8; bit >= -16; bit--) {
        uint32_t pins = REQ | CS | (bit >= 0 && (command >> bit & 1) != 0 ? DI : 0);
        out(w, EECD, pins);
        out(w, EECD, pins | SK);
        word = word << 1 | ((in(w, EECD) & DO) != 0);
    }
    return (uint16_t)word;
}

static uint32_t read_phy(struct world *w, uint32_t phy, uint32_t index)
{
    out(w, MDIC, 2 << 26 | phy << 21 | index << 16);
    return in(w, MDIC) & 0x5000ffff;
}

static bool is_stored(struct world *w, const uint8_t *frame, size_t length)
{
    uint32_t before = in(w, RDH);
    assert_true(e1000_receive(&w->nic, frame, length));
    return in(w, RDH) != before;
}

// --- cases ---------------------------------------------------------------------------------------

static void eeprom_has_the_address_and_a_checksum(void **state)
{
    struct world *w = *state;
    uint16_t total = 0;
    for (unsigned i = 0; i < 64; i++) {
        uint16_t word = shift_word_in(w, i);
        out(w, EERD, i << 8 | 1);
        assert_int_equal(in(w, EERD), (uint32_t)word << 16 | i << 8 | 0x10);
        total += word;
    }
    assert_int_equal(total, 0xbaba);
    assert_int_equal(shift_word_in(w, 2), 0x9a78);
}

static void resets_through_its_ports(void **state)
{
    struct world *w = *state;
    uint16_t port = (uint16_t)pci_bar_address(&w->nic.pci, 1);
    out(w, RAL, 0);
    assert_true(pci_io_write(&w->bus, port, (uint8_t *)&(uint32_t){CTRL}, 4));
    assert_true(pci_io_write(&w->bus, port + 4, (uint8_t *)&(uint32_t){RST}, 4));
    assert_int_equal(in(w, CTRL) & RST, 0);
    assert_int_equal(in(w, RCTL), 0);
    assert_int_equal(in(w, RAL), 0x56341202);
    assert_int_equal(in(w, RAL + 4), 0x80009a78);
}

static void reports_its_link(void **state)
{
    struct world *w = *state;
    assert_int_equal(read_phy(w, 1, 2), 0x10000141);
    assert_int_equal(read_phy(w, 2, 2), 0x50000000);
    out(w, MDIC, 1 << 26 | 1 << 21 | 0x1340); // restart the negotiation
    assert_int_equal(in(w, ICR), 0);
    out(w, IMS, LSC);
    assert_int_not_equal(w->bus.lines, 0);
    assert_int_equal(in(w, ICR), LSC);
    assert_int_equal(w->bus.lines, 0);
    assert_int_equal(read_phy(w, 1, 1) & 0x24, 0x24);
    e1000_set_link(&w->nic, false);
    out(w, IMC, LSC);
    assert_int_equal(w->bus.lines, 0);
    assert_int_equal(in(w, ICR), LSC);
    assert_int_equal((in(w, STATUS) & 2) | (read_phy(w, 1, 1) & 0x24), 0);
    queue(w, PACKET, 60 | EOP | RS, 0);
    out(w, TDT, w->tail);
    assert_int_equal(in(w, TDH), 1);
    assert_int_equal(w->frames, 0);
}

static void sends_legacy_packets(void **state)
{
    struct world *w = *state;
    out(w, CTRL, VME);
    out(w, TCTL, EN | PSP);
    memset(w->ram + PACKET + 40, 0, 2);
    queue(w, PACKET, 20, 0);
    out(w, TDT, w->tail);
    assert_int_equal(w->frames, 0);
    queue(w, PACKET + 20, 25 | 40 << 16 | EOP | RS | IC | VLE, 34 << 8 | 0x2014 << 16);
    out(w, TDT, w->tail);
    assert_int_equal(w->length, 60);
    assert_int_equal(get(w->frame + 12, 4), 0x81002014);
    assert_int_equal(sum(w->frame + 38, 11, 0), 0xffff);
    assert_int_equal(descriptor(w, TX_RING, 0)->upper & 1, 0);
    assert_int_equal(descriptor(w, TX_RING, 1)->upper & 1, 1);
    assert_int_equal(in(w, ICR) & TXDW, TXDW);
    assert_int_equal(in(w, GOTCL), 64);
    assert_int_equal(in(w, PTC64), 1);
    assert_int_equal(in(w, GPTC), 1);
    assert_int_equal(in(w, GPTC), 0);
}

static void segments_the_largest_packet_in_the_longest_chain(void **state)
{
    struct world *w = *state;
    queue_tso(w, 0xfffff, 1460, 257);
    assert_true(w->tail > TX_SIZE - 20);
    out(w, TDT, w->tail);
    assert_true(w->frames < 200); // the rest is left to the machine's thread
    assert_int_equal(w->frame[47], 0x10);
    work(w);
    assert_int_equal(w->payload_bytes, 0xfffff);
    assert_int_equal(w->frame[47], 0x19);
    assert_int_equal(in(w, TDH), w->tail);
}

static void drops_what_cannot_be_segmented(void **state)
{
    struct world *w = *state;
    queue_tso(w, 3000, 0, 4096);
    queue_tso(w, 40000, 0xffff, 4096);
    out(w, TDT, w->tail);
    assert_int_equal(w->frames, 0);
    assert_int_equal(in(w, TSCTFC), 2);
    assert_int_equal(in(w, TDH), w->tail);
}

// Windows does not reload one context after it has used the other.
static void keeps_both_contexts(void **state)
{
    struct world *w = *state;
    queue_tso(w, 3000, 1000, 4096);
    struct e1000_descriptor data = *descriptor(w, TX_RING, --w->tail);
    queue(w, UINT64_C(54) << 32 | UINT64_C(60) << 40, DEXT, 0);
    queue(w, data.address, data.lower, data.upper);
    out(w, TDT, w->tail);
    assert_int_equal(w->frames, 3);
}

static void continues_a_packet_after_a_migration(void **state)
{
    static uint8_t bytes[8192];
    struct world *w = *state;
    struct device_state saved = {bytes, sizeof(bytes), 0, false, false};
    w->room = 7;
    out(w, IMS, RXT0);
    assert_true(is_stored(w, w->ram + PACKET, 60));
    queue_tso(w, 65000, 1448, 4096);
    out(w, TDT, w->tail);
    e1000_state(&w->nic, &saved);
    plug_in(w);
    struct device_state loaded = {bytes, saved.length, 0, true, false};
    e1000_state(&w->nic, &loaded);
    assert_false(saved.is_cut || loaded.is_cut);
    assert_int_not_equal(w->bus.lines, 0);
    w->room = UINT32_MAX;
    work(w);
    assert_int_equal(w->payload_bytes, 65000);
}

static void filters_addresses_and_vlans(void **state)
{
    struct world *w = *state;
    uint8_t frame[64] = {2, 0, 0, 0, 0, 1};
    assert_false(is_stored(w, frame, 42));
    out(w, RAL + 15 * 8, 2);
    out(w, RAL + 15 * 8 + 4, 0x80000100);
    assert_true(is_stored(w, frame, 42));
    assert_int_equal(descriptor(w, RX_RING, 0)->lower, 64); // padded, with its FCS
    memcpy(frame, (uint8_t[]){1, 0, 0x5e, 0, 0x9a, 0xbc}, 6);
    assert_false(is_stored(w, frame, 60));
    out(w, MTA + 0xbc9 / 32 * 4, 1 << 0xbc9 % 32);
    assert_true(is_stored(w, frame, 60));
    memset(frame, 0xff, 6);
    memcpy(frame + 12, (uint8_t[]){0x81, 0, 0x20, 0x21, 8, 6}, 6);
    out(w, CTRL, VME);
    out(w, RCTL, EN | BAM | VFE | SECRC);
    assert_false(is_stored(w, frame, 64));
    out(w, VFTA + 4, 2);
    assert_true(is_stored(w, frame, 64));
    assert_int_equal(descriptor(w, RX_RING, 2)->lower, 60);
    assert_int_equal(descriptor(w, RX_RING, 2)->upper, 0x2021000f);
    assert_int_equal(get(w->ram + BUFFERS + 0x8000 + 12, 2), 0x0806);
}

static void spreads_jumbo_frames_and_logs_its_writes(void **state)
{
    struct world *w = *state;
    assert_false(is_stored(w, w->ram + PACKET, 1519));
    assert_int_equal(in(w, ROC), 1);
    out(w, RCTL, EN | LPE);
    assert_true(is_stored(w, w->ram + PACKET, 16380));
    for (uint32_t i = 0; i < 8; i++) {
        size_t page = (BUFFERS + i * 0x4000) / 4096;
        assert_int_equal(descriptor(w, RX_RING, i)->upper & 3, i < 7 ? 1 : 3);
        assert_memory_equal(w->ram + page * 4096, w->ram + PACKET + (size_t)i * 2048, 2044);
        assert_true(w->log[page / 8] >> page % 8 & 1);
    }
    assert_true(w->log[RX_RING / 4096 / 8] & 1);
}

static void waits_for_descriptors(void **state)
{
    struct world *w = *state;
    out(w, RCTL, EN | LPE | UPE);
    out(w, RDT, 1);
    w->is_woken = false;
    assert_false(e1000_receive(&w->nic, w->ram + PACKET, 3000));
    out(w, RDT, 15);
    assert_true(w->is_woken);
    w->nic.pci.config[PCI_COMMAND] ^= PCI_COMMAND_MASTER;
    assert_false(e1000_receive(&w->nic, w->ram + PACKET, 3000));
    w->nic.pci.config[PCI_COMMAND] ^= PCI_COMMAND_MASTER;
    out(w, RCTL, EN | LPE | 3 << 16); // the whole ring of 256-byte buffers is too small
    assert_false(is_stored(w, w->ram + PACKET, 9000));
    assert_int_equal(in(w, MPC), 1);
    assert_int_equal(in(w, ICR), RXO);
}

// The head starts at the last of 65,528 descriptors, and all but one are handed over at once.
static void wraps_around_the_largest_rings(void **state)
{
    enum { SIZE = 0xfff80 / 16, TX = 0x200000, RX = 0x300000 };
    struct world *w = *state;
    for (uint32_t i = 0; i < SIZE; i++) {
        *descriptor(w, TX, i) = (struct e1000_descriptor){PACKET, 60 | EOP | RS, 0};
        *descriptor(w, RX, i) = (struct e1000_descriptor){BUFFERS, 0, 0};
    }
    const uint32_t writes[][2] = {
        {TCTL, 0},   {TDBAL, TX},         {TDLEN, UINT32_MAX}, {TDH, SIZE - 1}, {TDT, SIZE - 2},
        {RDBAL, RX}, {RDLEN, UINT32_MAX}, {RDH, SIZE - 1},     {RDT, SIZE - 2}, {TCTL, EN}};
    for (size_t i = 0; i < sizeof(writes) / sizeof(writes[0]); i++)
        out(w, writes[i][0], writes[i][1]);
    assert_in_range(w->frames, 1, 200);
    work(w);
    assert_int_equal(w->frames, SIZE - 1);
    for (uint32_t i = 0; i < SIZE; i++)
        assert_int_equal(e1000_receive(&w->nic, w->ram + PACKET, 60), i < SIZE - 1);
    assert_int_equal(in(w, GPRC), SIZE - 1);
    for (uint32_t i = 0; i < SIZE; i++) {
        assert_int_equal(descriptor(w, TX, i)->upper & 1, i != SIZE - 2);
        assert_int_equal(descriptor(w, RX, i)->upper & 1, i != SIZE - 2);
    }
}

// One byte of payload in each segment, and as much as fits into the largest frame.
static void segments_at_both_extremes(void **state)
{
    enum { LARGEST = 16384 - 4 - HEADERS };
    struct world *w = *state;
    queue_tso(w, 1000, 1, 4096);
    out(w, TDT, w->tail);
    work(w);
    assert_int_equal(w->frames, 1000);
    w->payload_bytes = w->frames = 0;
    queue_tso(w, 3 * LARGEST, LARGEST, 4096);
    out(w, TDT, w->tail);
    assert_int_equal(w->frames, 3);
    assert_int_equal(w->payload_bytes, 3 * LARGEST);
}

// The timers keep their 16 bits, and no value loses or delays an interrupt.
static void interrupts_with_any_delay(void **state)
{
    static const uint32_t timers[] = {ITR, RDTR, RADV, TIDV, TADV}, values[] = {0, 1, UINT32_MAX};
    const uint32_t delayed = UINT32_C(1) << 31; // IDE
    struct world *w = *state;
    out(w, IMS, TXDW | RXT0);
    for (size_t i = 0; i < sizeof(values) / sizeof(values[0]); i++) {
        for (size_t j = 0; j < sizeof(timers) / sizeof(timers[0]); j++) {
            out(w, timers[j], values[i]);
            assert_int_equal(in(w, timers[j]), values[i] & 0xffff);
        }
        queue(w, PACKET, 60 | EOP | RS | delayed, 0);
        out(w, TDT, w->tail);
        assert_int_not_equal(w->bus.lines, 0);
        assert_int_equal(in(w, ICR) & TXDW, TXDW);
        assert_true(is_stored(w, w->ram + PACKET, 60));
        assert_int_not_equal(w->bus.lines, 0);
        assert_int_equal(in(w, ICR) & RXT0, RXT0);
    }
}

static void address_registers_drop_their_reserved_bits(void **state)
{
    struct world *w = *state;
    for (uint32_t at = RAL; at < RAL + 16 * 8; at += 4) {
        out(w, at, UINT32_MAX);
        assert_int_equal(in(w, at), at % 8 == 0 ? UINT32_MAX : 0x8003ffff);
    }
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(eeprom_has_the_address_and_a_checksum),
        CASE(resets_through_its_ports),
        CASE(reports_its_link),
        CASE(sends_legacy_packets),
        CASE(segments_the_largest_packet_in_the_longest_chain),
        CASE(drops_what_cannot_be_segmented),
        CASE(keeps_both_contexts),
        CASE(continues_a_packet_after_a_migration),
        CASE(filters_addresses_and_vlans),
        CASE(spreads_jumbo_frames_and_logs_its_writes),
        CASE(waits_for_descriptors),
        CASE(wraps_around_the_largest_rings),
        CASE(segments_at_both_extremes),
        CASE(interrupts_with_any_delay),
        CASE(address_registers_drop_their_reserved_bits),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
