// SPDX-License-Identifier: Apache-2.0
// READ and WRITE requests that an I/O thread hands to an asynchronous engine (rule P2). Such a
// request is kept in a slot of the mount's state, because the thread's buffer takes the next one.
// The engine's thread answers it, or forwards it to the metadata thread. Engines start on demand.
#pragma once

#include <fuse3/fuse_lowlevel.h>
#include <stdbool.h>

#include "fs/volume/request_wait.h"

struct fuse_async;
struct fuse_server;
struct fuse_server_counters;
struct lane_range;

struct fuse_async *fuse_async_new(struct fuse_server *server);
// When no I/O thread runs any more: waits until every transfer is answered or forwarded.
void fuse_async_stop(struct fuse_async *async);
// After fuse_async_stop, or if no request was served. NULL is allowed.
void fuse_async_free(struct fuse_async *async);

// I/O thread: takes the request that it dispatches, a direct read or a plain write of `data`.
// False: nothing was done, and the thread must serve it.
bool fuse_async_submit(struct fuse_async *async, fuse_req_t fuse, const struct fuse_file_info *info,
                       const struct lane_range *range, const void *data);

// Any thread: adds what the engines have served.
void fuse_async_add_counters(const struct fuse_async *async, struct fuse_server_counters *sum);
// Metadata thread: each request that an engine has.
void fuse_async_visit_waits(struct fuse_async *async, uint64_t boot_ns, request_wait_visit *visit,
                            void *context);
