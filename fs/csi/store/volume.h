// SPDX-License-Identifier: Apache-2.0
// A lunfs volume of this host, and the driver's folder on it. What the specification calls a volume
// is a claim here (claim.h).
#pragma once

#include <limits.h>

#include "base/json.h"
#include "fs/csi/rpc/call.h"
#include "fs/protocol/run_lock.h"

#define CSI_NO_VOLUME "no lunfs volume is mounted for writing on this host"

enum { CSI_UUID_LENGTH = 36 };

struct csi_volume {
    uint8_t uuid[16];
    char name[CSI_UUID_LENGTH + 1]; // the UUID as text
    char mount[PATH_MAX];
    bool needs_fsck;
    int root;
    int folder; // -1: the driver has never used this volume
    int locks;  // see csi_volume_lock
};

// `text` begins with a UUID. False, without a sentence, if it does not.
bool csi_volume_name(struct csi_volume *volume, const char *text);
// Those that have a daemon on this host, ordered by their UUIDs. Returns their number. A read-only
// mount, such as that of an array's copy, can serve no claim and is left out.
size_t csi_volume_list(struct csi_volume **volumes);
// By a mount point or a UUID; with NULL the host's only volume.
bool csi_volume_choose(struct csi_volume *volume, const char *wish, struct text *why);

// Whether its daemon is running and has quorum and the LUN. This never waits for the volume.
bool csi_volume_check(struct csi_volume *volume, struct text *why);
// After that check, opens the mount point and proves that it is this volume. All later access is
// relative to these descriptors, so nothing reaches the directory below a mount (rule 120).
bool csi_volume_open(struct csi_volume *volume, struct text *why);
// Makes the driver's folder on an open volume.
bool csi_volume_prepare(struct csi_volume *volume, struct text *why);
// Locks a name on all hosts.
bool csi_volume_lock(struct csi_volume *volume, const char *name, short type, struct text *why);

// A request to the daemon, which is repeated until it has a result. NULL with errno.
struct json_object *csi_volume_ask(const struct csi_volume *volume, const char *verb,
                                   struct json_object *arguments, struct text *why);
struct json_object *csi_volume_ask_of(const struct csi_volume *volume, const char *verb,
                                      uint64_t inode, struct text *why);
// Of an open volume. Fails if it is read-only.
bool csi_volume_free_bytes(const struct csi_volume *volume, uint64_t *bytes, struct text *why);
// Fails with RESOURCE_EXHAUSTED if it has too little for a new claim.
bool csi_volume_check_space(const struct csi_volume *volume, struct text *why);
// Adds what ails an open volume, if anything does.
void csi_volume_find_problem(const struct csi_volume *volume, struct text *problem);

// The label of the nodes that have it.
Pair *csi_volume_label(const struct csi_volume *volume);
bool csi_volume_is_in(const struct csi_volume *volume, const Topology *topology);
