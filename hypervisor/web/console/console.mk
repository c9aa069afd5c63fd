# SPDX-License-Identifier: Apache-2.0
# The web console. `make` alone needs neither Node.js nor a network, and so does not build it.
#
#   make console        $(BUILD)/console/, which lunvm-web serves
#   make format-console lays its source out with Prettier
#   make node-modules   only the libraries and tools of package-lock.json, and the types of the API, in build/node/

console_source := hypervisor/web/console
# The same for every BUILD: tsconfig.json names it, and nothing in it depends on the C compiler.
node_root      := build/node
node_stamp     := $(node_root)/node_modules/.installed
api_types      := $(node_root)/openapi.d.ts

# In the recipes and not a prerequisite, so that `sudo make install` needs no Node.js for a console that is up to date.
require_node = version=$$(env node --version 2> /dev/null); major=$${version%%.*}; major=$${major\#v}; \
    [ "$${major:-0}" -ge 26 ] && command -v npm > /dev/null || { \
    echo "The web console needs Node.js 26 or later and its npm in PATH (node: $${version:-not found}," \
         "npm: $$(command -v npm || echo not found)); see docs/admin/install.md." >&2; exit 1; }

.PHONY: console format-console node-modules
console: $(BUILD)/console/index.html
node-modules: $(node_stamp) $(api_types)
	@$(require_node)
format-console: $(node_stamp)
	@$(require_node)
	@$(node_root)/node_modules/.bin/prettier --write --log-level warn '$(console_source)/src/**/*.{ts,tsx,css}'

$(node_stamp): $(addprefix $(console_source)/,package.json package-lock.json .npmrc)
	@$(require_node)
	@echo "  NPM     $(node_root)"
	@mkdir -p $(node_root)
	@cp $^ $(node_root)/
	@cd $(node_root) && npm ci --ignore-scripts --include=dev --loglevel=error > /dev/null
	@touch $@

$(api_types): docs/reference/openapi.json $(node_stamp)
	@$(require_node)
	@echo "  TYPES   $@"
	@$(node_root)/node_modules/.bin/openapi-typescript $< --root-types --root-types-no-schema-prefix \
	    --empty-objects-unknown --output $@ > /dev/null

# With build/ in PATH, GNU make 4.3 takes the directory build/node for the program, and env does not.
$(BUILD)/console/index.html: $(api_types) $(addprefix $(console_source)/,bundle.mjs tsconfig.json) \
                             $(shell find $(console_source)/src)
	@$(require_node)
	@echo "  BUNDLE  $(@D)"
	@env node $(console_source)/bundle.mjs $(node_root) $(@D)
