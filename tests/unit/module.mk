# SPDX-License-Identifier: Apache-2.0
# One cmocka program a subject; UNIT_TESTS is what `make check` runs.

UNIT_TESTS += tests/unit/test_base
tests/unit/test_base_SOURCES   := tests/unit/base/test_base.c
tests/unit/test_base_LIBRARIES := base
tests/unit/test_base_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_json
tests/unit/test_json_SOURCES   := tests/unit/base/test_json.c
tests/unit/test_json_LIBRARIES := base
tests/unit/test_json_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_draft
tests/unit/test_draft_SOURCES   := tests/unit/base/test_draft.c
tests/unit/test_draft_LIBRARIES := base
tests/unit/test_draft_LDLIBS    := -lcmocka -Wl,--wrap=access,--wrap=fsync,--wrap=renameat2,--wrap=linkat

UNIT_TESTS += tests/unit/test_mount_table
tests/unit/test_mount_table_SOURCES   := tests/unit/base/test_mount_table.c
tests/unit/test_mount_table_LIBRARIES := base
tests/unit/test_mount_table_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_child
tests/unit/test_child_SOURCES   := tests/unit/base/test_child.c
tests/unit/test_child_LIBRARIES := base
tests/unit/test_child_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_due_jobs
tests/unit/test_due_jobs_SOURCES   := tests/unit/base/test_due_jobs.c
tests/unit/test_due_jobs_LIBRARIES := base
tests/unit/test_due_jobs_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_job_policy
tests/unit/test_job_policy_SOURCES   := tests/unit/base/test_job_policy.c
tests/unit/test_job_policy_LIBRARIES := base
tests/unit/test_job_policy_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_ssh
tests/unit/test_ssh_SOURCES   := tests/unit/base/test_ssh.c
tests/unit/test_ssh_LIBRARIES := base
tests/unit/test_ssh_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_path_owners
tests/unit/test_path_owners_SOURCES   := tests/unit/base/test_path_owners.c
tests/unit/test_path_owners_LIBRARIES := base
tests/unit/test_path_owners_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_path_beneath
tests/unit/test_path_beneath_SOURCES   := tests/unit/base/test_path_beneath.c
tests/unit/test_path_beneath_LIBRARIES := base
tests/unit/test_path_beneath_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_io_meter
tests/unit/test_io_meter_SOURCES   := tests/unit/base/test_io_meter.c
tests/unit/test_io_meter_LIBRARIES := base
tests/unit/test_io_meter_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_escape
tests/unit/test_escape_SOURCES   := tests/unit/base/test_escape.c
tests/unit/test_escape_LIBRARIES := base
tests/unit/test_escape_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_cli
tests/unit/test_cli_SOURCES   := tests/unit/base/test_cli.c
tests/unit/test_cli_LIBRARIES := base
tests/unit/test_cli_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_format
tests/unit/test_format_SOURCES   := tests/unit/fs/format/test_format.c
tests/unit/test_format_LIBRARIES := fs/probe fs/format base
tests/unit/test_format_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_cli_value
tests/unit/test_cli_value_SOURCES   := tests/unit/base/test_cli_value.c
tests/unit/test_cli_value_LIBRARIES := base
tests/unit/test_cli_value_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_time_slices
tests/unit/test_time_slices_SOURCES   := tests/unit/base/test_time_slices.c
tests/unit/test_time_slices_LIBRARIES := base
tests/unit/test_time_slices_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_tool_access
tests/unit/test_tool_access_SOURCES   := tests/unit/fs/trees/test_tool_access.c fs/trees/tool_access.c
tests/unit/test_tool_access_LIBRARIES := fs/probe fs/format base
tests/unit/test_tool_access_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_block_device
tests/unit/test_block_device_SOURCES   := tests/unit/base/test_block_device.c
tests/unit/test_block_device_LIBRARIES := base
tests/unit/test_block_device_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_luns
tests/unit/test_luns_SOURCES   := tests/unit/base/test_luns.c
tests/unit/test_luns_LIBRARIES := fs/probe fs/format base
tests/unit/test_luns_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_mkfs_geometry
tests/unit/test_mkfs_geometry_SOURCES   := tests/unit/mkfs/test_mkfs_geometry.c
tests/unit/test_mkfs_geometry_LIBRARIES := mkfs fs/probe fs/format base
tests/unit/test_mkfs_geometry_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_event_store
tests/unit/test_event_store_SOURCES   := tests/unit/fs/events/test_event_store.c fs/events/event_store.c fs/events/event_archive.c
tests/unit/test_event_store_LIBRARIES := mkfs fs/probe fs/format base
tests/unit/test_event_store_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_event_text
tests/unit/test_event_text_SOURCES   := tests/unit/fs/events/test_event_text.c
tests/unit/test_event_text_LIBRARIES := fs/protocol base
tests/unit/test_event_text_LDLIBS    := -lcmocka -ljson-c

UNIT_TESTS += tests/unit/test_format_change
tests/unit/test_format_change_SOURCES   := tests/unit/fs/format/test_format_change.c
tests/unit/test_format_change_LIBRARIES := mkfs fs/probe fs/format base
tests/unit/test_format_change_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_cluster_lock
tests/unit/test_cluster_lock_SOURCES   := tests/unit/fs/locks/test_cluster_lock.c
tests/unit/test_cluster_lock_LIBRARIES := fs/locks dlm base
tests/unit/test_cluster_lock_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_lock_state
tests/unit/test_lock_state_SOURCES   := tests/unit/fs/locks/test_lock_state.c
tests/unit/test_lock_state_LIBRARIES := fs/locks base
tests/unit/test_lock_state_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_mkfs_layout
tests/unit/test_mkfs_layout_SOURCES   := tests/unit/mkfs/test_mkfs_layout.c tests/lib/sparse_device.c
tests/unit/test_mkfs_layout_LIBRARIES := mkfs fs journal base
tests/unit/test_mkfs_layout_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_journal_pure
tests/unit/test_journal_pure_SOURCES   := tests/unit/journal/test_journal_pure.c
tests/unit/test_journal_pure_LIBRARIES := journal base
tests/unit/test_journal_pure_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_journal
tests/unit/test_journal_SOURCES   := tests/unit/journal/test_journal.c tests/sim/lib/world.c tests/sim/lib/disk.c \
                                     tests/sim/lib/disk_pages.c tests/sim/journal/journal_format.c
tests/unit/test_journal_LIBRARIES := journal base
tests/unit/test_journal_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_lease
tests/unit/test_lease_SOURCES   := tests/unit/fs/cluster/test_lease.c
tests/unit/test_lease_LIBRARIES := fs/cluster/membership fs/cluster/fencing dlm base
tests/unit/test_lease_LDLIBS    := -lcmocka

# The FUSE front end on a real mount, over a fake volume.
FUSE_TESTS := data names gate locks loans resume
UNIT_TESTS += $(addprefix tests/unit/test_fuse_,$(FUSE_TESTS))
define fuse_test
tests/unit/test_fuse_$(1)_SOURCES   := tests/unit/fs/fuse/test_fuse_$(1).c tests/unit/fs/fuse/fuse_world.c tests/unit/fs/fake_volume.c
tests/unit/test_fuse_$(1)_LIBRARIES := fs base
tests/unit/test_fuse_$(1)_LDLIBS    := -lcmocka
endef
$(foreach test,$(FUSE_TESTS),$(eval $(call fuse_test,$(test))))

