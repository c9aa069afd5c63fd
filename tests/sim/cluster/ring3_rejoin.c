// SPDX-License-Identifier: Apache-2.0
// Processes that keep a file open while their node's worker dies and rejoins (rules 54 and 55),
// beside the clients and under all faults. Each node has one that competes for the lock of a shared
// image or writes beside its holder, and one that writes and appends to a file of its own without a
// lock. They do with their descriptors what fs/fuse/fuse_server_handles.c does. Meanwhile another
// node reads, clones and defragments each file (rule 76). A descriptor that continues in a new life
// must
//
//   - find every write and every hole that was acknowledged through it (rules 152 and 153);
//   - not have had another holder of its lock in between;
//
// and one that is not young must continue if no other process has written or locked the image.
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/memory.h"
#include "dlm/dlm.h"
#include "fs/cluster/cluster.h"
#include "fs/files/inode_table.h"
#include "fs/files/open_file.h"
#include "fs/files/receipts.h"
#include "fs/locks/dlm_service.h"
#include "fs/locks/range_locks.h"
#include "fs/operations/defragment.h"
#include "fs/operations/operation.h"
#include "fs/operations/resume.h"
#include "fs/volume/volume.h"
#include "tests/sim/cluster/ring3.h"

// The block behind these is for writers without the lock.
enum { BLOCKS = 24, FILE_BYTES = (BLOCKS + 1) * BLOCK_BYTES };
enum { APPEND_BYTES_MAX = 2 * BLOCK_BYTES, APPENDED_BYTES_MAX = 40 * BLOCK_BYTES };

struct image {
    uint64_t inode, generation;
    uint64_t snapshot;            // the inode of its clone
    uint64_t holder_count;        // how often a process was told that it has the lock
    uint64_t touch_count, number; // begun and ended requests of all processes; the last write
    unsigned busy_count;          // requests under way
    unsigned user_count;
};

struct process {
    struct range_lock_request request; // first
    bool is_answered;
    int lock_result;
    struct range_locks *range_locks; // of the life that it asks
    struct ring3_machine *machine;
    struct image *image;
    bool locks, meddles, maintains;
    // What outlives a worker.
    uint64_t up_since_ns;
    bool is_open, is_young, has_receipts;
    bool had_write_error; // which the LUN has caused, and which ends the descriptor (rule 55)
    struct resume_record record;
    struct receipts receipts;
    struct view_history views;
    struct ring3_handle *handle; // in the life that it used last
    // The model.
    uint64_t holder_count, touch_count; // of the image, at its last answer
    bool was_alone;
    uint64_t last_block;
    uint64_t appended, salt; // bytes behind FILE_BYTES; what makes them differ from earlier ones
    uint64_t acknowledged[BLOCKS], asked[BLOCKS]; // 0: not written through this descriptor
    bool is_punched[BLOCKS];
    bool is_zeroed[APPENDED_BYTES_MAX / BLOCK_BYTES]; // appended by fallocate
    bool holds;                                       // its appends
};

static uint64_t draw(const struct process *process, uint64_t bound)
{
    return random_below(&process->machine->ring3->work_random, bound);
}

static void rest(const struct process *process, uint64_t ms_max)
{
    environment_sleep(&process->machine->ring3->client_node.environment,
                      1 + draw(process, ms_max * RING3_MS));
}

static void fail(const struct process *process, const char *what)
{
    ring3_fail(process->machine->ring3, "the descriptor on n%u %s", process->machine->node_id,
               what);
}

// --- its file in one life ------------------------------------------------------------------------

static void note_view(void *context, const struct dlm_view *view)
{
    struct process *process = context;
    uint64_t incarnations[DLM_NODES_MAX];
    for (uint32_t i = 0; i < view->member_count; i++)
        incarnations[i] = view->members[i].incarnation;
    if (!process->handle->life->is_killed)
        view_history_add(&process->views, view->epoch, incarnations, view->member_count);
}

static void note_loss(void *context, uint64_t inode)
{
    struct process *process = context;
    if (inode != process->image->inode)
        return;
    process->record.has_volatile_changes = 1;
    process->had_write_error |= process->handle->life->had_errors;
}

