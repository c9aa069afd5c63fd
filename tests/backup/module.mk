# SPDX-License-Identifier: Apache-2.0
UNIT_TESTS += tests/unit/test_retention
tests/unit/test_retention_SOURCES   := tests/backup/test_retention.c
tests/unit/test_retention_LIBRARIES := hypervisor/manage/backup
tests/unit/test_retention_LDLIBS    := -lcmocka
TEST_PROGRAMS += $(if $(filter x86_64,$(TARGET_CPU)),tests/read_disk)
tests/read_disk_SOURCES   := tests/backup/read_disk.c
tests/read_disk_LIBRARIES := $(lunvm-backup_LIBRARIES)
