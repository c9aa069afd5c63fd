// SPDX-License-Identifier: Apache-2.0
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/host/paths.h"
#include "base/jobs/due_jobs.h"
#include "base/text.h"

enum { RETRY_S = 60, PATIENCE_MS = 20000, JOBS = 26 };

// A job's name is a letter. "f" fails, and "w" waits until "z" has run.
static struct {
    const char *listed, *listed_later;
    bool list_fails;
    atomic_uint runs[JOBS], running, most_running;
} * world;

static unsigned runs_of(char letter)
{
    return world->runs[letter - 'a'];
}

static bool list(struct paths *names)
{
    for (const char *letter = world->listed; *letter != '\0'; letter++)
        paths_add(names, (char[]){*letter, '\0'});
    if (world->listed_later != NULL)
        world->listed = world->listed_later;
    return !world->list_fails;
}

static bool run(const char *name)
{
    unsigned running = ++world->running;
    if (running > world->most_running)
        world->most_running = running;
    world->runs[*name - 'a']++;
    for (unsigned ms = 0; *name == 'w' && runs_of('z') == 0 && ms < PATIENCE_MS; ms++)
        usleep(1000);
    if (*name == 's') // long enough for its successor to overlap if the limit is not kept
        usleep(100000);
    world->running--;
    return *name == 'w' ? runs_of('z') > 0 : *name != 'f';
}

static bool run_all(const char *listed, unsigned at_once, unsigned again_s)
{
    TEXT(why, 256);
    world->listed = listed;
    bool is_done = due_jobs_run(&(struct due_jobs){list, run, at_once, again_s}, &why);
    assert_string_equal(why.bytes, "");
    return is_done;
}

static int setup(void **state)
{
    (void)state;
    world = mmap(NULL, sizeof(*world), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    return world == MAP_FAILED;
}

static int teardown(void **state)
{
    (void)state;
    return munmap(world, sizeof(*world));
}

static void a_job_that_stays_due_runs_once(void **state)
{
    (void)state;
    assert_true(run_all("", 0, 0));
    assert_true(run_all("ab", 0, 0));
    assert_false(run_all("fc", 1, RETRY_S));
    assert_true(runs_of('a') == 1 && runs_of('b') == 1 && runs_of('f') == 1 && runs_of('c') == 1);
}

static void a_failed_list_is_run_as_far_as_it_goes(void **state)
{
    (void)state;
    world->list_fails = true;
    assert_false(run_all("a", 0, 0));
    assert_int_equal(runs_of('a'), 1);
}

static void the_limit_is_kept(void **state)
{
    (void)state;
    assert_true(run_all("sab", 1, 0));
    assert_int_equal(world->most_running, 1);
    assert_int_equal(runs_of('b'), 1);
}

static void a_job_that_lasts_holds_up_none_that_becomes_due(void **state)
{
    (void)state;
    world->listed_later = "wz";
    assert_true(run_all("wa", 2, RETRY_S));
    assert_int_equal(runs_of('w'), 1);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_job_that_stays_due_runs_once),
        TEST(a_failed_list_is_run_as_far_as_it_goes),
        TEST(the_limit_is_kept),
        TEST(a_job_that_lasts_holds_up_none_that_becomes_due),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
