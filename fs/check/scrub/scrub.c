// SPDX-License-Identifier: Apache-2.0
#include "fs/check/scrub/scrub_private.h"

#include <dirent.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/memory.h"
#include "base/runtime/coroutine.h"
#include "base/sabotage.h"
#include "fs/check/block_reader.h"
#include "fs/check/passes/passes.h"
#include "fs/check/quota_blocks.h"

enum { GROUP_RUNS_MAX = 2048 }; // are sorted, or moved to a tally, without a pause

// So that a cancel is not slept over.
static const uint64_t nap_ns = 200000000;

// --- what is found in an object ----------------------------------------------------------------

static void keep_line(void *context, const char *line)
{
    struct scrub_lines *kept = context;
    kept->lines = memory_resize(kept->lines, kept->count + 1, sizeof(*kept->lines));
    kept->lines[kept->count] = strdup(line);
    CHECK(kept->lines[kept->count] != NULL);
    kept->count++;
}

// Two probes find the same on the part of the path that they have in common.
static void keep_finding(void *context, const char *line)
{
    struct scrub *scrub = context;
    for (size_t i = 0; scrub->online.probe != NULL && i < scrub->findings.count; i++) {
        if (strcmp(scrub->findings.lines[i], line) == 0)
            return;
    }
    scrub_look_suspect(scrub);
    keep_line(&scrub->findings, line);
}

// Each object anew: what a block was called before says nothing of it now.
static void forget(struct scrub *scrub, struct problems *problems, struct scrub_lines *kept)
{
    for (size_t i = 0; i < kept->count; i++)
        free(kept->lines[i]);
    free(kept->lines);
    *kept = (struct scrub_lines){.count = 0};
    memset(problems->counts, 0, sizeof(problems->counts));
    scrub->check.flipped.count = 0;
}

void scrub_forget_findings(struct scrub *scrub)
{
    forget(scrub, &scrub->check.problems, &scrub->findings);
}

void scrub_report(struct scrub *scrub, struct problems *problems, struct scrub_lines *lines)
{
    size_t count = scrub->check.read_error == 0 ? lines->count : 0;
    scrub->status.problem_count += count;
    for (size_t i = 0; i < count; i++)
        scrub->config.hooks->found(scrub->config.context, lines->lines[i]);
    forget(scrub, problems, lines);
}

// --- between objects ---------------------------------------------------------------------------

int scrub_breathe(struct scrub *scrub)
{
    struct environment *environment = scrub->config.environment;
    uint64_t rate = scrub->config.blocks_per_second;
    scrub->status.blocks_read = scrub->online.blocks_read;
    coroutine_pause(environment->scheduler);
    while (!scrub->is_cancelled && rate > 0) {
        uint64_t read = scrub->online.blocks_read;
        uint64_t due_ns =
            scrub->begun_ns + read / rate * 1000000000 + read % rate * 1000000000 / rate;
        uint64_t now_ns = environment_boot_ns(environment);
        if (now_ns >= due_ns)
            break;
        environment_sleep(environment, due_ns - now_ns < nap_ns ? due_ns - now_ns : nap_ns);
    }
    return scrub->is_cancelled ? -ECANCELED : scrub->check.read_error;
}

// The volume may have got larger, or more slots. Every node knows that before anything stands
// there, so what is held from now on names nothing else.
static void follow_growth(struct scrub *scrub)
{
    const struct geometry *now = scrub->config.geometry;
    struct check *check = &scrub->check;
    uint32_t before = check->geometry.ag_count;
    uint64_t features = check->geometry.feature_ro_compat;
    if (now->block_count == check->geometry.block_count &&
        now->slot_count == check->geometry.slot_count)
        return;
    scrub->has_met_change = true;
    check->geometry = *now;
    check->geometry.feature_ro_compat = features; // as the superblock said
    if (now->ag_count == before)
        return;
    check->groups = memory_resize(check->groups, now->ag_count, sizeof(*check->groups));
    memset(check->groups + before, 0, (now->ag_count - before) * sizeof(*check->groups));
    space_grow(&check->space, before);
}

