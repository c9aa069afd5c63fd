// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/setup/host_requests.h"

#include <errno.h>
#include <string.h>
#include <sys/mman.h>

#include "base/cleanup.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/tool/setup/corosync_host.h"
#include "fs/tool/setup/host_volumes.h"
#include "fs/tool/setup/key_envelope.h"
#include "fs/tool/setup/setup.h"
#include "fs/tool/setup/setup_fstab.h"
#include "fs/tool/setup/setup_pacemaker.h"
#include "fs/tool/setup/setup_programs.h"

enum { STOP_WAIT_MS = 120000 };

// --- the configuration -----------------------------------------------------------------------

static bool is_same_node(const struct corosync_node *running, const struct node_entry *node)
{
    bool is_same = node != NULL && strcmp(running->name, node->name) == 0;
    for (unsigned link = 0; is_same && link < NODE_LINKS_MAX; link++)
        is_same = strcmp(running->addresses[link], node->addresses[link]) == 0;
    return is_same;
}

// The status is missing before the first reload, and is not set after a syntax error.
static bool has_refused_reload(void)
{
    int32_t status = CS_OK;
    uint8_t is_stuck = 0;
    cmap_handle_t cmap;
    if (cmap_initialize(&cmap) != CS_OK)
        return true;
    cs_error_t result = cmap_get_int32(cmap, "config.reload_status", &status);
    cmap_get_uint8(cmap, "config.totemconfig_reload_in_progress", &is_stuck);
    cmap_finalize(cmap);
    return is_stuck != 0 || (result == CS_OK ? status != CS_OK : result != CS_ERR_NOT_EXIST);
}

static bool survey(const struct host_request *call, struct corosync_host *host)
{
    const struct node_list *list = &host->conf.list;
    CLEANUP_FREE struct corosync_nodes *running = corosync_host_running_nodes();
    TEXT(nodes, COROSYNC_CONF_BYTES_MAX);
    if (running == NULL)
        return false;
    bool is_loaded = running->count == list->count && !has_refused_reload();
    for (unsigned i = 0; is_loaded && i < running->count; i++)
        is_loaded = is_same_node(&running->each[i], node_list_find_id(list, running->each[i].id));
    corosync_conf_add_nodes(list, &nodes);
    json_add_text(call->answer, "nodes", nodes.bytes);
    json_add_number(call->answer, "settings", host->conf.shared_settings);
    json_add_flag(call->answer, "is_loaded", is_loaded);
    key_envelope_add_digest(call->answer, host->key, host->key_bytes);
    return key_envelope_announce(call->receiver, call->answer) ||
           setup_fail("cannot read the service's key");
}

static bool take_nodes(const struct host_request *call, struct corosync_host *host)
{
    CLEANUP_FREE struct corosync_conf *sent = memory_new(sizeof(*sent));
    corosync_conf_parse(json_text(call->request, "nodes"), sent);
    if (sent->obstacle != NULL || node_list_find_id(&sent->list, call->own_id) == NULL)
        return setup_fail("the new node list lacks this host, or is malformed");
    if (sent->list.change < host->conf.list.change)
        return setup_fail(
            "it has a later node list or key than the host of this command; use another host");
    return corosync_host_set_nodes(host, &sent->list);
}

static bool check_own_entry(const struct node_entry *self, const struct corosync_node *running)
{
    if (self->addresses[0][0] == '\0' && !node_is_named_like_this_host(self))
        return setup_fail("corosync needs the host name to be %s while link 0 changes; set it "
                          "with hostnamectl, or remove the host and add it again",
                          self->name);
    for (unsigned link = 0; link < self->link_count; link++) {
        bool is_known = self->addresses[link][0] == '\0';
        for (unsigned other = 0; other < NODE_LINKS_MAX; other++)
            is_known = is_known || strcmp(self->addresses[link], running->addresses[other]) == 0;
        if (!is_known && !node_address_is_local(self->addresses[link]))
            return setup_fail("this host does not have the address %s; add it to a network "
                              "device, and keep the old one until the command has ended",
                              self->addresses[link]);
    }
    return true;
}

// check_things_have_not_changed in corosync's exec/totemconfig.c.
static bool check_reloadable(const struct node_list *list, const struct corosync_nodes *running)
{
    for (unsigned i = 0; i < running->count; i++) {
        const struct node_entry *node = node_list_find_id(list, running->each[i].id);
        for (unsigned link = 0; node != NULL && link < node->link_count; link++) {
            const char *old = running->each[i].addresses[link], *new = node->addresses[link];
            if (*old != '\0' && *new != '\0' && strcmp(old, new) != 0)
                return setup_fail("corosync runs with the address %s for %s, and would refuse %s. "
                                  "Restore that in " COROSYNC_CONF_PATH " where you run the "
                                  "command; 'lunfs cluster set-address' changes it",
                                  old, node->name, new);
        }
    }
    return true;
}

static bool ask_corosync(const char *text)
{
    CLEANUP_CLOSE int file = memfd_create("corosync.conf", 0);
    TEXT(path, 64);
    if (file < 0 || write(file, text, strlen(text)) != (ssize_t)strlen(text))
        return setup_fail("cannot make a copy of corosync.conf in memory: %s", strerror(errno));
    text_add(&path, "/proc/self/fd/%d", file);
    return setup_program_run(CHILD_ARGUMENTS("corosync", "-t", "-f", "-c", path.bytes));
}

