// SPDX-License-Identifier: Apache-2.0
// Who may write to a LUN, kept by the LUN itself: persistent reservations (SCSI-3, NVMe) of the
// type "write exclusive, all registrants". A path that has registered a key may write; all others
// get RESERVATION CONFLICT (-EBADE). The LUN checks a command when it arrives, so removing a key
// does not stop a write that the LUN has accepted already. A fence therefore has two steps: preempt
// the key, then drain the LUN (rule 50).
//
// A key names one incarnation of one node. So a host that was frozen together with its clocks wakes
// up without a key, whatever it believes of its lease.
//
// SCSI registers each path of a host separately. A path without the key gets it only while another
// path of the host provably still has it (rule 51).
//
// Pure: the commands are a table; base/block/reservation_device.h has the kernel's.
#pragma once

#include <errno.h>
#include <stdbool.h>
#include <stdint.h>

// What a mount wants of them.
enum reservation_use {
    RESERVATIONS_AUTO, // where the LUN has them
    RESERVATIONS_ON,   // or no mount
    RESERVATIONS_OFF,
};

// Results of actions. They are errno values because a helper process returns them as its exit code.
enum {
    RESERVATION_PATH_LACKS_KEY = -EKEYREJECTED,
    // The key was registered, possibly after a fence. The incarnation must not write again.
    RESERVATION_UNVERIFIED = -EKEYREVOKED,
    // The other keys are gone, but writes that the LUN accepted under them may still land.
    RESERVATION_UNDRAINED = -EINPROGRESS,
    // Other paths list the key, and this one does not: it leads to another LUN.
    RESERVATION_PATH_ASTRAY = -ENOTUNIQ,
    // The LUN takes keys, but rejects the command that removes another host's.
    RESERVATION_CANNOT_PREEMPT = -EPROTONOSUPPORT,
};

// Each returns 0 or a negative errno. Besides the errors listed, -EBADE means that `key` has been
// preempted or that other software holds a reservation, and -ENOKEY that the LUN has neither `key`
// nor a reservation. After any other error the action may or may not be done and can be repeated.
enum reservation_action {
    // Puts `key` on each path that answers, in place of any earlier key. One path is enough. Then
    // rehearses a preempt, and takes the key back if that gives RESERVATION_CANNOT_PREEMPT.
    RESERVATION_REGISTER = 1,
    // Reserves the LUN, preempts all other keys and drains the LUN. RESERVATION_UNDRAINED: the LUN
    // rejects the drain. The caller must have no write in flight.
    RESERVATION_CLEAR,
    // Preempts `victim` and drains the LUN. -ENOENT: no such key, and nothing has been drained.
    RESERVATION_SHUT_OUT,
    // Removes `key` from each path that answers. The reservation ends with the last key.
    RESERVATION_UNREGISTER,
    // REGISTER, then preempts this node's earlier keys, which remain on paths that are down. Only
    // for a node whose id differs from all others in its lowest byte.
    RESERVATION_RENEW,
    // Drains the LUN after `victim` was found missing. -EOPNOTSUPP: the LUN has no means for that.
    RESERVATION_DRAIN,
    // Changes nothing. If the LUN lists `key` less often than there are paths, it asks each path
    // and may return RESERVATION_PATH_LACKS_KEY. -ENOLCK: the key is there, but no reservation.
    // -ENOENT: all is well, but the LUN does not list `victim`, if that is not 0.
    RESERVATION_CHECK,
    // The same, but always asks each path. For use after a write was refused.
    RESERVATION_REPAIR,
    // Registers `key` on one path of a LUN that has lost its reservation (rule 52). The caller must
    // have no write in flight, and none may follow RESERVATION_UNVERIFIED.
    RESERVATION_RESTORE,
    // Whether the LUN lists `victim`. -ENOENT: it does not.
    RESERVATION_FIND,
    RESERVATION_RESERVE,
    // Gives `key` to the paths that lack it (rule 51), on the same conditions as RESTORE. Returns
    // -ENOLCK as CHECK does, or else the error of a path that could not be registered.
    RESERVATION_ADD_PATHS,
    // Changes nothing. 0: the LUN takes this host for the one that has registered `victim`.
    // -ENOENT: it tells them apart, or does not list `victim`.
    RESERVATION_IS_TWIN,
};

enum { RESERVATION_PATHS_MAX = 64, RESERVATION_KEYS_MAX = 2048 };

enum reservation_type {
    RESERVATION_TYPE_NONE,
    RESERVATION_TYPE_ALL_REGISTRANTS, // write exclusive
    RESERVATION_TYPE_FOREIGN,
};

struct reservation_report {
    enum reservation_type type;
    uint32_t key_count;
    uint64_t keys[RESERVATION_KEYS_MAX]; // one for each registered path
};

// Commands to the LUN over one path. Each returns 0, -EBADE for a reservation conflict, or another
// negative errno.
struct reservation_commands {
    // The number of usable paths, with the best first; or a negative errno.
    int (*list_paths)(void *context, uint64_t paths[RESERVATION_PATHS_MAX]);
    // `replaces`: whatever the path had registered; else only `old_key`. `key` 0 unregisters.
    int (*register_key)(void *context, uint64_t path, uint64_t old_key, uint64_t key,
                        bool replaces);
    // Also 0 if the LUN is reserved for all registrants and the path has `key`.
    int (*reserve)(void *context, uint64_t path, uint64_t key);
    int (*preempt)(void *context, uint64_t path, uint64_t key, uint64_t victim);
    int (*report)(void *context, uint64_t path, struct reservation_report *report);
    // Returns once the writes that the LUN accepted from paths now without a key have ended.
    // `follows_preempt`: the caller has just removed those keys itself. Or -EOPNOTSUPP.
    int (*drain)(void *context, uint64_t path, bool follows_preempt);
    // Whether `key` was registered under the initiator name that this path has too. May be NULL.
    bool (*has_name_of)(void *context, uint64_t path, uint64_t key);
    // Stops or resumes sending this host's I/O over the path.
    int (*set_path_idle)(void *context, uint64_t path, bool is_idle);
    void *context;
};

// Never 0.
uint64_t reservation_key(uint32_t node_id, uint64_t incarnation);

// Carries out `action` for the incarnation that `key` names.
int reservation_act(const struct reservation_commands *commands, enum reservation_action action,
                    uint64_t key, uint64_t victim);

// For a volume with several LUNs: merges one LUN's `answer` into *result, which starts at 0.
// Returns whether the action continues with the next LUN.
bool reservation_merge(enum reservation_action action, int answer, int *result);

// Reads the LUN's keys and reservation, and changes nothing. 0 or a negative errno.
int reservation_read(const struct reservation_commands *commands,
                     struct reservation_report *report);
