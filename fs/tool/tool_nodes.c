// SPDX-License-Identifier: Apache-2.0
// The nodes as the daemon knows them; of a device that is not mounted here, as its slot table shows
// them: read twice, so that a beating node is told from one that was.
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/block/block_device.h"
#include "base/cleanup.h"
#include "base/cli/table.h"
#include "base/error.h"
#include "base/escape.h"
#include "base/host/clock.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/control/status_volume.h"
#include "fs/format/fence_history_store.h"
#include "fs/format/format_decode.h"
#include "fs/format/format_text.h"
#include "fs/protocol/control_client.h"
#include "fs/protocol/control_protocol.h"
#include "fs/protocol/fenced_json.h"
#include "fs/protocol/supervisor_link.h"

enum { BEAT_MS_DEFAULT = 1000, BEAT_MS_LONGEST = 10000 };

// --- from the device -------------------------------------------------------------------------

struct slot_reading {
    int error;
    struct format_heartbeat heartbeat;
};

static void read_slot(struct block_device *device, const struct geometry *geometry, uint32_t slot,
                      void *block, struct slot_reading *reading)
{
    uint64_t address = geometry_heartbeat_block(geometry, slot);
    struct block_expectation expected = {geometry->format_id, address, slot, BLOCK_TYPE_HEARTBEAT};
    reading->error = block_device_read(device, NULL, address * BLOCK_BYTES, block, BLOCK_BYTES);
    if (reading->error == 0)
        reading->error = format_block_verify(block, &expected);
    if (reading->error == 0)
        reading->error = format_heartbeat_decode(block, &reading->heartbeat, NULL);
}

static void read_slots(struct block_device *device, const struct geometry *geometry,
                       struct slot_reading *readings)
{
    CLEANUP_FREE void *block = block_buffer_new(BLOCK_BYTES);
    for (uint32_t slot = 0; slot < geometry->slot_count; slot++)
        read_slot(device, geometry, slot, block, &readings[slot]);
}

// How long to wait until each node that lives has beaten again; 0: no slot is in use.
static unsigned longest_beat_ms(const struct slot_reading *readings, uint32_t count)
{
    unsigned longest = 0;
    for (uint32_t slot = 0; slot < count; slot++) {
        unsigned beat = readings[slot].heartbeat.beat_ms;
        if (readings[slot].error != 0 || readings[slot].heartbeat.state == HEARTBEAT_FREE)
            continue;
        if (beat == 0)
            beat = BEAT_MS_DEFAULT;
        longest = beat > longest ? beat : longest;
    }
    return longest < BEAT_MS_LONGEST ? longest : BEAT_MS_LONGEST;
}

static uint64_t age_ms(const struct format_heartbeat *heartbeat)
{
    uint64_t now_ns = clock_now_ns(CLOCK_REALTIME);
    return now_ns > heartbeat->wall_ns ? (now_ns - heartbeat->wall_ns) / 1000000 : 0;
}

static void add_reading(struct json_object *nodes, uint32_t slot, const struct slot_reading *first,
                        const struct slot_reading *second)
{
    const struct format_heartbeat *heartbeat = &second->heartbeat;
    struct json_object *row;
    TEXT(state, 64);
    if (second->error == 0 && heartbeat->state == HEARTBEAT_FREE)
        return;
    row = json_object_new_object();
    json_add_number(row, "slot", slot);
    if (second->error != 0) {
        json_add_text(row, "state", error_text(second->error));
        json_object_array_add(nodes, row);
        return;
    }
    bool is_beating = first->error != 0 || first->heartbeat.beat != heartbeat->beat;
    text_add(&state, "%s, %s", format_heartbeat_state_name(heartbeat->state),
             is_beating ? "beating" : "silent");
    json_add_text(row, "name", heartbeat->node_name);
    json_add_number(row, "node_id", heartbeat->node_id);
    json_add_number(row, "incarnation", heartbeat->incarnation);
    json_add_text(row, "state", state.bytes);
    json_add_number(row, "heartbeat_age_ms", age_ms(heartbeat));
    json_object_array_add(nodes, row);
}

// The heartbeat of a host's latest mount; NULL if no slot has one.
static const struct format_heartbeat *heartbeat_of(const struct slot_reading *readings,
                                                   uint32_t count, uint32_t node_id)
{
    const struct format_heartbeat *latest = NULL;
    for (uint32_t slot = 0; slot < count && node_id != 0; slot++) {
        const struct format_heartbeat *heartbeat = &readings[slot].heartbeat;
        if (readings[slot].error == 0 && heartbeat->node_id == node_id &&
            (latest == NULL || heartbeat->incarnation > latest->incarnation))
            latest = heartbeat;
    }
    return latest;
}

