// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/vmdk/chain.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/check.h"
#include "base/crc32c.h"
#include "base/endian.h"
#include "base/error.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/storage/vmdk/sparse.h"

enum {
    RUNS_MAX = 1 << 27, // 4 GiB of memory
    SAMPLES = 64,
    SAMPLE_BYTES = 4096,
};

bool vmdk_fail_to_read(const struct vhd_file *file, int error, struct text *why)
{
    text_fail(why, CODE_SOURCE, "cannot read %s: %s", file->name, error_text(error));
    return false;
}

// --- building ------------------------------------------------------------------------------------

struct vmdk_image *vmdk_chain_add_parent(struct vmdk_chain *chain, const char *name,
                                         uint32_t content_id, uint32_t parent_content_id)
{
    chain->images = memory_resize(chain->images, chain->count + 1, sizeof(*chain->images));
    memmove(chain->images + 1, chain->images, chain->count++ * sizeof(*chain->images));
    *chain->images =
        (struct vmdk_image){.content_id = content_id, .parent_content_id = parent_content_id};
    text_copy(chain->images->name, sizeof(chain->images->name), name);
    return chain->images;
}

void vmdk_image_add_extent(struct vmdk_image *image, struct vmdk_extent extent)
{
    image->extents = memory_resize(image->extents, image->extent_count + 1, sizeof(extent));
    image->extents[image->extent_count++] = extent;
    image->bytes += extent.bytes;
}

bool vmdk_image_add_run(struct vmdk_image *image, struct vmdk_run run, struct text *why)
{
    struct vmdk_run *last = image->run_count > 0 ? &image->runs[image->run_count - 1] : NULL;
    if (run.bytes == 0)
        return true;
    if (last != NULL && last->offset + last->bytes == run.offset && last->file == run.file &&
        (run.file == NULL || last->file_offset + last->bytes == run.file_offset)) {
        last->bytes += run.bytes;
        return true;
    }
    if (image->run_count == RUNS_MAX) {
        text_fail(why, CODE_IMAGE, "%s has more than %d fragments; delete the snapshot in VMware",
                  image->name, RUNS_MAX);
        return false;
    }
    if (image->run_count == image->run_capacity) {
        image->run_capacity = image->run_capacity > 0 ? 2 * image->run_capacity : 16;
        image->runs = memory_resize(image->runs, image->run_capacity, sizeof(run));
    }
    image->runs[image->run_count++] = run;
    return true;
}

void vmdk_chain_cut_base(struct vmdk_chain *chain, uint64_t bytes)
{
    struct vmdk_image *base = chain->images;
    size_t count = 0;
    CHECK(!base->is_loaded);
    for (base->bytes = 0; count < base->extent_count && base->bytes < bytes; count++) {
        base->extents[count].bytes = MIN(base->extents[count].bytes, bytes - base->bytes);
        base->bytes += base->extents[count].bytes;
    }
    base->extent_count = count;
}

void vmdk_chain_close(struct vmdk_chain *chain)
{
    for (unsigned i = 0; i < chain->count; i++) {
        free(chain->images[i].extents);
        free(chain->images[i].runs);
    }
    free(chain->images);
    if (chain->release != NULL)
        chain->release(chain->owner);
    *chain = (struct vmdk_chain){0};
}

// --- loading -------------------------------------------------------------------------------------

bool vmdk_chain_is_readable(const struct vmdk_chain *chain)
{
    for (const struct vmdk_image *image = chain->images; image < chain->images + chain->count;
         image++) {
        for (size_t i = 0; i < image->extent_count; i++) {
            const struct vmdk_extent *extent = &image->extents[i];
            if (!extent->is_flat && extent->file != NULL && vmdk_sparse_is_compressed(extent->file))
                return false;
        }
    }
    return true;
}

// A hole in a flat extent hides the parent.
static bool load_flat(struct vmdk_image *image, const struct vmdk_extent *extent, uint64_t start,
                      struct text *why)
{
    struct vhd_file *file = extent->file;
    uint64_t first = extent->file_offset, last = first + extent->bytes;
    if (first > file->size_bytes || extent->bytes > file->size_bytes - first) {
        text_fail(why, CODE_IMAGE, "the extent %s is smaller than its descriptor says", file->name);
        return false;
    }
    for (uint64_t at = first, begin, end; at < last; at = end) {
        int result = vhd_file_find_data(file, at, &begin, &end);
        if (result < 0)
            return vmdk_fail_to_read(file, result, why);
        begin = MIN(begin, last);
        end = end > begin ? MIN(end, last) : last;
        const struct vmdk_run hole = {start + at - first, begin - at, NULL, 0};
        const struct vmdk_run data = {start + begin - first, end - begin, file, begin};
        if (!vmdk_image_add_run(image, hole, why) || !vmdk_image_add_run(image, data, why))
            return false;
    }
    return true;
}

