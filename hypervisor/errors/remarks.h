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

void remark_tell(const struct remarks *remarks, enum remark_kind kind, int code, const char *format,
                 ...) __attribute__((format(printf, 4, 5)));

#define remark_note(remarks, ...)        remark_tell((remarks), REMARK_NOTE, 0, __VA_ARGS__)
#define remark_hint(remarks, ...)        remark_tell((remarks), REMARK_HINT, 0, __VA_ARGS__)
#define remark_warning(remarks, ...)     remark_tell((remarks), REMARK_WARNING, 0, __VA_ARGS__)
#define remark_notice(remarks, ...)      remark_tell((remarks), REMARK_NOTICE, 0, __VA_ARGS__)
#define remark_problem(remarks, ...)     remark_tell((remarks), REMARK_PROBLEM, 0, __VA_ARGS__)
#define remark_cause(remarks, code, ...) remark_tell((remarks), REMARK_CAUSE, (code), __VA_ARGS__)
