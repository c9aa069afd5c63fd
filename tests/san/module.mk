# SPDX-License-Identifier: Apache-2.0
# The SAN harness: docs/internals/testing.md, "The SAN harness".

TEST_PROGRAMS += tests/records
tests/records_SOURCES := tests/san/records.c
tests/records_LDLIBS  := -lz

# SCENARIO=name or file; TIME=10m, SEED=n. The other settings reach tests/san/run through the environment.
.PHONY: check-san torture-san
check-san: SCENARIO = faults
torture-san: SCENARIO = torture
check-san torture-san: test-packages
	@$(MAKE) --no-print-directory -j2 all
	@BUILD=$(BUILD) TIME=$(or $(TIME),2h) SEED=$(SEED) tests/lib/contain san tests/san/run $(SCENARIO)
