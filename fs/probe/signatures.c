// SPDX-License-Identifier: Apache-2.0
#include "fs/probe/signatures.h"

#include <blkid/blkid.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "fs/format/boot_signature.h"

static void free_probe(blkid_probe *probe)
{
    if (*probe != NULL)
        blkid_free_probe(*probe);
}

// NULL if libblkid cannot look at it.
static blkid_probe probe_new(int fd)
{
    blkid_probe probe = blkid_new_probe();
    if (probe == NULL)
        return NULL;
    if (blkid_probe_set_device(probe, fd, 0, 0) != 0) {
        blkid_free_probe(probe);
        return NULL;
    }
    blkid_probe_enable_superblocks(probe, 1);
    blkid_probe_set_superblocks_flags(probe, BLKID_SUBLKS_TYPE | BLKID_SUBLKS_MAGIC |
                                                 BLKID_SUBLKS_LABEL | BLKID_SUBLKS_UUID);
    blkid_probe_enable_partitions(probe, 1);
    blkid_probe_set_partitions_flags(probe, BLKID_PARTS_MAGIC);
    return probe;
}

// What libblkid calls it: a file system's type or a partition table's.
static void describe(blkid_probe probe, struct text *what)
{
    const char *type = NULL;
    if (blkid_probe_lookup_value(probe, "TYPE", &type, NULL) == 0)
        text_add(what, "%s", type);
    else if (blkid_probe_lookup_value(probe, "PTTYPE", &type, NULL) == 0)
        text_add(what, "a partition table (%s)", type);
    else
        text_add(what, "a signature that libblkid recognises");
}

static bool is_ours(blkid_probe probe)
{
    const char *owner = NULL;
    return blkid_probe_lookup_value(probe, "MOUNT", &owner, NULL) == 0 &&
           strcmp(owner, BOOT_SIGNATURE_OWNER) == 0;
}

// 0: found; 1: nothing; negative: libblkid has failed.
static int probe_others(blkid_probe probe)
{
    int found = probe == NULL ? -1 : blkid_do_probe(probe);
    while (found == 0 && is_ours(probe))
        found = blkid_do_probe(probe);
    return found;
}

void signatures_identify(const char *path, struct signature_names *names)
{
    CLEANUP_CLOSE int fd = open(path, O_RDONLY | O_CLOEXEC);
    __attribute__((cleanup(free_probe))) blkid_probe probe = fd >= 0 ? probe_new(fd) : NULL;
    const char *value;
    struct text type;
    *names = (struct signature_names){0};
    if (probe_others(probe) != 0)
        return;
    text_init(&type, names->type, sizeof(names->type));
    describe(probe, &type);
    if (blkid_probe_lookup_value(probe, "LABEL", &value, NULL) == 0)
        text_copy(names->label, sizeof(names->label), value);
    if (blkid_probe_lookup_value(probe, "UUID", &value, NULL) == 0 ||
        blkid_probe_lookup_value(probe, "PTUUID", &value, NULL) == 0)
        text_copy(names->uuid, sizeof(names->uuid), value);
}

int signatures_find(const char *path, struct text *what)
{
    CLEANUP_CLOSE int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    __attribute__((cleanup(free_probe))) blkid_probe probe = probe_new(fd);
    int found = probe_others(probe);
    if (found == 0)
        describe(probe, what);
    return found < 0 ? -EIO : found == 0 ? 1 : 0;
}

int signatures_wipe(const char *path)
{
    CLEANUP_CLOSE int fd = open(path, O_RDWR | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    __attribute__((cleanup(free_probe))) blkid_probe probe = probe_new(fd);
    if (probe == NULL)
        return -EIO;
    int found;
    while ((found = blkid_do_probe(probe)) == 0) {
        if (blkid_do_wipe(probe, 0) != 0)
            return -EIO;
    }
    return found < 0 || fsync(fd) != 0 ? -EIO : 0;
}