static void adopt(struct process *process, struct ring3_life *life, struct open_file *file)
{
    process->handle = ring3_handle_new(life, file, NULL, O_RDWR);
    if (process->locks)
        dlm_service_watch_views(cluster_locks(life->cluster), note_view, process);
    else
        inode_table_watch_losses(life->volume->inodes, note_loss, process);
}

static void forget_handle(struct process *process)
{
    struct ring3_life *life = process->handle->life;
    if (process->locks && life->cluster != NULL && life->range_locks != NULL)
        dlm_service_watch_views(cluster_locks(life->cluster), NULL, NULL);
    if (!process->locks && life->volume != NULL && life->volume->inodes != NULL)
        inode_table_watch_losses(life->volume->inodes, NULL, NULL);
    ring3_handle_free(process->handle);
    process->handle = NULL;
}

// Its life is ending, and closes the file.
static void let_go(struct process *process)
{
    while (process->handle->open != NULL || process->handle->life->range_locks != NULL)
        rest(process, 20);
    forget_handle(process);
}

static void on_answer(struct range_lock_request *request, int result)
{
    struct process *process = (struct process *)request;
    process->is_answered = true;
    process->lock_result = result;
}

static bool take_lock(void *context)
{
    struct process *process = context;
    struct range_locks *locks = process->range_locks;
    process->is_answered = false;
    process->request = (struct range_lock_request){
        .lock = {.inode = process->image->inode, .owner = 1, .handle = 1, .is_exclusive = true},
        .done = on_answer,
    };
    if (!process->locks)
        return true;
    locks->operations->lock(locks, &process->request);
    while (!process->is_answered)
        rest(process, 1);
    return process->lock_result == 0;
}

static void drop_lock(const struct process *process, struct ring3_life *life)
{
    if (process->locks && life->volume->failure == 0)
        life->range_locks->operations->release_handle(life->range_locks, process->image->inode, 1);
}

static void close_file(struct process *process, struct ring3_life *life)
{
    struct open_file *file = process->handle->open;
    if (process->has_receipts)
        operation_detach_receipts(life->volume, file);
    drop_lock(process, life);
    operation_release(life->volume, file);
    process->handle->open = NULL;
    forget_handle(process);
    process->is_open = false;
}

// As the worker does once it has resumed all descriptors.
static void forget_held(const struct process *process)
{
    const struct held_pool *pool = &process->machine->held_pool;
    for (unsigned i = 0; i < pool->count && !process->locks; i++) {
        if (pool->buffers[i].inode == process->image->inode)
            pool->buffers[i].inode = 0;
    }
}

// What earlier descriptors appended goes.
static int cut_back(struct process *process, struct volume *volume)
{
    struct attributes sized = {.stat = {.st_size = FILE_BYTES}};
    process->appended = 0;
    memset(process->is_zeroed, 0, sizeof(process->is_zeroed));
    process->salt = draw(process, UINT8_MAX);
    return operation_set_attributes(volume, process->image->inode, &sized, SET_SIZE, &sized);
}

static void open_file(struct process *process, struct ring3_life *life)
{
    struct image *image = process->image;
    struct open_file *file;
    if (operation_open(life->volume, image->inode, O_RDWR, &file) != 0)
        return;
    adopt(process, life, file);
    forget_held(process);
    process->holds = draw(process, 4) != 0;
    memset(process->is_punched, 0, sizeof(process->is_punched));
    process->record = (struct resume_record){
        .inode = image->inode, .generation = image->generation, .flags = O_RDWR};
    process->has_receipts = process->had_write_error = false;
    process->is_young = !process->locks && draw(process, 2) == 0;
    memset(process->acknowledged, 0, sizeof(process->acknowledged));
    process->range_locks = life->range_locks;
    process->is_open =
        take_lock(process) &&
        (process->locks || process->is_young || cut_back(process, life->volume) == 0) &&
        (!process->locks || operation_mark_holder(life->volume, file, &process->views,
                                                  HOLDER_WRITER, &process->record.seen) == 0) &&
        ring3_life_may_answer(life);
    if (process->is_open)
        process->holder_count = ++image->holder_count;
    else
        close_file(process, life);
}