static void add_fenced(struct json_object *result, struct fence_history *history,
                       const struct slot_reading *readings, uint32_t slot_count)
{
    struct fenced_host hosts[FENCE_HISTORY_RECORDS_MAX];
    uint32_t count = 0;
    for (uint32_t slot = 0; slot < slot_count; slot++) {
        const struct format_heartbeat *beat = &readings[slot].heartbeat;
        if (readings[slot].error == 0)
            fence_history_note_heartbeat(history, beat->node_id, beat->incarnation,
                                         beat->recovered_incarnation);
    }
    for (uint32_t i = 0; i < history->count; i++) {
        const struct fence_record *record = &history->records[i];
        const struct format_heartbeat *own = heartbeat_of(readings, slot_count, record->node_id);
        const struct format_heartbeat *fencer =
            heartbeat_of(readings, slot_count, record->fencer_node_id);
        if (record->method == FENCE_RECORD_CLEARED || (own != NULL && own->state != HEARTBEAT_FREE))
            continue;
        struct fenced_host *host = &hosts[count++];
        host->record = *record;
        text_copy(host->name, sizeof(host->name), own != NULL ? own->node_name : record->name);
        text_copy(host->fencer_name, sizeof(host->fencer_name),
                  fencer != NULL ? fencer->node_name : "");
    }
    fenced_json_add(result, hosts, count);
}

static struct json_object *nodes_of_device(const struct tool_target *target)
{
    static struct slot_reading first[FORMAT_SLOT_COUNT_MAX], second[FORMAT_SLOT_COUNT_MAX];
    const struct geometry *geometry = &target->geometry;
    struct block_device *device = tool_target_open(target);
    if (device == NULL)
        return NULL;
    read_slots(device, geometry, first);
    // Two beats, because a write takes time too.
    unsigned wait_ms = 2 * longest_beat_ms(first, geometry->slot_count);
    struct timespec wait = {wait_ms / 1000, (long)(wait_ms % 1000) * 1000000};
    nanosleep(&wait, NULL);
    read_slots(device, geometry, second);
    struct fence_history history = {0};
    int error = fence_history_load(&history, device, NULL, geometry);
    if (error != 0)
        tool_fail(0, "%s: cannot read the fence history: %s", target->name, error_text(error));
    block_device_close(device);
    struct json_object *result = json_object_new_object(), *nodes = json_object_new_array();
    for (uint32_t slot = 0; slot < geometry->slot_count; slot++)
        add_reading(nodes, slot, &first[slot], &second[slot]);
    json_add_flag(result, "needs_fsck", geometry->state != 0);
    json_object_object_add(result, "nodes", nodes);
    add_fenced(result, &history, second, geometry->slot_count);
    return result;
}

// --- from the mount ------------------------------------------------------------------------------

// Appends the lines in which the mount's supervisor says why there is no worker; false if none.
static bool read_wait(const struct tool_target *target, struct json_object *why)
{
    char path[sizeof(target->socket) + sizeof(SUPERVISOR_WAIT_SUFFIX)], line[512];
    int stem = (int)(strlen(target->socket) - strlen(CONTROL_SOCKET_SUFFIX));
    snprintf(path, sizeof(path), "%.*s%s", stem, target->socket, SUPERVISOR_WAIT_SUFFIX);
    FILE *file = fopen(path, "re");
    if (file == NULL)
        return false;
    while (fgets(line, sizeof(line), file) != NULL)
        json_object_array_add(why, json_object_new_string_len(line, (int)strcspn(line, "\n")));
    fclose(file);
    return true;
}

// Between two workers the answer has the members of a worker that has not joined yet.
static struct json_object *nodes_of_mount(const struct tool_target *target)
{
    struct json_object *result = NULL;
    TEXT(error, 512);
    if (control_client_call(target->socket, "nodes", NULL, &result, &error) == 0)
        return result;
    struct json_object *why = json_object_new_array();
    if (!read_wait(target, why)) {
        json_object_put(why);
        return tool_target_ask(target, "nodes", NULL);
    }
    result = json_object_new_object();
    json_add_number(result, "epoch", 0);
    json_add_flag(result, "running", false);
    json_add_text(result, "fenced_by", "");
    json_add_array(result, "warnings");
    json_add_flag(result, "needs_fsck", false);
    json_add_array(result, "nodes");
    fenced_json_add(result, NULL, 0);
    json_object_object_add(result, "why", why);
    return result;
}

// --- printing --------------------------------------------------------------------------------

