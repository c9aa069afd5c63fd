// SPDX-License-Identifier: Apache-2.0
// Inside the FUSE front end: a request on its way through the core, and what its parts share.
//
//   lane thread: fuse_request_new, arguments filled in, fuse_request_forward
//   core thread: coroutine: gate ─► type->run ─► gate ─► type->reply, or an error reply
//
// The kernel's node id of a file is its inode number in the low 48 bits, then a bit that says
// whether it is a directory, then the low 15 bits of its generation: so a node id that outlived its
// file is told from the number's next use with no table of what the kernel remembers. The root has
// the id 1 that FUSE gives it.
#pragma once

#include <fuse3/fuse_lowlevel.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <sys/queue.h>

#include "base/runtime/coroutine.h"
#include "base/runtime/environment_event.h"
#include "fs/data/file_usage.h"
#include "fs/files/live_inode.h"
#include "fs/fuse/fuse_budgets.h"
#include "fs/fuse/fuse_dialect.h"
#include "fs/fuse/fuse_remains.h"
#include "fs/fuse/fuse_server.h"
#include "fs/fuse/fuse_state.h"
#include "fs/lanes/lane.h"
#include "fs/locks/cluster_lock.h"
#include "fs/locks/directory_loans.h"
#include "fs/locks/lock_waits.h"
#include "fs/locks/range_locks.h"
#include "fs/operations/operation.h"

struct fuse_async;
struct fuse_held_locks;
struct fuse_recall;
struct fuse_request;
struct io_buffers;

enum { FUSE_HANDLE_BUCKET_BITS = 14, FUSE_HANDLE_BUCKETS = 1 << FUSE_HANDLE_BUCKET_BITS };

// Inode numbers are block numbers and often regularly spaced, so they are hashed.
static inline uint32_t fuse_handle_bucket(uint64_t inode)
{
    return (uint32_t)(inode * 0x9e3779b97f4a7c15u >> (64 - FUSE_HANDLE_BUCKET_BITS));
}

// fuse_server_deadlines.c
enum fuse_deadline_kind { FUSE_DEADLINE_YOUNG, FUSE_DEADLINE_BUSY, FUSE_DEADLINE_KINDS };

struct fuse_deadline_queue {
    struct fuse_server *server;
    TAILQ_HEAD(, fuse_handle) handles; // the earliest deadline first
    struct fuse_handle *expiring;      // is not released meanwhile
    bool is_running;
};

// An open file of the mount. Made and freed on the core, used by lanes in between: the kernel sends
// a handle's RELEASE after all its other requests were answered.
enum { LOCK_FILTER_SLOTS = 256 };
// Requests that are under way may each open a file after the check.
enum { FUSE_HANDLES_MAX = FUSE_STATE_FILES - 65536 };

enum { FUSE_TOLD_SIZES = 256 };

struct fuse_handle {
    LIST_ENTRY(fuse_handle) link;
    LIST_ENTRY(fuse_handle) bucket_link;
    uint64_t id; // names the handle to the kernel and the range locks; never reused
    struct fuse_file_record *record;
    uint64_t inode;
    fuse_ino_t node;        // what the kernel calls it
    struct open_file *file; // NULL: it was lost with an earlier incarnation, and answers EIO
    struct pass *pass;      // NULL: all data goes through the core
    int flags;              // open(2)'s
    uint32_t project;       // to whose budget it counts
    // The core's: names it to who makes a clone of it, or 0; the group in which it is a target; and
    // the group that is named by its token, or NULL.
    uint64_t clone_token, clone_group;
    struct fuse_clone_group *led_group;
    bool is_cached;       // the kernel keeps what it reads through it
    bool reads_anew;      // ... but not what it has from before
    bool took_locks;      // core: locks may have to be dropped at its release
    bool was_lost_before; // by an earlier worker
    _Atomic bool is_lost; // it answers EIO; always so without a file
    // The kernel may write back pages of an earlier incarnation that others have changed since.
    _Atomic bool may_have_old_pages;
    uint64_t old_pages_ctime_ns; // they are current if the file still has this ctime; 0: unknown
    bool has_missed_recall;      // a change came after this worker's last invalidation
    bool has_receipts, has_tried_receipts; // core: the record's table is attached to the file
    _Atomic bool settles_changes;          // each change outlives the worker before it is answered
    _Atomic bool has_marked;               // other nodes can tell that it changes the file
    _Atomic bool awaits_locks;             // it continues once a reader has released its lock
    uint64_t volatile_count;               // how often a change was answered without that
    struct kernel_size *kernel_size;       // shared by the handles of its inode
    struct {
        uint64_t at_ns; // 0: none
        TAILQ_ENTRY(fuse_handle) link;
    } deadlines[FUSE_DEADLINE_KINDS];
    // The file is set-user-id or set-group-id: a write by others than root must drop that, which
    // is the core's. As of the open, and of what this mount changed since.
    _Atomic bool has_set_id;
    _Atomic bool has_capability; // the same for a program's capabilities, whoever writes
};

