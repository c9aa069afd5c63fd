// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/qemu/devices/wall_clock.h"

#include <string.h>

#include "base/host/clock.h"
#include "base/host/local_socket.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/control_call.h"
#include "hypervisor/vm/log/vm_log.h"

// The RTC counts whole seconds, so a shorter stop is left to the guest's time service.
enum { LONG_STOP_MS = 3000, ATTEMPTS = 12 };

struct wall_clock {
    const char *agent;   // its socket; NULL: there is none
    uint64_t stopped_ms; // 0: not since the life began
    atomic_bool is_behind, is_being_set;
};

static void assemble(void *own, struct driver *driver, struct assembly *assembly)
{
    struct wall_clock *clock = own;
    (void)assembly;
    clock->agent = driver->machine->ports[0].path;
    clock->is_behind = driver->is_restored || json_flag(driver->facts, "paused");
}

static bool ask_agent(const struct wall_clock *clock, bool gives_time, struct text *why)
{
    CLEANUP_JSON struct json_object *arguments =
        gives_time ? MEMBERS(NUMBER("time", clock_now_ns(CLOCK_REALTIME))) : NULL;
    int socket = local_socket_connect(clock->agent);
    return socket >= 0 && agent_call_with(socket, "guest-set-time", arguments, NULL, why);
}

// Without a time the agent reads the RTC, which keeps an offset that the guest has chosen. The
// agent for Windows refuses that. False: no agent has answered.
static bool try_to_set_time(struct wall_clock *clock)
{
    TEXT(first, 1);
    TEXT(why, 300);
    if (ask_agent(clock, false, &first) ||
        (first.code == CODE_PROGRAM_FAILED && ask_agent(clock, true, &why)))
        clock->is_behind = false;
    else if (why.length > 0)
        vm_log("the guest's clock is behind, and its agent cannot set it: %s", why.bytes);
    return first.code != CODE_GUEST_SILENT;
}

// A guest that has just been restored may be slow.
static void *set_time(void *context)
{
    struct wall_clock *clock = context;
    for (unsigned i = 0; i < ATTEMPTS && !try_to_set_time(clock); i++)
        continue;
    clock->is_being_set = false;
    return NULL;
}

static void hear(void *own, struct driver *driver, const char *event, struct json_object *data)
{
    struct wall_clock *clock = own;
    uint64_t now_ms = clock_now_ms(CLOCK_BOOTTIME);
    (void)driver, (void)data;
    if (strcmp(event, "STOP") == 0)
        clock->stopped_ms = now_ms;
    if (strcmp(event, "RESUME") != 0 || clock->agent == NULL)
        return;
    if (clock->stopped_ms != 0 && now_ms - clock->stopped_ms >= LONG_STOP_MS)
        clock->is_behind = true;
    if (clock->is_behind && !atomic_exchange(&clock->is_being_set, true))
        driver_start_thread(set_time, clock);
}

const struct part wall_clock_part = {
    .own_bytes = sizeof(struct wall_clock), .assemble = assemble, .hear = hear};
