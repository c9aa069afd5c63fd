// SPDX-License-Identifier: Apache-2.0
// What a caller without a cluster-wide role sees of lists and events.
//
// An event is shown if the caller may see the VM with its ID. One of release 0.3.0 has only a name:
// the caller must see every VM of that name on its volume, and one of them had the name by then.
// The events of a deleted VM are not shown.
#include <fcntl.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/protocol/file_identity.h"
#include "fs/protocol/persistent_id.h"
#include "hypervisor/manage/cluster/background.h"
#include "hypervisor/manage/health/health.h"
#include "hypervisor/vm/catalog/vm_names.h"
#include "hypervisor/web/api/fields.h"
#include "hypervisor/web/broker/access.h"
#include "hypervisor/web/broker/state.h"

enum { LOOKUP_MS = 2000, SEARCH_AGE_MS = 30000 };

// --- events --------------------------------------------------------------------------------------

// The directories of all VMs; NULL if some may be missing.
static struct json_object *search(const void *unused)
{
    CLEANUP_PATHS struct paths found = {.count = 0};
    TEXT(ignored, 1); // the caller is told that the answer is unknown
    (void)unused;
    if (!vm_names_list(NULL, &found, &ignored))
        return NULL;
    struct json_object *directories = json_object_new_array();
    for (size_t i = 0; i < found.count; i++)
        json_append_text(directories, found.each[i]);
    return directories;
}

