# SPDX-License-Identifier: Apache-2.0
# Fuzz targets. Each is linked twice: tests/fuzz-NAME replays the corpus and belongs to `tests`;
# tests/libfuzzer-NAME looks for new inputs and exists with FUZZ=1 and clang in a BUILD of its own,
# see fuzz-build. They name their sources, not libraries, so that it builds no more than they need.
FUZZ_TARGETS := block journal lock_message membership control ring vhd device

FUZZ_BASE    := base/crc32c.c base/text.c base/error.c base/check.c base/memory.c
FUZZ_FORMAT  := base/siphash.c fs/format/format.c fs/format/format_decode.c fs/format/format_node.c fs/format/format_fields.c fs/format/format_quota.c
FUZZ_block   := $(FUZZ_BASE) $(FUZZ_FORMAT) fs/format/format_map.c fs/format/format_text.c fs/tree/tree_node.c \
                fs/cluster/fencing/heartbeat_block.c journal/header.c mkfs/geometry.c
FUZZ_journal := $(FUZZ_BASE) $(FUZZ_FORMAT) fs/format/journal_format.c journal/ring.c journal/header.c \
                journal/record.c journal/plan.c journal/io.c journal/header_store.c journal/scan.c \
                journal/replay.c base/block/block_device.c base/block/medium.c base/runtime/coroutine.c base/runtime/environment.c \
                base/runtime/environment_tool.c base/log.c base/escape.c
FUZZ_lock_message := $(FUZZ_BASE) base/siphash.c $(wildcard dlm/*.c)
FUZZ_membership   := $(FUZZ_BASE) $(filter fs/cluster/membership/%,$(PURE)) \
                     fs/cluster/membership/membership_guard.c
FUZZ_control      := $(FUZZ_BASE) base/json.c fs/control/control_request.c
FUZZ_vhd          := $(FUZZ_BASE) $(filter-out %/file_posix.c vhd/tool/%,$(wildcard vhd/*.c vhd/*/*.c)) \
                     base/random.c tests/lib/image_states.c tests/sim/image/cut_file.c tests/sim/lib/disk_pages.c
