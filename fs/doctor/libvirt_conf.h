// SPDX-License-Identifier: Apache-2.0
// libvirt's configuration syntax, as its src/util/virconf.c accepts it: `name = value` statements,
// where a value is a number, a quoted string without escapes, or a list. A list may span lines but
// cannot hold comments. If a name is set twice, the first statement counts. Edits change as few
// bytes as they can.
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "base/host/paths.h"

struct text;

enum libvirt_value {
    LIBVIRT_UNSET,
    LIBVIRT_NUMBER,
    LIBVIRT_STRING,
    LIBVIRT_STRING_LIST,
    LIBVIRT_OTHER_LIST,
};

struct libvirt_setting {
    enum libvirt_value type;
    size_t start, end;    // offsets of the value
    long number;          // LIBVIRT_NUMBER
    struct paths strings; // LIBVIRT_STRING, LIBVIRT_STRING_LIST
};

// Parses all of `content` and describes the setting `name`. False, with the line and the cause in
// `why`, if libvirt would reject the syntax. The caller ends `setting` either way.
bool libvirt_conf_find(const char *content, size_t length, const char *name,
                       struct libvirt_setting *setting, struct text *why);
void libvirt_setting_deinit(struct libvirt_setting *setting);
#define CLEANUP_SETTING __attribute__((cleanup(libvirt_setting_deinit)))

// Both return the new content, for the caller to free; `setting` was found in `content`.

// Makes `string` the first element of a list, which may be unset. NULL if it cannot be quoted.
char *libvirt_conf_prepend(const char *content, const char *name,
                           const struct libvirt_setting *setting, const char *string);
// Sets the value to the text `value`.
char *libvirt_conf_set(const char *content, const char *name, const struct libvirt_setting *setting,
                       const char *value);
