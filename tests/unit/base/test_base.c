// SPDX-License-Identifier: Apache-2.0
// The floor: checksums against their definition, text that never overflows, coroutines.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/crc32c.h"
#include "base/error.h"
#include "base/host/paths.h"
#include "base/random.h"
#include "base/runtime/coroutine.h"
#include "base/sort.h"
#include "base/text.h"

static void test_crc32c_known_values(void **state)
{
    (void)state;
    uint8_t bytes[32];
    memset(bytes, 0, sizeof(bytes)); // RFC 3720, appendix B.4
    assert_int_equal(crc32c(0, bytes, 32), 0x8a9136aau);
    memset(bytes, 0xff, sizeof(bytes));
    assert_int_equal(crc32c(0, bytes, 32), 0x62a8ab43u);
    for (int i = 0; i < 32; i++)
        bytes[i] = (uint8_t)i;
    assert_int_equal(crc32c(0, bytes, 32), 0x46dd794eu);
}

static void test_crc32c_instruction_is_table(void **state)
{
    (void)state;
    struct random random;
    random_init(&random, 1);
    uint8_t bytes[5000];
    for (int round = 0; round < 500; round++) {
        size_t bound = round % 2 == 0 ? 300 : sizeof(bytes);
        for (size_t i = 0; i < bound; i++)
            bytes[i] = (uint8_t)random_u64(&random);
        size_t size = random_below(&random, bound);
        size_t cut = random_below(&random, size + 1);
        uint32_t whole = crc32c(0, bytes, size);
        assert_int_equal(whole, crc32c_table(0, bytes, size));
        assert_int_equal(whole, crc32c(crc32c(0, bytes, cut), bytes + cut, size - cut));
    }
}

static void test_random_is_its_seed(void **state)
{
    (void)state;
    struct random a, b, c;
    random_init(&a, 7);
    random_init(&b, 7);
    random_init(&c, 8);
    int differences = 0;
    for (int i = 0; i < 100; i++) {
        uint64_t value = random_u64(&a);
        assert_int_equal(value, random_u64(&b));
        differences += value != random_u64(&c);
        assert_true(random_below(&a, 10) == random_below(&b, 10));
    }
    assert_true(differences > 95);
}

static void test_text_cuts(void **state)
{
    (void)state;
    TEXT(text, 8);
    text_add(&text, "12345");
    assert_false(text.truncated);
    text_add(&text, "6789");
    assert_true(text.truncated);
    assert_string_equal(text.bytes, "1234567");
}

static void test_text_sizes(void **state)
{
    (void)state;
    TEXT(text, 100);
    text_add_size(&text, 512);
    text_add(&text, " ");
    text_add_size(&text, (uint64_t)8 << 30);
    text_add(&text, " ");
    text_add_size(&text, (uint64_t)150 << 20);
    assert_string_equal(text.bytes, "512 B 8.00 GiB 150 MiB");
}

static void test_error_table(void **state)
{
    (void)state;
    assert_int_equal(error_to_errno(-ERROR_BLOCK_CHECKSUM), EIO);
    assert_int_equal(error_to_errno(-ENOENT), ENOENT);
    assert_true(error_is_check(-ERROR_LEASE_LOST));
    assert_false(error_is_check(-EIO));
}

// --- coroutines ------------------------------------------------------------------------------

struct stage {
    struct scheduler *scheduler;
    struct wait_queue queue;
    char order[64];
    size_t length;
};

struct actor {
    struct stage *stage;
    char name;
};

static void say(struct stage *stage, char what)
{
    stage->order[stage->length++] = what;
}

static void wait_once(void *argument)
{
    struct actor *actor = argument;
    say(actor->stage, actor->name);
    wait_queue_wait(actor->stage->scheduler, &actor->stage->queue);
    say(actor->stage, (char)(actor->name - 'a' + 'A'));
}

static void wake_all(void *argument)
{
    struct stage *stage = argument;
    say(stage, '!');
    wait_queue_wake_all(stage->scheduler, &stage->queue);
    say(stage, '.');
}

static void test_coroutines_run_in_order(void **state)
{
    (void)state;
    struct stage stage = {.scheduler = scheduler_new()};
    wait_queue_init(&stage.queue);
    struct actor actors[] = {{&stage, 'a'}, {&stage, 'b'}, {&stage, 'c'}};
    for (int i = 0; i < 3; i++)
        coroutine_start(stage.scheduler, "actor", wait_once, &actors[i]);
    scheduler_run(stage.scheduler);
    assert_int_equal(scheduler_alive(stage.scheduler), 3);
    coroutine_start(stage.scheduler, "waker", wake_all, &stage);
    scheduler_run(stage.scheduler);
    assert_string_equal(stage.order, "abc!.ABC");
    assert_int_equal(scheduler_alive(stage.scheduler), 0);
    scheduler_free(stage.scheduler);
}

