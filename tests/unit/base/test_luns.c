// SPDX-License-Identifier: Apache-2.0
// Several LUNs as one device: what stands where, also across a seam, through both block devices;
// the labels by which LUNs are found, and what is said when one is missing or there twice.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/block/block_device_aio.h"
#include "base/block/write_log.h"
#include "base/error.h"
#include "base/random.h"
#include "fs/format/format_find.h"
#include "fs/probe/lun_find.h"
#include "fs/probe/volume_file.h"

enum { LUNS = 3, SKIP_BLOCKS = 2, TRIES = 400, TRANSFER_BLOCKS = 24 };

// Not multiples of anything: seams lie anywhere.
static const uint64_t blocks_of[LUNS] = {61, 17, 40};
enum { VOLUME_BLOCKS = 61 + 17 + 40 };

struct fixture {
    char folder[64];
    char paths[LUNS][96];
};

static void make_file(const char *path, uint64_t blocks)
{
    int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    assert_true(fd >= 0);
    assert_int_equal(ftruncate(fd, (off_t)(blocks * BLOCK_BYTES)), 0);
    close(fd);
}

static int set_up(void **state)
{
    struct fixture *fixture = calloc(1, sizeof(*fixture));
    char folder[] = "./test_luns.XXXXXX";
    assert_non_null(fixture);
    assert_non_null(mkdtemp(folder));
    strcpy(fixture->folder, folder);
    for (int i = 0; i < LUNS; i++) {
        snprintf(fixture->paths[i], sizeof(fixture->paths[i]), "%s/lun%d", folder, i);
        make_file(fixture->paths[i], blocks_of[i] + (i > 0 ? SKIP_BLOCKS : 0));
    }
    *state = fixture;
    return 0;
}

static int tear_down(void **state)
{
    struct fixture *fixture = *state;
    char path[128];
    static const char *const others[] = {"copy", "partitions"};
    for (int i = 0; i < LUNS; i++)
        unlink(fixture->paths[i]);
    for (int i = 0; i < 2; i++) {
        snprintf(path, sizeof(path), "%s/%s", fixture->folder, others[i]);
        unlink(path);
    }
    assert_int_equal(rmdir(fixture->folder), 0);
    free(fixture);
    return 0;
}

// --- what stands where -----------------------------------------------------------------------

static void test_map_cuts_at_seams(void **state)
{
    struct lun_map map;
    uint64_t on_lun, run = 100;
    (void)state;
    lun_map_init(&map, 5);
    assert_int_equal(lun_map_find(&map, 7000, &on_lun, &run), 5);
    assert_true(on_lun == 7000 && run == 100);
    lun_map_add(&map, 10000, 300, 6);
    lun_map_add(&map, 20000, 400, 7);
    run = 5000;
    assert_int_equal(lun_map_find(&map, 9000, &on_lun, &run), 5);
    assert_true(on_lun == 9000 && run == 1000);
    run = 50000;
    assert_int_equal(lun_map_find(&map, 10000, &on_lun, &run), 6);
    assert_true(on_lun == 300 && run == 10000);
    run = 50000;
    assert_int_equal(lun_map_find(&map, 20001, &on_lun, &run), 7);
    assert_true(on_lun == 401 && run == 50000);
    lun_map_drop(&map);
    run = 50000;
    assert_int_equal(lun_map_find(&map, 20001, &on_lun, &run), 6);
    assert_true(on_lun == 10301 && run == 50000);
}

// Each LUN, read by itself, has its part of the volume and nothing in front of it.
static void check_files(const struct fixture *fixture, const uint8_t *model)
{
    uint64_t start = 0;
    for (int i = 0; i < LUNS; i++) {
        size_t skip = i > 0 ? SKIP_BLOCKS : 0, bytes = blocks_of[i] * BLOCK_BYTES;
        uint8_t *found = calloc(1, bytes + skip * BLOCK_BYTES);
        int fd = open(fixture->paths[i], O_RDONLY | O_CLOEXEC);
        assert_int_equal(read(fd, found, bytes + skip * BLOCK_BYTES), bytes + skip * BLOCK_BYTES);
        close(fd);
        for (size_t at = 0; at < skip * BLOCK_BYTES; at++)
            assert_int_equal(found[at], 0);
        assert_memory_equal(found + skip * BLOCK_BYTES, model + start * BLOCK_BYTES, bytes);
        free(found);
        start += blocks_of[i];
    }
}

// As the event loop does, outside of coroutines.
struct transfer {
    struct block_request request;
    struct block_device *device;
    bool is_aio, is_done;
    int result;
};

static void on_complete(struct block_request *request, int result)
{
    struct transfer *transfer = request->context;
    transfer->result = result;
    transfer->is_done = true;
}

