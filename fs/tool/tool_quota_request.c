// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/tool_quota_request.h"

#include <strings.h>

#include "base/cli/value.h"
#include "base/text.h"
#include "fs/client/tool.h"

enum limit_unit { UNIT_BYTES, UNIT_INODES, UNIT_TIME };

static const struct {
    const char *option, *word;
    enum limit_unit unit;
} limits[TOOL_QUOTA_LIMIT_COUNT] = {
    [TOOL_QUOTA_HARD] = {"--hard", "bytes_hard", UNIT_BYTES},
    [TOOL_QUOTA_SOFT] = {"--soft", "bytes_soft", UNIT_BYTES},
    [TOOL_QUOTA_INODES_HARD] = {"--inodes-hard", "inodes_hard", UNIT_INODES},
    [TOOL_QUOTA_INODES_SOFT] = {"--inodes-soft", "inodes_soft", UNIT_INODES},
    [TOOL_QUOTA_GRACE] = {"--grace", "bytes_grace_s", UNIT_TIME},
    [TOOL_QUOTA_INODES_GRACE] = {"--inodes-grace", "inodes_grace_s", UNIT_TIME},
};

static const char *const kinds[QUOTA_KIND_COUNT] = {"user", "group", "project"};

const char *tool_quota_kind_word(enum quota_kind kind)
{
    return kinds[kind];
}

const char *tool_quota_limit_word(enum tool_quota_limit limit)
{
    return limits[limit].word;
}

// --- values --------------------------------------------------------------------------------------

// More than 64 bits of bytes hold cannot be said, so no limit of bytes is out of range.
static bool parse_limit(enum tool_quota_limit limit, const char *value, uint64_t *number,
                        struct text *why)
{
    static const struct value_rule rules[] = {
        [UNIT_BYTES] = {.example = "20G or none", .min = BLOCK_BYTES, .allows_zero = true},
        [UNIT_INODES] = {.example = "10000 or none", .max = FORMAT_QUOTA_MAX - 1},
        [UNIT_TIME] = {.example = "7d", .max = UINT64_C(1000) * UINT32_MAX, .step = 1000},
    };
    enum limit_unit unit = limits[limit].unit;
    struct value_rule rule = rules[unit];
    uint64_t ms;
    rule.name = limits[limit].option;
    *number = 0;
    if (unit == UNIT_BYTES)
        return strcasecmp(value, "none") == 0 || value_parse_size(value, &rule, number, why);
    if (unit == UNIT_INODES)
        return strcasecmp(value, "none") == 0 || value_parse_number(value, &rule, number, why);
    if (!value_parse_duration(value, &rule, &ms, why))
        return false;
    *number = ms / 1000;
    return true;
}

// --- options -------------------------------------------------------------------------------------

// An option's id is one of these plus a limit or a kind of owner.
enum {
    ID_LIMIT = 0,
    ID_OWNER = ID_LIMIT + TOOL_QUOTA_LIMIT_COUNT,
    ID_KIND = ID_OWNER + QUOTA_KIND_COUNT,
};

static bool take_owner(enum quota_kind kind, const char *owner, struct tool_quota_request *request,
                       struct text *why)
{
    if (*owner == '\0' || request->owner != NULL) {
        text_add(why,
                 *owner == '\0' ? "--%s needs a name or a number"
                                : "--%s names a second owner; give only one",
                 kinds[kind]);
        return false;
    }
    request->kind = kind;
    request->owner = owner;
    return true;
}

static bool take_option(const struct cli_given *given, struct tool_quota_request *request,
                        struct text *why)
{
    int id = given->option->id;
    if (id == CLI_ID_JSON)
        return request->json = true;
    if (id >= ID_KIND)
        return request->kinds[id - ID_KIND] = true;
    if (id >= ID_OWNER)
        return take_owner((enum quota_kind)(id - ID_OWNER), given->value, request, why);
    request->is_given[id] = true;
    return parse_limit((enum tool_quota_limit)id, given->value, &request->limits[id], why);
}

// --- what goes together --------------------------------------------------------------------------

static bool any(const bool *flags, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (flags[i])
            return true;
    }
    return false;
}

static bool pair_fits(const struct tool_quota_request *request, enum tool_quota_limit hard,
                      enum tool_quota_limit soft)
{
    return request->limits[hard] == 0 || !request->is_given[soft] ||
           request->limits[soft] <= request->limits[hard];
}

static const char *misfit(const struct tool_quota_request *request)
{
    bool has_limits = any(request->is_given, TOOL_QUOTA_LIMIT_COUNT);
    if (request->action == TOOL_QUOTA_SET && request->owner == NULL)
        return "set needs --user, --group or --project";
    if (request->action == TOOL_QUOTA_SET && !has_limits)
        return "set needs a limit: --hard, --soft, --grace, --inodes-hard, --inodes-soft or "
               "--inodes-grace";
    if (!pair_fits(request, TOOL_QUOTA_HARD, TOOL_QUOTA_SOFT) ||
        !pair_fits(request, TOOL_QUOTA_INODES_HARD, TOOL_QUOTA_INODES_SOFT))
        return "a soft limit cannot exceed its hard limit";
    return NULL;
}

