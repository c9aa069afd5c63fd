// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/vm_labels.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/file.h>
#include <sys/param.h>

#include "base/cleanup.h"
#include "base/escape.h"
#include "base/host/draft.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/space/full_volume.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/vm_glance.h"

#define SPACES " \t\r\n"

enum { VERSION = 2, FILE_BYTES = 8192 };

// --- names ---------------------------------------------------------------------------------------

// Copies `length` bytes without the spaces around them. NULL, or what is wrong with them.
static const char *take_name(const char *input, size_t length, char name[VM_TAG_BYTES])
{
    TEXT(escaped, 4 * VM_TAG_BYTES);
    for (; length > 0 && strchr(SPACES, input[0]) != NULL; length--)
        input++;
    while (length > 0 && strchr(SPACES, input[length - 1]) != NULL)
        length--;
    if (length >= VM_TAG_BYTES)
        return "a name has at most 64 bytes";
    text_copy(name, length + 1, input);
    for (char *letter = name; *letter != '\0'; letter++)
        *letter = (char)(*letter >= 'A' && *letter <= 'Z' ? *letter - 'A' + 'a' : *letter);
    escape_add(&escaped, name);
    if (strcmp(escaped.bytes, name) != 0)
        return "it has a control character, or is not UTF-8";
    return strcmp(name, ".") == 0 || strcmp(name, "..") == 0 ? "a name cannot be . or .." : NULL;
}

bool vm_labels_parse_folder(const char *input, char folder[VM_FOLDER_BYTES], struct text *why)
{
    struct text path;
    const char *problem = NULL;
    unsigned depth = 0;
    text_init(&path, folder, VM_FOLDER_BYTES);
    for (const char *at = input; *at != '\0' && problem == NULL; at += *at == '/') {
        char name[VM_TAG_BYTES];
        size_t length = strcspn(at, "/");
        problem = take_name(at, length, name);
        if (problem == NULL && name[0] != '\0')
            text_add(&path, "%s%s", depth++ > 0 ? "/" : "", name);
        if (path.truncated || depth > VM_FOLDER_DEPTH)
            problem = "it has at most 8 levels and 255 bytes";
        at += length;
    }
    if (problem == NULL)
        return true;
    folder[0] = '\0';
    text_fail(why, CODE_SETTING, "invalid folder '%.80s': %s", input, problem);
    return false;
}

bool vm_labels_parse_tag(const char *input, char tag[VM_TAG_BYTES], struct text *why)
{
    const char *problem = take_name(input, strlen(input), tag);
    if (problem == NULL && (tag[0] == '\0' || strchr(tag, ',') != NULL))
        problem = "it must not be empty or contain a comma";
    if (problem != NULL)
        text_fail(why, CODE_SETTING, "invalid tag '%.80s': %s", input, problem);
    return problem == NULL;
}

// Where it is, or belongs.
static unsigned find_place(const struct vm_labels *labels, const char *tag)
{
    unsigned place = 0;
    while (place < labels->tag_count && strcmp(labels->tags[place], tag) < 0)
        place++;
    return place;
}

bool vm_labels_add_tag(struct vm_labels *labels, const char *tag, struct text *why)
{
    unsigned place = find_place(labels, tag);
    if (place < labels->tag_count && strcmp(labels->tags[place], tag) == 0)
        return true;
    if (labels->tag_count == VM_TAGS_MAX) {
        text_fail(why, CODE_LIMIT, "a VM can have at most %d tags", VM_TAGS_MAX);
        return false;
    }
    memmove(labels->tags + place + 1, labels->tags + place,
            (size_t)(labels->tag_count++ - place) * VM_TAG_BYTES);
    text_copy(labels->tags[place], VM_TAG_BYTES, tag);
    return true;
}

void vm_labels_remove_tag(struct vm_labels *labels, const char *tag)
{
    unsigned place = find_place(labels, tag);
    if (place < labels->tag_count && strcmp(labels->tags[place], tag) == 0)
        memmove(labels->tags + place, labels->tags + place + 1,
                (size_t)(--labels->tag_count - place) * VM_TAG_BYTES);
}

static struct json_object *describe_autostart(const struct vm_autostart *autostart,
                                              struct json_object *object)
{
    struct json_object *described = json_add_object(object, "autostart");
    json_add_number(described, "order", autostart->order);
    json_add_number(described, "delay_ms", autostart->delay_ms);
    return described;
}

