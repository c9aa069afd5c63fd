// SPDX-License-Identifier: Apache-2.0
// What a worker does with the state of an earlier one (rules 53 to 55). The test plays the kernel
// over a socket, so it decides what is in each slot and in which order requests arrive.
#include "tests/unit/fs/fuse/fuse_world.h"

#include <fcntl.h>
#include <string.h>
#include <sys/socket.h>

#include "base/error.h"
#include "fs/fuse/fuse_server_request.h"

enum { PATIENCE_MS = 30000, MILLISECOND_NS = 1000000, ANSWERS_MAX = FUSE_STATE_SLOTS + 32 };

struct message {
    struct fuse_in_header header;
    uint8_t body[256];
};

static struct {
    struct fuse_state_map map;
    int socket;
    void (*script)(void);
    uint64_t unique;
    bool is_answered[ANSWERS_MAX];
    int errors[ANSWERS_MAX];
    uint64_t marker;      // that the worker asked for; 0: none
    const char *why_lost; // the verdict on all descriptors
} kernel;

void operation_resume(struct volume *volume, const struct resume_inode *inode)
{
    for (size_t i = 0; i < inode->count; i++) {
        struct resume_file *file = &inode->files[i];
        file->why_lost = kernel.why_lost;
        if (file->why_lost == NULL)
            operation_open(volume, file->record->inode, file->record->flags, &file->file);
    }
}

bool operation_regain_locks(struct volume *, const struct resume_inode *inode)
{
    return inode->retake_locks(inode->context);
}

// --- the kernel's side ---------------------------------------------------------------------------

static void hear_worker(void)
{
    struct {
        struct fuse_out_header header;
        struct fuse_notify_retrieve_out retrieve;
    } out;
    while (recv(kernel.socket, &out, sizeof(out), MSG_DONTWAIT) > 0) {
        uint64_t unique = out.header.unique;
        if (unique == 0 && out.header.error == FUSE_NOTIFY_RETRIEVE)
            kernel.marker = out.retrieve.notify_unique;
        if (unique == 0 || unique % 2 != 0)
            continue;
        kernel.is_answered[unique / 2] = true;
        kernel.errors[unique / 2] = -out.header.error;
    }
}

static void pass_time(unsigned *waited_ms)
{
    assert_true(++*waited_ms < PATIENCE_MS);
    environment_sleep(world.environment, MILLISECOND_NS);
    hear_worker();
}

#define WAIT_UNTIL(condition)                                                                      \
    for (unsigned waited_ms = 0; !(condition);)                                                    \
    pass_time(&waited_ms)

static int error_of(uint64_t unique)
{
    WAIT_UNTIL(kernel.is_answered[unique / 2]);
    return kernel.errors[unique / 2];
}

static struct message message_of(uint32_t opcode, uint64_t node, const void *body, size_t bytes)
{
    struct message message = {.header = {.len = (uint32_t)(sizeof(message.header) + bytes),
                                         .opcode = opcode,
                                         .unique = kernel.unique += 2,
                                         .nodeid = node}};
    memcpy(message.body, body, bytes);
    return message;
}

static struct message write_of(const struct fuse_file_record *file, uint32_t write_flags)
{
    struct {
        struct fuse_write_in in;
        char data[8];
    } body = {{.fh = file->id,
               .size = 8,
               .write_flags = write_flags,
               .flags = (uint32_t)file->resume.flags},
              "record\n"};
    return message_of(FUSE_WRITE, file->node, &body, sizeof(body));
}

static uint64_t send_now(struct message message)
{
    assert_true(send(kernel.socket, &message, message.header.len, 0) > 0);
    return message.header.unique;
}

// --- what the earlier worker left ----------------------------------------------------------------

static struct fuse_slot *leave_request(struct message message, uint32_t attempts)
{
    struct fuse_slot *slot = fuse_slot_store(kernel.map.state, &message, message.header.len);
    slot->attempts = attempts;
    return slot;
}

static struct fuse_file_record *leave_descriptor(int flags)
{
    struct fuse_state *state = kernel.map.state;
    const struct fake_file *file = &world.fake.files[0];
    uint32_t index = state->file_count++;
    struct fuse_file_record *record = &state->files[index];
    record->id = ++state->file_serial * FUSE_STATE_FILES + index;
    record->node = file->inode | file->generation << 49;
    record->resume.inode = file->inode;
    record->resume.flags = flags;
    record->state = FUSE_FILE_OPEN;
    return record;
}

// --- the worker ----------------------------------------------------------------------------------

static void on_live(void *context)
{
    (void)context;
}

static void on_ended(void *context)
{
    (void)context;
    environment_event_stop(world.environment);
}

