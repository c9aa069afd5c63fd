// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/pacemaker/cib.h"

#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/cluster/command.h"

#define OPTION_SET "cluster_property_set"

// Marks. MODIFIED: only its own attributes have changed.
enum { UNCHANGED, MODIFIED, CHANGED, ADDED };
enum { DEPTH_MAX = 16, WHY_BYTES = 400, DECIMAL = 10 };
// Exit statuses of cibadmin (`crm_error --exit --list`). A patch that does not apply, because an
// element has gone or come, has no status of its own. An invalid result, a missing permission and
// a lost connection have others.
enum { CIBADMIN_PATCH_FAILED = 1, CIBADMIN_NOT_CONNECTED = 102, CIBADMIN_OLD = 103 };

static struct xml *read_output(const char *const *arguments, struct text *why)
{
    CLEANUP_FREE char *output = NULL;
    TEXT(problem, WHY_BYTES);
    struct command_end end;
    if (command_run_with(arguments, (struct child_options){0}, &output, &end, &problem))
        return xml_parse(output, why);
    if (geteuid() != 0)
        text_fail(why, CODE_PERMISSION, "permission denied: run as root");
    else if (!end.has_run)
        text_fail(why, CODE_NO_PACEMAKER,
                  "Pacemaker is not installed on this host (packages pacemaker and "
                  "pacemaker-cli-utils)");
    else if (end.status == CIBADMIN_NOT_CONNECTED)
        text_fail(why, CODE_NO_PACEMAKER,
                  "Pacemaker is not running on this host (systemctl start pacemaker)");
    else
        text_fail(why, CODE_PACEMAKER_REFUSED, "Pacemaker does not answer: %s", problem.bytes);
    return NULL;
}

bool cib_read(struct cib *cib, struct text *why)
{
    return cib_adopt(cib, read_output((const char *[]){"cibadmin", "--query", NULL}, why), why);
}

bool cib_read_if_running(struct cib *cib, struct text *why)
{
    TEXT(problem, WHY_BYTES);
    if (cib_read(cib, &problem) || problem.code == CODE_NO_PACEMAKER || geteuid() != 0)
        return true;
    text_fail(why, problem.code, "%s", problem.bytes);
    return false;
}

struct xml *cib_read_version(void)
{
    TEXT(ignored, 1); // most clusters have no Pacemaker, so that is no failure
    return read_output((const char *[]){"cibadmin", "--query", "--no-children", NULL}, &ignored);
}

struct xml *cib_read_location(const char *id)
{
    TEXT(path, PATH_MAX);
    TEXT(ignored, 1); // cibadmin also fails if there is no such constraint
    text_add(&path, "/cib/configuration/constraints/rsc_location[@id='%s']", id);
    return read_output((const char *[]){"cibadmin", "--query", "--xpath", path.bytes, NULL},
                       &ignored);
}

static struct xml *find_section(const struct cib *cib, const struct xml *element)
{
    if (xml_is(element, "crm_config"))
        return cib->options;
    if (xml_is(element, "lrm_resource") || xml_is(element, "transient_attributes"))
        return cib->status;
    return *xml_get(element, "rsc") != '\0' ? cib->constraints : cib->resources;
}

// cibadmin fails without a match, and wraps only several. So it is also asked for the properties,
// which always exist.
bool cib_read_excerpt(struct cib *cib, const char *id, const char *host, struct text *why)
{
    TEXT(path, PATH_MAX);
    text_add(&path, "/cib/configuration/crm_config");
    text_add(&path, "|/cib/configuration/resources/*[@id='%s' or */@id='%s']", id, id);
    text_add(&path, "|/cib/configuration/resources/clone[group/primitive/@id='%s']", id);
    text_add(&path, "|/cib/configuration/constraints/*[@rsc='%s']", id);
    text_add(&path, "|/cib/status/node_state/lrm/lrm_resources/lrm_resource[@id='%s']", id);
    if (host != NULL)
        text_add(&path, "|/cib/status/node_state[@uname='%s']/transient_attributes", host);
    struct xml *found =
        read_output((const char *[]){"cibadmin", "--query", "--xpath", path.bytes, NULL}, why);
    *cib = (struct cib){.root = NULL};
    if (found == NULL)
        return false;
    cib->root = xml_add(NULL, "cib", NULL);
    cib->options = xml_add(cib->root, "options", NULL);
    cib->nodes = xml_add(cib->root, "nodes", NULL);
    cib->resources = xml_add(cib->root, "resources", NULL);
    cib->constraints = xml_add(cib->root, "constraints", NULL);
    cib->status = xml_add(cib->root, "status", NULL);
    for (const struct xml *each = xml_is(found, "xpath-query") ? found->first : found; each != NULL;
         each = each->next)
        xml_copy(find_section(cib, each), each);
    cib->options = xml_child(cib->options, "crm_config");
    xml_free(found);
    return true;
}

