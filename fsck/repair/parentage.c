// SPDX-License-Identifier: Apache-2.0
#include "fsck/repair/parentage.h"

#include <dirent.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "fs/check/block_reader.h"
#include "fs/check/check.h"

enum relation : uint8_t { NOT_BELOW, MAYBE_BELOW, IS_CHILD, IS_DEEPER };

enum { COUNTLESS = 1 << 30 };

// What may have had a way to a loose node. The last one stands for all files that are unknown.
struct holder {
    const struct loose_node *node;
    const struct lost_node **entries; // the pointers to it
    size_t entry_count;
    uint64_t copies;  // of the last one, how many files there may be; otherwise 1
    size_t *children; // with IS_CHILD when they were last listed, by key
    size_t child_count;
};

struct decision {
    const struct holder *holder;
    enum relation relation;
};

// What is known of a loose node. Only decisions are stored, of which it gets about as many as it
// has ways. Any other relation follows from them (relation_of).
struct knowledge {
    struct decision *decisions;
    size_t decision_count;
    uint64_t unknown_relatives; // how many of the unknown files may be of its writer's family
    bool is_in_own_tree, stays_in_family;
};

struct puzzle {
    struct check *check;
    const struct loose_nodes *nodes;
    struct holder *holders;
    size_t holder_count;
    struct holder *unknown; // the last one
    // The destroyed inodes other than directories, if each has a namesake with a map.
    struct block_numbers namesakes;
    bool lacks_namesake;
    uint64_t unknown_count;  // the most unknown files that there can be
    struct knowledge *known; // of each loose node
    // The writer, if the node is from the life of the file that has this number now. Otherwise 0.
    uint64_t *living_writers;
    uint64_t destroyed_blocks; // UINT64_MAX: unknown
    struct block_set lenders;  // writers with nodes in files that are not known to be related
    bool has_new_lender;
};

uint64_t parentage_weight(const struct lost_node *lost, const struct loose_node *node)
{
    return 1 + node->written_blocks + (lost->tree == LOST_IN_OWN_TREE ? node->unwritten_blocks : 0);
}

// --- the holders ---------------------------------------------------------------------------------

static void add_holder(struct puzzle *puzzle, const struct loose_node *node, uint64_t copies)
{
    const struct lost_nodes *lost = &puzzle->check->lost_nodes;
    struct holder holder = {.node = node, .copies = copies};
    for (size_t i = 0; i < lost->count && node != NULL; i++) {
        if (lost->all[i].place.block != node->block)
            continue;
        holder.entries = memory_resize(holder.entries, holder.entry_count + 1, sizeof(void *));
        holder.entries[holder.entry_count++] = &lost->all[i];
    }
    puzzle->holders = memory_resize(puzzle->holders, puzzle->holder_count + 1, sizeof(holder));
    puzzle->holders[puzzle->holder_count++] = holder;
}

// Whether an earlier repair has ended early, and had changed a map by then. What it wrote is newer
// than all that the nodes have written.
static bool was_interrupted(const struct check *check)
{
    uint64_t mounted = 1;
    for (uint32_t slot = 0; slot < check->geometry.slot_count; slot++)
        mounted = MAX(mounted, check->heartbeats[slot].lamport);
    return (check->geometry.state & SUPERBLOCK_STATE_NEEDS_FSCK) != 0 &&
           check->lost_nodes.newest_version > mounted;
}

static bool has_lost_own_node(const struct check *check, uint16_t seen)
{
    for (size_t i = 0; i < check->lost_nodes.count; i++) {
        const struct lost_node *lost = &check->lost_nodes.all[i];
        if (lost->tree == LOST_IN_OWN_TREE &&
            inode_table_find(&check->inodes, lost->inode)->seen & seen)
            return true;
    }
    return false;
}

// Whether files may be missing of which not even a destroyed directory is a trace.
static bool may_lack_any_file(const struct check *check)
{
    const uint64_t *found = check->found.counts;
    return was_interrupted(check) ||
           found[PROBLEM_ORPHAN_TREE] + found[PROBLEM_ORPHAN_ITEM] + found[PROBLEM_SLOT_STATE] +
                   found[PROBLEM_JOURNAL] + found[PROBLEM_ROOT] + found[PROBLEM_INODE_FIELDS] +
                   found[PROBLEM_DIRENT] + found[PROBLEM_DIRENT_TARGET] >
               0 ||
           has_lost_own_node(check, INODE_SEEN_MAP_TREE);
}

static bool is_directory(const struct inode_record *record)
{
    return record->type == DT_DIR || record->seen & INODE_SEEN_ROOT;
}

