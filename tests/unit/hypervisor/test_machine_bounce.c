// SPDX-License-Identifier: Apache-2.0
// A bounce region between a guest's driver and the ring code of lunfsd.
#include <linux/virtio_blk.h>
#include <linux/virtio_config.h>
#include <linux/virtio_ids.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

#include <cmocka.h>

#include "hypervisor/engine/native/devices/vhost/bounce.h"
#include "hypervisor/engine/native/devices/virtio/vhost_ring.h"
#include "tests/unit/hypervisor/guest_driver.h"

enum { PAGE = GUEST_RAM_PAGE_BYTES, HEADER = 16, BUFFER = 1 << 20, QUEUES = 2 };

static struct guest_driver driver;
static struct virtio_pci device;
static struct bounce *bounce;
static int news;
static struct guest_memory its_memory;
static struct virtio_ring its_rings[QUEUES];

static bool on_start(void *context, uint64_t features, const struct virtio_queue *queues,
                     unsigned count)
{
    struct virtio_ring_place place;
    (void)context, (void)queues;
    bounce = bounce_new(&device, &driver.ram, news);
    vhost_ring_view_memory(&bounce->region, &its_memory);
    for (unsigned i = 0; i < count; i++) {
        assert_true(vhost_ring_find_place(&bounce->region, &bounce->shadows[i],
                                          bounce_features(features), &place));
        assert_true(virtio_ring_open(&its_rings[i], &its_memory, &place));
    }
    return true;
}

static void on_stop(void *context)
{
    (void)context;
    bounce_collect(bounce);
    bounce_free(bounce);
}

static int set_up(void **state)
{
    static const struct virtio_work work = {.start = on_start, .stop = on_stop};
    (void)state;
    news = epoll_create1(0);
    guest_driver_init(&driver);
    guest_ram_add_spare(&driver.ram);
    return !virtio_pci_init(&device, &driver.place,
                            &(struct virtio_kind){.id = VIRTIO_ID_BLOCK,
                                                  .features = 1 << VIRTIO_RING_F_INDIRECT_DESC,
                                                  .queue_count = QUEUES},
                            &work) ||
           !guest_driver_start(&driver, 0, QUEUES);
}

static int tear_down(void **state)
{
    (void)state;
    virtio_pci_deinit(&device);
    guest_driver_deinit(&driver);
    return close(news);
}

static void ask(unsigned queue, uint32_t answer_bytes)
{
    const struct guest_buffer buffers[] = {{BUFFER, HEADER, false},
                                           {GUEST_RAM_HIGH_BEGIN, answer_bytes, true}};
    guest_driver_send(&driver, queue, buffers, 2);
    bounce_work(bounce);
}

// False: lunfsd finds no request.
static bool answer(unsigned queue)
{
    struct virtio_chain chain;
    if (!virtio_ring_take(&its_rings[queue], &chain))
        return false;
    assert_memory_equal(chain.vectors[0].iov_base, driver.ram.bytes + BUFFER,
                        chain.vectors[0].iov_len);
    assert_int_equal(((uintptr_t)chain.vectors[0].iov_base + HEADER) % PAGE, 0);
    assert_int_equal((uintptr_t)chain.vectors[1].iov_base % PAGE, 0);
    memset(chain.vectors[1].iov_base, 'a', chain.vectors[1].iov_len);
    virtio_ring_give(&its_rings[queue], chain.head, (uint32_t)chain.vectors[1].iov_len);
    virtio_ring_publish(&its_rings[queue]);
    bounce_work(bounce);
    return true;
}

// The log begins while the request is under way.
static void test_both_ways_are_copied_and_logged(void **state)
{
    static uint8_t log[GUEST_DRIVER_MEMORY_BYTES / PAGE / 8];
    const struct guest_buffer buffers[] = {{BUFFER, 5, false},
                                           {BUFFER + 5, 9000, false},
                                           {2 * BUFFER, 2, true},
                                           {2 * BUFFER + 3, 1, true}};
    (void)state;
    for (unsigned i = 0; i < 9005; i++)
        driver.ram.bytes[BUFFER + i] = (uint8_t)(i % 251);
    guest_driver_send(&driver, 1, buffers, 4);
    bounce_work(bounce);
    driver.ram.log = (struct guest_ram_log){log, sizeof(log), -1, NULL};
    vhost_ring_view_memory(&driver.ram, &bounce->memory);
    assert_true(answer(1));
    assert_int_equal(guest_driver_take(&driver, 1), 3);
    assert_memory_equal(driver.ram.bytes + 2 * BUFFER, "aa\0a", 5);
    assert_int_equal(log[2 * BUFFER / PAGE / 8], 1);
}

