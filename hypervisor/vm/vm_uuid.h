// SPDX-License-Identifier: Apache-2.0
// The setting `uuid`: the VM's identity in SMBIOS. All zeros is none.
#pragma once

#include "hypervisor/vm/hardware/hardware.h"

struct text;

// 32 hexadecimal digits. Dashes and blanks between them, braces or quotes around them, and
// "urn:uuid:" before them are ignored. False with what is expected in `why`.
bool vm_uuid_parse(struct hardware *hardware, const char *value, struct text *why);
void vm_uuid_format(const struct hardware *hardware, struct text *value);
// A new random one, or none at hardware level 1.
void vm_uuid_renew(struct hardware *hardware);
// The same, unless it has one.
void vm_uuid_complete(struct hardware *hardware);
