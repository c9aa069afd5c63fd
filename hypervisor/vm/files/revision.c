// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/files/revision.h"

#include <inttypes.h>
#include <string.h>
#include <strings.h>

#include "base/json.h"
#include "base/siphash.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/vm_labels.h"

#define BLANKS " \t\r\n"

struct revision revision_of_text(const char *text)
{
    static const uint8_t key[16]; // it guards against accidents only
    struct revision revision;
    struct text digits;
    text_init(&digits, revision.digits, sizeof(revision.digits));
    text_add(&digits, "%016" PRIx64, siphash24(key, text, strlen(text)));
    return revision;
}

struct revision revision_of_json(struct json_object *value)
{
    CLEANUP_JSON struct json_object *owned = value;
    return revision_of_text(json_object_to_json_string_ext(owned, JSON_C_TO_STRING_PLAIN));
}

struct revision revision_of_settings(const struct vm *vm)
{
    return revision_of_json(vm_describe(vm));
}

bool revision_check(const char *given, struct revision current, const char *what, const char *name,
                    struct text *why)
{
    size_t length = strlen(current.digits);
    if (given == NULL)
        return true;
    given += strspn(given, BLANKS);
    if (strncasecmp(given, current.digits, length) == 0 &&
        given[length + strspn(given + length, BLANKS)] == '\0')
        return true;
    text_fail(why, CODE_REVISION,
              "%s of %s have been changed since they were read, so nothing was saved", what, name);
    return false;
}

bool revision_check_stored(const char *given, const struct vm *vm, struct text *why)
{
    struct vm stored;
    if (given == NULL)
        return true;
    if (!vm_load(&stored, vm->directory, why))
        return false;
    struct revision current = revision_of_settings(&stored);
    vm_unload(&stored);
    return revision_check(given, current, "the settings", vm->name, why);
}

bool revision_lock(const char *given, const struct vm *vm, int *lock, struct text *why)
{
    TEXT(ignored, 1); // an edit without a revision continues without the lock
    bool is_needed = given != NULL;
    *lock = vm_labels_lock(vm, is_needed ? why : &ignored);
    return *lock >= 0 || !is_needed;
}
