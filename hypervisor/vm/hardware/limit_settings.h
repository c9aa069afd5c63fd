// SPDX-License-Identifier: Apache-2.0
// The limits of a VM as settings of hypervisor/vm/vm_settings.h. Each takes "none" and 0.
#pragma once

#include "hypervisor/vm/hardware/hardware.h"

struct text;

enum { LIMIT_IOPS_MAX = 10000000 };

// CPUs of the host: "1.5" or "150%".
bool limit_parse_cpu(struct hardware *hardware, const char *value, struct text *why);
void limit_format_cpu(const struct hardware *hardware, struct text *value);
// Rates: "100M" or "1Gbit".
bool limit_parse_disk_rate(struct hardware *hardware, const char *value, struct text *why);
void limit_format_disk_rate(const struct hardware *hardware, struct text *value);
bool limit_parse_nic_rate(struct hardware *hardware, const char *value, struct text *why);
void limit_format_nic_rate(const struct hardware *hardware, struct text *value);