void vm_labels_describe(const struct vm_labels *labels, struct json_object *object)
{
    json_add_text(object, "folder", labels->folder[0] != '\0' ? labels->folder : NULL);
    struct json_object *tags = json_add_array(object, "tags");
    for (unsigned i = 0; i < labels->tag_count; i++)
        json_append_text(tags, labels->tags[i]);
    json_add_flag(object, "template", labels->is_template);
    if (labels->has_delete_protection)
        json_add_flag(object, "delete_protection", true);
    if (labels->autostart.is_on)
        describe_autostart(&labels->autostart, object);
}

// --- the file ------------------------------------------------------------------------------------

static void decode_autostart(const struct vm *vm, struct json_object *record,
                             struct vm_autostart *autostart)
{
    struct persistent_id id;
    if (!persistent_id_parse(json_text(record, "vm"), autostart->vm))
        return;
    autostart->is_on =
        persistent_id_read_path(vm->directory, &id) == 0 && strcmp(id.text, autostart->vm) == 0;
    autostart->order = (unsigned)MIN(json_number(record, "order"), VM_AUTOSTART_ORDER_MAX);
    autostart->delay_ms = MIN(json_number(record, "delay_ms"), VM_AUTOSTART_DELAY_MS_MAX);
    text_copy(autostart->host, sizeof(autostart->host), json_text(record, "host"));
}

static const struct member {
    const char *name;
    enum json_type type;
} members[] = {
    {"version", json_type_int},      {"folder", json_type_string},
    {"tags", json_type_array},       {"template", json_type_boolean},
    {"autostart", json_type_object}, {"delete_protection", json_type_boolean},
    {"renamed_ms", json_type_int},   {NULL, json_type_null},
};

// Only a later release can have written another member. Otherwise it is one of ours, damaged.
static bool has_known_members(struct json_object *record)
{
    json_object_object_foreach(record, name, value)
    {
        const struct member *member = members;
        while (member->name != NULL && strcmp(member->name, name) != 0)
            member++;
        if (member->name == NULL ? json_number(record, "version") <= VERSION
                                 : value != NULL && !json_object_is_type(value, member->type))
            return false;
    }
    return json_number(record, "version") > 0;
}

static bool decode_names(struct json_object *record, struct vm_labels *labels)
{
    TEXT(ignored, 1); // the caller calls the whole file damaged
    bool is_valid = vm_labels_parse_folder(json_text(record, "folder"), labels->folder, &ignored);
    for (unsigned i = 0; i < json_count(record, "tags") && is_valid; i++) {
        char tag[VM_TAG_BYTES];
        struct json_object *item = json_element(record, "tags", i);
        is_valid = json_object_is_type(item, json_type_string) &&
                   vm_labels_parse_tag(json_object_get_string(item), tag, &ignored) &&
                   vm_labels_add_tag(labels, tag, &ignored);
    }
    return is_valid;
}

static bool decode(const struct vm *vm, const char *bytes, size_t length, struct vm_labels *labels,
                   struct text *why)
{
    CLEANUP_JSON struct json_object *record = json_record_decode(bytes, length);
    if (record == NULL || !has_known_members(record) || !decode_names(record, labels)) {
        *labels = (struct vm_labels){.tag_count = 0};
        return vm_record_fail(vm, VM_LABELS, -EBADMSG, why);
    }
    labels->is_template = json_flag(record, "template");
    labels->has_delete_protection = json_flag(record, "delete_protection");
    decode_autostart(vm, json_object_object_get(record, "autostart"), &labels->autostart);
    labels->renamed_ms = json_signed(record, "renamed_ms");
    labels->is_newer = json_number(record, "version") > VERSION;
    return true;
}

static bool fail(const struct vm *vm, const char *name, struct text *why)
{
    text_fail(why, code_of_errno(errno), "%s/%s: %s", vm->directory, name,
              path_beneath_error_text(-errno));
    return false;
}

bool vm_labels_read(const struct vm *vm, struct vm_labels *labels, struct text *why)
{
    char bytes[FILE_BYTES];
    const struct peek_answer *seen = vm_glance_find(vm, PEEK_CONTENT, VM_LABELS, "");
    *labels = (struct vm_labels){.tag_count = 0};
    if (seen != NULL)
        return seen->error == ENOENT || decode(vm, seen->bytes, seen->length, labels, why);
    CLEANUP_CLOSE int file = vm_open(vm, VM_LABELS, O_RDONLY, 0);
    if (file == -ENOENT)
        return true;
    ssize_t count = file >= 0 ? read(file, bytes, sizeof(bytes)) : -1;
    if (count < 0)
        return fail(vm, VM_LABELS, why);
    return decode(vm, bytes, (size_t)count, labels, why);
}