// One row a kind of request; see the tables in fuse_server_*.c.
struct fuse_request_type {
    const char *name;
    // In a coroutine. Negative: the error to answer. Else `reply` answers.
    int (*run)(struct fuse_request *request);
    // Sends the answer; what libfuse's fuse_reply_* returned. NULL: an empty success.
    int (*reply)(struct fuse_request *request);
    // Gives something back: done also when the mount has ended, and it does not wait at the gate.
    bool is_cleanup;
    // Gives back what `run` took, when the answer is an error after all. NULL: nothing.
    void (*undo)(struct fuse_request *request);
};

struct fuse_request {
    struct fuse_request *next; // in the hand-over list
    LIST_ENTRY(fuse_request) alive;
    struct fuse_server *server;
    fuse_req_t fuse;
    struct coroutine *coroutine;      // that serves it
    struct fuse_slot *slot;           // its copy for the next worker; NULL: there will be none
    struct request_progress progress; // unless the slot has it
    bool changes_file;                // through `handle`
    bool is_page_write;               // the kernel writes back a mapping
    bool may_be_old_page; // the kernel may have queued it before it dropped the old pages
    bool is_at_gate;
    bool was_patrolled;    // it has been here for a while
    bool is_killed;        // nobody waits for the answer any more
    bool outlasts_restart; // the next worker could not repeat it, so it is not cut short
    bool may_take_long;    // and is not reported for it
    bool runs_once; // it has used up its input, and is not run again when space has come free
    uint32_t pid;
    struct wait_mark mark;
    const struct fuse_request_type *type;
    fuse_ino_t node;                // of the file or the parent directory
    struct live_inodes_meant meant; // whose lives the nodes of this request are
    struct fuse_handle *handle;
    struct credentials who;
    void *buffer; // from the server's io_buffers, NULL if none
    size_t buffer_bytes;
    char *name, *second_name; // NULL if none; inside `text`

    union { // arguments
        struct {
            mode_t mode;
            dev_t device;
            int flags; // open(2)'s
        } make;
        struct {
            struct attributes wanted;
            unsigned fields;
        } set;
        struct {
            fuse_ino_t parent;
            unsigned flags;
        } move; // rename and link
        struct {
            uint64_t offset;
            size_t length;
            int flags;    // open(2)'s, as they are now
            bool is_page; // the kernel fills a page, or writes one back
        } data;
        struct {
            uint64_t offset, length;
            int mode; // fallocate's, or lseek's whence
        } range;
        struct {
            uint32_t protection, project;
            bool hands_project_down;
            bool is_extended; // struct fsxattr
        } protect;
        struct {
            struct fuse_handle *from;
            uint64_t from_offset, offset, length;
        } copy;
        struct {
            size_t size;
            int flags;
            bool with_trusted;
        } xattr;
        struct {
            uint64_t cursor;
            size_t size;
            bool is_access; // its time is to be noted
        } directory;
        struct {
            struct range_lock lock;
            bool waits, unlocks;
        } lock;
        bool data_only; // fsync
        struct {
            uint64_t source, group; // tokens
        } clone;
    } in;

    double loan_s; // how long the kernel may keep the answer

    union { // results
        struct attributes attributes;
        struct statvfs space;
        size_t bytes; // in `buffer`
        off_t offset;
        struct range_lock conflict;
        struct file_usage usage;
    } out;

    char text[];
};

// The kernel may take its time over one inode.
enum { FUSE_RECALL_THREADS = 4 };

