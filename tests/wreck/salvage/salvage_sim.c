// SPDX-License-Identifier: Apache-2.0
// The trials of salvage-sim (salvage.h), and its options (tests/sim/lib/seeds.h).
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "fs/check/check.h"
#include "fsck/check_run.h"
#include "fsck/repair/losses.h"
#include "tests/sim/lib/seeds.h"
#include "tests/sim/node/ring2_fsck.h"
#include "tests/wreck/salvage/salvage.h"

typedef unsigned long long ull;

enum { TRIALS = 24, RUN_BLOCKS_MAX = 256, INNER_NODES_MAX = 4, OUTPUT_BYTES = 1 << 16 };

enum { VOLUMES_FOR_A_MEAN = 30, LEAF_BLOCKS = 100 };

enum harm { DAMAGE_RUN, DAMAGE_INNER_NODES, DAMAGES };

struct tally {
    struct row {
        uint64_t trials, best_trials; // of those, the ones with the least possible loss
        uint64_t least_blocks, lost_blocks;
        uint64_t uncertain_trials, uncertain_blocks; // that were saved
    } rows[SALVAGE_KINDS][DAMAGES];
};

struct trial {
    struct maps_world *w;
    enum salvage_kind kind;
    const struct salvage_map *before; // of each file
    struct sim_disk *lun;
    uint64_t directory; // the unrelated one, which to fsck may have had any file; 0: none
    uint64_t destroyed[RUN_BLOCKS_MAX];
    unsigned number, destroyed_count;
    uint64_t least_blocks, lost_blocks, uncertain_blocks;
    bool has_lost_counts; // the trees of a group are damaged
};

// --- damage --------------------------------------------------------------------------------------

static void destroy(struct trial *trial, uint64_t block, bool with_zeros)
{
    uint64_t words[BLOCK_BYTES / sizeof(uint64_t)] = {};
    for (size_t i = 0; i < sizeof(words) / sizeof(words[0]) && !with_zeros; i++)
        words[i] = random_u64(&trial->w->random);
    sim_disk_poke(trial->lun, block * BLOCK_BYTES, words, sizeof(words));
    trial->destroyed[trial->destroyed_count++] = block;
}

static bool is_destroyed(const struct trial *trial, uint64_t block)
{
    for (unsigned i = 0; i < trial->destroyed_count; i++) {
        if (trial->destroyed[i] == block)
            return true;
    }
    return false;
}

// Of any file, and at least of that level. 0 if there is none.
static uint64_t draw_node(const struct trial *trial, int level)
{
    uint64_t chosen = 0, count = 0;
    for (const struct salvage_map *map = trial->before; map < trial->before + MAPS_FILES; map++) {
        for (size_t i = 0; i < map->node_count; i++) {
            if (map->nodes[i].level >= level && maps_draw(trial->w, ++count) == 0)
                chosen = map->nodes[i].block;
        }
    }
    return chosen;
}

// Three of four runs hit an inner node, since the others are easy.
static void do_damage(struct trial *trial, enum harm harm)
{
    struct maps_world *w = trial->w;
    bool with_zeros = maps_draw(w, 2) == 0;
    uint64_t node = draw_node(trial, harm == DAMAGE_INNER_NODES || maps_draw(w, 4) != 0);
    if (node != 0 && harm == DAMAGE_RUN) {
        uint64_t count = 2 + maps_draw(w, (2u << maps_draw(w, 8)) - 1);
        uint64_t first = node - maps_draw(w, count);
        for (uint64_t i = 0; i < count; i++)
            destroy(trial, first + i, with_zeros);
    } else if (node != 0) {
        destroy(trial, node, with_zeros);
        for (uint64_t left = 1 + maps_draw(w, INNER_NODES_MAX - 1); left > 0; left--)
            destroy(trial, draw_node(trial, 1), with_zeros);
    }
}

// --- the repair ----------------------------------------------------------------------------------

struct asking {
    struct fsck_options options;
    struct losses losses;
};

static int ask(void *context, struct check *check)
{
    struct asking *asking = context;
    check->options = &asking->options;
    check->losses = &asking->losses;
    return 0;
}

