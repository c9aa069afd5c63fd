// SPDX-License-Identifier: Apache-2.0
// The virtio NIC as a driver sees it, with the test in the place of passt.
#include <linux/virtio_net.h>
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/text.h"
#include "hypervisor/engine/native/devices/device_state.h"
#include "hypervisor/engine/native/devices/net/nic.h"
#include "tests/unit/hypervisor/guest_driver.h"

#define BIT(feature) (UINT64_C(1) << (feature))
#define CONTROLLED                                                                                 \
    (BIT(VIRTIO_NET_F_CTRL_VQ) | BIT(VIRTIO_NET_F_STATUS) | BIT(VIRTIO_NET_F_GUEST_ANNOUNCE) |     \
     BIT(VIRTIO_NET_F_CTRL_MAC_ADDR))

enum { CONFIG = 0x2000, STATUS = CONFIG + 6, PAIRS = CONFIG + 8, MTU = CONFIG + 10 };
enum { BUFFER = 0x100000, RESULT = 0x101000, HEADER = 12, FRAME = 60 };

struct world {
    struct guest_driver driver;
    struct nic *nic;
    int host;
};

static void add_nic(struct world *w, bool is_level_2, unsigned queues, unsigned mtu)
{
    const struct card_options card = {.mac = {2, 0, 0, 0, 0, 1}, .queues = queues};
    int pair[2];
    TEXT(why, 200);
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair), 0);
    w->host = pair[1];
    w->nic = nic_new(&card, is_level_2, &(struct card_files){1, {pair[0]}, {-1}, mtu},
                     &w->driver.place, &why);
    assert_non_null(w->nic);
}

static void remove_nic(struct world *w)
{
    nic_free(w->nic);
    close(w->host);
}

static void begin(struct world *w, uint64_t features, unsigned queue_count)
{
    guest_driver_init(&w->driver);
    add_nic(w, true, 2, 9000);
    assert_true(guest_driver_start(&w->driver, features, queue_count));
}

static void end(struct world *w)
{
    remove_nic(w);
    guest_driver_deinit(&w->driver);
}

static void work(struct world *w)
{
    while (poll(&(struct pollfd){w->nic->news, POLLIN, 0}, 1, 0) == 1)
        nic_work(w->nic);
}

static uint8_t command(struct world *w, unsigned queue, const uint8_t *bytes, uint32_t length)
{
    const struct guest_buffer buffers[] = {{BUFFER, length, false}, {RESULT, 1, true}};
    memcpy(guest_ram_at(&w->driver.ram, BUFFER, length), bytes, length);
    guest_driver_send(&w->driver, queue, buffers, 2);
    work(w);
    assert_int_equal(guest_driver_take(&w->driver, queue), 1);
    return *(uint8_t *)guest_ram_at(&w->driver.ram, RESULT, 1);
}

static bool reaches_host(struct world *w, unsigned queue)
{
    uint8_t bytes[100];
    guest_driver_send(&w->driver, queue, &(struct guest_buffer){BUFFER, HEADER + FRAME, false}, 1);
    work(w);
    assert_int_equal(guest_driver_take(&w->driver, queue), 0);
    return read(w->host, bytes, sizeof(bytes)) == 4 + FRAME;
}

// The frame arrives in two parts.
static bool reaches_guest(struct world *w)
{
    const uint8_t bytes[4 + FRAME] = {0, 0, 0, FRAME};
    guest_driver_send(&w->driver, 0, &(struct guest_buffer){BUFFER, 2000, true}, 1);
    assert_int_equal(write(w->host, bytes, 3), 3);
    work(w);
    assert_int_equal(write(w->host, bytes + 3, sizeof(bytes) - 3), sizeof(bytes) - 3);
    work(w);
    return guest_driver_take(&w->driver, 0) == HEADER + FRAME;
}

