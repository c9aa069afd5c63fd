// SPDX-License-Identifier: Apache-2.0
#include "base/block/reservation.h"

#include <errno.h>
#include <stddef.h>

#include "base/sabotage.h"

enum { NODE_MASK = 0xff };

// One action in progress.
struct job {
    const struct reservation_commands *commands;
    void *context;
    uint64_t key;
    uint64_t paths[RESERVATION_PATHS_MAX];
    bool has_key[RESERVATION_PATHS_MAX]; // after register_paths
    int path_count;
    bool has_preempted_own; // an earlier key of this node
    bool has_stray_path;
    int reader;                       // index of the path that is asked first for a report
    struct reservation_report report; // the latest
};

// Incarnations are microseconds since 1970 and a little chance: 56 bits last until the year 4253.
// The node id keeps two apart that joined in one microsecond.
uint64_t reservation_key(uint32_t node_id, uint64_t incarnation)
{
    uint64_t life = SABOTAGE(reservation_key_of_node) ? 1 : incarnation;
    uint64_t key = life << 8 | (node_id & NODE_MASK);
    return key != 0 ? key : 1;
}

static int job_init(struct job *job, const struct reservation_commands *commands, uint64_t key)
{
    job->commands = commands;
    job->context = commands->context;
    job->key = key;
    job->reader = 0;
    job->has_preempted_own = job->has_stray_path = false;
    job->path_count = commands->list_paths(commands->context, job->paths);
    return job->path_count > 0 ? 0 : job->path_count == 0 ? -ENOLINK : job->path_count;
}

// --- reading -------------------------------------------------------------------------------------

// Stays with a path that has answered, because a silent one costs a command timeout.
static int read_report(struct job *job)
{
    int result = -ENOLINK;
    for (int i = 0; i < job->path_count; i++) {
        result = job->commands->report(job->context, job->paths[job->reader], &job->report);
        if (result == 0)
            break;
        job->reader = (job->reader + 1) % job->path_count;
    }
    return result;
}

static int count_of(const struct job *job, uint64_t key)
{
    int count = 0;
    for (uint32_t i = 0; i < job->report.key_count; i++)
        count += job->report.keys[i] == key;
    return count;
}

// A path that does not list our key, while another does, leads to another LUN.
static int read_own_report(struct job *job)
{
    int result = read_report(job), first = job->reader;
    if (result != 0 || count_of(job, job->key) > 0)
        return result;
    for (job->reader = 0; job->reader < job->path_count; job->reader++) {
        if (job->reader != first &&
            job->commands->report(job->context, job->paths[job->reader], &job->report) == 0 &&
            count_of(job, job->key) > 0) {
            job->has_stray_path = true;
            return 0;
        }
    }
    job->reader = first;
    return job->path_count > 1 ? read_report(job) : 0;
}

// 0 if the latest report lists our key for some path.
static int judge_own_key(const struct job *job)
{
    if (job->report.type == RESERVATION_TYPE_FOREIGN)
        return -EBADE;
    if (count_of(job, job->key) > 0)
        return 0;
    return job->report.type == RESERVATION_TYPE_NONE ? -ENOKEY : -EBADE;
}

static int find_own_key(struct job *job)
{
    int result = read_own_report(job);
    return result != 0 ? result : judge_own_key(job);
}

static int find_key(struct job *job, uint64_t key)
{
    int result = job->key != 0 ? read_own_report(job) : read_report(job);
    return result == 0 && count_of(job, key) == 0 ? -ENOENT : result;
}

// --- the paths of this host ----------------------------------------------------------------------

// A path that fails does not undo the others.
static int register_paths(struct job *job, uint64_t old_key, uint64_t key, bool replaces)
{
    int best = -ENOLINK;
    for (int i = 0; i < job->path_count; i++) {
        int result =
            job->commands->register_key(job->context, job->paths[i], old_key, key, replaces);
        job->has_key[i] = result == 0 && key != 0;
        if (result == 0 || (best != 0 && best != -EBADE))
            best = result;
    }
    return best;
}

