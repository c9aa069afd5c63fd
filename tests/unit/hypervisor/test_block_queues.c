// SPDX-License-Identifier: Apache-2.0
// The queues of a virtio disk that the VM process serves, between a guest's driver and a storage
// that only notes what it is asked.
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

#include "base/text.h"
#include "hypervisor/engine/native/devices/cache/block_queues.h"
#include "tests/unit/hypervisor/guest_driver.h"

enum { PAGE = GUEST_RAM_PAGE_BYTES, OUT = 1 << 20, IN = 2 << 20, FLUSH = 1 << VIRTIO_BLK_F_FLUSH };

static uint8_t buffers[BLOCK_TAGS][BLOCK_BUFFER_BYTES], dirty[GUEST_DRIVER_MEMORY_BYTES / PAGE / 8];
static struct guest_driver driver;
static struct virtio_pci device;
static struct cache_image image;
static struct block_queues queues;
static char seen_bytes[200];
static struct text seen;

static void on_submit(void *context, unsigned tag, const struct block_request *request)
{
    (void)context;
    text_add(&seen, "%u:%c%u+%u ", tag, "rwfdsz"[request->operation], (unsigned)request -> offset,
             request -> bytes);
}

static void expect_submitted(const char *wanted)
{
    block_queues_take(&queues);
    block_queues_publish(&queues);
    assert_string_equal(seen.bytes, wanted);
    text_init(&seen, seen_bytes, sizeof(seen_bytes));
}

static bool on_start(void *context, uint64_t features, const struct virtio_queue *each,
                     unsigned count)
{
    (void)context, (void)features, (void)each, (void)count;
    return block_queues_start(&queues, &driver.ram);
}

static void on_stop(void *context)
{
    (void)context;
    block_queues_stop(&queues);
}

static void on_reset(void *context)
{
    (void)context;
    cache_image_clear_queues(&image);
}

static void begin(uint64_t features)
{
    static const struct virtio_work work = {.start = on_start, .stop = on_stop, .reset = on_reset};
    const struct virtio_kind kind = {.id = VIRTIO_ID_BLOCK, .features = FLUSH, .queue_count = 1};
    text_init(&seen, seen_bytes, sizeof(seen_bytes));
    guest_driver_init(&driver);
    driver.ram.log =
        (struct guest_ram_log){memset(dirty, 0, sizeof(dirty)), sizeof(dirty), -1, NULL};
    output_gate_close(&driver.gate);
    image.is_replicated = true;
    queues = (struct block_queues){&device,
                                   &image,
                                   {(uint8_t *)buffers, on_submit, NULL},
                                   {.size_bytes = 1 << 20},
                                   .news = epoll_create1(0)};
    assert_true(virtio_pci_init(&device, &driver.place, &kind, &work) &&
                guest_driver_start(&driver, features, 1));
}

static int end(void **state)
{
    (void)state;
    virtio_pci_deinit(&device);
    guest_driver_deinit(&driver);
    cache_image_close(&image);
    return close(queues.news);
}

// Each type has its own header, which its data follows.
static void ask(uint32_t type, uint64_t sector, uint32_t out_bytes, uint32_t in_bytes)
{
    const struct virtio_blk_outhdr header = {type, 0, sector};
    const struct guest_buffer parts[] = {{OUT + type * PAGE, sizeof(header) + out_bytes, false},
                                         {IN, in_bytes + 1, true}};
    memcpy(driver.ram.bytes + parts[0].address, &header, sizeof(header));
    guest_driver_send(&driver, 0, parts, 2);
}

// What the guest then finds in its ring.
static int64_t complete(unsigned tag)
{
    block_queues_complete(&queues, tag, true);
    block_queues_publish(&queues);
    return guest_driver_take(&driver, 0);
}

static void a_long_read_comes_in_parts_and_is_logged(void **state)
{
    (void)state;
    begin(FLUSH);
    ask(VIRTIO_BLK_T_IN, 1, 0, BLOCK_BUFFER_BYTES + 512);
    expect_submitted("0:r512+524288 ");
    memset(buffers[0], 'a', BLOCK_BUFFER_BYTES);
    assert_int_equal(complete(0), -1);
    expect_submitted("0:r524800+512 ");
    buffers[0][0] = 'b';
    assert_int_equal(complete(0), BLOCK_BUFFER_BYTES + 513);
    assert_memory_equal(driver.ram.bytes + IN + BLOCK_BUFFER_BYTES - 1, "aba", 3);
    assert_int_equal(dirty[IN / PAGE / 8], UINT8_MAX);
}

static void a_driver_that_cannot_flush_gets_durable_writes(void **state)
{
    (void)state;
    begin(0);
    ask(VIRTIO_BLK_T_OUT, 0, 512, 0);
    expect_submitted("0:w0+512 ");
    assert_int_equal(complete(0), -1);
    expect_submitted("0:f0+0 ");
    assert_int_equal(complete(0), 1);
}

static void flush_and_read(void)
{
    ask(VIRTIO_BLK_T_FLUSH, 0, 0, 0);
    ask(VIRTIO_BLK_T_IN, 0, 0, 512);
    expect_submitted("0:f0+0 1:r0+512 ");
}

// A standby starts the queues in the same way. The first flush's answer is void.
static void only_the_open_requests_are_repeated(void **state)
{
    (void)state;
    begin(FLUSH);
    flush_and_read();
    assert_int_equal(complete(1), 513);
    virtio_pci_rest(&device);
    virtio_pci_wake(&device);
    ask(VIRTIO_BLK_T_GET_ID, 0, 0, 20);
    queues.is_draining = true;
    expect_submitted("");
    assert_int_equal(complete(0), -1);
    expect_submitted("0:f0+0 ");
    assert_int_equal(complete(0), 1);
    assert_false(cache_image_has_open_requests(&image));
    queues.is_draining = false;
    expect_submitted("0:s0+20 ");
    assert_true(guest_driver_start(&driver, FLUSH, 1));
    complete(0);
    expect_submitted("");
}

static void nonsense_reaches_no_cache(void **state)
{
    (void)state;
    begin(FLUSH);
    ask(VIRTIO_BLK_T_OUT, 2048, 512, 0);
    expect_submitted("");
    assert_int_equal(driver.ram.bytes[IN], VIRTIO_BLK_S_IOERR);
    guest_driver_send(&driver, 0, &(struct guest_buffer){OUT, 16, false}, 1);
    expect_submitted("");
    assert_true(device.status & VIRTIO_CONFIG_S_NEEDS_RESET);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(a_long_read_comes_in_parts_and_is_logged, end),
        cmocka_unit_test_teardown(a_driver_that_cannot_flush_gets_durable_writes, end),
        cmocka_unit_test_teardown(only_the_open_requests_are_repeated, end),
        cmocka_unit_test_teardown(nonsense_reaches_no_cache, end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
