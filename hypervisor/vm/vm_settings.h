// SPDX-License-Identifier: Apache-2.0
// The members of struct hardware as settings: one table serves vm.json, the command line,
// `lunvm show` and the check of a saved state.
#pragma once

#include <stddef.h>

#include "hypervisor/vm/hardware/hardware.h"

struct json_object;
struct text;

enum { VM_SETTING_TEXT_BYTES = 4096 };

enum vm_setting_kind {
    VM_SETTING_NUMBER, // an unsigned from 1 to `max`; a JSON number
    VM_SETTING_SWITCH, // an unsigned, 0 or 1; on or off, and a JSON boolean
    VM_SETTING_CHOICE, // an unsigned that indexes `choices`; a JSON string
    VM_SETTING_TEXT,   // anything, through `parse` and `format`; a JSON string
};

struct vm_setting {
    const char *member; // in vm.json
    const char *option; // on the command line and in `lunvm show`; NULL: only in vm.json
    enum vm_setting_kind kind;
    size_t offset; // in struct hardware
    unsigned max;
    const char *const *choices; // ends with NULL
    // Appends what is expected to `why` if it fails: "use a, b or c".
    bool (*parse)(struct hardware *hardware, const char *value, struct text *why);
    void (*format)(const struct hardware *hardware, struct text *value); // nothing for the default
    unsigned level;         // of the hardware that a value other than the default needs
    bool can_be_none;       // a number, which "none" and 0 reset
    bool is_free_to_change; // a saved state still fits after it has changed
};

// Ends with an entry without `member`.
extern const struct vm_setting vm_settings[];

// NULL if there is none.
const struct vm_setting *vm_setting_of_member(const char *member);
const struct vm_setting *vm_setting_of_option(const char *option);

// Blanks around the value and letter case do not matter. False with what is expected in `why`.
bool vm_setting_parse(const struct vm_setting *setting, struct hardware *hardware,
                      const char *value, struct text *why);
bool vm_setting_read(const struct vm_setting *setting, struct hardware *hardware,
                     struct json_object *value, struct text *why);
// Appends nothing for the default.
void vm_setting_format(const struct vm_setting *setting, const struct hardware *hardware,
                       struct text *value);
// Adds the members that differ from their defaults.
void vm_settings_describe(const struct hardware *hardware, struct json_object *description);
// Whether the hardware's level has all that is set. False with one sentence in `why`.
bool vm_settings_check_level(const struct hardware *hardware, struct text *why);
