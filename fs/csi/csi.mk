# SPDX-License-Identifier: Apache-2.0
#   make csi-image   build/lunfs-csi.tar, the container image of the driver for Kubernetes

PROGRAMS += lunfs-csi
lunfs-csi_SOURCES   := fs/csi/lunfs_csi.c
lunfs-csi_LIBRARIES := fs/csi fs dlm vhd journal base
lunfs-csi_LDLIBS    := -lgrpc -lgpr -lprotobuf-c -luuid

csi_messages := $(BUILD)/generated/fs/csi/rpc/messages
csi_objects  := $(patsubst %.c,$(BUILD)/%.o,$(wildcard fs/csi/*.c fs/csi/*/*.c))

# The tests' client reads the descriptors.
$(csi_messages).pb-c.c $(csi_messages).pb-c.h &: fs/csi/rpc/messages.proto
	@mkdir -p $(@D)
	@protoc --c_out=$(BUILD)/generated --descriptor_set_out=$(csi_messages).descriptors $<

$(csi_messages).o: $(csi_messages).pb-c.c
	@$(CC) $(CPPFLAGS) $(CFLAGS) -c -o $@ $<

$(csi_objects) $(csi_messages).o: override CPPFLAGS += -isystem $(BUILD)/generated
$(csi_objects): $(csi_messages).pb-c.h
$(BUILD)/lib/fs-csi-rpc.a: $(csi_messages).o

.PHONY: csi-messages csi-image
csi-messages: $(csi_messages).pb-c.h
csi-image: $(BUILD)/lunfs-csi.tar

$(BUILD)/lunfs-csi.tar: $(BUILD)/lunfs-csi fs/system/kubernetes/build-image
	@fs/system/kubernetes/build-image $< > $@.$$$$ && mv $@.$$$$ $@
