// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/health/condition.h"

#include <limits.h>
#include <string.h>

#include "base/json.h"
#include "base/text.h"

enum { SENTENCE_BYTES = 2 * PATH_MAX };

static const struct {
    const char *name;
    enum condition_level level;
    unsigned for_s;
} kinds[] = {
#define KIND(constant, name, level, for_s) {name, LEVEL_##level, for_s},
#include "hypervisor/manage/health/kinds.def"
#undef KIND
};

const char *condition_level_name(enum condition_level level)
{
    return level == LEVEL_ERROR ? "error" : level == LEVEL_WARNING ? "warning" : "note";
}

enum condition_level condition_level(struct json_object *condition)
{
    const char *name = json_text(condition, "level");
    return strcmp(name, "note") == 0      ? LEVEL_NOTE
           : strcmp(name, "warning") == 0 ? LEVEL_WARNING
                                          : LEVEL_ERROR;
}

bool condition_is(struct json_object *condition, enum condition_kind kind)
{
    return strcmp(json_text(condition, "kind"), kinds[kind].name) == 0;
}

struct json_object *report_new(void)
{
    return json_tokener_parse("{\"conditions\": [], \"sources\": []}");
}

static void add_unless_empty(struct json_object *object, const char *name, const char *text)
{
    json_add_text(object, name, text != NULL && *text != '\0' ? text : NULL);
}

void report_add(struct json_object *report, const struct condition *condition, const char *format,
                ...)
{
    struct json_object *row = json_append_object(json_object_object_get(report, "conditions"));
    const char *directory = condition->directory;
    va_list arguments;
    TEXT(message, SENTENCE_BYTES);
    va_start(arguments, format);
    text_add_arguments(&message, format, arguments);
    va_end(arguments);
    json_add_text(row, "kind", kinds[condition->kind].name);
    json_add_text(row, "level",
                  condition_level_name(condition->level != LEVEL_OF_KIND
                                           ? condition->level
                                           : kinds[condition->kind].level));
    json_add_number(row, "for_s",
                    condition->for_s != 0 ? condition->for_s : kinds[condition->kind].for_s);
    json_add_text(row, "message", message.bytes);
    add_unless_empty(row, "detail", condition->detail);
    add_unless_empty(row, "remedy", condition->remedy);
    add_unless_empty(row, "source", condition->source);
    add_unless_empty(row, "key", condition->key);
    add_unless_empty(row, "check", condition->check);
    add_unless_empty(row, "host", condition->host);
    add_unless_empty(row, "directory", directory);
    add_unless_empty(row, "vm",
                     condition->is_of_vm && directory != NULL ? basename(directory) : NULL);
    add_unless_empty(row, "vm_id", condition->vm_id);
}

// Its source is the host's mounts, which every answer of that host has.
void report_add_unchecked(struct json_object *report, const char *host, const char *subject,
                          const char *why)
{
    TEXT(source, SENTENCE_BYTES);
    text_add(&source, "mounts of %s", host);
    report_add(report,
               &(struct condition){
                   .kind = KIND_UNCHECKED, .source = source.bytes, .host = host, .detail = why},
               "%s cannot check %s", host, subject);
}

const char *report_add_source(struct json_object *report, const char *format, ...)
{
    struct json_object *sources = json_object_object_get(report, "sources");
    va_list arguments;
    TEXT(source, SENTENCE_BYTES);
    va_start(arguments, format);
    text_add_arguments(&source, format, arguments);
    va_end(arguments);
    json_append_text(sources, source.bytes);
    return json_object_get_string(json_at(sources, json_length(sources) - 1));
}

static const char *identify(struct json_object *condition, struct text *identity)
{
    text_add(identity, "%s %s", json_text(condition, "kind"), json_text(condition, "message"));
    return identity->bytes;
}

static void add_host(struct json_object *condition, const char *host)
{
    struct json_object *hosts = json_object_object_get(condition, "hosts");
    if (!json_object_is_type(hosts, json_type_array))
        hosts = json_add_array(condition, "hosts");
    for (size_t i = 0; host != NULL && i < json_length(hosts); i++) {
        const char *known = json_object_get_string(json_at(hosts, i));
        if (known != NULL && strcmp(known, host) == 0)
            return;
    }
    if (host != NULL)
        json_append_text(hosts, host);
}

void report_merge(struct json_object *report, struct json_object *other)
{
    struct json_object *conditions = json_object_object_get(report, "conditions");
    CLEANUP_JSON struct json_object *known = json_object_new_object();
    const size_t own_count = json_length(conditions);
    for (size_t i = 0; i < own_count + json_count(other, "conditions"); i++) {
        struct json_object *condition = i < own_count
                                            ? json_at(conditions, i)
                                            : json_element(other, "conditions", i - own_count);
        TEXT(identity, SENTENCE_BYTES);
        if (!json_object_is_type(condition, json_type_object))
            continue;
        struct json_object *first = json_object_object_get(known, identify(condition, &identity));
        add_host(first != NULL ? first : condition, json_string(condition, "host"));
        if (first == NULL)
            json_object_object_add(known, identity.bytes, json_object_get(condition));
        if (first == NULL && i >= own_count)
            json_object_array_add(conditions, json_object_get(condition));
    }
    for (unsigned i = 0; i < json_count(other, "sources"); i++)
        json_object_array_add(json_object_object_get(report, "sources"),
                              json_object_get(json_element(other, "sources", i)));
}

void report_filter(struct json_object *report, bool (*keeps)(struct json_object *condition))
{
    struct json_object *conditions = json_object_object_get(report, "conditions");
    for (size_t i = json_length(conditions); i-- > 0;) {
        if (!keeps(json_at(conditions, i)))
            json_object_array_del_idx(conditions, i, 1);
    }
}
