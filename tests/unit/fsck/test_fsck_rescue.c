// SPDX-License-Identifier: Apache-2.0
// fsck.lunfs gets the files back when no copy of the superblock is left, whatever the layout, and
// whatever else has left blocks on the LUN. tests/cluster/test-rescue does so with the programs.
#include <fcntl.h>

#include "base/text.h"
#include "fs/format/spread_copies.h"
#include "tests/unit/fs/operation_world.h"
#include "tests/unit/fsck/sim_rescue.h"

enum { MIB_BLOCKS = 256, OUTPUT_BYTES = 1 << 16, FILES = 400, XATTRS = 20, DATA_BYTES = 3 << 20 };

#define MIB(count) ((uint64_t)(count) << 20)

struct trial {
    struct ring2_geometry layout;
    uint64_t overwritten_mib; // at each end
    uint32_t earlier_slots;   // of a volume that the LUN had before; 0: none
    bool has_image;           // of another volume, in a file
    bool loses_journals;      // all their headers, so that any size will do
};

static struct operation_world world;
static char output[OUTPUT_BYTES];

// --- the files -------------------------------------------------------------------------------

static uint64_t inode_of(const char *name)
{
    struct attributes found;
    assert_int_equal(look_up(&world, name, &found), 0);
    return found.inode;
}

static struct open_file *create(const char *name)
{
    struct attributes made;
    assert_int_equal(make_file(&world, name, &made), 0);
    return open_by_number(&world, made.inode);
}

static uint8_t *data_new(void)
{
    uint8_t *bytes = block_buffer_new(DATA_BYTES);
    for (size_t i = 0; i < DATA_BYTES; i++)
        bytes[i] = (uint8_t)(i % 251);
    return bytes;
}

// What depends on the superblock's hash key or features: names, attributes and a clone.
static void make_files(void *unused)
{
    struct open_file *disk = create("disk"), *clone = create("clone");
    uint8_t *data = data_new();
    (void)unused;
    assert_int_equal(operation_write(world.volume, disk, 0, data, DATA_BYTES), DATA_BYTES);
    assert_int_equal(operation_release(world.volume, disk), 0);
    assert_int_equal(operation_clone(world.volume, inode_of("disk"), clone), 0);
    assert_int_equal(operation_release(world.volume, clone), 0);
    for (unsigned i = 0; i < FILES; i++) {
        TEXT(name, 32);
        text_add(&name, "user.%u", i);
        assert_int_equal(operation_release(world.volume, create(name.bytes)), 0);
        if (i < XATTRS)
            assert_int_equal(
                operation_set_xattr(world.volume, inode_of("disk"), name.bytes, &i, sizeof(i), 0),
                0);
    }
    free(data);
}

static void expect_data(const char *name)
{
    struct open_file *file = open_by_number(&world, inode_of(name));
    uint8_t *data = data_new(), *got = block_buffer_new(DATA_BYTES);
    assert_int_equal(operation_read(world.volume, file, 0, got, DATA_BYTES), DATA_BYTES);
    assert_int_equal(memcmp(got, data, DATA_BYTES), 0);
    assert_int_equal(operation_release(world.volume, file), 0);
    free(data);
    free(got);
}

static void expect_files(void *unused)
{
    (void)unused;
    expect_data("disk");
    expect_data("clone");
    for (unsigned i = 0, value; i < FILES; i++) {
        TEXT(name, 32);
        text_add(&name, "user.%u", i);
        inode_of(name.bytes);
        if (i >= XATTRS)
            continue;
        assert_int_equal(
            operation_get_xattr(world.volume, inode_of("disk"), name.bytes, &value, sizeof(value)),
            sizeof(value));
        assert_int_equal(value, i);
    }
    assert_int_equal(operation_release(world.volume, create("afterwards")), 0);
}

// So that more groups have a header.
static void fill(void *unused)
{
    struct open_file *file = create("filler");
    (void)unused;
    assert_int_equal(operation_allocate(world.volume, file, 0, 0, MIB(150)), 0);
    assert_int_equal(operation_release(world.volume, file), 0);
}

// Its blocks begin at a whole MiB of the LUN, where the scan looks.
static void note_place(void *context, const struct extent_report *extent)
{
    if (extent->length >= MIB(20))
        *(struct extent_report *)context = *extent;
}

static void store_image(void *image)
{
    struct open_file *file = create("image");
    struct extent_report extent = {.length = 0};
    uint8_t *bytes = block_buffer_new(MIB(16));
    assert_int_equal(operation_allocate(world.volume, file, 0, 0, MIB(64)), 0);
    assert_int_equal(operation_list_extents(world.volume, inode_of("image"), note_place, &extent),
                     0);
    assert_true(extent.length > 0);
    uint64_t offset = extent.file_offset + MIB(1) - extent.volume_offset % MIB(1);
    sim_disk_peek(image, 0, bytes, MIB(16));
    assert_int_equal(operation_write(world.volume, file, offset, bytes, MIB(16)), MIB(16));
    assert_int_equal(operation_release(world.volume, file), 0);
    free(bytes);
}

// --- the LUN ---------------------------------------------------------------------------------

static struct sim_disk *disk_new(uint64_t bytes)
{
    return sim_disk_new(&world.world, &(struct sim_disk_options){.size_bytes = bytes,
                                                                 .sector_bytes = 512,
                                                                 .latency_ns_min = 1000,
                                                                 .latency_ns_max = 50000});
}

