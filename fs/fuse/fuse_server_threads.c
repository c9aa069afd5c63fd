// SPDX-License-Identifier: Apache-2.0
// The threads that read the kernel's requests. They replace libfuse's own loop, which reads into
// private memory and through clones of /dev/fuse: the kernel fails the requests of a clone when the
// clone is closed, so they would die with the worker.
//
// The first thread repeats what an earlier worker left: the INIT exchange, then the unanswered
// requests in the kernel's order. Only a few threads wait in read(2), because the kernel would wake
// another one for each request. The others are parked until all of those block in a transfer.
#include "fs/fuse/fuse_server_request.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/memory.h"
#include "fs/volume/volume.h"

enum {
    SMALL_REQUEST_WORDS = 128,
    // A request that so many workers have repeated may be what ends them.
    SUSPECT_ATTEMPTS = 2,
    // In brief pauses: how long one such request runs alone, and how long all of them may take.
    ALONE_PAUSES = 2000,
    ALONE_PAUSES_TOTAL = 10000,
};

_Static_assert((int)FUSE_SERVER_LANES_MAX < (int)FUSE_STATE_LANES, "one buffer is the standby's");

static void pause_briefly(void)
{
    nanosleep(&(struct timespec){.tv_nsec = 500000}, NULL);
}

// --- one request ---------------------------------------------------------------------------------

// The state keeps the kernel's own bytes, so the dialect works on a copy. It leaves READ and WRITE
// alone.
static void dispatch(struct fuse_reader *reader, struct fuse_in_header *request, size_t bytes)
{
    struct fuse_server *server = reader->server;
    uint64_t small[SMALL_REQUEST_WORDS];
    void *large = NULL;
    struct fuse_buf buffer = {.size = bytes, .mem = request};
    uint64_t count = atomic_load_explicit(&reader->request_count, memory_order_relaxed);
    atomic_store_explicit(&reader->request_count, count + 1, memory_order_relaxed);
    reader->request = request;
    if (request->opcode == FUSE_INIT && server->state->init_bytes == 0 &&
        bytes <= sizeof(server->state->init)) {
        memcpy(server->state->init, request, bytes);
        atomic_store(&server->state->init_bytes, (uint32_t)bytes);
    }
    if (request->opcode != FUSE_READ && request->opcode != FUSE_WRITE) {
        large = bytes > sizeof(small) ? memory_new(bytes) : NULL;
        buffer.mem = memcpy(large != NULL ? large : small, request, bytes);
        buffer.size = fuse_dialect_translate(&server->dialect, buffer.mem, bytes);
    }
    fuse_session_process_buf(server->session, &buffer);
    free(large);
}

struct fuse_slot *fuse_server_keep_request(struct fuse_server *server)
{
    struct fuse_reader *reader = pthread_getspecific(server->reader_key);
    struct fuse_slot *slot = reader->repeated;
    reader->repeated = NULL;
    while (slot == NULL && server->config.outlives_worker) {
        slot = fuse_slot_store(server->state, reader->request, reader->request->len);
        if (slot == NULL)
            pause_briefly();
    }
    return slot;
}

bool fuse_server_may_be_old_page(struct fuse_server *server)
{
    const struct fuse_reader *reader = pthread_getspecific(server->reader_key);
    return reader->may_be_old_page;
}

// --- what an earlier worker left -----------------------------------------------------------------

// Whether doing it twice differs from doing it once. Appends are checked against the file.
static bool is_unrepeatable(const struct fuse_in_header *request)
{
    switch (request->opcode) {
    case FUSE_OPEN:
        return (((const struct fuse_open_in *)(request + 1))->flags & O_TRUNC) != 0;
    case FUSE_CREATE:
    case FUSE_MKNOD:
    case FUSE_MKDIR:
    case FUSE_SYMLINK:
    case FUSE_LINK:
    case FUSE_UNLINK:
    case FUSE_RMDIR:
    case FUSE_RENAME:
    case FUSE_RENAME2:
    case FUSE_SETXATTR:
    case FUSE_REMOVEXATTR:
    case FUSE_IOCTL:
        return true;
    default:
        return false;
    }
}