// Replacing the key with itself succeeds exactly on the paths that have it. -EBADE on the others.
static int probe(struct job *job, uint64_t path)
{
    return job->commands->register_key(job->context, path, job->key, job->key, false);
}

// LIO lets a path write by one bit for each initiator, which it clears with any registration of
// that initiator, such as one of an earlier login. Only a new registration sets it again. RESERVE
// is checked as a write is, and changes nothing on a LUN that is reserved.
static bool is_refused(struct job *job, uint64_t path)
{
    return job->report.type == RESERVATION_TYPE_ALL_REGISTRANTS &&
           job->commands->reserve(job->context, path, job->key) == -EBADE;
}

// For a host that has no member yet, so that there is no fence to undo.
static void renew_refused_paths(struct job *job)
{
    if (read_own_report(job) != 0)
        return;
    for (int i = 0; i < job->path_count; i++) {
        uint64_t path = job->paths[i];
        if (job->has_key[i] && is_refused(job, path) &&
            job->commands->register_key(job->context, path, job->key, 0, false) == 0)
            job->commands->register_key(job->context, path, 0, job->key, true);
    }
}

// No incarnation has the highest bit, so the standards demand a conflict. SPDK reports success when
// it finds nothing to remove; such a target must still refuse a sender whose key is wrong.
static int rehearse_on(struct job *job, uint64_t path)
{
    uint64_t nobody = job->key ^ UINT64_C(1) << 63;
    int answer = job->commands->preempt(job->context, path, job->key, nobody);
    if (answer == 0)
        answer = job->commands->preempt(job->context, path, nobody, nobody);
    if (answer == -EBADE)
        return 0;
    bool is_unanswered = answer == -ENOLINK || answer == -EAGAIN || answer == -EBUSY ||
                         answer == -ETIMEDOUT || answer == -EIO;
    return is_unanswered ? answer : RESERVATION_CANNOT_PREEMPT;
}

// Rule 144. The key stays while the LUN has not answered, because the reservation would end with
// the last key, and the caller tries again.
static int rehearse_fence(struct job *job)
{
    int result = -ENOLINK;
    for (int i = 0; i < job->path_count && result != 0 && result != RESERVATION_CANNOT_PREEMPT; i++)
        result = job->has_key[i] ? rehearse_on(job, job->paths[i]) : result;
    if (result == RESERVATION_CANNOT_PREEMPT)
        register_paths(job, job->key, 0, false);
    return result;
}

static int register_host(struct job *job)
{
    int result = register_paths(job, 0, job->key, true);
    if (result != 0)
        return result;
    renew_refused_paths(job);
    return rehearse_fence(job);
}

// What showed, before a path was registered, that this host had the key.
struct evidence {
    int entry_count;
    bool is_witness[RESERVATION_PATHS_MAX];
};

// `path` has just been found without the key. A path that has it now had it then too, so the two do
// not share a registration, as the paths of one adapter do on some arrays.
static void find_witnesses(struct job *job, uint64_t path, struct evidence *evidence)
{
    evidence->entry_count = count_of(job, job->key);
    for (int i = 0; i < job->path_count; i++)
        evidence->is_witness[i] = job->paths[i] != path && probe(job, job->paths[i]) == 0;
}

// Without a witness the entries decide. One registration may be listed once for each port of the
// array, so there must be more of them than before.
static bool has_kept_key(struct job *job, const struct evidence *evidence)
{
    for (int i = 0; i < job->path_count; i++) {
        int answer = evidence->is_witness[i] ? probe(job, job->paths[i]) : -ENOLINK;
        if (answer == 0 || answer == -EBADE)
            return answer == 0;
    }
    return read_own_report(job) == 0 && count_of(job, job->key) > evidence->entry_count;
}