// A destroyed inode is one such file. Lost names, lists and debts may stand for any number.
static uint64_t count_unknown_files(const struct check *check)
{
    uint64_t count = 0;
    if (may_lack_any_file(check) || has_lost_own_node(check, INODE_SEEN_DIRECTORY))
        return COUNTLESS;
    for (size_t i = 0; i < check->inodes.count; i++) {
        const struct inode_record *record = &check->inodes.records[i];
        if (record->seen & INODE_SEEN_VALID)
            continue;
        if (is_directory(record))
            return COUNTLESS;
        count++;
    }
    return count;
}

// An inode's generation is the clock at its creation. One that a repair has drawn says nothing.
static uint64_t birth_of(struct check *check, uint64_t inode)
{
    struct inode_disk disk;
    const struct inode_record *record = inode_table_find(&check->inodes, inode);
    if (record == NULL || !(record->seen & INODE_SEEN_VALID) ||
        block_reader_read_verified(check->reader, BLOCK_TYPE_INODE, inode, inode, &disk) < 0)
        return UINT64_MAX;
    return record->generation <= format_block_version(&disk) ? record->generation : 0;
}

static void find_living_writers(struct puzzle *puzzle)
{
    const struct loose_nodes *nodes = puzzle->nodes;
    uint64_t writer = 0, birth = UINT64_MAX;
    puzzle->living_writers = memory_new((nodes->count + 1) * sizeof(*puzzle->living_writers));
    for (size_t i = 0; i < nodes->count; i++) {
        if (nodes->all[i].writer != writer) {
            writer = nodes->all[i].writer;
            birth = birth_of(puzzle->check, writer);
        }
        puzzle->living_writers[i] = nodes->all[i].version >= birth ? writer : 0;
    }
}

// --- what is possible ----------------------------------------------------------------------------

static bool is_own_tree(const struct holder *holder)
{
    return holder->node != NULL && holder->entries[0]->tree == LOST_IN_OWN_TREE;
}

// Keys that are no extents have the first or the last position.
static bool fits_own_tree(const struct puzzle *puzzle, const struct holder *holder, size_t index)
{
    const struct loose_node *node = &puzzle->nodes->all[index];
    const struct inode_record *record =
        inode_table_find(&puzzle->check->inodes, holder->entries[0]->inode);
    return puzzle->living_writers[index] == record->number && !node->is_reached &&
           (node->has_other_items || !(record->seen & INODE_SEEN_MAP_TREE)) &&
           node->key_first >= holder->node->key_first &&
           node->key_end - node->has_other_items <= holder->node->key_end;
}

static bool is_of_a_map(const struct puzzle *puzzle, size_t index)
{
    uint64_t writer = puzzle->living_writers[index];
    return writer == 0 ||
           inode_table_find(&puzzle->check->inodes, writer)->seen & INODE_SEEN_MAP_TREE;
}

static bool fits(const struct puzzle *puzzle, const struct holder *holder, size_t index)
{
    const struct loose_node *node = &puzzle->nodes->all[index], *place = holder->node;
    if (node->is_rejected || node->way_count == 0 || node == place || holder->copies == 0)
        return false;
    if (place == NULL)
        return true;
    if (node->level < 0 || (place->level != MAP_LEVEL_ANY && node->level >= place->level))
        return false;
    if (node->is_lost)
        return !is_own_tree(holder) && node->key_first < place->key_end &&
               place->key_first < node->key_end;
    if (is_own_tree(holder))
        return fits_own_tree(puzzle, holder, index);
    if (node->has_other_items || node->key_first < place->key_first ||
        node->key_end > place->key_end)
        return false;
    for (size_t i = 0; i < holder->entry_count && node->level == 0; i++) {
        uint64_t shared_version = holder->entries[i]->shared_version;
        if (shared_version != 0 && node->version > shared_version)
            return false;
    }
    return is_of_a_map(puzzle, index);
}

static bool have_one_name(const struct inode_table *inodes, uint64_t a, uint64_t b)
{
    const struct inode_record *x = inode_table_find(inodes, a), *y = inode_table_find(inodes, b);
    return x->links_found > 0 && y->links_found > 0 && x->linked_hash == y->linked_hash;
}

static bool has_namesake_with_map(const struct inode_table *inodes, uint64_t inode)
{
    for (const struct inode_record *r = inodes->records; r < inodes->records + inodes->count; r++) {
        if (r->seen & INODE_SEEN_MAP_TREE && have_one_name(inodes, inode, r->number))
            return true;
    }
    return false;
}

