// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/plan/divergence.h"

#include <errno.h>
#include <fts.h>
#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/json.h"
#include "base/plural.h"
#include "base/text.h"
#include "fs/protocol/changes.h"
#include "hypervisor/manage/plan/copies.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/vm.h"

enum { NAMES_MAX = 8 };

struct tally {
    uint64_t file_count, bytes;
    struct json_object *names;
    bool is_vm, has_failed;
};

bool divergence_exists(struct json_object *here, struct json_object *there)
{
    return copy_has_role(here, "primary") && copy_has_role(there, "primary");
}

// NULL if there is none.
static const char *find_common_state(struct json_object *here, struct json_object *there)
{
    struct json_object *ours = json_object_object_get(here, "states"),
                       *theirs = json_object_object_get(there, "states");
    if (!json_object_is_type(ours, json_type_array) ||
        !json_object_is_type(theirs, json_type_array))
        return NULL;
    for (size_t i = json_object_array_length(ours); i > 0; i--) {
        struct json_object *state = json_object_array_get_idx(ours, i - 1);
        for (size_t k = 0; k < json_object_array_length(theirs); k++) {
            if (json_object_equal(state, json_object_array_get_idx(theirs, k)))
                return json_object_get_string(state);
        }
    }
    return NULL;
}

static void count_file(struct tally *tally, const char *name, uint64_t bytes)
{
    if (tally->file_count++ < NAMES_MAX)
        json_append_text(tally->names, name);
    tally->bytes += bytes;
}

// `before` is NULL for a new file.
static uint64_t changed_bytes(struct tally *tally, const char *before, const char *after,
                              uint64_t size)
{
    struct changes changes;
    uint64_t bytes = 0;
    TEXT(ignored, 1); // the tally is marked as failed
    bool is_known = changes_init(&changes, before, after, &ignored);
    for (uint64_t offset = 0, length; is_known && offset < size; offset += length) {
        length = size - offset;
        if (changes_find(&changes, offset, &length) != CHANGE_NONE)
            bytes += length;
    }
    changes_deinit(&changes);
    tally->has_failed |= !is_known;
    return bytes;
}

static void compare(struct tally *tally, const FTSENT *entry, const char *name, const char *twin,
                    bool counts_only_missing)
{
    struct stat other;
    const struct stat *own = entry->fts_statp;
    bool has_twin = lstat(twin, &other) == 0;
    if (counts_only_missing && has_twin)
        return;
    bool has_old_data = has_twin && S_ISREG(other.st_mode);
    uint64_t bytes = S_ISREG(own->st_mode) && !counts_only_missing
                         ? changed_bytes(tally, has_old_data ? twin : NULL, entry->fts_path,
                                         (uint64_t)own->st_size)
                         : 0;
    if (bytes > 0 || !has_twin || own->st_size != other.st_size)
        count_file(tally, name, bytes);
}

// Compares each file below `top` with the one of that name below `other_top`.
static void walk(struct tally *tally, char *top, const char *other_top, bool counts_only_missing)
{
    FTS *tree = fts_open((char *[]){top, NULL}, FTS_PHYSICAL | FTS_NOCHDIR | FTS_XDEV, NULL);
    tally->has_failed |= tree == NULL;
    for (FTSENT *entry; tree != NULL && (entry = fts_read(tree)) != NULL;) {
        const char *name = entry->fts_path + strlen(top) + (entry->fts_level > 0);
        TEXT(twin, 2 * PATH_MAX);
        text_add(&twin, "%s/%s", other_top, name);
        if (entry->fts_info == FTS_D && strcmp(entry->fts_name, MACHINE_SNAPSHOTS) == 0)
            fts_set(tree, entry, FTS_SKIP);
        else if (entry->fts_errno != 0)
            tally->has_failed = true;
        else if (!S_ISDIR(entry->fts_statp->st_mode) &&
                 !(tally->is_vm && strcmp(name, VM_LOCK) == 0))
            compare(tally, entry, name, twin.bytes, counts_only_missing);
    }
    if (tree != NULL)
        fts_close(tree);
}

static struct json_object *measure(const struct site *site, const struct plan_member *member,
                                   const char *state)
{
    struct json_object *changes = json_object_new_object();
    struct tally tally = {.names = json_object_new_array(), .is_vm = member->is_vm};
    char directory[PATH_MAX];
    TEXT(snapshot, 2 * PATH_MAX);
    site_path(site, member, directory);
    if (state != NULL) {
        text_add(&snapshot, "%s/" MACHINE_SNAPSHOTS "/%s", directory, state);
        walk(&tally, directory, snapshot.bytes, false);
        walk(&tally, snapshot.bytes, directory, true);
    }
    json_add_flag(changes, "missing", access(directory, F_OK) != 0 && errno == ENOENT);
    json_add_text(changes, "since", tally.has_failed ? NULL : state);
    json_add_number(changes, "file_count", tally.file_count);
    json_add_number(changes, "bytes", tally.bytes);
    json_object_object_add(changes, "files", tally.names);
    return changes;
}

void divergence_measure(const struct site *site, struct json_object *report,
                        struct json_object *other)
{
    for (size_t i = 0; i < site->plan->member_count; i++) {
        struct json_object *here = json_object_array_get_idx(report, i),
                           *there = json_object_array_get_idx(other, i);
        if (divergence_exists(here, there))
            json_object_object_add(
                here, "changes",
                measure(site, &site->plan->members[i], find_common_state(here, there)));
    }
}

void divergence_describe(struct json_object *copy, struct text *text)
{
    struct json_object *changes = json_object_object_get(copy, "changes"),
                       *names = json_object_object_get(changes, "files");
    uint64_t count = json_number(changes, "file_count");
    if (json_flag(changes, "missing")) {
        text_add(text, "everything (its directory was renamed or deleted)");
        return;
    }
    if (json_text(changes, "since")[0] == '\0' || !json_object_is_type(names, json_type_array)) {
        text_add(text, "an unknown amount");
        return;
    }
    if (count == 0) {
        text_add(text, "nothing");
        return;
    }
    text_add_size(text, json_number(changes, "bytes"));
    text_add(text, " in %" PRIu64 " file%s (", count, plural_s(count));
    for (size_t i = 0; i < json_object_array_length(names); i++)
        text_add(text, "%s%s", i > 0 ? ", " : "",
                 json_object_get_string(json_object_array_get_idx(names, i)));
    text_add(text, "%s)", count > NAMES_MAX ? ", ..." : "");
}
