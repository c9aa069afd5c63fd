// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/vm_drives.h"

#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/cli/value.h"
#include "base/cli/value_shares.h"
#include "base/crc32c.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/vm_access.h"

enum { COPIES_MAX = 1000 };

// --- settings ------------------------------------------------------------------------------------

// Takes the next item of a list: its index in `words`, or -1. `*list` is NULL after the last.
static int take_item(const char **list, const char *const *words)
{
    const char *item = *list + strspn(*list, " \t"), *comma = strchr(item, ',');
    size_t length = strcspn(item, ",");
    while (length > 0 && (item[length - 1] == ' ' || item[length - 1] == '\t'))
        length--;
    *list = comma != NULL ? comma + 1 : NULL;
    for (int i = 0; words[i] != NULL; i++) {
        if (strlen(words[i]) == length && strncasecmp(words[i], item, length) == 0)
            return i;
    }
    return -1;
}

const char *const vm_bus_names[HARDWARE_BUSES + 2] = {[HARDWARE_BUS_VIRTIO] = "virtio",
                                                      [HARDWARE_BUS_AHCI] = "ahci",
                                                      [HARDWARE_BUS_VIRTIO_SCSI] = "virtio-scsi",
                                                      [HARDWARE_BUS_PVSCSI] = "pvscsi",
                                                      [HARDWARE_BUS_LSI] = "lsi",
                                                      [HARDWARE_BUS_LSI_SAS] = "lsi-sas",
                                                      [HARDWARE_BUS_NVME] = "nvme",
                                                      [HARDWARE_BUSES] = "sata"};

const char *vm_bus_driver(enum hardware_bus bus)
{
    return bus == HARDWARE_BUS_VIRTIO ? "virtio-blk-pci" : vm_bus_names[bus];
}

void vm_set_disk_bus(struct hardware *hardware, unsigned index, enum hardware_bus bus)
{
    memset(hardware->disk_buses + index, (int)bus, MACHINE_DISKS_MAX - index);
}

void vm_remove_disk_bus(struct hardware *hardware, unsigned index)
{
    uint8_t *bus = hardware->disk_buses + index;
    memmove(bus, bus + 1, MACHINE_DISKS_MAX - 1 - index);
}

bool vm_parse_disk_bus(struct hardware *hardware, const char *value, struct text *why)
{
    for (unsigned i = 0; value != NULL; i++) {
        int bus = take_item(&value, vm_bus_names);
        if (bus < 0 || i == MACHINE_DISKS_MAX) {
            text_fail(why, CODE_SETTING,
                      "use virtio or ahci, or on QEMU virtio-scsi, pvscsi, lsi, lsi-sas or nvme, "
                      "or one of them for each of up to 16 disks (example: ahci,virtio)");
            return false;
        }
        vm_set_disk_bus(hardware, i, bus < HARDWARE_BUSES ? bus : HARDWARE_BUS_AHCI);
    }
    return true;
}

void vm_format_disk_bus(const struct hardware *hardware, struct text *value)
{
    const uint8_t *buses = hardware->disk_buses;
    unsigned count = MACHINE_DISKS_MAX;
    while (count > 1 && buses[count - 1] == buses[count - 2])
        count--;
    for (unsigned i = 0; i < count && (count > 1 || buses[0] != HARDWARE_BUS_VIRTIO); i++)
        text_add(value, "%s%s", i > 0 ? "," : "", vm_bus_names[buses[i]]);
}

bool vm_check_disk_bus(const struct hardware *hardware, enum hardware_bus bus, struct text *why)
{
    if (bus <= HARDWARE_BUS_AHCI || hardware->engine == HARDWARE_ENGINE_QEMU)
        return true;
    text_fail(why, CODE_UNSUPPORTED,
              "--disk-bus %s needs --engine qemu; the compact engine has virtio and ahci",
              vm_bus_names[bus]);
    return false;
}

bool vm_check_drives(const struct machine_options *machine, struct text *why)
{
    const struct hardware *hardware = &machine->hardware;
    for (unsigned i = 0; i < MACHINE_DISKS_MAX; i++) {
        if (!vm_check_disk_bus(hardware, hardware_disk_bus(hardware, i), why))
            return false;
    }
    if (machine->cdroms[1].is_present && hardware->engine != HARDWARE_ENGINE_QEMU)
        text_fail(why, CODE_UNSUPPORTED,
                  "--second-cdrom needs --engine qemu; the compact engine has one CD-ROM drive");
    else if (machine->cdroms[1].is_present && !machine->cdroms[0].is_present)
        text_fail(why, CODE_SETTING,
                  "--second-cdrom needs a first CD-ROM drive; add --cdrom empty");
    else
        return true;
    return false;
}