UNIT_TESTS += tests/unit/test_membership_merge
tests/unit/test_membership_merge_SOURCES   := tests/unit/fs/cluster/test_membership_merge.c tests/sim/membership/merge_rivals.c tests/sim/membership/view_rivals.c
tests/unit/test_membership_merge_LIBRARIES := fs/probe fs/cluster/membership fs/cluster/fencing fs/format dlm base
tests/unit/test_membership_merge_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_fuse_dialect
tests/unit/test_fuse_dialect_SOURCES   := tests/unit/fs/fuse/test_fuse_dialect.c
tests/unit/test_fuse_dialect_LIBRARIES := fs base
tests/unit/test_fuse_dialect_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_device_stack
tests/unit/test_device_stack_SOURCES   := tests/unit/base/test_device_stack.c
tests/unit/test_device_stack_LIBRARIES := base
tests/unit/test_device_stack_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_io_retry
tests/unit/test_io_retry_SOURCES   := tests/unit/fs/volume/test_io_retry.c fs/volume/io_retry.c
tests/unit/test_io_retry_LIBRARIES := base
tests/unit/test_io_retry_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_write_barrier
tests/unit/test_write_barrier_SOURCES   := tests/unit/fs/daemon/test_write_barrier.c fs/daemon/write_barrier.c
tests/unit/test_write_barrier_LIBRARIES := base
tests/unit/test_write_barrier_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_gated_device
tests/unit/test_gated_device_SOURCES   := tests/unit/fs/volume/test_gated_device.c
tests/unit/test_gated_device_LIBRARIES := fs base
tests/unit/test_gated_device_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_guard_helpers
tests/unit/test_guard_helpers_SOURCES   := tests/unit/fs/guard/test_guard_helpers.c
tests/unit/test_guard_helpers_LIBRARIES := fs dlm base
tests/unit/test_guard_helpers_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_guard_rules
tests/unit/test_guard_rules_SOURCES   := tests/unit/fs/guard/test_guard_rules.c
tests/unit/test_guard_rules_LIBRARIES := fs base
tests/unit/test_guard_rules_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_mount_options
tests/unit/test_mount_options_SOURCES   := tests/unit/fs/protocol/test_mount_options.c
tests/unit/test_mount_options_LIBRARIES := fs base
tests/unit/test_mount_options_LDLIBS    := -lcmocka

# The lock core and its sessions.
UNIT_TESTS += tests/unit/test_dlm_core
tests/unit/test_dlm_core_SOURCES   := tests/unit/dlm/test_dlm_core.c tests/unit/dlm/test_dlm_cluster.c
tests/unit/test_dlm_core_LIBRARIES := fs/cluster/membership fs/cluster/fencing dlm base
tests/unit/test_dlm_core_LDLIBS    := -lcmocka -Wl,--wrap=malloc,--wrap=calloc,--wrap=realloc

UNIT_TESTS += tests/unit/test_dlm_recovery
tests/unit/test_dlm_recovery_SOURCES   := tests/unit/dlm/test_dlm_recovery.c tests/unit/dlm/test_dlm_cluster.c
tests/unit/test_dlm_recovery_LIBRARIES := fs/cluster/membership fs/cluster/fencing dlm base
tests/unit/test_dlm_recovery_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_dlm_traces
tests/unit/test_dlm_traces_SOURCES   := tests/unit/dlm/test_dlm_traces.c tests/unit/dlm/test_dlm_cluster.c
tests/unit/test_dlm_traces_LIBRARIES := fs/cluster/membership fs/cluster/fencing dlm base
tests/unit/test_dlm_traces_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_dlm_table
tests/unit/test_dlm_table_SOURCES   := tests/unit/dlm/test_dlm_table.c
tests/unit/test_dlm_table_LIBRARIES := fs/cluster/membership fs/cluster/fencing dlm base
tests/unit/test_dlm_table_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_dlm_service
tests/unit/test_dlm_service_SOURCES   := tests/unit/fs/locks/test_dlm_service.c fs/locks/dlm_service.c
tests/unit/test_dlm_service_LIBRARIES := fs/cluster/membership fs/cluster/fencing dlm base
tests/unit/test_dlm_service_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_dlm_shadow
tests/unit/test_dlm_shadow_SOURCES   := tests/unit/dlm/test_dlm_shadow.c tests/unit/dlm/test_dlm_cluster.c
tests/unit/test_dlm_shadow_LIBRARIES := fs/cluster/membership fs/cluster/fencing dlm base
tests/unit/test_dlm_shadow_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_dlm_ranges
tests/unit/test_dlm_ranges_SOURCES   := tests/unit/dlm/test_dlm_ranges.c tests/unit/dlm/test_dlm_cluster.c
tests/unit/test_dlm_ranges_LIBRARIES := fs/cluster/membership fs/cluster/fencing dlm base
tests/unit/test_dlm_ranges_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_dlm_message
tests/unit/test_dlm_message_SOURCES   := tests/unit/dlm/test_dlm_message.c tests/unit/dlm/test_dlm_cluster.c
tests/unit/test_dlm_message_LIBRARIES := fs/cluster/membership fs/cluster/fencing dlm base
tests/unit/test_dlm_message_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_dlm_session
tests/unit/test_dlm_session_SOURCES   := tests/unit/dlm/test_dlm_session.c
tests/unit/test_dlm_session_LIBRARIES := fs/cluster/membership fs/cluster/fencing dlm base
tests/unit/test_dlm_session_LDLIBS    := -lcmocka

# What stands in metadata blocks, on a LUN in memory (tests/lib/structure_world.h).
STRUCTURE_WORLD := tests/lib/structure_world.c tests/lib/memory_device.c
STRUCTURE_LIBRARIES := fs journal base

UNIT_TESTS += tests/unit/test_tree
tests/unit/test_tree_SOURCES   := tests/unit/fs/tree/test_tree.c $(STRUCTURE_WORLD)
tests/unit/test_tree_LIBRARIES := $(STRUCTURE_LIBRARIES)
tests/unit/test_tree_LDLIBS    := -lcmocka

ALLOCATOR_MODEL := tests/unit/fs/allocator/allocator_model.c $(STRUCTURE_WORLD)

