// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/ha/protection.h"

#include <string.h>
#include <unistd.h>

#include "base/host/clock.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/cluster/command.h"
#include "hypervisor/manage/ha/ha_update.h"
#include "hypervisor/manage/host/cpu_baseline.h"
#include "hypervisor/vm/catalog/vm_names.h"
#include "hypervisor/vm/status/run_record.h"
#include "hypervisor/vm/vm_uuid.h"

enum { CATCH_UP_MS = 60000, LOOK_EVERY_US = 100000, WHY_BYTES = 400, NAME_BYTES = 256 };

static bool has_uuid(const struct xml *resource, const char *uuid)
{
    const char *recorded = cib_get(resource, CIB_META, RESOURCE_UUID);
    return recorded != NULL && strcmp(recorded, uuid) == 0;
}

// The mark stays with the VM's directory when that is moved, and a copy does not get it. Without
// the mark, the UUID tells a VM that was restored from a backup from a new one.
static struct xml *find_own(const struct cib *cib, const struct vm *vm)
{
    struct xml *named = resources_find_vm(cib, vm->directory);
    TEXT(uuid, NAME_BYTES);
    vm_uuid_format(&vm->machine.hardware, &uuid);
    if (has_uuid(named, uuid.bytes))
        return named;
    if (!run_record_is_protected(vm))
        return cib_get(named, CIB_META, RESOURCE_UUID) == NULL ? named : NULL;
    struct xml *moved = resources_next_vm(cib, NULL);
    while (moved != NULL && !has_uuid(moved, uuid.bytes))
        moved = resources_next_vm(cib, moved);
    return moved != NULL ? moved : named;
}

bool protection_open(struct protection *protection, const struct vm *vm, struct text *why)
{
    TEXT(problem, WHY_BYTES);
    *protection = (struct protection){.resource = NULL};
    if (cib_read(&protection->cib, &problem)) {
        protection->resource = find_own(&protection->cib, vm);
        run_record_set_protected(vm, protection->resource != NULL);
        return true;
    }
    if (!run_record_is_protected(vm))
        return true;
    text_fail(why, problem.code,
              "%s is protected by high availability, but %s; nothing was changed%s", vm->name,
              problem.bytes,
              geteuid() == 0 ? ". Use another host, or --no-ha if Pacemaker runs on none" : "");
    return false;
}

void protection_close(struct protection *protection)
{
    cib_release(&protection->cib);
    protection->resource = NULL;
}

// --- adding and removing -------------------------------------------------------------------------

void protection_name_exclusion(const struct vm *vm, struct text *record)
{
    vm_uuid_format(&vm->machine.hardware, record);
    if (record->length == 0)
        text_add(record, "true");
}

static void claim_exclusion(struct cib *cib, const struct vm *vm, bool is_protected)
{
    const char *record = resources_get_exclusion(cib, vm->directory);
    TEXT(own, NAME_BYTES);
    protection_name_exclusion(vm, &own);
    if (record != NULL && strcmp(record, "true") == 0)
        return;
    bool is_excluded = !is_protected && strcmp(own.bytes, "true") != 0 &&
                       xml_find(cib->options, "nvpair", "value", own.bytes) != NULL;
    resources_set_exclusion(cib, vm->directory, is_excluded ? own.bytes : NULL);
}

// Points the resource to where its VM has been moved. False if the VM is gone.
static bool follow_move(struct cib *cib, struct xml *resource)
{
    static struct vm other;
    CLEANUP_PATHS struct paths directories = {.count = 0};
    bool is_found = false;
    TEXT(ignored, 1);
    vm_names_list(NULL, &directories, &ignored);
    for (size_t i = 0; i < directories.count && !is_found; i++) {
        TEXT(uuid, NAME_BYTES);
        if (resources_find_vm(cib, directories.each[i]) != NULL ||
            !vm_load(&other, directories.each[i], &ignored))
            continue;
        vm_uuid_format(&other.machine.hardware, &uuid);
        is_found = has_uuid(resource, uuid.bytes) && run_record_is_protected(&other) &&
                   xml_can_hold(other.directory);
        if (is_found)
            cib_set(cib, resource, CIB_PARAMETERS, "directory", other.directory);
        vm_unload(&other);
    }
    return is_found;
}