// When it was made or renamed.
static int64_t find_named_ms(const char *directory)
{
    static struct vm vm;
    struct vm_labels labels;
    struct file_identity identity;
    TEXT(ignored, 1); // in doubt no earlier event is shown
    CLEANUP_CLOSE int folder = open(directory, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (folder < 0 || file_identity_read(folder, &identity) != 0 ||
        !vm_find(&vm, directory, &ignored) || !vm_labels_read(&vm, &labels, &ignored))
        return INT64_MAX;
    int64_t born_ms = identity.born.tv_sec * 1000 + identity.born.tv_nsec / 1000000;
    return born_ms > labels.renamed_ms ? born_ms : labels.renamed_ms;
}

// The last search may be older than a new VM, which is in the usual place if its operator has only
// a folder.
static bool is_of_own_vm(const struct caller *caller, struct json_object *event,
                         struct json_object *directories)
{
    CLEANUP_PATHS struct paths namesakes = {.count = 0};
    const char *name = json_text(event, "vm"), *volume = json_text(event, "volume");
    bool had_name = false;
    TEXT(usual, PATH_MAX);
    text_add(&usual, "%s/" VM_FOLDER "/%s", volume, name);
    paths_add(&namesakes, usual.bytes);
    for (size_t i = 0; i < json_length(directories); i++) {
        const char *directory = json_object_get_string(json_at(directories, i));
        if (strcmp(basename(directory), name) == 0 && path_is_below(directory, volume) &&
            strcmp(directory, usual.bytes) != 0)
            paths_add(&namesakes, directory);
    }
    for (size_t i = 0; i < namesakes.count; i++) {
        if (access(namesakes.each[i], F_OK) != 0)
            continue;
        if (access_role_in(caller, namesakes.each[i]) == ROLE_NONE)
            return false;
        had_name = had_name || find_named_ms(namesakes.each[i]) <= json_signed(event, "time_ms");
    }
    return had_name;
}

static bool names_vm(struct json_object *event)
{
    const char *name = json_string(event, "vm");
    return name != NULL && name[0] != '.' && name[0] != '\0' && strchr(name, '/') == NULL;
}

struct question {
    const struct caller *caller;
    struct json_object *event, *directories;
};

static struct json_object *answer(const void *context)
{
    const struct question *question = context;
    const char *id = json_string(question->event, "vm_id");
    bool is_shown = id != NULL
                        ? access_role_by_id(question->caller, id, NULL) != ROLE_NONE
                        : is_of_own_vm(question->caller, question->event, question->directories);
    return is_shown ? json_object_new_object() : NULL;
}

bool access_sees_event(const struct caller *caller, struct json_object *event)
{
    static struct json_object *directories; // a stream asks for every event of the cluster
    static int64_t searched_ms;
    if (caller->role != ROLE_NONE || !names_vm(event))
        return caller->role != ROLE_NONE;
    if (directories == NULL || state_clock_ms() - searched_ms > SEARCH_AGE_MS) {
        json_object_put(directories);
        directories = background_run(search, NULL, LOOKUP_MS);
        searched_ms = state_clock_ms();
    }
    CLEANUP_JSON struct json_object *yes =
        directories != NULL
            ? background_run(answer, &(struct question){caller, event, directories}, LOOKUP_MS)
            : NULL;
    return yes != NULL;
}

// --- lists ---------------------------------------------------------------------------------------

// Has a member for the ID of each VM that the caller may see.
static struct json_object *list_own_ids(const struct caller *caller,
                                        struct json_object *directories)
{
    struct json_object *ids = json_object_new_object();
    for (size_t i = 0; i < json_length(directories); i++) {
        const char *directory = json_object_get_string(json_at(directories, i));
        struct persistent_id id;
        if (access_role_in(caller, directory) != ROLE_NONE &&
            persistent_id_read_path(directory, &id) == 0)
            json_add_flag(ids, id.text, access_role_by_id(caller, id.text, directory) != ROLE_NONE);
    }
    return ids;
}

// Newest first, so that a long history costs only as much as the events that are wanted.
static void filter_events(const struct request *request, struct json_object *events)
{
    CLEANUP_JSON struct json_object *directories = search(NULL);
    CLEANUP_JSON struct json_object *refused = json_object_new_object(); // older ones are too
    CLEANUP_JSON struct json_object *own = list_own_ids(&request->caller, directories);
    const char *last = fields_value(request->values, "last");
    uint64_t room = last != NULL ? strtoull(last, NULL, 10) : UINT64_MAX;
    for (size_t i = json_length(events); i-- > 0;) {
        struct json_object *event = json_at(events, i);
        TEXT(key, PATH_MAX);
        text_add(&key, "%s/%s", json_text(event, "volume"), json_text(event, "vm"));
        const char *id = json_string(event, "vm_id");
        bool is_shown =
            room > 0 && (id != NULL ? json_flag(own, id)
                                    : directories != NULL && names_vm(event) &&
                                          !json_flag(refused, key.bytes) &&
                                          is_of_own_vm(&request->caller, event, directories));
        room -= is_shown;
        if (!is_shown && id == NULL)
            json_add_flag(refused, key.bytes, true);
        if (!is_shown)
            json_object_array_del_idx(events, i, 1);
    }
}

static void filter_vms(const struct caller *caller, struct json_object *rows)
{
    for (size_t i = json_length(rows); i-- > 0;) {
        struct json_object *row = json_at(rows, i);
        if ((json_object_object_get_ex(row, "tags", NULL)
                 ? access_role_on(caller, row)
                 : access_role_in(caller, json_text(row, "directory"))) == ROLE_NONE)
            json_object_array_del_idx(rows, i, 1);
    }
}

// Its sentences and its rules name other VMs.
static void filter_ha(const struct caller *caller, struct json_object *ha)
{
    static const char *const rules[] = {"after", "with", "apart", "prefer_apart"};
    enum { RULES = sizeof(rules) / sizeof(rules[0]) };
    struct json_object *vms = json_object_object_get(ha, "vms");
    filter_vms(caller, vms);
    json_add_array(ha, "problems");
    for (size_t i = 0; i < json_length(vms) * RULES; i++)
        json_object_object_del(json_at(vms, i / RULES), rules[i % RULES]);
}

// A job has no folder or tags by which it could be judged.
static void filter_tasks(const struct caller *caller, struct json_object *reply)
{
    struct json_object *tasks = json_object_object_get(reply, "tasks");
    json_add_array(reply, "jobs");
    for (size_t i = json_length(tasks); i-- > 0;) {
        if (access_role_on(caller, json_at(tasks, i)) == ROLE_NONE)
            json_object_array_del_idx(tasks, i, 1);
    }
}

static void filter_hosts(struct json_object *hosts)
{
    static const char *const sums[] = {"vms", "vm_vcpus", "vm_memory_bytes"};
    for (size_t i = 0; i < json_length(hosts) * 3; i++)
        json_add_text(json_at(hosts, i / 3), sums[i % 3], NULL);
}

// The labels in the list may be a minute old, so the VM must also be the caller's now. A detail
// may name other VMs.
static void keep_own_vms(const struct caller *caller, struct json_object *rows)
{
    for (size_t i = json_length(rows); i-- > 0;) {
        struct json_object *row = json_at(rows, i);
        if (access_role_on(caller, row) == ROLE_NONE ||
            access_role_in(caller, json_text(row, "directory")) == ROLE_NONE)
            json_object_array_del_idx(rows, i, 1);
        else if (!condition_is(row, KIND_VM_DOWN))
            json_object_object_del(row, "detail");
    }
}

static void filter_health(const struct caller *caller, struct json_object *health)
{
    keep_own_vms(caller, json_object_object_get(health, "conditions"));
    keep_own_vms(caller, json_object_object_get(health, "vms"));
    json_object_object_del(health, "passed");
    health_conclude(health);
}

void access_filter_reply(const struct request *request, struct json_object *reply)
{
    const char *schema = request->match.route->schema;
    if (strcmp(schema, "Vms") == 0)
        filter_vms(&request->caller, reply);
    else if (strcmp(schema, "Events") == 0)
        filter_events(request, reply);
    else if (strcmp(schema, "ClusterTasks") == 0)
        filter_tasks(&request->caller, reply);
    else if (strcmp(schema, "Hosts") == 0)
        filter_hosts(reply);
    else if (strcmp(schema, "ClusterHealth") == 0)
        filter_health(&request->caller, reply);
    else if (strcmp(schema, "Ha") == 0)
        filter_ha(&request->caller, reply);
}
