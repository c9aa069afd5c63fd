// SPDX-License-Identifier: Apache-2.0
// Starting, showing and cancelling tasks.
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/manage/cluster/task_search.h"
#include "hypervisor/web/api/fields.h"
#include "hypervisor/web/api/limits.h"
#include "hypervisor/web/api/members.h"
#include "hypervisor/web/broker/access.h"
#include "hypervisor/web/broker/arguments.h"
#include "hypervisor/web/broker/tasks.h"
#include "hypervisor/web/handlers/handlers.h"

static bool read_wait(struct request *request, unsigned *seconds)
{
    const char *text = fields_value(request->values, "wait");
    unsigned long long given = text != NULL ? strtoull(text, NULL, 10) : 0;
    *seconds = (unsigned)given;
    return given <= WEB_WAIT_S ||
           request_refuse(request, 400, "'wait' is at most %d seconds", WEB_WAIT_S);
}

// --- starting ------------------------------------------------------------------------------------

static const char *vm_of(const struct request *request)
{
    const struct field *name = route_find_field(request->match.route, "name");
    if (request->vm[0] != '\0')
        return basename(request->vm);
    return name != NULL && name->kind == FIELD_NEW_VM
               ? basename(fields_value(request->values, "name"))
               : NULL;
}

static struct json_object *describe(const struct request *request, const char *id)
{
    struct json_object *task = json_object_new_object();
    char node[HOST_NAME_MAX + 1];
    TEXT(title, 600);
    state_node_name(node);
    arguments_add_title(request, &title);
    json_add_text(task, "id", id);
    json_add_text(task, "title", title.bytes);
    json_add_text(task, "operation", request->match.route->id);
    json_add_text(task, "role", role_name(request->match.route->role));
    json_add_text(task, "vm", vm_of(request));
    json_add_text(task, "vm_id", request->vm_id[0] != '\0' ? request->vm_id : NULL);
    access_label_task(request, task);
    json_add_text(task, "user", request->caller.user);
    json_add_text(task, "node", node);
    json_add_text(task, "state", "running");
    json_add_number(task, "started_ms", (uint64_t)state_time_ms());
    json_add_text(task, "ended_ms", NULL);
    json_add_text(task, "progress", NULL);
    json_add_flag(task, "cancellable", request->match.route->is_cancellable);
    json_add_text(task, "result", NULL);
    json_add_text(task, "error", NULL);
    json_add_array(task, "warnings");
    return task;
}

static bool start(struct request *request, const char *id)
{
    ARGUMENTS(arguments);
    char input[TASK_PATH_BYTES];
    task_path(id, ".input", input);
    if (!arguments_build(request, input, &arguments))
        return false;
    CLEANUP_JSON struct json_object *task = describe(request, id);
    int lock = task_admit(id, task);
    if (lock < 0 && errno == EAGAIN)
        return request_refuse(request, 429, "%d tasks are running on this node; try again later",
                              WEB_TASKS_RUNNING);
    if (lock < 0)
        return request_refuse_errno(request, STATE_TASKS, errno);
    if (arguments.content != NULL &&
        !state_write(AT_FDCWD, input, arguments.content, strlen(arguments.content))) {
        request_refuse_errno(request, STATE_TASKS, errno);
        close(lock);
        return false;
    }
    return task_launch(request, id, task, &arguments.call, lock) ||
           request_refuse(request, 503, "cannot start the task: %s", strerror(errno));
}

void handle_task(struct request *request)
{
    char id[ID_LENGTH + 1];
    unsigned wait_s;
    TEXT(location, 64);
    task_make_id(id);
    if (!read_wait(request, &wait_s) || !start(request, id))
        return;
    task_wait(id, wait_s);
    struct json_object *task = task_read(id), *head = json_object_new_object();
    text_add(&location, API_PREFIX "/tasks/%s", id);
    json_add_text(head, "location", location.bytes);
    int status = wait_s == 0 || task_is_running(task) ? 202
                 : json_string(task, "error") == NULL ? 200
                                                      : 409;
    request_reply_json(request, status, task, head);
}

