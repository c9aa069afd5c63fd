// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/tool/tool_firmware.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/text.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/vm/nvram/nvram_file.h"
#include "hypervisor/vm/nvram/uefi_files.h"

const struct cli_option tool_firmware_reset_options[] = {
    {.name = "reset-uefi", .help = "Discard the UEFI variables, including the boot entries"},
    {.name = "reset-tpm", .help = "Replace the TPM by a new one; what it has sealed is lost"},
    {.name = "update-certificates",
     .help = "Add Microsoft's 2023 certificates to the Secure Boot keys; BitLocker may then ask "
             "for its recovery key"},
    {0},
};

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

bool tool_firmware_prepare_run(struct machine_options *machine, struct text *why)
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
