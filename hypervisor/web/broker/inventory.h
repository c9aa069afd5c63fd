// SPDX-License-Identifier: Apache-2.0
// The VMs as this service knows them. One process follows `lunvm watch` and replaces a file in /run
// after each change. Workers only read that file, so a list needs no volume and waits for nothing.
//
//   lunvm watch ─► inventory_keeper.c ─► STATE_INVENTORY/vms ─► handle_inventory.c   pages
//                                                            └► inventory_feed.c     changes
//
// The file is a header and one record for each VM, sorted by name. What is filtered, sorted and
// counted is in the record as plain values, so only the rows of one page are parsed.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "hypervisor/web/broker/request.h"
#include "hypervisor/web/broker/state.h"

#define INVENTORY_FILE STATE_INVENTORY "/vms"

enum inventory_text {
    INVENTORY_DIRECTORY,
    INVENTORY_ID, // may be empty
    INVENTORY_NAME,
    INVENTORY_STATUS,
    INVENTORY_HOST,   // empty unless it runs
    INVENTORY_FOLDER, // may be empty
    INVENTORY_TAGS,   // a newline follows each
    INVENTORY_WORDS,  // what a search looks at, in lower case
    INVENTORY_ROW,    // JSON, as `lunvm list` prints it
    INVENTORY_TEXTS
};

// -1: unknown.
enum inventory_number {
    INVENTORY_CPU_PERCENT,
    INVENTORY_VCPUS,
    INVENTORY_MEMORY_BYTES,
    INVENTORY_DISK_BYTES,
    INVENTORY_NUMBERS
};

struct inventory_record {
    int64_t numbers[INVENTORY_NUMBERS];
    uint32_t bytes; // of the whole record, a multiple of 8
    uint32_t offsets[INVENTORY_TEXTS];
    bool is_template, is_troubled;
    char texts[];
};

enum { INVENTORY_FORMAT = 2, INVENTORY_PROBLEM_BYTES = 1024, INVENTORY_RESTART_MS = 3000 };

struct inventory_header {
    int64_t version; // grows with each change, also across a restart of the service
    uint32_t format, count;
    bool is_complete;
    char problem[INVENTORY_PROBLEM_BYTES]; // why it may be out of date, or empty
};

// Zeroed, it is empty.
struct vm_inventory {
    struct inventory_header header;
    struct inventory_record **records;
    void *mapping; // holds the records, if they were loaded
    size_t mapping_bytes;
};

static inline const char *inventory_text(const struct inventory_record *record,
                                         enum inventory_text which)
{
    return record->texts + record->offsets[which];
}

// From a row of `lunvm watch`; the caller frees it.
struct inventory_record *inventory_record_new(struct json_object *row);
// The row, with its CPU use if that is known; the caller's.
struct json_object *inventory_record_row(const struct inventory_record *record);
bool inventory_record_is_visible(const struct inventory_record *record,
                                 const struct caller *caller);

// As people sort names: letter case does not count, and vm2 comes before vm10.
int inventory_compare_names(const char *one, const char *other);
// The order of the file: by the last part, and then by the whole.
int inventory_compare_directories(const char *one, const char *other);
// The text in lower case, which the caller frees.
char *inventory_fold_case(const char *text);

// Without the file it is empty and not complete.
void inventory_load(struct vm_inventory *inventory);
void inventory_unload(struct vm_inventory *inventory);
// False with errno.
bool inventory_store(const struct vm_inventory *inventory);
// Sets the members "version", "complete" and "problem".
void inventory_describe(const struct vm_inventory *inventory, struct json_object *object);

// Keeps the file up to date, and never returns. `programs` is the directory of lunvm.
_Noreturn void inventory_keep(void);
