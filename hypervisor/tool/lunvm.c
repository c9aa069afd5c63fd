// SPDX-License-Identifier: Apache-2.0
// lunvm: virtual machines on KVM.
#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "hypervisor/tool/tool.h"

#define MACHINE_SETTINGS                                                                           \
    "  --kernel FILE    a bzImage, as /boot/vmlinuz is, or a vmlinux; without it the machine\n"    \
    "                   starts from its first disk\n"                                              \
    "  --firmware FILE  what starts from a disk: " BOOT_FIRMWARE "\n"                              \
    "  --initrd FILE    what the kernel unpacks as its first root\n"                               \
    "  --append TEXT    the kernel's command line: console=ttyS0\n"                                \
    "  --memory SIZE    64M to 1T: 512M\n"                                                         \
    "  --memory-max SIZE  what it may get while it runs: no more than it has\n"                    \
    "  --pages 4k|ksm|thp|hugetlb  of the host, for its memory: thp\n"                             \
    "  --vcpus N        processors, 1 to 64: 1\n"                                                  \
    "  --vsock CID      sockets between the guest, which has that number, and the host\n"

#define MACHINE_CARD                                                                               \
    "  --net TAP[,MAC]  a network card on a tap device of the host; up to 8 times. `user` in\n"    \
    "                   the place of TAP needs no privileges: passt connects it\n"

#define MACHINE_POLICY                                                                             \
    "  --reserve SIZE   of its memory, that it always has; a node without it refuses it: none\n"   \
    "  --limit SIZE     of its memory, that `lunvm balance` lets it keep: all\n"                   \
    "  --shares N       its weight when memory is short: one for each MiB\n"                       \
    "  --on-disk-loss pause|run|stop\n"                                                            \
    "                   what it does while a disk is not served, or has no space: pause\n"

#define MACHINE_PARTS                                                                              \
    MACHINE_CARD                                                                                   \
    "  --disk SIZE      a thin disk of that size, or a file that is there: up to 16 times\n"

#define IMPORTING                                                                                  \
    "  --from FORMAT    Format of the images: raw, vhd, vhdx, qcow2, vmdk, vdi or qed\n"           \
    "                   (default: by name, checked against the content)\n"                         \
    "  --allow-dir DIR  Let images use parents, backing files and extents beneath DIR\n"           \
    "                   (default: only in the image's own directory)\n"

#define COPYING                                                                                    \
    "  --downtime MS    the guest is stopped when the rest of its memory takes so long: 20\n"      \
    "  --bandwidth SIZE bytes a second while it runs: no limit\n"                                  \
    "  --compress       by zstd\n"                                                                 \
    "  --json           how far it is as events, a line each\n"

#define READING                                                                                    \
    "  --eager          all of its memory is read before it goes on, and not meanwhile\n"          \
    "  --bandwidth SIZE bytes a second of what the guest does not wait for: no limit\n"

#define MOVING                                                                                     \
    COPYING                                                                                        \
    "  --streams N      connections, with a processor each at both ends: 1\n"                      \
    "  --quick          its memory goes through the volume, and not over the network\n"            \
    "  --if-busy cancel|force|lun\n"                                                               \
    "                   if it writes faster than that is copied, although it is slowed down: it\n" \
    "                   stays; stands still for longer; or the volume is tried first: cancel\n"

