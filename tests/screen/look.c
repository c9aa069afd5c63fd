// SPDX-License-Identifier: Apache-2.0
// Looks at a screenshot:
//
//   look PNG X Y         prints the image's size and that pixel: 640x480 rrggbb
//   look PNG FONT TEXT   fails if the image does not show TEXT
//
// FONT has 16 bytes for each ASCII character, which is 8 pixels wide in a cell of 8 or 9.
#include <ctype.h>
#include <png.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { ROWS = 16, COLUMNS = 8, CHARACTERS = 128 };

struct page {
    png_image image;
    uint32_t *pixels;
    uint8_t font[CHARACTERS][ROWS];
};

static uint32_t pixel_at(const struct page *page, size_t x, size_t y)
{
    return page->pixels[y * page->image.width + x] & 0xffffff;
}

static bool is_ink(const struct page *page, char character, size_t x, size_t y)
{
    return (page->font[character & 0x7f][y] >> (COLUMNS - 1 - x) & 1) != 0;
}

// All dots have the color `ink`, and no other pixel has it.
static bool has_text(const struct page *page, const char *text, const uint32_t *corner, size_t cell,
                     uint32_t ink)
{
    for (; *text != '\0'; text++, corner += cell) {
        for (size_t i = 0; i < ROWS * COLUMNS; i++) {
            size_t x = i % COLUMNS, y = i / COLUMNS;
            if ((corner[y * page->image.width + x] == ink) != is_ink(page, *text, x, y))
                return false;
        }
    }
    return true;
}

// This runs in emulated hosts, so most places are ruled out by two pixels: the corner, which is
// never a dot, and the first dot.
static bool find_text(const struct page *page, const char *text, size_t cell)
{
    size_t width = page->image.width, length = strlen(text) * cell, dot = 0;
    while (dot < ROWS * COLUMNS - 1 && !is_ink(page, *text, dot % COLUMNS, dot / COLUMNS))
        dot++;
    dot = dot / COLUMNS * width + dot % COLUMNS;
    for (size_t top = 0; top + ROWS <= page->image.height; top++) {
        const uint32_t *corner = page->pixels + top * width, *end = corner + width;
        for (; corner + length <= end; corner++) {
            if (*corner != corner[dot] && has_text(page, text, corner, cell, corner[dot]))
                return true;
        }
    }
    return false;
}

static bool read_font(struct page *page, const char *path)
{
    FILE *file = fopen(path, "rb");
    bool is_read = file != NULL && fread(page->font, sizeof(page->font), 1, file) == 1;
    return file != NULL && fclose(file) == 0 && is_read;
}

static bool print_pixel(const struct page *page, size_t x, size_t y)
{
    return x < page->image.width && y < page->image.height &&
           printf("%ux%u %06x\n", page->image.width, page->image.height, pixel_at(page, x, y)) > 0;
}

int main(int argc, char **argv)
{
    static struct page page = {.image = {.version = PNG_IMAGE_VERSION}};
    if (argc != 4 || !png_image_begin_read_from_file(&page.image, argv[1]))
        return 2;
    page.image.format = PNG_FORMAT_BGRA;
    page.pixels = calloc((size_t)page.image.width * page.image.height, sizeof(uint32_t));
    if (page.pixels == NULL || !png_image_finish_read(&page.image, NULL, page.pixels, 0, NULL))
        return 2;
    if (isdigit(argv[2][0]))
        return !print_pixel(&page, strtoul(argv[2], NULL, 10), strtoul(argv[3], NULL, 10));
    if (!read_font(&page, argv[2]))
        return 2;
    return !find_text(&page, argv[3], COLUMNS) && !find_text(&page, argv[3], COLUMNS + 1);
}
