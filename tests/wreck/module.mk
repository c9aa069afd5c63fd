# SPDX-License-Identifier: Apache-2.0
WRECK_SOURCES := tests/wreck/wrecks.c tests/wreck/wrecks_volume.c tests/wreck/wrecks_files.c tests/wreck/wrecks_quotas.c \
               tests/wreck/wreck_parts.c tests/wreck/populate.c tests/wreck/populator.c tests/wreck/populate_quotas.c tests/wreck/image.c \
               tests/wreck/image_device.c tests/wreck/crash.c tests/wreck/populate_maps.c tests/wreck/wrecks_maps.c

TEST_PROGRAMS += tests/lunfs-wreck tests/lunfs-fill tests/repair-cuts
tests/lunfs-fill_SOURCES    := tests/wreck/fill.c $(WRECK_SOURCES)
tests/lunfs-fill_LIBRARIES  := fsck fs journal base
tests/lunfs-wreck_SOURCES   := tests/wreck/wreck.c $(WRECK_SOURCES)
tests/lunfs-wreck_LIBRARIES := fsck fs journal base
tests/repair-cuts_SOURCES   := tests/wreck/repair_cuts.c $(WRECK_SOURCES)
tests/repair-cuts_LIBRARIES := fsck fs dlm journal base

TEST_PROGRAMS += tests/lunfs-beat
tests/lunfs-beat_SOURCES   := tests/wreck/beat.c
tests/lunfs-beat_LIBRARIES := fs/probe fs/format base

TEST_PROGRAMS += tests/salvage-sim
tests/salvage-sim_SOURCES   := $(wildcard tests/wreck/salvage/*.c) $(SEEDS_SOURCES) $(MAPS_SIM_SOURCES)
tests/salvage-sim_LIBRARIES := $(RING2_SIM_LIBRARIES)
tests/salvage-sim_LDLIBS    := -lz
