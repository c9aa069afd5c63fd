// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/status/run_record.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <time.h>

#include "base/cleanup.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/protocol/file_identity.h"
#include "hypervisor/vm/vm_glance.h"

#define RUN       VM_RUN_ATTRIBUTE
#define CRASHES   "user.lunvm.crashes"
#define PROTECTED VM_PROTECTED_ATTRIBUTE

enum { VALUE_BYTES = 1024, LOCK_MODE = S_IRUSR | S_IWUSR | S_IRGRP | S_IROTH };

static const char *const end_names[] = {[RUN_STOPPED] = "stopped",
                                        [RUN_OPEN] = "open",
                                        [RUN_CRASHED] = "crashed",
                                        [RUN_PANICKED] = "panicked",
                                        [RUN_WATCHDOG] = "watchdog"};

const char *const run_actor_names[RUN_ACTORS] = {"", "guest", "user", "ha", "host"};

enum run_actor run_actor_parse(const char *name)
{
    for (enum run_actor actor = 0; name != NULL && actor < RUN_ACTORS; actor++) {
        if (strcmp(name, run_actor_names[actor]) == 0)
            return actor;
    }
    return RUN_BY_UNKNOWN;
}

// `value` is zeroed, and stays so if there is none. False if that cannot be told.
static bool read_value(const struct vm *vm, const char *name, char value[VALUE_BYTES])
{
    const struct peek_answer *seen = vm_glance_find(vm, PEEK_ATTRIBUTE, VM_LOCK, name);
    if (seen != NULL) {
        vm_glance_copy(seen, value, VALUE_BYTES);
        return true;
    }
    CLEANUP_CLOSE int file = vm_open(vm, VM_LOCK, O_RDONLY, 0);
    return (file >= 0 && fgetxattr(file, name, value, VALUE_BYTES - 1) >= 0) || errno == ENOENT ||
           errno == ENODATA || errno == EOPNOTSUPP;
}

// Each value names the VM's directory, so a copy made with `cp -a` does not inherit it.
static struct json_object *load_if_known(const struct vm *vm, const char *name, bool *is_known)
{
    char value[VALUE_BYTES] = "";
    bool is_read = read_value(vm, name, value);
    CLEANUP_JSON struct json_object *object = json_tokener_parse(value);
    *is_known = is_read && (*value == '\0' || object != NULL);
    return json_number(object, "inode") == vm->inode ? json_object_get(object) : NULL;
}

static struct json_object *load(const struct vm *vm, const char *name)
{
    bool is_known;
    return load_if_known(vm, name, &is_known);
}

// Releases `object`. NULL removes the attribute.
static void store(const struct vm *vm, const char *name, struct json_object *object)
{
    CLEANUP_CLOSE int file = vm_open(vm, VM_LOCK, O_RDWR | (object != NULL ? O_CREAT : 0),
                                     object != NULL ? LOCK_MODE : 0);
    if (file >= 0 && object != NULL) {
        json_add_number(object, "inode", vm->inode);
        const char *value = json_record_encode(object, JSON_C_TO_STRING_PLAIN, NULL);
        if (value != NULL && fsetxattr(file, name, value, strlen(value), 0) == 0)
            fsync(file);
    } else if (file >= 0 && fremovexattr(file, name) == 0) {
        fsync(file);
    }
    json_object_put(object);
}

// --- the last run --------------------------------------------------------------------------------

bool run_record_read(const struct vm *vm, struct run_record *record)
{
    bool is_known;
    struct json_object *object = load_if_known(vm, RUN, &is_known);
    *record = (struct run_record){.end = RUN_STOPPED};
    for (size_t i = 0; i < sizeof(end_names) / sizeof(end_names[0]); i++) {
        if (strcmp(json_text(object, "end"), end_names[i]) == 0)
            record->end = (enum run_end)i;
    }
    record->by = run_actor_parse(json_text(object, "by"));
    record->since_s = json_signed(object, "since");
    text_copy(record->node, sizeof(record->node), json_text(object, "node"));
    text_copy(record->group, sizeof(record->group), json_text(object, "group"));
    text_copy(record->reason, sizeof(record->reason), json_text(object, "reason"));
    json_object_put(object);
    return is_known;
}

