// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/export/tool_export_options.h"

#include <grp.h>
#include <limits.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/cli/value.h"
#include "base/cli/value_shares.h"
#include "base/json.h"
#include "base/text.h"

enum {
    ID_NONE, // it becomes no member here
    ID_SOCKET,
    ID_BLOCK,
    ID_OWNER,
    ID_MODE,
    ID_FORMAT,
    ID_READ_ONLY,
    ID_MIGRATABLE,
    ID_NO_IMAGE_LOCK,
    ID_NO_DIRECT,
    ID_TRANSIENT,
    ID_ALSO_BLOCK,
    ID_QUEUES,
    ID_SERIAL,
    ID_FORCE,
    ID_IOPS,
    ID_BANDWIDTH,
    ID_BURST_MS,
    ID_SHARES,
    ID_NO_SPACE,
    ID_GENERATION,
    ID_TICKET,
    ID_WHILE_LOCKED,
    ID_CHANGES,
};

const struct cli_option tool_export_device_options[] = {
    {.name = "device", .value = "DEVICE", .help = "The disk is this block device, not a file"},
    {0},
};

const struct cli_option tool_export_create_options[] = {
    {.name = "socket",
     .value = "PATH",
     .help = "Path of the socket (default: chosen by the daemon)",
     .id = ID_SOCKET},
    {.name = "block",
     .value = "PATH",
     .help = "Serve the file as a block device, and make this absolute path a link to it",
     .details = "Needs the module lunfs_direct, or Linux 6.12 or later with the module ublk_drv. "
                "With lunfs_direct the kernel sends reads and writes of allocated ranges straight "
                "to the LUN. The file is served as raw bytes, whatever its name or content.",
     .id = ID_BLOCK},
    {.name = "owner",
     .value = "USER[:GROUP]",
     .help = "Owner and group of the socket or block device (default: root)",
     .details = "A user name without a group selects that user's login group. Owner and mode are "
                "kept when the daemon restarts.",
     .id = ID_OWNER},
    {.name = "mode",
     .value = "OCTAL",
     .help = "Mode of the socket or block device (default: 0600)",
     .id = ID_MODE},
    {.name = "format",
     .value = "auto|raw|vhd|vhdx",
     .help = "Format of the file (default: auto, by its name)",
     .details = "With auto, a name that ends in .vhd, .avhd, .vhdx or .avhdx means an image, and "
                "any other a raw disk. The content of the file never decides.",
     .id = ID_FORMAT},
    {.name = "read-only", .help = "Refuse writes from the guest", .id = ID_READ_ONLY},
    {.name = "migratable",
     .help = "Own the disk only while the VM runs here, for live migration with QEMU",
     .details = "Use it on the source and on the destination. The export can be created while "
                "another node owns the disk. It takes the disk over when the VM starts or resumes.",
     .id = ID_MIGRATABLE},
    {.name = "no-image-lock",
     .help = "With --block and --migratable: give the disk to the next node that writes",
     .details = "For a QEMU that takes no image lock, as that of Proxmox VE. The VM manager must "
                "make sure that the VM runs only once.",
     .id = ID_NO_IMAGE_LOCK},
    {.name = "no-direct",
     .help = "With --block: use ublk even if the module lunfs_direct is installed",
     .id = ID_NO_DIRECT},
    {.name = "transient",
     .help = "With --block: delete the export when no program uses it",
     .details =
         "That is 30 seconds after the last program has closed the device, or after 5 minutes if "
         "none was seen to open it. If the file is removed, it is within 10 seconds.",
     .id = ID_TRANSIENT},
    {.name = "also-block",
     .help = "Serve the disk at its socket, and also as a block device on the direct path",
     .details =
         "The device's link is the path of the socket followed by .block. There is none "
         "unless the module lunfs_direct is installed and the disk is a raw file on the volume. "
         "This is for lunvm.",
     .id = ID_ALSO_BLOCK},
    {.name = "queues",
     .value = "N",
     .help = "Maximum number of queues, 1 to 256 (default: 256)",
     .details = "The hypervisor chooses how many it uses. QEMU uses one per vCPU unless the device "
                "has num-queues=N.",
     .id = ID_QUEUES},
    {.name = "serial",
     .value = "TEXT",
     .help = "Serial number that the guest sees, up to 20 bytes",
     .id = ID_SERIAL},
    {.name = "force",
     .help = "Take the disk over from a node that no longer serves it",
     .details = "Make sure that the VM on that node is off.",
     .id = ID_FORCE},
    {.name = "iops", .value = "N", .help = "Limit of requests per second", .id = ID_IOPS},
    {.name = "bandwidth", .value = "RATE", .help = "Limit of bytes per second", .id = ID_BANDWIDTH},
    {.name = "burst-ms",
     .value = "DURATION",
     .help = "How much unused time the limits carry over, in milliseconds if it has no unit "
             "(default: 1000)",
     .id = ID_BURST_MS},
    {.name = "shares",
     .value = "low|normal|high|N",
     .help = "Weight of the disk when the LUN is congested (default: normal)",
     .details = "The words mean 500, 1000 and 2000, and N is 1 to 1000000. Shares take effect when "
                "'lunfs io-control' is on.",
     .id = ID_SHARES},
    {.name = "no-space",
     .value = "wait|fail",
     .help = "What a write does when the volume or a quota has no space (default: wait; with "
             "--block: fail)",
     .details = "With fail, the guest gets an error. A block device returns ENOSPC, so that QEMU "
                "can pause the VM.",
     .id = ID_NO_SPACE},
    {.name = "generation",
     .value = "N",
     .help = "Take the disk that was offered with this generation",
     .id = ID_GENERATION},
    {.name = "ticket",
     .value = "N",
     .help = "Number that lets the same caller repeat a request with --generation",
     .id = ID_TICKET},
    {.name = "while-locked",
     .value = "PATH",
     .help = "Delete the export when it is not in use and no process holds the flock of this "
             "absolute path",
     .id = ID_WHILE_LOCKED},
    {.name = "foreign",
     .value = "DISK",
     .help = "Serve this file or device on other storage; FILE only records the disk ownership",
     .details = "Needs --changes. This is for lunvm disk move."},
    {.name = "changes",
     .value = "FILE",
     .help = "Record the writes to the --foreign disk in this file",
     .id = ID_CHANGES},
    {0},
};

