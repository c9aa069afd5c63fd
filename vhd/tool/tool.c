// SPDX-License-Identifier: Apache-2.0
// lunvhd: makes, checks and changes VHD and VHDX images.
#include "vhd/tool/tool.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/error.h"
#include "base/escape.h"

static const struct tool_verb verbs[] = {
    {"create", "FILE SIZE", "makes an empty image", "Ffbs",
     "  --format F   vhd, vhdx or raw; without it the file's name decides\n"
     "  --fixed      the file has the disk's size from the beginning on\n"
     "  --block N    size of a block: 2M; of a VHDX 32M\n"
     "  --sector N   of a VHDX: 512 or 4096\n"
     "Examples:\n"
     "  lunvhd create disk.vhdx 100G\n"
     "  lunvhd create disk.vhd 40G --fixed\n",
     2, 2, tool_create},
    {"info", "FILE", "shows what an image is, and its parents", "fj",
     "  --format F   what FILE is: vhd, vhdx or raw\n"
     "  --json       as JSON\n"
     "Examples:\n"
     "  lunvhd info disk.vhdx\n"
     "  lunvhd info disk.vhd --json | jq .size_bytes\n",
     1, 1, tool_info},
    {"convert", "SOURCE TARGET", "copies a disk into a new image, holes stay holes", "oFfbsq",
     "  --from F     what SOURCE is: vhd, vhdx or raw; without it its name decides\n"
     "  --format F   what TARGET becomes, --fixed, --block: as for create\n"
     "  --sector N   Sector size of TARGET (default: that of SOURCE)\n"
     "  --quiet      no progress\n"
     "Examples:\n"
     "  lunvhd convert disk.raw disk.vhdx\n"
     "  lunvhd convert /dev/mapper/old disk.vhd --from raw\n",
     2, 2, tool_convert},
    {"snapshot", "FILE CHILD", "keeps FILE as it is: CHILD takes what is written from now on", "b",
     "  --block N    size of a block of CHILD: 2M\n"
     "FILE must not be written any more: CHILD would be refused.\n"
     "Examples:\n"
     "  lunvhd snapshot disk.vhdx disk-1.vhdx    and the virtual machine uses disk-1.vhdx\n",
     2, 2, tool_snapshot},
    {"check", "FILE", "looks for damage in an image's structure", "frj",
     "  --repair     puts right what can be; a block that cannot be found reads as never written\n"
     "  --format F   what FILE is: vhd or vhdx\n"
     "  --json       as JSON\n"
     "Examples:\n"
     "  lunvhd check disk.vhdx\n"
     "  lunvhd check disk.vhd --repair\n",
     1, 1, tool_check},
    {"resize", "FILE SIZE", "gives the disk another size", "oS",
     "  --shrink     also a smaller one: what stands behind its end is lost\n"
     "Examples:\n"
     "  lunvhd resize disk.vhdx 200G\n"
     "  lunvhd resize disk.vhdx +50G\n",
     2, 2, tool_resize},
    {"compact", "FILE", "gives back the room of blocks that hold only zeroes", "oq",
     "  --quiet      no progress\n"
     "Examples:\n"
     "  lunvhd compact disk.vhdx     after the guest has trimmed its file systems\n",
     1, 1, tool_compact},
    {"coalesce", "CHILD", "writes what CHILD holds into its parent", "dq",
     "  --delete     removes CHILD afterwards\n"
     "  --quiet      no progress\n"
     "Other children of that parent are refused from then on.\n"
     "Examples:\n"
     "  lunvhd coalesce disk-1.vhdx --delete    a snapshot that is not needed any more\n",
     1, 1, tool_coalesce},
    {"rebase", "CHILD PARENT", "puts CHILD over another parent; it reads the same as before", "lq",
     "  --relink     PARENT is the same disk as before, only moved, renamed or copied\n"
     "  --quiet      no progress\n"
     "Examples:\n"
     "  lunvhd rebase disk-2.vhdx disk.vhdx\n"
     "  lunvhd rebase disk-1.vhd /vm/old/disk.vhd --relink\n",
     2, 2, tool_rebase},
};

enum { VERB_COUNT = sizeof(verbs) / sizeof(verbs[0]) };

int tool_fail(int exit_code, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    fputs("lunvhd: ", stderr);
    escape_vfprintf(stderr, format, arguments);
    fputc('\n', stderr);
    va_end(arguments);
    return exit_code;
}

int tool_fail_file(const char *path, int error, const struct text *why)
{
    const char *reason = why != NULL && why->length > 0 ? why->bytes : error_text(error);
    if (error == -EBUSY)
        reason = "another program has it open: a virtual machine that runs, or lunvhd";
    if (error == -EACCES && geteuid() == 0)
        reason = vhd_opener_error_text(error);
    if (error == -ECANCELED)
        reason = "interrupted";
    return tool_fail(TOOL_EXIT_FAILURE, "%s: %s", path, reason);
}

int tool_usage(const struct tool_verb *verb, bool was_asked)
{
    FILE *out = was_asked ? stdout : stderr;
    fprintf(out, "usage: lunvhd %s %s [OPTIONS]\n%s.\n%s", verb->name, verb->arguments,
            verb->summary, verb->details);
    return was_asked ? TOOL_EXIT_OK : TOOL_EXIT_USAGE;
}

static int usage(bool was_asked)
{
    FILE *out = was_asked ? stdout : stderr;
    fputs("usage: lunvhd VERB ARGUMENTS... [OPTIONS]\n", out);
    for (unsigned i = 0; i < VERB_COUNT; i++)
        fprintf(out, "  %-9s %-14s %s\n", verbs[i].name, verbs[i].arguments, verbs[i].summary);
    fputs("lunvhd VERB --help shows options and examples. Exit codes: 0 success, 1 failure, 2 "
          "usage,\n"
          "4 something is wrong with the image, and still is (check).\n",
          out);
    return was_asked ? TOOL_EXIT_OK : TOOL_EXIT_USAGE;
}

static int run(const struct tool_verb *verb, int argc, char **argv)
{
    struct tool_options options;
    int exit_code = tool_parse(verb, argc, argv, &options);
    return exit_code >= 0 ? exit_code : verb->run(&options);
}

int main(int argc, char **argv)
{
    if (argc < 2)
        return usage(false);
    if (strcmp(argv[1], "--help") == 0 || strcmp(argv[1], "-h") == 0 ||
        strcmp(argv[1], "help") == 0)
        return usage(true);
    for (unsigned i = 0; i < VERB_COUNT; i++)
        if (strcmp(argv[1], verbs[i].name) == 0)
            return run(&verbs[i], argc - 1, argv + 1);
    escape_fprintf(stderr, "lunvhd: unknown verb '%s'\n", argv[1]);
    return usage(false);
}
