// SPDX-License-Identifier: Apache-2.0
#include <errno.h>
#include <limits.h>
#include <string.h>

#include "base/host/child.h"
#include "base/host/program_find.h"
#include "base/text.h"
#include "hypervisor/manage/health/checks.h"

enum { LIMIT_S = 60, WHY_BYTES = 1000, EXIT_FINDINGS = 4, EXIT_SKIPPED = 5 }; // of lunfs doctor

struct json_object *facts_ask(struct json_object *report, const char *host, const char *subject,
                              const char *const *arguments)
{
    CLEANUP_CHILD struct child child = {0};
    struct json_object *facts = NULL;
    TEXT(path, PATH_MAX);
    TEXT(why, WHY_BYTES);
    const struct child_options options = {.program = path.bytes,
                                          .input = CHILD_NOTHING,
                                          .output = CHILD_CAPTURED,
                                          .errors = CHILD_CAPTURED};
    int result =
        program_find(arguments[0], &path) ? child_start(&child, arguments, &options) : -ENOENT;
    if (result != 0)
        text_add(&why, "cannot run %s: %s", arguments[0], strerror(-result));
    else if (!child_finish(&child, LIMIT_S * 1000))
        text_add(&why, "`%s %s` has not ended within %d s", arguments[0], arguments[1], LIMIT_S);
    else if (child.status == 0 || child.status == EXIT_FINDINGS || child.status == EXIT_SKIPPED)
        facts = child_read_json(child.output);
    if (facts == NULL && why.length == 0 && !child_add_errors(&child, "", &why))
        text_add(&why, "`%s %s` has failed", arguments[0], arguments[1]);
    if (facts == NULL)
        report_add_unchecked(report, host, subject, why.bytes);
    return facts;
}
