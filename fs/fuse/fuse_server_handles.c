// SPDX-License-Identifier: Apache-2.0
// Open files of the mount, and their records in the state that outlives the worker.
//
// A change that is acknowledged through a descriptor must survive the worker, or the descriptor
// must not (rule 55). So each change is committed, or has a write-intent record, before it is
// answered. There are two exceptions, for which the record says has_volatile_changes until the next
// commit: a young descriptor (fuse_server_deadlines.c), and the pages of a mapping without a lock.
#include "fs/fuse/fuse_server_request.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/memory.h"
#include "fs/files/open_file.h"
#include "fs/fuse/fuse_clone_group.h"
#include "fs/fuse/fuse_held_locks.h"
#include "fs/operations/claim_request.h"
#include "fs/volume/volume.h"

static const uint64_t sweep_period_ns = 500000000;

enum { SWEEP_HANDLES_PER_TURN = 4096 };

static bool is_writable(const struct fuse_handle *handle)
{
    return (handle->flags & O_ACCMODE) != O_RDONLY;
}

// --- what is committed ---------------------------------------------------------------------------

// A lane that sets the flag after this has only made it pessimistic until the next sweep.
void fuse_handle_note_commit(struct fuse_server *server, struct fuse_handle *handle)
{
    _Atomic uint32_t *flag = &handle->record->resume.has_volatile_changes;
    if (handle->file != NULL && atomic_load(flag) != 0 && volume_check(server->volume) == 0 &&
        operation_is_committed(server->volume, handle->file))
        atomic_store(flag, 0);
}

// The error for the next fsync exists only in this worker. The sweep clears the flags once that
// fsync has reported it.
void fuse_handles_note_loss(void *context, uint64_t inode)
{
    struct fuse_server *server = context;
    struct fuse_handle *handle;
    LIST_FOREACH (handle, &server->handle_buckets[fuse_handle_bucket(inode)], bucket_link) {
        if (handle->inode == inode && is_writable(handle))
            atomic_store(&handle->record->resume.has_volatile_changes, 1);
    }
}

static void arm_sweep(struct fuse_server *server)
{
    struct environment *environment = server->volume->environment;
    server->sweep_saw_writer = true; // a sweep under way may have passed its bucket
    if (server->sweep_is_armed || !server->config.outlives_worker)
        return;
    server->sweep_is_armed = true;
    environment_timer_arm(environment, &server->sweep_timer,
                          environment_boot_ns(environment) + sweep_period_ns);
}

// How many handles the bucket has.
static size_t sweep_bucket(struct fuse_server *server, uint32_t bucket)
{
    struct fuse_handle *handle;
    size_t count = 0;
    LIST_FOREACH (handle, &server->handle_buckets[bucket], bucket_link) {
        fuse_handle_note_commit(server, handle);
        server->sweep_saw_writer |= is_writable(handle) || handle->awaits_locks;
        if (handle->awaits_locks)
            fuse_server_retake_locks(server);
        count++;
    }
    return count;
}

// There may be a million handles, so a sweep takes several turns of the event loop (rule P4).
void fuse_handles_sweep_timer(struct environment_timer *timer)
{
    struct fuse_server *server =
        (struct fuse_server *)((char *)timer - offsetof(struct fuse_server, sweep_timer));
    struct environment *environment = server->volume->environment;
    size_t seen = 0;
    if (server->sweep_bucket == 0)
        server->sweep_saw_writer = false;
    while (server->sweep_bucket < FUSE_HANDLE_BUCKETS && seen < SWEEP_HANDLES_PER_TURN)
        seen += sweep_bucket(server, server->sweep_bucket++);
    if (server->sweep_bucket < FUSE_HANDLE_BUCKETS) {
        environment_timer_arm(environment, timer, environment_boot_ns(environment) + 1);
        return;
    }
    server->sweep_bucket = 0;
    server->sweep_is_armed = false;
    if (server->sweep_saw_writer)
        arm_sweep(server);
}

// Without a table each first write waits for a commit, which is slower and just as safe.
static void attach_receipts(struct fuse_server *server, struct fuse_handle *handle)
{
    uint32_t index = 0;
    handle->has_tried_receipts = true;
    while (index < FUSE_STATE_RECEIPT_TABLES && server->uses_receipt_table[index])
        index++;
    if (index == FUSE_STATE_RECEIPT_TABLES)
        return;
    struct receipts *receipts = &server->state->receipt_tables[index];
    server->uses_receipt_table[index] = true;
    receipts->count = receipts->settled_count = receipts->block_count = 0;
    handle->record->receipt_table = index + 1;
    if (operation_attach_receipts(server->volume, handle->file, receipts) == 0) {
        handle->has_receipts = true;
        return;
    }
    handle->record->receipt_table = 0;
    server->uses_receipt_table[index] = false;
}

