// SPDX-License-Identifier: Apache-2.0
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "base/host/local_socket.h"
#include "base/host/node_name.h"
#include "base/host/path_beneath.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/far_line.h"
#include "hypervisor/link/vm_presence.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/vm.h"

int vm_connect(const struct vm *vm, const char *name, struct text *why)
{
    struct vm_runner runner;
    char path[VM_RUN_PATH_BYTES];
    vm_presence_find(vm, &runner);
    vm_run_path(vm, name, path);
    if (runner.error != 0) {
        text_fail(why, CODE_VOLUME_UNAVAILABLE,
                  "%s: cannot determine whether the VM is running: %s", vm->name,
                  path_beneath_error_text(-runner.error));
        return -1;
    }
    if (!runner.is_running) {
        text_fail(why, CODE_VM_OFF, "%s: the VM is not running", vm->name);
        return -1;
    }
    // A list only asks, and must not take the lock of each directory.
    if (vm->glance == NULL && !vm_id_check_not_replaced(vm, vm->directory, why))
        return -1;
    // Not with a keeper of this node that waits for the machine, or has seen it off.
    int socket = node_name_is_own(runner.node) ? local_socket_connect(path) : -1;
    if (socket < 0)
        socket = far_line_open(runner.group, name);
    if (socket == -EHOSTUNREACH && access(path, F_OK) == 0) // a host alone, with a new name
        socket = local_socket_connect(path);
    if (socket >= 0)
        return socket;
    if (socket == -EHOSTUNREACH && geteuid() != 0) { // both its socket and corosync are root's
        text_fail(why, CODE_PERMISSION, "%s: permission denied: run as root to control the VM",
                  vm->name);
        return -1;
    }
    text_fail(why, socket == -EHOSTUNREACH ? CODE_NO_CLUSTER : CODE_HOST_SILENT,
              "%s: the VM is running on %s, which %s", vm->name, runner.node,
              socket == -EHOSTUNREACH
                  ? "cannot be reached because corosync is not running on this host"
                  : "does not respond");
    return -1;
}
