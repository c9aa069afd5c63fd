// SPDX-License-Identifier: Apache-2.0
// `lunvm cpu`, and how the options for vCPUs depend on each other.
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/cli/json.h"
#include "base/cli/table.h"
#include "base/escape.h"
#include "base/host/mount_type.h"
#include "base/host/path_beneath.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/engine/engine.h"
#include "hypervisor/errors/failure.h"
#include "hypervisor/link/nodes.h"
#include "hypervisor/manage/host/cpu_cluster.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/vm/hardware/cpu_features.h"
#include "hypervisor/vm/vm_settings.h"

static unsigned or_else(unsigned count, unsigned other)
{
    return count > 0 ? count : other;
}

// --- what the nodes offer ------------------------------------------------------------------------

struct survey {
    char volume[PATH_MAX];
    struct cpu_features standard; // the volume's default
    struct cpu_nodes nodes;
    bool is_of_cluster; // the default is set for all volumes
};

static const char *default_name(const struct survey *survey)
{
    return cpu_baseline_names[or_else(survey->standard.baseline, HARDWARE_CPU_HOST)];
}

// NULL if the node is below x86-64-v2.
static const char *highest_level(const struct cpu_features *features)
{
    TEXT(ignored, 1); // it takes the missing features, which are not shown here
    for (unsigned level = HARDWARE_CPU_V4; level >= HARDWARE_CPU_V2; level--) {
        if (cpu_features_reach(features, level, &ignored))
            return cpu_baseline_names[level];
    }
    return NULL;
}

// Appends what the node lacks of the volume's default, each after a space.
static void find_default_gaps(const struct survey *survey, const struct cpu_features *node,
                              struct text *gaps)
{
    const struct cpu_features *standard = &survey->standard;
    if (standard->baseline <= HARDWARE_CPU_HOST)
        return;
    if (strcmp(standard->vendor, node->vendor) != 0) {
        text_add(gaps, " vendor-%s", standard->vendor);
        return;
    }
    cpu_features_cover(node, standard, gaps);
    if (node->address_bits < standard->address_bits)
        text_add(gaps, " address-bits-%u", standard->address_bits);
}

// The same for a level, or for common: what other nodes of its vendor have and this one lacks.
static void find_gaps(const struct survey *survey, const struct cpu_features *node,
                      enum hardware_cpu baseline, struct text *gaps)
{
    struct cpu_features any = {0};
    if (baseline == HARDWARE_CPU_DEFAULT)
        find_default_gaps(survey, node, gaps);
    cpu_features_reach(node, baseline, gaps);
    for (unsigned i = 0; i < survey->nodes.count && baseline == HARDWARE_CPU_COMMON; i++) {
        const struct cpu_features *other = &survey->nodes.each[i].features;
        for (unsigned j = 0; j < CPU_FEATURE_WORDS && strcmp(other->vendor, node->vendor) == 0; j++)
            any.words[j] |= other->words[j];
    }
    cpu_features_cover(node, &any, gaps);
}

// A level that a node lacks is named only if it has the one below.
static bool is_worth_saying(const struct cpu_features *node, enum hardware_cpu baseline)
{
    TEXT(ignored, 1); // it takes the missing features, which are not shown here
    return (baseline != HARDWARE_CPU_V3 && baseline != HARDWARE_CPU_V4) ||
           cpu_features_reach(node, baseline - 1, &ignored);
}

static void print_gaps(const struct survey *survey, enum hardware_cpu baseline, const char *verdict)
{
    for (unsigned i = 0; i < survey->nodes.count; i++) {
        const struct cpu_node *node = &survey->nodes.each[i];
        TEXT(gaps, VM_SETTING_TEXT_BYTES);
        find_gaps(survey, &node->features, baseline, &gaps);
        if (gaps.length > 0 && is_worth_saying(&node->features, baseline))
            escape_printf("%s: %s %s, which lacks%s\n", cpu_baseline_names[baseline], verdict,
                          node->name, gaps.bytes);
    }
}

