// SPDX-License-Identifier: Apache-2.0
// The view of a full backup with its increments. Opening reads the head and the offset of each
// section; a read goes from the newest backup to the first one that has the range.
//
// Only the checksum of a whole section covers its offset. A damaged offset would let older data
// show through, so a gap is believed only when the sections on both of its sides have been checked.
#include <fcntl.h>
#include <string.h>
#include <sys/param.h>

#include "base/host/descriptors.h"
#include "base/json.h"
#include "base/memory.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/guest_files/backup_view.h"

#define UNCHECKED UINT64_MAX

struct mapped_change {
    uint64_t at;          // of its section in the stream
    uint64_t offset, end; // in the file; the end may be UNCHECKED
};

struct mapped_file {
    struct backup_file file;
    bool is_whole; // its gaps are zeroes
    struct mapped_change *changes;
    size_t count;
};

struct layer {
    char path[PATH_MAX];
    struct backup_input input;
    struct mapped_file *files;
    size_t count;
    const struct mapped_change *loaded; // the one that `change` is, or NULL
    struct backup_change change;
};

struct chain_view {
    struct backup_view view; // first
    struct series *series;
    size_t first, count;
    struct layer layers[];
};

// An error such as ESTALE says nothing about the file.
static void record_failure(struct chain_view *chain, size_t index, const struct text *why)
{
    const struct section_stream *stream = &chain->layers[index].input.stream;
    if (stream->bytes != NULL && why->code != CODE_OTHER_RELEASE &&
        (stream->error == 0 || stream->error == EIO))
        series_record_damage(chain->series, chain->first + index, why->bytes);
}

static bool get_at(struct section_stream *stream, uint64_t at)
{
    stream->error = lseek(stream->file, (off_t)at, SEEK_SET) < 0 ? errno : 0;
    return stream->error == 0 ? section_get(stream)
                              : section_stream_fail(stream, "%s", strerror(stream->error));
}

static bool decode(struct layer *layer, const struct mapped_file *file)
{
    return backup_input_decode(&layer->input, &file->file, &layer->change) ||
           section_stream_refuse(&layer->input.stream, CODE_STREAM, "unexpected section \"%s\"",
                                 layer->input.stream.head.name);
}

// --- reading -------------------------------------------------------------------------------------

static bool load(struct layer *layer, const struct mapped_file *file, struct mapped_change *change)
{
    if (layer->loaded == change)
        return true;
    layer->loaded = NULL;
    if (!get_at(&layer->input.stream, change->at) || !decode(layer, file))
        return false;
    if (layer->change.offset != change->offset)
        return section_stream_fail(&layer->input.stream, "it has changed while it was read");
    change->end = change->offset + layer->change.length;
    layer->loaded = change;
    return true;
}

static bool check(struct layer *layer, const struct mapped_file *file, size_t index)
{
    return file->changes[index].end != UNCHECKED || load(layer, file, &file->changes[index]);
}

