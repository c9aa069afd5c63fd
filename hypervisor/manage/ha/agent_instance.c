// SPDX-License-Identifier: Apache-2.0
// The agent's means: the VM's instance on this host, a look at the volume, and notes.
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/host/local_socket.h"
#include "base/host/mount_type.h"
#include "base/host/node_name.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/control_call.h"
#include "hypervisor/link/nodes.h"
#include "hypervisor/manage/cluster/background.h"
#include "hypervisor/manage/cluster/command.h"
#include "hypervisor/manage/cluster/starter.h"
#include "hypervisor/manage/ha/agent_private.h"
#include "hypervisor/manage/ha/ha_update.h"
#include "hypervisor/manage/host/cpu_baseline.h"
#include "hypervisor/manage/host/local_vms.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/events/vm_event.h"
#include "hypervisor/vm/files/vm_tolerance.h"
#include "hypervisor/vm/vm_access.h"
#include "hypervisor/vm/vm_drives.h"

enum { GONE_MS = 3000, NUMBER_BYTES = 24, DECIMAL = 10, STATUS_BYTES = 32 };

const char *agent_parameter(const char *name)
{
    TEXT(variable, NAME_MAX);
    text_add(&variable, "OCF_RESKEY_%s", name);
    const char *value = getenv(variable.bytes);
    return value != NULL ? value : "";
}

bool agent_find_vm(const struct agent *agent, struct vm *vm)
{
    char directory[PATH_MAX];
    TEXT(ignored, 1); // the command that starts it says why
    if (agent->vm_id[0] == '\0')
        return vm_find(vm, agent->directory, &ignored);
    if (!vm_id_find(agent->vm_id, agent->directory, directory, &ignored))
        return false;
    vm_id_remember(agent->vm_id, directory);
    return vm_find(vm, directory, &ignored);
}

// --- the instance --------------------------------------------------------------------------------

// A link to where the last action has found the instance.
static void name_shortcut(const struct agent *agent, struct text *path)
{
    text_add(path, AGENT_NOTES "/%s.folder", basename(agent->id));
}

// Without it, each monitor would look at each VM of the host.
static bool follow_shortcut(struct agent *agent)
{
    char id[PERSISTENT_ID_BYTES];
    TEXT(path, PATH_MAX);
    name_shortcut(agent, &path);
    ssize_t length = readlink(path.bytes, agent->folder, sizeof(agent->folder) - 1);
    agent->folder[length > 0 ? length : 0] = '\0';
    return length > 0 && local_vm_read_id(agent->folder, id) && strcmp(id, agent->vm_id) == 0 &&
           !local_vm_is_standby(agent->folder) && !local_vm_wait_gone(agent->folder, 0);
}

static void renew_shortcut(const struct agent *agent)
{
    TEXT(path, PATH_MAX);
    name_shortcut(agent, &path);
    unlink(path.bytes);
    mkdir(AGENT_NOTES, S_IRWXU);
    if (agent->folder[0] != '\0')
        (void)!symlink(agent->folder, path.bytes);
}

bool agent_find_instance(struct agent *agent)
{
    CLEANUP_PATHS struct paths folders = {.count = 0};
    if (follow_shortcut(agent))
        return true;
    local_vms_list(&folders);
    agent->folder[0] = '\0';
    for (size_t i = 0; i < folders.count; i++) {
        char id[PERSISTENT_ID_BYTES];
        if (local_vm_is_named(folders.each[i], local_vm_read_id(folders.each[i], id)
                                                   ? agent->key
                                                   : agent->directory))
            text_copy(agent->folder, sizeof(agent->folder), folders.each[i]);
    }
    renew_shortcut(agent);
    return agent->folder[0] != '\0';
}

pid_t agent_find_supervisor(const struct agent *agent)
{
    struct ucred peer = {0};
    socklen_t length = sizeof(peer);
    TEXT(control, PATH_MAX);
    text_add(&control, "%s/control", agent->folder);
    CLEANUP_CLOSE int socket = local_socket_connect(control.bytes);
    return socket >= 0 && getsockopt(socket, SOL_SOCKET, SO_PEERCRED, &peer, &length) == 0 &&
                   peer.pid > 1
               ? peer.pid
               : 0;
}

