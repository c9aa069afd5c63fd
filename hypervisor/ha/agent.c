// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/ha/agent.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/escape.h"
#include "base/text.h"
#include "hypervisor/cluster/members.h"
#include "hypervisor/events/vm_event.h"
#include "hypervisor/ha/agent_private.h"
#include "hypervisor/host/local_vms.h"
#include "hypervisor/keeper/control_call.h"
#include "hypervisor/metrics/host_counters.h"
#include "hypervisor/moving/nodes.h"
#include "hypervisor/vm/cpu_baseline.h"

enum {
    RETRY_US = 200000,
    JOIN_MS = 10000,      // a rejoin after the death of the daemon's worker takes less
    TAKE_OVER_MS = 30000, // for the fence and the recovery of a host that has lost the LUN
    VOLUME_MS = 300000,
    STOP_SPARE_MS = 15000, // of the action's time-out, for powering off
    LOOK_EVERY_MS = 1000,
    US_PER_MS = 1000,
    DECIMAL = 10,
};

int agent_fail(enum ocf_status status, const char *format, ...)
{
    va_list arguments;
    TEXT(reason, AGENT_WHY_BYTES);
    va_start(arguments, format);
    text_add_arguments(&reason, format, arguments);
    va_end(arguments);
    escape_fprintf(stderr, "ocf-exit-reason:%s\n", reason.bytes);
    return (int)status;
}

static const char *parameter(const char *name)
{
    TEXT(variable, NAME_MAX);
    text_add(&variable, "OCF_RESKEY_%s", name);
    const char *value = getenv(variable.bytes);
    return value != NULL ? value : "";
}

// --- start ---------------------------------------------------------------------------------------

// Fails at once where waiting would only delay the start on another host.
static bool await_volume(const struct agent *agent, struct text *why)
{
    struct mount_health health;
    struct members members = {.is_quorate = true};
    uint64_t deadline_ms = local_now_ms() + JOIN_MS;
    for (;; usleep(RETRY_US)) {
        agent_read_health(agent, &health);
        if (health.state != MOUNT_RUNNING)
            members_read(&members);
        if (health.state != MOUNT_JOINING || !members.is_quorate || local_now_ms() >= deadline_ms)
            break;
    }
    if (health.state == MOUNT_RUNNING || (health.state == MOUNT_WAITING && members.is_quorate))
        return true;
    text_add(why, "the VM's volume is %s on this host", mount_state_name(health.state));
    return false;
}

// Where a host was fenced but is still up, its claim on the disks has to be taken from it.
static bool boot(const struct agent *agent, const struct sighting *seen, struct text *why)
{
    TEXT(first, AGENT_WHY_BYTES);
    if (agent_start_here(agent, seen->is_saved, &first))
        return true;
    if (seen->is_saved || strstr(first.bytes, "the disk is in use") == NULL) {
        text_add(why, "%s", first.bytes);
        return false;
    }
    agent_release_disks(agent);
    return agent_start_here(agent, false, why);
}

static void record_boot(const struct agent *agent, const struct sighting *seen)
{
    const struct run_record *record = &seen->record;
    if (!seen->is_known || seen->is_saved || record->end == RUN_STOPPED || seen->is_unrecorded) {
        vm_event(agent->directory, EVENT_INFO, "ha.start", "was started on this host by HA");
        return;
    }
    host_counters_add_ha_restart();
    vm_event(agent->directory, EVENT_WARNING, "ha.restart", "was restarted on this host by HA: %s",
             record->end == RUN_OPEN ? "its host or its supervisor failed" : record->reason);
}

