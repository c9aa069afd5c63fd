// SPDX-License-Identifier: Apache-2.0
// Images in memory: what their map says while they are written, chains of parents, what a failing
// file does to them.
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/error.h"
#include "tests/sim/image/cut_file.h"
#include "vhd/edit/check.h"
#include "vhd/edit/copy.h"
#include "vhd/edit/create.h"
#include "vhd/host/file_posix.h"
#include "vhd/image_private.h"

enum { BLOCK = 1 << 20, SIZE = 8 * BLOCK };

static const enum vhd_format formats[] = {VHD_FORMAT_VHD, VHD_FORMAT_VHDX};

static void make_sized(struct cut_disk *disk, enum vhd_format format, uint64_t size_bytes,
                       const struct vhd_image *parent, const char *parent_path)
{
    struct vhd_create_request request = {
        .format = format,
        .kind = parent == NULL ? VHD_DYNAMIC : VHD_DIFFERENCING,
        .size_bytes = size_bytes,
        .block_bytes = BLOCK,
        .link = {parent, parent_path, NULL},
    };
    TEXT(why, 256);
    cut_disk_init(disk);
    struct vhd_file *file = cut_file_open(disk, "new", true);
    assert_int_equal(vhd_create(file, &request, &why), 0);
    vhd_file_close(file);
}

static void make(struct cut_disk *disk, enum vhd_format format, const struct vhd_image *parent,
                 const char *parent_path)
{
    make_sized(disk, format, SIZE, parent, parent_path);
}

static void ignore(struct vhd_check *check, const char *sentence)
{
    (void)check, (void)sentence;
}

static struct vhd_image *open_one(struct cut_disk *disk, bool is_writable)
{
    struct vhd_image *image;
    struct vhd_file *file = cut_file_open(disk, "image", is_writable);
    assert_int_equal(vhd_image_open(file, VHD_FORMAT_AUTO, &image, NULL), 0);
    return image;
}

// --- the map while the image is written ------------------------------------------------------

static void written_block_is_found_by_all(void **state)
{
    (void)state;
    for (size_t i = 0; i < 2; i++) {
        struct cut_disk disk;
        uint8_t byte = 7;
        make(&disk, formats[i], NULL, NULL);
        struct vhd_image *image = open_one(&disk, true);
        const struct vhd_map *map = vhd_image_map(image);
        assert_int_equal(vhd_map_lookup(map, 2 * BLOCK, 1).source, VHD_SOURCE_ZEROES);
        assert_int_equal(vhd_image_write(image, 2 * BLOCK + 5, &byte, 1), 0);
        struct vhd_extent extent = vhd_map_lookup(map, 2 * BLOCK + 5, 1);
        assert_true(extent.source == VHD_SOURCE_FILE && extent.can_write);
        disk_pages_read(&disk.pages, extent.file_offset, &byte, 1);
        assert_int_equal(byte, 7);
        assert_int_equal((extent.file_offset - 5) % 4096, 0); // fit for direct I/O
        assert_true(vhd_image_has_pending(image));
        assert_int_equal(vhd_image_flush(image), 0);
        assert_false(vhd_image_has_pending(image));
        assert_int_equal(vhd_image_close(image), 0);
        cut_disk_deinit(&disk);
    }
}

static void zeroes_take_no_space(void **state)
{
    (void)state;
    struct cut_disk disk;
    make(&disk, VHD_FORMAT_VHDX, NULL, NULL);
    struct vhd_image *image = open_one(&disk, true);
    uint64_t file_bytes = disk.size_bytes;
    assert_int_equal(vhd_image_zero(image, 100, SIZE - 100), 0);
    assert_int_equal(disk.size_bytes, file_bytes);
    vhd_image_close(image);
    cut_disk_deinit(&disk);
}

// A flush that failed once does not succeed later: what the host dropped is not known.
static void failed_flush_stays_failed(void **state)
{
    (void)state;
    struct cut_disk disk;
    make(&disk, VHD_FORMAT_VHD, NULL, NULL);
    struct vhd_image *image = open_one(&disk, true);
    assert_int_equal(vhd_image_write(image, 0, "x", 1), 0);
    disk.failure = -EIO;
    assert_int_equal(vhd_image_flush(image), -EIO);
    disk.failure = 0;
    assert_int_equal(vhd_image_flush(image), -EIO);
    assert_int_equal(vhd_image_close(image), -EIO);
    cut_disk_deinit(&disk);
}