// The supervisor leads a process group. Its exit may hang on the volume long after the guest has
// ended, so the folder is then renamed to no VM.
void agent_kill(struct agent *agent)
{
    pid_t supervisor = agent_find_supervisor(agent);
    TEXT(link, PATH_MAX);
    TEXT(id, PATH_MAX);
    text_add(&link, "%s/" VM_RUN_LINK, agent->folder);
    text_add(&id, "%s/" VM_RUN_ID, agent->folder);
    if (supervisor != 0)
        kill(-supervisor, SIGKILL);
    if (!local_vm_wait_gone(agent->folder, clock_now_ms(CLOCK_MONOTONIC) + GONE_MS)) {
        unlink(id.bytes);
        unlink(link.bytes);
        (void)!symlink("killed", link.bytes);
    }
    agent->folder[0] = '\0';
}

bool agent_has_status(const struct agent *agent, const char *wanted)
{
    TEXT(status, STATUS_BYTES);
    local_vm_find_status(agent->folder, clock_now_ms(CLOCK_MONOTONIC) + AGENT_ANSWER_MS, &status);
    return strcmp(status.bytes, wanted) == 0;
}

bool agent_has_standby(const struct agent *agent)
{
    CLEANUP_JSON struct json_object *answer =
        local_vm_ask(agent->folder, "query-ft", clock_now_ms(CLOCK_MONOTONIC) + AGENT_ANSWER_MS);
    const char *state = json_text(answer, "state");
    return strcmp(state, "ready") == 0 || strcmp(state, "deciding") == 0;
}

bool agent_pass_policies(const struct agent *agent)
{
    struct json_object *actions = json_object_new_object();
    bool resets = agent->policies[POLICY_ON_WATCHDOG] == POLICY_GUEST_IN_PLACE;
    bool ignores = agent->policies[POLICY_ON_PANIC] == POLICY_GUEST_IN_PLACE;
    TEXT(ignored, 1); // the next monitor passes them again
    json_add_text(actions, "watchdog", resets ? "reset" : "poweroff");
    json_add_text(actions, "panic", ignores ? "none" : "shutdown");
    bool is_passed = local_vm_call(agent->folder, "set-action", actions,
                                   clock_now_ms(CLOCK_MONOTONIC) + AGENT_ANSWER_MS, &ignored);
    json_object_put(actions);
    return is_passed;
}

bool agent_waits_for_space(const struct agent *agent)
{
    struct json_object *usage = NULL;
    bool waits = false;
    TEXT(control, PATH_MAX);
    TEXT(ignored, 1); // without an answer, no disk counts as waiting for space
    text_add(&control, "%s/control", agent->folder);
    int socket = local_socket_connect(control.bytes);
    if (socket < 0)
        return false;
    control_limit_wait(socket, AGENT_ANSWER_MS);
    control_call(socket, "query-usage", NULL, &usage, &ignored);
    struct json_object *disks = json_object_object_get(usage, "disks");
    for (size_t i = 0; i < json_length(disks); i++) {
        struct json_object *disk = json_object_array_get_idx(disks, i);
        waits |= json_signed(disk, "waiting_for_space") > 0;
    }
    json_object_put(usage);
    return waits;
}

// --- the volume ----------------------------------------------------------------------------------

static bool uses_volume(const struct agent *agent, const char *volume)
{
    CLEANUP_CIB struct cib cib = {.root = NULL};
    TEXT(ignored, 1); // after a failed read, this host is not fenced from that volume
    return cib_read(&cib, &ignored) &&
           resources_uses_volume(&cib, resources_find_vm(&cib, agent->key), volume);
}

void agent_read_health(struct agent *agent, struct mount_health *health)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    *health = (struct mount_health){.state = MOUNT_ABSENT};
    mount_type_list_volumes(&volumes);
    agent->volumes = quick_monitor_begin(&volumes);
    if (cpu_volume_of(agent->directory, agent->volume))
        mount_health_read(agent->volume, health);
    bool do_all_run = health->state == MOUNT_RUNNING;
    for (size_t i = 0; i < volumes.count && health->state == MOUNT_RUNNING; i++) {
        struct mount_health other = *health;
        if (strcmp(volumes.each[i], agent->volume) != 0)
            mount_health_read(volumes.each[i], &other);
        do_all_run = do_all_run && other.state == MOUNT_RUNNING;
        if (other.state != MOUNT_RUNNING && uses_volume(agent, volumes.each[i])) {
            *health = other;
            text_copy(agent->volume, sizeof(agent->volume), volumes.each[i]);
        }
    }
    if (!do_all_run)
        agent->volumes.seen_ms = 0;
}

