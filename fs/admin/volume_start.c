// SPDX-License-Identifier: Apache-2.0
#include "fs/admin/volume_start.h"

#include <errno.h>

#include "base/check.h"
#include "base/error.h"
#include "base/sabotage.h"
#include "fs/admin/damage.h"
#include "fs/admin/lun_copier.h"
#include "fs/admin/space_watch.h"
#include "fs/admin/volume_features.h"
#include "fs/admin/volume_luns.h"
#include "fs/admin/volume_spread.h"
#include "fs/allocator/allocator.h"
#include "fs/allocator/allocator_discard.h"
#include "fs/cache/cache.h"
#include "fs/files/inode_table.h"
#include "fs/files/past_blocks.h"
#include "fs/locks/cluster_lock.h"
#include "fs/locks/freeze.h"
#include "fs/locks/lock_types.h"
#include "fs/looks/look.h"
#include "fs/quota/quota.h"
#include "fs/quota/quota_watch.h"
#include "fs/volume/volume_look.h"
#include "journal/journal.h"

static const struct lock_hooks lock_hooks[LOCK_TYPE_COUNT] = {
#define LOCK_TYPE(id, name, rank, yields, is_held_long, quiesce, stop_filling, forget)             \
    [id] = {quiesce, stop_filling, forget},
#include "fs/locks/lock_types.def"
#undef LOCK_TYPE
};

static const struct volume_upcalls upcalls = {
    .lock_table_fail = lock_table_fail,
    .glimpses_fail = glimpses_fail,
    .glimpses_is_written_only_elsewhere = glimpses_is_written_only_elsewhere,
    .cache_grow = cache_grow,
    .allocator_grow = allocator_grow,
    .volume_luns_look = volume_luns_look,
    .lock_hooks = lock_hooks,
    .inode_table_call_mapped_in = inode_table_call_mapped_in,
    .inode_table_settle = inode_table_settle,
    .lun_copier_settle = lun_copier_settle,
    .quota_look_again = quota_look_again,
    .volume_allow_shared_maps = volume_allow_shared_maps,
    .inode_table_note_change = inode_table_note_change,
    .inode_table_note_seal = inode_table_note_seal,
    .past_blocks_note = past_blocks_note,
    .quota_charge_begin = quota_charge_begin,
    .quota_charge_is_covered = quota_charge_is_covered,
    .quota_charge_apply = quota_charge_apply,
    .quota_charge_end = quota_charge_end,
    .quota_take = quota_take,
    .volume_spread_update = volume_spread_update,
};

static void found_damage(void *context)
{
    struct volume *volume = context;
    if (volume->damage != NULL)
        damage_found(volume->damage);
}

static void look(void *context)
{
    volume_look(context);
}

static struct cache *make_cache(struct volume *volume)
{
    struct cache_config config = {
        .device = volume->device,
        .scheduler = volume->scheduler,
        .log = volume->log,
        .clock = &volume->clock,
        .block_count = volume->geometry.block_count,
        .bytes_max = volume->options.cache_bytes,
        .look = look,
        .damaged = found_damage,
        .context = volume,
    };
    for (int i = 0; i < 16; i++)
        config.format_id[i] = volume->geometry.format_id[i];
    return cache_new(&config);
}

// What every change needs, and what the node that was here first may have in its cache: not to be
// asked for only when that node has died.
static void ask_for_own(struct volume *volume)
{
    const struct lock_name names[] = {lock_name_orphans(volume->slot), lock_name_ag(volume->slot),
                                      lock_name_ledger(volume->slot)};
    bool has_quotas = (volume->geometry.feature_ro_compat & FEATURE_RO_COMPAT_QUOTAS) != 0;
    cluster_lock_prefetch(volume->locks, names, has_quotas ? 3 : 2, LOCK_EXCLUSIVE, 0);
}

static void note_written(void *user, uint64_t address)
{
    struct volume *volume = user;
    quota_watch_note_written(volume->quota, address);
}

static void make_core(struct volume *volume, struct lock_service *service)
{
    volume->upcalls = &upcalls;
    volume->cache = make_cache(volume);
    volume->locks = lock_table_new(volume, service);
    volume->allocator = allocator_new(volume);
    volume->inodes = inode_table_new(volume);
    volume->freeze = freeze_new(volume);
    volume->quota = quota_new(volume);
    volume->journal_context.written = note_written;
    volume->damage = damage_new(volume);
    volume->space_watch = space_watch_new(volume);
    volume->lun_copier = lun_copier_new(volume);
    volume->luns = volume_luns_new(volume);
}

