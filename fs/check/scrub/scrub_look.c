// SPDX-License-Identifier: Apache-2.0
#include <errno.h>

#include "base/sabotage.h"
#include "fs/check/block_reader.h"
#include "fs/check/scrub/scrub_private.h"

enum { HELD_BLOCKS = 16 };

// --- while blocks are read -----------------------------------------------------------------------

static int before_read(void *context)
{
    struct scrub *scrub = context;
    struct scrub_reading *reading = &scrub->reading;
    uint64_t limit = scrub->config.limits.held_blocks, count = reading->block_count++;
    if (!reading->may_let_go || count < limit)
        return 0;
    if (reading->is_held)
        scrub->config.hooks->drop(scrub->config.context);
    reading->is_held = false;
    reading->has_let_go = true;
    return count % limit == 0 || scrub->is_cancelled ? scrub_breathe(scrub) : 0;
}

// A shared node changes only after a pointer to it has, so the first walk need not note it.
static void after_read(void *context, uint64_t block, const void *bytes, bool is_shared)
{
    struct scrub *scrub = context;
    struct scrub_reading *reading = &scrub->reading;
    if (bytes == NULL)
        reading->has_failed |= reading->has_let_go;
    else if (reading->blocks != NULL && (!is_shared || scrub->check.space.is_off))
        read_set_add(reading->blocks, block, bytes);
}

static int read_again(void *context, uint64_t block, void *bytes)
{
    return block_reader_read(context, block, bytes);
}

void scrub_look_init(struct scrub *scrub)
{
    if (scrub->config.limits.held_blocks == 0)
        scrub->config.limits.held_blocks = HELD_BLOCKS;
    scrub->online.before_read = before_read;
    scrub->online.after_read = after_read;
    scrub->online.context = scrub;
}

void scrub_look_suspect(struct scrub *scrub)
{
    unsigned count = scrub->suspect_count;
    if (scrub->online.probe == NULL && count < SCRUB_SUSPECTS_MAX &&
        (count == 0 ||
         format_key_compare(&scrub->suspects[count - 1], &scrub->online.position) != 0))
        scrub->suspects[scrub->suspect_count++] = scrub->online.position;
}

int scrub_look_is_unchanged(struct scrub *scrub, struct scrub_object object,
                            const struct read_set *blocks)
{
    int result = scrub_take(scrub, object.kind, object.id);
    if (result != 0)
        return result;
    scrub->reading.may_let_go = true;
    bool is_unchanged = read_set_is_unchanged(blocks, read_again, scrub->check.reader);
    scrub_drop(scrub);
    return scrub->is_cancelled ? -ECANCELED : is_unchanged;
}

// --- walks ---------------------------------------------------------------------------------------

static bool has_findings(const struct scrub *scrub)
{
    return scrub->findings.count > 0;
}

// The object is held before, and not afterwards.
static void walk(struct scrub *scrub, const struct scrub_look *look, struct read_set *blocks)
{
    scrub->suspect_count = 0;
    scrub->online.position = (struct format_key){.kind = 0};
    scrub->reading.blocks = blocks;
    scrub->reading.may_let_go = !look->stays_held;
    look->walk(scrub, look);
    scrub_drop(scrub);
}

// Whether the walk that has just ended saw one state of the object: 1, 0 or an error.
static int saw_one_state(struct scrub *scrub, const struct scrub_look *look,
                         const struct read_set *blocks)
{
    if (scrub->is_cancelled)
        return -ECANCELED;
    if (!scrub->reading.has_let_go || SABOTAGE(scrub_trusts_unlocked_reads))
        return 1;
    return scrub->reading.has_failed ? 0 : scrub_look_is_unchanged(scrub, look->object, blocks);
}

static int take_again(struct scrub *scrub, const struct scrub_look *look)
{
    if (look->take_again != NULL)
        return look->take_again(scrub, look);
    int result = scrub_take(scrub, look->object.kind, look->object.id);
    return result == 0 ? 1 : result;
}

// Each of these three leaves in the findings what is certain.
static int probe_suspects(struct scrub *scrub, const struct scrub_look *look)
{
    int result = 0;
    scrub_forget_findings(scrub);
    for (unsigned i = 0; i < scrub->suspect_count && result == 0; i++) {
        result = take_again(scrub, look);
        if (result != 1)
            break;
        scrub->online.probe = &scrub->suspects[i];
        scrub->online.probed_debts = 0;
        look->walk(scrub, look);
        scrub->online.probe = NULL;
        scrub_drop(scrub);
        result = scrub_breathe(scrub);
    }
    return result;
}

static int walk_again(struct scrub *scrub, const struct scrub_look *look)
{
    struct read_set blocks = {.count = 0};
    scrub_forget_findings(scrub);
    int result = take_again(scrub, look);
    if (result != 1)
        return result;
    walk(scrub, look, &blocks);
    if (has_findings(scrub))
        result = saw_one_state(scrub, look, &blocks);
    read_set_deinit(&blocks);
    if (result == 0)
        return probe_suspects(scrub, look);
    return result < 0 ? result : 0;
}

static int confirm(struct scrub *scrub, const struct scrub_look *look, bool was_one_state)
{
    scrub->check.space.is_off = true;
    int result = look->was_held ? 0 : probe_suspects(scrub, look);
    if (result == 0 && was_one_state && (look->was_held || !has_findings(scrub)))
        result = walk_again(scrub, look);
    scrub->check.space.is_off = false;
    return result;
}

int scrub_look_at(struct scrub *scrub, struct scrub_look *look)
{
    struct read_set own = {.count = 0}, *blocks = look->blocks != NULL ? look->blocks : &own;
    int result = scrub_take(scrub, look->object.kind, look->object.id);
    if (result != 0)
        return result;
    walk(scrub, look, blocks);
    look->was_held = !scrub->reading.has_let_go;
    bool must_know = has_findings(scrub) || (look->blocks == NULL && !scrub->may_have_miscounted);
    result = must_know ? saw_one_state(scrub, look, blocks) : 1;
    read_set_deinit(&own);
    look->is_doubtful = result != 1 || has_findings(scrub);
    if (result >= 0 && has_findings(scrub))
        result = confirm(scrub, look, result == 1);
    if (result < 0)
        return result;
    scrub_report(scrub, &scrub->check.problems, &scrub->findings);
    return scrub_breathe(scrub);
}
