// SPDX-License-Identifier: Apache-2.0
// IP addresses as text, in the form that getnameinfo(3) gives with NI_NUMERICHOST.
#pragma once

#include <string.h>

static inline bool address_is_loopback(const char *address)
{
    return strncmp(address, "127.", 4) == 0 || strcmp(address, "::1") == 0;
}
