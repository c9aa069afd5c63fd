# SPDX-License-Identifier: Apache-2.0
# The small guest of the libvirt tests. No flag of the host's programs applies to it.
tests: $(BUILD)/tests/boot_sector.bin
$(BUILD)/tests/boot_sector.bin: tests/libvirt/boot_sector.S
	@mkdir -p $(@D)
	@echo "  CC      $@"
	@gcc -nostdlib -static -no-pie -Wl,-Ttext=0x7c00,--oformat=binary,--build-id=none -o $@ $<
