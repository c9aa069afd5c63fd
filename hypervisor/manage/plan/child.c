// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/plan/child.h"

#include <signal.h>
#include <string.h>

#include "base/escape.h"
#include "base/text.h"
#include "hypervisor/errors/relay.h"

void plan_child_begin(struct plan_child *child, const char *const *arguments, int output)
{
    const struct child_options options = {
        .input = CHILD_NOTHING,
        .output = output,
        .errors = CHILD_CAPTURED,
        .variable = ESCAPE_RAW_JSON_VARIABLE "=1",
        .death_signal = SIGTERM,
    };
    child->name = arguments[0];
    child->result = child_start(&child->process, arguments, &options);
}

static int wait_for(struct plan_child *child, struct text *why)
{
    struct code_set codes = {.count = 0};
    child_wait(&child->process, CHILD_NO_LIMIT);
    if (child->result != 0)
        text_fail(why, CODE_PROGRAM_MISSING, "cannot run %s: %s", child->name,
                  strerror(-child->result));
    else if (child->process.status != 0 && !relay_child_errors(&child->process, &codes, why))
        text_fail(why, CODE_PROGRAM_FAILED, "%s failed or was killed", child->name);
    return child->process.status;
}

int plan_child_end(struct plan_child *child, struct text *why)
{
    int status = wait_for(child, why);
    child_release(&child->process);
    return status;
}

bool plan_child_run(const char *const *arguments, struct text *why)
{
    struct plan_child child;
    plan_child_begin(&child, arguments, CHILD_NOTHING);
    return plan_child_end(&child, why) == 0;
}

struct json_object *plan_child_ask(const char *const *arguments, struct text *why)
{
    struct plan_child child;
    struct json_object *answer = NULL;
    plan_child_begin(&child, arguments, CHILD_CAPTURED);
    if (wait_for(&child, why) == 0 && (answer = child_read_json(child.process.output)) == NULL)
        text_fail(why, CODE_PROGRAM_FAILED, "%s did not answer with JSON", arguments[0]);
    child_release(&child.process);
    return answer;
}
