// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/ha/protection.h"

#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/host/clock.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/cluster/command.h"
#include "hypervisor/manage/ha/ha_plan.h"
#include "hypervisor/manage/ha/ha_update.h"
#include "hypervisor/manage/ha/resource_owner.h"
#include "hypervisor/manage/host/cpu_baseline.h"
#include "hypervisor/manage/pacemaker/message_size.h"
#include "hypervisor/vm/status/run_record.h"
#include "hypervisor/vm/vm_uuid.h"

enum {
    CATCH_UP_MS = 60000,
    GLANCES_MS = 15000,
    LOOK_EVERY_MS = 100,
    REST_FACTOR = 3,
    REST_MS_MAX = 5000,
    SLOW_LOOK_MS = 500,
    RESTS_MAX = 5,
    US_PER_MS = 1000,
    WHY_BYTES = 400,
    NAME_BYTES = 256
};

// The first resource of another VM that has this one's directory, or NULL.
static struct xml *find_namesake(const struct protection *protection, const struct vm *vm,
                                 const struct xml *after)
{
    struct xml *other = resources_next_vm(&protection->cib, after);
    while (other != NULL &&
           (other == protection->resource ||
            strcmp(cib_get(other, CIB_PARAMETERS, "directory"), vm->directory) != 0))
        other = resources_next_vm(&protection->cib, other);
    return other;
}

// The inventory goes by directories, and a rename may have been killed or done without lunvm.
static void find_resource(struct protection *protection, const struct vm *vm)
{
    protection->resource = resource_owner_find(&protection->cib, vm);
    if (protection->resource != NULL)
        resource_owner_record(&protection->cib, protection->resource, vm);
    for (struct xml *other = NULL; (other = find_namesake(protection, vm, other)) != NULL;)
        resource_owner_follow(&protection->cib, other);
}

bool protection_open(struct protection *protection, const struct vm *vm, struct text *why)
{
    TEXT(problem, WHY_BYTES);
    *protection = (struct protection){.resource = NULL};
    if (cib_read(&protection->cib, &problem)) {
        find_resource(protection, vm);
        run_record_set_protected(vm, protection->resource != NULL);
        return true;
    }
    // The mark is written at best effort, so only Pacemaker can tell that a VM is not protected.
    bool is_marked = run_record_is_protected(vm);
    if (!is_marked && (problem.code == CODE_NO_PACEMAKER || geteuid() != 0))
        return true;
    text_fail(why, problem.code,
              "%s %s protected by high availability, but %s; nothing was changed%s", vm->name,
              is_marked ? "is" : "may be", problem.bytes,
              geteuid() != 0 ? ""
              : is_marked    ? ". Use another host, or --no-ha if Pacemaker runs on none"
                             : ". Use another host, or --no-ha if it is not protected");
    return false;
}