bool vm_parse_physical_sector(struct hardware *hardware, const char *value, struct text *why)
{
    uint64_t bytes;
    if (!value_parse_size(value, NULL, &bytes, NULL) || (bytes != 512 && bytes != 4096)) {
        text_fail(why, CODE_SETTING, "use 4096 or 512");
        return false;
    }
    hardware->has_small_sectors = bytes == 512;
    return true;
}

void vm_format_physical_sector(const struct hardware *hardware, struct text *value)
{
    if (hardware->has_small_sectors)
        text_add(value, "512");
}

bool vm_parse_boot_order(struct hardware *hardware, const char *value, struct text *why)
{
    static const char *const devices[] = {"disk", "cdrom", "hd", "cd", "hdd", "dvd", NULL};
    int first = take_item(&value, devices);
    int second = value != NULL ? take_item(&value, devices) : first + 1;
    if (first < 0 || second < 0 || first % 2 == second % 2 || value != NULL) {
        text_fail(why, CODE_SETTING,
                  "use disk,cdrom or cdrom,disk; a VM cannot boot from the network");
        return false;
    }
    hardware->boots_cdrom_first = (unsigned)first % 2;
    return true;
}

void vm_format_boot_order(const struct hardware *hardware, struct text *value)
{
    if (hardware->boots_cdrom_first)
        text_add(value, "cdrom,disk");
}

const char *const vm_cdrom_members[MACHINE_CDROMS_MAX] = {"cdrom", "second_cdrom"};
const char *const vm_cdrom_names[MACHINE_CDROMS_MAX] = {"cdrom", "second-cdrom"};

// --- images --------------------------------------------------------------------------------------

// ISO 9660 and UDF leave the first 32 KiB to other uses, so those say nothing about such an image.
static bool has_file_system(int file)
{
    char name[5];
    return pread(file, name, sizeof(name), 0x8001) == sizeof(name) &&
           (memcmp(name, "CD001", sizeof(name)) == 0 || memcmp(name, "BEA01", sizeof(name)) == 0);
}

// What the primary volume descriptor of ISO 9660 states; 0 without one.
static uint64_t find_stated_bytes(int file)
{
    enum { DESCRIPTOR_AT = 0x8000, BLOCK_COUNT_AT = 80 };
    char head[BLOCK_COUNT_AT + sizeof(uint32_t)];
    uint32_t blocks;
    if (pread(file, head, sizeof(head), DESCRIPTOR_AT) != sizeof(head) ||
        strncmp(head, "\001CD001", strlen("\001CD001")) != 0)
        return 0;
    memcpy(&blocks, head + BLOCK_COUNT_AT, sizeof(blocks));
    return (uint64_t)le32toh(blocks) * ATAPI_BLOCK_BYTES;
}

// NULL if it is not compressed.
static const char *find_compression(int file)
{
    static const struct {
        const char *magic, *name;
    } formats[] = {
        {"\x1f\x8b\x08", "gzip"},     {"\3757zXZ", "xz"},    {"BZh", "bzip2"},
        {"\x28\xb5\x2f\xfd", "zstd"}, {"PK\x03\x04", "zip"}, {"7z\xbc\xaf", "7-Zip"},
    };
    char head[8] = "";
    if (has_file_system(file) || pread(file, head, sizeof(head), 0) < 0)
        return NULL;
    for (size_t i = 0; i < sizeof(formats) / sizeof(formats[0]); i++) {
        if (memcmp(head, formats[i].magic, strlen(formats[i].magic)) == 0)
            return formats[i].name;
    }
    return NULL;
}

