// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/records/record_answer.h"

#include <errno.h>
#include <string.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/protocol/promises/abilities.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/host/autostart_progress.h"
#include "hypervisor/manage/host/default_engine.h"
#include "hypervisor/manage/records/host_log.h"
#include "hypervisor/manage/records/local_tasks.h"
#include "hypervisor/manage/records/record_folder.h"
#include "hypervisor/manage/records/sample_spool.h"
#include "hypervisor/store/host_copy.h"
#include "hypervisor/vm/hardware/bridge.h"

enum { WHY_BYTES = 1000, REPORT_AGE_MS_MAX = 120000 };

typedef struct json_object *answerer(struct json_object *request, struct text *why);

static struct json_object *tell_samples(struct json_object *request, struct text *why)
{
    CLEANUP_FREE char *lines = spool_read(json_text(request, "key"), false);
    struct json_object *answer = json_object_new_object();
    (void)why;
    json_add_text(answer, "lines", lines);
    json_add_flag(answer, "idle", !record_has_monitor());
    return answer;
}

static struct json_object *tell_log(struct json_object *request, struct text *why)
{
    return host_log_read(json_text(request, "source"), (unsigned)json_number(request, "count"),
                         why);
}

static struct json_object *tell_vm_log(struct json_object *request, struct text *why)
{
    return host_log_read_vm(json_text(request, "identity"), json_text(request, "folder"),
                            (unsigned)json_number(request, "count"), why);
}

static struct json_object *tell_task(const char *id, bool cancels, struct text *why)
{
    CLEANUP_JSON struct json_object *task = local_task_read(id);
    if (cancels && (task == NULL || !local_task_cancel(id))) {
        text_fail(why, CODE_FAILED, "cannot cancel the task: %s",
                  task == NULL ? "it is gone" : strerror(errno));
        return NULL;
    }
    struct json_object *answer = json_object_new_object(), *tasks = json_add_array(answer, "tasks");
    if (task != NULL)
        json_object_array_add(tasks, json_object_get(task));
    json_add_flag(answer, "cancelled", cancels);
    return answer;
}

static struct json_object *tell_tasks(struct json_object *request, struct text *why)
{
    if (*json_text(request, "id") != '\0')
        return tell_task(json_text(request, "id"), json_flag(request, "cancel"), why);
    struct json_object *answer = json_object_new_object();
    json_object_object_add(answer, "tasks", local_tasks_list());
    return answer;
}

static struct json_object *tell_conditions(struct json_object *request, struct text *why)
{
    struct json_object *report = record_read_own(RECORD_REPORT, REPORT_AGE_MS_MAX);
    (void)request;
    if (report == NULL)
        text_fail(why, CODE_HOST_STEP, "it does not check for alerts");
    return report;
}

static struct json_object *tell_volumes(struct json_object *request, struct text *why)
{
    CLEANUP_PATHS struct paths usable = {.count = 0};
    struct json_object *answer = json_object_new_object();
    (void)why;
    if (record_has_monitor())
        record_volumes(&usable);
    json_add_number(answer, "volumes",
                    paths_have(&usable, json_text(request, "volume")) ? usable.count : 0);
    return answer;
}

static struct json_object *tell_bridge(struct json_object *request, struct text *why)
{
    CLEANUP_PATHS struct paths found = {.count = 0};
    struct json_object *answer = json_object_new_object();
    struct json_object *warnings = json_add_array(answer, "warnings");
    (void)why;
    bridge_find_warnings(json_text(request, "name"), (unsigned)json_number(request, "vlan"),
                         &found);
    for (size_t i = 0; i < found.count; i++)
        json_append_text(warnings, found.each[i]);
    return answer;
}

// Release 0.4.0 takes a host without these three for an older one, and refuses some changes.
struct json_object *record_abilities(void)
{
    struct json_object *abilities = abilities_list();
    json_append_text(abilities, "vm-ids");
    json_append_text(abilities, "vm-version-4");
    json_append_text(abilities, "labels-2");
    return abilities;
}

static struct json_object *tell_abilities(struct json_object *request, struct text *why)
{
    struct json_object *answer = json_object_new_object();
    (void)request;
    (void)why;
    json_object_object_add(answer, "abilities", record_abilities());
    return answer;
}

static struct json_object *tell_users(struct json_object *request, struct text *why)
{
    HOST_COPY(copy);
    struct json_object *answer = json_object_new_object();
    const char *id = json_text(request, "id");
    (void)why;
    host_copy_read(&people_records, &copy);
    if ((*id == '\0' || strcmp(id, json_text(copy.value, "id")) == 0) &&
        json_number(copy.value, "revision") > json_number(request, "revision"))
        json_object_object_add(answer, "copy", host_copy_pack(&copy));
    return answer;
}

static struct json_object *tell_autostart(struct json_object *request, struct text *why)
{
    (void)request;
    (void)why;
    return autostart_progress_tell();
}

static struct json_object *tell_kvm(struct json_object *request, struct text *why)
{
    struct json_object *answer = json_object_new_object();
    (void)request;
    (void)why;
    json_add_flag(answer, "kvm", default_engine_host_has_kvm());
    return answer;
}

static answerer *find(const char *what)
{
    static const struct {
        const char *what;
        answerer *tell;
    } table[] = {
        {"samples", tell_samples},
        {"log", tell_log},
        {"vm-log", tell_vm_log},
        {"tasks", tell_tasks},
        {"conditions", tell_conditions},
        {"volumes", tell_volumes},
        {"bridge", tell_bridge},
        {"abilities", tell_abilities},
        {"users", tell_users},
        {"autostart", tell_autostart},
        {"kvm", tell_kvm},
    };
    for (size_t i = 0; i < sizeof(table) / sizeof(table[0]); i++) {
        if (strcmp(table[i].what, what) == 0)
            return table[i].tell;
    }
    return NULL;
}

bool record_answer_exists(const char *what)
{
    return find(what) != NULL;
}

struct json_object *record_answer(struct json_object *request)
{
    answerer *tell = find(json_text(request, "what"));
    TEXT(why, WHY_BYTES);
    CHECK(tell != NULL);
    struct json_object *answer = tell(request, &why);
    if (answer != NULL)
        return answer;
    answer = json_object_new_object();
    json_add_text(answer, "error", why.bytes);
    json_add_signed(answer, "code", why.code);
    return answer;
}