// Who waits for space tries again and again: the file does not grow by that, and nothing is lost.
static void full_file_system_is_outlived(void **state)
{
    (void)state;
    struct cut_disk disk;
    uint8_t bytes[2] = {0};
    make(&disk, VHD_FORMAT_VHDX, NULL, NULL);
    struct vhd_image *image = open_one(&disk, true);
    assert_int_equal(vhd_image_write(image, 0, "x", 1), 0);
    uint64_t end = image->end;
    disk.is_full = true;
    for (int i = 0; i < 3; i++) {
        assert_int_equal(vhd_image_write(image, 2 * BLOCK, "y", 1), -ENOSPC);
        assert_int_equal(vhd_image_flush(image), -ENOSPC); // no room for the table
    }
    assert_int_equal(image->end, end);
    disk.is_full = false;
    assert_int_equal(vhd_image_write(image, 2 * BLOCK, "y", 1), 0);
    assert_int_equal(vhd_image_flush(image), 0);
    assert_int_equal(vhd_image_close(image), 0);
    image = open_one(&disk, false);
    assert_int_equal(vhd_image_read(image, 0, &bytes[0], 1), 0);
    assert_int_equal(vhd_image_read(image, 2 * BLOCK, &bytes[1], 1), 0);
    assert_memory_equal(bytes, "xy", 2);
    assert_int_equal(vhd_image_close(image), 0);
    cut_disk_deinit(&disk);
}

// Some programs end the last block with the disk, which may have half of it.
static void cut_last_block_is_whole(void **state)
{
    (void)state;
    for (size_t i = 0; i < 2; i++) {
        struct cut_disk disk;
        struct vhd_check check = {.report = ignore};
        uint8_t bytes[2] = {0};
        make_sized(&disk, formats[i], SIZE - BLOCK / 2, NULL, NULL);
        struct vhd_image *image = open_one(&disk, true);
        assert_int_equal(vhd_image_write(image, SIZE - BLOCK / 2 - 1, "x", 1), 0);
        assert_int_equal(vhd_image_close(image), 0);
        struct vhd_file *file = cut_file_open(&disk, "image", true);
        uint64_t footer_bytes = formats[i] == VHD_FORMAT_VHD ? 512 : 0;
        assert_int_equal(vhd_file_resize(file, file->size_bytes - BLOCK / 2 - footer_bytes), 0);
        vhd_file_close(file);

        image = open_one(&disk, true);
        assert_int_equal(vhd_image_read(image, SIZE - BLOCK / 2 - 1, bytes, 1), 0);
        assert_int_equal(bytes[0], 'x');
        assert_int_equal(vhd_image_write(image, 0, "y", 1), 0);
        assert_int_equal(vhd_image_close(image), 0);
        image = open_one(&disk, false);
        assert_int_equal(vhd_image_read(image, SIZE - BLOCK / 2 - 2, bytes, 2), 0);
        assert_memory_equal(bytes, "\0x", 2);
        assert_int_equal(vhd_check_image(image, false, &check), 0);
        assert_int_equal(check.problem_count, 0);
        vhd_image_close(image);
        cut_disk_deinit(&disk);
    }
}

// --- threads ---------------------------------------------------------------------------------

enum { THREAD_BLOCKS = 512, THREAD_BLOCK_BYTES = 4096 };

struct reader {
    const struct vhd_map *map;
    int fd;
    _Atomic bool is_done;
    uint64_t found;
};

// What the map names is in the file already, and belongs to the block that was asked for.
static void *read_by_map(void *context)
{
    struct reader *reader = context;
    // Once more over all when they are there: this thread may not have run before.
    for (uint64_t i = 0, left = THREAD_BLOCKS; left > 0; i++, left -= reader->is_done) {
        uint64_t block = i * 7 % THREAD_BLOCKS, word = 0;
        struct vhd_extent extent =
            vhd_map_lookup(reader->map, block * THREAD_BLOCK_BYTES, THREAD_BLOCK_BYTES);
        if (extent.source != VHD_SOURCE_FILE)
            continue;
        if (pread(reader->fd, &word, sizeof(word), (off_t)extent.file_offset) != sizeof(word) ||
            word != block + 1)
            return reader;
        reader->found++;
    }
    return NULL;
}

