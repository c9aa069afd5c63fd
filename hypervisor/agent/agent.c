// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/agent/agent.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/escape.h"
#include "base/host/clock.h"
#include "base/text.h"
#include "hypervisor/agent/agent_private.h"
#include "hypervisor/agent/ready_delay.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/members.h"
#include "hypervisor/link/nodes.h"
#include "hypervisor/manage/ha/ha_plan.h"
#include "hypervisor/manage/ha/ha_update.h"
#include "hypervisor/manage/ha/watcher.h"
#include "hypervisor/manage/host/host_shutdown.h"
#include "hypervisor/manage/host/local_vms.h"
#include "hypervisor/vm/catalog/vm_names.h"
#include "hypervisor/vm/events/vm_event.h"
#include "hypervisor/vm/metrics/host_counters.h"

enum {
    RETRY_US = 200000,
    MIGRATE_AGAIN_MS = 60000, // each refusal is an event
    JOIN_MS = 10000,          // a rejoin after the death of the daemon's worker takes less
    REFUSED_MS = 5000,        // a migration may be refused while another one ends
    ADMITTED_MS = 3000,       // a start that has waited for longer asks Pacemaker again
    // Beyond the time that the volumes' settings allow for a fence:
    TAKE_OVER_SPARE_MS = 30000, // for the recovery, and for a standby to get the disks
    VOLUME_SPARE_MS = 240000,   // for the volume to answer
    LOOK_EVERY_MS = 1000,
    US_PER_MS = 1000,
    MS_PER_S = 1000,
    DECIMAL = 10,
};

int agent_fail(enum ocf_status status, const char *format, ...)
{
    va_list arguments;
    TEXT(reason, AGENT_WHY_BYTES);
    va_start(arguments, format);
    text_add_arguments(&reason, format, arguments);
    va_end(arguments);
    escape_fprintf(stderr, AGENT_REASON "%s\n", reason.bytes);
    return (int)status;
}

// The volume does not answer while it waits for a fence.
static void look_patiently(const struct agent *agent, struct sighting *seen)
{
    agent_begin_wait(agent);
    agent_look(agent, mount_health_outlast_fence(VOLUME_SPARE_MS), seen);
}

// --- start ---------------------------------------------------------------------------------------

// Fails at once where waiting would only delay the start on another host.
static bool await_volume(struct agent *agent, struct text *why)
{
    struct mount_health health;
    struct members members = {.is_quorate = true};
    uint64_t deadline_ms = clock_now_ms(CLOCK_MONOTONIC) + JOIN_MS;
    for (;; usleep(RETRY_US)) {
        agent_read_health(agent, &health);
        if (health.state != MOUNT_RUNNING)
            members_read(&members);
        if (health.state != MOUNT_JOINING || !members.is_quorate ||
            clock_now_ms(CLOCK_MONOTONIC) >= deadline_ms)
            break;
    }
    if (health.state == MOUNT_RUNNING || (health.state == MOUNT_WAITING && members.is_quorate))
        return true;
    text_fail(why, CODE_VOLUME_UNAVAILABLE, "the VM's volume is %s on this host",
              mount_state_name(health.state));
    return false;
}

// Where a host was fenced but is still up, its claim on the disks has to be taken from it.
static bool boot(const struct agent *agent, const struct sighting *seen, struct command_end *end,
                 struct text *why)
{
    TEXT(first, AGENT_WHY_BYTES);
    if (agent_start_here(agent, seen->is_saved, end, &first))
        return true;
    // No search for its ID finds a VM that has moved to the other site.
    if (code_set_has(&end->codes, CODE_NO_VM) && !vm_name_check_no_replica(agent->directory, why))
        return false;
    if (seen->is_saved || !code_set_has(&end->codes, CODE_DISK_OWNED)) {
        text_fail(why, first.code, "%s", first.bytes);
        return false;
    }
    agent_release_disks(agent);
    return agent_start_here(agent, false, end, why);
}

