# SPDX-License-Identifier: Apache-2.0
# Kubernetes: docs/internals/testing.md, "Kubernetes".

TEST_PROGRAMS += tests/ledger_writer
tests/ledger_writer_SOURCES := tests/ha/guest/ledger_linux.c tests/ha/guest/writer.c
# Three of them share an emulated processor with kubelet.
$(BUILD)/tests/ha/guest/ledger_linux.o: override CPPFLAGS += -DPAUSE_MS=2000
