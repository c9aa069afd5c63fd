// SPDX-License-Identifier: Apache-2.0
// VHD and VHDX images. The script says what image to make, with a parent perhaps and a log that
// waits, and what to change in its headers, tables, locators and log; checksums are put right where
// it says so. The image is opened, read, checked, repaired, written, compacted and resized. What
// must hold beside "no crash": nothing outside the file is read (vhd/file.c), and what was repaired
// is found clean.
#include <errno.h>
#include <string.h>

#include "base/check.h"
#include "base/error.h"
#include "tests/fuzz/fuzz.h"
#include "tests/lib/image_states.h"
#include "tests/sim/image/cut_file.h"
#include "vhd/edit/check.h"
#include "vhd/edit/compact.h"
#include "vhd/edit/create.h"
#include "vhd/edit/resize.h"
#include "vhd/format/vhdx_log_format.h"
#include "vhd/image_private.h"

enum {
    MARK_VHD,
    MARK_VHDX,
    MARK_CHILD,
    MARK_LOG,
    MARK_DAMAGED,
    MARK_REPAIRED,
    MARK_WRITTEN,
    MARK_FIRST_ERROR,
    MARK_ERRORS = 9,
};
static const char *const marks[] = {
    "a VHD that can be opened",
    "a VHDX that can be opened",
    "a child that is read through its parent",
    "a log that is replayed",
    "a block outside the file",
    "a repaired image",
    "an image that is written, compacted and resized",
    "a bad format",
    "a bad footer",
    "a bad header",
    "a read outside the file",
    "an unknown feature",
    "a bad log",
    "a bad size",
    "a missing parent",
    "a changed parent",
    NULL,
};

enum { SIZE_BYTES = 3 << 20, PARTS = 10, WRITES_MAX = 8 };

struct world {
    struct cut_disk parent, disk;
    struct cut_opener opener;
    bool is_vhdx;
    uint64_t reached;
};

// --- making ----------------------------------------------------------------------------------

static void note(struct world *world, int result)
{
    int number = -result - ERROR_IMAGE_FORMAT;
    if (result < 0 && number >= 0 && number < MARK_ERRORS)
        world->reached |= 1ull << (MARK_FIRST_ERROR + number);
}

static struct vhd_image *open_image(struct world *world, unsigned flags)
{
    struct vhd_image *image = NULL;
    TEXT(why, 512);
    note(world,
         vhd_chain_open(&world->opener.opener, "image", VHD_FORMAT_AUTO, flags, &image, &why));
    return image;
}

static void write_some(struct vhd_image *image, unsigned count)
{
    static const uint8_t bytes[4096] = {1, 2, 3};
    uint64_t size_bytes = vhd_image_map(image)->size_bytes;
    for (unsigned i = 0; i < count; i++) {
        uint64_t offset = size_bytes / (count + 1) * i, length = size_bytes - offset;
        vhd_image_write(image, offset, bytes, length < sizeof(bytes) ? length : sizeof(bytes));
    }
    vhd_image_zero(image, 0, size_bytes < 512 ? size_bytes : 512);
}

static void make(struct world *world, struct cut_disk *disk, const struct vhd_image *parent,
                 struct fuzz_script *script)
{
    uint8_t shape = fuzz_take_byte(script), writes = fuzz_take_byte(script) % WRITES_MAX;
    struct vhd_create_request request = {
        .format = world->is_vhdx ? VHD_FORMAT_VHDX : VHD_FORMAT_VHD,
        .kind = parent != NULL ? VHD_DIFFERENCING
                : shape & 1    ? VHD_FIXED
                               : VHD_DYNAMIC,
        .size_bytes = SIZE_BYTES,
        .block_bytes = world->is_vhdx ? 1 << 20 : 64 << 10,
        .link = {parent, "parent", shape & 2 ? "/x/parent" : NULL},
    };
    TEXT(why, 256);
    struct vhd_file *file = cut_file_open(disk, "new", true);
    struct vhd_image *image;
    CHECK(vhd_create(file, &request, &why) == 0);
    CHECK(vhd_image_open(file, request.format, &image, &why) == 0);
    if (parent == NULL)
        write_some(image, writes);
    CHECK(vhd_image_close(image) == 0);
}

static void make_all(struct world *world, struct fuzz_script *script)
{
    uint8_t what = fuzz_take_byte(script);
    struct random random;
    world->is_vhdx = what & 1;
    cut_disk_init(&world->parent);
    cut_disk_init(&world->disk);
    cut_opener_init(&world->opener);
    cut_opener_add(&world->opener, "image", &world->disk);
    cut_opener_add(&world->opener, "parent", &world->parent);
    if (what & 2) {
        make(world, &world->parent, NULL, script);
        struct vhd_file *file = cut_file_open(&world->parent, "parent", false);
        struct vhd_image *parent;
        CHECK(vhd_image_open(file, VHD_FORMAT_AUTO, &parent, NULL) == 0);
        make(world, &world->disk, parent, script);
        vhd_image_close(parent);
    } else {
        make(world, &world->disk, NULL, script);
    }
    if (world->is_vhdx && (what & 4)) {
        struct vhd_file *file = cut_file_open(&world->disk, "image", true);
        random_init(&random, what);
        image_make_log(file, 4, &random);
        vhd_file_close(file);
    }
}