static bool load_image(struct vmdk_image *image, struct text *why)
{
    uint64_t start = 0;
    image->run_count = 0;
    for (size_t i = 0; i < image->extent_count; i++) {
        const struct vmdk_extent *extent = &image->extents[i];
        CHECK(extent->file != NULL);
        if (extent->is_flat ? !load_flat(image, extent, start, why)
                            : !vmdk_sparse_load(image, extent, start, why))
            return false;
        start += extent->bytes;
    }
    image->is_loaded = true;
    return true;
}

bool vmdk_chain_load(struct vmdk_chain *chain, unsigned first, unsigned end, struct text *why)
{
    CHECK(end <= chain->count);
    for (unsigned i = 1; i < end; i++) {
        const struct vmdk_image *parent = &chain->images[i - 1], *child = &chain->images[i];
        if (parent->content_id == child->parent_content_id)
            continue;
        text_fail(why, CODE_IMAGE,
                  "%s was changed after its snapshot was taken: its CID is %08" PRIx32
                  ", and the snapshot's parentCID %08" PRIx32,
                  parent->name, parent->content_id, child->parent_content_id);
        return false;
    }
    for (unsigned i = first; i < end; i++) {
        if (!chain->images[i].is_loaded && !load_image(&chain->images[i], why))
            return false;
    }
    return true;
}

// --- finding -------------------------------------------------------------------------------------

// The first run that ends after `offset`, or NULL.
static const struct vmdk_run *find_run(const struct vmdk_image *image, uint64_t offset)
{
    size_t low = 0;
    for (size_t high = image->run_count; low < high;) {
        size_t middle = low + (high - low) / 2;
        if (image->runs[middle].offset + image->runs[middle].bytes <= offset)
            low = middle + 1;
        else
            high = middle;
    }
    return low < image->run_count ? &image->runs[low] : NULL;
}

bool vmdk_chain_find(const struct vmdk_chain *chain, unsigned first, unsigned end, uint64_t offset,
                     struct vmdk_run *run)
{
    CHECK(first < end && end <= chain->count && offset < chain->images[end - 1].bytes);
    *run = (struct vmdk_run){.offset = offset, .bytes = UINT64_MAX};
    for (unsigned i = end; i-- > first;) {
        const struct vmdk_image *image = &chain->images[i];
        CHECK(image->is_loaded);
        if (offset >= image->bytes) // a parent that is smaller than its child
            return true;
        const struct vmdk_run *next = find_run(image, offset);
        if (next == NULL || next->offset > offset) {
            run->bytes = MIN(run->bytes, (next != NULL ? next->offset : image->bytes) - offset);
            continue;
        }
        run->bytes = MIN(run->bytes, next->offset + next->bytes - offset);
        run->file = next->file;
        run->file_offset = next->file_offset + (offset - next->offset);
        return true;
    }
    return false;
}

// --- changes -------------------------------------------------------------------------------------

const char *vmdk_image_find_open(const struct vmdk_image *image)
{
    for (size_t i = 0; i < image->extent_count; i++) {
        const struct vmdk_extent *extent = &image->extents[i];
        if (extent->file != NULL &&
            (extent->has_writer || (!extent->is_flat && vmdk_sparse_is_open(extent->file))))
            return extent->file->name;
    }
    return NULL;
}

static bool add_samples(struct vhd_file *file, uint64_t count, uint32_t *sum, struct text *why)
{
    uint8_t sample[SAMPLE_BYTES];
    uint64_t step = (file->size_bytes / count / SAMPLE_BYTES + 1) * SAMPLE_BYTES;
    for (uint64_t at = 0; at < file->size_bytes; at += step) {
        size_t bytes = MIN(SAMPLE_BYTES, file->size_bytes - at);
        int result = vhd_file_read(file, at, sample, bytes);
        if (result < 0)
            return vmdk_fail_to_read(file, result, why);
        *sum = crc32c(*sum, sample, bytes);
    }
    return true;
}

// VMware gives an image a new content ID with the first write after opening it. The times and the
// samples are for other writers, and for different disks that have the same ID.
bool vmdk_image_stamp(const struct vmdk_image *image, char stamp[VMDK_STAMP_BYTES],
                      struct text *why)
{
    uint32_t files = 0, samples = 0;
    for (size_t i = 0; i < image->extent_count; i++) {
        const struct vmdk_extent *extent = &image->extents[i];
        const le64_t facts[] = {le64_make(extent->bytes), le64_make(extent->file_offset),
                                le64_make(extent->revision), le64_make(extent->file->size_bytes)};
        files = crc32c(files, facts, sizeof(facts));
        if (!add_samples(extent->file, SAMPLES / image->extent_count + 1, &samples, why))
            return false;
    }
    snprintf(stamp, VMDK_STAMP_BYTES, "%08" PRIx32 "-%" PRIu64 "-%08" PRIx32 "-%08" PRIx32,
             image->content_id, image->bytes, files, samples);
    return true;
}