UNIT_TESTS += tests/unit/test_allocator
tests/unit/test_allocator_SOURCES   := tests/unit/fs/allocator/test_allocator.c $(ALLOCATOR_MODEL)
tests/unit/test_allocator_LIBRARIES := $(STRUCTURE_LIBRARIES)
tests/unit/test_allocator_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_acl
tests/unit/test_acl_SOURCES   := tests/unit/fs/format/test_acl.c
tests/unit/test_acl_LIBRARIES := fs/probe fs/format base
tests/unit/test_acl_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_allocator_full
tests/unit/test_allocator_full_SOURCES   := tests/unit/fs/allocator/test_allocator_full.c $(ALLOCATOR_MODEL)
tests/unit/test_allocator_full_LIBRARIES := $(STRUCTURE_LIBRARIES)
tests/unit/test_allocator_full_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_allocator_locks
tests/unit/test_allocator_locks_SOURCES   := tests/unit/fs/allocator/test_allocator_locks.c $(ALLOCATOR_MODEL)
tests/unit/test_allocator_locks_LIBRARIES := $(STRUCTURE_LIBRARIES)
tests/unit/test_allocator_locks_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_allocator_bad_input
tests/unit/test_allocator_bad_input_SOURCES   := tests/unit/fs/allocator/test_allocator_bad_input.c $(ALLOCATOR_MODEL)
tests/unit/test_allocator_bad_input_LIBRARIES := $(STRUCTURE_LIBRARIES)
tests/unit/test_allocator_bad_input_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_extent_map
tests/unit/test_extent_map_SOURCES   := tests/unit/fs/structures/test_extent_map.c $(STRUCTURE_WORLD)
tests/unit/test_extent_map_LIBRARIES := $(STRUCTURE_LIBRARIES)
tests/unit/test_extent_map_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_control
tests/unit/test_control_SOURCES   := tests/unit/fs/control/test_control.c
tests/unit/test_control_LIBRARIES := fs base
tests/unit/test_control_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_node_names
tests/unit/test_node_names_SOURCES   := tests/unit/fs/protocol/test_node_names.c
tests/unit/test_node_names_LIBRARIES := fs/protocol base
tests/unit/test_node_names_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_daemon_files
tests/unit/test_daemon_files_SOURCES   := tests/unit/fs/protocol/test_daemon_files.c
tests/unit/test_daemon_files_LIBRARIES := fs base
tests/unit/test_daemon_files_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_directory
tests/unit/test_directory_SOURCES   := tests/unit/fs/structures/test_directory.c $(STRUCTURE_WORLD)
tests/unit/test_directory_LIBRARIES := $(STRUCTURE_LIBRARIES)
tests/unit/test_directory_LDLIBS    := -lcmocka -Wl,--wrap=siphash24

UNIT_TESTS += tests/unit/test_xattr
tests/unit/test_xattr_SOURCES   := tests/unit/fs/structures/test_xattr.c $(STRUCTURE_WORLD)
tests/unit/test_xattr_LIBRARIES := $(STRUCTURE_LIBRARIES)
tests/unit/test_xattr_LDLIBS    := -lcmocka -Wl,--wrap=siphash24

UNIT_TESTS += tests/unit/test_cache
tests/unit/test_cache_SOURCES   := tests/unit/fs/cache/test_cache.c $(STRUCTURE_WORLD)
tests/unit/test_cache_LIBRARIES := $(STRUCTURE_LIBRARIES)
tests/unit/test_cache_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_transport
tests/unit/test_transport_SOURCES   := tests/unit/dlm/test_transport.c
tests/unit/test_transport_LIBRARIES := fs/cluster/membership fs/cluster/fencing dlm base
tests/unit/test_transport_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_format_document
tests/unit/test_format_document_SOURCES   := tests/unit/fs/format/test_format_document.c
tests/unit/test_format_document_LIBRARIES := fs/probe fs/format base
tests/unit/test_format_document_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_format_decode
tests/unit/test_format_decode_SOURCES   := tests/unit/fs/format/test_format_decode.c
tests/unit/test_format_decode_LIBRARIES := fs/probe fs/format base
tests/unit/test_format_decode_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_lane_async
tests/unit/test_lane_async_SOURCES   := tests/unit/fs/lanes/test_lane_async.c
tests/unit/test_lane_async_LIBRARIES := fs base
tests/unit/test_lane_async_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_pass
tests/unit/test_pass_SOURCES   := tests/unit/fs/lanes/test_pass.c
tests/unit/test_pass_LIBRARIES := fs base
tests/unit/test_pass_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_first_writes
tests/unit/test_first_writes_SOURCES   := tests/unit/fs/lanes/test_first_writes.c
tests/unit/test_first_writes_LIBRARIES := fs base
tests/unit/test_first_writes_LDLIBS    := -lcmocka

# Operations of one node on a simulated disk.
OPERATION_WORLD := tests/unit/fs/operation_world.c tests/sim/node/ring2_fsck.c tests/sim/node/ring2_interrupt.c \
                   tests/sim/node/ring2_node.c tests/sim/lib/disk.c tests/sim/lib/disk_pages.c tests/sim/lib/world.c
OPERATION_LIBRARIES := mkfs fsck fs dlm journal base

UNIT_TESTS += tests/unit/test_operation_names
tests/unit/test_operation_names_SOURCES   := tests/unit/fs/operations/test_operation_names.c $(OPERATION_WORLD)
tests/unit/test_operation_names_LIBRARIES := $(OPERATION_LIBRARIES)
tests/unit/test_operation_names_LDLIBS    := -lcmocka -lz

UNIT_TESTS += tests/unit/test_operation_damage
tests/unit/test_operation_damage_SOURCES   := tests/unit/fs/operations/test_operation_damage.c $(OPERATION_WORLD)
tests/unit/test_operation_damage_LIBRARIES := $(OPERATION_LIBRARIES)
tests/unit/test_operation_damage_LDLIBS    := -lcmocka -lz

UNIT_TESTS += tests/unit/test_fsck_rescue
tests/unit/test_fsck_rescue_SOURCES   := tests/unit/fsck/test_fsck_rescue.c tests/unit/fsck/sim_rescue.c $(OPERATION_WORLD)
tests/unit/test_fsck_rescue_LIBRARIES := $(OPERATION_LIBRARIES)
tests/unit/test_fsck_rescue_LDLIBS    := -lcmocka -lz -Wl,--wrap=lun_search

UNIT_TESTS += tests/unit/test_fsck_rounds
tests/unit/test_fsck_rounds_SOURCES   := tests/unit/fsck/test_fsck_rounds.c $(OPERATION_WORLD)
tests/unit/test_fsck_rounds_LIBRARIES := $(OPERATION_LIBRARIES)
tests/unit/test_fsck_rounds_LDLIBS    := -lcmocka -lz

UNIT_TESTS += tests/unit/test_parentage
tests/unit/test_parentage_SOURCES   := tests/unit/fsck/test_parentage.c
tests/unit/test_parentage_LIBRARIES := $(OPERATION_LIBRARIES)
tests/unit/test_parentage_LDLIBS    := -lcmocka -lz

UNIT_TESTS += tests/unit/test_chunk_cache
tests/unit/test_chunk_cache_SOURCES   := tests/unit/fs/check/test_chunk_cache.c
tests/unit/test_chunk_cache_LIBRARIES := fsck fs base
tests/unit/test_chunk_cache_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_scrub
tests/unit/test_scrub_SOURCES   := tests/unit/fs/check/test_scrub.c tests/sim/node/scrub_races.c $(OPERATION_WORLD)
tests/unit/test_scrub_LIBRARIES := $(OPERATION_LIBRARIES)
tests/unit/test_scrub_LDLIBS    := -lcmocka -lz