static void run_fsck(struct trial *trial, struct asking *asking, int expected)
{
    struct maps_world *w = trial->w;
    CLEANUP_FREE char *output = memory_new(OUTPUT_BYTES);
    asking->options.path = "disk";
    int status = ring2_fsck_open_and_repair(&(struct ring2_fsck_opener){ask, asking}, &w->world,
                                            trial->lun, output, OUTPUT_BYTES);
    if (w->trace != NULL && asking->options.is_yes)
        fputs(output, w->trace);
    trial->has_lost_counts |= strstr(output, ": AG_") != NULL ||
                              strstr(output, ": FREE_TREE") != NULL ||
                              strstr(output, ": REFERENCE_TREE") != NULL;
    if (status != expected)
        maps_fail(w, "trial %u: fsck ends with %d, not %d: %s", trial->number, status, expected,
                  output);
}

static bool are_equal(const struct losses *a, const struct losses *b)
{
    for (size_t i = 0; i < a->count && a->count == b->count; i++) {
        const struct loss *x = &a->all[i], *y = &b->all[i];
        if (x->kind != y->kind || x->offset != y->offset || x->end != y->end ||
            strcmp(x->path, y->path) != 0)
            return false;
    }
    return a->count == b->count && a->is_complete && b->is_complete;
}

static bool lists_block(const struct losses *losses, enum loss_kind kind, uint64_t inode,
                        uint64_t block)
{
    for (const struct loss *loss = losses->all; loss < losses->all + losses->count; loss++) {
        if (loss->kind == kind && loss->inode == inode && loss->offset <= block * BLOCK_BYTES &&
            block * BLOCK_BYTES < loss->end)
            return true;
    }
    return false;
}

// If its directory is destroyed too, nobody knows its name.
static bool lists_file(const struct losses *losses, const struct maps_file *file)
{
    for (const struct loss *loss = losses->all; loss < losses->all + losses->count; loss++) {
        const char *name = strrchr(loss->path, '/') + 1;
        if (loss->kind == LOSS_NAMES ||
            (loss->kind == LOSS_FILE && (strcmp(name, file->name) == 0 || name[0] == 's')))
            return true;
    }
    return false;
}

static void judge_file(struct trial *trial, unsigned index, const struct losses *losses)
{
    struct maps_world *w = trial->w;
    const struct maps_file *file = &w->files[index];
    const struct salvage_map *before = &trial->before[index];
    bool is_gone = is_destroyed(trial, file->inode);
    struct salvage_map after;
    salvage_map_read(&after, trial->lun, is_gone ? 0 : file->inode, w->block_count);
    if (is_gone && !lists_file(losses, file))
        maps_fail(w, "trial %u: file %u is gone, and not listed", trial->number, index);
    for (uint64_t block = 0; block < w->block_count; block++) {
        bool is_doomed =
            before->blocks[block] != 0 && (is_gone || is_destroyed(trial, before->leaves[block]));
        trial->least_blocks += is_doomed;
        // Where an unwritten extent of a destroyed leaf holds an old copy of it, nobody can tell.
        if (is_doomed && after.blocks[block] != 0 && trial->kind != SALVAGE_ANY)
            maps_fail(w, "trial %u: inode %llu has adopted the stale leaf %llu", trial->number,
                      (ull)file->inode, (ull)after.leaves[block]);
        bool is_uncertain = lists_block(losses, LOSS_CERTAINTY, file->inode, block);
        trial->uncertain_blocks += is_uncertain && after.blocks[block] != 0;
        if (is_doomed && after.blocks[block] != 0 && !is_uncertain)
            maps_fail(w, "trial %u: inode %llu has the stale leaf %llu, which is not listed",
                      trial->number, (ull)file->inode, (ull)after.leaves[block]);
        if (after.blocks[block] == before->blocks[block])
            continue;
        if (after.blocks[block] != 0)
            maps_fail(w, "trial %u: block %llu of inode %llu has wrong data, from leaf %llu",
                      trial->number, (ull)block, (ull)file->inode, (ull)after.leaves[block]);
        // Only a stale leaf can hide a loss, and then the block's own leaf is destroyed.
        if (!is_gone && !lists_block(losses, LOSS_DATA, file->inode, block) &&
            !(is_uncertain && is_doomed && trial->kind == SALVAGE_ANY))
            maps_fail(w, "trial %u: block %llu of inode %llu is lost, and not listed",
                      trial->number, (ull)block, (ull)file->inode);
        trial->lost_blocks++;
    }
    salvage_map_deinit(&after);
}

static bool has_lost_inner_node(const struct trial *trial, const struct salvage_map *map)
{
    for (size_t i = 0; i < map->node_count; i++) {
        if (map->nodes[i].level > 0 && is_destroyed(trial, map->nodes[i].block))
            return true;
    }
    return false;
}

