// SPDX-License-Identifier: Apache-2.0
// vhd-io IMAGE RAW SEED COUNT: the same random writes and zeroings to an image, through vhd/, and
// to a raw file beside it, through the kernel; flushes and reopens the image now and then.
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/error.h"
#include "base/random.h"
#include "tests/lib/image_states.h"
#include "vhd/host/file_posix.h"

enum { BYTES_MAX = 600 << 10 };

static struct vhd_image *open_image(const char *path)
{
    struct vhd_posix_opener opener;
    struct vhd_image *image;
    TEXT(why, 512);
    vhd_posix_opener_init(&opener, 0);
    int result =
        vhd_chain_open(&opener.opener, path, VHD_FORMAT_AUTO, VHD_CHAIN_WRITABLE, &image, &why);
    if (result == 0)
        return image;
    fprintf(stderr, "vhd-io: %s: %s\n", path, why.length > 0 ? why.bytes : error_text(result));
    exit(1);
}

static void must(int is_done, const char *what)
{
    if (is_done)
        return;
    fprintf(stderr, "vhd-io: %s fails\n", what);
    exit(1);
}

// A range of whole sectors that is short more often than long.
static void draw_range(struct random *random, uint64_t size_bytes, uint64_t *offset,
                       uint64_t *length)
{
    *length = 512 * (1 + random_below(random, (BYTES_MAX / 512) >> random_below(random, 11)));
    *offset = 512 * random_below(random, size_bytes / 512);
    if (*length > size_bytes - *offset)
        *length = size_bytes - *offset;
}

static int zero_range(char **argv)
{
    struct vhd_image *image = open_image(argv[2]);
    must(vhd_image_zero(image, strtoull(argv[3], NULL, 0), strtoull(argv[4], NULL, 0)) == 0,
         "a zeroing");
    return vhd_image_close(image) == 0 ? 0 : 1;
}

static int leave_log(char **argv)
{
    struct vhd_posix_opener opener;
    struct vhd_file *file;
    struct random random;
    random_init(&random, strtoull(argv[3], NULL, 0));
    vhd_posix_opener_init(&opener, 0);
    must(opener.opener.open(&opener.opener, NULL, argv[2], true, &file) == 0, "opening the image");
    image_make_log(file, 4 + (unsigned)random_below(&random, 40), &random);
    vhd_file_close(file);
    return 0;
}

int main(int argc, char **argv)
{
    static uint8_t bytes[BYTES_MAX];
    struct random random;
    if (argc == 4 && strcmp(argv[1], "--log") == 0)
        return leave_log(argv);
    if (argc != 5) {
        fputs(
            "usage: vhd-io IMAGE RAW SEED COUNT | --zero IMAGE OFFSET LENGTH | --log IMAGE SEED\n",
            stderr);
        return 2;
    }
    if (strcmp(argv[1], "--zero") == 0)
        return zero_range(argv);
    struct vhd_image *image = open_image(argv[1]);
    int fd = open(argv[2], O_WRONLY);
    must(fd >= 0, "opening the raw file");
    random_init(&random, strtoull(argv[3], NULL, 0));
    uint64_t size_bytes = vhd_image_map(image)->size_bytes, offset, length;
    for (unsigned long i = strtoul(argv[4], NULL, 0); i > 0; i--) {
        bool is_zero = random_one_in(&random, 8);
        draw_range(&random, size_bytes, &offset, &length);
        memset(bytes, is_zero ? 0 : (int)(1 + random_below(&random, 255)), length);
        must(pwrite(fd, bytes, length, (off_t)offset) == (ssize_t)length,
             "a write to the raw file");
        must((is_zero ? vhd_image_zero(image, offset, length)
                      : vhd_image_write(image, offset, bytes, length)) == 0,
             "a write to the image");
        if (random_one_in(&random, 10))
            must(vhd_image_flush(image) == 0, "a flush");
        if (random_one_in(&random, 20)) {
            must(vhd_image_close(image) == 0, "closing the image");
            image = open_image(argv[1]);
        }
    }
    must(vhd_image_close(image) == 0, "closing the image");
    return close(fd) == 0 ? 0 : 1;
}