UNIT_TESTS += tests/unit/test_operation_unnamed
tests/unit/test_operation_unnamed_SOURCES   := tests/unit/fs/operations/test_operation_unnamed.c $(OPERATION_WORLD)
tests/unit/test_operation_unnamed_LIBRARIES := $(OPERATION_LIBRARIES)
tests/unit/test_operation_unnamed_LDLIBS    := -lcmocka -lz

UNIT_TESTS += tests/unit/test_tree_clone
tests/unit/test_tree_clone_SOURCES   := tests/unit/fs/operations/test_tree_clone.c $(OPERATION_WORLD)
tests/unit/test_tree_clone_LIBRARIES := $(OPERATION_LIBRARIES) vhd
tests/unit/test_tree_clone_LDLIBS    := -lcmocka -lz

UNIT_TESTS += tests/unit/test_operation_clone
tests/unit/test_operation_clone_SOURCES   := tests/unit/fs/operations/test_operation_clone.c $(OPERATION_WORLD)
tests/unit/test_operation_clone_LIBRARIES := $(OPERATION_LIBRARIES)
tests/unit/test_operation_clone_LDLIBS    := -lcmocka -lz

UNIT_TESTS += tests/unit/test_operation_medium
tests/unit/test_operation_medium_SOURCES   := tests/unit/fs/operations/test_operation_medium.c $(OPERATION_WORLD)
tests/unit/test_operation_medium_LIBRARIES := $(OPERATION_LIBRARIES)
tests/unit/test_operation_medium_LDLIBS    := -lcmocka -lz

UNIT_TESTS += tests/unit/test_operation_walk
tests/unit/test_operation_walk_SOURCES   := tests/unit/fs/operations/test_operation_walk.c $(OPERATION_WORLD)
tests/unit/test_operation_walk_LIBRARIES := $(OPERATION_LIBRARIES)
tests/unit/test_operation_walk_LDLIBS    := -lcmocka -lz

UNIT_TESTS += tests/unit/test_operation_limits
tests/unit/test_operation_limits_SOURCES   := tests/unit/fs/operations/test_operation_limits.c $(OPERATION_WORLD)
tests/unit/test_operation_limits_LIBRARIES := $(OPERATION_LIBRARIES)
tests/unit/test_operation_limits_LDLIBS    := -lcmocka -lz

UNIT_TESTS += tests/unit/test_freeze
tests/unit/test_freeze_SOURCES   := tests/unit/fs/locks/test_freeze.c $(OPERATION_WORLD)
tests/unit/test_freeze_LIBRARIES := $(OPERATION_LIBRARIES)
tests/unit/test_freeze_LDLIBS    := -lcmocka -lz

UNIT_TESTS += tests/unit/test_new_lun
tests/unit/test_new_lun_SOURCES   := tests/unit/fs/admin/test_new_lun.c $(OPERATION_WORLD)
tests/unit/test_new_lun_LIBRARIES := $(OPERATION_LIBRARIES)
tests/unit/test_new_lun_LDLIBS    := -lcmocka -lz

UNIT_TESTS += tests/unit/test_operation_project
tests/unit/test_operation_project_SOURCES   := tests/unit/fs/operations/test_operation_project.c $(OPERATION_WORLD)
tests/unit/test_operation_project_LIBRARIES := $(OPERATION_LIBRARIES)
tests/unit/test_operation_project_LDLIBS    := -lcmocka -lz

UNIT_TESTS += tests/unit/test_operation_protection
tests/unit/test_operation_protection_SOURCES   := tests/unit/fs/operations/test_operation_protection.c $(OPERATION_WORLD)
tests/unit/test_operation_protection_LIBRARIES := $(OPERATION_LIBRARIES)
tests/unit/test_operation_protection_LDLIBS    := -lcmocka -lz

UNIT_TESTS += tests/unit/test_looks
tests/unit/test_looks_SOURCES   := tests/unit/fs/operations/test_looks.c tests/sim/looks/look_stories.c \
                                   tests/sim/node/handoff_world.c $(OPERATION_WORLD)
tests/unit/test_looks_LIBRARIES := $(OPERATION_LIBRARIES)
tests/unit/test_looks_LDLIBS    := -lcmocka -lz

UNIT_TESTS += tests/unit/test_handoff
tests/unit/test_handoff_SOURCES   := tests/unit/fs/operations/test_handoff.c tests/sim/node/handoff_races.c \
                                     tests/sim/node/handoff_world.c $(OPERATION_WORLD)
tests/unit/test_handoff_LIBRARIES := $(OPERATION_LIBRARIES)
tests/unit/test_handoff_LDLIBS    := -lcmocka -lz

UNIT_TESTS += tests/unit/test_background_work
tests/unit/test_background_work_SOURCES   := tests/unit/fs/operations/test_background_work.c \
                                             tests/sim/node/handoff_world.c $(OPERATION_WORLD)
tests/unit/test_background_work_LIBRARIES := $(OPERATION_LIBRARIES)
tests/unit/test_background_work_LDLIBS    := -lcmocka -lz

UNIT_TESTS += tests/unit/test_stalled_host
tests/unit/test_stalled_host_SOURCES   := tests/unit/fs/operations/test_stalled_host.c \
                                          tests/sim/node/handoff_world.c $(OPERATION_WORLD)
tests/unit/test_stalled_host_LIBRARIES := $(OPERATION_LIBRARIES)
tests/unit/test_stalled_host_LDLIBS    := -lcmocka -lz

UNIT_TESTS += tests/unit/test_long_requests
tests/unit/test_long_requests_SOURCES   := tests/unit/fs/operations/test_long_requests.c \
                                           tests/sim/node/handoff_world.c $(OPERATION_WORLD)
tests/unit/test_long_requests_LIBRARIES := $(OPERATION_LIBRARIES)
tests/unit/test_long_requests_LDLIBS    := -lcmocka -lz

UNIT_TESTS += tests/unit/test_kept_in_memory
tests/unit/test_kept_in_memory_SOURCES   := tests/unit/fs/operations/test_kept_in_memory.c $(OPERATION_WORLD)
tests/unit/test_kept_in_memory_LIBRARIES := $(OPERATION_LIBRARIES)
tests/unit/test_kept_in_memory_LDLIBS    := -lcmocka -lz

UNIT_TESTS += tests/unit/test_repeated_changes
tests/unit/test_repeated_changes_SOURCES   := tests/unit/fs/operations/test_repeated_changes.c $(OPERATION_WORLD)
tests/unit/test_repeated_changes_LIBRARIES := $(OPERATION_LIBRARIES)
tests/unit/test_repeated_changes_LDLIBS    := -lcmocka -lz

UNIT_TESTS += tests/unit/test_quota_count
tests/unit/test_quota_count_SOURCES   := tests/unit/fs/quota/test_quota_count.c \
                                         tests/sim/node/handoff_world.c $(OPERATION_WORLD)
tests/unit/test_quota_count_LIBRARIES := $(OPERATION_LIBRARIES)
tests/unit/test_quota_count_LDLIBS    := -lcmocka -lz