// A snapshot's inode lies beside the nodes that it has made its source copy, so one run of damage
// often takes both. Its directory entry still tells the family.
static void find_namesakes(struct puzzle *puzzle)
{
    const struct inode_table *inodes = &puzzle->check->inodes;
    for (size_t i = 0; i < inodes->count; i++) {
        if (inodes->records[i].seen & INODE_SEEN_VALID || is_directory(&inodes->records[i]))
            continue;
        if (!has_namesake_with_map(inodes, inodes->records[i].number)) {
            puzzle->namesakes.count = 0;
            puzzle->lacks_namesake = true;
            return;
        }
        block_numbers_add(&puzzle->namesakes, inodes->records[i].number);
    }
}

static uint64_t count_namesakes(const struct puzzle *puzzle, size_t index)
{
    uint64_t count = 0, writer = puzzle->living_writers[index];
    for (size_t i = 0; i < puzzle->namesakes.count; i++)
        count += writer == 0 ||
                 have_one_name(&puzzle->check->inodes, puzzle->namesakes.numbers[i], writer);
    return count;
}

// A snapshot's file has the name of its source.
static bool is_related(const struct puzzle *puzzle, const struct holder *holder, size_t index)
{
    const struct inode_table *inodes = &puzzle->check->inodes;
    uint64_t writer = puzzle->nodes->all[index].writer, living = puzzle->living_writers[index];
    if (holder == puzzle->unknown)
        return puzzle->known[index].unknown_relatives > 0;
    for (size_t i = 0; i < holder->entry_count; i++) {
        const struct lost_node *lost = holder->entries[i];
        if (lost->inode == living || (lost->parent_writer == writer && writer != lost->inode))
            return true;
        if (living != 0 && lost->shared_version != 0 && have_one_name(inodes, lost->inode, living))
            return true;
    }
    return false;
}

static bool overlap(const struct loose_node *a, const struct loose_node *b)
{
    return a->key_first < b->key_end && b->key_first < a->key_end && !a->has_other_items &&
           !b->has_other_items;
}

// A child of a lower level may be the node's own.
static bool is_displaced(const struct puzzle *puzzle, const struct holder *holder,
                         const struct loose_node *node)
{
    const struct loose_node *all = puzzle->nodes->all;
    size_t behind = 0;
    for (size_t end = holder->child_count; behind < end;) {
        size_t middle = behind + (end - behind) / 2;
        if (all[holder->children[middle]].key_first < node->key_end)
            behind = middle + 1;
        else
            end = middle;
    }
    for (; behind > 0 && overlap(&all[holder->children[behind - 1]], node); behind--) {
        if (all[holder->children[behind - 1]].level >= node->level)
            return true;
    }
    return false;
}

static struct decision *find_decision(const struct puzzle *puzzle, const struct holder *holder,
                                      size_t index)
{
    const struct knowledge *known = &puzzle->known[index];
    for (size_t i = 0; i < known->decision_count; i++) {
        if (known->decisions[i].holder == holder)
            return &known->decisions[i];
    }
    return NULL;
}

static void decide(const struct puzzle *puzzle, const struct holder *holder, size_t index,
                   enum relation relation)
{
    struct knowledge *known = &puzzle->known[index];
    struct decision *decision = find_decision(puzzle, holder, index);
    if (decision == NULL) {
        known->decisions =
            memory_resize(known->decisions, known->decision_count + 1, sizeof(*decision));
        decision = &known->decisions[known->decision_count++];
    }
    *decision = (struct decision){holder, relation};
}

static enum relation relation_of(const struct puzzle *puzzle, const struct holder *holder,
                                 size_t index)
{
    const struct loose_node *node = &puzzle->nodes->all[index];
    const struct knowledge *known = &puzzle->known[index];
    const struct decision *decision = find_decision(puzzle, holder, index);
    if (decision != NULL)
        return decision->relation;
    if (known->is_in_own_tree || !fits(puzzle, holder, index) ||
        (holder->copies == 1 && is_displaced(puzzle, holder, node)) ||
        (known->stays_in_family && !is_related(puzzle, holder, index)))
        return NOT_BELOW;
    for (unsigned i = 0; i < node->child_count; i++) {
        if (relation_of(puzzle, holder, loose_child(puzzle->nodes, node, i)) == NOT_BELOW)
            return NOT_BELOW;
    }
    return MAYBE_BELOW;
}