// Without shared maps, or if one file has lost nodes, it is certain whose each leaf is.
static bool is_certain(const struct trial *trial)
{
    unsigned file_count = trial->directory != 0 && is_destroyed(trial, trial->directory);
    for (unsigned i = 0; i < MAPS_FILES; i++)
        file_count += is_destroyed(trial, trial->w->files[i].inode) ||
                      has_lost_inner_node(trial, &trial->before[i]);
    return !trial->has_lost_counts &&
           (trial->kind == SALVAGE_PLAIN || (trial->kind == SALVAGE_SNAPSHOTS && file_count <= 1));
}

static void describe_trial(const struct trial *trial, FILE *out)
{
    fprintf(out, "trial %u: lost %llu, least %llu; %u blocks from %llu:", trial->number,
            (ull)trial->lost_blocks, (ull)trial->least_blocks, trial->destroyed_count,
            (ull)trial->destroyed[0]);
    for (unsigned file = 0; file < MAPS_FILES; file++) {
        const struct salvage_map *map = &trial->before[file];
        if (is_destroyed(trial, trial->w->files[file].inode))
            fprintf(out, " file %u's inode", file);
        for (size_t i = 0; i < map->node_count; i++) {
            if (map->nodes[i].level > 0 && is_destroyed(trial, map->nodes[i].block))
                fprintf(out, " %u:%llu(level %d)", file, (ull)map->nodes[i].block,
                        map->nodes[i].level);
        }
    }
    fputc('\n', out);
}

static void run_trial(struct trial *trial, struct row *row)
{
    struct maps_world *w = trial->w;
    struct asking dry = {.options.no_changes = true}, real = {.options.is_yes = true};
    struct asking again = dry;
    if (trial->destroyed_count == 0)
        return;
    run_fsck(trial, &dry, FSCK_EXIT_UNCORRECTED);
    run_fsck(trial, &real, FSCK_EXIT_CORRECTED);
    run_fsck(trial, &again, FSCK_EXIT_CLEAN);
    if (w->failure[0] == '\0' && !are_equal(&dry.losses, &real.losses))
        maps_fail(w, "trial %u: -n lists other losses than -y", trial->number);
    for (unsigned i = 0; i < MAPS_FILES && w->failure[0] == '\0'; i++)
        judge_file(trial, i, &real.losses);
    if (is_certain(trial) && trial->lost_blocks > trial->least_blocks)
        maps_fail(w, "trial %u: %llu blocks are lost, and only %llu had to be", trial->number,
                  (ull)trial->lost_blocks, (ull)trial->least_blocks);
    if (w->trace != NULL)
        describe_trial(trial, w->trace);
    row->trials++;
    row->best_trials += trial->lost_blocks == trial->least_blocks;
    row->uncertain_trials += trial->uncertain_blocks > 0;
    row->uncertain_blocks += trial->uncertain_blocks;
    row->least_blocks += trial->least_blocks;
    row->lost_blocks += trial->lost_blocks;
    losses_deinit(&dry.losses);
    losses_deinit(&real.losses);
    losses_deinit(&again.losses);
}

// Destroys the inodes of the last snapshot, an inner node of each disk, and `directory` unless that
// is 0. Returns the blocks that are lost.
static uint64_t lose_last_snapshot(struct maps_world *w, const struct salvage_map *before,
                                   uint64_t directory)
{
    struct trial trial = {w, SALVAGE_SNAPSHOTS, before, sim_disk_clone(w->lun, &w->world, NULL),
                          .number = TRIALS + (directory != 0)};
    unsigned disk_count = strcmp(w->files[0].name, w->files[1].name) == 0 ? 1 : 2, end = 0;
    while (end < MAPS_FILES && w->files[end].inode != 0)
        end++;
    for (unsigned i = 0; i < disk_count; i++) {
        const struct salvage_node *node = before[i].nodes, *last = node + before[i].node_count - 1;
        while (node < last && node->level == 0)
            node++;
        destroy(&trial, node->block, true);
        destroy(&trial, w->files[end - disk_count + i].inode, true);
    }
    if (directory != 0)
        destroy(&trial, directory, true);
    run_trial(&trial, &(struct row){});
    sim_disk_free(trial.lun);
    return trial.lost_blocks;
}

