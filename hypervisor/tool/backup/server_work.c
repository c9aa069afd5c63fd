// SPDX-License-Identifier: Apache-2.0
// `lunvm catalog expire` and `set-aside`, which run on the backup server.
#include <ctype.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/cli/event_time.h"
#include "base/cli/table.h"
#include "base/cli/value.h"
#include "base/host/clock.h"
#include "base/json.h"
#include "base/plural.h"
#include "hypervisor/manage/backup/arrivals.h"
#include "hypervisor/tool/backup/backup_work.h"
#include "hypervisor/tool/tool.h"

enum { MS_PER_S = 1000, NS_PER_MS = 1000000, NS_PER_S = 1000000000, PERIODS_MAX = 10000 };

static bool take_policy(const struct cli_call *call, struct expiry_wish *wish, struct text *why)
{
    static const char *const names[RETENTION_PERIODS] = {"keep-daily", "keep-weekly",
                                                         "keep-monthly"};
    static const struct value_rule age = {
        .name = "--keep-within", .example = "30d", .min = MS_PER_S, .step = MS_PER_S};
    const char *within = cli_value(call, "keep-within");
    if (within == NULL || within[strspn(within, " 0123456789")] == '\0') {
        text_add(why, "give --keep-within with a unit (example: 30d)");
        return false;
    }
    for (const char *unit = within; (unit = strchr(unit, 'm')) != NULL; unit++) {
        if (isalpha((unsigned char)unit[1]))
            continue;
        text_add(why,
                 "invalid --keep-within '%.60s': m is a month to restic; give days (example: 180d)",
                 within);
        return false;
    }
    bool is_good = value_parse_duration(within, &age, &wish->age_s, why);
    wish->age_s /= MS_PER_S;
    for (size_t i = 0; is_good && i < RETENTION_PERIODS; i++) {
        const struct value_rule rule = {.name = names[i], .example = "6", .max = PERIODS_MAX};
        is_good = !cli_has(call, names[i]) ||
                  value_parse_number(cli_value(call, names[i]), &rule, &wish->periods[i], why);
    }
    return is_good;
}

static void add_row(struct cli_table *table, struct json_object *row)
{
    work_add_time_cell(table, json_number(row, "arrived"));
    cli_table_add(table, "%s", json_flag(row, "settings") ? "(settings)" : json_text(row, "vm"));
    cli_table_add(table, "%s", json_text(row, "file"));
    cli_table_add(table, "%s", json_flag(row, "expired") ? "expired" : "kept");
}

int work_catalog_expire(const struct cli_call *call)
{
    CLEANUP_JSON struct json_object *rows = json_object_new_array();
    struct expiry_wish wish = {.directory = call->operands[0],
                               .restic = {.where = cli_value(call, "restic"),
                                          .key_file = cli_value(call, "key-file"),
                                          .credentials = cli_value(call, "credentials"),
                                          .ca_file = cli_value(call, "ca-file"),
                                          .must_exist = true},
                               .is_dry_run = cli_has(call, "dry-run")};
    struct arrivals all = {.count = 0};
    TEXT(why, WORK_WHY_BYTES);
    if (!take_policy(call, &wish, &why))
        return tool_refuse("%s", why.bytes);
    if (wish.restic.where != NULL ? wish.restic.key_file == NULL
                                  : wish.restic.credentials != NULL || wish.restic.ca_file != NULL)
        return tool_refuse("--credentials and --ca-file need --restic, and that needs --key-file");
    bool is_done = arrivals_expire(&wish, &all, &why);
    for (size_t i = 0; i < all.count; i++) {
        const struct arrival *arrival = &all.each[i];
        if (!arrival->is_expired && !wish.is_dry_run)
            continue;
        struct json_object *row = json_append_object(rows);
        json_add_number(row, "arrived", arrival->time_ns / NS_PER_S);
        json_add_flag(row, "settings", arrival->is_settings);
        json_add_text(row, "group", arrival->group);
        json_add_text(row, "vm", arrival->vm);
        json_add_text(row, "file", arrival->file);
        json_add_flag(row, "expired", arrival->is_expired);
    }
    free(all.each);
    if (all.pruned_count > 0 && !cli_has(call, "json"))
        tool_say("%zu pruned file%s in %s/.pruned-* for --keep-within; remove those directories if "
                 "you need the space, and trust the cluster",
                 all.pruned_count, plural(all.pruned_count, " stays", "s stay"), wish.directory);
    return is_done ? work_print(call, rows, rows, "ARRIVED\tVM\tFILE\tSTATE", add_row)
                   : tool_fail_why(CODE_PLACE, &why);
}

int work_catalog_set_aside(const struct cli_call *call)
{
    uint64_t time_ms;
    size_t count = 0, returned_count = 0;
    TEXT(aside, PATH_MAX);
    TEXT(why, WORK_WHY_BYTES);
    if (!event_time_parse(call->operands[1], clock_now_ms(CLOCK_REALTIME), &time_ms, &why))
        return tool_refuse("%s", why.bytes);
    if (!arrivals_set_aside(call->operands[0], time_ms * NS_PER_MS, &aside, &count, &returned_count,
                            &why))
        return tool_fail_why(CODE_PLACE, &why);
    if (returned_count > 0)
        tool_say("put back %zu pruned file%s", returned_count, plural_s(returned_count));
    if (count == 0)
        tool_say("nothing has arrived since then");
    else
        tool_say("moved %zu file%s to %s", count, plural_s(count), aside.bytes);
    return TOOL_EXIT_OK;
}