// A VM that still runs elsewhere is never stopped there. It comes by live migration, or not at all.
static bool bring_here(struct agent *agent, struct text *why)
{
    static struct nodes nodes;
    struct sighting seen;
    uint64_t deadline_ms = local_now_ms() + TAKE_OVER_MS;
    for (bool has_booted = false;; usleep(RETRY_US)) {
        agent_look(agent, VOLUME_MS, &seen);
        if (agent_find_instance(agent) && seen.is_here)
            return true;
        // The LUN can be slow after a fence, which resets it.
        bool is_final = has_booted && !seen.is_running && !strstr(why->bytes, "did not answer");
        if (is_final || (why->length > 0 && local_now_ms() >= deadline_ms))
            return false;
        text_init(why, why->bytes, why->capacity);
        if (agent->folder[0] != '\0' && seen.is_known && !seen.is_running)
            agent_kill(agent);
        has_booted = !seen.is_running;
        if (has_booted && boot(agent, &seen, why)) {
            record_boot(agent, &seen);
            return true;
        }
        if (!has_booted && nodes_read(&nodes, why) &&
            agent_migrate(agent, nodes.each[nodes.own].name, why))
            return true;
    }
}

static void begin_run(struct agent *agent)
{
    for (int note = 0; note < NOTES; note++)
        agent_drop_note(agent, note);
    if (agent_find_instance(agent))
        agent_pass_policies(agent);
}

static int start(struct agent *agent)
{
    TEXT(why, AGENT_WHY_BYTES);
    bool was_here = agent_find_instance(agent);
    if (!await_volume(agent, &why) || !bring_here(agent, &why)) {
        vm_event(agent->directory, EVENT_ERROR, "ha.failed",
                 "cannot be started on this host by HA: %s", why.bytes);
        return agent_fail(OCF_ERROR, "%s", why.bytes);
    }
    begin_run(agent);
    if (!was_here && agent->folder[0] != '\0')
        local_vm_wait_gone(agent->folder, local_now_ms() + agent->policies[POLICY_READY_DELAY]);
    return OCF_SUCCESS;
}

// --- stop ----------------------------------------------------------------------------------------

static uint64_t shutdown_deadline_ms(const struct agent *agent)
{
    uint64_t limit_ms = agent->policies[POLICY_STOP_TIMEOUT];
    uint64_t action_ms = strtoull(parameter("CRM_meta_timeout"), NULL, DECIMAL);
    if (action_ms != 0 && action_ms < limit_ms + STOP_SPARE_MS)
        limit_ms = action_ms > STOP_SPARE_MS ? action_ms - STOP_SPARE_MS : 0;
    return local_now_ms() + limit_ms;
}

// False if the guest cannot shut down, because it lacks its disks or has not arrived.
static bool press_button(const struct agent *agent)
{
    struct mount_health health;
    uint64_t deadline_ms = local_now_ms() + AGENT_ANSWER_MS;
    TEXT(status, NAME_MAX);
    TEXT(ignored, 1);
    agent_read_health(agent, &health);
    if (health.state != MOUNT_RUNNING && health.state != MOUNT_WAITING)
        return false;
    local_vm_call(agent->folder, "migrate_cancel", NULL, deadline_ms, &ignored);
    local_vm_find_status(agent->folder, deadline_ms, &status);
    if (strcmp(status.bytes, "paused") == 0)
        local_vm_call(agent->folder, "cont", NULL, deadline_ms, &ignored);
    else if (strcmp(status.bytes, "running") != 0)
        return false;
    local_vm_call(agent->folder, "system_powerdown", NULL, deadline_ms, &ignored);
    return true;
}

// It never fails, because Pacemaker would fence the host for that.
static int stop(struct agent *agent)
{
    TEXT(ignored, 1);
    agent_note_age_ms(agent, NOTE_ENDED);
    if (!agent_find_instance(agent))
        return OCF_SUCCESS;
    vm_event(agent->directory, EVENT_INFO, "ha.stop", "is being stopped on this host by HA");
    uint64_t deadline_ms = shutdown_deadline_ms(agent);
    bool can_shut_down = true;
    while (local_now_ms() < deadline_ms && (can_shut_down = press_button(agent))) {
        uint64_t again_ms = local_now_ms() + CONTROL_PRESS_AGAIN_MS;
        if (local_vm_wait_gone(agent->folder, again_ms < deadline_ms ? again_ms : deadline_ms))
            return OCF_SUCCESS;
    }
    if (can_shut_down ? !local_vm_power_off(agent->folder, &ignored)
                      : !local_vm_wait_gone(agent->folder, local_now_ms() + LOOK_EVERY_MS))
        agent_kill(agent);
    return OCF_SUCCESS;
}

