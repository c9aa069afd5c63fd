# SPDX-License-Identifier: Apache-2.0
# The simulator, ring by ring. Ring 1: lock cores and sessions alone.

LOCK_SIM_SOURCES := tests/sim/lock/lock_agreement.c tests/sim/lock/lock_check.c tests/sim/lock/lock_clients.c \
                    tests/sim/lock/lock_history.c tests/sim/lock/lock_membership.c tests/sim/lock/lock_network.c \
                    tests/sim/lock/lock_probe.c tests/sim/lock/lock_ranges.c tests/sim/lock/lock_step.c \
                    tests/sim/lock/lock_world.c tests/sim/mutation/sabotage_switch.c

TEST_PROGRAMS += tests/lock-sim
tests/lock-sim_SOURCES   := tests/sim/lock/lock_sim.c $(LOCK_SIM_SOURCES)
tests/lock-sim_LIBRARIES := dlm base

TEST_PROGRAMS += tests/lock-bench
tests/lock-bench_SOURCES   := tests/sim/lock/lock_bench.c
tests/lock-bench_LIBRARIES := dlm base

# `make sabotage` builds this in a folder of its own, with SABOTAGE=1.
ifneq ($(SABOTAGE),)
TEST_PROGRAMS += tests/sabotage-lock
tests/sabotage-lock_SOURCES   := tests/sim/mutation/sabotage_lock.c tests/sim/mutation/sabotage_hunt.c $(LOCK_SIM_SOURCES)
tests/sabotage-lock_LIBRARIES := dlm base
endif

# One node's journal after the other on a mean disk: crashes at any write, replays, sabotage.
JOURNAL_SIM_SOURCES := tests/sim/journal/journal_format.c tests/sim/journal/journal_locks.c tests/sim/journal/journal_node.c \
                       tests/sim/journal/journal_operations.c tests/sim/journal/journal_recovery.c \
                       tests/sim/journal/journal_shadow.c tests/sim/journal/journal_truth.c \
                       tests/sim/journal/journal_work.c tests/sim/journal/journal_world.c tests/sim/lib/disk.c \
                       tests/sim/lib/disk_pages.c tests/sim/lib/world.c tests/sim/mutation/sabotage_switch.c

TEST_PROGRAMS += tests/journal-sim
tests/journal-sim_SOURCES   := tests/sim/journal/journal_sim.c $(JOURNAL_SIM_SOURCES)
tests/journal-sim_LIBRARIES := journal base

ifneq ($(SABOTAGE),)
TEST_PROGRAMS += tests/sabotage-journal
tests/sabotage-journal_SOURCES   := tests/sim/mutation/sabotage_journal.c tests/sim/mutation/sabotage_hunt.c $(JOURNAL_SIM_SOURCES)
tests/sabotage-journal_LIBRARIES := journal base
endif

# Membership: whole lives of nodes, their heartbeats and leases, under a simulated corosync.
MEMBERSHIP_SIM_SOURCES := tests/sim/membership/membership_check.c tests/sim/membership/membership_corosync.c \
                          tests/sim/membership/membership_disk.c tests/sim/membership/membership_drills.c tests/sim/membership/membership_found.c \
                          tests/sim/membership/membership_history.c tests/sim/membership/membership_life.c \
                          tests/sim/membership/membership_node.c tests/sim/membership/membership_reports.c \
                          tests/sim/lib/totem.c tests/sim/lib/world.c tests/sim/mutation/sabotage_switch.c

TEST_PROGRAMS += tests/membership-sim
tests/membership-sim_SOURCES   := tests/sim/membership/membership_sim.c $(MEMBERSHIP_SIM_SOURCES)
tests/membership-sim_LIBRARIES := fs/probe fs/cluster/membership fs/cluster/fencing fs/format dlm base

ifneq ($(SABOTAGE),)
TEST_PROGRAMS += tests/sabotage-membership
tests/sabotage-membership_SOURCES   := tests/sim/mutation/sabotage_membership.c tests/sim/mutation/sabotage_hunt.c $(MEMBERSHIP_SIM_SOURCES)
tests/sabotage-membership_LIBRARIES := fs/probe fs/cluster/membership fs/cluster/fencing fs/format dlm base
endif