bool protection_claim(struct protection *protection, const struct vm *vm, struct text *why)
{
    struct cib *cib = &protection->cib;
    struct xml *own = protection->resource, *named = resources_find_vm(cib, vm->directory);
    struct vm_runner runner;
    if (!resources_are_enabled(cib) || !xml_can_hold(vm->directory))
        return true;
    vm_find_runner(vm, &runner);
    if (own != NULL && own != named && runner.is_running) {
        text_add(why, "%s was moved while it ran; move it back to %s, or stop it", vm->name,
                 cib_get(own, CIB_PARAMETERS, "directory"));
        return false;
    }
    protection->resource = named != NULL && named != own && !follow_move(cib, named) ? named : NULL;
    claim_exclusion(cib, vm, own != NULL);
    if (own != NULL)
        cib_set(cib, own, CIB_PARAMETERS, "directory", vm->directory);
    bool is_done = protection_remove(protection, why);
    protection->resource = own;
    return is_done;
}

static bool add_volume_of(const struct cib *cib, const char *path, struct paths *volumes,
                          struct text *why)
{
    char volume[PATH_MAX];
    if (!cpu_volume_of(path, volume)) {
        text_fail(why, CODE_NO_FENCING,
                  "%s is not on a lunfs volume, so a failed host cannot be fenced from it", path);
        return false;
    }
    if (resources_find_volume(cib, volume) == NULL) {
        text_fail(why, CODE_HA_OFF,
                  "Pacemaker does not know the volume %s; run `lunvm ha enable` again", volume);
        return false;
    }
    paths_add(volumes, volume);
    return true;
}

bool protection_list_volumes(const struct cib *cib, const struct vm *vm, struct paths *volumes,
                             struct text *why)
{
    bool is_safe = add_volume_of(cib, vm->directory, volumes, why);
    for (unsigned i = 0; is_safe && i < vm->disk_count; i++)
        is_safe = add_volume_of(cib, vm->disks[i], volumes, why);
    return is_safe;
}

bool protection_add(struct protection *protection, const struct vm *vm, struct text *why)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    struct cib *cib = &protection->cib;
    static struct nodes nodes;
    struct vm_runner runner;
    TEXT(uuid, NAME_BYTES);
    TEXT(ignored, 1);
    if (!xml_can_hold(vm->directory)) {
        text_fail(why, CODE_SETTING,
                  "its path has control characters or is not UTF-8; rename the VM");
        return false;
    }
    if (!protection_list_volumes(cib, vm, &volumes, why))
        return false;
    vm_find_runner(vm, &runner);
    if (protection->resource == NULL) {
        protection->resource = resources_add_vm(cib, vm->directory, &volumes);
        resources_set_exclusion(cib, vm->directory, NULL);
        unsigned node = runner.is_running && nodes_read(&nodes, &ignored)
                            ? nodes_find_host(&nodes, runner.node)
                            : NODES_MAX;
        if (node != NODES_MAX)
            resources_set_running(cib, protection->resource, nodes.each[node].name);
    }
    vm_uuid_format(&vm->machine.hardware, &uuid);
    cib_set(cib, protection->resource, CIB_META, RESOURCE_UUID,
            uuid.length > 0 ? uuid.bytes : NULL);
    resources_set_number(cib, protection->resource, RESOURCE_DEMAND, vm_demand_bytes(vm));
    resources_attach_vm(cib, protection->resource, &volumes);
    resources_detach_vm(cib, protection->resource, &volumes);
    return true;
}

void protection_forget(const char *id)
{
    TEXT(ignored, 1);
    command_run((const char *[]){"crm_resource", "--refresh", "--force", "--resource", id, NULL},
                NULL, NULL, &ignored);
}

bool protection_remove(struct protection *protection, struct text *why)
{
    char id[NAME_BYTES];
    text_copy(id, sizeof(id), xml_get(protection->resource, "id"));
    if (protection->resource != NULL) {
        cib_set_option(&protection->cib, "stop-orphan-resources", "false");
        resources_remove(&protection->cib, protection->resource);
        protection->resource = NULL;
    }
    if (!cib_commit(&protection->cib, why))
        return false;
    if (*id != '\0')
        protection_forget(id);
    return true;
}

bool protection_grant_ticket(const char *ticket, struct text *why)
{
    return command_run(
        (const char *[]){"crm_ticket", "--grant", "--force", "--ticket", ticket, NULL}, NULL, NULL,
        why);
}

// --- telling Pacemaker ---------------------------------------------------------------------------

bool protection_clear_failures(const struct cib *cib, const struct xml *resource)
{
    const char *id = xml_get(resource, "id");
    bool has_failed = false;
    TEXT(prefix, NAME_BYTES);
    TEXT(ignored, 1);
    text_add(&prefix, "fail-count-%s#", id);
    for (const struct xml *element = cib->status; element != NULL && !has_failed;
         element = xml_walk(cib->status, element))
        has_failed = strncmp(xml_get(element, "name"), prefix.bytes, prefix.length) == 0;
    if (!has_failed)
        return false;
    // A cleanup removes the resource from the executor, which must not be running an action of it.
    const char *const wait[] = {"crm_resource", "--wait", "--timeout=30s", NULL};
    if (!command_run(wait, NULL, NULL, &ignored))
        return false;
    command_run((const char *[]){"crm_resource", "--cleanup", "--resource", id, NULL}, NULL, NULL,
                &ignored);
    command_run(wait, NULL, NULL, &ignored);
    return true;
}

