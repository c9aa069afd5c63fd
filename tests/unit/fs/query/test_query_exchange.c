// SPDX-License-Identifier: Apache-2.0
// Three exchanges in simulated time, with links that take a millisecond.
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/memory.h"
#include "fs/query/query_exchange.h"
#include "tests/sim/lib/world.h"

enum { NODES = 3, LINK_NS = 1000000, HEADER_BYTES = 24, KNOWN = 0, UNKNOWN = 5 };

struct node {
    struct cluster *cluster;
    struct query_exchange *exchange;
    struct dlm_node name;
    size_t answer_bytes;
    uint64_t produce_ns;
    unsigned produced_count, sent_count;
    size_t inbound_bytes, inbound_bytes_max; // on the way to it
    int link_error;
    bool is_deaf;
};

struct cluster {
    struct world world;
    struct world_node clock;
    struct node nodes[NODES];
    struct dlm_node names[NODES];
    unsigned garble_one_in; // frames; 0: none
};

struct packet {
    struct world_event event; // first
    struct node *from, *to;
    size_t length;
    uint8_t bytes[];
};

struct call {
    struct cluster *cluster;
    unsigned question;
    uint64_t delay_ns, took_ns;
    int errors[NODES];
};

static char expected_byte(const struct node *node, size_t offset)
{
    return (char)('a' + (offset + node->name.node_id) % 23);
}

static void arrive(struct world_event *event)
{
    struct packet *packet = (struct packet *)event;
    packet->to->inbound_bytes -= packet->length;
    if (!packet->to->is_deaf && query_exchange_is_frame(packet->bytes, packet->length))
        query_exchange_receive(packet->to->exchange, packet->from->name, packet->bytes,
                               packet->length);
    free(packet);
}

static int send_frame(void *context, struct dlm_node name, const uint8_t *bytes, size_t length)
{
    struct node *from = context, *to = &from->cluster->nodes[name.node_id - 1];
    struct world *world = &from->cluster->world;
    unsigned one_in = from->cluster->garble_one_in;
    assert_ptr_not_equal(from, to);
    assert_int_equal(length % 8, 0);
    if (to->link_error != 0)
        return to->link_error;
    struct packet *packet = memory_new(sizeof(*packet) + length);
    *packet = (struct packet){.event.fire = arrive, .from = from, .to = to, .length = length};
    memcpy(packet->bytes, bytes, length);
    if (one_in != 0 && random_below(&world->random, one_in) == 0)
        packet->bytes[random_below(&world->random, HEADER_BYTES)] ^=
            (uint8_t)(1 << random_below(&world->random, 8));
    from->sent_count++;
    to->inbound_bytes += length;
    if (to->inbound_bytes > to->inbound_bytes_max)
        to->inbound_bytes_max = to->inbound_bytes;
    world_event_arm(world, &packet->event, world->now_ns + LINK_NS);
    return 0;
}

static char *produce(void *context, unsigned question)
{
    struct node *node = context;
    node->produced_count++;
    if (node->produce_ns > 0)
        environment_sleep(&node->cluster->clock.environment, node->produce_ns);
    if (question != KNOWN)
        return NULL;
    char *text = memory_new(node->answer_bytes + 1);
    for (size_t i = 0; i < node->answer_bytes; i++)
        text[i] = expected_byte(node, i);
    return text;
}

static void check_text(const struct node *node, const char *text)
{
    size_t same = 0;
    while (text[same] == expected_byte(node, same))
        same++;
    assert_int_equal(same, node->answer_bytes);
    assert_int_equal(text[same], '\0');
}

static void ask(void *argument)
{
    struct call *call = argument;
    struct cluster *cluster = call->cluster;
    environment_sleep(&cluster->clock.environment, call->delay_ns);
    uint64_t began_ns = cluster->world.now_ns;
    struct query_round *round =
        query_exchange_ask(cluster->nodes[0].exchange, call->question, cluster->names, NODES);
    call->took_ns = cluster->world.now_ns - began_ns;
    assert_null(query_round_find(round, (struct dlm_node){2, 99}));
    for (unsigned i = 0; i < NODES; i++) {
        const struct query_reply *reply = query_round_find(round, cluster->names[i]);
        call->errors[i] = reply->error;
        if (reply->error == 0 && cluster->garble_one_in == 0)
            check_text(&cluster->nodes[i], reply->text);
    }
    query_round_release(round);
}

static void run(struct cluster *cluster, struct call *calls, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        calls[i].cluster = cluster;
        coroutine_start(cluster->world.scheduler, "ask", ask, &calls[i]);
    }
    world_run(&cluster->world);
}

static void expect(struct cluster *cluster, unsigned question, const int errors[NODES])
{
    struct call call = {.question = question};
    run(cluster, &call, 1);
    for (unsigned i = 0; i < NODES; i++)
        assert_int_equal(call.errors[i], errors[i]);
    assert_true(call.took_ns <= (uint64_t)QUERY_SPACING_NS + QUERY_PATIENCE_NS);
}

