// SPDX-License-Identifier: Apache-2.0
// The agent's monitor, which applies the VM's policies, and tells Pacemaker what a guest or a
// command has done behind its back.
#include <json-c/json.h>
#include <string.h>

#include "base/host/clock.h"
#include "base/text.h"
#include "hypervisor/agent/agent_private.h"
#include "hypervisor/link/members.h"
#include "hypervisor/link/nodes.h"
#include "hypervisor/manage/cluster/background.h"
#include "hypervisor/manage/host/local_vms.h"
#include "hypervisor/vm/events/vm_event.h"

enum { FOLLOW_MS = 25000, TAKE_OVER_SPARE_MS = 60000, MS_PER_S = 1000 };

// A NULL host is this one.
static bool set_mark(const struct agent *agent, const char *host, const char *score)
{
    TEXT(name, NAME_MAX);
    TEXT(why, AGENT_WHY_BYTES);
    text_add(&name, RESOURCE_AT "%s", agent->id);
    return agent_check(cib_set_transient(host, name.bytes, score, &why), &why);
}

void agent_unmark(const struct agent *agent)
{
    set_mark(agent, NULL, NULL);
}

// --- the VM is not on this host ------------------------------------------------------------------

// If Pacemaker does not follow the mark, its recovery takes the VM back by live migration.
static int follow(const struct agent *agent, const struct sighting *seen)
{
    const char *node = seen->node, *name = agent_find_node(node);
    if (name == NULL)
        return agent_fail(OCF_NOT_RUNNING, "the VM runs on %s, which is no node", node);
    bool is_early = agent_note_age_ms(agent, NOTE_MOVED) < FOLLOW_MS;
    agent_unmark(agent); // it may have left before the first monitor here
    agent_record_host(agent, seen, false);
    if (set_mark(agent, name, is_early ? RESOURCE_AT_SCORE : NULL) && is_early)
        return OCF_SUCCESS;
    return agent_fail(OCF_NOT_RUNNING, "the VM was migrated to %s, where it may not run", node);
}

static struct json_object *count_crash(const void *context)
{
    static struct vm vm;
    const struct agent *agent = context;
    int64_t period_s = (int64_t)(agent->policies[POLICY_RESTART_PERIOD] / MS_PER_S);
    if (!agent_find_vm(agent, &vm))
        return NULL;
    struct json_object *result = json_object_new_array();
    json_object_array_add(result, json_object_new_int64(run_record_count_crash(&vm, period_s)));
    return result;
}

static int handle_crash(const struct agent *agent, const struct run_record *record)
{
    const char *reason = record->end == RUN_OPEN ? "its supervisor was killed" : record->reason;
    bool stops =
        (record->end == RUN_PANICKED && agent->policies[POLICY_ON_PANIC] == POLICY_GUEST_STOP) ||
        (record->end == RUN_WATCHDOG && agent->policies[POLICY_ON_WATCHDOG] == POLICY_GUEST_STOP);
    struct json_object *counted = background_run(count_crash, agent, AGENT_ANSWER_MS);
    uint64_t crashes =
        counted != NULL ? json_object_get_uint64(json_object_array_get_idx(counted, 0)) : 0;
    json_object_put(counted);
    agent_note_age_ms(agent, NOTE_ENDED);
    if (!stops && crashes <= agent->policies[POLICY_MAX_RESTARTS])
        return agent_fail(OCF_NOT_RUNNING, "%s", reason);
    const char *verdict =
        stops ? "by its policy it stays off" : "it has used up its restarts and stays off";
    // First, because Pacemaker kills this monitor as soon as it learns that the VM is to stay off.
    vm_event(agent->directory, agent->vm_id, EVENT_ERROR, "ha.failed", "is not restarted: %s; %s",
             reason, verdict);
    if (agent_leave_off(agent, "crash"))
        return agent_fail(OCF_NOT_RUNNING, "%s; %s", reason, verdict);
    vm_event(agent->directory, agent->vm_id, EVENT_WARNING, "ha.warning",
             "may be restarted after all: Pacemaker could not be told to leave it off");
    return agent_fail(OCF_NOT_RUNNING, "%s", reason);
}