static bool is_shown_at(const struct xml *monitor, const char *id, const char *host)
{
    const struct xml *shown = xml_find(xml_child(monitor, "resources"), "resource", "id", id);
    if (shown == NULL || *xml_get(shown, "pending") != '\0')
        return false;
    if (host == NULL)
        return xml_has(shown, "active", "false");
    return xml_has(shown, "role", "Started") && xml_has(shown, "failed", "false") &&
           xml_has(shown, "nodes_running_on", "1") && xml_has(shown->first, "name", host);
}

static bool mark_host(const char *id, const char *host, const char *score, struct text *why)
{
    TEXT(name, NAME_BYTES);
    text_add(&name, RESOURCE_AT "%s", id);
    return cib_set_transient(host, name.bytes, score, why);
}

// Pacemaker may not have noticed that the VM was off. Then it runs no action that would unmark.
bool protection_tell_running(struct cib *cib, struct xml *resource, const char *host,
                             struct text *why)
{
    CLEANUP_PATHS struct paths no_volumes = {.count = 0};
    const char *id = xml_get(resource, "id"), *ticket = resources_get_ticket(cib, resource);
    TEXT(preference, NAME_BYTES);
    TEXT(ignored, 1);
    struct xml *monitor = cib_read_monitor(&ignored);
    bool is_known = is_shown_at(monitor, id, host);
    xml_free(monitor);
    // An earlier `crm_resource --move` would take it back.
    text_add(&preference, "cli-prefer-%s", id);
    struct xml *earlier = xml_find(cib->constraints, "rsc_location", "id", preference.bytes);
    if (!xml_has(earlier, "node", host))
        cib_remove(cib, earlier);
    resources_attach_vm(cib, resource, &no_volumes);
    resources_set_running(cib, resource, host);
    // Again afterwards: the agent may have changed what this copy has right.
    return (is_known || mark_host(id, host, RESOURCE_AT_SCORE, why)) &&
           (ticket == NULL || protection_grant_ticket(ticket, why)) && cib_commit(cib, why) &&
           ha_update_running(cib_get(resource, CIB_PARAMETERS, "directory"), host, why);
}

bool protection_commit(struct cib *cib, struct text *why)
{
    return cib_commit(cib, why) && (!resources_are_planned(cib) || ha_update(NULL, NULL, why));
}

bool protection_is_outdated(const struct cib *cib, const struct xml *resource)
{
    return resources_is_managed(cib, resource) && !resources_wants_running(cib, resource);
}

static bool has_caught_up(const struct xml *monitor, const char *id, const char *host)
{
    TEXT(mark, NAME_BYTES);
    text_add(&mark, RESOURCE_AT "%s", id);
    const struct xml *attributes =
        host != NULL ? xml_find(xml_child(monitor, "node_attributes"), "node", "name", host) : NULL;
    if (xml_has(xml_find(xml_child(monitor, "resources"), "resource", "id", id), "managed",
                "false"))
        return true;
    return is_shown_at(monitor, id, host) &&
           xml_find(attributes, "attribute", "name", mark.bytes) == NULL;
}

bool protection_await(const struct xml *resource, const char *host, struct text *why)
{
    for (uint64_t deadline_ms = clock_now_ms(CLOCK_MONOTONIC) + CATCH_UP_MS;
         clock_now_ms(CLOCK_MONOTONIC) < deadline_ms; usleep(LOOK_EVERY_US)) {
        struct xml *monitor = cib_read_monitor(why);
        if (monitor == NULL)
            return false;
        bool is_done = has_caught_up(monitor, xml_get(resource, "id"), host);
        xml_free(monitor);
        if (is_done)
            return true;
    }
    text_fail(why, CODE_PACEMAKER_REFUSED,
              "Pacemaker has not caught up within a minute; see `lunvm ha status`");
    return false;
}

bool protection_may_migrate(const struct vm *vm, const char *node)
{
    CLEANUP_PROTECTION struct protection protection = {.resource = NULL};
    TEXT(ignored, 1);
    if (!protection_open(&protection, vm, &ignored))
        return false;
    if (protection.resource == NULL || !resources_are_planned(&protection.cib) ||
        !resources_wants_running(&protection.cib, protection.resource))
        return true;
    const char *next = resources_get_plan(&protection.cib, protection.resource).next;
    return next != NULL && strcmp(next, node) == 0;
}
