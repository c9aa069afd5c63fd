// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/setup/corosync_host.h"

#include <corosync/cpg.h>
#include <corosync/votequorum.h>
#include <errno.h>
#include <limits.h>
#include <openssl/rand.h>
#include <stdio.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/text.h"
#include "fs/cluster/membership/membership_guard_message.h"
#include "fs/tool/setup/cluster_serve.h"
#include "fs/tool/setup/setup.h"
#include "fs/tool/setup/setup_files.h"
#include "fs/tool/setup/setup_programs.h"

// --- the running corosync --------------------------------------------------------------------

struct running {
    bool is_running;
    char cluster_name[NODE_NAME_BYTES];
    unsigned node_count;
};

static struct running ask_corosync(void)
{
    struct running running = {0};
    cmap_handle_t cmap;
    if (cmap_initialize(&cmap) != CS_OK)
        return running;
    running.is_running = true;
    corosync_map_string(cmap, "totem.cluster_name", running.cluster_name,
                        sizeof(running.cluster_name));
    cs_error_t error;
    CLEANUP_FREE struct corosync_nodes *nodes = corosync_map_read_nodes(cmap, &error);
    running.node_count = nodes != NULL ? nodes->count : 0;
    cmap_finalize(cmap);
    return running;
}

struct corosync_nodes *corosync_host_running_nodes(void)
{
    struct corosync_nodes *nodes = NULL;
    cmap_handle_t cmap;
    cs_error_t error = cmap_initialize(&cmap);
    if (error == CS_OK) {
        nodes = corosync_map_read_nodes(cmap, &error);
        cmap_finalize(cmap);
    }
    if (nodes == NULL)
        setup_fail("cannot read corosync's node list (error %d): is it running?", (int)error);
    return nodes;
}

struct corosync_votes corosync_host_votes(void)
{
    votequorum_callbacks_t callbacks = {0};
    votequorum_handle_t handle;
    struct votequorum_info info = {0};
    if (votequorum_initialize(&handle, &callbacks) != CS_OK)
        return (struct corosync_votes){0};
    votequorum_getinfo(handle, 0, &info);
    votequorum_finalize(handle);
    return (struct corosync_votes){.is_quorate = (info.flags & VOTEQUORUM_INFO_QUORATE) != 0,
                                   .present = info.total_votes,
                                   .expected = info.highest_expected};
}

bool corosync_host_expect_votes(unsigned count)
{
    votequorum_callbacks_t callbacks = {0};
    votequorum_handle_t handle;
    cs_error_t result = votequorum_initialize(&handle, &callbacks);
    if (result == CS_OK) {
        result = votequorum_setexpected(handle, count);
        votequorum_finalize(handle);
    }
    return result == CS_OK ||
           setup_fail("corosync has refused to expect %u votes (error %d); a host may just have "
                      "returned, so try again",
                      count, (int)result);
}

unsigned corosync_host_volume_users(const uint8_t uuid[16])
{
    struct cpg_name group = corosync_group_name(uuid, false);
    struct cpg_address members[CPG_MEMBERS_MAX];
    cpg_callbacks_t callbacks = {0};
    cpg_handle_t handle;
    int count = CPG_MEMBERS_MAX;
    if (cpg_initialize(&handle, &callbacks) != CS_OK)
        return 0;
    cs_error_t result = cpg_membership_get(handle, &group, members, &count);
    cpg_finalize(handle);
    return result == CS_OK ? (unsigned)count : 0;
}

// --- loading ---------------------------------------------------------------------------------

static bool load_running_key(struct corosync_host *host)
{
    cmap_handle_t cmap;
    TEXT(why, PATH_MAX + 256);
    if (cmap_initialize(&cmap) != CS_OK)
        return setup_fail(COROSYNC_CONF_PATH " describes the cluster '%s', but corosync is not "
                                             "running. Start that cluster, or move the file away "
                                             "if the cluster no longer exists",
                          host->conf.cluster_name);
    host->key_bytes = corosync_map_key(cmap, host->key, &why);
    cmap_finalize(cmap);
    return host->key_bytes > 0 || setup_fail("%s", why.bytes);
}