const struct cli_option tool_export_resize_options[] = {
    {.name = "size", .value = "SIZE", .help = "New size, or +SIZE to add that much (required)"},
    {0},
};

const struct cli_option tool_export_set_options[] = {
    {.name = "shares",
     .value = "low|normal|high|N",
     .help = "Weight of the disk when the LUN is congested",
     .id = ID_SHARES},
    {.name = "iops",
     .value = "N",
     .help = "Limit of requests per second; 0 for none",
     .id = ID_IOPS},
    {.name = "bandwidth",
     .value = "RATE",
     .help = "Limit of bytes per second; 0 for none",
     .id = ID_BANDWIDTH},
    {.name = "socket",
     .value = "PATH",
     .help = "Change only this one of the file's read-only exports",
     .id = ID_SOCKET},
    {.name = "read-only", .id = ID_READ_ONLY, .is_hidden = true},
    {0},
};

// The hidden --read-only makes read access to the file sufficient, as it is for `export create`.
const struct cli_option tool_export_delete_options[] = {
    {.name = "socket",
     .value = "PATH",
     .help = "Select the export by its socket, for a file that was removed",
     .id = ID_SOCKET},
    {.name = "block", .value = "PATH", .help = "Select the export by its link", .id = ID_BLOCK},
    {.name = "read-only", .id = ID_READ_ONLY, .is_hidden = true},
    {0},
};

const struct cli_option tool_export_offer_options[] = {
    {.name = "generation",
     .value = "N",
     .help = "The export's current generation, from export list --json (required)",
     .id = ID_GENERATION},
    {.name = "read-only", .id = ID_READ_ONLY, .is_hidden = true},
    {0},
};

const struct cli_option tool_export_release_options[] = {
    {.name = "generation",
     .value = "N",
     .help = "End the offer with this generation instead, from lunfs stat --json",
     .id = ID_GENERATION},
    {0},
};