static int take_all(struct scrub *scrub, const struct scrub_object *objects, size_t count)
{
    int result = scrub->config.hooks->take(scrub->config.context, objects, count);
    scrub->reading = (struct scrub_reading){.is_held = result == 0};
    if (result == 0)
        follow_growth(scrub);
    return result;
}

int scrub_take(struct scrub *scrub, enum scrub_kind kind, uint64_t id)
{
    struct scrub_object object = {kind, id};
    return take_all(scrub, &object, 1);
}

void scrub_drop(struct scrub *scrub)
{
    if (scrub->reading.is_held)
        scrub->config.hooks->drop(scrub->config.context);
    scrub->reading.is_held = scrub->reading.may_let_go = false;
    scrub->reading.blocks = NULL;
}

// Valid until the next one.
static struct scrub_noted *note(struct scrub *scrub, enum scrub_kind kind, uint64_t id)
{
    if (scrub->noted_count == scrub->noted_capacity) {
        scrub->noted_capacity = scrub->noted_capacity * 2 + 64;
        scrub->noted = memory_resize(scrub->noted, scrub->noted_capacity, sizeof(*scrub->noted));
    }
    scrub->noted[scrub->noted_count] = (struct scrub_noted){.object = {kind, id}};
    return &scrub->noted[scrub->noted_count++];
}

// For an object that relations rest on: its blocks go into the read set until it is dropped.
static int take_noted(struct scrub *scrub, enum scrub_kind kind, uint64_t id)
{
    int result = scrub_take(scrub, kind, id);
    if (result == 0)
        scrub->reading.blocks = &note(scrub, kind, id)->blocks;
    return result;
}

// What was held is whole, so what was found counts.
static int done(struct scrub *scrub)
{
    scrub_drop(scrub);
    scrub_report(scrub, &scrub->check.problems, &scrub->findings);
    return scrub_breathe(scrub);
}

void scrub_begin(struct scrub *scrub, const char *what, uint64_t total)
{
    scrub->status.what = what;
    scrub->status.done = 0;
    scrub->status.total = total;
}

// --- the volume's own blocks ---------------------------------------------------------------------

// This node may not have heard yet of what another one has changed. Places are those that it knows.
static void follow_superblock(struct scrub *scrub, const struct geometry *found)
{
    struct geometry *known = &scrub->check.geometry;
    if (found->block_count == known->block_count && found->slot_count == known->slot_count &&
        found->ag_count == known->ag_count) {
        *known = *found;
    } else {
        known->feature_ro_compat = found->feature_ro_compat;
        scrub->has_met_change = true;
    }
}

// Which one the mount goes by does not matter here.
static int look_at_superblocks(struct scrub *scrub)
{
    struct check *check = &scrub->check;
    TEXT(reported, 256);
    int result = scrub_take(scrub, SCRUB_SUPERBLOCK, 0);
    if (result != 0)
        return result;
    result = format_superblock_find(check->device, check->environment->scheduler, &check->finding);
    scrub->online.blocks_read += FORMAT_SUPERBLOCK_COUNT;
    if (check->finding.chosen < 0)
        check->finding.chosen = 0;
    if (result == 0)
        follow_superblock(scrub, &check->finding.places[check->finding.chosen].geometry);
    pass0_compare_copies(check);
    if (pass0_read_tables(check, &check->lun_tables, &reported) != 0 || result != 0)
        scrub->has_met_change = true;
    else
        pass2_set_aside(check);
    return done(scrub);
}

// Each is written by one node, whole, in one sector, under no lock.
static int look_at_slots(struct scrub *scrub)
{
    int result = 0;
    scrub_begin(scrub, "slots", scrub->check.geometry.slot_count);
    pass1_claim(&scrub->check);
    for (uint32_t slot = 0; slot < scrub->check.geometry.slot_count && result == 0; slot++) {
        pass1_slot(&scrub->check, slot);
        scrub_report(scrub, &scrub->check.problems, &scrub->findings);
        result = scrub_breathe(scrub);
        scrub->status.done++;
    }
    return result;
}

