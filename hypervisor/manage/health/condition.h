// SPDX-License-Identifier: Apache-2.0
// A condition is something that is wrong now. Checks add theirs to a report, which is JSON because
// it passes between processes, hosts and releases:
//
//   {"conditions": [...], "sources": [...]}, and whatever facts the check adds
//
// "sources" names all that was looked at, so that an alert ends only when its cause is seen to be
// gone (alerts/ledger.h). An alert knows its condition by "key", or else by "message". Stored
// alerts have such messages, so these stay as they are, and what varies is in "detail".
#pragma once

#include <stdbool.h>

struct json_object;

enum condition_kind {
#define KIND(constant, name, level, for_s) KIND_##constant,
#include "hypervisor/manage/health/kinds.def"
#undef KIND
};

// A note is a recommendation, and no problem.
enum condition_level { LEVEL_OF_KIND, LEVEL_NOTE, LEVEL_WARNING, LEVEL_ERROR };

// Any text may be NULL or empty.
struct condition {
    enum condition_kind kind;
    enum condition_level level;
    unsigned for_s; // 0: that of its kind
    const char *source, *key;
    const char *check;             // of `lunfs doctor`
    const char *host;              // that it is about
    const char *directory, *vm_id; // the same
    bool is_of_vm;                 // the directory is known to be a VM's
    const char *detail, *remedy;
};

// An empty report; the caller's.
struct json_object *report_new(void);
void report_add(struct json_object *report, const struct condition *condition, const char *format,
                ...) __attribute__((format(printf, 3, 4)));
// That `host` could not check `subject`, which is then not healthy (rule 107).
void report_add_unchecked(struct json_object *report, const char *host, const char *subject,
                          const char *why);
// Returns the source's name, which belongs to the report.
const char *report_add_source(struct json_object *report, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
// Adds the conditions and sources of `other`, which may be NULL. A condition that both have stays
// one, with the "hosts" of both.
void report_merge(struct json_object *report, struct json_object *other);
// Removes the conditions for which `keeps` is false.
void report_filter(struct json_object *report, bool (*keeps)(struct json_object *condition));

// Of an element of "conditions".
bool condition_is(struct json_object *condition, enum condition_kind kind);
enum condition_level condition_level(struct json_object *condition);
const char *condition_level_name(enum condition_level level);