// --- spoiling --------------------------------------------------------------------------------

// Where a script's changes begin, and how long the part is.
static uint64_t place_of(const struct world *world, unsigned part, uint64_t *length)
{
    static const struct {
        uint64_t offset, length;
    } vhd[] = {{0, 512}, {512, 1024}, {1536, 2048}, {4096, 512}},
      vhdx[] = {{0, 512},
                {VHDX_HEADER_OFFSET, 4096},
                {VHDX_HEADER_OFFSET + VHDX_TABLE_BYTES, 4096},
                {VHDX_REGIONS_OFFSET, VHDX_TABLE_BYTES},
                {VHDX_REGIONS_OFFSET + VHDX_TABLE_BYTES, VHDX_TABLE_BYTES},
                {2 << 20, VHDX_TABLE_BYTES},
                {(2 << 20) + VHDX_TABLE_BYTES, 4096},
                {3 << 20, 4096},
                {1 << 20, 1 << 20}};
    if (!world->is_vhdx && part % 5 == 4) {
        *length = 512;
        return world->disk.size_bytes < 512 ? 0 : world->disk.size_bytes - 512;
    }
    *length = world->is_vhdx ? vhdx[part % 9].length : vhd[part % 5].length;
    return world->is_vhdx ? vhdx[part % 9].offset : vhd[part % 5].offset;
}

static void seal_log(struct vhd_file *file, uint64_t offset, uint64_t length)
{
    struct vhdx_log_entry_disk head;
    static uint8_t entry[1 << 20];
    for (uint64_t at = 0; at < length; at += 4096) {
        if (vhd_file_read(file, offset + at, &head, sizeof(head)) < 0 ||
            memcmp(head.signature, "loge", 4) != 0 || le32_get(head.length) < 4096 ||
            le32_get(head.length) > length - at)
            continue;
        if (vhd_file_read(file, offset + at, entry, le32_get(head.length)) == 0) {
            vhdx_log_entry_seal(entry);
            vhd_file_write(file, offset + at, entry, sizeof(head));
        }
    }
}

static void seal(const struct world *world, struct vhd_file *file, unsigned part, uint64_t offset)
{
    static uint8_t bytes[VHDX_TABLE_BYTES];
    size_t length = !world->is_vhdx ? 1024 : part % 9 >= 3 ? VHDX_TABLE_BYTES : 4096;
    if (world->is_vhdx && part % 9 == 8) {
        seal_log(file, offset, 1 << 20);
        return;
    }
    if (!world->is_vhdx && part % 5 == 4)
        length = 512;
    if (vhd_file_read(file, offset, bytes, length) < 0)
        return;
    if (!world->is_vhdx && part % 5 == 1)
        vhd_header_seal((void *)bytes);
    else if (!world->is_vhdx)
        vhd_footer_seal((void *)bytes);
    else if (part % 9 <= 2)
        vhdx_header_seal((void *)bytes);
    else
        vhdx_region_table_seal(bytes);
    bool is_sealed =
        world->is_vhdx ? part % 9 >= 1 && part % 9 <= 4 : part % 5 <= 1 || part % 5 == 4;
    if (is_sealed)
        vhd_file_write(file, offset, bytes, length);
}

static void spoil(struct world *world, struct fuzz_script *script)
{
    for (unsigned i = 0; i < 64 && script->left > 0; i++) {
        uint8_t how = fuzz_take_byte(script), part = fuzz_take_byte(script), bytes[8];
        uint64_t length, begin = place_of(world, part, &length);
        uint64_t offset = begin + fuzz_take_u16(script) % length;
        struct vhd_file *file = cut_file_open(&world->disk, "image", true);
        fuzz_take(script, bytes, how % 8 + 1);
        if (how & 128)
            vhd_file_resize(file, (uint64_t)(how & 127) * (world->disk.size_bytes / 100 + 1));
        else if (offset + 8 <= file->size_bytes)
            vhd_file_write(file, offset, bytes, how % 8 + 1);
        if (how & 64)
            seal(world, file, part, begin);
        vhd_file_close(file);
    }
}

// --- using -----------------------------------------------------------------------------------

static void ignore(struct vhd_check *check, const char *sentence)
{
    (void)check, (void)sentence;
}

static void read_some(struct world *world, struct vhd_image *image)
{
    static uint8_t bytes[64 << 10];
    uint64_t size_bytes = vhd_image_map(image)->size_bytes;
    for (unsigned i = 0; i < 64; i++) {
        uint64_t offset = size_bytes / 64 * i, length = size_bytes - offset;
        length = length < sizeof(bytes) ? length : sizeof(bytes);
        note(world, vhd_image_read(image, offset, bytes, length));
    }
}