// Deep stacks, floating point and many lives: what a wrong switch would spoil.
static double burn(struct scheduler *scheduler, int depth, double value)
{
    volatile char frame[500];
    frame[depth % 500] = (char)depth;
    if (depth % 16 == 0)
        coroutine_pause(scheduler);
    if (depth == 0)
        return value;
    return burn(scheduler, depth - 1, value * 1.0000001) + frame[depth % 500] * 0.0;
}

static void burner(void *argument)
{
    struct actor *actor = argument;
    double value = burn(actor->stage->scheduler, 200, (double)actor->name);
    if (value > actor->name)
        actor->stage->length++;
}

static void test_coroutines_keep_their_stacks(void **state)
{
    (void)state;
    struct stage stage = {.scheduler = scheduler_new()};
    struct actor actors[100];
    for (int round = 0; round < 20; round++) {
        for (int i = 0; i < 100; i++) {
            actors[i] = (struct actor){&stage, (char)(i + 1)};
            coroutine_start(stage.scheduler, "burner", burner, &actors[i]);
        }
        scheduler_run(stage.scheduler);
        scheduler_keep(stage.scheduler, round < 10 ? 200 : 10);
    }
    assert_int_equal(stage.length, 2000);
    scheduler_free(stage.scheduler);
}

static void wait_with_a_mark(void *argument)
{
    struct stage *stage = argument;
    const void *volatile mark = coroutine_current(stage->scheduler);
    wait_queue_wait(stage->scheduler, &stage->queue);
    stage->length += mark == coroutine_current(stage->scheduler);
}

// More than a process may have mappings by default. ThreadSanitizer has no space for so many.
static void test_coroutines_outnumber_mappings(void **state)
{
#if defined(__SANITIZE_THREAD__)
    enum { COUNT = 4500 };
#else
    enum { COUNT = 66000 };
#endif
    struct stage stage = {.scheduler = scheduler_new()};
    (void)state;
    wait_queue_init(&stage.queue);
    for (int round = 0; round < 2; round++) {
        for (int i = 0; i < COUNT; i++)
            coroutine_start(stage.scheduler, "waiter", wait_with_a_mark, &stage);
        scheduler_run(stage.scheduler);
        assert_int_equal(scheduler_alive(stage.scheduler), COUNT);
        wait_queue_wake_all(stage.scheduler, &stage.queue);
        scheduler_run(stage.scheduler);
    }
    assert_int_equal(stage.length, 2 * COUNT);
    scheduler_free(stage.scheduler);
}

static void a_path_is_within_a_directory_only_at_a_slash(void **state)
{
    CLEANUP_PATHS struct paths directories = {.count = 0};
    (void)state;
    assert_true(path_is_within("/vm", "/vm") && !path_is_below("/vm", "/vm"));
    assert_true(path_is_within("/vm/a", "/vm") && path_is_below("/vm/a", "/vm"));
    assert_false(path_is_within("/vms", "/vm") || path_is_within("/v", "/vm"));
    paths_add(&directories, "/vm");
    paths_add(&directories, "/vm/a/b");
    paths_add(&directories, "/vm/a");
    assert_string_equal(paths_find_holder(&directories, "/vm/a/b/c"), "/vm/a/b");
    assert_string_equal(paths_find_holder(&directories, "/vm/ab"), "/vm");
    assert_null(paths_find_holder(&directories, "/vms"));
}

static int by_value(const void *a, const void *b)
{
    return *(const int *)a - *(const int *)b;
}

static void an_array_stays_sorted_while_it_grows(void **state)
{
    int grown[600], whole[600];
    struct random random;
    (void)state;
    random_init(&random, 1);
    for (size_t added = 0, count = 0; count + added <= 600; count += added++) {
        for (size_t i = count; i < count + added; i++)
            grown[i] = whole[i] = (int)random_below(&random, 200);
        sort_appended(grown, count, count + added, sizeof(int), by_value);
        qsort(whole, count + added, sizeof(int), by_value);
        assert_memory_equal(grown, whole, (count + added) * sizeof(int));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_crc32c_known_values),
        cmocka_unit_test(test_crc32c_instruction_is_table),
        cmocka_unit_test(test_random_is_its_seed),
        cmocka_unit_test(test_text_cuts),
        cmocka_unit_test(test_text_sizes),
        cmocka_unit_test(test_error_table),
        cmocka_unit_test(test_coroutines_run_in_order),
        cmocka_unit_test(test_coroutines_keep_their_stacks),
        cmocka_unit_test(test_coroutines_outnumber_mappings),
        cmocka_unit_test(an_array_stays_sorted_while_it_grows),
        cmocka_unit_test(a_path_is_within_a_directory_only_at_a_slash),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
