// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/nvram/uefi_files.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/log/vm_log.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/nvram/microsoft_certificates.h"
#include "hypervisor/vm/nvram/nvram_file.h"
#include "hypervisor/vm/nvram/variable_store.h"

#define HOST_CODE     "/usr/share/OVMF/OVMF_CODE_4M.fd"
#define HOST_SMM_CODE "/usr/share/OVMF/OVMF_CODE_4M.secboot.fd"
#define HOST_KEYS     "/usr/share/OVMF/OVMF_VARS_4M.ms.fd"
// Debian stopped building these 2 MB images before it took Secure Boot out of HOST_CODE.
#define HOST_OLD_CODE "/usr/share/OVMF/OVMF_CODE.fd"

enum { VARIABLES_BYTES = 528 << 10, CODE_BYTES = (4 << 20) - VARIABLES_BYTES };

// --- the code ------------------------------------------------------------------------------------

bool uefi_has_smm(const struct hardware *hardware)
{
    return hardware->uefi == HARDWARE_UEFI_SECURE && hardware->engine == HARDWARE_ENGINE_QEMU;
}

bool uefi_can_boot_from(enum hardware_bus bus)
{
    return bus != HARDWARE_BUS_PVSCSI && bus != HARDWARE_BUS_LSI && bus != HARDWARE_BUS_LSI_SAS;
}

// Not every build can enforce Secure Boot, and its compressed code does not tell. So one that was
// chosen for it has a name of its own.
const char *uefi_code_name(const struct hardware *hardware)
{
    if (uefi_has_smm(hardware))
        return VM_UEFI_SMM_CODE;
    return hardware->uefi == HARDWARE_UEFI_SECURE ? VM_UEFI_SECURE_CODE : VM_UEFI_CODE;
}

static bool is_installed(const char *path, struct text *why)
{
    if (access(path, F_OK) == 0)
        return true;
    text_fail(why, CODE_PROGRAM_MISSING,
              "the VM boots with UEFI, but %s is missing; install the package ovmf", path);
    return false;
}

static bool is_firmware_volume(const char *path)
{
    enum { SIGNATURE_AT = 40 };
    char signature[4];
    CLEANUP_CLOSE int file = path_named_open(path, O_RDONLY, 0);
    return file >= 0 &&
           pread(file, signature, sizeof(signature), SIGNATURE_AT) == sizeof(signature) &&
           memcmp(signature, "_FVH", sizeof(signature)) == 0;
}

// Other builds of OVMF would look for their variables elsewhere, and silently keep none.
static bool check_code(const char *path, struct text *why)
{
    CLEANUP_CLOSE int file = path_named_open(path, O_RDONLY, 0);
    if (file < 0) {
        text_fail(why, code_of_errno(errno), "%s: %s", path, path_beneath_error_text(-errno));
        return false;
    }
    if (!is_firmware_volume(path) || lseek(file, 0, SEEK_END) == CODE_BYTES)
        return true;
    text_fail(why, CODE_BOOT_FILE,
              "%s: --uefi needs a 4 MB build of OVMF without its variables, such as " HOST_CODE,
              path);
    return false;
}

// A build for SMM hangs without it, and any other keeps no variables in a flash that only SMM can
// write. Only the name tells them apart; Debian's other names are links.
static bool check_smm(const char *path, bool has_smm, struct text *why)
{
    char real[PATH_MAX];
    if (path_named_resolve(path, R_OK, real) != 0 ||
        (strstr(basename(real), ".secboot.") != NULL) == has_smm)
        return true;
    if (has_smm)
        text_fail(why, CODE_BOOT_FILE,
                  "%s: Secure Boot on QEMU needs a build of OVMF for SMM, whose name contains "
                  "\".secboot.\", such as " HOST_SMM_CODE ", the default",
                  path);
    else
        text_fail(
            why, CODE_BOOT_FILE,
            "%s: this build of OVMF needs SMM, which a VM has only with `--engine qemu --uefi "
            "secure`; otherwise use Debian 12's OVMF_CODE_4M.fd, the default",
            path);
    return false;
}

