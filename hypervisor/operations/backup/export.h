// SPDX-License-Identifier: Apache-2.0
// Writes a stopped VM, or a snapshot of any, as an OVA. Only lunvm-import links this.
#pragma once

#include <stdbool.h>

struct paths;
struct text;
struct vm;

struct export_wish {
    const char *snapshot; // or NULL; then the VM stays locked until it is unloaded
    const char *path;     // a new file, which appears only when it is complete
};

// Adds a phrase to `omissions` for each thing that the OVA lacks.
bool export_ova(struct vm *vm, const struct export_wish *wish, struct paths *omissions,
                struct text *why);