# The same four as sabotage programs (tests/sim/mutation/unit_hunt.h).
define UNIT_HUNT
TEST_PROGRAMS += tests/sabotage-$(1)
tests/sabotage-$(1)_SOURCES   := $$(tests/unit/$(2)_SOURCES) tests/sim/mutation/sabotage_hunt.c tests/sim/mutation/sabotage_switch.c
tests/sabotage-$(1)_LIBRARIES := $$(OPERATION_LIBRARIES)
tests/sabotage-$(1)_LDLIBS    := -lcmocka -lz
endef
ifneq ($(SABOTAGE),)
$(eval $(call UNIT_HUNT,background,test_background_work))
$(eval $(call UNIT_HUNT,stall,test_stalled_host))
$(eval $(call UNIT_HUNT,long,test_long_requests))
$(eval $(call UNIT_HUNT,memory,test_kept_in_memory))
$(eval $(call UNIT_HUNT,repeat,test_repeated_changes))
$(eval $(call UNIT_HUNT,recount,test_quota_count))
endif

UNIT_TESTS += tests/unit/test_create_ahead
tests/unit/test_create_ahead_SOURCES   := tests/unit/fs/operations/test_create_ahead.c tests/unit/fs/silent_masters.c \
                                          $(OPERATION_WORLD)
tests/unit/test_create_ahead_LIBRARIES := $(OPERATION_LIBRARIES)
tests/unit/test_create_ahead_LDLIBS    := -lcmocka -lz

UNIT_TESTS += tests/unit/test_interrupt
tests/unit/test_interrupt_SOURCES   := tests/unit/fs/locks/test_interrupt.c tests/unit/fs/silent_masters.c \
                                       $(OPERATION_WORLD)
tests/unit/test_interrupt_LIBRARIES := $(OPERATION_LIBRARIES)
tests/unit/test_interrupt_LDLIBS    := -lcmocka -lz

UNIT_TESTS += tests/unit/test_operation_files
tests/unit/test_operation_files_SOURCES   := tests/unit/fs/operations/test_operation_files.c $(OPERATION_WORLD)
tests/unit/test_operation_files_LIBRARIES := $(OPERATION_LIBRARIES)
tests/unit/test_operation_files_LDLIBS    := -lcmocka -lz

UNIT_TESTS += tests/unit/test_claim
tests/unit/test_claim_SOURCES   := tests/unit/fs/cluster/test_claim.c tests/lib/sparse_device.c
tests/unit/test_claim_LIBRARIES := mkfs fs/probe fs/cluster/membership fs/cluster/fencing fs/format dlm base
tests/unit/test_claim_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_slot_takeover
tests/unit/test_slot_takeover_SOURCES   := tests/unit/fs/cluster/test_slot_takeover.c fs/cluster/slot_takeover.c fs/admin/slots.c \
                                           tests/lib/sparse_device.c
tests/unit/test_slot_takeover_LIBRARIES := mkfs fs/probe fs/cluster/membership fs/cluster/fencing fs/format dlm base
tests/unit/test_slot_takeover_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_claim_rivals
tests/unit/test_claim_rivals_SOURCES   := tests/unit/fs/cluster/test_claim_rivals.c $(CLAIM_RIVALS_SOURCES)
tests/unit/test_claim_rivals_LIBRARIES := mkfs fs/probe fs/cluster/membership fs/cluster/fencing fs/format dlm base
tests/unit/test_claim_rivals_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_fence_history
tests/unit/test_fence_history_SOURCES   := tests/unit/fs/format/test_fence_history.c
tests/unit/test_fence_history_LIBRARIES := fs/format base
tests/unit/test_fence_history_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_cluster_watch
tests/unit/test_cluster_watch_SOURCES   := tests/unit/fs/cluster/test_cluster_watch.c fs/cluster/cluster_watch.c fs/cluster/cluster_stall.c fs/cluster/fencing/lease.c
tests/unit/test_cluster_watch_LIBRARIES := base
tests/unit/test_cluster_watch_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_cluster_grace
tests/unit/test_cluster_grace_SOURCES   := tests/unit/fs/cluster/test_cluster_grace.c fs/cluster/cluster_grace.c
tests/unit/test_cluster_grace_LIBRARIES := base
tests/unit/test_cluster_grace_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_cluster_strangers
tests/unit/test_cluster_strangers_SOURCES   := tests/unit/fs/cluster/test_cluster_strangers.c fs/cluster/cluster_strangers.c
tests/unit/test_cluster_strangers_LIBRARIES := base
tests/unit/test_cluster_strangers_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_recovery
tests/unit/test_recovery_SOURCES   := tests/unit/fs/cluster/test_recovery.c fs/cluster/recovery.c tests/sim/lib/world.c
tests/unit/test_recovery_LIBRARIES := base
tests/unit/test_recovery_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_io_buffers
tests/unit/test_io_buffers_SOURCES   := tests/unit/fs/lanes/test_io_buffers.c
tests/unit/test_io_buffers_LIBRARIES := fs base
tests/unit/test_io_buffers_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_reservation
tests/unit/test_reservation_SOURCES   := tests/unit/base/test_reservation.c tests/sim/lib/reservations.c
tests/unit/test_reservation_LIBRARIES := base
tests/unit/test_reservation_LDLIBS    := -lcmocka -Wl,--wrap=ioctl

UNIT_TESTS += tests/unit/test_reservation_scsi
tests/unit/test_reservation_scsi_SOURCES := tests/unit/base/test_reservation_scsi.c base/block/reservation_scsi.c
tests/unit/test_reservation_scsi_LDLIBS  := -lcmocka -Wl,--wrap=ioctl

UNIT_TESTS += tests/unit/test_cluster_keys
tests/unit/test_cluster_keys_SOURCES   := tests/unit/fs/cluster/test_cluster_keys.c fs/cluster/cluster_keys.c \
                                         fs/cluster/cluster_proof.c fs/cluster/cluster_reservation.c tests/sim/lib/reservations.c
tests/unit/test_cluster_keys_LIBRARIES := base
tests/unit/test_cluster_keys_LDLIBS    := -lcmocka -Wl,--wrap=environment_sleep,--wrap=block_device_read

UNIT_TESTS += tests/unit/test_fence
tests/unit/test_fence_SOURCES   := tests/unit/fs/cluster/test_fence.c fs/cluster/fencing/fence.c fs/cluster/fencing/fence_command.c fs/cluster/fencing/fence_lease.c \
                                  fs/cluster/fencing/fence_reservation.c
