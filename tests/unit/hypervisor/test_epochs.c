// SPDX-License-Identifier: Apache-2.0
// The parts of fault tolerance that need no guest: the gate, held frames, the
// length of epochs, and a standby whose link breaks anywhere.
#include <linux/virtio_net.h>
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/host/socket_files.h"
#include "base/text.h"
#include "hypervisor/engine/native/devices/device_state.h"
#include "hypervisor/engine/native/devices/net/frame_port.h"
#include "hypervisor/engine/native/devices/net/nic.h"
#include "hypervisor/engine/native/devices/vhost/ring_relay.h"
#include "hypervisor/engine/native/devices/virtio/virtio_rng.h"
#include "hypervisor/engine/native/machine/checkpoint.h"
#include "hypervisor/engine/native/machine/epoch_pace.h"
#include "hypervisor/engine/native/machine/hot_pages.h"
#include "hypervisor/engine/native/moving/following.h"
#include "hypervisor/engine/native/moving/page_changes.h"
#include "tests/unit/hypervisor/guest_driver.h"

enum { PAGE = GUEST_RAM_PAGE_BYTES, HEADER = FRAME_PORT_HEADER_BYTES, BUFFER = 0x100000 };
static const uint64_t ms = 1000000;

static void confirm_all(struct output_gate *gate)
{
    assert_true(output_gate_confirm(gate, output_gate_seal(gate)));
}

static void only_the_last_sealed_epoch_is_confirmed(void **state)
{
    struct output_gate gate = {0};
    (void)state;
    output_gate_close(&gate);
    uint64_t stamp = output_gate_stamp(&gate);
    assert_false(output_gate_confirm(&gate, stamp));
    assert_int_equal(output_gate_seal(&gate), stamp);
    assert_false(output_gate_confirm(&gate, stamp + 1) || output_gate_lets(&gate, stamp));
    assert_true(output_gate_confirm(&gate, stamp) && output_gate_lets(&gate, stamp));
    assert_false(output_gate_confirm(&gate, stamp));
    stamp = output_gate_stamp(&gate);
    output_gate_open(&gate);
    output_gate_close(&gate);
    assert_true(output_gate_lets(&gate, stamp));
    assert_false(output_gate_lets(&gate, output_gate_stamp(&gate)));
}

// A checkpoint at time 0 that is confirmed after so long.
static uint64_t quiet_ms_after(uint64_t commit_ms)
{
    struct epoch_pace pace = {.began_ns = 0};
    epoch_pace_begin(&pace, 0, 0);
    epoch_pace_confirm(&pace, commit_ms * ms, 0);
    assert_int_equal(epoch_pace_due_ns(&pace, true), 0);
    return epoch_pace_due_ns(&pace, false) / ms;
}

static void a_quiet_epoch_is_as_long_as_its_checkpoint_is_costly(void **state)
{
    (void)state;
    assert_int_equal(quiet_ms_after(1), 500);
    assert_int_equal(quiet_ms_after(100), 2000);
    assert_int_equal(quiet_ms_after(5000), 20000);
}

static void a_slow_link_gets_smaller_checkpoints(void **state)
{
    const uint64_t gib = 1 << 30, commits_ms[] = {9000, 3999, 500},
                   limits[] = {gib / 4, gib / 2, gib};
    struct epoch_pace pace = {.began_ns = 0};
    (void)state;
    for (size_t i = 0; i < 3; i++) {
        epoch_pace_confirm(&pace, commits_ms[i] * ms, gib);
        assert_int_equal(epoch_pace_dirty_limit(&pace, 64 * gib), limits[i]);
    }
}

static void output_leaves_at_once_until_pauses_take_a_fifth(void **state)
{
    const uint64_t first_ns = 9000 * ms, count = 10000;
    struct epoch_pace pace = {.began_ns = 0};
    uint64_t now_ns = first_ns;
    (void)state;
    for (uint64_t i = 0; i < count; i++) {
        epoch_pace_begin(&pace, now_ns += ms, ms);
        uint64_t due_ns = epoch_pace_due_ns(&pace, true);
        assert_true(i >= 20 || due_ns <= now_ns);
        now_ns = due_ns > now_ns ? due_ns : now_ns;
    }
    assert_in_range((now_ns - first_ns) / ms, 5 * count - EPOCH_CREDIT_MS, 5 * count);
    epoch_pace_begin(&pace, now_ns, 900 * ms);
    assert_int_equal(epoch_pace_due_ns(&pace, true), epoch_pace_limit_ns(&pace));
}