// --- existing ones -------------------------------------------------------------------------------

void handle_tasks(struct request *request)
{
    CLEANUP_PATHS struct paths ids = {.count = 0};
    struct json_object *tasks = json_object_new_array();
    state_list(AT_FDCWD, STATE_TASKS, ID_LENGTH, &ids);
    for (size_t i = ids.count; i-- > 0;) {
        struct json_object *task = task_read_for(&request->caller, ids.each[i]);
        if (task != NULL)
            json_object_array_add(tasks, task);
    }
    request_reply_json(request, 200, tasks, NULL);
}

static struct json_object *find(struct request *request, const char *id, bool *is_here)
{
    CLEANUP_JSON struct json_object *task = task_read(id);
    *is_here = task != NULL;
    if (task == NULL && state_is_digits(id, ID_LENGTH))
        task = task_search(id, NULL);
    if (task != NULL && access_role_on(&request->caller, task) != ROLE_NONE)
        return json_object_get(task);
    request_refuse(request, 404, "there is no task '%.40s'", id);
    return NULL;
}

// Takes `task`, and returns its latest state.
static struct json_object *wait_elsewhere(const char *id, struct json_object *task,
                                          int64_t deadline_ms)
{
    enum { STEP_MS = 500 };
    while (task_is_running(task) && state_clock_ms() < deadline_ms) {
        poll(NULL, 0, STEP_MS);
        struct json_object *later = task_search(id, json_text(task, "node"));
        if (later != NULL) {
            json_object_put(task);
            task = later;
        }
    }
    return task;
}

void handle_task_show(struct request *request)
{
    const char *id = route_parameter(&request->match, "id");
    unsigned wait_s;
    bool is_here;
    if (!read_wait(request, &wait_s))
        return;
    int64_t deadline_ms = state_clock_ms() + (int64_t)wait_s * 1000;
    if (state_is_digits(id, ID_LENGTH))
        task_wait(id, wait_s);
    struct json_object *task = find(request, id, &is_here);
    if (task != NULL)
        request_reply_json(request, 200, is_here ? task : wait_elsewhere(id, task, deadline_ms),
                           NULL);
}

static bool cancel(struct request *request, struct json_object *task, bool is_here)
{
    const char *id = json_text(task, "id");
    TEXT(why, PATH_MAX);
    if (is_here)
        return local_task_cancel(id) || request_refuse_errno(request, STATE_TASKS, errno);
    return task_search_cancel(id, json_text(task, "node"), &why) ||
           request_refuse_why(request, 503, &why);
}

static bool may_cancel(struct request *request, struct json_object *task)
{
    if (role_parse(json_string(task, "role")) > access_role_on(&request->caller, task))
        return request_refuse(request, 403, "only an %s can cancel this task",
                              json_text(task, "role"));
    if (!task_is_running(task))
        return request_refuse(request, 409, "the task has ended");
    return json_flag(task, "cancellable") ||
           request_refuse(request, 409, "this task cannot be cancelled, or is being cancelled");
}

void handle_task_cancel(struct request *request)
{
    const char *id = route_parameter(&request->match, "id");
    bool is_here;
    CLEANUP_JSON struct json_object *task = find(request, id, &is_here);
    if (task == NULL || !may_cancel(request, task) || !cancel(request, task, is_here))
        return;
    if (json_string(task, "vm") != NULL)
        text_copy(request->vm, sizeof(request->vm), json_string(task, "vm"));
    text_copy(request->vm_id, sizeof(request->vm_id), json_text(task, "vm_id"));
    request_record(request, EVENT_INFO, "web.cancel", NULL, "Cancelled the task \"%s\" of %s",
                   json_string(task, "title"), json_string(task, "user"));
    request_reply_json(request, 202, json_object_get(task), NULL);
}
