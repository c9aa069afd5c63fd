// SPDX-License-Identifier: Apache-2.0
#include "fs/changes/change_repeat.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <uthash.h>

#include "base/cleanup.h"
#include "base/error.h"
#include "base/hash_limit.h"
#include "base/memory.h"
#include "base/sabotage.h"
#include "fs/changes/change.h"
#include "fs/operations/operation.h"
#include "fs/operations/resume.h"
#include "fs/volume/volume.h"

enum { LOGGED_LOSSES_MAX = 20 };

// An inode that the records name.
struct known_inode {
    UT_hash_handle by_identity;
    struct {
        uint64_t number, generation;
    } identity;
    struct changed_inode now;   // number 0: it does not exist
    int error;                  // why it does not exist, or cannot be read
    struct sealed_inode sealed; // by a commit that is not known to be durable; or all 0
    bool is_checked, has_rival; // at its first record, before this worker has changed it
};

struct repeating {
    struct volume *volume;
    const struct intent_log *log;
    uint64_t skipped_ticket; // records up to this one are durable
    struct known_inode *inodes;
    const char *why_given_up; // the remaining records; or NULL
    struct change_repetition *done;
};

enum landing { LANDING_UNKNOWN, LANDING_MISSED, LANDING_DONE };

static struct known_inode *find(const struct repeating *r, const struct changed_inode *inode)
{
    struct known_inode key = {.identity = {inode->number, inode->generation}}, *known;
    HASH_FIND(by_identity, r->inodes, &key.identity, sizeof(key.identity), known);
    return known;
}

static struct known_inode *find_or_add(struct repeating *r, const struct changed_inode *inode)
{
    struct known_inode *known = find(r, inode);
    if (known != NULL)
        return known;
    known = memory_new(sizeof(*known));
    known->identity.number = inode->number;
    known->identity.generation = inode->generation;
    HASH_ADD(by_identity, r->inodes, identity, sizeof(known->identity), known);
    return known;
}

static void forget_all(struct repeating *r)
{
    struct known_inode *known = r->inodes;
    HASH_CLEAR(by_identity, r->inodes);
    while (known != NULL) {
        struct known_inode *next = known->by_identity.next;
        free(known);
        known = next;
    }
}

// The next record that is not known to be durable.
static const struct change_record *next_record(const struct repeating *r, uint64_t *position)
{
    const struct change_record *record;
    do {
        record = intent_log_next(r->log, position);
    } while (record != NULL && record->ticket <= r->skipped_ticket);
    return record;
}

// --- what the volume has -------------------------------------------------------------------------

// -ESTALE if the inode is gone, also if another one has its number.
static int look_at(const struct repeating *r, uint64_t number, uint64_t generation,
                   struct changed_inode *now)
{
    struct changed_inode found;
    int result = operation_identify(r->volume, number, &found);
    if (result != 0 || found.generation != generation)
        return result ?: -ESTALE;
    *now = found;
    return 0;
}

static void look_at_inodes(struct repeating *r)
{
    const struct change_record *record;
    for (uint64_t position = r->log->tail; (record = next_record(r, &position)) != NULL;) {
        if (record->trace.created.number != 0)
            find_or_add(r, &record->trace.created);
        for (unsigned i = 0; i < record->trace.count; i++)
            find_or_add(r, &record->trace.inodes[i]);
    }
    for (struct known_inode *known = r->inodes; known != NULL; known = known->by_identity.next)
        known->error = look_at(r, known->identity.number, known->identity.generation, &known->now);
}

static int compare_numbers(const void *left, const void *right)
{
    const struct sealed_inode *a = left, *b = right;
    return (a->number > b->number) - (a->number < b->number);
}

static void note_seals(const struct repeating *r)
{
    const size_t count = MIN(r->log->sealed_count, INTENT_LOG_SEALED_MAX);
    if (r->log->sealed_ticket <= r->log->progress.durable_ticket || count == 0)
        return;
    CLEANUP_FREE struct sealed_inode *sorted = memory_new(count * sizeof(*sorted));
    memcpy(sorted, r->log->sealed, count * sizeof(*sorted));
    qsort(sorted, count, sizeof(*sorted), compare_numbers);
    for (struct known_inode *known = r->inodes; known != NULL; known = known->by_identity.next) {
        const struct sealed_inode key = {.number = known->identity.number};
        const struct sealed_inode *found =
            bsearch(&key, sorted, count, sizeof(key), compare_numbers);
        if (found != NULL)
            known->sealed = *found;
    }
}

// A change of a file that is gone is not missed.
static bool is_missed(const struct change_record *record, int error)
{
    return record->of.parent != 0 || error != -ESTALE;
}

