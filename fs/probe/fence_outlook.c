// SPDX-License-Identifier: Apache-2.0
#include "fs/probe/fence_outlook.h"

#include "base/block/device_stack.h"
#include "base/block/reservation_device.h"
#include "base/error.h"
#include "fs/cluster/fencing/fence.h"
#include "fs/protocol/mount_options.h"
#include "fs/protocol/reply_states.h"

static bool is_clustered(const struct mount_options *options)
{
    return !options->is_local && !options->no_recovery;
}

bool fence_outlook_allows_lease(const struct device_stack *stack,
                                const struct mount_options *options)
{
    if (stack->sharing == STACK_UNSHARED && is_clustered(options))
        return false;
    return stack->timeouts.is_bounded || options->allow_unbounded;
}

bool fence_outlook_refuses(const struct device_stack *stack, const struct mount_options *options,
                           struct text *why)
{
    if (stack->sharing == STACK_UNSHARED && is_clustered(options)) {
        text_add(why, "LUNFS-%04d: ", ERROR_STACK_UNSHARED);
        return device_stack_is_unshared(stack, why);
    }
    if (stack->lun != 0 || options->reservations != RESERVATIONS_ON)
        return false;
    text_add(why,
             "reservations=on needs a whole LUN: a file, partition or logical volume cannot be "
             "reserved, and this is %s",
             stack->layers);
    return true;
}

static bool has_reservations(int descriptor, const struct mount_options *options)
{
    struct reservation_commands commands = reservation_device_commands(descriptor);
    struct reservation_report report;
    return options->reservations != RESERVATIONS_OFF && reservation_read(&commands, &report) == 0;
}

bool fence_outlook_warns(int descriptor, const struct device_stack *stack,
                         const struct mount_options *options, struct text *warning)
{
    const struct device_timeouts timeouts = stack->timeouts;
    if (!is_clustered(options))
        return false;
    if (device_stack_is_unshared(stack, warning))
        return true;
    if (options->fence[0] != '\0')
        return false;
    unsigned long long seconds = (options->lease_ms + timeouts.io_max_ms) / 1000;
    bool is_good = timeouts.is_bounded ? timeouts.io_max_ms / 1000 <= FENCE_BY_LEASE_S_MAX
                                       : options->allow_unbounded;
    if (is_good || (stack->lun != 0 && has_reservations(descriptor, options)))
        return false;
    if (timeouts.is_bounded)
        text_add(
            warning,
            "a failed host can be fenced only by lease, so its files stay locked for %llu "
            "minutes. Use a whole LUN with persistent reservations, or mount with fence=COMMAND",
            (seconds + 30) / 60);
    else
        text_add(warning, FENCE_NONE_IS_SAFE);
    return true;
}
