// SPDX-License-Identifier: Apache-2.0
// The scores, from the weakest: the plan up to 300;
// stickiness 1000; a command's choice of the host 200000. Only "hosts" and the plan's ban are
// absolute.
// An id that is derived from a VM's contains a dot, which no VM's id does.
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/host/paths.h"
#include "base/text.h"
#include "hypervisor/manage/pacemaker/resources.h"

enum { ID_BYTES = 3 * RESOURCE_ID_BYTES + 32, ATTEMPTS_WITH_NAME = 100, DECIMAL = 10 };

static const struct {
    const char *name, *value;
} meta[] = {
    {"target-role", "Stopped"},
    {RESOURCE_OFF, "user"},
    {"allow-migrate", "true"},
    {"resource-stickiness", "1000"},
    {"multiple-active", "stop_unexpected"}, // the instance that a fenced host has left behind
    {"failure-timeout", "60s"},
};

// Each is longer than the agent needs, because a time-out restarts the VM or fences its host.
static const struct {
    const char *name, *interval, *timeout;
} operations[] = {
    {"start", "0s", "600s"},       {"stop", "0s", "660s"},         {"monitor", "10s", "120s"},
    {"migrate_to", "0s", "1800s"}, {"migrate_from", "0s", "120s"}, {"reload", "0s", "120s"},
};

static bool is_vm(const struct xml *element)
{
    return xml_is(element, "primitive") && xml_has(element, "provider", "lunfs") &&
           xml_has(element, "type", "vm") && cib_get(element, CIB_PARAMETERS, "directory") != NULL;
}

struct xml *resources_next_vm(const struct cib *cib, const struct xml *previous)
{
    struct xml *element = previous != NULL ? xml_skip(cib->resources, previous)
                                           : xml_walk(cib->resources, cib->resources);
    while (element != NULL && !is_vm(element))
        element = xml_walk(cib->resources, element);
    return element;
}

const char *resources_get_key(const struct xml *vm)
{
    const char *id = cib_get(vm, CIB_META, RESOURCE_VM_ID);
    return id != NULL ? id : cib_get(vm, CIB_PARAMETERS, "directory");
}

static bool has_key(const struct xml *vm, const char *key)
{
    return strcmp(key[0] == '/' ? cib_get(vm, CIB_PARAMETERS, "directory") : resources_get_key(vm),
                  key) == 0;
}

struct xml *resources_find_vm(const struct cib *cib, const char *key)
{
    struct xml *vm = resources_next_vm(cib, NULL);
    while (vm != NULL && !has_key(vm, key))
        vm = resources_next_vm(cib, vm);
    return vm;
}

// A probe has only the attributes of a monitor without an interval. That comes after the other
// monitor, which all releases look for first. Each record of an action costs every host time in
// proportion to the whole configuration, and nothing needs that of a pending probe.
static struct xml *find_or_add_probe(struct xml *vm)
{
    struct xml *monitor = xml_find(vm, "op", "name", "monitor");
    TEXT(id, ID_BYTES);
    if (monitor == NULL)
        return NULL;
    for (struct xml *op = monitor; op != NULL; op = op->next) {
        if (xml_has(op, "name", "monitor") && strtoul(xml_get(op, "interval"), NULL, DECIMAL) == 0)
            return op;
    }
    text_add(&id, "%s.probe", xml_get(vm, "id"));
    return cib_add(monitor->parent, "op",
                   XML_ATTRIBUTES("id", id.bytes, "name", "monitor", "interval", "0s", "timeout",
                                  "120s", "record-pending", "false"));
}

// Pacemaker passes the agent no meta attribute of the resource, but those of the operation. They
// are no part of the digest by which it decides to restart.
void resources_set_vm_id(struct cib *cib, struct xml *vm, const char *id)
{
    struct xml *probe = find_or_add_probe(vm);
    cib_set(cib, vm, CIB_META, RESOURCE_VM_ID, id);
    resources_set_policy(cib, vm, "monitor", "vm_id", id);
    resources_set_policy(cib, vm, "start", "vm_id", id);
    if (probe != NULL)
        cib_set(cib, probe, CIB_META, "vm_id", id);
}

// --- adding and removing -------------------------------------------------------------------------

