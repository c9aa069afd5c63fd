// SPDX-License-Identifier: Apache-2.0
// The names by which a VM asks for devices of its host: the setting `passthrough`.
#pragma once

#include "hypervisor/vm/hardware/hardware.h"

struct text;

#define PASSED_NAME_RULE "up to 31 letters, digits, '.', '_' or '-', with a letter first"

// Stores it in lower case. False if `text` is no name.
bool passed_name_parse(char name[HARDWARE_PASSED_NAME_BYTES], const char *text);

// As `parse` and `format` of struct vm_setting: "gpu,dongle" or "none".
bool passed_names_parse(struct hardware *hardware, const char *value, struct text *why);
void passed_names_format(const struct hardware *hardware, struct text *value);
