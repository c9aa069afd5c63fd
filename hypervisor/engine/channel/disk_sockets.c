// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/channel/disk_sockets.h"

#include <errno.h>
#include <signal.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/host/local_socket.h"
#include "base/host/socket_files.h"
#include "hypervisor/vm/hardware/machine_options.h"

// A request is a path with its terminator. The reply is an errno, or 0 beside the connection.
enum { REQUEST_BYTES_MAX = sizeof((struct sockaddr_un){}.sun_path) };

// --- the usher -----------------------------------------------------------------------------------

// The asker is not trusted, and a back end that accepts nobody must not hold up the other disks.
static void *serve(void *context)
{
    const struct usher *usher = context;
    char path[REQUEST_BYTES_MAX + 1] = "";
    while (TEMP_FAILURE_RETRY(recv(usher->socket, path, REQUEST_BYTES_MAX, 0)) > 0) {
        int file = paths_have(&usher->allowed, path) ? local_socket_connect_at_once(path) : -EACCES;
        int error = file < 0 ? -file : 0;
        socket_files_send(usher->socket, &(struct iovec){&error, sizeof(error)}, 1, &file,
                          file >= 0, 0);
        if (file >= 0)
            close(file);
    }
    return NULL;
}

static void allow(struct usher *usher, const char *const *paths, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (paths[i] != NULL)
            paths_add(&usher->allowed, paths[i]);
    }
}

int usher_start(struct usher *usher, const struct machine_options *machine)
{
    sigset_t all, before;
    int ends[2];
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0)
        return -1;
    usher->socket = ends[0];
    allow(usher, machine->disks, MACHINE_DISKS_MAX);
    for (unsigned i = 0; i < MACHINE_CDROMS_MAX; i++)
        allow(usher, machine->cdroms[i].sockets, MACHINE_CDROM_SOCKETS);
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    int error = pthread_create(&usher->thread, NULL, serve, usher);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    usher->is_running = error == 0;
    if (usher->is_running)
        return ends[1];
    close(ends[0]);
    close(ends[1]);
    errno = error;
    return -1;
}

void usher_stop(struct usher *usher)
{
    if (usher->is_running) {
        shutdown(usher->socket, SHUT_RDWR);
        pthread_join(usher->thread, NULL);
        close(usher->socket);
    }
    paths_deinit(&usher->allowed);
    usher->is_running = false;
}

// --- the life's process --------------------------------------------------------------------------

static int usher_socket = -1;
static pthread_mutex_t asking = PTHREAD_MUTEX_INITIALIZER;

void disk_sockets_use_usher(int socket)
{
    usher_socket = socket;
}

// A descriptor, or -errno.
static int ask_usher(const char *path)
{
    const struct iovec request = {(char *)path, strlen(path) + 1};
    int file = -1, error = 0;
    if (request.iov_len > REQUEST_BYTES_MAX)
        return -ENAMETOOLONG;
    pthread_mutex_lock(&asking);
    bool is_answered = socket_files_send(usher_socket, &request, 1, NULL, 0, 0) &&
                       socket_files_receive(usher_socket, &error, sizeof(error), &file, 1, 0);
    pthread_mutex_unlock(&asking);
    if (!is_answered)
        return -EPIPE;
    return file >= 0 ? file : -(error ?: EMFILE);
}

int disk_socket_connect(const char *path)
{
    const struct timeval patience = {.tv_sec = 10}; // then the back end counts as gone
    int file = usher_socket >= 0 ? ask_usher(path) : local_socket_connect(path);
    if (file < 0) {
        errno = -file;
        return -1;
    }
    setsockopt(file, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof(patience));
    return file;
}
