// SPDX-License-Identifier: Apache-2.0
// Where another program is installed.
#pragma once

#include <stdbool.h>

struct text;

// Whether the file of this program has been replaced or removed since its start, as by an upgrade.
bool program_is_replaced(void);

// Looks beside this program, in PATH, and in the sbin directories, which cron's PATH lacks.
// Relative directories do not count. `path` is the result only on true.
bool program_find(const char *name, struct text *path);