// A lock wait may outlast any number of workers. Without FLUSH and RELEASE locks would stay held
// for good; both erase their records first, so they cannot end one worker after another.
static bool has_attempt_limit(const struct fuse_in_header *request)
{
    return request->opcode != FUSE_SETLKW && request->opcode != FUSE_FLUSH &&
           request->opcode != FUSE_RELEASE;
}

static const char *why_not_repeated(struct fuse_slot *slot, const struct fuse_in_header *request)
{
    if (slot->progress.has_changed && is_unrepeatable(request))
        return "it may or may not have taken effect";
    if (has_attempt_limit(request) && ++slot->attempts > FUSE_STATE_ATTEMPTS_MAX)
        return "several workers exited while serving it";
    return NULL;
}

static void repeat(struct fuse_reader *reader, struct fuse_slot *slot)
{
    struct fuse_server *server = reader->server;
    struct fuse_in_header *request = fuse_slot_request(server->state, slot);
    uint64_t unique = slot->unique;
    const char *why = why_not_repeated(slot, request);
    reader->repeated = slot;
    if (why != NULL) {
        log_warning(server->volume->log,
                    "a request of process %u (FUSE opcode %u) fails with EIO: %s", request->pid,
                    request->opcode, why);
        fuse_channel_answer(server->config.descriptor, unique, EIO, NULL, 0);
    } else if (request->opcode != FUSE_INIT || server->state->init_bytes == 0) {
        dispatch(reader, request, slot->bytes);
        fuse_channel_repeat_interrupt(server->config.descriptor, unique);
    }
    if (reader->repeated != NULL) // it did not go to the core
        fuse_slot_free(server->config.state, slot);
    reader->repeated = NULL;
}

// Suspects are repeated one at a time: the one that ends this worker then costs neither those
// before it, which are answered, nor those behind it an attempt. The wait is bounded because a
// request may depend on a later one. No other reader runs yet, so the slot is not reused.
static void repeat_alone(struct fuse_reader *reader, struct fuse_slot *slot, unsigned *pauses_left)
{
    repeat(reader, slot);
    for (unsigned i = 0; i < ALONE_PAUSES && *pauses_left != 0; i++, --*pauses_left) {
        if (atomic_load(&slot->state) == FUSE_SLOT_FREE ||
            atomic_load(&reader->server->readers_stop))
            return;
        pause_briefly();
    }
}

static int compare_age(const void *a, const void *b)
{
    uint64_t first = (*(struct fuse_slot *const *)a)->unique;
    uint64_t second = (*(struct fuse_slot *const *)b)->unique;
    return (first > second) - (first < second);
}

// The kernel refuses the second answer to INIT, which libfuse takes quietly.
static void repeat_all(struct fuse_reader *reader)
{
    struct fuse_state *state = reader->server->state;
    uint32_t slot_count = fuse_state_count(&state->slot_count, FUSE_STATE_SLOTS), count = 0;
    struct fuse_slot **left = memory_new((slot_count + 1) * sizeof(struct fuse_slot *));
    reader->may_be_old_page = true;
    if (state->init_bytes != 0)
        dispatch(reader, (struct fuse_in_header *)state->init, state->init_bytes);
    for (uint32_t i = 0; i < slot_count; i++) {
        if (atomic_load(&state->slots[i].state) >= FUSE_SLOT_WAITING)
            left[count++] = &state->slots[i];
    }
    qsort(left, count, sizeof(struct fuse_slot *), compare_age);
    unsigned pauses_left = ALONE_PAUSES_TOTAL;
    for (uint32_t i = 0; i < count && !atomic_load(&reader->server->readers_stop); i++) {
        if (left[i]->attempts >= SUSPECT_ATTEMPTS)
            repeat_alone(reader, left[i], &pauses_left);
        else
            repeat(reader, left[i]);
    }
    free(left);
}

// --- reading -------------------------------------------------------------------------------------

static void *reader_body(void *argument);

