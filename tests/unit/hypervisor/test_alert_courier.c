// SPDX-License-Identifier: Apache-2.0
// Every notice reaches a receiver in order, and whole if it can, whatever limits that has.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/json.h"
#include "base/text.h"
#include "hypervisor/manage/alerts/courier.h"

enum { NOTICES = 40, POISONED = 7, ROUNDS_MAX = 20 * NOTICES };

struct receiver {
    size_t bytes_max;
    unsigned quota;         // of requests in a round
    unsigned faults;        // so many of the first requests are rejected
    unsigned servers, turn; // behind a load balancer; all but one are down
    bool has_filter;
    unsigned requests, arrived;
    bool is_whole[NOTICES];
};

static size_t length_of(uint64_t id)
{
    return 20 + id * 137 % 600;
}

static enum delivery receive(void *context, struct json_object *batch, struct text *why)
{
    struct receiver *receiver = context;
    const char *body = json_object_to_json_string(batch);
    (void)why;
    if (++receiver->requests > receiver->quota)
        return DELIVERY_FAILED;
    if (receiver->servers > 0 && ++receiver->turn % receiver->servers != 0)
        return DELIVERY_REJECTED;
    if (receiver->faults > 0) {
        receiver->faults--;
        return DELIVERY_REJECTED;
    }
    if (strlen(body) > receiver->bytes_max ||
        (receiver->has_filter && strstr(body, "poison") != NULL))
        return DELIVERY_REJECTED;
    for (unsigned i = 0; i < json_count(batch, "notices"); i++) {
        struct json_object *notice = json_element(batch, "notices", i);
        unsigned id = (unsigned)json_number(notice, "id");
        assert_in_range(id + 1, receiver->arrived, receiver->arrived + 1);
        assert_string_equal(json_text(notice, "level"), "error");
        receiver->arrived = id + 1;
        receiver->is_whole[id] = strspn(json_text(notice, "message"), "0") == length_of(id);
    }
    return DELIVERY_SENT;
}

static void deliver_all(struct receiver *receiver)
{
    CLEANUP_JSON struct json_object *batch = json_object_new_object();
    CLEANUP_JSON struct json_object *memory = json_object_new_object();
    struct json_object *notices = json_add_array(batch, "notices");
    for (unsigned id = 0; id < NOTICES; id++) {
        TEXT(text, 1000);
        text_add(&text, "{'id': '%u', 'level': 'error', 'vm': '%s', 'message': '%0*d'}", id,
                 id == POISONED ? "poison" : "web", (int)length_of(id), 0);
        json_object_array_add(notices, json_tokener_parse(text.bytes));
    }
    for (unsigned round = 0; round < ROUNDS_MAX && json_length(notices) > 0; round++) {
        TEXT(why, 100);
        receiver->requests = 0;
        json_object_array_del_idx(
            notices, 0, courier_deliver(&(struct courier){receive, receiver, memory}, batch, &why));
        assert_int_equal(receiver->arrived, NOTICES - json_length(notices));
    }
    assert_int_equal(receiver->arrived, NOTICES);
}

static void no_limit_or_filter_blocks_a_notice(void **state)
{
    (void)state;
    for (size_t bytes = 350; bytes < 30000; bytes *= 2) {
        for (unsigned quota = 1; quota < 300; quota *= 2) {
            struct receiver receiver = {.bytes_max = bytes, .quota = quota, .has_filter = true};
            deliver_all(&receiver);
            for (unsigned id = 0; id < NOTICES; id++)
                assert_true(receiver.is_whole[id] || id == POISONED || length_of(id) + 150 > bytes);
        }
    }
}

static void a_passing_fault_costs_no_text(void **state)
{
    (void)state;
    for (unsigned faults = 0; faults < 30; faults++) {
        struct receiver receiver = {.bytes_max = SIZE_MAX, .quota = 100, .faults = faults};
        deliver_all(&receiver);
        for (unsigned id = 0; id < NOTICES; id++)
            assert_true(receiver.is_whole[id]);
    }
}

static void a_dead_server_among_others_costs_no_text(void **state)
{
    (void)state;
    for (unsigned servers = 2; servers <= 3; servers++) {
        struct receiver receiver = {.bytes_max = SIZE_MAX, .quota = 1000, .servers = servers};
        deliver_all(&receiver);
        for (unsigned id = 0; id < NOTICES; id++)
            assert_true(receiver.is_whole[id]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(no_limit_or_filter_blocks_a_notice),
        cmocka_unit_test(a_passing_fault_costs_no_text),
        cmocka_unit_test(a_dead_server_among_others_costs_no_text),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
