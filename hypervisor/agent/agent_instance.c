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
#include "hypervisor/agent/agent_private.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/nodes.h"
#include "hypervisor/manage/cluster/background.h"
#include "hypervisor/manage/cluster/command.h"
#include "hypervisor/manage/cluster/starter.h"
#include "hypervisor/manage/cluster/vm_state.h"
#include "hypervisor/manage/ha/ha_update.h"
#include "hypervisor/manage/host/cpu_baseline.h"
#include "hypervisor/manage/host/local_vms.h"
#include "hypervisor/operations/power/migration.h"
#include "hypervisor/operations/subcommand.h"
#include "hypervisor/operations/target.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/events/vm_event.h"
#include "hypervisor/vm/files/vm_tolerance.h"
#include "hypervisor/vm/log/vm_log.h"
#include "hypervisor/vm/vm_access.h"

enum { GONE_MS = 3000, NUMBER_BYTES = 24, DECIMAL = 10, STATUS_BYTES = 32 };

const char *agent_parameter(const char *name)
{
    TEXT(variable, NAME_MAX);
    text_add(&variable, "OCF_RESKEY_%s", name);
    const char *value = getenv(variable.bytes);
    return value != NULL ? value : "";
}

bool agent_check(bool is_done, const struct text *why)
{
    if (!is_done)
        vm_log_failure(why);
    return is_done;
}

bool agent_read_cib(const struct agent *agent, bool is_whole, struct cib *cib)
{
    TEXT(why, AGENT_WHY_BYTES);
    return agent_check(
        is_whole ? cib_read(cib, &why) : cib_read_excerpt(cib, agent->id, NULL, &why), &why);
}

bool agent_update(ha_edit *change, void *context)
{
    TEXT(why, AGENT_WHY_BYTES);
    return agent_check(ha_update(change, context, &why), &why);
}

const char *agent_find_node(const char *host)
{
    static struct nodes nodes;
    TEXT(why, AGENT_WHY_BYTES);
    if (!agent_check(nodes_read(&nodes, &why), &why))
        return NULL;
    unsigned node = host != NULL ? nodes_find_host(&nodes, host) : nodes.own;
    return node != NODES_MAX ? nodes.each[node].name : NULL;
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
    CLEANUP_JSON struct json_object *usage =
        local_vm_ask(agent->folder, "query-usage", clock_now_ms(CLOCK_MONOTONIC) + AGENT_ANSWER_MS);
    bool waits = false;
    struct json_object *disks = json_object_object_get(usage, "disks");
    for (size_t i = 0; i < json_length(disks); i++) {
        struct json_object *disk = json_object_array_get_idx(disks, i);
        waits |= json_signed(disk, "waiting_for_space") > 0;
    }
    return waits;
}

// --- the volume ----------------------------------------------------------------------------------

static bool uses_volume(const struct agent *agent, const char *volume)
{
    CLEANUP_CIB struct cib cib = {.root = NULL};
    return agent_read_cib(agent, true, &cib) &&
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
    mount_type_list_volumes(&volumes);
    for (size_t i = 0; i < volumes.count; i++) {
        struct mount_health health;
        const char *const fence[] = {"lunfs", "fence", "--yes", "--", host, volumes.each[i], NULL};
        TEXT(why, AGENT_WHY_BYTES);
        mount_health_read(volumes.each[i], &health);
        if (health.state == MOUNT_STALLED &&
            (strcmp(volumes.each[i], agent->volume) == 0 || uses_volume(agent, volumes.each[i])))
            agent_check(command_run(fence, NULL, NULL, &why), &why);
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
    if (!agent_find_vm(agent, &vm))
        return NULL;
    vm_find_runner(&vm, &before);
    CLEANUP_JSON struct json_object *answer = vm_state_query(&vm, "query-status");
    bool has_guest = answer != NULL && strcmp(json_text(answer, "status"), "standby") != 0;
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
    const char *node = agent_find_node(seen->is_here ? NULL : seen->node);
    TEXT(why, AGENT_WHY_BYTES);
    return node != NULL &&
           agent_check((revives ? ha_update_running : ha_update_home)(agent->key, node, &why),
                       &why);
}

bool agent_start_here(const struct agent *agent, bool is_saved, struct command_end *end,
                      struct text *why)
{
    const struct start_order order = {
        .directory = agent->key, .restores = is_saved, .wish.skips_ha = true};
    return starter_run(&order, end, NULL, why);
}

// The host may be about to shut down, which is worse than a long pause.
static bool migrate(struct vm *vm, void *host, const struct remarks *remarks, struct text *why)
{
    const struct migration how = {.wish.if_busy = "force", .skips_ha = true, .remarks = remarks};
    return target_require(vm, ENGINE_MOVES, why) && migration_run(vm, host, &how, why);
}

bool agent_migrate(const struct agent *agent, const char *host, struct text *why)
{
    return subcommand_run(&(struct subcommand){"migrate", agent->key, host, migrate,
                                               .context = (void *)host, .is_urgent = true},
                          why);
}

// lunfs refuses this for a disk that is being served. The lock keeps the VM from starting
// meanwhile.
void agent_release_disks(const struct agent *agent)
{
    static struct vm found, vm;
    TEXT(ignored, 1); // the start that follows says which disk is still in use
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