// A file keeps its map tree for life, and without one it shares no nodes. So what it has written
// for its own tree in this life is nobody else's.
static bool goes_to_own_tree(const struct puzzle *puzzle, size_t index)
{
    struct holder *end = puzzle->holders + puzzle->holder_count, *own = puzzle->holders;
    while (own < end && !(is_own_tree(own) && fits(puzzle, own, index)))
        own++;
    if (own < end)
        decide(puzzle, own, index, IS_CHILD);
    return own < end;
}

// An unknown file may have had a leaf that it had copied, too, through a debt.
static uint64_t with_debt(const struct loose_node *leaf, uint64_t file_count)
{
    return file_count + (file_count > 0 && leaf->has_lost_copy);
}

static uint64_t count_relatives(const struct puzzle *puzzle, size_t index)
{
    uint64_t count = puzzle->known[index].unknown_relatives;
    for (const struct holder *holder = puzzle->holders; holder < puzzle->unknown; holder++)
        count +=
            relation_of(puzzle, holder, index) == MAYBE_BELOW && is_related(puzzle, holder, index);
    return count;
}

static int compare_by_writer(const void *a, const void *b, void *nodes)
{
    size_t i = *(const size_t *)a, k = *(const size_t *)b;
    const struct loose_node *all = nodes;
    if (all[i].writer != all[k].writer)
        return all[i].writer < all[k].writer ? -1 : 1;
    return i < k ? -1 : i > k;
}

// How many unknown files it takes to have all versions of each range. `leaves` are those of one
// writer, by key.
static uint64_t count_unknown_relatives(const struct puzzle *puzzle, const size_t *leaves,
                                        size_t count)
{
    const struct loose_node *all = puzzle->nodes->all;
    CLEANUP_FREE size_t *open = memory_new(count * sizeof(*open));
    uint64_t most = 0;
    for (size_t i = 0, open_count = 0; i < count; i++) {
        uint64_t ways = 0, relatives = 0;
        size_t kept = 0;
        open[open_count++] = leaves[i];
        for (size_t k = 0; k < open_count; k++) {
            if (all[open[k]].key_end <= all[leaves[i]].key_first)
                continue;
            ways += all[open[k]].way_count;
            relatives = MAX(relatives, count_relatives(puzzle, open[k]));
            open[kept++] = open[k];
        }
        open_count = kept;
        most = MAX(most, ways - MIN(ways, relatives));
    }
    return most;
}

// A destroyed directory is taken to have had no file of this family, unless the leaves have more
// ways than the known relatives explain. Then, or if a destroyed inode has no namesake, any unknown
// file may be a relative, and a leaf is denied only to the known files of other families.
static void keep_in_family(struct puzzle *puzzle, const size_t *leaves, size_t count)
{
    const struct loose_node *all = puzzle->nodes->all;
    bool is_open = puzzle->lacks_namesake || count_unknown_relatives(puzzle, leaves, count) > 0;
    if ((is_open && puzzle->unknown->copies == puzzle->namesakes.count) ||
        block_set_has(&puzzle->lenders, all[leaves[0]].writer % FORMAT_BLOCK_COUNT_MAX))
        return;
    for (const size_t *leaf = leaves; leaf < leaves + count; leaf++) {
        struct knowledge *known = &puzzle->known[*leaf];
        uint64_t relatives = count_relatives(puzzle, *leaf);
        if (is_open && relatives > known->unknown_relatives) {
            relatives += puzzle->unknown->copies - known->unknown_relatives;
            known->unknown_relatives = puzzle->unknown->copies;
        } else if (is_open) {
            continue;
        }
        known->stays_in_family =
            relatives > 0 && relatives >= all[*leaf].way_count + all[*leaf].has_lost_copy;
    }
}

// Not if a file must have had the leaves of a writer to which it is not known to be related.
static bool has_families(const struct puzzle *puzzle, const size_t *leaves, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (count_relatives(puzzle, leaves[i]) == 0 &&
            puzzle->unknown->copies == puzzle->namesakes.count)
            return false;
    }
    for (const struct holder *holder = puzzle->holders; holder < puzzle->unknown; holder++) {
        bool has_strangers = false, has_relatives = false;
        for (size_t i = 0; i < count && !has_relatives; i++) {
            if (relation_of(puzzle, holder, leaves[i]) == MAYBE_BELOW)
                *(is_related(puzzle, holder, leaves[i]) ? &has_relatives : &has_strangers) = true;
        }
        if (has_strangers && !has_relatives)
            return false;
    }
    return true;
}