static void record_boot(const struct agent *agent, const struct sighting *seen)
{
    const struct run_record *record = &seen->record;
    if (!seen->is_known || seen->is_saved || record->end == RUN_STOPPED || seen->is_unrecorded) {
        vm_event(agent->directory, agent->vm_id, EVENT_INFO, "ha.start",
                 "was started on this host by HA");
        return;
    }
    host_counters_add_ha_restart();
    vm_event(agent->directory, agent->vm_id, EVENT_WARNING, "ha.restart",
             "was restarted on this host by HA: %s",
             record->end == RUN_OPEN ? "its host or its supervisor failed" : record->reason);
}

static bool is_healthy_elsewhere(struct agent *agent)
{
    struct mount_health health;
    struct sighting seen;
    agent_read_health(agent, &health);
    agent_look(agent, AGENT_ANSWER_MS, &seen);
    return health.is_fully_responsive && seen.is_running && !seen.is_here &&
           agent_note_age_ms(agent, NOTE_TROUBLE) >= REFUSED_MS;
}

static bool may_stay(const struct agent *agent, const struct sighting *seen)
{
    CLEANUP_CIB struct cib cib = {.root = NULL};
    const char *node = agent_find_node(seen->node);
    return node != NULL && !seen->is_here && agent_read_cib(agent, true, &cib) &&
           ha_plan_may_stay(&cib, resources_find_vm(&cib, agent->key), node);
}

// A fault-tolerant VM whose primary has failed is neither started nor migrated: its standby takes
// over, on whichever host Pacemaker has expected it. False if that has not happened in time.
static bool await_standby(struct agent *agent, struct sighting *seen, struct text *why)
{
    uint64_t deadline_ms =
        clock_now_ms(CLOCK_MONOTONIC) + mount_health_outlast_fence(TAKE_OVER_SPARE_MS);
    for (; clock_now_ms(CLOCK_MONOTONIC) < deadline_ms; usleep(RETRY_US)) {
        look_patiently(agent, seen);
        if (!seen->is_tolerant || !seen->is_running || agent_reaches_guest(agent, seen))
            return true;
    }
    text_fail(why, CODE_VM_SILENT,
              "its supervisor on %s does not answer, and no standby has taken over", seen->node);
    return false;
}

static bool is_told_to_stop(const struct agent *agent)
{
    CLEANUP_CIB struct cib cib = {.root = NULL};
    if (agent->job == NULL || !agent_read_cib(agent, false, &cib))
        return false; // the order to start stands
    const struct xml *resource = resources_find_vm(&cib, agent->key);
    return resource != NULL && resources_are_planned(&cib) && resources_is_stopped(&cib, resource);
}

static bool leave_off_if_stopped(const struct agent *agent, const struct sighting *seen)
{
    return !seen->is_running &&
           (seen->record.by == RUN_BY_GUEST || seen->record.by == RUN_BY_USER) &&
           agent_leave_off(agent, run_actor_names[seen->record.by]);
}

// Since the start was admitted (rule 82). `was_running`: the start has seen the VM run.
static bool is_called_off(const struct agent *agent, const struct sighting *seen, bool was_running)
{
    return (was_running && leave_off_if_stopped(agent, seen)) ||
           (clock_now_ms(CLOCK_MONOTONIC) - agent->begun_ms >= ADMITTED_MS &&
            is_told_to_stop(agent));
}

static void unmark(struct cib *cib, void *context)
{
    struct agent *agent = context;
    struct xml *resource = resources_find_vm(cib, agent->key);
    if (resource != NULL && agent_find_instance(agent))
        cib_set(cib, resource, CIB_META, RESOURCE_OFF, NULL);
}