static int monitor_absent(const struct agent *agent)
{
    struct sighting seen;
    if (agent_has_note(agent, NOTE_ENDED))
        return OCF_NOT_RUNNING;
    agent_look(agent, AGENT_ANSWER_MS, &seen);
    if (!seen.is_known)
        return agent_fail(OCF_NOT_RUNNING, "the VM has ended, and its directory cannot be read");
    if (seen.is_here && seen.is_tolerant &&
        agent_note_age_ms(agent, NOTE_TROUBLE) >= mount_health_outlast_fence(TAKE_OVER_SPARE_MS))
        return agent_fail(OCF_NOT_RUNNING, "the VM has ended, and its standby has not taken over");
    if (seen.is_running)
        return seen.is_here ? OCF_SUCCESS : follow(agent, &seen);
    if (seen.record.end != RUN_STOPPED && !seen.is_saved)
        return handle_crash(agent, &seen.record);
    if (seen.record.by == RUN_BY_HA || seen.record.by == RUN_BY_HOST)
        return agent_fail(OCF_NOT_RUNNING, "it was stopped: %s", seen.record.reason);
    // Stopped on purpose. Pacemaker now runs a stop, and records no failure.
    return agent_leave_off(agent, seen.record.by == RUN_BY_GUEST ? "guest" : "user")
               ? OCF_SUCCESS
               : OCF_NOT_RUNNING;
}

// --- the VM is on this host ----------------------------------------------------------------------

static int end_instance(struct agent *agent, enum ocf_status status, const char *reason)
{
    bool had_worker = agent_end_worker(agent);
    agent_note_age_ms(agent, NOTE_ENDED);
    if (!had_worker || agent_find_instance(agent))
        agent_kill(agent);
    if (had_worker)
        agent_release_followers(agent, status);
    vm_event(agent->directory, agent->vm_id, EVENT_ERROR, "ha.stop", "%s by HA: %s",
             had_worker ? "was given up on this host" : "was powered off", reason);
    return agent_fail(status, "%s", reason);
}

static bool is_cut_off(const struct members *members, const struct mount_health *health)
{
    bool is_alone = (members->online & (members->online - 1)) == 0;
    // Each of two nodes keeps quorum, until one has fenced the other.
    return !members->is_quorate || (members->is_two_node && is_alone && health->is_replaced);
}

// A fenced instance must be gone before the network returns, or Pacemaker sees the VM twice.
// A daemon that only rejoins has not been fenced (rule 112).
static int monitor_isolated(struct agent *agent, const struct mount_health *health)
{
    enum { GUEST_AGENT_MS = 1000 }; // the next monitor asks again
    uint64_t policy = agent->policies[POLICY_ON_ISOLATION];
    TEXT(ignored, 1); // the next monitor presses the button again
    if (health->is_replaced)
        return end_instance(agent, OCF_NOT_RUNNING, "the host is isolated and has been fenced");
    // A guest that shuts down would take its standby with it.
    if (policy == POLICY_ISOLATION_POWER_OFF ||
        (policy == POLICY_ISOLATION_SHUTDOWN && agent_has_standby(agent)))
        return end_instance(agent, OCF_NOT_RUNNING, "the host is isolated");
    if (policy == POLICY_ISOLATION_SHUTDOWN && agent->folder[0] != '\0') {
        agent_note_age_ms(agent, NOTE_ENDED);
        local_vm_announce_stop(agent->folder, RUN_BY_HA, "its host was isolated");
        local_vm_call(agent->folder, "system_powerdown", NULL,
                      clock_now_ms(CLOCK_MONOTONIC) + AGENT_ANSWER_MS, &ignored);
        local_vm_await_shutdown(agent->folder, clock_now_ms(CLOCK_MONOTONIC) + GUEST_AGENT_MS);
    }
    return OCF_SUCCESS;
}

