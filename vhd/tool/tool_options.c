// SPDX-License-Identifier: Apache-2.0
// The options of all verbs; each verb names the letters that it takes.
#include <getopt.h>
#include <stdio.h>
#include <string.h>

#include "vhd/tool/tool.h"

static const struct option long_options[] = {
    {"from", required_argument, NULL, 'o'},
    {"format", required_argument, NULL, 'f'},
    {"fixed", no_argument, NULL, 'F'},
    {"block", required_argument, NULL, 'b'},
    {"sector", required_argument, NULL, 's'},
    {"json", no_argument, NULL, 'j'},
    {"repair", no_argument, NULL, 'r'},
    {"shrink", no_argument, NULL, 'S'},
    {"relink", no_argument, NULL, 'l'},
    {"delete", no_argument, NULL, 'd'},
    {"quiet", no_argument, NULL, 'q'},
    {"help", no_argument, NULL, 'h'},
    {NULL, 0, NULL, 0},
};

static bool take_format(const char *value, enum vhd_format *format)
{
    static const enum vhd_format formats[] = {VHD_FORMAT_RAW, VHD_FORMAT_VHD, VHD_FORMAT_VHDX};
    for (size_t i = 0; i < sizeof(formats) / sizeof(formats[0]); i++)
        if (strcmp(value, tool_format_text(formats[i])) == 0) {
            *format = formats[i];
            return true;
        }
    tool_fail(0, "'%s' is no format: vhd, vhdx or raw", value);
    return false;
}

static bool take_size(const char *value, uint64_t *bytes)
{
    if (text_parse_size(value, bytes) && *bytes <= UINT32_MAX)
        return true;
    tool_fail(0, "'%s' is no size of blocks or sectors, which looks like 2M or 4096", value);
    return false;
}

static bool take(int letter, struct tool_options *options)
{
    switch (letter) {
    case 'o':
        return take_format(optarg, &options->from);
    case 'f':
        return take_format(optarg, &options->format);
    case 'b':
        return take_size(optarg, &options->block_bytes);
    case 's':
        return take_size(optarg, &options->sector_bytes);
    case 'F':
        return options->is_fixed = true;
    case 'j':
        return options->is_json = true;
    case 'r':
        return options->is_repair = true;
    case 'S':
        return options->is_shrink = true;
    case 'l':
        return options->is_relink = true;
    case 'd':
        return options->is_delete = true;
    default:
        return options->is_quiet = true;
    }
}

int tool_parse(const struct tool_verb *verb, int argc, char **argv, struct tool_options *options)
{
    int letter;
    *options = (struct tool_options){.verb = verb};
    opterr = 0;
    while ((letter = getopt_long(argc, argv, "qh", long_options, NULL)) != -1) {
        if (letter == 'h')
            return tool_usage(verb, true);
        if (letter == '?' || strchr(verb->options, letter) == NULL) {
            tool_fail(0, "%s does not know %s", verb->name, argv[optind - 1]);
            return tool_usage(verb, false);
        }
        if (!take(letter, options))
            return TOOL_EXIT_USAGE;
    }
    options->argument_count = argc - optind;
    if (options->argument_count < verb->argument_count_min ||
        options->argument_count > verb->argument_count_max)
        return tool_usage(verb, false);
    for (int i = 0; i < options->argument_count; i++)
        options->arguments[i] = argv[optind + i];
    return -1;
}