static bool check(const struct host_request *call, struct corosync_host *host)
{
    const struct node_list *list = &host->conf.list;
    CLEANUP_FREE struct corosync_nodes *running = corosync_host_running_nodes();
    if (running == NULL || !take_nodes(call, host))
        return false;
    if (running->own == running->count)
        return setup_fail("corosync's node list lacks this host");
    return check_own_entry(node_list_find_id(list, call->own_id), &running->each[running->own]) &&
           (!json_flag(call->request, "is_next") || check_reloadable(list, running)) &&
           ask_corosync(host->text);
}

static bool store(const struct host_request *call, struct corosync_host *host)
{
    TEXT(id, 16);
    text_add(&id, "%u", call->own_id);
    struct json_object *envelope =
        json_object_object_get(json_object_object_get(call->request, "keys"), id.bytes);
    if (envelope != NULL)
        host->key_bytes = key_envelope_open(call->receiver, envelope, host->key);
    if (host->key_bytes == 0)
        return setup_fail("cannot decrypt the key, because the service has restarted");
    return take_nodes(call, host) && corosync_host_store(host);
}

static bool reload(const struct host_request *, struct corosync_host *)
{
    return setup_program_run(CHILD_ARGUMENTS("corosync-cfgtool", "-R"));
}

static bool reach(const struct host_request *call, struct corosync_host *host)
{
    unsigned link = (unsigned)json_number(call->request, "link");
    cmap_handle_t statistics;
    TEXT(missed, 1024);
    if (cmap_initialize_map(&statistics, CMAP_MAP_STATS) != CS_OK)
        return setup_fail("cannot read corosync's statistics");
    for (unsigned i = 0; i < json_count(call->request, "hosts"); i++) {
        const struct node_entry *node = node_list_find_id(
            &host->conf.list,
            (uint32_t)json_object_get_uint64(json_element(call->request, "hosts", i)));
        uint8_t is_connected = 0;
        TEXT(name, 64);
        if (node == NULL || node->id == call->own_id)
            continue;
        text_add(&name, "stats.knet.node%u.link%u.connected", node->id, link);
        if (cmap_get_uint8(statistics, name.bytes, &is_connected) != CS_OK || is_connected == 0)
            text_add(&missed, "%s%s", missed.length > 0 ? ", " : "", node->name);
    }
    cmap_finalize(statistics);
    return missed.length == 0 ||
           setup_fail(
               "link %u does not reach %s; check the addresses, and that UDP port %u is open", link,
               missed.bytes, COROSYNC_PORT + link);
}

// --- leaving ---------------------------------------------------------------------------------

static bool may_leave(const struct host_request *, struct corosync_host *)
{
    CLEANUP_PATHS struct paths mounts = {.count = 0};
    bool may = host_volumes_list(&mounts);
    for (size_t i = 0; may && i < mounts.count; i++)
        may = host_volume_check_unused(mounts.each[i]);
    return may;
}

static bool is_gone(const struct host_request *call, struct corosync_host *host)
{
    CLEANUP_PATHS struct paths mounts = {.count = 0};
    const struct node_entry *node =
        node_list_find_id(&host->conf.list, (uint32_t)json_number(call->request, "node"));
    if (node == NULL)
        return setup_fail("its node list lacks the absent host");
    bool is = host_volumes_list(&mounts);
    for (size_t i = 0; is && i < mounts.count; i++)
        is = host_volume_check_gone(mounts.each[i], node);
    json_add_number(call->answer, "volumes", mounts.count);
    return is;
}

// Pacemaker would mount a volume again, and may unmount one when it stops.
static bool leave(const struct host_request *call, struct corosync_host *host)
{
    CLEANUP_PATHS struct paths mounts = {.count = 0};
    bool has_left =
        may_leave(call, host) && setup_pacemaker_disable() && host_volumes_list(&mounts);
    for (size_t i = 0; has_left && i < mounts.count; i++)
        has_left = setup_program_run(CHILD_ARGUMENTS("umount", "--", mounts.each[i]));
    return has_left && setup_fstab_disable_all() &&
           (!setup_has_systemd() ||
            setup_program_run(CHILD_ARGUMENTS("systemctl", "daemon-reload")));
}

static bool retire(const struct host_request *, struct corosync_host *)
{
    return corosync_host_retire(&(struct setup){.timeout_ms = STOP_WAIT_MS});
}

bool host_request_run(const struct host_request *call)
{
    static const struct {
        const char *what;
        bool (*run)(const struct host_request *call, struct corosync_host *host);
    } kinds[] = {
        {"survey", survey}, {"check", check},   {"store", store},
        {"reload", reload}, {"reach", reach},   {"may-leave", may_leave},
        {"leave", leave},   {"retire", retire}, {"is-gone", is_gone},
    };
    const char *what = json_text(call->request, "what");
    CLEANUP_FREE struct corosync_host *host = memory_new(sizeof(*host));
    if (!corosync_host_load(host))
        return false;
    if (host->conf.origin != COROSYNC_OURS)
        return setup_fail(COROSYNC_CONF_PATH " is missing or damaged, or lunfs did not write it");
    for (size_t i = 0; i < sizeof(kinds) / sizeof(kinds[0]); i++) {
        if (strcmp(kinds[i].what, what) == 0)
            return kinds[i].run(call, host);
    }
    return setup_fail("the request '%s' is unknown here; upgrade lunfs", what);
}
