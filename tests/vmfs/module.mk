# SPDX-License-Identifier: Apache-2.0
TEST_PROGRAMS += tests/make-datastore
tests/make-datastore_SOURCES   := tests/vmfs/make_datastore.c tests/vmfs/builder.c
tests/make-datastore_LIBRARIES := base
