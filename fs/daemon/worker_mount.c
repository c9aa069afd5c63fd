// SPDX-License-Identifier: Apache-2.0
#include "fs/daemon/worker_mount.h"

#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/event_log.h"
#include "base/memory.h"
#include "base/runtime/coroutine.h"
#include "base/runtime/environment_event.h"
#include "base/text.h"
#include "dlm/dlm.h"
#include "fs/cluster/cluster.h"
#include "fs/fuse/fuse_server.h"
#include "fs/guard/guard.h"
#include "fs/guard/guard_helper.h"
#include "fs/locks/dlm_service.h"
#include "fs/locks/freeze.h"
#include "fs/operations/operation.h"
#include "fs/protocol/startup.h"
#include "fs/volume/volume.h"

// How long a failed and drained worker may take to wind down. It may be waiting for the kernel,
// which waits for a request that only the next worker will answer.
static const uint64_t exit_patience_ns = 2000000000;

static void note_view(void *context, const struct dlm_view *view)
{
    struct worker_mount *mount = context;
    uint64_t incarnations[DLM_NODES_MAX];
    bool is_member = false;
    for (uint32_t i = 0; i < view->member_count; i++) {
        incarnations[i] = view->members[i].incarnation;
        is_member = is_member || incarnations[i] == mount->volume->incarnation;
    }
    if (is_member)
        view_history_add(&mount->state->views, view->epoch, incarnations, view->member_count);
}

void worker_mount_tell(const struct worker_mount *mount, enum supervisor_message_type type)
{
    const struct supervision *supervision = mount->context->supervision;
    struct supervisor_message message = {
        .type = type, .is_overdue = volume_check(mount->volume) == -ERROR_STALL_TIMEOUT};
    if (supervision != NULL)
        supervisor_link_send(supervision->socket, &message, -1);
}

// --- a restart -----------------------------------------------------------------------------------

struct open_inodes {
    uint64_t *numbers;
    size_t count;
};

static void add_inode(void *context, uint64_t inode, int flags)
{
    struct open_inodes *list = context;
    (void)flags;
    if (list->count % 1024 == 0)
        list->numbers = memory_resize(list->numbers, list->count + 1024, sizeof(uint64_t));
    list->numbers[list->count++] = inode;
}

// Without a hold, a file that has no name is freed when this worker closes it. 0: there is none.
static uint64_t find_deleted_file(const struct worker_mount *mount)
{
    struct open_inodes list = {0};
    struct attributes now;
    uint64_t found = 0;
    fuse_server_visit_files(mount->server, add_inode, &list);
    for (size_t i = 0; i < list.count && found == 0; i++) {
        if (operation_get_attributes(mount->volume, list.numbers[i], &now) == 0 &&
            now.stat.st_nlink == 0)
            found = list.numbers[i];
        coroutine_pause_in_loop(mount->volume->scheduler, i);
    }
    free(list.numbers);
    return found;
}

// Without quorum a node can neither leave nor join, and a stalled member may be the one that has
// to admit it.
static bool cluster_is_waiting(const struct worker_mount *mount)
{
    if (mount->cluster == NULL)
        return false;
    CLEANUP_FREE struct cluster_status *status = memory_new(sizeof(*status));
    cluster_status_get(mount->cluster, status);
    for (uint32_t i = 0; i < status->node_count; i++) {
        if (status->nodes[i].is_stalled)
            return true;
    }
    return status->why[0] != '\0';
}

static void name_obstacle(const struct worker_mount *mount, struct text *why)
{
    if (volume_check_gate(mount->volume) == -EAGAIN || cluster_is_waiting(mount))
        text_add(
            why,
            "I/O is suspended on a node or the cluster is waiting (see lunfs nodes); try later");
    else if (freeze_is_under_way(mount->volume->freeze))
        text_add(why, "the volume is frozen; run lunfs thaw");
}

static void name_endangered_files(const struct worker_mount *mount, bool is_held, struct text *why)
{
    uint64_t deleted = is_held ? 0 : find_deleted_file(mount);
    if (fuse_server_is_cloning(mount->server))
        text_add(why, "a clone or a snapshot is being made; try later");
    else if (deleted != 0)
        text_add(
            why,
            "a deleted file (inode %llu) is still open, and not all nodes can keep it; close it",
            (unsigned long long)deleted);
}

static void restart(void *argument)
{
    struct worker_mount *mount = argument;
    struct supervisor_message refusal = {.type = SUPERVISOR_REFUSED};
    struct text why;
    text_init(&why, refusal.text, sizeof(refusal.text));
    name_obstacle(mount, &why);
    const bool is_held = why.length == 0 && mount->next_can_hold &&
                         restart_hold_begin(mount->volume->restart_hold, &mount->state->restart);
    if (why.length == 0) // the hold may have waited for another node's restart
        name_obstacle(mount, &why);
    if (why.length == 0)
        name_endangered_files(mount, is_held, &why);
    if (why.length > 0 && !mount->is_forced) {
        mount->state->restart = (struct restart_ticket){};
        restart_hold_end(mount->volume->restart_hold);
        text_add(&why, ", or use --force");
        supervisor_link_send(mount->context->supervision->socket, &refusal, -1);
    } else {
        log_notice(mount->volume->log, "leaving for a restart");
        // Most of the work is done while requests are still served.
        if (volume_check_gate(mount->volume) == 0)
            operation_sync_volume(mount->volume);
        mount->volume->is_restarting = true;
        restart_hold_leave(mount->volume->restart_hold);
        fuse_server_hand_over(mount->server);
    }
    mount->is_checking = false;
}

