// SPDX-License-Identifier: Apache-2.0
// "after" is an optional order, because with a mandatory one Pacemaker would stop a VM whenever the
// other is stopped. "with" and "apart" are colocations with the scores 0 and -0, which Pacemaker
// ignores: it would stop or move a VM that runs to make room for one that does not.
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/host/paths.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/manage/pacemaker/resources.h"

#define PREFER_APART "prefer-apart"

enum { ID_BYTES = 2 * RESOURCE_ID_BYTES + 32, DECIMAL = 10 };

static bool is_preference(const struct xml *constraint)
{
    const char *id = xml_get(constraint, "id"), *vm = xml_get(constraint, "rsc");
    return strncmp(id, vm, strlen(vm)) == 0 &&
           strncmp(id + strlen(vm), "." PREFER_APART ".", strlen(PREFER_APART) + 2) == 0;
}

bool resources_read_rule(const struct xml *constraint, enum model_rule_kind *kind, const char **vm,
                         const char **other)
{
    bool is_order = xml_is(constraint, "rsc_order");
    bool is_negative = xml_get(constraint, "score")[0] == '-' ||
                       strstr(xml_get(constraint, "id"), ".apart.") != NULL;
    *kind = is_order ? MODEL_AFTER : is_negative ? MODEL_APART : MODEL_WITH;
    if (*kind == MODEL_APART && is_preference(constraint))
        *kind = MODEL_PREFER_APART;
    *vm = xml_get(constraint, is_order ? "then" : "rsc");
    *other = xml_get(constraint, is_order ? "first" : "with-rsc");
    return is_order || xml_is(constraint, "rsc_colocation");
}

static bool names_vm(const struct cib *cib, const char *id)
{
    return xml_has(xml_find(cib->resources, "primitive", "id", id), "type", "vm");
}

void resources_add_rule(struct cib *cib, const struct xml *vm, enum model_rule_kind kind,
                        const struct xml *other)
{
    static const char *const words[] = {[MODEL_AFTER] = "after",
                                        [MODEL_WITH] = "with",
                                        [MODEL_APART] = "apart",
                                        [MODEL_PREFER_APART] = PREFER_APART};
    const char *one = xml_get(vm, "id"), *two = xml_get(other, "id");
    const char *name = kind == MODEL_AFTER ? "rsc_order" : "rsc_colocation";
    TEXT(id, ID_BYTES);
    TEXT(reverse, ID_BYTES);
    text_add(&id, "%s.%s.%s", one, words[kind], two);
    text_add(&reverse, "%s.%s.%s", two, words[kind], one);
    if (xml_find(cib->constraints, name, "id", id.bytes) != NULL ||
        (kind != MODEL_AFTER && xml_find(cib->constraints, name, "id", reverse.bytes) != NULL))
        return;
    const char *score = kind == MODEL_WITH ? "0" : "-0";
    if (!resources_are_planned(cib))
        score = kind == MODEL_WITH ? "100000" : "-INFINITY";
    if (kind == MODEL_AFTER)
        cib_add(cib->constraints, name,
                XML_ATTRIBUTES("id", id.bytes, "first", two, "then", one, "kind", "Optional"));
    else
        cib_add(cib->constraints, name,
                XML_ATTRIBUTES("id", id.bytes, "rsc", one, "with-rsc", two, "score", score));
}

// Its scores for hosts without a volume's LUN add up, and with two volumes moved a VM that ran.
void resources_convert_rules(struct cib *cib)
{
    for (struct xml *constraint = cib->constraints->first, *next; constraint != NULL;
         constraint = next) {
        enum model_rule_kind kind;
        const char *one, *other;
        next = constraint->next;
        if (strstr(xml_get(constraint, "id"), ".reaches.lunfs-volume-") != NULL)
            cib_remove(cib, constraint);
        else if (resources_read_rule(constraint, &kind, &one, &other) && kind != MODEL_AFTER &&
                 names_vm(cib, one) && names_vm(cib, other) &&
                 strchr(xml_get(constraint, "id"), '.') != NULL)
            cib_set_attribute(constraint, "score", kind == MODEL_WITH ? "0" : "-0");
    }
}

// --- hosts ---------------------------------------------------------------------------------------

void resources_get_hosts(const struct cib *cib, const struct xml *vm, struct paths *hosts)
{
    TEXT(id, ID_BYTES);
    text_add(&id, "%s.hosts", xml_get(vm, "id"));
    const struct xml *rule = xml_child(xml_child_by_id(cib->constraints, id.bytes), "rule");
    for (const struct xml *host = xml_child(rule, "expression"); host != NULL; host = host->next)
        paths_add(hosts, xml_get(host, "value"));
}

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

void resources_set_preferred(struct cib *cib, struct xml *vm, const struct paths *hosts)
{
    TEXT(names, MODEL_HOSTS_MAX * (HOST_NAME_MAX + 1));
    for (size_t i = 0; i < hosts->count; i++)
        text_add(&names, "%s%s", i > 0 ? " " : "", hosts->each[i]);
    cib_set(cib, vm, CIB_META, RESOURCE_PREFERS, hosts->count > 0 ? names.bytes : NULL);
}

void resources_get_preferred(const struct xml *vm, struct paths *hosts)
{
    const char *value = cib_get(vm, CIB_META, RESOURCE_PREFERS);
    char names[MODEL_HOSTS_MAX * (HOST_NAME_MAX + 1)];
    if (value == NULL)
        return;
    text_copy(names, sizeof(names), value);
    for (char *rest = names, *name; (name = strsep(&rest, " ")) != NULL;)
        paths_add(hosts, name);
}