enum kind { KIND_FLAG, KIND_TEXT, KIND_COUNT, KIND_RATE, KIND_MS };

static const struct {
    const char *name;
    enum kind kind;
} members[] = {
    [ID_SOCKET] = {"socket", KIND_TEXT},
    [ID_FORMAT] = {"format", KIND_TEXT},
    [ID_READ_ONLY] = {"read_only", KIND_FLAG},
    [ID_MIGRATABLE] = {"migratable", KIND_FLAG},
    [ID_NO_IMAGE_LOCK] = {"no_image_lock", KIND_FLAG},
    [ID_NO_DIRECT] = {"no_direct", KIND_FLAG},
    [ID_TRANSIENT] = {"transient", KIND_FLAG},
    [ID_ALSO_BLOCK] = {"also_block", KIND_FLAG},
    [ID_QUEUES] = {"queues", KIND_COUNT},
    [ID_SERIAL] = {"serial", KIND_TEXT},
    [ID_FORCE] = {"force", KIND_FLAG},
    [ID_IOPS] = {"requests_per_s", KIND_COUNT},
    [ID_BANDWIDTH] = {"bytes_per_s", KIND_RATE},
    [ID_BURST_MS] = {"burst_ms", KIND_MS},
    [ID_NO_SPACE] = {"no_space", KIND_TEXT},
    [ID_GENERATION] = {"generation", KIND_COUNT},
    [ID_TICKET] = {"ticket", KIND_COUNT},
    [ID_WHILE_LOCKED] = {"while_locked", KIND_TEXT},
    [ID_CHANGES] = {"changes", KIND_TEXT},
    [ID_BLOCK] = {"block", KIND_TEXT},
};

static bool parse_number(const char *text, int base, uint64_t most, uint64_t *number)
{
    char *end;
    *number = strtoull(text, &end, base);
    return *text >= '0' && *text <= '9' && *end == '\0' && *number <= most;
}

// USER, USER:GROUP or :GROUP, by name or number. A user's name alone brings the login group.
static bool take_owner(const struct cli_call *call, struct json_object *arguments,
                       const char *value)
{
    TEXT(user_name, LOGIN_NAME_MAX);
    text_add(&user_name, "%.*s", (int)strcspn(value, ":"), value);
    const char *group_name = strchr(value, ':') != NULL ? strchr(value, ':') + 1 : NULL;
    const struct passwd *user = !user_name.truncated ? getpwnam(user_name.bytes) : NULL;
    uint64_t owner = user != NULL ? user->pw_uid : 0, group = user != NULL ? user->pw_gid : 0;
    if (user == NULL && *value != ':' &&
        (user_name.truncated || !parse_number(user_name.bytes, 10, UINT32_MAX - 1, &owner))) {
        cli_refuse(call, "--owner %s: no such user", value);
        return false;
    }
    const struct group *named = group_name != NULL ? getgrnam(group_name) : NULL;
    if (named == NULL && group_name != NULL &&
        !parse_number(group_name, 10, UINT32_MAX - 1, &group)) {
        cli_refuse(call, "--owner %s: no such group", value);
        return false;
    }
    json_add_number(arguments, "socket_owner", owner);
    json_add_number(arguments, "socket_group", named != NULL ? named->gr_gid : group);
    return true;
}

static bool take_mode(const struct cli_call *call, struct json_object *arguments, const char *value)
{
    uint64_t mode;
    bool is_valid = parse_number(value, 8, 0777, &mode);
    if (is_valid)
        json_add_number(arguments, "socket_mode", mode);
    else
        cli_refuse(call, "invalid --mode '%s' (example: 0660)", value);
    return is_valid;
}

static bool take_shares(const struct cli_call *call, struct json_object *arguments,
                        const char *value)
{
    uint64_t shares;
    if (!value_parse_shares(value, &shares)) {
        cli_refuse(call, "invalid --shares '%s': use " VALUE_SHARES_CHOICES, value);
        return false;
    }
    if (cli_has(call, "device")) {
        cli_refuse(call, "--shares cannot be combined with --device: shares divide only the "
                         "volume's own LUN");
        return false;
    }
    json_add_number(arguments, "shares", shares);
    return true;
}

