// SPDX-License-Identifier: Apache-2.0
// lunfs device: the LUNs of a volume. A LUN that is added gets a label first, by which each node
// finds it, whatever it is called there; then the daemon, or this tool for a volume that nobody has
// mounted, lets the volume have it.
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/block/block_device_file.h"
#include "base/cleanup.h"
#include "base/cli/table.h"
#include "base/error.h"
#include "base/json.h"
#include "fs/client/tool.h"
#include "fs/client/tool_change.h"
#include "fs/client/tool_lun.h"
#include "fs/cluster/fencing/claim.h"
#include "fs/control/status_volume.h"
#include "fs/format/format_change.h"
#include "fs/format/format_store.h"
#include "fs/format/lun_stamp.h"
#include "fs/probe/lun_find.h"
#include "fs/probe/volume_file.h"
#include "fs/probe/volume_probe.h"
#include "fs/tool/encryption/further_lun.h"

enum { LOOK_EVERY_MS = 200, RELEASE_LOOKS_MAX = 75, UNLOCK_ATTEMPTS = 4 };
#define MUST_GROW "the volume does not fill its last LUN; run 'lunfs grow' first"

// --- list ------------------------------------------------------------------------------------

static struct json_object *list_device(const struct tool_target *target)
{
    const struct geometry *geometry = &target->geometry;
    char found[FORMAT_FURTHER_LUNS_MAX][PATH_MAX];
    const char *paths[1 + FORMAT_FURTHER_LUNS_MAX] = {target->name};
    struct json_object *result = json_object_new_object();
    for (uint32_t i = 0; i < geometry->further_lun_count; i++) {
        struct lun_label label = {.lun_id = geometry->further_luns[i].id};
        TEXT(ignored, 512);
        memcpy(label.format_id, geometry->format_id, sizeof(label.format_id));
        if (lun_find(target->name, &label, found[i], &ignored) == 0)
            paths[i + 1] = found[i];
    }
    status_devices_add(result, geometry, paths);
    return result;
}

static void add_device(struct cli_table *table, struct json_object *device)
{
    const char *path = json_text(device, "device"), *id = json_text(device, "id");
    cli_table_add_size(table, json_number(device, "size_bytes"));
    cli_table_add(table, "%s", id[0] != '\0' ? id : "first");
    cli_table_add(table, "%s%s", path[0] != '\0' ? path : "not found",
                  json_flag(device, "joins")    ? "  (being added)"
                  : json_flag(device, "leaves") ? "  (being removed)"
                                                : "");
}

static int list(const struct tool_target *target, const struct cli_call *call)
{
    struct json_object *result =
        target->is_mounted ? tool_target_ask(target, "device-list", NULL) : list_device(target);
    if (result == NULL)
        return TOOL_EXIT_FAILURE;
    if (cli_has(call, "json"))
        return tool_print_json(result);
    struct cli_table table;
    cli_table_init(&table, "\t\t");
    for (unsigned i = 0; i < json_count(result, "devices"); i++)
        add_device(&table, json_element(result, "devices", i));
    cli_table_finish(&table, stdout);
    json_object_put(result);
    return TOOL_EXIT_OK;
}

// --- to a device -------------------------------------------------------------------------------

struct device_change {
    struct tool_change change; // first
    const struct tool_target *target;
    struct tool_lun *lun;
    bool is_forced;
};

static int take_lun(struct tool_change *change, struct geometry *geometry, struct text *why)
{
    struct device_change *device = (struct device_change *)change;
    struct lamport_clock clock = {.now = change->version};
    uint32_t map_blocks = geometry->ag_map_block_count;
    if (change->device->size_bytes / BLOCK_BYTES > geometry->block_count) {
        text_add(why, MUST_GROW);
        return -EBUSY;
    }
    uint32_t used = geometry_used_lun_count(geometry);
    if (used < geometry->further_lun_count && geometry->moving_lun == 0) {
        device->lun->label = volume_file_label(geometry, used);
        tool_lun_give_back(device->lun); // if an interrupted addition has left that label on it
    }
    int result = further_lun_prepare(device->target, device->lun, geometry->format_id,
                                     device->is_forced, why);
    if (result != 0)
        return result;
    why->length = 0;
    result = geometry_name_lun(geometry, device->lun->label.lun_id, why);
    if (result == 0)
        result = block_device_file_add(
            change->device, device->lun->path, BLOCK_DEVICE_ALLOW_BUFFERED | BLOCK_DEVICE_EXCLUSIVE,
            geometry->block_count * BLOCK_BYTES, (uint64_t)FORMAT_LUN_DATA_BLOCK * BLOCK_BYTES);
    if (result == 0)
        result = geometry_grow(geometry, change->device->size_bytes / BLOCK_BYTES, why);
    if (result == 0)
        result = format_ag_map_extend(change->device, NULL, &clock, geometry, map_blocks);
    if (result != 0)
        tool_lun_give_back(device->lun);
    return result;
}

