// SPDX-License-Identifier: Apache-2.0
// The memory that fsck needs to decide whose loose nodes are. What it decides is salvage-sim's
// test.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <malloc.h>
#include <stdlib.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "fs/check/check.h"
#include "fsck/repair/parentage.h"

enum { FILES = 400, LEAVES = 8, LEAF_BLOCKS = 100, BYTES_PER_NODE_MAX = 200 };
enum { FIRST_INODE = 1000, FIRST_WRITER = 10000, FIRST_NODE = 100000 };

static size_t allocated_bytes(void)
{
    struct mallinfo2 info = mallinfo2();
    return info.uordblks + info.hblkhd;
}

// Each file has lost the inner node of the same range, so each leaf fits each of them.
static void lose_inner_nodes(struct check *check, struct loose_nodes *nodes)
{
    for (uint64_t i = 0; i < (uint64_t)FILES * LEAVES; i++)
        nodes->all[nodes->count++] = (struct loose_node){.block = FIRST_NODE + i,
                                                         .writer = FIRST_WRITER + i % FILES,
                                                         .key_first = i / FILES * LEAF_BLOCKS,
                                                         .key_end = (i / FILES + 1) * LEAF_BLOCKS,
                                                         .way_count = 1};
    for (uint64_t i = 0; i < FILES; i++) {
        uint64_t block = FIRST_NODE + nodes->count;
        inode_table_add(&check->inodes, FIRST_INODE + i)->seen =
            INODE_SEEN_VALID | INODE_SEEN_MAP_TREE;
        check->lost_nodes.all[check->lost_nodes.count++] =
            (struct lost_node){.inode = FIRST_INODE + i,
                               .place.block = block,
                               .tree = LOST_IN_MAP,
                               .parent_writer = FIRST_WRITER + i,
                               .missing_blocks = UINT64_MAX};
        nodes->all[nodes->count++] = (struct loose_node){
            .block = block, .level = 1, .key_end = UINT32_MAX, .is_lost = true, .is_reached = true};
    }
}

static void test_memory_is_linear(void **)
{
    CLEANUP_FREE struct check *check = memory_new(sizeof(*check));
    CLEANUP_FREE struct lost_node *lost = memory_new(FILES * sizeof(*lost));
    CLEANUP_FREE struct loose_node *all = memory_new(sizeof(*all) * FILES * (LEAVES + 1));
    struct loose_nodes nodes = {.all = all};
    struct parentage parentage;
    check->lost_nodes.all = lost;
    inode_table_init(&check->inodes);
    lose_inner_nodes(check, &nodes);
    size_t before = allocated_bytes();
    parentage_decide(&parentage, check, &nodes);
    size_t bytes = allocated_bytes() - before;
    print_message("%zu bytes for each node\n", bytes / nodes.count);
    assert_in_range(bytes, 0, nodes.count * BYTES_PER_NODE_MAX);
    assert_int_equal(parentage.count, FILES);
    assert_true(parentage.assumes_families);
    for (const struct lost_parent *p = parentage.parents; p < parentage.parents + FILES; p++) {
        assert_int_equal(p->child_count, LEAVES);
        assert_int_equal(all[p->children[LEAVES - 1]].writer, p->first->parent_writer);
    }
    parentage_deinit(&parentage);
    inode_table_deinit(&check->inodes);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_memory_is_linear)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
