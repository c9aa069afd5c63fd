// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/host/host_fitness.h"

#include <errno.h>
#include <fcntl.h>
#include <net/if.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/text.h"
#include "hypervisor/engine/engine.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/host/cpu_baseline.h"
#include "hypervisor/vm/hardware/bridge.h"
#include "hypervisor/vm/hardware/cpu_features.h"
#include "hypervisor/vm/nvram/swtpm_process.h"
#include "hypervisor/vm/passthrough/passthrough.h"

static bool has_network(const struct card_options *card, struct text *why)
{
    struct bridge bridge;
    if (card->tap != NULL) {
        bool is_there = strcmp(card->tap, CARD_USER) == 0 || if_nametoindex(card->tap) != 0;
        if (!is_there)
            text_fail(why, CODE_NETWORK, "%s: no such network device", card->tap);
        return is_there;
    }
    if (!bridge_find(&bridge, card->bridge, card->vlan, why))
        return false;
    if (card->mtu > bridge.mtu)
        text_fail(why, CODE_NETWORK, "%s: the bridge has an MTU of %u, but the NIC has %u",
                  card->bridge, bridge.mtu, card->mtu);
    return card->mtu <= bridge.mtu;
}

static bool has_file(const char *path, bool is_thorough, struct text *why)
{
    char volume[PATH_MAX];
    if (path == NULL || (!is_thorough && cpu_volume_of(path, volume)) || access(path, F_OK) == 0)
        return true;
    text_fail(why, code_of_errno(errno), "%s: %s", path, strerror(errno));
    return false;
}

// A start ejects a CD whose image is missing.
static bool has_files(const struct vm *vm, bool is_thorough, struct text *why)
{
    const struct boot_options *boot = &vm->machine.boot;
    const char *const others[] = {boot->kernel, boot->initrd, boot->firmware};
    bool has_all = true;
    for (unsigned i = 0; has_all && i < vm->disk_count; i++)
        has_all = has_file(vm->disks[i], is_thorough, why);
    for (size_t i = 0; has_all && i < sizeof(others) / sizeof(others[0]); i++)
        has_all = has_file(others[i], is_thorough, why);
    return has_all;
}

static bool has_cpu(const struct machine_options *machine, struct text *why)
{
    const struct hardware *hardware = &machine->hardware;
    struct cpu_features offered;
    return hardware->cpu_features.baseline <= HARDWARE_CPU_HOST || !cpu_baseline_applies(machine) ||
           (engine_find_cpu(&offered, why) &&
            cpu_features_meet(&offered, &hardware->cpu_features, why));
}

static bool has_devices(const struct vm *vm, struct text *why)
{
    return (!vm->machine.hardware.has_tpm || swtpm_is_installed(why)) &&
           has_cpu(&vm->machine, why) && passthrough_check(&vm->machine, why);
}

bool host_fitness_check_hardware(const struct vm *vm, struct text *why)
{
    return (vm->machine.hardware.engine == HARDWARE_ENGINE_COMPACT ||
            engine_of(&vm->machine)->check_host(&vm->machine, why)) &&
           has_devices(vm, why);
}

bool host_fitness_check(const struct vm *vm, struct text *why)
{
    for (unsigned i = 0; i < vm->machine.card_count; i++) {
        if (!has_network(&vm->machine.cards[i], why))
            return false;
    }
    return has_files(vm, false, why) &&
           (vm->machine.hardware.engine == HARDWARE_ENGINE_QEMU ||
            engine_of(&vm->machine)->check_host(&vm->machine, why)) &&
           has_devices(vm, why);
}

bool host_fitness_check_all_files(const struct vm *vm, struct text *why)
{
    return has_files(vm, true, why);
}