static int look_at_orphan_lists(struct scrub *scrub)
{
    int result = 0;
    scrub_begin(scrub, "orphan lists", scrub->check.geometry.slot_count);
    for (uint32_t slot = 0; slot < scrub->check.geometry.slot_count && result == 0; slot++) {
        result = take_noted(scrub, SCRUB_ORPHANS, slot);
        if (result != 0)
            break;
        pass1_slot_state(&scrub->check, slot);
        pass3_orphan_list(&scrub->check, slot);
        result = done(scrub);
        scrub->status.done++;
    }
    return result;
}

static int look_at_quotas(struct scrub *scrub)
{
    static const struct {
        enum scrub_kind kind;
        void (*look)(struct check *check, uint32_t slot);
    } blocks[] = {{SCRUB_QUOTA, pass6_quota_bucket}, {SCRUB_LEDGER, pass6_quota_ledger}};
    uint32_t count = quota_blocks_exist(&scrub->check) ? scrub->check.geometry.slot_count : 0;
    int result = 0;
    scrub_begin(scrub, "quotas", count);
    for (uint32_t i = 0; i < 2 * count && result == 0; i++) {
        result = take_noted(scrub, blocks[i % 2].kind, i / 2);
        if (result != 0)
            break;
        blocks[i % 2].look(&scrub->check, i / 2);
        result = done(scrub);
        scrub->status.done = (i + 1) / 2;
    }
    return result;
}

// --- groups --------------------------------------------------------------------------------------

static int look_at_map(struct scrub *scrub)
{
    int result = take_noted(scrub, SCRUB_MAP, 0);
    if (result != 0)
        return result;
    pass2_map(&scrub->check);
    return done(scrub);
}

static void walk_group(struct scrub *scrub, const struct scrub_look *look)
{
    pass2_group(&scrub->check, (uint32_t)look->object.id);
}

static void walk_borrowed(struct scrub *scrub, const struct scrub_look *look)
{
    pass2_borrowed(&scrub->check, (uint32_t)look->object.id);
}

static int look_at_groups(struct scrub *scrub)
{
    struct check *check = &scrub->check;
    uint32_t count = check->geometry.ag_count;
    int result = look_at_map(scrub);
    scrub_begin(scrub, "allocation groups", count);
    for (uint32_t ag = 0; ag < count && result == 0; ag++) {
        scrub->status.done = ag;
        if (!check->space.groups[ag].is_initialised)
            continue;
        struct scrub_noted *noted = note(scrub, SCRUB_GROUP, ag);
        struct scrub_look look = {
            .object = noted->object, .walk = walk_group, .blocks = &noted->blocks};
        result = scrub_look_at(scrub, &look);
        noted->has_changed = look.is_doubtful;
        scrub->status.groups_in_use++;
    }
    return result;
}

// A lender is compared if it has not changed since its first look, so what it has lent is looked at
// after that, as files are:
//
//   scrub    reads A ─────────────────── reads B ─► a block of B that nobody has
//   others           A borrows from B
//
// A group that was not in use at the first look may have borrowed by now, too.
static int look_at_borrowed(struct scrub *scrub)
{
    struct check *check = &scrub->check;
    uint32_t count = check->geometry.ag_count;
    if ((check->geometry.feature_incompat & FEATURE_INCOMPAT_BORROWING) == 0)
        return 0;
    int result = scrub_take(scrub, SCRUB_MAP, 0);
    if (result != 0)
        return result;
    CLEANUP_FREE bool *are_in_use = pass2_map_now(check, count);
    scrub_drop(scrub);
    scrub_begin(scrub, "borrowed blocks", count);
    for (uint32_t ag = 0; ag < count && result == 0; ag++) {
        scrub->status.done = ag;
        if (!are_in_use[ag])
            continue;
        struct scrub_look look = {.object = {SCRUB_GROUP, ag}, .walk = walk_borrowed};
        result = scrub_look_at(scrub, &look);
        scrub->may_have_miscounted |= look.is_doubtful;
    }
    return result;
}

// --- inodes --------------------------------------------------------------------------------------