// A destroyed leaf has some of a leaf's data. That one may be its successor, and the leaf an old
// copy in one of its unwritten extents. Such a node is given to nobody, and excluded for nobody.
static bool may_be_superseded(const struct loose_nodes *nodes, const struct loose_node *node)
{
    bool may = node->has_lost_copy;
    for (unsigned i = 0; i < node->child_count && !may && !node->is_reached; i++)
        may = may_be_superseded(nodes, &nodes->all[loose_child(nodes, node, i)]);
    return may && !node->is_reached;
}

// If no leaf is left to other unknown files than the namesakes, no inner node is either.
static void bound_unknown_files(struct puzzle *puzzle, const size_t *leaves, size_t count)
{
    for (const size_t *leaf = leaves; leaf < leaves + count; leaf++) {
        const struct knowledge *known = &puzzle->known[*leaf];
        if (!known->stays_in_family || known->unknown_relatives > puzzle->namesakes.count)
            return;
    }
    if (count > 0)
        puzzle->unknown->copies = puzzle->namesakes.count;
}

static void begin(struct puzzle *puzzle)
{
    const struct loose_nodes *nodes = puzzle->nodes;
    CLEANUP_FREE size_t *leaves = memory_new((nodes->count + 1) * sizeof(*leaves));
    size_t count = 0;
    for (struct holder *holder = puzzle->holders; holder <= puzzle->unknown; holder++)
        holder->child_count = 0;
    puzzle->unknown->copies = puzzle->unknown_count;
    for (size_t i = 0; i < nodes->count; i++) {
        const struct loose_node *node = &nodes->all[i];
        free(puzzle->known[i].decisions);
        puzzle->known[i] = (struct knowledge){.unknown_relatives = count_namesakes(puzzle, i)};
        puzzle->known[i].is_in_own_tree = goes_to_own_tree(puzzle, i);
        if (!puzzle->known[i].is_in_own_tree && node->level == 0 && !node->is_lost &&
            !node->is_rejected && !node->has_other_items && node->way_count > 0)
            leaves[count++] = i;
    }
    qsort_r(leaves, count, sizeof(*leaves), compare_by_writer, nodes->all);
    // An interrupted repair may have given a lost node all but these leaves, and left no trace.
    if (may_lack_any_file(puzzle->check) || !has_families(puzzle, leaves, count))
        return;
    for (size_t first = 0, end; first < count; first = end) {
        for (end = first;
             end < count && nodes->all[leaves[end]].writer == nodes->all[leaves[first]].writer;)
            end++;
        keep_in_family(puzzle, leaves + first, end - first);
    }
    bound_unknown_files(puzzle, leaves, count);
}

// --- by its place --------------------------------------------------------------------------------

static int compare_children(const void *a, const void *b, void *nodes)
{
    const struct loose_node *all = nodes;
    uint64_t x = all[*(const size_t *)a].key_first, y = all[*(const size_t *)b].key_first;
    return x < y ? -1 : x > y;
}

// What is below a node that the holder has is no child of the holder. The caller frees the list.
static size_t *find_children(const struct puzzle *puzzle, const struct holder *holder,
                             size_t *count)
{
    const struct loose_nodes *nodes = puzzle->nodes;
    size_t *children = memory_resize(NULL, nodes->count + 1, sizeof(size_t));
    *count = 0;
    for (size_t i = nodes->count; i-- > 0;) {
        const struct decision *decision = find_decision(puzzle, holder, i);
        if (decision == NULL || decision->relation == NOT_BELOW)
            continue;
        if (decision->relation == IS_CHILD)
            children[(*count)++] = i;
        for (unsigned k = 0; k < nodes->all[i].child_count; k++)
            decide(puzzle, holder, loose_child(nodes, &nodes->all[i], k), IS_DEEPER);
    }
    qsort_r(children, *count, sizeof(size_t), compare_children, nodes->all);
    size_t *fitted =
        memcpy(memory_new((*count + 1) * sizeof(size_t)), children, *count * sizeof(size_t));
    free(children);
    return fitted;
}

static void list_children(const struct puzzle *puzzle, struct holder *holder)
{
    free(holder->children);
    holder->children = find_children(puzzle, holder, &holder->child_count);
}

// --- by its ways ---------------------------------------------------------------------------------

// How many files of that holder may have the node.
static uint64_t count_in(const struct puzzle *puzzle, const struct holder *holder, size_t index)
{
    if (relation_of(puzzle, holder, index) == NOT_BELOW)
        return 0;
    const struct knowledge *known = &puzzle->known[index];
    uint64_t file_count = known->stays_in_family ? known->unknown_relatives : holder->copies;
    return holder == puzzle->unknown ? with_debt(&puzzle->nodes->all[index], file_count) : 1;
}

