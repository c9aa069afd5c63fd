# SPDX-License-Identifier: Apache-2.0
# The harness, the real-cluster tests, the virtual machine, the benchmark, and the targets that
# run them. Unit tests and the simulator have module.mk files of their own, one folder below.

POSIX_TESTS   := names unnamed attributes permissions flags times limits data locks full
TEST_PROGRAMS += tests/null_fuse tests/lun_proxy tests/nodes tests/survivor tests/entries tests/hold_open tests/pretended_machine \
                 tests/caching tests/caching_pages tests/shared_disk tests/open_for_write tests/together tests/visibility \
                 tests/visibility_listing tests/visibility_handles tests/exerciser \
                 tests/visibility_rights tests/witness $(addprefix tests/posix_,$(POSIX_TESTS))

tests/null_fuse_SOURCES := tests/bench/null_fuse.c
TEST_PROGRAMS += tests/null_paths
tests/null_paths_SOURCES := $(wildcard tests/bench/null_paths/*.c)

TEST_PROGRAMS += tests/null_tree
tests/null_tree_SOURCES := tests/bench/null_tree.c

TEST_PROGRAMS += tests/null_ublk
tests/null_ublk_SOURCES   := tests/bench/null_ublk.c
tests/null_ublk_LIBRARIES := fs/export/ublk base

TEST_PROGRAMS += tests/aged_guest
tests/aged_guest_SOURCES := tests/bench/aged/guest.c tests/vhost/front.c

tests/nodes_SOURCES     := tests/bench/nodes.c
tests/survivor_SOURCES  := tests/bench/survivor.c
tests/entries_SOURCES   := tests/bench/entries.c
TEST_PROGRAMS += tests/small_files
tests/small_files_SOURCES := tests/bench/small_files.c
TEST_PROGRAMS += tests/peers_workload
tests/peers_workload_SOURCES := $(wildcard tests/bench/peers/*.c)
tests/hold_open_SOURCES := tests/cluster/programs/hold_open.c
TEST_PROGRAMS += tests/descriptor
tests/descriptor_SOURCES := tests/cluster/programs/descriptor.c

tests/pretended_machine_SOURCES   := tests/cluster/programs/pretended_machine.c
tests/pretended_machine_LIBRARIES := hypervisor fs/protocol base

tests/lun_proxy_SOURCES := tests/lib/lun_proxy.c

TEST_PROGRAMS += tests/pulse tests/lock_load
tests/pulse_SOURCES       := tests/torture/pulse.c
tests/lock_load_SOURCES   := tests/torture/lock_load.c
tests/lock_load_LIBRARIES := base

TEST_PROGRAMS += tests/reserve
tests/reserve_SOURCES        := tests/vm/reserve.c
tests/reserve_LIBRARIES      := base
tests/open_for_write_SOURCES := tests/cluster/programs/open_for_write.c
tests/together_SOURCES       := tests/cluster/programs/together.c
tests/witness_SOURCES        := tests/cluster/programs/witness.c
tests/caching_SOURCES        := tests/cluster/programs/caching.c tests/cluster/programs/fight.c
tests/caching_pages_SOURCES  := tests/cluster/programs/caching_pages.c tests/cluster/programs/fight.c
tests/shared_disk_SOURCES    := tests/cluster/programs/shared_disk.c tests/cluster/programs/fight.c
tests/visibility_SOURCES     := tests/cluster/programs/visibility.c tests/cluster/programs/views.c tests/lib/expect.c
tests/visibility_LDLIBS      := -lcmocka
tests/visibility_listing_SOURCES := tests/cluster/programs/visibility_listing.c tests/cluster/programs/views.c \
                                    tests/lib/expect.c
tests/visibility_listing_LDLIBS  := -lcmocka
tests/visibility_rights_SOURCES := tests/cluster/programs/visibility_rights.c tests/cluster/programs/views.c \
                                   tests/lib/expect.c
tests/visibility_rights_LDLIBS  := -lcmocka
tests/visibility_handles_SOURCES := tests/cluster/programs/visibility_handles.c tests/cluster/programs/views.c tests/lib/expect.c
tests/visibility_handles_LDLIBS  := -lcmocka
tests/exerciser_SOURCES   := tests/cluster/programs/exerciser.c tests/cluster/programs/fight.c
tests/exerciser_LIBRARIES := base

TEST_PROGRAMS += tests/vhost_load tests/vhost_witness tests/vhost_mirror tests/vhost_vm tests/vhost_transfer
tests/vhost_transfer_SOURCES  := tests/vhost/transfer.c tests/vhost/front.c
tests/vhost_vm_SOURCES        := tests/vhost/vm.c tests/vhost/front.c
tests/vhost_load_SOURCES      := tests/vhost/load.c tests/vhost/front.c
tests/vhost_witness_SOURCES   := tests/vhost/witness.c tests/vhost/front.c
tests/vhost_witness_LIBRARIES := base
tests/vhost_mirror_SOURCES    := tests/vhost/mirror.c tests/vhost/front.c
tests/vhost_mirror_LIBRARIES  := base
TEST_PROGRAMS += tests/churn
tests/churn_SOURCES := tests/export/churn.c
TEST_PROGRAMS += tests/many_routes
tests/many_routes_SOURCES := tests/export/many_routes.c
TEST_PROGRAMS += tests/vhost_fleet
tests/vhost_fleet_SOURCES     := tests/vhost/fleet.c tests/vhost/front.c
tests/vhost_fleet_LIBRARIES   := base

define posix_test
tests/posix_$(1)_SOURCES := tests/posix/$(1).c tests/posix/workplace.c tests/lib/expect.c
tests/posix_$(1)_LDLIBS  := -lcmocka
endef
$(foreach test,$(POSIX_TESTS),$(eval $(call posix_test,$(test))))

# These install what is missing first and build in a second make, so that they work on a machine
# that has nothing but make.
.PHONY: packages test-packages demo demo-web check check-ci check-release check-long check-changed lint bench torture
.PHONY: torture-vm hosts sabotage-programs
packages:
	@tests/lib/install-packages $(or $(FOR),build run)

test-packages:
	@tests/lib/install-packages build run demo lint test console browser

demo:
	@tests/lib/install-packages build demo
	@$(MAKE) --no-print-directory -j2 all $(BUILD)/tests/open_for_write
	@BUILD=$(BUILD) LUN=$(LUN) tests/demo/demo

demo-web:
	@tests/lib/install-packages build console demo-web
	@$(MAKE) --no-print-directory -j2 all console
	@BUILD=$(BUILD) exec tests/demo/demo-web

# PARTS="NAME..." runs those parts of tests/parts.table instead, and RECORD=1 writes the measured times to it.
# check-changed compares with SINCE=COMMIT.
suite_check         := check
suite_check-ci      := ci
suite_check-release := release
suite_check-long    := long
suite_check-changed  = changed --since '$(or $(SINCE),HEAD)'
check check-ci check-release check-long check-changed: test-packages
	@$(MAKE) --no-print-directory -s -j$$(nproc) tests
	@printf '%s\n' $(addprefix $(BUILD)/,$(UNIT_TESTS)) > $(BUILD)/unit-tests
	@printf '%s\n' $(call objects,$(PURE)) > $(BUILD)/pure-objects
	@set -f; BUILD=$(BUILD) SAN=$(SAN) exec tests/runner/main.py $(suite_$@) $(PARTS) $(if $(filter 1,$(RECORD)),--record)

lint:
	@tests/lib/install-packages build lint console
	@BUILD=$(BUILD) exec tests/runner/main.py ci 'lint-*'

bench: test-packages
	@$(MAKE) --no-print-directory -j2 all tests
	@BUILD=$(BUILD) tests/bench/bench
	@BUILD=$(BUILD) tests/bench/mount
	@BUILD=$(BUILD) tests/bench/metadata
	@BUILD=$(BUILD) tests/bench/import
	@BUILD=$(BUILD) tests/bench/exports
	@BUILD=$(BUILD) tests/bench/counting
	@BUILD=$(BUILD) tests/bench/shares
	@BUILD=$(BUILD) tests/bench/block
	@BUILD=$(BUILD) tests/bench/block direct
	@BUILD=$(BUILD) tests/bench/counted
	@BUILD=$(BUILD) tests/bench/direct-scale
	@BUILD=$(BUILD) tests/bench/growth
	@BUILD=$(BUILD) tests/bench/ageing
	@BUILD=$(BUILD) tests/bench/neighbours
	@BUILD=$(BUILD) tests/bench/slices
	@BUILD=$(BUILD) tests/bench/scale
	@BUILD=$(BUILD) tests/bench/machines
	@BUILD=$(BUILD) tests/bench/inventory
	@BUILD=$(BUILD) tests/bench/console
	@BUILD=$(BUILD) tests/bench/moves
	@BUILD=$(BUILD) tests/bench/engine
	@BUILD=$(BUILD) tests/bench/restart
	@BUILD=$(BUILD) tests/bench/failover
	@BUILD=$(BUILD) PROTECTED_COUNTS="$${PROTECTED_COUNTS:-12 50 100}" tests/bench/protected
	@BUILD=$(BUILD) tests/bench/checkpoints
	@BUILD=$(BUILD) tests/bench/tolerance
	@BUILD=$(BUILD) HOST_COUNT=2 tests/lib/contain bench-hosts tests/hosts/run tests/bench/beside-qemu.sh
	@BUILD=$(BUILD) HOST_COUNT=1 HOST_MIB=4096 tests/lib/contain bench-hosts tests/hosts/run tests/bench/density.sh

# lunfs, GFS2 and OCFS2 on emulated hosts. Its settings reach tests/bench/peers/run through the environment.
.PHONY: bench-peers
bench-peers: test-packages
	@$(MAKE) --no-print-directory -j2 all $(BUILD)/tests/null_tree >&2
	@BUILD=$(BUILD) tests/lib/contain bench-peers tests/bench/peers/run

# TIME=10m, SEED=n, NODES=3..5. Interrupted it reports and leaves nothing behind; killed, the next run cleans.
torture: test-packages
	@$(MAKE) --no-print-directory -j2 all tests
	@BUILD=$(BUILD) TIME=$(or $(TIME),2h) SEED=$(SEED) NODES=$(NODES) tests/lib/contain torture tests/torture/torture

# Three hosts with kernels of their own, and Linux guests (tests/hosts/run). SCENARIO=name or file; TIME=10m, SEED=n.
torture-vm: SCENARIO = torture
torture-vm hosts: test-packages
	@$(MAKE) --no-print-directory -j2 all $(BUILD)/tests/lun_proxy $(BUILD)/tests/payload.rom $(BUILD)/tests/halting/lunvm
	@BUILD=$(BUILD) TIME=$(or $(TIME),2h) SEED=$(SEED) tests/lib/contain hosts tests/hosts/run $(SCENARIO)

# SEEDS=n histories of whole nodes from FIRST=s on; make sim-shrink SEED=s makes a failing one smaller.
# make sim-campaign LONG=n SHORT=n CAMPAIGN=s goes on where it was interrupted (tests/sim/cluster/campaign).
.PHONY: sim sim-shrink sim-campaign
SEEDS ?= 1000
FIRST ?= 1
sim sim-shrink sim-campaign: test-packages
	@$(MAKE) --no-print-directory -j2 $(BUILD)/tests/ring3-sim
	@REPOSITORY=$(CURDIR) BUILD=$(BUILD) $(SIM_$@) $(OPTIONS)

SIM_sim          = $(BUILD)/tests/ring3-sim --table --jobs $$(nproc) --seeds $(SEEDS) --first $(FIRST)
SIM_sim-shrink   = tests/sim/cluster/shrink-ring3 $(SEED)
SIM_sim-campaign = tests/sim/cluster/campaign $(LONG) $(SHORT) $(CAMPAIGN)

# With SABOTAGE=1 and a BUILD of its own: what tests/lib/run-mutations runs.
sabotage-programs:
	@$(MAKE) --no-print-directory $(addprefix $(BUILD)/,$(filter tests/sabotage-% tests/%-sim,$(TEST_PROGRAMS)))