// A constraint "VM.PURPOSE"; NULL if it exists.
static struct xml *add_constraint(struct cib *cib, const char *kind, const struct xml *vm,
                                  const char *purpose, const char *detail)
{
    TEXT(id, ID_BYTES);
    text_add(&id, "%s.%s%s", xml_get(vm, "id"), purpose, detail);
    if (xml_child_by_id(cib->constraints, id.bytes) != NULL)
        return NULL;
    struct xml *constraint = cib_add(cib->constraints, kind, XML_ATTRIBUTES("id", id.bytes));
    xml_set(constraint, strcmp(kind, "rsc_order") == 0 ? "then" : "rsc", xml_get(vm, "id"));
    return constraint;
}

// The host that has the attribute gets its value as a score.
static void add_score_rule(struct xml *location, const char *attribute)
{
    TEXT(id, ID_BYTES);
    text_add(&id, "%s.rule", xml_get(location, "id"));
    struct xml *rule =
        xml_add(location, "rule", XML_ATTRIBUTES("id", id.bytes, "score-attribute", attribute));
    text_add(&id, ".0");
    xml_add(rule, "expression",
            XML_ATTRIBUTES("id", id.bytes, "attribute", attribute, "operation", "defined"));
}

static void depend_on_volume(struct cib *cib, const struct xml *vm, const char *mount)
{
    const char *clone = xml_get(resources_find_volume(cib, mount), "id");
    char volume[RESOURCE_ID_BYTES];
    if (*clone == '\0')
        return;
    resources_volume_id(mount, volume);
    struct xml *order = add_constraint(cib, "rsc_order", vm, "after.", volume);
    if (order != NULL) {
        xml_set(order, "first", clone);
        // A mandatory order restarts a running VM when Pacemaker adopts the mount below it.
        xml_set(order, "kind", "Optional");
    }
    struct xml *colocation = add_constraint(cib, "rsc_colocation", vm, "with.", volume);
    if (colocation != NULL) {
        xml_set(colocation, "with-rsc", clone);
        xml_set(colocation, "score", "INFINITY");
    }
}

void resources_attach_vm(struct cib *cib, const struct xml *vm, const struct paths *volumes)
{
    TEXT(attribute, ID_BYTES);
    text_add(&attribute, RESOURCE_AT "%s", xml_get(vm, "id"));
    struct xml *location = add_constraint(cib, "rsc_location", vm, "at", "");
    if (location != NULL)
        add_score_rule(location, attribute.bytes);
    for (size_t i = 0; i < volumes->count; i++)
        depend_on_volume(cib, vm, volumes->each[i]);
}

bool resources_uses_volume(const struct cib *cib, const struct xml *vm, const char *mount)
{
    const char *clone = xml_get(resources_find_volume(cib, mount), "id"), *id = xml_get(vm, "id");
    char volume[RESOURCE_ID_BYTES];
    TEXT(usual, ID_BYTES);
    resources_volume_id(mount, volume);
    text_add(&usual, "%s.with.%s", id, volume);
    const struct xml *constraint = xml_child_by_id(cib->constraints, usual.bytes);
    if (!xml_has(constraint, "with-rsc", clone)) // an administrator may have made another
        constraint = cib->constraints->first;
    while (constraint != NULL &&
           !(xml_has(constraint, "rsc", id) && xml_has(constraint, "with-rsc", clone)))
        constraint = constraint->next;
    return *clone != '\0' && constraint != NULL;
}

bool resources_lacks_volume(const struct cib *cib, const struct xml *vm, const char *host)
{
    CLEANUP_PATHS struct paths all = {.count = 0};
    bool lacks = false;
    resources_list_volumes(cib, &all);
    for (size_t i = 0; i < all.count && !lacks; i++) {
        char attribute[RESOURCE_ID_BYTES];
        resources_volume_id(all.each[i], attribute);
        lacks = cib_is_false(cib_get_transient(cib, host, attribute)) &&
                resources_uses_volume(cib, vm, all.each[i]);
    }
    return lacks;
}

