# SPDX-License-Identifier: Apache-2.0
PURE += fs/cache/packed_block.c
PURE += $(addprefix fs/check/dump/,image_content.c image_names.c)
PURE += $(addprefix fs/check/,flipped_bit.c inode_table.c overlaps.c quota_sums.c \
    references.c seen_blocks.c space.c)
PURE += $(addprefix fs/check/compact/,block_set.c range_list.c space_tally.c subtree_cache.c)
PURE += fs/check/passes/access_list.c fs/check/scrub/read_set.c
PURE += $(addprefix fs/cluster/fencing/,heartbeat_block.c heartbeat_machine.c lease.c)
PURE += $(addprefix fs/cluster/membership/,membership.c membership_echo.c membership_events.c \
    membership_facts.c membership_grace.c membership_install.c membership_merge.c \
    membership_choice.c membership_message.c membership_prepared.c membership_round.c membership_state.c \
    membership_tasks.c membership_text.c membership_wishes.c)
PURE += fs/data/written_ranges.c
PURE += fs/export/export_format.c
PURE += $(addprefix fs/export/shares/,share_control.c share_pace.c share_report.c)
PURE += $(addprefix fs/format/,acl.c format.c format_change.c format_decode.c format_fields.c \
    format_node.c format_quota.c format_text.c format_ticket.c)
PURE += fs/format/format_map.c fs/format/event_block.c fs/format/fence_history.c
PURE += fs/fuse/fuse_dialect.c
PURE += fs/guard/guard_rules.c
PURE += $(addprefix fs/lanes/,pass.c pass_map.c pass_pool.c)
PURE += $(addprefix fs/protocol/,mount_options.c mount_options_foreign.c)
PURE += fs/quota/quota_limits.c
PURE += fs/structures/quota_charge.c
PURE += base/nbd/nbd_negotiate.c base/nbd/nbd_transmit.c
PURE += fs/tree/tree_node.c
PURE += fs/protocol/node_names.c

PROGRAMS += lunfsd
lunfsd_SOURCES   := fs/daemon/lunfsd.c
lunfsd_LIBRARIES := fs dlm vhd journal base

PROGRAMS += lunfs
lunfs_SOURCES   := fs/tool/tool.c
lunfs_LIBRARIES := fs hypervisor/store hypervisor/errors dlm vhd journal base
lunfs_LDLIBS    := -lncursesw -ltinfo -levent_extra

PROGRAMS += mount.lunfs
mount.lunfs_SOURCES   := fs/mount/mount_lunfs.c
mount.lunfs_LIBRARIES := fs base

# umount(8)'s helper is the same program under another name, in the build folder too.
all: $(BUILD)/umount.fuse.lunfs
$(BUILD)/umount.fuse.lunfs: $(BUILD)/mount.lunfs
	@ln -sf mount.lunfs $@

# Rewrites the synopses and option lists in docs/reference/man from the programs' tables.
.PHONY: man
man: all
	@BUILD=$(BUILD) docs/reference/man/generate update
