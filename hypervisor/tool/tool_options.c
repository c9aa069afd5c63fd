// SPDX-License-Identifier: Apache-2.0
#include <getopt.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "base/text.h"
#include "hypervisor/devices/vhost/vhost_vsock.h"
#include "hypervisor/moving/departure.h"
#include "hypervisor/moving/streams.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/vm/vm.h"

// --- one option: 0, or TOOL_EXIT_USAGE -----------------------------------------------------------

static int take_memory(struct machine_options *machine, const char *value)
{
    if (!text_parse_size(value, &machine->memory_bytes) ||
        !machine_can_have_memory(machine->memory_bytes))
        return tool_refuse(value, "memory is 64M to 1T, in steps of 2M");
    return 0;
}

static int take_memory_max(struct machine_options *machine, const char *value)
{
    if (!text_parse_size(value, &machine->memory_max_bytes) ||
        !machine_can_have_memory(machine->memory_max_bytes))
        return tool_refuse(value, "a machine may get 64M to 1T of memory, in steps of 2M");
    return 0;
}

static int take_vcpus(struct machine_options *machine, const char *value)
{
    char *end;
    unsigned long count = strtoul(value, &end, 10);
    if (*value == '\0' || *end != '\0' || count < 1 || count > MACHINE_VCPUS_MAX)
        return tool_refuse(value, "a machine has 1 to 64 processors");
    machine->vcpu_count = (unsigned)count;
    return 0;
}

static int take_loss(struct tool_options *options, const char *value)
{
    enum vm_loss loss;
    if (!vm_loss_parse(value, &loss))
        return tool_refuse(value, "a machine that loses a disk can pause, run or stop");
    options->on_disk_loss = (int)loss;
    return 0;
}

static int take_disk(struct tool_options *options, const char *value)
{
    if (options->disk_count == MACHINE_DISKS_MAX)
        return tool_refuse(value, "a machine has 16 disks at most");
    options->disks[options->disk_count++] = value;
    return 0;
}

// Locally administered, of one card.
bool tool_choose_mac(uint8_t mac[CARD_MAC_BYTES])
{
    bool is_chosen = getrandom(mac, CARD_MAC_BYTES, 0) == CARD_MAC_BYTES;
    mac[0] = (uint8_t)((mac[0] & 0xfc) | 2);
    return is_chosen;
}

static int take_card(struct machine_options *machine, char *value)
{
    char *mac = strchr(value, ',');
    if (machine->card_count == MACHINE_CARDS_MAX)
        return tool_refuse(value, "a machine has 8 network cards at most");
    struct card_options *card = &machine->cards[machine->card_count++];
    card->tap = value;
    if (mac == NULL)
        return tool_choose_mac(card->mac) ? 0
                                          : tool_refuse(value, "the host has no random numbers");
    *mac = '\0';
    return card_parse_mac(mac + 1, card->mac)
               ? 0
               : tool_refuse(mac + 1, "is no address of a card: 02:12:34:56:78:9a is one");
}

static int take_vsock(struct machine_options *machine, const char *value)
{
    char *end;
    unsigned long long cid = strtoull(value, &end, 10);
    if (*value == '\0' || *end != '\0' || cid < VHOST_VSOCK_CID_MIN || cid > VHOST_VSOCK_CID_MAX)
        return tool_refuse(value, "a guest's sockets have a number from 3 to 4294967294");
    machine->vsock_cid = (uint32_t)cid;
    return 0;
}

static int take_port(struct machine_options *machine, char *value)
{
    enum { NAME_BYTES_MAX = 100 };
    char *path = strchr(value, ',');
    unsigned count = 0;
    while (count < VIRTIO_CONSOLE_PORTS_MAX && machine->ports[count].name != NULL)
        count++;
    if (count == VIRTIO_CONSOLE_PORTS_MAX)
        return tool_refuse(value, "a machine has 3 ports at most");
    if (path == NULL || path == value || path[1] == '\0' || path - value > NAME_BYTES_MAX)
        return tool_refuse(value, "is no port: NAME,SOCKET is one");
    *path = '\0';
    machine->ports[count] = (struct virtio_console_options){value, path + 1};
    return 0;
}

static int take_of_overcommit(struct tool_options *options, int letter, const char *value)
{
    struct vm_memory *memory = &options->memory;
    uint64_t *bytes = letter == 'R' ? &memory->reserved_bytes : &memory->limit_bytes;
    if (letter == 'S')
        return text_parse_size(value, &memory->shares) && memory->shares <= VM_SHARES_MAX
                   ? 0
                   : tool_refuse(value, "shares are 1 to 1048576, or 0 for one each MiB");
    if (letter == 'O')
        return text_parse_size(value, &options->pool_bytes)
                   ? 0
                   : tool_refuse(value, "a pool is a size, like 60G");
    return text_parse_size(value, bytes) && (*bytes == 0 || machine_can_have_memory(*bytes))
               ? 0
               : tool_refuse(value, "that is 64M to 1T, in steps of 2M, or 0 for none");
}

