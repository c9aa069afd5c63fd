// SPDX-License-Identifier: Apache-2.0
// What a function has to tell its user besides its result. It prints nothing itself: the command
// line prints each remark, and a job or a service keeps or logs it.
#pragma once

enum remark_kind {
    REMARK_NOTE,    // what was done or chosen
    REMARK_HINT,    // for a person who watches: it is no result, and is recorded nowhere
    REMARK_WARNING, // the result is as asked, but has a consequence that the user may not expect
    REMARK_NOTICE,  // the same, in a sentence that is shown without the label "warning"
    REMARK_PROBLEM, // a side step has failed, and the work continues
    REMARK_CAUSE,   // one of several causes of the failure that the function is about to return
};

struct remarks {
    // `code` is CODE_NONE except for a cause. `sentence` lasts as long as the call.
    void (*take)(void *context, enum remark_kind kind, int code, const char *sentence);
    void *context;
};

void remark_note(const struct remarks *remarks, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
void remark_hint(const struct remarks *remarks, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
void remark_warning(const struct remarks *remarks, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
void remark_notice(const struct remarks *remarks, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
void remark_problem(const struct remarks *remarks, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
void remark_cause(const struct remarks *remarks, int code, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
