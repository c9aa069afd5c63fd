// SPDX-License-Identifier: Apache-2.0
// A disk on other storage is copied while it is written to: the daemon's side and the mirror, by
// turns that a seed chooses. Either is ended all the time.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/block/change_map.h"
#include "base/memory.h"
#include "base/random.h"
#include "fs/export/export_device.h"
#include "fs/export/export_foreign.h"
#include "fs/export/queue/export_queue.h"
#include "fs/protocol/copying/file_copy.h"
#include "hypervisor/storage/mirror.h"
#include "vhd/edit/create.h"
#include "vhd/host/file_posix.h"
#include "vhd/host/name.h"

enum { DISK_BYTES = 68 << 20, WRITE_SECTORS_MAX = 300, DISK_ID = 7, SEEDS = 3, ROUNDS = 8 };

static struct {
    char directory[32], source[64], target[64], changes[64];
    struct export_device_wish wish;
    struct export_foreign *served;
    struct random random;
    uint8_t model[DISK_BYTES];
} world;

static int setup(void **state)
{
    (void)state;
    strcpy(world.directory, "/var/tmp/lunfs-unit-XXXXXX"); // older tmpfs has no attributes of users
    assert_non_null(mkdtemp(world.directory));
    snprintf(world.changes, sizeof(world.changes), "%s/changes", world.directory);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    unlink(world.source);
    unlink(world.target);
    unlink(world.changes);
    return rmdir(world.directory);
}

static enum vhd_format format_of(const char *path)
{
    return strstr(path, ".raw") != NULL ? VHD_FORMAT_RAW : vhd_format_of_name(path);
}

static void stop_serving(void)
{
    assert_int_equal(export_foreign_close(world.served), 0);
    world.served = NULL;
}

static int serve(bool is_resumed, uint64_t disk_id)
{
    const char *why;
    world.wish.is_resumed = is_resumed;
    return export_foreign_open(&world.wish, disk_id, &world.served, &why);
}

static void make_source(const char *ending)
{
    struct vhd_file *file;
    snprintf(world.source, sizeof(world.source), "%s/source.%s", world.directory, ending);
    enum vhd_format format = format_of(world.source);
    const struct vhd_create_request request = {
        .format = format,
        .kind = format == VHD_FORMAT_RAW ? VHD_FIXED : VHD_DYNAMIC,
        .size_bytes = DISK_BYTES,
        .block_bytes = format == VHD_FORMAT_VHDX ? 1 << 20 : 0,
    };
    assert_int_equal(vhd_posix_create(world.source, &file), 0);
    assert_int_equal(vhd_create(file, &request, NULL), 0);
    vhd_file_close(file);
    memset(world.model, 0, DISK_BYTES);
    world.wish = (struct export_device_wish){.path = world.source, .changes = world.changes};
    assert_true(export_format_parse("auto", world.source, &world.wish.format));
    assert_int_equal(serve(false, DISK_ID), 0);
}

static void fill(uint64_t offset, uint64_t length, int byte)
{
    bool is_zero = byte == 0;
    const struct export_request request = {
        .block = {.kind = is_zero ? VIRTIO_BLOCK_ZERO : VIRTIO_BLOCK_WRITE,
                  .offset = offset,
                  .length = length},
        .buffer = world.model + offset,
        .step_bytes = length,
    };
    memset(world.model + offset, byte, length);
    assert_int_equal(export_foreign_run(world.served, &request), is_zero ? 0 : length);
}

static void guest_writes(void)
{
    bool is_zero = random_one_in(&world.random, 4);
    uint64_t length = (1 + random_below(&world.random, WRITE_SECTORS_MAX)) * (is_zero ? 4096 : 512);
    uint64_t offset = random_below(&world.random, (DISK_BYTES - length) / 512 + 1) * 512;
    fill(offset, length, is_zero ? 0 : 1 + (int)random_below(&world.random, 255));
}

static bool meddle(void *context)
{
    (void)context;
    if (random_one_in(&world.random, 2))
        guest_writes();
    return !random_one_in(&world.random, 25);
}

static void verify_target(void)
{
    struct vhd_posix_opener opener;
    struct vhd_image *image;
    uint8_t *found = memory_new(DISK_BYTES);
    vhd_posix_opener_init(&opener, 0);
    assert_int_equal(
        vhd_chain_open(&opener.opener, world.target, format_of(world.target), 0, &image, NULL), 0);
    assert_int_equal(vhd_image_read(image, 0, found, DISK_BYTES), 0);
    assert_int_equal(memcmp(found, world.model, DISK_BYTES), 0);
    vhd_image_close(image);
    free(found);
}

static struct mirror mirror_to(const char *ending, struct copier *copier, struct text *why)
{
    snprintf(world.target, sizeof(world.target), "%s/target.%s", world.directory, ending);
    return (struct mirror){.source = world.source,
                           .target = world.target,
                           .copier = copier,
                           .why = why,
                           .is_foreign = true,
                           .changes = world.changes};
}

