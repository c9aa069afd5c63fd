// SPDX-License-Identifier: Apache-2.0
// The command line of lunvhd: its subcommands, their options, and the values of these.
#include <strings.h>

#include "base/cli/value.h"
#include "vhd/tool/tool.h"

// --- values ----------------------------------------------------------------------------------

static bool take_format(const char *value, enum vhd_format *format, struct text *why)
{
    static const enum vhd_format formats[] = {VHD_FORMAT_RAW, VHD_FORMAT_VHD, VHD_FORMAT_VHDX};
    for (size_t i = 0; i < sizeof(formats) / sizeof(formats[0]); i++)
        if (strcasecmp(value, tool_format_text(formats[i])) == 0) {
            *format = formats[i];
            return true;
        }
    text_add(why, "invalid format '%.80s': use vhd, vhdx or raw", value);
    return false;
}

enum { FROM = 1, FORMAT, BLOCK, SECTOR };

// Which sizes are allowed depends on the format, so the library checks that.
static bool take_value(const struct cli_given *given, struct tool_options *options,
                       struct text *why)
{
    static const struct value_rule block = {
        .name = "block size", .example = "2M", .max = UINT32_MAX};
    static const struct value_rule sector = {
        .name = "sector size", .example = "4096", .max = UINT32_MAX};
    switch (given->option->id) {
    case FROM:
        return take_format(given->value, &options->from, why);
    case FORMAT:
        return take_format(given->value, &options->format, why);
    case BLOCK:
        return value_parse_size(given->value, &block, &options->block_bytes, why);
    case SECTOR:
        return value_parse_size(given->value, &sector, &options->sector_bytes, why);
    default:
        return true;
    }
}

enum { CREATE, INFO, CHECK_IMAGE, CONVERT, RESIZE, COMPACT, SNAPSHOT, COALESCE, REBASE };

static int run(const struct cli_call *call)
{
    static int (*const subcommands[])(struct tool_options * options) = {
        [CREATE] = tool_create,     [INFO] = tool_info,         [CHECK_IMAGE] = tool_check,
        [CONVERT] = tool_convert,   [RESIZE] = tool_resize,     [COMPACT] = tool_compact,
        [SNAPSHOT] = tool_snapshot, [COALESCE] = tool_coalesce, [REBASE] = tool_rebase,
    };
    struct tool_options options = {
        .call = call,
        .is_json = cli_has(call, "json"),
        .is_fixed = cli_has(call, "fixed"),
        .is_repair = cli_has(call, "repair"),
        .is_shrink = cli_has(call, "shrink"),
        .is_relink = cli_has(call, "relink"),
        .is_delete = cli_has(call, "delete"),
        .is_quiet = cli_has(call, "quiet"),
        .ignores_vms = cli_has(call, "ignore-vms"),
        .arguments = call->operands,
    };
    TEXT(why, VALUE_WHY_BYTES);
    for (int i = 0; i < call->given_count; i++) {
        if (!take_value(&call->given[i], &options, &why))
            return cli_refuse(call, "%s", why.bytes);
    }
    return subcommands[call->command->id](&options);
}

// --- options ---------------------------------------------------------------------------------

#define FORMATS "vhd|vhdx|raw"

static const struct cli_option new_image_options[] = {
    {.name = "format",
     .value = FORMATS,
     .help = "Format of the new image (default: by its name)",
     .id = FORMAT},
    {.name = "fixed", .help = "Create a fixed image, whose file has the disk's full size"},
    {.name = "block",
     .value = "SIZE",
     .help = "Block size of a dynamic image (default: 2M for VHD, 32M for VHDX)",
     .details = "4K to 256M for VHD, 1M to 256M for VHDX.",
     .id = BLOCK},
    {0},
};

// Where a subcommand has one image, --format and --from are the same.
static const struct cli_option format_options[] = {
    {.name = "format",
     .alias = "from",
     .value = FORMATS,
     .help = "Format of FILE (default: by its name)",
     .id = FROM},
    {0},
};

static const struct cli_option from_options[] = {
    {.name = "from",
     .value = FORMATS,
     .help = "Format of the existing image (default: by its name)",
     .id = FROM},
    {0},
};

static const struct cli_option quiet_options[] = {
    {.name = "quiet", .letters = "q", .help = "Do not show progress"},
    {0},
};

static const struct cli_option ignore_vms_options[] = {
    {.name = "ignore-vms", .help = "Do not ask lunvm whether a VM depends on the image"},
    {0},
};

// --- subcommands -----------------------------------------------------------------------------

static const struct cli_command create = {
    .name = "create",
    .operands = "FILE SIZE",
    .summary = "Create an empty image",
    .options = {new_image_options,
                CLI_OPTIONS({.name = "sector",
                             .value = "SIZE",
                             .help = "Logical sector size of a VHDX, 512 or 4096 (default: 512)",
                             .id = SECTOR})},
    .examples = "lunvhd create disk.vhdx 100G\n"
                "lunvhd create disk.vhd 40G --fixed\n",
    .run = run,
    .id = CREATE,
};

