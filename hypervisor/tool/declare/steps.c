// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/tool/declare/steps.h"

#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/host/child.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/relay.h"
#include "hypervisor/tool/tool.h"

void steps_deinit(struct steps *steps)
{
    for (size_t i = 0; i < steps->count; i++) {
        paths_deinit(&steps->each[i].words);
        paths_deinit(&steps->each[i].operands);
    }
    free(steps->each);
    json_object_put(steps->changes);
}

struct step *steps_add(struct steps *steps, enum step_phase phase, const char *subcommand)
{
    steps->each = memory_resize(steps->each, steps->count + 1, sizeof(*steps->each));
    struct step *step = &steps->each[steps->count++];
    *step = (struct step){.phase = phase};
    paths_add(&step->words, subcommand);
    paths_add(&step->words, "--json");
    paths_add(&step->operands, steps->target);
    return step;
}

void step_add_option(struct step *step, const char *name, const char *value)
{
    CLEANUP_FREE char *word = NULL;
    CHECK(asprintf(&word, "--%s%s%s", name, value != NULL ? "=" : "", value ?: "") >= 0);
    paths_add(&step->words, word);
}

void steps_list_given(const struct steps *steps, const char *option, const char *empty,
                      struct paths *values)
{
    for (int i = 0; i < steps->call->given_count; i++) {
        const struct cli_given *given = &steps->call->given[i];
        if (strcmp(given->option->name, option) == 0 && strcasecmp(given->value, empty) != 0)
            paths_add(values, given->value);
    }
}

// --- changes -------------------------------------------------------------------------------------

void steps_note(struct steps *steps, const char *member, const char *from, const char *to)
{
    struct json_object *change = json_append_object(steps->changes);
    bool is_secret = strcmp(member, "user_data") == 0;
    json_add_text(change, "member", member);
    json_add_text(change, "from", is_secret && from != NULL ? "(hidden)" : from);
    json_add_text(change, "to", is_secret && to != NULL ? "(hidden)" : to);
}

static const char *text_of(struct json_object *value)
{
    return json_object_is_type(value, json_type_array)
               ? json_object_to_json_string_ext(value, JSON_C_TO_STRING_NOSLASHESCAPE)
               : json_object_get_string(value);
}

bool steps_note_differences(struct steps *steps, struct json_object *from, struct json_object *to)
{
    size_t count = json_length(steps->changes);
    json_object_object_foreach(to, member, value)
    {
        struct json_object *former = json_object_object_get(from, member);
        if (json_object_equal(former, value) == 0)
            steps_note(steps, member, text_of(former), text_of(value));
    }
    json_object_object_foreach(from, lost, lost_value)
    {
        if (!json_object_object_get_ex(to, lost, NULL))
            steps_note(steps, lost, text_of(lost_value), NULL);
    }
    return json_length(steps->changes) > count;
}

bool steps_change(const struct steps *steps, const char *option)
{
    char member[CLI_NAME_BYTES_MAX];
    text_copy(member, sizeof(member), option);
    for (char *dash = strchr(member, '-'); dash != NULL; dash = strchr(dash, '-'))
        *dash = '_';
    for (size_t i = 0; i < json_length(steps->changes); i++) {
        if (strcmp(json_text(json_at(steps->changes, i), "member"), member) == 0)
            return true;
    }
    return false;
}

// --- running -------------------------------------------------------------------------------------

static void relay_warnings(const struct child *child)
{
    CLEANUP_FREE char *output = child_read(child->output, SIZE_MAX, NULL);
    CLEANUP_JSON struct json_object *outcome = json_tokener_parse(output ?: "");
    for (unsigned i = 0; i < json_count(outcome, "warnings"); i++)
        tool_say_warning("warning: %s",
                         json_object_get_string(json_element(outcome, "warnings", i)));
}

// A step must not outlive our lock, or it would race with the repeat of this command.
static bool run(const struct step *step, struct text *why)
{
    const struct child_options options = {.program = CHILD_SELF,
                                          .input = CHILD_NOTHING,
                                          .output = CHILD_CAPTURED,
                                          .errors = CHILD_CAPTURED,
                                          .death_signal = SIGKILL};
    CLEANUP_FREE const char **words =
        memory_new((step->words.count + step->operands.count + 3) * sizeof(*words));
    size_t count = 0;
    words[count++] = "lunvm";
    for (size_t i = 0; i < step->words.count; i++)
        words[count++] = step->words.each[i];
    words[count++] = "--";
    for (size_t i = 0; i < step->operands.count; i++)
        words[count++] = step->operands.each[i];
    words[count] = NULL;

    CLEANUP_CHILD struct child child;
    struct code_set codes = {.count = 0};
    int result = child_start(&child, words, &options);
    child_wait(&child, CHILD_NO_LIMIT);
    if (result != 0)
        text_fail(why, CODE_HOST_RESOURCES, "cannot run lunvm %s: %s", words[1], strerror(-result));
    else if (child.status == 0)
        relay_warnings(&child);
    else if (!relay_child_errors(&child, &codes, why))
        text_fail(why, CODE_CANCELLED, "lunvm %s was interrupted", words[1]);
    return result == 0 && child.status == 0;
}

bool steps_run(const struct steps *steps, struct text *why)
{
    bool has_begun = false;
    for (enum step_phase phase = 0; phase < STEP_PHASES; phase++) {
        for (size_t i = 0; i < steps->count; i++) {
            if (steps->each[i].phase != phase)
                continue;
            if (!run(&steps->each[i], why)) {
                text_add(why, "%s", has_begun ? " (some other changes were made)" : "");
                return false;
            }
            has_begun = true;
        }
    }
    return true;
}