// The index of the first change that begins after `offset`.
static size_t find_next(const struct mapped_file *file, uint64_t offset)
{
    size_t low = 0, high = file->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (file->changes[middle].offset <= offset)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

enum finding { FOUND_CHANGE, FOUND_GAP, FOUND_ERROR };

// Cuts `*length` to how far the finding holds. A change is loaded.
static enum finding look_up(struct layer *layer, const struct mapped_file *file, uint64_t offset,
                            size_t *length)
{
    size_t next = find_next(file, offset);
    if (next > 0 && !check(layer, file, next - 1))
        return FOUND_ERROR;
    if (next > 0 && offset < file->changes[next - 1].end) {
        *length = MIN(*length, file->changes[next - 1].end - offset);
        return load(layer, file, &file->changes[next - 1]) ? FOUND_CHANGE : FOUND_ERROR;
    }
    bool has_next = next < file->count;
    *length = MIN(*length, (has_next ? file->changes[next].offset : file->file.size) - offset);
    return !has_next || check(layer, file, next) ? FOUND_GAP : FOUND_ERROR;
}

static const struct mapped_file *find_file(const struct layer *layer, const char *name)
{
    for (size_t i = 0; i < layer->count; i++) {
        if (strcmp(layer->files[i].file.name, name) == 0)
            return &layer->files[i];
    }
    return NULL;
}

static size_t read_chain(struct backup_view *self, size_t index, uint64_t offset, uint8_t *bytes,
                         size_t length, struct text *why)
{
    struct chain_view *chain = (struct chain_view *)self;
    for (size_t i = chain->count; i-- > 0;) {
        struct layer *layer = &chain->layers[i];
        const struct mapped_file *file = find_file(layer, self->files[index].name);
        if (file == NULL || offset >= file->file.size)
            break;
        layer->input.stream.why = why;
        enum finding finding = look_up(layer, file, offset, &length);
        if (finding == FOUND_ERROR) {
            record_failure(chain, i, why);
            return 0;
        }
        if (finding == FOUND_CHANGE && layer->change.data != NULL) {
            memcpy(bytes, layer->change.data + (offset - layer->change.offset), length);
            return length;
        }
        if (finding == FOUND_CHANGE || file->is_whole)
            break;
    }
    memset(bytes, 0, length);
    return length;
}

// --- the map -------------------------------------------------------------------------------------

static void add_change(struct mapped_file *file, struct mapped_change change)
{
    if (powerof2(file->count))
        file->changes = memory_resize(file->changes, 2 * file->count + 1, sizeof(change));
    file->changes[file->count++] = change;
}

// Returns the position of the first section that has no data, or that section_get has to refuse.
static uint64_t map_data(int stream, struct mapped_file *file, uint64_t at)
{
    struct {
        struct section_head_wire head;
        le64_t offset;
    } start;
    while (pread(stream, &start, sizeof(start), (off_t)at) == sizeof(start) &&
           section_head_is_valid(&start.head) &&
           (strcmp(start.head.name, "data") == 0 || strcmp(start.head.name, "zstd") == 0)) {
        add_change(file, (struct mapped_change){at, le64_get(start.offset), UNCHECKED});
        at += sizeof(start.head) + le32_get(start.head.length);
    }
    return at;
}

// Enters the section that the stream has.
static bool map_section(struct layer *layer, uint64_t at)
{
    const struct backup_change *change = &layer->change;
    if (section_is(&layer->input.stream, "file")) {
        layer->files = memory_resize(layer->files, layer->count + 1, sizeof(*layer->files));
        layer->files[layer->count] = (struct mapped_file){.count = 0};
        return backup_input_file(&layer->input, &layer->files[layer->count++].file);
    }
    if (layer->count == 0)
        return section_require(&layer->input.stream, "file");
    struct mapped_file *file = &layer->files[layer->count - 1];
    if (!decode(layer, file))
        return false;
    if (file->count == 0 && change->data == NULL && change->length == file->file.size)
        file->is_whole = true;
    else
        add_change(file,
                   (struct mapped_change){at, change->offset, change->offset + change->length});
    return true;
}

static bool map_layer(struct layer *layer)
{
    struct section_stream *stream = &layer->input.stream;
    (void)posix_fadvise(stream->file, 0, 0, POSIX_FADV_RANDOM); // read-ahead would fetch the data
    for (uint64_t at = 0;;) {
        at += sizeof(stream->head) + stream->length;
        if (layer->count > 0)
            at = map_data(stream->file, &layer->files[layer->count - 1], at);
        if (!get_at(stream, at))
            return false;
        if (section_is(stream, "end"))
            return true;
        if (!map_section(layer, at))
            return false;
    }
}

static bool open_layer(struct chain_view *chain, size_t index, struct text *why)
{
    struct layer *layer = &chain->layers[index];
    struct backup_input *input = &layer->input;
    struct json_object *backup = series_at(chain->series, chain->first + index);
    struct text path;
    text_init(&path, layer->path, sizeof(layer->path));
    series_add_path(chain->series, json_text(backup, "id"), &path);
    if (!backup_input_open(input, layer->path, why))
        return false;
    if (strcmp(input->snapshot, json_text(backup, "snapshot")) != 0)
        return section_stream_fail(&input->stream,
                                   "it is not the backup that the catalog describes");
    if (!backup_input_follows(input, index > 0 ? chain->layers[index - 1].input.snapshot : ""))
        return section_stream_fail(&input->stream, SERIES_NO_BASE);
    return map_layer(layer);
}

static void free_chain(struct chain_view *chain)
{
    for (struct layer *layer = chain->layers; layer < chain->layers + chain->count; layer++) {
        backup_input_close(&layer->input);
        for (size_t i = 0; i < layer->count; i++)
            free(layer->files[i].changes);
        free(layer->files);
    }
    free(chain);
}

struct backup_view *chain_view_open(struct series *series, size_t index, struct text *why)
{
    size_t first = series_chain_start(series, index), count = index - first + 1;
    struct chain_view *chain = memory_new(sizeof(*chain) + count * sizeof(*chain->layers));
    *chain = (struct chain_view){
        .view.read = read_chain, .series = series, .first = first, .count = count};
    descriptors_reserve((int)count);
    for (size_t i = 0; i < count; i++) {
        if (!open_layer(chain, i, why)) {
            record_failure(chain, i, why);
            free_chain(chain);
            return NULL;
        }
    }
    const struct layer *newest = &chain->layers[count - 1];
    chain->view.count = newest->count;
    chain->view.files = memory_new((newest->count + 1) * sizeof(*chain->view.files));
    for (size_t i = 0; i < newest->count; i++)
        chain->view.files[i] = newest->files[i].file;
    return &chain->view;
}
