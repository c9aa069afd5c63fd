// SPDX-License-Identifier: Apache-2.0
// `lunvm passthrough`: the devices that this host can pass to VMs.
#include "hypervisor/vm/passthrough/passthrough.h"

#include <string.h>

#include "base/cli/json.h"
#include "base/cli/table.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/tool/tool.h"

static void add_state(struct json_object *row, const struct device_mapping *mapping)
{
    struct host_device device;
    struct device_holder holder;
    TEXT(problem, 400);
    bool is_valid = *mapping->problem == '\0';
    if (!is_valid)
        text_add(&problem, "line %u: %s", mapping->line, mapping->problem);
    bool is_found = is_valid && host_device_find(&device, mapping, &problem);
    bool is_held = is_found && passthrough_find_holder(&device, &holder);
    json_add_text(row, "state",
                  is_held    ? "in-use"
                  : is_found ? "ready"
                  : is_valid ? "unavailable"
                             : "invalid");
    json_add_text(row, "vm", is_held ? holder.name : NULL);
    json_add_text(row, "problem", is_found ? NULL : problem.bytes);
}

static void describe(struct json_object *row, const struct device_mapping *mapping)
{
    bool is_valid = *mapping->problem == '\0';
    TEXT(device, 300);
    device_mapping_to_text(mapping, &device);
    json_add_text(row, "name", *mapping->name != '\0' ? mapping->name : NULL);
    json_add_text(row, "kind", !is_valid ? NULL : mapping->kind == DEVICE_PCI ? "pci" : "usb");
    json_add_text(row, "device", is_valid ? device.bytes : NULL);
    add_state(row, mapping);
}

static void print(struct json_object *rows)
{
    static const char *const members[] = {"name", "kind", "device", "state", "vm", "problem"};
    struct cli_table table;
    cli_table_init(&table, "NAME\tKIND\tDEVICE\tSTATE\tVM\tPROBLEM");
    for (size_t i = 0; i < json_length(rows); i++) {
        for (size_t j = 0; j < sizeof(members) / sizeof(members[0]); j++)
            cli_table_add(&table, "%s", json_text_or(json_at(rows, i), members[j], "-"));
    }
    cli_table_finish(&table, stdout);
}

static int run_passthrough(const struct cli_call *call)
{
    const char *path = call->operand_count > 0 ? call->operands[0] : DEVICE_MAP_FILE;
    CLEANUP_DEVICE_MAP struct device_map map = {.count = 0};
    CLEANUP_JSON struct json_object *rows = json_object_new_array();
    int status = TOOL_EXIT_OK;
    TEXT(why, PATH_MAX + 200);
    if (!device_map_load(&map, path, &why))
        return tool_fail_why(CODE_FILE, &why);
    for (size_t i = 0; i < map.count; i++)
        describe(json_append_object(rows), &map.each[i]);
    if (cli_has(call, "json"))
        cli_json_print(rows);
    else if (map.count > 0)
        print(rows);
    else
        tool_say("%s names no devices", path);
    for (size_t i = 0; i < map.count; i++) {
        if (*map.each[i].problem != '\0')
            status = tool_fail(CODE_HOST_DEVICE, "%s, line %u: %s", path, map.each[i].line,
                               map.each[i].problem);
    }
    return status;
}

const struct cli_command tool_passthrough_command = {
    .name = "passthrough",
    .operands = "[FILE]",
    .summary = "List the PCI and USB devices that this host can pass to VMs",
    .notes =
        "FILE is read in place of " DEVICE_MAP_FILE ", whose lines are NAME pci ADDRESS..., or "
        "NAME usb with VENDOR:PRODUCT, serial=SERIAL or port=PORT. The exit status is 1 if a "
        "line is invalid.",
    .examples = "lunvm host passthrough\n"
                "lunvm set render --passthrough gpu,dongle\n",
    .options = {cli_json_options},
    .run = run_passthrough,
};