static void threads_look_while_blocks_come(void **state)
{
    (void)state;
    char path[] = "/tmp/vhd-threads-XXXXXX";
    struct vhd_create_request request = {
        .format = VHD_FORMAT_VHD,
        .kind = VHD_DYNAMIC,
        .size_bytes = THREAD_BLOCKS * THREAD_BLOCK_BYTES,
        .block_bytes = THREAD_BLOCK_BYTES,
    };
    struct vhd_file *file;
    struct vhd_image *image;
    pthread_t thread;
    void *wrong;
    TEXT(why, 256);
    int fd = mkstemp(path);
    assert_true(fd >= 0 && unlink(path) == 0);
    assert_int_equal(vhd_posix_create(path, &file), 0);
    struct reader reader = {.fd = open(path, O_RDONLY)};
    unlink(path);
    close(fd);
    assert_int_equal(vhd_create(file, &request, &why), 0);
    assert_int_equal(vhd_image_open(file, VHD_FORMAT_VHD, &image, &why), 0);
    reader.map = vhd_image_map(image);
    assert_int_equal(pthread_create(&thread, NULL, read_by_map, &reader), 0);
    for (uint64_t i = 0; i < THREAD_BLOCKS; i++) {
        uint64_t block = i * 5 % THREAD_BLOCKS, word = block + 1;
        assert_int_equal(vhd_image_write(image, block * THREAD_BLOCK_BYTES, &word, sizeof(word)),
                         0);
    }
    reader.is_done = true;
    pthread_join(thread, &wrong);
    assert_null(wrong);
    assert_true(reader.found > 0);
    close(reader.fd);
    assert_int_equal(vhd_image_close(image), 0);
}

// --- copies ----------------------------------------------------------------------------------

// A raw disk, with a hole, and an end that no file system can share.
static void copy_shares_what_it_can(void **state)
{
    (void)state;
    for (size_t i = 0; i < 2; i++) {
        struct cut_disk raw, disk;
        struct vhd_image *source, *target;
        uint8_t *bytes = calloc(1, SIZE), *copied = calloc(1, SIZE);
        uint64_t shared_bytes = 0;
        memset(bytes, 5, 3 * BLOCK + 700);
        cut_disk_init(&raw);
        struct vhd_file *file = cut_file_open(&raw, "raw", true);
        assert_int_equal(vhd_file_write(file, 0, bytes, 3 * BLOCK + 700), 0);
        assert_int_equal(vhd_file_resize(file, SIZE - 512), 0);
        assert_int_equal(vhd_image_open(file, VHD_FORMAT_RAW, &source, NULL), 0);
        make(&disk, formats[i], NULL, NULL);
        disk.can_share = true;
        target = open_one(&disk, true);
        assert_int_equal(vhd_copy(source, target, NULL, &shared_bytes), 0);
        assert_int_equal(shared_bytes, disk.shared_bytes);
        assert_true(shared_bytes >= SIZE - 4096);
        assert_int_equal(vhd_image_read(target, 0, copied, SIZE), 0);
        assert_memory_equal(bytes, copied, SIZE);
        assert_int_equal(vhd_image_close(target), 0);
        vhd_image_close(source);
        cut_disk_deinit(&disk);
        cut_disk_deinit(&raw);
        free(bytes);
        free(copied);
    }
}

// --- chains ----------------------------------------------------------------------------------

struct chain {
    struct cut_opener opener;
    struct cut_disk disks[CUT_NAMES_MAX];
    char names[CUT_NAMES_MAX][12];
    unsigned count;
};

static struct chain *chain_new(enum vhd_format format, unsigned count)
{
    struct chain *chain = calloc(1, sizeof(*chain));
    struct vhd_image *parent = NULL;
    cut_opener_init(&chain->opener);
    for (unsigned i = 0; i < count; i++) {
        snprintf(chain->names[i], sizeof(chain->names[i]), "%u", i);
        make(&chain->disks[i], format, parent, i == 0 ? NULL : chain->names[i - 1]);
        vhd_image_close(parent);
        parent = open_one(&chain->disks[i], false);
        cut_opener_add(&chain->opener, chain->names[i], &chain->disks[i]);
    }
    vhd_image_close(parent);
    chain->count = count;
    return chain;
}

static void chain_free(struct chain *chain)
{
    for (unsigned i = 0; i < chain->count; i++)
        cut_disk_deinit(&chain->disks[i]);
    free(chain);
}

static int open_chain(struct chain *chain, unsigned top, struct vhd_image **image, struct text *why)
{
    return vhd_chain_open(&chain->opener.opener, chain->names[top], VHD_FORMAT_AUTO, 0, image, why);
}

static void depth_is_limited(void **state)
{
    (void)state;
    struct chain *chain = chain_new(VHD_FORMAT_VHD, VHD_CHAIN_MAX + 1);
    struct vhd_image *image;
    TEXT(why, 256);
    uint8_t byte = 1;
    assert_int_equal(open_chain(chain, VHD_CHAIN_MAX - 1, &image, &why), 0);
    assert_int_equal(vhd_image_read(image, 5, &byte, 1), 0);
    assert_int_equal(byte, 0);
    vhd_image_close(image);
    assert_int_equal(open_chain(chain, VHD_CHAIN_MAX, &image, &why), -ERROR_IMAGE_CHAIN);
    chain_free(chain);
}

