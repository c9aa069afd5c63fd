// SPDX-License-Identifier: Apache-2.0
// The view of a backup in restic. The manifest tells a hole from a band that cannot be read.
#include <string.h>
#include <sys/param.h>

#include "base/json.h"
#include "base/memory.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/guest_files/backup_view.h"
#include "hypervisor/storage/restic/bands.h"
#include "hypervisor/storage/restic/restic_reader.h"

struct band_view {
    struct backup_view view; // first
    struct series *series;
    size_t index;
    struct restic_reader reader;
    bool is_damaged;
};

static void record_failure(struct band_view *bands, const struct text *why)
{
    if (bands->is_damaged || !bands->reader.has_found_damage)
        return;
    bands->is_damaged = true;
    series_record_damage(bands->series, bands->index, why->bytes);
}

static bool has_band(struct json_object *file, uint64_t band)
{
    size_t low = 0, high = json_count(file, "runs") / 2;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        uint64_t first = bands_run_number(file, 2 * middle);
        if (band < first)
            high = middle;
        else if (band - first >= bands_run_number(file, 2 * middle + 1))
            low = middle + 1;
        else
            return true;
    }
    return false;
}

static size_t read_band(struct backup_view *self, size_t index, uint64_t offset, uint8_t *bytes,
                        size_t length, struct text *why)
{
    struct band_view *bands = (struct band_view *)self;
    struct restic_reader *reader = &bands->reader;
    const struct backup_file *file = &self->files[index];
    length = MIN(length, BAND_BYTES - offset % BAND_BYTES);
    if (bands_apply_to(file->size) &&
        !has_band(json_element(reader->manifest, "files", index), offset / BAND_BYTES)) {
        memset(bytes, 0, length);
        return length;
    }
    length = restic_reader_read(reader, file, offset, bytes, length, why);
    record_failure(bands, why);
    return length;
}

struct backup_view *band_view_open(struct series *series, size_t index, struct text *why)
{
    const char *id = restic_repository_find(series, json_text(series_at(series, index), "id"));
    if (id == NULL) {
        text_fail(why, CODE_NO_BACKUP, "the repository does not have the snapshot of this backup");
        return NULL;
    }
    struct band_view *bands = memory_new(sizeof(*bands));
    struct backup_view *view = &bands->view;
    *bands = (struct band_view){.view.read = read_band,
                                .series = series,
                                .index = index,
                                .reader.restic = &series->repository->restic};
    if (!restic_reader_open(&bands->reader, id, true, why)) {
        record_failure(bands, why);
        restic_reader_close(&bands->reader);
        free(bands);
        return NULL;
    }
    view->count = json_count(bands->reader.manifest, "files");
    view->files = memory_new((view->count + 1) * sizeof(*view->files));
    for (size_t i = 0; i < view->count; i++) {
        struct json_object *file = json_element(bands->reader.manifest, "files", i);
        text_copy(view->files[i].name, sizeof(view->files[i].name), json_text(file, "name"));
        view->files[i].size = json_number(file, "size");
    }
    return view;
}