static int mark_file(struct fuse_server *server, struct fuse_handle *handle)
{
    struct holder_mark mark;
    int result = operation_mark_holder(server->volume, handle->file, &server->state->views,
                                       HOLDER_WRITER, &mark);
    if (result != 0)
        return result;
    handle->record->resume.seen = mark;
    atomic_store(&handle->has_marked, mark.claim_node_id == 0); // an owned file takes no mark
    return 0;
}

int fuse_handle_prepare_change(struct fuse_server *server, struct fuse_handle *handle)
{
    int result = operation_receive_claim(server->volume, handle->file);
    return result != 0 || atomic_load(&handle->has_marked) ? result : mark_file(server, handle);
}

// The table of another descriptor serves this one too, as long as that is open.
int fuse_handle_prepare_write(struct fuse_server *server, struct fuse_handle *handle)
{
    int result = fuse_handle_prepare_change(server, handle);
    if (result == 0 && atomic_load(&handle->settles_changes) && !handle->has_tried_receipts &&
        !operation_has_receipts(handle->file))
        attach_receipts(server, handle);
    return result;
}

static int settle(struct fuse_server *server, struct fuse_handle *handle)
{
    uint64_t volatile_count = handle->volatile_count;
    int result = operation_settle_file(server->volume, handle->file);
    if (result == 0 && handle->volatile_count == volatile_count &&
        !operation_has_lost_writes(handle->file))
        atomic_store(&handle->record->resume.has_volatile_changes, 0);
    return result;
}

// A store into a mapping is acknowledged by msync(2), and not by its writeback.
int fuse_handle_acknowledge_change(struct fuse_server *server, struct fuse_handle *handle,
                                   bool is_page_write)
{
    if ((handle->flags & O_DIRECT) == 0)
        fuse_deadline_set(server, handle, FUSE_DEADLINE_BUSY);
    if (!server->config.outlives_worker)
        return 0;
    const bool lacks_record = handle->file->lacks_record && !is_page_write;
    handle->file->lacks_record &= !lacks_record;
    if (lacks_record ||
        (atomic_load(&handle->settles_changes) && (!is_page_write || handle->took_locks)))
        return settle(server, handle);
    handle->volatile_count++;
    atomic_store(&handle->record->resume.has_volatile_changes,
                 !operation_is_committed(server->volume, handle->file));
    return 0;
}

int fuse_handle_begin_settling(struct fuse_server *server, struct fuse_handle *handle)
{
    fuse_deadline_cancel(server, handle, FUSE_DEADLINE_YOUNG);
    atomic_store(&handle->settles_changes, true);
    handle->file->records_writes = false;
    int result = mark_file(server, handle); // a new file has got none yet
    return result != 0 ? result : settle(server, handle);
}

// A program that asks for direct I/O keeps its file open, as a hypervisor or a database does.
int fuse_handle_note_fresh(struct fuse_server *server, struct fuse_handle *handle)
{
    if (!is_writable(handle))
        return 0;
    atomic_store(&handle->has_marked, true);
    if (!server->config.outlives_worker)
        return 0;
    if ((handle->flags & O_DIRECT) != 0)
        return fuse_handle_begin_settling(server, handle);
    atomic_store(&handle->settles_changes, false);
    handle->file->records_writes = true;
    fuse_deadline_set(server, handle, FUSE_DEADLINE_YOUNG);
    return fuse_handle_acknowledge_change(server, handle, false);
}

// After a restart. From here on the pages are invalidated before any change, as all others are.
static int adopt_pages(struct fuse_server *server, const struct fuse_handle *handle)
{
    struct fuse_handle *each;
    int result = operation_adopt_pages(server->volume, handle->file, handle->node,
                                       handle->old_pages_ctime_ns);
    if (result != 0)
        return result == -ESTALE ? 0 : result;
    LIST_FOREACH (each, &server->handle_buckets[fuse_handle_bucket(handle->inode)], bucket_link) {
        if (each->node == handle->node)
            atomic_store(&each->may_have_old_pages, false);
    }
    return 0;
}