// A thread that reads the kernel's requests.
struct fuse_reader {
    _Alignas(64) struct fuse_server *server;
    pthread_t thread;
    const struct fuse_in_header *request; // that it dispatches
    struct fuse_slot *repeated;           // where that is, if an earlier worker left it
    bool may_be_old_page;                 // of that request
    _Atomic bool is_reading, is_parked, has_ended;
    _Atomic uint32_t read_count;
    _Atomic uint64_t request_count; // written by this thread only
    _Atomic uint32_t round_count;   // a round is one read(2) and the dispatch of its request
};

// The round that each reader was in at one moment.
struct fuse_reader_rounds {
    uint32_t reader_count;
    uint32_t round_counts[FUSE_SERVER_LANES_MAX];
};

struct fuse_server {
    struct fuse_server_config config;
    struct volume *volume;
    struct lane_volume lane_volume;
    struct io_buffers *buffers;
    struct fuse_session *session;
    struct fuse_dialect dialect;
    struct fuse_remains remains;
    char *directory; // of the mount, absolute

    struct fuse_state *state;
    struct fuse_handle **handle_table; // by the index of their records

    pthread_t session_thread;
    bool has_started;
    pthread_key_t reader_key; // the calling thread's reader
    pthread_mutex_t readers_mutex;
    _Atomic uint32_t reader_count, idle_reader_count;
    _Atomic bool readers_stop;
    sem_t readers_stopped;
    uint32_t parked_reader_count; // under readers_mutex
    sem_t reader_unparked;
    _Atomic uint32_t transfer_count; // fast-path requests in progress, blocking or not
    struct fuse_async *async;
    struct fuse_reader readers[FUSE_SERVER_LANES_MAX];
    pthread_key_t lane_key; // the calling thread's lane
    _Atomic uint32_t lane_count;
    struct lane lanes[FUSE_SERVER_LANES_MAX]; // each begun by its thread, freed with the server

    _Atomic(struct fuse_request *) forwarded; // last in, first out; the core turns them round
    struct environment_post drain_post;       // wakes the core for `forwarded`
    struct environment_post live_post;
    struct environment_post ended_post;

    // The core's alone:
    LIST_HEAD(, fuse_request) alive;
    LIST_HEAD(, fuse_handle) handles;
    LIST_HEAD(, fuse_handle) handle_buckets[FUSE_HANDLE_BUCKETS]; // by fuse_handle_bucket
    uint32_t sweep_bucket;                                        // where the sweep continues
    bool sweep_saw_writer;
    struct fuse_budgets *budgets;
    size_t clone_pair_count;   // in all groups
    uint64_t tree_clone_bytes; // of memory
    uint32_t first_free_file;  // no record before this one is free
    bool uses_receipt_table[FUSE_STATE_RECEIPT_TABLES];
    struct fuse_held_locks *held_locks;
    struct environment_timer sweep_timer; // looks for changes that have been committed
    bool sweep_is_armed;
    bool is_successor; // an earlier worker served this mount
    bool keeps_mount;  // this one stops, and leaves the mount to the next
    struct wait_queue gate_waiters;
    struct environment_timer gate_timer;
    bool gate_timer_is_armed;
    struct environment_timer patrol_timer; // looks for requests of killed processes
    bool patrol_is_armed;
    struct wait_queue idle_waiters; // the end, for the last request
    bool is_stopping;
    struct lock_waiters *lock_waiters;
    bool needs_commit, is_committing; // fuse_server_commit.c
    uint64_t next_commit_ns;
    struct environment_timer commit_timer;
    struct wait_queue commit_gap; // until that timer fires or the server stops
    struct fuse_deadline_queue deadlines[FUSE_DEADLINE_KINDS];
    struct held_pool held_pool;
    bool has_unrestored;
    bool is_retaking;        // fuse_server_retake.c
    uint64_t retaking_inode; // its locks must not change meanwhile; 0: none

