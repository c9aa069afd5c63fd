# SPDX-License-Identifier: Apache-2.0
# One non-recursive Makefile: each folder's module.mk names its programs; the rules are here.
#
#   sudo make demo        three nodes, one LUN, a real VM, a node dies, the VM goes on
#   sudo make demo-web    three nodes, a few VMs and the web console, until Ctrl-C
#   sudo make check       the tests before a commit; docs/internals/testing.md has the other suites
#   sudo make lint        clang-format, shellcheck, clang-tidy, and a build with clang
#   make                  the programs, in build/
#   make console          the web console, in build/console/; needs Node.js 26 and the npm registry
#   sudo make install     PREFIX=/usr and DESTDIR: packaging/install.mk
#   make deb, make dist   Debian packages and a source archive: packaging/release.mk
#   make SAN=address,undefined ...    the same with sanitizers, in a folder of its own below build/
#
# Each folder that LAYERS lists is a library of all its C files. A module.mk adds to:
#   PROGRAMS             names; for each: NAME_SOURCES, NAME_LIBRARIES and NAME_LDLIBS
#   TEST_PROGRAMS        like PROGRAMS, built by `make tests` only
#   PURE                 files that reach no system call, clock or thread (tests/house/check_pure)
# A folder in NAME_LIBRARIES includes its subfolders. The link order always comes from LAYERS, and
# each library is searched once, so a call to a higher layer does not link.

comma    := ,
SAN      ?=
SABOTAGE ?=
COVERAGE ?=
BUILD    ?= build$(if $(SAN),/sanitised-$(subst $(comma),-,$(SAN)))$(if $(COVERAGE),/coverage)
CC       ?= gcc
# Lint and CI pass WERROR=-Werror. A newer compiler must not stop a user's build with a new warning.
export WERROR ?=
# The processor that the programs are for, as `uname -m` names it.
TARGET_CPU := $(or $(firstword $(subst -, ,$(shell $(CC) -dumpmachine 2> /dev/null))),$(shell uname -m))

# Checked by the first compilation, because installing the module's source needs no compiler.
is_clang         := $(findstring clang,$(CC))
compiler_major    = $(firstword $(subst ., ,$(shell $(CC) -dumpversion 2> /dev/null)))
compiler_is_new  := $(shell [ 0$(compiler_major) -ge $(if $(is_clang),22,16) ] && echo yes)
check_compiler    = $(if $(compiler_is_new),,$(error lunfs needs GCC 16 or clang 22, and $(CC) is \
                    $(or $(compiler_major:%=version %),not installed); choose another with CC=))

WARNINGS := -Wall -Wextra $(WERROR) -Wshadow -Wstrict-prototypes -Wmissing-prototypes \
            -Wpointer-arith -Wwrite-strings -Wvla -Wundef -Wformat=2 -Wno-format-nonliteral
# The kernel's structures that end in a flexible array are embedded in front of their entries.
WARNINGS += $(if $(is_clang),-Wno-gnu-variable-sized-type-not-at-end)
OPTIMISE ?= $(if $(SAN),-O1,-O2) -g
CFLAGS   += -std=gnu23 $(OPTIMISE) $(WARNINGS) -fno-strict-aliasing -fno-common -D_GNU_SOURCE \
            -D_FILE_OFFSET_BITS=64 -DFUSE_USE_VERSION=314 -I. -ffunction-sections -fdata-sections
# An initializer clears all of a union, and the padding, as clang does: structures are compared and sent whole.
CFLAGS   += $(if $(is_clang),,-fzero-init-padding-bits=all)
# A dependency file must also apply when BUILD is spelled differently, as by the tests.
CFLAGS   += -MMD -MP -MT '$$(BUILD)$(patsubst $(abspath $(BUILD))%,%,$(abspath $@))'
CFLAGS   += -isystem /usr/include/libxml2
LDFLAGS  += -pthread -Wl,--gc-sections,--as-needed
# A program depends only on those that it calls.
LDLIBS   += -lfuse3 -lseccomp -levent_core -ljson-c -laio -luring -lcpg -lquorum -lvotequorum -lcmap -lssl \
            -lcrypto -lzstd -lmount -lblkid -lexpat -lz