// For a slot that was read from the device, the JSON value ends in "beating" or "silent".
static void add_state(struct cli_table *table, const char *state)
{
    const char *end = strrchr(state, ' ');
    if (end != NULL && strcmp(end + 1, "beating") == 0)
        cli_table_add(table, "%.*s heartbeat active", (int)(end - state), state);
    else
        cli_table_add(table, "%s", state);
}

static void add_node(struct cli_table *table, struct json_object *node)
{
    unsigned long long age = json_number(node, "heartbeat_age_ms");
    cli_table_add(table, "%llu", json_number(node, "slot"));
    cli_table_add(table, "%s", json_text(node, "name"));
    cli_table_add(table, "%llu", json_number(node, "node_id"));
    add_state(table, json_text(node, "state"));
    cli_table_add(table, "%llu.%llu s ago%s", age / 1000, age % 1000 / 100,
                  json_flag(node, "self") ? "  (this node)" : "");
}

static void add_fenced_host(struct cli_table *table, struct json_object *host)
{
    cli_table_add(table, "-");
    cli_table_add(table, "%s", json_text(host, "name"));
    cli_table_add(table, "%llu", json_number(host, "node_id"));
    cli_table_add(table, "dead, fenced");
    cli_table_add(table, "-");
}

// "n3 was fenced at 2025-03-01 14:02:11 CET by n1 (method: lease): it is no longer in the cluster"
static void print_fence(struct json_object *host)
{
    time_t seconds = (time_t)json_number(host, "time");
    struct tm local;
    char when[64] = "an unknown time";
    TEXT(line, 512);
    if (localtime_r(&seconds, &local) != NULL)
        strftime(when, sizeof(when), "%Y-%m-%d %H:%M:%S %Z", &local);
    text_add(&line, "%s was fenced at %s", json_text(host, "name"), when);
    if (json_text(host, "by")[0] != '\0')
        text_add(&line, " by %s", json_text(host, "by"));
    else if (json_number(host, "by_node_id") != 0)
        text_add(&line, " by node %llu", json_number(host, "by_node_id"));
    text_add(&line, " (method: %s)", json_text(host, "method"));
    if (json_text(host, "reason")[0] != '\0')
        text_add(&line, ": %s", json_text(host, "reason"));
    escape_printf("%s\n", line.bytes);
}

static void print_nodes(struct json_object *result, bool is_mounted)
{
    unsigned count = json_count(result, "nodes");
    struct cli_table table;
    cli_table_init(&table, ">slot\tnode\t>node id\tstate\theartbeat");
    for (unsigned i = 0; i < count; i++)
        add_node(&table, json_element(result, "nodes", i));
    for (unsigned i = 0; i < json_count(result, "fenced"); i++)
        add_fenced_host(&table, json_element(result, "fenced", i));
    cli_table_finish(&table, stdout);
    if (count == 0)
        puts(is_mounted ? "this node is joining the cluster and does not know any members yet"
                        : "no slot is in use");
    for (unsigned i = 0; i < json_count(result, "fenced"); i++)
        print_fence(json_element(result, "fenced", i));
    if (json_text(result, "fenced_by")[0] != '\0')
        escape_printf("failed nodes are fenced by: %s\n", json_text(result, "fenced_by"));
    for (unsigned i = 0; i < json_count(result, "warnings"); i++)
        escape_printf("warning: %s\n", json_object_get_string(json_element(result, "warnings", i)));
    tool_print_needs_fsck(result);
    for (unsigned i = 0; i < json_count(result, "why"); i++)
        escape_printf("waiting: %s\n", json_object_get_string(json_element(result, "why", i)));
    tool_print_freeze(result);
}

static int run_nodes(const struct cli_call *call)
{
    struct tool_target target;
    if (!tool_find(call->operands[0], &target))
        return TOOL_EXIT_FAILURE;
    struct json_object *result =
        target.is_mounted ? nodes_of_mount(&target) : nodes_of_device(&target);
    if (result == NULL)
        return TOOL_EXIT_FAILURE;
    if (cli_has(call, "json"))
        return tool_print_json(result);
    print_nodes(result, target.is_mounted);
    json_object_put(result);
    return TOOL_EXIT_OK;
}

const struct cli_command tool_nodes_command = {
    .name = "nodes",
    .operands = "MOUNT|DEVICE",
    .summary = "Show the nodes and what the cluster is waiting for",
    .examples = "lunfs nodes /vm\n"
                "lunfs nodes UUID=0b9c2d4e-...\n",
    .options = {cli_json_options},
    .run = run_nodes,
};