bool resources_have_preferences(const struct cib *cib)
{
    const struct xml *constraint = cib->constraints->first;
    while (constraint != NULL && !is_preference(constraint))
        constraint = constraint->next;
    return constraint != NULL ||
           xml_find(cib->resources, "nvpair", "name", RESOURCE_PREFERS) != NULL;
}

static uint64_t bit_of(const struct model *model, const char *host)
{
    for (int i = 0; i < model->host_count; i++) {
        if (strcmp(model->hosts[i].name, host) == 0)
            return model_host_bit(i);
    }
    return 0;
}

static uint64_t read_preferred(const struct xml *vm, const struct model *model)
{
    CLEANUP_PATHS struct paths hosts = {.count = 0};
    uint64_t bits = 0;
    resources_get_preferred(vm, &hosts);
    for (size_t i = 0; i < hosts.count; i++)
        bits |= bit_of(model, hosts.each[i]);
    return bits;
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

// One that it cannot interpret fixes the VM.
static void read_location(const struct xml *constraint, const struct model *model,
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

// --- the model -----------------------------------------------------------------------------------

struct known_id {
    const char *id;
    size_t vm;
};

struct known_ids {
    struct known_id *each;
    size_t count;
};

static int by_id(const void *one, const void *other)
{
    return strcmp(((const struct known_id *)one)->id, ((const struct known_id *)other)->id);
}

static const struct known_id *find_id(const struct known_ids *ids, const char *id)
{
    return bsearch(&(struct known_id){.id = id}, ids->each, ids->count, sizeof(*ids->each), by_id);
}

static bool is_foreign(const struct xml *colocation)
{
    return xml_is(colocation, "rsc_colocation") && strchr(xml_get(colocation, "id"), '.') == NULL;
}

static void read_constraints(struct model *model, const struct cib *cib,
                             const struct known_ids *ids)
{
    for (const struct xml *constraint = cib->constraints->first; constraint != NULL;
         constraint = constraint->next) {
        enum model_rule_kind kind;
        const char *one_id, *other_id;
        bool is_rule = resources_read_rule(constraint, &kind, &one_id, &other_id);
        const struct known_id *one = find_id(ids, one_id), *other = find_id(ids, other_id);
        if (one != NULL && xml_is(constraint, "rsc_location") && !resources_is_of_plan(constraint))
            read_location(constraint, model, &model->vms[one->vm]);
        if (one != NULL && other == NULL && is_foreign(constraint))
            model->vms[one->vm].is_fixed = true;
        if (!is_rule || one == NULL || other == NULL)
            continue;
        model->rules = memory_resize(model->rules, model->rule_count + 1, sizeof(*model->rules));
        model->rules[model->rule_count++] = (struct model_rule){kind, one->vm, other->vm};
    }
}

static void read_objections(struct model *model, const struct cib *cib, const struct known_ids *ids)
{
    for (int host = 0; host < model->host_count; host++) {
        const struct xml *node = cib_find_node(cib, model->hosts[host].name);
        for (const struct xml *pair = node; pair != NULL; pair = xml_walk(node, pair)) {
            const char *name = xml_get(pair, "name");
            const struct known_id *vm = strncmp(name, RESOURCE_LACKS, strlen(RESOURCE_LACKS)) == 0
                                            ? find_id(ids, name + strlen(RESOURCE_LACKS))
                                            : NULL;
            if (vm != NULL)
                *model_objection_slot(model, vm->vm, host) = xml_get(pair, "value");
        }
    }
}

static void ban(struct model *model, size_t vm, int host, const char *verdict)
{
    if (verdict == NULL)
        return;
    model->vms[vm].banned_hosts |= model_host_bit(host);
    *model_objection_slot(model, vm, host) = verdict;
}

static void read_verdicts(struct model *model, const struct cib *cib, const struct known_ids *ids)
{
    for (int host = 0; host < model->host_count; host++) {
        const char *name = model->hosts[host].name, *of_host = resources_judge_host(cib, name);
        for (size_t i = 0; i < ids->count; i++)
            ban(model, ids->each[i].vm, host, of_host);
        for (const struct xml *history = resources_first_history(cib, name); history != NULL;
             history = history->next) {
            const struct known_id *vm = find_id(ids, xml_get(history, "id"));
            if (vm != NULL)
                ban(model, vm->vm, host, resources_judge_history(history));
        }
    }
}

void resources_read_model(const struct cib *cib, struct xml *const *resources, struct model *model)
{
    struct known_ids ids = {.each = memory_new((model->vm_count + 1) * sizeof(*ids.each))};
    model->rule_count = 0;
    if (model->objections == NULL)
        model->objections = (const char **)memory_new(
            (model->vm_count * (size_t)model->host_count + 1) * sizeof(char *));
    for (size_t i = 0; i < model->vm_count; i++) {
        const char *priority = cib_get(resources[i], CIB_META, "priority");
        model->vms[i].is_protected = resources[i] != NULL;
        model->vms[i].banned_hosts = 0;
        model->vms[i].preferred_hosts = read_preferred(resources[i], model);
        model->vms[i].priority = priority != NULL ? (int)strtol(priority, NULL, DECIMAL) : 0;
        if (resources[i] == NULL)
            continue;
        model->vms[i].is_fixed = model->vms[i].is_fixed || xml_is(resources[i]->parent, "group");
        ids.each[ids.count++] = (struct known_id){xml_get(resources[i], "id"), i};
    }
    qsort(ids.each, ids.count, sizeof(*ids.each), by_id);
    if (cib->root != NULL) {
        read_constraints(model, cib, &ids);
        read_objections(model, cib, &ids);
        read_verdicts(model, cib, &ids);
    }
    free(ids.each);
}
