// SPDX-License-Identifier: Apache-2.0
// lunfs events: shows the cluster's event history, and follows it.
#include <poll.h>
#include <string.h>
#include <unistd.h>

#include "base/cli/event_time.h"
#include "base/cli/json.h"
#include "base/cli/value.h"
#include "base/escape.h"
#include "base/host/clock.h"
#include "base/host/mount_type.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/protocol/persistent_id.h"
#include "fs/tool/events/event_feed.h"

enum {
    FOLLOW_POLL_MS = 500,
    SEARCH_POLLS = 10, // between two searches for new mounts
    FOLLOW_LAST_DEFAULT = 10,
    WHY_BYTES = 2048,
    CELL_BYTES = 4096,
    COLUMN_WIDTH_MAX = 32, // a longer cell shifts only its own row
};

enum column { TIME, VOLUME, NODE, LEVEL, KIND, VM, USER, MESSAGE, COLUMN_COUNT };

static const char *const titles[COLUMN_COUNT] = {"TIME", "VOLUME", "NODE", "LEVEL",
                                                 "KIND", "VM",     "USER", "MESSAGE"};

struct listing {
    const char *vm, *kind;           // or NULL
    char vm_id[PERSISTENT_ID_BYTES]; // or ""
    uint64_t since_ms, last;
    bool follows, is_json;
    bool shows_volume, has_titles;
    size_t widths[COLUMN_COUNT]; // only grow, so that the rows of --follow stay aligned
};

// --- the table -------------------------------------------------------------------------------

static void add_cell(struct text *cell, struct json_object *event, enum column column)
{
    static const char *const members[COLUMN_COUNT] = {NULL,   "volume", "node", "level",
                                                      "kind", "vm",     "user", "message"};
    if (event == NULL) {
        text_add(cell, "%s", titles[column]);
    } else if (column == TIME) {
        event_time_add(cell, json_number(event, "time_ms"));
    } else {
        const char *text = json_text_or(event, members[column], NULL);
        const char *origin = json_text_or(event, "origin", NULL);
        if (column == MESSAGE && json_number(event, "code") != 0)
            text_add(cell, "LUNFS-%04llu: ", json_number(event, "code"));
        escape_add(cell, text != NULL ? text : "-");
        if (column == MESSAGE && origin != NULL) {
            text_add(cell, " [");
            escape_add(cell, origin);
            text_add(cell, "]");
        }
    }
}

static size_t character_count(const char *text)
{
    size_t count = 0;
    for (; *text != '\0'; text++)
        count += (*text & 0xc0) != 0x80;
    return count;
}

// `event` NULL: the titles.
static void measure_row(struct listing *listing, struct json_object *event)
{
    for (enum column column = 0; column < MESSAGE; column++) {
        TEXT(cell, CELL_BYTES);
        add_cell(&cell, event, column);
        size_t width = character_count(cell.bytes);
        if (width > listing->widths[column] && width <= COLUMN_WIDTH_MAX)
            listing->widths[column] = width;
    }
}

static void print_row(const struct listing *listing, struct json_object *event)
{
    for (enum column column = 0; column < COLUMN_COUNT; column++) {
        TEXT(cell, CELL_BYTES);
        if (column == VOLUME && !listing->shows_volume)
            continue;
        add_cell(&cell, event, column);
        size_t width = character_count(cell.bytes), wanted = listing->widths[column];
        if (column == MESSAGE)
            printf("%s\n", cell.bytes);
        else
            printf("%s%*s", cell.bytes, (int)(wanted > width ? wanted - width : 0) + 2, "");
    }
}

static void print_table(struct listing *listing, struct json_object *events)
{
    measure_row(listing, NULL);
    for (size_t i = 0; i < json_object_array_length(events); i++)
        measure_row(listing, json_object_array_get_idx(events, i));
    if (!listing->has_titles)
        print_row(listing, NULL);
    listing->has_titles = true;
    for (size_t i = 0; i < json_object_array_length(events); i++)
        print_row(listing, json_object_array_get_idx(events, i));
}

