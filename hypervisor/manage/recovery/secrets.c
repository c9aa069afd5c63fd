// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/recovery/secrets.h"

#include <string.h>

#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/manage/places/place.h"

enum { SENTENCE_BYTES = 2 * PATH_MAX };

static void omit(struct paths *omissions, const char *noun, const char *name, const char *remedy)
{
    TEXT(sentence, SENTENCE_BYTES);
    text_add(&sentence, "a share does not store the secret of the %s %s; %s", noun, name, remedy);
    paths_add(omissions, sentence.bytes);
}

bool secrets_forget_place(struct paths *omissions, const char *name)
{
    TEXT(words, SENTENCE_BYTES);
    text_add(&words, "the secret of the place %s;", name);
    for (size_t i = 0; i < omissions->count; i++) {
        if (strstr(omissions->each[i], words.bytes) != NULL) {
            paths_remove(omissions, omissions->each[i]);
            return true;
        }
    }
    return false;
}

// Any other text may be a secret, also one that a later release has added.
static bool has_only(struct json_object *object, const char *harmless)
{
    if (!json_object_is_type(object, json_type_object))
        return false;
    json_object_object_foreach(object, name, value)
    {
        TEXT(word, NAME_MAX);
        text_add(&word, " %s ", name);
        if (strstr(harmless, word.bytes) == NULL && *json_text(object, name) != '\0' &&
            !json_object_is_type(value, json_type_int) &&
            !json_object_is_type(value, json_type_boolean))
            return false;
    }
    return true;
}

static void remove_destinations(struct json_object *all, struct paths *omissions)
{
    for (size_t i = json_length(all); i-- > 0;) {
        if (has_only(json_at(all, i), " name type level to from server security ehlo "))
            continue;
        omit(omissions, "alert destination", json_text(json_at(all, i), "name"),
             "add it again with `lunvm alert add`");
        json_object_array_del_idx(all, i, 1);
    }
}

static void remove_second_factors(struct json_object *users, struct paths *omissions)
{
    if (!json_object_is_type(users, json_type_object))
        return;
    json_object_object_foreach(users, name, user)
    {
        if (*json_text(user, "totp") == '\0')
            continue;
        if (!json_flag(user, "disabled"))
            omit(omissions, "second factor of", name,
                 "the user is disabled until `lunvm-web user enable`, and then needs a new one");
        json_object_object_del(user, "totp");
        json_object_object_del(user, "totp_step");
        json_add_flag(user, "disabled", true);
    }
}

void secrets_remove(struct json_object *file, struct paths *omissions)
{
    struct json_object *entries = json_object_object_get(file, "settings");
    for (size_t i = json_length(entries); i-- > 0;) {
        struct json_object *entry = json_at(entries, i);
        struct json_object *value = json_object_object_get(entry, "value");
        const struct record_kind *kind = record_kind_of_folder(json_text(entry, "kind"));
        TEXT(remedy, SENTENCE_BYTES);
        if (kind == &alert_records)
            remove_destinations(json_object_object_get(value, kind->entries), omissions);
        if (kind == &people_records)
            remove_second_factors(json_object_object_get(value, "users"), omissions);
        if (kind != &place_records ||
            has_only(value, " kind path id append_only hosts user ssh_config "))
            continue;
        text_add(&remedy, "its jobs fail until you also recover from %s, with its key",
                 json_text(value, "path"));
        omit(omissions, "place", json_text(entry, "name"), remedy.bytes);
        json_object_array_del_idx(entries, i, 1);
    }
}