static int run(struct transfer *transfer, enum block_operation operation, uint64_t block,
               void *buffer, uint64_t count)
{
    transfer->request = (struct block_request){.operation = operation,
                                               .offset = block * BLOCK_BYTES,
                                               .length = count * BLOCK_BYTES,
                                               .buffer = buffer,
                                               .complete = on_complete,
                                               .context = transfer};
    transfer->is_done = false;
    block_device_submit(transfer->device, &transfer->request);
    while (!transfer->is_done) {
        struct pollfd ready = {.fd = block_device_aio_event_fd(transfer->device), .events = POLLIN};
        assert_true(transfer->is_aio && poll(&ready, 1, 30000) == 1);
        block_device_aio_reap(transfer->device);
    }
    return transfer->result;
}

static void use_at_random(struct transfer *transfer, uint8_t *model)
{
    uint8_t *buffer = block_buffer_new((size_t)TRANSFER_BLOCKS * BLOCK_BYTES);
    struct random random;
    random_init(&random, 42);
    for (int i = 0; i < TRIES; i++) {
        uint64_t count = 1 + random_below(&random, TRANSFER_BLOCKS);
        uint64_t block = random_below(&random, VOLUME_BLOCKS - count + 1);
        size_t bytes = count * BLOCK_BYTES;
        bool writes = random_one_in(&random, 2);
        if (writes)
            memset(buffer, (int)random_below(&random, 255) + 1, bytes);
        assert_int_equal(run(transfer, writes ? BLOCK_WRITE : BLOCK_READ, block, buffer, count), 0);
        if (writes)
            memcpy(model + block * BLOCK_BYTES, buffer, bytes);
        else
            assert_memory_equal(buffer, model + block * BLOCK_BYTES, bytes);
    }
    assert_int_equal(run(transfer, BLOCK_DISCARD, 50, NULL, 40), 0); // over two seams
    memset(model + 50 * BLOCK_BYTES, 0, (size_t)40 * BLOCK_BYTES);
    assert_int_equal(run(transfer, BLOCK_FLUSH, 0, NULL, 0), 0);
    free(buffer);
}

static void test_tools_device(void **state)
{
    struct fixture *fixture = *state;
    struct transfer transfer = {.is_aio = false};
    uint8_t *model = calloc(VOLUME_BLOCKS, BLOCK_BYTES);
    const unsigned flags = BLOCK_DEVICE_ALLOW_BUFFERED;
    assert_int_equal(block_device_file_open(fixture->paths[0], flags, &transfer.device), 0);
    for (uint64_t i = 1, start = blocks_of[0]; i < LUNS; start += blocks_of[i++])
        assert_int_equal(block_device_file_add(transfer.device, fixture->paths[i], flags,
                                               start * BLOCK_BYTES, SKIP_BLOCKS * BLOCK_BYTES),
                         0);
    assert_int_equal(transfer.device->size_bytes, (uint64_t)VOLUME_BLOCKS * BLOCK_BYTES);
    use_at_random(&transfer, model);
    block_device_close(transfer.device);
    check_files(fixture, model);
    free(model);
}

// LUN 1 holds what the first blocks of LUN 2 do: reads find the same before and after.
static void exchange_and_back(struct transfer *transfer, const uint8_t *model)
{
    const uint64_t first = blocks_of[0], second = blocks_of[0] + blocks_of[1];
    uint8_t *buffer = block_buffer_new(blocks_of[1] * BLOCK_BYTES);
    uint8_t *kept = block_buffer_new(blocks_of[1] * BLOCK_BYTES);
    assert_int_equal(run(transfer, BLOCK_READ, second, kept, blocks_of[1]), 0);
    memcpy(buffer, model + first * BLOCK_BYTES, blocks_of[1] * BLOCK_BYTES);
    assert_int_equal(run(transfer, BLOCK_WRITE, second, buffer, blocks_of[1]), 0);
    block_device_aio_exchange(transfer->device, 1);
    memset(buffer, 0x77, BLOCK_BYTES);
    assert_int_equal(run(transfer, BLOCK_WRITE, second, buffer, 1), 0); // to LUN 1
    assert_int_equal(run(transfer, BLOCK_READ, first, buffer, blocks_of[1]), 0);
    assert_memory_equal(buffer, model + first * BLOCK_BYTES, blocks_of[1] * BLOCK_BYTES);
    block_device_aio_exchange(transfer->device, 1);
    assert_int_equal(run(transfer, BLOCK_READ, first, buffer, 1), 0);
    assert_int_equal(buffer[0], 0x77);
    memcpy(buffer, model + first * BLOCK_BYTES, BLOCK_BYTES);
    assert_int_equal(run(transfer, BLOCK_WRITE, first, buffer, 1), 0);
    assert_int_equal(run(transfer, BLOCK_WRITE, second, kept, blocks_of[1]), 0);
    free(buffer);
    free(kept);
}

