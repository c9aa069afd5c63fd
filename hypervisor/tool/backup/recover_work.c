// SPDX-License-Identifier: Apache-2.0
// `lunvm catalog recover` and `kit`.
#include <stdio.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/cli/event_time.h"
#include "base/cli/value.h"
#include "base/host/clock.h"
#include "base/json.h"
#include "hypervisor/manage/recovery/kit.h"
#include "hypervisor/manage/recovery/recovery.h"
#include "hypervisor/tool/backup/backup_work.h"
#include "hypervisor/tool/tool.h"

enum { MS_PER_S = 1000 };

static size_t ask(size_t count)
{
    CLEANUP_FREE char *line = NULL;
    size_t capacity = 0;
    uint64_t number = 0;
    (void)fprintf(stderr, "The cluster's history has forked. Recover which one? [1-%zu] ", count);
    if (getline(&line, &capacity, stdin) > 0)
        value_parse_number(strsep(&(char *){line}, "\n"),
                           &(struct value_rule){.min = 1, .max = count}, &number, NULL);
    // NOLINTNEXTLINE(clang-analyzer-unix.Malloc): it does not see CLEANUP_FREE
    return number;
}

static const char *find_misfit(const struct cli_call *call, const struct recovery_wish *wish)
{
    int mode_count = cli_has(call, "take-over") + cli_has(call, "rehearse");
    const char *generation = wish->generation;
    if (call->operands[0] == NULL && wish->kit == NULL)
        return "give the address of a place, or --kit";
    if (mode_count > 1 || (mode_count == 0 && !wish->is_dry_run))
        return "give either --take-over if the original cluster is gone, or --rehearse";
    if (wish->place.key_file == NULL &&
        (wish->place.ssh_config != NULL || wish->place.credentials != NULL ||
         wish->place.ca_file != NULL))
        return "a repository of restic needs --key-file";
    if (wish->is_exact && (cli_has(call, "generation") || cli_has(call, "before")))
        return "--as-of cannot be used with --generation or --before";
    if (generation != NULL && strcmp(wish->cluster ?: "", RECOVERY_NO_CLUSTER) == 0)
        return "a generation cannot be used with --cluster " RECOVERY_NO_CLUSTER;
    if (generation != NULL &&
        (generation[strspn(generation, "0")] == '\0' ||
         generation[strspn(generation, strlen(generation) < RECOVERY_ID_LENGTH_MIN
                                           ? "0123456789"
                                           : "0123456789abcdef")] != '\0'))
        return "invalid generation: expected its number or its ID, as --list shows them";
    return NULL;
}

static void add_values(const struct cli_call *call, const char *name, struct paths *values)
{
    for (const struct cli_given *given = call->given; given < call->given + call->given_count;
         given++) {
        if (strcmp(given->option->name, name) == 0)
            paths_add(values, given->value);
    }
}

int work_catalog_recover(const struct cli_call *call)
{
    struct recovery_wish wish = {.place = {.kind = PLACE_RESTIC,
                                           .ssh_config = cli_value(call, "ssh-config"),
                                           .key_file = cli_value(call, "key-file"),
                                           .credentials = cli_value(call, "credentials"),
                                           .ca_file = cli_value(call, "ca-file"),
                                           .must_exist = true,
                                           .say = work_say,
                                           .warn = work_warn},
                                 .kit = cli_value(call, "kit"),
                                 .cluster = cli_value(call, "cluster"),
                                 .generation =
                                     cli_value(call, "as-of") ?: cli_value(call, "generation"),
                                 .is_exact = cli_has(call, "as-of"),
                                 .ask = isatty(STDIN_FILENO) && isatty(STDERR_FILENO) ? ask : NULL,
                                 .takes_over = !cli_has(call, "rehearse"),
                                 .only_lists = cli_has(call, "list"),
                                 .is_dry_run = cli_has(call, "dry-run") || cli_has(call, "list"),
                                 .ignores_space = cli_has(call, "ignore-space"),
                                 .skips_ha = cli_has(call, "no-ha"),
                                 .replaces_users = cli_has(call, "users")};
    const char *misfit = find_misfit(call, &wish);
    uint64_t before_ms = 0;
    TEXT(why, WORK_WHY_BYTES);
    if (misfit != NULL)
        return tool_refuse("%s", misfit);
    if (cli_has(call, "before")) {
        if (!event_time_parse(cli_value(call, "before"), clock_now_ms(CLOCK_REALTIME), &before_ms,
                              &why))
            return tool_refuse("%s", why.bytes);
        wish.before = before_ms / MS_PER_S ?: 1;
    }
    for (char *const *address = call->operands; *address != NULL; address++)
        paths_add(&wish.addresses, *address);
    add_values(call, "volume", &wish.volumes);
    add_values(call, "vm", &wish.vms);
    add_values(call, "without", &wish.lost);
    bool is_done = recovery_run(&wish, &why);
    paths_deinit(&wish.addresses);
    paths_deinit(&wish.volumes);
    paths_deinit(&wish.vms);
    paths_deinit(&wish.lost);
    return is_done ? TOOL_EXIT_OK : tool_fail_why(CODE_BACKUP, &why);
}

int work_catalog_kit(const struct cli_call *call)
{
    TEXT(why, WORK_WHY_BYTES);
    CLEANUP_JSON struct json_object *kit = kit_collect(&why);
    (void)call;
    if (kit == NULL)
        return tool_fail_why(CODE_PLACE, &why);
    (void)puts(json_object_to_json_string_ext(kit, JSON_C_TO_STRING_PRETTY |
                                                       JSON_C_TO_STRING_NOSLASHESCAPE));
    return fflush(stdout) == 0 && !ferror(stdout)
               ? TOOL_EXIT_OK
               : tool_fail(CODE_FILE, "cannot write the kit: %s", strerror(errno));
}