# What programs that run seeded histories share.
SEEDS_SOURCES := tests/sim/lib/seeds.c tests/sim/lib/seeds_jobs.c tests/sim/lib/seeds_state.c

# What kernels keep: the lock table of three nodes, and a model of a kernel on each.
LOAN_SIM_SOURCES := tests/sim/lock/loan_history.c tests/sim/lock/loan_pages.c fs/data/page_loans.c \
                    tests/sim/lock/loan_directory.c \
                    tests/sim/mutation/sabotage_switch.c

TEST_PROGRAMS += tests/loan-sim
tests/loan-sim_SOURCES   := tests/sim/lock/loan_sim.c $(SEEDS_SOURCES) $(LOAN_SIM_SOURCES)
tests/loan-sim_LIBRARIES := fs/locks dlm base

ifneq ($(SABOTAGE),)
TEST_PROGRAMS += tests/sabotage-loan
tests/sabotage-loan_SOURCES   := tests/sim/mutation/sabotage_loan.c tests/sim/mutation/sabotage_hunt.c $(LOAN_SIM_SOURCES)
tests/sabotage-loan_LIBRARIES := fs/locks dlm base
endif

# The claim block: hosts that know nothing of one another (tests/unit/fs/cluster/test_claim_rivals.c).
CLAIM_RIVALS_SOURCES := tests/sim/membership/claim_rivals.c tests/sim/lib/disk.c tests/sim/lib/disk_pages.c \
                        tests/sim/lib/world.c

ifneq ($(SABOTAGE),)
TEST_PROGRAMS += tests/sabotage-claim
tests/sabotage-claim_SOURCES   := tests/sim/mutation/sabotage_claim.c tests/sim/mutation/sabotage_hunt.c \
                                  tests/sim/mutation/sabotage_switch.c $(CLAIM_RIVALS_SOURCES)
tests/sabotage-claim_LIBRARIES := mkfs fs/probe fs/cluster/membership fs/cluster/fencing fs/format dlm base
endif

# Exported disks whose process dies (tests/unit/base/test_virtio_ring.c).
ifneq ($(SABOTAGE),)
TEST_PROGRAMS += tests/sabotage-export
tests/sabotage-export_SOURCES   := tests/sim/mutation/sabotage_export.c tests/sim/mutation/sabotage_hunt.c \
                                   tests/sim/mutation/sabotage_switch.c tests/sim/export/ring_lives.c tests/sim/export/disk_owners.c tests/sim/export/guest_lives.c tests/sim/export/guest_requests.c tests/sim/export/kernel_routes.c tests/sim/export/migrations.c \
                                   tests/sim/node/ring2_fsck.c tests/sim/node/ring2_interrupt.c tests/sim/node/ring2_node.c \
                                   tests/sim/lib/disk.c tests/sim/lib/disk_pages.c tests/sim/lib/world.c
tests/sabotage-export_LIBRARIES := mkfs fsck fs dlm journal base
tests/sabotage-export_LDLIBS    := -lz
endif

# Changes in the middle of a scrub (tests/unit/fs/check/test_scrub.c).
ifneq ($(SABOTAGE),)
TEST_PROGRAMS += tests/sabotage-scrub
tests/sabotage-scrub_SOURCES   := tests/sim/mutation/sabotage_scrub.c tests/sim/mutation/sabotage_hunt.c tests/sim/mutation/sabotage_switch.c \
                                  tests/sim/node/scrub_races.c tests/sim/node/ring2_interrupt.c tests/sim/node/ring2_node.c \
                                  tests/sim/lib/disk.c tests/sim/lib/disk_pages.c tests/sim/lib/world.c
tests/sabotage-scrub_LIBRARIES := $(tests/sabotage-export_LIBRARIES)
tests/sabotage-scrub_LDLIBS    := -lz
endif