tests/unit/test_fence_LIBRARIES := base
tests/unit/test_fence_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_membership
tests/unit/test_membership_SOURCES   := tests/unit/fs/cluster/test_membership.c
tests/unit/test_membership_LIBRARIES := fs/probe fs/cluster/membership fs/cluster/fencing fs/format dlm base
tests/unit/test_membership_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_membership_links
tests/unit/test_membership_links_SOURCES   := tests/unit/fs/cluster/test_membership_links.c
tests/unit/test_membership_links_LIBRARIES := fs/probe fs/cluster/membership fs/cluster/fencing fs/format dlm base
tests/unit/test_membership_links_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_heartbeat_machine
tests/unit/test_heartbeat_machine_SOURCES   := tests/unit/fs/cluster/test_heartbeat_machine.c
tests/unit/test_heartbeat_machine_LIBRARIES := fs/probe fs/cluster/membership fs/cluster/fencing fs/format dlm base
tests/unit/test_heartbeat_machine_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_fsck_progress
tests/unit/test_fsck_progress_SOURCES   := tests/unit/fs/check/test_fsck_progress.c
tests/unit/test_fsck_progress_LIBRARIES := fsck fs base
tests/unit/test_fsck_progress_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_fsck_access_lists
tests/unit/test_fsck_access_lists_SOURCES   := tests/unit/fsck/test_fsck_access_lists.c
tests/unit/test_fsck_access_lists_LIBRARIES := fsck fs base
tests/unit/test_fsck_access_lists_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_image
tests/unit/test_image_SOURCES   := tests/unit/fs/check/test_image.c
tests/unit/test_image_LIBRARIES := fs base
tests/unit/test_image_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_found_volume
tests/unit/test_found_volume_SOURCES   := tests/unit/fsck/test_found_volume.c
tests/unit/test_found_volume_LIBRARIES := fsck fs base
tests/unit/test_found_volume_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_compact
tests/unit/test_compact_SOURCES   := tests/unit/fs/check/test_compact.c
tests/unit/test_compact_LIBRARIES := fs/check/compact base
tests/unit/test_compact_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_flipped_bit
tests/unit/test_flipped_bit_SOURCES   := tests/unit/fs/check/test_flipped_bit.c
tests/unit/test_flipped_bit_LIBRARIES := fsck fs base
tests/unit/test_flipped_bit_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_sandbox
tests/unit/test_sandbox_SOURCES   := tests/unit/fs/guard/test_sandbox.c
tests/unit/test_sandbox_LIBRARIES := fs base
tests/unit/test_sandbox_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_helper_process
tests/unit/test_helper_process_SOURCES   := tests/unit/fs/guard/test_helper_process.c
tests/unit/test_helper_process_LIBRARIES := fs dlm vhd base
tests/unit/test_helper_process_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_format_quota
tests/unit/test_format_quota_SOURCES   := tests/unit/fs/format/test_format_quota.c
tests/unit/test_format_quota_LIBRARIES := fs/probe fs/format base
tests/unit/test_format_quota_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_space_watch
tests/unit/test_space_watch_SOURCES   := tests/unit/fs/admin/test_space_watch.c $(OPERATION_WORLD)
tests/unit/test_space_watch_LIBRARIES := $(OPERATION_LIBRARIES)
tests/unit/test_space_watch_LDLIBS    := -lcmocka -lz

UNIT_TESTS += tests/unit/test_quota
tests/unit/test_quota_SOURCES   := tests/unit/fs/quota/test_quota.c $(OPERATION_WORLD)
tests/unit/test_quota_LIBRARIES := $(OPERATION_LIBRARIES)
tests/unit/test_quota_LDLIBS    := -lcmocka -lz

UNIT_TESTS += tests/unit/test_tool_quota
tests/unit/test_tool_quota_SOURCES   := tests/unit/fs/tool/test_tool_quota.c fs/tool/tool_quota_request.c fs/tool/tool_quota_text.c
tests/unit/test_tool_quota_LIBRARIES := base
tests/unit/test_tool_quota_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_setup_text
tests/unit/test_setup_text_SOURCES   := tests/unit/fs/tool/test_setup_text.c
tests/unit/test_setup_text_LIBRARIES := fs/tool/setup base
tests/unit/test_setup_text_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_vhd_format
tests/unit/test_vhd_format_SOURCES   := tests/unit/vhd/test_vhd_format.c
tests/unit/test_vhd_format_LIBRARIES := vhd base
tests/unit/test_vhd_format_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_vhd_source
tests/unit/test_vhd_source_SOURCES   := tests/unit/vhd/test_vhd_source.c
tests/unit/test_vhd_source_LIBRARIES := vhd base
tests/unit/test_vhd_source_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_vhd_image
tests/unit/test_vhd_image_SOURCES   := tests/unit/vhd/test_vhd_image.c tests/sim/image/cut_file.c tests/sim/lib/disk_pages.c
tests/unit/test_vhd_image_LIBRARIES := vhd base
tests/unit/test_vhd_image_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_guest_fault
tests/unit/test_guest_fault_SOURCES := tests/unit/fs/export/test_guest_fault.c fs/export/vhost/guest_fault.c
tests/unit/test_guest_fault_LDLIBS  := -lcmocka

UNIT_TESTS += tests/unit/test_export_jobs
tests/unit/test_export_jobs_SOURCES   := tests/unit/fs/export/test_export_jobs.c fs/export/export_jobs.c
tests/unit/test_export_jobs_LIBRARIES := base
tests/unit/test_export_jobs_LDLIBS    := -lcmocka

# Exported disks: the daemon's side over a fake volume, the front end of tests/vhost.
EXPORT_WORLD := tests/unit/fs/export/export_world.c tests/unit/fs/fake_volume.c tests/vhost/front.c

UNIT_TESTS += tests/unit/test_export
tests/unit/test_export_SOURCES   := tests/unit/fs/export/test_export.c $(EXPORT_WORLD)
tests/unit/test_export_LIBRARIES := fs vhd base
tests/unit/test_export_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_export_hostile
tests/unit/test_export_hostile_SOURCES   := tests/unit/fs/export/test_export_hostile.c $(EXPORT_WORLD)
tests/unit/test_export_hostile_LIBRARIES := fs vhd base
tests/unit/test_export_hostile_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_export_space
tests/unit/test_export_space_SOURCES   := tests/unit/fs/export/test_export_space.c $(EXPORT_WORLD)
tests/unit/test_export_space_LIBRARIES := fs vhd base
tests/unit/test_export_space_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_shares
tests/unit/test_shares_SOURCES   := tests/unit/fs/export/test_shares.c tests/unit/fs/export/lun_model.c
tests/unit/test_shares_LIBRARIES := fs/export/shares base
tests/unit/test_shares_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_blockdev_handover
tests/unit/test_blockdev_handover_SOURCES   := tests/unit/fs/export/test_blockdev_handover.c fs/export/blockdev/blockdev_handover.c fs/export/blockdev/blockdev_users.c
tests/unit/test_blockdev_handover_LIBRARIES := base
tests/unit/test_blockdev_handover_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_blockdev_idle
tests/unit/test_blockdev_idle_SOURCES := tests/unit/fs/export/test_blockdev_idle.c fs/export/blockdev/blockdev_idle.c
tests/unit/test_blockdev_idle_LDLIBS  := -lcmocka

UNIT_TESTS += tests/unit/test_ublk_ring
tests/unit/test_ublk_ring_SOURCES   := tests/unit/fs/export/test_ublk_ring.c
tests/unit/test_ublk_ring_LIBRARIES := fs/export/ublk fs/export/blockdev fs/export/queue base
tests/unit/test_ublk_ring_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_export_format
tests/unit/test_export_format_SOURCES   := tests/unit/fs/export/test_export_format.c
tests/unit/test_export_format_LIBRARIES := fs base
tests/unit/test_export_format_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_virtio_ring
tests/unit/test_virtio_ring_SOURCES   := tests/unit/base/test_virtio_ring.c tests/sim/export/ring_lives.c
tests/unit/test_virtio_ring_LIBRARIES := fs base
tests/unit/test_virtio_ring_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_operation_claim
tests/unit/test_operation_claim_SOURCES   := tests/unit/fs/operations/test_operation_claim.c tests/sim/export/disk_owners.c tests/sim/export/guest_lives.c tests/sim/export/guest_requests.c tests/sim/export/kernel_routes.c tests/sim/export/migrations.c \
                                             $(filter-out tests/unit/%,$(OPERATION_WORLD))
