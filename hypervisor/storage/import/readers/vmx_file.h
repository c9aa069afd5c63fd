// SPDX-License-Identifier: Apache-2.0
// The syntax of a .vmx file: lines of `key = "value"`, in the character set that `.encoding` names.
// Keys ignore letter case, and |XX in a value is a byte in hexadecimal.
#pragma once

#include <stdbool.h>
#include <stddef.h>

struct text;

struct vmx_entry {
    const char *key; // in lower case
    char *spelling;  // of the key in the file
    char *value;     // in UTF-8
    unsigned line;
    bool is_read; // see unread.h
};

struct vmx_file {
    char *text;
    struct vmx_entry *entries; // sorted by key; each key once, with its last value
    size_t count;
};

// False with one sentence in `why`. Call vmx_file_deinit in any case.
bool vmx_file_parse(struct vmx_file *file, const char *bytes, size_t length, struct text *why);
void vmx_file_deinit(struct vmx_file *file);
// The value of the key PREFIX.NAME, or NAME if `prefix` is NULL; "" if there is none. The entry
// then counts as read.
const char *vmx_file_get(const struct vmx_file *file, const char *prefix, const char *name);
// All keys that begin with "DEVICE." count as read.
void vmx_file_skip_device(const struct vmx_file *file, const char *device);
