// SPDX-License-Identifier: Apache-2.0
#include <ctype.h>
#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "base/crc32c.h"
#include "base/host/paths.h"
#include "base/text.h"
#include "hypervisor/manage/pacemaker/resources.h"

#define FENCE_ID "lunfs-fence"

enum { NAME_BYTES_MAX = 40, DECIMAL = 10, NUMBER_BYTES = 24 };

struct pair {
    const char *name, *value;
};

// The design depends on these.
static const struct pair required_options[] = {
    {"stonith-enabled", "true"},
    {"no-quorum-policy", "freeze"},     // a network outage stops no VM
    {"stop-orphan-resources", "false"}, // removing a resource stops no VM
};

// An administrator's values of these are kept.
static const struct pair default_options[] = {
    {"concurrent-fencing", "true"}, {"stonith-max-attempts", "INFINITY"}, {"migration-limit", "2"},
    {"load-threshold", "1000%"},    // by default, a busy host restarts only one VM at a time
    {"cluster-ipc-limit", "10000"}, // a daemon that is more events behind is disconnected
    {"batch-limit", "8"},           // bounds the queue of results (agent_pace.c)
};

// The time-out outlasts the network-grace of two nodes. A longer lease needs several attempts.
static const struct pair fence_parameters[] = {
    {"pcmk_host_check", "none"},     {"pcmk_reboot_action", "off"}, {"pcmk_off_timeout", "600s"},
    {"pcmk_reboot_timeout", "600s"}, {"pcmk_action_limit", "-1"},
};

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

void resources_make_id(const char *prefix, const char *name, const char *path, bool is_unique,
                       char id[RESOURCE_ID_BYTES])
{
    struct text text;
    text_init(&text, id, RESOURCE_ID_BYTES);
    text_add(&text, "%s", prefix);
    for (size_t i = 0; name[i] != '\0' && i < NAME_BYTES_MAX; i++) {
        bool is_plain = isascii(name[i]) && (isalnum(name[i]) || strchr("_-", name[i]) != NULL);
        text_add(&text, "%c", is_plain ? name[i] : '_');
        is_unique = is_unique || !is_plain;
    }
    if (is_unique || strlen(name) > NAME_BYTES_MAX)
        text_add(&text, "-%08" PRIx32, crc32c(0, path, strlen(path)));
}

void resources_volume_id(const char *mount, char id[RESOURCE_ID_BYTES])
{
    bool is_at_top = strrchr(mount, '/') == mount;
    resources_make_id("lunfs-volume-", strrchr(mount, '/') + 1, mount, !is_at_top, id);
}

struct xml *resources_find_volume(const struct cib *cib, const char *mount)
{
    for (struct xml *clone = xml_child(cib->resources, "clone"); clone != NULL;
         clone = clone->next) {
        const struct xml *volume = xml_child(clone, "primitive");
        const char *directory = cib_get(volume, CIB_PARAMETERS, "directory");
        if (xml_is(clone, "clone") && xml_has(volume, "provider", "lunfs") && directory != NULL &&
            (mount == NULL || strcmp(directory, mount) == 0))
            return clone;
    }
    return NULL;
}

void resources_list_volumes(const struct cib *cib, struct paths *mounts)
{
    for (const struct xml *clone = cib->resources->first; clone != NULL; clone = clone->next) {
        const char *mount = cib_get(xml_child(clone, "primitive"), CIB_PARAMETERS, "directory");
        if (mount != NULL && resources_find_volume(cib, mount) == clone)
            paths_add(mounts, mount);
    }
}

static const char *kind_for(const struct xml *node_or_vm)
{
    return xml_is(node_or_vm, "node") ? CIB_PARAMETERS : CIB_META;
}

void resources_set_number(struct cib *cib, struct xml *node_or_vm, const char *name,
                          uint64_t number)
{
    TEXT(value, NUMBER_BYTES);
    text_add(&value, "%" PRIu64, number);
    cib_set(cib, node_or_vm, kind_for(node_or_vm), name, value.bytes);
}

void resources_set_reserved(struct cib *cib, struct xml *node_or_vm, uint64_t bytes)
{
    if (bytes != resources_get_number(node_or_vm, RESOURCE_RESERVED))
        resources_set_number(cib, node_or_vm, RESOURCE_RESERVED, bytes);
}

