// SPDX-License-Identifier: Apache-2.0
// read_disk PLACE BACKUP DISK [OFFSET LENGTH]: prints a disk as libguestfs gets it, in reads that
// are aligned with nothing.
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/check.h"
#include "base/host/draft.h"
#include "hypervisor/manage/guest_files/backup_disks.h"

static bool print_disk(struct backup_disks *disks, char **numbers, struct text *why)
{
    static uint8_t bytes[300007];
    struct vhd_information image;
    unsigned disk = (unsigned)strtoul(numbers[0], NULL, 0);
    CHECK(disk < disks->count);
    vhd_image_information(disks->images[disk], &image);
    uint64_t offset = numbers[1] != NULL ? strtoull(numbers[1], NULL, 0) : 0;
    uint64_t end = numbers[1] != NULL ? offset + strtoull(numbers[2], NULL, 0) : image.size_bytes;
    for (; offset < end; offset += sizeof(bytes)) {
        size_t length = MIN(sizeof(bytes), end - offset);
        if (!backup_disks_read(disks, disk, offset, bytes, length, why))
            return false;
        CHECK(draft_write(STDOUT_FILENO, bytes, length) == 0);
    }
    return true;
}

int main(int argc, char **argv)
{
    static struct backup_disks disks;
    REPOSITORY(repository);
    SERIES(series);
    size_t index;
    TEXT(why, SERIES_WHY_BYTES);
    CHECK(argc == 4 || argc == 6);
    if (repository_open(&repository, argv[1], REPOSITORY_USE, &why) &&
        series_find(&series, &repository, argv[2], &index, &why) &&
        backup_disks_open(&disks, &series, index, &why) && print_disk(&disks, argv + 3, &why))
        return EXIT_SUCCESS;
    (void)fprintf(stderr, "%s\n", why.bytes);
    return EXIT_FAILURE;
}
