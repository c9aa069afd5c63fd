// SPDX-License-Identifier: Apache-2.0
// lunfs: looks at a lunfs volume, mounted or not, and tells the cluster what only people know.
#include "fs/tool/tool.h"

#include <json-c/json.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/escape.h"

static const struct tool_verb verbs[] = {
    {"info", "MOUNT|DEVICE [--json]", "shows the volume and the state of its mount",
     "  lunfs info /vm\n"
     "  lunfs info /dev/mapper/lun0 --json\n",
     tool_info},
    {"nodes", "MOUNT|DEVICE [--json]", "shows the nodes, and why the cluster waits",
     "  lunfs nodes /vm\n"
     "  lunfs nodes UUID=0b9c2d4e-...\n",
     tool_nodes},
    {"locks", "MOUNT [--all] [--waiters] [--json]",
     "shows who has which file open or locked, and who waits",
     "  lunfs locks /vm\n"
     "  lunfs locks /vm --all        also rights that are merely kept\n"
     "  lunfs locks /vm --waiters    who waits for whom on this node, and since when\n",
     tool_locks},
    {"df", "MOUNT|DEVICE [--all] [--json]", "shows free space",
     "  lunfs df /vm\n"
     "  lunfs df /vm --all           also what thin files may come to take\n"
     "  lunfs df /dev/mapper/lun0\n",
     tool_df},
    {"stat", "FILE [OFFSET] [--json]", "shows a file and where its data stands on the LUN",
     "  lunfs stat /vm/guest1.img\n", tool_stat},
    {"allocate", "FILE SIZE [--zeroed]", "makes a file that has space for all of its bytes",
     "  lunfs allocate /vm/disk.img 40G\n"
     "  lunfs allocate /vm/database.img 40G --zeroed    first writes as fast as any\n",
     tool_allocate},
    {"clone", "FILE|DIRECTORY NEW [--timeout SECONDS]",
     "makes a new file that shares the blocks of another one, or a directory of such files",
     "  lunfs clone /vm/template.img /vm/guest1.img\n"
     "  lunfs clone /vm/templates /vm/guests     all files as of one moment\n",
     tool_clone},
    {"snapshot", "create|list|revert|delete DIRECTORY|FILE [NAME] [--force] [--timeout SECONDS]",
     "keeps the files of a directory, or one file, as they are at one moment",
     "  lunfs snapshot create /vm/guest1 before-update    without a name: the time\n"
     "  lunfs snapshot list /vm/guest1\n"
     "  lunfs snapshot revert /vm/guest1 before-update    shut the guest down first\n"
     "  lunfs snapshot delete /vm/guest1 before-update\n",
     tool_snapshot},
    {"du", "FILE|DIRECTORY... [--json]",
     "shows what files take for themselves, and what they share", "  lunfs du /vm/guests\n",
     tool_du},
    {"fence", "[confirm|test] NODE [MOUNT] [--yes]",
     "puts a node out of the cluster; confirm: vouches that it is down",
     "  lunfs fence n2\n"
     "  lunfs fence test n2          fence n2 and check that its writes stop\n"
     "  lunfs fence confirm n2       after its power was cut by hand\n",
     tool_fence},
    {"restart", "MOUNT [--force]", "replaces the daemon with the installed one while VMs run",
     "  lunfs restart /vm            after an upgrade, on one node after the other\n"
     "  lunfs restart /vm --force    even if open files would return EIO afterwards\n",
     tool_restart},
    {"freeze", "MOUNT [--timeout SECONDS]",
     "holds the volume still on all nodes, for a copy of the LUN",
     "  lunfs freeze /vm && make-the-copy && lunfs thaw /vm\n"
     "  lunfs freeze /vm --timeout 300    thaws by itself after five minutes, not one\n",
     tool_freeze},
    {"thaw", "MOUNT", "ends a freeze; fails if the freeze had not lasted until then",
     "  lunfs thaw /vm\n", tool_thaw},
    {"image", "DEVICE FILE [--scramble]", "saves the metadata, and no data, for a bug report",
     "  lunfs image /dev/mapper/lun0 /tmp/lun0.image\n"
     "  lunfs image /dev/mapper/lun0 /tmp/lun0.image --scramble    without names, too\n",
     tool_image},
    {"dump", "DEVICE BLOCK [--json]", "prints a block of metadata as named fields",
     "  lunfs dump /dev/mapper/lun0 superblock\n"
     "  lunfs dump /dev/mapper/lun0 slot:3 --json     or mailbox:3, state:3, quota:3, ledger:3,\n"
     "                                                journal:3\n"
     "  lunfs dump /dev/mapper/lun0 group:0           or claim, map, root\n"
     "  lunfs dump /dev/mapper/lun0 8241              any block, by its number\n",
     tool_dump},
    {"scrub", "MOUNT [--rate MIB] [--json]", "checks all metadata of a volume in use",
     "  lunfs scrub /vm\n"
     "  lunfs scrub /vm --rate 5     reads at most 5 MiB a second; 0: as fast as it goes\n",
     tool_scrub},
    {"quota", "report|show|set|on|off MOUNT [OPTIONS]",
     "shows and sets what users, groups and projects may use",
     "  lunfs quota on /vm                       counts all files once; changes wait meanwhile\n"
     "  lunfs quota report /vm                   or --users, --groups, --projects; --json\n"
     "  lunfs quota show /vm --user alice        without an owner: whether quotas are on\n"
     "  lunfs quota set /vm --project 7 --hard 500G --soft 450G --grace 3d\n"
     "  lunfs quota set /vm --group kvm --inodes-hard 10000 --inodes-soft none\n"
     "  lunfs quota off /vm                      limits are kept\n",
     tool_quota},
    {"export", "create|resize|offer|resolve|delete|list FILE|MOUNT [OPTIONS]",
     "serves a file as a virtual machine's disk, without the mount in between",
     "  lunfs export create /vm/guest1.img        prints the socket for vhost-user-blk\n"
     "  lunfs export create /vm/guest1.img --socket /run/guest1.sock --queues 4 --read-only\n"
     "  lunfs export create /vm/guest1.img --owner qemu:kvm --mode 0660    of the socket\n"
     "  lunfs export create /vm/guest1.img --force    although another node's machine had it\n"
     "  lunfs export create /vm/guest1.img --iops 5000 --bandwidth 200M\n"
     "  lunfs export create /vm/guest1.img --no-space fail    or wait, the default\n"
     "  lunfs export create --device /dev/disk/by-id/wwn-0x6001 /vm    a LUN of its own\n"
     "  lunfs export resize /vm/guest1.img --size 80G    the guest sees it at once\n"
     "  lunfs export offer /vm/guest1.img --generation 5    its machine moves; and over there:\n"
     "  lunfs export create /vm/guest1.img --generation 5 --ticket 4711\n"
     "  lunfs export list /vm                     or --json\n"
     "  lunfs export delete /vm/guest1.img        whoever uses the disk loses it\n"
     "  lunfs export delete /vm --socket /run/guest1.sock    of a file that was removed\n",
     tool_export},
    {"label", "MOUNT|DEVICE [TEXT]", "shows the label of a volume, or changes it",
     "  lunfs label /vm\n"
     "  lunfs label /vm production    also while it is mounted, on all nodes\n"
     "  lunfs label /dev/mapper/lun0 \"\"    takes it away\n",
     tool_label},
    {"grow", "MOUNT|DEVICE", "lets the volume take all of a LUN that has become larger",
     "  lunfs grow /vm               while it is mounted, on all nodes\n"
     "  lunfs grow /dev/mapper/lun0\n",
     tool_grow},
    {"device", "list|add|remove|cancel MOUNT|DEVICE [LUN [NEWLUN]]",
     "shows the LUNs of a volume, gives it one more, or takes one away",
     "  lunfs device list /vm                    or --json\n"
     "  lunfs device add /vm /dev/mapper/lun1    while it is mounted, on all nodes\n"
     "  lunfs device add /vm /dev/mapper/lun1 --force    although something stands on it\n"
     "  lunfs device add /dev/mapper/lun0 /dev/mapper/lun1\n"
     "  lunfs device remove /vm /dev/mapper/lun1    its data moves to the others\n"
     "  lunfs device remove /vm /dev/mapper/lun1 /dev/mapper/lun2   lun2 takes its place\n"
     "  lunfs device cancel /vm                  ends a removal\n",
     tool_device},
    {"slots", "add COUNT MOUNT", "lets more nodes mount the volume at once",
     "  lunfs slots add 4 /vm        while it is mounted, on all nodes\n", tool_slots},
    {"superblocks", "add MOUNT|DEVICE", "Spread copies of the superblock over the volume",
     "  lunfs superblocks add /vm    also while it is mounted; older nodes can still use it\n",
     tool_superblocks},
    {"trim", "MOUNT", "gives free space back to a thin LUN",
     "  lunfs trim /vm               all of it; what is freed from now on goes back by itself\n",
     tool_trim},
    {"defrag", "FILE", "joins the pieces of a file while it is in use",
     "  lunfs defrag /vm/guest1.img  may be ended with Ctrl-C, and begun again\n", tool_defrag},
    {"uuid", "DEVICE [--new]", "shows the UUID of a volume; --new: gives it another one",
     "  lunfs uuid /dev/mapper/lun0\n"
     "  lunfs uuid --new /dev/mapper/lun0-snapshot    for a copy beside its original\n",
     tool_uuid},
    {"unreserve", "DEVICE [--yes]", "takes the reservation off a LUN, for other hosts",
     "  lunfs unreserve /dev/mapper/lun0     before another host formats or checks it\n",
     tool_unreserve},
    {"protect", "DEVICE", "marks a LUN as occupied for mkfs, pvcreate and partitioners",
     "  lunfs protect /dev/mapper/san1  for a LUN that an older mkfs.lunfs formatted\n",
     tool_protect},
    {"probe", "DEVICE [--udev]", "tells whether a device holds a lunfs volume",
     "  lunfs probe /dev/sdb\n"
     "  lunfs probe /dev/sdb --udev  as properties for udev\n",
     tool_probe},
};