static void print(const struct survey *survey)
{
    struct cli_table table;
    escape_printf("Default CPU baseline of %s: %s\n\n", survey->volume, default_name(survey));
    cli_table_init(&table, "NODE\tVENDOR\tLEVEL\t>ADDRESS BITS");
    for (unsigned i = 0; i < survey->nodes.count; i++) {
        const struct cpu_node *node = &survey->nodes.each[i];
        const char *level = highest_level(&node->features);
        cli_table_add(&table, "%s", node->name);
        cli_table_add(&table, "%s", node->features.vendor);
        cli_table_add(&table, "%s", level != NULL ? level : "x86-64");
        cli_table_add(&table, "%u", node->features.address_bits);
    }
    cli_table_finish(&table, stdout);
    printf("\n");
    print_gaps(survey, HARDWARE_CPU_DEFAULT, "not possible on");
    for (unsigned level = HARDWARE_CPU_V2; level <= HARDWARE_CPU_V4; level++)
        print_gaps(survey, level, "not possible on");
    print_gaps(survey, HARDWARE_CPU_COMMON, "limited by");
}

static struct json_object *split_names(char *names)
{
    struct json_object *array = json_object_new_array();
    for (char *name; (name = strsep(&names, " ")) != NULL;) {
        if (*name != '\0')
            json_append_text(array, name);
    }
    return array;
}

static struct json_object *list_features(const struct cpu_features *features)
{
    TEXT(names, VM_SETTING_TEXT_BYTES);
    cpu_features_list(features, &names);
    return split_names(names.bytes);
}

static struct json_object *describe_node(const struct survey *survey, const struct cpu_node *node)
{
    struct json_object *json = json_object_new_object(), *lacks = json_object_new_object();
    json_add_text(json, "name", node->name);
    json_add_text(json, "vendor", node->features.vendor);
    json_add_text(json, "level", highest_level(&node->features));
    json_add_number(json, "address_bits", node->features.address_bits);
    json_object_object_add(json, "features", list_features(&node->features));
    for (unsigned baseline = 0; cpu_baseline_names[baseline] != NULL; baseline++) {
        TEXT(gaps, VM_SETTING_TEXT_BYTES);
        find_gaps(survey, &node->features, baseline, &gaps);
        if (gaps.length > 0)
            json_object_object_add(lacks, cpu_baseline_names[baseline], split_names(gaps.bytes));
    }
    json_object_object_add(json, "lacks", lacks);
    return json;
}

static void print_json(const struct survey *survey)
{
    struct json_object *json = json_object_new_object(), *nodes = json_object_new_array();
    json_add_text(json, "volume", survey->volume);
    json_add_text(json, "default", default_name(survey));
    json_object_object_add(json, "default_features", list_features(&survey->standard));
    for (unsigned i = 0; i < survey->nodes.count; i++)
        json_object_array_add(nodes, describe_node(survey, &survey->nodes.each[i]));
    json_object_object_add(json, "nodes", nodes);
    cli_json_print(json);
    json_object_put(json);
}

// --- the default ---------------------------------------------------------------------------------

// A default is for the whole volume, so every node must be able to run it.
static bool suits_all_nodes(const struct survey *survey, const struct cpu_features *host,
                            enum hardware_cpu baseline, struct text *why)
{
    for (unsigned i = 0; i < survey->nodes.count && baseline > HARDWARE_CPU_HOST; i++) {
        const struct cpu_node *node = &survey->nodes.each[i];
        TEXT(gaps, PROCESSOR_NAMES_BYTES);
        if (strcmp(node->features.vendor, host->vendor) != 0)
            text_add(&gaps, " a CPU of the vendor %s", host->vendor);
        else if (cpu_features_reach(&node->features, baseline, &gaps))
            continue;
        text_fail(why, CODE_CPU,
                  "%s cannot be the default: node %s lacks%s; if that node has left the cluster, "
                  "remove its record with --forget",
                  cpu_baseline_names[baseline], node->name, gaps.bytes);
        return false;
    }
    return true;
}

// A host without KVM has no say, so any recorded node stands for it.
static bool find_reference(const struct survey *survey, struct cpu_features *host, struct text *why)
{
    TEXT(ignored, 1); // a host need not have KVM
    if (engine_find_cpu(host, &ignored))
        return true;
    if (survey->nodes.count == 0) {
        text_fail(
            why, CODE_KVM,
            "a default baseline is made from the CPUs of nodes with KVM, and none has a record; "
            "run `lunvm host cpu` on one, or give each emulated VM its own with `lunvm set --cpu`");
        return false;
    }
    *host = survey->nodes.each[0].features;
    return true;
}

