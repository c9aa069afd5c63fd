// SPDX-License-Identifier: Apache-2.0
// Rule 63 without a ublk device. The queue and the metadata thread are fakes that write a trace.
#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/text.h"
#include "fs/export/blockdev/blockdev_handover.h"
#include "fs/export/blockdev/blockdev_queue.h"

static struct {
    struct blockdev_handover handover;
    struct blockdev_host host;
    struct process_identity qemu, other; // live processes, because they are watched
    struct blockdev_users users;
    bool has_requests, has_writes;
    bool resumes_at_close; // QEMU takes its lock again at that moment
    int take_result;
    pid_t expected_writer;
    bool traces_cache, is_writing_back;
    char trace_bytes[256];
    struct text trace;
} world;

void blockdev_queue_open(struct blockdev_queue *queue, pid_t writer)
{
    (void)queue;
    world.expected_writer = writer;
    world.has_requests = false;
    text_add(&world.trace, "open ");
}

void blockdev_queue_close(struct blockdev_queue *queue)
{
    (void)queue;
    if (world.resumes_at_close)
        world.users.locker = world.qemu;
    text_add(&world.trace, "close ");
}

bool blockdev_queue_survey(struct blockdev_queue *queue, bool *has_writes)
{
    (void)queue;
    *has_writes = world.has_writes;
    return world.has_requests;
}

void blockdev_queue_admit(struct blockdev_queue *queue, enum blockdev_admission admitted)
{
    static const char *const words[] = {[BLOCKDEV_ADMIT_NONE] = "fail",
                                        [BLOCKDEV_ADMIT_UNLOCKED_READS] = "unlocked-reads",
                                        [BLOCKDEV_ADMIT_READS] = "reads",
                                        [BLOCKDEV_ADMIT_ALL_READS] = "all-reads"};
    (void)queue;
    world.has_requests = false;
    text_add(&world.trace, "%s ", words[admitted]);
}

static bool tend_cache(struct blockdev_handover *handover, bool drops)
{
    (void)handover;
    if (world.traces_cache)
        text_add(&world.trace, "%s ", drops ? "drop" : "write-back");
    return drops || !world.is_writing_back;
}

static int handle(struct blockdev_host *host, const struct blockdev_report *report)
{
    (void)host;
    if (report->event == BLOCKDEV_OFFER_DISK || report->event == BLOCKDEV_RELEASE_DISK)
        text_add(&world.trace, "%s ", report->event == BLOCKDEV_OFFER_DISK ? "offer" : "release");
    if (report->event != BLOCKDEV_TAKE_DISK)
        return 0;
    text_add(&world.trace, "%s ", report->is_final ? "last-take" : "take");
    return world.take_result;
}

static int find_users(struct blockdev_handover *handover, const struct process_identity *known,
                      enum blockdev_search extent, struct blockdev_users *users)
{
    (void)handover, (void)extent;
    *users = world.users;
    users->is_open_by_known = known->pid != 0 && process_is_same(known, &users->any);
    return 0;
}

// Returns what has happened.
static const char *step(bool is_wanted)
{
    text_init(&world.trace, world.trace_bytes, sizeof(world.trace_bytes));
    blockdev_handover_step(&world.handover, is_wanted);
    return world.trace_bytes;
}

static const char *request(bool is_write)
{
    world.has_requests = true;
    world.has_writes = is_write;
    return step(false);
}

static void open_by(struct process_identity process, bool has_lock)
{
    world.users = (struct blockdev_users){.opener = process, .any = process};
    if (has_lock)
        world.users.locker = process;
}

static int setup(void **state)
{
    (void)state;
    memset(&world, 0, sizeof(world));
    world.host.handle = handle;
    world.qemu = (struct process_identity){getpid(), 1};
    world.other = (struct process_identity){getpid(), 2};
    blockdev_handover_init(&world.handover, &world.host, NULL, &(struct blockdev_writer){0});
    world.handover.find_users = find_users;
    world.handover.tend_cache = tend_cache;
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    blockdev_handover_deinit(&world.handover);
    return 0;
}

static void become_owner(bool has_lock)
{
    open_by(world.qemu, has_lock);
    assert_string_equal(request(true), "close release take open ");
}

static void test_incoming_qemu_reads_in_standby(void **state)
{
    (void)state;
    open_by(world.qemu, false);
    assert_string_equal(request(false), "reads ");
    open_by(world.qemu, true);
    assert_string_equal(request(false), "close release take open ");
}

static void test_qemu_without_a_lock_yields_when_asked(void **state)
{
    (void)state;
    world.handover.has_no_image_lock = true;
    assert_string_equal(request(false), "all-reads ");
    become_owner(false);
    assert_string_equal(step(false), "");
    assert_string_equal(step(true), "close offer ");
    world.take_result = -ESTALE;
    assert_string_equal(request(true), "close take all-reads ");
}

static void test_a_lock_counts_even_if_none_is_expected(void **state)
{
    (void)state;
    world.handover.has_no_image_lock = true;
    become_owner(true);
    assert_string_equal(step(true), "");
}

static void test_running_qemu_keeps_its_disk(void **state)
{
    (void)state;
    become_owner(true);
    assert_string_equal(step(true), "");
}

