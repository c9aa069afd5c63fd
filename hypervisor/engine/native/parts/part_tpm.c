// SPDX-License-Identifier: Apache-2.0
// The TPM. The supervisor starts its swtpm, and replaces it on request.
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/engine/native/devices/nvram/tpm.h"
#include "hypervisor/engine/native/machine/machine_state.h"
#include "hypervisor/engine/native/parts/parts.h"
#include "hypervisor/errors/codes.h"

enum { START_PATIENCE_MS = 60000 };

struct tpm_part {
    struct machine *machine;
    bool has_started;
    struct tpm tpm;
};

static void on_changed(void *context)
{
    const struct tpm_part *part = context;
    machine_report(part->machine, REPORT_NVRAM, NVRAM_TPM, 0);
}

static void on_disconnected(void *context)
{
    const struct tpm_part *part = context;
    if (part->has_started)
        machine_report(part->machine, REPORT_TPM_LOST, 0, 0);
}

static bool is_wanted(const struct machine_options *options)
{
    return options->hardware.has_tpm != 0;
}

static void destroy(void *device)
{
    struct tpm_part *part = device;
    tpm_deinit(&part->tpm);
    nvram_unmap(part->tpm.nvram);
    free(part);
}

// Also for a guest that arrives: a state that this host's swtpm cannot read is refused before any
// memory is copied.
static bool start(struct tpm *tpm, const int files[MACHINE_FILES])
{
    tpm_connect(tpm, files[MACHINE_FILE_TPM_COMMANDS], files[MACHINE_FILE_TPM_CONTROL]);
    while (tpm->step != TPM_IDLE) {
        struct pollfd reply = {tpm_socket(tpm), POLLIN, 0};
        if (reply.fd < 0 || poll(&reply, 1, START_PATIENCE_MS) == 0)
            return false;
        tpm_work(tpm);
    }
    return true;
}

static void *create(struct machine *machine)
{
    const int *files = machine->options->files;
    if (files[MACHINE_FILE_TPM_COMMANDS] == 0) {
        text_fail(machine->why, CODE_NVRAM, "the VM cannot boot without its TPM");
        return NULL;
    }
    struct nvram *nvram = nvram_map(files[MACHINE_FILE_TPM]);
    if (nvram == NULL) {
        text_fail(machine->why, CODE_HOST_RESOURCES, "cannot map the TPM's state: %s",
                  strerror(errno));
        return NULL;
    }
    struct tpm_part *part = memory_new(sizeof(*part));
    part->machine = machine;
    part->has_started =
        tpm_init(&part->tpm, nvram, &(struct tpm_wires){on_changed, on_disconnected, part}) &&
        start(&part->tpm, files);
    if (!part->has_started) {
        text_fail(machine->why, CODE_NVRAM,
                  "swtpm cannot start the TPM; its file tpm-state may be damaged, or "
                  "from a newer version of libtpms than this host has");
        destroy(part);
        return NULL;
    }
    range_bus_add(&machine->ports.memory,
                  &(struct range_device){TPM_CRB_ADDRESS, TPM_CRB_BYTES, &part->tpm.crb,
                                         tpm_crb_read, tpm_crb_write});
    return part;
}

static int news(void *device)
{
    const struct tpm_part *part = device;
    return tpm_socket(&part->tpm);
}

static void work(void *device)
{
    struct tpm_part *part = device;
    tpm_work(&part->tpm);
}

static bool follow(void *device, const struct message *order, const int files[MESSAGE_FILES_MAX])
{
    struct tpm_part *part = device;
    if (order->what == ORDER_TPM)
        tpm_connect(&part->tpm, files[0], files[1]);
    return order->what == ORDER_TPM;
}

static void state(void *device, struct machine_passing *passing)
{
    struct tpm_part *part = device;
    tpm_state(&part->tpm, machine_next_section(passing, "tpm"));
}

// swtpm gets the state while the guest runs already, so it adds nothing to the pause.
static void stay(void *device, bool has_arrived)
{
    struct tpm_part *part = device;
    if (has_arrived)
        tpm_restore(&part->tpm);
}

const struct machine_part part_tpm = {
    .is_wanted = is_wanted,
    .create = create,
    .destroy = destroy,
    .news = news,
    .work = work,
    .follow = follow,
    .state = state,
    .stay = stay,
};
