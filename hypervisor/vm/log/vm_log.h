// SPDX-License-Identifier: Apache-2.0
// Messages of lunvm's long-running processes on standard error. Each is one line:
//
//     lunvm: TEXT                                          before vm_log_begin, and in the journal
//     2026-03-01T14:02:11.204+01:00 host1 lunvm: TEXT      after vm_log_begin
//
// Writing a line opens no file and takes no time zone lock, so it works in the confined VM process
// and in a child that was forked from several threads.
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <time.h>

struct remarks;
struct text;

// Makes standard error a log, in this process and its children. Call it before starting threads,
// and again after redirecting standard error. The host name and the UTC offset are read only here.
void vm_log_begin(void);
bool vm_log_has_begun(void);
// `format` has no final newline. Control characters are escaped.
void vm_log(const char *format, ...) __attribute__((format(printf, 1, 2)));
// For a failure that may last: a line is left out if it equals the last one of `once`. Zero that
// when the failure is over.
struct vm_log_once {
    uint32_t checksum;
};
void vm_log_once(struct vm_log_once *once, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
// The sentence of `why`, and its code as a suffix if it has one.
void vm_log_failure(const struct text *why);
// Logs the problems and the causes of an operation, and drops its other remarks.
extern const struct remarks vm_log_remarks;
// The TEXT of a line that vm_log has written; any other line as a whole.
const char *vm_log_text_of(const char *line);
// Adds a time that is not before 1970-01-02, in the format of RFC 3339 with milliseconds.
void vm_log_add_time(struct text *text, struct timespec time, long utc_offset_s);
