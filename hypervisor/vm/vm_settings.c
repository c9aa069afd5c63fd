// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/vm_settings.h"

#include <ctype.h>
#include <json-c/json.h>
#include <string.h>
#include <strings.h>

#include "base/cli/value.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"

const struct vm_setting *vm_setting_of_member(const char *member)
{
    for (const struct vm_setting *setting = vm_settings; setting->member != NULL; setting++) {
        if (strcmp(setting->member, member) == 0)
            return setting;
    }
    return NULL;
}

const struct vm_setting *vm_setting_of_option(const char *option)
{
    for (const struct vm_setting *setting = vm_settings; setting->member != NULL; setting++) {
        if (setting->option != NULL && option != NULL && strcmp(setting->option, option) == 0)
            return setting;
    }
    return NULL;
}

static unsigned get(const struct vm_setting *setting, const struct hardware *hardware)
{
    unsigned number;
    memcpy(&number, (const char *)hardware + setting->offset, sizeof(number));
    return number;
}

static void set(const struct vm_setting *setting, struct hardware *hardware, unsigned number)
{
    memcpy((char *)hardware + setting->offset, &number, sizeof(number));
}

// --- reading -------------------------------------------------------------------------------------

// -1 if `value` is none of them.
static int find_word(const char *const *words, const char *value)
{
    for (int i = 0; words[i] != NULL; i++) {
        if (strcasecmp(words[i], value) == 0)
            return i;
    }
    return -1;
}

// 0, 1, or -1.
static int find_switch(const char *value)
{
    static const char *const words[] = {"off", "on", "no", "yes", "false", "true", "0", "1", NULL};
    int index = find_word(words, value);
    return index < 0 ? -1 : index % 2;
}

static bool parse_number(const struct vm_setting *setting, struct hardware *hardware,
                         const char *value, struct text *why)
{
    const struct value_rule rule = {
        .min = 1, .max = setting->max, .allows_zero = setting->can_be_none};
    uint64_t number = 0;
    bool is_none = setting->can_be_none && strcasecmp(value, "none") == 0;
    if (!is_none && !value_parse_number(value, &rule, &number, NULL)) {
        text_add(why, "use a number from 1 to %u%s", setting->max,
                 setting->can_be_none ? ", or none" : "");
        return false;
    }
    set(setting, hardware, (unsigned)number);
    return true;
}

// Choices that begin with "off" and "on" take the other spellings of those too.
static bool parse_choice(const struct vm_setting *setting, struct hardware *hardware,
                         const char *value, struct text *why)
{
    static const char *const switches[] = {"off", "on", NULL};
    const char *const *choices = setting->kind == VM_SETTING_SWITCH ? switches : setting->choices;
    int index = find_word(choices, value);
    if (index < 0 && strcmp(choices[0], "off") == 0)
        index = find_switch(value);
    if (index >= 0) {
        set(setting, hardware, (unsigned)index);
        return true;
    }
    for (size_t i = 0; choices[i] != NULL; i++) {
        const char *separator = choices[i + 1] != NULL ? ", " : " or ";
        text_add(why, "%s%s", i == 0 ? "use " : separator, choices[i]);
    }
    return false;
}

bool vm_setting_parse(const struct vm_setting *setting, struct hardware *hardware,
                      const char *value, struct text *why)
{
    TEXT(trimmed, VM_SETTING_TEXT_BYTES);
    while (isspace((unsigned char)*value))
        value++;
    size_t length = strlen(value);
    while (length > 0 && isspace((unsigned char)value[length - 1]))
        length--;
    if (length >= VM_SETTING_TEXT_BYTES) {
        text_add(why, "use fewer than %d bytes", VM_SETTING_TEXT_BYTES);
        return false;
    }
    text_add(&trimmed, "%.*s", (int)length, value);
    if (setting->kind == VM_SETTING_TEXT)
        return setting->parse(hardware, trimmed.bytes, why);
    if (setting->kind == VM_SETTING_NUMBER)
        return parse_number(setting, hardware, trimmed.bytes, why);
    return parse_choice(setting, hardware, trimmed.bytes, why);
}

// A number or a boolean is read as its text. Any other JSON is no valid text either.
bool vm_setting_read(const struct vm_setting *setting, struct hardware *hardware,
                     struct json_object *value, struct text *why)
{
    const char *text = json_object_get_string(value);
    bool is_plain = json_object_is_type(value, json_type_string) &&
                    strlen(text) == (size_t)json_object_get_string_len(value);
    return vm_setting_parse(setting, hardware, is_plain ? text : json_object_to_json_string(value),
                            why);
}

// --- writing -------------------------------------------------------------------------------------

void vm_setting_format(const struct vm_setting *setting, const struct hardware *hardware,
                       struct text *value)
{
    if (setting->kind == VM_SETTING_TEXT) {
        setting->format(hardware, value);
        return;
    }
    unsigned number = get(setting, hardware);
    bool is_level = setting->offset == offsetof(struct hardware, level);
    if (number == 0 || (is_level && number == 1))
        return;
    if (setting->kind == VM_SETTING_NUMBER)
        text_add(value, "%u", number);
    else
        text_add(value, "%s", setting->kind == VM_SETTING_SWITCH ? "on" : setting->choices[number]);
}

static struct json_object *describe(const struct vm_setting *setting,
                                    const struct hardware *hardware, const char *value)
{
    if (setting->kind == VM_SETTING_NUMBER)
        return json_object_new_int64(get(setting, hardware));
    if (setting->kind == VM_SETTING_SWITCH)
        return json_object_new_boolean(true);
    return json_object_new_string(value);
}

void vm_settings_describe(const struct hardware *hardware, struct json_object *description)
{
    for (const struct vm_setting *setting = vm_settings; setting->member != NULL; setting++) {
        TEXT(value, VM_SETTING_TEXT_BYTES);
        vm_setting_format(setting, hardware, &value);
        if (value.length > 0)
            json_object_object_add(description, setting->member,
                                   describe(setting, hardware, value.bytes));
    }
}

bool vm_settings_check_level(const struct hardware *hardware, struct text *why)
{
    for (const struct vm_setting *setting = vm_settings; setting->member != NULL; setting++) {
        TEXT(value, VM_SETTING_TEXT_BYTES);
        vm_setting_format(setting, hardware, &value);
        if (value.length > 0 && !hardware_has_level(hardware, setting->level)) {
            text_fail(why, CODE_UNSUPPORTED, "%s %.60s needs hardware level %u; add --hardware %u",
                      setting->member, value.bytes, setting->level, setting->level);
            return false;
        }
    }
    return true;
}
