// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/ha/ha_report.h"

#include <string.h>

#include "base/cleanup.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/plural.h"
#include "fs/protocol/mount_health.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/members.h"
#include "hypervisor/manage/cluster/background.h"
#include "hypervisor/manage/cluster/shared_files.h"
#include "hypervisor/manage/cluster/vm_state.h"
#include "hypervisor/manage/ha/ha_warnings.h"
#include "hypervisor/manage/ha/protection.h"
#include "hypervisor/manage/ha/vm_status.h"
#include "hypervisor/manage/placement/admission.h"
#include "hypervisor/manage/placement/layout.h"
#include "hypervisor/operations/ha/ha_checks.h"
#include "hypervisor/operations/ha/ha_settings.h"
#include "hypervisor/vm/status/run_record.h"

enum { STATE_BYTES = 32, TROUBLED_MS = 5000, PATIENT_MS = 120000, WHY_BYTES = 2 * PATH_MAX };

struct report {
    struct vm_status_source source;
    struct inventory *inventory;
    struct json_object *all;
};

__attribute__((format(printf, 2, 3))) static void add_problem(struct report *report,
                                                              const char *format, ...)
{
    va_list arguments;
    TEXT(problem, WHY_BYTES);
    va_start(arguments, format);
    text_add_arguments(&problem, format, arguments);
    va_end(arguments);
    json_append_text(json_object_object_get(report->all, "problems"), problem.bytes);
}

static void add_hosts(struct report *report)
{
    const struct model *model = &report->inventory->model;
    struct json_object *rows = json_add_array(report->all, "hosts");
    struct layout layout;
    layout_init(&layout, model);
    for (int i = 0; i < model->host_count; i++) {
        const struct model_host *host = &model->hosts[i];
        struct json_object *row = json_append_object(rows);
        const char *state = host->unusable != NULL  ? host->unusable
                            : host->lacks_pacemaker ? "does not run Pacemaker"
                                                    : "is online";
        json_add_text(row, "name", host->name);
        json_add_text(row, "state", strncmp(state, "is ", 3) == 0 ? state + 3 : state);
        json_add_flag(row, "takes_vms", host->unusable == NULL && !host->lacks_pacemaker);
        json_add_number(row, "memory_bytes", host->capacity[MODEL_MEMORY]);
        json_add_number(row, "demand_bytes", layout.hosts[i].demand_bytes);
    }
    layout_deinit(&layout);
}

static bool is_watched(const struct report *report, const struct xml *resource)
{
    const struct xml *shown = xml_find(xml_child(report->source.monitor, "resources"), "resource",
                                       "id", xml_get(resource, "id"));
    return !xml_has(shown, "active", "false") && !xml_has(shown, "failed", "true");
}

// Its own host checks more than the others can, and its objection is among the warnings.
static bool is_unfit(const struct report *report, size_t vm)
{
    const struct model *model = &report->inventory->model;
    int host = model->vms[vm].host;
    return host != MODEL_NOWHERE && model_objection(model, vm, host) != NULL &&
           (model->vms[vm].banned_hosts & model_host_bit(host)) == 0;
}

