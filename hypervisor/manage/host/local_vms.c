// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/host/local_vms.h"

#include <fcntl.h>
#include <glob.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/host/local_socket.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/agent_shutdown.h"
#include "hypervisor/link/control_call.h"
#include "hypervisor/manage/host/local_tolerance.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/files/vm_tolerance.h"
#include "hypervisor/vm/status/run_folder.h"
#include "hypervisor/vm/status/run_status.h"
#include "hypervisor/vm/vm.h"

enum { LOOK_EVERY_US = 50000, POWER_OFF_MS = 10000, ANNOUNCE_MS = 2000 };

// --- finding them --------------------------------------------------------------------------------

bool local_vm_identify(const char *directory, char identity[FILE_IDENTITY_TEXT_BYTES])
{
    struct persistent_id id;
    bool is_known = persistent_id_read_path(directory, &id) == 0;
    text_copy(identity, FILE_IDENTITY_TEXT_BYTES, is_known ? id.first : "");
    return is_known;
}

void local_vm_register(struct vm *vm)
{
    char identity[FILE_IDENTITY_TEXT_BYTES], folder[VM_RUN_PATH_BYTES];
    unlinkat(vm->here, VM_RUN_LINK, 0);
    (void)!symlinkat(vm->directory, vm->here, VM_RUN_LINK);
    unlinkat(vm->here, VM_RUN_IDENTITY, 0);
    if (local_vm_identify(vm->directory, identity))
        (void)!symlinkat(identity, vm->here, VM_RUN_IDENTITY);
    unlinkat(vm->here, VM_RUN_ID, 0);
    vm_id_note(vm);
    if (vm->id[0] != '\0')
        (void)!symlinkat(vm->id, vm->here, VM_RUN_ID);
    vm_run_path(vm, "", folder);
    local_tolerance_mark(folder, vm_tolerance_may_be_enabled(vm));
}

static bool read_link(const char *folder, const char *name, char *target, size_t capacity)
{
    TEXT(link, PATH_MAX);
    text_add(&link, "%s/%s", folder, name);
    ssize_t length = readlink(link.bytes, target, capacity - 1);
    target[length > 0 ? length : 0] = '\0';
    return length > 0;
}

bool local_vm_read_identity(const char *folder, char identity[FILE_IDENTITY_TEXT_BYTES])
{
    return read_link(folder, VM_RUN_IDENTITY, identity, FILE_IDENTITY_TEXT_BYTES);
}

bool local_vm_read_id(const char *folder, char id[PERSISTENT_ID_BYTES])
{
    return read_link(folder, VM_RUN_ID, id, PERSISTENT_ID_BYTES);
}

bool local_vm_read_directory(const char *folder, char directory[PATH_MAX])
{
    return read_link(folder, VM_RUN_LINK, directory, PATH_MAX);
}

// The supervisor and the VM process hold a lock on the folder (vm_settle_here).
static bool is_running(const char *folder)
{
    CLEANUP_CLOSE int file = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    return file >= 0 && flock(file, LOCK_SH | LOCK_NB) != 0;
}

bool local_vm_is_standby(const char *folder)
{
    TEXT(path, PATH_MAX);
    text_add(&path, "%s/" VM_RUN_STANDBY, folder);
    return access(path.bytes, F_OK) == 0;
}

static void list(struct paths *folders, bool is_standby)
{
    glob_t found = {.gl_pathc = 0};
    run_folders_glob("", &found);
    for (size_t i = 0; i < found.gl_pathc; i++) {
        if (local_vm_is_standby(found.gl_pathv[i]) == is_standby && is_running(found.gl_pathv[i]))
            paths_add(folders, found.gl_pathv[i]);
    }
    globfree(&found);
}

void local_vms_list(struct paths *folders)
{
    list(folders, false);
}

void local_standbys_list(struct paths *folders)
{
    list(folders, true);
}

bool local_vm_is_named(const char *folder, const char *name)
{
    char directory[PATH_MAX], id[PERSISTENT_ID_BYTES], named[PERSISTENT_ID_BYTES];
    if (persistent_id_parse(name, named) && local_vm_read_id(folder, id))
        return strcmp(id, named) == 0;
    return local_vm_read_directory(folder, directory) &&
           (strcmp(directory, name) == 0 || strcmp(basename(directory), name) == 0);
}

static bool belongs_to(const char *folder, const char *directory)
{
    static struct vm vm;
    char path[VM_RUN_PATH_BYTES];
    TEXT(ignored, 1); // a directory that cannot be opened counts as another VM's
    if (!vm_find(&vm, directory, &ignored))
        return false;
    vm_run_path(&vm, "", path);
    return strcmp(path, folder) == 0;
}

bool local_vm_load(const char *folder, struct vm *vm, struct text *why)
{
    char directory[PATH_MAX];
    if (local_vm_read_directory(folder, directory) && belongs_to(folder, directory))
        return vm_load(vm, directory, why);
    text_add(why, "cannot find the VM's directory");
    return false;
}

// --- controlling them ----------------------------------------------------------------------------

bool local_vm_wait_gone(const char *folder, uint64_t deadline_ms)
{
    while (is_running(folder)) {
        if (clock_now_ms(CLOCK_MONOTONIC) >= deadline_ms)
            return false;
        usleep(LOOK_EVERY_US);
    }
    return true;
}

