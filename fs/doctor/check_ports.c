// SPDX-License-Identifier: Apache-2.0
// Whether this host reaches the others. Only current members of the corosync cluster are probed, at
// their addresses in its node list; quorum.members reports the rest.
#include <errno.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/doctor/check.h"
#include "fs/doctor/host_file.h"
#include "fs/doctor/port_probe.h"

enum {
    PROBE_TIMEOUT_MS = 4000, // three SYN packets
    LUNVM_PORT = 7712,
};

struct probes {
    struct port_probe *each;
    size_t count;
};

static bool is_peer(const struct host_facts *host, struct json_object *node)
{
    return json_flag(node, "joined") &&
           json_number(node, "node_id") != json_number(host->corosync, "node_id");
}

// On the node's first `link_count` links, except for those that ports.corosync reports.
static void add_probes(struct probes *probes, struct json_object *node, unsigned link_count,
                       unsigned port)
{
    for (unsigned i = 0; i < link_count && i < json_count(node, "links"); i++) {
        struct json_object *link = json_element(node, "links", i);
        if (json_flag(link, "down"))
            continue;
        probes->each = memory_resize(probes->each, probes->count + 1, sizeof(*probes->each));
        probes->each[probes->count++] =
            (struct port_probe){json_text(node, "name"), json_text(link, "address"), port, 0};
    }
}

// Frees the probes. A refusal is harmless where nothing needs to listen yet.
static void run_probes(struct probes *probes, enum check_level level, bool must_listen)
{
    port_probe_all(probes->each, probes->count, PROBE_TIMEOUT_MS);
    for (size_t i = 0; i < probes->count; i++) {
        const struct port_probe *probe = &probes->each[i];
        if (probe->error != 0 && (must_listen || probe->error != ECONNREFUSED))
            check_finding(level, "cannot connect to TCP port %u of %s (%s): %s", probe->port,
                          probe->host_name, probe->address, strerror(probe->error));
    }
    free(probes->each);
}

static void check_corosync(const struct host_facts *host, const struct volume_facts *volume)
{
    (void)volume;
    for (unsigned i = 0; i < json_count(host->corosync, "nodes"); i++) {
        struct json_object *node = json_element(host->corosync, "nodes", i);
        for (unsigned j = 0; is_peer(host, node) && j < json_count(node, "links"); j++) {
            struct json_object *link = json_element(node, "links", j);
            if (json_flag(link, "down"))
                check_finding(CHECK_WARNING,
                              "corosync's link %llu to %s (%s, UDP port %llu) is down",
                              json_number(link, "number"), json_text(node, "name"),
                              json_text(link, "address"), json_number(link, "port"));
        }
    }
    check_remedy("Check that network, and open the port on both hosts. corosync-cfgtool -s shows "
                 "all links.");
}

// 0 if the node has not mounted the volume.
static unsigned lock_port_of(const struct volume_facts *volume, struct json_object *node)
{
    struct json_object *nodes = volume_facts_answer(volume, "nodes");
    for (unsigned i = 0; i < json_count(nodes, "nodes"); i++) {
        struct json_object *member = json_element(nodes, "nodes", i);
        if (json_flag(member, "member") &&
            json_number(member, "node_id") == json_number(node, "node_id"))
            return (unsigned)json_number(member, "port");
    }
    return 0;
}

static void check_locks(const struct host_facts *host, const struct volume_facts *volume)
{
    struct probes mounted = {0}, others = {0};
    for (unsigned i = 0; i < json_count(host->corosync, "nodes"); i++) {
        struct json_object *node = json_element(host->corosync, "nodes", i);
        unsigned port = lock_port_of(volume, node);
        if (is_peer(host, node))
            add_probes(port != 0 ? &mounted : &others, node, json_count(node, "links"),
                       port != 0 ? port : volume->options.port);
    }
    run_probes(&mounted, CHECK_ERROR, true);
    // A member of the corosync cluster need not be meant to mount this volume.
    run_probes(&others, volume->is_mounted ? CHECK_NOTE : CHECK_WARNING, false);
    check_remedy("Open TCP ports %d to %d, and any that port= names, between all hosts of the "
                 "volume on every corosync link.",
                 MOUNT_PORT_DEFAULT, MOUNT_PORT_DEFAULT_LAST);
}

// A listening socket has the remote port 0 and the state 0A.
static bool lists_listener(const char *table, const char *no_address)
{
    CLEANUP_FREE char *sockets = host_file_read(table, NULL);
    TEXT(entry, 64);
    text_add(&entry, ":%04X %s:0000 0A ", LUNVM_PORT, no_address);
    return sockets != NULL && strstr(sockets, entry.bytes) != NULL;
}

static bool lunvm_listens(void)
{
    return lists_listener("/proc/net/tcp", "00000000") ||
           lists_listener("/proc/net/tcp6", "00000000000000000000000000000000");
}

static void check_lunvm(const struct host_facts *host, const struct volume_facts *volume)
{
    struct probes probes = {0};
    (void)volume;
    if (!lunvm_listens()) {
        // Without a key it does not listen, and corosync.key says so.
        if (host_file_unit_is_enabled("lunvm-listen.service") &&
            *json_text(host->corosync, "key_error") == '\0') {
            check_finding(CHECK_WARNING, "lunvm-listen.service is enabled, but nothing listens on "
                                         "its port: VMs cannot migrate to this host");
            check_remedy("Run systemctl restart lunvm-listen, and see its log if that fails.");
        }
        return;
    }
    for (unsigned i = 0; i < json_count(host->corosync, "nodes"); i++) {
        struct json_object *node = json_element(host->corosync, "nodes", i);
        if (is_peer(host, node))
            add_probes(&probes, node, 1, LUNVM_PORT);
    }
    run_probes(&probes, CHECK_WARNING, true);
    check_remedy("To migrate lunvm's VMs there, run systemctl enable --now lunvm-listen on that "
                 "host, and open the port.");
}

// The file is this host's copy of the setting (hypervisor/store/kinds.c).
static void check_migration_network(const struct host_facts *host,
                                    const struct volume_facts *volume)
{
    (void)volume;
    if (json_count(host->corosync, "nodes") < 2 || !lunvm_listens() ||
        host_file_matches("/var/lib/lunvm/migration-network.json"))
        return;
    check_finding(CHECK_WARNING, "live migrations and standbys use corosync's first link, and can "
                                 "congest it until the cluster loses its quorum");
    check_remedy("Give them a network of their own, as in: lunvm settings network 10.0.1.0/24");
}

const struct check ports_checks[] = {
    {"ports.corosync", "All corosync links are up", IF_CLUSTERED | NEEDS_COROSYNC, check_corosync},
    {"ports.locks", "The lock manager's port is reachable on the other hosts",
     FOR_VOLUME | IF_CLUSTERED | NEEDS_COROSYNC, check_locks},
    {"ports.lunvm", "lunvm's migration port is reachable, if this host uses it",
     IF_CLUSTERED | NEEDS_COROSYNC, check_lunvm},
    {"ports.migration", "lunvm has a network for live migrations, if this host uses it",
     IF_CLUSTERED | NEEDS_COROSYNC, check_migration_network},
    {0},
};
