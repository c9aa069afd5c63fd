# SPDX-License-Identifier: Apache-2.0
# What a release consists of.
#
#   make dist   build/lunfs-VERSION.tar.gz
#   make deb    build/deb, an apt repository with the packages for the Debian release of this host
#               DEB_BUILD_PROFILES=pkg.lunfs.noweb leaves out lunvm-web and lunvm-cluster, which need Node.js and the npm registry

VERSION := $(shell sed -n 's/.*LUNFS_VERSION  *"\(.*\)"/\1/p' base/cli/version.h)

.PHONY: dist deb
dist:
	@mkdir -p $(BUILD)
	@packaging/source-archive lunfs-$(VERSION) > $(BUILD)/lunfs-$(VERSION).tar
	@gzip --force --no-name $(BUILD)/lunfs-$(VERSION).tar
	@echo $(BUILD)/lunfs-$(VERSION).tar.gz

deb:
	@tests/lib/install-packages build packaging \
	    $(if $(filter pkg.lunfs.noweb,$(DEB_BUILD_PROFILES)),,$(if $(filter lunvm-web,$(PROGRAMS)),console))
	@packaging/build-debs $(VERSION) $(BUILD)/deb
