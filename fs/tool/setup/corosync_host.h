// SPDX-License-Identifier: Apache-2.0
// corosync on this host: its files, its process, and what it says about the cluster.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/host/corosync_map.h"
#include "fs/protocol/run_lock.h"
#include "fs/tool/setup/corosync_conf.h"

struct setup;

#define COROSYNC_CONF_PATH       "/etc/corosync/corosync.conf"
#define COROSYNC_KEY_PATH        "/etc/corosync/authkey"
#define COROSYNC_FORMER_KEY_PATH RUN_DIRECTORY "/former-authkey" // see group_channel.h

enum { COROSYNC_PORT = 5405 }; // of link 0; each further link has the next

struct corosync_host {
    char text[COROSYNC_CONF_BYTES_MAX];
    struct corosync_conf conf;
    uint8_t key[COROSYNC_KEY_BYTES_MAX];
    size_t key_bytes; // 0 with COROSYNC_NONE
};

struct corosync_votes {
    bool is_quorate;
    unsigned present, expected;
};

// Reads the configuration and the key. Fails if the host cannot be set up: corosync is missing, a
// foreign cluster is not running or has no key, or this is a Proxmox host outside of a cluster.
bool corosync_host_load(struct corosync_host *host);
// For a host with COROSYNC_NONE: backs up what is there, then writes `host->key` and `host->text`.
bool corosync_host_install(struct setup *setup, struct corosync_host *host);
// Puts the list into `host->text` and `host->conf`. Writes nothing.
bool corosync_host_set_nodes(struct corosync_host *host, const struct node_list *list);
// Writes `host->key` and `host->text`, unless the files have them.
bool corosync_host_store(const struct corosync_host *host);
// Fills `host->key` with a new one.
bool corosync_host_make_key(struct corosync_host *host);
// Makes corosync run with `host->text`, now and after a reboot, and `lunfs cluster serve` with it.
// With `is_stale` a corosync that runs is restarted. Does nothing for a foreign cluster.
bool corosync_host_activate(struct setup *setup, const struct corosync_host *host, bool is_stale);
// Stops corosync for good, and moves its files aside: the host is then in no cluster.
bool corosync_host_retire(struct setup *setup);

// All zero if corosync does not answer.
struct corosync_votes corosync_host_votes(void);
// Makes so many votes the whole, on all hosts that this one reaches: until more are present, or
// corosync reloads or restarts. False after a message.
bool corosync_host_expect_votes(unsigned count);
// The node list that corosync runs with, which the caller frees. NULL after a message.
struct corosync_nodes *corosync_host_running_nodes(void);
// The number of daemons in the cluster that have mounted this volume or are joining it.
unsigned corosync_host_volume_users(const uint8_t uuid[16]);
