// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/guest_files/disk_server.h"

#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>

#include "base/cleanup.h"
#include "base/host/local_socket.h"
#include "base/nbd/nbd_socket.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/guest_files/backup_disks.h"

enum { REPORT_FILE = 3, BACKLOG = 4 };

struct server;

struct disk_export {
    struct nbd_export export; // first
    struct server *server;
    unsigned index;
    int listener;
};

struct server {
    struct served_disks *shared;
    pthread_mutex_t lock; // of `disks` and of the problem
    struct backup_disks disks;
    struct disk_export exports[MACHINE_DISKS_MAX];
};

static bool fail(int error, struct text *why)
{
    text_fail(why, code_of_errno(error), "cannot serve the disks of the backup: %s",
              strerror(error));
    return false;
}

static bool read_disk(struct nbd_export *self, uint64_t offset, void *bytes, size_t length)
{
    const struct disk_export *disk = (struct disk_export *)self;
    struct server *server = disk->server;
    TEXT(why, SERIES_WHY_BYTES);
    pthread_mutex_lock(&server->lock);
    bool is_read = backup_disks_read(&server->disks, disk->index, offset, bytes, length, &why);
    if (!is_read && server->shared->failures == 0)
        text_copy(server->shared->problem, sizeof(server->shared->problem), why.bytes);
    server->shared->failures += !is_read;
    pthread_mutex_unlock(&server->lock);
    return is_read;
}

// qemu-img connects to make an overlay, and then QEMU.
static void *serve_disk(void *context)
{
    struct disk_export *disk = context;
    while (TEMP_FAILURE_RETRY(poll(&(struct pollfd){disk->listener, POLLIN, 0}, 1, -1)) > 0) {
        CLEANUP_CLOSE int client = accept4(disk->listener, NULL, NULL, SOCK_CLOEXEC);
        struct nbd_socket peer = nbd_socket_of(client);
        struct nbd_session session = {.peer = &peer.peer, .export = &disk->export};
        if (client >= 0 && nbd_session_negotiate(&session))
            nbd_session_transmit(&session);
    }
    return NULL;
}

static bool export_disk(struct server *server, unsigned index, const char *directory,
                        struct text *why)
{
    struct disk_export *disk = &server->exports[index];
    struct vhd_information image;
    pthread_t thread;
    TEXT(path, PATH_MAX);
    text_add(&path, DISK_SERVER_SOCKET, directory, index);
    vhd_image_information(server->disks.images[index], &image);
    server->shared->sector_bytes[server->shared->count++] = image.sector_bytes;
    *disk =
        (struct disk_export){.export = {.name = "", .size = image.size_bytes, .read = read_disk},
                             .server = server,
                             .index = index,
                             .listener = local_socket_listen(path.bytes, BACKLOG)};
    int error =
        disk->listener < 0 ? -disk->listener : pthread_create(&thread, NULL, serve_disk, disk);
    return error == 0 || fail(error, why);
}

_Noreturn static void run(const char *place, const char *backup, const char *directory,
                          struct served_disks *shared)
{
    REPOSITORY(repository);
    SERIES(series);
    struct server server = {.shared = shared, .lock = PTHREAD_MUTEX_INITIALIZER};
    struct section_stream report;
    size_t index;
    TEXT(why, SERIES_WHY_BYTES);
    section_stream_open(&report, REPORT_FILE, "", &why);
    bool is_ready = repository_open(&repository, place, REPOSITORY_USE, &why) &&
                    series_find(&series, &repository, backup, &index, &why) &&
                    backup_disks_open(&server.disks, &series, index, &why) &&
                    (chdir("/") == 0 || fail(errno, &why));
    for (unsigned i = 0; is_ready && i < server.disks.count; i++)
        is_ready = export_disk(&server, i, directory, &why);
    if (!is_ready || !section_say(&report, "ready")) {
        section_put_error(&report);
        _exit(EXIT_FAILURE);
    }
    for (;;)
        pause();
}

const struct served_disks *disk_server_start(const char *place, const char *backup,
                                             const char *directory, struct text *why)
{
    struct child child;
    struct section_stream report;
    int ends[2];
    struct served_disks *shared =
        mmap(NULL, sizeof(*shared), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (shared == MAP_FAILED || socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0) {
        fail(errno, why);
        return NULL;
    }
    const struct child_options options = {
        .files = {ends[1]}, .death_signal = SIGKILL, .closes_files = true};
    int result = child_fork(&child, &options);
    if (result == 0 && child.pid == 0)
        run(place, backup, directory, shared);
    close(ends[1]);
    section_stream_open(&report, ends[0], "", why);
    bool is_ready = result == 0 ? section_expect(&report, "ready") : fail(-result, why);
    section_stream_close(&report);
    child_detach(&child);
    child_release(&child);
    return is_ready ? shared : NULL;
}