static void start_worker(void)
{
    int ends[2];
    struct fuse_server_config config = {
        .volume = &world.fake.volume,
        .range_locks = &world.locks.locks,
        .luns = &world.luns,
        .state = &kernel.map,
        .outlives_worker = true,
        .directory = world.mount,
        .lane_count = 3,
        .live = on_live,
        .ended = on_ended,
    };
    world.fake.volume.options.keep_pages = true;
    assert_int_equal(socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends), 0);
    kernel.socket = ends[0];
    assert_int_equal(fuse_server_new(&config, &world.server), 0);
    assert_int_equal(fuse_server_resume(world.server), 0);
    assert_int_equal(fuse_server_start(world.server, ends[1], 0), 0);
}

static void play(void *argument)
{
    (void)argument;
    kernel.script();
    fuse_server_stop_readers(world.server);
}

static void run(void (*script)(void))
{
    struct fuse_init_in in = {.major = 7, .minor = 31};
    memset(&kernel, 0, sizeof(kernel));
    kernel.script = script;
    assert_int_equal(fuse_state_create(&kernel.map), 0);
    struct message init = message_of(FUSE_INIT, 0, &in, sizeof(in));
    memcpy(kernel.map.state->init, &init, init.header.len);
    kernel.map.state->init_bytes = init.header.len;
    coroutine_start(world.environment->scheduler, "kernel", play, NULL);
    environment_event_run(world.environment);
    fuse_server_free(world.server);
    close(kernel.socket);
    fuse_state_close(&kernel.map);
}