// KVM's log, of which a bit that is not cleared is there again in the next epoch.
static void only_pages_that_are_written_again_stay_writable(void **state)
{
    enum { BUSY = 1, ONCE = 2, PERIODS = 4, EPOCHS_BUSY = PERIODS * HOT_PAGES_EPOCHS };
    (void)state;
    for (uint64_t every = 1; every <= 5; every++) {
        struct hot_pages hot = {0};
        uint64_t log = ONCE, epoch = 0, exit_count = 0;
        for (; epoch < EPOCHS_BUSY; epoch++) {
            exit_count += epoch % every == 0 && (log & BUSY) == 0;
            log |= epoch % every == 0 ? BUSY : 0;
            log &= ~hot_pages_sift(&hot, 0, epoch, log);
            assert_int_equal(log & ONCE, 0);
        }
        assert_int_equal(exit_count, 1 + PERIODS);
        assert_int_equal(hot_pages_sift(&hot, 0, epoch, log), BUSY);
    }
}

// --- frames --------------------------------------------------------------------------------------

static void send_frame(struct frame_port *port, uint8_t mark, size_t length)
{
    uint8_t *frame = frame_port_reserve(port);
    assert_non_null(frame);
    memset(frame - HEADER, mark, HEADER + length);
    frame_port_send(port, length);
}

// The first byte of its header; -1: there is none.
static int next_frame(int host)
{
    uint8_t bytes[100];
    return recv(host, bytes, sizeof(bytes), MSG_DONTWAIT) > 0 ? bytes[0] : -1;
}

static void frames_wait_with_their_offloads_and_in_order(void **state)
{
    struct output_gate gate = {0};
    int pair[2];
    (void)state;
    assert_int_equal(socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_NONBLOCK, 0, pair), 0);
    struct frame_port *port = frame_port_new(pair[0], false, &gate);
    port->has_offloads = true;
    output_gate_close(&gate);
    send_frame(port, 1, 60);
    uint64_t sealed = output_gate_seal(&gate);
    send_frame(port, 2, 60);
    assert_int_equal(next_frame(pair[1]), -1);
    output_gate_confirm(&gate, sealed);
    frame_port_reserve(port);
    assert_int_equal(next_frame(pair[1]), 1);
    assert_int_equal(next_frame(pair[1]), -1);
    output_gate_open(&gate);
    send_frame(port, 3, 60);
    assert_int_equal(next_frame(pair[1]), 2);
    assert_int_equal(next_frame(pair[1]), 3);

    output_gate_close(&gate);
    unsigned count = 0;
    for (; frame_port_reserve(port) != NULL; count++)
        send_frame(port, 4, FRAME_PORT_BYTES_MAX);
    assert_int_equal(count, HELD_OUTPUT_BYTES_MAX >> 16);
    frame_port_free(port);
    close(pair[0]);
    close(pair[1]);
}

static void offer_buffer(struct guest_driver *driver, struct nic *nic, unsigned index)
{
    guest_driver_send(driver, 0, &(struct guest_buffer){BUFFER + index * 100, 100, true}, 1);
    while (poll(&(struct pollfd){nic->news, POLLIN, 0}, 1, 0) == 1)
        nic_work(nic);
}

// A checkpoint between two of its buffers must not count the first as used.
static void a_large_frame_waits_for_all_its_buffers(void **state)
{
    static uint8_t bytes[4096];
    uint8_t frame[4 + 238] = {0, 0, 0, 238};
    struct guest_driver driver;
    int pair[2];
    TEXT(why, 200);
    (void)state;
    guest_driver_init(&driver);
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair), 0);
    struct nic *nic = nic_new(&(struct card_options){.mac = {2}}, false,
                              &(struct card_files){1, {pair[0]}, {-1}, 0}, &driver.place, &why);
    struct virtio_pci *pci = &nic->virtio->served.pci;
    pci->offered |= 1 << VIRTIO_NET_F_MRG_RXBUF;
    output_gate_close(&driver.gate);
    assert_true(guest_driver_start(&driver, 1 << VIRTIO_NET_F_MRG_RXBUF, 2));
    memset(frame + 4, 'f', 238);
    assert_int_equal(write(pair[1], frame, sizeof(frame)), sizeof(frame));
    offer_buffer(&driver, nic, 0);
    offer_buffer(&driver, nic, 1);
    nic_state(nic, &(struct device_state){.bytes = bytes, .capacity = sizeof(bytes)});
    assert_int_equal(pci->queues[0].next, 0);
    assert_int_equal(guest_driver_take(&driver, 0), -1);
    offer_buffer(&driver, nic, 2);
    assert_int_equal(guest_driver_take(&driver, 0), 100);
    assert_int_equal(guest_driver_take(&driver, 0), 100);
    assert_int_equal(guest_driver_take(&driver, 0), 50);
    assert_memory_equal(driver.ram.bytes + BUFFER, "\0\0\0\0\0\0\0\0\0\0\3\0", HEADER);
    assert_memory_equal(driver.ram.bytes + BUFFER + HEADER, frame + 4, 238);
    nic_state(nic, &(struct device_state){.bytes = bytes, .capacity = sizeof(bytes)});
    assert_int_equal(pci->queues[0].next, 3);
    nic_free(nic);
    close(pair[1]);
    guest_driver_deinit(&driver);
}

