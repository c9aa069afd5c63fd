// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/top/answers.h"

#include <errno.h>
#include <math.h>

#include "base/json.h"
#include "base/text.h"
#include "fs/protocol/control_client.h"
#include "fs/query/latency.h"

struct json_object *answer_find(struct json_object *array, const char *name, uint64_t number)
{
    for (size_t i = 0; i < json_length(array); i++) {
        if (json_number(json_at(array, i), name) == number)
            return json_at(array, i);
    }
    return NULL;
}

static int compare_nodes(const void *a, const void *b)
{
    uint64_t first = json_number(*(struct json_object *const *)a, "node_id");
    uint64_t second = json_number(*(struct json_object *const *)b, "node_id");
    return (first > second) - (first < second);
}

struct json_object *answers_ask(const char *socket, const char *question, struct text *why)
{
    struct json_object *arguments = json_object_new_object(), *result = NULL;
    TEXT(said, 512);
    json_add_text(arguments, "question", question);
    int error = control_client_call(socket, "query", arguments, &result, &said);
    json_object_put(arguments);
    if (error == -ENOENT || error == -ECONNREFUSED || error == -ECONNRESET)
        text_add(why, "the daemon has stopped or is rejoining the cluster");
    else if (error != 0)
        text_add(why, "%s", said.bytes);
    else if (json_count(result, "nodes") > 0)
        json_object_array_sort(json_object_object_get(result, "nodes"), compare_nodes);
    return error == 0 ? result : NULL;
}

uint64_t answer_increase(struct json_object *before, struct json_object *now, const char *name)
{
    uint64_t first = json_number(before, name), second = json_number(now, name);
    return second >= first ? second - first : second;
}

void io_delta_add_histogram(struct io_delta *delta, struct json_object *before,
                            struct json_object *now)
{
    if (json_number(now, "count") < json_number(before, "count"))
        before = NULL;
    delta->count += answer_increase(before, now, "count");
    delta->sum_us += answer_increase(before, now, "sum_us");
    struct json_object *old = json_object_object_get(before, "buckets");
    struct json_object *buckets = json_object_object_get(now, "buckets");
    for (size_t i = 0; i < json_length(buckets) && i <= ANSWER_BOUNDS_MAX; i++) {
        uint64_t first = json_object_get_uint64(json_at(old, i));
        uint64_t second = json_object_get_uint64(json_at(buckets, i));
        delta->buckets[i] += second >= first ? second - first : second;
    }
}

void io_delta_add(struct io_delta *delta, struct json_object *before, struct json_object *now)
{
    if (json_number(now, "requests") < json_number(before, "requests"))
        before = NULL;
    delta->requests += answer_increase(before, now, "requests");
    delta->bytes += answer_increase(before, now, "bytes");
    io_delta_add_histogram(delta, json_object_object_get(before, "latency"),
                           json_object_object_get(now, "latency"));
}

double io_delta_mean_us(const struct io_delta *delta)
{
    return delta->count > 0 ? (double)delta->sum_us / (double)delta->count : NAN;
}

double io_delta_p99_us(const struct io_delta *delta, struct json_object *bounds)
{
    uint64_t bounds_us[ANSWER_BOUNDS_MAX];
    size_t count = 0;
    for (; count < json_length(bounds) && count < ANSWER_BOUNDS_MAX; count++)
        bounds_us[count] = json_object_get_uint64(json_at(bounds, count));
    return delta->count > 0 ? (double)latency_p99_us(bounds_us, count, delta->buckets) : NAN;
}