// A marked stop would take the run that HA has just begun for a user's, and cancel itself.
static void submit_to_stop(struct agent *agent)
{
    TEXT(why, AGENT_WHY_BYTES);
    if (is_told_to_stop(agent) && !ha_update(unmark, agent, &why))
        vm_event(agent->directory, agent->vm_id, EVENT_WARNING, "ha.warning",
                 "may keep running although it was stopped during its start: %s", why.bytes);
}

// After an aborted transition, Pacemaker can replace the second half of a migration with a start,
// while the source's worker still migrates the VM. Also true if the start has been called off.
static bool migrate_here(struct agent *agent, struct text *why)
{
    static struct nodes nodes;
    struct sighting seen;
    if (!nodes_read(&nodes, why))
        return false;
    while (!agent_migrate(agent, nodes.each[nodes.own].name, why)) {
        uint64_t again_ms = clock_now_ms(CLOCK_MONOTONIC) + MIGRATE_AGAIN_MS;
        if (why->code != CODE_MOVE_IN_PROGRESS || !agent_find_instance(agent))
            return false;
        for (; agent_find_instance(agent) && clock_now_ms(CLOCK_MONOTONIC) < again_ms;
             usleep(LOOK_EVERY_MS * US_PER_MS)) {
            look_patiently(agent, &seen);
            if (seen.is_here || is_told_to_stop(agent))
                return true;
        }
        text_init(why, why->bytes, why->capacity);
    }
    return true;
}

// A start elsewhere has the lock before it records its run. If that one fails, the record still has
// the end that this start knows of, which must not pass for a new stop.
static bool has_run(const struct sighting *seen, bool knows_end)
{
    return seen->is_running && (!knows_end || seen->record.end == RUN_OPEN);
}

// A VM that still runs elsewhere is never stopped there. It comes by live migration, or not at all.
static bool bring_here(struct agent *agent, bool was_running, bool knows_end, struct text *why)
{
    struct sighting seen;
    struct command_end end = {.has_run = false};
    uint64_t limit_ms = mount_health_outlast_fence(TAKE_OVER_SPARE_MS);
    uint64_t deadline_ms = clock_now_ms(CLOCK_MONOTONIC) + limit_ms;
    for (bool has_booted = false, has_said = false;; usleep(RETRY_US)) {
        look_patiently(agent, &seen);
        if (agent_find_instance(agent) && seen.is_here)
            return true;
        was_running |= has_run(&seen, knows_end);
        if (!seen.is_running && is_called_off(agent, &seen, was_running))
            return true;
        // The LUN can be slow after a fence, which resets it.
        bool is_final =
            has_booted && !seen.is_running && !code_set_has(&end.codes, CODE_DAEMON_SLOW);
        if (is_final || (why->length > 0 && clock_now_ms(CLOCK_MONOTONIC) >= deadline_ms))
            return false;
        bool is_first = why->length == 0;
        if (!is_first && !has_said) {
            escape_fprintf(stderr, "trying for up to %" PRIu64 " s: %s\n", limit_ms / MS_PER_S,
                           why->bytes);
            has_said = true;
        }
        if (is_first && !seen.is_running && !seen.is_saved)
            agent_begin_work(agent);
        text_init(why, why->bytes, why->capacity);
        if (agent->folder[0] != '\0' && seen.is_known && !seen.is_running)
            agent_kill(agent);
        has_booted = !seen.is_running;
        if (has_booted && boot(agent, &seen, &end, why)) {
            record_boot(agent, &seen);
            submit_to_stop(agent);
            return true;
        }
        if (!has_booted && migrate_here(agent, why))
            return true;
        // That host is up and has refused. Pacemaker recovers nothing else meanwhile.
        if (!has_booted && is_healthy_elsewhere(agent))
            return false;
    }
}

static void begin_run(struct agent *agent)
{
    for (int note = 0; note < NOTES; note++)
        agent_drop_note(agent, note);
    if (agent_find_instance(agent))
        agent_pass_policies(agent);
}