// Under the mutex.
static int start_reader(struct fuse_server *server)
{
    uint32_t index = atomic_load(&server->reader_count);
    if (index == server->config.lane_count || atomic_load(&server->readers_stop))
        return 0;
    struct fuse_reader *reader = &server->readers[index];
    reader->server = server;
    atomic_fetch_add(&server->idle_reader_count, 1);
    int error = pthread_create(&reader->thread, NULL, reader_body, reader);
    if (error == 0)
        atomic_store(&server->reader_count, index + 1);
    else
        atomic_fetch_sub(&server->idle_reader_count, 1);
    return -error;
}

static int add_idle_reader(struct fuse_server *server)
{
    int result = 0;
    pthread_mutex_lock(&server->readers_mutex);
    if (server->parked_reader_count > 0) {
        server->parked_reader_count--;
        atomic_fetch_add(&server->idle_reader_count, 1);
        sem_post(&server->reader_unparked);
    } else {
        result = start_reader(server);
    }
    pthread_mutex_unlock(&server->readers_mutex);
    return result;
}

void fuse_server_keep_reading(struct fuse_server *server)
{
    if (atomic_load(&server->idle_reader_count) == 0)
        add_idle_reader(server);
}

static bool try_to_become_idle(struct fuse_server *server)
{
    uint32_t count = atomic_load(&server->idle_reader_count);
    while (count < fuse_server_width(server)) {
        if (atomic_compare_exchange_weak(&server->idle_reader_count, &count, count + 1))
            return true;
    }
    return false;
}

// The second try is under the mutex, so a reader that finds none idle also finds this one parked.
static void become_idle(struct fuse_reader *reader)
{
    struct fuse_server *server = reader->server;
    if (try_to_become_idle(server))
        return;
    pthread_mutex_lock(&server->readers_mutex);
    bool parks = !try_to_become_idle(server) && !atomic_load(&server->readers_stop);
    server->parked_reader_count += parks;
    pthread_mutex_unlock(&server->readers_mutex);
    atomic_store(&reader->is_parked, parks);
    while (parks && sem_wait(&server->reader_unparked) != 0)
        continue;
    atomic_store(&reader->is_parked, false);
}

// The kernel has handed out every write of an old page (fuse_server_recall.c), but another reader
// may not have returned from read(2) with it yet. The signal ends the wait of those that have none.
static void note_marker(struct fuse_server *server, uint64_t unique)
{
    if (unique != server->marker_unique || atomic_load(&server->old_pages_are_gone))
        return;
    pthread_mutex_lock(&server->readers_mutex);
    uint32_t count = atomic_load(&server->reader_count);
    pthread_mutex_unlock(&server->readers_mutex);
    for (uint32_t i = 0; i < count; i++) {
        struct fuse_reader *other = &server->readers[i];
        uint32_t read_count = atomic_load(&other->read_count);
        while (atomic_load(&other->is_reading) && atomic_load(&other->read_count) == read_count) {
            pthread_kill(other->thread, SIGURG);
            pause_briefly();
        }
    }
    atomic_store(&server->old_pages_are_gone, true);
}

void fuse_server_note_rounds(struct fuse_server *server, struct fuse_reader_rounds *rounds)
{
    pthread_mutex_lock(&server->readers_mutex);
    rounds->reader_count = atomic_load(&server->reader_count);
    pthread_mutex_unlock(&server->readers_mutex);
    for (uint32_t i = 0; i < rounds->reader_count; i++)
        rounds->round_counts[i] = atomic_load(&server->readers[i].round_count);
}

// The mutex keeps a reader from being joined between the look at it and the signal.
bool fuse_server_rounds_have_ended(struct fuse_server *server,
                                   const struct fuse_reader_rounds *rounds)
{
    bool have_ended = true;
    pthread_mutex_lock(&server->readers_mutex);
    for (uint32_t i = 0; i < rounds->reader_count; i++) {
        struct fuse_reader *reader = &server->readers[i];
        if (atomic_load(&reader->has_ended) || atomic_load(&reader->is_parked) ||
            atomic_load(&reader->round_count) != rounds->round_counts[i])
            continue;
        have_ended = false;
        if (atomic_load(&reader->is_reading))
            pthread_kill(reader->thread, SIGURG);
    }
    pthread_mutex_unlock(&server->readers_mutex);
    return have_ended;
}