static void test_a_large_request_goes_alone_and_in_its_turn(void **state)
{
    (void)state;
    ask(0, 1);
    ask(1, BOUNCE_WINDOW_PAGES * PAGE);
    ask(0, 2);
    assert_false(answer(1));
    assert_true(answer(0));
    assert_false(answer(0));
    assert_true(answer(1));
    assert_true(answer(0));
    assert_int_equal(guest_driver_take(&driver, 1), BOUNCE_WINDOW_PAGES * PAGE);
    assert_int_equal(driver.ram.bytes[driver.ram.length - 1], 'a');
}

// As viostor sends it: a header, 511 pages and the status, in one indirect table.
static void test_a_chain_of_513_descriptors_is_copied(void **state)
{
    enum { COUNT = 513, TABLE = BUFFER + PAGE, DESCRIPTORS = 0x10000 };
    struct vring_desc *table = (struct vring_desc *)(driver.ram.bytes + TABLE);
    (void)state;
    table[0] = (struct vring_desc){BUFFER, HEADER, VRING_DESC_F_NEXT, 1};
    for (unsigned i = 1; i < COUNT; i++)
        table[i] = (struct vring_desc){GUEST_RAM_HIGH_BEGIN + 2 * PAGE * i, PAGE,
                                       VRING_DESC_F_NEXT | VRING_DESC_F_WRITE, (uint16_t)(i + 1)};
    table[COUNT - 1] = (struct vring_desc){2 * BUFFER, 1, VRING_DESC_F_WRITE, 0};
    assert_true(guest_driver_start(&driver, 1 << VIRTIO_RING_F_INDIRECT_DESC, QUEUES));
    guest_driver_send(&driver, 0, &(struct guest_buffer){TABLE, COUNT * sizeof(*table), false}, 1);
    ((struct vring_desc *)(driver.ram.bytes + DESCRIPTORS))->flags = VRING_DESC_F_INDIRECT;
    bounce_work(bounce);
    assert_true(answer(0));
    assert_int_equal(guest_driver_take(&driver, 0), 511 * PAGE + 1);
    assert_memory_equal(guest_ram_at(&driver.ram, table[511].addr + PAGE - 1, 2), "a", 2);
    assert_int_equal(driver.ram.bytes[2 * BUFFER], 'a');
}

static void test_what_was_not_taken_comes_again_after_a_rest(void **state)
{
    (void)state;
    ask(0, 1);
    ask(0, 2);
    assert_true(answer(0));
    virtio_pci_rest(&device);
    virtio_pci_wake(&device);
    bounce_work(bounce);
    assert_true(answer(0));
    assert_false(answer(0));
    assert_int_equal(guest_driver_take(&driver, 0), 1);
    assert_int_equal(guest_driver_take(&driver, 0), 2);
}

static void test_nonsense_stops_the_device(void **state)
{
    const struct guest_buffer requests[][2] = {
        {{BUFFER, HEADER - 1, false}, {BUFFER, 1, true}},
        {{BUFFER, HEADER, false}, {BUFFER, 1, false}},
        {{BUFFER, HEADER, false}, {BUFFER, UINT32_MAX, true}}};
    (void)state;
    for (size_t i = 0; i < sizeof(requests) / sizeof(requests[0]); i++) {
        assert_true(guest_driver_start(&driver, 0, QUEUES));
        guest_driver_send(&driver, 0, requests[i], 2);
        ask(0, 1);
        assert_false(answer(0));
        assert_true(device.status & VIRTIO_CONFIG_S_NEEDS_RESET);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_both_ways_are_copied_and_logged, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_a_large_request_goes_alone_and_in_its_turn, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(test_a_chain_of_513_descriptors_is_copied, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(test_what_was_not_taken_comes_again_after_a_rest, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(test_nonsense_stops_the_device, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
