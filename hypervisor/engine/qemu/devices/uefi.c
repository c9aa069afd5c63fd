// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/qemu/devices/uefi.h"

#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "hypervisor/engine/qemu/peers/flash_server.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/nvram/uefi_files.h"

struct uefi {
    struct driver *driver;
    struct nvram *variables; // NULL: the VM has a BIOS
    int socket;
};

static void add_variables(struct uefi *uefi, struct assembly *assembly)
{
    int pair[2] = {-1, -1};
    uefi->variables = nvram_map(uefi->driver->machine->files[MACHINE_FILE_VARIABLES]);
    if (uefi->variables == NULL)
        assembly_fail(assembly, CODE_HOST_RESOURCES, "cannot map the UEFI variables: %s",
                      strerror(errno));
    socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair);
    const struct name file = assembly_add_file(assembly, pair[1]);
    cleanup_close_descriptor(&pair[1]);
    uefi->socket = pair[0];
    assembly_add(
        assembly, ASSEMBLY_BLOCKDEV,
        MEMBERS(STRING("driver", "nbd"), STRING("node-name", "uefi-vars"),
                OBJECT("server", MEMBERS(STRING("type", "fd"), STRING("str", file.text)))));
}

static void assemble(void *own, struct driver *driver, struct assembly *assembly)
{
    const struct machine_options *machine = driver->machine;
    struct uefi *uefi = own;
    if (machine->hardware.uefi == HARDWARE_UEFI_OFF)
        return;
    uefi->driver = driver;
    const struct name code = assembly_copy_file(assembly, "uefi-code", machine->boot.uefi_code);
    assembly_add(assembly, ASSEMBLY_BLOCKDEV,
                 MEMBERS(STRING("driver", "file"), STRING("node-name", "uefi-code"),
                         STRING("filename", code.text), FLAG("read-only", true)));
    add_variables(uefi, assembly);
    driver->variables = uefi->variables;
    assembly_add_option(assembly, "-machine", "pflash0=uefi-code,pflash1=uefi-vars");
    if (!uefi_has_smm(&machine->hardware))
        return;
    assembly_add_option(assembly, "-machine", "smm=on");
    assembly_add_option(assembly, "-global", "driver=cfi.pflash01,property=secure,value=on");
}

static void *run(void *context)
{
    const struct uefi *uefi = context;
    flash_server_run(uefi->socket, uefi->variables, uefi->driver);
    close(uefi->socket);
    return NULL;
}

static void serve(void *own, struct driver *driver)
{
    struct uefi *uefi = own;
    (void)driver;
    if (uefi->variables != NULL)
        driver_start_thread(run, uefi);
}

uint64_t uefi_variables_version(const struct driver *driver)
{
    return driver->variables != NULL ? atomic_load(&driver->variables->version) : 0;
}

const struct part uefi_part = {
    .own_bytes = sizeof(struct uefi), .assemble = assemble, .serve = serve};