bool cib_has_version(const struct cib *cib, const struct xml *version)
{
    static const char *const parts[] = {"admin_epoch", "epoch", "num_updates", "dc-uuid"};
    bool is_same = version != NULL;
    for (size_t i = 0; i < sizeof(parts) / sizeof(parts[0]); i++)
        is_same = is_same && xml_has(cib->root, parts[i], xml_get(version, parts[i]));
    return is_same;
}

bool cib_is_current(const struct cib *cib)
{
    struct xml *version = cib_read_version();
    bool is_current = cib_has_version(cib, version);
    xml_free(version);
    return is_current;
}

void cib_copy(struct cib *copy, const struct cib *cib)
{
    TEXT(ignored, 1); // the original is complete
    CHECK(cib_adopt(copy, xml_copy(NULL, cib->root), &ignored));
    copy->patch = xml_copy(NULL, cib->patch);
}

void cib_forget_changes(struct cib *cib)
{
    xml_free(cib->patch);
    cib->patch = NULL;
    for (struct xml *element = cib->root; element != NULL; element = xml_walk(cib->root, element))
        element->mark = UNCHANGED;
}

bool cib_adopt(struct cib *cib, struct xml *root, struct text *why)
{
    *cib = (struct cib){.root = root};
    const struct xml *configuration = xml_child(cib->root, "configuration");
    cib->options = xml_child(configuration, "crm_config");
    cib->nodes = xml_child(configuration, "nodes");
    cib->resources = xml_child(configuration, "resources");
    cib->constraints = xml_child(configuration, "constraints");
    cib->status = xml_child(cib->root, "status");
    if (cib->options != NULL && cib->nodes != NULL && cib->resources != NULL &&
        cib->constraints != NULL)
        return true;
    if (cib->root != NULL)
        text_fail(why, CODE_PACEMAKER_REFUSED, "Pacemaker's configuration is incomplete");
    cib_release(cib);
    return false;
}

void cib_release(struct cib *cib)
{
    xml_free(cib->root);
    xml_free(cib->patch);
    *cib = (struct cib){.root = NULL};
}

struct xml *cib_read_monitor(struct text *why)
{
    return read_output((const char *[]){"crm_mon", "--output-as=xml", "--inactive",
                                        "--exclude=fencing,operations", NULL},
                       why);
}

static bool is_behind(const struct xml *version, const struct xml *own)
{
    return xml_has(version, "dc-uuid", xml_get(own, "dc-uuid")) &&
           xml_has(version, "admin_epoch", xml_get(own, "admin_epoch")) &&
           strtoull(xml_get(version, "epoch"), NULL, DECIMAL) <
               strtoull(xml_get(own, "epoch"), NULL, DECIMAL);
}

// The query reaches the coordinator after every change that this host has seen. The higher version
// wins, as it does at Pacemaker's elections.
bool cib_renew_coordinator(const char *coordinator, struct text *why)
{
    CLEANUP_FREE char *copy = NULL;
    TEXT(ignored, 1); // a coordinator that is busy or has just failed does not answer in time
    struct xml *own = cib_read_version();
    struct xml *theirs = read_output((const char *[]){"cibadmin", "--query", "--no-children",
                                                      "--timeout=2", "--node", coordinator, NULL},
                                     &ignored);
    bool is_needed = own != NULL && theirs != NULL && is_behind(theirs, own);
    xml_free(own);
    xml_free(theirs);
    if (!is_needed || !command_run((const char *[]){"cibadmin", "--query", NULL}, NULL, &copy, why))
        return false;
    // To all hosts, because Pacemaker 2.1.5 does not answer a replacement on one other host. Those
    // that have a later version by now refuse it.
    struct command_end end;
    TEXT(problem, WHY_BYTES);
    if (command_run_with((const char *[]){"cibadmin", "--replace", "--xml-pipe", NULL},
                         (struct child_options){.input_text = copy}, NULL, &end, &problem) ||
        (end.has_run && end.status == CIBADMIN_OLD))
        return true;
    text_fail(why, problem.code, "%s", problem.bytes);
    return false;
}

