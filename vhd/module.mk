# SPDX-License-Identifier: Apache-2.0
PURE += $(wildcard vhd/format/*.c)
PURE += vhd/map.c

PROGRAMS += lunvhd
lunvhd_SOURCES   := vhd/tool/tool.c
lunvhd_LIBRARIES := vhd base