static bool load_key_file(struct corosync_host *host)
{
    struct setup_file file;
    bool is_read = setup_file_read(COROSYNC_KEY_PATH, &file);
    CLEANUP_FREE char *bytes = file.bytes;
    if (!is_read)
        return false;
    if (file.length == 0)
        return setup_fail(COROSYNC_KEY_PATH
                          " is missing or empty; copy it from another host of the cluster");
    host->key_bytes = file.length < sizeof(host->key) ? file.length : sizeof(host->key);
    memcpy(host->key, bytes, host->key_bytes);
    return true;
}

static bool may_configure(void)
{
    struct running running = ask_corosync();
    if (access("/etc/pve", F_OK) == 0)
        return setup_fail("this is a Proxmox VE host that is not in a cluster, and Proxmox manages "
                          "corosync here; run 'pvecm create' or 'pvecm add' first");
    if (running.node_count > 1)
        return setup_fail("corosync is running in the cluster '%s', which " COROSYNC_CONF_PATH
                          " does not describe; restore that file, or stop corosync",
                          running.cluster_name);
    return setup_program_exists("corosync") ||
           setup_fail("corosync is not installed; run 'apt install corosync'");
}

bool corosync_host_load(struct corosync_host *host)
{
    struct setup_file file;
    bool is_read = setup_file_read(COROSYNC_CONF_PATH, &file);
    CLEANUP_FREE char *bytes = file.bytes;
    if (!is_read)
        return false;
    corosync_conf_parse(bytes, &host->conf);
    if (file.length >= sizeof(host->text) && host->conf.origin == COROSYNC_OURS)
        host->conf.origin = COROSYNC_FOREIGN; // too long for us to edit or pass on
    text_copy(host->text, sizeof(host->text), bytes);
    if (host->conf.origin == COROSYNC_NONE)
        return may_configure();
    return host->conf.origin == COROSYNC_OURS ? load_key_file(host) : load_running_key(host);
}

// --- changing --------------------------------------------------------------------------------

// The configuration comes last: until it is in place, the next run starts from the beginning.
bool corosync_host_install(struct setup *setup, struct corosync_host *host)
{
    corosync_conf_parse(host->text, &host->conf);
    return setup_file_back_up(setup, COROSYNC_CONF_PATH, 0644) &&
           setup_file_back_up(setup, COROSYNC_KEY_PATH, 0400) &&
           (!setup_announce(setup, "write " COROSYNC_KEY_PATH) ||
            setup_file_write(COROSYNC_KEY_PATH, host->key, host->key_bytes, 0400)) &&
           (!setup_announce(setup, "write " COROSYNC_CONF_PATH) ||
            setup_file_write(COROSYNC_CONF_PATH, host->text, strlen(host->text), 0644));
}

bool corosync_host_set_nodes(struct corosync_host *host, const struct node_list *list)
{
    TEXT(text, COROSYNC_CONF_BYTES_MAX);
    if (host->conf.obstacle != NULL)
        return setup_fail("cannot change " COROSYNC_CONF_PATH ", because it has %s",
                          host->conf.obstacle);
    if (!corosync_conf_replace_nodes(host->text, &host->conf, list, &text))
        return setup_fail("cannot change " COROSYNC_CONF_PATH ": it lacks the section totem, "
                          "quorum or nodelist, or is too long");
    text_copy(host->text, sizeof(host->text), text.bytes);
    corosync_conf_parse(host->text, &host->conf);
    return true;
}

// `former` is NULL, or gets the old content.
static bool update_file(const char *path, const void *bytes, size_t length, mode_t mode,
                        const char *former)
{
    struct setup_file file;
    bool is_read = setup_file_read(path, &file);
    CLEANUP_FREE char *old = file.bytes;
    return is_read && ((file.length == length && memcmp(old, bytes, length) == 0) ||
                       ((former == NULL || setup_file_write(former, old, file.length, mode)) &&
                        setup_file_write(path, bytes, length, mode)));
}