static void move_in(const char *from, const char *to)
{
    TEXT(why, 2000);
    struct copier meddling = {.continues = meddle};
    struct mirror mirror = mirror_to(to, &meddling, &why);
    make_source(from);
    for (unsigned round = 0; round < ROUNDS; round++) {
        guest_writes();
        if (random_one_in(&world.random, 3)) { // the next worker, or the machine's next start
            stop_serving();
            assert_int_equal(serve(!random_one_in(&world.random, 3), DISK_ID), 0);
        }
        why.length = 0;
        if (!mirror_catch_up(&mirror))
            assert_non_null(strstr(why.bytes, strerror(ECANCELED)));
    }
    mirror.copier = NULL;
    assert_true(mirror_catch_up(&mirror));
    assert_true(mirror_catch_up(&mirror));
    assert_int_equal(mirror.copied_bytes, 0);
    guest_writes();
    stop_serving();
    assert_true(mirror_complete(&mirror));
    verify_target();
    assert_int_equal(unlink(world.source) | unlink(world.target), 0);
}

static void target_has_all_that_was_written(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        random_init(&world.random, seed);
        move_in("raw", "vhd");
        move_in("vhd", "vhdx");
        move_in("vhdx", "raw");
    }
}

static bool stop_near_the_end(void *copier)
{
    return DISK_BYTES - ((struct copier *)copier)->copied_bytes > 2 << 20;
}

static void round_that_goes_on_misses_nothing_before_its_mark(void **state)
{
    TEXT(why, 2000);
    struct copier stopping = {.continues = stop_near_the_end, .context = &stopping};
    struct mirror mirror = mirror_to("raw", &stopping, &why);
    (void)state;
    make_source("raw");
    fill(0, DISK_BYTES, 1);
    assert_false(mirror_catch_up(&mirror));
    fill(0, 512, 2);
    stop_serving();
    mirror.copier = NULL;
    assert_true(mirror_complete(&mirror));
    assert_int_equal(mirror.copied_bytes, CHANGE_MAP_CHUNK_BYTES_MIN);
    verify_target();
}

// The partial file's name leads to the target, as the descriptor of a repeat does that has opened
// it before the rename.
static void late_round_leaves_the_target_alone(void **state)
{
    TEXT(why, 2000);
    TEXT(partial, 200);
    struct mirror mirror = mirror_to("raw", NULL, &why);
    (void)state;
    text_add(&partial, "%s/.%s.partial", world.directory, strrchr(world.target, '/') + 1);
    make_source("raw");
    fill(0, 1 << 20, 1);
    assert_true(mirror_complete(&mirror));
    assert_false(mirror_catch_up(&mirror));
    assert_non_null(strstr(why.bytes, strerror(EEXIST)));
    assert_int_equal(access(partial.bytes, F_OK), -1);
    assert_int_equal(link(world.target, partial.bytes), 0);
    fill(0, 512, 2);
    memset(world.model, 1, 512);
    assert_false(mirror_catch_up(&mirror));
    assert_int_equal(unlink(partial.bytes), 0);
    stop_serving();
    verify_target();
}

static void only_the_same_disk_is_resumed_and_once(void **state)
{
    (void)state;
    make_source("raw");
    assert_int_equal(serve(false, DISK_ID), -EBUSY);
    stop_serving();
    assert_int_equal(serve(true, DISK_ID + 1), -ESTALE);
    assert_int_equal(truncate(world.source, 2 * DISK_BYTES), 0);
    assert_int_equal(serve(true, DISK_ID), -ESTALE);
    assert_int_equal(truncate(world.changes, 0), 0);
    assert_int_equal(serve(true, DISK_ID), -EPROTO);
}

static void map_reaches_the_end_of_any_disk(void **state)
{
    const uint64_t sizes[] = {1 << 20, (UINT64_C(16) << 30) - 512, UINT64_C(16) << 30,
                              UINT64_C(64) << 40};
    (void)state;
    for (size_t i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++) {
        struct change_map map;
        uint64_t clean = sizes[i];
        assert_int_equal(change_map_create(&map, world.changes, DISK_ID, sizes[i]), 0);
        change_map_stamp(&map, 0, sizes[i]);
        uint32_t epoch = change_map_begin_epoch(&map);
        change_map_stamp(&map, sizes[i] - 512, 512);
        assert_false(change_map_has_changed(&map, epoch, 0, &clean));
        uint64_t rest = sizes[i] - clean;
        assert_in_range(rest, 512, sizes[i] / CHANGE_MAP_CHUNKS + CHANGE_MAP_CHUNK_BYTES_MIN);
        assert_true(change_map_has_changed(&map, epoch, clean, &rest));
        change_map_close(&map);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(target_has_all_that_was_written, setup, teardown),
        cmocka_unit_test_setup_teardown(round_that_goes_on_misses_nothing_before_its_mark, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(late_round_leaves_the_target_alone, setup, teardown),
        cmocka_unit_test_setup_teardown(only_the_same_disk_is_resumed_and_once, setup, teardown),
        cmocka_unit_test_setup_teardown(map_reaches_the_end_of_any_disk, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
