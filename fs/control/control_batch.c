// SPDX-License-Identifier: Apache-2.0
#include "fs/control/control_batch.h"

#include <errno.h>

#include "base/error.h"
#include "base/json.h"
#include "base/runtime/coroutine.h"
#include "base/runtime/environment.h"

struct batch {
    const struct control_server_config *config;
    struct json_object *requests, *results;
    size_t begun_count, ended_count;
    struct wait_queue ended;
};

static bool is_well_formed(struct json_object *requests)
{
    if (!json_object_is_type(requests, json_type_array) ||
        json_object_array_length(requests) > CONTROL_BATCH_MAX)
        return false;
    for (size_t i = 0; i < json_object_array_length(requests); i++) {
        struct json_object *request = json_object_array_get_idx(requests, i);
        if (!json_object_is_type(json_object_object_get(request, "verb"), json_type_string) ||
            !json_object_is_type(json_object_object_get(request, "arguments"), json_type_object))
            return false;
    }
    return true;
}

static void run_next(void *argument)
{
    struct batch *batch = argument;
    const struct control_server_config *config = batch->config;
    struct json_object *request = json_object_array_get_idx(batch->requests, batch->begun_count++);
    struct json_object *result = json_object_new_object();
    const char *why = NULL, *verb = json_text_or(request, "verb", NULL);
    json_object_array_add(batch->results, result);
    int error = config->handle(config->context, verb, json_object_object_get(request, "arguments"),
                               result, &why);
    if (error != 0)
        json_add_text(result, "error", why != NULL ? why : error_text(error));
    batch->ended_count++;
    wait_queue_wake_all(config->environment->scheduler, &batch->ended);
}

int control_batch_run(const struct control_server_config *config, struct json_object *arguments,
                      struct json_object *result, const char **why)
{
    struct scheduler *scheduler = config->environment->scheduler;
    struct batch batch = {.config = config,
                          .requests = json_object_object_get(arguments, "requests")};
    if (!is_well_formed(batch.requests)) {
        *why = "invalid batch: expected at most 64 requests, each with the members `verb` and "
               "`arguments`";
        return -EINVAL;
    }
    size_t count = json_object_array_length(batch.requests);
    batch.results = json_object_new_array();
    json_object_object_add(result, "results", batch.results);
    wait_queue_init(&batch.ended);
    for (size_t i = 0; i < count; i++)
        coroutine_start(scheduler, "control", run_next, &batch);
    while (batch.ended_count < count)
        wait_queue_wait(scheduler, &batch.ended);
    return 0;
}