bool corosync_host_store(const struct corosync_host *host)
{
    return update_file(COROSYNC_KEY_PATH, host->key, host->key_bytes, 0400,
                       COROSYNC_FORMER_KEY_PATH) &&
           update_file(COROSYNC_CONF_PATH, host->text, strlen(host->text), 0644, NULL);
}

bool corosync_host_make_key(struct corosync_host *host)
{
    enum { NEW_KEY_BYTES = 128 }; // the least that corosync accepts
    host->key_bytes = NEW_KEY_BYTES;
    return RAND_priv_bytes(host->key, NEW_KEY_BYTES) == 1 ||
           setup_fail("cannot get random numbers for the cluster's key");
}

// corosync stops answering before it releases its lock file, which the next one needs.
static bool stop_without_systemd(const struct setup *setup)
{
    uint64_t deadline = setup_deadline(setup->timeout_ms);
    if (!setup_program_run(CHILD_ARGUMENTS("corosync-cfgtool", "-H", "--force")))
        return false;
    while (ask_corosync().is_running || access("/run/corosync.pid", F_OK) == 0) {
        if (!setup_pause_until(deadline))
            return setup_fail("the running corosync did not stop; stop it and repeat this command");
    }
    return true;
}

static bool restart(const struct setup *setup, bool is_running)
{
    if (!setup_has_systemd())
        return (!is_running || stop_without_systemd(setup)) &&
               setup_program_run(CHILD_ARGUMENTS("corosync"));
    if (setup_program_run(CHILD_ARGUMENTS("systemctl", "restart", "corosync.service")))
        return true;
    setup_program_show(CHILD_ARGUMENTS("systemctl", "status", "--no-pager", "corosync.service"));
    return false;
}

static bool wait_for_nodes(const struct setup *setup, const struct corosync_conf *conf)
{
    uint64_t deadline = setup_deadline(setup->timeout_ms);
    while (ask_corosync().node_count != conf->list.count || corosync_host_votes().present == 0) {
        if (!setup_pause_until(deadline))
            return setup_fail("corosync has not loaded " COROSYNC_CONF_PATH
                              "; 'journalctl -t corosync' shows why");
    }
    return true;
}

static bool start(struct setup *setup, const struct corosync_conf *conf, bool is_stale)
{
    struct running running = ask_corosync();
    if (!is_stale && strcmp(running.cluster_name, conf->cluster_name) == 0)
        return true;
    return !setup_announce(setup, "%s corosync", running.is_running ? "restart" : "start") ||
           (restart(setup, running.is_running) && wait_for_nodes(setup, conf));
}

bool corosync_host_activate(struct setup *setup, const struct corosync_host *host, bool is_stale)
{
    if (host->conf.origin != COROSYNC_OURS)
        return true;
    if (setup_has_systemd() && !setup->is_dry_run &&
        !setup_program_run(CHILD_ARGUMENTS("systemctl", "enable", "corosync.service")))
        return false;
    return start(setup, &host->conf, is_stale) && (setup->is_dry_run || cluster_serve_start());
}

static bool move_aside(const char *path)
{
    TEXT(kept, PATH_MAX);
    text_add(&kept, "%s.removed", path);
    return rename(path, kept.bytes) == 0 || errno == ENOENT ||
           setup_fail("cannot rename %s: %s", path, strerror(errno));
}

bool corosync_host_retire(struct setup *setup)
{
    return (setup_has_systemd() ? setup_program_run(CHILD_ARGUMENTS("systemctl", "disable", "--now",
                                                                    "corosync.service"))
                                : stop_without_systemd(setup)) &&
           move_aside(COROSYNC_CONF_PATH) && move_aside(COROSYNC_KEY_PATH);
}
