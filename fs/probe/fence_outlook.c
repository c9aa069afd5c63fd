// SPDX-License-Identifier: Apache-2.0
#include "fs/probe/fence_outlook.h"

#include "base/block/device_timeouts.h"
#include "base/block/reservation_device.h"
#include "fs/cluster/fencing/fence.h"
#include "fs/protocol/mount_options.h"

static bool has_reservations(int descriptor, const struct mount_options *options)
{
    struct reservation_commands commands = reservation_device_commands(descriptor);
    struct reservation_report report;
    return options->reservations != RESERVATIONS_OFF && reservation_device_is_lun(descriptor) &&
           reservation_read(&commands, &report) == 0;
}

bool fence_outlook_warns(int descriptor, const struct mount_options *options, struct text *warning)
{
    struct device_timeouts timeouts;
    TEXT(layers, 300);
    if (options->is_local || options->no_recovery || options->fence[0] != '\0')
        return false;
    device_timeouts_read(descriptor, &timeouts, &layers);
    unsigned long long seconds = (options->lease_ms + timeouts.io_max_ms) / 1000;
    bool is_good = timeouts.is_bounded ? timeouts.io_max_ms / 1000 <= FENCE_BY_LEASE_S_MAX
                                       : options->allow_unbounded;
    if (is_good || has_reservations(descriptor, options))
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