static int take_from(struct tool_options *options, const char *value)
{
    static const char *const formats[] = {"raw", "vhd", "vhdx", "qcow2", "vmdk", "vdi", "qed"};
    options->from = value;
    for (size_t i = 0; i < sizeof(formats) / sizeof(formats[0]); i++) {
        if (strcmp(value, formats[i]) == 0)
            return 0;
    }
    return tool_refuse(value, "unknown format; use raw, vhd, vhdx, qcow2, vmdk, vdi or qed");
}

static int take_of_copy(struct tool_options *options, int letter, const char *value)
{
    enum departure_busy ignored;
    char *end;
    switch (letter) {
    case 'D':
        options->downtime_ms = strtoull(value, &end, 10);
        return *value >= '1' && *end == '\0'
                   ? 0
                   : tool_refuse(value, "a downtime is a number of milliseconds");
    case 'B':
        return text_parse_size(value, &options->bytes_per_s) && options->bytes_per_s >= 1 << 20
                   ? 0
                   : tool_refuse(value, "a bandwidth is bytes a second, 1M or more");
    case 'T':
        options->stream_count = strtoull(value, &end, 10);
        return *end == '\0' && options->stream_count >= 1 && options->stream_count <= STREAMS_MAX
                   ? 0
                   : tool_refuse(value, "a move has 1 to 8 streams");
    case 'I':
        options->if_busy = value;
        return departure_parse_busy(value, &ignored)
                   ? 0
                   : tool_refuse(value, "--if-busy is cancel, force or lun");
    case 'J':
        tool_outcome_keep();
        return 0;
    case 'g':
        options->image = value;
        return 0;
    case 'G':
        return take_from(options, value);
    case 'W':
        options->allowed = value;
        return 0;
    case 'e':
        options->since = value;
        return 0;
    case 'o':
        options->format = value;
        return strcmp(value, "raw") == 0 || strcmp(value, "vhd") == 0 || strcmp(value, "vhdx") == 0
                   ? 0
                   : tool_refuse(value, "a format is raw, vhd or vhdx");
    case 'z': // that they are given is all
    case 'q':
    case 'E':
    case 'K':
    case 'M':
    case 'A':
        return 0;
    default: // getopt has said what is wrong
        return TOOL_EXIT_USAGE;
    }
}

static int take(struct tool_options *options, int letter, char *value)
{
    switch (letter) {
    case 'k':
        options->machine.boot.kernel = value;
        return 0;
    case 'i':
        options->machine.boot.initrd = value;
        return 0;
    case 'F':
        options->machine.boot.firmware = value;
        return 0;
    case 'a':
        options->machine.boot.command_line = value;
        return 0;
    case 'm':
        return take_memory(&options->machine, value);
    case 'x':
        return take_memory_max(&options->machine, value);
    case 'P':
        return guest_pages_parse(value, &options->machine.pages)
                   ? 0
                   : tool_refuse(value, "pages are 4k, ksm, thp or hugetlb");
    case 'c':
        return take_vcpus(&options->machine, value);
    case 'd':
        return take_disk(options, value);
    case 'N':
        return take_card(&options->machine, value);
    case 's':
        return take_vsock(&options->machine, value);
    case 'p':
        return take_port(&options->machine, value);
    case 'n':
        options->resets = false;
        return 0;
    case 'u':
        options->machine.is_unconfined = true;
        return 0;
    case 'f':
        options->is_forced = true;
        return 0;
    case 'l':
        return take_loss(options, value);
    case 'j':
        options->json = true;
        return 0;
    case 'r':
        options->has_rates = false;
        return 0;
    default:
        return strchr("RLSO", letter) != NULL ? take_of_overcommit(options, letter, value)
                                              : take_of_copy(options, letter, value);
    }
}

// --- all of them ---------------------------------------------------------------------------------

static void show_help(const struct tool_verb *verb, FILE *out)
{
    fprintf(out, "usage: lunvm %s%s%s%s\nIt %s.\n\n%s%s", verb->name,
            *verb->arguments != '\0' ? " " : "", verb->arguments,
            *verb->letters != '\0' ? " [OPTION...]" : "", verb->summary,
            strchr(verb->letters, 'J') != NULL ? "  --json           how it went, as one object\n"
                                               : "",
            verb->help);
}

