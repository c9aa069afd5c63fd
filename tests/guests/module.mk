# SPDX-License-Identifier: Apache-2.0
TEST_PROGRAMS += tests/acpi-dump
tests/acpi-dump_SOURCES   := tests/guests/acpi_dump.c
tests/acpi-dump_LIBRARIES := hypervisor fs/protocol base

TEST_PROGRAMS += tests/kvm-cpuid
tests/kvm-cpuid_SOURCES   := tests/guests/kvm_cpuid.c
tests/kvm-cpuid_LIBRARIES := hypervisor fs/protocol base
