// SPDX-License-Identifier: Apache-2.0
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/time.h>

#include <cmocka.h>

#include "base/cleanup.h"
#include "base/host/child.h"
#include "base/host/clock.h"
#include "base/json.h"
#include "base/text.h"

enum { PATIENCE_MS = 20000 };

static void start(struct child *child, const char *script, struct child_options options)
{
    assert_int_equal(child_start(child, CHILD_ARGUMENTS("sh", "-c", script), &options), 0);
}

static void expect_output(const char *script, struct child_options options, const char *expected)
{
    CLEANUP_CHILD struct child child;
    options.output = CHILD_CAPTURED;
    start(&child, script, options);
    assert_true(child_finish(&child, PATIENCE_MS));
    CLEANUP_FREE char *output = child_read(child.output, SIZE_MAX, NULL);
    assert_string_equal(output, expected);
}

// True once no process has the other end of the pipe.
static bool hangs_up(int reader)
{
    struct pollfd polled = {.fd = reader};
    return poll(&polled, 1, PATIENCE_MS) == 1 && (polled.revents & POLLHUP) != 0;
}

static void streams_larger_than_a_pipe_need_no_reader(void **state)
{
    static char input[1 << 20];
    (void)state;
    memset(input, 'x', sizeof(input) - 1);
    expect_output("cat", (struct child_options){.input_text = input}, input);
    expect_output("cat", (struct child_options){.input = CHILD_NOTHING}, "");
    expect_output("echo a; echo b >&2", (struct child_options){.errors = CHILD_AS_OUTPUT},
                  "a\nb\n");
}

static void a_failure_has_its_status_and_its_lines(void **state)
{
    CLEANUP_CHILD struct child child;
    TEXT(why, 64);
    (void)state;
    start(&child, "echo '{\"a\": 7}'; printf 'own: one\\r\\n\\ntwo' >&2; exit 3",
          (struct child_options){.output = CHILD_CAPTURED, .errors = CHILD_CAPTURED});
    assert_true(child_wait(&child, CHILD_NO_LIMIT));
    assert_int_equal(child.status, 3);
    assert_true(child_add_errors(&child, "own: ", &why));
    assert_string_equal(why.bytes, "one; two");
    CLEANUP_JSON struct json_object *answer = child_read_json(child.output);
    assert_int_equal(json_number(answer, "a"), 7);
    CLEANUP_FREE char *beginning = child_read(child.errors, 3, NULL);
    assert_string_equal(beginning, "own");
}

static bool refuse(const void *context)
{
    (void)context;
    errno = EPERM;
    return false;
}

static void a_program_that_cannot_run_is_an_error_of_the_start(void **state)
{
    const struct {
        struct child_options options;
        int result;
    } cases[] = {
        {{.program = "no-such-program", .closes_files = true}, -ENOENT},
        {{.directory = "/dev/null"}, -ENOTDIR},
        {{.prepare = refuse}, -EPERM},
    };
    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        CLEANUP_CHILD struct child child;
        assert_int_equal(child_start(&child, CHILD_ARGUMENTS("true"), &cases[i].options),
                         cases[i].result);
        assert_true(child_wait(&child, 0));
        assert_int_not_equal(child.status, 0);
    }
}

static void an_empty_program_does_not_succeed(void **state)
{
    char path[] = "/tmp/child.XXXXXX";
    CLEANUP_CHILD struct child child = {0};
    int file = mkstemp(path);
    (void)state;
    assert_int_equal(fchmod(file, 0700), 0);
    close(file);
    int result = child_start(&child, CHILD_ARGUMENTS(path), &(struct child_options){0});
    unlink(path);
    assert_true(result == -ENOEXEC || result == -EACCES); // /tmp may be mounted with noexec
}