static int add_to_device(const struct cli_call *call, const struct tool_target *target,
                         struct tool_lun *lun)
{
    struct device_change change = {
        .change.run = take_lun, .target = target, .lun = lun, .is_forced = cli_has(call, "force")};
    struct geometry geometry;
    int exit_code = tool_change_device(target->name, &change.change, &geometry);
    return exit_code == TOOL_EXIT_OK
               ? tool_report_size(call, target->name, geometry_size_bytes(&geometry))
               : exit_code;
}

// --- to a mount --------------------------------------------------------------------------------

bool tool_device_format_id(const struct tool_target *target, uint8_t format_id[16])
{
    struct json_object *info = tool_target_ask(target, "info", NULL);
    if (info == NULL)
        return false;
    const char *text = json_text(info, "format_id");
    int got = 0;
    for (unsigned byte; got < 16 && sscanf(text + 2 * (size_t)got, "%2x", &byte) == 1; got++)
        format_id[got] = (uint8_t)byte;
    json_object_put(info);
    return got == 16 ||
           tool_fail(0, "%s: the daemon did not report the volume's format_id", target->name);
}

struct json_object *tool_device_begin(const struct tool_target *target, const struct tool_lun *lun,
                                      const char *leaving_id)
{
    struct json_object *arguments = json_object_new_object();
    TEXT(id, 20);
    text_add(&id, "%016llx", (unsigned long long)lun->label.lun_id);
    json_add_text(arguments, "id", id.bytes);
    if (leaving_id != NULL)
        json_add_text(arguments, "leaves", leaving_id);
    struct json_object *answer = tool_target_ask(target, "device-add", arguments);
    json_object_put(arguments);
    return answer;
}

// All nodes open it, which takes some beats. Whoever is interrupted here has it added all the same.
static struct json_object *watch(const struct tool_target *target)
{
    const struct timespec pause = {0, LOOK_EVERY_MS * 1000000L};
    struct json_object *state = tool_target_follow(target, "device-list", NULL);
    while (state != NULL && json_flag(state, "adding")) {
        json_object_put(state);
        nanosleep(&pause, NULL);
        state = tool_target_follow(target, "device-list", NULL);
    }
    return state;
}

static unsigned long long size_of(struct json_object *state)
{
    unsigned long long size = 0;
    for (unsigned i = 0; i < json_count(state, "devices"); i++)
        size += json_number(json_element(state, "devices", i), "size_bytes");
    return size;
}

static int blame(const struct tool_target *target, const struct tool_lun *lun,
                 struct json_object *state)
{
    const char *node = json_text(state, "waits_for");
    if (node[0] != '\0')
        return tool_fail(TOOL_EXIT_FAILURE,
                         "%s: LUN not added: node %s cannot find or use %s; rescan for new LUNs on "
                         "that node, check its log, and try again",
                         target->name, node, lun->path);
    return tool_fail(TOOL_EXIT_FAILURE, "%s: LUN not added: %s", target->name,
                     json_text(state, "ended_by"));
}

// Whether an addition was interrupted after the superblock had named this LUN. Sets its label.
static bool is_half_added(struct json_object *state, struct tool_lun *lun)
{
    unsigned count = json_count(state, "devices");
    for (unsigned i = 0; i < count; i++) {
        if (json_flag(json_element(state, "devices", i), "leaves"))
            return false;
    }
    struct json_object *last = count > 0 ? json_element(state, "devices", count - 1) : NULL;
    lun->label.lun_id = strtoull(json_text(last, "id"), NULL, 16);
    return json_flag(last, "joins") && !json_flag(state, "adding") &&
           tool_lun_has_label(lun->path, &lun->label);
}

static bool is_held(const char *path)
{
    CLEANUP_CLOSE int device = open(path, O_RDONLY | O_EXCL | O_CLOEXEC);
    return device < 0 && errno == EBUSY;
}

