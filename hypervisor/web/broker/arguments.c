// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/web/broker/arguments.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "base/check.h"
#include "base/cli/value.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/web/api/fields.h"
#include "hypervisor/web/api/limits.h"
#include "hypervisor/web/broker/access.h"
#include "hypervisor/web/broker/child.h"
#include "hypervisor/web/broker/declaring.h"
#include "hypervisor/web/broker/places.h"

struct builder {
    struct request *request;
    const char *content_path;
    struct arguments *arguments;
};

// --- values --------------------------------------------------------------------------------------

static bool begins_with(const char *text, const char *start)
{
    return strncmp(text, start, strlen(start)) == 0;
}

static bool check_image_name(struct request *request, const char *path)
{
    return places_is_image_name(path) ||
           request_refuse(request, 400, "%s: the name of an image must end in " PLACES_IMAGE_NAMES,
                          path);
}

static bool find_image(struct request *request, const char *path, char found[PATH_MAX])
{
    return places_find(request, path, S_IFREG, found) && check_image_name(request, found);
}

// With --place, the command itself confines the source to that place.
static bool find_source(struct request *request, const char *value, char found[PATH_MAX])
{
    if (fields_value(request->values, "place") != NULL)
        return true;
    return places_find(request, value, S_IFREG, found) &&
           (places_is_source_name(found) ||
            request_refuse(request, 400, "%s: the name must end in " PLACES_SOURCE_NAMES, found));
}

// `found` is set only for a directory.
static bool find_vm(struct request *request, const char *value, char found[PATH_MAX])
{
    if (strchr(value, '/') != NULL)
        return places_find_entry(request, value, found);
    return (value[0] != '\0' && value[0] != '.') ||
           request_refuse(request, 400, "a VM's name must not be empty or begin with a dot");
}

// The command also divides it at the last colon.
static bool find_disk_of_vm(struct request *request, const char *value,
                            char word[WEB_TEXT_BYTES + 1])
{
    const char *disk = strrchr(value, ':');
    char found[PATH_MAX] = "";
    struct text whole;
    TEXT(vm, WEB_TEXT_BYTES + 1);
    if (disk == NULL || strchr(disk, '/') != NULL)
        return request_refuse(request, 400, "invalid disk '%.255s' (example: web:disk1.raw)",
                              value);
    text_add(&vm, "%.*s", (int)(disk - value), value);
    if (!find_vm(request, vm.bytes, found))
        return false;
    text_init(&whole, word, WEB_TEXT_BYTES + 1);
    text_add(&whole, "%s%s", found[0] != '\0' ? found : vm.bytes, disk);
    return !whole.truncated || request_refuse_errno(request, value, ENAMETOOLONG);
}

// Commands run in an empty directory, so a word that passes here without a slash names no file.
static bool confine(struct request *request, const struct field *field, const char *value,
                    char word[WEB_TEXT_BYTES + 1])
{
    uint64_t bytes;
    TEXT(why, VALUE_WHY_BYTES);
    bool has_slash = strchr(value, '/') != NULL;
    text_copy(word, WEB_TEXT_BYTES + 1, value);
    switch (field->kind) {
    case FIELD_SSH_KEY:
        value += strspn(value, " \t\r\n");
        return begins_with(value, "ssh-") || begins_with(value, "ecdsa-") ||
               begins_with(value, "sk-") || strcmp(value, "none") == 0 ||
               request_refuse(request, 400, "'ssh_key' must be a public key in OpenSSH's format");
    case FIELD_NEW_VM:
        return declaring_is_first_of_volume(value) || find_vm(request, value, word);
    case FIELD_VM_DISK:
        return find_disk_of_vm(request, value, word);
    case FIELD_DIRECTORY:
        return places_find(request, value, S_IFDIR, word);
    case FIELD_FILE:
        return places_find(request, value, S_IFREG, word);
    case FIELD_DISK:
        if (has_slash)
            return find_image(request, value, word);
        return value_parse_size(value, NULL, &bytes, &why) ||
               request_refuse(request, 400, "'disk' is neither a path nor a size: %s", why.bytes);
    case FIELD_OWN_DISK:
        return !has_slash || find_image(request, value, word);
    case FIELD_CD:
        return strcasecmp(value, "empty") == 0 || strcasecmp(value, "none") == 0 ||
               find_image(request, value, word);
    case FIELD_IMAGE:
        return find_image(request, value, word);
    case FIELD_SOURCE:
        return find_source(request, value, word);
    case FIELD_NEW_OVA:
        return places_find_entry(request, value, word) &&
               (places_is_ova_name(word) ||
                request_refuse(request, 400, "%s: the name must end in .ova", word));
    case FIELD_NEW_IMAGE:
        return places_find_entry(request, value, word) && check_image_name(request, word);
    case FIELD_NEW_BACKUP:
        return places_find_entry(request, value, word) &&
               (places_is_backup_name(word) ||
                request_refuse(request, 400, "%s: the name of a backup must end in .backup", word));
    case FIELD_FLAG:
    case FIELD_NUMBER:
    case FIELD_TEXT:
    case FIELD_SWITCH:
    case FIELD_CONTENT:
        break;
    }
    return true;
}

