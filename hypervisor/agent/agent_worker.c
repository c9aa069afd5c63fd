// SPDX-License-Identifier: Apache-2.0
// Pacemaker neither fences nor restarts while an action of its last transition runs
// (pcmk__execute_graph), so a long action makes way for a recovery (rule 113):
//
//   worker      migrates web ································································· ends
//   agent       waits for it ··· sees that n3 has failed ─ reports success
//   Pacemaker                                              fences n3 ─ restarts its VMs
//
// The monitor succeeds while the worker runs, unless this host loses the volume, and afterwards
// finds out where the VM is. Any other action of that resource on this host queues behind the
// worker, and makes way in the same manner.
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/text.h"
#include "hypervisor/agent/agent_private.h"
#include "hypervisor/agent/ready_delay.h"
#include "hypervisor/manage/ha/ha_plan.h"
#include "hypervisor/manage/ha/ha_update.h"
#include "hypervisor/vm/events/vm_event.h"

enum {
    // When an action counts as long. Pacemaker limits how many VMs boot at once only while it waits
    // for them, so a busy host gets more time for work than for a wait.
    WAIT_MS = 3000,
    WORK_MS = 30000,
    LOOK_EVERY_MS = 500,
    REST_FACTOR = 10,
    REST_MS_MAX = 5000,
    TIMEOUT_SPARE_MS = 10000,
    HOLD_BACK_S = 600, // at most, if the worker dies
    US_PER_MS = 1000,
    MS_PER_S = 1000,
    DECIMAL = 10,
};

// Shared between the agent and its worker.
struct agent_job {
    _Atomic uint64_t long_from_ms;
    atomic_bool is_decided; // whoever sets it gives Pacemaker the result
};

void agent_begin_wait(const struct agent *agent)
{
    uint64_t from_ms = clock_now_ms(CLOCK_MONOTONIC) + WAIT_MS;
    if (agent->job != NULL && from_ms < agent->job->long_from_ms)
        agent->job->long_from_ms = from_ms;
}

void agent_begin_work(const struct agent *agent)
{
    if (agent->job != NULL)
        agent->job->long_from_ms = clock_now_ms(CLOCK_MONOTONIC) + WORK_MS;
}

// --- the followers of a start that is left alone -------------------------------------------------

struct hold {
    const char *key;
    bool is_new;
    uint64_t until_s;
};

static void change_hold(struct cib *cib, void *context)
{
    const struct hold *hold = context;
    const struct xml *resource = resources_find_vm(cib, hold->key);
    if (hold->is_new)
        ready_delay_hold_back(cib, resource, hold->until_s);
    else
        resources_change_waits(cib, resource, hold->until_s);
}

static void hold_followers(const struct agent *agent, bool is_new, uint64_t until_s)
{
    struct hold hold = {agent->key, is_new, until_s};
    TEXT(why, AGENT_WHY_BYTES);
    if (!ha_update(change_hold, &hold, &why))
        vm_event(agent->directory, agent->vm_id, EVENT_WARNING, "ha.warning",
                 "may not start in order with what starts after it: %s", why.bytes);
}

void agent_release_followers(const struct agent *agent, int status)
{
    uint64_t delay_s = status == OCF_SUCCESS ? agent->policies[POLICY_READY_DELAY] / MS_PER_S : 0;
    hold_followers(agent, false, delay_s != 0 ? clock_now_s(CLOCK_REALTIME) + delay_s + 1 : 0);
}

// --- the worker ----------------------------------------------------------------------------------

static void name_lock(const char *id, struct text *path)
{
    text_add(path, AGENT_NOTES "/%s.worker", basename(id));
}

static int open_lock(const char *id, int flags)
{
    TEXT(path, PATH_MAX);
    name_lock(id, &path);
    return open(path.bytes, flags | O_CLOEXEC, 0600);
}

pid_t agent_find_worker(const char *id)
{
    CLEANUP_CLOSE int file = open_lock(id, O_RDONLY);
    struct flock lock = {.l_type = F_WRLCK};
    return file >= 0 && fcntl(file, F_GETLK, &lock) == 0 && lock.l_type != F_UNLCK ? lock.l_pid : 0;
}

// With its commands, which would otherwise start the VM whenever the volume returns. Its exit may
// hang on the volume, so the next action gets a new lock.
bool agent_end_worker(const struct agent *agent)
{
    pid_t worker = agent_find_worker(agent->id), group = worker > 0 ? getpgid(worker) : 0;
    TEXT(path, PATH_MAX);
    if (group <= 1)
        return false;
    kill(-group, SIGKILL);
    name_lock(agent->id, &path);
    unlink(path.bytes);
    return true;
}

// A start has posted its own event, and the monitor tells Pacemaker.
static void end_alone(const struct agent *agent, int status, bool is_start)
{
    if (status != OCF_SUCCESS && is_start)
        agent_note_age_ms(agent, NOTE_ENDED);
    if (is_start)
        agent_release_followers(agent, status);
    if (status == OCF_SUCCESS || is_start)
        return;
    CLEANUP_FREE char *errors = child_read(STDERR_FILENO, AGENT_WHY_BYTES, NULL);
    const char *reason = strstr(errors, AGENT_REASON);
    reason = reason != NULL ? reason + strlen(AGENT_REASON) : errors;
    vm_event(agent->directory, agent->vm_id, EVENT_ERROR, "ha.failed",
             "cannot be migrated by HA: %.*s", (int)strcspn(reason, "\n"), reason);
}

