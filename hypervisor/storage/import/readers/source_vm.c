// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/import/readers/source_vm.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>

#include "base/cli/value.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/storage/import/readers/charset.h"

struct source_disk *source_add_disk(struct source_vm *vm, struct text *why)
{
    if (vm->disk_count < SOURCE_DISKS_MAX)
        return &vm->disks[vm->disk_count++];
    text_fail(why, CODE_SOURCE, "it has more than %d disks", SOURCE_DISKS_MAX);
    return NULL;
}

struct source_nic *source_add_nic(struct source_vm *vm, struct text *why)
{
    if (vm->nic_count < SOURCE_NICS_MAX)
        return &vm->nics[vm->nic_count++];
    text_fail(why, CODE_SOURCE, "it has more than %d NICs", SOURCE_NICS_MAX);
    return NULL;
}

void source_add_cdrom(struct source_vm *vm, const char *label, const char *file)
{
    TEXT(phrase, SOURCE_NAME_BYTES);
    text_add(&phrase, "%s%s%s", label, *file != '\0' ? " with " : "", file);
    if (vm->cdrom_count < SOURCE_CDROMS_MAX)
        text_copy(vm->cdroms[vm->cdrom_count++], SOURCE_NAME_BYTES, phrase.bytes);
    else
        source_omit(vm, "CD-ROM drive %s", phrase.bytes);
}

enum source_controller source_controller_of(const char *model)
{
    static const struct {
        const char *name;
        enum source_controller controller;
    } known[] = {
        {"pvscsi", SOURCE_PVSCSI},
        {"vmpvscsi", SOURCE_PVSCSI},
        {"VirtualSCSI", SOURCE_PVSCSI},
        {"lsisas1068", SOURCE_LSI_SAS},
        {"lsilogicsas", SOURCE_LSI_SAS},
        {"nvme", SOURCE_NVME},
        {"vmware.nvme.controller", SOURCE_NVME},
        {"virtio-scsi", SOURCE_VIRTIO_SCSI},
        {"virtio-transitional", SOURCE_VIRTIO_SCSI},
        {"virtio-non-transitional", SOURCE_VIRTIO_SCSI},
        {"VirtioSCSI", SOURCE_VIRTIO_SCSI},
    };
    for (size_t i = 0; i < sizeof(known) / sizeof(known[0]); i++) {
        if (strcasecmp(model, known[i].name) == 0)
            return known[i].controller;
    }
    return SOURCE_OTHER;
}

void source_omit(struct source_vm *vm, const char *format, ...)
{
    TEXT(phrase, SOURCE_NAME_BYTES);
    va_list arguments;
    va_start(arguments, format);
    text_add_arguments(&phrase, format, arguments);
    va_end(arguments);
    for (uint32_t i = 0; i < vm->omission_count; i++) {
        if (strcmp(vm->omissions[i], phrase.bytes) == 0)
            return;
    }
    bool is_full = vm->omission_count == SOURCE_OMISSIONS_MAX;
    vm->omission_count += !is_full;
    text_copy(vm->omissions[vm->omission_count - 1], SOURCE_NAME_BYTES,
              is_full ? "further devices and settings" : phrase.bytes);
}

void source_set_notes(struct source_vm *vm, const char *notes)
{
    text_copy(vm->notes, sizeof(vm->notes), notes);
    if (strlen(notes) >= sizeof(vm->notes))
        source_omit(vm, "the description beyond its first %d KiB", SOURCE_NOTES_BYTES >> 10);
}

void source_set_file(struct source_disk *disk, const char *file)
{
    text_copy(disk->file, sizeof(disk->file), file);
    if (strlen(file) >= sizeof(disk->file))
        text_copy(disk->obstacle, sizeof(disk->obstacle), "its file name is too long");
}

void source_set_uuid(struct source_vm *vm, const char *value)
{
    uint8_t uuid[sizeof(vm->uuid)] = {0};
    size_t count = 0;
    const char *at = value;
    for (; *at != '\0'; at++) {
        if (strchr(" -{}", *at) != NULL)
            continue;
        if (!isxdigit((unsigned char)*at) || count == 2 * sizeof(uuid))
            break;
        unsigned digit = (unsigned)strtoul((const char[]){*at, '\0'}, NULL, 16);
        uuid[count / 2] = (uint8_t)(uuid[count / 2] << 4 | digit);
        count++;
    }
    if (*at == '\0' && count == 2 * sizeof(uuid))
        memcpy(vm->uuid, uuid, sizeof(uuid));
    else if (*value != '\0')
        source_omit(vm, "the invalid UUID '%.60s'", value);
}