// --- the patch -----------------------------------------------------------------------------------

static void add_path(const struct xml *element, struct text *path)
{
    const struct xml *steps[DEPTH_MAX];
    int count = 0;
    for (; element != NULL; element = element->parent) {
        CHECK(count < DEPTH_MAX);
        steps[count++] = element;
    }
    while (count-- > 0) {
        const char *id = xml_get(steps[count], "id");
        text_add(path, *id != '\0' ? "/%s[@id='%s']" : "/%s", steps[count]->name, id);
    }
}

// To create an element, Pacemaker counts the siblings before each sibling that it passes
// (apply_v2_patchset), which takes 40 ms at the end of 3000 constraints. Each host's fencer does
// that again, with the final positions. So a constraint is modified in place where the epoch proves
// that it exists, or else goes to the front.
struct patch {
    FILE *out;
    bool is_exact, has_changes;
    const struct xml **constraints; // to be created, in order
    size_t constraint_count;
};

static void print_creation(struct patch *patch, const struct xml *element, int position)
{
    TEXT(path, PATH_MAX);
    TEXT(parent, PATH_MAX);
    add_path(element, &path);
    add_path(element->parent, &parent);
    if (element->mark != ADDED)
        (void)fprintf(patch->out, "<change operation=\"delete\" path=\"%s\"/>", path.bytes);
    (void)fprintf(patch->out, "<change operation=\"create\" path=\"%s\" position=\"%d\">",
                  parent.bytes, position);
    xml_print(element, patch->out);
    (void)fputs("</change>", patch->out);
}

static void print_modification(struct patch *patch, const struct xml *element)
{
    TEXT(path, PATH_MAX);
    struct xml attributes = *element;
    attributes.first = NULL;
    add_path(element, &path);
    (void)fprintf(patch->out, "<change operation=\"modify\" path=\"%s\"><change-result>",
                  path.bytes);
    xml_print(&attributes, patch->out);
    (void)fputs("</change-result></change>", patch->out);
}

// Pacemaker does all deletions of a patch first, and ignores one that finds nothing.
// It takes the parts of the version that the patch lacks as matching.
static void print_changes(struct patch *patch, const struct cib *cib)
{
    patch->has_changes = cib->patch != NULL;
    if (patch->is_exact)
        (void)fprintf(patch->out, "<version><source epoch=\"%s\"/></version>",
                      xml_get(cib->root, "epoch"));
    for (const struct xml *change = xml_child(cib->patch, "change"); change != NULL;
         change = change->next)
        xml_print(change, patch->out);
    for (const struct xml *element = cib->root; element != NULL;) {
        bool is_in_place = element->mark == MODIFIED && patch->is_exact;
        patch->has_changes |= element->mark != UNCHANGED;
        if (is_in_place)
            print_modification(patch, element);
        if (is_in_place || element->mark == UNCHANGED) {
            element = xml_walk(cib->root, element);
            continue;
        }
        if (element->parent == cib->constraints) {
            patch->constraints = (const struct xml **)memory_resize(
                (void *)patch->constraints, patch->constraint_count + 1, sizeof(void *));
            patch->constraints[patch->constraint_count++] = element;
        } else {
            print_creation(patch, element, element->parent->first == element ? 0 : INT_MAX);
        }
        element = xml_skip(cib->root, element);
    }
}

