// SPDX-License-Identifier: Apache-2.0
// What the files of the agent share.
#pragma once

#include "fs/protocol/mount_health.h"
#include "hypervisor/agent/quick_monitor.h"
#include "hypervisor/manage/cluster/command.h"
#include "hypervisor/manage/ha/ha_update.h"
#include "hypervisor/manage/ha/policy.h"
#include "hypervisor/manage/pacemaker/resources.h"
#include "hypervisor/vm/status/run_record.h"
#include "hypervisor/vm/vm.h"

#define AGENT_NOTES  VM_RUN "/.notes"
#define AGENT_REASON "ocf-exit-reason:"

enum ocf_status {
    OCF_SUCCESS = 0,
    OCF_ERROR = 1,
    OCF_WRONG_HERE = 2, // Pacemaker uses another host
    OCF_UNIMPLEMENTED = 3,
    OCF_NOT_CONFIGURED = 6,
    OCF_NOT_RUNNING = 7,
};

enum { AGENT_WHY_BYTES = 2 * PATH_MAX, AGENT_ANSWER_MS = 10000 };

struct agent {
    const char *id;        // of the resource
    const char *directory; // where Pacemaker has the VM, which may have been renamed since
    char vm_id[PERSISTENT_ID_BYTES]; // empty if the resource has none
    const char *key; // names the VM for commands and for resources_find_vm: one of these two
    uint64_t policies[POLICIES];
    char volume[PATH_MAX]; // that has the directory, or see agent_read_health; empty: none
    char folder[PATH_MAX]; // of the instance on this host (local_vms.h); empty: there is none
    struct quick_volumes volumes; // as agent_read_health has found them
    uint64_t begun_ms;            // of the action
    struct agent_job *job;        // NULL unless this is a worker
};

// What the volume says about the VM.
struct sighting {
    bool is_known; // false: it has not answered in time, or has no such VM
    bool is_running, is_here, is_saved, is_tolerant;
    char node[HOST_NAME_MAX + 1];
    struct run_record record;
    bool is_unrecorded; // it has never run, or only under release 0.1.0
};

// agent.c. Tells Pacemaker the reason, and returns `status`.
int agent_fail(enum ocf_status status, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

// agent_worker.c
// Runs the action in a worker, after any earlier one of this resource on this host. Returns its
// status, or success if it has been left to finish alone.
int agent_run_in_worker(struct agent *agent, int (*run)(struct agent *agent), bool is_start);
// A worker that waits for something is left alone sooner than one that works.
void agent_begin_wait(const struct agent *agent);
void agent_begin_work(const struct agent *agent);
// The worker that still does what Pacemaker takes for done, or 0.
pid_t agent_find_worker(const char *id);
// Kills it. False if there is none.
bool agent_end_worker(const struct agent *agent);
// Ends the wait of what starts after the VM, given how its start has ended.
void agent_release_followers(const struct agent *agent, int status);

// agent_pace.c
// For an action that Pacemaker sends for many VMs at once. Waits while its daemons on this host are
// busy: at most 10 s, and an eighth of the action's time-out.
void agent_keep_pace(void);

// agent_stop.c
int agent_stop(struct agent *agent);
// Records that the VM has ended and is to stay off, unless it has been started meanwhile. In a
// monitor this may not return: Pacemaker cancels the monitor by killing it.
bool agent_leave_off(const struct agent *agent, const char *cause);

// agent_monitor.c
int agent_monitor(struct agent *agent);
int agent_probe(struct agent *agent);
// Removes the mark that draws the VM to this host (rule 122).
void agent_unmark(const struct agent *agent);

// agent_instance.c
// A parameter that Pacemaker has passed, or "".
const char *agent_parameter(const char *name);
// Returns `is_done`, and otherwise logs `why` for Pacemaker's log. The next three do so too.
bool agent_check(bool is_done, const struct text *why);
// Only what is about the agent's resource, unless it `is_whole`.
bool agent_read_cib(const struct agent *agent, bool is_whole, struct cib *cib);
bool agent_update(ha_edit *change, void *context);
// Corosync's name for that host, or with NULL for this one; NULL if it is no node. The next call
// returns the same pointer for the same node.
const char *agent_find_node(const char *host);
// Tells Pacemaker that the VM runs on the host that the volume names. `revives`: also if
// it has been told to stop.
bool agent_record_host(const struct agent *agent, const struct sighting *seen, bool revives);
// vm_find for the agent's VM, wherever it is now. It may hang on a volume.
bool agent_find_vm(const struct agent *agent, struct vm *vm);
// Sets `folder`, and returns whether there is one.
bool agent_find_instance(struct agent *agent);
void agent_look(const struct agent *agent, uint64_t limit_ms, struct sighting *sighting);
// Of the directory's volume. If only another volume of the VM is in trouble, `volume` becomes that.
void agent_read_health(struct agent *agent, struct mount_health *health);
// Has this host fenced from each of the VM's volumes whose LUN it has lost.
void agent_leave_stalled_volumes(const struct agent *agent, const char *host);
bool agent_has_status(const struct agent *agent, const char *wanted);
// Whether the instance has a standby that could take over.
bool agent_has_standby(const struct agent *agent);
// Whether a supervisor on the host that `seen` names has the guest. The lock of a fault-tolerant VM
// still names its failed primary until the standby has taken over.
bool agent_reaches_guest(const struct agent *agent, const struct sighting *seen);
// Gives the supervisor the policies for the watchdog and for a panic. False without its answer.
bool agent_pass_policies(const struct agent *agent);
// Whether a disk of the instance waits because its volume or its quota is full.
bool agent_waits_for_space(const struct agent *agent);
// The instance's supervisor, or 0.
pid_t agent_find_supervisor(const struct agent *agent);
// Ends the guest at once, whatever the volume does. The run counts as crashed.
void agent_kill(struct agent *agent);
// Starts the VM here, or live-migrates it to `host`, each in another process.
bool agent_start_here(const struct agent *agent, bool is_saved, struct command_end *end,
                      struct text *why);
// A failure of this one has its code in `why`.
bool agent_migrate(const struct agent *agent, const char *host, struct text *why);
// Takes the disks from a host that is up, but no longer serves them.
void agent_release_disks(const struct agent *agent);

// Notes from one action for the next, until the host reboots or Pacemaker starts the VM here again.
enum agent_note { NOTE_SETTLED, NOTE_TROUBLE, NOTE_MOVED, NOTE_ENDED, NOTES };
// Milliseconds since the note was made, which this does if there is none.
uint64_t agent_note_age_ms(const struct agent *agent, enum agent_note note);
bool agent_has_note(const struct agent *agent, enum agent_note note);
void agent_drop_note(const struct agent *agent, enum agent_note note);
