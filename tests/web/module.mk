# SPDX-License-Identifier: Apache-2.0
# Tests of lunvm-web and the web console.

# What tests/web/cluster.sh needs besides the programs.
.PHONY: web-cluster
web-cluster: $(BUILD)/tests/lun_proxy $(BUILD)/tests/ledger.rom $(BUILD)/tests/pretended_machine