// The daemon has another working directory.
static bool take_socket(const struct cli_call *call, struct json_object *arguments,
                        const char *value)
{
    char here[PATH_MAX] = "";
    TEXT(path, PATH_MAX);
    if (*value != '/' && *value != '\0' && getcwd(here, sizeof(here)) == NULL) {
        cli_refuse(call, "--socket %s: cannot find the working directory: use an absolute path",
                   value);
        return false;
    }
    text_add(&path, "%s%s%s", here, strlen(here) > 1 ? "/" : "", value);
    json_add_text(arguments, members[ID_SOCKET].name, path.bytes);
    return true;
}

// A count may have a binary suffix, as in --iops 5K.
static bool parse_quantity(const struct cli_given *given, uint64_t *number, struct text *why)
{
    enum kind kind = members[given->option->id].kind;
    TEXT(name, CLI_NAME_BYTES_MAX);
    text_add(&name, "--%s", given->option->name);
    const struct value_rule rule = {.name = name.bytes, .bare_unit = 1};
    if (kind == KIND_RATE)
        return value_parse_rate(given->value, &rule, number, why);
    bool is_valid = kind == KIND_MS ? value_parse_duration(given->value, &rule, number, why)
                                    : value_parse_number(given->value, &rule, number, why);
    return is_valid || value_parse_size(given->value, NULL, number, NULL);
}

static bool take_member(const struct cli_call *call, struct json_object *arguments,
                        const struct cli_given *given)
{
    const char *member = members[given->option->id].name;
    enum kind kind = members[given->option->id].kind;
    uint64_t number;
    TEXT(why, VALUE_WHY_BYTES);
    if (kind == KIND_FLAG) {
        json_add_flag(arguments, member, true);
    } else if (kind == KIND_TEXT) {
        json_add_text(arguments, member, given->value);
    } else if (parse_quantity(given, &number, &why)) {
        json_add_number(arguments, member, number);
    } else {
        cli_refuse(call, "%s", why.bytes);
        return false;
    }
    return true;
}

static bool take_option(const struct cli_call *call, struct json_object *arguments,
                        const struct cli_given *given)
{
    int id = given->option->id;
    if (id == ID_NONE || id == CLI_ID_JSON)
        return true;
    if (id == ID_SOCKET)
        return take_socket(call, arguments, given->value);
    if (id == ID_OWNER)
        return take_owner(call, arguments, given->value);
    if (id == ID_MODE)
        return take_mode(call, arguments, given->value);
    if (id == ID_SHARES)
        return take_shares(call, arguments, given->value);
    if (id == ID_NO_SPACE && strcmp(given->value, "wait") != 0 &&
        strcmp(given->value, "fail") != 0) {
        cli_refuse(call, "invalid --no-space '%s': use wait or fail", given->value);
        return false;
    }
    return take_member(call, arguments, given);
}

static bool check_block(const struct cli_call *call)
{
    static const char *const excluded[] = {"socket", "device",     "foreign",
                                           "serial", "generation", "while-locked"};
    const char *link = cli_value(call, "block");
    if (link == NULL)
        return true;
    if (*link != '/') {
        cli_refuse(call, "--block %s: the path must be absolute", link);
        return false;
    }
    for (int i = 0; i < call->given_count; i++) {
        for (size_t j = 0; j < sizeof(excluded) / sizeof(excluded[0]); j++) {
            if (strcmp(call->given[i].option->name, excluded[j]) == 0) {
                cli_refuse(call, "--block cannot be combined with --%s", excluded[j]);
                return false;
            }
        }
    }
    return true;
}

struct json_object *tool_export_arguments(const struct cli_call *call)
{
    if (!check_block(call))
        return NULL;
    if (cli_has(call, "foreign") != cli_has(call, "changes")) {
        cli_refuse(call, "--foreign and --changes must be used together");
        return NULL;
    }
    struct json_object *arguments = json_object_new_object();
    for (int i = 0; i < call->given_count; i++) {
        if (!take_option(call, arguments, &call->given[i])) {
            json_object_put(arguments);
            return NULL;
        }
    }
    return arguments;
}