static void level_1_has_not_changed(void **state)
{
    static uint8_t bytes[2][4096];
    struct device_state of_nic = {bytes[0], 4096, 0, false, false},
                        of_pci = {bytes[1], 4096, 0, false, false};
    struct world w;
    (void)state;
    guest_driver_init(&w.driver);
    add_nic(&w, false, 0, 9000);
    struct virtio_pci *pci = &w.nic->virtio->served.pci;
    assert_int_equal(pci->offered, 0x130000020);
    assert_int_equal(pci->queue_count, 2);
    assert_true(guest_driver_start(&w.driver, 0, 2));
    assert_int_equal(guest_driver_read(&w.driver, STATUS, 2) | guest_driver_read(&w.driver, MTU, 2),
                     0);
    assert_true(reaches_host(&w, 1) && reaches_guest(&w));
    nic_state(w.nic, &of_nic);
    virtio_pci_state(pci, &of_pci);
    assert_int_equal(of_nic.length, of_pci.length);
    end(&w);
}

static void no_frame_passes_a_link_that_is_down(void **state)
{
    struct world w;
    (void)state;
    begin(&w, CONTROLLED, 3);
    assert_int_equal(guest_driver_read(&w.driver, STATUS, 2), VIRTIO_NET_S_LINK_UP);
    nic_set_link(w.nic, false);
    assert_int_equal(guest_driver_read(&w.driver, STATUS, 2), 0);
    assert_false(reaches_host(&w, 1));
    assert_false(reaches_guest(&w));
    nic_set_link(w.nic, true);
    work(&w);
    assert_int_equal(guest_driver_take(&w.driver, 0), -1);
    assert_true(reaches_host(&w, 1) && reaches_guest(&w));
    end(&w);
}

static void control_queue_follows_the_pairs_in_use(void **state)
{
    struct world w;
    (void)state;
    begin(&w, CONTROLLED | BIT(VIRTIO_NET_F_MQ), 5);
    assert_int_equal(guest_driver_read(&w.driver, PAIRS, 2), 2);
    assert_int_equal(command(&w, 4, (uint8_t[]){4, 0, 2, 0}, 4), VIRTIO_NET_OK);
    assert_int_equal(command(&w, 4, (uint8_t[]){4, 0, 3, 0}, 4), VIRTIO_NET_ERR);
    assert_int_equal(command(&w, 4, (uint8_t[]){4, 0, 0, 0}, 4), VIRTIO_NET_ERR);
    assert_int_equal(command(&w, 4, (uint8_t[]){4, 0, 1}, 3), VIRTIO_NET_ERR);
    assert_int_equal(command(&w, 4, (uint8_t[]){0, 0, 1}, 3), VIRTIO_NET_ERR);
    assert_true(reaches_host(&w, 3));
    assert_true(guest_driver_start(&w.driver, CONTROLLED, 3));
    assert_int_equal(command(&w, 2, (uint8_t[]){4, 0, 1, 0}, 4), VIRTIO_NET_ERR);
    end(&w);
}

// The largest MTU with a VLAN tag, in a chain as long as the ring that splits the header too.
static void carries_the_largest_frame(void **state)
{
    enum { LARGEST = 65520 + 18, PIECE = 10000, PARTS = GUEST_DRIVER_RING_SIZE };
    static uint8_t stream[4 + LARGEST + 1];
    struct guest_buffer chain[PARTS] = {{BUFFER, 5, false}};
    struct world w;
    (void)state;
    begin(&w, CONTROLLED, 3);
    uint8_t *bytes = guest_ram_at(&w.driver.ram, BUFFER, HEADER + LARGEST);
    for (uint32_t i = 0; i < HEADER + LARGEST; i++)
        bytes[i] = (uint8_t)(i % 251);
    for (uint32_t i = 1, at = 5; i < PARTS; i++, at += PIECE)
        chain[i] = (struct guest_buffer){BUFFER + at, i + 1 < PARTS ? PIECE : HEADER + LARGEST - at,
                                         false};
    guest_driver_send(&w.driver, 1, chain, PARTS);
    work(&w);
    assert_int_equal(read(w.host, stream, sizeof(stream)), 4 + LARGEST);
    assert_memory_equal(stream + 4, bytes + HEADER, LARGEST);
    memset(bytes, 0, HEADER + LARGEST);
    for (unsigned i = 0; i < PARTS; i++)
        chain[i].is_written = true;
    guest_driver_send(&w.driver, 0, chain, PARTS);
    assert_int_equal(write(w.host, stream, 4 + LARGEST), 4 + LARGEST);
    work(&w);
    assert_int_equal(guest_driver_take(&w.driver, 0), HEADER + LARGEST);
    assert_int_equal(bytes[offsetof(struct virtio_net_hdr_v1, num_buffers)], 1);
    assert_memory_equal(bytes + HEADER, stream + 4, LARGEST);
    guest_driver_send(&w.driver, 0, chain, PARTS - 1); // too short: no part of a frame arrives
    assert_int_equal(write(w.host, stream, 4 + LARGEST), 4 + LARGEST);
    work(&w);
    assert_int_equal(guest_driver_take(&w.driver, 0), 0);
    assert_true(reaches_guest(&w));
    end(&w);
}

