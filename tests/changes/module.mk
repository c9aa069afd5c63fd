# SPDX-License-Identifier: Apache-2.0
# Helpers of lunvm that run a test's script around an operation.
hooked := $(addprefix -Xlinker --wrap=,backup_create stop_run)
TEST_PROGRAMS += tests/hooked/lunvm-backup tests/hooked/lunvm-plan
tests/hooked/lunvm-backup_SOURCES   := $(lunvm-backup_SOURCES) tests/changes/hooked.c
tests/hooked/lunvm-backup_LIBRARIES := $(lunvm-backup_LIBRARIES)
tests/hooked/lunvm-backup_LDLIBS    := $(lunvm-backup_LDLIBS) $(hooked)
tests/hooked/lunvm-plan_SOURCES     := $(lunvm-plan_SOURCES) tests/changes/hooked.c
tests/hooked/lunvm-plan_LIBRARIES   := $(lunvm-plan_LIBRARIES)
tests/hooked/lunvm-plan_LDLIBS      := $(lunvm-plan_LDLIBS) $(hooked)