// Removes a registration that could not be verified; `registered` is its result. A command that
// failed may have taken effect, unless the path now shows that it has no key.
static int undo(struct job *job, uint64_t path, int registered)
{
    int result = job->commands->register_key(job->context, path, job->key, 0, false);
    return registered != 0 && result == -EBADE ? registered : RESERVATION_UNVERIFIED;
}

// Rule 51. No command registers a path on the condition that the key still exists:
//
//   this host   key is listed ───────────── registers path B ── key is listed once: unregisters B
//   a peer                     preempts it
//
// A preempt removes the key from all paths at once, so a second registration proves that none came
// in between. The caller holds its writes back until that is known.
static int register_and_verify(struct job *job, uint64_t path)
{
    struct evidence evidence;
    int result = job->commands->report(job->context, path, &job->report);
    if (result != 0)
        return result;
    if (count_of(job, job->key) == 0) {
        result = find_own_key(job);
        return result == 0 ? RESERVATION_PATH_ASTRAY : result;
    }
    find_witnesses(job, path, &evidence);
    result = job->commands->register_key(job->context, path, 0, job->key, true);
    return has_kept_key(job, &evidence) ? result : undo(job, path, result);
}

// The heartbeat is not held back. Failing the path keeps it away until multipathd's next check.
static int add_path(struct job *job, uint64_t path, bool has_key)
{
    int result = job->commands->set_path_idle(job->context, path, true);
    if (result != 0)
        return result;
    if (has_key)
        result = job->commands->register_key(job->context, path, job->key, 0, false);
    if (result == 0 || result == -EBADE)
        result = register_and_verify(job, path);
    if (result != RESERVATION_PATH_ASTRAY)
        job->commands->set_path_idle(job->context, path, false);
    return result;
}

// 0 if the path may write; -EBADE if it needs a registration, in place of one if *has_key.
static int examine_path(struct job *job, uint64_t path, bool *has_key)
{
    int answer = probe(job, path);
    *has_key = answer == 0;
    return *has_key && is_refused(job, path) ? -EBADE : answer;
}

static bool is_key_lost(int result)
{
    return result == -EBADE || result == -ENOKEY || result == RESERVATION_UNVERIFIED;
}

// A path that does not answer is left for the next check.
static int add_missing_paths(struct job *job)
{
    int result = find_own_key(job);
    if (result != 0)
        return result;
    bool is_reserved = job->report.type != RESERVATION_TYPE_NONE;
    for (int i = 0; i < job->path_count; i++) {
        bool has_key;
        uint64_t path = job->paths[i];
        int added = examine_path(job, path, &has_key) == -EBADE ? add_path(job, path, has_key) : 0;
        if (is_key_lost(added))
            return added;
        result = result != 0 ? result : added;
    }
    return is_reserved ? result : -ENOLCK;
}

static int check(struct job *job, bool asks_each_path, uint64_t other)
{
    int result = find_own_key(job);
    if (result != 0)
        return result;
    bool probes =
        asks_each_path || job->has_stray_path || count_of(job, job->key) < job->path_count;
    for (int i = 0; probes && i < job->path_count; i++) {
        bool has_key;
        int answer =
            asks_each_path ? examine_path(job, job->paths[i], &has_key) : probe(job, job->paths[i]);
        if (answer == -EBADE)
            return RESERVATION_PATH_LACKS_KEY;
        if (asks_each_path && result == 0 && answer != -ENOLINK)
            result = answer;
    }
    if (result == 0 && other != 0 && count_of(job, other) == 0)
        result = -ENOENT;
    return job->report.type == RESERVATION_TYPE_NONE ? -ENOLCK : result;
}

// Rule 52. A key grants nothing while the LUN is not reserved. If a reservation has appeared by the
// time that the key is registered, it may be that of a fence against this node. Peers reserve soon
// after they see the key, so no other path is asked between registering and verifying.
static int restore(struct job *job)
{
    int result = read_report(job); // the check before has asked every path
    if (result == 0)
        result = judge_own_key(job);
    if (result != -ENOKEY)
        return result;
    int first = job->reader;
    for (int i = 0; i < job->path_count; i++) {
        job->reader = (first + i) % job->path_count;
        uint64_t path = job->paths[job->reader];
        result = job->commands->register_key(job->context, path, 0, job->key, true);
        if (read_report(job) != 0 || job->report.type != RESERVATION_TYPE_NONE)
            return undo(job, path, result);
        if (count_of(job, job->key) > 0)
            return 0;
    }
    return result != 0 ? result : -ENOKEY;
}

