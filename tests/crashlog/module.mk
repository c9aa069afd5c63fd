# SPDX-License-Identifier: Apache-2.0
# Power cuts of a real daemon: the log of its writes, replayed.
TEST_PROGRAMS += tests/crash-client tests/crash-replay
tests/crash-client_SOURCES   := tests/crashlog/crash_client.c tests/crashlog/history.c
tests/crash-client_LIBRARIES := base
tests/crash-replay_SOURCES   := tests/crashlog/crash_replay.c tests/crashlog/block_log.c \
                                tests/crashlog/history.c tests/crashlog/history_check.c \
                                tests/crashlog/look_mount.c tests/crashlog/look_node.c \
                                tests/crashlog/view.c tests/sim/node/ring2_fsck.c \
                                tests/sim/node/ring2_interrupt.c tests/sim/node/ring2_node.c \
                                tests/sim/lib/disk.c tests/sim/lib/disk_pages.c tests/sim/lib/world.c \
                                $(if $(SABOTAGE),tests/sim/mutation/sabotage_switch.c)
tests/crash-replay_LIBRARIES := mkfs fsck fs dlm journal base
tests/crash-replay_LDLIBS    := -lz

# tests/lib/build-variant builds this in a folder of its own, with SABOTAGE=1.
ifneq ($(SABOTAGE),)
TEST_PROGRAMS += tests/sabotage-lunfsd
tests/sabotage-lunfsd_SOURCES   := $(lunfsd_SOURCES) tests/crashlog/sabotaged_daemon.c
tests/sabotage-lunfsd_LIBRARIES := $(lunfsd_LIBRARIES)
tests/sabotage-lunfsd_LDLIBS    := $(lunfsd_LDLIBS)
endif