struct admission {
    const struct agent *agent;
    const char *host;
    bool is_admitted, is_ours;
    bool is_marked;    // as off, so whoever has asked for this start knew of the last end
    bool is_cancelled; // by a stop, since Pacemaker has sent it
    struct text *why;
};

static void admit(struct cib *cib, void *context)
{
    struct admission *admission = context;
    struct xml *resource = resources_find_vm(cib, admission->agent->key);
    if (resource == NULL || !resources_are_planned(cib))
        return;
    text_init(admission->why, admission->why->bytes, admission->why->capacity);
    admission->is_marked = cib_get(resource, CIB_META, RESOURCE_OFF) != NULL;
    admission->is_cancelled = admission->is_marked && resources_is_stopped(cib, resource);
    admission->is_ours = cib_get(resource, CIB_META, RESOURCE_DEMAND) != NULL;
    admission->is_admitted = ha_plan_admit(cib, resource, admission->host, admission->why);
}

// A plan keeps a VM where it has counted it, unless that host has closed. Without this, each start
// after a host's failure would read and plan all VMs.
static bool is_counted_here(struct admission *admission)
{
    CLEANUP_CIB struct cib cib = {.root = NULL};
    TEXT(ignored, 1); // the whole configuration is read instead
    if (!cib_read_excerpt(&cib, admission->agent->id, admission->host, &ignored))
        return false;
    const struct xml *resource = resources_find_vm(&cib, admission->agent->key);
    struct resource_plan plan = resources_get_plan(&cib, resource);
    const char *position = plan.is_leaving ? plan.next : plan.home;
    const char *closed =
        cib_get(xml_child(cib.status, "transient_attributes"), CIB_PARAMETERS, RESOURCE_CLOSED);
    if (position == NULL || strcmp(position, admission->host) != 0 ||
        (closed != NULL && *closed != '\0') || cib_get(resource, CIB_META, RESOURCE_OFF) != NULL)
        return false;
    admission->is_ours = cib_get(resource, CIB_META, RESOURCE_DEMAND) != NULL;
    return true;
}

// Pacemaker acts on the plan that it had when the host failed. That may be out of date, as when a
// second host has failed with it. If the plan cannot be made, a start is better than none.
static bool is_admitted(struct admission *admission)
{
    admission->host = agent_parameter("CRM_meta_on_node");
    admission->is_admitted = true;
    if (*admission->host != '\0' && !is_counted_here(admission))
        agent_update(admit, admission);
    return admission->is_admitted;
}

static int refuse_start(const struct agent *agent, const char *reason)
{
    struct sighting seen;
    agent_look(agent, AGENT_ANSWER_MS, &seen);
    if (seen.is_running)
        agent_record_host(agent, &seen, false);
    vm_event(agent->directory, agent->vm_id, EVENT_ERROR, "ha.failed",
             "cannot be %s this host by HA: %s", seen.is_running ? "migrated to" : "started on",
             reason);
    return agent_fail(OCF_ERROR, "%s", reason);
}

// It was stopped while Pacemaker did not watch it, or just before its host failed.
static bool stays_off(const struct agent *agent)
{
    struct sighting seen;
    look_patiently(agent, &seen);
    return leave_off_if_stopped(agent, &seen);
}

struct delay {
    const char *key;
    uint64_t until_s;
    bool is_left_to_pacemaker;
};

static void hold_back(struct cib *cib, void *context)
{
    struct delay *delay = context;
    delay->is_left_to_pacemaker =
        ready_delay_hold_back(cib, resources_find_vm(cib, delay->key), delay->until_s);
}

