// SPDX-License-Identifier: Apache-2.0
// Every call from a lower layer of a mounted volume to a higher one. Each member has the name and
// the contract of the function that it stands for; fs/admin/volume_start.c fills the table.
//
// A caller reaches the table through volume->upcalls, which is set when the volume starts. Tests
// of a lower layer supply a table with only the members that they need.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct allocator;
struct cache;
struct glimpses;
struct inode;
struct inode_table;
struct journal_handle;
struct lock_hooks;
struct lock_table;
struct lun_copier;
struct quota;
struct quota_charge;
struct volume;
struct volume_luns;

struct volume_upcalls {
    // From the volume: the mount has failed, or another node has changed the superblock.
    void (*lock_table_fail)(struct lock_table *table, int error);
    void (*glimpses_fail)(struct glimpses *glimpses);
    void (*cache_grow)(struct cache *cache, uint64_t block_count);
    void (*allocator_grow)(struct allocator *allocator, uint32_t ag_count);
    void (*volume_luns_look)(struct volume_luns *luns);

    // From the lock table: what a lock protects must be written or dropped. Indexed by lock type.
    const struct lock_hooks *lock_hooks;

    // From a freeze: everything that can still write must stop, and continue after the thaw.
    bool (*inode_table_call_mapped_in)(struct inode_table *table);
    void (*inode_table_settle)(struct inode_table *table);
    void (*lun_copier_settle)(struct lun_copier *copier);
    void (*quota_look_again)(struct quota *quota);

    // From a clone, which holds no lock yet: 0 if files may get map trees. The volume then durably
    // has the feature.
    int (*volume_allow_shared_maps)(struct volume *volume);

    // From a transaction: open files and quotas follow its changes.
    void (*inode_table_note_change)(const struct inode *inode, uint64_t ticket, bool is_unseen);
    void (*past_blocks_note)(struct volume *volume, uint64_t number);
    int (*quota_charge_begin)(struct quota *quota, struct quota_charge *charge);
    bool (*quota_charge_is_covered)(struct quota *quota, const struct quota_charge *charge);
    void (*quota_charge_apply)(struct quota *quota, const struct quota_charge *charge,
                               struct journal_handle *handle);
    void (*quota_charge_end)(struct quota *quota, struct quota_charge *charge);
    int (*quota_take)(struct quota *quota, struct quota_charge *charge);

    // From a commit.
    void (*inode_table_note_seal)(struct volume *volume, uint64_t number, uint64_t old_stamp,
                                  uint64_t new_stamp);

    // From the quota switch: the superblock's feature bits have changed.
    void (*volume_spread_update)(struct volume *volume);

    // From locks: whose hold must be short.
    bool (*glimpses_is_written_only_elsewhere)(const struct glimpses *glimpses, uint64_t inode);
};