enum { VERB_COUNT = sizeof(verbs) / sizeof(verbs[0]) };

int tool_fail(int exit_code, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    fputs("lunfs: ", stderr);
    escape_vfprintf(stderr, format, arguments);
    fputc('\n', stderr);
    va_end(arguments);
    return exit_code;
}

int tool_usage(const struct tool_verb *verb, bool was_asked)
{
    FILE *out = was_asked ? stdout : stderr;
    fprintf(out, "usage: lunfs %s %s\n%s.\nExamples:\n%s", verb->name, verb->arguments,
            verb->summary, verb->examples);
    return was_asked ? TOOL_EXIT_OK : TOOL_EXIT_USAGE;
}

static int usage(bool was_asked)
{
    FILE *out = was_asked ? stdout : stderr;
    fputs("usage: lunfs VERB ARGUMENTS...\n", out);
    for (unsigned i = 0; i < VERB_COUNT; i++)
        fprintf(out, "  %-9s %-32s %s\n", verbs[i].name, verbs[i].arguments, verbs[i].summary);
    fputs("lunfs VERB --help shows examples. Exit codes: 0 success, 1 failure, 2 usage,\n"
          "3 no lunfs volume there (probe), 4 damage was found (scrub).\n",
          out);
    return was_asked ? TOOL_EXIT_OK : TOOL_EXIT_USAGE;
}

int main(int argc, char **argv)
{
    if (argc < 2)
        return usage(false);
    if (strcmp(argv[1], "--help") == 0 || strcmp(argv[1], "-h") == 0 ||
        strcmp(argv[1], "help") == 0)
        return usage(true);
    for (unsigned i = 0; i < VERB_COUNT; i++) {
        if (strcmp(argv[1], verbs[i].name) == 0)
            return verbs[i].run(&verbs[i], argc - 1, argv + 1);
    }
    escape_fprintf(stderr, "lunfs: unknown verb '%s'\n", argv[1]);
    return usage(false);
}
