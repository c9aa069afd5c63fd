// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/image_changes.h"

#include "base/memory.h"

struct place {
    enum { NOWHERE, IN_IMAGE, IN_PARENT } kind; // parents do not change
    uint64_t file_offset;
};

static int locate(struct vhd_image *image, uint64_t offset, uint64_t *length, struct place *place)
{
    struct vhd_image *holder = NULL;
    struct vhd_extent extent = {.source = VHD_SOURCE_ZEROES, .length = *length};
    int result = image != NULL ? vhd_image_find(image, offset, *length, &holder, &extent) : 0;
    *length = extent.length;
    *place = (struct place){extent.source == VHD_SOURCE_ZEROES ? NOWHERE
                            : holder == image                  ? IN_IMAGE
                                                               : IN_PARENT,
                            extent.file_offset};
    return result;
}

static enum change compare(const struct image_changes *changes, struct place before,
                           struct place after, uint64_t *length)
{
    if (after.kind == IN_IMAGE &&
        (changes->before == NULL ||
         (before.kind == IN_IMAGE && before.file_offset == after.file_offset)))
        return changes_find(&changes->files, after.file_offset, length);
    if (after.kind != IN_IMAGE && after.kind == before.kind)
        return CHANGE_NONE;
    return after.kind == NOWHERE ? CHANGE_TO_ZEROES : CHANGE_TO_DATA;
}

static int copy_data(struct image_changes *changes, uint64_t offset, size_t length)
{
    int result = vhd_image_read(changes->after, offset, changes->buffer, length);
    changes->copied_bytes += length;
    if (result != 0)
        return result;
    return memory_is_zero(changes->buffer, length)
               ? vhd_image_zero(changes->target, offset, length)
               : vhd_image_write(changes->target, offset, changes->buffer, length);
}

static int copy_stamped(struct image_changes *changes, uint64_t offset, uint64_t *length)
{
    uint64_t step = *length < IMAGE_CHANGES_STEP_BYTES ? *length : IMAGE_CHANGES_STEP_BYTES;
    // What is skipped is looked at in one go; the guest may change it between both looks.
    if (!change_map_has_changed(changes->map, changes->epoch, offset, &step) &&
        !change_map_has_changed(changes->map, changes->epoch, offset, length))
        return 0;
    *length = step;
    return copy_data(changes, offset, step);
}

int image_changes_copy(struct image_changes *changes, uint64_t offset, uint64_t *length)
{
    struct place before, after;
    if (changes->map != NULL)
        return copy_stamped(changes, offset, length);
    int result = locate(changes->before, offset, length, &before);
    if (result == 0)
        result = locate(changes->after, offset, length, &after);
    if (result != 0)
        return result;
    enum change change = compare(changes, before, after, length);
    if (change != CHANGE_TO_DATA)
        return change == CHANGE_NONE ? 0 : vhd_image_zero(changes->target, offset, *length);
    if (*length > IMAGE_CHANGES_STEP_BYTES)
        *length = IMAGE_CHANGES_STEP_BYTES;
    return copy_data(changes, offset, *length);
}
