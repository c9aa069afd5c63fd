// SPDX-License-Identifier: Apache-2.0
// lunvm alert.
#include <string.h>

#include "base/cli/json.h"
#include "base/cli/table.h"
#include "base/escape.h"
#include "base/host/clock.h"
#include "base/json.h"
#include "fs/protocol/event_post.h"
#include "hypervisor/manage/alerts/apprise.h"
#include "hypervisor/manage/alerts/delivery.h"
#include "hypervisor/manage/alerts/destination.h"
#include "hypervisor/manage/alerts/message.h"
#include "hypervisor/manage/alerts/sender.h"
#include "hypervisor/manage/alerts/state/settings.h"
#include "hypervisor/tool/monitor/monitor_command.h"
#include "hypervisor/tool/tool.h"

enum { WHY_BYTES = 2 * PATH_MAX, RECIPIENTS_BYTES = 8192, ID_BYTES = 40 };

// --- reading the command line --------------------------------------------------------------------

struct change {
    const char *name;
    struct destination_wish wish;
    char password[DESTINATION_SECRET_BYTES + 2], url[DESTINATION_SECRET_BYTES + 2];
    char proxy_login[DESTINATION_SECRET_BYTES + 2], to[RECIPIENTS_BYTES];
};

// `*secret` gets the content without a byte order mark and the end of its line.
static bool read_secret(const char *path, char bytes[DESTINATION_SECRET_BYTES + 2],
                        const char **secret, struct text *why)
{
    static const char mark[] = "\xef\xbb\xbf";
    if (path == NULL)
        return true;
    FILE *file = strcmp(path, "-") == 0 ? stdin : fopen(path, "re");
    size_t length = file != NULL ? fread(bytes, 1, DESTINATION_SECRET_BYTES + 1, file) : 0;
    bool is_read = file != NULL && ferror(file) == 0;
    if (!is_read)
        text_fail(why, code_of_errno(errno), "%s: %s", path, strerror(errno));
    if (file != NULL)
        (void)fclose(file);
    if (is_read && (length > DESTINATION_SECRET_BYTES || strlen(bytes) != length)) {
        text_fail(why, CODE_USAGE, "a password or a URL is UTF-8 text of at most %d bytes",
                  DESTINATION_SECRET_BYTES);
        return false;
    }
    while (length > 0 && (bytes[length - 1] == '\n' || bytes[length - 1] == '\r'))
        bytes[--length] = '\0';
    *secret = bytes + (strncmp(bytes, mark, strlen(mark)) == 0 ? strlen(mark) : 0);
    return is_read;
}

static bool read_change(const struct cli_call *call, struct change *change, struct text *why)
{
    struct text to;
    unsigned from_input = 0;
    text_init(&to, change->to, sizeof(change->to));
    for (int i = 0; i < call->given_count; i++) {
        if (strcmp(call->given[i].option->name, "to") == 0)
            text_add(&to, "%s,", call->given[i].value);
        if (strstr(call->given[i].option->name, "-file") != NULL)
            from_input += strcmp(call->given[i].value, "-") == 0;
    }
    if (from_input > 1) {
        text_fail(why, CODE_USAGE, "only one secret can be read from standard input");
        return false;
    }
    change->name = call->operands[0];
    change->wish = (struct destination_wish){.type = cli_value(call, "type"),
                                             .proxy = cli_value(call, "proxy"),
                                             .ehlo = cli_value(call, "ehlo"),
                                             .level = cli_value(call, "level"),
                                             .verify = cli_value(call, "verify"),
                                             .to = to.length > 0 ? to.bytes : NULL,
                                             .from = cli_value(call, "from"),
                                             .server = cli_value(call, "server"),
                                             .security = cli_value(call, "security"),
                                             .user = cli_value(call, "user")};
    return read_secret(cli_value(call, "password-file"), change->password, &change->wish.password,
                       why) &&
           read_secret(cli_value(call, "url-file"), change->url, &change->wish.url, why) &&
           read_secret(cli_value(call, "proxy-login-file"), change->proxy_login,
                       &change->wish.proxy_login, why);
}

// --- changing ------------------------------------------------------------------------------------

// SIZE_MAX with a sentence in `why`.
static size_t find(struct json_object *destinations, const char *name, struct text *why)
{
    for (size_t i = 0; i < json_length(destinations); i++) {
        if (strcasecmp(json_text(json_at(destinations, i), "name"), name) == 0)
            return i;
    }
    text_fail(why, CODE_NO_DESTINATION, "there is no destination '%s'; see `lunvm alert list`",
              name);
    return SIZE_MAX;
}

static bool check_service(struct json_object *stored, struct text *why)
{
    DESTINATION(destination);
    return destination_read(stored, &destination, why) &&
           (!destination_is(&destination, "apprise") || apprise_check(&destination, why));
}

static bool add(struct json_object *destinations, const void *context, struct text *why)
{
    const struct change *change = context;
    CLEANUP_JSON struct json_object *destination =
        destination_new(change->name, &change->wish, why);
    TEXT(ignored, 1); // a new name is not found
    if (destination == NULL || !check_service(destination, why))
        return false;
    if (find(destinations, json_text(destination, "name"), &ignored) != SIZE_MAX)
        text_fail(why, CODE_EXISTS, "the destination '%s' already exists", change->name);
    else if (json_length(destinations) >= SETTINGS_DESTINATIONS_MAX)
        text_fail(why, CODE_LIMIT, "a cluster has at most %d destinations",
                  SETTINGS_DESTINATIONS_MAX);
    else
        return json_object_array_add(destinations, json_object_get(destination)) == 0;
    return false;
}

