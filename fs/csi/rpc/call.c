// SPDX-License-Identifier: Apache-2.0
#include "fs/csi/rpc/call.h"

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/escape.h"
#include "base/host/child.h"
#include "base/host/draft.h"
#include "base/memory.h"
#include "base/siphash.h"
#include "base/space/full_volume.h"

enum { WHY_BYTES = 1024, REPLY_BYTES_MAX = 256 << 20, NAMESPACE_FILE = 3 };
enum { LOCK_TRIES = 100, LOCK_PAUSE_US = 20000 };
// A call's process exits with this plus its gRPC status, which no other way to end does.
enum { EXIT_BASE = 32 };

bool csi_fail(struct text *why, grpc_status_code code, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    text_add_arguments(why, format, arguments);
    va_end(arguments);
    why->code = code;
    return false;
}

// After INTERNAL, Kubernetes would assume that the call has had no effect, and never undo it.
bool csi_fail_as(struct text *why, int error)
{
    why->code =
        full_volume_is_cause(error) ? GRPC_STATUS_RESOURCE_EXHAUSTED : GRPC_STATUS_UNAVAILABLE;
    return false;
}

bool csi_fail_errno(struct text *why, const char *format, ...)
{
    int error = errno;
    va_list arguments;
    va_start(arguments, format);
    text_add_arguments(why, format, arguments);
    va_end(arguments);
    text_add(why, ": %s", strerror(error));
    return csi_fail_as(why, error);
}

void csi_log(const char *format, ...)
{
    TEXT(line, 2 * WHY_BYTES);
    va_list arguments;
    va_start(arguments, format);
    text_add_arguments(&line, format, arguments);
    va_end(arguments);
    escape_fprintf(stderr, "lunfs-csi: %s\n", line.bytes);
}

// --- replies -------------------------------------------------------------------------------------

void *csi_new(const ProtobufCMessageDescriptor *descriptor)
{
    void *message = memory_new(descriptor->sizeof_message);
    protobuf_c_message_init(descriptor, message);
    return message;
}

void *csi_list_of(void *message)
{
    void **list = memory_new(sizeof(*list));
    *list = message;
    return list;
}

char *csi_text(const char *format, ...)
{
    char *text;
    va_list arguments;
    va_start(arguments, format);
    CHECK(vasprintf(&text, format, arguments) >= 0);
    va_end(arguments);
    return text;
}

Number *csi_number(int64_t value)
{
    Number *number = csi_new(&number__descriptor);
    number->value = value;
    return number;
}

Condition *csi_condition(const struct text *problem)
{
    Condition *condition = csi_new(&condition__descriptor);
    TEXT(valid, 4 * WHY_BYTES);
    condition->abnormal = problem->length > 0;
    escape_add(&valid, condition->abnormal ? problem->bytes : "healthy");
    condition->message = csi_text("%s", valid.bytes);
    return condition;
}

// --- programs and locks --------------------------------------------------------------------------

bool csi_run(const char *const *arguments, int status_max, struct text *why)
{
    const struct child_options options = {.input = CHILD_NOTHING,
                                          .output = CHILD_NOTHING,
                                          .errors = CHILD_CAPTURED,
                                          .death_signal = SIGKILL};
    CLEANUP_CHILD struct child child;
    if (child_start(&child, arguments, &options) != 0)
        return csi_fail_errno(why, "cannot run %s on the host", arguments[0]);
    child_wait(&child, CHILD_NO_LIMIT);
    if (child.status >= 0 && child.status <= status_max)
        return true;
    text_add(why, "%s has failed with status %d: ", arguments[0], child.status);
    child_add_errors(&child, "", why);
    return csi_fail_as(why, EIO);
}

// Drivers of different releases must agree on this.
int64_t csi_lock_byte(const char *name)
{
    return (int64_t)(siphash24((const uint8_t[16]){0}, name, strlen(name)) >> 3);
}

