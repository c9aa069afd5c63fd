// SPDX-License-Identifier: Apache-2.0
// Which host sends alerts, and when it speaks, with a clock that the test sets.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/json.h"
#include "base/text.h"
#include "hypervisor/manage/alerts/ledger.h"
#include "hypervisor/manage/alerts/state/survey.h"

#define HOLDS                                                                                      \
    "{'conditions': [{'message': 'full', 'level': 'error', 'for_s': 60, 'source': 'v'}],"          \
    " 'sources': ['v']}"
#define ABSENT "{'sources': ['v']}"
#define SILENT "{}"

enum { START_MS = 1000000000, DAY_S = 24 * 3600 };

static struct ledger ledger;

static int begin(void **state)
{
    (void)state;
    ledger = (struct ledger){
        json_object_new_object(),
        json_tokener_parse("[{'name': 'a', 'level': 'warning', 'added_ms': 1000000000}]"), START_MS,
        1};
    ledger_prepare(&ledger);
    return 0;
}

static int end(void **state)
{
    (void)state;
    json_object_put(ledger.state);
    json_object_put(ledger.destinations);
    return 0;
}

static void set_time(uint64_t second)
{
    ledger.now_ms = START_MS + second * 1000;
}

static void take_event(unsigned id, const char *level, int64_t second)
{
    TEXT(text, 200);
    text_add(&text, "{'id': '%u', 'message': 'm%u', 'level': '%s', 'time_ms': %lld}", id, id, level,
             START_MS + (long long)second * 1000);
    CLEANUP_JSON struct json_object *event = json_tokener_parse(text.bytes);
    ledger_take_event(&ledger, event);
}

// The caller's; NULL if none is due.
static struct json_object *send_batch(const char *error)
{
    struct json_object *destination = json_at(ledger.destinations, 0);
    if (!ledger_is_due(&ledger, destination))
        return NULL;
    struct json_object *batch = json_object_new_object();
    ledger_fill_batch(&ledger, destination, batch);
    ledger_settle(&ledger, destination, batch, error);
    return batch;
}

static unsigned count_sent(const char *error)
{
    CLEANUP_JSON struct json_object *batch = send_batch(error);
    return json_count(batch, "notices");
}

// `type` is that of the notice which the report causes, or empty.
static void expect(uint64_t second, const char *text, const char *type)
{
    CLEANUP_JSON struct json_object *report = json_tokener_parse(text);
    set_time(second);
    ledger_take_conditions(&ledger, report, true);
    CLEANUP_JSON struct json_object *batch = send_batch(NULL);
    assert_string_equal(json_text(json_element(batch, "notices", 0), "type"), type);
}

static void a_condition_that_comes_and_goes_is_one_alert(void **state)
{
    (void)state;
    expect(0, HOLDS, "");
    expect(40, ABSENT, "");
    expect(60, HOLDS, "");
    expect(120, HOLDS, "firing");
    expect(140, ABSENT, "");
    expect(180, HOLDS, "");
    expect(220, ABSENT, "");
    expect(280, ABSENT, "resolved");
    assert_false(ledger_is_busy(ledger.state));
}

static void silence_resolves_nothing(void **state)
{
    (void)state;
    expect(0, HOLDS, "");
    expect(60, HOLDS, "firing");
    expect(80, SILENT, "");
    expect(3600, SILENT, "");
    assert_true(ledger_is_busy(ledger.state));
    expect((uint64_t)2 * DAY_S, SILENT, "");
    assert_false(ledger_is_busy(ledger.state));
}

static void an_event_is_sent_once_even_if_it_comes_late(void **state)
{
    (void)state;
    take_event(1, "error", -1); // before the destination was added
    take_event(2, "info", 0);
    take_event(3, "error", 500);
    assert_int_equal(count_sent(NULL), 1);
    set_time(600);
    ledger_forget_events(&ledger);
    take_event(3, "error", 500);
    take_event(4, "warning", 100);
    assert_int_equal(count_sent(NULL), 1);
    set_time((uint64_t)3 * DAY_S);
    ledger_forget_events(&ledger);
    take_event(3, "error", 500);
    assert_int_equal(count_sent(NULL), 0);
}

static void an_hour_of_events_is_paced(void **state)
{
    unsigned messages = 0, notices = 0;
    (void)state;
    for (unsigned second = 0; second <= 3600; second += 20) {
        set_time(second);
        take_event(second, "warning", second);
        unsigned count = count_sent(NULL);
        messages += count > 0;
        notices += count;
    }
    assert_int_equal(messages, 35);
    assert_int_equal(notices, 181);
}

