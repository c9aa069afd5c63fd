// SPDX-License-Identifier: Apache-2.0
#include "fs/export/export_meters.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/memory.h"
#include "fs/export/export_private.h"

static int compare_inodes(const void *left, const void *right)
{
    uint64_t a = (*(const struct export *const *)left)->options.inode;
    uint64_t b = (*(const struct export *const *)right)->options.inode;
    return (a > b) - (a < b);
}

static const struct export **sort_exports(const struct exports *exports, size_t *count)
{
    const struct export *export;
    size_t capacity = 1;
    LIST_FOREACH (export, &exports->all, link)
        capacity++;
    const struct export **sorted = memory_resize(NULL, capacity, sizeof(const struct export *));
    *count = 0;
    LIST_FOREACH (export, &exports->all, link) {
        if (export_has_server(export))
            sorted[(*count)++] = export;
    }
    qsort(sorted, *count, sizeof(const struct export *), compare_inodes);
    return sorted;
}

static void add_queues(const struct export *export, struct io_meter *total)
{
    for (unsigned i = 0; i < export_queue_count(export); i++) {
        const struct export_queue *queue = __atomic_load_n(&export->queues[i], __ATOMIC_ACQUIRE);
        if (queue != NULL)
            io_meter_merge(total, export_queue_io_meter(queue));
    }
}

void exports_copy_meters(const struct exports *exports, struct disk_meters *disks)
{
    size_t count;
    const struct export **sorted = sort_exports(exports, &count);
    *disks = (struct disk_meters){.of = memory_new((count + 1) * sizeof(*disks->of))};
    for (size_t i = 0; i < count; i++) {
        const struct export_options *options = &sorted[i]->options;
        if (i == 0 || options->inode != sorted[i - 1]->options.inode) {
            struct disk_meter *disk = &disks->of[disks->count++];
            disk->inode = export_is_device(options) ? 0 : options->inode;
            disk->file = strdup(options->file);
            disk->claim = strdup(options->claim);
            CHECK(disk->file != NULL && disk->claim != NULL);
        }
        add_queues(sorted[i], &disks->of[disks->count - 1].meter);
    }
    free(sorted);
}

void disk_meters_deinit(struct disk_meters *disks)
{
    for (size_t i = 0; i < disks->count; i++) {
        free(disks->of[i].file);
        free(disks->of[i].claim);
    }
    free(disks->of);
}