# Delayed work when locks change hands (tests/unit/fs/operations/test_handoff.c).
ifneq ($(SABOTAGE),)
TEST_PROGRAMS += tests/sabotage-handoff
tests/sabotage-handoff_SOURCES   := tests/sim/mutation/sabotage_handoff.c tests/sim/mutation/sabotage_hunt.c tests/sim/mutation/sabotage_switch.c \
                                    tests/sim/node/handoff_races.c tests/sim/node/handoff_world.c tests/sim/node/ring2_fsck.c \
                                    tests/sim/looks/look_stories.c \
                                    tests/sim/node/ring2_interrupt.c tests/sim/node/ring2_node.c \
                                    tests/sim/lib/disk.c tests/sim/lib/disk_pages.c tests/sim/lib/world.c
tests/sabotage-handoff_LIBRARIES := $(tests/sabotage-export_LIBRARIES)
tests/sabotage-handoff_LDLIBS    := -lz
endif

# Joiners in rings that break (tests/unit/fs/cluster/test_membership_merge.c).
ifneq ($(SABOTAGE),)
TEST_PROGRAMS += tests/sabotage-merge
tests/sabotage-merge_SOURCES   := tests/sim/mutation/sabotage_merge.c tests/sim/mutation/sabotage_hunt.c \
                                  tests/sim/mutation/sabotage_switch.c tests/sim/membership/merge_rivals.c \
                                  tests/sim/membership/view_rivals.c
tests/sabotage-merge_LIBRARIES := fs/probe fs/cluster/membership fs/cluster/fencing fs/format dlm base
endif

# Ring 2: one whole node on a disk that is cut off at any write.
RING2_SIM_SOURCES := tests/sim/node/ring2_acl.c tests/sim/node/ring2_attributes.c tests/sim/node/ring2_check.c \
                     tests/sim/node/ring2_client.c tests/sim/node/ring2_clones.c tests/sim/node/ring2_cut.c \
                     tests/sim/node/ring2_damage.c tests/sim/node/ring2_damage_met.c tests/sim/node/ring2_data.c \
                     tests/sim/node/ring2_file_jobs.c tests/sim/node/ring2_files.c tests/sim/node/ring2_fsck.c tests/sim/node/ring2_handles.c \
                     tests/sim/node/ring2_history.c tests/sim/node/ring2_interrupt.c tests/sim/node/ring2_lanes.c \
                     tests/sim/node/ring2_names.c tests/sim/node/ring2_node.c tests/sim/node/ring2_protection.c \
                     tests/sim/node/ring2_quota.c tests/sim/node/ring2_rows.c tests/sim/node/ring2_tree.c \
                     tests/sim/node/ring2_unnamed.c tests/sim/node/ring2_unreadable.c \
                     tests/sim/node/ring2_volume.c tests/sim/lib/disk.c \
                     tests/sim/lib/disk_pages.c tests/sim/lib/world.c tests/sim/mutation/sabotage_switch.c
RING2_SIM_LIBRARIES := mkfs fsck fs dlm journal base

TEST_PROGRAMS += tests/ring2-sim
tests/ring2-sim_SOURCES   := tests/sim/node/ring2_sim.c $(SEEDS_SOURCES) $(RING2_SIM_SOURCES)
tests/ring2-sim_LIBRARIES := $(RING2_SIM_LIBRARIES)
tests/ring2-sim_LDLIBS    := -lz

ifneq ($(SABOTAGE),)
TEST_PROGRAMS += tests/sabotage-ring2
tests/sabotage-ring2_SOURCES   := tests/sim/mutation/sabotage_ring2.c tests/sim/mutation/sabotage_hunt.c $(RING2_SIM_SOURCES)
tests/sabotage-ring2_LIBRARIES := $(RING2_SIM_LIBRARIES)
tests/sabotage-ring2_LDLIBS    := -lz
endif