bool vm_medium_check(const char *path, struct text *why)
{
    struct stat found;
    CLEANUP_CLOSE int file = path_named_open(path, O_RDONLY, 0);
    bool is_open = file >= 0 && fstat(file, &found) == 0;
    int error = is_open ? 0 : errno;
    const char *compression = is_open ? find_compression(file) : NULL;
    if (error == ENXIO || error == EISDIR || (is_open && !S_ISREG(found.st_mode)))
        text_fail(why, CODE_IMAGE, "%s: a CD image must be a regular file", path);
    else if (!is_open)
        text_fail(why, code_of_errno(error), "%s: %s", path, path_beneath_error_text(-error));
    else if (found.st_size == 0)
        text_fail(why, CODE_IMAGE, "%s: the CD image is empty", path);
    else if (compression != NULL)
        text_fail(why, CODE_IMAGE, "%s: the file is compressed with %s; unpack the CD image first",
                  path, compression);
    else if ((uint64_t)found.st_size < find_stated_bytes(file))
        text_fail(why, CODE_IMAGE,
                  "%s: the CD image is incomplete: it has %" PRIu64 " of %" PRIu64
                  " bytes; download "
                  "it again, or pad it with `truncate` to use it as it is",
                  path, (uint64_t)found.st_size, find_stated_bytes(file));
    else if (found.st_size % ATAPI_BLOCK_BYTES != 0)
        text_fail(why, CODE_IMAGE,
                  "%s: not a CD image, or an incomplete one: its size (%" PRIu64 " bytes) is not a "
                  "multiple of 2048; if it is complete, pad it with `truncate -s %%2048`",
                  path, (uint64_t)found.st_size);
    else
        return true;
    return false;
}

// The contents of a file that the VM's owner may not use are not looked at.
bool vm_medium_is_lost(const struct vm *vm, unsigned drive, struct text *how)
{
    const char *file = vm->machine.cdroms[drive].file;
    struct stat medium, home;
    TEXT(problem, 2 * PATH_MAX);
    if (file == NULL)
        return false;
    if (stat(file, &medium) != 0) {
        if (errno == ENOENT || errno == ENOTDIR || errno == ELOOP)
            text_add(how, "the CD image %s no longer exists", file);
    } else if (vm_access_check(vm, file, &problem) == VM_ACCESS_DENIED) {
        return false;
    } else if (stat(vm->directory, &home) == 0 && home.st_dev != medium.st_dev) {
        text_add(how, "the CD image %s is not on the VM's volume", file);
    } else if (!vm_medium_check(file, &problem) && problem.code == CODE_IMAGE) {
        text_add(how, "%s", problem.bytes);
    }
    return how->length > 0;
}

bool vm_medium_check_own(const struct vm *vm, struct text *why)
{
    for (unsigned drive = 0; drive < MACHINE_CDROMS_MAX; drive++) {
        const char *file = vm->machine.cdroms[drive].file;
        if (file == NULL || vm_medium_check(file, why))
            continue;
        text_add(why, "; this is the VM's CD, which `lunvm cdrom %s%s --eject` removes", vm->name,
                 drive > 0 ? " --second" : "");
        return false;
    }
    return true;
}

static bool are_equal(const char *one, const char *other)
{
    char bytes[2][1 << 16];
    CLEANUP_CLOSE int first = path_named_open(one, O_RDONLY, 0);
    CLEANUP_CLOSE int second = path_named_open(other, O_RDONLY | O_NOFOLLOW, 0);
    ssize_t count;
    do {
        count = read(first, bytes[0], sizeof(bytes[0]));
        if (count < 0 || read(second, bytes[1], sizeof(bytes[1])) != count ||
            memcmp(bytes[0], bytes[1], (size_t)count) != 0)
            return false;
    } while (count > 0);
    return true;
}

// The ending keeps it apart from lunvm's own files.
static void name_copy(const char *source, unsigned number, char name[PATH_MAX])
{
    const char *stem = strrchr(source, '/') + 1;
    stem += strspn(stem, ".");
    size_t length = strlen(stem);
    if (length >= strlen(".iso") && strcasecmp(stem + length - strlen(".iso"), ".iso") == 0)
        length -= strlen(".iso");
    if (length == 0 || length > NAME_MAX - 16) {
        stem = "cdrom";
        length = strlen(stem);
    }
    if (number == 1)
        snprintf(name, PATH_MAX, "%.*s.iso", (int)length, stem);
    else
        snprintf(name, PATH_MAX, "%.*s-%u.iso", (int)length, stem, number);
}

static bool copy_in(const char *directory, const char *source, char name[PATH_MAX],
                    struct text *why)
{
    for (unsigned number = 1; number <= COPIES_MAX; number++) {
        struct stat found;
        TEXT(path, 2 * PATH_MAX);
        name_copy(source, number, name);
        text_add(&path, "%s/%s", directory, name);
        if (lstat(path.bytes, &found) != 0)
            return machine_file_take_in(directory, source, name, why);
        if (are_equal(source, path.bytes))
            return true;
    }
    text_add(why, "%s: too many CD images with the name of %s; remove some", directory, source);
    return false;
}

