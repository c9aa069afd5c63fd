// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/image/image_life.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/error.h"
#include "base/memory.h"
#include "vhd/edit/check.h"
#include "vhd/edit/compact.h"
#include "vhd/edit/resize.h"

enum { STEPS = 60, CUT_ONE_IN = 6 };

void image_fail(struct image_history *history, const char *what, int error)
{
    if (history->result->is_failed)
        return;
    history->result->is_failed = true;
    snprintf(history->result->failure, IMAGE_HISTORY_FAILURE_BYTES, "%s: %s", what,
             error < 0 ? error_text(error) : "it must not");
}

static void trace(const struct image_history *history, const char *what, uint64_t first,
                  uint64_t count)
{
    if (history->options->trace != NULL)
        fprintf(history->options->trace, "%6" PRIu64 " %s %" PRIu64 " +%" PRIu64 "\n",
                history->disk.changes, what, first, count);
}

// --- looking at images -----------------------------------------------------------------------

static struct vhd_image *open_pair(struct image_history *history, struct cut_disk *parent,
                                   struct cut_disk *disk, unsigned flags)
{
    struct cut_opener opener;
    struct vhd_image *image;
    TEXT(why, 256);
    cut_opener_init(&opener);
    cut_opener_add(&opener, "parent", parent);
    cut_opener_add(&opener, "image", disk);
    int result = vhd_chain_open(&opener.opener, "image", VHD_FORMAT_AUTO, flags, &image, &why);
    if (result == 0)
        return image;
    image_fail(history, why.length > 0 ? why.bytes : "the image cannot be opened", result);
    return NULL;
}

struct vhd_image *image_open(struct image_history *history, struct cut_disk *disk, bool is_writable)
{
    return open_pair(history, &history->parent, disk, is_writable ? VHD_CHAIN_WRITABLE : 0);
}

static void compare(struct image_history *history, struct vhd_image *image, const char *when)
{
    uint64_t bytes = vhd_image_map(image)->size_bytes;
    TEXT(what, 256);
    if (bytes != history->model.sector_count * 512 && bytes != history->next_bytes) {
        image_fail(history, "the disk has a size that nobody gave it", 0);
        return;
    }
    int result = vhd_image_read(image, 0, history->buffer, bytes);
    if (result < 0)
        image_fail(history, when, result);
    else if (!image_model_accepts(&history->model, history->buffer, bytes / 512, &what) &&
             !history->result->is_failed) {
        history->result->is_failed = true;
        snprintf(history->result->failure, IMAGE_HISTORY_FAILURE_BYTES, "%s: %s", when, what.bytes);
    }
}

static void ignore(struct vhd_check *check, const char *sentence)
{
    (void)check, (void)sentence;
}

// --- what a cut leaves -----------------------------------------------------------------------

static void expect_clean(struct image_history *history, struct vhd_image *image)
{
    struct vhd_check check = {.report = ignore};
    int result = vhd_check_image(image, false, &check);
    if (result < 0 || check.problem_count > 0)
        image_fail(history, "the check finds something after a cut and a write", result);
}

// Writes a little to what a cut has left: nothing else may change by it, and all is well then.
static void go_on(struct image_history *history, struct cut_disk *parent, struct cut_disk *disk)
{
    struct vhd_image *image = open_pair(history, parent, disk, VHD_CHAIN_WRITABLE);
    if (image == NULL)
        return;
    uint64_t bytes = vhd_image_map(image)->size_bytes;
    uint64_t offset = random_below(&history->random, bytes / 512) * 512;
    uint8_t *before = memory_new(bytes), sector[512];
    memset(sector, 0x77, sizeof(sector));
    int result = vhd_image_read(image, 0, before, bytes);
    memcpy(before + offset, sector, sizeof(sector));
    if (result == 0)
        result = vhd_image_write(image, offset, sector, sizeof(sector));
    if (result < 0)
        image_fail(history, "the image cannot be written after a cut", result);
    vhd_image_close(image);
    image = open_pair(history, parent, disk, 0);
    if (image != NULL) {
        result = vhd_image_read(image, 0, history->buffer, bytes);
        if (result < 0 || memcmp(history->buffer, before, bytes) != 0)
            image_fail(history, "a write after a cut changes something else", result);
        expect_clean(history, image);
    }
    vhd_image_close(image);
    free(before);
}

static void look_at_cut(void *context)
{
    struct image_history *history = context;
    struct random *random = &history->random;
    struct cut_disk left, left_parent;
    if (!history->is_watched || history->result->is_failed ||
        (!history->options->cuts_everywhere && !random_one_in(random, CUT_ONE_IN)))
        return;
    history->result->cuts++;
    cut_disk_copy(&history->disk, &left, random);
    cut_disk_copy(&history->parent, &left_parent, history->is_parent_cut ? random : NULL);
    struct vhd_image *image =
        open_pair(history, &left_parent, &left, random_one_in(random, 2) ? VHD_CHAIN_WRITABLE : 0);
    if (image != NULL) {
        compare(history, image, "after a cut");
        vhd_image_close(image);
    }
    if (!history->result->is_failed && random_one_in(random, 3))
        go_on(history, &left_parent, &left);
    cut_disk_deinit(&left);
    cut_disk_deinit(&left_parent);
}

static void watch(struct image_history *history, struct cut_disk *disk)
{
    disk->hook = look_at_cut;
    disk->context = history;
}

// --- the guest -------------------------------------------------------------------------------