    // Loans (fuse_server_recall.c). Lists: last in, first out.
    bool keeps_pages; // data may be lent; from the start on
    struct told_size {
        uint64_t inode, size;
    } told_sizes[FUSE_TOLD_SIZES];                              // the latest ones, by inode number
    LIST_HEAD(, kernel_size) kernel_sizes[FUSE_HANDLE_BUCKETS]; // by fuse_handle_bucket
    LIST_HEAD(, size_correction) size_corrections;
    uint32_t size_correction_count;
    uint64_t unlocked_until; // in the intent log: a lock was released before these were durable
    bool can_epochs;         // the kernel can be told to drop names; from INIT on
    bool is_lending;         // names and attributes
    bool skips_recalls;      // the readers stop, so the kernel could wait for an answer for ever
    struct borrower borrower;
    struct directory_loans directory_loans;
    _Atomic(struct fuse_recall *) recalls;  // for the recall thread
    _Atomic(struct fuse_recall *) recalled; // back from it
    pthread_t recall_threads[FUSE_RECALL_THREADS];
    unsigned recall_thread_count;
    sem_t recall_wakeups;
    _Atomic bool recall_stops;
    struct environment_post recalled_post;
    struct wait_queue recall_waiters; // the core's, as what follows
    unsigned recalls_waiting;
    unsigned drops_waiting; // of these, the ones that no coroutine waits for
    // The kernel has dropped the pages of earlier incarnations, and all their writes have been
    // read.
    _Atomic bool old_pages_are_gone;
    uint64_t marker_unique; // of the request that shows this; odd, unlike the kernel's numbers

    // How many open files of inodes with this hash took a lock: while none did, a lane answers
    // FLUSH.
    _Atomic uint32_t lock_filter[LOCK_FILTER_SLOTS];
    // Core: by the same hash, the handle with locks whose RELEASE may be on its way.
    struct closing_handle {
        uint64_t id, inode, until_ns;
    } closing[LOCK_FILTER_SLOTS];

    _Atomic uint64_t core_reads, core_writes, core_requests, core_wakeups;
    _Atomic uint64_t alive_count, at_gate_count, handle_count;
    _Atomic uint64_t loan_count, recall_count, epoch_count;
};

// --- node ids --------------------------------------------------------------------------------

fuse_ino_t fuse_node_make(const struct fuse_server *server, const struct attributes *of);
uint64_t fuse_node_inode(const struct fuse_server *server, fuse_ino_t node);
// Whether the file with the attributes `now`, which were read with `result`, is the one that the
// kernel means: 0, or what to answer. Gone, and the number perhaps another's: -ESTALE, on which the
// kernel looks the name up again; but -ENOENT for a directory, which may be open or somebody's
// working directory and has no names any more.
int fuse_node_check(const struct fuse_server *server, fuse_ino_t node, int result,
                    const struct attributes *now);

// --- requests --------------------------------------------------------------------------------

// Lane thread. On NULL the request was answered ENOMEM. The names are copied and may be NULL.
struct fuse_request *fuse_request_new(fuse_req_t fuse, const struct fuse_request_type *type,
                                      fuse_ino_t node, const char *name, const char *second_name);
// The same, with a buffer for `bytes`.
struct fuse_request *fuse_request_new_buffered(fuse_req_t fuse,
                                               const struct fuse_request_type *type,
                                               fuse_ino_t node, const char *name, size_t bytes);
// Lane thread: the request names this node, too, beside the one that it was made with.
void fuse_request_mean(struct fuse_request *request, fuse_ino_t node);
// Lane thread: hands it to the core, which owns it from now on.
void fuse_request_forward(struct fuse_request *request);

// Core thread: takes what was forwarded and starts a coroutine for each.
void fuse_request_drain(struct fuse_server *server);
// Core thread: the timers' functions.
void fuse_request_gate_timer(struct environment_timer *timer);
void fuse_request_patrol_timer(struct environment_timer *timer);
// Core thread: lets the waiters at the gate look again.
void fuse_request_wake_gate(struct fuse_server *server);
// Core, before an exclusive file lock is released. Its next holder may be on another node, where a
// change that was made under it must not appear later (rule 159). Waits for a second at most.
void fuse_server_commit_for_others(struct fuse_server *server);
// The kernel's sizes (fuse_server_sizes.c). Core: a reply will have these attributes. `is_taken`:
// the kernel cannot discard them.
void fuse_sizes_note_told(struct fuse_server *server, const struct attributes *told, bool is_taken);
// Core: from a handle's beginning to its end. The kernel may believe any size until a new handle
// is noted as opened.
void fuse_sizes_join(struct fuse_server *server, struct fuse_handle *handle);
void fuse_sizes_note_opened(const struct fuse_server *server, struct fuse_handle *handle,
                            const struct attributes *opened);