// The change of the configuration ends Pacemaker's transition before it gets this start's result.
static void delay_followers(const struct agent *agent, const char *host)
{
    uint64_t delay_ms = agent->policies[POLICY_READY_DELAY];
    uint64_t deadline_ms = clock_now_ms(CLOCK_MONOTONIC) + delay_ms;
    struct delay delay = {.key = agent->key,
                          .until_s = (clock_now_ms(CLOCK_REALTIME) + delay_ms) / MS_PER_S + 1};
    if (delay_ms == 0 ||
        (*host != '\0' && agent_update(hold_back, &delay) && delay.is_left_to_pacemaker))
        return;
    agent_begin_wait(agent);
    local_vm_wait_gone(agent->folder, deadline_ms);
}

static int start(struct agent *agent)
{
    TEXT(why, AGENT_WHY_BYTES);
    struct admission admission = {.agent = agent, .why = &why};
    struct sighting seen = {.is_known = false};
    bool was_here = agent_find_instance(agent);
    agent_drop_note(agent, NOTE_TROUBLE);
    if (!was_here && host_shutdown_has_begun())
        return agent_fail(OCF_ERROR, "this host is shutting down");
    if (!await_volume(agent, &why))
        return refuse_start(agent, why.bytes);
    if (!is_admitted(&admission) && !was_here)
        return agent_fail(OCF_ERROR, "%s", why.bytes);
    if (admission.is_cancelled) { // Pacemaker's stop follows, and deals with any instance
        begin_run(agent);
        return OCF_SUCCESS;
    }
    text_init(&why, why_bytes, sizeof(why_bytes));
    bool is_off = admission.is_ours && !admission.is_marked && stays_off(agent);
    if (!is_off && !was_here && !await_standby(agent, &seen, &why))
        return refuse_start(agent, why.bytes);
    // The monitor makes Pacemaker follow it.
    if (seen.is_tolerant && seen.is_running && may_stay(agent, &seen) &&
        agent_record_host(agent, &seen, false)) {
        begin_run(agent);
        return OCF_SUCCESS;
    }
    if (!is_off &&
        !bring_here(agent, has_run(&seen, admission.is_marked), admission.is_marked, &why))
        return refuse_start(agent, why.bytes);
    if (admission.is_marked)
        agent_check(ha_update_home(agent->key, admission.host, &why), &why);
    begin_run(agent);
    if (!was_here && !(seen.is_tolerant && seen.is_running) && agent->folder[0] != '\0')
        delay_followers(agent, admission.host);
    return OCF_SUCCESS;
}

// --- live migration ------------------------------------------------------------------------------

static bool is_on(const struct sighting *seen, const char *host)
{
    const char *node = agent_find_node(seen->node);
    return node != NULL && node == agent_find_node(host);
}

// A command may have migrated it already, or may be doing so.
static int migrate_to(struct agent *agent)
{
    const char *target = agent_parameter("CRM_meta_migrate_target");
    struct sighting seen;
    if (*target == '\0')
        return agent_fail(OCF_NOT_CONFIGURED, "the destination of the migration is missing");
    for (;; usleep(LOOK_EVERY_MS * US_PER_MS)) {
        TEXT(why, AGENT_WHY_BYTES);
        look_patiently(agent, &seen);
        if (!seen.is_running)
            return agent_fail(OCF_ERROR, seen.is_known ? "the VM is not running"
                                                       : "the VM's directory cannot be read");
        if (is_on(&seen, target) || agent_migrate(agent, target, &why))
            return OCF_SUCCESS;
        if (why.code != CODE_MOVE_IN_PROGRESS)
            return agent_fail(OCF_ERROR, "%s", why.bytes);
    }
}

static int migrate_from(struct agent *agent)
{
    begin_run(agent);
    return agent->folder[0] != '\0' ? OCF_SUCCESS : agent_fail(OCF_ERROR, "the VM has not arrived");
}

// --- all actions ---------------------------------------------------------------------------------

static bool is_recurring(void)
{
    return strtoull(agent_parameter("CRM_meta_interval"), NULL, DECIMAL) != 0;
}