static uint64_t count_holders(const struct puzzle *puzzle, size_t index)
{
    uint64_t count = 0;
    for (const struct holder *holder = puzzle->holders; holder <= puzzle->unknown; holder++)
        count += count_in(puzzle, holder, index);
    return count;
}

static bool decide_by_ways(struct puzzle *puzzle)
{
    bool has_decided = false;
    for (size_t i = 0; i < puzzle->nodes->count; i++) {
        const struct loose_node *node = &puzzle->nodes->all[i];
        if (count_holders(puzzle, i) > node->way_count || may_be_superseded(puzzle->nodes, node))
            continue;
        for (const struct holder *holder = puzzle->holders; holder <= puzzle->unknown; holder++) {
            if (relation_of(puzzle, holder, i) != MAYBE_BELOW)
                continue;
            decide(puzzle, holder, i, IS_CHILD);
            has_decided = true;
        }
    }
    return has_decided;
}

// --- by its blocks -------------------------------------------------------------------------------

// The lost nodes that one file has, or may have below those.
struct file {
    const struct lost_node *lost;
    struct holder **holders;
    size_t holder_count;
};

static bool is_below(const struct puzzle *puzzle, const struct file *file,
                     const struct holder *holder, enum relation least)
{
    for (size_t i = 0; i < holder->entry_count; i++) {
        if (holder->entries[i]->inode == file->lost->inode &&
            holder->entries[i]->tree != LOST_IN_DEBT)
            return true;
    }
    for (size_t i = 0; i < file->holder_count && holder->node != NULL; i++) {
        if (relation_of(puzzle, file->holders[i], (size_t)(holder->node - puzzle->nodes->all)) >=
            least)
            return true;
    }
    return false;
}

// Calls `visit` for each file with a known block count. True if any call returns that.
static bool visit_files(struct puzzle *puzzle, enum relation least,
                        bool (*visit)(struct puzzle *puzzle, const struct file *file))
{
    const struct lost_nodes *lost = &puzzle->check->lost_nodes;
    CLEANUP_FREE struct holder **holders = memory_new(puzzle->holder_count * sizeof(*holders));
    bool result = false;
    for (size_t i = 0; i < lost->count; i++) {
        struct file file = {.lost = &lost->all[i], .holders = holders};
        bool is_last = i + 1 == lost->count || file.lost[1].inode != file.lost->inode;
        if (!is_last || file.lost->missing_blocks == UINT64_MAX)
            continue;
        for (size_t k = puzzle->holder_count; k-- > 0;) {
            if (is_below(puzzle, &file, &puzzle->holders[k], least))
                holders[file.holder_count++] = &puzzle->holders[k];
        }
        check_breathe(puzzle->check);
        result |= visit(puzzle, &file);
    }
    return result;
}

// How many of the file's holders have at least that relation to the node, and the last of them.
static size_t count_related(const struct puzzle *puzzle, const struct file *file, size_t index,
                            enum relation least, struct holder **last)
{
    size_t count = 0;
    for (size_t i = 0; i < file->holder_count; i++) {
        if (relation_of(puzzle, file->holders[i], index) < least)
            continue;
        *last = file->holders[i];
        count++;
    }
    return count;
}

// An inode that has not counted all its unwritten extents has the others in its missing blocks.
static uint64_t greatest_weight(const struct file *file, const struct loose_node *node)
{
    return 1 + node->written_blocks + (file->lost->misses_unwritten ? node->unwritten_blocks : 0);
}

// The most that one file can have had in destroyed nodes. Unwritten extents whose number is known
// from an inode, or from a leaf of an own tree, are not part of it.
static uint64_t count_destroyed_blocks(const struct puzzle *puzzle)
{
    const struct lost_nodes *lost = &puzzle->check->lost_nodes;
    const struct loose_nodes *nodes = puzzle->nodes;
    uint64_t unwritten = 0;
    for (size_t i = 0; i < lost->count; i++) {
        if (i == 0 || lost->all[i - 1].inode != lost->all[i].inode)
            unwritten += lost->all[i].missing_unwritten;
    }
    for (size_t i = 0; i < nodes->count; i++) {
        if (!nodes->all[i].is_rejected && !is_of_a_map(puzzle, i))
            unwritten += nodes->all[i].unwritten_blocks;
    }
    bool is_known =
        nodes->unexplained_blocks != UINT64_MAX && nodes->unexplained_blocks >= unwritten;
    return is_known ? nodes->unexplained_blocks - unwritten + lost->count : UINT64_MAX;
}

