# SPDX-License-Identifier: Apache-2.0
TEST_PROGRAMS += tests/vnc_client tests/look
tests/vnc_client_SOURCES := tests/screen/vnc_client.c
tests/vnc_client_LDLIBS  := -lvncclient
tests/look_SOURCES       := tests/screen/look.c
tests/look_LDLIBS        := -lpng
