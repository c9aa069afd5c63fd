# SPDX-License-Identifier: Apache-2.0
# The payload: a guest of our own in a ROM of 64 KiB (payload.h). No flag of the host's programs is its.
PAYLOAD_SOURCES := tests/payload/start.S $(wildcard tests/payload/*.c)

tests test-helpers: $(BUILD)/tests/payload.rom
$(BUILD)/tests/payload.rom: $(PAYLOAD_SOURCES) tests/payload/payload.h tests/payload/rom.ld
	@mkdir -p $(@D)
	@echo "  CC      $@"
	@gcc -std=gnu11 -O1 $(WARNINGS) -I. -ffreestanding -nostdlib -static -fno-pie -no-pie -mno-red-zone \
	    -mgeneral-regs-only -fno-stack-protector -fcf-protection=none -fno-strict-aliasing \
	    -Wl,-T,tests/payload/rom.ld,--build-id=none -o $@ $(PAYLOAD_SOURCES)
