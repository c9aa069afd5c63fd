// SPDX-License-Identifier: Apache-2.0
#include "fs/control/status_holders.h"

#include <fcntl.h>
#include <stdlib.h>

#include "base/cleanup.h"
#include "base/json.h"
#include "base/memory.h"
#include "fs/control/status.h"
#include "fs/export/export.h"
#include "fs/fuse/fuse_server.h"
#include "fs/locks/dlm_service.h"
#include "fs/locks/lock_types.h"
#include "fs/query/process_usage.h"
#include "fs/volume/volume.h"

// Of one answer: the metadata thread must not be held up.
enum { HANDLES_MAX = 5000, LOCKS_MAX = 5000, FILE_LOCKS_MAX = 64, PROCESSES_MAX = 1024 };

struct open_handle {
    uint64_t inode;
    bool is_writable;
};

// All ranges that a process has of a file, as one: QEMU alone locks half a dozen bytes of an image.
struct file_lock {
    uint32_t pid;
    bool is_flock, is_exclusive;
};

struct holders {
    struct json_object *exports;
    struct open_handle handles[HANDLES_MAX];
    struct file_lock locks[FILE_LOCKS_MAX]; // of one file
    struct process_usage processes[PROCESSES_MAX];
    size_t handle_count, lock_count, process_count;
    bool is_truncated;
};

static void note_process(struct holders *holders, uint32_t pid)
{
    for (size_t i = 0; i < holders->process_count; i++) {
        if (holders->processes[i].pid == pid)
            return;
    }
    if (pid != 0 && holders->process_count < PROCESSES_MAX)
        holders->processes[holders->process_count++].pid = pid;
}

static void add_export(void *context, const struct export_status *status)
{
    struct holders *holders = context;
    const struct export_options *options = status->options;
    struct json_object *row = json_object_new_object();
    if ((options->inode & EXPORT_DEVICE) == 0)
        json_add_number(row, "inode", options->inode);
    json_add_text(row, "file", options->file);
    if (options->claim[0] != '\0')
        json_add_text(row, "claim", options->claim);
    json_add_flag(row, "read_only", options->is_read_only);
    json_add_flag(row, "owner", status->ownership == EXPORT_OWNER);
    json_add_text(row, "while_locked", options->lock);
    json_add_number(row, "pid", status->client_pid);
    json_object_array_add(holders->exports, row);
    note_process(holders, status->client_pid);
}

static void note_handle(void *context, uint64_t inode, int flags)
{
    struct holders *holders = context;
    if (holders->handle_count == HANDLES_MAX)
        holders->is_truncated = true;
    else
        holders->handles[holders->handle_count++] =
            (struct open_handle){inode, (flags & O_ACCMODE) != O_RDONLY};
}

// By inode, the writable ones first.
static int compare_handles(const void *a, const void *b)
{
    const struct open_handle *first = a, *second = b;
    if (first->inode != second->inode)
        return first->inode < second->inode ? -1 : 1;
    return second->is_writable - first->is_writable;
}

static void note_lock(void *context, const struct dlm_lock_info *info)
{
    struct holders *holders = context;
    if (!info->is_range || info->is_master || info->requested != DLM_MODE_NONE)
        return;
    const struct file_lock found = {info->range.pid, info->range.space == DLM_RANGE_FLOCK,
                                    info->range.type == DLM_RANGE_EXCLUSIVE};
    for (size_t i = 0; i < holders->lock_count; i++) {
        struct file_lock *lock = &holders->locks[i];
        if (lock->pid == found.pid && lock->is_flock == found.is_flock) {
            lock->is_exclusive = lock->is_exclusive || found.is_exclusive;
            return;
        }
    }
    if (holders->lock_count == FILE_LOCKS_MAX)
        holders->is_truncated = true;
    else
        holders->locks[holders->lock_count++] = found;
}

static void add_locks(struct holders *holders, struct dlm_service *locks, uint64_t inode,
                      struct json_object *rows)
{
    holders->lock_count = 0;
    if (json_object_array_length(rows) >= LOCKS_MAX)
        holders->is_truncated = true;
    else
        dlm_core_visit_name(dlm_service_core(locks), lock_name_ranges(inode), note_lock, holders);
    for (size_t i = 0; i < holders->lock_count; i++) {
        const struct file_lock *lock = &holders->locks[i];
        struct json_object *row = json_append_object(rows);
        json_add_number(row, "inode", inode);
        json_add_text(row, "kind", lock->is_flock ? "flock" : "fcntl");
        json_add_flag(row, "exclusive", lock->is_exclusive);
        json_add_number(row, "pid", lock->pid);
        note_process(holders, lock->pid);
    }
}

static void add_files(struct holders *holders, struct status_source *source,
                      struct json_object *result)
{
    struct scheduler *scheduler = source->volume->scheduler;
    struct json_object *files = json_object_new_array(), *locks = json_object_new_array();
    for (uint32_t step = 0; source->fuse != NULL &&
                            fuse_server_visit_files_step(source->fuse, step, note_handle, holders);
         step++)
        coroutine_pause_in_loop(scheduler, step);
    qsort(holders->handles, holders->handle_count, sizeof(*holders->handles), compare_handles);
    for (size_t i = 0; i < holders->handle_count; i++) {
        const struct open_handle *handle = &holders->handles[i];
        if (i > 0 && handle->inode == holders->handles[i - 1].inode)
            continue;
        struct json_object *row = json_append_object(files);
        json_add_number(row, "inode", handle->inode);
        json_add_flag(row, "writable", handle->is_writable);
        add_locks(holders, source->locks, handle->inode, locks);
        coroutine_pause_in_loop(scheduler, json_object_array_length(files));
    }
    json_object_object_add(result, "files", files);
    json_object_object_add(result, "file_locks", locks);
}

static void add_processes(const struct holders *holders, struct json_object *result)
{
    struct json_object *rows = json_object_new_array();
    for (size_t i = 0; i < holders->process_count; i++) {
        const struct process_usage *process = &holders->processes[i];
        if (!process->is_known)
            continue;
        struct json_object *row = json_append_object(rows);
        json_add_number(row, "pid", process->pid);
        json_add_text(row, "command", process->command);
        json_add_text(row, "guest", process->guest);
        if (process->guest_pid != 0)
            json_add_number(row, "guest_pid", process->guest_pid);
        json_add_number(row, "cpu_ms", process->cpu_ms);
        json_add_number(row, "memory_bytes", process->memory_bytes);
    }
    json_object_object_add(result, "processes", rows);
}

void status_holders_add(struct status_source *source, struct process_reader *reader,
                        struct json_object *result)
{
    CLEANUP_FREE struct holders *holders = memory_new(sizeof(*holders));
    holders->exports = json_object_new_array();
    json_add_text(result, "mount", source->directory);
    if (source->exports != NULL)
        exports_visit(source->exports, add_export, holders);
    json_object_object_add(result, "exports", holders->exports);
    add_files(holders, source, result);
    process_reader_read(reader, holders->processes, holders->process_count);
    add_processes(holders, result);
    json_add_flag(result, "truncated", holders->is_truncated);
}
