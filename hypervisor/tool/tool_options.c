// SPDX-License-Identifier: Apache-2.0
// Interprets the values of lunvm's options. Each take_ function returns false after it has written
// the reason to `why`.
#include <string.h>
#include <strings.h>

#include "base/cli/value.h"
#include "base/text.h"
#include "fs/protocol/command_event.h"
#include "hypervisor/link/moving/departure.h"
#include "hypervisor/operations/devices/nic.h"
#include "hypervisor/operations/recovery/recover.h"
#include "hypervisor/operations/settings/alter.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/vm/vm.h"

static bool refuse_choice(const struct cli_given *given, const char *choices, struct text *why)
{
    text_fail(why, CODE_SETTING, "invalid --%s '%.60s': use %s", given->option->name, given->value,
              choices);
    return false;
}

// Stores the word as the list spells it, which is what other programs and nodes expect.
static bool take_keyword(const char *value, const char *const *words, const char **keyword)
{
    while (*words != NULL && strcasecmp(*words, value) != 0)
        words++;
    *keyword = *words;
    return *words != NULL;
}

static bool is_none(const char *value)
{
    return strcasecmp(value, "none") == 0;
}

static bool has_room(unsigned count, unsigned max, const char *things, struct text *why)
{
    if (count >= max)
        text_fail(why, CODE_LIMIT, "a VM can have at most %u %s", max, things);
    return count < max;
}

// --- memory and vCPUs ----------------------------------------------------------------------------

static bool take_memory(const struct cli_given *given, bool allows_zero, uint64_t *bytes,
                        struct text *why)
{
    TEXT(name, CLI_NAME_BYTES_MAX);
    text_add(&name, "--%s", given->option->name);
    const struct value_rule rule = {.name = name.bytes,
                                    .example = "4G",
                                    .min = MACHINE_MEMORY_BYTES_MIN,
                                    .max = MACHINE_MEMORY_BYTES_MAX,
                                    .step = MACHINE_MEMORY_BYTES_STEP,
                                    .allows_zero = allows_zero};
    return value_parse_size(allows_zero && is_none(given->value) ? "0" : given->value, &rule, bytes,
                            why);
}

// Shares may have a binary suffix: 1K is 1024.
static bool take_shares(const char *value, uint64_t *shares, struct text *why)
{
    static const struct value_rule rule = {
        .name = "--shares", .example = "1000", .max = VM_SHARES_MAX};
    return value_parse_size(value, &rule, shares, NULL) ||
           value_parse_number(value, &rule, shares, why);
}

static bool take_vcpus(struct machine_options *machine, const char *value, struct text *why)
{
    static const struct value_rule rule = {.name = "--vcpus", .min = 1, .max = MACHINE_VCPUS_MAX};
    uint64_t count;
    if (!value_parse_number(value, &rule, &count, why))
        return false;
    machine->vcpu_count = (unsigned)count;
    return true;
}

// --- devices -------------------------------------------------------------------------------------

static bool take_loss(struct tool_options *options, const struct cli_given *given, struct text *why)
{
    enum vm_loss loss;
    if (!vm_loss_parse(given->value, &loss))
        return refuse_choice(given, "pause, run or stop", why);
    options->on_disk_loss = (int)loss;
    return true;
}

static bool take_disk(struct tool_options *options, const char *value, struct text *why)
{
    if (!has_room(options->disk_count, MACHINE_DISKS_MAX, "disks", why))
        return false;
    options->disks[options->disk_count++] = value;
    return true;
}

static bool take_card(struct machine_options *machine, char *value, const struct remarks *remarks,
                      struct text *why)
{
    return has_room(machine->card_count, MACHINE_CARDS_MAX, "NICs", why) &&
           nic_parse_new(&machine->cards[machine->card_count++], value, remarks, why);
}