void fuse_sizes_leave(struct fuse_handle *handle);
// Any thread: whether the kernel may expect more than `bytes` of this page read.
bool fuse_sizes_is_read_too_short(const struct fuse_handle *handle, uint64_t offset, size_t length,
                                  size_t bytes);
// The fill_end of a page read, whose request is the context.
fill_end fuse_sizes_correct;
// Core: the attributes of a node whose size is being corrected, else NULL. Its lock is held.
const struct attributes *fuse_sizes_in_correction(const struct fuse_server *server,
                                                  fuse_ino_t node);
// Core, in the coroutine of a request that holds no lock: operation_reclaim_some, after the files
// that were closed before the request are released.
struct reclaim;
bool fuse_request_reclaim(struct fuse_request *request, struct reclaim *reclaim);

static inline struct fuse_server *fuse_server_of(fuse_req_t fuse)
{
    return fuse_req_userdata(fuse);
}
// Of an open file; NULL for a directory.
static inline struct fuse_handle *fuse_handle_of(fuse_req_t fuse, const struct fuse_file_info *info)
{
    return info->fh < FUSE_STATE_FILES
               ? NULL
               : fuse_server_of(fuse)->handle_table[info->fh % FUSE_STATE_FILES];
}
// For a long operation, whose context is its request.
static inline bool fuse_request_must_give_up(void *context)
{
    const struct fuse_request *request = context;
    return request->is_killed || request->server->is_stopping;
}
static inline uint64_t fuse_request_inode(const struct fuse_request *request)
{
    return fuse_node_inode(request->server, request->node);
}

// --- answers shared by several kinds ---------------------------------------------------------

void fuse_entry_from_attributes(const struct fuse_server *server, const struct attributes *from,
                                struct fuse_entry_param *entry);
int fuse_reply_request_attributes(struct fuse_request *request);
int fuse_reply_request_entry(struct fuse_request *request);
int fuse_reply_request_buffer(struct fuse_request *request);
int fuse_reply_request_count(struct fuse_request *request);

// --- the parts of the front end --------------------------------------------------------------

// Lane thread: the calling thread's lane; NULL when memory is out.
struct lane *fuse_server_lane(struct fuse_server *server);
// The session's thread: serves requests until the mount is gone or fuse_server_stop_readers (any
// thread) is called, and returns when no lane runs any more.
void fuse_server_run_readers(struct fuse_server *server);
void fuse_server_stop_readers(struct fuse_server *server);
// How many readers wait in read(2) at most, and how many transfers may block a reader before small
// ones become asynchronous (rule P2).
static inline uint32_t fuse_server_width(const struct fuse_server *server)
{
    return server->config.lane_count < 8 ? 2 : server->config.lane_count / 4;
}
// Any thread: if no reader is idle, wakes or starts one. A reader calls it before it may block.
void fuse_server_keep_reading(struct fuse_server *server);
// Whether a transfer that the fast path has served with `result` is answered. If not, it must be
// forwarded.
bool fuse_lane_may_answer(const struct fuse_server *server, struct fuse_handle *handle,
                          bool is_write, ssize_t result);
void fuse_server_add_lane_counters(const struct lane_counters *lane,
                                   struct fuse_server_counters *sum);
// Any thread. Once the noted rounds have ended, every request that the kernel had handed out by
// then is answered or forwarded, or is an asynchronous direct transfer. The second call ends the
// wait of idle readers, and does not wait itself.
void fuse_server_note_rounds(struct fuse_server *server, struct fuse_reader_rounds *rounds);
bool fuse_server_rounds_have_ended(struct fuse_server *server,
                                   const struct fuse_reader_rounds *rounds);
// Lane thread: the slot that keeps the request being dispatched, the caller's to free after the
// answer. NULL if the mount ends with this worker.
struct fuse_slot *fuse_server_keep_request(struct fuse_server *server);
// Lane thread: whether that request was read before old_pages_are_gone was set.
bool fuse_server_may_be_old_page(struct fuse_server *server);

// Core, in a coroutine, as all up to fuse_handle_release: a handle for the file that `request` has
// opened, whose attributes are in its results.
struct fuse_handle *fuse_handle_new(struct fuse_request *request, struct open_file *file,
                                    int flags);
struct fuse_handle *fuse_handle_from_record(struct fuse_server *server,
                                            struct fuse_file_record *record,
                                            struct open_file *file);
