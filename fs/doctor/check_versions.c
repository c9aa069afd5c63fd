// SPDX-License-Identifier: Apache-2.0
// Whether an upgrade has reached the running daemon and all hosts.
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>

#include "base/cleanup.h"
#include "base/cli/version.h"
#include "base/host/local_socket.h"
#include "base/json.h"
#include "fs/doctor/check.h"

#define DELETED " (deleted)"

// The path of the program that listens on the socket, as /proc shows it. False with errno set.
static bool read_program(const char *socket, char program[PATH_MAX])
{
    char link[64];
    struct ucred peer;
    CLEANUP_CLOSE int descriptor = local_socket_connect(socket);
    if (descriptor < 0) {
        errno = -descriptor;
        return false;
    }
    if (getsockopt(descriptor, SOL_SOCKET, SO_PEERCRED, &peer, &(socklen_t){sizeof(peer)}) != 0)
        return false;
    snprintf(link, sizeof(link), "/proc/%d/exe", (int)peer.pid);
    ssize_t length = readlink(link, program, PATH_MAX - 1);
    program[length > 0 ? length : 0] = '\0';
    return length > 0;
}

static void check_daemon(const struct host_facts *host, const struct volume_facts *volume)
{
    const char *version = json_text(volume_facts_answer(volume, "info"), "version");
    char program[PATH_MAX];
    (void)host;
    if (strcmp(version, LUNFS_VERSION) != 0) {
        check_finding(CHECK_WARNING, "the daemon is %s%s, but %s is installed",
                      version[0] != '\0' ? "version " : "of an earlier release", version,
                      LUNFS_VERSION);
    } else if (!read_program(json_text(volume->answers, "socket"), program)) {
        if (errno == EACCES)
            check_denied();
        else
            check_finding(CHECK_SKIPPED, "cannot find the daemon's program: %s", strerror(errno));
        return;
    } else if (strstr(program, DELETED) != NULL) {
        check_finding(CHECK_WARNING, "%.*s has been replaced since the daemon started",
                      (int)(strlen(program) - strlen(DELETED)), program);
    }
    check_remedy("Run lunfs restart %s, on one host at a time; guests keep running. If this daemon "
                 "cannot be restarted, migrate the guests away, unmount and mount.",
                 volume->directory);
}

// Hosts tell each other their cluster protocols, not their releases.
static void check_nodes(const struct host_facts *host, const struct volume_facts *volume)
{
    struct json_object *nodes = volume_facts_answer(volume, "nodes");
    unsigned long long newest = 0;
    (void)host;
    for (unsigned i = 0; i < json_count(nodes, "nodes"); i++) {
        unsigned long long protocol = json_number(json_element(nodes, "nodes", i), "protocol_max");
        newest = protocol > newest ? protocol : newest;
    }
    for (unsigned i = 0; i < json_count(nodes, "nodes"); i++) {
        struct json_object *node = json_element(nodes, "nodes", i);
        unsigned long long protocol = json_number(node, "protocol_max");
        if (protocol != 0 && protocol < newest)
            check_finding(
                CHECK_WARNING,
                "%s runs an older release: it has cluster protocol %llu, others have %llu",
                json_text(node, "name"), protocol, newest);
    }
    check_remedy("Upgrade lunfs there. Until then all hosts use the older protocol.");
}

static void check_format(const struct host_facts *host, const struct volume_facts *volume)
{
    (void)host;
    if (strcmp(json_text(volume_facts_answer(volume, "info"), "shared_maps"), "disabled") != 0)
        return;
    check_finding(CHECK_NOTE, "shared extent maps are disabled, so a snapshot stops its guest for "
                              "longer the more fragmented the disk is");
    check_remedy("Run lunfs upgrade --enable %s.", volume->directory);
}

const struct check versions_checks[] = {
    {"versions.daemon", "The running daemon is the installed one", FOR_MOUNT | NEEDS_INFO,
     check_daemon},
    {"versions.nodes", "All hosts have the same cluster protocol",
     FOR_MOUNT | IF_CLUSTERED | NEEDS_NODES, check_nodes},
    {"versions.format", "Clones can share extent maps", FOR_MOUNT | NEEDS_INFO, check_format},
    {0},
};
