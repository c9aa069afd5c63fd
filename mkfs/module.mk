# SPDX-License-Identifier: Apache-2.0
PURE += mkfs/geometry.c

PROGRAMS += mkfs.lunfs
mkfs.lunfs_SOURCES   := mkfs/mkfs.c
mkfs.lunfs_LIBRARIES := mkfs fs journal base