static int run_quota(const struct cli_call *call)
{
    struct tool_quota_request request = {.action = (enum tool_quota_action)call->command->id,
                                         .mount = call->operands[0]};
    TEXT(why, VALUE_WHY_BYTES);
    for (int i = 0; i < call->given_count; i++) {
        if (!take_option(&call->given[i], &request, &why))
            return cli_refuse(call, "%s", why.bytes);
    }
    const char *wrong = misfit(&request);
    if (wrong != NULL)
        return cli_refuse(call, "%s", wrong);
    if (!any(request.kinds, QUOTA_KIND_COUNT))
        request.kinds[QUOTA_USER] = request.kinds[QUOTA_GROUP] = request.kinds[QUOTA_PROJECT] =
            true;
    return tool_quota_run(call, &request);
}

// --- the subcommands -----------------------------------------------------------------------------

static const struct cli_option owner_options[] = {
    {.name = "user",
     .value = "USER",
     .help = "The user, by name or number",
     .id = ID_OWNER + QUOTA_USER},
    {.name = "group",
     .value = "GROUP",
     .help = "The group, by name or number",
     .id = ID_OWNER + QUOTA_GROUP},
    {.name = "project",
     .value = "PROJECT",
     .help = "The project, by number or by its name in /etc/projid",
     .id = ID_OWNER + QUOTA_PROJECT},
    {0},
};

static const struct cli_option limit_options[] = {
    {.name = "hard",
     .value = "SIZE",
     .help = "Hard limit on space, or none",
     .id = ID_LIMIT + TOOL_QUOTA_HARD},
    {.name = "soft",
     .value = "SIZE",
     .help = "Soft limit on space, or none",
     .id = ID_LIMIT + TOOL_QUOTA_SOFT},
    {.name = "grace",
     .value = "DURATION",
     .help = "How long the soft limit on space may be exceeded; 0 for the default of 7 days",
     .id = ID_LIMIT + TOOL_QUOTA_GRACE},
    {.name = "inodes-hard",
     .value = "N",
     .help = "Hard limit on the number of files, or none",
     .id = ID_LIMIT + TOOL_QUOTA_INODES_HARD},
    {.name = "inodes-soft",
     .value = "N",
     .help = "Soft limit on the number of files, or none",
     .id = ID_LIMIT + TOOL_QUOTA_INODES_SOFT},
    {.name = "inodes-grace",
     .value = "DURATION",
     .help = "How long the soft limit on files may be exceeded; 0 for the default of 7 days",
     .id = ID_LIMIT + TOOL_QUOTA_INODES_GRACE},
    {0},
};

static const struct cli_command on_command = {
    .name = "on",
    .operands = "MOUNT",
    .summary = "Turn quotas on",
    .notes = "All files are counted, and then the volume is frozen briefly.",
    .examples = "lunfs quota on /vm\n",
    .options = {cli_json_options},
    .run = run_quota,
    .id = TOOL_QUOTA_ON,
};

static const struct cli_command off_command = {
    .name = "off",
    .operands = "MOUNT",
    .summary = "Turn quotas off; the limits are kept",
    .examples = "lunfs quota off /vm\n",
    .options = {cli_json_options},
    .run = run_quota,
    .id = TOOL_QUOTA_OFF,
};

static const struct cli_command set_command = {
    .name = "set",
    .operands = "MOUNT",
    .summary = "Set the limits of a user, group or project",
    .notes = "Specify one owner and at least one limit. Other limits are not changed.",
    .examples = "lunfs quota set /vm --project 7 --hard 500G --soft 450G --grace 3d\n"
                "lunfs quota set /vm --group kvm --inodes-hard 10000 --inodes-soft none\n",
    .options = {owner_options, limit_options},
    .run = run_quota,
    .id = TOOL_QUOTA_SET,
};

static const struct cli_command show_command = {
    .name = "show",
    .operands = "MOUNT",
    .summary = "Show one owner's usage and limits",
    .notes = "Without an owner, shows whether quotas are on.",
    .examples = "lunfs quota show /vm --user alice\n",
    .options = {owner_options, cli_json_options},
    .run = run_quota,
    .id = TOOL_QUOTA_SHOW,
};

static const struct cli_option report_options[] = {
    {.name = "users",
     .help = "List the users (default: all kinds of owner)",
     .id = ID_KIND + QUOTA_USER},
    {.name = "groups", .help = "List the groups", .id = ID_KIND + QUOTA_GROUP},
    {.name = "projects", .help = "List the projects", .id = ID_KIND + QUOTA_PROJECT},
    {0},
};

static const struct cli_command report_command = {
    .name = "report",
    .operands = "MOUNT",
    .summary = "Show the usage and limits of all owners",
    .examples = "lunfs quota report /vm --projects\n",
    .options = {report_options, cli_json_options},
    .run = run_quota,
    .id = TOOL_QUOTA_REPORT,
};

const struct cli_command tool_quota_command = {
    .name = "quota",
    .summary = "Manage quotas",
    .notes = "Quotas limit the space and the number of files of users, groups and projects.",
    .subcommands =
        CLI_COMMANDS(&on_command, &off_command, &set_command, &show_command, &report_command),
};