// A page that was filled under an earlier incarnation and changed through a mapping would overwrite
// whatever another node has written to the rest of it since.
int fuse_handle_check_old_pages(struct fuse_server *server, struct fuse_handle *handle)
{
    if (!handle->may_have_old_pages)
        return 0;
    int result = handle->old_pages_ctime_ns != 0 ? adopt_pages(server, handle) : 0;
    if (result != 0 || !handle->may_have_old_pages)
        return result;
    atomic_store(&handle->is_lost, true);
    atomic_store(&handle->record->state, FUSE_FILE_LOST);
    log_error(server->volume->log, ERROR_DESCRIPTOR_LOST,
              "inode %llu: an open descriptor returns EIO from now on: changes to a memory mapping "
              "were not written back before this node lost its locks",
              (unsigned long long)handle->inode);
    return -ERROR_DESCRIPTOR_LOST;
}

int fuse_handle_note_lock(struct fuse_server *server, struct fuse_handle *handle,
                          const struct range_lock *lock)
{
    struct holder_mark mark;
    enum holder_kind kind =
        lock->is_exclusive || is_writable(handle) ? HOLDER_WRITER : HOLDER_READER;
    int result =
        operation_mark_holder(server->volume, handle->file, &server->state->views, kind, &mark);
    if (result != 0)
        return result;
    handle->record->resume.seen = mark;
    if (kind == HOLDER_WRITER)
        atomic_store(&handle->has_marked, mark.claim_node_id == 0);
    bool is_unsettled = handle->deadlines[FUSE_DEADLINE_YOUNG].at_ns != 0 ||
                        handle->record->resume.has_volatile_changes;
    return is_unsettled ? fuse_handle_begin_settling(server, handle) : 0;
}

// --- life ----------------------------------------------------------------------------------------

struct fuse_handle *fuse_handle_from_record(struct fuse_server *server,
                                            struct fuse_file_record *record, struct open_file *file)
{
    struct fuse_handle *handle = memory_new(sizeof(*handle));
    int flags = record->resume.flags;
    handle->id = record->id;
    handle->inode = record->resume.inode;
    handle->node = record->node;
    handle->record = record;
    handle->file = file;
    handle->is_lost = file == NULL;
    handle->pass = file != NULL ? open_file_pass(file) : NULL;
    handle->flags = flags;
    fuse_sizes_join(server, handle);
    handle->settles_changes = server->config.outlives_worker && is_writable(handle);
    // Writable descriptors bypass the page cache (docs/internals/caching.md). So does strictatime,
    // because a read from the cache would not reach the daemon to update the access time.
    handle->is_cached = server->keeps_pages && !is_writable(handle) && (flags & O_DIRECT) == 0 &&
                        !server->volume->options.strict_atime;
    server->handle_table[record - server->state->files] = handle;
    if (file != NULL)
        operation_note_opened(server->volume, file, handle->is_cached);
    LIST_INSERT_HEAD(&server->handles, handle, link);
    LIST_INSERT_HEAD(&server->handle_buckets[fuse_handle_bucket(handle->inode)], handle,
                     bucket_link);
    atomic_fetch_add_explicit(&server->handle_count, 1, memory_order_relaxed);
    fuse_budgets_count(server->budgets, FUSE_BUDGET_FILES, handle->project, 1);
    if (is_writable(handle))
        arm_sweep(server);
    return handle;
}

int fuse_handles_admit(struct fuse_request *request)
{
    struct fuse_server *server = request->server;
    struct attributes of = {.project = 0};
    int result = fuse_budgets_are_tight(server->budgets, FUSE_BUDGET_FILES)
                     ? operation_get_attributes(server->volume, fuse_request_inode(request), &of)
                     : 0;
    if (result != 0)
        return result;
    if (!fuse_budgets_is_spent(server->budgets, FUSE_BUDGET_FILES, of.project))
        return atomic_load(&server->handle_count) < FUSE_HANDLES_MAX ? 0 : -ENFILE;
    fuse_budgets_note_refusal(server->budgets, FUSE_BUDGET_FILES, of.project);
    return -ENFILE;
}

static struct fuse_file_record *record_new(struct fuse_request *request, int flags)
{
    struct fuse_server *server = request->server;
    struct fuse_state *state = server->state;
    const struct attributes *opened = &request->out.attributes;
    uint32_t index = server->first_free_file;
    while (index < FUSE_STATE_FILES && state->files[index].state != FUSE_FILE_FREE)
        index++;
    CHECK(index < FUSE_STATE_FILES);
    server->first_free_file = index + 1;
    fuse_state_cover(&state->file_count, index);
    struct fuse_file_record *record = &state->files[index];
    record->attempts = record->receipt_table = record->has_unrecorded_locks = 0;
    record->id = fuse_state_next_serial(state) * FUSE_STATE_FILES + index;
    record->left_ctime_ns = 0;
    record->node = fuse_node_make(server, opened);
    record->resume = (struct resume_record){
        .inode = opened->inode,
        .generation = opened->generation,
        .seen = {.claim_generation = opened->claim_generation},
        .flags = flags,
    };
    if (request->slot != NULL)
        request->slot->opened_id = record->id;
    atomic_store(&record->state, FUSE_FILE_OPEN);
    return record;
}

