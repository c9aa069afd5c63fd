# SPDX-License-Identifier: Apache-2.0
# High availability: docs/internals/testing.md, "High availability".

TEST_PROGRAMS += tests/ledger
tests/ledger_SOURCES := tests/ha/ledger.c

TEST_PROGRAMS += tests/scheduler_trial
tests/scheduler_trial_SOURCES   := $(wildcard tests/ha/scheduler/*.c)
tests/scheduler_trial_LIBRARIES := hypervisor fs/protocol vhd base

UNIT_TESTS += tests/unit/test_placement
tests/unit/test_placement_SOURCES   := tests/ha/test_placement.c
tests/unit/test_placement_LIBRARIES := hypervisor/manage/placement base
tests/unit/test_placement_LDLIBS    := -lcmocka

ROM_SOURCES := tests/payload/start.S tests/payload/processor.c tests/payload/virtio.c tests/ha/guest/board.c
ROM_WRITER  := tests/ha/guest/writer.c tests/ha/guest/rom_writer.c
ROMS        := $(addprefix $(BUILD)/tests/,ledger.rom ledger-slow.rom idle.rom tenant.rom)

tests: $(ROMS)
$(BUILD)/tests/idle.rom: tests/ha/guest/idle_rom.c
$(BUILD)/tests/ledger.rom $(BUILD)/tests/ledger-slow.rom: tests/ha/guest/ledger_rom.c $(ROM_WRITER)
$(BUILD)/tests/tenant.rom: $(wildcard tests/ha/guest/tenant_*.c) $(ROM_WRITER)
# In an emulated host, two entries a second take a third of a CPU.
$(BUILD)/tests/ledger-slow.rom: ROM_FLAGS := -DPAUSE_MS=2000
$(ROMS): $(ROM_SOURCES) $(wildcard tests/ha/guest/*.h) tests/payload/payload.h tests/payload/rom.ld
	@mkdir -p $(@D)
	@echo "  CC      $@"
	@gcc -std=gnu23 -O1 $(WARNINGS) $(ROM_FLAGS) -I. -ffreestanding -nostdlib -static -fno-pie -no-pie -mno-red-zone \
	    -mgeneral-regs-only -fno-stack-protector -fcf-protection=none -fno-strict-aliasing \
	    -Wl,-T,tests/payload/rom.ld,--build-id=none -o $@ $(filter %.c %.S,$^)

# SCENARIO=name or file; TIME=10m, SEED=n.
.PHONY: check-ha torture-ha
check-ha: SCENARIO = failures
torture-ha: SCENARIO = random
check-ha torture-ha: test-packages
	@$(MAKE) --no-print-directory -j2 all $(BUILD)/tests/ledger-slow.rom
	@BUILD=$(BUILD) TIME=$(or $(TIME),2h) SEED=$(SEED) tests/lib/contain ha tests/ha/run-san $(SCENARIO)