// --- selecting -------------------------------------------------------------------------------

static bool is_of_vm(const struct listing *listing, struct json_object *event)
{
    const char *vm = json_string(event, "vm"), *id = json_string(event, "vm_id");
    if (listing->vm_id[0] != '\0' && (id != NULL || listing->vm == NULL))
        return id != NULL && strcmp(id, listing->vm_id) == 0;
    return listing->vm == NULL || (vm != NULL && strcmp(vm, listing->vm) == 0);
}

static bool is_selected(const struct listing *listing, struct json_object *event)
{
    return json_number(event, "time_ms") >= listing->since_ms && is_of_vm(listing, event) &&
           (listing->kind == NULL ||
            strncmp(json_text(event, "kind"), listing->kind, strlen(listing->kind)) == 0);
}

// Releases `events`.
static void print_selected(struct listing *listing, struct json_object *events, uint64_t last)
{
    struct json_object *selected = json_object_new_array();
    for (size_t i = 0; i < json_object_array_length(events); i++) {
        struct json_object *event = json_object_array_get_idx(events, i);
        if (is_selected(listing, event))
            json_object_array_add(selected, json_object_get(event));
    }
    if (json_object_array_length(selected) > last)
        json_object_array_del_idx(selected, 0, json_object_array_length(selected) - last);
    if (!listing->is_json) {
        print_table(listing, selected);
    } else if (!listing->follows) {
        cli_json_print(selected);
    } else {
        for (size_t i = 0; i < json_object_array_length(selected); i++)
            cli_json_print_line(json_object_array_get_idx(selected, i));
    }
    json_object_put(selected);
    json_object_put(events);
}

static bool parse_options(const struct cli_call *call, struct listing *listing, struct text *why)
{
    const struct value_rule rule = {.name = "--last", .example = "50"};
    const char *last = cli_value(call, "last"), *since = cli_value(call, "since");
    uint64_t now_ms = clock_now_ms(CLOCK_REALTIME);
    *listing = (struct listing){
        .vm = cli_value(call, "vm"),
        .kind = cli_value(call, "kind"),
        .follows = cli_has(call, "follow"),
        .is_json = cli_has(call, "json"),
    };
    const char *id = cli_value(call, "vm-id");
    if (id == NULL && listing->vm != NULL)
        persistent_id_parse(listing->vm, listing->vm_id);
    if (id != NULL && !persistent_id_parse(id, listing->vm_id)) {
        text_add(why, "invalid --vm-id '%.80s'; `lunvm show` prints a VM's ID", id);
        return false;
    }
    listing->last = listing->follows && since == NULL ? FOLLOW_LAST_DEFAULT : UINT64_MAX;
    return (last == NULL || value_parse_number(last, &rule, &listing->last, why)) &&
           (since == NULL || event_time_parse(since, now_ms, &listing->since_ms, why));
}

// --- reading ---------------------------------------------------------------------------------

// A mount that cannot be reached adds a line to `why`.
static void add_all_mounts(struct event_feed *feed, struct text *why)
{
    CLEANUP_PATHS struct paths mounts = {.count = 0};
    mount_type_list_volumes(&mounts);
    for (size_t i = 0; i < mounts.count; i++) {
        struct tool_target target;
        TEXT(reason, 512);
        if (tool_target_find(mounts.each[i], &target, &reason) && target.is_mounted)
            event_feed_add(feed, &target);
        else
            text_add(why, "%s\n", reason.bytes);
    }
}

static bool add_named_mount(struct event_feed *feed, const char *name)
{
    struct tool_target target;
    if (!tool_find(name, &target))
        return false;
    if (target.is_mounted)
        event_feed_add(feed, &target);
    else
        tool_fail(0, "%s is not mounted on this node; mount it to read its events", target.name);
    return target.is_mounted;
}

static void print_problems(const char *lines)
{
    for (size_t length; (length = strcspn(lines, "\n")) > 0; lines += length + (lines[length] != 0))
        tool_fail(0, "%.*s", (int)length, lines);
}