static int monitor(struct agent *agent)
{
    return is_recurring() ? agent_monitor(agent) : agent_probe(agent);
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
    {"stop", agent_stop, false},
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
    text_copy(directory, PATH_MAX, agent_parameter("directory"));
    for (size_t end = strlen(directory); end > 1 && directory[end - 1] == '/'; end--)
        directory[end - 1] = '\0';
    agent->id = id != NULL ? id : "vm";
    agent->directory = directory;
    for (int name = 0; name < POLICIES; name++) {
        TEXT(meta, NAME_MAX);
        text_add(&meta, "CRM_meta_%s", policy_parameter(name));
        const char *value =
            agent_parameter(*agent_parameter(meta.bytes) ? meta.bytes : policy_parameter(name));
        if (policy_parse(name, value, &agent->policies[name], why))
            continue;
        policy_parse(name, NULL, &agent->policies[name], why);
        is_valid = false;
    }
    return is_valid;
}

// False if the resource may have an ID that cannot be learned now: its directory could hold a
// namesake (rule 109). A recurring monitor gets the ID whenever there is one.
static bool identify_vm(struct agent *agent, struct text *why)
{
    CLEANUP_CIB struct cib cib = {.root = NULL};
    const char *id = agent_parameter(*agent_parameter("vm_id") ? "vm_id" : "CRM_meta_vm_id");
    if (*id == '\0' && !is_recurring() && *agent_parameter("CRM_meta_on_node") != '\0') {
        if (!cib_read_excerpt(&cib, agent->id, NULL, why))
            return false;
        id = cib_get(xml_find(cib.resources, "primitive", "id", agent->id), CIB_META,
                     RESOURCE_VM_ID);
    }
    agent->key =
        id != NULL && persistent_id_parse(id, agent->vm_id) ? agent->vm_id : agent->directory;
    return true;
}

// Without the node's name, a person runs the agent and not Pacemaker.
static int run_identified(struct agent *agent, int (*run)(struct agent *agent))
{
    TEXT(why, AGENT_WHY_BYTES);
    bool may_wait = run == start || run == agent_stop || run == migrate_to;
    bool is_pacemakers = *agent_parameter("CRM_meta_on_node") != '\0';
    if (is_pacemakers && (run == start || (run == monitor && !is_recurring())))
        agent_keep_pace();
    if (run != succeed && !identify_vm(agent, &why))
        return agent_fail(OCF_ERROR, "cannot learn the VM's ID: %s", why.bytes);
    return may_wait && is_pacemakers ? agent_run_in_worker(agent, run, run == start) : run(agent);
}

int agent_run(const char *action)
{
    static struct agent agent;
    static char directory[PATH_MAX];
    TEXT(why, AGENT_WHY_BYTES);
    agent.begun_ms = clock_now_ms(CLOCK_MONOTONIC);
    vm_event_act_as_ha();
    if (strcmp(action, "watch") == 0) // of the host, so it has no parameters
        return watcher_ensure(&why) ? OCF_SUCCESS : agent_fail(OCF_ERROR, "%s", why.bytes);
    bool is_valid = read_parameters(&agent, directory, &why);
    quick_monitor_forbid(agent.id);
    for (size_t i = 0; i < sizeof(actions) / sizeof(actions[0]); i++) {
        if (strcmp(actions[i].name, action) != 0)
            continue;
        if (directory[0] != '/' && actions[i].run != agent_stop)
            return agent_fail(OCF_NOT_CONFIGURED, "invalid directory '%s': give an absolute path",
                              directory);
        if (!is_valid && actions[i].is_strict)
            return agent_fail(OCF_NOT_CONFIGURED, "%s", why.bytes);
        int status = directory[0] == '/' ? run_identified(&agent, actions[i].run) : OCF_SUCCESS;
        // A stop that fails gets the host fenced. One that cannot do its work has only let go.
        return actions[i].run == agent_stop ? OCF_SUCCESS : status;
    }
    return OCF_UNIMPLEMENTED;
}
