// SPDX-License-Identifier: Apache-2.0
#include <time.h>

#include "base/cli/json.h"
#include "base/cli/table.h"
#include "base/json.h"
#include "hypervisor/tool/backup/backup_work.h"
#include "hypervisor/tool/tool.h"

int work_print(const struct cli_call *call, struct json_object *result, struct json_object *rows,
               const char *titles, void (*add_row)(struct cli_table *, struct json_object *))
{
    struct cli_table table;
    if (cli_has(call, "json")) {
        cli_json_print(result);
        return TOOL_EXIT_OK;
    }
    cli_table_init(&table, titles);
    for (size_t i = 0; i < json_length(rows); i++)
        add_row(&table, json_at(rows, i));
    cli_table_finish(&table, stdout);
    return TOOL_EXIT_OK;
}

void work_say(const char *sentence)
{
    tool_say("%s", sentence);
    (void)fflush(stdout);
}

void work_warn(const char *sentence)
{
    tool_say_warning("warning: %s", sentence);
    (void)fflush(stdout);
}

void work_add_time_cell(struct cli_table *table, uint64_t time)
{
    char stamp[32];
    struct tm utc;
    bool has_stamp = time != 0 && gmtime_r(&(time_t){(time_t)time}, &utc) != NULL &&
                     strftime(stamp, sizeof(stamp), "%Y-%m-%dT%H:%M:%SZ", &utc) > 0;
    cli_table_add(table, "%s", has_stamp ? stamp : "never");
}
