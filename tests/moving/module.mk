# SPDX-License-Identifier: Apache-2.0
# In a folder of its own, which tests put at the front of their PATH.
TEST_PROGRAMS += tests/halting/lunvm
tests/halting/lunvm_SOURCES   := $(lunvm_SOURCES) tests/moving/halting.c
tests/halting/lunvm_LIBRARIES := $(lunvm_LIBRARIES)
tests/halting/lunvm_LDLIBS    := $(lunvm_LDLIBS) $(addprefix -Xlinker --wrap=,move_step_reach poll)