static int try_reserve(struct job *job, uint64_t *path)
{
    int best = -ENOLINK;
    for (int i = 0; i < job->path_count && best != 0; i++) {
        *path = job->paths[i];
        int result = job->commands->reserve(job->context, *path, job->key);
        if (result == 0 || best != -EBADE)
            best = result;
    }
    return best;
}

// Reserves the LUN and finds a path that has our key. A conflict on the paths that answer does not
// show that the key is gone: -EAGAIN if it is on a path that is down. No path is registered here,
// because the caller's writes are not held back.
static int reserve(struct job *job, uint64_t *path)
{
    int result = try_reserve(job, path);
    if (result != -EBADE)
        return result;
    result = find_own_key(job);
    return result == 0 ? -EAGAIN : result;
}

// --- other keys ----------------------------------------------------------------------------------

static bool is_listed_earlier(const struct reservation_report *report, uint32_t index)
{
    for (uint32_t i = 0; i < index; i++) {
        if (report->keys[i] == report->keys[index])
            return true;
    }
    return false;
}

// Preempts the keys that agree with ours in the bits of `mask`. One at a time, because preempting
// "all others" also removes our key from this host's other paths.
static int preempt_matching(struct job *job, uint64_t path, uint64_t mask)
{
    int result = job->commands->report(job->context, path, &job->report);
    for (uint32_t i = 0; result == 0 && i < job->report.key_count; i++) {
        uint64_t other = job->report.keys[i];
        if (other == job->key || ((other ^ job->key) & mask) != 0 ||
            is_listed_earlier(&job->report, i))
            continue;
        job->has_preempted_own |= ((other ^ job->key) & NODE_MASK) == 0;
        result = job->commands->preempt(job->context, path, job->key, other);
        if (result == -EBADE) // it has just gone, or ours has
            result = probe(job, path);
    }
    return result;
}

// Paths that are down still have the key of this node's previous incarnation. If one returned, the
// LUN would accept our writes under that key, and a fence preempts only the current one.
static int renew(struct job *job)
{
    int result = register_paths(job, 0, job->key, true);
    if (result != 0)
        return result;
    result = -ENOLINK;
    for (int i = 0; i < job->path_count && result != 0; i++)
        result = preempt_matching(job, job->paths[i], NODE_MASK);
    if (result == 0)
        renew_refused_paths(job);
    return result;
}

static int clear(struct job *job)
{
    uint64_t path;
    int result = reserve(job, &path);
    if (result == -EAGAIN) {
        result = add_missing_paths(job);
        result = is_key_lost(result) ? result : reserve(job, &path);
    }
    if (result == 0)
        result = preempt_matching(job, path, 0);
    if (result == 0 && job->has_preempted_own) {
        int added = add_missing_paths(job);
        result = is_key_lost(added) ? added : 0;
    }
    if (result != 0)
        return result;
    int drained = job->commands->drain(job->context, path, true);
    if (drained != 0 && drained != -EOPNOTSUPP && drained != -EIO)
        return drained;
    result = reserve(job, &path);
    return result == 0 && drained != 0 ? RESERVATION_UNDRAINED : result;
}

// The victim may have been in the middle of add_path or restore.
static int confirm_absent(struct job *job, uint64_t victim)
{
    int result = read_own_report(job);
    return result == 0 && count_of(job, victim) > 0 ? -EAGAIN : result;
}