static bool set(struct json_object *destinations, const void *context, struct text *why)
{
    const struct change *change = context;
    size_t index = find(destinations, change->name, why);
    struct json_object *changed =
        index != SIZE_MAX ? destination_change(json_at(destinations, index), &change->wish, why)
                          : NULL;
    return changed != NULL && json_object_array_put_idx(destinations, index, changed) == 0 &&
           check_service(changed, why);
}

static bool remove_one(struct json_object *destinations, const void *context, struct text *why)
{
    const struct change *change = context;
    size_t index = find(destinations, change->name, why);
    return index != SIZE_MAX && json_object_array_del_idx(destinations, index, 1) == 0;
}

static int change_settings(const struct cli_call *call, settings_changer *changer)
{
    static struct change change;
    TEXT(why, WHY_BYTES);
    if (!read_change(call, &change, &why) || !settings_change(changer, &change, &why))
        return why.code == CODE_USAGE ? tool_refuse("%s", why.bytes)
                                      : tool_fail_why(CODE_FAILED, &why);
    return TOOL_EXIT_OK;
}

// --- testing -------------------------------------------------------------------------------------

static struct json_object *make_test(struct json_object *destination)
{
    struct json_object *batch = message_new_batch();
    struct json_object *notice = json_append_object(json_object_object_get(batch, "notices"));
    TEXT(id, ID_BYTES);
    TEXT(user, EVENT_NAME_BYTES);
    TEXT(message, EVENT_MESSAGE_BYTES);
    text_add(&id, "%llx", (unsigned long long)clock_now_ns(CLOCK_REALTIME));
    event_post_add_user(&user);
    text_add(&message, "this is a test of the destination %s", json_text(destination, "name"));
    json_add_text(notice, "id", id.bytes);
    json_add_text(notice, "type", "test");
    json_add_number(notice, "time_ms", clock_now_ms(CLOCK_REALTIME));
    json_add_text(notice, "level", "info");
    json_add_text(notice, "kind", "test");
    json_add_text(notice, "message", message.bytes);
    json_add_text(notice, "detail", NULL);
    json_add_text(notice, "vm", NULL);
    json_add_text(notice, "vm_id", NULL);
    json_add_text(notice, "user", user.bytes);
    json_add_text(notice, "host", json_text(batch, "sender"));
    json_add_number(notice, "count", 1);
    return batch;
}

static int send_test(struct json_object *destinations, const char *name)
{
    TEXT(why, WHY_BYTES);
    size_t index = find(destinations, name, &why);
    if (index == SIZE_MAX || !settings_check_original(&why))
        return tool_fail_why(CODE_FAILED, &why);
    CLEANUP_JSON struct json_object *batch = make_test(json_at(destinations, index));
    text_add(&why, "cannot send to %s: ", name);
    if (delivery_send(json_at(destinations, index), batch, true, &why) != DELIVERY_SENT)
        return tool_fail_why(CODE_DELIVERY, &why);
    tool_say("%s has accepted a test from this host", name);
    return TOOL_EXIT_OK;
}

// --- listing -------------------------------------------------------------------------------------

static void add_row(struct cli_table *table, struct json_object *row)
{
    char time[MONITOR_TIME_BYTES];
    int64_t sent_s = json_signed(row, "sent_ms") / 1000;
    TEXT(to, RECIPIENTS_BYTES);
    for (unsigned i = 0; i < json_count(row, "to"); i++)
        text_add(&to, "%s%s", i > 0 ? "," : "", json_object_get_string(json_element(row, "to", i)));
    cli_table_add(table, "%s", json_text(row, "name"));
    cli_table_add(table, "%s", json_text(row, "level"));
    cli_table_add(table, "%s", to.length > 0 ? to.bytes : json_text(row, "server"));
    cli_table_add(table, "%s", sent_s > 0 ? monitor_format_time(sent_s, time) : "-");
    cli_table_add(table, "%llu", json_number(row, "waiting"));
    cli_table_add(table, "%s", json_text_or(row, "error", "-"));
}

static void print_list(struct json_object *list)
{
    struct cli_table table;
    cli_table_init(&table, "NAME\tLEVEL\tTO\tLAST SENT\t>WAITING\tERROR");
    for (unsigned i = 0; i < json_count(list, "destinations"); i++)
        add_row(&table, json_element(list, "destinations", i));
    cli_table_finish(&table, stdout);
    if (json_count(list, "destinations") == 0)
        return;
    escape_printf("\nsender: %s\n", json_text_or(list, "sender", "no host; see `lunvm host list`"));
    for (unsigned i = 0; i < json_count(list, "conditions"); i++) {
        struct json_object *condition = json_element(list, "conditions", i);
        escape_printf("%s: %s\n", json_text(condition, "level"), json_text(condition, "message"));
    }
}

static int use_settings(const struct cli_call *call)
{
    TEXT(why, WHY_BYTES);
    CLEANUP_JSON struct json_object *settings = settings_read(&why);
    if (settings == NULL)
        return tool_fail_why(CODE_FAILED, &why);
    if (call->command->id == MONITOR_ALERT_TEST)
        return send_test(json_object_object_get(settings, "destinations"), call->operands[0]);
    CLEANUP_JSON struct json_object *list = sender_describe(settings);
    if (cli_has(call, "json"))
        cli_json_print(list);
    else
        print_list(list);
    return TOOL_EXIT_OK;
}

int monitor_alert(const struct cli_call *call)
{
    if (cli_has(call, "json") && call->command->id != MONITOR_ALERT_LIST)
        tool_outcome_keep();
    switch (call->command->id) {
    case MONITOR_ALERT_ADD:
        return change_settings(call, add);
    case MONITOR_ALERT_SET:
        return change_settings(call, set);
    case MONITOR_ALERT_REMOVE:
        return change_settings(call, remove_one);
    default:
        return use_settings(call);
    }
}
