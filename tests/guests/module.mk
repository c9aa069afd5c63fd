# SPDX-License-Identifier: Apache-2.0
TEST_PROGRAMS += tests/acpi-dump
tests/acpi-dump_SOURCES   := tests/guests/acpi_dump.c
tests/acpi-dump_LIBRARIES := hypervisor fs/protocol base