static const struct cli_command convert = {
    .name = "convert",
    .operands = "SOURCE TARGET",
    .summary = "Copy a disk into a new image, keeping it sparse",
    .options = {from_options, new_image_options,
                CLI_OPTIONS({.name = "sector",
                             .value = "SIZE",
                             .help = "Logical sector size of TARGET (default: that of SOURCE)",
                             .id = SECTOR}),
                quiet_options},
    .examples = "lunvhd convert disk.raw disk.vhdx\n"
                "lunvhd convert /dev/mapper/old disk.vhd --from raw\n",
    .run = run,
    .id = CONVERT,
};

static const struct cli_command info = {
    .name = "info",
    .operands = "FILE",
    .summary = "Show the properties of an image and its parents",
    .options = {format_options, cli_json_options},
    .examples = "lunvhd info disk.vhdx\n"
                "lunvhd info disk.vhd --json | jq .size_bytes\n",
    .run = run,
    .id = INFO,
};

static const struct cli_command check = {
    .name = "check",
    .operands = "FILE",
    .summary = "Check the structure of an image",
    .options = {CLI_OPTIONS(
                    {.name = "repair",
                     .help =
                         "Repair what can be repaired; a lost block then reads as never written"}),
                format_options, cli_json_options},
    .examples = "lunvhd check disk.vhdx\n"
                "lunvhd check disk.vhd --repair\n",
    .run = run,
    .id = CHECK_IMAGE,
};

static const struct cli_command resize = {
    .name = "resize",
    .operands = "FILE SIZE",
    .summary = "Change the size of a disk",
    .notes = "A SIZE that starts with + is added to the present size.",
    .options = {CLI_OPTIONS({.name = "shrink",
                             .help = "Allow a smaller size; the data beyond the new end is lost"}),
                format_options, ignore_vms_options},
    .examples = "lunvhd resize disk.vhdx 200G\n"
                "lunvhd resize disk.vhdx +50G\n",
    .run = run,
    .id = RESIZE,
};

static const struct cli_command compact = {
    .name = "compact",
    .operands = "FILE",
    .summary = "Free the blocks that contain only zeros",
    .notes = "Trim the file systems in the guest first.",
    .options = {format_options,
                CLI_OPTIONS({.name = "quiet",
                             .letters = "q",
                             .help = "Do not show progress or the old and new file size"}),
                cli_json_options},
    .examples = "lunvhd compact disk.vhdx\n",
    .run = run,
    .id = COMPACT,
};

static const struct cli_command snapshot = {
    .name = "snapshot",
    .operands = "FILE CHILD",
    .summary = "Create a differencing image with FILE as its parent",
    .notes = "Give the VM the CHILD from now on. If FILE is written again, CHILD can no longer be "
             "opened.",
    .options = {CLI_OPTIONS({.name = "block",
                             .value = "SIZE",
                             .help = "Block size of CHILD (default: 2M)",
                             .id = BLOCK})},
    .examples = "lunvhd snapshot disk.vhdx disk-1.vhdx\n",
    .run = run,
    .id = SNAPSHOT,
};

static const struct cli_command coalesce = {
    .name = "coalesce",
    .operands = "CHILD",
    .summary = "Merge a differencing image into its parent",
    .notes = "Other children of that parent can no longer be opened afterwards.",
    .options = {CLI_OPTIONS({.name = "delete", .help = "Remove CHILD afterwards"}), quiet_options,
                ignore_vms_options},
    .examples = "lunvhd coalesce disk-1.vhdx --delete\n",
    .run = run,
    .id = COALESCE,
};

static const struct cli_command rebase = {
    .name = "rebase",
    .operands = "CHILD PARENT",
    .summary = "Give an image another parent, keeping its contents",
    .options =
        {CLI_OPTIONS(
             {.name = "relink",
              .help = "Change only the link: PARENT is the old parent, moved, renamed or copied"}),
         quiet_options, ignore_vms_options},
    .examples = "lunvhd rebase disk-2.vhdx disk.vhdx\n"
                "lunvhd rebase disk-1.vhd /vm/old/disk.vhd --relink\n",
    .run = run,
    .id = REBASE,
};

const struct cli_program tool_program = {
    .root =
        {
            .name = "lunvhd",
            .summary = "Create, check and change VHD and VHDX disk images",
            .notes =
                "Exit status: 0 success, 1 failure, 2 usage error, 4 the image is damaged (check).",
            .subcommands = CLI_COMMANDS(
                CLI_HEADING("Create images"), &create, &convert, CLI_HEADING("Inspect images"),
                &info, &check, CLI_HEADING("Change images"), &resize, &compact,
                CLI_HEADING("Differencing images"), &snapshot, &coalesce, &rebase),
        },
    .usage_exit_code = TOOL_EXIT_USAGE,
};
