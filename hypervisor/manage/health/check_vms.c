// SPDX-License-Identifier: Apache-2.0
// The VMs of all hosts, from the volumes and from Pacemaker.
#include <string.h>

#include "base/host/mount_type.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/link/vm_presence.h"
#include "hypervisor/manage/cluster/host_records.h"
#include "hypervisor/manage/cluster/shared_files.h"
#include "hypervisor/manage/ha/ha_warnings.h"
#include "hypervisor/manage/ha/vm_status.h"
#include "hypervisor/manage/health/checks.h"
#include "hypervisor/manage/pacemaker/resources.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/catalog/vm_names.h"
#include "hypervisor/vm/status/run_record.h"
#include "hypervisor/vm/vm_glance.h"
#include "hypervisor/vm/vm_labels.h"

#define VMS "vms of %s"

enum { WHY_BYTES = PATH_MAX + 300 };

struct census {
    struct json_object *report;
    const char *host;
    struct paths volumes;
    struct vm_glance glance;
    struct vm_status_source pacemaker;
};

static void judge_protection(struct census *census, const struct vm *vm, struct condition *about)
{
    const struct cib *cib = &census->pacemaker.cib;
    if (cib->root == NULL && run_record_is_protected(vm))
        report_add_unchecked(census->report, census->host, "high availability",
                             "Pacemaker does not answer there");
    if (cib->root == NULL || !resources_are_enabled(cib))
        return;
    const struct xml *resource = about->vm_id != NULL ? resources_find_vm(cib, about->vm_id) : NULL;
    about->kind = KIND_VM_UNPROTECTED;
    about->detail = ha_warnings_of_running(
        cib, resource != NULL ? resource : resources_find_vm(cib, vm->directory), vm->directory);
    if (about->detail != NULL)
        report_add(census->report, about, "the VM %s runs, but Pacemaker would not restart it",
                   vm->directory);
}

// No supervisor is asked, so a VM that is paused or migrating counts as running.
static const char *judge_state(struct census *census, const struct vm *vm, struct condition about)
{
    struct vm_runner runner;
    TEXT(reason, WHY_BYTES);
    vm_presence_find(vm, &runner);
    if (runner.is_running && runner.error != 0) {
        about.kind = KIND_VM_UNREADABLE;
        report_add(census->report, &about, "the state of the VM %s cannot be read", vm->directory);
        return "unknown";
    }
    if (runner.is_running) {
        judge_protection(census, vm, &about);
        return "running";
    }
    const char *status =
        vm_status_find(&census->pacemaker, vm, vm_is_saved(vm) ? "saved" : "off", &reason);
    about.kind = KIND_VM_DOWN;
    about.detail = reason.bytes;
    if (vm_status_is_down(status))
        report_add(census->report, &about,
                   "the VM %s has crashed or waits for its restart; see `lunvm show`",
                   vm->directory);
    return status;
}

static void check_vm(struct census *census, const char *directory, struct json_object *row)
{
    static struct vm vm;
    struct vm_labels labels = {.tag_count = 0};
    struct persistent_id id;
    const char *volume = paths_find_holder(&census->volumes, directory);
    TEXT(source, WHY_BYTES);
    TEXT(why, WHY_BYTES);
    TEXT(ignored, 1); // the first failure says it
    text_add(&source, VMS, volume != NULL ? volume : directory);
    bool is_loaded = vm_glance_load(&census->glance, &vm, directory, &why);
    bool is_found = is_loaded || vm_find(&vm, directory, &ignored);
    struct condition about = {.kind = KIND_VM_UNREADABLE,
                              .source = source.bytes,
                              .directory = directory,
                              .vm_id = is_found && vm_id_read(&vm, &id, &ignored) ? id.text : NULL,
                              .is_of_vm = true,
                              .detail = why.bytes};
    if (!is_loaded)
        report_add(census->report, &about, "the description of the VM %s cannot be read",
                   directory);
    if (is_found && !vm_labels_read(&vm, &labels, is_loaded ? &why : &ignored) && is_loaded)
        report_add(census->report, &about, "the labels of the VM %s cannot be read", directory);
    json_add_text(row, "name", basename(directory));
    json_add_text(row, "directory", directory);
    json_add_text(row, "id", about.vm_id);
    json_add_text(row, "status", is_found ? judge_state(census, &vm, about) : "unknown");
    vm_labels_describe(&labels, row);
    if (is_loaded)
        vm_unload(&vm);
}

static void add_maintenance(struct json_object *report)
{
    static struct nodes nodes;
    struct json_object *hosts = json_add_object(report, "maintenance");
    host_records_nodes(&nodes);
    for (unsigned i = 0; i < nodes.count; i++)
        json_add_flag(hosts, nodes.each[i].name, maintenance_is_set(nodes.each[i].name));
}

// That this host lacks a volume says nothing about the VMs there.
void check_vms(struct json_object *report, const char *host)
{
    static struct census census;
    CLEANUP_PATHS struct paths directories = {.count = 0};
    TEXT(why, WHY_BYTES);
    census = (struct census){.report = report, .host = host, .pacemaker.was_asked = true};
    if (!vm_names_list(NULL, &directories, &why)) {
        report_add_unchecked(report, host, "the VMs", why.bytes);
        return;
    }
    cib_read(&census.pacemaker.cib, &why); // most clusters have no Pacemaker
    mount_type_list_volumes(&census.volumes);
    struct json_object *rows = json_add_array(report, "vms");
    for (size_t i = 0; i < directories.count; i++)
        check_vm(&census, directories.each[i], json_append_object(rows));
    for (size_t i = 0; i < census.volumes.count; i++)
        report_add_source(report, VMS, census.volumes.each[i]);
    add_maintenance(report);
    vm_glance_end(&census.glance);
    paths_deinit(&census.volumes);
    cib_release(&census.pacemaker.cib);
    xml_free(census.pacemaker.monitor);
}

// --- high availability ---------------------------------------------------------------------------

void judge_ha(struct json_object *report, struct json_object *warnings)
{
    const char *source = report_add_source(report, VMS, "the cluster");
    for (size_t i = 0; i < json_length(warnings); i++) {
        struct json_object *warning = json_at(warnings, i);
        const char *directory = json_text(warning, "directory");
        report_add(report,
                   &(struct condition){.kind = KIND_VM_UNPROTECTED,
                                       .source = source,
                                       .directory = directory,
                                       .vm_id = json_text(warning, "vm_id"),
                                       .is_of_vm = true,
                                       .detail = json_text(warning, "text")},
                   "high availability has the warning '%s' for %s; see `lunvm ha status`",
                   json_text(warning, "kind"), *directory != '\0' ? directory : "the cluster");
    }
}

// If Pacemaker does not answer, check_vms says so for the VMs that need it.
void check_ha(struct json_object *report, const char *host)
{
    CLEANUP_CIB struct cib cib = {.root = NULL};
    CLEANUP_PATHS struct paths sentences = {.count = 0};
    TEXT(ignored, 1); // a host need not have Pacemaker
    (void)host;
    if (cib_read(&cib, &ignored) && resources_are_enabled(&cib))
        ha_warnings_of_options(&cib, &sentences);
    json_object_object_add(report, "ha_warnings", ha_warnings_find(&cib));
    judge_ha(report, json_object_object_get(report, "ha_warnings"));
    for (size_t i = 0; i < sentences.count; i++)
        report_add(report,
                   &(struct condition){.kind = KIND_VM_UNPROTECTED, .source = "vms of the cluster"},
                   "%s", sentences.each[i]);
}
