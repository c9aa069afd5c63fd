// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/service/incoming.h"

#include <errno.h>
#include <netdb.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "hypervisor/engine/engine.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/link.h"
#include "hypervisor/link/moving/arrival.h"
#include "hypervisor/link/moving/stripes.h"
#include "hypervisor/link/network.h"
#include "hypervisor/link/viewing/screen_relay.h"
#include "hypervisor/manage/cluster/host_request.h"
#include "hypervisor/manage/cluster/start_checks.h"
#include "hypervisor/manage/health/health.h"
#include "hypervisor/manage/host/host_shutdown.h"
#include "hypervisor/manage/memory/pool.h"
#include "hypervisor/operations/power/host_steps.h"
#include "hypervisor/operations/power/launch.h"
#include "hypervisor/vm/log/vm_log.h"
#include "hypervisor/vm/vm.h"

// After the VM has settled here, so that a shutdown either finds it or is seen by it.
static bool is_open(struct text *why)
{
    if (!host_shutdown_has_begun())
        return true;
    text_fail(why, CODE_HOST_CLOSED,
              "the destination is shutting down; if it is not, run `lunvm host start` there");
    return false;
}

// Other hosts know a standby by the usual name of its folder.
static bool mark_standby(struct arrival *arrival, const struct vm *vm)
{
    if (arrival->is_standby && vm_run_is_aside(vm)) {
        text_fail(&arrival->why, CODE_EXISTS,
                  "another VM that has or had the name %s runs on this host", vm->name);
        return false;
    }
    if (!arrival->is_standby || mknodat(vm->here, VM_RUN_STANDBY, S_IFREG | 0600, 0) == 0)
        return true;
    text_fail(&arrival->why, CODE_HOST_RESOURCES, VM_RUN ": %s", strerror(errno));
    return false;
}

// Such as a host that only looks whether it can reach this one (hypervisor/link/reach.h).
static bool has_left_silently(int socket)
{
    char byte;
    return poll(&(struct pollfd){socket, POLLIN, 0}, 1, LINK_PATIENCE_S * 1000) != 1 ||
           recv(socket, &byte, 1, MSG_PEEK) <= 0;
}

static struct json_object *answer(struct json_object *request)
{
    struct json_object *result = host_step_answer(request);
    return result != NULL ? result : health_answer(request);
}

// False: the peer brings a VM.
static bool serve_other(struct section_stream *from)
{
    if (section_is(from, "stream"))
        engine_default()->serve_stream(from);
    else if (section_is(from, "stripe"))
        stripes_serve(from);
    else if (section_is(from, "screen"))
        screen_relay_serve(from);
    else if (section_is(from, "request"))
        host_request_serve(from, answer);
    else
        return false;
    return true;
}

int incoming_serve(int socket, const struct sockaddr *address, socklen_t length)
{
    static struct arrival arrival;
    static struct vm vm;
    char peer[NI_MAXHOST] = "unknown peer";
    if (has_left_silently(socket))
        return EXIT_SUCCESS;
    getnameinfo(address, length, peer, sizeof(peer), NULL, 0, NI_NUMERICHOST);
    bool is_known = arrival_accept(&arrival, socket, peer);
    bool has_only_asked =
        is_known && section_is(&arrival.from, "route") && !network_answer(&arrival.from);
    if (has_only_asked || (is_known && serve_other(&arrival.from))) {
        arrival_end(&arrival);
        return EXIT_SUCCESS;
    }
    if (!is_known || !arrival_find_machine(&arrival, &vm) ||
        !engine_of(&vm.machine)->can_receive(&arrival, &vm) || !vm_settle_here(&vm, &arrival.why) ||
        !mark_standby(&arrival, &vm) || !is_open(&arrival.why) ||
        !start_checks_pass(&vm, START_INCOMING, &arrival.why) ||
        !memory_pool_admit(&vm, &arrival.why)) {
        arrival_end(&arrival);
        text_set_code(&arrival.why, CODE_HOST_STEP);
        vm_log_failure(&arrival.why);
        return EXIT_FAILURE;
    }
    TEXT(why, PATH_MAX);
    if (!launch_supervisor(&vm, &arrival, &vm_log_remarks, &why)) {
        vm_log_failure(&why);
        return EXIT_FAILURE;
    }
    vm_log(arrival.is_standby ? "%s: standing by for %s"
                              : "%s: incoming migration from %s completed",
           vm.directory, peer);
    return EXIT_SUCCESS;
}