// A lock of the process, which neither a supervisor nor a child that hangs on a volume inherits.
// Without one the action still runs: the VM's own lock keeps it safe.
_Noreturn static void work(struct agent *agent, int (*run)(struct agent *agent), bool is_start)
{
    mkdir(VM_RUN, S_IRWXU);
    mkdir(AGENT_NOTES, S_IRWXU);
    int file = open_lock(agent->id, O_RDWR | O_CREAT);
    agent_begin_wait(agent);
    while (fcntl(file, F_SETLKW, &(struct flock){.l_type = F_WRLCK}) != 0 && errno == EINTR)
        continue;
    agent_begin_work(agent);
    int status = run(agent);
    if (atomic_exchange(&agent->job->is_decided, true))
        end_alone(agent, status, is_start);
    (void)fflush(NULL);
    _exit(status);
}

// --- the agent -----------------------------------------------------------------------------------

// `cib` is what the last call has read.
static bool is_in_the_way(struct cib *cib)
{
    TEXT(ignored, 1); // a Pacemaker that does not answer recovers nothing
    if (!cib_is_current(cib)) {
        cib_release(cib);
        cib_read(cib, &ignored);
    }
    return cib->root != NULL && ha_plan_awaits_recovery(cib, clock_now_s(CLOCK_REALTIME));
}

static bool is_long(const struct agent *agent)
{
    return clock_now_ms(CLOCK_MONOTONIC) >= agent->job->long_from_ms;
}

// Only a monitor applies the policy for a lost LUN, and none runs before the start has ended.
static bool has_lost_volume(struct agent *agent)
{
    struct mount_health health;
    agent_read_health(agent, &health);
    return health.state != MOUNT_RUNNING && health.state != MOUNT_WAITING;
}

// A process of its own, because a busy Pacemaker may take longer to answer than the action has
// left.
_Noreturn static void look_out(struct agent *agent, bool is_start)
{
    for (struct cib cib = {.root = NULL};;) {
        uint64_t begun_ms = clock_now_ms(CLOCK_MONOTONIC);
        if (is_long(agent) && (is_in_the_way(&cib) || (is_start && has_lost_volume(agent))))
            _exit(EXIT_SUCCESS);
        uint64_t rest_ms =
            MIN(REST_FACTOR * (clock_now_ms(CLOCK_MONOTONIC) - begun_ms), REST_MS_MAX);
        usleep((useconds_t)(MAX(rest_ms, LOOK_EVERY_MS) * US_PER_MS));
    }
}

static bool is_out_of_time(const struct agent *agent)
{
    uint64_t timeout_ms = strtoull(agent_parameter("CRM_meta_timeout"), NULL, DECIMAL);
    uint64_t spent_ms = clock_now_ms(CLOCK_MONOTONIC) - agent->begun_ms;
    return timeout_ms != 0 && spent_ms + MIN(TIMEOUT_SPARE_MS, timeout_ms / 2) >= timeout_ms;
}

// True if the worker is to be left alone. That also spares a long wait the action's time-out, which
// knows nothing of the volume's settings, and after which a stop would get this host fenced.
static bool await_worker(struct agent *agent, struct child *worker, bool is_start)
{
    const struct child_options options = {.input = CHILD_NOTHING,
                                          .output = CHILD_NOTHING,
                                          .errors = CHILD_NOTHING,
                                          .death_signal = SIGKILL};
    CLEANUP_CHILD struct child lookout = {.status = -1};
    while (!child_wait(worker, LOOK_EVERY_MS)) {
        if (is_out_of_time(agent) || (child_wait(&lookout, 0) && lookout.status == EXIT_SUCCESS))
            return true;
        if (lookout.pid != 0 || !is_long(agent))
            continue;
        child_release(&lookout);
        if (child_fork(&lookout, &options) == 0 && lookout.pid == 0)
            look_out(agent, is_start);
    }
    return false;
}

static int take_result(struct child *worker)
{
    child_wait(worker, CHILD_NO_LIMIT);
    CLEANUP_FREE char *errors = child_read(worker->errors, SIZE_MAX, NULL);
    (void)fputs(errors, stderr);
    return worker->status >= 0
               ? worker->status
               : agent_fail(OCF_ERROR, "the action was ended by signal %d", worker->signal);
}

int agent_run_in_worker(struct agent *agent, int (*run)(struct agent *agent), bool is_start)
{
    const struct child_options options = {
        .input = CHILD_NOTHING, .output = CHILD_NOTHING, .errors = CHILD_CAPTURED};
    CLEANUP_CHILD struct child worker = {.pid = 0};
    void *shared =
        mmap(NULL, sizeof(*agent->job), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    agent->job = shared != MAP_FAILED ? shared : NULL;
    agent_begin_work(agent);
    setpgid(0, 0); // for agent_end_worker
    if (agent->job == NULL || child_fork(&worker, &options) != 0)
        return run(agent); // late is better than never
    if (worker.pid == 0)
        work(agent, run, is_start);
    if (!await_worker(agent, &worker, is_start))
        return take_result(&worker);
    if (is_start)
        hold_followers(agent, true, clock_now_s(CLOCK_REALTIME) + HOLD_BACK_S);
    if (atomic_exchange(&agent->job->is_decided, true)) {
        int status = take_result(&worker);
        if (is_start)
            agent_release_followers(agent, status);
        return status;
    }
    child_detach(&worker);
    (void)fputs("the action continues in the background\n", stderr);
    return OCF_SUCCESS;
}