void image_change(struct image_history *history, bool is_zero)
{
    uint64_t count = 1 + random_below(&history->random, IMAGE_WRITE_SECTORS_MAX);
    uint64_t first = random_below(&history->random, history->model.sector_count);
    if (count > history->model.sector_count - first)
        count = history->model.sector_count - first;
    trace(history, is_zero ? "zero" : "write", first, count);
    image_model_write(&history->model, first, count, is_zero, history->written);
    int result = is_zero
                     ? vhd_image_zero(history->image, first * 512, count * 512)
                     : vhd_image_write(history->image, first * 512, history->written, count * 512);
    if (result < 0)
        image_fail(history, "a write fails", result);
    *(is_zero ? &history->result->zeroes : &history->result->writes) += 1;
}

void image_flush(struct image_history *history)
{
    trace(history, "flush", 0, 0);
    int result = vhd_image_flush(history->image);
    if (result < 0)
        image_fail(history, "a flush fails", result);
    image_model_flush(&history->model);
    history->result->flushes++;
}

void image_reopen(struct image_history *history)
{
    trace(history, "reopen", 0, 0);
    int result = vhd_image_close(history->image);
    if (result < 0)
        image_fail(history, "the image cannot be closed", result);
    history->image = image_open(history, &history->disk, true);
    if (history->image != NULL)
        compare(history, history->image, "after closing");
}

static void crash(struct image_history *history)
{
    struct cut_disk left;
    trace(history, "crash", 0, 0);
    history->is_watched = false;
    cut_disk_copy(&history->disk, &left, &history->random);
    history->disk.failure = -EIO;
    vhd_image_close(history->image);
    cut_disk_deinit(&history->disk);
    cut_disk_copy(&left, &history->disk, NULL);
    cut_disk_deinit(&left);
    watch(history, &history->disk);
    history->image = image_open(history, &history->disk, true);
    if (history->image != NULL)
        compare(history, history->image, "after a crash");
    image_model_settle(&history->model, history->buffer);
    history->is_watched = true;
    history->result->crashes++;
}

// --- the administrator -----------------------------------------------------------------------

static void compact(struct image_history *history)
{
    trace(history, "compact", 0, 0);
    int result = vhd_compact(history->image, NULL);
    if (result < 0)
        image_fail(history, "the image cannot be compacted", result);
    image_model_flush(&history->model);
    compare(history, history->image, "after it was compacted");
    history->result->compactions++;
}

static void resize(struct image_history *history)
{
    uint64_t unit = history->request.sector_bytes / 512;
    uint64_t units = 1 + random_below(&history->random, history->model.sector_count_max / unit);
    TEXT(why, 256);
    image_flush(history);
    trace(history, "resize", 0, units * unit);
    history->next_bytes = units * unit * 512;
    int result = vhd_resize(history->image, history->next_bytes, &why);
    if (result < 0)
        image_fail(history, "the disk cannot be resized", result);
    image_model_resize(&history->model, units * unit);
    history->next_bytes = 0;
    compare(history, history->image, "after it was resized");
    history->result->resizes++;
}

static void relink(struct image_history *history)
{
    struct vhd_link link = {vhd_image_parent(history->image), "../somewhere/else/parent", NULL};
    if (link.parent == NULL)
        return;
    trace(history, "relink", 0, 0);
    int result = vhd_link_set(history->image, &link);
    if (result < 0)
        image_fail(history, "the image cannot be linked anew", result);
    history->result->relinks++;
}

static void merge(struct image_history *history)
{
    TEXT(why, 256);
    image_flush(history);
    trace(history, "merge", 0, 0);
    vhd_image_close(history->image);
    history->is_parent_cut = true;
    watch(history, &history->parent);
    history->image = open_pair(history, &history->parent, &history->disk,
                               VHD_CHAIN_WRITABLE | VHD_CHAIN_WRITABLE_PARENT);
    int result = history->image == NULL ? 0 : vhd_merge(history->image, NULL, &why);
    if (result < 0)
        image_fail(history, "the image cannot be merged", result);
    if (history->image != NULL)
        compare(history, history->image, "after it was merged");
    vhd_image_close(history->image);
    history->is_watched = false;
    history->image = image_open(history, &history->parent, false);
    if (history->image != NULL && !history->result->is_failed) {
        history->next_bytes = vhd_image_map(history->image)->size_bytes; // it may be the larger one
        if (history->next_bytes <= history->model.sector_count * 512)
            compare(history, history->image, "in the parent that it was merged into");
    }
    history->result->merges++;
}

static void step(struct image_history *history)
{
    uint64_t draw = random_below(&history->random, 100);
    if (draw < 66)
        image_change(history, false);
    else if (draw < 76)
        image_change(history, true);
    else if (draw < 90)
        image_flush(history);
    else if (draw < 92)
        image_reopen(history);
    else if (draw < 95)
        crash(history);
    else if (draw < 97)
        compact(history);
    else if (draw < 99)
        resize(history);
    else
        relink(history);
}

void image_history_run(const struct image_history_options *options,
                       struct image_history_result *result)
{
    struct image_history history = {.options = options, .result = result};
    *result = (struct image_history_result){0};
    random_init(&history.random, options->seed);
    cut_disk_init(&history.parent);
    cut_disk_init(&history.disk);
    watch(&history, &history.disk);
    bool has_parent = random_one_in(&history.random, 2);
    image_start(&history, has_parent);
    for (unsigned i = 0; i < STEPS && !result->is_failed && history.image != NULL; i++)
        step(&history);
    if (has_parent && !result->is_failed && history.image != NULL)
        merge(&history);
    history.is_watched = false;
    vhd_image_close(history.image);
    result->changes = history.disk.changes;
    cut_disk_deinit(&history.disk);
    cut_disk_deinit(&history.parent);
    image_model_deinit(&history.model);
    free(history.buffer);
}