#define RESUME_TEST(name)                                                                          \
    static void name##_script(void);                                                               \
    static void name(void **state)                                                                 \
    {                                                                                              \
        (void)state;                                                                               \
        run(name##_script);                                                                        \
    }                                                                                              \
    static void name##_script(void)

// --- the tests -----------------------------------------------------------------------------------

// As on Linux 6.6 to 6.15, an invalidation ends while writes of old pages are still queued.
RESUME_TEST(test_old_pages_behind_an_invalidation)
{
    struct fuse_file_record *in_slot = leave_descriptor(O_RDWR), *queued = leave_descriptor(O_RDWR);
    struct fuse_file_record *clean = leave_descriptor(O_RDWR);
    uint64_t repeated = leave_request(write_of(in_slot, FUSE_WRITE_CACHE), 0)->unique;
    start_worker();
    assert_int_equal(error_of(repeated), EIO);
    WAIT_UNTIL(world.server->recall_count > 0 && world.server->recalls_waiting == 0);
    assert_int_equal(error_of(send_now(write_of(queued, FUSE_WRITE_CACHE))), EIO);

    struct fuse_notify_retrieve_in nothing = {0};
    struct message marker = message_of(FUSE_NOTIFY_REPLY, clean->node, &nothing, sizeof(nothing));
    marker.header.unique = kernel.marker;
    send_now(marker);
    WAIT_UNTIL(world.server->old_pages_are_gone);
    assert_int_equal(error_of(send_now(write_of(clean, FUSE_WRITE_CACHE))), 0);
}

RESUME_TEST(test_lost_writes_are_recorded)
{
    struct fuse_file_record *writer = leave_descriptor(O_RDWR),
                            *reader = leave_descriptor(O_RDONLY);
    struct fuse_lk_in lock = {.fh = writer->id, .owner = 1, .lk = {.end = 9, .type = F_WRLCK}};
    start_worker();
    world.fake.files[0].has_lost_writes = true;
    assert_non_null(world.fake.lost);
    world.fake.lost(world.fake.lost_context, FAKE_LUN);
    assert_int_equal(error_of(send_now(message_of(FUSE_SETLK, writer->node, &lock, sizeof(lock)))),
                     0);
    assert_int_equal(writer->resume.has_volatile_changes, 1);
    assert_int_equal(reader->resume.has_volatile_changes, 0);
    world.fake.files[0].has_lost_writes = false; // an fsync has reported it
    WAIT_UNTIL(writer->resume.has_volatile_changes == 0);
}

// Each loss is logged, and the worker might be killed right then.
static void check_verdicts(struct log *log, enum log_level level, int code, const char *line)
{
    const struct fuse_state *state = kernel.map.state;
    (void)log, (void)level, (void)line;
    for (uint32_t i = 0; i < state->file_count && code == ERROR_DESCRIPTOR_LOST; i++) {
        assert_true(state->files[i].state == FUSE_FILE_LOST ||
                    state->files[i].resume.has_volatile_changes != 0);
        kernel.why_lost = NULL;
    }
}

RESUME_TEST(test_verdicts_are_stored_together)
{
    leave_descriptor(O_RDWR);
    leave_descriptor(O_RDWR);
    kernel.why_lost = "a rival";
    world.fake.log.write = check_verdicts;
    start_worker();
    assert_null(kernel.why_lost);
}

static struct fuse_slot *leave_lookup(const char *name, uint32_t attempts)
{
    return leave_request(message_of(FUSE_LOOKUP, FUSE_ROOT_ID, name, strlen(name) + 1), attempts);
}

// If the worker ended during "stall", only that request would have lost an attempt.
RESUME_TEST(test_suspects_run_alone)
{
    struct fuse_file_record *file = leave_descriptor(O_RDONLY);
    struct fuse_release_in release = {.fh = file->id};
    uint64_t before = leave_lookup("before", 2)->unique;
    uint64_t suspect = leave_lookup("stall", 2)->unique;
    const struct fuse_slot *behind = leave_lookup("behind", 2);
    uint64_t released =
        leave_request(message_of(FUSE_RELEASE, file->node, &release, sizeof(release)),
                      FUSE_STATE_ATTEMPTS_MAX)
            ->unique;
    world.fake.is_stalled = true;
    start_worker();
    WAIT_UNTIL(world.server->core_requests >= 2);
    assert_int_equal(behind->attempts, 2);
    assert_int_equal(error_of(before), ENOENT);
    assert_int_equal(error_of(released), 0); // it does not wait for the suspect for ever
    assert_int_equal(file->state, FUSE_FILE_FREE);
    world.fake.is_stalled = false;
    wait_queue_wake_all(world.environment->scheduler, &world.fake.stall_waiters);
    assert_int_equal(error_of(suspect), ENOENT);
}

// The fake's files have the mtime 0.
RESUME_TEST(test_equal_append_of_another_node)
{
    struct fuse_file_record *file = leave_descriptor(O_RDWR | O_APPEND);
    struct fuse_slot *own = leave_request(write_of(file, 0), 0);
    struct fuse_slot *other = leave_request(write_of(file, 0), 0);
    uint64_t own_unique = own->unique, other_unique = other->unique;
    own->progress = (struct request_progress){.append_offset = 1, .append_mtime_ns = 0};
    other->progress = (struct request_progress){.append_offset = 1, .append_mtime_ns = 5};
    assert_int_equal(pwrite(world.backing, "record\n", 8, 0), 8);
    start_worker();
    assert_int_equal(error_of(own_unique), 0);
    assert_int_equal(error_of(other_unique), EIO);
}

// A host rarely allows so many threads or descriptors, so only a played kernel fills the tables.
RESUME_TEST(test_requests_wait_for_a_slot)
{
    for (unsigned i = 0; i < FUSE_STATE_SLOTS; i++)
        leave_request(message_of(FUSE_LOOKUP, FUSE_ROOT_ID, "stall", sizeof("stall")), 0);
    world.fake.is_stalled = true;
    start_worker();
    WAIT_UNTIL(world.server->core_requests == FUSE_STATE_SLOTS);
    uint64_t further = send_now(message_of(FUSE_LOOKUP, FUSE_ROOT_ID, "lun", sizeof("lun")));
    for (unsigned waited_ms = 0; waited_ms < 100;)
        pass_time(&waited_ms);
    assert_false(kernel.is_answered[further / 2]);
    world.fake.is_stalled = false;
    for (unsigned i = 1, waited_ms = 0; i <= FUSE_STATE_SLOTS; i++) {
        wait_queue_wake_one(world.environment->scheduler, &world.fake.stall_waiters);
        if (i % 64 == 0) // the socket holds few answers
            pass_time(&waited_ms);
    }
    assert_int_equal(error_of(further), 0);
    for (uint64_t i = 1; i <= FUSE_STATE_SLOTS; i++)
        assert_int_equal(error_of(further - 2 * i), ENOENT);
}

static int open_again(const struct fuse_file_record *file)
{
    struct fuse_open_in in = {.flags = O_RDONLY};
    return error_of(send_now(message_of(FUSE_OPEN, file->node, &in, sizeof(in))));
}

RESUME_TEST(test_open_files_are_bounded)
{
    enum { OPEN_FILES_MAX = 983040 }; // docs/reference/limits.md
    struct fuse_file_record *file = leave_descriptor(O_RDONLY);
    struct fuse_release_in release = {.fh = file->id};
    while (kernel.map.state->file_count < OPEN_FILES_MAX - 1)
        leave_descriptor(O_RDONLY);
    start_worker();
    world.server->is_successor = false; // or an invalidation for each would fill the socket
    assert_int_equal(open_again(file), 0);
    assert_int_equal(open_again(file), ENFILE);
    assert_int_equal(
        error_of(send_now(message_of(FUSE_RELEASE, file->node, &release, sizeof(release)))), 0);
    assert_int_equal(open_again(file + 1), 0);
    assert_int_equal(open_again(file + 1), ENFILE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        FUSE_TEST(test_old_pages_behind_an_invalidation), FUSE_TEST(test_lost_writes_are_recorded),
        FUSE_TEST(test_verdicts_are_stored_together),     FUSE_TEST(test_suspects_run_alone),
        FUSE_TEST(test_equal_append_of_another_node),     FUSE_TEST(test_requests_wait_for_a_slot),
        FUSE_TEST(test_open_files_are_bounded),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
