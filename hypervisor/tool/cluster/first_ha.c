// SPDX-License-Identifier: Apache-2.0
// Runs `lunvm ha enable` once all hosts have joined. Any earlier, Pacemaker would fence the rest.
#include <stdio.h>
#include <unistd.h>

#include "base/host/clock.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/link/members.h"
#include "hypervisor/link/nodes.h"
#include "hypervisor/manage/cluster/command.h"
#include "hypervisor/manage/pacemaker/resources.h"
#include "hypervisor/store/store.h"
#include "hypervisor/tool/cluster/cluster_setup.h"
#include "hypervisor/tool/tool.h"

enum { MOUNT_LAG_MS = 20000 }; // the first host mounts in the background when it gets quorum

// False once the deadline has passed.
static bool pause_before(uint64_t deadline_ms)
{
    if (clock_now_ms(CLOCK_MONOTONIC) >= deadline_ms)
        return false;
    sleep(1);
    return true;
}

// A bit for each host that has mounted the volume.
static uint64_t find_mounters(const struct nodes *nodes, const char *mount)
{
    STORE(store);
    STORE_FACTS(facts);
    uint64_t hosts = 0;
    TEXT(ignored, 1); // the volumes are listed even so
    store_open(&store, &ignored);
    const struct store_volume *volume = store_find_volume(&store, mount);
    if (volume == NULL || !store_ask(volume, &facts))
        return 0;
    for (size_t i = 0; i < facts.hosts.count; i++) {
        unsigned index = nodes_find_host(nodes, facts.hosts.each[i]);
        hosts |= index < NODES_MAX ? UINT64_C(1) << index : 0;
    }
    return hosts;
}

// Otherwise it names the others.
static bool are_all(const struct nodes *nodes, uint64_t hosts)
{
    TEXT(missing, SETUP_WHY_BYTES);
    for (unsigned i = 0; i < nodes->count; i++) {
        if ((hosts >> i & 1) == 0)
            text_add(&missing, "%s%s", missing.length > 0 ? ", " : "", nodes->each[i].name);
    }
    if (missing.length > 0)
        tool_say(
            "High availability for this volume begins when `lunvm cluster join` has run on: %s.",
            missing.bytes);
    return missing.length == 0;
}

static bool have_all_mounted(const struct cluster_setup *setup, const struct nodes *nodes)
{
    uint64_t deadline_ms = clock_now_ms(CLOCK_MONOTONIC) + (setup->is_dry_run ? 0 : MOUNT_LAG_MS);
    struct members members;
    members_read(&members);
    if (!are_all(nodes, members.online))
        return false;
    uint64_t hosts = find_mounters(nodes, setup->mount);
    while (hosts != members.online && pause_before(deadline_ms))
        hosts = find_mounters(nodes, setup->mount);
    return are_all(nodes, hosts);
}

// Until this host has joined Pacemaker's cluster, its copy of the configuration may be any.
static bool read_joined(const struct cluster_setup *setup, const char *host, struct cib *cib)
{
    for (uint64_t deadline_ms = clock_now_ms(CLOCK_MONOTONIC) + setup->timeout_ms;;) {
        TEXT(why, SETUP_WHY_BYTES);
        cib_release(cib);
        if (cib_read(cib, &why) && cib_node_is_online(cib, host))
            return true;
        if (why.length == 0)
            text_fail(
                &why, CODE_NO_PACEMAKER,
                "Pacemaker on this host has not joined its cluster; see `journalctl -u pacemaker`");
        if (setup->is_dry_run)
            return false;
        if (!pause_before(deadline_ms))
            return cluster_setup_fail(&why);
    }
}

// Of hosts that join at the same time, the last one sees all.
static bool do_all_run_pacemaker(const struct nodes *nodes, const struct cib *cib)
{
    uint64_t hosts = 0;
    for (unsigned i = 0; i < nodes->count; i++)
        hosts |= (uint64_t)cib_node_is_up(cib, nodes->each[i].name) << i;
    return are_all(nodes, hosts);
}

// The other hosts' services need some seconds to notice their new cluster.
static bool enable(const struct cluster_setup *setup)
{
    for (uint64_t deadline_ms = clock_now_ms(CLOCK_MONOTONIC) + setup->timeout_ms;;) {
        TEXT(why, SETUP_WHY_BYTES);
        if (command_run(CHILD_ARGUMENTS(CHILD_SELF, "ha", "enable"), NULL, NULL, &why))
            return true;
        if ((why.code != CODE_NO_PACEMAKER && why.code != CODE_HOST_SILENT) ||
            !pause_before(deadline_ms))
            return cluster_setup_fail(&why);
    }
}

static bool enable_if_missing(struct cluster_setup *setup, const struct nodes *nodes)
{
    RECORD(record);
    SETUP_PROGRESS(progress);
    CLEANUP_CIB struct cib cib = {.root = NULL};
    if (!setup_progress_take(setup, &record, &progress))
        return false;
    if (!read_joined(setup, nodes->each[nodes->own].name, &cib))
        return setup->is_dry_run;
    if (progress.has_ha && !resources_are_enabled(&cib)) {
        tool_say("High availability was turned off, and stays off until `lunvm ha enable`.");
        return true;
    }
    if (!do_all_run_pacemaker(nodes, &cib))
        return true;
    // A host that this command has changed may be a new one.
    if (!progress.has_ha || resources_find_volume(&cib, setup->mount) == NULL ||
        json_length(setup->actions) > 0) {
        if (!cluster_setup_announce(setup, "enable high availability"))
            return true;
        progress.has_ha = true;
        if (!enable(setup) || !setup_progress_store(&record, &progress))
            return false;
    }
    tool_outcome_add("ha", json_object_new_boolean(true));
    tool_say("High availability is on. Each VM is protected from its start.");
    return true;
}

bool first_ha_enable(struct cluster_setup *setup)
{
    static struct nodes nodes;
    TEXT(why, SETUP_WHY_BYTES);
    if (!nodes_read(&nodes, &why))
        return cluster_setup_fail(&why);
    return !have_all_mounted(setup, &nodes) || enable_if_missing(setup, &nodes);
}
