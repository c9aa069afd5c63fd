// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/backup_chain.h"

#include <string.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/host/descriptors.h"
#include "base/host/progress.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"

enum { DESCRIPTION_BYTES_MAX = 1 << 20 };

// --- the order -----------------------------------------------------------------------------------

// Moves the backup that follows the one before `place` to that place.
static bool find_next(struct backup_chain *chain, size_t place)
{
    struct backup_input *inputs = chain->inputs;
    size_t next = chain->count;
    const char *base = place > 0 ? inputs[place - 1].snapshot : "", *advice = "";
    for (size_t i = place; i < chain->count; i++) {
        if (!backup_input_follows(&inputs[i], base)) {
            advice = *advice != '\0' ? advice : backup_input_advice(&inputs[i], base);
            continue;
        }
        if (next < chain->count)
            return section_stream_fail(&inputs[i].stream, "%s %s; give only one of them",
                                       place > 0 ? "it has the same base as"
                                                 : "it is a full backup, and so is",
                                       inputs[next].stream.name);
        next = i;
    }
    if (next == chain->count)
        return section_stream_fail(&inputs[place].stream,
                                   "this incremental backup needs snapshot %s, and the other "
                                   "backups do not lead to it%s",
                                   inputs[place].since, advice);
    struct backup_input displaced = inputs[place];
    inputs[place] = inputs[next];
    inputs[next] = displaced;
    return true;
}

bool backup_chain_open(struct backup_chain *chain, char *const *paths, size_t count,
                       bool ignores_birth, struct text *why)
{
    bool is_good = true;
    *chain = (struct backup_chain){.inputs = memory_new(count * sizeof(*chain->inputs))};
    descriptors_reserve((int)count);
    while (is_good && chain->count < count) {
        is_good = backup_input_open(&chain->inputs[chain->count], paths[chain->count], why);
        chain->inputs[chain->count++].ignores_birth = ignores_birth;
    }
    for (size_t i = 0; is_good && i < count; i++)
        is_good = find_next(chain, i);
    return is_good;
}

void backup_chain_close(struct backup_chain *chain)
{
    for (size_t i = 0; i < chain->count; i++)
        backup_input_close(&chain->inputs[i]);
    free(chain->inputs);
}

// Backups that were joined with cat would otherwise pass, with all but the first unread.
static bool is_at_end(struct section_stream *from)
{
    char byte;
    return read(from->file, &byte, 1) == 0 ||
           section_stream_fail(from, "there is data after the end of the backup; give each backup "
                                     "as a file of its own");
}

bool backup_chain_restore(struct backup_chain *chain, const char *directory)
{
    bool is_good = true;
    for (size_t i = 0; is_good && i < chain->count; i++) {
        struct backup_input *input = &chain->inputs[i];
        is_good = backup_unpack(input, directory,
                                i + 1 < chain->count ? BACKUP_RESTORE_STEP : BACKUP_RESTORE_LAST) &&
                  is_at_end(&input->stream);
        section_stream_close(&input->stream); // its buffer is large
    }
    return is_good;
}

// --- verifying -----------------------------------------------------------------------------------

struct verifying {
    struct backup_input *input;
    struct json_object *names; // a member for each file
    char *description;
    struct progress progress;
};

static bool verify_file(struct verifying *v)
{
    struct section_stream *from = &v->input->stream;
    struct backup_file file;
    struct backup_change change;
    if (!backup_input_file(v->input, &file))
        return false;
    bool is_description = strcmp(file.name, VM_DESCRIPTION) == 0;
    if (is_description && file.size > DESCRIPTION_BYTES_MAX)
        return section_stream_fail(from, "its " VM_DESCRIPTION " is too large");
    json_object_object_add(v->names, file.name, NULL);
    while (backup_input_change(v->input, &file, &change)) {
        if (is_description && change.data != NULL)
            memcpy(v->description + change.offset, change.data, change.length);
        progress_update(&v->progress, clock_now_ns(CLOCK_MONOTONIC), v->input->done_bytes,
                        v->input->total_bytes);
    }
    return from->why->length == 0;
}

// Also an incremental backup names every file, and has the whole description.
static bool verify_description(struct verifying *v)
{
    struct section_stream *from = &v->input->stream;
    struct json_object *description = json_tokener_parse(v->description);
    struct json_object *disks = json_object_object_get(description, "disks");
    bool is_good = json_object_is_type(description, json_type_object) ||
                   section_stream_fail(from, "it has no valid " VM_DESCRIPTION);
    size_t count = json_length(disks);
    for (size_t i = 0; is_good && i < count; i++) {
        const char *name = json_object_get_string(json_object_array_get_idx(disks, i));
        while (name != NULL && strncmp(name, "./", 2) == 0)
            name += 2;
        is_good = (name != NULL && json_object_object_get_ex(v->names, name, NULL)) ||
                  section_stream_fail(from, "it does not contain the disk %s",
                                      name != NULL ? name : "null");
    }
    json_object_put(description);
    return is_good;
}

static bool verify(struct backup_input *input)
{
    struct section_stream *from = &input->stream;
    CLEANUP_FREE char *description = memory_new(DESCRIPTION_BYTES_MAX + 1);
    struct verifying v = {
        .input = input, .names = json_object_new_object(), .description = description};
    progress_init(&v.progress);
    progress_begin(&v.progress, "verifying", "B");
    bool is_good = section_get(from);
    while (is_good && section_is(from, "file"))
        is_good = verify_file(&v);
    is_good = is_good && section_require(from, "end") && verify_description(&v) && is_at_end(from);
    progress_clear(&v.progress);
    json_object_put(v.names);
    section_stream_close(from);
    return is_good;
}

bool backup_chain_verify(struct backup_chain *chain)
{
    bool is_good = true;
    for (size_t i = 0; is_good && i < chain->count; i++)
        is_good = verify(&chain->inputs[i]);
    return is_good;
}
