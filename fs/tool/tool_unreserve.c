// SPDX-License-Identifier: Apache-2.0
// Takes all keys and the reservation off a LUN (base/block/reservation.h). They stay when a cluster
// has left it; this is for a host that is to format, check or mount it without that cluster.
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include "base/block/block_device_file.h"
#include "base/block/device_stack.h"
#include "base/block/reservation_device.h"
#include "base/cleanup.h"
#include "base/error.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/cluster/fencing/claim.h"
#include "fs/probe/luks_lun.h"
#include "fs/probe/lun_find.h"
#include "fs/probe/volume_probe.h"

static bool is_sure(const char *device)
{
    char line[PATH_MAX];
    fprintf(
        stderr,
        "This removes the reservation keys of all hosts from %s, including those of other "
        "software.\n"
        "A fenced host that is still running can then write again: make sure that there is none.\n",
        device);
    if (!isatty(STDIN_FILENO)) {
        fputs("Standard input is not a terminal; use --yes to confirm.\n", stderr);
        return false;
    }
    fputs("Type the device's name to continue: ", stderr);
    if (fgets(line, sizeof(line), stdin) == NULL)
        return false;
    line[strcspn(line, "\n")] = '\0';
    return strcmp(line, device) == 0;
}

// The volume that has the LUN among its others, whose first one tells who uses it.
static bool find_volume(const char *lun, char first[PATH_MAX])
{
    struct block_device *device;
    struct lun_label label;
    if (block_device_file_open(lun, BLOCK_DEVICE_READ_ONLY, &device) != 0)
        return false;
    int result = lun_label_read(device, NULL, &label);
    block_device_close(device);
    return result == 0 && lun_find_volume(lun, &label, first) == 0;
}

// Whoever beats on the volume has it in use. What is no lunfs volume cannot be asked.
static int check_unused(const char *lun, int descriptor)
{
    struct tool_target target = {0};
    struct claim_users users = {0};
    char first[PATH_MAX];
    int probed = volume_probe(lun, &target.geometry);
    const char *path = probed == -ERROR_LUN_FURTHER && find_volume(lun, first) ? first : lun;
    if (path == first)
        probed = volume_probe(first, &target.geometry);
    if (probed != 0)
        return TOOL_EXIT_OK;
    snprintf(target.name, sizeof(target.name), "%s", path);
    struct block_device *device = tool_target_open(&target);
    if (device == NULL)
        return TOOL_EXIT_FAILURE;
    struct device_timeouts timeouts = device_stack_read(descriptor).timeouts;
    struct claim_config config = {.device = device,
                                  .geometry = &target.geometry,
                                  .clock = claim_clock_system(),
                                  .io_max_ns = timeouts.try_ms * 1000000};
    int result = claim_watch_live(&config, &users);
    block_device_close(device);
    if (result == 0)
        return TOOL_EXIT_OK;
    TEXT(text, 512);
    claim_users_to_text(&users, &text);
    return tool_fail(TOOL_EXIT_FAILURE, "%s is in use%s%s: %s", path, users.count > 0 ? " by " : "",
                     text.bytes, error_text(result));
}

// By a key of our own, which goes last and takes the reservation along.
static int clear(int descriptor)
{
    struct reservation_commands commands = reservation_device_commands(descriptor);
    uint64_t key = 0;
    if (getrandom(&key, sizeof(key), 0) != sizeof(key) || key == 0)
        return -EIO;
    int result = reservation_act(&commands, RESERVATION_REGISTER, key, 0);
    if (result != 0)
        return result;
    result = reservation_act(&commands, RESERVATION_CLEAR, key, 0);
    if (result == RESERVATION_UNDRAINED) // without a reservation any host can write anyway
        result = 0;
    int last = reservation_act(&commands, RESERVATION_UNREGISTER, key, 0);
    if (result != 0 || last != 0)
        return result != 0 ? result : last;
    struct reservation_report left;
    result = reservation_read(&commands, &left);
    return result == 0 && left.type != RESERVATION_TYPE_NONE ? -EBUSY : result;
}

static int run_unreserve(const struct cli_call *call)
{
    char path[PATH_MAX];
    if (!tool_target_device(call->operands[0], path))
        return TOOL_EXIT_FAILURE;
    CLEANUP_CLOSE int descriptor = open(path, O_RDONLY | O_CLOEXEC);
    if (descriptor < 0)
        return tool_fail(TOOL_EXIT_FAILURE, "%s: %s", path, strerror(errno));
    if (device_stack_read(descriptor).lun == 0)
        return tool_fail(
            TOOL_EXIT_FAILURE,
            "%s is not a whole LUN; files and partitions have no persistent reservations", path);
    struct luks_lun encrypted;
    bool is_encrypted = luks_lun_read(path, &encrypted) == 0;
    bool is_locked = is_encrypted && encrypted.map[0] == '\0';
    if (is_locked && cli_has(call, "yes"))
        return tool_fail(TOOL_EXIT_FAILURE,
                         "%s is locked, so it cannot be seen whether hosts use it; run 'lunfs "
                         "encryption unlock' first, or confirm on a terminal without --yes",
                         path);
    if (is_locked)
        tool_warn("%s is locked, so it cannot be seen whether hosts use it", path);
    int exit_code = check_unused(is_encrypted && !is_locked ? encrypted.map : path, descriptor);
    if (exit_code != TOOL_EXIT_OK)
        return exit_code;
    if (!cli_has(call, "yes") && !is_sure(path))
        return tool_fail(TOOL_EXIT_FAILURE, "not confirmed; nothing was changed");
    int result = clear(descriptor);
    if (result == -EBADE)
        return tool_fail(TOOL_EXIT_FAILURE,
                         "%s: other software holds a reservation of a different type; inspect it "
                         "with sg_persist",
                         path);
    if (result == -EBUSY)
        return tool_fail(TOOL_EXIT_FAILURE,
                         "%s is still reserved: a path has failed or another host has just "
                         "registered. Try again",
                         path);
    if (result != 0)
        return tool_fail(TOOL_EXIT_FAILURE, "%s: cannot use persistent reservations: %s", path,
                         error_text(result));
    return tool_report(call, tool_result_flag("reserved", false), "%s is no longer reserved", path);
}

static const struct cli_option unreserve_options[] = {
    {.name = "yes", .help = "Do not ask for the device's name as confirmation"},
    {0},
};

const struct cli_command tool_unreserve_command = {
    .name = "unreserve",
    .operands = "DEVICE",
    .summary = "Clear the persistent reservation and all keys of a LUN",
    .notes = "Run this before a host outside the cluster formats, checks or mounts the LUN.",
    .examples = "lunfs unreserve /dev/mapper/lun0\n",
    .options = {unreserve_options, cli_json_options},
    .run = run_unreserve,
};
