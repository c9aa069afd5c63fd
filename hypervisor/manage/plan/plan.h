// SPDX-License-Identifier: Apache-2.0
// A recovery plan, as docs/admin/replication.md describes its file: two sites, ordered groups
// of VMs and directories, and pairs of networks. Nothing here touches a volume.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "fs/protocol/persistent_id.h"

struct card_options;
struct json_object;
struct text;

enum {
    PLAN_FILE_BYTES_MAX = 256 << 10,
    PLAN_HOSTS_MAX = 32,
    PLAN_MEMBERS_MAX = 1000,
    PLAN_NETWORKS_MAX = 256,
    PLAN_NETWORK_BYTES = 48,
    PLAN_PATH_BYTES = 512,
    PLAN_WHY_BYTES = 8192,
};

// The names stay when the VMs move.
enum plan_side { PLAN_PROTECTED, PLAN_RECOVERY, PLAN_SIDES };
extern const char *const plan_side_names[PLAN_SIDES];

static inline enum plan_side plan_other_side(enum plan_side side)
{
    return side == PLAN_PROTECTED ? PLAN_RECOVERY : PLAN_PROTECTED;
}

struct plan_address {
    const char *hosts[PLAN_HOSTS_MAX];
    size_t host_count;
    const char *user, *ssh_config; // for reaching these hosts; NULL: the default of ssh
    const char *volume;            // the mount point there
};

struct plan_member {
    const char *name;           // as the plan writes it
    char path[PLAN_PATH_BYTES]; // below the volume
    bool is_vm;
    // Of a VM, as this site has found it (members.h). The plan owns the strings.
    char id[PERSISTENT_ID_BYTES]; // or ""
    char *directory;              // NULL: it is at `path`
    char *conflict;               // why the VM at `path` is not the member, or NULL
    bool is_lost;                 // its ID is nowhere
    char *peer;                   // the other site's directory, if that has answered
};

struct plan_group {
    const char *name;
    size_t first, end; // its members
    uint64_t delay_ms; // between its start and that of the next group
    bool starts;
};

// Networks are spelled as card_add_network does.
struct plan_network {
    char at[PLAN_SIDES][PLAN_NETWORK_BYTES];
    char test[PLAN_NETWORK_BYTES]; // "": a test gets an isolated bridge
};

struct plan {
    struct json_object *json; // owns the strings
    struct plan_address sites[PLAN_SIDES];
    const char *interval, *keep, *bandwidth; // for `lunfs replicate add`, or NULL
    uint64_t shutdown_timeout_ms;
    struct plan_member members[PLAN_MEMBERS_MAX];
    struct plan_group groups[PLAN_MEMBERS_MAX];
    struct plan_network networks[PLAN_NETWORKS_MAX];
    size_t member_count, group_count, network_count;
};

// These return NULL or false with one sentence in `why`.
struct plan *plan_parse(const char *text, struct text *why);
struct plan *plan_read(int file, struct text *why);
bool plan_check_name(const char *name, struct text *why);
// Changes the network of the NIC, and nothing else. The NIC may point into `network` afterwards.
bool plan_connect_nic(struct card_options *card, char network[PLAN_NETWORK_BYTES],
                      struct text *why);

void plan_free(struct plan *plan); // accepts NULL
// The first pair that has this network at that side, or NULL.
const struct plan_network *plan_find_network(const struct plan *plan, enum plan_side side,
                                             const char *network);
bool plan_has_member(const struct plan *plan, const char *path);
// The one with exactly this path, or NULL.
struct plan_member *plan_find_member(struct plan *plan, const char *path);
