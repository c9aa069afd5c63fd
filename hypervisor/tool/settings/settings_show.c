// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/tool/settings/settings_show.h"

#include <string.h>

#include "base/cli/json.h"
#include "base/cli/table.h"
#include "base/escape.h"
#include "base/json.h"
#include "hypervisor/manage/settings/user_layout.h"
#include "hypervisor/store/record_volume.h"
#include "hypervisor/store/store.h"
#include "hypervisor/tool/tool.h"

static const char *const state_names[] = {[STORE_READY] = "ready",
                                          [STORE_NO_VOLUME] = "no-volume",
                                          [STORE_OUT_OF_REACH] = "out-of-reach",
                                          [STORE_UNADOPTED] = "unadopted",
                                          [STORE_ON_COPY] = "on-copy",
                                          [STORE_DIVIDED] = "divided"};

static const char *role_of(const struct store *store, const struct store_volume *volume)
{
    static const char *const names[] = {[STORE_MEMBER] = "member",
                                        [STORE_FOREIGN] = "foreign",
                                        [STORE_COPY] = "copy",
                                        [STORE_SUPERSEDED] = "former-home",
                                        [STORE_UNUSABLE] = "unusable"};
    return volume->is_copy ? "copy" : volume == store->home ? "home" : names[volume->role];
}

// The entries of a kind that has them all in one record.
static size_t count_entries(const char *mount, const struct record_kind *kind, struct text *why)
{
    RECORD(record);
    size_t count = 0;
    if (!record_find_on(&record, mount, kind, kind->only_name, why))
        return 0;
    if (kind->entries != NULL)
        return json_count(record.value, kind->entries);
    if (kind != &people_records)
        return record.value != NULL;
    struct json_object *users = json_object_object_get(record.value, "users");
    if (json_object_is_type(users, json_type_object)) {
        json_object_object_foreach(users, name, user)
        {
            count += !json_flag(user, "deleted") && user_entry_group(name) == NULL;
        }
    }
    return count;
}

static void describe_volume(struct json_object *row, const struct store *store,
                            const struct store_volume *volume)
{
    TEXT(problem, STORE_WHY_BYTES);
    json_add_text(row, "mount", volume->mount);
    json_add_text(row, "uuid", volume->uuid);
    json_add_text(row, "role", role_of(store, volume));
    struct json_object *counts = json_add_object(row, "records");
    bool is_readable = store_check_usable(volume, &problem);
    for (const struct record_kind *const *kind = record_kinds; *kind != NULL && is_readable;
         kind++) {
        CLEANUP_PATHS struct paths names = {.count = 0};
        if (!(*kind)->is_setting)
            continue;
        if ((*kind)->only_name == NULL)
            record_list_on(volume->mount, *kind, &names, &problem);
        size_t count = (*kind)->only_name == NULL ? names.count
                                                  : count_entries(volume->mount, *kind, &problem);
        is_readable = problem.length == 0;
        if (is_readable)
            json_add_number(counts, (*kind)->folder, count);
    }
    json_add_text(row, "error", is_readable ? NULL : problem.bytes);
}

static void print(struct json_object *all)
{
    static const struct record_kind *const columns[] = {&place_records, &backup_job_records,
                                                        &alert_records, &people_records,
                                                        &token_records, &plan_records};
    struct cli_table table;
    escape_printf("home: %s\n\n", json_text_or(all, "home", "out of reach"));
    cli_table_init(&table, "VOLUME\tROLE\t>PLACES\t>JOBS\t>DESTINATIONS\t>USERS\t>TOKENS\t>PLANS");
    for (unsigned i = 0; i < json_count(all, "volumes"); i++) {
        struct json_object *row = json_element(all, "volumes", i);
        struct json_object *counts = json_object_object_get(row, "records");
        cli_table_add(&table, "%s", json_text(row, "mount"));
        cli_table_add(&table, "%s", json_text(row, "role"));
        for (size_t k = 0; k < sizeof(columns) / sizeof(columns[0]); k++)
            cli_table_add(&table, "%s", json_text_or(counts, columns[k]->folder, "-"));
    }
    cli_table_finish(&table, stdout);
    for (unsigned i = 0; i < json_count(all, "volumes"); i++) {
        const char *error = json_string(json_element(all, "volumes", i), "error");
        if (error != NULL && strcmp(error, json_text(all, "message")) != 0)
            tool_warn("warning: %s", error);
    }
}

int settings_show(const struct cli_call *call)
{
    STORE(store);
    CLEANUP_JSON struct json_object *all = json_object_new_object();
    TEXT(sentence, STORE_WHY_BYTES);
    enum store_state state = store_open_with_condition(&store, &sentence);
    json_add_text(all, "state", state_names[state]);
    json_add_text(all, "message", state != STORE_READY ? sentence.bytes : NULL);
    json_add_text(all, "home", store.home != NULL ? store.home->mount : NULL);
    struct json_object *volumes = json_add_array(all, "volumes");
    for (size_t i = 0; i < store.count; i++)
        describe_volume(json_append_object(volumes), &store, &store.volumes[i]);
    if (cli_has(call, "json"))
        cli_json_print(all);
    else if (store.count > 0)
        print(all);
    (void)fflush(stdout);
    if (store.home == NULL)
        return tool_fail_why(CODE_SETTINGS_AWAY, &sentence);
    if (state != STORE_READY)
        tool_warn("warning: %s", sentence.bytes);
    return TOOL_EXIT_OK;
}
