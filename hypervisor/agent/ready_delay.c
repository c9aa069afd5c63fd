// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/agent/ready_delay.h"

#include "base/host/paths.h"

struct search {
    const struct cib *cib;
    struct paths late; // the ids of the VM, and of the primitives that follow it
    bool is_complete;
};

static struct xml *find_resource(const struct cib *cib, const char *id)
{
    struct xml *element = cib->resources;
    while (element != NULL && !xml_has(element, "id", id))
        element = xml_walk(cib->resources, element);
    return element;
}

// A ban would stop a resource that runs, or take a VM out of Pacemaker's sight.
static bool is_about_to_start(const struct cib *cib, const struct xml *primitive)
{
    for (const struct xml *node = cib->nodes->first; node != NULL; node = node->next) {
        const struct xml *first = resources_first_history(cib, xml_get(node, "uname"));
        if (first != NULL &&
            resources_read_activity(xml_child_by_id(first->parent, xml_get(primitive, "id")))
                .is_active)
            return false;
    }
    return resources_wants_running(cib, primitive);
}

static void add_follower(struct search *search, const struct xml *resource)
{
    if (resource == NULL || xml_is(resource, "bundle") || xml_is(resource, "template")) {
        search->is_complete = false;
        return;
    }
    for (const struct xml *part = resource; part != NULL; part = xml_walk(resource, part)) {
        if (xml_is(part, "primitive") && !paths_have(&search->late, xml_get(part, "id")) &&
            is_about_to_start(search->cib, part))
            paths_add(&search->late, xml_get(part, "id"));
    }
}

static bool is_about_starts(const struct xml *element, const char *attribute)
{
    return !xml_has(element, attribute, "stop") && !xml_has(element, attribute, "demote");
}

static void follow_sets(struct search *search, const struct xml *order, const char *id)
{
    const struct xml *own = xml_find(order, "resource_ref", "id", id);
    if (own == NULL || !is_about_starts(own->parent, "action"))
        return;
    bool is_sequential = !cib_is_false(xml_get(own->parent, "sequential"));
    for (const struct xml *later = own; (later = xml_walk(order, later)) != NULL;) {
        if (xml_is(later, "resource_ref") && (is_sequential || later->parent != own->parent) &&
            is_about_starts(later->parent, "action"))
            add_follower(search, find_resource(search->cib, xml_get(later, "id")));
    }
}

static void follow(struct search *search, const struct xml *resource)
{
    const char *id = xml_get(resource, "id");
    for (const struct xml *order = search->cib->constraints->first; order != NULL;
         order = order->next) {
        if (!xml_is(order, "rsc_order"))
            continue;
        follow_sets(search, order, id);
        if (xml_has(order, "first", id) && is_about_starts(order, "first-action") &&
            is_about_starts(order, "then-action"))
            add_follower(search, find_resource(search->cib, xml_get(order, "then")));
    }
    if (!xml_is(resource->parent, "group") ||
        cib_is_false(cib_get(resource->parent, CIB_META, "ordered")))
        return;
    for (const struct xml *later = resource->next; later != NULL; later = later->next)
        add_follower(search, later);
}

// Optional orders would let Pacemaker start a resource ahead of one that is banned, so the
// followers of followers count too.
static void find_followers(struct search *search, const struct xml *resource)
{
    paths_add(&search->late, xml_get(resource, "id"));
    for (size_t i = 0; i < search->late.count; i++) {
        for (const struct xml *part = find_resource(search->cib, search->late.each[i]);
             part != search->cib->resources; part = part->parent)
            follow(search, part);
    }
}

bool ready_delay_hold_back(struct cib *cib, const struct xml *resource, uint64_t until_s)
{
    struct search search = {.cib = cib, .is_complete = true};
    if (resource == NULL || !resources_are_planned(cib))
        return false;
    find_followers(&search, resource);
    for (size_t i = 1; i < search.late.count; i++)
        resources_add_wait(cib, find_resource(cib, search.late.each[i]), resource, until_s);
    paths_deinit(&search.late);
    return search.is_complete;
}
