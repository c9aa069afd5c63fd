// SPDX-License-Identifier: Apache-2.0
#include "mkfs/options.h"

#include <ctype.h>
#include <string.h>

#include "base/cli/cli.h"
#include "base/cli/value.h"
#include "base/text.h"
#include "fs/format/format_change.h"

_Static_assert(FORMAT_VERSION == 1, "version_note names the format");

static const struct cli_option own_options[] = {
    {.name = "label",
     .letters = "L",
     .value = "LABEL",
     .help = "Name of the volume, at most 63 bytes of UTF-8",
     .details = "mount accepts it as LABEL=."},
    {.name = "uuid",
     .letters = "U",
     .value = "UUID",
     .help = "UUID of the volume (default: random)"},
    {.name = "slots",
     .letters = "N",
     .value = "N",
     .help = "Number of nodes that can mount the volume at once, 1 to 64 (default: 32, fewer below "
             "2 GiB)",
     .details = "Each slot has its own journal."},
    {.name = "journal-size",
     .letters = "J",
     .value = "SIZE",
     .help = "Size of each slot's journal, 8M to 4G (default: 8M to 128M, by the volume's size)",
     .details = "By default all journals together take 1/64 of the volume. A journal below 8M "
                "could not hold the largest operations. Extended attributes of "
                "more than about 10 KiB may need more than the minimum: setting one that does not "
                "fit fails with ENOSPC."},
    {.name = "stripe",
     .help = "Stripe the data over all LUNs, in units of 1 MiB",
     .details = "One file can then use the queues of all LUNs. Use LUNs of equal size: those "
                "between the first and the last are used only up to the size of the smallest. A "
                "striped LUN cannot be removed without a replacement, and slots can be added only "
                "if the first LUN has space that is not striped."},
    {.name = "no-shared-maps",
     .help = "Do not let clones share extent maps until 'lunfs upgrade' enables that",
     .details = "By default the first clone of a large file enables it."},
    {.name = "force",
     .letters = "f",
     .help = "Overwrite another file system, a partition table or an unused lunfs volume"},
    {.name = "hosts-fenced",
     .help = "With -f: do not wait for writes of hosts that did not unmount the old volume",
     .details = "Use it only after you have powered those hosts off or cut them off from the LUN."},
    {.name = "dry-run",
     .letters = "n",
     .help = "Run all checks and print the layout, but write nothing"},
    {.name = "quiet", .letters = "q", .help = "Print only errors"},
    {0},
};

static const struct cli_program program = {
    .root =
        {
            .name = "mkfs.lunfs",
            .operands = "DEVICE|FILE...",
            .summary = "Create a lunfs volume, a file system that many hosts can mount at once",
            .notes = "A volume on several LUNs is concatenated unless --stripe is given. Every "
                     "host that mounts it needs all of them.\n"
                     "Exit status: 0 success, 1 refused and nothing written, 2 usage error, 4 "
                     "failed while writing.",
            .examples = "mkfs.lunfs -L images /dev/mapper/san1\n"
                        "mkfs.lunfs /dev/mapper/san1 /dev/mapper/san2\n"
                        "truncate -s 8G lun && mkfs.lunfs lun\n"
                        "mkfs.lunfs -n -N 64 /dev/mapper/san1\n",
            .options = {own_options, cli_json_options},
        },
    .usage_exit_code = MKFS_EXIT_USAGE,
    .version_note = "lunfs format version 1",
};

// --- values ----------------------------------------------------------------------------------

static int hex_digit(char c)
{
    if (c >= '0' && c <= '9')
        return c - '0';
    c = (char)tolower((unsigned char)c);
    return c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;
}

static bool parse_uuid(const char *text, uint8_t uuid[16])
{
    for (unsigned i = 0; i < 16; i++) {
        if ((i == 4 || i == 6 || i == 8 || i == 10) && *text++ != '-')
            return false;
        int high = hex_digit(text[0]);
        int low = high < 0 ? -1 : hex_digit(text[1]);
        if (low < 0)
            return false;
        uuid[i] = (uint8_t)(high << 4 | low);
        text += 2;
    }
    return *text == '\0';
}

static bool take_uuid(const char *text, struct mkfs_options *options, struct text *why)
{
    static const uint8_t none[16];
    if (parse_uuid(text, options->uuid) && memcmp(options->uuid, none, sizeof(none)) != 0)
        return true;
    text_add(why, "invalid UUID '%.80s' (example: 5bbed1e5-1f4c-4e0c-b3a4-9d4a35f0a5a1)", text);
    return false;
}

static bool take_slots(const char *text, struct mkfs_options *options, struct text *why)
{
    static const struct value_rule rule = {
        .name = "number of slots", .example = "16", .min = 1, .max = FORMAT_SLOT_COUNT_MAX};
    uint64_t count = 0;
    bool is_valid = value_parse_number(text, &rule, &count, why);
    options->slot_count = (uint32_t)count;
    return is_valid;
}

// The layout checks the limits: a size outside them is a refusal, not a usage error.
static bool take_journal_size(const char *text, struct mkfs_options *options, struct text *why)
{
    static const struct value_rule rule = {.name = "journal size", .example = "64M", .min = 1};
    return value_parse_size(text, &rule, &options->journal_bytes, why);
}

static bool take_value(const struct cli_given *given, struct mkfs_options *options,
                       struct text *why)
{
    switch (given->value != NULL ? given->option->letters[0] : '\0') {
    case 'L':
        return format_label_set(options->label, given->value, why) == 0;
    case 'U':
        return take_uuid(given->value, options, why);
    case 'N':
        return take_slots(given->value, options, why);
    case 'J':
        return take_journal_size(given->value, options, why);
    default:
        return true;
    }
}

// --- options ---------------------------------------------------------------------------------

static int take_call(const struct cli_call *call, struct mkfs_options *options)
{
    TEXT(why, VALUE_WHY_BYTES);
    *options = (struct mkfs_options){
        .path_count = (uint32_t)call->operand_count,
        .is_striped = cli_has(call, "stripe"),
        .allows_shared_maps = !cli_has(call, "no-shared-maps"),
        .is_forced = cli_has(call, "force"),
        .hosts_are_fenced = cli_has(call, "hosts-fenced"),
        .is_dry_run = cli_has(call, "dry-run"),
        .is_quiet = cli_has(call, "quiet"),
        .is_json = cli_has(call, "json"),
    };
    for (int i = 0; i < call->given_count; i++) {
        if (!take_value(&call->given[i], options, &why))
            return cli_refuse(call, "%s", why.bytes);
    }
    if (options->is_striped && options->path_count == 1)
        return cli_refuse(call, "--stripe needs at least two LUNs");
    if (options->path_count > 1 + FORMAT_FURTHER_LUNS_MAX)
        return cli_refuse(call, "too many LUNs (maximum: %d)", 1 + FORMAT_FURTHER_LUNS_MAX);
    for (uint32_t i = 0; i < options->path_count; i++)
        options->paths[i] = call->operands[i];
    return CLI_CONTINUE;
}

int mkfs_options_parse(int argc, char **argv, struct mkfs_options *options)
{
    struct cli_call call;
    int status = cli_parse(&program, argc, argv, &call);
    if (status != CLI_CONTINUE)
        return status;
    status = take_call(&call, options);
    cli_call_release(&call);
    return status;
}
