// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/link/vnc/canvas.h"

#include <png.h>
#include <stdio.h>

#include "base/cleanup.h"
#include "base/memory.h"

static uint32_t *new_pixels(void)
{
    return memory_resize(NULL, (size_t)VGA_WIDTH_MAX * VGA_HEIGHT_MAX, sizeof(uint32_t));
}

bool canvas_draw(struct canvas *canvas, const struct screen_frame *frame, bool is_lit)
{
    unsigned changes = frame->changes;
    if (canvas->pixels == NULL) {
        canvas->pixels = new_pixels();
        canvas->previous = new_pixels();
    } else if (changes == canvas->changes &&
               (is_lit == canvas->is_lit || !screen_blinks(&canvas->picture.registers))) {
        return false;
    }
    uint32_t *pixels = canvas->previous;
    canvas->previous = canvas->pixels;
    canvas->pixels = pixels;
    canvas->changes = changes;
    canvas->is_lit = is_lit;
    canvas->picture = frame->picture;
    canvas->size = screen_size_of(&canvas->picture.registers);
    screen_render(&canvas->picture.registers, frame->memory, is_lit, pixels);
    return true;
}

bool canvas_write_png(const struct canvas *canvas, int file)
{
    size_t count = (size_t)canvas->size.width * canvas->size.height;
    png_image image = {.version = PNG_IMAGE_VERSION,
                       .width = canvas->size.width,
                       .height = canvas->size.height,
                       .format = PNG_FORMAT_RGB};
    CLEANUP_FREE uint8_t *bytes = memory_resize(NULL, count, 3);
    for (size_t i = 0; i < 3 * count; i++)
        bytes[i] = (uint8_t)(canvas->pixels[i / 3] >> i % 3 * 8);
    FILE *stream = fdopen(file, "w");
    bool is_written = stream != NULL && png_image_write_to_stdio(&image, stream, 0, bytes, 0, NULL);
    if ((stream != NULL && fclose(stream) != 0) || !is_written) {
        perror("lunvm-vnc: cannot write the image");
        return false;
    }
    return true;
}