// Mounts the volume for `body`, and returns its geometry.
static struct geometry use(void (*body)(void *argument), void *argument)
{
    assert_int_equal(ring2_mount(&world.node, 1, &world.world, world.disk, false), 0);
    world.volume = world.node.volume;
    const struct geometry geometry = world.volume->geometry;
    world.root = geometry.root_inode;
    ring2_run(&world.world, body, argument);
    assert_int_equal(ring2_unmount(&world.node, 1), 0);
    assert_int_equal(world.node.log.error_count, 0);
    return geometry;
}

static void zero(uint64_t first, uint64_t count)
{
    static const uint8_t zeros[BLOCK_BYTES];
    for (uint64_t block = first; block < first + count; block++)
        sim_disk_poke(world.disk, block * BLOCK_BYTES, zeros, BLOCK_BYTES);
}

static void lose_superblocks(const struct geometry *g, uint64_t overwritten_mib)
{
    const uint64_t count = overwritten_mib * MIB_BLOCKS;
    for (uint32_t ag = 0; ag < g->ag_count; ag = spread_copy_next_group(ag))
        zero(spread_copy_block(g, ag), 1);
    zero(0, count);
    zero(g->block_count - count, count);
}

static void add_image(void)
{
    struct sim_disk *image = disk_new(MIB(64));
    ring2_format(&world.world, image,
                 &(struct ring2_geometry){.size_bytes = MIB(64), .slot_count = 1});
    use(store_image, image);
    sim_disk_free(image);
}

// --- the trials ------------------------------------------------------------------------------

static void expect_said(const char *words, const struct geometry *volume)
{
    TEXT(phrase, 128);
    text_add(&phrase, "%s", words);
    if (volume != NULL)
        text_add_uuid(&phrase, volume->format_id);
    if (strstr(output, phrase.bytes) == NULL)
        fail_msg("no '%s' in: %.900s", phrase.bytes, output);
}

static void expect_clean(void)
{
    if (ring2_fsck_run(&world.world, world.disk, output, sizeof(output)) != 0 ||
        strstr(output, "block ") != NULL)
        fail_msg("%.900s", output);
}

static void run(struct trial trial)
{
    struct ring2_geometry earlier_layout = {.size_bytes = trial.layout.size_bytes,
                                            .slot_count = trial.earlier_slots};
    struct geometry earlier;
    world.scheduler = scheduler_new();
    world_init(&world.world, 7, world.scheduler);
    world.disk = disk_new(trial.layout.size_bytes);
    if (trial.earlier_slots != 0) {
        ring2_format(&world.world, world.disk, &earlier_layout);
        earlier = use(fill, NULL);
    }
    ring2_format(&world.world, world.disk, &trial.layout);
    if (trial.has_image)
        add_image();
    const struct geometry was = use(make_files, NULL);
    lose_superblocks(&was, trial.overwritten_mib);

    if (sim_rescue(&world.world, world.disk, output, sizeof(output)) != 1)
        fail_msg("%.900s", output);
    expect_said("no copy is left", NULL);
    expect_said("using volume ", &was);
    if (trial.earlier_slots != 0)
        expect_said("ignoring volume ", &earlier);
    else
        assert_null(strstr(output, "ignoring volume"));
    expect_clean();
    const struct geometry is = use(expect_files, NULL);
    assert_int_equal(is.block_count, was.block_count);
    assert_int_equal(is.slot_count, was.slot_count);
    if (!trial.loses_journals)
        assert_int_equal(is.journal_block_count, was.journal_block_count);
    expect_clean();

    sim_disk_free(world.disk);
    world_deinit(&world.world);
    scheduler_free(world.scheduler);
}

static void test_four_tebibytes(void **state)
{
    (void)state;
    run((struct trial){.layout = {.size_bytes = MIB(4 << 20)}, .overwritten_mib = 8});
}

static void test_journals_of_an_odd_size_some_overwritten(void **state)
{
    (void)state;
    run((struct trial){
        .layout = {.size_bytes = MIB(1024), .slot_count = 5, .journal_bytes = 9004 << 10},
        .overwritten_mib = 30});
}

static void test_no_journal_header_is_left(void **state)
{
    (void)state;
    run((struct trial){.layout = {.size_bytes = MIB(300), .slot_count = 1},
                       .overwritten_mib = 3,
                       .loses_journals = true});
}

static void run_over_an_earlier_volume(uint32_t slots)
{
    run((struct trial){.layout = {.size_bytes = MIB(300), .slot_count = 4},
                       .overwritten_mib = 2,
                       .earlier_slots = slots});
}

static void test_earlier_volume_of_the_same_layout(void **state)
{
    (void)state;
    run_over_an_earlier_volume(4);
}

static void test_earlier_volume_whose_groups_start_sooner(void **state)
{
    (void)state;
    run_over_an_earlier_volume(2);
}

static void test_earlier_volume_whose_groups_start_later(void **state)
{
    (void)state;
    run_over_an_earlier_volume(8);
}

static void test_image_in_a_file_is_no_volume(void **state)
{
    (void)state;
    run((struct trial){.layout = {.size_bytes = MIB(1024), .slot_count = 4},
                       .overwritten_mib = 2,
                       .has_image = true});
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_four_tebibytes),
        cmocka_unit_test(test_journals_of_an_odd_size_some_overwritten),
        cmocka_unit_test(test_no_journal_header_is_left),
        cmocka_unit_test(test_earlier_volume_of_the_same_layout),
        cmocka_unit_test(test_earlier_volume_whose_groups_start_sooner),
        cmocka_unit_test(test_earlier_volume_whose_groups_start_later),
        cmocka_unit_test(test_image_in_a_file_is_no_volume),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