// For free; NULL without changes.
static char *print_patch(const struct cib *cib, bool is_exact)
{
    char *text = NULL;
    size_t length = 0;
    struct patch patch = {.out = open_memstream(&text, &length), .is_exact = is_exact};
    CHECK(patch.out != NULL);
    (void)fputs("<diff format=\"2\">", patch.out);
    print_changes(&patch, cib);
    while (patch.constraint_count > 0)
        print_creation(&patch, patch.constraints[--patch.constraint_count], 0);
    free((void *)patch.constraints);
    (void)fputs("</diff>", patch.out);
    CHECK(fclose(patch.out) == 0);
    if (patch.has_changes)
        return text;
    free(text);
    return NULL;
}

static bool has_changed_since(const struct cib *cib)
{
    struct xml *now = cib_read_version();
    bool has_changed = now != NULL && !xml_has(now, "epoch", xml_get(cib->root, "epoch"));
    xml_free(now);
    return has_changed;
}

static enum cib_outcome commit(struct cib *cib, bool is_exact, struct text *why)
{
    const char *const apply[] = {"cibadmin", "--patch", "--timeout=120", "--xml-pipe", NULL};
    CLEANUP_FREE char *patch = print_patch(cib, is_exact);
    struct command_end end = {.has_run = false};
    TEXT(problem, WHY_BYTES);
    bool is_done =
        patch == NULL ||
        command_run_with(apply, (struct child_options){.input_text = patch}, NULL, &end, &problem);
    bool is_outdated =
        end.has_run && ((end.status == CIBADMIN_PATCH_FAILED && has_changed_since(cib)) ||
                        end.status == CIBADMIN_OLD);
    if (!is_done)
        text_fail(why, is_outdated ? CODE_BUSY : CODE_PACEMAKER_REFUSED,
                  "Pacemaker has refused the change: %s",
                  is_outdated
                      ? "another command has changed the same part of its configuration; try again"
                      : problem.bytes);
    cib_forget_changes(cib);
    return is_done ? CIB_DONE : is_outdated ? CIB_OUTDATED : CIB_REFUSED;
}

bool cib_commit(struct cib *cib, struct text *why)
{
    return commit(cib, false, why) == CIB_DONE;
}

enum cib_outcome cib_commit_exactly(struct cib *cib, struct text *why)
{
    return commit(cib, true, why);
}

struct xml *cib_add(struct xml *parent, const char *name, const char *const *attributes)
{
    struct xml *element = xml_add(parent, name, attributes);
    // Of two commands that add resources with one id, the second must fail and not replace.
    element->mark = xml_is(element, "primitive") ? ADDED : CHANGED;
    return element;
}

void cib_set_attribute(struct xml *element, const char *name, const char *value)
{
    if (xml_has(element, name, value))
        return;
    xml_set(element, name, value);
    if (element->mark == UNCHANGED)
        element->mark = MODIFIED;
}

void cib_remove(struct cib *cib, struct xml *element)
{
    if (element == NULL)
        return;
    TEXT(path, PATH_MAX);
    add_path(element, &path);
    if (cib->patch == NULL)
        cib->patch = xml_add(NULL, "diff", XML_ATTRIBUTES("format", "2"));
    xml_add(cib->patch, "change", XML_ATTRIBUTES("operation", "delete", "path", path.bytes));
    xml_remove(element);
}

// --- names and values ----------------------------------------------------------------------------

static struct xml *find_pair(const struct xml *owner, const char *kind, const char *name)
{
    for (struct xml *set = xml_child(owner, kind); set != NULL; set = set->next) {
        struct xml *pair = xml_is(set, kind) ? xml_find(set, "nvpair", "name", name) : NULL;
        if (pair != NULL)
            return pair;
    }
    return NULL;
}

const char *cib_get(const struct xml *owner, const char *kind, const char *name)
{
    const struct xml *pair = find_pair(owner, kind, name);
    return pair != NULL ? xml_get(pair, "value") : NULL;
}

