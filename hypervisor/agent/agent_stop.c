// SPDX-License-Identifier: Apache-2.0
// The agent's stop (rule 81). Pacemaker also stops a resource to move it, after a failed action,
// and when it exits. Then the agent only lets go: the VM keeps running, and a later start takes it
// over, on another host by live migration. That is safe, because the VM's lock decides where it
// runs.
#include <stdlib.h>
#include <string.h>

#include "base/host/clock.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/agent/agent_private.h"
#include "hypervisor/link/control_call.h"
#include "hypervisor/manage/ha/ha_update.h"
#include "hypervisor/manage/host/local_vms.h"
#include "hypervisor/operations/power/host_steps.h"
#include "hypervisor/vm/events/vm_event.h"

enum {
    STOP_SPARE_MS = 15000, // of the action's time-out, for powering off
    SETTLE_MS = 1000,
    DECIMAL = 10,
};

enum intent {
    LET_GO,
    MOVED,    // its directory has changed, and a start follows
    ASKED,    // by a person, with Pacemaker's tools
    EVICTED,  // by Pacemaker, while it still places the VMs
    OBSOLETE, // lunvm has recorded the end of an earlier run
};

// Pacemaker reloads a resource whose parameter has changed, but restarts it if a probe had found it
// running, or if its status still has a start that release 0.3.0 has recorded.
static bool has_just_moved(const struct xml *resource)
{
    enum { JUST_S = 60 };
    return resource != NULL &&
           clock_now_s(CLOCK_REALTIME) < resources_get_number(resource, RESOURCE_MOVED) + JUST_S;
}

// Without the node's name, a person runs the agent and not Pacemaker.
static enum intent find_intent(const struct agent *agent)
{
    CLEANUP_CIB struct cib cib = {.root = NULL};
    if (*agent_parameter("CRM_meta_on_node") == '\0')
        return ASKED;
    if (!agent_read_cib(agent, false, &cib))
        return LET_GO; // only a known order ends a VM (rule 81)
    const struct xml *resource = xml_find(cib.resources, "primitive", "id", agent->id);
    if (resource != NULL && resources_is_stopped(&cib, resource))
        return cib_get(resource, CIB_META, RESOURCE_OFF) != NULL ? OBSOLETE : ASKED;
    if (has_just_moved(resource))
        return MOVED;
    return resource == NULL || resources_are_planned(&cib) ? LET_GO : EVICTED;
}

bool agent_leave_off(const struct agent *agent, const char *cause)
{
    struct sighting seen;
    TEXT(why, AGENT_WHY_BYTES);
    if (!agent_check(ha_update_off(agent->key, cause, &why), &why))
        return false;
    agent_look(agent, AGENT_ANSWER_MS, &seen);
    if (seen.is_running)
        agent_record_host(agent, &seen, true);
    return true;
}

// --- shutting down -------------------------------------------------------------------------------

static uint64_t shutdown_deadline_ms(const struct agent *agent)
{
    uint64_t limit_ms = agent->policies[POLICY_STOP_TIMEOUT];
    uint64_t action_ms = strtoull(agent_parameter("CRM_meta_timeout"), NULL, DECIMAL);
    if (action_ms != 0 && action_ms < limit_ms + STOP_SPARE_MS)
        limit_ms = action_ms > STOP_SPARE_MS ? action_ms - STOP_SPARE_MS : 0;
    return clock_now_ms(CLOCK_MONOTONIC) + limit_ms;
}

static void announce(const struct agent *agent, enum intent intent)
{
    if (intent == EVICTED)
        local_vm_announce_stop(agent->folder, RUN_BY_HA, "Pacemaker stopped it");
}

