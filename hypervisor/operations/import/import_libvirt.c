// SPDX-License-Identifier: Apache-2.0
// The plan of an import as a libvirt domain for QEMU, with the file disks of docs/admin/libvirt.md.
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/operations/import/import_plan.h"
#include "hypervisor/vm/hardware/topology.h"
#include "hypervisor/vm/vm_uuid.h"

enum { LETTERS = 26, LARGE_SECTOR_BYTES = 4096 };

static void put_between(FILE *out, const char *before, const char *text, const char *after)
{
    fputs(before, out);
    for (; *text != '\0'; text++) {
        if (strchr("<>&'\"\t", *text) != NULL)
            fprintf(out, "&#%d;", *text);
        else
            fputc(*text, out);
    }
    fputs(after, out);
}

static void put_os(FILE *out, const struct import_plan *plan)
{
    const struct hardware *hardware = &plan->create.machine.hardware;
    const char *secure = hardware->uefi == HARDWARE_UEFI_SECURE ? "yes" : "no";
    fprintf(out, "  <os%s>\n    <type arch='x86_64' machine='%s'>hvm</type>\n",
            hardware->uefi != HARDWARE_UEFI_OFF ? " firmware='efi'" : "",
            plan->needs_ide ? "pc" : "q35");
    if (hardware->uefi != HARDWARE_UEFI_OFF)
        fprintf(out,
                "    <firmware>\n      <feature enabled='%s' name='enrolled-keys'/>\n"
                "      <feature enabled='%s' name='secure-boot'/>\n    </firmware>\n",
                secure, secure);
    fputs("  </os>\n  <features>\n    <acpi/>\n    <apic/>\n", out);
    if (hardware->uefi == HARDWARE_UEFI_SECURE)
        fputs("    <smm state='on'/>\n", out);
    if (hardware->has_hyperv)
        fputs("    <hyperv>\n      <relaxed state='on'/>\n      <vapic state='on'/>\n"
              "      <spinlocks state='on' retries='8191'/>\n      <vpindex state='on'/>\n"
              "      <synic state='on'/>\n      <stimer state='on'/>\n    </hyperv>\n",
              out);
    fputs("  </features>\n", out);
}

static void put_settings(FILE *out, const struct import_plan *plan)
{
    const struct machine_options *machine = &plan->create.machine;
    struct topology topology = topology_of(&machine->hardware, machine->vcpu_count);
    TEXT(uuid, 40);
    vm_uuid_format(&machine->hardware, &uuid);
    put_between(out, "  <name>", plan->name, "</name>\n");
    if (uuid.length > 0)
        put_between(out, "  <uuid>", uuid.bytes, "</uuid>\n");
    if (plan->source->vm.notes[0] != '\0')
        put_between(out, "  <description>", plan->source->vm.notes, "</description>\n");
    fprintf(out, "  <memory unit='MiB'>%" PRIu64 "</memory>\n  <vcpu>%u</vcpu>\n",
            machine->memory_bytes >> 20, machine->vcpu_count);
    put_os(out, plan);
    fprintf(out,
            "  <cpu mode='host-model'>\n    <topology sockets='%u' cores='%u' threads='%u'/>\n"
            "  </cpu>\n  <clock offset='%s'>\n%s  </clock>\n",
            topology.sockets, topology.cores, topology.threads,
            machine->hardware.clock == HARDWARE_CLOCK_LOCAL ? "localtime" : "utc",
            machine->hardware.has_hyperv ? "    <timer name='hypervclock' present='yes'/>\n" : "");
}