static const struct tool_verb verbs[] = {
    {"create", "NEW", "makes a machine: all that it is stands in its directory",
     "kiFamxPcsdNlRLSgGWJ",
     MACHINE_SETTINGS MACHINE_PARTS
     "  --image FILE     its first disk is a copy of this one, of any format that `import` "
     "takes\n" IMPORTING MACHINE_POLICY "Examples:\n"
     "  lunvm create web --kernel /boot/vmlinuz-6.1.0-28-cloud-amd64 --disk 40G --net tap0\n"
     "  lunvm create test --image debian-12-nocloud-amd64.qcow2\n",
     tool_create},
    {"import", "DISK...", "makes a machine of disks that another hypervisor had",
     "kiFamxPcsdNlRLSGWJ",
     MACHINE_SETTINGS MACHINE_CARD IMPORTING MACHINE_POLICY
     "Up to 16 disks. Each becomes one file in the VM's directory, a clone if it is on the "
     "volume.\n"
     "Chains are merged; qcow2, VMDK, VDI and QED become raw. The VM is named after the first,\n"
     "or: lunvm import NEW --disk FILE --disk FILE ...\n"
     "Examples:\n"
     "  lunvm import /vm/from-hyper-v/web.vhdx --memory 4G --net tap0\n",
     tool_import},
    {"start", "NAME", "starts a machine in the background; it runs on one node at a time", "fJ",
     "  --force          although it is saved: that state is lost\n"
     "Examples:\n"
     "  lunvm start web && lunvm console web\n",
     tool_start},
    {"stop", "NAME", "presses a machine's power button, and waits until it is off", "fJ",
     "  --force          cuts its power instead\n"
     "Examples:\n"
     "  lunvm stop web\n",
     tool_stop},
    {"pause", "NAME", "keeps a machine's processors from running, until `lunvm resume`", "J",
     "Examples:\n"
     "  lunvm pause web\n",
     tool_pause},
    {"resume", "NAME", "lets a paused machine go on", "J",
     "Examples:\n"
     "  lunvm resume web\n",
     tool_resume},
    {"reset", "NAME", "presses a machine's reset button: it begins again, whatever it does", "J",
     "Examples:\n"
     "  lunvm reset web\n",
     tool_reset},
    {"migrate", "NAME NODE", "moves a machine to another node while it runs", "DBzjqIT",
     MOVING "`lunvm listen` runs there. Ctrl-C cancels it: the machine goes on where it was.\n"
            "Examples:\n"
            "  lunvm migrate web n2\n",
     tool_move},
    {"move", "NAME NODE", "is another name for `lunvm migrate`", "DBzjqIT",
     MOVING "Examples:\n"
            "  lunvm move web n2 --quick\n",
     tool_move},
    {"drain", "[DIRECTORY] NODE", "moves the machines that `lunvm list` shows off a node",
     "DBzjqIT",
     MOVING "Examples:\n"
            "  lunvm drain n1 --if-busy force\n",
     tool_drain},
    {"listen", "", "takes machines that move to this node, until it is ended", "",
     "Those that have come go on without it.\n"
     "Examples:\n"
     "  systemctl enable --now lunvm-listen\n",
     tool_listen},
    {"save", "NAME", "writes all of a running machine to the volume, and ends it", "DBzj",
     COPYING "Nobody can write to its disks until it is restored or started.\n"
             "Examples:\n"
             "  lunvm save web\n",
     tool_move},
    {"restore", "NAME", "lets a saved machine go on, on this node", "EBJ",
     READING "Examples:\n"
             "  lunvm restore web\n",
     tool_restore},
    {"cancel", "NAME", "keeps a machine that moves, or is being saved, where it is", "J",
     "Examples:\n"
     "  lunvm cancel web\n",
     tool_cancel},
    {"move-storage", "NAME TARGET", "moves a machine's disks to a directory, also while it runs",
     "dofAJ",
     "  --disk FILE      only this one; up to 16 times\n"
     "  --format raw|vhd|vhdx  what they become: what they are\n"
     "  --force          although the guest writes so fast that it would wait long at the end\n"
     "  --abandon        removes what the same command has left when it was cut off\n"
     "Examples:\n"
     "  lunvm move-storage web /fast/web\n"
     "  lunvm move-storage web /vm/vms/web --disk disk1.vhd --format raw\n",
     tool_move_storage},
    {"snapshot create", "NAME SNAPSHOT", "keeps all disks of a machine as of one moment", "MDBzJ",
     "  --memory         and its memory: a revert lets it go on from there. As for `lunvm save`:\n"
     "  --downtime MS, --bandwidth SIZE, --compress\n"
     "Without it the guest's file systems are frozen for that moment, if its agent answers.\n"
     "Examples:\n"
     "  lunvm snapshot create web before-update --memory\n",
     tool_snapshot_create},
    {"snapshot list", "NAME", "shows a machine's snapshots", "j",
     "  --json           as JSON\n"
     "Examples:\n"
     "  lunvm snapshot list web\n",
     tool_snapshot_list},
    {"snapshot revert", "NAME SNAPSHOT", "takes a machine that is off back to a snapshot", "EBJ",
     READING
     "What it has written since is lost. If the snapshot has memory the machine goes on, here.\n"
     "Examples:\n"
     "  lunvm stop web --force && lunvm snapshot revert web before-update\n",
     tool_snapshot_revert},
    {"snapshot delete", "NAME SNAPSHOT", "removes a snapshot; no other one needs it", "J",
     "Examples:\n"
     "  lunvm snapshot delete web before-update\n",
     tool_snapshot_delete},
    {"backup", "NAME SNAPSHOT", "writes a snapshot's files to standard output", "e",
     "  --since SNAPSHOT only what has changed since that one; nothing else is read\n"
     "Examples:\n"
     "  lunvm backup web tuesday --since monday | ssh vault lunvm unpack /backup/web\n",
     tool_backup},
    {"unpack", "NEW", "makes a machine of a backup on standard input", "J",
     "One that was made with --since goes into the directory that has the earlier one.\n"
     "Examples:\n"
     "  lunvm unpack web < monday && lunvm unpack web < tuesday\n",
     tool_unpack},
    {"balance", "", "divides this node's memory among its machines, until it is ended", "O",
     "  --pool SIZE      what they have together: nine tenths of the host's\n"
     "Examples:\n"
     "  systemctl enable --now lunvm-balance\n",
     tool_balance},
    {"console", "NAME", "connects this terminal with a machine's serial port; Ctrl-] leaves", "",
     "Examples:\n"
     "  lunvm console web\n",
     tool_console},
    {"list", "[DIRECTORY]", "shows the machines of all volumes, or of a directory, on all nodes",
     "jr",
     "  --no-rates       at once, without a second's look at their processor time and their disks\n"
     "  --json           as JSON\n"
     "Examples:\n"
     "  lunvm list\n",
     tool_list},
    {"show", "NAME", "shows what a machine is, and who runs it", "j",
     "  --json           as JSON\n"
     "Examples:\n"
     "  lunvm show web\n",
     tool_show},
    {"set", "NAME", "changes a machine that is off", "kiFamxPcslRLSJ",
     MACHINE_SETTINGS MACHINE_POLICY "Examples:\n"
                                     "  lunvm set web --memory 4G --vcpus 4\n",
     tool_set},
    {"attach", "NAME", "gives disks and network cards to a machine, also while it runs", "dNJ",
     MACHINE_PARTS "Examples:\n"
                   "  lunvm attach web --disk 100G\n"
                   "  lunvm attach web --net tap1\n",
     tool_attach},
    {"detach", "NAME", "takes disks and network cards from a machine, also while it runs", "dNfJ",
     "  --disk FILE      one of its disks; the file stays where it is\n"
     "  --net TAP        or the card's address\n"
     "  --force          does not ask the guest of a running machine to let go of them first\n"
     "A running guest is asked, and has 30 seconds; what it still has mounted then is lost to it:\n"
     "unmount first.\n"
     "Examples:\n"
     "  lunvm detach web --disk disk1.raw\n",
     tool_detach},
    {"resize", "NAME DISK SIZE", "makes a machine's disk larger, also while it runs", "J",
     "VHD and VHDX disks grow while the machine is off. The guest's partitions and file systems\n"
     "are its own affair.\n"
     "Examples:\n"
     "  lunvm resize web disk0.raw 80G\n",
     tool_resize},
    {"edit", "NAME", "opens a machine's description in your editor (VISUAL, EDITOR, vi)", "J",
     "Examples:\n"
     "  lunvm edit web\n",
     tool_edit},
    {"define", "NEW FILE", "gives a machine the description that stands in a file", "J",
     "The file says what `lunvm edit` shows. Files are named from the directory, which is made if\n"
     "it is not there.\n"
     "Examples:\n"
     "  lunvm define web web.json\n",
     tool_define},
    {"clone", "NAME NEW", "makes a machine whose disks share their blocks with another's", "KJ",
     "  --linked         of a saved machine: the clone is saved, too, and when it is restored "
     "shares\n"
     "                   what it does not change of its memory with the others. It has no cards\n"
     "Else it may run meanwhile: the clone begins as if the power had failed at that moment.\n"
     "Examples:\n"
     "  lunvm clone template web\n"
     "  lunvm clone template test1 --linked && lunvm restore test1\n",
     tool_clone},
    {"freeze", "NAME", "has the guest's file systems written out, and held as they are", "J",
     "QEMU's agent does it, which runs in the guest (package qemu-guest-agent). What is cloned\n"
     "meanwhile needs no repair.\n"
     "Examples:\n"
     "  lunvm freeze web && lunvm clone web copy; lunvm thaw web\n",
     tool_freeze},
    {"thaw", "NAME", "lets the guest's file systems go on", "J",
     "Examples:\n"
     "  lunvm thaw web\n",
     tool_thaw},
    {"addresses", "NAME", "shows the guest's network addresses, as its agent knows them", "j",
     "  --json           as JSON\n"
     "Examples:\n"
     "  lunvm addresses web\n",
     tool_addresses},
    {"delete", "NAME", "removes a machine that is off, with all that stands in its directory", "J",
     "Examples:\n"
     "  lunvm delete web\n",
     tool_delete},
    {"run", "", "runs a machine of no directory, its serial port is this terminal",
     "kiFamxPcsdNpnu",
     MACHINE_SETTINGS MACHINE_CARD
     "  --disk SOCKET    a disk that `lunfs export` or another back end of vhost-user-blk serves\n"
     "                   there; up to 16 times: vda, vdb ...\n"
     "  --port NAME,SOCKET  /dev/virtio-ports/NAME in the guest is a socket here; up to 3 times\n"
     "  --no-reset       a guest that resets ends the machine\n"
     "  --unconfined     the machine's process keeps its rights and may make any system call\n"
     "On a terminal Ctrl-] ends the machine, as if its power failed; all other keys are the\n"
     "guest's.\n"
     "Examples:\n"
     "  lunvm run --kernel /boot/vmlinuz-$(uname -r) --initrd /boot/initrd.img-$(uname -r)\n",
     tool_run},
};