static void free_core(struct volume *volume)
{
    volume_luns_free(volume->luns);
    lun_copier_free(volume->lun_copier);
    volume->luns = NULL;
    volume->lun_copier = NULL;
    space_watch_free(volume->space_watch);
    volume->space_watch = NULL;
    damage_free(volume->damage);
    volume->damage = NULL;
    volume->journal_context.written = NULL;
    quota_free(volume->quota);
    volume->quota = NULL;
    freeze_free(volume->freeze);
    volume->freeze = NULL;
    lock_table_free(volume->locks);
    inode_table_free(volume->inodes);
    allocator_close(volume->allocator);
    cache_free(volume->cache);
    volume->locks = NULL;
    volume->inodes = NULL;
    volume->allocator = NULL;
    volume->cache = NULL;
}

static void stop_work(struct volume *volume)
{
    glimpses_stop_serving(volume->glimpses);
    volume_luns_stop_changes(volume->luns);
    space_watch_stop(volume->space_watch);
    quota_stop(volume->quota);
    freeze_stop(volume->freeze);
    inode_table_stop(volume->inodes);
    allocator_stop(volume->allocator);
    damage_stop(volume->damage);
    // Until here a thaw may be waited for, which waits for this node to follow an exchange of LUNs.
    lun_copier_stop(volume->lun_copier);
    volume_luns_stop(volume->luns);
}

// A copy of a frozen volume may have our slot as it was and our journal as it is: whoever mounts
// the copy would find a free slot with a journal in use (rule 24).
static int open_journal(struct volume *volume)
{
    struct journal_config config;
    volume_journal_config(volume, volume->slot, &config);
    config.provisions = volume->options.provisions_journal;
    if (SABOTAGE(freeze_join_meanwhile))
        return journal_open(&config, &volume->journal);
    int result = freeze_enter_to_mount(volume->freeze);
    if (result != 0)
        return result;
    result = journal_open(&config, &volume->journal);
    freeze_leave(volume->freeze);
    return result;
}

// The journal may say that it is in use, though nobody has it open: the mount is not left cleanly,
// for others would take the slot for free, and nobody could open it again. As with a node that
// died, its (empty) journal is replayed, and until then its share of LOCK_FREEZE stays: what a
// replay writes would land in a frozen volume (rule 24). One that cannot be read would not be
// replayed either; it stays as it is.
static void fail_start(struct volume *volume, int result)
{
    if (!error_is_check(result) && result != -EBUSY)
        volume_fail(volume, result, "opening the journal");
}

// A node may be expelled as soon as it has joined, when no locks are here that would hear of it:
//
//   joined ── reads the superblock ── expelled: the volume fails ── starts: waits for LOCK_FREEZE
int volume_start(struct volume *volume, uint32_t slot, uint64_t incarnation,
                 struct lock_service *service)
{
    volume->slot = slot;
    volume->incarnation = incarnation;
    if (volume->failure != 0)
        return volume->failure;
    make_core(volume, service);
    int result = volume_exclude_old_releases(volume);
    if (result == 0 && !volume->options.read_only)
        result = open_journal(volume);
    if (result != 0) {
        stop_work(volume);
        fail_start(volume, result);
        lock_table_release_all(volume->locks);
        lock_table_wait_demotions(volume->locks);
        free_core(volume);
        return result;
    }
    if (volume->journal != NULL)
        ask_for_own(volume);
    glimpses_serve(volume->glimpses, look_serve);
    return 0;
}

// If the LUN fails in the middle, some rights are on their way down and the rest is kept.
int volume_stop(struct volume *volume)
{
    stop_work(volume);
    int result = lock_table_release_all(volume->locks);
    lock_table_wait_demotions(volume->locks);
    if (volume->journal != NULL) {
        int closed = journal_close(volume->journal);
        if (result == 0)
            result = closed;
        volume->journal = NULL;
    }
    free_core(volume);
    return result;
}

void volume_abandon(struct volume *volume)
{
    CHECK(volume->failure != 0);
    if (volume->locks == NULL)
        return;
    stop_work(volume);
    lock_table_wait_demotions(volume->locks);
    if (volume->journal != NULL)
        journal_close(volume->journal);
    volume->journal = NULL;
    free_core(volume);
}

bool volume_has_lane_io(const struct volume *volume)
{
    return volume->inodes != NULL && inode_table_has_lane_io(volume->inodes);
}

void volume_recall_routes(struct volume *volume)
{
    if (volume->inodes != NULL)
        inode_table_recall_routes(volume->inodes);
}
