# SPDX-License-Identifier: Apache-2.0
# The programs of tests/bench/counting.

TEST_PROGRAMS += tests/counting
tests/counting_SOURCES   := tests/bench/counting.c
tests/counting_LIBRARIES := base

# lunfsd without counting. Only the files that count are compiled again: their objects come before
# the libraries, and so take the place of the usual ones.
counting_sources := $(shell grep -rlE 'IO_METERS|lun_meter_is_on' --include='*.c' base fs)
TEST_PROGRAMS += tests/uncounted/lunfsd
tests/uncounted/lunfsd_SOURCES   := $(lunfsd_SOURCES) $(addprefix tests/uncounted/,$(counting_sources))
tests/uncounted/lunfsd_LIBRARIES := $(lunfsd_LIBRARIES)
tests/uncounted/lunfsd_LDLIBS    := $(lunfsd_LDLIBS)

$(BUILD)/tests/uncounted/%.o: %.c
	@mkdir -p $(@D)
	@echo "  CC      $< (without counting)"
	@$(CC) $(CPPFLAGS) $(CFLAGS) -DIO_METERS=0 -c -o $@ $<