static void look(struct world *world)
{
    struct vhd_check check = {.report = ignore};
    struct vhd_information information;
    struct vhd_image *image = open_image(world, 0);
    if (image == NULL)
        return;
    vhd_image_information(image, &information);
    world->reached |= 1u << (information.format == VHD_FORMAT_VHDX ? MARK_VHDX : MARK_VHD);
    world->reached |= vhd_image_parent(image) != NULL ? 1u << MARK_CHILD : 0;
    world->reached |= information.has_log ? 1u << MARK_LOG : 0;
    world->reached |= information.blocks_damaged > 0 ? 1u << MARK_DAMAGED : 0;
    read_some(world, image);
    vhd_check_image(image, false, &check);
    vhd_image_close(image);
}

// True: the image was repaired, if that was needed, and is found clean.
static bool repair(struct world *world)
{
    struct vhd_check check = {.report = ignore};
    struct vhd_image *image = open_image(world, VHD_CHAIN_WRITABLE);
    if (image == NULL)
        return false;
    int result = vhd_check_image(image, true, &check);
    bool is_fine = result == 0 && check.repaired_count == check.problem_count;
    int closed = vhd_image_close(image);
    if (!is_fine || closed < 0)
        return false;
    if (check.repaired_count > 0)
        world->reached |= 1u << MARK_REPAIRED;
    image = open_image(world, 0);
    CHECK(image != NULL);
    CHECK(vhd_check_image(image, false, &check) == 0 && check.problem_count == 0);
    vhd_image_close(image);
    return true;
}

static void use(struct world *world)
{
    TEXT(why, 256);
    struct vhd_image *image = open_image(world, VHD_CHAIN_WRITABLE);
    if (image == NULL)
        return;
    write_some(image, 4);
    int result = vhd_compact(image, NULL);
    if (result == 0 || result == -EOPNOTSUPP)
        result = vhd_resize(image, vhd_image_map(image)->size_bytes + (1 << 20), &why);
    if (result == 0) {
        read_some(world, image);
        world->reached |= 1u << MARK_WRITTEN;
    }
    vhd_image_close(image);
}

static uint64_t run(const uint8_t *bytes, size_t length)
{
    struct fuzz_script script = {bytes, length};
    struct world world = {.reached = 0};
    make_all(&world, &script);
    spoil(&world, &script);
    look(&world);
    if (repair(&world))
        use(&world);
    cut_disk_deinit(&world.disk);
    cut_disk_deinit(&world.parent);
    return world.reached;
}

// --- seeds -----------------------------------------------------------------------------------

static size_t seed(unsigned number, uint8_t *bytes)
{
    // What to make; then: how, part, offset, bytes.
    static const struct {
        uint8_t length, bytes[24];
    } seeds[] = {
        {3, {0, 0, 5}},                                         // a dynamic VHD
        {3, {0, 1, 5}},                                         // a fixed one
        {3, {1, 0, 5}},                                         // a dynamic VHDX
        {5, {2, 0, 5, 2, 0}},                                   // a VHD and its child
        {5, {3, 0, 5, 2, 0}},                                   // a VHDX and its child
        {3, {5, 0, 5}},                                         // a log
        {11, {0, 0, 5, 3, 3, 0, 0, 0x7f, 0, 0, 0}},             // a block of a VHD outside the file
        {15, {1, 0, 5, 7, 7, 0, 0, 6, 0, 0, 0, 0xff, 0, 0, 0}}, // and of a VHDX
        {10, {0, 1, 5, 2, 4, 0, 0, 'x', 'y', 'z'}},             // no format
        {10, {0, 1, 5, 2, 4, 70, 0, 'x', 'y', 'z'}},            // a footer's UUID
        {10, {0, 0, 5, 2, 1, 40, 0, 'x', 'y', 'z'}},            // a header's UUID
        {9, {0, 1, 5, 65, 4, 12, 0, 0, 9}},                     // version 9
        {14,
         {5, 0, 5, 64 + 6, 2, 72, 0, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff}}, // log elsewhere
        {15, {0, 1, 5, 64 + 7, 4, 48, 0, 0xff, 0, 0, 0, 0, 0, 0, 0}},            // its size
        {16, {2, 0, 5, 0, 0, 0, 2, 4, 0, 'q', 64 + 1, 1, 64, 0, 0, 'q'}}, // its parent's name
        {11, {2, 0, 5, 2, 0, 64 + 1, 1, 40, 0, 1, 2}},                    // its parent's UUID
    };
    if (number >= sizeof(seeds) / sizeof(seeds[0]))
        return 0;
    memcpy(bytes, seeds[number].bytes, seeds[number].length);
    return seeds[number].length;
}

const struct fuzz_target fuzz_target = {"vhd", run, seed, marks};
