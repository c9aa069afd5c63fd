# SPDX-License-Identifier: Apache-2.0
UNIT_TESTS += tests/unit/test_retention
tests/unit/test_retention_SOURCES   := tests/backup/test_retention.c
tests/unit/test_retention_LIBRARIES := hypervisor/manage/backup
tests/unit/test_retention_LDLIBS    := -lcmocka
