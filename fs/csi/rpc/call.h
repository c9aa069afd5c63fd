// SPDX-License-Identifier: Apache-2.0
// One call of the driver. Each runs in a process of its own, in the host's mount namespace, so
// nothing outlives it: its memory, descriptors and locks end with that process, and are not freed
// one by one.
//
// Throughout fs/csi, a function that returns false has put a sentence into `why`, with the gRPC
// status as its code.
#pragma once

#include <grpc/status.h>
#include <stdint.h>

#include "base/text.h"
#include "fs/csi/rpc/messages.pb-c.h"
#include "fs/csi/rpc/server.h"

#define CSI_DRIVER_NAME "csi.lunfs"

struct csi_driver {
    const struct csi_method *methods; // up to one without a name
    int mount_namespace;              // -1: our own
    const char *node_name, *socket;
    const char *registration; // where kubelet finds it; NULL for a controller
};

struct csi_call {
    const struct csi_driver *driver;
    const void *request;
    void *reply; // empty
    struct text *why;
};

struct csi_method {
    const char *name;
    const ProtobufCMessageDescriptor *request, *reply;
    bool (*run)(const struct csi_call *call);
};

// Its context is a struct csi_driver.
rpc_handler csi_call_run;

// --- within a call -------------------------------------------------------------------------------

// These return false.
bool csi_fail(struct text *why, grpc_status_code code, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
// Adds the text of errno, and takes the status from it.
bool csi_fail_errno(struct text *why, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
// For a sentence that another module has put into `why`.
bool csi_fail_as(struct text *why, int error);

void csi_log(const char *format, ...) __attribute__((format(printf, 1, 2)));

// For replies: an empty message, a list of one message, and a text.
void *csi_new(const ProtobufCMessageDescriptor *descriptor);
void *csi_list_of(void *message);
char *csi_text(const char *format, ...) __attribute__((format(printf, 1, 2)));
Number *csi_number(int64_t value);
Condition *csi_condition(const struct text *problem); // normal if that is empty

// Runs a program of the host, whose exit status may be up to `status_max`. It dies with the call.
bool csi_run(const char *const *arguments, int status_max, struct text *why);

// The locks of a file are its bytes. This is the byte for a name.
int64_t csi_lock_byte(const char *name);
// 0, or -errno; -EAGAIN if another call has it.
int csi_lock_try(int file, int64_t byte, short type);
// Waits a moment for another call, and then fails with ABORTED.
bool csi_lock(int file, const char *name, short type, struct text *why);