// False when the mount is gone.
static bool serve_next(struct fuse_reader *reader, struct fuse_in_header *buffer)
{
    struct fuse_server *server = reader->server;
    atomic_store_explicit(&reader->is_reading, true, memory_order_relaxed);
    ssize_t bytes = read(server->config.descriptor, buffer, FUSE_STATE_READ_BYTES);
    reader->may_be_old_page = !atomic_load(&server->old_pages_are_gone);
    atomic_store_explicit(&reader->is_reading, false, memory_order_release);
    atomic_fetch_add_explicit(&reader->read_count, 1, memory_order_release);
    if (bytes < (ssize_t)sizeof(*buffer)) {
        if (bytes < 0 && (errno == EINTR || errno == ENOENT || errno == EAGAIN))
            return true;
        if (bytes >= 0 || (errno != ENODEV && errno != ECONNABORTED))
            log_error(server->volume->log, 0, "the FUSE session of %s ended: %s", server->directory,
                      strerror(bytes < 0 ? errno : EIO));
        return false;
    }
    if (atomic_fetch_sub(&server->idle_reader_count, 1) == 1 &&
        atomic_load(&server->reader_count) < fuse_server_width(server))
        add_idle_reader(server);
    if (buffer->opcode == FUSE_NOTIFY_REPLY)
        note_marker(server, buffer->unique);
    else
        dispatch(reader, buffer, (size_t)bytes);
    if (fuse_session_exited(server->session))
        return false;
    become_idle(reader);
    return true;
}

// The buffer's pages are mapped before the first read. A page fault in a process that is being
// killed fails, and the kernel would then answer the request that it was copying with EIO.
static void *reader_body(void *argument)
{
    struct fuse_reader *reader = argument;
    struct fuse_server *server = reader->server;
    uint32_t index = (uint32_t)(reader - server->readers);
    struct fuse_in_header *buffer = fuse_state_lane_request(server->state, index);
    fuse_state_prepare_lane(server->state, index);
    pthread_setspecific(server->reader_key, reader);
    if (index == 0)
        repeat_all(reader);
    while (!atomic_load(&server->readers_stop)) {
        bool is_mounted = serve_next(reader, buffer);
        atomic_fetch_add_explicit(&reader->round_count, 1, memory_order_release);
        if (is_mounted)
            continue;
        fuse_session_exit(server->session);
        fuse_server_stop_readers(server);
    }
    atomic_store(&reader->has_ended, true);
    return NULL;
}

void fuse_server_stop_readers(struct fuse_server *server)
{
    if (!atomic_exchange(&server->readers_stop, true))
        sem_post(&server->readers_stopped);
}

static void on_signal(int number)
{
    (void)number;
}

// A signal ends the wait in read(2). It is repeated, because it may come just before the call.
static void join_readers(struct fuse_server *server)
{
    pthread_mutex_lock(&server->readers_mutex);
    uint32_t count = atomic_load(&server->reader_count), running = count;
    for (; server->parked_reader_count > 0; server->parked_reader_count--)
        sem_post(&server->reader_unparked);
    pthread_mutex_unlock(&server->readers_mutex);
    while (running > 0) {
        running = 0;
        for (uint32_t i = 0; i < count; i++) {
            running += !atomic_load(&server->readers[i].has_ended);
            if (atomic_load(&server->readers[i].is_reading))
                pthread_kill(server->readers[i].thread, SIGURG);
        }
        if (running > 0)
            pause_briefly();
    }
    pthread_mutex_lock(&server->readers_mutex);
    for (uint32_t i = 0; i < count; i++)
        pthread_join(server->readers[i].thread, NULL);
    pthread_mutex_unlock(&server->readers_mutex);
}

void fuse_server_run_readers(struct fuse_server *server)
{
    sigaction(SIGURG, &(struct sigaction){.sa_handler = on_signal}, NULL);
    int result = add_idle_reader(server);
    if (result != 0) {
        log_error(server->volume->log, 0, "cannot start a thread to serve %s: %s",
                  server->directory, strerror(-result));
        return;
    }
    while (sem_wait(&server->readers_stopped) != 0) {
    }
    join_readers(server);
}