void resources_detach_vm(struct cib *cib, const struct xml *vm, const struct paths *volumes)
{
    static const char *const parts[][2] = {{"rsc_order", "after"}, {"rsc_colocation", "with"}};
    CLEANUP_PATHS struct paths all = {.count = 0};
    resources_list_volumes(cib, &all);
    for (size_t i = 0; i < all.count; i++) {
        char volume[RESOURCE_ID_BYTES];
        if (paths_have(volumes, all.each[i]) || !resources_uses_volume(cib, vm, all.each[i]))
            continue;
        resources_volume_id(all.each[i], volume);
        for (size_t j = 0; j < sizeof(parts) / sizeof(parts[0]); j++) {
            TEXT(id, ID_BYTES);
            text_add(&id, "%s.%s.%s", xml_get(vm, "id"), parts[j][1], volume);
            cib_remove(cib, xml_find(cib->constraints, parts[j][0], "id", id.bytes));
        }
    }
}

// Ids are unique in the whole configuration. Those of a resource's parts begin with its own.
static bool is_taken(const struct cib *cib, const char *id)
{
    const struct xml *element = cib->resources;
    while (element != NULL && !xml_has(element, "id", id))
        element = xml_walk(cib->resources, element);
    return element != NULL || strstr(id, "_attributes") != NULL ||
           strstr(id, "-utilization") != NULL;
}

// The id is only a label: a VM that is renamed keeps it, so another may have had this name.
static void choose_id(const struct cib *cib, const char *directory, char id[RESOURCE_ID_BYTES])
{
    const char *name = strrchr(directory, '/') + 1;
    resources_make_id("vm-", name, directory, false, id);
    for (unsigned attempt = 0; is_taken(cib, id); attempt++) {
        TEXT(seed, PATH_MAX + RESOURCE_ID_BYTES);
        text_add(&seed, "%s%.0u", directory, attempt);
        resources_make_id("vm-", attempt < ATTEMPTS_WITH_NAME ? name : "", seed.bytes, true, id);
    }
}

struct xml *resources_add_vm(struct cib *cib, const char *directory, const struct paths *volumes)
{
    char id[RESOURCE_ID_BYTES];
    choose_id(cib, directory, id);
    struct xml *vm =
        cib_add(cib->resources, "primitive",
                XML_ATTRIBUTES("id", id, "class", "ocf", "provider", "lunfs", "type", "vm"));
    cib_set(cib, vm, CIB_PARAMETERS, "directory", directory);
    for (size_t i = 0; i < sizeof(meta) / sizeof(meta[0]); i++)
        cib_set(cib, vm, CIB_META, meta[i].name, meta[i].value);
    struct xml *list = xml_add(vm, "operations", NULL);
    for (size_t i = 0; i < sizeof(operations) / sizeof(operations[0]); i++) {
        TEXT(operation_id, ID_BYTES);
        text_add(&operation_id, "%s.%s", id, operations[i].name);
        struct xml *op =
            xml_add(list, "op",
                    XML_ATTRIBUTES("id", operation_id.bytes, "name", operations[i].name, "interval",
                                   operations[i].interval, "timeout", operations[i].timeout));
        if (xml_has(op, "name", "monitor")) // as for the probe
            xml_set(op, "record-pending", "false");
    }
    resources_attach_vm(cib, vm, volumes);
    return vm;
}

void resources_remove(struct cib *cib, struct xml *resource)
{
    const char *id = xml_get(resource, "id");
    for (struct xml *constraint = cib->constraints->first, *next; constraint != NULL;
         constraint = next) {
        next = constraint->next;
        if (xml_has(constraint, "rsc", id) || xml_has(constraint, "with-rsc", id) ||
            xml_has(constraint, "first", id) || xml_has(constraint, "then", id))
            cib_remove(cib, constraint);
    }
    TEXT(objection, ID_BYTES);
    text_add(&objection, RESOURCE_LACKS "%s", id);
    for (struct xml *node = cib->nodes->first; node != NULL; node = node->next)
        cib_set(cib, node, CIB_PARAMETERS, objection.bytes, NULL);
    cib_remove(cib, resource);
}

// --- policies ------------------------------------------------------------------------------------

// A changed parameter restarts a monitor, as it should. For a start it would restart the VM.
static const char *kind_for(const char *action)
{
    return strcmp(action, "monitor") == 0 ? CIB_PARAMETERS : CIB_META;
}

const char *resources_get_policy(const struct xml *vm, const char *action, const char *name)
{
    const char *value = cib_get(xml_find(vm, "op", "name", action), kind_for(action), name);
    return value != NULL ? value : cib_get(vm, CIB_PARAMETERS, name);
}