int csi_lock_try(int file, int64_t byte, short type)
{
    struct flock lock = {.l_type = type, .l_whence = SEEK_SET, .l_start = byte, .l_len = 1};
    return fcntl(file, F_SETLK, &lock) == 0 ? 0 : errno == EACCES ? -EAGAIN : -errno;
}

bool csi_lock(int file, const char *name, short type, struct text *why)
{
    for (unsigned try = 0; try < LOCK_TRIES; try++) {
        int result = csi_lock_try(file, csi_lock_byte(name), type);
        if (result != -EAGAIN)
            return result == 0 || csi_fail_errno(why, "cannot lock %s", name);
        usleep(LOCK_PAUSE_US);
    }
    return csi_fail(why, GRPC_STATUS_ABORTED, "another call is working on %s", name);
}

// --- the process of a call -----------------------------------------------------------------------

static bool perform(const struct csi_driver *driver, const struct csi_method *method,
                    struct rpc_bytes request, struct text *why)
{
    const struct csi_call call = {
        driver, protobuf_c_message_unpack(method->request, NULL, request.length, request.bytes),
        csi_new(method->reply), why};
    if (call.request == NULL)
        return csi_fail(why, GRPC_STATUS_INVALID_ARGUMENT, "the request cannot be decoded");
    if (driver->mount_namespace >= 0 && setns(NAMESPACE_FILE, CLONE_NEWNS) != 0)
        return csi_fail_errno(why, "cannot enter the host's mount namespace");
    umask(022);
    if (!method->run(&call))
        return false;
    uint8_t *reply = memory_new(protobuf_c_message_get_packed_size(call.reply) + 1);
    return draft_write(STDOUT_FILENO, reply, protobuf_c_message_pack(call.reply, reply)) == 0 ||
           csi_fail_errno(why, "cannot pass on the reply");
}

// Its output is the reply, or the message.
static int run_as_child(const struct csi_driver *driver, const struct csi_method *method,
                        struct rpc_bytes request)
{
    TEXT(why, WHY_BYTES);
    if (perform(driver, method, request, &why))
        return EXIT_BASE;
    CHECK(why.code != GRPC_STATUS_OK);
    csi_log("%s: %s", strrchr(method->name, '/') + 1, why.bytes);
    draft_write(STDOUT_FILENO, why.bytes, why.length);
    return EXIT_BASE + why.code;
}

bool csi_call_run(const void *context, const char *name, struct rpc_bytes request,
                  struct rpc_bytes *reply, struct text *why)
{
    const struct csi_driver *driver = context;
    const struct csi_method *method = driver->methods;
    const struct child_options options = {
        .output = CHILD_CAPTURED,
        .files = {driver->mount_namespace >= 0 ? driver->mount_namespace : 0},
        .closes_files = true,
        .death_signal = SIGKILL};
    while (method->name != NULL && strcmp(method->name, name) != 0)
        method++;
    if (method->name == NULL)
        return csi_fail(why, GRPC_STATUS_UNIMPLEMENTED, "lunfs-csi does not have this call");
    CLEANUP_CHILD struct child child;
    if ((errno = -child_fork(&child, &options)) != 0)
        return csi_fail_errno(why, "cannot start a process");
    if (child.pid == 0)
        _exit(run_as_child(driver, method, request));
    child_wait(&child, CHILD_NO_LIMIT);
    if (child.status < EXIT_BASE || child.status > EXIT_BASE + GRPC_STATUS_UNAUTHENTICATED)
        return csi_fail(why, GRPC_STATUS_UNAVAILABLE,
                        "the call has ended with status %d, signal %d", child.status, child.signal);
    reply->bytes = child_read(child.output, REPLY_BYTES_MAX, &reply->length);
    why->code = child.status - EXIT_BASE;
    if (why->code != GRPC_STATUS_OK)
        escape_add(why, reply->bytes);
    return why->code == GRPC_STATUS_OK;
}