static bool is_named(const struct tool_target *target, const struct tool_lun *lun)
{
    struct json_object *state = tool_target_ask(target, "device-list", NULL);
    bool is_there = state == NULL;
    for (unsigned i = 0; i < json_count(state, "devices"); i++)
        is_there |= strtoull(json_text(json_element(state, "devices", i), "id"), NULL, 16) ==
                    lun->label.lun_id;
    json_object_put(state);
    return is_there;
}

// It begins again under another id. With the old one, this node would remove the reservation keys
// of nodes that still have the LUN open. Its label goes only if no node has completed the addition.
static bool take_back(const struct tool_target *target, struct tool_lun *lun)
{
    const struct timespec pause = {0, LOOK_EVERY_MS * 1000000L};
    struct json_object *answer = tool_target_follow(target, "device-cancel", NULL);
    json_object_put(answer);
    for (int i = 0; answer != NULL && i < RELEASE_LOOKS_MAX; i++) {
        if (!is_named(target, lun) && !is_held(lun->path)) {
            tool_lun_give_back(lun);
            break;
        }
        nanosleep(&pause, NULL);
    }
    return answer != NULL;
}

// -EAGAIN, without a message, if another node was too slow and it `may_repeat`.
static int try_adding(const struct cli_call *call, const struct tool_target *target,
                      struct tool_lun *lun, bool may_repeat)
{
    uint8_t format_id[16];
    int exit_code = TOOL_EXIT_FAILURE;
    TEXT(why, 1024);
    if (!tool_device_format_id(target, format_id))
        return TOOL_EXIT_FAILURE;
    memcpy(lun->label.format_id, format_id, sizeof(format_id));
    struct json_object *state = tool_target_ask(target, "device-list", NULL);
    if (state == NULL)
        return TOOL_EXIT_FAILURE;
    bool is_repeated = is_half_added(state, lun), must_grow = json_flag(state, "must_grow");
    json_object_put(state);
    if (is_repeated && !take_back(target, lun))
        return TOOL_EXIT_FAILURE;
    if (must_grow && !is_repeated)
        return tool_fail(TOOL_EXIT_FAILURE, "%s: " MUST_GROW, target->name);
    if (further_lun_prepare(target, lun, format_id, cli_has(call, "force"), &why) != 0)
        return tool_fail(TOOL_EXIT_FAILURE, "%s", why.bytes);
    struct json_object *answer = tool_device_begin(target, lun, NULL);
    if (answer == NULL) {
        tool_lun_give_back(lun);
        return TOOL_EXIT_FAILURE;
    }
    json_object_put(answer);
    state = watch(target);
    if (state == NULL) // nobody knows: the label stays
        return TOOL_EXIT_FAILURE;
    if (json_text(state, "ended_by")[0] == '\0') {
        exit_code = tool_report_size(call, target->name, size_of(state));
    } else {
        may_repeat = may_repeat && lun->map[0] != '\0' && json_flag(state, "free") &&
                     json_text(state, "waits_for")[0] != '\0';
        exit_code = may_repeat ? -EAGAIN : blame(target, lun, state);
        if (json_flag(state, "free"))
            tool_lun_give_back(lun);
    }
    json_object_put(state);
    return exit_code;
}

// The other nodes unlock an encrypted LUN when they first miss it, and a TPM can be slow.
static int add_to_mount(const struct cli_call *call, const struct tool_target *target,
                        struct tool_lun *lun)
{
    int exit_code = -EAGAIN;
    for (int attempt = 1; exit_code == -EAGAIN; attempt++)
        exit_code = try_adding(call, target, lun, attempt < UNLOCK_ATTEMPTS);
    return exit_code;
}

// --- the verb ----------------------------------------------------------------------------------

static int cancel(const struct tool_target *target)
{
    if (!target->is_mounted)
        return tool_fail(TOOL_EXIT_FAILURE, "%s is not mounted on this node", target->name);
    struct json_object *answer = tool_target_follow(target, "device-cancel", NULL);
    if (answer == NULL)
        return TOOL_EXIT_FAILURE;
    json_object_put(answer);
    return TOOL_EXIT_OK;
}

