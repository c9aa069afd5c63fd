// SPDX-License-Identifier: Apache-2.0
#include "base/host/local_socket.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/text.h"

static int open_named(const char *path, int flags, struct sockaddr_un *address)
{
    *address = (struct sockaddr_un){.sun_family = AF_UNIX};
    if (strlen(path) >= sizeof(address->sun_path))
        return -ENAMETOOLONG;
    text_copy(address->sun_path, sizeof(address->sun_path), path);
    int descriptor = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | flags, 0);
    return descriptor >= 0 ? descriptor : -errno;
}

// Through a descriptor, so that nothing else is given away if the name was replaced meanwhile.
static int give_away(const char *path, const struct local_socket_access *access)
{
    struct stat found;
    CLEANUP_CLOSE int file = open(path, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    if (file < 0 || fstat(file, &found) != 0)
        return -errno;
    if (!S_ISSOCK(found.st_mode) || found.st_uid != geteuid() || found.st_nlink != 1)
        return -EEXIST;
    if (found.st_uid == access->owner && found.st_gid == access->group)
        return 0;
    return fchownat(file, "", access->owner, access->group, AT_EMPTY_PATH) == 0 ? 0 : -errno;
}

int local_socket_listen_for(const char *path, int backlog, const struct local_socket_access *access)
{
    struct sockaddr_un address;
    int descriptor = open_named(path, SOCK_NONBLOCK, &address);
    if (descriptor < 0)
        return descriptor;
    unlink(path);
    mode_t before = umask(access != NULL ? ~access->mode & ACCESSPERMS : 0177);
    int result = bind(descriptor, (struct sockaddr *)&address, sizeof(address)) == 0 ? 0 : -errno;
    umask(before);
    if (result == 0 && access != NULL && (result = give_away(path, access)) != 0)
        unlink(path);
    if (result == 0 && listen(descriptor, backlog) != 0)
        result = -errno;
    if (result == 0)
        return descriptor;
    close(descriptor);
    return result;
}

int local_socket_listen(const char *path, int backlog)
{
    return local_socket_listen_for(path, backlog, NULL);
}

bool local_socket_find_access(const char *path, bool is_bound, struct local_socket_access *access)
{
    char folder[sizeof(((struct sockaddr_un *)NULL)->sun_path)];
    struct stat directory, found;
    text_copy(folder, sizeof(folder), path);
    if (stat(dirname(folder), &directory) != 0 || lstat(path, &found) != 0 ||
        !S_ISSOCK(found.st_mode))
        return false;
    bool is_sticky = directory.st_uid == 0 && (directory.st_mode & S_ISVTX) != 0;
    if (!path_is_root_only(&directory) && !(is_bound && is_sticky))
        return false;
    *access = (struct local_socket_access){found.st_uid, found.st_gid, found.st_mode & ACCESSPERMS};
    return true;
}

// The kernel compares the types only after it has found a socket behind the name.
bool local_socket_is_bound(const char *path)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    text_copy(address.sun_path, sizeof(address.sun_path), path);
    CLEANUP_CLOSE int probe = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    return probe >= 0 && connect(probe, (struct sockaddr *)&address, sizeof(address)) != 0 &&
           errno == EPROTOTYPE;
}

static int connect_named(const char *path, int flags)
{
    struct sockaddr_un address;
    int descriptor = open_named(path, flags, &address);
    if (descriptor < 0 || connect(descriptor, (struct sockaddr *)&address, sizeof(address)) == 0)
        return descriptor;
    int error = -errno;
    close(descriptor);
    return error;
}

int local_socket_connect(const char *path)
{
    return connect_named(path, 0);
}

int local_socket_connect_at_once(const char *path)
{
    int descriptor = connect_named(path, SOCK_NONBLOCK);
    if (descriptor >= 0)
        fcntl(descriptor, F_SETFL, 0);
    return descriptor;
}

bool local_socket_is_root(int descriptor)
{
    struct ucred peer;
    socklen_t length = sizeof(peer);
    return getsockopt(descriptor, SOL_SOCKET, SO_PEERCRED, &peer, &length) == 0 && peer.uid == 0;
}