// `number` counts the disks of its bus.
static void put_disk(FILE *out, const struct import_plan *plan, unsigned index, unsigned number,
                     const char *directory)
{
    const struct import_disk *disk = &plan->disks[index];
    bool is_device = disk->file.name[0] == '/';
    TEXT(path, 2 * PATH_MAX);
    TEXT(letters, 4);
    text_add(&path, "%s%s%s", is_device ? "" : directory, is_device ? "" : "/", disk->file.name);
    if (number >= LETTERS)
        text_add(&letters, "%c", 'a' + number / LETTERS - 1);
    text_add(&letters, "%c", 'a' + number % LETTERS);
    fprintf(out,
            "    <disk type='%s' device='disk'>\n"
            "      <driver name='qemu' type='raw' cache='none' discard='unmap'/>\n",
            is_device ? "block" : "file");
    put_between(out, is_device ? "      <source dev='" : "      <source file='", path.bytes,
                "'/>\n");
    fprintf(out, "      <target dev='%s%s' bus='%s'/>\n",
            disk->bus != HARDWARE_BUS_AHCI ? "vd"
            : plan->needs_ide              ? "hd"
                                           : "sd",
            letters.bytes,
            disk->bus != HARDWARE_BUS_AHCI ? "virtio"
            : plan->needs_ide              ? "ide"
                                           : "sata");
    if (disk->file.sector_bytes == LARGE_SECTOR_BYTES)
        fputs("      <blockio logical_block_size='4096' physical_block_size='4096'/>\n", out);
    if (index == 0)
        fputs("      <boot order='1'/>\n", out);
    fputs("    </disk>\n", out);
}

static void put_nic(FILE *out, const struct import_nic *nic)
{
    const struct card_options *card = &nic->card;
    bool is_user = card->tap != NULL && strcmp(card->tap, CARD_USER) == 0;
    TEXT(mac, 20);
    card_add_mac(&mac, card->mac);
    fprintf(out, "    <interface type='%s'>\n      <mac address='%s'/>\n",
            card->tap == NULL ? "bridge"
            : is_user         ? "user"
                              : "ethernet",
            mac.bytes);
    if (card->tap == NULL)
        put_between(out, "      <source bridge='", card->bridge, "'/>\n");
    else if (!is_user)
        put_between(out, "      <target dev='", card->tap, "' managed='no'/>\n");
    fprintf(out, "      <model type='%s'/>\n", card_model_names[card->model]);
    if (card->vlan != 0)
        fprintf(out, "      <vlan>\n        <tag id='%u'/>\n      </vlan>\n", card->vlan);
    if (card->mtu != 0)
        fprintf(out, "      <mtu size='%u'/>\n", card->mtu);
    if (card->queues > 1)
        fprintf(out, "      <driver queues='%u'/>\n", card->queues);
    if (card->is_link_down)
        fputs("      <link state='down'/>\n", out);
    fputs("    </interface>\n", out);
}

static void put_devices(FILE *out, const struct import_plan *plan, const char *directory)
{
    const struct hardware *hardware = &plan->create.machine.hardware;
    unsigned counts[2] = {0};
    fputs("  <devices>\n", out);
    for (unsigned i = 0; i < plan->source->vm.disk_count; i++)
        put_disk(out, plan, i, counts[plan->disks[i].bus == HARDWARE_BUS_AHCI]++, directory);
    for (unsigned i = 0; i < plan->nic_count; i++)
        put_nic(out, &plan->nics[i]);
    if (hardware->has_tpm)
        fputs("    <tpm model='tpm-crb'>\n      <backend type='emulator' version='2.0'/>\n"
              "    </tpm>\n",
              out);
    if (hardware->display != HARDWARE_DISPLAY_NONE)
        fputs("    <input type='tablet' bus='usb'/>\n    <graphics type='vnc' autoport='yes'/>\n"
              "    <video>\n      <model type='vga'/>\n    </video>\n",
              out);
    fputs("    <console type='pty'/>\n  </devices>\n", out);
}

bool import_write_domain(const struct import_plan *plan, const char *directory, const char *path,
                         struct text *why)
{
    int file = path_named_open(path, O_WRONLY | O_CREAT | O_EXCL, 0644);
    FILE *out = file >= 0 ? fdopen(file, "w") : NULL;
    if (out == NULL) {
        text_fail(why, code_of_errno(errno), "%s: %s", path, path_beneath_error_text(-errno));
        cleanup_close_descriptor(&file);
        return false;
    }
    fputs("<domain type='kvm'>\n", out);
    put_settings(out, plan);
    put_devices(out, plan, directory);
    fputs("</domain>\n", out);
    bool is_written = fflush(out) == 0 && !ferror(out) && fsync(file) == 0;
    if (!is_written)
        text_fail(why, code_of_errno(errno), "%s: %s", path, strerror(errno));
    fclose(out);
    return is_written;
}
