# SPDX-License-Identifier: Apache-2.0
# With COVERAGE=1, the product's code records what it runs (probe.c). The runner keeps that for each part.
ifneq ($(COVERAGE),)
CFLAGS  += $(if $(filter tests/%,$<),,-fsanitize-coverage=trace-pc)
LDFLAGS += -O2 tests/coverage/probe.c -DCOVERAGE_MAP='"$(abspath $(BUILD))/map/$(subst /,+,$(patsubst $(abspath $(BUILD))/%,%,$(abspath $@)))"'
endif

.PHONY: coverage-report
coverage-report:
	@BUILD=$(BUILD) tests/runner/coverage.py
