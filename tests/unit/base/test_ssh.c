// SPDX-License-Identifier: Apache-2.0
// A script that connects to nothing stands in for ssh.
#include <fcntl.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/cleanup.h"
#include "base/jobs/ssh.h"
#include "base/text.h"

enum { BYTES = 512, TIMED_OUT = 124 };

static const char script[] =
    "#!/bin/sh\n"
    "case $* in\n"
    "*' down'*) echo no route >&2; exit 255 ;;\n"
    "*' hung '*) exec sleep 600 ;;\n"
    "*' lingering '*) echo done; exec sleep 600 ;;\n"
    "esac\n"
    "for word; do case $word in -o*) ;; *) printf '%s|' \"$word\" ;; esac; done\n"
    "read -r line; echo \"$line\"\n";

static char directory[] = "/tmp/lunfs-unit-XXXXXX", program[sizeof(directory) + sizeof("/ssh")];

struct outcome {
    char line[BYTES];
    int status, signal; // of the last host
};

static int setup(void **state)
{
    TEXT(path, BYTES);
    (void)state;
    assert_non_null(mkdtemp(directory));
    (void)snprintf(program, sizeof(program), "%s/ssh", directory);
    CLEANUP_CLOSE int file = open(program, O_WRONLY | O_CREAT | O_CLOEXEC, 0700);
    assert_int_equal(write(file, script, strlen(script)), strlen(script));
    text_add(&path, "%s:/usr/bin:/bin", directory);
    return setenv("PATH", path.bytes, 1);
}

static int teardown(void **state)
{
    (void)state;
    return unlink(program) | rmdir(directory);
}

// A host answers with a line.
static bool talk(struct ssh_session *session, void *context, struct text *why)
{
    struct outcome *outcome = context;
    size_t length = 0;
    char byte;
    if (session->to >= 0)
        assert_int_equal(write(session->to, "piped\n", strlen("piped\n")), strlen("piped\n"));
    while (length < BYTES - 1 && read(session->from, &byte, 1) == 1 && byte != '\n')
        outcome->line[length++] = byte;
    ssh_end(session, false);
    outcome->status = session->ssh.status;
    outcome->signal = session->ssh.signal;
    if (length == 0 && !child_add_errors(&session->ssh, "", why))
        text_add(why, "silent");
    child_release(&session->ssh);
    return length > 0;
}

static struct outcome expect_call(struct ssh_call call, const char *const *hosts, const char *line,
                                  const char *reasons)
{
    struct ssh_session session;
    struct outcome outcome = {.line = ""};
    TEXT(why, BYTES);
    call.hosts = hosts;
    call.command = "a command";
    while (hosts[call.host_count] != NULL)
        call.host_count++;
    assert_int_equal(ssh_call(&call, &session, talk, &outcome, &why), *line != '\0');
    assert_string_equal(outcome.line, line);
    assert_string_equal(why.bytes, reasons);
    return outcome;
}

static void a_host_is_never_taken_for_an_option(void **state)
{
    (void)state;
    expect_call((struct ssh_call){.user = ""}, CHILD_ARGUMENTS("-h"), "-T|--|-h|a command|piped",
                "");
    expect_call((struct ssh_call){.user = "u", .config = "c", .input_text = "text", .limit_s = 600},
                CHILD_ARGUMENTS("h"), "-T|-F|c|-l|u|--|h|a command|text", "");
}

static void hosts_are_tried_in_turn_from_the_first(void **state)
{
    const char *const *hosts = CHILD_ARGUMENTS("a", "b", "down");
    (void)state;
    expect_call((struct ssh_call){.input_text = "", .first_host = "b"}, hosts, "-T|--|b|a command|",
                "");
    expect_call((struct ssh_call){.input_text = "", .first_host = "down"}, hosts,
                "-T|--|a|a command|", "");
    expect_call((struct ssh_call){.input_text = "", .first_host = "gone"}, hosts,
                "-T|--|a|a command|", "");
}

static void a_late_host_fails_and_each_reason_is_given_once(void **state)
{
    (void)state;
    struct outcome outcome =
        expect_call((struct ssh_call){.input_text = "", .limit_s = 2},
                    CHILD_ARGUMENTS("down1", "down2", "hung"), "", "down1: no route; hung: silent");
    assert_int_equal(outcome.status, TIMED_OUT);
}

static void a_session_that_stays_open_is_ended(void **state)
{
    (void)state;
    struct outcome outcome =
        expect_call((struct ssh_call){.input_text = ""}, CHILD_ARGUMENTS("lingering"), "done", "");
    assert_int_equal(outcome.signal, SIGKILL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_host_is_never_taken_for_an_option),
        cmocka_unit_test(hosts_are_tried_in_turn_from_the_first),
        cmocka_unit_test(a_late_host_fails_and_each_reason_is_given_once),
        cmocka_unit_test(a_session_that_stays_open_is_ended),
    };
    return cmocka_run_group_tests(tests, setup, teardown);
}