// Leaves no mark, and at its close returns the spare blocks that a dead holder's records name.
static void meddle(struct process *process, struct volume *volume)
{
    CLEANUP_FREE void *block = block_buffer_new(BLOCK_BYTES);
    struct open_file *file;
    if (operation_open(volume, process->image->inode, O_RDWR, &file) != 0)
        return;
    operation_write(volume, file, BLOCKS * BLOCK_BYTES, block, BLOCK_BYTES);
    operation_release(volume, file);
}

// Each of these leaves the contents as they are. The clone gives this node the lock, with which the
// reader then finds the spare blocks.
static void maintain(struct process *process, struct volume *volume)
{
    CLEANUP_FREE void *block = block_buffer_new(BLOCK_BYTES);
    const struct image *image = process->image;
    struct open_file *file;
    uint64_t offset = 0;
    if (draw(process, 3) == 0) {
        operation_defragment(volume, image->inode, &(struct defragment){0}, &offset);
        return;
    }
    if (operation_open(volume, image->snapshot, O_RDWR, &file) != 0)
        return;
    operation_clone(volume, image->inode, file);
    operation_release(volume, file);
    if (operation_open(volume, image->inode, O_RDONLY, &file) != 0)
        return;
    operation_read(volume, file, 0, block, BLOCK_BYTES);
    operation_release(volume, file);
}

// --- writing -------------------------------------------------------------------------------------

static int attach(struct process *process, struct volume *volume)
{
    if (process->is_young || process->has_receipts)
        return 0;
    receipts_clear(&process->receipts);
    process->has_receipts = true;
    return operation_attach_receipts(volume, process->handle->open, &process->receipts);
}

static int write_at(struct process *process, struct volume *volume, uint64_t offset,
                    const void *data, size_t length)
{
    struct open_file *file = process->handle->open;
    int result = attach(process, volume);
    file->holds_appends = process->holds && draw(process, 8) != 0;
    return result != 0 ? result : (int)operation_write(volume, file, offset, data, length);
}

static int write_block(struct process *process, struct volume *volume, uint64_t block)
{
    CLEANUP_FREE uint64_t *words = block_buffer_new(3 * BLOCK_BYTES);
    words[0] = process->asked[block];
    return write_at(process, volume, block * BLOCK_BYTES, words, BLOCK_BYTES);
}

static uint8_t appended_byte(const struct process *process, uint64_t index)
{
    return process->is_zeroed[index / BLOCK_BYTES]
               ? 0
               : (uint8_t)(1 + (index + process->salt) % (UINT8_MAX - 4));
}

// `when` completes "the descriptor on a node".
static void verify_appends(struct process *process, struct ring3_life *life, const char *when)
{
    CLEANUP_FREE uint8_t *bytes = block_buffer_new(APPENDED_BYTES_MAX + 2 * BLOCK_BYTES);
    uint64_t appended = process->is_young ? 0 : process->appended;
    ssize_t got = operation_read(life->volume, process->handle->open, FILE_BYTES, bytes, appended);
    for (uint64_t i = 0; got >= 0 && i < appended && ring3_life_may_answer(life); i++) {
        if ((uint64_t)got <= i || bytes[i] != appended_byte(process, i)) {
            fail(process, when);
            break;
        }
    }
}

// As qcow2 gets a new cluster.
static int append_zeros(struct process *process, struct volume *volume)
{
    int result = attach(process, volume);
    if (result == 0)
        result = operation_allocate(volume, process->handle->open, FALLOC_FL_ZERO_RANGE,
                                    FILE_BYTES + process->appended, BLOCK_BYTES);
    return result != 0 ? result : BLOCK_BYTES;
}

static int append_bytes(struct process *process, struct volume *volume)
{
    CLEANUP_FREE uint8_t *bytes = block_buffer_new(APPEND_BYTES_MAX);
    size_t length = 1 + draw(process, draw(process, 4) == 0 ? APPEND_BYTES_MAX : BLOCK_BYTES / 4);
    if (draw(process, 4) == 0)
        length = BLOCK_BYTES - process->appended % BLOCK_BYTES;
    for (size_t i = 0; i < length; i++)
        bytes[i] = appended_byte(process, process->appended + i);
    return write_at(process, volume, FILE_BYTES + process->appended, bytes, length);
}