static bool set_default(struct survey *survey, enum hardware_cpu baseline, struct text *why)
{
    struct cpu_features host = {0};
    return (baseline <= HARDWARE_CPU_HOST || find_reference(survey, &host, why)) &&
           suits_all_nodes(survey, &host, baseline, why) &&
           cpu_baseline_resolve(baseline, &host, &survey->nodes, &survey->standard, why) &&
           (survey->is_of_cluster
                ? cpu_cluster_set(&survey->standard, why)
                : cpu_volume_write_default(survey->volume, &survey->standard, why));
}

// --- the subcommand ------------------------------------------------------------------------------

// `volume` gets the first of them.
static bool find_volumes(const char *given, bool takes_all, struct paths *volumes,
                         char volume[PATH_MAX], struct text *why)
{
    char path[PATH_MAX];
    if (given == NULL)
        mount_type_list_volumes(volumes);
    else if (path_named_resolve(given, R_OK, path) != 0)
        return failure_of_errno(why, given);
    else if (!cpu_volume_of(path, volume))
        return failure(why, CODE_NO_VOLUME, "%s is not on a lunfs volume", given);
    else
        paths_add(volumes, volume);
    if (volumes->count == 0)
        return failure(why, CODE_NO_VOLUME, "no lunfs volume is mounted on this node");
    text_copy(volume, PATH_MAX, volumes->each[0]);
    return volumes->count == 1 || takes_all ||
           failure(why, CODE_AMBIGUOUS, "several volumes are mounted; name one, such as %s",
                   volume);
}

static bool survey_nodes(const struct cli_call *call, struct survey *survey, struct text *why)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    struct cpu_features host;
    TEXT(note, PATH_MAX + 200);
    if (!find_volumes(call->operands[0], survey->is_of_cluster && !cli_has(call, "forget"),
                      &volumes, survey->volume, why))
        return false;
    if (!engine_find_cpu(&host, &note) || !cpu_volume_record(survey->volume, &host, &note))
        remark_hint(&tool_remarks, "this node's record is not updated: %s", note.bytes);
    for (int i = 0; i < call->given_count; i++) {
        if (strcmp(call->given[i].option->name, "forget") == 0 &&
            !cpu_volume_forget(survey->volume, call->given[i].value, why))
            return false;
    }
    for (size_t i = 0; i < volumes.count; i++) {
        if (!cpu_volume_read_nodes(volumes.each[i], &survey->nodes, why))
            return false;
    }
    return true;
}

static int run_cpu(const struct cli_call *call)
{
    static struct survey survey;
    struct hardware wanted = {0};
    const char *name = cli_value(call, "default");
    TEXT(why, PATH_MAX + 1000);
    if (name != NULL && !vm_setting_parse(vm_setting_of_member("cpu"), &wanted, name, &why))
        return tool_refuse("invalid --default '%.60s': %s", name, why.bytes);
    survey.is_of_cluster = name != NULL && call->operands[0] == NULL;
    if (!survey_nodes(call, &survey, &why) ||
        !(name != NULL ? set_default(&survey, wanted.cpu, &why)
                       : cpu_volume_read_default(survey.volume, &survey.standard, &why)))
        return tool_fail_why(CODE_HOST_STEP, &why);
    if (name != NULL && !survey.is_of_cluster && !cpu_cluster_tend(&why))
        remark_warning(&tool_remarks, "the cluster's default stays as it is: %s", why.bytes);
    cpu_nodes_hint_unrecorded(&survey.nodes, &tool_remarks);
    if (cli_has(call, "json"))
        print_json(&survey);
    else
        print(&survey);
    return TOOL_EXIT_OK;
}

static const struct cli_option cpu_options[] = {
    {.name = "default",
     .value = "BASELINE",
     .help = "Set the baseline of VMs that have none of their own: host, x86-64-v2, x86-64-v3, "
             "x86-64-v4 or common",
     .details = "Without DIRECTORY it is the cluster's, for all volumes and for those that are "
                "added. A VM gets it when it is next started."},
    {.name = "forget",
     .value = "NODE",
     .repeats = true,
     .help = "Remove the record of a node that has left the cluster"},
    {0},
};

const struct cli_command tool_cpu_command = {
    .name = "cpu",
    .operands = "[DIRECTORY]",
    .summary = "Show the CPUs of a volume's nodes, or set its default CPU baseline",
    .notes = "A node records its CPU features on the volume when it runs this subcommand, listens "
             "for migrations or starts a VM that has a baseline. Only recorded nodes count for a "
             "baseline.",
    .examples = "lunvm host cpu\n"
                "lunvm host cpu /vm --default x86-64-v3\n",
    .options = {cpu_options, cli_json_options},
    .run = run_cpu,
};