static void write_run(const struct vm *vm, const struct vm_runner *runner, enum run_end end,
                      enum run_actor by, const char *reason)
{
    struct json_object *object = json_object_new_object();
    json_add_text(object, "end", end_names[end]);
    json_add_text(object, "by", run_actor_names[by]);
    json_add_number(object, "since", (uint64_t)time(NULL));
    json_add_text(object, "node", runner->node);
    json_add_text(object, "group", runner->group);
    json_add_text(object, "reason", reason);
    store(vm, RUN, object);
}

void run_record_begin(const struct vm *vm, const struct vm_runner *runner)
{
    write_run(vm, runner, RUN_OPEN, RUN_BY_UNKNOWN, "");
}

void run_record_reopen(const struct vm *vm, const struct vm_runner *runner)
{
    struct run_record record;
    run_record_read(vm, &record);
    if (record.end != RUN_OPEN || strcmp(record.group, runner->group) != 0)
        run_record_begin(vm, runner);
}

void run_record_end(const struct vm *vm, const struct vm_runner *runner, enum run_end end,
                    enum run_actor by, const char *reason)
{
    struct run_record record;
    run_record_read(vm, &record);
    if (strcmp(record.group, runner->group) == 0)
        write_run(vm, runner, end, by, reason);
}

void run_record_acknowledge(const struct vm *vm)
{
    store(vm, RUN, NULL);
}

// --- crashes -------------------------------------------------------------------------------------

unsigned run_record_count_crash(const struct vm *vm, int64_t period_s)
{
    struct json_object *before = load(vm, CRASHES), *after = json_object_new_object();
    struct json_object *old = json_object_object_get(before, "times");
    struct json_object *times = json_add_array(after, "times");
    int64_t now_s = time(NULL);
    size_t count = json_length(old);
    for (size_t i = count >= RUN_CRASHES_MAX ? count - RUN_CRASHES_MAX + 1 : 0; i < count; i++) {
        int64_t time_s = json_object_get_int64(json_object_array_get_idx(old, i));
        if (time_s > now_s - period_s)
            json_object_array_add(times, json_object_new_int64(time_s));
    }
    json_object_array_add(times, json_object_new_int64(now_s));
    unsigned recent = (unsigned)json_object_array_length(times);
    json_object_put(before);
    store(vm, CRASHES, after);
    return recent;
}

void run_record_forget_crashes(const struct vm *vm)
{
    store(vm, CRASHES, NULL);
}

// --- protection ----------------------------------------------------------------------------------

// A replica's directory can have the same inode number on its own volume, but not the same birth
// time. Empty if it cannot be read.
static void identify(const struct vm *vm, struct text *text)
{
    struct file_identity identity;
    CLEANUP_CLOSE int directory = open(vm->directory, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (directory >= 0 && file_identity_read(directory, &identity) == 0)
        file_identity_to_text(&identity, text);
}

// The mark of release 8e960478 has only the inode number.
bool run_record_is_protected(const struct vm *vm)
{
    CLEANUP_JSON struct json_object *mark = load(vm, PROTECTED);
    const char *marked = json_text(mark, "directory");
    TEXT(own, FILE_IDENTITY_TEXT_BYTES);
    if (*marked != '\0')
        identify(vm, &own);
    return mark != NULL && (own.length == 0 || file_identity_texts_may_match(marked, own.bytes));
}

void run_record_set_protected(const struct vm *vm, bool is_protected)
{
    CLEANUP_JSON struct json_object *old = load(vm, PROTECTED);
    TEXT(own, FILE_IDENTITY_TEXT_BYTES);
    if (!is_protected) {
        if (old != NULL)
            store(vm, PROTECTED, NULL);
        return;
    }
    identify(vm, &own);
    if (old != NULL && strcmp(json_text(old, "directory"), own.bytes) == 0)
        return;
    struct json_object *mark = json_object_new_object();
    json_add_text(mark, "directory", own.bytes);
    store(vm, PROTECTED, mark);
}