NATIVE            := hypervisor/engine/native
FUZZ_ring         := $(FUZZ_BASE) base/virtio/virtio_ring.c base/virtio/virtio_block.c base/virtio/guest_memory.c
FUZZ_device       := $(FUZZ_BASE) base/virtio/virtio_ring.c base/virtio/guest_memory.c \
                     $(addprefix $(NATIVE)/devices/,device_state.c guest_ram.c held_output.c interrupts.c \
                                                    output_gate.c pci/msix.c pci/pci.c) \
                     $(filter-out %/served_devices.c,$(wildcard $(NATIVE)/devices/virtio/*.c)) \
                     hypervisor/vm/hardware/memory_file.c

FUZZ_TARGETS      += flash tpm
FUZZ_tpm          := $(FUZZ_BASE) $(NATIVE)/devices/device_state.c $(wildcard $(NATIVE)/devices/nvram/*.c) \
                     hypervisor/vm/hardware/nvram.c
FUZZ_flash        := $(FUZZ_tpm) hypervisor/vm/nvram/variable_store.c tests/guests/sample_store.c

FUZZ_TARGETS      += ahci
FUZZ_ahci         := $(FUZZ_BASE) base/virtio/guest_memory.c $(wildcard $(NATIVE)/devices/ahci/*.c) \
                     $(addprefix $(NATIVE)/devices/,device_state.c output_gate.c pci/pci.c)

FUZZ_TARGETS      += e1000 virtio_net
FUZZ_e1000        := $(FUZZ_BASE) base/virtio/guest_memory.c $(wildcard $(NATIVE)/devices/net/e1000*.c) \
                     $(addprefix $(NATIVE)/devices/,device_state.c pci/pci.c)
FUZZ_virtio_net   := $(FUZZ_device) base/escape.c base/json.c base/host/capabilities.c base/host/paths.c $(wildcard $(NATIVE)/devices/net/*.c) \
                     $(NATIVE)/devices/vhost/vhost_kernel.c hypervisor/vm/log/vm_log.c \
                     $(addprefix hypervisor/vm/hardware/,bridge.c card.c netlink.c)

FUZZ_TARGETS      += cpu
FUZZ_cpu          := $(FUZZ_BASE) $(wildcard $(NATIVE)/cpu/*.c) $(NATIVE)/devices/device_state.c \
                     $(addprefix hypervisor/vm/hardware/,cpu_features.c cpu_words.c topology.c)

FUZZ_TARGETS      += board
FUZZ_board        := $(FUZZ_device) $(addprefix $(NATIVE)/devices/,port_bus.c legacy/pc_power.c legacy/rtc.c \
                     legacy/serial.c pci/pc_bridges.c pci/watchdog.c)

FUZZ_TARGETS      += vga input
FUZZ_vga          := $(FUZZ_BASE) $(wildcard $(NATIVE)/devices/display/*.c) \
                     $(addprefix hypervisor/link/screen/,screen_render.c vga_registers.c) \
                     $(addprefix $(NATIVE)/devices/,device_state.c pci/pci.c)
FUZZ_input        := $(FUZZ_BASE) $(wildcard $(NATIVE)/devices/input/*.c) $(NATIVE)/devices/device_state.c

FUZZ_TARGETS      += vmfs
FUZZ_vmfs         := $(FUZZ_BASE) tests/vmfs/builder.c hypervisor/storage/vmdk/keys.c \
                     $(filter-out %/device.c %/copy.c %/chain.c,$(wildcard hypervisor/storage/vmfs/*.c))

FUZZ_TARGETS      += vmdk
FUZZ_vmdk         := $(FUZZ_BASE) vhd/file.c $(addprefix hypervisor/storage/vmdk/,chain.c sparse.c stream.c)

FUZZ_TARGETS      += events
FUZZ_events       := $(FUZZ_BASE) $(FUZZ_FORMAT) fs/format/event_block.c

FUZZ_TARGETS      += nbd
FUZZ_nbd          := $(FUZZ_BASE) base/nbd/nbd_negotiate.c base/nbd/nbd_transmit.c

FUZZ_TARGETS      += web
FUZZ_web          := $(FUZZ_BASE) base/escape.c base/json.c $(addprefix hypervisor/web/api/,fields.c members.c) \
                     $(wildcard hypervisor/web/api/route*.c)

FUZZ_TARGETS      += import
FUZZ_import       := $(FUZZ_BASE) base/host/paths.c $(wildcard hypervisor/storage/import/readers/*.c) \
                     $(addprefix base/cli/,value_mac.c value_number.c value_scan.c)
FUZZ_LDLIBS_import := -lxml2 -lz

# libFuzzer's instrumentation keeps unused functions. The replay keeps them too, so that every build finds a missing source.
KEEP_UNUSED := -Wl,--no-gc-sections

define fuzz_program
tests/fuzz-$(1)_LDLIBS  := $(KEEP_UNUSED) $(FUZZ_LDLIBS_$(1))
tests/fuzz-$(1)_SOURCES := tests/fuzz/fuzz_$(1).c tests/fuzz/fuzz_replay.c tests/fuzz/fuzz_script.c $(FUZZ_$(1))
tests/libfuzzer-$(1)_SOURCES := tests/fuzz/fuzz_$(1).c tests/fuzz/fuzz_libfuzzer.c tests/fuzz/fuzz_script.c $(FUZZ_$(1))
tests/libfuzzer-$(1)_LDLIBS  := -fsanitize=fuzzer $(FUZZ_LDLIBS_$(1))
endef
$(foreach target,$(FUZZ_TARGETS),$(eval $(call fuzz_program,$(target))))

TEST_PROGRAMS += $(addprefix tests/fuzz-,$(FUZZ_TARGETS))
ifneq ($(FUZZ),)
CFLAGS        += -fsanitize=fuzzer-no-link
TEST_PROGRAMS += $(addprefix tests/libfuzzer-,$(FUZZ_TARGETS))
endif

.PHONY: fuzz fuzz-build fuzz-programs
fuzz-programs: $(addprefix $(BUILD)/tests/libfuzzer-,$(FUZZ_TARGETS))

fuzz-build:
	@$(MAKE) --no-print-directory -s -j2 BUILD=$(BUILD)/fuzz CC=clang-22 SAN=address,undefined FUZZ=1 \
	    OPTIMISE="-O1 -gline-tables-only" fuzz-programs

# SECONDS=n: how long each target is tried; new inputs go to build/fuzz/corpus.
fuzz: test-packages
	@$(MAKE) --no-print-directory -j2 $(addprefix $(BUILD)/tests/fuzz-,$(FUZZ_TARGETS)) $(BUILD)/tests/image-fuzz
	@$(MAKE) --no-print-directory fuzz-build
	@REPOSITORY=$(CURDIR) BUILD=$(abspath $(BUILD)) tests/fuzz/run-fuzz $(or $(SECONDS),3600)

# Whole volumes with changed metadata, mounted, used and checked.
TEST_PROGRAMS += tests/image-fuzz
tests/image-fuzz_SOURCES   = tests/fuzz/image_fuzz.c tests/fuzz/image_change.c \
                              tests/fuzz/image_use.c $(filter-out tests/unit/%,$(OPERATION_WORLD))
tests/image-fuzz_LIBRARIES = $(OPERATION_LIBRARIES)
tests/image-fuzz_LDLIBS    = -lz