uint64_t resources_get_number(const struct xml *node_or_vm, const char *name)
{
    const char *value = cib_get(node_or_vm, kind_for(node_or_vm), name);
    return value != NULL ? strtoull(value, NULL, DECIMAL) : 0;
}

int resources_get_tolerance(const struct cib *cib)
{
    const char *value = cib_get_option(cib, RESOURCE_TOLERATE);
    long hosts = value != NULL ? strtol(value, NULL, DECIMAL) : 0;
    return hosts < 0 ? 0 : hosts > MODEL_HOSTS_MAX ? MODEL_HOSTS_MAX : (int)hosts;
}

bool resources_are_enabled(const struct cib *cib)
{
    return cib_get_option(cib, RESOURCE_TOLERATE) != NULL;
}

bool resources_are_planned(const struct cib *cib)
{
    return cib_get_option(cib, RESOURCE_PLANNER) != NULL;
}

bool resources_are_derived(const struct cib *cib)
{
    return resources_are_planned(cib) && strcmp(cib_get_option(cib, RESOURCE_PLANNER), "1") != 0;
}

unsigned resources_get_overcommit(const struct cib *cib)
{
    const char *value = cib_get_option(cib, RESOURCE_OVERCOMMIT);
    return value != NULL ? (unsigned)strtoul(value, NULL, DECIMAL) : 0;
}

void resources_set_overcommit(struct cib *cib, uint64_t percent)
{
    TEXT(value, NUMBER_BYTES);
    text_add(&value, "%" PRIu64, percent);
    cib_set_option(cib, RESOURCE_OVERCOMMIT, percent != 0 ? value.bytes : NULL);
}

bool resources_follow_load(const struct cib *cib)
{
    return resources_are_derived(cib) && resources_get_tolerance(cib) == 0;
}

void resources_set_derived(struct cib *cib, uint64_t tolerance)
{
    TEXT(value, NUMBER_BYTES);
    text_add(&value, "%" PRIu64, tolerance);
    for (size_t i = 0; i < COUNT(default_options); i++) {
        if (cib_get_option(cib, default_options[i].name) == NULL)
            cib_set_option(cib, default_options[i].name, default_options[i].value);
    }
    cib_set_option(cib, RESOURCE_TOLERATE, value.bytes);
    cib_set_option(cib, RESOURCE_PLANNER, "2");
}

// --- enabling ------------------------------------------------------------------------------------

static void add_volume(struct cib *cib, const char *mount)
{
    static const char *const operations[][3] = {
        {"start", "0s", "120s"}, {"stop", "0s", "120s"}, {"monitor", "5s", "120s"}};
    char id[RESOURCE_ID_BYTES];
    TEXT(clone_id, NAME_MAX);
    resources_volume_id(mount, id);
    text_add(&clone_id, "%s-clone", id);
    struct xml *clone = cib_add(cib->resources, "clone", XML_ATTRIBUTES("id", clone_id.bytes));
    struct xml *volume =
        cib_add(clone, "primitive",
                XML_ATTRIBUTES("id", id, "class", "ocf", "provider", "lunfs", "type", "volume"));
    cib_set(cib, volume, CIB_PARAMETERS, "directory", mount);
    cib_set(cib, volume, CIB_PARAMETERS, "unmount", "false");
    cib_set(cib, volume, CIB_PARAMETERS, "attribute", id);
    cib_set(cib, volume, CIB_PARAMETERS, "restart_pacemaker", "true");
    cib_set(cib, volume, CIB_META, "requires", "nothing");
    cib_set(cib, volume, CIB_META, "failure-timeout", "20s");
    cib_set(cib, clone, CIB_META, "interleave", "true");
    struct xml *list = xml_add(volume, "operations", NULL);
    for (size_t i = 0; i < COUNT(operations); i++) {
        TEXT(operation_id, NAME_MAX);
        text_add(&operation_id, "%s.%s", id, operations[i][0]);
        xml_add(list, "op",
                XML_ATTRIBUTES("id", operation_id.bytes, "name", operations[i][0], "interval",
                               operations[i][1], "timeout", operations[i][2]));
    }
}