static bool take_vsock(struct machine_options *machine, const char *value, struct text *why)
{
    static const struct value_rule rule = {
        .name = "--vsock", .min = VHOST_VSOCK_CID_MIN, .max = VHOST_VSOCK_CID_MAX};
    uint64_t cid = 0;
    if (!is_none(value) && !value_parse_number(value, &rule, &cid, why))
        return false;
    machine->vsock_cid = (uint32_t)cid;
    return true;
}

static bool take_port(struct machine_options *machine, const struct cli_given *given,
                      struct text *why)
{
    enum { NAME_BYTES_MAX = 100 };
    char *value = given->value, *path = strchr(value, ',');
    unsigned count = 0;
    while (count < VIRTIO_CONSOLE_PORTS_MAX && machine->ports[count].name != NULL)
        count++;
    if (!has_room(count, VIRTIO_CONSOLE_PORTS_MAX, "ports", why))
        return false;
    if (path == NULL || path == value || path[1] == '\0' || path - value > NAME_BYTES_MAX)
        return refuse_choice(given, "NAME,SOCKET with a name of at most 100 bytes", why);
    *path = '\0';
    machine->ports[count] = (struct virtio_console_options){value, path + 1};
    return true;
}

// --- all of them ---------------------------------------------------------------------------------

// Where the text of an option is stored; NULL if it is not.
static const char **find_text(struct tool_options *options, int id)
{
    const struct {
        int id;
        const char **text;
    } texts[] = {
        {TOOL_OPTION_KERNEL, &options->machine.boot.kernel},
        {TOOL_OPTION_FIRMWARE, &options->machine.boot.firmware},
        {TOOL_OPTION_INITRD, &options->machine.boot.initrd},
        {TOOL_OPTION_APPEND, &options->machine.boot.command_line},
        {TOOL_OPTION_IMAGE, &options->image},
        {TOOL_OPTION_ALLOW_DIR, &options->allowed},
        {TOOL_OPTION_SINCE, &options->since},
    };
    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        if (texts[i].id == id)
            return texts[i].text;
    }
    return NULL;
}

static bool take_of_vm(struct tool_options *options, const struct cli_given *given,
                       const struct remarks *remarks, struct text *why)
{
    struct machine_options *machine = &options->machine;
    switch (given->option->id) {
    case TOOL_OPTION_MEMORY:
        return take_memory(given, false, &machine->memory_bytes, why);
    case TOOL_OPTION_MEMORY_MAX:
        return take_memory(given, true, &machine->memory_max_bytes, why);
    case TOOL_OPTION_RESERVE:
        return take_memory(given, true, &options->memory.reserved_bytes, why);
    case TOOL_OPTION_LIMIT:
        return take_memory(given, true, &options->memory.limit_bytes, why);
    case TOOL_OPTION_SHARES:
        return take_shares(given->value, &options->memory.shares, why);
    case TOOL_OPTION_PAGES:
        return guest_pages_parse(given->value, &machine->pages) ||
               refuse_choice(given, "4k, ksm, thp or hugetlb", why);
    case TOOL_OPTION_VCPUS:
        return take_vcpus(machine, given->value, why);
    case TOOL_OPTION_VSOCK:
        return take_vsock(machine, given->value, why);
    case TOOL_OPTION_DISK:
        return take_disk(options, given->value, why);
    case TOOL_OPTION_CDROM:
    case TOOL_OPTION_SECOND_CDROM:
        tool_take_cdrom(&machine->cdroms[given->option->id == TOOL_OPTION_SECOND_CDROM],
                        given->value);
        return true;
    case TOOL_OPTION_NET:
        return take_card(machine, given->value, remarks, why);
    case TOOL_OPTION_PORT:
        return take_port(machine, given, why);
    case TOOL_OPTION_ON_DISK_LOSS:
        return take_loss(options, given, why);
    case TOOL_OPTION_ON_HOST_SHUTDOWN:
        return vm_host_shutdown_parse(given->value, &options->on_host_shutdown) ||
               refuse_choice(given, VM_HOST_SHUTDOWN_CHOICES, why);
    default:
        return true;
    }
}

