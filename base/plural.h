// SPDX-License-Identifier: Apache-2.0
// Singular and plural forms for messages: printf("%u file%s", count, plural_s(count)).
#pragma once

#include <stdint.h>

static inline const char *plural(uint64_t count, const char *one, const char *many)
{
    return count == 1 ? one : many;
}

static inline const char *plural_s(uint64_t count)
{
    return plural(count, "", "s");
}