static size_t count_answers(const struct event_feed *feed)
{
    size_t count = 0;
    for (size_t i = 0; i < feed->source_count; i++) {
        const struct event_source *source = &feed->sources[i];
        count += source->session != 0;
        if (source->session != 0 && !source->is_current)
            tool_fail(0,
                      "%s: cannot read the LUN now, so recent events of other nodes may be missing",
                      source->mount);
    }
    return count;
}

// Ends when the output is closed. A daemon that restarts or is away for a while is waited for.
static int follow(struct event_feed *feed, struct listing *listing, bool wants_all_mounts)
{
    struct pollfd output = {.fd = STDOUT_FILENO}; // no events: only errors and hangups
    for (unsigned polls = 1; fflush(stdout) == 0; polls++) {
        TEXT(ignored, 1);
        if (poll(&output, 1, FOLLOW_POLL_MS) > 0)
            return TOOL_EXIT_OK;
        if (wants_all_mounts && polls % SEARCH_POLLS == 0)
            add_all_mounts(feed, &ignored);
        print_selected(listing, event_feed_read(feed, &ignored), UINT64_MAX);
    }
    return TOOL_EXIT_FAILURE;
}

static int list_events(const struct cli_call *call, struct event_feed *feed,
                       struct listing *listing)
{
    TEXT(why, WHY_BYTES);
    if (call->operand_count == 0)
        add_all_mounts(feed, &why);
    else if (!add_named_mount(feed, call->operands[0]))
        return TOOL_EXIT_FAILURE;
    if (feed->source_count == 0 && why.length == 0)
        return tool_fail(TOOL_EXIT_FAILURE, "no lunfs volume is mounted on this host");
    struct json_object *events = event_feed_read(feed, &why);
    print_problems(why.bytes);
    if (count_answers(feed) == 0) {
        json_object_put(events);
        return TOOL_EXIT_FAILURE;
    }
    listing->shows_volume = feed->source_count > 1;
    print_selected(listing, events, listing->last);
    return listing->follows ? follow(feed, listing, call->operand_count == 0) : TOOL_EXIT_OK;
}

static int run_events(const struct cli_call *call)
{
    struct listing listing;
    struct event_feed feed = {.sources = NULL};
    TEXT(why, VALUE_WHY_BYTES);
    if (!parse_options(call, &listing, &why))
        return cli_refuse(call, "%s", why.bytes);
    int exit_code = list_events(call, &feed, &listing);
    event_feed_deinit(&feed);
    return exit_code;
}

const struct cli_command tool_events_command = {
    .name = "events",
    .operands = "[MOUNT]",
    .summary = "Show the cluster's event history",
    .notes = "The history is stored on the volume, and is the same from every node. Without MOUNT, "
             "it shows the events of all volumes that are mounted on this node. The oldest event "
             "comes first.",
    .examples = "lunfs events --since 2h\n"
                "lunfs events /vm --vm web --last 20\n"
                "lunfs events --follow --json --kind node.\n",
    .options =
        {CLI_OPTIONS(
             {.name = "follow",
              .letters = "f",
              .help = "Print new events until interrupted",
              .details = "With --json, each event is one object on one line."},
             {.name = "last",
              .letters = "n",
              .value = "N",
              .help = "Begin with the last N events (default: all, or 10 with "
                      "--follow and without --since)"},
             {.name = "since",
              .value = "TIME",
              .help = "Only events since TIME: 2h, yesterday, 14:30, "
                      "'2025-03-01 14:30'",
              .details = "Times are local unless they have a zone. ISO 8601, and "
                         "seconds or milliseconds since 1970, are also accepted."},
             {.name = "vm", .value = "VM", .help = "Only events with this VM name or ID"},
             {.name = "vm-id",
              .value = "ID",
              .help = "Only events of this VM, under any name",
              .details =
                  "With --vm, also those that have that name and no ID, as from release 0.3.0."},
             {.name = "kind",
              .value = "PREFIX",
              .help = "Only kinds that begin with PREFIX, such as vm. or "
                      "node.fenced"}),
         cli_json_options},
    .run = run_events,
};