// --- live migration ------------------------------------------------------------------------------

static bool is_on(const struct sighting *seen, const char *host)
{
    size_t length = strcspn(host, ".");
    return strcspn(seen->node, ".") == length && strncmp(seen->node, host, length) == 0;
}

// A command may have migrated it already, or may be doing so.
static int migrate_to(struct agent *agent)
{
    const char *target = parameter("CRM_meta_migrate_target");
    struct sighting seen;
    if (*target == '\0')
        return agent_fail(OCF_NOT_CONFIGURED, "the destination of the migration is missing");
    for (;; usleep(LOOK_EVERY_MS * US_PER_MS)) {
        TEXT(why, AGENT_WHY_BYTES);
        agent_look(agent, TAKE_OVER_MS, &seen);
        if (!seen.is_running)
            return agent_fail(OCF_ERROR, seen.is_known ? "the VM is not running"
                                                       : "the VM's directory cannot be read");
        if (is_on(&seen, target) || agent_migrate(agent, target, &why))
            return OCF_SUCCESS;
        if (strstr(why.bytes, "is in progress") == NULL)
            return agent_fail(OCF_ERROR, "%s", why.bytes);
    }
}

static int migrate_from(struct agent *agent)
{
    begin_run(agent);
    return agent->folder[0] != '\0' ? OCF_SUCCESS : agent_fail(OCF_ERROR, "the VM has not arrived");
}

// --- all actions ---------------------------------------------------------------------------------

static int monitor(struct agent *agent)
{
    bool is_probe = strtoull(parameter("CRM_meta_interval"), NULL, DECIMAL) == 0;
    return is_probe ? agent_probe(agent) : agent_monitor(agent);
}

// The monitor reads the policies anew each time.
static int succeed(struct agent *agent)
{
    (void)agent;
    return OCF_SUCCESS;
}

static const struct {
    const char *name;
    int (*run)(struct agent *agent);
    bool is_strict; // the others use the default for an invalid policy, and leave the VM alone
} actions[] = {
    {"start", start, true},
    {"stop", stop, false},
    {"monitor", monitor, false},
    {"migrate_to", migrate_to, false},
    {"migrate_from", migrate_from, false},
    {"reload", succeed, false},
    {"validate-all", succeed, true},
};

static bool read_parameters(struct agent *agent, char directory[PATH_MAX], struct text *why)
{
    const char *id = getenv("OCF_RESOURCE_INSTANCE");
    bool is_valid = true;
    text_copy(directory, PATH_MAX, parameter("directory"));
    for (size_t end = strlen(directory); end > 1 && directory[end - 1] == '/'; end--)
        directory[end - 1] = '\0';
    agent->id = id != NULL ? id : "vm";
    agent->directory = directory;
    cpu_volume_of(directory, agent->volume);
    for (int name = 0; name < POLICIES; name++) {
        TEXT(meta, NAME_MAX);
        text_add(&meta, "CRM_meta_%s", policy_parameter(name));
        const char *value = parameter(*parameter(meta.bytes) ? meta.bytes : policy_parameter(name));
        if (policy_parse(name, value, &agent->policies[name], why))
            continue;
        policy_parse(name, NULL, &agent->policies[name], why);
        is_valid = false;
    }
    return is_valid;
}

int agent_run(const char *action)
{
    static struct agent agent;
    static char directory[PATH_MAX];
    TEXT(why, AGENT_WHY_BYTES);
    vm_event_act_as_ha();
    bool is_valid = read_parameters(&agent, directory, &why);
    for (size_t i = 0; i < sizeof(actions) / sizeof(actions[0]); i++) {
        if (strcmp(actions[i].name, action) != 0)
            continue;
        if (directory[0] != '/' && actions[i].run != stop)
            return agent_fail(OCF_NOT_CONFIGURED, "invalid directory '%s': give an absolute path",
                              directory);
        if (!is_valid && actions[i].is_strict)
            return agent_fail(OCF_NOT_CONFIGURED, "%s", why.bytes);
        return directory[0] == '/' ? actions[i].run(&agent) : OCF_SUCCESS;
    }
    return OCF_UNIMPLEMENTED;
}