tests/unit/test_operation_claim_LIBRARIES := $(OPERATION_LIBRARIES)
tests/unit/test_operation_claim_LDLIBS    := -lcmocka -lz

UNIT_TESTS += tests/unit/test_reference_counts
tests/unit/test_reference_counts_SOURCES   := tests/unit/fs/allocator/test_reference_counts.c $(STRUCTURE_WORLD)
tests/unit/test_reference_counts_LIBRARIES := $(STRUCTURE_LIBRARIES)
tests/unit/test_reference_counts_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_machine_devices
tests/unit/test_machine_devices_SOURCES   := tests/unit/hypervisor/test_machine_devices.c
tests/unit/test_machine_devices_LIBRARIES := hypervisor fs/protocol base
tests/unit/test_machine_devices_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_board_rtc
tests/unit/test_board_rtc_SOURCES   := tests/unit/hypervisor/board/test_rtc.c
tests/unit/test_board_rtc_LIBRARIES := hypervisor fs/protocol base
tests/unit/test_board_rtc_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_board_chipset
tests/unit/test_board_chipset_SOURCES   := tests/unit/hypervisor/board/test_chipset.c tests/unit/hypervisor/guest_driver.c
tests/unit/test_board_chipset_LIBRARIES := hypervisor fs/protocol base
tests/unit/test_board_chipset_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_board_smbios
tests/unit/test_board_smbios_SOURCES   := tests/unit/hypervisor/board/test_smbios.c
tests/unit/test_board_smbios_LIBRARIES := hypervisor fs/protocol base
tests/unit/test_board_smbios_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_board_extremes
tests/unit/test_board_extremes_SOURCES   := tests/unit/hypervisor/board/test_extremes.c tests/unit/hypervisor/guest_driver.c
tests/unit/test_board_extremes_LIBRARIES := hypervisor fs/protocol base
tests/unit/test_board_extremes_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_health
tests/unit/test_health_SOURCES   := tests/unit/hypervisor/test_health.c
tests/unit/test_health_LIBRARIES := hypervisor fs/protocol vhd base
tests/unit/test_health_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_alert_courier
tests/unit/test_alert_courier_SOURCES   := tests/unit/hypervisor/test_alert_courier.c
tests/unit/test_alert_courier_LIBRARIES := hypervisor fs/protocol vhd base
tests/unit/test_alert_courier_LDLIBS    := -lcmocka -lcurl

UNIT_TESTS += tests/unit/test_alert_ledger
tests/unit/test_alert_ledger_SOURCES   := tests/unit/hypervisor/test_alert_ledger.c
tests/unit/test_alert_ledger_LIBRARIES := hypervisor fs/protocol vhd base
tests/unit/test_alert_ledger_LDLIBS    := -lcmocka -lcurl

UNIT_TESTS += tests/unit/test_history_archive
tests/unit/test_history_archive_SOURCES   := tests/unit/hypervisor/test_history_archive.c
tests/unit/test_history_archive_LIBRARIES := hypervisor/manage/history hypervisor/errors base
tests/unit/test_history_archive_LDLIBS    := -lcmocka -lrrd

UNIT_TESTS += tests/unit/test_series
tests/unit/test_series_SOURCES   := tests/unit/hypervisor/test_series.c
tests/unit/test_series_LIBRARIES := hypervisor/manage/history base
tests/unit/test_series_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_machine_boot
tests/unit/test_machine_boot_SOURCES   := tests/unit/hypervisor/test_machine_boot.c
tests/unit/test_machine_boot_LIBRARIES := hypervisor fs/protocol base
tests/unit/test_machine_boot_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_machine_pci
tests/unit/test_machine_pci_SOURCES   := tests/unit/hypervisor/test_machine_pci.c
tests/unit/test_machine_pci_LIBRARIES := hypervisor fs/protocol base
tests/unit/test_machine_pci_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_machine_tables
tests/unit/test_machine_tables_SOURCES   := tests/unit/hypervisor/test_machine_tables.c
tests/unit/test_machine_tables_LIBRARIES := hypervisor fs/protocol base
tests/unit/test_machine_tables_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_machine_served
tests/unit/test_machine_served_SOURCES   := tests/unit/hypervisor/test_machine_served.c tests/unit/hypervisor/guest_driver.c
tests/unit/test_machine_served_LIBRARIES := hypervisor fs/protocol base
tests/unit/test_machine_served_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_confinement
tests/unit/test_confinement_SOURCES   := tests/unit/hypervisor/test_confinement.c
tests/unit/test_confinement_LIBRARIES := hypervisor fs/protocol base
tests/unit/test_confinement_LDLIBS    := -lcmocka -lseccomp

UNIT_TESTS += tests/unit/test_machine_ports
tests/unit/test_machine_ports_SOURCES   := tests/unit/hypervisor/test_machine_ports.c tests/unit/hypervisor/guest_driver.c
tests/unit/test_machine_ports_LIBRARIES := hypervisor fs/protocol base
tests/unit/test_machine_ports_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_machine_slots
tests/unit/test_machine_slots_SOURCES   := tests/unit/hypervisor/test_machine_slots.c tests/unit/hypervisor/guest_driver.c
tests/unit/test_machine_slots_LIBRARIES := hypervisor fs/protocol base
tests/unit/test_machine_slots_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_keeper_core
tests/unit/test_keeper_core_SOURCES   := tests/unit/hypervisor/test_keeper_core.c
tests/unit/test_keeper_core_LIBRARIES := hypervisor/keeper/core base
tests/unit/test_keeper_core_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_keeper_devices
tests/unit/test_keeper_devices_SOURCES   := tests/unit/hypervisor/test_keeper_devices.c
tests/unit/test_keeper_devices_LIBRARIES := hypervisor fs/protocol vhd base
tests/unit/test_keeper_devices_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_ahci
tests/unit/test_ahci_SOURCES   := tests/unit/hypervisor/drives/test_ahci.c
tests/unit/test_ahci_LIBRARIES := hypervisor fs/protocol base
tests/unit/test_ahci_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_atapi
tests/unit/test_atapi_SOURCES   := tests/unit/hypervisor/drives/test_atapi.c
tests/unit/test_atapi_LIBRARIES := hypervisor fs/protocol base
tests/unit/test_atapi_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_e1000
tests/unit/test_e1000_SOURCES   := tests/unit/hypervisor/net/test_e1000.c
tests/unit/test_e1000_LIBRARIES := hypervisor fs/protocol base
tests/unit/test_e1000_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_virtio_net
tests/unit/test_virtio_net_SOURCES   := tests/unit/hypervisor/net/test_virtio_net.c tests/unit/hypervisor/guest_driver.c
tests/unit/test_virtio_net_LIBRARIES := hypervisor fs/protocol base
tests/unit/test_virtio_net_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_vm_nics
tests/unit/test_vm_nics_SOURCES   := tests/unit/hypervisor/net/test_vm_nics.c
tests/unit/test_vm_nics_LIBRARIES := hypervisor fs/protocol base
tests/unit/test_vm_nics_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_machine_bounce
tests/unit/test_machine_bounce_SOURCES   := tests/unit/hypervisor/test_machine_bounce.c tests/unit/hypervisor/guest_driver.c
tests/unit/test_machine_bounce_LIBRARIES := hypervisor fs/protocol base
tests/unit/test_machine_bounce_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_epochs
tests/unit/test_epochs_SOURCES   := tests/unit/hypervisor/test_epochs.c tests/unit/hypervisor/guest_driver.c
tests/unit/test_epochs_LIBRARIES := hypervisor fs/protocol base
tests/unit/test_epochs_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_write_cache
tests/unit/test_write_cache_SOURCES   := tests/unit/hypervisor/test_write_cache.c
tests/unit/test_write_cache_LIBRARIES := hypervisor fs/protocol base
tests/unit/test_write_cache_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_block_queues
tests/unit/test_block_queues_SOURCES   := tests/unit/hypervisor/test_block_queues.c tests/unit/hypervisor/guest_driver.c
tests/unit/test_block_queues_LIBRARIES := hypervisor fs/protocol base
tests/unit/test_block_queues_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_ring3_model
tests/unit/test_ring3_model_SOURCES   := tests/unit/sim/test_ring3_model.c tests/sim/cluster/workload/ring3_model.c
tests/unit/test_ring3_model_LIBRARIES := base
tests/unit/test_ring3_model_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_vcpu_model
tests/unit/test_vcpu_model_SOURCES   := tests/unit/hypervisor/test_vcpu_model.c
tests/unit/test_vcpu_model_LIBRARIES := hypervisor fs/protocol base
tests/unit/test_vcpu_model_LDLIBS    := -lcmocka -Wl,--wrap=ioctl