// --- vsock ---------------------------------------------------------------------------------------

// Any device will do as the owner of the queue, because nothing serves it.
static void a_relay_holds_packets_and_logs_the_buffers_that_were_used(void **state)
{
    static uint8_t log[GUEST_DRIVER_MEMORY_BYTES / PAGE / 8];
    const uint8_t *logged = &log[BUFFER / PAGE / 8];
    struct guest_driver driver;
    struct virtio_rng rng;
    (void)state;
    guest_driver_init(&driver);
    assert_true(virtio_rng_init(&rng, &driver.place) && guest_driver_start(&driver, 0, 1));
    driver.ram.log = (struct guest_ram_log){log, sizeof(log), -1, NULL};
    output_gate_close(&driver.gate);
    struct ring_relay *relay = ring_relay_new(&rng.served.pci, &driver.ram, 0, true);
    for (unsigned i = 0; i < GUEST_DRIVER_RING_SIZE + 2; i++) {
        uint16_t head =
            guest_driver_send(&driver, 0, &(struct guest_buffer){BUFFER + i * PAGE, 9, true}, 1);
        ring_relay_work(relay);
        assert_int_equal(relay->copy.index, i);
        confirm_all(&driver.gate);
        ring_relay_work(relay);
        assert_int_equal(relay->copy.index, i + 1);
        assert_int_equal(relay->copy.heads[i % GUEST_DRIVER_RING_SIZE], head);
    }
    assert_memory_equal(logged, "\x03\0", 2);
    ring_relay_mark(relay, GUEST_DRIVER_RING_SIZE + 1);
    assert_memory_equal(logged, "\xff\x01", 2);
    ring_relay_free(relay);
    virtio_served_deinit(&rng.served);
    guest_driver_deinit(&driver);
}

// --- a standby -----------------------------------------------------------------------------------

enum { MEMORY_PAGES = 512, EPOCHS = 3 };

// Page 0 and the state have the epoch's number, and so has the page with that number. A page of a
// cache is a twin of page 0.
static void send_epoch(struct change_sender *sender, uint8_t epoch)
{
    static uint8_t bytes[PAGE];
    struct section_stream stream;
    struct checkpoint state = {.state = bytes, .state_end = PAGE};
    const struct checkpoint_wire wire = {.epoch = le64_make(epoch), .state_bytes = le64_make(PAGE)};
    TEXT(why, 100);
    const struct twin_wire twin = {le64_make(MEMORY_PAGES + checkpoint_cache_page(0)),
                                   le64_make(0)};
    assert_true(section_say(sender->to, "beat") &&
                section_put(sender->to, "twins", &twin, sizeof(twin)));
    memset(bytes, epoch, PAGE);
    assert_true(change_sender_add(sender, 0, bytes, NULL) && change_sender_flush(sender));
    assert_true(change_sender_add(sender, epoch, bytes, NULL) && change_sender_flush(sender));
    checkpoint_open_state(&state, &stream, &why);
    assert_true(section_put(&stream, "state", &epoch, 1) && section_say(&stream, "end"));
    section_stream_close(&stream);
    assert_true(change_sender_add(sender, MEMORY_PAGES, bytes, NULL) &&
                change_sender_flush(sender));
    assert_true(section_put(sender->to, "epoch", &wire, sizeof(wire)));
}

