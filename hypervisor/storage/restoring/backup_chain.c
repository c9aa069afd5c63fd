// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/restoring/backup_chain.h"

#include <string.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/host/descriptors.h"
#include "base/host/progress.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/storage/backup_stage.h"
#include "hypervisor/storage/restoring/backup_salvage.h"

// --- the order -----------------------------------------------------------------------------------

// Of a salvage: its first section is damaged.
static bool is_nameless(const struct backup_input *input)
{
    return input->snapshot == NULL;
}

// After a nameless backup comes the increment whose base is none of the others.
static bool comes_at(const struct backup_chain *chain, const struct backup_input *input,
                     size_t place)
{
    if (place == 0 || !is_nameless(&chain->inputs[place - 1]))
        return backup_input_follows(input, place > 0 ? chain->inputs[place - 1].snapshot : "");
    for (size_t i = 0; i < chain->count; i++) {
        if (backup_input_follows(input, chain->inputs[i].snapshot ?: ""))
            return false;
    }
    return true;
}

// Moves the backup that follows the one before `place` to that place.
static bool find_next(struct backup_chain *chain, size_t place)
{
    struct backup_input *inputs = chain->inputs;
    size_t next = chain->count, nameless = chain->count;
    const char *base = (place > 0 ? inputs[place - 1].snapshot : NULL) ?: "", *advice = "";
    for (size_t i = place; i < chain->count; i++) {
        if (is_nameless(&inputs[i])) {
            nameless = i;
            continue;
        }
        if (!comes_at(chain, &inputs[i], place)) {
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
    next = next < chain->count ? next : nameless;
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
                       bool ignores_birth, const struct backup_target *target)
{
    struct text *why = target->why;
    bool is_good = true;
    *chain = (struct backup_chain){.inputs = memory_new(count * sizeof(*chain->inputs))};
    descriptors_reserve((int)count);
    while (is_good && chain->count < count) {
        is_good = backup_input_open(&chain->inputs[chain->count], paths[chain->count], why);
        if (!is_good && why->code == CODE_STREAM && chain->damaged == NULL) {
            chain->damaged = paths[chain->count];
            is_good = target->salvages;
        }
        if (is_good)
            text_init(why, why->bytes, why->capacity);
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

// --- reading -------------------------------------------------------------------------------------

// Backups that were joined with cat would otherwise pass, with all but the first unread.
static bool is_at_end(struct section_stream *from)
{
    char byte;
    return read(from->file, &byte, 1) == 0 ||
           section_stream_fail(from, "there is data after the end of the backup; give each backup "
                                     "as a file of its own");
}

// Up to the next section that is not of this file, which the stream has then.
static bool restore_file(struct backup_input *input, struct backup_target *target,
                         struct progress *progress)
{
    struct backup_file file;
    struct backup_change change;
    if (!backup_input_file(input, &file) || !backup_target_begin_file(target, &file))
        return false;
    while (backup_input_change(input, &file, &change)) {
        if (!backup_target_change(target, &change))
            return false;
        progress_update(progress, clock_now_ns(CLOCK_MONOTONIC), input->done_bytes,
                        input->total_bytes);
    }
    return input->stream.why->length == 0;
}

bool backup_input_restore(struct backup_input *input, struct backup_target *target)
{
    struct section_stream *from = &input->stream;
    struct progress progress;
    progress_init(&progress);
    progress_begin(&progress, target->directory != NULL ? "unpacking" : "verifying", "B");
    bool is_good = section_get(from);
    while (is_good && section_is(from, "file"))
        is_good = restore_file(input, target, &progress);
    is_good = is_good && section_require(from, "end") && is_at_end(from) &&
              backup_target_end_backup(target, true);
    progress_clear(&progress);
    section_stream_close(from); // its buffer is large
    return is_good;
}

bool backup_input_is_damaged(const struct backup_target *target)
{
    return !target->has_failed && target->why->code != CODE_OTHER_RELEASE;
}

// The VM is whole without the link.
void backup_chain_mark(const struct backup_target *target, const char *snapshot)
{
    if (target->directory != NULL && !target->salvages &&
        symlinkat(snapshot, target->folder, BACKUP_HOLDS) == 0)
        fsync(target->folder);
}

static bool read_one(struct backup_chain *chain, struct backup_input *input,
                     struct backup_target *target)
{
    bool is_damaged = false, is_done;
    if (!target->salvages) {
        is_done = backup_input_restore(input, target);
        is_damaged = !is_done && backup_input_is_damaged(target);
    } else if (lseek(input->stream.file, 0, SEEK_CUR) < 0) {
        is_done = section_stream_fail(&input->stream, "a salvage needs a file, not a pipe");
    } else {
        is_done = backup_salvage(input->stream.file, target, &is_damaged);
    }
    if (is_damaged && chain->damaged == NULL)
        chain->damaged = input->stream.name;
    return is_done;
}

static void warn_of_guess(const struct backup_input *input, struct backup_target *target)
{
    TEXT(warning, 2 * PATH_MAX);
    text_add(&warning,
             "%s has a damaged header, so its place in the chain is a guess; if a backup before or "
             "after it was left out, the disks have wrong data that is not listed as lost",
             input->stream.name);
    paths_add(&target->warnings, warning.bytes);
}

bool backup_chain_restore(struct backup_chain *chain, struct backup_target *target)
{
    for (size_t i = 0; i < chain->count; i++) {
        if (chain->count > 1 && is_nameless(&chain->inputs[i]))
            warn_of_guess(&chain->inputs[i], target);
        if (!read_one(chain, &chain->inputs[i], target))
            return false;
    }
    if (!backup_target_finish(target))
        return false;
    backup_chain_mark(target, chain->inputs[chain->count - 1].snapshot);
    return true;
}
