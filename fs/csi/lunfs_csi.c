// SPDX-License-Identifier: Apache-2.0
// lunfs-csi, the storage driver for Kubernetes: see docs/internals/kubernetes.md. It has no state,
// and no pod's I/O passes it, so a signal may end it at any moment.
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/un.h>

#include "base/cleanup.h"
#include "base/cli/cli.h"
#include "base/cli/value.h"
#include "base/host/descriptors.h"
#include "base/host/paths.h"
#include "fs/csi/import.h"
#include "fs/csi/methods.h"

#define SOCKET       "/var/lib/kubelet/plugins/" CSI_DRIVER_NAME "/csi.sock"
#define REGISTRATION "/var/lib/kubelet/plugins_registry/" CSI_DRIVER_NAME ".sock"

enum { LOOK_S = 5, PATIENCE_MS = 60000, EXIT_USAGE = 2, DESCRIPTOR_COUNT = 2048 };

static const char *value_or(const struct cli_call *call, const char *name, const char *fallback)
{
    return cli_has(call, name) ? cli_value(call, name) : fallback;
}

// Fills in all of `driver` but its registration, and returns an exit code. `second` may be NULL.
static int start(const struct cli_call *call, struct csi_driver *driver, const char *second)
{
    const char *namespace = cli_value(call, "mount-namespace");
    const char *const sockets[] = {value_or(call, "socket", SOCKET), second, NULL};
    const size_t length_max = sizeof(((struct sockaddr_un *)NULL)->sun_path) - 1;
    TEXT(why, 512);
    *driver = (struct csi_driver){csi_methods, -1, value_or(call, "name", ""), sockets[0],
                                  driver->registration};
    for (const char *const *path = sockets; *path != NULL; path++) {
        if (**path != '/' || strlen(*path) > length_max)
            return cli_refuse(call, "'%s' is no absolute path of up to %zu bytes", *path,
                              length_max);
    }
    umask(0077); // a client has the power of root
    descriptors_reserve(DESCRIPTOR_COUNT);
    if (geteuid() != 0)
        text_add(&why, "the driver must run as root");
    else if (namespace != NULL &&
             (driver->mount_namespace = open(namespace, O_RDONLY | O_CLOEXEC)) < 0)
        csi_fail_errno(&why, "cannot open %s", namespace);
    else if (rpc_server_start(sockets, csi_call_run, driver, &why))
        return EXIT_SUCCESS;
    csi_log("%s", why.bytes);
    return EXIT_FAILURE;
}

// The caller frees the reply. NULL after a failure, which the call has logged.
static void *ask_self(const struct csi_driver *driver, const char *method,
                      const ProtobufCMessageDescriptor *type)
{
    struct rpc_bytes reply = {NULL, 0};
    TEXT(why, 1);
    bool is_done = csi_call_run(driver, method, (struct rpc_bytes){NULL, 0}, &reply, &why);
    void *message =
        is_done ? protobuf_c_message_unpack(type, NULL, reply.length, reply.bytes) : NULL;
    free(reply.bytes);
    return message;
}

// Either command serves the calls of a node.
static void wait_for_next_look(const struct csi_driver *driver)
{
    nothing__free_unpacked(ask_self(driver, CSI_FREE_STUCK, &nothing__descriptor), NULL);
    sleep(LOOK_S);
}

// --- on a node -----------------------------------------------------------------------------------

// A label that returns is new too: kubelet may have started while its volume was not mounted.
static bool has_new_label(const struct csi_driver *driver, struct paths *known)
{
    NodeInfo *node = ask_self(driver, CSI_NODE_INFO, &node_info__descriptor);
    if (node == NULL)
        return false;
    CLEANUP_PATHS struct paths before = *known;
    bool has_new = false;
    *known = (struct paths){.count = 0};
    for (size_t i = 0; i < node->accessible_topology->n_segments; i++) {
        const char *key = node->accessible_topology->segments[i]->key;
        has_new = has_new || !paths_have(&before, key);
        paths_add(known, key);
    }
    node_info__free_unpacked(node, NULL);
    return has_new;
}