// Returns a file with all that a primary sends, and where each epoch ends in it.
static int record_primary(off_t ends[EPOCHS])
{
    struct section_stream to;
    struct change_sender sender;
    TEXT(why, 100);
    section_stream_open(&to, memfd_create("link", 0), "", &why);
    assert_true(section_say(&to, "cards"));
    change_sender_init(&sender, &to, false);
    for (unsigned epoch = 1; epoch <= EPOCHS; epoch++) {
        send_epoch(&sender, (uint8_t)epoch);
        ends[epoch - 1] = lseek(to.file, 0, SEEK_CUR);
    }
    change_sender_deinit(&sender);
    int file = dup(to.file);
    section_stream_close(&to);
    return file;
}

static unsigned confirmed_count;

static ssize_t count_confirmations(struct section_stream *stream, const void *bytes, size_t length)
{
    (void)stream;
    confirmed_count += strcmp(bytes, "safe") == 0;
    return (ssize_t)length;
}

static uint8_t read_cache(struct section_stream *process)
{
    uint8_t byte = 0;
    int file = -1;
    assert_true(section_expect(process, "end") &&
                socket_files_receive(process->file, &byte, 1, &file, 1, 0));
    assert_int_equal(pread(file, &byte, 1, (off_t)(checkpoint_cache_page(0) * PAGE)), 1);
    close(file);
    return byte;
}

// The epoch of the state that the VM process was given; 0: none.
static unsigned stand_by(int link, struct remote_ram *ram)
{
    static struct arrival arrival;
    struct section_stream machine, process;
    int pair[2];
    arrival = (struct arrival){.is_live = true, .is_standby = true};
    text_init(&arrival.why, arrival.why_bytes, sizeof(arrival.why_bytes));
    lseek(link, 0, SEEK_SET);
    section_stream_open(&arrival.from, dup(link), "primary", &arrival.why);
    arrival.from.write = count_confirmations;
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, pair), 0);
    section_stream_open(&machine, pair[0], "", &arrival.why);
    section_stream_open(&process, pair[1], "", &arrival.why);
    assert_true(section_say(&process, "fits") && section_say(&process, "loaded"));
    assert_true(section_expect(&arrival.from, "cards"));
    bool is_loaded = following_run(&arrival, &machine, ram);
    assert_true(!is_loaded ||
                (section_expect(&process, "cards") && section_expect(&process, "state")));
    unsigned epoch = is_loaded ? process.bytes[0] : 0;
    assert_true(!is_loaded || read_cache(&process) == epoch);
    section_stream_close(&arrival.from);
    section_stream_close(&machine);
    section_stream_close(&process);
    return epoch;
}

static void a_broken_link_leaves_the_last_whole_checkpoint(void **state)
{
    off_t ends[EPOCHS];
    int link = record_primary(ends);
    (void)state;
    for (off_t length = ends[EPOCHS - 1]; length > PAGE; length -= 509) {
        struct remote_ram ram =
            remote_ram_of_file(memfd_create("ram", 0), (uint64_t)MEMORY_PAGES * PAGE);
        unsigned whole = 0;
        while (whole < EPOCHS && ends[whole] <= length)
            whole++;
        assert_int_equal(ftruncate(link, length) | ftruncate(ram.file, (off_t)ram.length), 0);
        assert_true(remote_ram_map(&ram, GUEST_PAGES_SMALL));
        confirmed_count = 0;
        assert_int_equal(stand_by(link, &ram), whole);
        assert_int_equal(confirmed_count, whole);
        for (size_t page = 0; whole > 0 && page <= EPOCHS; page++)
            assert_int_equal(ram.bytes[page * PAGE], page == 0 ? whole : page <= whole ? page : 0);
        remote_ram_close(&ram);
    }
    close(link);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_the_last_sealed_epoch_is_confirmed),
        cmocka_unit_test(a_quiet_epoch_is_as_long_as_its_checkpoint_is_costly),
        cmocka_unit_test(a_slow_link_gets_smaller_checkpoints),
        cmocka_unit_test(output_leaves_at_once_until_pauses_take_a_fifth),
        cmocka_unit_test(only_pages_that_are_written_again_stay_writable),
        cmocka_unit_test(frames_wait_with_their_offloads_and_in_order),
        cmocka_unit_test(a_large_frame_waits_for_all_its_buffers),
        cmocka_unit_test(a_relay_holds_packets_and_logs_the_buffers_that_were_used),
        cmocka_unit_test(a_broken_link_leaves_the_last_whole_checkpoint),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
