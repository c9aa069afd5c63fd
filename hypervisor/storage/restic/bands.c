// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/restic/bands.h"

#include <sys/param.h>
#include <sys/random.h>
#include <unistd.h>

#include "base/check.h"
#include "base/host/clock.h"
#include "base/json.h"
#include "base/memory.h"
#include "fs/protocol/changes.h"
#include "hypervisor/errors/codes.h"

enum { NS_PER_S = 1000000000, TIMED_RUN_NUMBERS = 3 };

size_t bands_find(const struct banded_file *file, uint64_t number)
{
    size_t low = 0, high = file->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (file->bands[middle].number < number)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

uint64_t bands_run_number(struct json_object *file, size_t index)
{
    return json_object_get_uint64(json_element(file, "runs", index));
}

// --- planning ------------------------------------------------------------------------------------

static bool find_data(struct banded_file *file, uint64_t time_ns, struct text *why)
{
    for (off_t offset = 0; (offset = lseek(file->member->file, offset, SEEK_DATA)) >= 0;) {
        if (file->count % BAND_GROUP_BANDS == 0)
            file->bands =
                memory_resize(file->bands, file->count + BAND_GROUP_BANDS, sizeof(*file->bands));
        file->bands[file->count++] = (struct band){(uint64_t)offset / BAND_BYTES, time_ns};
        offset += BAND_BYTES - offset % BAND_BYTES;
    }
    if (errno == ENXIO)
        return true;
    text_fail(why, code_of_errno(errno), "%s: %s", file->member->name, strerror(errno));
    return false;
}

static bool is_unchanged(const struct changes *changes, uint64_t number, uint64_t size)
{
    uint64_t end = MIN((number + 1) * BAND_BYTES, size);
    for (uint64_t offset = number * BAND_BYTES, length; offset < end; offset += length) {
        length = end - offset;
        if (changes_find(changes, offset, &length) != CHANGE_NONE)
            return false;
    }
    return true;
}

// A last band whose length has changed is read again too: restic compares sizes.
static bool keep_times(struct banded_file *file, const struct backup_contents *contents,
                       struct json_object *earlier, struct text *why)
{
    struct changes changes;
    bool is_compared = backup_contents_compare(contents, file->member, &changes, why);
    for (size_t run = 0; is_compared && run < json_count(earlier, "runs");
         run += TIMED_RUN_NUMBERS) {
        uint64_t first = bands_run_number(earlier, run),
                 end = first + bands_run_number(earlier, run + 1);
        for (size_t i = bands_find(file, first); i < file->count && file->bands[i].number < end;
             i++) {
            if (is_unchanged(&changes, file->bands[i].number, file->member->size))
                file->bands[i].time_ns = bands_run_number(earlier, run + 2);
        }
    }
    changes_deinit(&changes);
    return is_compared;
}

static struct json_object *find_file(struct json_object *manifest, const char *name)
{
    for (unsigned i = 0; i < json_count(manifest, "files"); i++) {
        if (strcmp(json_text(json_element(manifest, "files", i), "name"), name) == 0)
            return json_element(manifest, "files", i);
    }
    return NULL;
}

// The clock alone would not do: it can be set back, and hosts differ.
static uint64_t choose_time(void)
{
    uint64_t random;
    CHECK(TEMP_FAILURE_RETRY(getrandom(&random, sizeof(random), 0)) == sizeof(random));
    return clock_now_s(CLOCK_REALTIME) * NS_PER_S + random % NS_PER_S;
}

bool bands_plan(struct bands *bands, const struct backup_contents *contents,
                struct json_object *times, struct text *why)
{
    *bands = (struct bands){.files = memory_new((contents->count + 1) * sizeof(*bands->files)),
                            .count = contents->count,
                            .time_ns = choose_time()};
    for (size_t i = 0; i < bands->count; i++) {
        struct banded_file *file = &bands->files[i];
        file->member = &contents->members[i];
        if (!bands_apply_to(file->member->size))
            continue;
        struct json_object *earlier =
            file->member->has_base ? find_file(times, file->member->name) : NULL;
        if (!find_data(file, bands->time_ns, why) ||
            (earlier != NULL && !keep_times(file, contents, earlier, why)))
            return false;
    }
    return true;
}

void bands_release(struct bands *bands)
{
    for (size_t i = 0; i < bands->count; i++)
        free(bands->files[i].bands);
    free(bands->files);
}

// --- manifests -----------------------------------------------------------------------------------

static void add_runs(struct json_object *runs, const struct banded_file *file, uint64_t time_ns,
                     enum bands_choice choice)
{
    for (size_t i = 0, count; i < file->count; i += count) {
        const struct band *first = &file->bands[i];
        count = 1;
        while (i + count < file->count && first[count].number == first->number + count &&
               (choice == BANDS_ALL || first[count].time_ns == first->time_ns))
            count++;
        if (choice == BANDS_CHANGED && first->time_ns != time_ns)
            continue;
        json_object_array_add(runs, json_object_new_uint64(first->number));
        json_object_array_add(runs, json_object_new_uint64(count));
        if (choice == BANDS_TIMES)
            json_object_array_add(runs, json_object_new_uint64(first->time_ns));
    }
}

struct json_object *bands_describe(const struct bands *bands, enum bands_choice choice)
{
    struct json_object *manifest = json_object_new_object();
    json_add_number(manifest, "version", BAND_VERSION);
    json_add_number(manifest, "band_bytes", BAND_BYTES);
    struct json_object *files = json_add_array(manifest, "files");
    for (size_t i = 0; i < bands->count; i++) {
        const struct banded_file *file = &bands->files[i];
        struct json_object *entry = json_append_object(files);
        json_add_text(entry, "name", file->member->name);
        json_add_number(entry, "size", file->member->size);
        if (bands_apply_to(file->member->size))
            add_runs(json_add_array(entry, "runs"), file, bands->time_ns, choice);
    }
    return manifest;
}
