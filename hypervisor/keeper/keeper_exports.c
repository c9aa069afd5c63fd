// SPDX-License-Identifier: Apache-2.0
// After a reset. An export serves the next VM process only when the requests of the last one have
// ended, which takes as long as the LUN stalls. An engine cannot build a drive before that.
#include <event2/event.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/host/local_socket.h"
#include "base/virtio/vhost_user.h"
#include "hypervisor/keeper/keeper_devices.h"
#include "hypervisor/keeper/keeper_state.h"
#include "hypervisor/vm/log/vm_log.h"

static void note_wake(int socket, short what, void *reason)
{
    (void)socket;
    *(short *)reason = what;
}

// For at most a second. `socket` may be negative.
static bool await_readable(struct keeper *keeper, int socket, const char *path)
{
    short reason = 0;
    struct event *wake = event_new(keeper->base, socket >= 0 ? socket : -1,
                                   socket >= 0 ? EV_READ : 0, note_wake, &reason);
    CHECK(wake != NULL && event_add(wake, &(struct timeval){.tv_sec = 1}) == 0);
    while (reason == 0 && keeper_has_next_life(keeper))
        keeper_take_turn(keeper);
    event_free(wake);
    if (reason == EV_TIMEOUT && !keeper->awaits_export)
        vm_log("%s: the disk's back end does not answer; the VM boots when it does", path);
    keeper->awaits_export |= reason == EV_TIMEOUT;
    return (reason & EV_READ) != 0;
}

// False: the export is gone, or the VM was stopped.
static bool probe(struct keeper *keeper, const char *path)
{
    const struct vhost_user_header question = {VHOST_USER_GET_FEATURES, VHOST_USER_VERSION, 0};
    char answer[sizeof(struct vhost_user_header) + sizeof(uint64_t)];
    CLEANUP_CLOSE int socket = local_socket_connect_at_once(path);
    if (socket < 0 || send(socket, &question, sizeof(question), MSG_DONTWAIT | MSG_NOSIGNAL) < 0)
        return false;
    bool is_readable = false;
    while (!is_readable && keeper_has_next_life(keeper))
        is_readable = await_readable(keeper, socket, path);
    bool has_answered = recv(socket, answer, sizeof(answer), MSG_DONTWAIT) > 0;
    shutdown(socket, SHUT_RDWR); // a child may have inherited it
    return has_answered;
}

static void await_export(struct keeper *keeper, const char *path)
{
    while (keeper_has_next_life(keeper) && !probe(keeper, path)) {
        if (keeper->vm->on_disk_loss == VM_LOSS_STOP)
            keeper_cut(keeper, END_DISK_LOST);
        await_readable(keeper, -1, path);
    }
}

bool keeper_exports_await(struct keeper *keeper)
{
    const struct machine_options *machine = &keeper->vm->machine;
    keeper_pulse_hear(keeper);
    for (unsigned i = 0; i < keeper->exports.count; i++) {
        if (!engine_of(machine)->begins_without_virtio ||
            hardware_disk_bus(&machine->hardware, i) != HARDWARE_BUS_VIRTIO)
            await_export(keeper, keeper->exports.used[i]);
    }
    for (unsigned i = 0; i < MACHINE_CDROMS_MAX; i++) {
        const struct machine_cdrom *drive = &machine->cdroms[i];
        if (drive->medium != 0)
            await_export(keeper, drive->sockets[drive->socket]);
    }
    keeper->awaits_export = false;
    return keeper_has_next_life(keeper);
}