// One inode that no other node has changed shows it. Without a record that could be missed, either
// answer is right.
static enum landing find_landing(const struct repeating *r, uint64_t ticket)
{
    const struct change_record *record;
    for (struct known_inode *known = r->inodes; known != NULL; known = known->by_identity.next) {
        if (known->now.number == 0 || known->sealed.number == 0)
            continue;
        if (known->now.stamp == known->sealed.new_stamp)
            return SABOTAGE(repeat_never_landed) ? LANDING_MISSED : LANDING_DONE;
        if (known->now.stamp == known->sealed.old_stamp)
            return SABOTAGE(repeat_always_landed) ? LANDING_DONE : LANDING_MISSED;
    }
    for (uint64_t position = r->log->tail; (record = next_record(r, &position)) != NULL;) {
        if (record->ticket == ticket && is_missed(record, find(r, record->trace.inodes)->error))
            return SABOTAGE(repeat_guesses_landing) ? LANDING_DONE : LANDING_UNKNOWN;
    }
    return LANDING_DONE;
}

// --- one record ----------------------------------------------------------------------------------

// Another node may have changed it even since the first look, or an earlier record has deleted it.
static int check_inode(const struct repeating *r, struct known_inode *known, uint64_t stamp)
{
    struct changed_inode now = {};
    int result = known->now.number == 0
                     ? known->error
                     : look_at(r, known->now.number, known->now.generation, &now);
    if (result != 0 || known->is_checked)
        return result;
    known->is_checked = true;
    known->has_rival = now.stamp != stamp && now.stamp != known->sealed.old_stamp &&
                       now.stamp != known->sealed.new_stamp && !SABOTAGE(repeat_ignores_rivals);
    return 0;
}

// Another node has changed the inode, perhaps only by cloning it or adding an entry. 0 if the mode
// and the owners can be set all the same. The other node's mtime is the later one, and stays.
static int set_beside_rival(const struct repeating *r, const struct change_record *record,
                            uint64_t inode, struct change_arguments *of)
{
    enum {
        TIMES = SET_ATIME | SET_MTIME | SET_ATIME_NOW | SET_MTIME_NOW | SET_CTIME,
        ACCESS = SET_MODE | SET_UID | SET_GID | SET_KILL_SUID | SET_KILL_SGID,
    };
    auto before = &record->trace.before;
    struct attributes now;
    int result = operation_get_attributes(r->volume, inode, &now);
    if (result != 0)
        return result;
    const bool has_same_access = now.stat.st_mode == before->mode &&
                                 now.stat.st_uid == before->uid && now.stat.st_gid == before->gid;
    if ((of->flags & ~(TIMES | ACCESS)) != 0 || ((of->flags & ACCESS) != 0 && !has_same_access))
        return -EEXIST;
    if (now.stat.st_mtim.tv_sec != before->modified.tv_sec ||
        now.stat.st_mtim.tv_nsec != before->modified.tv_nsec)
        of->flags &= ~(unsigned)TIMES;
    return 0;
}

// A file loses nothing by getting a name, or another one.
static bool is_only_named(const struct repeating *r, const struct change_record *record,
                          uint64_t inode)
{
    const struct change_arguments *of = &record->of;
    struct attributes named;
    if (of->kind != CHANGE_RENAME)
        return of->kind == CHANGE_LINK;
    for (unsigned i = 0; i < record->trace.count; i++) {
        if (record->trace.inodes[i].number == of->parent)
            return operation_lookup(r->volume, find(r, &record->trace.inodes[i])->now.number,
                                    change_of_record(record).name, &named) == 0 &&
                   named.inode == inode;
    }
    return false;
}

static int check_beside_rival(const struct repeating *r, const struct change_record *record,
                              uint64_t inode, struct change_arguments *of)
{
    if (of->kind == CHANGE_SET_ATTRIBUTES)
        return set_beside_rival(r, record, inode, of);
    return is_only_named(r, record, inode) ? 0 : -EEXIST;
}

// Gives the change the present numbers of its inodes. -ESTALE if one is gone; -EEXIST if it would
// undo what another node has done to one.
static int translate(const struct repeating *r, const struct change_record *record,
                     struct change_arguments *of)
{
    for (unsigned i = 0; i < record->trace.count; i++) {
        const uint64_t old = record->trace.inodes[i].number;
        struct known_inode *known = find(r, &record->trace.inodes[i]);
        int result = check_inode(r, known, record->trace.inodes[i].stamp);
        if (result == 0 && known->has_rival && old != record->of.parent &&
            old != record->of.new_parent)
            result = check_beside_rival(r, record, known->now.number, of);
        if (result != 0)
            return result;
        of->inode = old == record->of.inode ? known->now.number : of->inode;
        of->parent = old == record->of.parent ? known->now.number : of->parent;
        of->new_parent = old == record->of.new_parent ? known->now.number : of->new_parent;
    }
    return 0;
}

// 0 if the name is free, or belongs to an inode that the record has changed.
static int check_name(const struct repeating *r, const struct change_record *record,
                      uint64_t parent, const char *name)
{
    struct attributes found;
    int result = operation_lookup(r->volume, parent, name, &found);
    if (result != 0 || SABOTAGE(repeat_takes_any_name))
        return result == -ENOENT ? 0 : result;
    for (unsigned i = 0; i < record->trace.count; i++) {
        if (find(r, &record->trace.inodes[i])->now.number == found.inode)
            return 0;
    }
    return -EEXIST;
}