static const struct option options_known[] = {
    // what starts
    {"kernel", required_argument, NULL, 'k'},
    {"firmware", required_argument, NULL, 'F'},
    {"initrd", required_argument, NULL, 'i'},
    {"append", required_argument, NULL, 'a'},
    {"image", required_argument, NULL, 'g'},
    {"from", required_argument, NULL, 'G'},
    {"allow-dir", required_argument, NULL, 'W'},
    // what it has
    {"memory", required_argument, NULL, 'm'},
    {"memory-max", required_argument, NULL, 'x'},
    {"pages", required_argument, NULL, 'P'},
    {"vcpus", required_argument, NULL, 'c'},
    {"disk", required_argument, NULL, 'd'},
    {"net", required_argument, NULL, 'N'},
    {"port", required_argument, NULL, 'p'},
    {"vsock", required_argument, NULL, 's'},
    // when memory is short
    {"reserve", required_argument, NULL, 'R'},
    {"limit", required_argument, NULL, 'L'},
    {"shares", required_argument, NULL, 'S'},
    {"pool", required_argument, NULL, 'O'},
    // what is copied
    {"memory", no_argument, NULL, 'M'},
    {"since", required_argument, NULL, 'e'},
    {"format", required_argument, NULL, 'o'},
    {"abandon", no_argument, NULL, 'A'},
    {"linked", no_argument, NULL, 'K'},
    // how it moves
    {"streams", required_argument, NULL, 'T'},
    {"eager", no_argument, NULL, 'E'},
    {"downtime", required_argument, NULL, 'D'},
    {"bandwidth", required_argument, NULL, 'B'},
    {"if-busy", required_argument, NULL, 'I'},
    {"compress", no_argument, NULL, 'z'},
    {"quick", no_argument, NULL, 'q'},
    // what is done
    {"no-reset", no_argument, NULL, 'n'},
    {"unconfined", no_argument, NULL, 'u'},
    {"force", no_argument, NULL, 'f'},
    {"on-disk-loss", required_argument, NULL, 'l'},
    {"json", no_argument, NULL, 'j'},
    {"json", no_argument, NULL, 'J'},
    {"no-rates", no_argument, NULL, 'r'},
    {"help", no_argument, NULL, 'h'},
    {NULL, 0, NULL, 0},
};

// Those that the verb takes.
static void choose_options(const struct tool_verb *verb, struct option *chosen)
{
    size_t count = 0;
    for (size_t i = 0; options_known[i].name != NULL; i++) {
        if (options_known[i].val == 'h' || strchr(verb->letters, options_known[i].val) != NULL)
            chosen[count++] = options_known[i];
    }
    chosen[count] = (struct option){NULL, 0, NULL, 0};
}

static void note(struct tool_options *options, int letter)
{
    size_t count = strlen(options->given);
    if (!tool_is_given(options, letter))
        options->given[count] = (char)letter;
}

bool tool_is_given(const struct tool_options *options, int letter)
{
    return strchr(options->given, letter) != NULL;
}

int tool_parse(const struct tool_verb *verb, int argc, char **argv, struct tool_options *options)
{
    struct option chosen[sizeof(options_known) / sizeof(options_known[0])];
    int letter;
    *options = (struct tool_options){
        .machine = {.memory_bytes = UINT64_C(512) << 20,
                    .vcpu_count = 1,
                    .boot = {.command_line = "console=ttyS0"}},
        .resets = true,
        .has_rates = true,
    };
    choose_options(verb, chosen);
    while ((letter = getopt_long(argc, argv, "", chosen, NULL)) >= 0) {
        if (letter == 'h') {
            show_help(verb, stdout);
            return TOOL_EXIT_OK;
        }
        if (take(options, letter, optarg) != 0)
            return TOOL_EXIT_USAGE;
        note(options, letter);
    }
    int status = tool_take_arguments(verb, argc - optind, argv + optind, options);
    if (status == TOOL_EXIT_USAGE)
        show_help(verb, stderr);
    return status != 0 ? status : -1;
}

int tool_check_start(const struct tool_options *options)
{
    const struct boot_options *boot = &options->machine.boot;
    if (options->image != NULL && options->disk_count == MACHINE_DISKS_MAX)
        return tool_refuse(options->image, "a machine has at most 16 disks");
    if (boot->kernel == NULL && boot->initrd != NULL)
        return tool_refuse(boot->initrd, "an initrd is for a --kernel");
    if (boot->kernel == NULL && boot->firmware == NULL && options->disk_count == 0 &&
        options->image == NULL)
        return tool_refuse("nothing to start", "name a --kernel, or a --disk that has one");
    return 0;
}
