// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/cluster/starter.h"

#include <limits.h>
#include <signal.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/vm/catalog/vm_id.h"

enum { WORDS_MAX = 16 };

static void spell(const struct start_order *order, bool wants_json, const char **next)
{
    const struct start_wish *wish = &order->wish;
    const char *const flags[] = {wish->skips_ha ? "--no-ha" : NULL, wants_json ? "--json" : NULL,
                                 wish->is_anywhere ? "--any" : NULL,
                                 wish->is_forced ? "--force" : NULL,
                                 wish->reading.is_eager ? "--eager" : NULL};
    *next++ = "lunvm";
    if (order->snapshot != NULL)
        *next++ = "snapshot";
    *next++ = order->snapshot != NULL ? "revert" : order->restores ? "restore" : "start";
    *next++ = vm_id_to_operand(order->id != NULL ? order->id : "", order->directory);
    for (size_t i = 0; i < sizeof(flags) / sizeof(flags[0]); i++) {
        if (flags[i] != NULL)
            *next++ = flags[i];
    }
    if (wish->reading.bandwidth != NULL) {
        *next++ = "--bandwidth";
        *next++ = wish->reading.bandwidth;
    }
    if (order->snapshot != NULL) {
        *next++ = "--here";
        *next++ = "--";
        *next = order->snapshot;
    }
}

// In lunvm, the file that now has the path of this one; its helper programs look in PATH.
static const char *find_installed(char path[PATH_MAX])
{
    static const char replaced[] = " (deleted)";
    ssize_t length = readlink(CHILD_SELF, path, PATH_MAX - 1);
    path[length > 0 ? length : 0] = '\0';
    char *name = basename(path), *mark = strstr(name, replaced);
    if (mark != NULL)
        *mark = '\0';
    return strcmp(name, "lunvm") == 0 && access(path, X_OK) == 0 ? path : NULL;
}

bool starter_start_host(const char *timeout, struct text *why)
{
    char installed[PATH_MAX];
    struct command_end end;
    return command_run_with(CHILD_ARGUMENTS("lunvm", "host", "start", "--timeout", timeout),
                            (struct child_options){.program = find_installed(installed)}, NULL,
                            &end, why);
}

bool starter_run(const struct start_order *order, struct command_end *end, struct paths *warnings,
                 struct text *why)
{
    const char *words[WORDS_MAX] = {NULL};
    struct command_end unwanted;
    CLEANUP_FREE char *output = NULL;
    char installed[PATH_MAX];
    const struct child_options options = {.program = find_installed(installed),
                                          .death_signal = order->ends_with_caller ? SIGTERM : 0};
    spell(order, warnings != NULL, words);
    if (!command_run_with(words, options, &output, end != NULL ? end : &unwanted, why))
        return false;
    CLEANUP_JSON struct json_object *outcome = warnings != NULL ? json_tokener_parse(output) : NULL;
    for (unsigned i = 0; i < json_count(outcome, "warnings"); i++)
        paths_add(warnings, json_object_get_string(json_element(outcome, "warnings", i)));
    return true;
}