static void reset_restores_the_address(void **state)
{
    struct world w;
    (void)state;
    begin(&w, CONTROLLED, 3);
    assert_int_equal(command(&w, 2, (uint8_t[]){1, 1, 2, 0, 0, 0, 0, 7}, 8), VIRTIO_NET_OK);
    assert_int_equal(virtio_net_mac(w.nic->virtio)[5], 7);
    assert_true(guest_driver_start(&w.driver, CONTROLLED, 3));
    assert_int_equal(guest_driver_read(&w.driver, CONFIG + 5, 1), 1);
    end(&w);
}

// The destination's bridge has a larger MTU.
static void migrate(struct world *w, bool is_link_up)
{
    static uint8_t bytes[4096];
    struct device_state saved = {bytes, sizeof(bytes), 0, false, false};
    virtio_pci_rest(&w->nic->virtio->served.pci);
    nic_state(w->nic, &saved);
    remove_nic(w);
    add_nic(w, true, 2, 9216);
    nic_set_link(w->nic, is_link_up);
    struct device_state loaded = {bytes, saved.length, 0, true, false};
    virtio_pci_rest(&w->nic->virtio->served.pci);
    nic_state(w->nic, &loaded);
    virtio_pci_wake(&w->nic->virtio->served.pci);
    assert_false(saved.is_cut || loaded.is_cut);
}

static bool takes_config_interrupt(struct world *w)
{
    eventfd_t count;
    return eventfd_read(w->nic->virtio->served.pci.config_call, &count) == 0;
}

static void migrates_and_asks_for_announcements(void **state)
{
    struct world w;
    (void)state;
    begin(&w, CONTROLLED | BIT(VIRTIO_NET_F_MQ) | BIT(VIRTIO_NET_F_MTU), 5);
    assert_int_equal(command(&w, 4, (uint8_t[]){4, 0, 2, 0}, 4), VIRTIO_NET_OK);
    migrate(&w, true);
    assert_false(takes_config_interrupt(&w));
    assert_int_equal(w.nic->virtio->active_pairs, 2);
    assert_int_equal(guest_driver_read(&w.driver, MTU, 2), 9000);
    assert_true(nic_announce(w.nic) && takes_config_interrupt(&w));
    assert_int_equal(guest_driver_read(&w.driver, STATUS, 2),
                     VIRTIO_NET_S_LINK_UP | VIRTIO_NET_S_ANNOUNCE);
    assert_int_equal(command(&w, 4, (uint8_t[]){3, 0}, 2), VIRTIO_NET_OK);
    assert_int_equal(guest_driver_read(&w.driver, STATUS, 2), VIRTIO_NET_S_LINK_UP);
    end(&w);
}

static void tells_of_a_link_that_changed_while_it_was_saved(void **state)
{
    struct world w;
    (void)state;
    begin(&w, CONTROLLED, 3);
    migrate(&w, false);
    assert_true(takes_config_interrupt(&w));
    assert_int_equal(guest_driver_read(&w.driver, STATUS, 2), 0);
    end(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(level_1_has_not_changed),
        cmocka_unit_test(no_frame_passes_a_link_that_is_down),
        cmocka_unit_test(control_queue_follows_the_pairs_in_use),
        cmocka_unit_test(carries_the_largest_frame),
        cmocka_unit_test(reset_restores_the_address),
        cmocka_unit_test(migrates_and_asks_for_announcements),
        cmocka_unit_test(tells_of_a_link_that_changed_while_it_was_saved),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