// One that was not acknowledged is repeated at the same place, as the next worker does.
static void append(struct process *process, struct ring3_life *life)
{
    bool zeroes = process->appended % BLOCK_BYTES == 0 && draw(process, 2) == 0;
    int written =
        zeroes ? append_zeros(process, life->volume) : append_bytes(process, life->volume);
    if (written <= 0 || operation_settle_file(life->volume, process->handle->open) != 0 ||
        !ring3_life_may_answer(life))
        return;
    process->is_zeroed[process->appended / BLOCK_BYTES] = zeroes;
    process->appended += (uint64_t)written;
    if (!life->had_errors && draw(process, 4) == 0)
        verify_appends(process, life, "does not read what it has appended");
}

static bool appends(const struct process *process)
{
    return !process->locks && !process->is_young &&
           process->appended + APPEND_BYTES_MAX <= APPENDED_BYTES_MAX;
}

static void change(struct process *process, struct ring3_life *life)
{
    struct open_file *file = process->handle->open;
    uint64_t block = draw(process, 4) == 0 ? draw(process, BLOCKS) : process->last_block;
    bool punches = draw(process, 3) == 0;
    process->last_block = block;
    process->asked[block] = ++process->image->number;
    if (punches) // so that first writes keep coming
        process->acknowledged[block] = 0;
    process->is_punched[block] = false;
    int result =
        punches ? operation_allocate(life->volume, file, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                                     block * BLOCK_BYTES, BLOCK_BYTES)
                : write_block(process, life->volume, block);
    if (result >= 0 && !process->is_young)
        result = operation_settle_file(life->volume, file);
    if (result < 0 || !ring3_life_may_answer(life))
        return;
    if (process->is_young)
        process->record.has_volatile_changes = !operation_is_committed(life->volume, file);
    process->is_punched[block] = punches;
    if (!punches)
        process->acknowledged[block] = process->asked[block];
}

// --- the next life -------------------------------------------------------------------------------

static void verify(struct process *process, struct ring3_life *life)
{
    CLEANUP_FREE uint64_t *words = block_buffer_new(FILE_BYTES + 2 * BLOCK_BYTES);
    ssize_t got = operation_read(life->volume, process->handle->open, 0, words, FILE_BYTES);
    if (got < 0 || !ring3_life_may_answer(life))
        return;
    process->machine->ring3->result.resumed_files++;
    if (process->holder_count != process->image->holder_count)
        fail(process, "continues after another holder of its lock");
    for (unsigned block = 0; block < BLOCKS; block++) {
        uint64_t found = words[block * BLOCK_BYTES / sizeof(*words)];
        if (process->acknowledged[block] != 0 &&
            (found < process->acknowledged[block] || found > process->asked[block]))
            fail(process, "continues without a write that was acknowledged");
        if (process->is_punched[block] && found != 0)
            fail(process, "continues without a hole that was acknowledged");
    }
    verify_appends(process, life, "continues without an append that was acknowledged");
}

static void resume(struct process *process, struct ring3_life *life)
{
    struct resume_file file = {
        .record = &process->record,
        .receipts = process->has_receipts ? &process->receipts : NULL,
        .has_locks = process->locks,
        .has_exclusive_lock = process->locks,
    };
    process->range_locks = life->range_locks;
    operation_resume(life->volume, &(struct resume_inode){.files = &file,
                                                          .count = 1,
                                                          .history = &process->views,
                                                          .retake_locks = take_lock,
                                                          .context = process});
    if (file.file != NULL) {
        adopt(process, life, file.file);
        if (volume_may_continue(life->volume))
            forget_held(process);
        verify(process, life);
        return;
    }
    drop_lock(process, life);
    if (!ring3_life_may_answer(life) || life->volume->failure != 0)
        return;
    process->is_open = false;
    if (!process->is_young && process->was_alone && !life->had_errors &&
        !process->had_write_error && process->touch_count + 1 == process->image->touch_count)
        ring3_fail(process->machine->ring3,
                   "the descriptor on n%u is lost although nothing happened to its file: %s",
                   process->machine->node_id, file.why_lost);
}

// --- a process -----------------------------------------------------------------------------------