static int accept_if_idle(struct block_device *device, const struct geometry *geometry)
{
    struct claim_users users;
    struct claim_config config = {.device = device,
                                  .geometry = geometry,
                                  .clock = claim_clock_system(),
                                  .purpose = CLAIM_TOOL};
    int result = claim_watch_live(&config, &users);
    return result != 0
               ? result
               : lun_stamp_accept(block_device_file_descriptor(device), geometry->format_id);
}

static int run_accept(const struct cli_call *call)
{
    const char *path = call->operands[0];
    struct block_device *device;
    struct geometry geometry;
    int result = volume_probe(path, &geometry);
    if (result == 0)
        result = block_device_file_open(path, BLOCK_DEVICE_ALLOW_BUFFERED | BLOCK_DEVICE_EXCLUSIVE,
                                        &device);
    if (result == 0) {
        result = accept_if_idle(device, &geometry);
        block_device_close(device);
    }
    if (result != 0)
        return tool_fail(TOOL_EXIT_FAILURE, "%s: %s", path, volume_probe_error_text(result));
    return tool_report(call, json_object_new_object(),
                       "%s: its LUNs are accepted as they are; run fsck.lunfs before you mount it",
                       path);
}

enum action { LIST, ADD, REMOVE, CANCEL };

static int run_device(const struct cli_call *call)
{
    struct tool_target target;
    struct tool_lun lun = {.path = call->operands[1]};
    if (!tool_find(call->operands[0], &target))
        return TOOL_EXIT_FAILURE;
    switch (call->command->id) {
    case ADD:
        further_lun_resolve(&lun);
        return target.is_mounted ? add_to_mount(call, &target, &lun)
                                 : add_to_device(call, &target, &lun);
    case REMOVE:
        return tool_device_remove(call, &target, call->operands[1], call->operands[2]);
    case CANCEL:
        return cancel(&target);
    default:
        return list(&target, call);
    }
}

static const struct cli_option force_options[] = {
    {.name = "force",
     .help = "Overwrite a new LUN that holds other data",
     .details = "A LUN of a lunfs volume that this node can see is always refused."},
    {0},
};

static const struct cli_command list_command = {
    .name = "list",
    .operands = "MOUNT|DEVICE",
    .summary = "List the LUNs of a volume",
    .examples = "lunfs device list /vm\n",
    .options = {cli_json_options},
    .run = run_device,
    .id = LIST,
};

static const struct cli_command add_command = {
    .name = "add",
    .operands = "MOUNT|DEVICE LUN",
    .summary = "Add a LUN to a volume",
    .notes = "Every node must see the new LUN. The volume may be mounted. If it is encrypted, the "
             "new LUN is encrypted too.",
    .examples = "lunfs device add /vm /dev/mapper/lun1\n"
                "lunfs device add /dev/mapper/lun0 /dev/mapper/lun1\n",
    .options = {force_options, cli_json_options},
    .run = run_device,
    .id = ADD,
};

static const struct cli_command remove_command = {
    .name = "remove",
    .operands = "MOUNT LUN [NEWLUN]",
    .summary = "Move a LUN's data elsewhere and remove the LUN",
    .notes = "The data moves to the volume's other LUNs, or to NEWLUN, which replaces LUN.",
    .examples = "lunfs device remove /vm /dev/mapper/lun1\n"
                "lunfs device remove /vm /dev/mapper/lun1 /dev/mapper/lun2\n",
    .options = {force_options, cli_json_options},
    .run = run_device,
    .id = REMOVE,
};

static const struct cli_command cancel_command = {
    .name = "cancel",
    .operands = "MOUNT",
    .summary = "Cancel the removal of a LUN",
    .examples = "lunfs device cancel /vm\n",
    .options = {tool_no_result_options},
    .run = run_device,
    .id = CANCEL,
};

static const struct cli_command accept_command = {
    .name = "accept",
    .operands = "DEVICE",
    .summary = "Accept LUNs that are from different moments",
    .notes =
        "For a volume of which one LUN had to be restored from a snapshot. DEVICE is its first "
        "LUN. Files with blocks on that LUN may be damaged.",
    .examples = "lunfs device accept /dev/mapper/lun0\n",
    .options = {tool_no_result_options},
    .run = run_accept,
};

const struct cli_command tool_device_command = {
    .name = "device",
    .summary = "Manage a volume's LUNs",
    .subcommands = CLI_COMMANDS(&list_command, &add_command, &remove_command, &cancel_command,
                                &accept_command),
};