void agent_leave_stalled_volumes(const struct agent *agent, const char *host)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    TEXT(ignored, 1); // if the fencing fails, this host keeps what it holds on that volume
    mount_type_list_volumes(&volumes);
    for (size_t i = 0; i < volumes.count; i++) {
        struct mount_health health;
        mount_health_read(volumes.each[i], &health);
        if (health.state == MOUNT_STALLED &&
            (strcmp(volumes.each[i], agent->volume) == 0 || uses_volume(agent, volumes.each[i])))
            command_run(
                (const char *[]){"lunfs", "fence", "--yes", "--", host, volumes.each[i], NULL},
                NULL, NULL, &ignored);
    }
}

static struct json_object *look(const void *agent)
{
    static struct vm vm;
    struct vm_runner runner;
    struct run_record record;
    if (!agent_find_vm(agent, &vm))
        return NULL;
    vm_find_runner(&vm, &runner);
    if (runner.error != 0)
        return NULL;
    run_record_read(&vm, &record);
    struct json_object *seen = json_object_new_object();
    json_add_text(seen, "node", runner.is_running ? runner.node : "");
    json_add_flag(seen, "saved", vm_is_saved(&vm));
    json_add_flag(seen, "tolerant", vm_tolerance_may_be_enabled(&vm));
    // Release 0.1.0 has stored no record, so its last run may have ended in a crash.
    json_add_number(seen, "end", record.since_s != 0 ? record.end : RUN_OPEN);
    json_add_number(seen, "by", record.by);
    json_add_flag(seen, "unrecorded", record.since_s == 0);
    json_add_text(seen, "reason", record.reason);
    return seen;
}

void agent_look(const struct agent *agent, uint64_t limit_ms, struct sighting *sighting)
{
    struct json_object *seen = background_run(look, agent, limit_ms);
    *sighting = (struct sighting){.is_known = seen != NULL};
    if (seen == NULL)
        return;
    text_copy(sighting->node, sizeof(sighting->node), json_text_or(seen, "node", NULL));
    text_copy(sighting->record.reason, sizeof(sighting->record.reason),
              json_text_or(seen, "reason", NULL));
    sighting->is_running = sighting->node[0] != '\0';
    sighting->is_here = sighting->is_running && node_name_is_own(sighting->node);
    sighting->is_unrecorded = json_flag(seen, "unrecorded");
    sighting->is_saved = json_flag(seen, "saved");
    sighting->is_tolerant = json_flag(seen, "tolerant");
    sighting->record.end = (enum run_end)json_object_get_int(json_object_object_get(seen, "end"));
    sighting->record.by = (enum run_actor)json_object_get_int(json_object_object_get(seen, "by"));
    json_object_put(seen);
}

// {"node": the host whose supervisor has answered for the guest}
static struct json_object *reach_guest(const void *agent)
{
    static struct vm vm;
    struct vm_runner before, after;
    struct json_object *answer = NULL;
    TEXT(ignored, 1); // a guest that does not answer has not been reached
    if (!agent_find_vm(agent, &vm))
        return NULL;
    vm_find_runner(&vm, &before);
    int socket = vm_connect(&vm, "control", &ignored);
    bool has_guest = socket >= 0 && control_call(socket, "query-status", NULL, &answer, &ignored) &&
                     strcmp(json_text(answer, "status"), "standby") != 0;
    json_object_put(answer);
    vm_find_runner(&vm, &after);
    if (!has_guest || strcmp(before.node, after.node) != 0)
        return NULL;
    struct json_object *result = json_object_new_object();
    json_add_text(result, "node", after.node);
    return result;
}

bool agent_reaches_guest(const struct agent *agent, const struct sighting *seen)
{
    CLEANUP_JSON struct json_object *result = background_run(reach_guest, agent, AGENT_ANSWER_MS);
    return strcmp(json_text(result, "node"), seen->node) == 0;
}

bool agent_record_host(const struct agent *agent, const struct sighting *seen, bool revives)
{
    static struct nodes nodes;
    TEXT(ignored, 1); // the caller is told of the failure
    if (!nodes_read(&nodes, &ignored))
        return false;
    unsigned node = seen->is_here ? nodes.own : nodes_find_host(&nodes, seen->node);
    return node != NODES_MAX && (revives ? ha_update_running : ha_update_home)(
                                    agent->key, nodes.each[node].name, &ignored);
}