static void act(struct process *process, struct ring3_life *life, bool ends)
{
    struct image *image = process->image;
    if (process->maintains) {
        maintain(process, life->volume);
        return;
    }
    bool was_alone = process->was_alone && process->touch_count == image->touch_count;
    image->touch_count++;
    image->busy_count++;
    if (process->meddles)
        meddle(process, life->volume);
    else if (process->handle == NULL && process->is_open)
        resume(process, life);
    else if (process->handle == NULL)
        open_file(process, life);
    else if (ends || draw(process, process->is_young ? 3 : 16) == 0)
        close_file(process, life);
    else if (appends(process) && draw(process, 4) != 0)
        append(process, life);
    else
        change(process, life);
    image->busy_count--;
    process->touch_count = ++image->touch_count;
    process->was_alone = image->busy_count == 0 && (was_alone || ring3_life_may_answer(life));
}

// A young one hurries until all that it has written counts as committed, and then waits for
// its worker to die.
static uint64_t pause_ms(const struct process *process)
{
    if (process->maintains)
        return 800;
    if (!process->is_young)
        return process->is_open && draw(process, 8) != 0 ? 40 : 600;
    bool is_at_stake = process->is_open && process->acknowledged[process->last_block] != 0 &&
                       process->record.has_volatile_changes == 0;
    return is_at_stake ? 1000 : 30;
}

static void run(void *context)
{
    struct process *process = context;
    struct ring3_machine *machine = process->machine;
    struct ring3 *ring3 = machine->ring3;
    while (!ring3->result.is_failed && (process->is_open || !ring3->is_healing)) {
        rest(process, pause_ms(process));
        struct ring3_handle *handle = process->handle;
        if (handle != NULL && (handle->life->is_killed || !handle->life->is_mounted))
            let_go(process);
        if (process->handle == NULL && process->up_since_ns != machine->up_since_ns) {
            process->up_since_ns = machine->up_since_ns;
            process->is_open = false;
            process->views = (struct view_history){0};
        }
        struct ring3_life *life = machine->life;
        if (life == NULL || !ring3_life_begin(life))
            continue;
        if (process->handle == NULL || process->handle->life == life)
            act(process, life, ring3->is_healing);
        ring3_life_end(life);
    }
    ring3->clients_at_work--;
    if (--process->image->user_count == 0)
        free(process->image);
    free(process);
}

static struct image *make_image(struct volume *volume, unsigned number)
{
    struct image *image = memory_new(sizeof(*image));
    struct attributes made, sized = {.stat = {.st_size = FILE_BYTES}};
    char name[24];
    snprintf(name, sizeof(name), "open%u", number);
    CHECK(operation_create(volume, volume->geometry.root_inode, name, S_IFREG | 0600, 0,
                           &(struct credentials){.uid = 0}, -1, &made, NULL) == 0);
    CHECK(operation_set_attributes(volume, made.inode, &sized, SET_SIZE, &sized) == 0);
    image->inode = made.inode;
    image->generation = made.generation;
    snprintf(name, sizeof(name), "open%u.snapshot", number);
    CHECK(operation_create(volume, volume->geometry.root_inode, name, S_IFREG | 0600, 0,
                           &(struct credentials){.uid = 0}, -1, &made, NULL) == 0);
    image->snapshot = made.inode;
    return image;
}

static void start(struct ring3_machine *machine, struct image *image, bool locks, bool maintains)
{
    struct process *process = memory_new(sizeof(*process));
    process->machine = machine;
    process->image = image;
    process->locks = locks;
    process->maintains = maintains;
    process->meddles = image->user_count > 0 && draw(process, 2) == 0;
    image->user_count++;
    if (!locks && !maintains)
        machine->appended_inode = image->inode;
    machine->ring3->clients_at_work++;
    coroutine_start(machine->ring3->scheduler, "process", run, process);
}

// Two nodes share an image, so that some holders have a rival and, of three nodes, one has none.
void ring3_rejoin_start(struct ring3 *ring3, struct volume *volume)
{
    struct image *images[2 * RING3_MACHINES_MAX];
    unsigned count = ring3->machine_count;
    for (unsigned i = 0; i < count; i++) {
        images[i] = i % 2 == 0 ? make_image(volume, i) : images[i - 1];
        images[count + i] = make_image(volume, count + i);
    }
    CHECK(operation_sync_volume(volume) == 0);
    for (unsigned i = 0; i < 2 * count; i++)
        start(&ring3->machines[i % count], images[i], i < count, false);
    for (unsigned i = 0; i < 2 * count; i++)
        start(&ring3->machines[(i + 1) % count], images[i], false, true);
}
