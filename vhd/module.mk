# SPDX-License-Identifier: Apache-2.0
# Disk images: a library over a seam of its own (vhd/file.h), and the tool.
LIBRARIES += vhd
vhd_PURE  := vhd/map.c vhd/parent_path.c vhd/vhd_format.c vhd/vhdx_format.c vhd/vhdx_locator.c \
             vhd/vhdx_log_format.c vhd/partitions.c
vhd_SHELL := vhd/chain.c vhd/create.c vhd/create_vhd.c vhd/create_vhdx.c vhd/file.c \
             vhd/file_posix.c vhd/image.c vhd/image_read.c vhd/image_uuid.c vhd/image_write.c \
             vhd/layout_vhd.c vhd/layout_vhdx.c vhd/open_vhd.c vhd/open_vhdx.c \
             vhd/replayed_file.c vhd/vhdx_header.c
vhd_SHELL += vhd/check.c vhd/compact.c vhd/copy.c vhd/link.c vhd/name.c vhd/rebase.c vhd/resize.c vhd/space.c
vhd_SHELL += vhd/batmap.c vhd/probe.c vhd/source.c vhd/vhdx_items.c

PROGRAMS += lunvhd
lunvhd_SOURCES   := vhd/tool.c vhd/tool_options.c vhd/tool_image.c vhd/tool_create.c vhd/tool_info.c \
                    vhd/tool_convert.c vhd/tool_snapshot.c vhd/tool_change.c vhd/tool_check.c vhd/tool_parent.c
lunvhd_LIBRARIES := vhd base
lunvhd_LDLIBS    := -ljson-c