// 0, or -ENFILE if the mount or the claim of the request's inode has no open file left. May wait.
int fuse_handles_admit(struct fuse_request *request);
// For a handle that has created or emptied its file: 0, or the error to answer.
int fuse_handle_note_fresh(struct fuse_server *server, struct fuse_handle *handle);
void fuse_deadlines_init(struct fuse_server *server);
bool fuse_deadlines_are_running(const struct fuse_server *server);
// The handle's time of this kind begins now, perhaps again.
void fuse_deadline_set(struct fuse_server *server, struct fuse_handle *handle,
                       enum fuse_deadline_kind kind);
void fuse_deadline_cancel(struct fuse_server *server, struct fuse_handle *handle,
                          enum fuse_deadline_kind kind);
// Cancels all of the handle's, and waits for those that are expiring.
void fuse_deadlines_end(struct fuse_server *server, struct fuse_handle *handle);
// Its changes so far, and each later one, outlive the worker. 0 or an error of the volume.
int fuse_handle_begin_settling(struct fuse_server *server, struct fuse_handle *handle);
// Before the core changes the file's contents through the handle, and before it writes through it:
// 0, or the error to answer.
int fuse_handle_prepare_change(struct fuse_server *server, struct fuse_handle *handle);
int fuse_handle_prepare_write(struct fuse_server *server, struct fuse_handle *handle);
// Takes each recorded lock of the inode, without waiting for a holder. False if one is in the way.
bool fuse_server_retake_inode_locks(struct fuse_server *server, uint64_t inode);
// The descriptor answers EIO from now on. Its locks go, and the log says why.
void fuse_server_lose_record(struct fuse_server *server, struct fuse_file_record *record,
                             const char *why);
// Tries again to take the locks of the handles that await them. Does not wait.
void fuse_server_retake_locks(struct fuse_server *server);
// Before a change through it is answered, and before a lock that it was granted is: 0, or the
// error to answer.
int fuse_handle_acknowledge_change(struct fuse_server *server, struct fuse_handle *handle,
                                   bool is_page_write);
int fuse_handle_note_lock(struct fuse_server *server, struct fuse_handle *handle,
                          const struct range_lock *lock);
// Before pages that may be old are written back through it: 0, or the error to answer.
int fuse_handle_check_old_pages(struct fuse_server *server, struct fuse_handle *handle);
// When no request is left: records for the next worker which files have only current pages.
void fuse_handles_note_current_pages(struct fuse_server *server);
// Records that its changes are committed, if they are. Does not wait.
void fuse_handle_note_commit(struct fuse_server *server, struct fuse_handle *handle);
// For inode_table_watch_losses; `context` is the server.
void fuse_handles_note_loss(void *context, uint64_t inode);
void fuse_handles_sweep_timer(struct environment_timer *timer);
// Frees the handle, and leaves its record and its locks to the next worker.
void fuse_handle_leave_open(struct fuse_server *server, struct fuse_handle *handle);
// Core, in a coroutine: ends a handle, whether the kernel asked or the mount is gone.
int fuse_handle_release(struct fuse_server *server, struct fuse_handle *handle);
// Core: a file that may have been written was closed. Does not wait.
void fuse_server_commit_soon(struct fuse_server *server);
// Core: the same for a name or an attribute that has changed.
void fuse_server_commit_later(struct fuse_server *server);
// Core: a file's mode is `mode` now; its handles here take note of set-id bits.
void fuse_handles_note_mode(struct fuse_server *server, uint64_t inode, mode_t mode);
// The same for the capabilities of a program, which are this attribute.
#define FUSE_CAPABILITY_NAME "security.capability"
void fuse_handles_note_capability(struct fuse_server *server, uint64_t inode, bool has_capability);
// Core, in a coroutine: what a new handle has to know of both.
void fuse_handle_note_opened(struct fuse_server *server, struct fuse_handle *handle,
                             const struct attributes *opened);