static void it_gets_only_what_it_is_given(void **state)
{
    int ends[2];
    char bytes[8] = "";
    (void)state;
    assert_int_equal(pipe(ends), 0);
    assert_int_equal(dup2(ends[1], 9), 9);
    // The two descriptors trade places if they are 3 and 4.
    expect_output("echo x >&3; head -n 1 <&4; echo y >&3",
                  (struct child_options){.files = {ends[1], ends[0]}, .closes_files = true}, "x\n");
    assert_int_equal(read(ends[0], bytes, sizeof(bytes)), 2);
    expect_output("test -e /dev/fd/9 || echo closed", (struct child_options){.closes_files = true},
                  "closed\n");
    expect_output("test -e /dev/fd/9 && echo open", (struct child_options){0}, "open\n");
    expect_output("echo $A $B $HOME; pwd",
                  (struct child_options){.environment = CHILD_ARGUMENTS("A=1", "B=2"),
                                         .variable = "A=3",
                                         .directory = "/"},
                  "3 2\n/\n");
    close(9);
    close(ends[0]);
    close(ends[1]);
}

static void signals_are_unblocked_and_ignored_only_outside_a_session(void **state)
{
    sigset_t blocked;
    (void)state;
    sigemptyset(&blocked);
    sigaddset(&blocked, SIGUSR1);
    sigprocmask(SIG_BLOCK, &blocked, NULL);
    (void)signal(SIGUSR2, SIG_IGN);
    expect_output("kill -USR1 $$; echo alive", (struct child_options){0}, "");
    expect_output("kill -USR2 $$; echo alive", (struct child_options){0}, "alive\n");
    expect_output("kill -USR2 $$; echo alive", (struct child_options){.has_session = true}, "");
}

static void ignore(int number)
{
    (void)number;
}

static void a_late_child_is_killed_with_its_group(void **state)
{
    const struct itimerval often = {{.tv_usec = 5000}, {.tv_usec = 5000}};
    CLEANUP_CHILD struct child child;
    int ends[2];
    (void)state;
    assert_int_equal(pipe2(ends, O_CLOEXEC), 0);
    start(&child, "trap '' TERM; sleep 100 & wait",
          (struct child_options){.output = ends[1], .has_session = true});
    close(ends[1]);
    // Signals neither shorten nor extend the limit.
    sigaction(SIGALRM, &(struct sigaction){.sa_handler = ignore}, NULL);
    setitimer(ITIMER_REAL, &often, NULL);
    uint64_t began_ms = clock_now_ms(CLOCK_MONOTONIC);
    assert_false(child_finish(&child, 100));
    assert_in_range(clock_now_ms(CLOCK_MONOTONIC) - began_ms, 100, PATIENCE_MS);
    setitimer(ITIMER_REAL, &(struct itimerval){0}, NULL);
    assert_true(child_wait(&child, PATIENCE_MS));
    assert_int_equal(child.signal, SIGKILL);
    assert_int_equal(child.status, -1);
    assert_true(hangs_up(ends[0]));
    close(ends[0]);
}

static void a_released_child_is_ended_and_reaped(void **state)
{
    struct child child, none = {0};
    (void)state;
    start(&child, "exec sleep 100", (struct child_options){0});
    pid_t pid = child.pid;
    child_release(&child);
    assert_int_equal(kill(pid, 0), -1);
    child_release(&none);
    child_abandon(&none);
}

static void a_child_can_end_with_its_parent(void **state)
{
    CLEANUP_CHILD struct child parent;
    int ends[2];
    (void)state;
    assert_int_equal(pipe2(ends, O_CLOEXEC), 0);
    assert_int_equal(child_fork(&parent, &(struct child_options){.output = ends[1]}), 0);
    if (parent.pid == 0) {
        struct child child;
        _exit(child_start(&child, CHILD_ARGUMENTS("sleep", "100"),
                          &(struct child_options){.death_signal = SIGKILL}));
    }
    close(ends[1]);
    assert_true(child_wait(&parent, PATIENCE_MS));
    assert_int_equal(parent.status, 0);
    assert_true(hangs_up(ends[0]));
    close(ends[0]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(streams_larger_than_a_pipe_need_no_reader),
        cmocka_unit_test(a_failure_has_its_status_and_its_lines),
        cmocka_unit_test(a_program_that_cannot_run_is_an_error_of_the_start),
        cmocka_unit_test(an_empty_program_does_not_succeed),
        cmocka_unit_test(it_gets_only_what_it_is_given),
        cmocka_unit_test(signals_are_unblocked_and_ignored_only_outside_a_session),
        cmocka_unit_test(a_late_child_is_killed_with_its_group),
        cmocka_unit_test(a_released_child_is_ended_and_reaped),
        cmocka_unit_test(a_child_can_end_with_its_parent),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