const char *uefi_choose_code(const struct hardware *hardware, const char *named, struct text *why)
{
    if (named != NULL)
        return check_code(named, why) && check_smm(named, uefi_has_smm(hardware), why) ? named
                                                                                       : NULL;
    if (uefi_has_smm(hardware))
        return is_installed(HOST_SMM_CODE, why) ? HOST_SMM_CODE : NULL;
    if (!is_installed(HOST_CODE, why))
        return NULL;
    if (hardware->uefi != HARDWARE_UEFI_SECURE || access(HOST_OLD_CODE, F_OK) == 0)
        return HOST_CODE;
    text_fail(why, CODE_BOOT_FILE,
              "this host's OVMF has Secure Boot only with SMM, which the compact engine lacks; "
              "use `--engine qemu`, or give --firmware with OVMF_CODE_4M.fd from Debian 12's "
              "package ovmf");
    return NULL;
}

// --- the VM's copies -----------------------------------------------------------------------------

static bool is_missing(const char *directory, const char *name)
{
    TEXT(path, VM_PATH_BYTES);
    struct stat found;
    text_add(&path, "%s/%s", directory, name);
    return lstat(path.bytes, &found) != 0 && errno == ENOENT;
}

bool uefi_files_reset(const char *directory, struct text *why)
{
    return is_installed(UEFI_HOST_VARIABLES, why) &&
           machine_file_take_in(directory, UEFI_HOST_VARIABLES, VM_UEFI_VARIABLES, why);
}

// A VM may be created with firmware of any kind, but a wrong file must not replace its OVMF.
static bool check_replacement(const char *directory, const char *name, const char *code,
                              struct text *why)
{
    TEXT(present, VM_PATH_BYTES);
    text_add(&present, "%s/%s", directory, name);
    if (!is_firmware_volume(present.bytes) || is_firmware_volume(code))
        return true;
    text_fail(why, CODE_BOOT_FILE, "%s: not UEFI firmware; to boot with it, add `--uefi off`",
              code);
    return false;
}

bool uefi_files_provide(const char *directory, const struct hardware *hardware, const char *code,
                        struct text *why)
{
    const char *name = uefi_code_name(hardware);
    if (code != NULL || is_missing(directory, name)) {
        code = uefi_choose_code(hardware, code, why);
        if (code == NULL || !check_replacement(directory, name, code, why) ||
            !machine_file_take_in(directory, code, name, why))
            return false;
    }
    return !is_missing(directory, VM_UEFI_VARIABLES) || uefi_files_reset(directory, why);
}

// --- the variables -------------------------------------------------------------------------------

bool uefi_check_variables(struct nvram *variables, const char *path, struct text *why)
{
    uint32_t length;
    nvram_bytes(variables, &length);
    if (length != VARIABLES_BYTES)
        text_fail(why, CODE_NVRAM,
                  "%s: has %u bytes, but UEFI variables have %d; restore it from a backup, or "
                  "discard it with `lunvm set --reset-uefi`",
                  path, length, VARIABLES_BYTES);
    return length == VARIABLES_BYTES;
}

// `bytes` has room for the variables.
static bool read_store(int file, uint8_t *bytes, struct variable_store *store)
{
    return file >= 0 && read(file, bytes, VARIABLES_BYTES) == VARIABLES_BYTES &&
           lseek(file, 0, SEEK_END) == VARIABLES_BYTES &&
           variable_store_open(store, bytes, VARIABLES_BYTES);
}

static void find_certificates(struct certificates *found)
{
    struct variable_store keys;
    CLEANUP_FREE uint8_t *bytes = memory_new(VARIABLES_BYTES);
    CLEANUP_CLOSE int file = open(HOST_KEYS, O_RDONLY | O_CLOEXEC);
    *found = (struct certificates){.lengths = {0}};
    certificates_read_host(found);
    if (read_store(file, bytes, &keys))
        certificates_read_store(found, &keys);
}

static bool check_certificates(const struct certificates *found, struct text *why)
{
    TEXT(lacking, NAME_MAX);
    if (certificates_are_complete(found, &lacking))
        return true;
    text_fail(why, CODE_BOOT_FILE,
              "this host lacks Microsoft's 2023 certificates for Secure Boot (%s); put them "
              "into " CERTIFICATES_FOLDER ", or install the package python3-virt-firmware, which "
              "Debian 12 has in its backports",
              lacking.bytes);
    return false;
}