// SET_KILL_SUID and SET_KILL_SGID, as far as the request's caller costs the file these bits by
// changing its data.
unsigned fuse_request_set_id_to_drop(const struct fuse_request *request, const struct stat *file);
// Core, in a coroutine: takes both away before the file's data is changed, as its writer must.
int fuse_request_drop_privileges(struct fuse_request *request);
// Core: makes all that wait for range locks give up.
void fuse_server_cancel_locks(struct fuse_server *server);
// Whether no range lock request is in the hands of the range locks.
bool fuse_server_locks_are_idle(const struct fuse_server *server);
// Sets the cause and the range of `wait` if the request is about an fcntl or flock lock.
void fuse_server_describe_lock_wait(const struct fuse_request *request, struct request_wait *wait);
int fuse_server_locks_init(struct fuse_server *server);
void fuse_server_locks_deinit(struct fuse_server *server);
// Whether an open file of this inode may hold range locks. Any thread.
bool fuse_server_may_hold_locks(struct fuse_server *server, uint64_t inode);
// Its RELEASE has come, and may have to wait before it drops the locks.
void fuse_server_note_releasing(struct fuse_server *server, const struct fuse_handle *handle);
void fuse_server_note_locks(struct fuse_server *server, struct fuse_handle *handle, bool holds);

// Core, in a coroutine that has not waited since the operation returned what is to be lent
// (operation.h's LOAN_*): how long the kernel may keep it, in seconds; 0: not at all.
double fuse_loan_s(struct fuse_server *server, fuse_ino_t node, unsigned loans);
// Seconds until the lease ends, at most an hour; 0 if it has ended.
double fuse_server_lease_s(struct fuse_server *server);
// As fuse_loan_s without `keep-names`, for the attributes that a GETATTR has in its results.
double fuse_directory_cache_s(struct fuse_request *request);
// Core: before any other reply that carries attributes.
void fuse_directory_cache_note(struct fuse_server *server, const struct attributes *attributes);
void fuse_directory_cache_init(struct fuse_server *server);
void fuse_server_recall_init(struct fuse_server *server);
// Starts its threads: 0 or -errno.
int fuse_server_recall_start(struct fuse_server *server);
// Lane thread, at INIT: which protocol the kernel speaks.
void fuse_server_note_kernel(struct fuse_server *server, unsigned protocol_minor);
// Core: between the two answers may be lent. Afterwards the kernel is told nothing more, and
// handles note the invalidations that their pages miss.
void fuse_server_begin_lending(struct fuse_server *server);
void fuse_server_end_lending(struct fuse_server *server);
// Core: the kernel drops all names, and the pages and attributes of open files. Does not wait.
void fuse_server_drop_all(struct fuse_server *server);
// No recall is waited for.
void fuse_server_recall_deinit(struct fuse_server *server);

// Lane thread: hands a read or write that no lane can serve to the core; `data` is copied.
void fuse_files_forward_read(fuse_req_t fuse, fuse_ino_t node, uint64_t offset, size_t length,
                             const struct fuse_file_info *info, bool is_page);
void fuse_files_forward_write(fuse_req_t fuse, fuse_ino_t node, uint64_t offset, const void *data,
                              size_t length, const struct fuse_file_info *info);

// Each adds its handlers to libfuse's table.
void fuse_server_add_names(struct fuse_lowlevel_ops *operations);
void fuse_server_add_attributes(struct fuse_lowlevel_ops *operations);
void fuse_server_add_directories(struct fuse_lowlevel_ops *operations);
void fuse_server_add_files(struct fuse_lowlevel_ops *operations);
void fuse_server_add_locks(struct fuse_lowlevel_ops *operations);
void fuse_server_add_protection(struct fuse_lowlevel_ops *operations);
void fuse_server_add_lanes(struct fuse_lowlevel_ops *operations);

// An ioctl that is about clones: false if it is not.
bool fuse_server_handle_clone(fuse_req_t fuse, fuse_ino_t node, unsigned command,
                              struct fuse_file_info *info, const void *in, size_t in_bytes);
// FITRIM; `in` is a struct fstrim_range.
void fuse_server_handle_trim(fuse_req_t fuse, fuse_ino_t node, const void *in);
// LUNFS_IOC_PEEK; `in` is a struct peek_message.
void fuse_server_handle_peek(fuse_req_t fuse, fuse_ino_t node, const void *in);
// Core, in the request's coroutine: F_GETLK for `in.lock.lock`. Sets `in.lock.unlocks` if the range
// is free, and else `out.conflict`.
int fuse_request_test_lock(struct fuse_request *request);
// operation_get_xattr, with the attributes that the daemon computes.
ssize_t fuse_request_get_xattr(struct volume *volume, uint64_t inode, const char *name, void *value,
                               size_t size);