static void a_full_outbox_keeps_errors_and_counts_the_rest(void **state)
{
    (void)state;
    for (unsigned id = 0; id < LEDGER_OUTBOX_MAX + 5; id++)
        take_event(id, id == 0 ? "error" : "warning", 0);
    assert_int_equal(count_sent("away"), LEDGER_BATCH_MAX);
    assert_int_equal(count_sent(NULL), 0);
    set_time(20);
    CLEANUP_JSON struct json_object *batch = send_batch(NULL);
    assert_int_equal(json_number(batch, "dropped"), 5);
    assert_string_equal(json_text(json_element(batch, "notices", 0), "id"), "0");
    assert_string_equal(json_text(json_element(batch, "notices", 1), "id"), "6");
}

static void expect_first(const char *id, unsigned count)
{
    CLEANUP_JSON struct json_object *batch = send_batch(NULL);
    assert_string_equal(json_text(json_element(batch, "notices", 0), "id"), id);
    assert_int_equal(json_count(batch, "notices"), count);
}

static void an_error_passes_waiting_and_paced_warnings(void **state)
{
    (void)state;
    for (unsigned id = 0; id < 900; id++)
        take_event(id, "warning", 0);
    take_event(1000, "error", 0);
    expect_first("1000", LEDGER_BATCH_MAX);
    while (count_sent(NULL) > 0)
        continue;
    take_event(1001, "error", 0);
    expect_first("1001", 1);
}

static void a_new_error_is_tried_at_once_after_a_failure(void **state)
{
    (void)state;
    take_event(1, "warning", 0);
    assert_int_equal(count_sent("refused"), 1);
    take_event(2, "error", 0);
    assert_int_equal(count_sent("away"), 1);
    assert_int_equal(count_sent(NULL), 0);
    set_time(20);
    expect_first("2", 2);
}

static void no_error_is_dropped(void **state)
{
    unsigned total = 0;
    (void)state;
    for (unsigned id = 0; id < LEDGER_OUTBOX_MAX + 5; id++)
        take_event(id, "error", 0);
    for (unsigned round = 0; round < 20; round++) {
        set_time((uint64_t)round * 3600);
        total += count_sent(NULL);
    }
    assert_int_equal(total, LEDGER_OUTBOX_MAX + 5);
}

static void a_flood_hides_no_late_error(void **state)
{
    (void)state;
    take_event(9000, "error", 1);
    expect_first("9000", 1);
    for (unsigned id = 0; id < 6000; id++)
        take_event(id, "info", 100);
    set_time(600);
    ledger_forget_events(&ledger);
    take_event(9000, "error", 1);
    take_event(9001, "error", 2);
    expect_first("9001", 1);
}

static void a_warning_that_becomes_an_error_is_announced_again(void **state)
{
    (void)state;
    expect(0, "{'conditions': [{'message': 'full', 'level': 'warning', 'source': 'v'}]}", "firing");
    expect(20, HOLDS, "firing");
    expect(40, HOLDS, "");
}

static void the_first_host_with_the_most_volumes_sends(void **state)
{
    static const char *const reports[] = {"{'volumes': 0}", "{'volumes': 1}", "{'volumes': 2}",
                                          "{'volumes': 2}"};
    static struct survey survey = {.nodes.count = 4, .online = 0xf, .asked = 0xf};
    (void)state;
    for (unsigned i = 0; i < 4; i++)
        survey.reports[i] = json_tokener_parse(reports[i]);
    for (survey.nodes.own = 0; survey.nodes.own < 4; survey.nodes.own++)
        assert_int_equal(survey_is_sender(&survey), survey.nodes.own == 2);
    survey_deinit(&survey);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_first_host_with_the_most_volumes_sends),
        cmocka_unit_test_setup_teardown(a_condition_that_comes_and_goes_is_one_alert, begin, end),
        cmocka_unit_test_setup_teardown(silence_resolves_nothing, begin, end),
        cmocka_unit_test_setup_teardown(an_event_is_sent_once_even_if_it_comes_late, begin, end),
        cmocka_unit_test_setup_teardown(an_hour_of_events_is_paced, begin, end),
        cmocka_unit_test_setup_teardown(a_full_outbox_keeps_errors_and_counts_the_rest, begin, end),
        cmocka_unit_test_setup_teardown(an_error_passes_waiting_and_paced_warnings, begin, end),
        cmocka_unit_test_setup_teardown(a_new_error_is_tried_at_once_after_a_failure, begin, end),
        cmocka_unit_test_setup_teardown(no_error_is_dropped, begin, end),
        cmocka_unit_test_setup_teardown(a_flood_hides_no_late_error, begin, end),
        cmocka_unit_test_setup_teardown(a_warning_that_becomes_an_error_is_announced_again, begin,
                                        end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
