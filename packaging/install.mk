# SPDX-License-Identifier: Apache-2.0
# make install and make uninstall: the directories. packaging/install-files lists the files.
#
#   install            lunfs, and lunvm and lunvm-web where they are built; also install-lunfs and install-lunvm
#   install-web        lunvm-web; unlike install, it builds the web console if that is missing
#   install-dkms       the source of the kernel module, for DKMS
#   install-libvirt    the libvirt hook
#   install-proxmox    the Proxmox VE storage plugin
#   install-csi        the driver for Kubernetes, with its manifests
#
# Each has an uninstall target, which needs the same variables. See docs/admin/install.md.

PREFIX       ?= /usr
is_system    := $(filter /usr /usr/,$(PREFIX))
SBINDIR      ?= $(PREFIX)/sbin
MANDIR       ?= $(PREFIX)/share/man
DOCDIR       ?= $(PREFIX)/share/doc/lunfs
UNITDIR      ?= $(if $(is_system),,$(PREFIX))/lib/systemd/system
GENERATORDIR ?= $(UNITDIR)-generators
UDEVDIR      ?= $(if $(is_system),,$(PREFIX))/lib/udev/rules.d
SYSUSERSDIR  ?= $(PREFIX)/lib/sysusers.d
SYSCONFDIR   ?= $(if $(filter /usr /usr/local,$(PREFIX:/=)),,$(PREFIX))/etc
BASH_COMPLETION_DIR ?= $(PREFIX)/share/bash-completion/completions
ZSH_COMPLETION_DIR  ?= $(PREFIX)/share/zsh/$(if $(is_system),vendor-completions,site-functions)
# Pacemaker searches only /usr/lib/ocf/resource.d and /usr/sbin.
is_local     := $(filter /usr/local,$(PREFIX:/=))
OCFDIR       ?= $(if $(is_local),/usr,$(PREFIX))/lib/ocf/resource.d
FENCEDIR     ?= $(if $(is_local),/usr/sbin,$(SBINDIR))
# libvirt and Proxmox VE search only these directories, whatever PREFIX is.
LIBVIRT_HOOKDIR   ?= /etc/libvirt/hooks
PROXMOX_PLUGINDIR ?= /usr/share/perl5/PVE/Storage/Custom
# DKMS searches only this one.
DKMS_SOURCEDIR    ?= /usr/src
INSTALL           ?= install

# The programs print their own shell completion, so those of a cross build run under qemu-user.
EMULATOR ?= $(addprefix qemu-,$(filter-out $(shell uname -m),$(TARGET_CPU)))

install_variables := DESTDIR PREFIX SBINDIR MANDIR DOCDIR UNITDIR GENERATORDIR UDEVDIR SYSUSERSDIR SYSCONFDIR \
    OCFDIR FENCEDIR BASH_COMPLETION_DIR ZSH_COMPLETION_DIR LIBVIRT_HOOKDIR PROXMOX_PLUGINDIR DKMS_SOURCEDIR \
    INSTALL BUILD EMULATOR VERSION
install_files      = $(foreach name,$(install_variables),$(name)='$($(name))') packaging/install-files
install_parts     := lunfs lunvm web dkms libvirt proxmox csi
default_parts     := lunfs $(patsubst lunvm-%,%,$(filter lunvm lunvm-web,$(PROGRAMS)))

.PHONY: install uninstall $(foreach part,$(install_parts),install-$(part) uninstall-$(part))
install install-lunfs install-lunvm install-web install-csi: all
install-web: console
# A console that was built earlier must not be installed out of date.
install: $(if $(wildcard $(BUILD)/console),console)

install uninstall:
	@$(install_files) $@ $(default_parts)

$(addprefix install-,$(install_parts)) $(addprefix uninstall-,$(install_parts)):
	@$(install_files) $(subst -, ,$@)