// Whether who named it still does; both are held. The promise is what it says now.
static int find_namer(struct scrub *scrub, struct inode_record *record)
{
    const struct scrub_hooks *hooks = scrub->config.hooks;
    struct scrub_promise promise = {.generation = record->generation, .type = record->type};
    int result = 1;
    if (record->seen & INODE_SEEN_LINKED)
        result = hooks->find_entry(scrub->config.context, record->linked_from, record->linked_hash,
                                   record->number, &promise);
    else if (record->seen & INODE_SEEN_LISTED)
        result =
            hooks->find_orphan(scrub->config.context, record->listed_by, record->number, &promise);
    record->generation = promise.generation;
    record->type = promise.type;
    return result;
}

static struct scrub_object namer_of(const struct inode_record *record)
{
    if (record->seen & INODE_SEEN_LINKED)
        return (struct scrub_object){SCRUB_INODE, record->linked_from};
    return (struct scrub_object){SCRUB_ORPHANS, record->listed_by};
}

// The look's context is the inode's record as it was before the first walk.
static int take_with_namer(struct scrub *scrub, const struct scrub_look *look)
{
    struct inode_record record = *(const struct inode_record *)look->context;
    struct scrub_object objects[] = {look->object, namer_of(&record)};
    bool is_root = (record.seen & INODE_SEEN_ROOT) != 0;
    int result = take_all(scrub, objects, is_root ? 1 : 2);
    if (result != 0)
        return result;
    result = is_root ? 1 : find_namer(scrub, &record);
    if (result == 1)
        *inode_table_find(&scrub->check.inodes, record.number) = record;
    else
        scrub_drop(scrub);
    return result;
}

static void walk_inode(struct scrub *scrub, const struct scrub_look *look)
{
    pass3_inode(&scrub->check, inode_table_find(&scrub->check.inodes, look->object.id));
}

// The type of one that stands on an orphan list alone is not known yet, but it has no entries.
static bool is_directory(const struct inode_record *record)
{
    return record->type == DT_DIR;
}

static int look_at_inode(struct scrub *scrub, size_t index)
{
    struct inode_record before = scrub->check.inodes.records[index];
    struct scrub_look look = {
        .object = {SCRUB_INODE, before.number},
        .walk = walk_inode,
        .take_again = take_with_namer,
        .context = &before,
        .blocks = is_directory(&before) ? &note(scrub, SCRUB_INODE, before.number)->blocks : NULL,
        .stays_held = is_directory(&before),
    };
    int result = scrub_look_at(scrub, &look);
    scrub->may_have_miscounted |= look.is_doubtful;
    scrub->has_met_change |= look.is_doubtful && look.was_held; // or damage
    return result;
}

enum inode_choice { DIRECTORIES, ALL_OTHERS };

// Those found on the way are behind it in the table.
static int look_at_inodes(struct scrub *scrub, enum inode_choice choice)
{
    struct check *check = &scrub->check;
    uint64_t used = check_used_block_count(check), used_before = check->space.used_block_count;
    bool takes_all = choice == ALL_OTHERS || SABOTAGE(scrub_files_among_directories);
    int result = 0;
    if (choice == DIRECTORIES)
        scrub_begin(scrub, "directories", 0);
    else
        scrub_begin(scrub, "files", used > used_before ? used - used_before : 0);
    for (size_t next = 0; next < check->inodes.count && result == 0; next++) {
        const struct inode_record *record = &check->inodes.records[next];
        if (!(record->seen & INODE_SEEN_CHECKED) && (takes_all || is_directory(record)))
            result = look_at_inode(scrub, next);
        scrub->status.done = check->space.used_block_count - used_before;
    }
    return result;
}

static int look_at_directories(struct scrub *scrub)
{
    struct check *check = &scrub->check;
    struct inode_record *root = inode_table_add(&check->inodes, check->geometry.root_inode);
    root->seen |= INODE_SEEN_ROOT;
    root->type = DT_DIR;
    return look_at_inodes(scrub, DIRECTORIES);
}

static int look_at_files(struct scrub *scrub)
{
    return look_at_inodes(scrub, ALL_OTHERS);
}

// --- all of it -----------------------------------------------------------------------------------

