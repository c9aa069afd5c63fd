// SPDX-License-Identifier: Apache-2.0
// What a stand-in (library.h) says of the files that it holds.
#pragma once

#include "hypervisor/store/record.h"

#define LIBRARY_INDEX  "library.json"
#define LIBRARY_ENDING ".file"

struct library_file {
    struct json_object *stored;
    char *path;
    uint64_t mode;
};

struct library_index {
    struct json_object *stored;
    uint64_t version;
    struct layout_list files;
};

extern const struct layout library_index_layout;
void library_index_release(struct library_index *index);
// The name that a file of the library has in the stand-in.
struct record_file library_name_of(const char *path);
// Opens the folder whose `path` is set.
bool library_open_folder(struct json_folder *folder, struct text *why);
