// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/files/vm_tolerance.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/param.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/vm_glance.h"
#include "hypervisor/vm/vm_labels.h"

enum { VERSION = 1, FILE_BYTES = 4096 };

static bool decode(const struct vm *vm, const char *bytes, size_t length, struct vm_tolerance *wish,
                   struct text *why)
{
    if (length == 0) // see clear
        return true;
    CLEANUP_JSON struct json_object *record = json_record_decode(bytes, length);
    if (record == NULL)
        return vm_record_fail(vm, VM_TOLERANCE, -EBADMSG, why);
    const char *host = json_string(record, "standby");
    uint64_t timeout_ms = json_number(record, "timeout_ms");
    wish->is_enabled = json_flag(record, "enabled");
    text_copy(wish->host, sizeof(wish->host), host != NULL ? host : "");
    if (timeout_ms >= TOLERANCE_TIMEOUT_MS_MIN && timeout_ms <= TOLERANCE_TIMEOUT_MS_MAX)
        wish->timeout_ms = timeout_ms;
    wish->compresses = json_flag(record, "compress");
    wish->is_newer = json_number(record, "version") > VERSION;
    return true;
}

bool vm_tolerance_read(const struct vm *vm, struct vm_tolerance *wish, struct text *why)
{
    char bytes[FILE_BYTES];
    const struct peek_answer *seen = vm_glance_find(vm, PEEK_CONTENT, VM_TOLERANCE, "");
    *wish = (struct vm_tolerance){.timeout_ms = TOLERANCE_TIMEOUT_MS};
    if (seen != NULL)
        return decode(vm, seen->bytes, seen->length, wish, why);
    CLEANUP_CLOSE int file = vm_open(vm, VM_TOLERANCE, O_RDONLY, 0);
    if (file == -ENOENT)
        return true;
    ssize_t count = file >= 0 ? read(file, bytes, sizeof(bytes)) : -1;
    if (count < 0) {
        text_fail(why, code_of_errno(errno), "%s/" VM_TOLERANCE ": %s", vm->directory,
                  path_beneath_error_text(-errno));
        return false;
    }
    return decode(vm, bytes, (size_t)count, wish, why);
}

bool vm_tolerance_may_be_enabled(const struct vm *vm)
{
    struct vm_tolerance wish;
    TEXT(ignored, 1); // a doubt counts as enabled
    return !vm_tolerance_read(vm, &wish, &ignored) || wish.is_enabled;
}

// On a full volume an empty file says the same, so fault tolerance can always be disabled.
static bool clear(const struct vm *vm)
{
    CLEANUP_CLOSE int file = vm_open(vm, VM_TOLERANCE, O_WRONLY, 0);
    return file >= 0 && ftruncate(file, 0) == 0 && fsync(file) == 0;
}

bool vm_tolerance_write(const struct vm *vm, const struct vm_tolerance *wish, struct text *why)
{
    struct vm_tolerance old;
    if (!vm_tolerance_read(vm, &old, why))
        return false;
    if (old.is_newer) {
        text_fail(why, CODE_OTHER_RELEASE,
                  "%s/" VM_TOLERANCE
                  " was written by a later release; change it on an upgraded host",
                  vm->directory);
        return false;
    }
    if (vm_tolerance_is_same(&old, wish))
        return true;
    CLEANUP_JSON struct json_object *record = json_object_new_object();
    json_add_number(record, "version", VERSION);
    json_add_flag(record, "enabled", wish->is_enabled);
    json_add_text(record, "standby", wish->host[0] != '\0' ? wish->host : NULL);
    json_add_number(record, "timeout_ms", wish->timeout_ms);
    json_add_flag(record, "compress", wish->compresses);
    return vm_write_record(vm, VM_TOLERANCE, record, why) ||
           (!wish->is_enabled && why->code == CODE_VOLUME_FULL && clear(vm));
}

bool vm_tolerance_is_same(const struct vm_tolerance *one, const struct vm_tolerance *other)
{
    return one->is_enabled == other->is_enabled && strcmp(one->host, other->host) == 0 &&
           one->timeout_ms == other->timeout_ms && one->compresses == other->compresses;
}

uint64_t vm_standby_bytes(const struct vm *vm)
{
    return MAX(vm->machine.memory_bytes, vm->machine.memory_max_bytes);
}