struct scrub *scrub_new(const struct scrub_config *config)
{
    struct scrub *scrub = calloc(1, sizeof(*scrub));
    CHECK(scrub != NULL);
    scrub->config = *config;
    scrub->options = (struct fsck_options){.path = config->device->name, .no_changes = true};
    scrub->status.what = "superblocks";
    struct check *check = &scrub->check;
    check->options = &scrub->options;
    check->device = config->device;
    check->environment = config->environment;
    check->log = config->log;
    check->geometry = *config->geometry;
    check->online = &scrub->online;
    check->problems = (struct problems){.is_verbose = true, .line = keep_finding, .context = scrub};
    scrub->online.suspicions = check->problems;
    scrub->online.suspicions.line = keep_line;
    scrub->online.suspicions.context = &scrub->suspicions;
    change_log_init(&check->changes);
    check->reader = block_reader_new(check);
    space_init(&check->space, &check->geometry);
    check->space.group_runs_max = config->limits.group_runs != 0
                                      ? config->limits.group_runs
                                      : MIN(check->space.group_runs_max, GROUP_RUNS_MAX);
    scrub_look_init(scrub);
    inode_table_init(&check->inodes);
    check->groups = calloc(check->geometry.ag_count, sizeof(*check->groups));
    CHECK(check->groups != NULL);
    return scrub;
}

static void free_gathered(struct scrub *scrub)
{
    for (; scrub->noted_count > 0; scrub->noted_count--)
        read_set_deinit(&scrub->noted[scrub->noted_count - 1].blocks);
    check_forget_round(&scrub->check);
}

// The scrub is kept for its status. Giving a GiB back at once would stop the daemon.
static void free_in_steps(struct scrub *scrub)
{
    struct check *check = &scrub->check;
    for (uint32_t ag = 0; ag < check->geometry.ag_count; ag++) {
        space_tally_deinit(&check->space.groups[ag].tally);
        coroutine_pause(check->environment->scheduler);
    }
    while (subtree_cache_shrink(&check->subtrees))
        coroutine_pause(check->environment->scheduler);
    free_gathered(scrub);
}

void scrub_free(struct scrub *scrub)
{
    scrub_forget_findings(scrub);
    forget(scrub, &scrub->online.suspicions, &scrub->suspicions);
    free_gathered(scrub);
    free(scrub->noted);
    check_deinit(&scrub->check);
    free(scrub);
}

// The order is what relations need (fs/check/scrub/scrub_relations.c).
int scrub_count_reads(struct scrub *scrub, uint64_t block_count)
{
    scrub->online.blocks_read += block_count;
    return scrub_breathe(scrub);
}

static int read_data(struct scrub *scrub)
{
    const struct scrub_config *config = &scrub->config;
    int result = 0;
    scrub_begin(scrub, "file data", scrub->check.inodes.count);
    for (size_t i = 0; i < scrub->check.inodes.count && result == 0; i++) {
        const struct inode_record *record = &scrub->check.inodes.records[i];
        if (record->type == DT_REG)
            result = config->hooks->read_data(config->context, record->number);
        scrub->status.done = i + 1;
    }
    return result;
}

int scrub_run(struct scrub *scrub)
{
    static int (*const looks[])(struct scrub * scrub) = {
        look_at_superblocks, look_at_slots,        look_at_groups,   look_at_quotas,
        look_at_directories, look_at_orphan_lists, look_at_borrowed, look_at_files,
    };
    int result = 0;
    scrub->begun_ns = environment_boot_ns(scrub->config.environment);
    for (size_t i = 0; i < sizeof(looks) / sizeof(looks[0]) && result == 0; i++)
        result = looks[i](scrub);
    if (result == 0 && scrub->status.problem_count == 0)
        result = scrub_relations(scrub);
    if (result == 0 && scrub->config.reads_data)
        result = read_data(scrub);
    free_in_steps(scrub);
    return result != 0 ? result : scrub->check.read_error;
}

void scrub_cancel(struct scrub *scrub)
{
    scrub->is_cancelled = true;
}

void scrub_status_get(const struct scrub *scrub, struct scrub_status *status)
{
    *status = scrub->status;
    status->blocks_read = scrub->online.blocks_read;
}
