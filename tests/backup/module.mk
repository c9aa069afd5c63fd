# SPDX-License-Identifier: Apache-2.0
TEST_PROGRAMS += $(if $(filter x86_64,$(TARGET_CPU)),tests/read_disk)
tests/read_disk_SOURCES   := tests/backup/read_disk.c
tests/read_disk_LIBRARIES := $(lunvm-backup_LIBRARIES)