static bool take_of_action(struct tool_options *options, const struct cli_given *given,
                           struct text *why)
{
    static const struct value_rule pool = {.name = "--pool", .example = "60G"};
    static const struct value_rule downtime = {
        .name = "--downtime", .example = "20ms", .bare_unit = 1, .min = 1};
    static const struct value_rule bandwidth = {.name = "--bandwidth", .min = 1 << 20};
    static const struct value_rule streams = {.name = "--streams", .min = 1, .max = STREAMS_MAX};
    static const char *const sources[] = {"raw",  "vhd", "vhdx", "qcow2",
                                          "vmdk", "vdi", "qed",  NULL};
    static const char *const targets[] = {"raw", "vhd", "vhdx", NULL};
    static const char *const busy_actions[] = {"cancel", "force", "lun", NULL};
    switch (given->option->id) {
    case TOOL_OPTION_POOL:
        return value_parse_size(given->value, &pool, &options->pool_bytes, why);
    case TOOL_OPTION_DOWNTIME:
        return value_parse_duration(given->value, &downtime, &options->downtime_ms, why);
    case TOOL_OPTION_BANDWIDTH:
        return value_parse_rate(given->value, &bandwidth, &options->bytes_per_s, why);
    case TOOL_OPTION_STREAMS:
        return value_parse_number(given->value, &streams, &options->stream_count, why);
    case TOOL_OPTION_IF_BUSY:
        return take_keyword(given->value, busy_actions, &options->if_busy) ||
               refuse_choice(given, "cancel, force or lun", why);
    case TOOL_OPTION_FROM:
        return take_keyword(given->value, sources, &options->from) ||
               refuse_choice(given, "raw, vhd, vhdx, qcow2, vmdk, vdi or qed", why);
    case TOOL_OPTION_FORMAT:
        return take_keyword(given->value, targets, &options->format) ||
               refuse_choice(given, "raw, vhd or vhdx", why);
    default:
        return true;
    }
}

static bool has_id(const struct cli_call *call, int id)
{
    for (int i = 0; i < call->given_count; i++) {
        if (call->given[i].option->id == id)
            return true;
    }
    return false;
}

bool tool_is_given(const struct tool_options *options, const char *name)
{
    return cli_has(options->call, name);
}

bool tool_interpret(const struct cli_call *call, struct tool_options *options,
                    const struct remarks *remarks, struct text *why)
{
    SETTINGS_WISH(wish);
    *options = (struct tool_options){
        .call = call,
        .machine = {.memory_bytes = UINT64_C(512) << 20,
                    .vcpu_count = 1,
                    .hardware = {.level = HARDWARE_LEVEL_LATEST},
                    .boot = {.command_line = "console=ttyS0"}},
        .is_forced = cli_has(call, "force"),
        .json = has_id(call, CLI_ID_JSON),
    };
    for (int i = 0; i < call->given_count; i++) {
        const struct cli_given *given = &call->given[i];
        const char **text = find_text(options, given->option->id);
        if (text != NULL)
            *text = given->value;
        if (!take_of_vm(options, given, remarks, why) || !take_of_action(options, given, why))
            return false;
    }
    tool_settings_wish(options, &wish);
    return settings_alter_hardware(&options->machine, &wish, (struct topology){1, 1, 1}, why);
}

int tool_parse(const struct cli_call *call, struct tool_options *options)
{
    TEXT(why, VALUE_WHY_BYTES);
    if (has_id(call, TOOL_OPTION_OUTCOME))
        tool_outcome_keep();
    if (!tool_interpret(call, options, &tool_remarks, &why))
        return tool_refuse("%s", why.bytes);
    int status = tool_take_arguments(call, options);
    if (status != 0)
        return status;
    if (options->target == options->directories[0] && command_event_kind() != NULL)
        options->has_completed_deletion = recover_before_change(options->target, &tool_remarks);
    return CLI_CONTINUE;
}
