// SPDX-License-Identifier: Apache-2.0
#include "fs/export/ublk/ublk_node.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include "base/cleanup.h"
#include "base/host/local_socket.h"
#include "base/text.h"
#include "fs/export/ublk/ublk_abi.h"
#include "fs/protocol/run_lock.h"

enum { UDEV_LOOKS = 1000, UDEV_LOOK_US = 10000 };

void ublk_node_path(uint32_t number, char path[UBLK_NODE_PATH_BYTES])
{
    snprintf(path, UBLK_NODE_PATH_BYTES, UBLK_BLOCK_PREFIX "%u", number);
}

static void properties_path(uint32_t number, char path[UBLK_NODE_PATH_BYTES])
{
    snprintf(path, UBLK_NODE_PATH_BYTES, RUN_DIRECTORY "/ublkb%u.udev", number);
}

// "" if `link` is not a symbolic link, or its target is too long for a ublk device.
static void read_target(const char *link, char target[UBLK_NODE_PATH_BYTES])
{
    ssize_t length = readlink(link, target, UBLK_NODE_PATH_BYTES);
    target[length > 0 && length < UBLK_NODE_PATH_BYTES ? length : 0] = '\0';
}

static bool leads_to(const char *link, uint32_t number)
{
    char target[UBLK_NODE_PATH_BYTES], node[UBLK_NODE_PATH_BYTES];
    read_target(link, target);
    ublk_node_path(number, node);
    return strcmp(target, node) == 0;
}

static bool is_stale(const char *link)
{
    char target[UBLK_NODE_PATH_BYTES];
    read_target(link, target);
    return strncmp(target, UBLK_BLOCK_PREFIX, strlen(UBLK_BLOCK_PREFIX)) == 0 &&
           access(target, F_OK) != 0;
}

int ublk_node_clear_link(const char *link, uint32_t former)
{
    struct stat found;
    if (leads_to(link, former) || is_stale(link))
        return unlink(link) == 0 ? 0 : -errno;
    if (lstat(link, &found) == 0)
        return -EEXIST;
    if (errno != ENOENT)
        return -errno;
    TEXT(directory, PATH_MAX);
    text_add(&directory, "%s", link);
    return stat(dirname(directory.bytes), &found) == 0 ? 0 : -errno;
}

int ublk_node_announce(uint32_t number, const struct local_socket_access *access)
{
    char path[UBLK_NODE_PATH_BYTES];
    properties_path(number, path);
    CLEANUP_CLOSE int file =
        open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, 0644);
    if (file < 0 ||
        dprintf(file, "LUNFS_EXPORT=1\nLUNFS_OWNER=%u\nLUNFS_GROUP=%u\nLUNFS_MODE=%04o\n",
                access->owner, access->group, access->mode) < 0)
        return -errno;
    return 0;
}

// udev writes a device's record after it has set the node's owner. Recent versions also write one
// before, with ID_PROCESSING.
static bool has_udev_finished(dev_t device)
{
    char record[4096];
    TEXT(path, UBLK_NODE_PATH_BYTES);
    text_add(&path, "/run/udev/data/b%u:%u", major(device), minor(device));
    CLEANUP_CLOSE int file = open(path.bytes, O_RDONLY | O_CLOEXEC);
    ssize_t length = file >= 0 ? read(file, record, sizeof(record)) : -1;
    return length >= 0 && memmem(record, (size_t)length, "ID_PROCESSING=1", 15) == NULL;
}

// A udev that is late does no harm if it has our rules, so the wait is bounded.
static void wait_for_udev(dev_t device)
{
    if (access("/run/udev/control", F_OK) != 0)
        return;
    for (unsigned look = 0; look < UDEV_LOOKS && !has_udev_finished(device); look++)
        usleep(UDEV_LOOK_US);
}

// Linux 6.12 notices a dead server that had taken all requests only when one of them times out.
// While the server lives, a timeout has no effect.
static void shorten_timeout(uint32_t number)
{
    TEXT(path, 64);
    text_add(&path, "/sys/block/ublkb%u/queue/io_timeout", number);
    CLEANUP_CLOSE int file = open(path.bytes, O_WRONLY | O_CLOEXEC);
    if (file >= 0)
        dprintf(file, "2000");
}

int ublk_node_publish(uint32_t number, const struct local_socket_access *access, const char *link)
{
    char node[UBLK_NODE_PATH_BYTES];
    struct stat found;
    ublk_node_path(number, node);
    if (stat(node, &found) != 0)
        return -errno;
    shorten_timeout(number);
    wait_for_udev(found.st_rdev);
    if (chown(node, access->owner, access->group) != 0 || chmod(node, access->mode) != 0)
        return -errno;
    return leads_to(link, number) || symlink(node, link) == 0 ? 0 : -errno;
}

void ublk_node_withdraw(uint32_t number, const char *link)
{
    char path[UBLK_NODE_PATH_BYTES];
    if (leads_to(link, number))
        unlink(link);
    properties_path(number, path);
    unlink(path);
}