// False if the guest cannot shut down, because it lacks its disks or has not arrived.
static bool press_button(struct agent *agent, enum intent intent)
{
    struct mount_health health;
    uint64_t deadline_ms = clock_now_ms(CLOCK_MONOTONIC) + AGENT_ANSWER_MS;
    TEXT(ignored, 1); // the caller presses again, and powers off at its deadline
    agent_read_health(agent, &health);
    if (health.state != MOUNT_RUNNING && health.state != MOUNT_WAITING)
        return false;
    local_vm_call(agent->folder, "migrate_cancel", NULL, deadline_ms, &ignored);
    if (agent_has_status(agent, "paused"))
        local_vm_call(agent->folder, "cont", NULL, deadline_ms, &ignored);
    else if (!agent_has_status(agent, "running"))
        return false;
    announce(agent, intent);
    local_vm_call(agent->folder, "system_powerdown", NULL, deadline_ms, &ignored);
    return true;
}

static void shut_down(struct agent *agent, enum intent intent)
{
    uint64_t deadline_ms = shutdown_deadline_ms(agent);
    bool can_shut_down = true;
    TEXT(ignored, 1); // if the power-off fails, the instance is killed
    vm_event(agent->directory, agent->vm_id, EVENT_INFO, "ha.stop",
             "is being stopped on this host by HA%s",
             intent == ASKED ? ", as Pacemaker was told to" : "");
    while (clock_now_ms(CLOCK_MONOTONIC) < deadline_ms &&
           (can_shut_down = press_button(agent, intent))) {
        uint64_t again_ms = clock_now_ms(CLOCK_MONOTONIC) + CONTROL_PRESS_AGAIN_MS;
        if (local_vm_await_shutdown(agent->folder, again_ms < deadline_ms ? again_ms : deadline_ms))
            return;
    }
    CLEANUP_JSON struct json_object *tolerance =
        local_vm_ask(agent->folder, "query-ft", clock_now_ms(CLOCK_MONOTONIC) + SETTLE_MS);
    host_step_quit_standby(tolerance, agent->folder);
    announce(agent, intent);
    if (can_shut_down
            ? !local_vm_power_off(agent->folder, &ignored)
            : !local_vm_wait_gone(agent->folder, clock_now_ms(CLOCK_MONOTONIC) + SETTLE_MS))
        agent_kill(agent);
}

// --- letting go ----------------------------------------------------------------------------------

// An instance that does not own the VM is an end of a live migration, unless it has lost its disks.
static void let_go(struct agent *agent, enum intent intent)
{
    struct sighting seen;
    agent_look(agent, AGENT_ANSWER_MS, &seen);
    if (seen.is_running && !seen.is_here && agent_has_status(agent, "io-error"))
        agent_kill(agent);
    else if (seen.is_running && intent == OBSOLETE)
        agent_record_host(agent, &seen, true);
    else if (seen.is_here && intent != MOVED)
        vm_event(agent->directory, agent->vm_id, EVENT_WARNING, "ha.release",
                 "keeps running on this host, where Pacemaker no longer watches it");
}

static void mark_off(struct cib *cib, void *context)
{
    const struct agent *agent = context;
    struct xml *resource = resources_find_vm(cib, agent->key);
    if (resource != NULL && cib_get(resource, CIB_META, RESOURCE_OFF) == NULL)
        cib_set(cib, resource, CIB_META, RESOURCE_OFF, "user");
}

// It never fails, because Pacemaker would fence the host for that.
int agent_stop(struct agent *agent)
{
    struct sighting seen = {.is_running = false};
    enum intent intent = find_intent(agent);
    bool is_here = agent_find_instance(agent);
    if (is_here && (intent == LET_GO || intent == MOVED || intent == OBSOLETE)) {
        let_go(agent, intent);
        return OCF_SUCCESS;
    }
    agent_note_age_ms(agent, NOTE_ENDED);
    if (intent == ASKED) // after an eviction, Pacemaker starts it elsewhere
        agent_begin_wait(agent);
    if (is_here)
        shut_down(agent, intent);
    if (intent == ASKED)
        agent_look(agent, AGENT_ANSWER_MS, &seen);
    // The instance may have been an incoming migration. Then the stop on its source is yet to come.
    if (intent == ASKED && (!seen.is_running || (is_here && seen.is_here)))
        agent_update(mark_off, agent);
    // Not in migrate_to: the change would make Pacemaker plan anew in the middle of a migration.
    if (*agent_parameter("CRM_meta_on_node") != '\0')
        agent_unmark(agent);
    return OCF_SUCCESS;
}