void source_swap_uuid(uint8_t uuid[16])
{
    const uint8_t swapped[] = {uuid[3], uuid[2], uuid[1], uuid[0],
                               uuid[5], uuid[4], uuid[7], uuid[6]};
    memcpy(uuid, swapped, sizeof(swapped));
}

void source_set_mac(struct source_vm *vm, struct source_nic *nic, const char *value)
{
    if (*value != '\0' && !value_parse_mac(value, nic->mac, NULL))
        source_omit(vm, "the invalid MAC address '%.60s' of %.60s", value, nic->label);
}

bool source_parse_number(const char *name, const char *value, uint64_t unit, uint64_t max,
                         uint64_t *number, struct text *why)
{
    const struct value_rule rule = {.name = name, .max = max / unit > 0 ? max / unit : 1};
    uint64_t count;
    if (*value == '\0')
        return true;
    if (!value_parse_number(value, &rule, &count, why))
        return false;
    *number = count * unit;
    return true;
}

bool source_parse_count(const char *name, const char *value, uint32_t *count, struct text *why)
{
    uint64_t number = *count;
    bool is_valid = source_parse_number(name, value, 1, SOURCE_VCPUS_MAX, &number, why);
    *count = (uint32_t)number;
    return is_valid;
}

bool source_is_true(const char *value)
{
    return strcasecmp(value, "true") == 0 || strcasecmp(value, "yes") == 0 ||
           strcasecmp(value, "on") == 0 || strcmp(value, "1") == 0;
}

bool source_is_false(const char *value)
{
    return strcasecmp(value, "false") == 0 || strcasecmp(value, "no") == 0 ||
           strcmp(value, "0") == 0;
}

// --- normalizing ---------------------------------------------------------------------------------

#define CLEAN(string) charset_clean((string), sizeof(string), "")

// Stable, so that disks of the same rank stay in the order of the file.
static void sort_disks(struct source_vm *vm)
{
    for (uint32_t i = 1; i < vm->disk_count; i++) {
        struct source_disk disk = vm->disks[i];
        uint32_t place = i;
        for (; place > 0 && vm->disks[place - 1].order > disk.order; place--)
            vm->disks[place] = vm->disks[place - 1];
        vm->disks[place] = disk;
    }
}

void source_vm_normalize(struct source_vm *vm)
{
    vm->disk_count = MIN(vm->disk_count, SOURCE_DISKS_MAX);
    vm->nic_count = MIN(vm->nic_count, SOURCE_NICS_MAX);
    vm->cdrom_count = MIN(vm->cdrom_count, SOURCE_CDROMS_MAX);
    vm->omission_count = MIN(vm->omission_count, SOURCE_OMISSIONS_MAX);
    vm->vcpu_count = MIN(vm->vcpu_count, SOURCE_VCPUS_MAX);
    vm->cores = MIN(vm->cores, SOURCE_VCPUS_MAX);
    vm->threads = MIN(vm->threads, SOURCE_VCPUS_MAX);
    vm->firmware = MIN(vm->firmware, SOURCE_SECURE_BOOT);
    if (vm->memory_bytes > SOURCE_MEMORY_BYTES_MAX)
        vm->memory_bytes = SOURCE_MEMORY_BYTES_MAX;
    vm->member_count = MIN(vm->member_count, SOURCE_MEMBERS_MAX);
    for (uint32_t i = 0; i < vm->member_count; i++) {
        CLEAN(vm->members[i].name);
        CLEAN(vm->members[i].id);
    }
    CLEAN(vm->name);
    CLEAN(vm->encoding);
    CLEAN(vm->guest);
    charset_clean(vm->notes, sizeof(vm->notes), "\t\n");
    for (struct source_disk *disk = vm->disks; disk < vm->disks + vm->disk_count; disk++) {
        CLEAN(disk->label);
        CLEAN(disk->file);
        CLEAN(disk->format);
        CLEAN(disk->bus);
        CLEAN(disk->obstacle);
        disk->controller = disk->controller <= SOURCE_NVME ? disk->controller : SOURCE_OTHER;
    }
    for (struct source_nic *nic = vm->nics; nic < vm->nics + vm->nic_count; nic++) {
        CLEAN(nic->label);
        CLEAN(nic->network);
        CLEAN(nic->model);
    }
    for (uint32_t i = 0; i < vm->cdrom_count; i++)
        CLEAN(vm->cdroms[i]);
    for (uint32_t i = 0; i < vm->omission_count; i++)
        CLEAN(vm->omissions[i]);
    sort_disks(vm);
}

bool source_has_ending(const char *string, const char *ending)
{
    size_t length = strlen(string);
    return length >= strlen(ending) && strcasecmp(string + length - strlen(ending), ending) == 0;
}
