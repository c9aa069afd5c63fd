// SPDX-License-Identifier: Apache-2.0
// The transition table of a lock: it is enforced, and the manual shows it as it is.
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/text.h"
#include "fs/locks/lock_state.h"

static const char page_path[] = "docs/internals/locking.md";

static void test_forbidden_event_aborts(void **unused)
{
    (void)unused;
    enum lock_state state = STATE_STABLE;
    lock_state_apply(&state, ON_REQUEST);
    assert_int_equal(state, STATE_REQUESTING);

    int errors[2], status;
    assert_int_equal(pipe(errors), 0);
    print_message("expected crash: SIGABRT in test_lock_state\n");
    pid_t child = fork();
    assert_true(child >= 0);
    if (child == 0) {
        prctl(PR_SET_DUMPABLE, 0); // no core file
        signal(SIGABRT, SIG_DFL);
        dup2(errors[1], STDERR_FILENO);
        lock_state_apply(&state, ON_DEMOTE);
        _exit(0);
    }
    close(errors[1]);
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(WIFSIGNALED(status));
    assert_int_equal(WTERMSIG(status), SIGABRT);

    char message[256] = "";
    assert_true(read(errors[0], message, sizeof(message) - 1) > 0);
    assert_non_null(strstr(message, "lock state 'requesting' allows event 'demote'"));
    close(errors[0]);
}

// The first two cells of the state's row.
static void add_row(struct text *row, enum lock_state state)
{
    const char *separator = "";
    text_add(row, "\n| `%s` | ", lock_state_name(state));
    for (enum lock_event event = 0; event < ON_COUNT; event++) {
        enum lock_state next = lock_state_after(state, event);
        if (next == STATE_INVALID)
            continue;
        text_add(row, "%s%s → `%s`", separator, lock_event_name(event), lock_state_name(next));
        separator = ", ";
    }
    text_add(row, " |");
}

static unsigned count_transitions_in(const char *text)
{
    unsigned count = 0;
    for (; (text = strstr(text, "→ `")) != NULL; text++)
        count++;
    return count;
}

static void test_manual_shows_the_table(void **unused)
{
    (void)unused;
    static char page[65536];
    FILE *file = fopen(page_path, "r");
    if (file == NULL)
        fail_msg("%s: cannot be read (the tests run in the tree's root)", page_path);
    assert_in_range(fread(page, 1, sizeof(page), file), 1, sizeof(page) - 1);
    fclose(file);

    unsigned transition_count = 0;
    for (enum lock_state state = STATE_INVALID + 1; state < STATE_COUNT; state++) {
        TEXT(row, 256);
        add_row(&row, state);
        assert_false(row.truncated);
        if (strstr(page, row.bytes) == NULL)
            fail_msg("%s lacks a row that begins with:%s", page_path, row.bytes);
        transition_count += count_transitions_in(row.bytes);
    }
    assert_int_equal(count_transitions_in(page), transition_count);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_forbidden_event_aborts),
        cmocka_unit_test(test_manual_shows_the_table),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
