// SPDX-License-Identifier: Apache-2.0
// The test's reservation keys. Every action is the daemon's own (base/block/reservation.h). The
// keys begin with four bytes that no mount's key has, so that what a dead host has left is
// recognized.
#pragma once

#include "base/block/reservation.h"
#include "fs/qualify/trial.h"

struct key_census {
    unsigned ours, foreign; // registrations
    enum reservation_type type;
};

// All return 0 or a negative errno.
int keys_count(const struct trial *trial, struct key_census *census);
// reservation_act with this host's key. Errors that may pass are retried.
int keys_act(struct trial *trial, const struct subject_path *path, enum reservation_action action,
             uint64_t victim);
// Takes the key of a new incarnation, by RESERVATION_REGISTER or RESERVATION_RENEW.
int keys_take(struct trial *trial, enum reservation_action action);
// What a member does for its key: registers paths that lack it, and restores it if the LUN has lost
// all keys (rules 51 and 52). -ENOLCK: the LUN is not reserved.
int keys_maintain(struct trial *trial);
// Removes the test's keys of all hosts, and no others.
void keys_sweep(struct trial *trial);

// Fails the running check unless `result` is 0. `what`: "registering a key".
bool keys_expect(struct trial *trial, int result, const char *what);
// Fails it unless each path shows the reservation and the keys of all hosts, and takes a write.
void keys_expect_all(struct trial *trial, const char *when);
// The key of a host as of the last step.
uint64_t keys_of(const struct trial *trial, unsigned rank);
const char *keys_error_text(int result);
