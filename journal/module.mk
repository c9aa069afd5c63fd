# SPDX-License-Identifier: Apache-2.0
PURE += $(addprefix journal/,header.c plan.c record.c ring.c)