static int repeat_write(struct volume *volume, const struct change_request *change,
                        bool keeps_mtime)
{
    const uint64_t inode = change->of.inode;
    struct attributes before;
    struct open_file *file;
    int result = operation_get_attributes(volume, inode, &before);
    if (result == 0)
        result = operation_open(volume, inode, O_WRONLY, &file);
    if (result != 0)
        return result;
    ssize_t written =
        operation_write(volume, file, change->of.offset, change->data, change->data_bytes);
    result = operation_release(volume, file);
    if (written != (ssize_t)change->data_bytes)
        return written < 0 ? (int)written : -ENOSPC;
    if (result != 0 || !keeps_mtime || SABOTAGE(repeat_write_moves_time))
        return result;
    return operation_set_attributes(volume, inode, &before, SET_MTIME, &before);
}

static int repeat(struct repeating *r, const struct change_record *record)
{
    struct change_request change = change_of_record(record);
    struct change_result made = {.open_flags = -1};
    int result = translate(r, record, &change.of);
    if (result == 0 && change.of.parent != 0)
        result = check_name(r, record, change.of.parent, change.name);
    if (result == 0 && change.of.new_parent != 0)
        result = check_name(r, record, change.of.new_parent, change.second_name);
    if (result != 0)
        return result;
    if (change.of.kind == CHANGE_WRITE)
        return repeat_write(r->volume, &change, record->keeps_mtime);
    result = change_apply(r->volume, &change, &made);
    if (result == 0 && record->trace.created.number != 0) {
        struct known_inode *known = find(r, &record->trace.created);
        known->now = (struct changed_inode){made.attributes.inode, made.attributes.generation, 0};
        known->is_checked = true;
    }
    return result;
}

static void note_loss(const struct repeating *r, const struct change_record *record,
                      const char *why)
{
    const struct change_request change = change_of_record(record);
    const struct changed_inode *file = &find(r, record->trace.inodes)->now;
    lost_writes_add(volume_lost_writes(r->volume), change.of.parent == 0 ? file->number : 0,
                    file->generation);
    if (r->done->lost_count++ < LOGGED_LOSSES_MAX)
        log_error(r->volume->log, ERROR_CHANGE_LOST,
                  "inode %llu%s%s: an acknowledged change is given up: %s",
                  (unsigned long long)(change.of.parent ?: change.of.inode),
                  change.name != NULL ? ", name " : "", change.name ?: "", why);
}

// --- all of them ---------------------------------------------------------------------------------

// A program makes a change because the earlier ones have succeeded, as it removes the file that it
// has copied. So none follows a loss.
static void repeat_records(struct repeating *r)
{
    const struct change_record *record;
    uint64_t position = r->log->tail;
    while (volume_may_continue(r->volume) && (record = next_record(r, &position)) != NULL) {
        if (r->why_given_up != NULL) {
            note_loss(r, record, r->why_given_up);
            continue;
        }
        const int result = repeat(r, record);
        r->done->repeated_count += result == 0;
        if (result != 0 && volume_may_continue(r->volume) && is_missed(record, result)) {
            note_loss(r, record,
                      result == -ESTALE || result == -EEXIST
                          ? "another node has changed it in between"
                          : error_text(result));
            r->why_given_up = SABOTAGE(repeat_after_loss) ? NULL : "an earlier one is lost";
        }
        coroutine_pause(r->volume->scheduler);
    }
}

// NULL if the records can be used.
static const char *find_flaw(const struct intent_log *log)
{
    uint64_t position = log->tail;
    if (log->is_being_repeated) // the new numbers are not known any more
        return "a worker has ended while it repeated them";
    while (intent_log_next(log, &position) != NULL)
        continue;
    return position < log->head ? "their records cannot be read" : NULL;
}

int change_repeat_all(struct volume *volume, struct intent_log *log, struct change_repetition *done)
{
    struct repeating r = {volume, log, log->progress.durable_ticket, NULL, NULL, done};
    const uint64_t started = log->progress.started_ticket;
    *done = (struct change_repetition){};
    const char *flaw = find_flaw(log);
    if (flaw != NULL) {
        log_error(volume->log, ERROR_CHANGE_LOST, "the last changes may be lost: %s", flaw);
        done->lost_count++;
        lost_writes_add(volume_lost_writes(volume), 0, 0);
        intent_log_reset(log, 0);
    }
    look_at_inodes(&r);
    note_seals(&r);
    const enum landing landing =
        started > r.skipped_ticket ? find_landing(&r, started) : LANDING_MISSED;
    if (landing == LANDING_DONE)
        r.skipped_ticket = started;
    if (landing == LANDING_UNKNOWN)
        r.why_given_up = "it may have been stored, but the changes of other nodes hide that";
    if (log->has_lost_lock)
        r.why_given_up = "it may have been made under a file lock that this node has lost";
    if (r.inodes != NULL && volume_may_continue(volume)) {
        log->is_being_repeated = true;
        repeat_records(&r);
        operation_sync_closed_files(volume);
    }
    forget_all(&r);
    if (!volume_may_continue(volume))
        return volume_check_gate(volume);
    intent_log_reset(log, 0);
    return 0;
}
