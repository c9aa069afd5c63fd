// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/import/readers/unread.h"

#include <fnmatch.h>

#include "base/text.h"

enum { OMISSIONS_RESERVED = 128 }; // for what the plan adds

static const struct {
    enum unread_format format;
    const char *key, *value;
} harmless[] = {
#define HARMLESS(format, key, value) {UNREAD_##format, key, value},
#include "hypervisor/storage/import/readers/harmless.def"
#undef HARMLESS
};

static bool matches(const char *pattern, const char *string)
{
    return fnmatch(pattern, string, FNM_EXTMATCH | FNM_CASEFOLD) == 0;
}

void unread_list(struct source_vm *vm, enum unread_format format, const char *key,
                 const char *value, const char *owner)
{
    // Matching takes more than linear time, and no pattern looks further than this.
    char short_key[SOURCE_NAME_BYTES], short_value[SOURCE_WORD_BYTES];
    text_copy(short_key, sizeof(short_key), key);
    text_copy(short_value, sizeof(short_value), value);
    for (size_t i = 0; i < sizeof(harmless) / sizeof(harmless[0]); i++) {
        if (harmless[i].format == format && matches(harmless[i].value, short_value) &&
            matches(harmless[i].key, short_key))
            return;
    }
    if (vm->omission_count < SOURCE_OMISSIONS_MAX - OMISSIONS_RESERVED)
        source_omit(vm, "the setting %s%s%s", short_key, *owner != '\0' ? " of " : "", owner);
    else
        source_omit(vm, "further settings, which are too many to list");
}
