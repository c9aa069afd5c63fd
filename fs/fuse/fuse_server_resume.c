// SPDX-License-Identifier: Apache-2.0
// Gives each file that the kernel still has open a handle in this worker, before any request is
// served. fs/operations/resume.h decides which of them continue; the others get a handle without a
// file, which answers EIO.
#include "fs/fuse/fuse_server_request.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/error.h"
#include "base/memory.h"
#include "fs/changes/change_repeat.h"
#include "fs/fuse/fuse_held_locks.h"
#include "fs/volume/volume.h"

enum { INODES_AT_ONCE = 64 };

struct group;

struct resumption {
    struct fuse_server *server;
    struct fuse_file_record **records; // sorted by inode
    size_t count, next, lost_count;
    void (*visit)(struct resumption *resumption, struct group *group); // in the present pass
    unsigned running;
    struct wait_queue ended;
};

// The descriptors of one inode.
struct group {
    struct fuse_server *server;
    struct fuse_file_record **records;
    struct resume_file *files;
    size_t count;
};

// --- locks ---------------------------------------------------------------------------------------

static bool retake_locks(void *context)
{
    struct group *group = context;
    return fuse_server_retake_inode_locks(group->server, group->records[0]->resume.inode);
}

static bool note_lock(void *context, const struct range_lock *lock)
{
    struct group *group = context;
    for (size_t i = 0; i < group->count; i++) {
        if (group->records[i]->id != lock->handle)
            continue;
        group->files[i].has_locks = true;
        group->files[i].has_exclusive_lock |= lock->is_exclusive;
    }
    return true;
}

// --- one inode -----------------------------------------------------------------------------------

static void describe(struct fuse_server *server, struct fuse_file_record *record,
                     struct resume_file *file)
{
    file->record = &record->resume;
    if (record->receipt_table != 0)
        file->receipts = &server->state->receipt_tables[record->receipt_table - 1];
    if (++record->attempts > FUSE_STATE_ATTEMPTS_MAX)
        file->why_lost = "several workers exited while reopening it";
    if (record->has_unrecorded_locks) {
        file->has_locks = true;
        file->why_lost = "this node held more locks than it can record";
    }
}

static void adopt(struct fuse_server *server, struct fuse_file_record *record,
                  const struct resume_file *file)
{
    struct attributes now;
    struct fuse_handle *handle = fuse_handle_from_record(server, record, file->file);
    record->attempts = 0;
    server->has_unrestored |= file->file == NULL || file->awaits_locks;
    if (file->file == NULL)
        return;
    if (file->receipts != NULL) {
        server->uses_receipt_table[record->receipt_table - 1] = true;
        handle->has_tried_receipts = true;
        handle->has_receipts = server->volume->journal != NULL;
    }
    handle->awaits_locks = file->awaits_locks;
    if (file->awaits_locks && file->has_locks)
        log_notice(server->volume->log,
                   "inode %llu: an open descriptor waits until a reader has released its lock",
                   (unsigned long long)handle->inode);
    fuse_server_note_locks(server, handle, file->has_locks);
    handle->may_have_old_pages = !file->has_locks || file->may_have_missed_writes;
    handle->old_pages_ctime_ns = record->left_ctime_ns;
    record->left_ctime_ns = 0;
    if (operation_get_attributes(server->volume, handle->inode, &now) == 0)
        fuse_handle_note_opened(server, handle, &now);
}

static struct resume_inode describe_inode(struct group *group)
{
    struct fuse_server *server = group->server;
    fuse_held_locks_visit(server->held_locks, group->records[0]->resume.inode, note_lock, group);
    return (struct resume_inode){.files = group->files,
                                 .count = group->count,
                                 .history = &server->state->views,
                                 .can_await_locks = true,
                                 .retake_locks = retake_locks,
                                 .context = group};
}

// It changes no inode, which the repetition would take for another node's doing.
static void regain_exclusive_locks(struct resumption *resumption, struct group *group)
{
    struct fuse_server *server = resumption->server;
    if (!fuse_held_locks_has_exclusive(server->held_locks, group->records[0]->resume.inode))
        return;
    for (size_t i = 0; i < group->count; i++)
        group->files[i].record = &group->records[i]->resume;
    const struct resume_inode inode = describe_inode(group);
    if (!operation_regain_locks(server->volume, &inode) && volume_may_continue(server->volume))
        server->state->changes.has_lost_lock = true;
}