// The kernel may have pages from before this incarnation, which nothing would invalidate.
struct fuse_handle *fuse_handle_new(struct fuse_request *request, struct open_file *file, int flags)
{
    struct fuse_server *server = request->server;
    const struct attributes *opened = &request->out.attributes;
    bool may_be_stale = server->is_successor && !operation_has_lent_pages(server->volume, file);
    struct fuse_handle *handle = fuse_handle_from_record(server, record_new(request, flags), file);
    fuse_sizes_note_opened(server, handle, opened);
    handle->reads_anew = may_be_stale || ((flags & O_NOATIME) == 0 &&
                                          operation_is_access_due(server->volume, opened));
    fuse_handle_note_opened(server, handle, opened);
    return handle;
}

static int close_file(struct fuse_server *server, struct fuse_handle *handle)
{
    fuse_clone_group_free(server, handle->led_group);
    if (handle->file == NULL)
        return 0;
    operation_note_closed(server->volume, handle->file, handle->is_cached);
    return operation_release(server->volume, handle->file);
}

static void unlist(struct fuse_server *server, struct fuse_handle *handle)
{
    fuse_deadlines_end(server, handle);
    LIST_REMOVE(handle, link);
    LIST_REMOVE(handle, bucket_link);
    fuse_sizes_leave(handle);
    atomic_fetch_sub_explicit(&server->handle_count, 1, memory_order_relaxed);
    fuse_budgets_count(server->budgets, FUSE_BUDGET_FILES, handle->project, -1);
}

static void free_record(struct fuse_server *server, struct fuse_file_record *record)
{
    uint32_t index = (uint32_t)(record - server->state->files);
    atomic_store(&record->state, FUSE_FILE_FREE);
    if (record->receipt_table != 0)
        server->uses_receipt_table[record->receipt_table - 1] = false;
    if (index < server->first_free_file)
        server->first_free_file = index;
}

int fuse_handle_release(struct fuse_server *server, struct fuse_handle *handle)
{
    fuse_server_note_releasing(server, handle);
    unlist(server, handle);
    if (handle->has_receipts)
        operation_detach_receipts(server->volume, handle->file);
    if (handle->took_locks) {
        struct range_locks *locks = server->config.range_locks;
        fuse_held_locks_remove_handle(server->held_locks, handle->inode, handle->id);
        locks->operations->release_handle(locks, handle->inode, handle->id);
        fuse_server_note_locks(server, handle, false);
    }
    // Write-intent records that could not be committed are the next worker's, with this RELEASE.
    if (!handle->has_receipts || volume_check(server->volume) == 0)
        free_record(server, handle->record);
    bool may_have_written = handle->file != NULL && is_writable(handle);
    if (may_have_written)
        operation_flush_for_last_writer(server->volume, handle->file);
    int result = close_file(server, handle);
    if (may_have_written)
        fuse_server_commit_soon(server);
    free(handle);
    return result;
}

// A change before the ctime is read has missed an invalidation; a later one moves the ctime.
void fuse_handles_note_current_pages(struct fuse_server *server)
{
    struct fuse_handle *handle;
    struct attributes now;
    size_t seen = 0;
    LIST_FOREACH (handle, &server->handles, link) {
        coroutine_pause_in_loop(server->volume->scheduler, seen++);
        if (!handle->is_lost && (handle->flags & O_ACCMODE) == O_RDWR &&
            (!handle->may_have_old_pages || server->old_pages_are_gone) &&
            operation_get_attributes(server->volume, handle->inode, &now) == 0 &&
            !handle->has_missed_recall)
            handle->record->left_ctime_ns = resume_time_ns(now.stat.st_ctim);
    }
}

// Its locks are not released: they must last until the view in which this node is gone, or a
// rival's mark would not show that it came in between (rule 54).
void fuse_handle_leave_open(struct fuse_server *server, struct fuse_handle *handle)
{
    unlist(server, handle);
    if (handle->has_receipts)
        operation_detach_receipts(server->volume, handle->file);
    fuse_handle_note_commit(server, handle);
    close_file(server, handle);
    free(handle);
}