ifneq ($(SAN),)
CFLAGS   += -fsanitize=$(SAN) -fno-omit-frame-pointer -fno-sanitize-recover=all
LDFLAGS  += -fsanitize=$(SAN)
endif
ifeq ($(SAN),thread)
CFLAGS   += -Wno-tsan # it knows no fences, which can only make it report more
endif
ifneq ($(SABOTAGE),)
CFLAGS   += -DLUNFS_SABOTAGE
endif

.DEFAULT_GOAL := all
LAYERS        := $(shell awk '/^[a-z]/ { top_first = $$1 " " top_first } END { print top_first }' LAYERS)
PURE          :=
PROGRAMS      :=
TEST_PROGRAMS :=
-include $(wildcard base/module.mk dlm/module.mk journal/module.mk fs/module.mk vhd/module.mk \
                    mkfs/module.mk fsck/module.mk hypervisor/module.mk tests/module.mk \
                    tests/*/module.mk)
include hypervisor/web/console/console.mk packaging/install.mk packaging/release.mk
include packaging/ansible.mk fs/csi/csi.mk

# cmocka programs, run by the part `unit` of the checks.
TEST_PROGRAMS += $(UNIT_TESTS)

objects = $(patsubst %.c,$(BUILD)/%.o,$(1))

mains     := $(foreach program,$(PROGRAMS),$($(program)_SOURCES))
library    = $(BUILD)/lib/$(subst /,-,$(1)).a
# Only a program that names fs/csi gets it, so that the others build without gRPC.
layers_of  = $(filter-out $(if $(filter fs/csi,$(1)),,fs/csi%),$(filter $(1) $(addsuffix /%,$(1)),$(LAYERS)))
libraries  = $(foreach layer,$(call layers_of,$(1)),$(call library,$(layer)))

# The folder is a prerequisite so that a file that was removed leaves the library.
define library_rule
$(call library,$(1)): $(call objects,$(filter-out $(mains),$(wildcard $(1)/*.c))) $(1)/.
	@mkdir -p $$(@D)
	@rm -f $$@
	@$$(AR) rcs $$@ $$(filter %.o,$$^)
endef
$(foreach layer,$(LAYERS),$(eval $(call library_rule,$(layer))))

define program_rule
$(BUILD)/$(1): $(call objects,$($(1)_SOURCES)) $(call libraries,$($(1)_LIBRARIES))
	@mkdir -p $$(@D)
	@echo "  LD      $(1)"
	@$$(CC) $$(LDFLAGS) -o $$@ $$^ $($(1)_LDLIBS) $$(LDLIBS)
endef
$(foreach program,$(PROGRAMS) $(TEST_PROGRAMS),$(eval $(call program_rule,$(program))))

$(BUILD)/%.o: %.c
	@mkdir -p $(@D)
	@$(check_compiler)echo "  CC      $<"
	@$(CC) $(CPPFLAGS) $(CFLAGS) -c -o $@ $<

.PHONY: all tests unit-programs outward-unit-programs test-helpers clean format
all: $(addprefix $(BUILD)/,$(PROGRAMS))
tests: all $(addprefix $(BUILD)/,$(TEST_PROGRAMS))
unit-programs: $(addprefix $(BUILD)/,$(UNIT_TESTS))
# Those that depend on the distribution's libraries or on the kernel, and not only on the compiler.
outward := $(addprefix tests/unit/,$(addsuffix /%,base hypervisor vhd fs/control fs/export fs/fuse fs/guard fs/query fs/tool))
outward_unit_tests := $(foreach test,$(UNIT_TESTS),$(if $(filter $(outward),$(firstword $($(test)_SOURCES))),$(BUILD)/$(test)))
outward-unit-programs: $(outward_unit_tests)
	@printf '%s\n' $^ > $(BUILD)/outward-unit-tests
# What the test scripts run beside the product.
test-helpers: $(addprefix $(BUILD)/,$(filter-out $(UNIT_TESTS) %-sim tests/fuzz-%,$(TEST_PROGRAMS)))

clean:
	rm -rf $(BUILD)

format:
	bash -c '. tests/house/checks.sh && list_files "*.[ch]"' | xargs clang-format -i

# Test runs, the Debian roots of tests/packages and the package build have *.d files that are not ours.
# Only the folders of objects: the tests keep whole Debian roots below $(BUILD).
source_roots := tests $(sort $(foreach layer,$(LAYERS),$(firstword $(subst /, ,$(layer)))))
-include $(shell find $(addprefix $(BUILD)/,$(source_roots)) -name '*.d' -type f 2>/dev/null)