UNIT_TESTS += tests/unit/test_dirty_rings
tests/unit/test_dirty_rings_SOURCES   := tests/unit/hypervisor/test_dirty_rings.c
tests/unit/test_dirty_rings_LIBRARIES := hypervisor fs/protocol base
tests/unit/test_dirty_rings_LDLIBS    := -lcmocka -Wl,--wrap=ioctl

UNIT_TESTS += tests/unit/test_cpu
tests/unit/test_cpu_SOURCES   := tests/unit/hypervisor/test_cpu.c tests/unit/hypervisor/mock_kvm.c
tests/unit/test_cpu_LIBRARIES := hypervisor fs/protocol base
tests/unit/test_cpu_LDLIBS    := -lcmocka -Wl,--wrap=ioctl

UNIT_TESTS += tests/unit/test_qemu_cpu
tests/unit/test_qemu_cpu_SOURCES   := tests/unit/hypervisor/test_qemu_cpu.c
tests/unit/test_qemu_cpu_LIBRARIES := hypervisor fs/protocol base
tests/unit/test_qemu_cpu_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_plan
tests/unit/test_plan_SOURCES   := tests/unit/hypervisor/test_plan.c
tests/unit/test_plan_LIBRARIES := hypervisor fs/protocol base
tests/unit/test_plan_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_vm_settings
tests/unit/test_vm_settings_SOURCES   := tests/unit/hypervisor/test_vm_settings.c
tests/unit/test_vm_settings_LIBRARIES := hypervisor fs/protocol base
tests/unit/test_vm_settings_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_flash
tests/unit/test_flash_SOURCES   := tests/unit/hypervisor/nvram/test_flash.c tests/guests/sample_store.c
tests/unit/test_flash_LIBRARIES := hypervisor fs/protocol base
tests/unit/test_flash_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_tpm
tests/unit/test_tpm_SOURCES   := tests/unit/hypervisor/nvram/test_tpm.c
tests/unit/test_tpm_LIBRARIES := hypervisor fs/protocol base
tests/unit/test_tpm_LDLIBS    := -lcmocka
UNIT_TESTS += tests/unit/test_vga
tests/unit/test_vga_SOURCES   := tests/unit/hypervisor/screen/test_vga.c
tests/unit/test_vga_LIBRARIES := hypervisor fs/protocol base
tests/unit/test_vga_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_input
tests/unit/test_input_SOURCES   := tests/unit/hypervisor/screen/test_input.c
tests/unit/test_input_LIBRARIES := hypervisor fs/protocol base
tests/unit/test_input_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_vm_log
tests/unit/test_vm_log_SOURCES   := tests/unit/hypervisor/test_vm_log.c
tests/unit/test_vm_log_LIBRARIES := hypervisor fs/protocol base
tests/unit/test_vm_log_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_vm_generation
tests/unit/test_vm_generation_SOURCES   := tests/unit/hypervisor/test_vm_generation.c
tests/unit/test_vm_generation_LIBRARIES := hypervisor fs/protocol base
tests/unit/test_vm_generation_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_convergence
tests/unit/test_convergence_SOURCES   := tests/unit/hypervisor/test_convergence.c
tests/unit/test_convergence_LIBRARIES := hypervisor base
tests/unit/test_convergence_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_moving
tests/unit/test_moving_SOURCES   := tests/unit/hypervisor/test_moving.c
tests/unit/test_moving_LIBRARIES := hypervisor fs/protocol base
tests/unit/test_moving_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_foreign_disk
tests/unit/test_foreign_disk_SOURCES   := tests/unit/hypervisor/test_foreign_disk.c
tests/unit/test_foreign_disk_LIBRARIES := hypervisor/storage hypervisor/vm hypervisor/errors fs vhd base
tests/unit/test_foreign_disk_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_control_socket
tests/unit/test_control_socket_SOURCES   := tests/unit/hypervisor/test_control_socket.c
tests/unit/test_control_socket_LIBRARIES := hypervisor fs/protocol vhd base
tests/unit/test_control_socket_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_environment
tests/unit/test_environment_SOURCES   := tests/unit/base/test_environment.c
tests/unit/test_environment_LIBRARIES := base
tests/unit/test_environment_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_lun_table
tests/unit/test_lun_table_SOURCES   := tests/unit/base/test_lun_table.c
tests/unit/test_lun_table_LIBRARIES := base
tests/unit/test_lun_table_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_layout
tests/unit/test_layout_SOURCES   := tests/unit/hypervisor/test_layout.c hypervisor/store/layout.c
tests/unit/test_layout_LIBRARIES := base
tests/unit/test_layout_LDLIBS    := -lcmocka

UNIT_TESTS += tests/unit/test_tar
tests/unit/test_tar_SOURCES   := tests/unit/hypervisor/test_tar.c hypervisor/storage/export/tar.c
tests/unit/test_tar_LIBRARIES := base
tests/unit/test_tar_LDLIBS    := -lcmocka -larchive -lcrypto

UNIT_TESTS += tests/unit/test_page_changes
tests/unit/test_page_changes_SOURCES   := tests/unit/hypervisor/test_page_changes.c
tests/unit/test_page_changes_LIBRARIES := hypervisor fs/protocol base
tests/unit/test_page_changes_LDLIBS    := -lcmocka
