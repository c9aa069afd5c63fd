// SPDX-License-Identifier: Apache-2.0
// A plan is three location constraints: VM.home and VM.next with a score, and VM.only, which bans
// all other hosts. Both scores are below the stickiness, so neither moves a VM that runs.
#include <string.h>
#include <sys/param.h>
#include <time.h>

#include "base/text.h"
#include "hypervisor/manage/pacemaker/resources.h"

#define HOME_SCORE    "300"
#define NEXT_SCORE    "100"
#define LEAVING_SCORE "1"
#define DATE_FORMAT   "%Y-%m-%d %H:%M:%SZ"

enum { ID_BYTES = 2 * RESOURCE_ID_BYTES };
enum part { HOME, NEXT, ONLY, PARTS };

static const char *const suffixes[PARTS] = {".home", ".next", ".only"};

static enum part part_of(const struct xml *constraint)
{
    const char *id = xml_get(constraint, "id"), *resource = xml_get(constraint, "rsc");
    enum part part = strncmp(id, resource, strlen(resource)) == 0 ? HOME : PARTS;
    while (part < PARTS && strcmp(id + strlen(resource), suffixes[part]) != 0)
        part++;
    return part;
}

bool resources_is_of_plan(const struct xml *constraint)
{
    return part_of(constraint) != PARTS;
}

static void find_parts(const struct cib *cib, const struct xml *vm, struct xml *parts[PARTS])
{
    for (enum part part = HOME; part < PARTS; part++) {
        TEXT(id, ID_BYTES);
        text_add(&id, "%s%s", xml_get(vm, "id"), suffixes[part]);
        parts[part] = xml_child_by_id(cib->constraints, id.bytes);
    }
}

static struct resource_plan read_parts(struct xml *const parts[PARTS])
{
    return (struct resource_plan){.home = parts[HOME] != NULL ? xml_get(parts[HOME], "node") : NULL,
                                  .next = parts[NEXT] != NULL ? xml_get(parts[NEXT], "node") : NULL,
                                  .is_leaving = !xml_has(parts[HOME], "score", HOME_SCORE),
                                  .is_binding = parts[ONLY] != NULL};
}

struct resource_plan resources_get_plan(const struct cib *cib, const struct xml *vm)
{
    struct xml *parts[PARTS] = {NULL};
    find_parts(cib, vm, parts);
    return read_parts(parts);
}

bool resources_ask_is_home(const char *id, const char *host)
{
    TEXT(name, ID_BYTES);
    text_add(&name, "%s%s", id, suffixes[HOME]);
    struct xml *home = cib_read_location(name.bytes);
    bool is_home = xml_has(home, "node", host) && xml_has(home, "score", HOME_SCORE);
    xml_free(home);
    return is_home;
}

static struct xml *add_part(struct cib *cib, const struct xml *vm, enum part part)
{
    TEXT(id, ID_BYTES);
    text_add(&id, "%s%s", xml_get(vm, "id"), suffixes[part]);
    return cib_add(cib->constraints, "rsc_location",
                   XML_ATTRIBUTES("id", id.bytes, "rsc", xml_get(vm, "id")));
}

// What exists is changed in place, which is much cheaper for Pacemaker (cib.c).
static void set_preference(struct cib *cib, const struct xml *vm, enum part part,
                           struct xml *location, const char *host, const char *score)
{
    if (host == NULL) {
        cib_remove(cib, location);
        return;
    }
    if (location == NULL)
        location = add_part(cib, vm, part);
    cib_set_attribute(location, "node", host);
    cib_set_attribute(location, "score", score);
}

static void set_ban(struct cib *cib, struct xml *location, const struct resource_plan *plan)
{
    const char *const allowed[] = {plan->home, plan->next};
    TEXT(id, ID_BYTES);
    text_add(&id, "%s.rule", xml_get(location, "id"));
    cib_remove(cib, location->first);
    struct xml *rule =
        cib_add(location, "rule",
                XML_ATTRIBUTES("id", id.bytes, "score", "-INFINITY", "boolean-op", "and"));
    for (size_t i = 0; i < 2; i++) {
        TEXT(expression_id, ID_BYTES);
        text_add(&expression_id, "%s.%zu", id.bytes, i);
        xml_add(rule, "expression",
                XML_ATTRIBUTES("id", expression_id.bytes, "attribute", "#uname", "operation",
                               allowed[i] != NULL ? "ne" : "defined",
                               allowed[i] != NULL ? "value" : NULL, allowed[i]));
    }
}

static bool is_same(const char *one, const char *other)
{
    return one == NULL || other == NULL ? one == other : strcmp(one, other) == 0;
}

