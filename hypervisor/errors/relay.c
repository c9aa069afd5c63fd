// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/errors/relay.h"

#include <stdlib.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/host/child.h"

#define PREFIX "lunvm: "

enum { ERRORS_BYTES = 65536, DECIMAL = 10 };

bool code_set_has(const struct code_set *set, int code)
{
    for (unsigned i = 0; i < set->count; i++) {
        if (set->each[i] == code)
            return true;
    }
    return false;
}

int relay_take_code(char *line)
{
    char *space = strrchr(line, ' ');
    char *end = NULL;
    int code = CODE_NONE;
    if (space != NULL && strncmp(space + 1, CODE_SUFFIX_START, strlen(CODE_SUFFIX_START)) == 0)
        code = code_of_number(strtoull(space + 1 + strlen(CODE_SUFFIX_START), &end, DECIMAL),
                              CODE_NONE);
    if (end == NULL || code == CODE_NONE || strcmp(end, "]") != 0)
        return CODE_NONE;
    *space = '\0';
    return code;
}

bool relay_child_errors(const struct child *child, struct code_set *codes, struct text *why)
{
    CLEANUP_FREE char *all = child_read(child->errors, ERRORS_BYTES, NULL);
    char *rest = NULL;
    bool has_any = false;
    for (char *line = strtok_r(all, "\r\n", &rest); line != NULL;
         line = strtok_r(NULL, "\r\n", &rest)) {
        int code = relay_take_code(line);
        size_t skipped = strncmp(line, PREFIX, strlen(PREFIX)) == 0 ? strlen(PREFIX) : 0;
        text_fail(why, code, "%s%s", has_any ? "; " : "", line + skipped);
        if (code != CODE_NONE && codes->count < CODE_SET_MAX && !code_set_has(codes, code))
            codes->each[codes->count++] = code;
        has_any = true;
    }
    return has_any;
}