static void set_fence(struct cib *cib)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    struct xml *fence = xml_find(cib->resources, "primitive", "type", "fence_lunfs");
    TEXT(list, PATH_MAX);
    if (fence == NULL)
        fence = cib_add(cib->resources, "primitive",
                        XML_ATTRIBUTES("id", FENCE_ID, "class", "stonith", "type", "fence_lunfs"));
    cib_set(cib, fence, CIB_META, "resource-stickiness", "1");
    resources_list_volumes(cib, &volumes);
    for (size_t i = 0; i < volumes.count; i++)
        text_add(&list, "%s%s", i > 0 ? "," : "", volumes.each[i]);
    cib_set(cib, fence, CIB_PARAMETERS, "volumes", list.bytes);
    for (size_t i = 0; i < COUNT(fence_parameters); i++) {
        if (cib_get(fence, CIB_PARAMETERS, fence_parameters[i].name) == NULL)
            cib_set(cib, fence, CIB_PARAMETERS, fence_parameters[i].name,
                    fence_parameters[i].value);
    }
}

// Release 8e960478 gave Pacemaker the memory of hosts and VMs, set a placement strategy, and for
// that gave the hosts unlimited capacities. The strategy stays if the administrator has others.
static void convert(struct cib *cib)
{
    static const char memory[] = "lunvm-memory";
    bool has_capacities = false;
    for (struct xml *vm = NULL; (vm = resources_next_vm(cib, vm)) != NULL;) {
        cib_set(cib, vm, CIB_UTILIZATION, memory, NULL);
        if (resources_is_stopped(cib, vm))
            cib_set(cib, vm, CIB_META, RESOURCE_OFF, "user");
    }
    for (struct xml *node = cib->nodes->first; node != NULL; node = node->next) {
        cib_set(cib, node, CIB_UTILIZATION, memory, NULL);
        for (const struct xml *pair = xml_child(xml_child(node, CIB_UTILIZATION), "nvpair");
             pair != NULL; pair = pair->next)
            has_capacities = has_capacities || !xml_has(pair, "value", "1000000000");
    }
    for (struct xml *node = cib->nodes->first; node != NULL && !has_capacities; node = node->next)
        cib_remove(cib, xml_child(node, CIB_UTILIZATION));
    if (!has_capacities)
        cib_set_option(cib, "placement-strategy", NULL);
    resources_convert_rules(cib);
}

void resources_enable(struct cib *cib, const struct paths *volumes, uint64_t tolerance)
{
    for (size_t i = 0; i < COUNT(required_options); i++)
        cib_set_option(cib, required_options[i].name, required_options[i].value);
    if (resources_are_enabled(cib) && !resources_are_planned(cib))
        convert(cib);
    resources_set_derived(cib, tolerance);
    for (size_t i = 0; i < volumes->count; i++) {
        if (resources_find_volume(cib, volumes->each[i]) == NULL)
            add_volume(cib, volumes->each[i]);
    }
    set_fence(cib);
}

void resources_remove_volume(struct cib *cib, const char *mount)
{
    resources_remove(cib, resources_find_volume(cib, mount));
    set_fence(cib);
}

void resources_disable(struct cib *cib, struct paths *removed)
{
    struct xml *resource, *level;
    while ((level = xml_find(cib->root, "fencing-level", "devices", FENCE_ID)) != NULL)
        cib_remove(cib, level);
    cib_set_option(cib, "stop-orphan-resources", "false");
    cib_set_option(cib, RESOURCE_TOLERATE, NULL);
    cib_set_option(cib, RESOURCE_PLANNER, NULL);
    cib_set_option(cib, RESOURCE_OVERCOMMIT, NULL);
    while ((resource = resources_next_vm(cib, NULL)) != NULL ||
           (resource = resources_find_volume(cib, NULL)) != NULL ||
           (resource = xml_find(cib->resources, "primitive", "id", FENCE_ID)) != NULL) {
        const struct xml *inner = xml_child(resource, "primitive");
        paths_add(removed, xml_get(inner != NULL ? inner : resource, "id"));
        resources_remove(cib, resource);
    }
}