static int setup(void **state)
{
    struct cluster *cluster = memory_new(sizeof(*cluster));
    world_init(&cluster->world, 1, scheduler_new());
    world_node_init(&cluster->clock, &cluster->world);
    for (uint32_t i = 0; i < NODES; i++) {
        struct node *node = &cluster->nodes[i];
        *node = (struct node){.cluster = cluster, .name = {i + 1, 7}, .answer_bytes = 100};
        cluster->names[i] = node->name;
        node->exchange = query_exchange_new(&(struct query_exchange_config){
            &cluster->clock.environment, node, send_frame, produce});
    }
    *state = cluster;
    return 0;
}

static int teardown(void **state)
{
    struct cluster *cluster = *state;
    struct scheduler *scheduler = cluster->world.scheduler;
    for (unsigned i = 0; i < NODES; i++)
        query_exchange_free(cluster->nodes[i].exchange);
    world_deinit(&cluster->world);
    scheduler_free(scheduler);
    free(cluster);
    return 0;
}

static void test_answers_of_any_size_come_one_part_at_a_time(void **state)
{
    static const size_t sizes[] = {0, 1, QUERY_PART_BYTES, QUERY_PART_BYTES + 1, 1000003};
    struct cluster *cluster = *state;
    for (size_t i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++) {
        cluster->nodes[0].answer_bytes = cluster->nodes[1].answer_bytes = sizes[i];
        expect(cluster, KNOWN, (const int[]){0, 0, 0});
    }
    assert_in_range(cluster->nodes[0].inbound_bytes_max, QUERY_PART_BYTES, QUERY_PART_BYTES + 200);
}

static void test_each_failure_is_that_nodes_alone(void **state)
{
    struct cluster *cluster = *state;
    cluster->nodes[1].is_deaf = true;
    expect(cluster, KNOWN, (const int[]){0, -ETIMEDOUT, 0});
    cluster->nodes[1].link_error = -ENOTCONN;
    cluster->nodes[2].answer_bytes = QUERY_ANSWER_BYTES_MAX + 1;
    expect(cluster, KNOWN, (const int[]){0, -ENOTCONN, -EMSGSIZE});
    expect(cluster, UNKNOWN, (const int[]){-EOPNOTSUPP, -ENOTCONN, -EOPNOTSUPP});
}

static void test_all_answers_together_are_limited(void **state)
{
    struct cluster *cluster = *state;
    for (unsigned i = 0; i < NODES; i++)
        cluster->nodes[i].answer_bytes = 3 << 20;
    expect(cluster, KNOWN, (const int[]){0, 0, -EMSGSIZE});
}

static void test_many_callers_cause_few_rounds(void **state)
{
    struct cluster *cluster = *state;
    struct call calls[200] = {0};
    for (unsigned i = 0; i < 200; i++)
        calls[i].delay_ns = (uint64_t)i * 5000000; // over one second
    run(cluster, calls, 200);
    for (unsigned i = 0; i < 200; i++)
        assert_int_equal(calls[i].errors[1], 0);
    assert_int_equal(cluster->nodes[1].produced_count, 11);
    assert_int_equal(cluster->nodes[1].sent_count, 11);
}

static void test_a_slow_node_produces_one_answer_at_a_time(void **state)
{
    struct cluster *cluster = *state;
    struct call calls[2] = {{.delay_ns = 0}, {.delay_ns = 700000000}};
    cluster->nodes[1].produce_ns = 1000000000;
    run(cluster, calls, 2);
    assert_int_equal(calls[0].errors[1], -ETIMEDOUT);
    assert_int_equal(calls[1].errors[1], 0);
    assert_int_equal(cluster->nodes[1].produced_count, 1);
}

static void test_garbled_frames_only_lose_answers(void **state)
{
    struct cluster *cluster = *state;
    unsigned lost_count = 0;
    cluster->garble_one_in = 4;
    cluster->nodes[1].answer_bytes = 40000;
    for (unsigned i = 0; i < 1000; i++) {
        struct call call = {0};
        run(cluster, &call, 1);
        lost_count += call.errors[1] != 0;
    }
    assert_in_range(lost_count, 100, 999);
    cluster->garble_one_in = 0;
    expect(cluster, KNOWN, (const int[]){0, 0, 0});
}

int main(void)
{
#define TEST(function) cmocka_unit_test_setup_teardown(function, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_answers_of_any_size_come_one_part_at_a_time),
        TEST(test_each_failure_is_that_nodes_alone),
        TEST(test_all_answers_together_are_limited),
        TEST(test_many_callers_cause_few_rounds),
        TEST(test_a_slow_node_produces_one_answer_at_a_time),
        TEST(test_garbled_frames_only_lose_answers),
    };
    return cmocka_run_group_tests_name("query exchange", tests, NULL, NULL);
}
