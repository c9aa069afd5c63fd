// SPDX-License-Identifier: Apache-2.0
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/text.h"
#include "hypervisor/engine/engine.h"
#include "hypervisor/link/terminal.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/tool/tool_create.h"
#include "hypervisor/vm/files/vm_generation.h"
#include "hypervisor/vm/hardware/machine_clock.h"
#include "hypervisor/vm/hardware/pci_places.h"
#include "hypervisor/vm/nvram/nvram_file.h"
#include "hypervisor/vm/nvram/uefi_files.h"
#include "hypervisor/vm/vm_uuid.h"

static bool load_default_variables(struct machine_options *machine, struct text *why)
{
    int shared = nvram_create();
    struct nvram *variables = shared >= 0 ? nvram_map(shared) : NULL;
    CLEANUP_CLOSE int file =
        variables != NULL ? open(UEFI_HOST_VARIABLES, O_RDONLY | O_CLOEXEC) : -1;
    int result = file >= 0 ? nvram_file_read(file, variables) : -errno;
    if (result != 0)
        text_fail(why, code_of_errno(result), UEFI_HOST_VARIABLES ": %s", strerror(-result));
    bool is_loaded = result == 0 && uefi_check_variables(variables, UEFI_HOST_VARIABLES, why) &&
                     uefi_apply_secure_boot(variables, machine->hardware.uefi, why);
    machine->files[MACHINE_FILE_VARIABLES] = shared;
    nvram_unmap(variables);
    return is_loaded;
}

// The variables last until the command ends.
static bool prepare_firmware(struct machine_options *machine, struct text *why)
{
    if (machine->hardware.has_tpm) {
        text_fail(why, CODE_UNSUPPORTED,
                  "--tpm needs a VM with a directory; use `lunvm create` and `lunvm start`");
        return false;
    }
    if (machine->hardware.uefi == HARDWARE_UEFI_OFF)
        return true;
    machine->boot.uefi_code = uefi_choose_code(&machine->hardware, machine->boot.firmware, why);
    return machine->boot.uefi_code != NULL && load_default_variables(machine, why);
}

static void on_end(int signal)
{
    terminal_end(); // NOLINT(bugprone-signal-handler): tcsetattr alone
    _exit(128 + signal);
}

static int live_once(struct machine_options *machine)
{
    const struct engine *engine = engine_of(machine);
    const struct life_files none = {-1, {-1, -1}, false, NULL};
    struct life life = {0};
    int waited = 0;
    engine_begin(engine, &life, machine, &none);
    while (life.process > 0 && waitpid(life.process, &waited, 0) < 0 && errno == EINTR)
        continue;
    int status = life.process > 0 ? engine->status(&life, waited)
                                  : tool_fail(CODE_HOST_RESOURCES,
                                              "cannot start the VM process: %s", strerror(errno));
    life.process = -1;
    engine_end(&life, NULL);
    return status;
}

static int run_run(const struct cli_call *call)
{
    struct tool_options options;
    int status = tool_parse(call, &options);
    if (status >= 0)
        return status;
    CREATE_WISH(wish);
    TEXT(refusal, PATH_MAX);
    tool_create_wish(&options, &wish);
    if (!create_check(&wish, &refusal))
        return tool_refuse("%s", refusal.bytes);
    TEXT(problem, VM_PATH_BYTES);
    if (!engine_can(engine_of(&options.machine), &options.machine, ENGINE_TEMPORARY_VMS,
                    &problem) ||
        !prepare_firmware(&options.machine, &problem))
        return tool_fail_why(CODE_START, &problem);
    if (options.machine.cdroms[0].file != NULL)
        return tool_refuse("a CD image is served from a VM's volume; use `lunvm create --cdrom`");
    memcpy(options.machine.disks, options.disks, sizeof(options.disks));
    options.machine.disk_count = options.disk_count;
    vm_uuid_complete(&options.machine.hardware);
    vm_generation_choose(&options.machine.hardware);
    pci_places_complete(&options.machine, options.disk_count, 0);
    options.machine.clock = machine_clock_new();
    options.machine.clock->offset = machine_clock_zone(&options.machine.hardware);
    options.machine.is_unconfined = cli_has(call, "unconfined");
    if (terminal_is_one())
        fputs("lunvm: press Ctrl-] to power off the VM\n", stderr);
    signal(SIGTERM, on_end);
    signal(SIGHUP, on_end);
    signal(SIGINT, on_end);
    machine_hold_cards(&options.machine);
    terminal_begin();
    do {
        status = live_once(&options.machine);
    } while (status == LIFE_RESET && !cli_has(call, "no-reset"));
    terminal_end();
    for (unsigned i = 0; i < VIRTIO_CONSOLE_PORTS_MAX; i++) {
        if (options.machine.ports[i].path != NULL)
            unlink(options.machine.ports[i].path);
    }
    return status == LIFE_RESET ? TOOL_EXIT_OK : status;
}

// --- command line --------------------------------------------------------------------------------

static const struct cli_option run_options[] = {
    {.name = "disk",
     .value = "SOCKET",
     .id = TOOL_OPTION_DISK,
     .repeats = true,
     .help =
         "Add a disk that 'lunfs export' or another vhost-user-blk back end serves at this socket"},
    {.name = "port",
     .value = "NAME,SOCKET",
     .id = TOOL_OPTION_PORT,
     .repeats = true,
     .help = "Connect /dev/virtio-ports/NAME in the guest to this UNIX socket"},
    {.name = "no-reset", .help = "Exit when the guest resets"},
    {.name = "unconfined",
     .help = "Let the VM's process keep its user, its capabilities and all system calls"},
    {0},
};

const struct cli_command tool_run_command = {
    .name = "run",
    .summary = "Run a temporary VM with this terminal as its console",
    .notes = "The VM has no directory. It can have up to 16 disks, 8 NICs and 3 ports. On a "
             "terminal, Ctrl-] powers it off; all other keys go to the guest.",
    .examples = "lunvm run --kernel /vmlinuz --initrd /initrd.img\n",
    .options = {tool_hardware_options, tool_setting_options, tool_nic_options, run_options},
    .run = run_run,
};
