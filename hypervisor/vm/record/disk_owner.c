// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/record/disk_owner.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/xattr.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/text.h"

#define ATTRIBUTE "trusted.lunvm.owner" // "VM DISK FILE"

enum { VALUE_BYTES = 3 * PERSISTENT_ID_BYTES, LINK_BYTES = 32 };

// The file is not opened: it may be in use.
static int find(const char *path, struct text *link)
{
    int file = path_named_open(path, O_PATH, 0);
    text_add(link, "/proc/self/fd/%d", file);
    return file;
}

bool disk_owner_read(const char *path, struct disk_owner *owner)
{
    char value[VALUE_BYTES] = "", named[PERSISTENT_ID_BYTES];
    struct persistent_id id;
    TEXT(link, LINK_BYTES);
    CLEANUP_CLOSE int file = find(path, &link);
    return file >= 0 && getxattr(link.bytes, ATTRIBUTE, value, sizeof(value) - 1) > 0 &&
           sscanf(value, "%36s %36s %36s", owner->vm, owner->disk, named) == 3 &&
           persistent_id_read(file, &id) == 0 && strcmp(id.text, named) == 0;
}

void disk_owner_write_open(int file, const char *vm, const char *disk)
{
    struct persistent_id id;
    TEXT(link, LINK_BYTES);
    TEXT(value, VALUE_BYTES);
    if (file < 0 || persistent_id_read(file, &id) != 0)
        return;
    text_add(&link, "/proc/self/fd/%d", file);
    text_add(&value, "%s %s %s", vm, disk, id.text);
    setxattr(link.bytes, ATTRIBUTE, value.bytes, value.length, 0);
}

void disk_owner_write(const char *path, const char *vm, const char *disk)
{
    struct disk_owner present;
    if (disk_owner_read(path, &present) && strcmp(present.vm, vm) == 0 &&
        strcmp(present.disk, disk) == 0)
        return;
    CLEANUP_CLOSE int file = path_named_open(path, O_PATH, 0);
    disk_owner_write_open(file, vm, disk);
}

bool disk_owner_remove(const char *path)
{
    TEXT(link, LINK_BYTES);
    CLEANUP_CLOSE int file = find(path, &link);
    return file >= 0 && removexattr(link.bytes, ATTRIBUTE) == 0;
}
