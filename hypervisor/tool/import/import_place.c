// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/tool/import/import_place.h"

#include <string.h>

#include "base/cleanup.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/memory.h"
#include "hypervisor/manage/places/place.h"
#include "hypervisor/tool/import/import_command.h"
#include "hypervisor/tool/tool.h"

static void add_option(struct paths *words, const char *name, const char *value)
{
    TEXT(word, 2 * PATH_MAX);
    text_add(&word, "--%s%s%s", name, value != NULL ? "=" : "", value != NULL ? value : "");
    paths_add(words, word.bytes);
}

// The parents of linked clones may be anywhere in the datastore.
static bool add_source(struct paths *words, const struct place *place, const char *source,
                       struct text *why)
{
    const char *top = place->path;
    char path[PATH_MAX];
    if (place_kind_of(place) == PLACE_VMFS) {
        add_option(words, "vmfs", NULL);
        paths_add(words, "--");
        paths_add(words, top);
        paths_add(words, source);
        return true;
    }
    if (!place_resolve(place, source, path, why))
        return false;
    if (!import_is_whole_vm(path)) {
        text_fail(why, CODE_SOURCE, "%s is no VM; `lunvm place vms %s` lists them", source,
                  place->name);
        return false;
    }
    add_option(words, "allow-dir", top);
    paths_add(words, "--");
    paths_add(words, path);
    return true;
}

int import_from_place(const struct cli_call *call, int (*import)(const struct cli_call *call))
{
    CLEANUP_PATHS struct paths words = {.count = 0};
    PLACE(place);
    struct cli_call spelled;
    TEXT(why, 2 * PATH_MAX);
    if (cli_has(call, "json"))
        tool_outcome_keep();
    if (call->operand_count != 1)
        return tool_refuse("--place needs one VM");
    paths_add(&words, "lunvm");
    paths_add(&words, "import");
    for (int i = 0; i < call->given_count; i++) {
        if (strcmp(call->given[i].option->name, "place") != 0)
            add_option(&words, call->given[i].option->name, call->given[i].value);
    }
    if (!place_load(&place, cli_value(call, "place"), PLACE_DATASTORE, &why) ||
        !add_source(&words, &place, call->operands[0], &why))
        return tool_fail_why(CODE_SOURCE, &why);
    words.each = memory_resize(words.each, words.count + 1, sizeof(*words.each));
    words.each[words.count] = NULL;
    int status = cli_parse(call->program, (int)words.count, words.each, &spelled);
    if (status != CLI_CONTINUE)
        return status;
    status = import(&spelled);
    cli_call_release(&spelled);
    return status;
}
