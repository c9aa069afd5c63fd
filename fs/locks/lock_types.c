// SPDX-License-Identifier: Apache-2.0
#include "fs/locks/lock_types.h"

#include <stddef.h>

#include "base/check.h"

static const struct lock_type lock_types[LOCK_TYPE_COUNT] = {
#define LOCK_TYPE(id, name, rank, yields, is_held_long, ...)                                       \
    [id] = {name, rank, yields, is_held_long},
#include "fs/locks/lock_types.def"
#undef LOCK_TYPE
};

const struct lock_type *lock_type_of(uint32_t id)
{
    CHECK(id > 0 && id < LOCK_TYPE_COUNT);
    return &lock_types[id];
}
