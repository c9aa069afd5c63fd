# SPDX-License-Identifier: Apache-2.0
# lunvm, a folder a part (docs/hypervisor.md). The library is what runs in a machine's own process.
LIBRARIES += machine
machine_PURE  := $(addprefix hypervisor/boot/,acpi.c acpi_devices.c aml.c fw_cfg.c) \
                 $(addprefix hypervisor/devices/,device_state.c pc_bridges.c pc_power.c pci.c pci_slots.c power.c \
                   pvpanic.c serial.c watchdog.c) \
                 hypervisor/moving/convergence.c hypervisor/moving/hand_over_rule.c \
                 hypervisor/memory/shares.c \
                 fs/export/guest_memory.c fs/export/virtio_ring.c
machine_SHELL := $(filter-out $(machine_PURE),$(wildcard $(addprefix hypervisor/,boot/*.c devices/*.c machine/*.c)))

PROGRAMS += lunvm
lunvm_SOURCES   := $(filter-out $(machine_PURE),$(wildcard $(addprefix hypervisor/,vm/*.c moving/*.c storage/*.c memory/*.c keeper/*.c tool/*.c))) \
                   fs/control/control_client.c
lunvm_LIBRARIES := machine vhd base
lunvm_LDLIBS    := -lseccomp -ljson-c -levent_core -lcpg -lcmap -lssl -lcrypto -lzstd