# The same nodes on volumes whose groups and margins run out.
SPACE_SIM_SOURCES := tests/sim/space/space_cut.c tests/sim/space/space_filler.c tests/sim/space/space_history.c tests/sim/space/space_model.c \
                     tests/sim/space/space_older.c tests/sim/node/ring2_fsck.c tests/sim/node/ring2_interrupt.c tests/sim/node/ring2_node.c \
                     tests/sim/lib/disk.c tests/sim/lib/disk_pages.c tests/sim/lib/world.c tests/sim/mutation/sabotage_switch.c

TEST_PROGRAMS += tests/space-sim
tests/space-sim_SOURCES   := tests/sim/space/space_sim.c $(SEEDS_SOURCES) $(SPACE_SIM_SOURCES)
tests/space-sim_LIBRARIES := $(RING2_SIM_LIBRARIES)
tests/space-sim_LDLIBS    := -lz

ifneq ($(SABOTAGE),)
TEST_PROGRAMS += tests/sabotage-space
tests/sabotage-space_SOURCES   := tests/sim/mutation/sabotage_space.c tests/sim/mutation/sabotage_hunt.c $(SPACE_SIM_SOURCES)
tests/sabotage-space_LIBRARIES := $(RING2_SIM_LIBRARIES)
tests/sabotage-space_LDLIBS    := -lz
endif

# Files that share their extent maps.
MAPS_SIM_SOURCES := tests/sim/maps/maps_client.c tests/sim/maps/maps_history.c $(filter-out tests/sim/space/%,$(SPACE_SIM_SOURCES))

TEST_PROGRAMS += tests/maps-sim
tests/maps-sim_SOURCES   := tests/sim/maps/maps_sim.c $(SEEDS_SOURCES) $(MAPS_SIM_SOURCES)
tests/maps-sim_LIBRARIES := $(RING2_SIM_LIBRARIES)
tests/maps-sim_LDLIBS    := -lz

ifneq ($(SABOTAGE),)
TEST_PROGRAMS += tests/sabotage-maps
tests/sabotage-maps_SOURCES   := tests/sim/mutation/sabotage_maps.c tests/sim/mutation/sabotage_hunt.c $(MAPS_SIM_SOURCES)
tests/sabotage-maps_LIBRARIES := $(RING2_SIM_LIBRARIES)
tests/sabotage-maps_LDLIBS    := -lz
endif