// 0 or -errno.
static int replace_record(const struct vm *vm, int folder, const char *name,
                          struct json_object *record)
{
    struct draft draft = {.has_name = false};
    TEXT(temporary, NAME_MAX + 1);
    text_add(&temporary, ".%s", name);
    const char *text = json_record_encode(record, JSON_C_TO_STRING_NOSLASHESCAPE, NULL);
    if (text == NULL)
        return -errno;
    CLEANUP_CLOSE int file = draft_open_named(&draft, folder, temporary.bytes, 0600);
    bool is_stored = file >= 0 && draft_write(file, text, strlen(text)) == 0 &&
                     draft_write(file, "\n", 1) == 0 &&
                     (fchown(file, vm->origin.owner, vm->origin.group) == 0 || errno == EPERM) &&
                     fchmod(file, vm->origin.mode) == 0 &&
                     draft_publish(&draft, file, name, true) == 0;
    draft_discard(&draft);
    return is_stored ? 0 : -errno;
}

bool vm_record_fail(const struct vm *vm, const char *name, int error, struct text *why)
{
    if (error == -EBADMSG)
        text_fail(why, CODE_FILE,
                  "%s/%s is damaged; repair it, or remove it to give up what it held",
                  vm->directory, name);
    else
        text_fail(why, code_of_errno(-error), "%s: cannot read %s: %s", vm->directory, name,
                  path_beneath_error_text(error));
    return false;
}

bool vm_read_record(const struct vm *vm, const char *name, struct json_object **record,
                    struct text *why)
{
    CLEANUP_CLOSE int file = vm_open(vm, name, O_RDONLY, 0);
    int result = json_record_read(file, VM_RECORD_BYTES_MAX, record);
    return result == 0 || result == -ENOENT || vm_record_fail(vm, name, result, why);
}

bool vm_write_record(const struct vm *vm, const char *name, struct json_object *record,
                     struct text *why)
{
    CLEANUP_CLOSE int folder = vm_open(vm, ".", O_RDONLY | O_DIRECTORY, 0);
    return (folder >= 0 && replace_record(vm, folder, name, record) == 0) || fail(vm, name, why);
}

bool vm_labels_write(const struct vm *vm, const struct vm_labels *labels, struct text *why)
{
    if (labels->is_newer) {
        text_fail(why, CODE_OTHER_RELEASE,
                  "%s/" VM_LABELS " was written by a later release; change it on an upgraded host",
                  vm->directory);
        return false;
    }
    CLEANUP_JSON struct json_object *record = json_object_new_object();
    bool has_autostart = labels->autostart.vm[0] != '\0';
    json_add_number(record, "version", VERSION);
    vm_labels_describe(labels, record);
    if (has_autostart) {
        struct json_object *autostart = describe_autostart(&labels->autostart, record);
        json_add_text(autostart, "vm", labels->autostart.vm);
        json_add_text(autostart, "host", labels->autostart.host);
    }
    if (labels->renamed_ms != 0)
        json_add_signed(record, "renamed_ms", labels->renamed_ms);
    // On a full volume, lifting a protection may be the way to free space.
    CLEANUP_CLOSE int folder = vm_open(vm, ".", O_RDONLY | O_DIRECTORY, 0);
    int result = folder >= 0 ? replace_record(vm, folder, VM_LABELS, record) : folder;
    errno = -result;
    return (folder >= 0 && full_volume_settle(folder, VM_LABELS, record, result) == 0) ||
           fail(vm, VM_LABELS, why);
}

// Locks of flock(2) are apart from those by which a VM is run or changed (vm_lock.c).
int vm_labels_lock(const struct vm *vm, struct text *why)
{
    int file = vm_open(vm, VM_LOCK, O_RDWR | O_CREAT, 0644);
    if (file >= 0 && TEMP_FAILURE_RETRY(flock(file, LOCK_EX)) == 0)
        return file;
    fail(vm, VM_LOCK, why);
    cleanup_close_descriptor(&file);
    return -1;
}

bool vm_check_no_template(const struct vm *vm, struct text *why)
{
    struct vm_labels labels;
    if (!vm_labels_read(vm, &labels, why))
        return false;
    if (labels.is_template)
        text_fail(why, CODE_TEMPLATE,
                  "%s is a template, which cannot be started or changed; clone it, or make it a VM "
                  "again with `lunvm template %s --off`",
                  vm->name, vm->name);
    return !labels.is_template;
}

bool vm_is_template(const char *directory)
{
    struct vm vm;
    struct vm_labels labels;
    TEXT(ignored, 1); // the VM's start then fails, and says why
    return vm_find(&vm, directory, &ignored) && vm_labels_read(&vm, &labels, &ignored) &&
           labels.is_template;
}