static void test_daemons_device(void **state)
{
    struct fixture *fixture = *state;
    struct transfer transfer = {.is_aio = true};
    uint8_t *model = calloc(VOLUME_BLOCKS, BLOCK_BYTES);
    const unsigned flags = BLOCK_DEVICE_ALLOW_BUFFERED;
    assert_int_equal(block_device_aio_open(fixture->paths[0], flags, &transfer.device), 0);
    for (uint64_t i = 1, start = blocks_of[0]; i < LUNS; start += blocks_of[i++]) {
        struct block_device_opened opened;
        assert_int_equal(block_device_open_path(fixture->paths[i], flags, &opened), 0);
        assert_int_equal(block_device_aio_add(transfer.device, &opened, start * BLOCK_BYTES,
                                              SKIP_BLOCKS * BLOCK_BYTES),
                         0);
    }
    use_at_random(&transfer, model);
    check_files(fixture, model);
    exchange_and_back(&transfer, model);
    close(block_device_aio_drop(transfer.device));
    assert_int_equal(transfer.device->size_bytes, (blocks_of[0] + blocks_of[1]) * BLOCK_BYTES);
    make_file(fixture->paths[1], blocks_of[1] + SKIP_BLOCKS + 5); // the last one may grow
    block_device_measure(transfer.device);
    assert_int_equal(transfer.device->size_bytes, (blocks_of[0] + blocks_of[1] + 5) * BLOCK_BYTES);
    block_device_close(transfer.device);
    free(model);
}

// --- what is written -----------------------------------------------------------------------------

enum { LOG_START = 10 * BLOCK_BYTES, LOG_BLOCKS = 1000 };

static void expect_taken(struct write_log *log, uint64_t block, uint64_t count)
{
    uint64_t offset, length;
    assert_true(write_log_take(log, &offset, &length));
    assert_int_equal(offset, LOG_START + block * BLOCK_BYTES);
    assert_int_equal(length, count * BLOCK_BYTES);
}

static void test_log_has_what_was_written(void **state)
{
    struct write_log log;
    uint64_t offset, length;
    (void)state;
    write_log_init(&log);
    write_log_note(&log, LOG_START, BLOCK_BYTES); // nobody asks
    assert_true(write_log_is_empty(&log));
    write_log_begin(&log, LOG_START, LOG_START + LOG_BLOCKS * BLOCK_BYTES);
    write_log_note(&log, 0, LOG_START);                                    // before it
    write_log_note(&log, LOG_START + LOG_BLOCKS * BLOCK_BYTES, 1);         // behind it
    write_log_note(&log, 0, LOG_START + 1);                                // into it
    write_log_note(&log, LOG_START + 3 * BLOCK_BYTES + 512, 512);          // part of a block
    write_log_note(&log, LOG_START + 4 * BLOCK_BYTES - 1, 2);              // over a boundary
    write_log_note(&log, LOG_START + 70 * BLOCK_BYTES, 600 * BLOCK_BYTES); // more than a piece
    write_log_note(&log, LOG_START + 999 * BLOCK_BYTES, 1 << 20);          // out of it
    expect_taken(&log, 0, 1);
    expect_taken(&log, 3, 2);
    write_log_note(&log, LOG_START + 3 * BLOCK_BYTES, 1); // once more
    expect_taken(&log, 3, 1);
    expect_taken(&log, 70, 256);
    expect_taken(&log, 326, 256);
    expect_taken(&log, 582, 88);
    expect_taken(&log, 999, 1);
    assert_true(write_log_is_empty(&log) && !write_log_take(&log, &offset, &length));
    write_log_note(&log, LOG_START, 1);
    write_log_begin(&log, LOG_START, LOG_START + BLOCK_BYTES); // forgets it
    assert_true(write_log_is_empty(&log));
    write_log_end(&log);
    write_log_note(&log, LOG_START, 1);
    assert_true(write_log_is_empty(&log));
    write_log_deinit(&log);
}

// --- labels ----------------------------------------------------------------------------------

static struct block_device *open_file(const char *path)
{
    struct block_device *device;
    assert_int_equal(block_device_file_open(path, BLOCK_DEVICE_ALLOW_BUFFERED, &device), 0);
    return device;
}

static void write_label(const char *path, const struct lun_label *label)
{
    make_file(path, 2 * FORMAT_LUN_DATA_BLOCK);
    struct block_device *device = open_file(path);
    assert_int_equal(lun_label_write(device, NULL, label, 1), 0);
    block_device_close(device);
}