// Without an `option` they are operands.
static bool add_values(struct builder *builder, const struct field *field, const char *option)
{
    struct json_object *items = json_object_object_get(builder->request->values, field->name);
    for (size_t i = 0; i < json_length(items); i++) {
        const char *value = json_object_get_string(json_object_array_get_idx(items, i));
        char confined[WEB_TEXT_BYTES + 1];
        if (field->kind == FIELD_CONTENT && builder->arguments->content != NULL)
            return request_refuse(builder->request, 400,
                                  "give only one of '%s' and the members that exclude it",
                                  field->name);
        if (field->kind == FIELD_CONTENT) {
            CHECK(builder->content_path != NULL);
            builder->arguments->content = value;
            value = builder->content_path;
        }
        if (!confine(builder->request, field, value, confined) ||
            !access_admit_word(builder->request, field, confined))
            return false;
        cli_request_add(&builder->arguments->call, option, confined);
    }
    return true;
}

// --- options and operands ------------------------------------------------------------------------

static bool add_option(struct builder *builder, const struct field *field)
{
    TEXT(operand, ROUTE_NAME_BYTES + 2);
    TEXT(option, ROUTE_NAME_BYTES);
    text_add(&operand, "{%s}", field->name);
    if (strstr(builder->request->match.route->command, operand.bytes) != NULL ||
        !json_object_object_get_ex(builder->request->values, field->name, NULL))
        return true;
    text_add(&option, "%s", field->option != NULL ? field->option : field->name);
    for (char *at = strchr(option.bytes, '_'); at != NULL; at = strchr(at, '_'))
        *at = '-';
    if (field->kind == FIELD_FLAG)
        cli_request_add(&builder->arguments->call, option.bytes, NULL);
    return field->kind == FIELD_FLAG || add_values(builder, field, option.bytes);
}

static bool add_operand(struct builder *builder, const char *name)
{
    struct request *request = builder->request;
    const char *value = route_parameter(&request->match, name);
    char volume[PATH_MAX];
    if (value == NULL) {
        const struct field *field = route_find_field(request->match.route, name);
        CHECK(field != NULL);
        return add_values(builder, field, NULL);
    }
    if (strcmp(name, "vm") == 0) {
        if (!places_find_vm(request))
            return false;
        // lunfs knows only directories.
        bool takes_id = request->vm_id[0] != '\0' && web_child_is_lunvm(&builder->arguments->call);
        if (!request->is_new_vm)
            value = takes_id ? request->vm_id : request->vm;
    } else if (strcmp(name, "volume") == 0) {
        if (!places_find_volume(request, value, volume))
            return false;
        value = volume;
    } else if (strchr(value, '/') != NULL || value[0] == '.') {
        return request_refuse(request, 400, "invalid %s name '%.255s'", name, value);
    }
    cli_request_add(&builder->arguments->call, NULL, value);
    return true;
}

bool arguments_build(struct request *request, const char *content_path, struct arguments *arguments)
{
    const struct route *route = request->match.route;
    struct builder builder = {request, content_path, arguments};
    char template[128], *rest;
    text_copy(template, sizeof(template), route->command);
    struct text name;
    text_init(&name, arguments->call.name, sizeof(arguments->call.name));
    char *word = strtok_r(template, " ", &rest);
    for (; word != NULL && word[0] != '{'; word = strtok_r(NULL, " ", &rest)) {
        const char *own = strsep(&word, "=");
        if (own[0] == '-')
            cli_request_add(&arguments->call, own + 2, word);
        else
            text_add(&name, "%s%s", name.length > 0 ? " " : "", own);
    }
    for (size_t i = 0; route_field_at(route, i) != NULL; i++) {
        if (!add_option(&builder, route_field_at(route, i)))
            return false;
    }
    if (route->declares)
        cli_request_add(&arguments->call, "expect", request->is_new_vm ? "new" : "existing");
    for (; word != NULL; word = strtok_r(NULL, " ", &rest)) {
        word[strlen(word) - 1] = '\0';
        if (!add_operand(&builder, word + 1))
            return false;
    }
    return true;
}

void arguments_deinit(struct arguments *arguments)
{
    cli_request_deinit(&arguments->call);
}

void arguments_add_title(const struct request *request, struct text *title)
{
    for (const char *at = request->match.route->title; *at != '\0';) {
        char name[ROUTE_NAME_BYTES];
        size_t length = strcspn(at, "{");
        text_add(title, "%.*s", (int)length, at);
        at += length;
        if (*at == '\0')
            break;
        length = strcspn(at, "}");
        text_copy(name, length, at + 1);
        at += length + 1;
        if (request->is_new_vm && strcmp(name, "vm") == 0)
            text_copy(name, sizeof(name), "name");
        const char *value = route_parameter(&request->match, name);
        if (value == NULL)
            value = fields_value(request->values, name);
        CHECK(value != NULL);
        text_add(title, "%s",
                 strcmp(name, "vm") == 0     ? basename(request->vm)
                 : strcmp(name, "name") == 0 ? basename(value)
                                             : value);
    }
    if (request->match.route->declares &&
        json_object_object_get_ex(request->values, "dry_run", NULL))
        text_add(title, " (dry run)");
}
