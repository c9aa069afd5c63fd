// SPDX-License-Identifier: Apache-2.0
// lunvm engines. Its table is made by asking the checks that refuse a command, and the one in
// docs/reference/vm.md from its JSON.
#include <stdio.h>

#include "base/check.h"
#include "base/cli/json.h"
#include "base/cli/table.h"
#include "base/escape.h"
#include "base/host/mount_type.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/engine/engine.h"
#include "hypervisor/manage/cluster/host_kvm.h"
#include "hypervisor/manage/host/default_engine.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/vm/hardware/engine_settings.h"
#include "hypervisor/vm/vm_check.h"
#include "hypervisor/vm/vm_drives.h"
#include "hypervisor/vm/vm_settings.h"

enum { ENGINES = HARDWARE_ENGINE_QEMU + 1, CELL_BYTES = 300, WHY_BYTES = PATH_MAX + 300 };

static struct machine_options plain_machine(enum hardware_engine engine)
{
    return (struct machine_options){.vcpu_count = 1,
                                    .hardware = {.level = HARDWARE_LEVEL_LATEST, .engine = engine}};
}

static const struct engine *engine_at(enum hardware_engine engine)
{
    const struct machine_options machine = plain_machine(engine);
    return engine_of(&machine);
}

// --- what they can do ----------------------------------------------------------------------------

static struct json_object *add_row(struct json_object *rows, const char *what)
{
    struct json_object *row = json_append_object(rows);
    json_add_text(row, "what", what);
    return row;
}

static void add_ability(struct json_object *rows, enum engine_ability ability)
{
    struct json_object *row = add_row(rows, engine_ability_to_text(ability));
    json_add_text(row, "name", engine_ability_to_name(ability));
    for (unsigned i = 0; i < ENGINES; i++) {
        const struct engine *engine = engine_at(i);
        bool has = (engine->abilities >> ability & 1) != 0;
        const char *separator = ", but not with ";
        TEXT(cell, CELL_BYTES);
        text_add(&cell, "%s", has ? "yes" : "no");
        for (const struct engine_hindrance *hindrance = engine->hindrances;
             has && hindrance != NULL && hindrance->what != NULL; hindrance++) {
            if ((hindrance->abilities >> ability & 1) == 0)
                continue;
            text_add(&cell, "%s%s", separator, hindrance->what);
            separator = " or ";
        }
        json_add_text(row, engine->name, cell.bytes);
    }
}

// Hardware that all engines have gets no row.
static void add_hardware(struct json_object *rows, struct machine_options machine, const char *what)
{
    bool has[ENGINES], have_all = true;
    TEXT(ignored, 1); // the failure is the answer
    for (unsigned i = 0; i < ENGINES; i++) {
        machine.hardware.engine = i;
        has[i] = vm_check_hardware(&machine, &ignored);
        have_all = have_all && has[i];
    }
    struct json_object *row = have_all ? NULL : add_row(rows, what);
    for (unsigned i = 0; row != NULL && i < ENGINES; i++)
        json_add_text(row, vm_engine_names[i], has[i] ? "yes" : "no");
}

static void add_setting(struct json_object *rows, const char *option, const char *value,
                        const char *what)
{
    struct machine_options machine = plain_machine(HARDWARE_ENGINE_COMPACT);
    TEXT(ignored, 1); // the value is a constant
    CHECK(vm_setting_parse(vm_setting_of_option(option), &machine.hardware, value, &ignored));
    add_hardware(rows, machine, what);
}

static void add_devices(struct json_object *rows)
{
    struct machine_options machine = plain_machine(HARDWARE_ENGINE_COMPACT);
    for (unsigned bus = 0; bus < HARDWARE_BUSES; bus++) {
        TEXT(what, CELL_BYTES);
        text_add(&what, "give a guest disks with --disk-bus %s", vm_bus_names[bus]);
        add_setting(rows, "disk-bus", vm_bus_names[bus], what.bytes);
    }
    machine.card_count = 1;
    for (unsigned model = 0; model < CARD_MODELS; model++) {
        TEXT(what, CELL_BYTES);
        text_add(&what, "give a guest NICs with model=%s", card_model_names[model]);
        machine.cards[0].model = model;
        add_hardware(rows, machine, what.bytes);
    }
    machine.card_count = 0;
    machine.cdroms[0].is_present = machine.cdroms[1].is_present = true;
    add_hardware(rows, machine, "give a guest two CD-ROM drives (--second-cdrom)");
    add_setting(rows, "vcpus-max", "2", "add vCPUs to a running guest (--vcpus-max)");
    add_setting(rows, "passthrough", "gpu", "pass PCI and USB devices through (--passthrough)");
}

// No setting asks for these, so nothing is refused.
static void add_traits(struct json_object *rows)
{
    static const char *const of_qemu[] = {"protect Secure Boot's variables with SMM",
                                          "give a guest with a screen a USB tablet"};
    for (size_t i = 0; i < sizeof(of_qemu) / sizeof(of_qemu[0]); i++) {
        struct json_object *row = add_row(rows, of_qemu[i]);
        for (unsigned k = 0; k < ENGINES; k++)
            json_add_text(row, vm_engine_names[k], k == HARDWARE_ENGINE_QEMU ? "yes" : "no");
    }
    struct json_object *row = add_row(rows, "run a guest on a host without KVM");
    for (unsigned i = 0; i < ENGINES; i++)
        json_add_text(row, vm_engine_names[i], engine_at(i)->emulates ? "yes, slowly" : "no");
}