static void add_vm(struct report *report, size_t index)
{
    CLEANUP_FREE struct vm *vm = memory_new(sizeof(*vm));
    const struct cib *cib = &report->source.cib;
    const struct model_vm *entry = &report->inventory->model.vms[index];
    const struct xml *resource = report->inventory->resources[index];
    const char *directory = report->inventory->directories.each[index], *status = "unknown";
    struct json_object *row = json_object_new_object();
    struct vm_runner runner = {.is_running = false};
    struct run_record record = {.by = RUN_BY_UNKNOWN};
    bool is_excluded = resource == NULL && resources_is_excluded(cib, directory);
    TEXT(state, STATE_BYTES);
    TEXT(reason, WHY_BYTES);
    TEXT(unsafe, WHY_BYTES);
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    struct persistent_id id = {.text = ""};
    if (vm_load(vm, directory, &reason)) {
        (void)persistent_id_read_path(directory, &id);
        vm_state_find(NULL, vm, &runner, &state, &reason);
        status = vm_status_find(&report->source, vm, state.bytes, &reason);
        run_record_read(vm, &record);
        if (resource != NULL && runner.is_running)
            protection_list_volumes(cib, vm, &volumes, &unsafe);
        vm_unload(vm);
    }
    json_add_text(row, "name", entry->name);
    json_add_text(row, "id", id.text[0] != '\0' ? id.text : NULL);
    json_add_text(row, "directory", directory);
    json_add_text(row, "node", runner.is_running ? runner.node : NULL);
    json_add_text(row, "status", status);
    json_add_text(row, "reason", reason.length > 0 ? reason.bytes : NULL);
    json_add_text(row, "stopped_by",
                  record.by != RUN_BY_UNKNOWN ? run_actor_names[record.by] : NULL);
    json_add_flag(row, "protected", resource != NULL);
    json_add_flag(row, "never", is_excluded);
    json_add_text(row, "revision", ha_settings_revision(cib, report->inventory, index).digits);
    if (resource != NULL) {
        json_add_text(row, "resource", xml_get(resource, "id"));
        json_add_text(row, "next_host",
                      unsafe.length == 0 && !is_unfit(report, index)
                          ? resources_get_plan(cib, resource).next
                          : NULL);
        ha_settings_describe(cib, report->inventory, index, row);
    }
    const char *advice =
        runner.is_running ? ha_warnings_of_running(cib, resource, directory) : NULL;
    if (unsafe.length > 0 && !is_unfit(report, index))
        add_problem(report, "%s would not restart: %s", entry->name, unsafe.bytes);
    if (advice != NULL)
        add_problem(report, "%s runs, but Pacemaker would not restart it; %s", entry->name, advice);
    else if (runner.is_running && resource != NULL && !is_watched(report, resource))
        add_problem(report, "%s runs on %s, where Pacemaker does not watch it; migrate it",
                    entry->name, runner.node);
    json_object_array_add(json_object_object_get(report->all, "vms"), row);
}

static void add_tolerance(struct report *report)
{
    const struct model *model = &report->inventory->model;
    int wanted = resources_get_tolerance(&report->source.cib), usable = 0, possible = 0;
    TEXT(why, WHY_BYTES);
    for (int i = 0; i < model->host_count; i++)
        usable += model->hosts[i].unusable == NULL;
    int spare = (int)members_count_spare_votes();
    while (possible + 1 < usable && possible < spare && admission_check(model, possible + 1, &why))
        possible++;
    if (wanted > spare && wanted < usable)
        add_problem(report,
                    "admission control keeps memory for %d failed host%s, but quorum allows %d",
                    wanted, plural_s((uint64_t)wanted), spare);
    json_add_number(report->all, "tolerate", (uint64_t)wanted);
    json_add_number(report->all, "tolerates_now", (uint64_t)possible);
}

// Pacemaker escapes an agent's reason twice.
static void add_unescaped(struct text *text, const char *escaped)
{
    static const char *const entities[] = {"&apos;", "&quot;", "&lt;", "&gt;", "&amp;"};
    static const char characters[] = "'\"<>&";
    while (*escaped != '\0') {
        size_t i = 0;
        while (characters[i] != '\0' && strncmp(escaped, entities[i], strlen(entities[i])) != 0)
            i++;
        text_add(text, "%c", characters[i] != '\0' ? characters[i] : *escaped);
        escaped += characters[i] != '\0' ? strlen(entities[i]) : 1;
    }
}