static void test_label_survives_one_copy(void **state)
{
    const struct fixture *fixture = *state;
    const struct lun_label label = {.format_id = "fifteen letters", .lun_id = 77};
    struct lun_label found;
    struct format_superblock_finding finding;
    uint8_t *junk = block_buffer_new(BLOCK_BYTES);
    memset(junk, 0x5a, BLOCK_BYTES);
    write_label(fixture->paths[1], &label);
    struct block_device *device = open_file(fixture->paths[1]);
    for (int copy = 0; copy < 2; copy++) {
        uint64_t offset = (uint64_t)(FORMAT_LUN_LABEL_BLOCK + copy) * BLOCK_BYTES;
        assert_int_equal(lun_label_write(device, NULL, &label, 1), 0);
        assert_int_equal(block_device_write(device, NULL, offset, junk, BLOCK_BYTES), 0);
        assert_int_equal(lun_label_read(device, NULL, &found), 0);
        assert_memory_equal(&found, &label, sizeof(label));
        assert_int_equal(format_superblock_find(device, NULL, &finding), -ERROR_LUN_FURTHER);
    }
    const struct lun_label other = {.format_id = "fifteen letters", .lun_id = 78};
    assert_int_equal(lun_label_wipe(device, NULL, &other), 0); // not that one
    assert_int_equal(lun_label_read(device, NULL, &found), 0);
    assert_int_equal(lun_label_wipe(device, NULL, &label), 0);
    assert_int_equal(lun_label_read(device, NULL, &found), -ERROR_SUPERBLOCK_NONE);
    block_device_close(device);
    free(junk);
}

static void test_lun_is_found_by_its_label(void **state)
{
    const struct fixture *fixture = *state;
    const struct lun_label label = {.format_id = "fifteen letters", .lun_id = 77};
    const struct lun_label other = {.format_id = "other letters..", .lun_id = 77};
    char path[PATH_MAX], copy[128];
    TEXT(why, 512);
    assert_int_equal(lun_find(fixture->paths[0], &label, path, &why), -ENODEV);
    assert_non_null(strstr(why.bytes, "000000000000004d"));
    write_label(fixture->paths[1], &label);
    write_label(fixture->paths[2], &other);
    assert_int_equal(lun_find(fixture->paths[0], &label, path, &why), 0);
    assert_string_equal(path, fixture->paths[1]);
    snprintf(copy, sizeof(copy), "%s/copy", fixture->folder);
    write_label(copy, &label);
    TEXT(twice, 512);
    assert_int_equal(lun_find(fixture->paths[0], &label, path, &twice), -ENOTUNIQ);
    assert_true(strstr(twice.bytes, copy) != NULL &&
                strstr(twice.bytes, fixture->paths[1]) != NULL);
}

static void test_block_devices_are_looked_at(void **state)
{
    const struct fixture *fixture = *state;
    const struct lun_label label = {.format_id = "fifteen letters", .lun_id = 77};
    char path[PATH_MAX], partitions[128];
    TEXT(why, 512);
    snprintf(partitions, sizeof(partitions), "%s/partitions", fixture->folder);
    FILE *list = fopen(partitions, "w");
    assert_non_null(list);
    fputs("major minor  #blocks  name\n\n   8        0   1024 lun0\n   8       16   1024 lun2\n",
          list);
    fclose(list);
    write_label(fixture->paths[2], &label);
    assert_int_equal(lun_find_in(fixture->folder, partitions, &label, path, &why), 0);
    assert_string_equal(path, fixture->paths[2]);
}

static void test_stripes_take_turns(void **state)
{
    const uint64_t mib = STRIPE_BYTES;
    // For each MiB of the volume: a head of 2, 2 rows on 3 LUNs, a tail.
    static const int luns[] = {0, 0, 0, 1, 2, 0, 1, 2, 2}, places[] = {0, 1, 2, 1, 1, 3, 2, 2, 3};
    struct lun_map map;
    (void)state;
    lun_map_init(&map, 0);
    map.stripes = (struct stripes){.start = 2 * mib, .row_count = 2, .lun_count = 3};
    lun_map_add(&map, 4 * mib, mib, 1);
    lun_map_add(&map, 6 * mib, mib, 2);
    for (unsigned i = 0; i < sizeof(luns) / sizeof(luns[0]); i++) {
        uint64_t on_lun, run = mib;
        assert_int_equal(lun_map_find(&map, i * mib + 512, &on_lun, &run), luns[i]);
        assert_int_equal(on_lun, places[i] * mib + 512);
        assert_int_equal(run, i == 0 || i == 8 ? mib : mib - 512);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_map_cuts_at_seams),
        cmocka_unit_test(test_stripes_take_turns),
        cmocka_unit_test_setup_teardown(test_tools_device, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_daemons_device, set_up, tear_down),
        cmocka_unit_test(test_log_has_what_was_written),
        cmocka_unit_test_setup_teardown(test_label_survives_one_copy, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_lun_is_found_by_its_label, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_block_devices_are_looked_at, set_up, tear_down),
    };
    if (chdir(getenv("RUN_DIR") ?: ".") != 0) // the source tree may be read-only
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