void resources_set_plan(struct cib *cib, const struct xml *vm, struct resource_plan plan)
{
    struct xml *parts[PARTS] = {NULL};
    find_parts(cib, vm, parts);
    struct resource_plan old = read_parts(parts);
    if (is_same(old.home, plan.home) && is_same(old.next, plan.next) &&
        old.is_binding == plan.is_binding &&
        (plan.home == NULL || old.is_leaving == plan.is_leaving))
        return;
    set_preference(cib, vm, HOME, parts[HOME], plan.home,
                   plan.is_leaving ? LEAVING_SCORE : HOME_SCORE);
    set_preference(cib, vm, NEXT, parts[NEXT], plan.next, NEXT_SCORE);
    if (plan.is_binding)
        set_ban(cib, parts[ONLY] != NULL ? parts[ONLY] : add_part(cib, vm, ONLY), &plan);
    else
        cib_remove(cib, parts[ONLY]);
}

// --- waiting -------------------------------------------------------------------------------------

static struct xml *find_wait(const struct cib *cib, const struct xml *vm, struct text *id)
{
    text_add(id, "%s.wait", xml_get(vm, "id"));
    return xml_child_by_id(cib->constraints, id->bytes);
}

static uint64_t read_date(const struct xml *expression)
{
    struct tm date = {0};
    return strptime(xml_get(expression, "end"), DATE_FORMAT, &date) != NULL
               ? (uint64_t)timegm(&date)
               : 0;
}

// The latest of its dates.
static uint64_t read_wait(const struct xml *location)
{
    uint64_t until_s = 0;
    for (const struct xml *each = xml_child(xml_child(location, "rule"), "date_expression");
         each != NULL; each = each->next)
        until_s = MAX(until_s, read_date(each));
    return until_s;
}

uint64_t resources_get_wait(const struct cib *cib, const struct xml *vm)
{
    TEXT(id, ID_BYTES);
    return read_wait(find_wait(cib, vm, &id));
}

void resources_drop_wait(struct cib *cib, const struct xml *vm)
{
    TEXT(id, ID_BYTES);
    cib_remove(cib, find_wait(cib, vm, &id));
}

void resources_drop_waits(struct cib *cib, uint64_t now_s)
{
    for (struct xml *location = cib->constraints->first, *next; location != NULL; location = next) {
        uint64_t until_s = read_wait(location);
        next = location->next;
        if (until_s == 0 || until_s >= now_s)
            continue;
        TEXT(id, ID_BYTES);
        text_add(&id, "%s.wait.rule", xml_get(location, "rsc"));
        if (xml_has(location->first, "id", id.bytes))
            cib_remove(cib, location);
    }
}

static void name_date(const struct xml *location, const struct xml *leader, struct text *id)
{
    text_add(id, "%s.for.%s", xml_get(location, "id"), xml_get(leader, "id"));
}

// The scheduler runs again at that date by itself (pe__update_recheck_time).
static void set_date(struct xml *expression, uint64_t until_s)
{
    char end[ID_BYTES];
    struct tm date;
    (void)strftime(end, sizeof(end), DATE_FORMAT, gmtime_r(&(time_t){(time_t)until_s}, &date));
    cib_set_attribute(expression, "end", end);
}

void resources_add_wait(struct cib *cib, const struct xml *vm, const struct xml *leader,
                        uint64_t until_s)
{
    TEXT(id, ID_BYTES);
    TEXT(date_id, 2 * ID_BYTES);
    struct xml *location = find_wait(cib, vm, &id);
    if (location == NULL) {
        location = cib_add(cib->constraints, "rsc_location",
                           XML_ATTRIBUTES("id", id.bytes, "rsc", xml_get(vm, "id")));
        text_add(&id, ".rule");
        xml_add(location, "rule",
                XML_ATTRIBUTES("id", id.bytes, "score", "-INFINITY", "boolean-op", "or"));
    }
    struct xml *rule = xml_child(location, "rule");
    if (rule == NULL) // an administrator has taken that id
        return;
    name_date(location, leader, &date_id);
    set_date(xml_child_by_id(rule, date_id.bytes)
                 ?: cib_add(rule, "date_expression",
                            XML_ATTRIBUTES("id", date_id.bytes, "operation", "lt")),
             until_s);
}

void resources_change_waits(struct cib *cib, const struct xml *leader, uint64_t until_s)
{
    for (struct xml *location = cib->constraints->first, *next; location != NULL; location = next) {
        TEXT(id, 2 * ID_BYTES);
        name_date(location, leader, &id);
        struct xml *date = xml_find(location, "date_expression", "id", id.bytes);
        next = location->next;
        if (date == NULL)
            continue;
        if (until_s != 0)
            set_date(date, until_s);
        else
            cib_remove(cib, date->parent->first->next == NULL ? location : date);
    }
}