static void hear_supervisor(void *argument, unsigned what)
{
    struct worker_mount *mount = argument;
    struct supervisor_message message;
    int descriptor;
    (void)what;
    int got =
        supervisor_link_receive(mount->context->supervision->socket, false, &message, &descriptor);
    if (got < 0) // this process dies with it
        environment_event_watch_change(mount->watch, 0);
    if (got <= 0 || message.type != SUPERVISOR_RESTART || mount->is_checking)
        return;
    mount->is_checking = true;
    mount->is_forced = message.is_forced != 0;
    mount->next_can_hold = message.can_hold != 0;
    coroutine_start(mount->environment->scheduler, "restart", restart, mount);
}

// --- starting ------------------------------------------------------------------------------------

static int make_mount(const struct worker_mount *mount, struct fuse_server *server)
{
    const struct worker_context *context = mount->context;
    int descriptor;
    int result = guard_helper_mount(context->helper_socket, &descriptor, &mount->state->connection);
    if (result != 0)
        return result;
    if (context->supervision != NULL)
        result = supervisor_link_send(context->supervision->socket,
                                      &(struct supervisor_message){.type = SUPERVISOR_MOUNTED},
                                      descriptor);
    if (result == 0)
        result = fuse_server_start(server, descriptor, mount->state->connection);
    else
        close(descriptor);
    if (result != 0)
        guard_helper_unmount(context->helper_socket);
    return result;
}

static int take_mount(const struct worker_mount *mount, struct fuse_server *server)
{
    struct supervisor_message answer;
    int descriptor;
    worker_mount_tell(mount, SUPERVISOR_TAKE);
    int got =
        supervisor_link_receive(mount->context->supervision->socket, true, &answer, &descriptor);
    if (got < 0 || descriptor < 0)
        return got < 0 ? got : -ECANCELED;
    return fuse_server_start(server, descriptor, mount->state->connection);
}

int worker_mount_start(struct worker_mount *mount, struct fuse_server_config *config,
                       struct cluster *cluster, struct dlm_service *locks)
{
    const struct supervision *supervision = mount->context->supervision;
    bool is_mounted = supervision != NULL && supervision->is_mounted;
    struct fuse_server *server;
    mount->volume = config->volume;
    mount->cluster = cluster;
    mount->locks = locks;
    config->helper_socket = mount->context->helper_socket;
    config->outlives_worker = supervision != NULL;
    config->state = supervision != NULL ? supervision->state : &mount->own_state;
    int result = supervision != NULL ? 0 : fuse_state_create(&mount->own_state);
    if (result == 0)
        result = fuse_server_new(config, &server);
    if (result != 0)
        return result;
    mount->state = config->state->state;
    mount->volume->shared_losses = supervision != NULL ? &mount->state->losses : NULL;
    result = is_mounted ? fuse_server_resume(server) : 0;
    restart_hold_note_decided(mount->volume->restart_hold);
    if (result == 0) {
        dlm_service_watch_views(locks, note_view, mount);
        result = is_mounted ? take_mount(mount, server) : make_mount(mount, server);
    }
    if (result != 0) {
        dlm_service_watch_views(locks, NULL, NULL);
        fuse_server_free(server);
        return result;
    }
    mount->server = server;
    if (supervision != NULL)
        mount->watch = environment_event_watch_fd(mount->environment, supervision->socket,
                                                  ENVIRONMENT_READABLE, hear_supervisor, mount);
    return 0;
}

// --- ending --------------------------------------------------------------------------------------

// Views are still recorded afterwards: this node holds its locks until it has left.
void worker_mount_stop(struct worker_mount *mount)
{
    if (mount->watch != NULL)
        environment_event_unwatch(mount->watch);
    mount->watch = NULL;
    while (mount->is_checking)
        environment_sleep(mount->environment, 1000000);
    struct fuse_server *server = mount->server;
    mount->server = NULL;
    fuse_server_free(server);
}

void worker_mount_fail(struct worker_mount *mount)
{
    if (mount->server != NULL && mount->context->supervision != NULL)
        fuse_server_hand_over(mount->server);
    else if (mount->server != NULL)
        fuse_server_drop_pages(mount->server);
}

static void exit_now(struct environment_timer *timer)
{
    (void)timer;
    _exit(MOUNT_EXIT_FAILURE);
}

void worker_mount_drained(struct worker_mount *mount)
{
    if (mount->server != NULL && mount->context->supervision != NULL)
        environment_timer_arm(mount->environment, &mount->exit_timer,
                              environment_boot_ns(mount->environment) + exit_patience_ns);
}

void worker_mount_init(struct worker_mount *mount, const struct worker_context *context,
                       struct environment *environment)
{
    *mount = (struct worker_mount){
        .context = context, .environment = environment, .exit_timer.fire = exit_now};
}

void worker_mount_deinit(struct worker_mount *mount)
{
    environment_timer_disarm(mount->environment, &mount->exit_timer);
    if (mount->own_state.state != NULL)
        fuse_state_close(&mount->own_state);
}

// --- events --------------------------------------------------------------------------------------

void worker_mount_note_join(const struct worker_mount *mount)
{
    const struct worker_context *context = mount->context;
    bool is_again = context->supervision != NULL && context->supervision->is_mounted;
    log_event_only(mount->volume->log, LOG_LEVEL_NOTICE, "node.join", "%s %s at %s%s",
                   is_again ? "rejoined with" : "mounted", context->device->path,
                   context->directory, mount->volume->options.read_only ? ", read-only" : "");
}

// A mount that has failed has recorded that, with the cause.
void worker_mount_note_leave(const struct worker_mount *mount)
{
    if (volume_check(mount->volume) == 0)
        log_event_only(mount->volume->log, LOG_LEVEL_NOTICE, "node.leave", "%s %s",
                       mount->volume->is_restarting ? "restarting the daemon of" : "unmounted",
                       mount->context->directory);
}