// Events arrive while a migration runs, so a timeout of the socket alone would never expire.
struct call {
    int socket;
    uint64_t deadline_ms;
    local_vm_listener *hear; // may be NULL
    void *context;
};

static void limit_call(void *context, struct json_object *event)
{
    struct call *call = context;
    if (event != NULL && call->hear != NULL)
        call->deadline_ms = call->hear(call->context, event);
    uint64_t now_ms = clock_now_ms(CLOCK_MONOTONIC);
    control_limit_wait(call->socket, now_ms < call->deadline_ms ? call->deadline_ms - now_ms : 1);
}

static bool begin_call(struct call *call, const char *folder, struct text *why)
{
    TEXT(path, PATH_MAX);
    text_add(&path, "%s/control", folder);
    call->socket = local_socket_connect_at_once(path.bytes);
    if (call->socket < 0)
        text_fail(why, code_of_errno(call->socket), "%s: %s", path.bytes, strerror(-call->socket));
    else
        limit_call(call, NULL);
    return call->socket >= 0;
}

bool local_vm_call(const char *folder, const char *command, struct json_object *arguments,
                   uint64_t deadline_ms, struct text *why)
{
    return local_vm_follow(folder, command, arguments, deadline_ms, NULL, NULL, why);
}

bool local_vm_follow(const char *folder, const char *command, struct json_object *arguments,
                     uint64_t deadline_ms, local_vm_listener *hear, void *context, struct text *why)
{
    struct call call = {.deadline_ms = deadline_ms, .hear = hear, .context = context};
    return begin_call(&call, folder, why) &&
           control_follow(call.socket, command, arguments,
                          &(struct control_listener){limit_call, &call}, why);
}

static int connect_agent(const void *folder)
{
    TEXT(path, PATH_MAX);
    text_add(&path, "%s/agent", (const char *)folder);
    return local_socket_connect(path.bytes);
}

bool local_vm_await_shutdown(const char *folder, uint64_t deadline_ms)
{
    struct child asker;
    agent_shutdown_begin(&asker, connect_agent, folder);
    bool is_gone = local_vm_wait_gone(folder, deadline_ms);
    agent_shutdown_end(&asker);
    return is_gone;
}

struct json_object *local_vm_ask(const char *folder, const char *command, uint64_t deadline_ms)
{
    struct call call = {.deadline_ms = deadline_ms};
    struct json_object *answer = NULL;
    TEXT(ignored, 1); // the caller is told that there is no answer
    bool has_answered = begin_call(&call, folder, &ignored) &&
                        control_call(call.socket, command, NULL, &answer, &ignored);
    return has_answered ? answer : NULL;
}

struct json_object *local_vm_describe(const char *folder, uint64_t deadline_ms)
{
    enum { BUSY_S = RUN_STATUS_EVERY_S + 3 };
    CLEANUP_JSON struct json_object *last = is_running(folder) ? run_status_read(folder) : NULL;
    struct json_object *answer =
        json_number(last, "busy_seconds") < BUSY_S && clock_now_ms(CLOCK_MONOTONIC) < deadline_ms
            ? local_vm_ask(folder, "query-status", deadline_ms)
            : NULL;
    return answer != NULL ? answer : json_object_get(last);
}

void local_vm_find_status(const char *folder, uint64_t deadline_ms, struct text *status)
{
    struct json_object *answer = local_vm_ask(folder, "query-status", deadline_ms), *name;
    if (json_object_object_get_ex(answer, "status", &name))
        text_add(status, "%s", json_object_get_string(name));
    json_object_put(answer);
}

void local_vm_announce_stop(const char *folder, enum run_actor by, const char *reason)
{
    struct json_object *arguments = json_object_new_object();
    TEXT(ignored, 1); // only the recorded cause of the stop depends on it
    json_add_text(arguments, "by", run_actor_names[by]);
    json_add_text(arguments, "reason", reason);
    local_vm_call(folder, "set-stop-cause", arguments, clock_now_ms(CLOCK_MONOTONIC) + ANNOUNCE_MS,
                  &ignored);
    json_object_put(arguments);
}

bool local_vm_is_powered_off(const char *folder)
{
    CLEANUP_JSON struct json_object *last = run_status_read(folder);
    return strcmp(json_text(last, "status"), RUN_STATUS_OFF) == 0;
}

bool local_vm_power_off(const char *folder, struct text *why)
{
    TEXT(problem, PATH_MAX);
    uint64_t deadline_ms = clock_now_ms(CLOCK_MONOTONIC) + POWER_OFF_MS;
    local_vm_call(folder, "quit", NULL, deadline_ms, &problem);
    if (local_vm_wait_gone(folder, deadline_ms))
        return true;
    text_fail(why, CODE_VM_SILENT, "%s",
              problem.length > 0 ? problem.bytes : "its supervisor has not exited");
    return false;
}

bool local_standby_has_link(const char *folder)
{
    CLEANUP_JSON struct json_object *answer =
        local_vm_ask(folder, "query-ft", clock_now_ms(CLOCK_MONOTONIC) + ANNOUNCE_MS);
    return json_flag(answer, "has_link");
}
