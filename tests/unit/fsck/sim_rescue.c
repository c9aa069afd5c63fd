// SPDX-License-Identifier: Apache-2.0
#include "tests/unit/fsck/sim_rescue.h"

#include "base/check.h"
#include "base/cleanup.h"
#include "base/memory.h"
#include "fs/probe/lun_find.h"
#include "fsck/rescue.h"

// The search reads without a scheduler, so its requests must complete at once.
struct search {
    struct block_device device; // first
    struct sim_disk *disk;
    struct rescue rescue;
};

void __wrap_lun_search(struct lun_search *search, const char *known);
void __wrap_lun_search(struct lun_search *search, const char *known)
{
    (void)search, (void)known;
}

static void submit(struct block_device *device, struct block_request *request)
{
    CHECK(request->operation == BLOCK_READ);
    sim_disk_peek(((struct search *)device)->disk, request->offset, request->buffer,
                  request->length);
    request->complete(request, 0);
}

static int open_volume(void *context, struct check *check)
{
    static const struct block_device_operations operations = {.submit = submit};
    struct search *search = context;
    struct block_device *path = check->device;
    search->device = *path;
    search->device.operations = &operations;
    check->device = &search->device;
    int result = rescue_open(&search->rescue, check, 0);
    check->device = path;
    return result;
}

int sim_rescue(struct world *world, struct sim_disk *disk, char *output, size_t output_bytes)
{
    CLEANUP_FREE struct search *search = memory_new(sizeof(*search));
    search->disk = disk;
    return ring2_fsck_open_and_repair(&(struct ring2_fsck_opener){open_volume, search}, world, disk,
                                      output, output_bytes);
}