static void test_stopped_source_offers_when_asked(void **state)
{
    (void)state;
    become_owner(true);
    open_by(world.qemu, false);
    assert_string_equal(step(false), "");
    assert_string_equal(step(true), "close offer ");
    open_by(world.qemu, true);
    assert_string_equal(request(true), "close take open "); // with its history
}

static void test_source_that_resumes_in_time_keeps_its_disk(void **state)
{
    (void)state;
    become_owner(true);
    open_by(world.qemu, false);
    world.resumes_at_close = true;
    assert_string_equal(step(true), "close open ");
}

static void test_writer_without_locks_keeps_its_disk_until_it_closes(void **state)
{
    (void)state;
    become_owner(false);
    assert_string_equal(step(true), "");
    world.users = (struct blockdev_users){0};
    assert_string_equal(step(true), "close release ");
}

static void test_second_qemu_reads_nothing(void **state)
{
    (void)state;
    open_by(world.qemu, true);
    world.take_result = -EBUSY;
    assert_string_equal(request(false), "close release take ");
    assert_string_equal(step(false), "close take ");
    world.handover.deadline_ms = 0;
    assert_string_equal(step(false), "close last-take unlocked-reads ");
}

static void test_refusal_ends_with_its_process(void **state)
{
    (void)state;
    open_by(world.qemu, true);
    world.take_result = -ESTALE;
    assert_string_equal(request(true), "close release take unlocked-reads ");
    assert_string_equal(request(true), "close take unlocked-reads ");
    open_by(world.other, true);
    world.take_result = 0;
    assert_string_equal(request(true), "close release take open ");
}

static void test_cache_does_not_outlast_a_hand_over(void **state)
{
    (void)state;
    world.traces_cache = true;
    open_by(world.qemu, true);
    assert_string_equal(request(true), "close release take drop open ");
    open_by(world.qemu, false);
    assert_string_equal(step(true), "close offer drop ");
    assert_string_equal(request(true), "close take drop open ");
    world.users = (struct blockdev_users){0};
    world.is_writing_back = true;
    assert_string_equal(step(true), "write-back ");
    assert_string_equal(step(false), "write-back ");
    world.is_writing_back = false;
    assert_string_equal(step(false), "write-back close release drop ");
}

static void test_second_locker_on_this_host_is_refused(void **state)
{
    (void)state;
    become_owner(true);
    assert_int_equal(world.expected_writer, world.qemu.pid);
    world.users.rival = world.other;
    assert_string_equal(request(true), "fail ");
    assert_int_equal(world.expected_writer, world.qemu.pid);
    world.users.rival = (struct process_identity){0};
    assert_string_equal(request(true), "open ");
    assert_int_equal(world.expected_writer, world.qemu.pid);
    for (unsigned i = 0; i < 7; i++)
        assert_string_equal(request(true), "open ");
    assert_int_equal(world.expected_writer, 0);
}

static void test_finds_the_write_lock_in_proc(void **state)
{
    (void)state;
    const struct process_identity self = {.pid = getpid()};
    struct flock lock = {.l_type = F_RDLCK, .l_start = 100, .l_len = 1};
    struct blockdev_users users;
    struct stat found;
    int device = open("/dev/full", O_RDONLY | O_CLOEXEC);
    assert_int_equal(fstat(device, &found), 0);
    assert_int_equal(fcntl(device, F_OFD_SETLK, &lock), 0);
    assert_int_equal(
        blockdev_users_find(S_IFCHR, found.st_rdev, &self, BLOCKDEV_SEARCH_KNOWN, &users), 0);
    assert_int_equal(users.any.pid, getpid());
    assert_false(users.is_open_by_known); // its start time differs
    assert_int_equal(users.locker.pid + users.opener.pid, 0);

    const struct process_identity known = users.any;
    lock.l_start = 101;
    assert_int_equal(fcntl(device, F_OFD_SETLK, &lock), 0);
    assert_int_equal(
        blockdev_users_find(S_IFCHR, found.st_rdev, &known, BLOCKDEV_SEARCH_KNOWN, &users), 0);
    assert_true(users.is_open_by_known && process_is_same(&users.locker, &known));
    blockdev_users_find(S_IFCHR, found.st_rdev, &(struct process_identity){0},
                        BLOCKDEV_SEARCH_LOCKER, &users);
    assert_int_not_equal(users.locker.pid, 0);
    close(device);
    assert_int_equal(
        blockdev_users_find(S_IFCHR, found.st_rdev, &known, BLOCKDEV_SEARCH_KNOWN, &users), 0);
    assert_int_equal(users.any.pid, 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_incoming_qemu_reads_in_standby),
        TEST(test_qemu_without_a_lock_yields_when_asked),
        TEST(test_a_lock_counts_even_if_none_is_expected),
        TEST(test_running_qemu_keeps_its_disk),
        TEST(test_stopped_source_offers_when_asked),
        TEST(test_source_that_resumes_in_time_keeps_its_disk),
        TEST(test_writer_without_locks_keeps_its_disk_until_it_closes),
        TEST(test_second_qemu_reads_nothing),
        TEST(test_refusal_ends_with_its_process),
        TEST(test_cache_does_not_outlast_a_hand_over),
        TEST(test_second_locker_on_this_host_is_refused),
        TEST(test_finds_the_write_lock_in_proc),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