// Each host's ocf:lunfs:volume publishes this. It is read from the status section, because
// inside an agent `attrd_updater --all` of Pacemaker 2.1.5 answers only for this host.
static bool another_host_has_lun(const struct agent *agent, const char *own)
{
    char attribute[RESOURCE_ID_BYTES];
    CLEANUP_CIB struct cib cib = {.root = NULL};
    bool has_lun = false;
    if (!agent_read_cib(agent, true, &cib))
        return false; // in doubt the VM stays
    resources_volume_id(agent->volume, attribute);
    for (const struct xml *node = cib.nodes->first; node != NULL && !has_lun; node = node->next) {
        const char *name = xml_get(node, "uname");
        has_lun = strcmp(name, own) != 0 && cib_node_is_online(&cib, name) &&
                  cib_is_true(cib_get_transient(&cib, name, attribute));
    }
    return has_lun;
}

// Without the LUN this host cannot give up the VM's lock and disks, so it has itself fenced. Its
// other VMs are stalled anyway, and continue after the rejoin.
static int monitor_without_disks(struct agent *agent)
{
    const char *own = agent_find_node(NULL);
    if (agent->volume[0] == '\0' || own == NULL || !another_host_has_lun(agent, own)) {
        agent_drop_note(agent, NOTE_TROUBLE);
        return OCF_SUCCESS;
    }
    if (agent_note_age_ms(agent, NOTE_TROUBLE) < agent->policies[POLICY_LUN_LOSS_TIMEOUT])
        return OCF_SUCCESS;
    int status = end_instance(agent, OCF_WRONG_HERE, "this host has lost the VM's disks");
    agent_leave_stalled_volumes(agent, own);
    return status;
}

static bool runs_elsewhere(const struct agent *agent)
{
    struct sighting seen;
    agent_look(agent, AGENT_ANSWER_MS, &seen);
    return seen.is_running && !seen.is_here;
}

// A supervisor that does not answer is no failure: it may wait for the volume while its guest runs.
int agent_monitor(struct agent *agent)
{
    struct mount_health health;
    struct members members;
    bool has_worker = agent_find_worker(agent->id) != 0; // first, as it leaves an instance behind
    if (!agent_find_instance(agent) && !has_worker)
        return monitor_absent(agent);
    agent_read_health(agent, &health);
    if (health.state != MOUNT_RUNNING) {
        members_read(&members);
        if (is_cut_off(&members, &health))
            return monitor_isolated(agent, &health);
    }
    if (health.state != MOUNT_RUNNING && health.state != MOUNT_WAITING)
        return monitor_without_disks(agent);
    if (has_worker) {
        agent_drop_note(agent, NOTE_TROUBLE);
        return OCF_SUCCESS;
    }
    // A full volume is full on the other hosts too.
    if (agent_has_status(agent, "io-error") && !agent_waits_for_space(agent))
        return runs_elsewhere(agent)
                   ? end_instance(agent, OCF_NOT_RUNNING, "the VM has been started on another host")
                   : monitor_without_disks(agent);
    agent_drop_note(agent, NOTE_TROUBLE);
    agent_drop_note(agent, NOTE_MOVED);
    bool is_passed = agent_pass_policies(agent);
    if (!agent_has_note(agent, NOTE_SETTLED) && set_mark(agent, NULL, NULL))
        agent_note_age_ms(agent, NOTE_SETTLED);
    if (is_passed && agent_has_note(agent, NOTE_SETTLED))
        quick_monitor_allow(agent->id, agent_find_supervisor(agent), agent->volumes);
    return OCF_SUCCESS;
}

// An instance that does not own the VM is either an end of a live migration, or left from before a
// fence. Only the latter has lost its disks.
int agent_probe(struct agent *agent)
{
    struct sighting seen;
    if (!agent_find_instance(agent))
        return OCF_NOT_RUNNING;
    agent_drop_note(agent, NOTE_SETTLED);
    agent_drop_note(agent, NOTE_ENDED);
    agent_look(agent, AGENT_ANSWER_MS, &seen);
    // The plan may ban it from this host. `ha enable` causes a probe of each VM at once.
    if (seen.is_here && !resources_ask_is_home(agent->id, agent_parameter("CRM_meta_on_node")))
        agent_record_host(agent, &seen, false);
    if (!seen.is_running || seen.is_here)
        return OCF_SUCCESS;
    if (agent_has_status(agent, "io-error"))
        agent_kill(agent);
    return agent->folder[0] != '\0' && agent_has_status(agent, "running") && !runs_elsewhere(agent)
               ? OCF_SUCCESS
               : OCF_NOT_RUNNING;
}