bool agent_start_here(const struct agent *agent, bool is_saved, struct command_end *end,
                      struct text *why)
{
    const struct start_order order = {
        .directory = agent->key, .restores = is_saved, .wish.skips_ha = true};
    return starter_run(&order, end, NULL, why);
}

// The host may be about to shut down, which is worse than a long pause.
bool agent_migrate(const struct agent *agent, const char *host, struct command_end *end,
                   struct text *why)
{
    return command_run_with((const char *[]){CHILD_SELF, "migrate", "--no-ha", "--if-busy=force",
                                             "--", agent->key, host, NULL},
                            (struct child_options){0}, NULL, end, why);
}

// The image is on the VM's volume, which has just answered, so its absence is no outage.
static bool is_lost(const char *image, struct text *why)
{
    return image != NULL && !vm_medium_check(image, why) &&
           (why->code == CODE_IMAGE || why->code == code_of_errno(ENOENT));
}

bool agent_eject_lost_cds(const struct agent *agent)
{
    static struct vm found, vm;
    bool has_ejected = false;
    TEXT(ignored, 1); // the start has failed, and says why
    if (!agent_find_vm(agent, &found) || !vm_load(&vm, found.directory, &ignored))
        return false;
    for (unsigned drive = 0; drive < MACHINE_CDROMS_MAX; drive++) {
        const char *const eject[] = {
            CHILD_SELF, "cdrom", agent->key, "--eject", drive > 0 ? "--second" : NULL, NULL};
        TEXT(why, AGENT_WHY_BYTES);
        if (!is_lost(vm.machine.cdroms[drive].file, &why) ||
            !command_run(eject, NULL, NULL, &ignored))
            continue;
        vm_event(vm.directory, agent->vm_id, EVENT_WARNING, "ha.eject",
                 "is started by HA without its CD: %s", why.bytes);
        has_ejected = true;
    }
    vm_unload(&vm);
    return has_ejected;
}

// lunfs refuses this for a disk that is being served. The lock keeps the VM from starting
// meanwhile.
void agent_release_disks(const struct agent *agent)
{
    static struct vm found, vm;
    TEXT(ignored, 1); // a disk that is not released here keeps its export
    if (!agent_find_vm(agent, &found) || !vm_load(&vm, found.directory, &ignored) ||
        !vm_take(&vm, &ignored))
        return;
    for (unsigned i = 0; i < vm.disk_count && !vm_is_saved(&vm); i++) {
        const char *const create[] = {"lunfs", "export", "create", "--force", vm.disks[i], NULL};
        const char *const delete[] = {"lunfs", "export", "delete", vm.disks[i], NULL};
        if (vm_access_check(&vm, vm.disks[i], &ignored) != VM_ACCESS_DENIED &&
            command_run(create, NULL, NULL, &ignored))
            command_run(delete, NULL, NULL, &ignored);
    }
    vm_unload(&vm);
}

// --- notes ---------------------------------------------------------------------------------------

// A note is a symbolic link to the time at which it was made.
static void name_note(const struct agent *agent, enum agent_note note, struct text *path)
{
    static const char *const names[] = {[NOTE_SETTLED] = "settled",
                                        [NOTE_TROUBLE] = "trouble",
                                        [NOTE_MOVED] = "moved",
                                        [NOTE_ENDED] = "ended"};
    text_add(path, AGENT_NOTES "/%s.%s", basename(agent->id), names[note]);
}

uint64_t agent_note_age_ms(const struct agent *agent, enum agent_note note)
{
    char made[NUMBER_BYTES] = "";
    TEXT(path, PATH_MAX);
    TEXT(now, NUMBER_BYTES);
    name_note(agent, note, &path);
    if (readlink(path.bytes, made, sizeof(made) - 1) > 0)
        return clock_now_ms(CLOCK_MONOTONIC) - strtoull(made, NULL, DECIMAL);
    mkdir(VM_RUN, S_IRWXU);
    mkdir(AGENT_NOTES, S_IRWXU);
    text_add(&now, "%" PRIu64, clock_now_ms(CLOCK_MONOTONIC));
    (void)!symlink(now.bytes, path.bytes);
    return 0;
}

bool agent_has_note(const struct agent *agent, enum agent_note note)
{
    struct stat status;
    TEXT(path, PATH_MAX);
    name_note(agent, note, &path);
    return lstat(path.bytes, &status) == 0;
}

void agent_drop_note(const struct agent *agent, enum agent_note note)
{
    TEXT(path, PATH_MAX);
    name_note(agent, note, &path);
    unlink(path.bytes);
}