static void resume_group(struct resumption *resumption, struct group *group)
{
    struct fuse_server *server = group->server;
    for (size_t i = 0; i < group->count; i++)
        describe(server, group->records[i], &group->files[i]);
    const struct resume_inode inode = describe_inode(group);
    operation_resume(server->volume, &inode);
    // The descriptors of an inode go together, and losing one erases evidence against the others.
    // So all are flagged first, in case this worker is killed, and all are lost before any wait.
    bool is_decided = volume_may_continue(server->volume);
    for (size_t i = 0; i < group->count && is_decided; i++) {
        if (group->files[i].file == NULL)
            atomic_store(&group->records[i]->resume.has_volatile_changes, 1);
    }
    for (size_t i = 0; i < group->count && is_decided; i++) {
        if (group->files[i].file != NULL)
            continue;
        group->records[i]->receipt_table = 0;
        fuse_server_lose_record(server, group->records[i], group->files[i].why_lost);
        resumption->lost_count++;
    }
    for (size_t i = 0; i < group->count; i++)
        adopt(server, group->records[i], &group->files[i]);
}

// --- all of them ---------------------------------------------------------------------------------

static void visit_groups(void *argument)
{
    struct resumption *resumption = argument;
    for (size_t done = 0; resumption->next < resumption->count; done++) {
        struct group group = {resumption->server, &resumption->records[resumption->next], NULL, 1};
        while (resumption->next + group.count < resumption->count &&
               group.records[group.count]->resume.inode == group.records[0]->resume.inode)
            group.count++;
        resumption->next += group.count;
        group.files = memory_new(group.count * sizeof(*group.files));
        resumption->visit(resumption, &group);
        free(group.files);
        coroutine_pause_in_loop(resumption->server->volume->scheduler, done);
    }
    resumption->running--;
    wait_queue_wake_all(resumption->server->volume->scheduler, &resumption->ended);
}

static int compare_inode(const void *a, const void *b)
{
    uint64_t first = (*(struct fuse_file_record *const *)a)->resume.inode;
    uint64_t second = (*(struct fuse_file_record *const *)b)->resume.inode;
    return (first > second) - (first < second);
}

static void list_records(struct resumption *resumption)
{
    struct fuse_server *server = resumption->server;
    uint32_t count = fuse_state_count(&server->state->file_count, FUSE_STATE_FILES);
    resumption->records = memory_new((count + 1) * sizeof(struct fuse_file_record *));
    for (uint32_t i = 0; i < count; i++) {
        struct fuse_file_record *record = &server->state->files[i];
        if (record->state == FUSE_FILE_OPEN) {
            resumption->records[resumption->count++] = record;
        } else if (record->state == FUSE_FILE_LOST) {
            record->receipt_table = 0;
            fuse_handle_from_record(server, record, NULL)->was_lost_before = true;
        }
    }
    qsort(resumption->records, resumption->count, sizeof(struct fuse_file_record *), compare_inode);
}

static void run_pass(struct resumption *resumption,
                     void (*visit)(struct resumption *resumption, struct group *group))
{
    struct scheduler *scheduler = resumption->server->volume->scheduler;
    resumption->visit = visit;
    resumption->next = 0;
    for (; resumption->running < MIN(resumption->count, INODES_AT_ONCE); resumption->running++)
        coroutine_start(scheduler, "resume files", visit_groups, resumption);
    while (resumption->running > 0)
        wait_queue_wait(scheduler, &resumption->ended);
}

// Changes are repeated under the exclusive locks that they may have been made under, or not at all.
static int repeat_changes(struct resumption *resumption)
{
    struct fuse_server *server = resumption->server;
    struct intent_log *log = &server->state->changes;
    struct change_repetition changes;
    if (log->head != log->tail)
        run_pass(resumption, regain_exclusive_locks);
    int result = change_repeat_all(server->volume, log, &changes);
    if (result == 0 && changes.repeated_count + changes.lost_count > 0)
        log_notice(server->volume->log, "uncommitted changes: %u repeated, %u lost",
                   changes.repeated_count, changes.lost_count);
    return result;
}

int fuse_server_resume(struct fuse_server *server)
{
    struct resumption resumption = {.server = server};
    struct volume *volume = server->volume;
    if (server->state->changes_serial < server->state->file_serial)
        intent_log_reset(&server->state->changes, 0);
    server->is_successor = true;
    server->marker_unique = fuse_state_next_serial(server->state) * 2 + 1;
    wait_queue_init(&resumption.ended);
    list_records(&resumption);
    int result = repeat_changes(&resumption);
    if (result == 0)
        run_pass(&resumption, resume_group);
    free(resumption.records);
    if (result != 0)
        return result;
    result = volume_check_gate(volume);
    if (result != 0 && result != -EAGAIN)
        return result;
    held_pool_forget_earlier(&server->held_pool);
    log_notice(volume->log, "open descriptors: %zu continue, %zu lost",
               resumption.count - resumption.lost_count, resumption.lost_count);
    return 0;
}