// The ids are those that Pacemaker's tools would choose, so that two writers meet in one element.
static struct xml *find_or_add_set(struct xml *owner, const char *kind)
{
    struct xml *set = xml_child(owner, kind);
    TEXT(id, PATH_MAX);
    if (set != NULL)
        return set;
    if (strcmp(kind, OPTION_SET) == 0)
        text_add(&id, "cib-bootstrap-options");
    else if (xml_is(owner, "node") && strcmp(kind, CIB_PARAMETERS) == 0)
        text_add(&id, "nodes-%s", xml_get(owner, "id"));
    else
        text_add(&id, "%s%s-%s", xml_is(owner, "node") ? "nodes-" : "", xml_get(owner, "id"), kind);
    return cib_add(owner, kind, XML_ATTRIBUTES("id", id.bytes));
}

void cib_set(struct cib *cib, struct xml *owner, const char *kind, const char *name,
             const char *value)
{
    struct xml *pair = find_pair(owner, kind, name);
    TEXT(id, PATH_MAX);
    if (value == NULL) {
        cib_remove(cib, pair);
    } else if (pair == NULL) {
        struct xml *set = find_or_add_set(owner, kind);
        text_add(&id, "%s-%s", xml_get(set, "id"), name);
        cib_add(set, "nvpair", XML_ATTRIBUTES("id", id.bytes, "name", name, "value", value));
    } else if (!xml_has(pair, "value", value)) {
        cib_set_attribute(pair, "value", value);
    }
}

const char *cib_get_option(const struct cib *cib, const char *name)
{
    return cib_get(cib->options, OPTION_SET, name);
}

void cib_set_option(struct cib *cib, const char *name, const char *value)
{
    cib_set(cib, cib->options, OPTION_SET, name, value);
}

static bool is_one_of(const char *value, const char *const *words)
{
    while (value != NULL && *words != NULL && strcasecmp(value, *words) != 0)
        words++;
    return value != NULL && *words != NULL;
}

bool cib_is_true(const char *value)
{
    return is_one_of(value, (const char *[]){"true", "on", "yes", "y", "1", NULL});
}

bool cib_is_false(const char *value)
{
    return is_one_of(value, (const char *[]){"false", "off", "no", "n", "0", NULL});
}

// --- nodes ---------------------------------------------------------------------------------------

struct xml *cib_find_node(const struct cib *cib, const char *host)
{
    return xml_find(cib->nodes, "node", "uname", host);
}

const struct xml *cib_find_state(const struct cib *cib, const char *host)
{
    const struct xml *state = xml_child(cib->status, "node_state");
    while (state != NULL && !xml_has(state, "uname", host))
        state = state->next;
    return state;
}

// Since Pacemaker 2.1.7, in_ccm and crmd hold the time of the join, or 0.
bool cib_node_is_up(const struct cib *cib, const char *host)
{
    const struct xml *state = cib_find_state(cib, host);
    return state != NULL && !cib_is_false(xml_get(state, "in_ccm")) &&
           !is_one_of(xml_get(state, "crmd"), (const char *[]){"", "offline", "0", NULL});
}

bool cib_node_is_online(const struct cib *cib, const char *host)
{
    return cib_node_is_up(cib, host) && xml_has(cib_find_state(cib, host), "join", "member");
}

// A fence and an orderly exit both set `expected` to "down".
bool cib_awaits_fence(const struct cib *cib)
{
    for (const struct xml *node = cib->nodes->first; node != NULL; node = node->next) {
        const char *host = xml_get(node, "uname");
        if (!cib_node_is_up(cib, host) && xml_has(cib_find_state(cib, host), "expected", "member"))
            return true;
    }
    return false;
}

const char *cib_get_transient(const struct cib *cib, const char *host, const char *name)
{
    return cib_get(xml_child(cib_find_state(cib, host), "transient_attributes"), CIB_PARAMETERS,
                   name);
}

bool cib_node_is_standby(const struct cib *cib, const char *host)
{
    return cib_is_true(cib_get(cib_find_node(cib, host), CIB_PARAMETERS, "standby")) ||
           cib_is_true(cib_get_transient(cib, host, "standby"));
}

bool cib_set_transient(const char *host, const char *name, const char *value, struct text *why)
{
    TEXT(change, NAME_MAX);
    text_add(&change, value != NULL ? "--update=%s" : "--delete", value);
    return command_run((const char *[]){"attrd_updater", "--name", name, change.bytes,
                                        host != NULL ? "--node" : NULL, host, NULL},
                       NULL, NULL, why);
}
