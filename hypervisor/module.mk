# SPDX-License-Identifier: Apache-2.0
PURE += $(addprefix hypervisor/engine/native/boot/,acpi.c acpi_devices.c acpi_pc.c aml.c fw_cfg.c)
PURE += $(addprefix hypervisor/engine/native/devices/,device_state.c output_gate.c power.c range_bus.c)
PURE += hypervisor/vm/hardware/topology.c hypervisor/link/screen/vga_registers.c
PURE += $(addprefix hypervisor/engine/native/devices/legacy/,pc_power.c pvpanic.c serial.c)
PURE += $(addprefix hypervisor/engine/native/devices/pci/,pc_bridges.c pci.c pci_slots.c watchdog.c)
PURE += $(wildcard hypervisor/engine/native/devices/net/e1000*.c)
PURE += $(addprefix hypervisor/engine/native/devices/ahci/,ahci.c ahci_command.c ahci_dma.c ahci_port.c ata.c \
                                             ata_identify.c atapi.c atapi_replies.c)
PURE += $(wildcard hypervisor/engine/native/devices/display/*.c hypervisor/engine/native/devices/input/*.c)
PURE += hypervisor/link/screen/screen_render.c hypervisor/link/screen/screen_frame.c
PURE += hypervisor/engine/native/devices/nvram/tpm_crb.c hypervisor/vm/nvram/variable_store.c
PURE += hypervisor/manage/memory/shares.c $(wildcard hypervisor/manage/placement/*.c)
PURE += hypervisor/engine/native/machine/epoch_pace.c hypervisor/engine/native/machine/hot_pages.c
PURE += hypervisor/link/moving/convergence.c hypervisor/link/moving/hand_over_rule.c
PURE += $(wildcard hypervisor/keeper/core/*.c)

# lunvm emulates a PC, and uses the x86 interface of KVM.
PROGRAMS += $(if $(filter x86_64,$(TARGET_CPU)),lunvm)
lunvm_SOURCES   := hypervisor/tool/program/lunvm.c
lunvm_LIBRARIES := hypervisor fs/protocol vhd base

PROGRAMS += $(if $(filter x86_64,$(TARGET_CPU)),lunvm-plan)
lunvm-plan_SOURCES   := hypervisor/tool/plan/lunvm_plan.c
lunvm-plan_LIBRARIES := hypervisor fs/protocol vhd base

PROGRAMS += $(if $(filter x86_64,$(TARGET_CPU)),lunvm-monitor)
lunvm-monitor_SOURCES   := hypervisor/tool/monitor/lunvm_monitor.c
lunvm-monitor_LIBRARIES := hypervisor fs/protocol vhd base
lunvm-monitor_LDLIBS    := -lrrd -lcurl

PROGRAMS += $(if $(filter x86_64,$(TARGET_CPU)),lunvm-backup)
lunvm-backup_SOURCES   := hypervisor/tool/backup/lunvm_backup.c
lunvm-backup_LIBRARIES := hypervisor fs/probe fs/protocol vhd base

PROGRAMS += $(if $(filter x86_64,$(TARGET_CPU)),lunvm-vnc)
lunvm-vnc_SOURCES   := hypervisor/link/vnc/lunvm_vnc.c
lunvm-vnc_LIBRARIES := hypervisor/link/vnc hypervisor/link/screen base
lunvm-vnc_LDLIBS    := -lvncserver -lpng

PROGRAMS += $(if $(filter x86_64,$(TARGET_CPU)),lunvm-import)
lunvm-import_SOURCES   := hypervisor/tool/import/lunvm_import.c
lunvm-import_LIBRARIES := hypervisor fs/protocol vhd base
lunvm-import_LDLIBS    := -lxml2 -larchive

PROGRAMS += $(if $(filter x86_64,$(TARGET_CPU)),lunvm-web)
lunvm-web_SOURCES   := hypervisor/web/lunvm_web.c
lunvm-web_LIBRARIES := hypervisor fs/protocol vhd base
lunvm-web_LDLIBS    := -lmicrohttpd -lgnutls -lwslay -lpam -lcrypt -loath -lqrencode

# Each file of schemas/ is a part of the OpenAPI document. openapi.c includes them all, core.json first.
api_schemas := hypervisor/web/api/schemas
$(BUILD)/hypervisor/web/api/schemas.joined: $(api_schemas)/core.json $(sort $(wildcard $(api_schemas)/*.json)) $(api_schemas)/.
	@mkdir -p $(@D)
	@cat $(filter %.json,$^) > $@
$(BUILD)/hypervisor/web/api/openapi.o: $(BUILD)/hypervisor/web/api/schemas.joined
$(BUILD)/hypervisor/web/api/openapi.o: CFLAGS += -I$(BUILD)/hypervisor/web/api

# Rewrites the committed document, which tests/cli/test-command-line compares with the program's.
.PHONY: openapi
openapi: $(BUILD)/lunvm-web
	@$< openapi > docs/reference/openapi.json

# Rewrites the table of what each engine can do, which tests/engines/test-choice checks.
.PHONY: engines-page
engines-page: $(BUILD)/lunvm
	@BUILD=$(BUILD) hypervisor/engine/engines-page update
