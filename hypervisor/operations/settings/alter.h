// SPDX-License-Identifier: Apache-2.0
// A change of settings, and what it makes of a description. Nothing here touches a file. What
// returns false has put one sentence into `why`, with CODE_USAGE if the settings do not fit
// together.
#pragma once

#include "base/host/paths.h"
#include "hypervisor/operations/boot/firmware.h"
#include "hypervisor/storage/cloud_init/cloud_init.h"
#include "hypervisor/vm/hardware/topology.h"
#include "hypervisor/vm/vm_settings.h"

// The settings that are not in vm_settings.
enum settings_field {
    SETTINGS_MEMORY,
    SETTINGS_MEMORY_MAX,
    SETTINGS_PAGES,
    SETTINGS_RESERVE,
    SETTINGS_LIMIT,
    SETTINGS_SHARES,
    SETTINGS_VCPUS,
    SETTINGS_VSOCK,
    SETTINGS_KERNEL,
    SETTINGS_INITRD,
    SETTINGS_FIRMWARE,
    SETTINGS_APPEND,
    SETTINGS_CDROM,
    SETTINGS_SECOND_CDROM,
    SETTINGS_ON_DISK_LOSS,
    SETTINGS_ON_HOST_SHUTDOWN,
    SETTINGS_FIELDS
};
// As options and pending changes are named.
extern const char *const settings_field_names[SETTINGS_FIELDS];

enum { SETTINGS_VALUES_MAX = 48 };

struct settings_wish {
    bool has[SETTINGS_FIELDS]; // which of the values in the next four members count
    struct machine_options machine;
    struct vm_memory memory;
    enum vm_loss on_disk_loss;
    enum vm_host_shutdown on_host_shutdown;
    struct settings_value {
        const struct vm_setting *setting;
        const char *text; // for vm_setting_parse
    } values[SETTINGS_VALUES_MAX];
    unsigned value_count;
    struct firmware_wish firmware;
    struct cloud_init_wish cloud_init;
    struct paths withdrawn; // names of pending changes, or "all"
    const char *revision;   // NULL, or what the VM's settings must still have
    bool allows_pending;
};

void settings_wish_release(struct settings_wish *wish);
#define SETTINGS_WISH(name)                                                                        \
    __attribute__((cleanup(settings_wish_release))) struct settings_wish name = {.value_count = 0}
// Replaces an earlier, valid value of that setting. `text` must outlast the wish.
void settings_wish_add(struct settings_wish *wish, const struct vm_setting *setting,
                       const char *text);
// Whether it has a value for that member of vm_settings.
bool settings_wish_has(const struct settings_wish *wish, const char *member);

// Applies `values`. Derives the vCPU count from the topology or the cores from the count, whichever
// the wish does not give. `before` is the previous topology.
bool settings_alter_hardware(struct machine_options *machine, const struct settings_wish *wish,
                             struct topology before, struct text *why);
// Applies all but the files and cloud-init, and checks the result.
bool settings_alter(struct vm *vm, const struct settings_wish *wish, const struct remarks *remarks,
                    struct text *why);
// When that has been stored: what the guest will notice of another engine.
void settings_warn_of_board(const struct vm *vm, const struct hardware *before, bool is_pending,
                            const struct remarks *remarks);
// Whether the engine has all that the description asks for.
bool settings_check_engine(const struct machine_options *machine, struct text *why);
