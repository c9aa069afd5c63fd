// SPDX-License-Identifier: Apache-2.0
// The command line of `lunfs quota`, and the words of its table. Names of owners are looked up by
// the caller.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "fs/format/format_quota.h"

struct cli_call;
struct cli_table;
struct text;

enum tool_quota_action {
    TOOL_QUOTA_REPORT,
    TOOL_QUOTA_SHOW,
    TOOL_QUOTA_SET,
    TOOL_QUOTA_ON,
    TOOL_QUOTA_OFF,
};

// What `set` may change, in the order of the table below.
enum tool_quota_limit {
    TOOL_QUOTA_HARD,
    TOOL_QUOTA_SOFT,
    TOOL_QUOTA_INODES_HARD,
    TOOL_QUOTA_INODES_SOFT,
    TOOL_QUOTA_GRACE,
    TOOL_QUOTA_INODES_GRACE,
    TOOL_QUOTA_LIMIT_COUNT,
};

struct tool_quota_request {
    enum tool_quota_action action;
    const char *mount;
    bool json;
    bool kinds[QUOTA_KIND_COUNT]; // of a report; none named: all are set
    enum quota_kind kind;         // of `owner`
    const char *owner;            // a name or a number; NULL: none was named
    bool is_given[TOOL_QUOTA_LIMIT_COUNT];
    uint64_t
        limits[TOOL_QUOTA_LIMIT_COUNT]; // bytes, inodes, seconds; 0: none, or the default grace
};

// Of tool_quota.c: carries out a request that has been checked. Returns the exit code.
int tool_quota_run(const struct cli_call *call, const struct tool_quota_request *request);

// The members of the control protocol: "user", "bytes_hard".
const char *tool_quota_kind_word(enum quota_kind kind);
const char *tool_quota_limit_word(enum tool_quota_limit limit);

// The two largest units of a duration: "6d23h", "59m59s".
void tool_quota_time_to_text(uint64_t seconds, struct text *text);

// A row of the table. Until when: wall clock in seconds; 0: the soft limit is not exceeded.
struct tool_quota_row {
    const char *owner;
    int64_t bytes, inodes;
    uint64_t bytes_soft, bytes_hard, bytes_until_s;
    uint64_t inodes_soft, inodes_hard, inodes_until_s;
};
void tool_quota_table_init(struct cli_table *table, enum quota_kind kind);
void tool_quota_table_add(struct cli_table *table, const struct tool_quota_row *row,
                          uint64_t now_s);
