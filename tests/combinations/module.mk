# SPDX-License-Identifier: Apache-2.0
# The exerciser for combinations of features: docs/internals/testing.md.

TEST_PROGRAMS += tests/combinations-exerciser
tests/combinations-exerciser_SOURCES   := $(wildcard tests/combinations/*.c) tests/vhost/front.c
tests/combinations-exerciser_LIBRARIES := base