# Ring 3: whole nodes on one LUN. Its own heartbeat, transport, corosync and event loop come first, so
# that the libraries' are not linked.
RING3_SIM_SOURCES := tests/sim/cluster/checks/ring3_check.c tests/sim/cluster/checks/ring3_check_fenced.c tests/sim/cluster/checks/ring3_check_frozen.c \
                     tests/sim/cluster/checks/ring3_check_journals.c tests/sim/cluster/checks/ring3_check_quota.c tests/sim/cluster/checks/ring3_check_replay.c \
                     tests/sim/cluster/checks/ring3_check_rights.c tests/sim/cluster/workload/ring3_client.c \
                     tests/sim/cluster/workload/ring3_content.c tests/sim/cluster/workload/ring3_copy.c tests/sim/lib/still_device.c \
                     tests/sim/cluster/ring3_corosync.c tests/sim/cluster/ring3_costs.c tests/sim/cluster/faults/ring3_faults.c \
                     tests/sim/cluster/faults/ring3_faults_disk.c tests/sim/cluster/faults/ring3_faults_network.c \
                     tests/sim/cluster/faults/ring3_faults_outage.c tests/sim/cluster/faults/ring3_faults_nodes.c tests/sim/cluster/workload/ring3_files.c \
                     tests/sim/cluster/ring3_freeze.c tests/sim/cluster/ring3_grow.c tests/sim/cluster/ring3_guard.c tests/sim/cluster/faults/ring3_harm.c \
                     tests/sim/cluster/ring3_end.c tests/sim/cluster/faults/ring3_drills.c tests/sim/cluster/ring3_heartbeat.c tests/sim/cluster/ring3_history.c \
                     tests/sim/cluster/ring3_life.c tests/sim/cluster/ring3_luns.c tests/sim/cluster/workload/ring3_machine.c tests/sim/cluster/ring3_move.c tests/sim/cluster/ring3_removal.c tests/sim/cluster/workload/ring3_model.c \
                     tests/sim/cluster/workload/ring3_acl.c tests/sim/cluster/workload/ring3_attributes.c tests/sim/cluster/workload/ring3_lane.c \
                     tests/sim/cluster/workload/ring3_looks.c tests/sim/cluster/workload/ring3_projects.c tests/sim/cluster/workload/ring3_protection.c tests/sim/cluster/workload/ring3_quota.c tests/sim/cluster/workload/ring3_recount.c tests/sim/cluster/workload/ring3_set_id.c tests/sim/cluster/workload/ring3_space.c \
                     tests/sim/cluster/workload/ring3_special.c tests/sim/cluster/workload/ring3_disk.c tests/sim/cluster/workload/ring3_guest.c tests/sim/cluster/ring3_rejoin.c hypervisor/link/moving/hand_over_rule.c \
                     $(wildcard tests/sim/cluster/tolerant/*.c) hypervisor/engine/native/devices/output_gate.c \
                     tests/sim/cluster/workload/ring3_lost_input.c tests/sim/cluster/workload/ring3_times.c tests/sim/cluster/workload/ring3_xattrs.c tests/sim/node/ring2_tree.c \
                     tests/sim/cluster/workload/ring3_names.c tests/sim/cluster/workload/ring3_ranges.c tests/sim/cluster/workload/ring3_sight.c \
                     tests/sim/lib/reservations.c tests/sim/cluster/ring3_reservation.c tests/sim/cluster/ring3_still.c \
                     tests/sim/cluster/ring3_transport.c tests/sim/cluster/workload/ring3_tree.c \
                     tests/sim/lib/totem.c tests/sim/node/ring2_fsck.c \
                     tests/sim/node/ring2_interrupt.c tests/sim/node/ring2_node.c tests/sim/lib/disk.c \
                     tests/sim/lib/disk_pages.c tests/sim/lib/world.c tests/sim/mutation/sabotage_switch.c
RING3_SIM_LIBRARIES := mkfs fsck fs dlm journal base

TEST_PROGRAMS += tests/ring3-sim
tests/ring3-sim_SOURCES   := tests/sim/cluster/ring3_sim.c tests/sim/cluster/ring3_tally.c $(SEEDS_SOURCES) $(RING3_SIM_SOURCES)
tests/ring3-sim_LIBRARIES := $(RING3_SIM_LIBRARIES)
tests/ring3-sim_LDLIBS    := -lz

ifneq ($(SABOTAGE),)
TEST_PROGRAMS += tests/sabotage-ring3
tests/sabotage-ring3_SOURCES   := tests/sim/mutation/sabotage_ring3.c tests/sim/mutation/sabotage_hunt.c $(RING3_SIM_SOURCES)
tests/sabotage-ring3_LIBRARIES := $(RING3_SIM_LIBRARIES)
tests/sabotage-ring3_LDLIBS    := -lz
endif

# Disk images (vhd/) that lose their power.
IMAGE_SIM_SOURCES := tests/sim/image/image_history.c tests/sim/image/image_start.c tests/sim/image/image_model.c tests/sim/image/cut_file.c \
                     tests/sim/lib/disk_pages.c tests/lib/image_states.c tests/sim/mutation/sabotage_switch.c

TEST_PROGRAMS += tests/image-sim
tests/image-sim_SOURCES   := tests/sim/image/image_sim.c $(SEEDS_SOURCES) $(IMAGE_SIM_SOURCES)
tests/image-sim_LIBRARIES := vhd base

ifneq ($(SABOTAGE),)
TEST_PROGRAMS += tests/sabotage-image
tests/sabotage-image_SOURCES   := tests/sim/mutation/sabotage_image.c tests/sim/mutation/sabotage_hunt.c $(IMAGE_SIM_SOURCES)
tests/sabotage-image_LIBRARIES := vhd base
endif
