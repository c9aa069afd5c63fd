// SPDX-License-Identifier: Apache-2.0
// Memory that a front end shares can vanish under us: whoever has its descriptor may cut the file
// short. The access that meets the hole would end the worker, and with it the disks of all others.
// So a page that is gone becomes one of zeros here: what its owner reads and writes from then on is
// his own loss.
#pragma once

#include <stdbool.h>
#include <stddef.h>

// Before the first mapping is noted. 0 or -errno.
int guest_fault_catch(void);
// [base, base + length), pages of `page_bytes`, is shared with a front end until it is forgotten.
// False: too many are.
bool guest_fault_note(void *base, size_t length, size_t page_bytes);
void guest_fault_forget(void *base);
