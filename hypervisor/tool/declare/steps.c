// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/tool/declare/steps.h"

#include <string.h>
#include <strings.h>

#include "base/check.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"

void steps_deinit(struct steps *steps)
{
    for (size_t i = 0; i < steps->count; i++) {
        free(steps->each[i].given);
        paths_deinit(&steps->each[i].values);
        paths_deinit(&steps->each[i].operands);
    }
    free(steps->each);
    json_object_put(steps->changes);
}

struct step *steps_add(struct steps *steps, enum step_phase phase, enum step_kind kind)
{
    steps->each = memory_resize(steps->each, steps->count + 1, sizeof(*steps->each));
    struct step *step = &steps->each[steps->count++];
    *step = (struct step){.phase = phase, .kind = kind};
    paths_add(&step->operands, steps->target);
    return step;
}

static const struct cli_option *find_option(const struct cli_command *command, const char *name)
{
    for (size_t i = 0; i < CLI_OPTION_SETS_MAX && command->options[i] != NULL; i++) {
        for (const struct cli_option *option = command->options[i]; option->name != NULL;
             option++) {
            if (strcmp(option->name, name) == 0)
                return option;
        }
    }
    return NULL;
}

void step_add_option(struct step *step, const char *name, const char *value)
{
    const struct cli_option *option = find_option(step_command(step->kind), name);
    CHECK(option != NULL);
    paths_add(&step->values, value ?: "");
    step->given = memory_resize(step->given, step->values.count, sizeof(*step->given));
    step->given[step->given_count] =
        (struct cli_given){option, value != NULL ? step->values.each[step->given_count] : NULL};
    step->given_count++;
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