// An operation's key is RESOURCE_TASK_INTERVAL.
static void add_failure(struct report *report, const struct xml *failure)
{
    const struct cib *cib = &report->source.cib;
    const char *name = xml_get(failure, "op_key"), *said = xml_get(failure, "exitreason");
    TEXT(reason, WHY_BYTES);
    for (const struct xml *vm = NULL; (vm = resources_next_vm(cib, vm)) != NULL;) {
        TEXT(prefix, NAME_MAX);
        text_add(&prefix, "%s_%s_", xml_get(vm, "id"), xml_get(failure, "task"));
        if (strncmp(xml_get(failure, "op_key"), prefix.bytes, prefix.length) == 0)
            name = basename(cib_get(vm, CIB_PARAMETERS, "directory"));
    }
    add_unescaped(&reason, *said != '\0' ? said : xml_get(failure, "exitstatus"));
    add_problem(report, "%s on %s, %s: %s", name, xml_get(failure, "node"),
                xml_get(failure, "last-rc-change"), reason.bytes);
}

static void add_pacemaker(struct report *report)
{
    const struct cib *cib = &report->source.cib;
    const struct xml *coordinator =
        xml_child(xml_child(report->source.monitor, "summary"), "current_dc");
    json_add_text(report->all, "coordinator", xml_get(coordinator, "name"));
    json_add_flag(report->all, "quorate", xml_has(coordinator, "with_quorum", "true"));
    if (!xml_has(coordinator, "with_quorum", "true"))
        add_problem(report, "this host has no quorum, so no VM is restarted here");
    CLEANUP_PATHS struct paths options = {.count = 0};
    ha_warnings_of_options(cib, &options);
    for (size_t i = 0; i < options.count; i++)
        add_problem(report, "%s", options.each[i]);
    for (const struct xml *failure =
             xml_child(xml_child(report->source.monitor, "failures"), "failure");
         failure != NULL; failure = failure->next)
        add_failure(report, failure);
    struct json_object *warnings = ha_warnings_find(cib);
    for (size_t i = 0; i < json_object_array_length(warnings); i++)
        add_problem(report, "%s",
                    json_text_or(json_object_array_get_idx(warnings, i), "text", NULL));
    json_object_put(warnings);
}

static struct json_object *collect_from_volumes(const void *context)
{
    struct report report = *(const struct report *)context;
    TEXT(why, WHY_BYTES);
    report.inventory =
        inventory_read(&report.source.cib, &(struct inventory_wish){.directory = NULL}, &why);
    if (report.inventory == NULL || !ha_check_fencing(&why))
        add_problem(&report, "%s", why.bytes);
    if (report.inventory == NULL)
        return report.all;
    add_hosts(&report);
    for (size_t i = 0; i < report.inventory->model.vm_count; i++)
        add_vm(&report, i);
    add_tolerance(&report);
    return report.all;
}

// Status is wanted most during a failure, when reading the volumes may hang.
static void collect(struct report *report)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    uint64_t limit_ms = PATIENT_MS;
    json_add_array(report->all, "hosts");
    json_add_array(report->all, "vms");
    json_add_array(report->all, "problems");
    add_pacemaker(report);
    shared_volumes(&volumes);
    for (size_t i = 0; i < volumes.count; i++) {
        struct mount_health health;
        mount_health_read(volumes.each[i], &health);
        if (health.is_fully_responsive)
            continue;
        add_problem(report, "%s: %s", volumes.each[i],
                    *health.reason != '\0' ? health.reason : "a host does not respond");
        limit_ms = TROUBLED_MS;
    }
    struct json_object *whole = background_run(collect_from_volumes, report, limit_ms);
    if (whole == NULL) {
        add_problem(report, "the volumes do not respond; see `lunfs nodes` and `crm_mon -1`");
        return;
    }
    json_object_put(report->all);
    report->all = whole;
}

struct json_object *ha_report_make(struct text *why)
{
    struct report report = {.source.was_asked = true};
    if (cib_read(&report.source.cib, why) && ha_check_enabled(&report.source.cib, why))
        report.source.monitor = cib_read_monitor(why);
    if (report.source.monitor != NULL) {
        report.all = json_object_new_object();
        collect(&report);
    }
    xml_free(report.source.monitor);
    cib_release(&report.source.cib);
    return report.all;
}
