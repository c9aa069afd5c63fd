// SPDX-License-Identifier: Apache-2.0
// The header's layout is that of "LUKS2 On-Disk Format Specification", section 2.1. Only cryptsetup
// verifies it.
#include "fs/probe/luks_lun.h"

#include <errno.h>
#include <fcntl.h>
#include <stddef.h>
#include <string.h>

#include "base/block/sysfs.h"
#include "base/cleanup.h"
#include "base/host/paths.h"
#include "base/text.h"
#include "fs/probe/device_roll.h"
#include "fs/probe/lun_stack.h"

#define BLOCK_CLASS       "/sys/class/block"
#define CRYPTSETUP_PREFIX "CRYPT-LUKS2-"

enum { HEADER_BYTES = 4096, SECOND_HEADER_OFFSET = 16384, SILENCE_MS = 5000 };

struct header_disk {
    alignas(HEADER_BYTES) char magic_and_version[8];
    char size_and_sequence[16];
    char label[48];
    char algorithm_and_salt[96];
    char uuid[40];
    char subsystem[48];
};
static_assert(offsetof(struct header_disk, subsystem) == 208);

// --- one LUN -------------------------------------------------------------------------------------

// An ID becomes a file's name.
static bool is_id(const char *field)
{
    return memchr(field, '\0', LUKS_ID_BYTES) != NULL &&
           strspn(field, "0123456789abcdef-") == LUKS_ID_BYTES - 1;
}

static int read_header(int device, off_t offset, const char *magic, struct luks_lun *lun)
{
    struct header_disk header;
    ssize_t length = pread(device, &header, sizeof(header), offset);
    if (length < 0)
        return -errno;
    if (length != sizeof(header) ||
        memcmp(header.magic_and_version, magic, sizeof(header.magic_and_version)) != 0 ||
        memcmp(header.subsystem, LUKS_SUBSYSTEM, sizeof(LUKS_SUBSYSTEM)) != 0 ||
        !is_id(header.label) || !is_id(header.uuid))
        return -ENODATA;
    memcpy(lun->uuid, header.uuid, LUKS_ID_BYTES);
    memcpy(lun->key_id, header.label, LUKS_ID_BYTES);
    return 0;
}

// The one device in the folder "holders" or "slaves" of `name`.
static bool find_neighbour(const char *name, const char *folder, char found[LUN_NAME_BYTES])
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    TEXT(path, PATH_MAX);
    text_add(&path, BLOCK_CLASS "/%s/%s", name, folder);
    if (paths_add_entries(&names, AT_FDCWD, path.bytes) != 0 || names.count != 1)
        return false;
    text_copy(found, LUN_NAME_BYTES, names.each[0]);
    return true;
}

static bool is_map(const char *name)
{
    char directory[PATH_MAX], map[NAME_MAX];
    sysfs_join(directory, BLOCK_CLASS, name);
    return sysfs_read(directory, "dm/name", map, sizeof(map)) &&
           strncmp(map, LUKS_MAP_PREFIX, strlen(LUKS_MAP_PREFIX)) == 0 &&
           sysfs_read(directory, "dm/uuid", map, sizeof(map)) &&
           strncmp(map, CRYPTSETUP_PREFIX, strlen(CRYPTSETUP_PREFIX)) == 0;
}

bool luks_lun_find_map(const char *path, char map[PATH_MAX])
{
    char name[LUN_NAME_BYTES], holder[LUN_NAME_BYTES];
    if (!lun_stack_name(lun_stack_number(path), name) || !find_neighbour(name, "holders", holder) ||
        !is_map(holder))
        return false;
    lun_stack_path("/dev", holder, map);
    return true;
}

int luks_lun_read(const char *path, struct luks_lun *lun)
{
    char real[PATH_MAX], name[LUN_NAME_BYTES], below[LUN_NAME_BYTES];
    *lun = (struct luks_lun){};
    if (realpath(path, real) == NULL)
        return -errno;
    if (!lun_stack_name(lun_stack_number(real), name))
        return -ENODATA;
    const char *own = is_map(name) && find_neighbour(name, "slaves", below) ? below : name;
    lun_stack_path("/dev", own, lun->path);
    sysfs_join(real, BLOCK_CLASS, own);
    if (!sysfs_read(real, "dm/name", lun->name, sizeof(lun->name)))
        text_copy(lun->name, sizeof(lun->name), own);
    luks_lun_find_map(lun->path, lun->map);
    CLEANUP_CLOSE int device = open(lun->path, O_RDONLY | O_DIRECT | O_NONBLOCK | O_CLOEXEC);
    if (device < 0)
        return -errno;
    int result = read_header(device, 0, "LUKS\xba\xbe\0\2", lun);
    return result == 0 || read_header(device, SECOND_HEADER_OFFSET, "SKUL\xba\xbe\0\2", lun) == 0
               ? 0
               : result;
}

bool luks_lun_is_first(const struct luks_lun *lun)
{
    return strcmp(lun->uuid, lun->key_id) == 0;
}

// --- all of them ---------------------------------------------------------------------------------

struct header_roll {
    struct device_roll roll; // first
    const struct paths *devices;
    struct paths *found;
};

static void examine(const struct device_roll *, const char *path, void *finding)
{
    struct luks_lun lun;
    *(bool *)finding = luks_lun_read(path, &lun) == 0;
}

static void heard(struct device_roll *roll, size_t index, const void *finding)
{
    const struct header_roll *call = (const struct header_roll *)roll;
    if (finding != NULL && *(const bool *)finding)
        paths_add(call->found, call->devices->each[index]);
}

static void list_devices(struct paths *devices)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    paths_add_entries(&names, AT_FDCWD, BLOCK_CLASS);
    for (size_t i = 0; i < names.count; i++) {
        const char *name = names.each[i];
        char path[PATH_MAX], map[PATH_MAX];
        lun_stack_path("/dev", name, path);
        if (!is_map(name) && !lun_stack_is_guest_disk(name) && !lun_stack_is_unsettled(name) &&
            (!lun_stack_is_covered(name, NULL) || luks_lun_find_map(path, map)))
            paths_add(devices, path);
    }
}

void luks_lun_visit_all(luks_lun_visitor *visit, void *context)
{
    CLEANUP_PATHS struct paths devices = {.count = 0};
    CLEANUP_PATHS struct paths found = {.count = 0};
    struct header_roll call = {{examine, heard, SILENCE_MS}, &devices, &found};
    list_devices(&devices);
    device_roll_call(&call.roll, &devices);
    paths_sort(&found);
    for (size_t i = 0; i < found.count; i++) {
        struct luks_lun lun;
        if (luks_lun_read(found.each[i], &lun) == 0)
            visit(context, &lun);
    }
}