// kubelet reads a node's labels only when the socket appears, and ignores hidden names.
static int run_node(const struct cli_call *call)
{
    const char *registration = value_or(call, "registration", REGISTRATION);
    const char *slash = strrchr(registration, '/');
    struct csi_driver driver = {.registration = registration};
    struct paths labels = {.count = 0};
    if (*value_or(call, "name", "") == '\0')
        return cli_refuse(call, "missing option --name");
    if (*registration != '/')
        return cli_refuse(call, "--registration needs an absolute path");
    CLEANUP_FREE char *hidden =
        csi_text("%.*s/.%s", (int)(slash - registration), registration, slash + 1);
    int exit_code = start(call, &driver, hidden);
    if (exit_code != EXIT_SUCCESS)
        return exit_code;
    for (;; wait_for_next_look(&driver)) {
        if ((has_new_label(&driver, &labels) || access(registration, F_OK) != 0) &&
            ((unlink(registration) != 0 && errno != ENOENT) || link(hidden, registration) != 0)) {
            csi_log("cannot create %s: %s", registration, strerror(errno));
            _exit(EXIT_FAILURE);
        }
    }
}

// --- beside the sidecars -------------------------------------------------------------------------

static void give_up(int signal_number)
{
    static const char message[] = "lunfs-csi: no lunfs volume works on this host any more\n";
    (void)signal_number;
    (void)!write(STDERR_FILENO, message, sizeof(message) - 1);
    _exit(EXIT_FAILURE);
}

// The sidecars end with the driver, and so leave their leases to those of another host. After
// their restart they wait until it is ready. A probe can hang too, hence the alarm.
static int run_controller(const struct cli_call *call)
{
    const struct value_rule rule = {
        .name = "--patience", .example = "60s", .min = 2000ULL * LOOK_S, .max = 3600000};
    uint64_t patience_ms = PATIENCE_MS;
    struct csi_driver driver = {.registration = NULL};
    TEXT(why, VALUE_WHY_BYTES);
    if (cli_has(call, "patience") &&
        !value_parse_duration(cli_value(call, "patience"), &rule, &patience_ms, &why))
        return cli_refuse(call, "%s", why.bytes);
    (void)signal(SIGALRM, give_up);
    int exit_code = start(call, &driver, NULL);
    if (exit_code != EXIT_SUCCESS)
        return exit_code;
    for (;; wait_for_next_look(&driver)) {
        Readiness *readiness = ask_self(&driver, CSI_PROBE, &readiness__descriptor);
        if (readiness != NULL && readiness->ready->value != 0)
            alarm((unsigned)(patience_ms / 1000));
        readiness__free_unpacked(readiness, NULL);
    }
}

// --- the command line ----------------------------------------------------------------------------

static const struct cli_option common_options[] = {
    {.name = "socket", .value = "PATH", .help = "Socket of the CSI services (default: " SOCKET ")"},
    {.name = "mount-namespace",
     .value = "PATH",
     .help = "Work in this mount namespace; in a pod, /proc/1/ns/mnt"},
    {0},
};

static const struct cli_command node_command = {
    .name = "node",
    .summary = "Serve the kubelet of this host",
    .examples = "lunfs-csi node --name h1 --mount-namespace /proc/1/ns/mnt\n",
    .options = {CLI_OPTIONS({.name = "name",
                             .value = "NODE",
                             .help = "Name of this node in Kubernetes (required)"},
                            {.name = "registration",
                             .value = "PATH",
                             .help =
                                 "Socket at which kubelet finds the driver (default: " REGISTRATION
                                 ")"}),
                common_options},
    .run = run_node,
};

static const struct cli_command controller_command = {
    .name = "controller",
    .summary = "Serve the provisioner, snapshotter and resizer",
    .examples = "lunfs-csi controller --socket /csi/csi.sock\n",
    .options = {CLI_OPTIONS({.name = "patience",
                             .value = "DURATION",
                             .help = "Exit when this host's volumes have stopped working for this "
                                     "long (default: 60 s)"}),
                common_options},
    .run = run_controller,
};

static const struct cli_program program = {
    .root = {.name = "lunfs-csi",
             .summary = "Serve the volume claims of Kubernetes from lunfs volumes",
             .subcommands = CLI_COMMANDS(&node_command, &controller_command, &csi_import_command)},
    .usage_exit_code = EXIT_USAGE,
};

int main(int argc, char **argv)
{
    return cli_main(&program, argc, argv);
}