static bool decide_by_blocks(struct puzzle *puzzle, const struct file *file)
{
    const struct loose_nodes *nodes = puzzle->nodes;
    uint64_t most = puzzle->destroyed_blocks;
    struct holder *holder;
    bool has_decided = false;
    if (most == UINT64_MAX)
        return false;
    for (size_t i = 0; i < nodes->count; i++) {
        if (count_related(puzzle, file, i, MAYBE_BELOW, &holder) > 0)
            most += greatest_weight(file, &nodes->all[i]);
    }
    for (size_t i = 0; i < nodes->count && most >= file->lost->missing_blocks; i++) {
        if (nodes->all[i].level != 0 || may_be_superseded(nodes, &nodes->all[i]) ||
            most - greatest_weight(file, &nodes->all[i]) >= file->lost->missing_blocks ||
            count_related(puzzle, file, i, MAYBE_BELOW, &holder) != 1 ||
            relation_of(puzzle, holder, i) != MAYBE_BELOW)
            continue;
        decide(puzzle, holder, i, IS_CHILD);
        has_decided = true;
    }
    return has_decided;
}

// --- contradictions ------------------------------------------------------------------------------

static void note_lender(struct puzzle *puzzle, const struct loose_node *node)
{
    if (!node->is_lost)
        puzzle->has_new_lender |=
            block_set_add(&puzzle->lenders, node->writer % FORMAT_BLOCK_COUNT_MAX);
}

static bool is_homeless(const struct puzzle *puzzle, const struct loose_node *node)
{
    return node->level == 0 && !node->is_lost && !node->has_other_items &&
           count_holders(puzzle, (size_t)(node - puzzle->nodes->all)) < node->way_count;
}

// A leaf with too few holders may have been displaced by one that was given to the wrong file.
static void note_homeless(struct puzzle *puzzle)
{
    const struct loose_node *all = puzzle->nodes->all, *end = all + puzzle->nodes->count;
    uint64_t homeless_end = 0, homeless_first = UINT64_MAX;
    for (const struct loose_node *leaf = all; leaf < end; leaf++) {
        if (is_homeless(puzzle, leaf))
            homeless_end = MAX(homeless_end, leaf->key_end);
        if (leaf->level == 0 && leaf->key_first < homeless_end)
            note_lender(puzzle, leaf);
    }
    for (const struct loose_node *leaf = end; leaf-- > all;) {
        if (is_homeless(puzzle, leaf))
            homeless_first = leaf->key_first;
        if (leaf->level == 0 && leaf->key_end > homeless_first)
            note_lender(puzzle, leaf);
    }
}

static void disown(struct puzzle *puzzle, struct holder *holder, size_t index)
{
    const struct loose_node *node = &puzzle->nodes->all[index];
    decide(puzzle, holder, index, NOT_BELOW);
    note_lender(puzzle, node);
    for (unsigned k = 0; k < node->child_count; k++)
        disown(puzzle, holder, loose_child(puzzle->nodes, node, k));
}

static void disown_overlapping(struct puzzle *puzzle, struct holder *holder)
{
    const struct loose_node *all = puzzle->nodes->all;
    for (size_t i = 1, furthest = 0; i < holder->child_count; i++) {
        size_t before = holder->children[furthest], next = holder->children[i];
        if (overlap(&all[before], &all[next])) {
            disown(puzzle, holder, before);
            disown(puzzle, holder, next);
        }
        furthest = all[next].key_end > all[before].key_end ? i : furthest;
    }
}

// The leaves of an inode's own tree from its present life cannot be another file's.
static bool disown_excess(struct puzzle *puzzle, const struct file *file)
{
    const struct loose_nodes *nodes = puzzle->nodes;
    struct holder *holder;
    uint64_t sum = 0;
    for (size_t i = 0; i < nodes->count; i++) {
        if (!nodes->all[i].is_lost && count_related(puzzle, file, i, IS_CHILD, &holder) > 0 &&
            !is_own_tree(holder))
            sum += parentage_weight(file->lost, &nodes->all[i]);
    }
    for (size_t i = 0; i < nodes->count && sum > file->lost->missing_blocks; i++) {
        if (count_related(puzzle, file, i, IS_CHILD, &holder) > 0 && !is_own_tree(holder))
            disown(puzzle, holder, i);
    }
    return sum > file->lost->missing_blocks;
}

// --- all together --------------------------------------------------------------------------------

