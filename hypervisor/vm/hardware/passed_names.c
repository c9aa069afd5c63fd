// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/hardware/passed_names.h"

#include <ctype.h>
#include <string.h>
#include <strings.h>

#include "base/text.h"

#define SEPARATORS ", \t"

bool passed_name_parse(char name[HARDWARE_PASSED_NAME_BYTES], const char *text)
{
    size_t length = strlen(text);
    if (length >= HARDWARE_PASSED_NAME_BYTES || !isalpha((unsigned char)*text) ||
        strcasecmp(text, "none") == 0)
        return false;
    for (size_t i = 0; i < length; i++) {
        if (!isalnum((unsigned char)text[i]) && strchr("._-", text[i]) == NULL)
            return false;
    }
    for (size_t i = 0; i <= length; i++)
        name[i] = (char)tolower((unsigned char)text[i]);
    return true;
}

static bool add_name(struct hardware *hardware, const char *text, struct text *why)
{
    if (hardware->passed_count == HARDWARE_PASSED_MAX) {
        text_add(why, "use at most %d names", HARDWARE_PASSED_MAX);
        return false;
    }
    char *name = hardware->passed[hardware->passed_count];
    if (!passed_name_parse(name, text)) {
        text_add(why,
                 "use names that `lunvm host passthrough` lists (" PASSED_NAME_RULE "), or none");
        return false;
    }
    for (unsigned i = 0; i < hardware->passed_count; i++) {
        if (strcmp(hardware->passed[i], name) == 0) {
            text_add(why, "use each name once");
            return false;
        }
    }
    hardware->passed_count++;
    return true;
}

bool passed_names_parse(struct hardware *hardware, const char *value, struct text *why)
{
    hardware->passed_count = 0;
    memset(hardware->passed, 0, sizeof(hardware->passed));
    if (strcasecmp(value, "none") == 0)
        return true;
    do {
        size_t length = strcspn(value, SEPARATORS);
        TEXT(word, HARDWARE_PASSED_NAME_BYTES + 1);
        text_add(&word, "%.*s", (int)length, value);
        if (!add_name(hardware, word.bytes, why))
            return false;
        value += length + strspn(value + length, SEPARATORS);
    } while (*value != '\0');
    return true;
}

void passed_names_format(const struct hardware *hardware, struct text *value)
{
    for (unsigned i = 0; i < hardware->passed_count; i++)
        text_add(value, "%s%s", i > 0 ? "," : "", hardware->passed[i]);
}
