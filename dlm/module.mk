# SPDX-License-Identifier: Apache-2.0
PURE += $(wildcard dlm/*.c)
