// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/create/new_defaults.h"

#include <fcntl.h>
#include <libgen.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/mount_type.h"
#include "base/host/path_beneath.h"
#include "base/host/paths.h"
#include "base/text.h"
#include "hypervisor/engine/engine.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/cluster/host_kvm.h"
#include "hypervisor/manage/host/cpu_baseline.h"
#include "hypervisor/manage/host/default_engine.h"
#include "hypervisor/operations/settings/alter.h"

enum { WHY_BYTES = PATH_MAX + 300 };

// By the publisher in the primary volume descriptor of ISO 9660.
static bool is_windows_cd(const char *path)
{
    enum { DESCRIPTOR = 16 * ATAPI_BLOCK_BYTES, PUBLISHER = 318 };
    static const char magic[] = "\1CD001", publisher[] = "MICROSOFT CORPORATION";
    char bytes[PUBLISHER + sizeof(publisher)];
    CLEANUP_CLOSE int file = path != NULL ? path_named_open(path, O_RDONLY, 0) : -1;
    return file >= 0 && pread(file, bytes, sizeof(bytes), DESCRIPTOR) == sizeof(bytes) &&
           memcmp(bytes, magic, strlen(magic)) == 0 &&
           memcmp(bytes + PUBLISHER, publisher, strlen(publisher)) == 0;
}

static bool find_system(const struct machine_options *machine, const char *name, bool *is_windows,
                        struct text *why)
{
    if (name == NULL) {
        *is_windows = *is_windows || is_windows_cd(machine->cdroms[0].file);
        return true;
    }
    *is_windows = strcasecmp(name, "windows") == 0;
    if (*is_windows || strcasecmp(name, "linux") == 0 || strcasecmp(name, "other") == 0)
        return true;
    text_fail(why, CODE_SETTING, "invalid --os '%.60s': use windows, linux or other", name);
    return false;
}

static bool read_default(const char *target, enum hardware_engine *engine, bool *is_set,
                         struct text *why)
{
    CLEANUP_PATHS struct paths volume = {.count = 0};
    char copy[PATH_MAX];
    TEXT(parent, PATH_MAX + 2);
    text_copy(copy, sizeof(copy), target);
    text_add(&parent, "%s/.", dirname(copy));
    mount_type_find_volume(parent.bytes, &volume);
    if (volume.count == 0 && cpu_volume_of(target, copy)) // a dry run has not made the parent
        paths_add(&volume, copy);
    return volume.count == 0 || default_engine_read(volume.each[0], engine, is_set, why);
}

// A default never makes a command fail that works on the compact engine.
static void prefer_qemu(struct machine_options *machine, bool is_windows, const char *cause,
                        struct text *notes)
{
    bool may_need_smm = is_windows || machine->hardware.uefi == HARDWARE_UEFI_SECURE;
    struct machine_options trial = *machine;
    TEXT(obstacle, WHY_BYTES);
    trial.hardware.engine = HARDWARE_ENGINE_QEMU;
    if (!hardware_has_level(&trial.hardware, 2))
        text_add(&obstacle, "QEMU needs hardware level 2");
    else if (may_need_smm && trial.boot.firmware != NULL)
        text_add(
            &obstacle,
            "--firmware may lack the SMM that QEMU's Secure Boot needs; --engine qemu tries it");
    else if (settings_check_engine(&trial, &obstacle) &&
             engine_of(&trial)->check_host(&trial, &obstacle))
        machine->hardware.engine = HARDWARE_ENGINE_QEMU;
    if (obstacle.length > 0)
        text_add(notes, "The VM gets the compact engine although %s: %s.\n", cause, obstacle.bytes);
    else
        text_add(notes, "The VM gets the engine qemu, because %s; --engine chooses another.\n",
                 cause);
}

static void suit_windows(struct hardware *hardware, const struct chosen_settings *chosen)
{
    if (!chosen->hyperv)
        hardware->has_hyperv = true;
    if (!chosen->clock)
        hardware->clock = HARDWARE_CLOCK_LOCAL;
    if (!chosen->display)
        hardware->display = HARDWARE_DISPLAY_VGA;
}

bool new_defaults_choose_engine(struct machine_options *machine, const char *target,
                                const struct chosen_settings *chosen, bool *is_windows,
                                struct text *notes, struct text *why)
{
    enum hardware_engine standard = HARDWARE_ENGINE_COMPACT;
    bool is_open = !chosen->engine, is_set = false;
    if (!find_system(machine, chosen->os, is_windows, why) ||
        (is_open && !read_default(target, &standard, &is_set, why)))
        return false;
    const char *cause = !is_open                             ? NULL
                        : *is_windows                        ? "its guest is Windows"
                        : standard == HARDWARE_ENGINE_QEMU   ? "qemu is the volume's default"
                        : !is_set && !host_kvm_is_anywhere() ? "no host is known to have KVM"
                                                             : NULL;
    if (cause != NULL)
        prefer_qemu(machine, *is_windows, cause, notes);
    // A guess leaves a compact VM as earlier releases made it.
    *is_windows = *is_windows && hardware_has_level(&machine->hardware, 2) &&
                  (chosen->os != NULL || machine->hardware.engine == HARDWARE_ENGINE_QEMU);
    if (*is_windows)
        suit_windows(&machine->hardware, chosen);
    return true;
}

// With the usual default, Debian's installer begins with a warning and drops its translations.
void new_defaults_choose_memory(struct machine_options *machine,
                                const struct chosen_settings *chosen)
{
    if (machine->cdroms[0].is_present && !chosen->memory && !chosen->memory_max)
        machine->memory_bytes = MAX(machine->memory_bytes, UINT64_C(2) << 30);
}
