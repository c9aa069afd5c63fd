# SPDX-License-Identifier: Apache-2.0
# The file system, a folder a part (docs/design.md); each library takes whole ones where it can.
LIBRARIES += format
format_SHELL := fs/format/format_find.c fs/format/format_store.c fs/format/lun_label.c fs/format/lun_find.c \
                fs/format/lun_recognise.c fs/format/lun_table_store.c fs/format/signatures.c fs/format/volume_file.c \
                fs/format/boot_signature.c fs/format/lun_stack.c fs/format/spread_copies.c
format_PURE  := $(filter-out $(format_SHELL) fs/format/journal_format.c,$(wildcard fs/format/*.c))

# Cache, trees, free space, and what stands in inodes: blocks in, blocks out, all through the journal.
LIBRARIES += fs_structures
fs_structures_PURE  := fs/quota/quota_charge.c fs/structures/packed_block.c fs/structures/tree_node.c
fs_structures_SHELL := $(filter-out $(fs_structures_PURE),$(wildcard fs/structures/*.c)) \
                       fs/format/journal_format.c fs/volume/volume_look.c

# The mount: FUSE, lanes, guard and the log. Exported disks. The control protocol and what it tells.
# Who uses them links -lfuse3, -laio and -ljson-c.
LIBRARIES += frontend
frontend_PURE  := fs/fuse/fuse_dialect.c fs/daemon/mount_options.c fs/daemon/guard_rules.c \
                  fs/export/export_format.c fs/export/guest_memory.c fs/export/virtio_block.c \
                  fs/export/virtio_ring.c
frontend_SHELL := $(filter-out $(frontend_PURE) fs/fuse/mount_lunfs.c fs/daemon/lunfsd.c \
                    fs/daemon/worker.c fs/daemon/worker_mount.c fs/lanes/pass.c fs/lanes/pass_map.c, \
                    $(wildcard fs/fuse/*.c fs/daemon/*.c fs/lanes/*.c fs/export/*.c fs/control/*.c))

PROGRAMS += mount.lunfs
mount.lunfs_SOURCES   := fs/fuse/mount_lunfs.c
mount.lunfs_LIBRARIES := frontend format base
mount.lunfs_LDLIBS    := -ljson-c

# umount(8)'s helper is the same program under another name, in the build folder too.
all: $(BUILD)/umount.fuse.lunfs
$(BUILD)/umount.fuse.lunfs: $(BUILD)/mount.lunfs
	@ln -sf mount.lunfs $@

# Locks between coroutines and nodes, the volume, a node's part in the cluster, the worker's life.
LIBRARIES += fs_core
LOCK_TABLE    := $(filter-out fs/locks/dlm_service.c fs/locks/range_locks_dlm.c, \
                   $(wildcard fs/locks/*.c))
fs_core_SHELL := $(filter-out fs/volume/volume_look.c fs/volume/transaction.c, \
                   $(wildcard fs/locks/*.c fs/cluster/*.c fs/volume/*.c)) fs/daemon/worker.c \
                 fs/daemon/worker_mount.c

# The operations, and what open files need between them: passes, first writes, the reaper.
LIBRARIES += fs_operations
fs_operations_PURE  := fs/lanes/pass.c fs/lanes/pass_map.c fs/quota/quota_limits.c fs/files/written_ranges.c
fs_operations_SHELL := $(filter-out $(fs_operations_PURE) fs/quota/quota_charge.c, \
                         $(wildcard fs/operations/*.c fs/files/*.c fs/quota/*.c)) \
                       fs/volume/transaction.c

PROGRAMS += lunfsd
lunfsd_SOURCES   := fs/daemon/lunfsd.c
lunfsd_LIBRARIES := frontend vhd fs_core fs_operations fs_core fsck_check fs_structures dlm journal format base
lunfsd_LDLIBS    := -lfuse3 -lseccomp -levent_core -ljson-c -laio -lcpg -lquorum -lvotequorum -lcmap -lssl -lcrypto

PROGRAMS += lunfs
lunfs_SOURCES   := $(wildcard fs/tool/*.c) mkfs/occupied.c
lunfs_LIBRARIES := frontend vhd fsck_image fsck_check fs_structures journal dlm format base
lunfs_LDLIBS    := -ljson-c -lblkid

# Installation: DESTDIR for packages. mount(8), mkfs(8) and fsck(8) find the programs by these
# names, also for the type fuse.lunfs that /proc/mounts shows.
SBINDIR   ?= /usr/sbin
MANDIR    ?= /usr/share/man
UNITDIR   ?= /lib/systemd/system
GENERATORDIR ?= $(UNITDIR)-generators
UDEVDIR   ?= /lib/udev/rules.d
INSTALL   ?= install

.PHONY: install
install: all
	$(INSTALL) -d $(DESTDIR)$(SBINDIR) $(DESTDIR)$(UNITDIR) $(DESTDIR)$(UDEVDIR) \
	    $(DESTDIR)$(MANDIR)/man8 $(DESTDIR)/etc/lunfs
	for program in lunfs lunfsd lunvhd lunvm mount.lunfs mkfs.lunfs fsck.lunfs; do \
	    $(INSTALL) -m 0755 $(BUILD)/$$program $(DESTDIR)$(SBINDIR) || exit 1; \
	done
	for link in mount.fuse.lunfs umount.fuse.lunfs umount.lunfs; do \
	    ln -sf mount.lunfs $(DESTDIR)$(SBINDIR)/$$link || exit 1; \
	done
	ln -sf mkfs.lunfs $(DESTDIR)$(SBINDIR)/mkfs.fuse.lunfs
	ln -sf fsck.lunfs $(DESTDIR)$(SBINDIR)/fsck.fuse.lunfs
	$(INSTALL) -m 0644 fs/system/lunfs-volume@.service hypervisor/*/*.service $(DESTDIR)$(UNITDIR)
	$(INSTALL) -D -m 0755 -t $(DESTDIR)$(GENERATORDIR) fs/system/lunfs-fstab-generator
	$(INSTALL) -m 0644 fs/system/61-lunfs.rules $(DESTDIR)$(UDEVDIR)
	$(INSTALL) -m 0644 docs/man/*.8 $(DESTDIR)$(MANDIR)/man8