// A preempt is answered with a conflict for two reasons: the victim's key is not there, or our own
// is not. Whoever can reserve is registered.
static int shut_out(struct job *job, uint64_t victim)
{
    uint64_t path;
    int result = reserve(job, &path);
    if (result != 0)
        return result;
    result = job->commands->preempt(job->context, path, job->key, victim);
    if (result == -EBADE) {
        result = reserve(job, &path);
        return result == 0 ? -ENOENT : result;
    }
    if (result == 0 && !SABOTAGE(reservation_abort_trusted))
        result = job->commands->drain(job->context, path, true);
    return result == 0 ? confirm_absent(job, victim) : result;
}

static int drain(struct job *job, uint64_t victim)
{
    uint64_t path;
    int result = reserve(job, &path);
    if (result == 0)
        result = job->commands->drain(job->context, path, false);
    return result == 0 ? confirm_absent(job, victim) : result;
}

// Replacing a key with itself succeeds only for its owner.
static int is_twin(struct job *job, uint64_t other)
{
    const struct reservation_commands *commands = job->commands;
    int result = find_key(job, other);
    for (int i = 0; result == 0 && i < job->path_count; i++) {
        uint64_t path = job->paths[i];
        if (commands->register_key(job->context, path, other, other, false) == 0 ||
            (commands->has_name_of != NULL && commands->has_name_of(job->context, path, other)))
            return 0;
    }
    return result == 0 ? -ENOENT : result;
}

int reservation_act(const struct reservation_commands *commands, enum reservation_action action,
                    uint64_t key, uint64_t victim)
{
    struct job job;
    uint64_t path;
    int result = job_init(&job, commands, key);
    if (result != 0)
        return result;
    switch (action) {
    case RESERVATION_REGISTER:
        return register_host(&job);
    case RESERVATION_CLEAR:
        return clear(&job);
    case RESERVATION_SHUT_OUT:
        return shut_out(&job, victim);
    case RESERVATION_UNREGISTER:
        return register_paths(&job, key, 0, false);
    case RESERVATION_RENEW:
        return renew(&job);
    case RESERVATION_DRAIN:
        return drain(&job, victim);
    case RESERVATION_CHECK:
    case RESERVATION_REPAIR:
        return check(&job, action == RESERVATION_REPAIR, victim);
    case RESERVATION_RESTORE:
        return restore(&job);
    case RESERVATION_FIND:
        return find_key(&job, victim);
    case RESERVATION_RESERVE:
        return reserve(&job, &path);
    case RESERVATION_ADD_PATHS:
        return add_missing_paths(&job);
    case RESERVATION_IS_TWIN:
        return is_twin(&job, victim);
    }
    return -EINVAL;
}

// Which of two LUNs' answers the caller must act on first. A path comes before a lost key, because
// restoring a key waits for a heartbeat, which that path may refuse.
static int urgency(int result)
{
    switch (result) {
    case 0:
        return 0;
    default:
        return 1;
    case -ENOLCK:
        return 2;
    case -ENOKEY:
        return 3;
    case RESERVATION_PATH_LACKS_KEY:
        return 4;
    case -EBADE:
    case RESERVATION_UNVERIFIED:
        return 5;
    }
}

bool reservation_merge(enum reservation_action action, int answer, int *result)
{
    bool is_upkeep = action == RESERVATION_CHECK || action == RESERVATION_REPAIR ||
                     action == RESERVATION_RESTORE || action == RESERVATION_ADD_PATHS;
    if (action == RESERVATION_IS_TWIN) { // on any LUN
        *result = answer;
        return answer == -ENOENT;
    }
    if (is_upkeep ? urgency(answer) > urgency(*result) : answer != 0)
        *result = answer;
    if (is_upkeep)
        return urgency(answer) < urgency(-EBADE);
    return answer == 0 || answer == -ENOENT || answer == RESERVATION_UNDRAINED;
}

int reservation_read(const struct reservation_commands *commands, struct reservation_report *report)
{
    struct job job;
    int result = job_init(&job, commands, 0);
    if (result == 0)
        result = read_report(&job);
    if (result == 0)
        *report = job.report;
    return result;
}
