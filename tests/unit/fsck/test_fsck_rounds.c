// SPDX-License-Identifier: Apache-2.0
// What fsck.lunfs finds only after it has put something else right is put right in the same run.
#include <fcntl.h>
#include <sys/stat.h>

#include "fs/format/format_decode.h"
#include "tests/sim/node/ring2_fsck.h"
#include "tests/unit/fs/operation_world.h"

enum { OUTPUT_BYTES = 2000 };

// A world has no room of its own for a test.
static uint64_t inode_of_file;

static void make_content(void *argument)
{
    struct operation_world *w = argument;
    struct attributes made;
    assert_int_equal(make_file(w, "file", &made), 0);
    inode_of_file = made.inode;
    struct open_file *file = open_by_number(w, made.inode);
    uint8_t *bytes = block_buffer_new(BLOCK_BYTES);
    assert_int_equal(operation_write(w->volume, file, 0, bytes, BLOCK_BYTES), BLOCK_BYTES);
    free(bytes);
    assert_int_equal(operation_release(w->volume, file), 0);
}

// The file says that others may own its block, too, and is not consistent itself: only when that is
// put right is its map read.
static void spoil(struct sim_disk *disk, uint64_t inode)
{
    _Alignas(8) struct inode_disk bytes;
    struct format_node node;
    sim_disk_peek(disk, inode * BLOCK_BYTES, &bytes, sizeof(bytes));
    assert_int_equal(format_node_open(&node, bytes.root, sizeof(bytes.root), NULL), 0);
    assert_int_equal(node.item_count, 1);
    struct format_item item = format_node_item(&node, 0);
    assert_int_equal(item.key.kind, ITEM_EXTENT);
    struct extent_disk *extent = (struct extent_disk *)(bytes.root + (item.value - bytes.root));
    extent->flags = le32_make(EXTENT_SHARED);
    bytes.reserved1[0] = 1;
    format_block_seal(&bytes, le64_get(bytes.header.version));
    sim_disk_poke(disk, inode * BLOCK_BYTES, &bytes, sizeof(bytes));
}

// The teardown's fsck finds nothing more. (The superblock did not say that files share blocks.)
static void test_shares_of_an_inode_that_was_unreadable(void **state)
{
    struct operation_world *world = *state;
    char output[OUTPUT_BYTES];
    operation_world_run(world, make_content);
    assert_int_equal(ring2_unmount(&world->node, 1), 0);
    spoil(world->disk, inode_of_file);
    int status = ring2_fsck_repair(&world->world, world->disk, output, sizeof(output));
    if (status != 1)
        fail_msg("%d: %s", status, output);
    assert_non_null(strstr(output, "INODE_FIELDS"));
    assert_int_equal(ring2_mount(&world->node, 1, &world->world, world->disk, false), 0);
    world->volume = world->node.volume;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        OPERATION_TEST(test_shares_of_an_inode_that_was_unreadable),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