bool resources_set_policy(struct cib *cib, struct xml *vm, const char *action, const char *name,
                          const char *value)
{
    struct xml *operation = xml_find(vm, "op", "name", action);
    if (operation != NULL)
        cib_set(cib, operation, kind_for(action), name, value);
    return operation != NULL;
}

// --- whether it runs -----------------------------------------------------------------------------

static void name_exclusion(const char *directory, char name[RESOURCE_ID_BYTES])
{
    resources_make_id("lunvm-never-", strrchr(directory, '/') + 1, directory, true, name);
}

const char *resources_get_exclusion(const struct cib *cib, const char *directory)
{
    char name[RESOURCE_ID_BYTES];
    name_exclusion(directory, name);
    return cib_get_option(cib, name);
}

bool resources_is_excluded(const struct cib *cib, const char *directory)
{
    return resources_get_exclusion(cib, directory) != NULL;
}

void resources_set_exclusion(struct cib *cib, const char *directory, const char *record)
{
    char name[RESOURCE_ID_BYTES];
    name_exclusion(directory, name);
    cib_set_option(cib, name, record);
}

void resources_set_running(struct cib *cib, struct xml *vm, const char *host)
{
    const char *home = resources_get_plan(cib, vm).home;
    cib_set(cib, vm, CIB_META, "target-role", "Started");
    cib_set(cib, vm, CIB_META, RESOURCE_OFF, NULL);
    resources_drop_wait(cib, vm);
    if (resources_are_planned(cib) && (home == NULL || strcmp(home, host) != 0))
        resources_set_plan(cib, vm, (struct resource_plan){.home = host});
}

void resources_set_off(struct cib *cib, struct xml *vm, const char *cause)
{
    cib_set(cib, vm, CIB_META, "target-role", "Stopped");
    cib_set(cib, vm, CIB_META, RESOURCE_OFF, cause);
}

bool resources_is_stopped(const struct cib *cib, const struct xml *vm)
{
    const char *role = cib_get(vm, CIB_META, "target-role");
    const char *of_group = cib_get(vm->parent, CIB_META, "target-role");
    return (role != NULL && strcasecmp(role, "Stopped") == 0) ||
           (of_group != NULL && strcasecmp(of_group, "Stopped") == 0) ||
           cib_is_true(cib_get_option(cib, "stop-all-resources"));
}

static struct xml *find_ticket(const struct cib *cib, const struct xml *vm)
{
    TEXT(id, ID_BYTES);
    text_add(&id, "%s.boot", xml_get(vm, "id"));
    struct xml *ticket = xml_child_by_id(cib->constraints, id.bytes);
    return xml_is(ticket, "rsc_ticket") ? ticket : NULL;
}

const char *resources_get_ticket(const struct cib *cib, const struct xml *vm)
{
    const struct xml *ticket = find_ticket(cib, vm);
    return ticket != NULL ? xml_get(ticket, "ticket") : NULL;
}

// With "freeze", a VM that still runs when Pacemaker has forgotten the ticket is left alone.
void resources_set_ticket(struct cib *cib, const struct xml *vm, bool needs_ticket)
{
    if (!needs_ticket)
        cib_remove(cib, find_ticket(cib, vm));
    struct xml *ticket = needs_ticket ? add_constraint(cib, "rsc_ticket", vm, "boot", "") : NULL;
    if (ticket != NULL) {
        xml_set(ticket, "ticket", xml_get(vm, "id"));
        xml_set(ticket, "loss-policy", "freeze");
    }
}

bool resources_wants_running(const struct cib *cib, const struct xml *vm)
{
    const char *ticket = resources_get_ticket(cib, vm);
    const struct xml *tickets = xml_child(cib->status, "tickets");
    if (ticket != NULL &&
        !cib_is_true(xml_get(xml_find(tickets, "ticket_state", "id", ticket), "granted")))
        return false;
    return !resources_is_stopped(cib, vm) && resources_is_managed(cib, vm);
}

bool resources_is_managed(const struct cib *cib, const struct xml *vm)
{
    return !cib_is_false(cib_get(vm, CIB_META, "is-managed")) &&
           !cib_is_true(cib_get(vm, CIB_META, "maintenance")) &&
           !cib_is_true(cib_get_option(cib, "maintenance-mode"));
}