static void solve(struct puzzle *puzzle)
{
    begin(puzzle);
    do {
        for (size_t i = 0; i < puzzle->holder_count; i++) {
            check_breathe(puzzle->check);
            list_children(puzzle, &puzzle->holders[i]);
        }
    } while (decide_by_ways(puzzle) || visit_files(puzzle, MAYBE_BELOW, decide_by_blocks));
    note_homeless(puzzle);
    for (size_t i = 0; i < puzzle->holder_count; i++) {
        if (puzzle->holders[i].node != NULL)
            disown_overlapping(puzzle, &puzzle->holders[i]);
    }
    visit_files(puzzle, IS_CHILD, disown_excess);
}

static bool assumes_families(const struct puzzle *puzzle)
{
    for (size_t i = 0; i < puzzle->nodes->count; i++) {
        if (puzzle->known[i].stays_in_family &&
            puzzle->known[i].unknown_relatives < puzzle->unknown_count)
            return true;
        for (const struct holder *holder = puzzle->holders;
             holder < puzzle->unknown && puzzle->known[i].stays_in_family; holder++) {
            if (fits(puzzle, holder, i) && !is_related(puzzle, holder, i))
                return true;
        }
    }
    return false;
}

void parentage_decide(struct parentage *parentage, struct check *check,
                      const struct loose_nodes *nodes)
{
    struct puzzle *puzzle = memory_new(sizeof(*puzzle));
    *puzzle = (struct puzzle){.check = check, .nodes = nodes};
    for (size_t i = 0; i < nodes->count; i++) {
        if (nodes->all[i].is_lost && nodes->all[i].level != 0)
            add_holder(puzzle, &nodes->all[i], 1);
    }
    puzzle->unknown_count = count_unknown_files(check);
    add_holder(puzzle, NULL, puzzle->unknown_count);
    puzzle->unknown = &puzzle->holders[puzzle->holder_count - 1];
    puzzle->known = memory_new((nodes->count + 1) * sizeof(*puzzle->known));
    find_living_writers(puzzle);
    find_namesakes(puzzle);
    puzzle->destroyed_blocks = count_destroyed_blocks(puzzle);
    do {
        puzzle->has_new_lender = false;
        solve(puzzle);
    } while (puzzle->has_new_lender);
    *parentage = (struct parentage){
        .parents = memory_new(puzzle->holder_count * sizeof(struct lost_parent)),
        .unexplained_blocks = puzzle->destroyed_blocks == UINT64_MAX
                                  ? UINT64_MAX
                                  : puzzle->destroyed_blocks - check->lost_nodes.count,
        .assumes_families = assumes_families(puzzle),
        .puzzle = puzzle};
    for (struct holder *holder = puzzle->holders; holder < puzzle->unknown; holder++) {
        struct lost_parent *parent = &parentage->parents[parentage->count++];
        parent->node = (size_t)(holder->node - nodes->all);
        parent->first = holder->entries[0];
        parent->children = find_children(puzzle, holder, &parent->child_count);
    }
}

bool parentage_is_in_doubt(const struct parentage *parentage, const struct lost_parent *parent,
                           size_t index)
{
    const struct puzzle *puzzle = parentage->puzzle;
    const struct loose_node *node = &puzzle->nodes->all[index];
    return node->level == 0 && !may_be_superseded(puzzle->nodes, node) &&
           relation_of(puzzle, &puzzle->holders[parent - parentage->parents], index) == MAYBE_BELOW;
}

// No file has two leaves with the same written block, so their ways lead to different files.
bool parentage_all_have_one(const struct parentage *parentage, const size_t *leaves, size_t count)
{
    const struct puzzle *puzzle = parentage->puzzle;
    uint64_t ways = 0, holders = 0;
    for (const struct holder *holder = puzzle->holders; holder <= puzzle->unknown; holder++) {
        uint64_t most = 0;
        for (size_t i = 0; i < count; i++)
            most = MAX(most, count_in(puzzle, holder, leaves[i]));
        holders += most;
    }
    for (size_t i = 0; i < count; i++)
        ways += puzzle->nodes->all[leaves[i]].way_count;
    return ways == holders;
}

void parentage_deinit(struct parentage *parentage)
{
    struct puzzle *puzzle = parentage->puzzle;
    for (size_t i = 0; i < parentage->count; i++)
        free(parentage->parents[i].children);
    for (struct holder *holder = puzzle->holders; holder <= puzzle->unknown; holder++) {
        free(holder->entries);
        free(holder->children);
    }
    block_set_deinit(&puzzle->lenders);
    free(puzzle->living_writers);
    for (size_t i = 0; i < puzzle->nodes->count; i++)
        free(puzzle->known[i].decisions);
    free(puzzle->known);
    free(puzzle->namesakes.numbers);
    free(puzzle->holders);
    free(puzzle);
    free(parentage->parents);
}
