// SPDX-License-Identifier: Apache-2.0
#include "fs/protocol/fenced_json.h"

#include "base/json.h"
#include "fs/format/fence_history.h"

static struct json_object *host_to_json(const struct fenced_host *host)
{
    const struct fence_record *record = &host->record;
    struct json_object *row = json_object_new_object();
    json_add_text(row, "name", host->name[0] != '\0' ? host->name : "?");
    json_add_number(row, "node_id", record->node_id);
    json_add_number(row, "incarnation", record->incarnation);
    json_add_text(row, "method", fence_record_method_name(record->method));
    json_add_number(row, "time", record->time_s);
    if (host->fencer_name[0] != '\0')
        json_add_text(row, "by", host->fencer_name);
    if (record->fencer_node_id != 0)
        json_add_number(row, "by_node_id", record->fencer_node_id);
    if (record->cause != FENCE_CAUSE_UNKNOWN)
        json_add_text(row, "reason", fence_cause_text(record->cause));
    return row;
}

void fenced_json_add(struct json_object *result, const struct fenced_host *hosts, uint32_t count)
{
    struct json_object *rows = json_add_array(result, "fenced");
    for (uint32_t i = 0; i < count; i++)
        json_object_array_add(rows, host_to_json(&hosts[i]));
}
