# SPDX-License-Identifier: Apache-2.0
# The payload: a guest of our own in a ROM of 64 KiB (payload.h). No flag of the host's programs is its.
PAYLOAD_SOURCES := tests/payload/start.S $(wildcard tests/payload/*.c)
PAYLOADS        := $(BUILD)/tests/payload.rom $(BUILD)/tests/payload-slow.rom

tests test-helpers: $(PAYLOADS)
# In a busy emulated host, a tick each millisecond leaves the guest no time for anything else.
$(BUILD)/tests/payload-slow.rom: PAYLOAD_FLAGS := -DPAYLOAD_TICK_MS=50
$(PAYLOADS): $(PAYLOAD_SOURCES) tests/payload/payload.h tests/payload/rom.ld
	@mkdir -p $(@D)
	@echo "  CC      $@"
	@gcc -std=gnu23 -O1 $(WARNINGS) $(PAYLOAD_FLAGS) -I. -ffreestanding -nostdlib -static -fno-pie -no-pie -mno-red-zone \
	    -mgeneral-regs-only -fno-stack-protector -fcf-protection=none -fno-strict-aliasing \
	    -Wl,-T,tests/payload/rom.ld,--build-id=none -o $@ $(PAYLOAD_SOURCES)
