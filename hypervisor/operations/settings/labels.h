// SPDX-License-Identifier: Apache-2.0
// Changes what a VM has besides its description: its labels (hypervisor/vm/vm_labels.h) and its
// notes. The VM may be running. What returns false has put one sentence into `why`.
#pragma once

#include "base/host/paths.h"
#include "hypervisor/errors/remarks.h"
#include "hypervisor/vm/files/vm_notes.h"
#include "hypervisor/vm/vm_labels.h"

// The names have been parsed.
struct labels_wish {
    bool has_folder;
    struct paths removed;   // tags
    struct vm_labels added; // the folder, and tags that are added after that
};

void labels_wish_release(struct labels_wish *wish);
#define LABELS_WISH(name)                                                                          \
    __attribute__((cleanup(labels_wish_release))) struct labels_wish name = {.has_folder = false}

// `labels` gets the result.
bool labels_change(const struct vm *vm, const struct labels_wish *wish, struct vm_labels *labels,
                   struct text *why);
// For a VM that is being made in `partial`: keeps the folder and tags that it has from an original,
// applies the wish, and drops the other labels.
bool labels_begin(const char *partial, const struct labels_wish *wish, struct text *why);

// Only a stopped VM becomes a template.
bool labels_set_template(struct vm *vm, bool is_on, bool skips_ha, struct text *why);
bool labels_set_delete_protection(const struct vm *vm, bool is_on, struct text *why);

// What is not given stays.
struct autostart_wish {
    bool is_on, has_order, has_delay;
    uint64_t order, delay_ms;
};
bool labels_set_autostart(const struct vm *vm, const struct autostart_wish *wish,
                          const struct remarks *remarks, struct text *why);

// `revision` is NULL, or that of the notes which are to be replaced.
bool notes_replace(const struct vm *vm, const struct vm_notes *notes, const char *revision,
                   struct text *why);
