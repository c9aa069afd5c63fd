// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/top/answers.h"

#include <errno.h>
#include <json-c/json.h>
#include <math.h>

#include "base/text.h"
#include "fs/protocol/control_client.h"
#include "fs/protocol/status_json.h"
#include "fs/query/latency.h"

struct json_object *answer_member(struct json_object *object, const char *name)
{
    return json_object_object_get(object, name);
}

const char *answer_text(struct json_object *object, const char *name)
{
    const char *text = json_object_get_string(answer_member(object, name));
    return text != NULL ? text : "";
}

uint64_t answer_number(struct json_object *object, const char *name)
{
    return json_object_get_uint64(answer_member(object, name));
}

size_t answer_length(struct json_object *array)
{
    return json_object_is_type(array, json_type_array) ? json_object_array_length(array) : 0;
}

struct json_object *answer_at(struct json_object *array, size_t index)
{
    return index < answer_length(array) ? json_object_array_get_idx(array, index) : NULL;
}

struct json_object *answer_find(struct json_object *array, const char *name, uint64_t number)
{
    for (size_t i = 0; i < answer_length(array); i++) {
        if (answer_number(answer_at(array, i), name) == number)
            return answer_at(array, i);
    }
    return NULL;
}

static int compare_nodes(const void *a, const void *b)
{
    uint64_t first = answer_number(*(struct json_object *const *)a, "node_id");
    uint64_t second = answer_number(*(struct json_object *const *)b, "node_id");
    return (first > second) - (first < second);
}

struct json_object *answers_ask(const char *socket, const char *question, struct text *why)
{
    struct json_object *arguments = json_object_new_object(), *result = NULL;
    TEXT(said, 512);
    status_add_text(arguments, "question", question);
    int error = control_client_call(socket, "query", arguments, &result, &said);
    json_object_put(arguments);
    if (error == -ENOSYS)
        text_add(why, "the daemon is an older version of lunfs; `lunfs restart` replaces it, or "
                      "mount the volume again");
    else if (error == -ENOENT || error == -ECONNREFUSED || error == -ECONNRESET)
        text_add(why, "the daemon has stopped or is rejoining the cluster");
    else if (error != 0)
        text_add(why, "%s", said.bytes);
    else if (answer_length(answer_member(result, "nodes")) > 0)
        json_object_array_sort(answer_member(result, "nodes"), compare_nodes);
    return error == 0 ? result : NULL;
}

uint64_t answer_increase(struct json_object *before, struct json_object *now, const char *name)
{
    uint64_t first = answer_number(before, name), second = answer_number(now, name);
    return second >= first ? second - first : second;
}

void io_delta_add_histogram(struct io_delta *delta, struct json_object *before,
                            struct json_object *now)
{
    if (answer_number(now, "count") < answer_number(before, "count"))
        before = NULL;
    delta->count += answer_increase(before, now, "count");
    delta->sum_us += answer_increase(before, now, "sum_us");
    struct json_object *old = answer_member(before, "buckets");
    struct json_object *buckets = answer_member(now, "buckets");
    for (size_t i = 0; i < answer_length(buckets) && i <= ANSWER_BOUNDS_MAX; i++) {
        uint64_t first = json_object_get_uint64(answer_at(old, i));
        uint64_t second = json_object_get_uint64(answer_at(buckets, i));
        delta->buckets[i] += second >= first ? second - first : second;
    }
}

void io_delta_add(struct io_delta *delta, struct json_object *before, struct json_object *now)
{
    if (answer_number(now, "requests") < answer_number(before, "requests"))
        before = NULL;
    delta->requests += answer_increase(before, now, "requests");
    delta->bytes += answer_increase(before, now, "bytes");
    io_delta_add_histogram(delta, answer_member(before, "latency"), answer_member(now, "latency"));
}

double io_delta_mean_us(const struct io_delta *delta)
{
    return delta->count > 0 ? (double)delta->sum_us / (double)delta->count : NAN;
}

double io_delta_p99_us(const struct io_delta *delta, struct json_object *bounds)
{
    uint64_t bounds_us[ANSWER_BOUNDS_MAX];
    size_t count = 0;
    for (; count < answer_length(bounds) && count < ANSWER_BOUNDS_MAX; count++)
        bounds_us[count] = json_object_get_uint64(answer_at(bounds, count));
    return delta->count > 0 ? (double)latency_p99_us(bounds_us, count, delta->buckets) : NAN;
}
