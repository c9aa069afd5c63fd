// SPDX-License-Identifier: Apache-2.0
#include "fs/control/status_scrub.h"

#include <errno.h>
#include <string.h>

#include "base/error.h"
#include "base/json.h"
#include "fs/admin/scrubber.h"
#include "fs/control/status_volume.h"

static void add_lines(const struct scrubber *scrubber, uint64_t from, uint64_t count,
                      struct json_object *result)
{
    struct json_object *lines = json_add_array(result, "lines");
    for (uint64_t i = from; i < count; i++)
        json_append_text(lines, scrubber_line(scrubber, i));
}

static void look(const struct scrubber *scrubber, uint64_t from, struct json_object *result)
{
    struct scrubber_status status;
    scrubber_status_get(scrubber, &status);
    json_add_flag(result, "running", status.is_running);
    json_add_flag(result, "data", status.reads_data);
    if (!status.is_running && status.result != 0)
        json_add_text(result, "ended_by", error_text(status.result));
    json_add_flag(result, "cancelled", !status.is_running && status.result == -ECANCELED);
    json_add_text(result, "what", status.scrub.what != NULL ? status.scrub.what : "");
    json_add_number(result, "done", status.scrub.done);
    json_add_number(result, "total", status.scrub.total);
    json_add_number(result, "blocks_read", status.scrub.blocks_read);
    json_add_number(result, "problems", status.scrub.problem_count);
    json_add_flag(result, "links_compared", status.scrub.are_links_compared);
    json_add_flag(result, "quotas_compared", status.scrub.are_quotas_compared);
    json_add_number(result, "groups_compared", status.scrub.groups_compared);
    json_add_number(result, "groups_in_use", status.scrub.groups_in_use);
    json_add_number(result, "elapsed_ms", status.elapsed_ns / 1000000);
    add_lines(scrubber, from, status.line_count, result);
}

int status_scrub(struct scrubber *scrubber, struct json_object *arguments,
                 struct json_object *result, const char **why)
{
    struct json_object *word;
    const char *action = "look";
    int error = 0;
    if (json_object_object_get_ex(arguments, "action", &word))
        action = json_object_get_string(word);
    if (strcmp(action, "start") == 0 && json_flag(arguments, "data"))
        error = scrubber_start_with_data(scrubber, json_number(arguments, "blocks_per_second"));
    else if (strcmp(action, "start") == 0)
        error = scrubber_start(scrubber, json_number(arguments, "blocks_per_second"));
    else if (strcmp(action, "stop") == 0)
        scrubber_cancel(scrubber);
    else if (strcmp(action, "look") != 0)
        error = -EINVAL;
    if (error == -EALREADY)
        *why = "a scrub is already running";
    else if (error == -EINVAL)
        *why = "invalid scrub action: expected start, look or stop";
    if (error == 0)
        look(scrubber, json_number(arguments, "from"), result);
    return error;
}