enum { VERBS = sizeof(verbs) / sizeof(verbs[0]) };

static void show_verbs(FILE *out)
{
    fputs("usage: lunvm VERB [ARGUMENT...]\n\n", out);
    for (size_t i = 0; i < VERBS; i++)
        fprintf(out, "  %-15s %-19s %s\n", verbs[i].name, verbs[i].arguments, verbs[i].summary);
    fputs("\nNAME and NEW are machines: vms/NAME on a volume, or the path of any directory there.\n"
          "`lunvm VERB --help` says more.\n"
          "Exit status: 0 done, 1 it could not be done, 2 a mistake in the command.\n",
          out);
}

int main(int argc, char **argv)
{
    TEXT(two_words, 40);
    if (argc > 2)
        text_add(&two_words, "%s %s", argv[1], argv[2]);
    for (size_t i = 0; i < VERBS && argc > 1; i++) {
        if (strcmp(two_words.bytes, verbs[i].name) == 0)
            return tool_outcome_end(verbs[i].run(&verbs[i], argc - 2, argv + 2));
        if (strcmp(argv[1], verbs[i].name) == 0)
            return tool_outcome_end(verbs[i].run(&verbs[i], argc - 1, argv + 1));
    }
    bool is_asked = argc == 2 && strcmp(argv[1], "--help") == 0;
    show_verbs(is_asked ? stdout : stderr);
    return is_asked ? TOOL_EXIT_OK : TOOL_EXIT_USAGE;
}