static void try_unrelated_directory(struct maps_world *w, const struct salvage_map *before,
                                    uint64_t directory)
{
    uint64_t without = lose_last_snapshot(w, before, 0);
    uint64_t with = lose_last_snapshot(w, before, directory);
    // Its blocks are unexplained, so a block count may no longer tell two versions of a leaf apart.
    if (with > without + LEAF_BLOCKS)
        maps_fail(w, "an unrelated directory costs the disks %llu blocks", (ull)(with - without));
}

// --- the program ---------------------------------------------------------------------------------

static void add(void *sum, const void *tally)
{
    for (size_t i = 0; i < sizeof(struct tally) / sizeof(uint64_t); i++)
        ((uint64_t *)sum)[i] += ((const uint64_t *)tally)[i];
}

static bool run(void *, struct seeds_history *history, void *sum)
{
    struct scheduler *scheduler = scheduler_new();
    CLEANUP_FREE struct maps_world *w = memory_new(sizeof(*w));
    enum salvage_kind kind = (enum salvage_kind)(history->seed % SALVAGE_KINDS);
    struct salvage_map before[MAPS_FILES];
    struct tally tally = {};
    w->failure = history->failure;
    w->failure[0] = '\0';
    random_init(&w->random, history->seed);
    world_init(&w->world, history->seed, scheduler);
    uint64_t directory = salvage_volume_make(w, kind);
    w->trace = history->trace;
    for (unsigned i = 0; i < MAPS_FILES; i++)
        salvage_map_read(&before[i], w->lun, w->files[i].inode, w->block_count);
    for (unsigned i = 0; i < TRIALS && w->failure[0] == '\0'; i++) {
        enum harm harm = i % 3 == 2 ? DAMAGE_INNER_NODES : DAMAGE_RUN;
        struct trial trial = {w,
                              kind,
                              before,
                              sim_disk_clone(w->lun, &w->world, NULL),
                              .directory = directory,
                              .number = i};
        do_damage(&trial, harm);
        run_trial(&trial, &tally.rows[kind][harm]);
        sim_disk_free(trial.lun);
    }
    if (directory != 0 && w->failure[0] == '\0')
        try_unrelated_directory(w, before, directory);
    for (unsigned i = 0; i < MAPS_FILES; i++)
        salvage_map_deinit(&before[i]);
    sim_disk_free(w->lun);
    world_deinit(&w->world);
    scheduler_free(scheduler);
    if (w->failure[0] == '\0')
        add(sum, &tally);
    return w->failure[0] == '\0';
}

static bool take(void *, int, char *)
{
    return false;
}

static void describe(const void *, const char *, char text[SEEDS_OPTIONS_BYTES])
{
    text[0] = '\0';
}

static bool report(const void *, const void *sum, uint64_t first, uint64_t histories,
                   double seconds)
{
    static const char *const kinds[] = {"plain disks", "snapshots", "any clones"};
    static const char *const damages[] = {"a run of blocks", "inner nodes"};
    printf("%" PRIu64 " volumes from seed %" PRIu64 " in %.1f s\n", histories, first, seconds);
    for (unsigned i = 0; i < SALVAGE_KINDS * DAMAGES; i++) {
        const struct row *row = &((const struct tally *)sum)->rows[i / DAMAGES][i % DAMAGES];
        printf("%s, %s: %" PRIu64 " of %" PRIu64 " trials lose the least possible; %" PRIu64
               " blocks lost, least %" PRIu64 "; %" PRIu64 " uncertain in %" PRIu64 " trials\n",
               kinds[i / DAMAGES], damages[i % DAMAGES], row->best_trials, row->trials,
               row->lost_blocks, row->least_blocks, row->uncertain_blocks, row->uncertain_trials);
    }
    const struct row *rows = ((const struct tally *)sum)->rows[SALVAGE_SNAPSHOTS];
    uint64_t lost = rows[DAMAGE_RUN].lost_blocks + rows[DAMAGE_INNER_NODES].lost_blocks;
    return histories < VOLUMES_FOR_A_MEAN || lost <= rows[DAMAGE_RUN].least_blocks * 8 / 5;
}

int main(int argc, char **argv)
{
    static const struct option options[] = {{NULL, 0, NULL, 0}};
    const struct seeds_program program = {
        .name = "salvage-sim",
        .usage = "",
        .options = options,
        .count_default = VOLUMES_FOR_A_MEAN,
        .seconds_max = 120,
        .tally_bytes = sizeof(struct tally),
        .take = take,
        .run = run,
        .add = add,
        .describe = describe,
        .report = report,
    };
    return seeds_main(&program, argc, argv);
}