// A bare name may be that of an image in the VM's directory.
static bool find_image(const char *directory, const char *wish, char path[PATH_MAX])
{
    TEXT(inside, 2 * PATH_MAX);
    text_add(&inside, "%s/%s", directory, wish);
    return path_named_resolve(wish, R_OK, path) == 0 ||
           (errno == ENOENT && *wish != '\0' && strchr(wish, '/') == NULL &&
            path_named_resolve(inside.bytes, R_OK, path) == 0);
}

bool vm_medium_take_in(const char *directory, const char *wish, char name[PATH_MAX],
                       struct text *why)
{
    char path[PATH_MAX];
    struct stat image, folder;
    if (!find_image(directory, wish, path) || stat(path, &image) != 0 ||
        stat(directory, &folder) != 0) {
        text_fail(why, code_of_errno(errno), "CD image '%s': %s", wish,
                  path_beneath_error_text(-errno));
        return false;
    }
    if (!vm_medium_check(path, why))
        return false;
    if (image.st_dev != folder.st_dev)
        return copy_in(directory, path, name, why);
    text_copy(name, PATH_MAX, path);
    return true;
}

bool vm_medium_set(struct vm *vm, unsigned drive, const char *name, struct text *why)
{
    struct machine_cdrom *cdrom = &vm->machine.cdroms[drive];
    if (name != NULL && !vm_access_grant(vm, name, why))
        return false;
    const char *file = name != NULL ? vm_keep_path(vm, name) : NULL;
    vm_forget(vm, cdrom->file);
    cdrom->file = file;
    return true;
}

// By its name in the description, which stays when the VM is renamed or cloned.
uint64_t vm_medium_identify(const struct vm *vm, unsigned drive)
{
    const char *file = vm->machine.cdroms[drive].file;
    if (file == NULL)
        return 0;
    const char *name = vm_inside(vm, file) != NULL ? vm_inside(vm, file) : file;
    return (uint64_t)strlen(name) << 32 | crc32c(0, name, strlen(name));
}

static void swap_buses(struct hardware *hardware, unsigned index)
{
    uint8_t *buses = hardware->disk_buses + index, first = buses[0];
    buses[0] = buses[1];
    buses[1] = first;
}

enum bus_edit { BUS_ADDED, BUS_REMOVED, BUS_SWAPPED };

static void edit_pending_buses(struct vm *vm, unsigned index, enum bus_edit edit)
{
    struct hardware buses = {.level = 0};
    struct json_object *value;
    TEXT(list, 16 * HARDWARE_DISKS_MAX);
    TEXT(ignored, 1); // the boot reports it
    if (!json_object_object_get_ex(vm->pending, "disk_bus", &value) ||
        (value != NULL && !vm_parse_disk_bus(&buses, json_object_get_string(value), &ignored)))
        return;
    if (edit == BUS_ADDED)
        vm_set_disk_bus(&buses, index, hardware_disk_bus(&vm->machine.hardware, index));
    else if (edit == BUS_REMOVED)
        vm_remove_disk_bus(&buses, index);
    else
        swap_buses(&buses, index);
    vm_format_disk_bus(&buses, &list);
    vm_pending_set(vm, "disk_bus", list.length > 0 ? json_object_new_string(list.bytes) : NULL);
}

void vm_pending_add_bus(struct vm *vm, unsigned index)
{
    edit_pending_buses(vm, index, BUS_ADDED);
}

void vm_pending_remove_bus(struct vm *vm, unsigned index)
{
    edit_pending_buses(vm, index, BUS_REMOVED);
}

void vm_swap_disk_buses(struct vm *vm, unsigned index)
{
    swap_buses(&vm->machine.hardware, index);
    edit_pending_buses(vm, index, BUS_SWAPPED);
}

bool vm_parse_disk_shares(struct hardware *hardware, const char *value, struct text *why)
{
    uint64_t shares;
    if (!value_parse_shares(value, &shares)) {
        text_add(why, "use " VALUE_SHARES_CHOICES);
        return false;
    }
    hardware->disk_shares = shares != VALUE_SHARES_NORMAL ? (unsigned)shares : 0;
    return true;
}

void vm_format_disk_shares(const struct hardware *hardware, struct text *value)
{
    if (hardware->disk_shares != 0)
        text_add(value, "%u", hardware->disk_shares);
}