// What the guest has put into its databases without a platform key stays as it is.
static bool enroll_keys(struct variable_store *store, struct variable_store *keys)
{
    struct certificates found;
    TEXT(ignored, 1); // the caller reports the failure
    find_certificates(&found);
    return certificates_enroll(&found, keys, &ignored) && variable_store_enroll(store, keys);
}

static bool enroll(struct variable_store *store, struct text *why)
{
    struct variable_store keys;
    if (!is_installed(HOST_KEYS, why))
        return false;
    CLEANUP_FREE uint8_t *bytes = memory_new(VARIABLES_BYTES);
    CLEANUP_CLOSE int file = open(HOST_KEYS, O_RDONLY | O_CLOEXEC);
    if (!read_store(file, bytes, &keys) || !variable_store_has_platform_key(&keys)) {
        text_fail(why, CODE_BOOT_FILE, "cannot read the Secure Boot keys from " HOST_KEYS);
        return false;
    }
    if (enroll_keys(store, &keys))
        return true;
    text_fail(why, CODE_NVRAM,
              "the UEFI variables have no free space for the Secure Boot keys; discard them with "
              "`lunvm set --reset-uefi`");
    return false;
}

bool uefi_apply_secure_boot(struct nvram *variables, enum hardware_uefi uefi, struct text *why)
{
    struct variable_store store;
    uint32_t length;
    uint8_t *bytes = nvram_bytes(variables, &length);
    if (!variable_store_open(&store, bytes, length)) {
        vm_log("the UEFI variables are incomplete and left to the firmware to repair; the Secure "
               "Boot setting is applied at the next start");
        return true;
    }
    bool is_secure = uefi == HARDWARE_UEFI_SECURE;
    bool needs_keys = is_secure && !variable_store_has_platform_key(&store);
    if (needs_keys && !enroll(&store, why))
        return false;
    if (variable_store_switch_secure_boot(&store, is_secure) || needs_keys)
        variables->version++;
    return true;
}

// --- the certificates of 2023 --------------------------------------------------------------------

bool uefi_check_certificates(struct text *why)
{
    struct certificates found;
    find_certificates(&found);
    return check_certificates(&found, why);
}

bool uefi_has_keys(const struct vm *vm)
{
    struct variable_store store;
    CLEANUP_FREE uint8_t *bytes = memory_new(VARIABLES_BYTES);
    CLEANUP_CLOSE int file = vm_open(vm, VM_UEFI_VARIABLES, O_RDONLY, 0);
    return read_store(file, bytes, &store) && variable_store_has_platform_key(&store);
}

static bool write_variables(const struct vm *vm, const uint8_t *bytes, struct text *why)
{
    CLEANUP_CLOSE int folder = vm_open(vm, ".", O_RDONLY | O_DIRECTORY, 0);
    int result =
        folder >= 0 ? nvram_file_write(folder, VM_UEFI_VARIABLES, bytes, VARIABLES_BYTES) : folder;
    if (result != 0)
        text_fail(why, code_of_errno(result), "%s/" VM_UEFI_VARIABLES ": %s", vm->directory,
                  path_beneath_error_text(result));
    return result == 0;
}

bool uefi_update_certificates(const struct vm *vm, struct text *added, struct text *why)
{
    struct certificates found;
    struct variable_store store;
    CLEANUP_FREE uint8_t *bytes = memory_new(VARIABLES_BYTES);
    find_certificates(&found);
    if (!check_certificates(&found, why))
        return false;
    CLEANUP_CLOSE int file = vm_open(vm, VM_UEFI_VARIABLES, O_RDONLY, 0);
    if (file < 0)
        text_fail(why, code_of_errno(file), "%s/" VM_UEFI_VARIABLES ": %s", vm->directory,
                  path_beneath_error_text(file));
    else if (!read_store(file, bytes, &store))
        text_fail(why, CODE_NVRAM,
                  "%s: the UEFI variables are incomplete; boot the VM once, so that its firmware "
                  "repairs them",
                  vm->name);
    else if (!variable_store_has_platform_key(&store))
        return true;
    else if (!certificates_enroll(&found, &store, added))
        text_fail(why, CODE_NVRAM,
                  "%s: the UEFI variables have no free space for the certificates, or lack db or "
                  "KEK; discard them with `lunvm set --reset-uefi`",
                  vm->name);
    else
        return added->length == 0 || write_variables(vm, bytes, why);
    return false;
}
