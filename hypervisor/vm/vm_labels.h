// SPDX-License-Identifier: Apache-2.0
// How a VM is filed: its folder, its tags, whether it is a template, and what else a revert must
// leave alone.
//
//   DIRECTORY/labels.json   {"version": 1, "folder": "prod/web", "tags": ["shop"], "template":
//   false}
//
// Version 2 adds "delete_protection" and "autostart". Both versions are read.
//
// Permissions of the web service go by folder and tag, so a revert to a snapshot keeps the file.
// Names are stored in lower case, and compared byte by byte. What returns false has put one
// sentence into `why`.
#pragma once

#include "hypervisor/vm/vm.h"

enum { VM_TAGS_MAX = 32, VM_TAG_BYTES = 65, VM_FOLDER_BYTES = 256, VM_FOLDER_DEPTH = 8 };

enum { VM_RECORD_BYTES_MAX = 16 << 20 };

enum { VM_AUTOSTART_ORDER_MAX = 9999, VM_AUTOSTART_DELAY_MS_MAX = 3600000 };

// hypervisor/manage/cluster/autostart.h
struct vm_autostart {
    char vm[PERSISTENT_ID_BYTES]; // for which it was set, or "". A copy has another ID.
    bool is_on;                   // that is this VM
    unsigned order;
    uint64_t delay_ms;
    char host[HOST_NAME_MAX + 1]; // where it was set
};

struct vm_labels {
    char folder[VM_FOLDER_BYTES];         // "": none
    char tags[VM_TAGS_MAX][VM_TAG_BYTES]; // sorted
    unsigned tag_count;
    bool is_template;
    bool has_delete_protection;
    struct vm_autostart autostart;
    int64_t renamed_ms; // since 1970, or 0. Earlier events with its name are of another VM.
    bool is_newer;      // a later release has written the file
};

// As people type them: spaces around a name, capital letters and surplus slashes do not count.
// "" and "/" are no folder.
bool vm_labels_parse_folder(const char *input, char folder[VM_FOLDER_BYTES], struct text *why);
bool vm_labels_parse_tag(const char *input, char tag[VM_TAG_BYTES], struct text *why);
// `tag` has been parsed. One that it has already, or does not have, is no error.
bool vm_labels_add_tag(struct vm_labels *labels, const char *tag, struct text *why);
void vm_labels_remove_tag(struct vm_labels *labels, const char *tag);
// Sets the members "folder", "tags" and "template", and the others that the VM has.
void vm_labels_describe(const struct vm_labels *labels, struct json_object *object);

// A VM without the file has no labels. A file that cannot be read, or has an invalid name or
// member, is a failure, which leaves them empty. `vm` need only have been found (vm_find).
bool vm_labels_read(const struct vm *vm, struct vm_labels *labels, struct text *why);
// Replaces the file atomically. To change it, hold vm_labels_lock from before the read.
bool vm_labels_write(const struct vm *vm, const struct vm_labels *labels, struct text *why);
// Waits for others on any host that change the labels or the snapshots' records. It also works
// while the VM runs. Returns the descriptor that holds the lock, or -1.
int vm_labels_lock(const struct vm *vm, struct text *why);
// Sets `*record`, which is the caller's, to the file `name` of its directory; NULL if there is
// none.
bool vm_read_record(const struct vm *vm, const char *name, struct json_object **record,
                    struct text *why);
// Reports the -errno of json_record_read for such a file. Returns false.
bool vm_record_fail(const struct vm *vm, const char *name, int error, struct text *why);
// Replaces the file `name` of its directory atomically, with the owner and mode of vm.json.
bool vm_write_record(const struct vm *vm, const char *name, struct json_object *record,
                     struct text *why);

// False for a template.
bool vm_check_no_template(const struct vm *vm, struct text *why);
// False also if that cannot be told.
bool vm_is_template(const char *directory);