bool protection_reopen(struct protection *protection, const struct vm *vm, struct text *why)
{
    if (cib_is_current(&protection->cib)) {
        find_resource(protection, vm);
        return true;
    }
    protection_close(protection);
    return protection_open(protection, vm, why);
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

bool protection_claim(struct protection *protection, const struct vm *vm, struct text *why)
{
    struct cib *cib = &protection->cib;
    struct xml *own = protection->resource, *other = find_namesake(protection, vm, NULL);
    if (!resources_are_enabled(cib) || !xml_can_hold(vm->directory))
        return true;
    claim_exclusion(cib, vm, own != NULL);
    protection->resource = other != NULL && !resource_owner_follow(cib, other) ? other : NULL;
    bool is_done = protection_remove(protection, why);
    protection->resource = own;
    return is_done;
}

// Takes the VM's exclusion from a directory that it has left, unless another VM's is there by now.
static bool lift_exclusion(struct cib *cib, const struct vm *vm, const char *left, struct text *own)
{
    const char *record = resources_get_exclusion(cib, left);
    protection_name_exclusion(vm, own);
    bool is_own = record != NULL && (strcmp(record, own->bytes) == 0 || access(left, F_OK) != 0);
    if (is_own)
        resources_set_exclusion(cib, left, NULL);
    return is_own;
}

bool protection_follow(const struct vm *vm, const char *from, struct text *why)
{
    CLEANUP_PROTECTION struct protection protection = {.resource = NULL};
    struct cib *cib = &protection.cib;
    TEXT(record, NAME_BYTES);
    if (!protection_open(&protection, vm, why) || cib->root == NULL)
        return why->length == 0;
    struct xml *left = resources_find_vm(cib, from);
    if (protection.resource == NULL && cib_get(left, CIB_META, RESOURCE_VM_ID) == NULL &&
        access(from, F_OK) != 0)
        protection.resource = left;
    bool is_excluded = lift_exclusion(cib, vm, from, &record);
    if (!xml_can_hold(vm->directory))
        return protection_remove(&protection, why);
    if (is_excluded)
        resources_set_exclusion(cib, vm->directory, record.bytes);
    if (protection.resource != NULL) {
        resource_owner_record(cib, protection.resource, vm);
        run_record_set_protected(vm, true);
    }
    bool is_safe = protection.resource == NULL || !resources_are_enabled(cib) ||
                   protection_add(&protection, vm, why);
    return protection_claim(&protection, vm, why) && cib_commit(cib, why) && is_safe;
}

// A resource that stays is off, and goes when another VM gets its directory.
bool protection_drop(const struct vm *vm, struct text *why)
{
    CLEANUP_PROTECTION struct protection protection = {.resource = NULL};
    TEXT(record, NAME_BYTES);
    if (!cib_read_if_running(&protection.cib, why) || protection.cib.root == NULL)
        return why->length == 0;
    protection.resource = resource_owner_find(&protection.cib, vm);
    lift_exclusion(&protection.cib, vm, vm->directory, &record);
    return protection_remove(&protection, why);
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

bool protection_check_target(const struct protection *protection, const char *target,
                             struct text *why)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    return protection->resource == NULL || !resources_are_enabled(&protection->cib) ||
           add_volume_of(&protection->cib, target, &volumes, why);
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
    TEXT(ignored, 1); // without the list of nodes, the VM's host is not recorded here
    if (!xml_can_hold(vm->directory)) {
        text_fail(why, CODE_SETTING,
                  "its path has control characters or is not UTF-8; rename the VM");
        return false;
    }
    if (!protection_list_volumes(cib, vm, &volumes, why) ||
        (protection->resource == NULL && !message_size_admits(cib, &protection->buffer_bytes, why)))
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
    resource_owner_record(cib, protection->resource, vm);
    vm_uuid_format(&vm->machine.hardware, &uuid);
    cib_set(cib, protection->resource, CIB_META, RESOURCE_UUID,
            uuid.length > 0 ? uuid.bytes : NULL);
    resources_set_number(cib, protection->resource, RESOURCE_DEMAND, vm_demand_bytes(vm));
    resources_set_reserved(cib, protection->resource, vm_reserved_bytes(vm));
    resources_attach_vm(cib, protection->resource, &volumes);
    resources_detach_vm(cib, protection->resource, &volumes);
    return true;
}

void protection_forget(const char *id)
{
    TEXT(ignored, 1); // if this fails, Pacemaker keeps the history of the resource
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
    TEXT(ignored, 1); // a cleanup that fails counts as done, and the failures stay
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

static bool has_agent(const struct xml *history, struct paths *found, struct paths *missing)
{
    const char *provider = xml_get(history, "provider");
    TEXT(agent, NAME_BYTES);
    TEXT(ignored, 1); // a warning of the cluster says so
    text_add(&agent, "%s:%s%s%s", xml_get(history, "class"), provider, *provider != '\0' ? ":" : "",
             xml_get(history, "type"));
    const char *const show[] = {"crm_resource", "--show-metadata", agent.bytes, NULL};
    if (!paths_have(found, agent.bytes) && !paths_have(missing, agent.bytes))
        paths_add(command_run(show, NULL, NULL, &ignored) ? found : missing, agent.bytes);
    return paths_have(found, agent.bytes);
}

bool protection_probe_again(const struct cib *cib, const char *host)
{
    CLEANUP_PATHS struct paths found = {.count = 0};
    CLEANUP_PATHS struct paths missing = {.count = 0};
    TEXT(ignored, 1); // the warning stays, and the next check tries again
    for (const struct xml *history = resources_first_history(cib, host); history != NULL;
         history = history->next) {
        if (resources_lacks_agent(history) && has_agent(history, &found, &missing))
            command_run((const char *[]){"crm_resource", "--refresh", "--force", "--resource",
                                         xml_get(history, "id"), "--node", host, NULL},
                        NULL, NULL, &ignored);
    }
    return found.count > 0;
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

// A mark that was set just after the monitor that removes it stays (rule 122).
static void unmark_others(const struct cib *cib, const char *id, const char *host)
{
    TEXT(ignored, 1); // the monitor or the stop on that host tries again
    TEXT(name, NAME_BYTES);
    text_add(&name, RESOURCE_AT "%s", id);
    for (const struct xml *node = cib->nodes->first; node != NULL; node = node->next) {
        const char *other = xml_get(node, "uname");
        if (strcmp(other, host) != 0 && cib_get_transient(cib, other, name.bytes) != NULL)
            mark_host(id, other, NULL, &ignored);
    }
}

// Where Pacemaker has a resource.
struct whereabouts {
    unsigned host_count;
    struct resource_activity activity; // on the last of those hosts
    bool is_marked, is_managed;
};

// Asks only for that resource, and runs no scheduler. `host` may be NULL.
static bool glance(const char *id, const char *host, struct cib *excerpt, struct whereabouts *found,
                   struct text *why)
{
    TEXT(mark, NAME_BYTES);
    text_add(&mark, RESOURCE_AT "%s", id);
    *found = (struct whereabouts){.host_count = 0};
    if (!cib_read_excerpt(excerpt, id, host, why))
        return false;
    for (const struct xml *history = excerpt->status->first; history != NULL;
         history = history->next) {
        struct resource_activity activity = resources_read_activity(history);
        if (!activity.is_active)
            continue;
        found->host_count++;
        found->activity = activity;
    }
    found->is_marked = cib_get(xml_child(excerpt->status, "transient_attributes"), CIB_PARAMETERS,
                               mark.bytes) != NULL;
    found->is_managed =
        resources_is_managed(excerpt, xml_find(excerpt->resources, "primitive", "id", id));
    return true;
}

static bool is_only_on(const struct whereabouts *found, const char *host)
{
    return found->host_count == 1 && strcmp(found->activity.host, host) == 0 &&
           !found->activity.is_pending && !found->activity.has_failed;
}

// Whether nothing but the plan gives hosts a score for the VM.
static bool goes_home(const struct cib *cib, const struct xml *resource)
{
    for (const struct xml *each = cib->constraints->first; each != NULL; each = each->next) {
        const char *id = xml_get(each, "id"), *owner = xml_get(each, "rsc");
        if (!xml_is(each, "rsc_order") &&
            (strncmp(id, owner, strlen(owner)) != 0 || id[strlen(owner)] != '.'))
            return false;
    }
    return resources_are_planned(cib) && resource->parent == cib->resources &&
           cib_get_option(cib, "node-health-strategy") == NULL;
}

// Pacemaker may not have noticed that the VM was off. Then it runs no action that would unmark.
// If it has stopped the VM, the plan is enough, and that saves two runs of its scheduler.
static bool needs_mark(const struct cib *cib, const struct xml *resource, const char *host)
{
    CLEANUP_CIB struct cib excerpt = {.root = NULL};
    struct whereabouts found;
    TEXT(ignored, 1); // the mark fails for the same cause
    return !glance(xml_get(resource, "id"), NULL, &excerpt, &found, &ignored) ||
           !(found.host_count == 0 ? resources_is_stopped(cib, resource) && goes_home(cib, resource)
                                   : is_only_on(&found, host));
}

bool protection_tell_running(struct cib *cib, struct xml *resource, const char *host,
                             struct text *why)
{
    CLEANUP_PATHS struct paths no_volumes = {.count = 0};
    const char *id = xml_get(resource, "id"), *ticket = resources_get_ticket(cib, resource);
    bool is_current = ticket == NULL && cib_is_current(cib); // the plan reads the tickets
    TEXT(preference, NAME_BYTES);
    // An earlier `crm_resource --move` would take it back.
    text_add(&preference, "cli-prefer-%s", id);
    struct xml *earlier = xml_find(cib->constraints, "rsc_location", "id", preference.bytes);
    if (!xml_has(earlier, "node", host))
        cib_remove(cib, earlier);
    resources_attach_vm(cib, resource, &no_volumes);
    bool marks = needs_mark(cib, resource, host);
    resources_set_running(cib, resource, host);
    unmark_others(cib, id, host);
    if ((marks && !mark_host(id, host, RESOURCE_AT_SCORE, why)) ||
        (ticket != NULL && !protection_grant_ticket(ticket, why)))
        return false;
    // Again afterwards: the agent may have changed what this copy has right.
    return (is_current && ha_update_at_once(cib)) ||
           (cib_commit(cib, why) && ha_update_running(resources_get_key(resource), host, why));
}

bool protection_tell_off(struct cib *cib, struct xml *resource, struct text *why)
{
    resources_set_off(cib, resource, "user");
    return (cib_is_current(cib) && ha_update_at_once(cib)) ||
           ha_update_off(resources_get_key(resource), "user", why);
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

// Each look runs Pacemaker's scheduler over all resources, and competes with the work awaited. So
// after a slow one, the rest continues while Pacemaker still records actions.
static void rest_after_look(uint64_t look_ms)
{
    uint64_t rest_ms = MAX(MIN(REST_FACTOR * look_ms, REST_MS_MAX), LOOK_EVERY_MS);
    unsigned rests = look_ms >= SLOW_LOOK_MS ? RESTS_MAX : 1;
    for (bool is_busy = true; is_busy; rests--) {
        CLEANUP_CIB struct cib before = {.root = rests > 1 ? cib_read_version() : NULL};
        usleep((useconds_t)(rest_ms * US_PER_MS));
        is_busy = before.root != NULL && !cib_is_current(&before);
    }
}

size_t protection_await_all(const struct protection_place *places, size_t count, struct text *why)
{
    size_t fewest = count + 1;
    for (uint64_t deadline_ms = 0;;) {
        uint64_t begun_ms = clock_now_ms(CLOCK_MONOTONIC);
        struct xml *monitor = cib_read_monitor(why);
        size_t late = count, late_count = 0;
        if (monitor == NULL)
            return 0;
        for (size_t i = 0; i < count; i++) {
            if (places[i].resource == NULL ||
                has_caught_up(monitor, xml_get(places[i].resource, "id"), places[i].host))
                continue;
            late = i;
            late_count++;
        }
        xml_free(monitor);
        uint64_t now_ms = clock_now_ms(CLOCK_MONOTONIC);
        if (late_count < fewest) {
            fewest = late_count;
            deadline_ms = now_ms + CATCH_UP_MS;
        }
        if (late_count > 0 && now_ms >= deadline_ms)
            text_fail(why, CODE_PACEMAKER_REFUSED,
                      "Pacemaker has not caught up within a minute; see `lunvm ha status`");
        if (late_count == 0 || now_ms >= deadline_ms)
            return late;
        rest_after_look(now_ms - begun_ms);
    }
}

// The history shows the usual outcome. Only the scheduler knows all others.
bool protection_await(const struct xml *resource, const char *host, struct text *why)
{
    uint64_t begun_ms = clock_now_ms(CLOCK_MONOTONIC);
    for (uint64_t waited_ms = 0; resource != NULL && waited_ms < GLANCES_MS;
         waited_ms = clock_now_ms(CLOCK_MONOTONIC) - begun_ms) {
        CLEANUP_CIB struct cib excerpt = {.root = NULL};
        struct whereabouts found;
        usleep((useconds_t)(MAX(waited_ms / REST_FACTOR, LOOK_EVERY_MS) * US_PER_MS));
        if (!glance(xml_get(resource, "id"), host, &excerpt, &found, why))
            return false;
        if (!found.is_managed ||
            (host == NULL
                 ? found.host_count == 0
                 : is_only_on(&found, host) && found.activity.is_monitored && !found.is_marked))
            return true;
    }
    return protection_await_all(&(struct protection_place){resource, host}, 1, why) == 1;
}

bool protection_may_migrate(const struct vm *vm, const char *node)
{
    CLEANUP_PROTECTION struct protection protection = {.resource = NULL};
    TEXT(ignored, 1); // if Pacemaker cannot be asked, the VM is not migrated
    if (!protection_open(&protection, vm, &ignored))
        return false;
    if (protection.resource == NULL || !resources_are_planned(&protection.cib) ||
        !resources_wants_running(&protection.cib, protection.resource))
        return true;
    return ha_plan_may_go(&protection.cib, protection.resource, node);
}
