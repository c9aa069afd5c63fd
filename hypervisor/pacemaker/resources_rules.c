// SPDX-License-Identifier: Apache-2.0
// "after" is an optional order and "with" a finite colocation, because with mandatory ones
// Pacemaker would stop a VM whenever the other one is stopped.
#include <string.h>

#include "base/host/paths.h"
#include "base/text.h"
#include "hypervisor/pacemaker/resources.h"

enum { ID_BYTES = 2 * RESOURCE_ID_BYTES + 32 };

bool resources_read_rule(const struct xml *constraint, enum model_rule_kind *kind, const char **vm,
                         const char **other)
{
    bool is_order = xml_is(constraint, "rsc_order");
    *kind = is_order                                 ? MODEL_AFTER
            : xml_get(constraint, "score")[0] == '-' ? MODEL_APART
                                                     : MODEL_WITH;
    *vm = xml_get(constraint, is_order ? "then" : "rsc");
    *other = xml_get(constraint, is_order ? "first" : "with-rsc");
    return is_order || xml_is(constraint, "rsc_colocation");
}

static bool names_vm(const struct cib *cib, const char *id)
{
    return xml_has(xml_find(cib->resources, "primitive", "id", id), "type", "vm");
}

void resources_clear_rules(struct cib *cib, const struct xml *vm, enum model_rule_kind kind,
                           bool of_others)
{
    for (struct xml *constraint = cib->constraints->first, *next; constraint != NULL;
         constraint = next) {
        enum model_rule_kind found;
        const char *one, *other;
        next = constraint->next;
        if (!resources_read_rule(constraint, &found, &one, &other) || found != kind)
            continue;
        if ((xml_has(vm, "id", one) && names_vm(cib, other)) ||
            (of_others && kind != MODEL_AFTER && xml_has(vm, "id", other) && names_vm(cib, one)))
            cib_remove(cib, constraint);
    }
}

void resources_add_rule(struct cib *cib, const struct xml *vm, enum model_rule_kind kind,
                        const struct xml *other)
{
    static const char *const words[] = {
        [MODEL_AFTER] = "after", [MODEL_WITH] = "with", [MODEL_APART] = "apart"};
    const char *one = xml_get(vm, "id"), *two = xml_get(other, "id");
    const char *name = kind == MODEL_AFTER ? "rsc_order" : "rsc_colocation";
    TEXT(id, ID_BYTES);
    TEXT(reverse, ID_BYTES);
    text_add(&id, "%s.%s.%s", one, words[kind], two);
    text_add(&reverse, "%s.%s.%s", two, words[kind], one);
    if (xml_find(cib->constraints, name, "id", id.bytes) != NULL ||
        (kind != MODEL_AFTER && xml_find(cib->constraints, name, "id", reverse.bytes) != NULL))
        return;
    if (kind == MODEL_AFTER)
        cib_add(cib->constraints, name,
                XML_ATTRIBUTES("id", id.bytes, "first", two, "then", one, "kind", "Optional"));
    else
        cib_add(cib->constraints, name,
                XML_ATTRIBUTES("id", id.bytes, "rsc", one, "with-rsc", two, "score",
                               kind == MODEL_WITH ? "100000" : "-INFINITY"));
}

// --- hosts ---------------------------------------------------------------------------------------

void resources_set_hosts(struct cib *cib, const struct xml *vm, const struct paths *hosts)
{
    TEXT(id, ID_BYTES);
    text_add(&id, "%s.hosts", xml_get(vm, "id"));
    cib_remove(cib, xml_find(cib->constraints, "rsc_location", "id", id.bytes));
    if (hosts->count == 0)
        return;
    struct xml *location = cib_add(cib->constraints, "rsc_location",
                                   XML_ATTRIBUTES("id", id.bytes, "rsc", xml_get(vm, "id")));
    text_add(&id, ".rule");
    struct xml *rule =
        xml_add(location, "rule",
                XML_ATTRIBUTES("id", id.bytes, "score", "-INFINITY", "boolean-op", "and"));
    for (size_t i = 0; i < hosts->count; i++) {
        TEXT(expression_id, ID_BYTES);
        text_add(&expression_id, "%s.%zu", id.bytes, i);
        xml_add(rule, "expression",
                XML_ATTRIBUTES("id", expression_id.bytes, "attribute", "#uname", "operation", "ne",
                               "value", hosts->each[i]));
    }
}

static uint64_t bit_of(const struct model *model, const char *host)
{
    for (int i = 0; i < model->host_count; i++) {
        if (strcmp(model->hosts[i].name, host) == 0)
            return model_host_bit(i);
    }
    return 0;
}

// False unless it is a rule as resources_set_hosts writes it.
static bool read_hosts(const struct xml *rule, const struct model *model, uint64_t *allowed)
{
    if (!xml_has(rule, "score", "-INFINITY") || xml_has(rule, "boolean-op", "or"))
        return false;
    for (const struct xml *expression = rule->first; expression != NULL;
         expression = expression->next) {
        if (!xml_has(expression, "attribute", "#uname") || !xml_has(expression, "operation", "ne"))
            return false;
        *allowed |= bit_of(model, xml_get(expression, "value"));
    }
    return true;
}

void resources_read_location(const struct xml *constraint, const struct model *model,
                             struct model_vm *vm)
{
    const struct xml *rule = xml_child(constraint, "rule");
    const char *id = xml_get(constraint, "id"), *resource = xml_get(constraint, "rsc");
    uint64_t allowed = 0;
    bool is_ours = strncmp(id, resource, strlen(resource)) == 0 && id[strlen(resource)] == '.';
    if (read_hosts(rule, model, &allowed))
        vm->banned_hosts |= ~allowed;
    else if (rule == NULL && xml_has(constraint, "score", "-INFINITY"))
        vm->banned_hosts |= bit_of(model, xml_get(constraint, "node"));
    else if (!is_ours)
        vm->is_fixed = true;
}
