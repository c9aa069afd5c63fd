// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/link/screen/screen_frame.h"

#include <string.h>

struct screen_pages screen_picture_pages(const struct screen_picture *picture)
{
    struct vga_range shown = vga_shown_range(&picture->registers);
    return (struct screen_pages){shown.first / SCREEN_PAGE_BYTES,
                                 (shown.first + shown.bytes + SCREEN_PAGE_BYTES - 1) /
                                     SCREEN_PAGE_BYTES};
}

void screen_frame_begin(struct screen_frame *frame)
{
    frame->begun++;
}

static bool update(void *to, const void *from, size_t bytes)
{
    bool differs = memcmp(to, from, bytes) != 0;
    if (differs)
        memcpy(to, from, bytes);
    return differs;
}

bool screen_frame_put_page(struct screen_frame *frame, uint32_t page, const uint8_t *bytes)
{
    return update(frame->memory + (size_t)page * SCREEN_PAGE_BYTES, bytes, SCREEN_PAGE_BYTES);
}

bool screen_frame_put_shown(struct screen_frame *frame, const struct screen_picture *picture,
                            const uint8_t *memory)
{
    struct screen_pages pages = screen_picture_pages(picture);
    bool differs = false;
    for (uint32_t page = pages.first; page < pages.end; page++)
        differs |= screen_frame_put_page(frame, page, memory + (size_t)page * SCREEN_PAGE_BYTES);
    return differs;
}

void screen_frame_finish(struct screen_frame *frame, const struct screen_picture *picture,
                         bool has_new_pages)
{
    if (update(&frame->picture, picture, sizeof(*picture)) || has_new_pages)
        frame->changes++;
    frame->finished = frame->begun;
}

bool screen_frame_is_newer(const struct screen_frame *frame, unsigned begun)
{
    return (int)(frame->finished - begun) > 0;
}