static void loop_is_refused(void **state)
{
    (void)state;
    for (size_t i = 0; i < 2; i++) {
        struct chain *chain = chain_new(formats[i], 3);
        struct vhd_image *image;
        TEXT(why, 256);
        chain->opener.disks[0] = &chain->disks[2]; // the first one's name leads to the last one
        assert_int_equal(open_chain(chain, 2, &image, &why), -ERROR_IMAGE_CHAIN);
        assert_non_null(strstr(why.bytes, "its own ancestor"));
        chain_free(chain);
    }
}

static struct vhd_image *open_child(struct cut_disk disks[2], bool is_writable)
{
    struct vhd_image *child = open_one(&disks[1], is_writable);
    child->parent = open_one(&disks[0], false);
    return child;
}

// A VHD does not tell blocks that are whole from those that are not, until they are written.
static void bitmaps_are_asked_for_where_parents_show_through(void **state)
{
    struct cut_disk disks[2];
    uint8_t byte = 7;
    (void)state;
    make(&disks[0], VHD_FORMAT_VHD, NULL, NULL);
    struct vhd_image *parent = open_one(&disks[0], false);
    make(&disks[1], VHD_FORMAT_VHD, parent, "image");
    vhd_image_close(parent);
    struct vhd_image *child = open_child(disks, true);
    assert_int_equal(vhd_image_write(child, 2 * BLOCK, &byte, 1), 0);
    assert_false(vhd_image_needs_bitmap(child, 0, SIZE));
    assert_int_equal(vhd_image_close(child), 0);
    child = open_child(disks, false);
    assert_true(vhd_image_needs_bitmap(child, 0, SIZE));
    assert_true(vhd_image_needs_bitmap(child, 3 * BLOCK - 1, 1));
    assert_false(vhd_image_needs_bitmap(child, 0, 2 * BLOCK));
    assert_false(vhd_image_needs_bitmap(child, 3 * BLOCK, SIZE - 3 * BLOCK));
    assert_int_equal(vhd_image_close(child), 0);
    cut_disk_deinit(&disks[0]);
    cut_disk_deinit(&disks[1]);
}

static void other_parent_is_refused(void **state)
{
    (void)state;
    for (size_t i = 0; i < 2; i++) {
        struct chain *chain = chain_new(formats[i], 2);
        struct vhd_image *image;
        TEXT(why, 256);
        cut_disk_deinit(&chain->disks[0]);
        make(&chain->disks[0], formats[i], NULL, NULL);
        assert_int_equal(open_chain(chain, 1, &image, &why), -ERROR_IMAGE_PARENT_CHANGED);
        chain->opener.names[0] = "gone";
        assert_int_equal(open_chain(chain, 1, &image, &why), -ERROR_IMAGE_PARENT);
        chain_free(chain);
    }
}

// Of a VHDX every writer renews the GUID that its children know; of a VHD the file's time changes.
static void changed_parent_is_refused(void **state)
{
    (void)state;
    struct chain *chain = chain_new(VHD_FORMAT_VHDX, 2);
    struct vhd_image *image = open_one(&chain->disks[0], true);
    TEXT(why, 256);
    assert_int_equal(vhd_image_write(image, 0, "x", 1), 0);
    vhd_image_close(image);
    assert_int_equal(open_chain(chain, 1, &image, &why), -ERROR_IMAGE_PARENT_CHANGED);
    chain_free(chain);

    chain = chain_new(VHD_FORMAT_VHD, 2);
    struct vhd_image *child = open_one(&chain->disks[1], false);
    struct vhd_image *parent = open_one(&chain->disks[0], false);
    assert_int_equal(vhd_chain_check_parent(child, parent, 0, &why), 0);
    vhd_image_file(parent)->modified_s += 60;
    assert_int_equal(vhd_chain_check_parent(child, parent, 0, &why), -ERROR_IMAGE_PARENT_CHANGED);
    assert_non_null(strstr(why.bytes, "60 s after"));
    assert_int_equal(vhd_chain_check_parent(child, parent, VHD_CHAIN_SAME_UUID, &why), 0);
    vhd_image_close(child);
    vhd_image_close(parent);
    chain_free(chain);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(written_block_is_found_by_all),
        cmocka_unit_test(zeroes_take_no_space),
        cmocka_unit_test(failed_flush_stays_failed),
        cmocka_unit_test(full_file_system_is_outlived),
        cmocka_unit_test(cut_last_block_is_whole),
        cmocka_unit_test(threads_look_while_blocks_come),
        cmocka_unit_test(copy_shares_what_it_can),
        cmocka_unit_test(depth_is_limited),
        cmocka_unit_test(loop_is_refused),
        cmocka_unit_test(bitmaps_are_asked_for_where_parents_show_through),
        cmocka_unit_test(other_parent_is_refused),
        cmocka_unit_test(changed_parent_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