static void add_abilities(struct json_object *rows)
{
    for (unsigned ability = 0; ability < ENGINE_ABILITIES; ability++)
        add_ability(rows, ability);
    add_devices(rows);
    add_setting(rows, "machine-type", "10.0", "change the board's version (--machine-type)");
    add_traits(rows);
}

// --- this host and its volumes -------------------------------------------------------------------

static void add_engines(struct json_object *rows)
{
    struct cpu_features features;
    TEXT(ignored, 1); // the failure is the answer
    bool has_kvm = engine_find_cpu(&features, &ignored);
    for (unsigned i = 0; i < ENGINES; i++) {
        const struct machine_options machine = plain_machine(i);
        const struct engine *engine = engine_of(&machine);
        struct json_object *row = json_append_object(rows);
        TEXT(why, WHY_BYTES);
        bool is_usable = engine->check_host(&machine, &why);
        json_add_text(row, "name", engine->name);
        json_add_text(row, "problem", is_usable ? NULL : why.bytes);
        json_add_flag(row, "emulates", is_usable && engine->emulates && !has_kvm);
    }
}

static bool add_volumes(struct json_object *rows, const struct paths *volumes, struct text *why)
{
    for (size_t i = 0; i < volumes->count; i++) {
        enum hardware_engine engine = HARDWARE_ENGINE_COMPACT;
        bool is_set;
        if (!default_engine_read(volumes->each[i], &engine, &is_set, why))
            return false;
        if (!is_set && !host_kvm_is_anywhere())
            engine = HARDWARE_ENGINE_QEMU;
        struct json_object *row = json_append_object(rows);
        json_add_text(row, "mount", volumes->each[i]);
        json_add_text(row, "default", vm_engine_names[engine]);
    }
    return true;
}

static void print(struct json_object *all)
{
    struct cli_table table;
    for (unsigned i = 0; i < json_count(all, "volumes"); i++) {
        struct json_object *row = json_element(all, "volumes", i);
        escape_printf("Default engine of %s: %s\n", json_text(row, "mount"),
                      json_text(row, "default"));
    }
    for (unsigned i = 0; i < ENGINES; i++) {
        struct json_object *row = json_element(all, "engines", i);
        escape_printf(
            "%s on this host: %s\n", json_text(row, "name"),
            json_text_or(row, "problem",
                         json_flag(row, "emulates") ? "emulates, for lack of KVM" : "ready"));
    }
    putchar('\n');
    cli_table_init(&table, "THE ENGINE CAN\tCOMPACT\tQEMU");
    for (unsigned i = 0; i < json_count(all, "abilities"); i++) {
        struct json_object *row = json_element(all, "abilities", i);
        cli_table_add(&table, "%s", json_text(row, "what"));
        for (unsigned k = 0; k < ENGINES; k++)
            cli_table_add(&table, "%s", json_text(row, vm_engine_names[k]));
    }
    cli_table_finish(&table, stdout);
}

// --- the subcommand ------------------------------------------------------------------------------

static int set_default(const struct paths *volumes, const char *name)
{
    struct hardware wanted = {0};
    TEXT(why, WHY_BYTES);
    if (!vm_setting_parse(vm_setting_of_member("engine"), &wanted, name, &why))
        return tool_refuse("invalid --default '%.60s': %s", name, why.bytes);
    if (volumes->count != 1)
        return tool_fail(CODE_NO_VOLUME, "%zu lunfs volumes are mounted; name a directory on one",
                         volumes->count);
    return default_engine_write(volumes->each[0], wanted.engine, &why)
               ? TOOL_EXIT_OK
               : tool_fail_why(CODE_FILE, &why);
}

static int run_engines(const struct cli_call *call)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    CLEANUP_JSON struct json_object *all = json_object_new_object();
    const char *name = cli_value(call, "default");
    TEXT(why, WHY_BYTES);
    if (call->operand_count == 0)
        mount_type_list_volumes(&volumes);
    else
        mount_type_find_volume(call->operands[0], &volumes);
    if (call->operand_count > 0 && volumes.count == 0)
        return tool_fail(CODE_NO_VOLUME, "%s is not on a lunfs volume", call->operands[0]);
    int status = name != NULL ? set_default(&volumes, name) : TOOL_EXIT_OK;
    if (status != TOOL_EXIT_OK)
        return status;
    if (!add_volumes(json_add_array(all, "volumes"), &volumes, &why))
        return tool_fail_why(CODE_FILE, &why);
    add_engines(json_add_array(all, "engines"));
    add_abilities(json_add_array(all, "abilities"));
    if (cli_has(call, "json"))
        cli_json_print(all);
    else
        print(all);
    return TOOL_EXIT_OK;
}

static const struct cli_option engines_options[] = {
    {.name = "default",
     .value = "compact|qemu",
     .help = "Set the engine of the volume's new VMs",
     .details = "Existing VMs keep theirs."},
    {0},
};

const struct cli_command tool_engines_command = {
    .name = "engines",
    .operands = "[DIRECTORY]",
    .summary = "Show what each engine can do, or set a volume's default engine",
    .examples = "lunvm engines\n"
                "lunvm engines /vm --default qemu\n",
    .options = {engines_options, cli_json_options},
    .run = run_engines,
};
