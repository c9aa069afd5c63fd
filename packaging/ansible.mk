# SPDX-License-Identifier: Apache-2.0
#   make ansible   build/lunfs-lunvm-VERSION.tar.gz, the collection of packaging/ansible/

.PHONY: ansible
ansible:
	@command -v ansible-galaxy > /dev/null || tests/lib/install-packages ansible
	@rm -rf $(BUILD)/ansible $(BUILD)/lunfs-lunvm-*.tar.gz && mkdir -p $(BUILD)/ansible
	@cp -r packaging/ansible/. LICENSE $(BUILD)/ansible/
	@sed -i 's/^version: .*/version: $(subst ~,-,$(VERSION))/' $(BUILD)/ansible/galaxy.yml
	@LC_ALL=C.UTF-8 ansible-galaxy collection build --output-path $(BUILD) $(BUILD)/ansible < /dev/null
