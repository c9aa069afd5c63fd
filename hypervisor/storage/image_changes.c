// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/image_changes.h"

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

int image_changes_find(const struct image_changes *changes, uint64_t offset, uint64_t *length,
                       enum change *change)
{
    struct place before, after;
    if (changes->map != NULL) {
        bool has_changed = change_map_has_changed(changes->map, changes->epoch, offset, length);
        *change = has_changed ? CHANGE_TO_DATA : CHANGE_NONE;
        return 0;
    }
    int result = locate(changes->before, offset, length, &before);
    if (result == 0)
        result = locate(changes->after, offset, length, &after);
    if (result == 0)
        *change = compare(changes, before, after, length);
    return result;
}
