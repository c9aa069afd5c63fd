# SPDX-License-Identifier: Apache-2.0
PURE += $(addprefix fsck/repair/,rebuild_access_lists.c rebuild_xattrs.c tree_build.c)
PURE += fsck/rescue/found_volume.c

PROGRAMS += fsck.lunfs
fsck.lunfs_SOURCES   := fsck/fsck.c
fsck.lunfs_LIBRARIES := fsck fs journal base

.PHONY: problems-page
problems-page:
	@fsck/problems-page > docs/reference/fsck-problems.md
