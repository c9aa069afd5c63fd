// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/places/place_trial.h"

#include <fcntl.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/places/place.h"
#include "hypervisor/storage/restic/restic_reader.h"
#include "hypervisor/storage/restic/restic_snapshots.h"
#include "hypervisor/vm/files/new_file.h"

#define RECORD_FILE "trial.json"
#define DATA_FILE   "trial"

enum { PROBLEM_BYTES = 2 * PATH_MAX };

// `step` is the one that has failed, or NULL.
static bool judge(const char *step, const struct text *problem, void (*warn)(const char *sentence),
                  struct text *why)
{
    TEXT(sentence, PROBLEM_BYTES);
    if (step == NULL)
        return true;
    text_add(&sentence, "a backup job could not %s there: %s", step, problem->bytes);
    if (warn != NULL)
        warn(sentence.bytes);
    else
        text_fail(why, CODE_PLACE, "%s", sentence.bytes);
    return warn != NULL;
}

// --- a directory ---------------------------------------------------------------------------------

static bool write_and_read(const struct json_folder *folder, struct text *why)
{
    struct new_file file;
    TEXT(path, PATH_MAX);
    text_add(&path, "%s/" DATA_FILE, folder->path);
    bool is_written = (new_file_open(&file, path.bytes) &&
                       draft_write(file.descriptor, path.bytes, path.length) == 0 &&
                       new_file_publish(&file, false)) ||
                      json_folder_fail(folder, DATA_FILE, why);
    new_file_close(&file);
    if (!is_written)
        return false;
    CLEANUP_CLOSE int input = path_named_open(path.bytes, O_RDONLY, 0);
    if (input < 0)
        return json_folder_fail(folder, DATA_FILE, why);
    CLEANUP_FREE char *found = child_read(input, PATH_MAX, NULL);
    if (strcmp(found, path.bytes) != 0)
        text_fail(why, CODE_PLACE, "%s does not have what was written", path.bytes);
    return why->length == 0;
}

// Twice, because the second run of a job finds the files of the first.
static const char *try_steps(const struct json_folder *place, const char *name, bool deletes,
                             struct text *why)
{
    JSON_FOLDER(folder);
    CLEANUP_JSON struct json_object *record = json_folder_new_value();
    if (!json_folder_open(&folder, place, name, true, why))
        return "create a directory";
    for (int i = 0; deletes && i < 2; i++) {
        CLEANUP_CLOSE int lock = json_folder_lock(&folder, "lock", true, why);
        if (lock < 0)
            return "lock a file";
        if (!json_folder_save(&folder, RECORD_FILE, record, why) ||
            !json_folder_load(&folder, RECORD_FILE, &record, why))
            return "replace a file";
    }
    if (!write_and_read(&folder, why))
        return "write a backup and read it back";
    return !deletes || json_folder_remove(&folder, DATA_FILE, why) ? NULL : "delete a file";
}

bool place_try_directory(const struct json_folder *place, bool deletes,
                         void (*warn)(const char *sentence), struct text *why)
{
    char id[PLACE_ID_BYTES];
    TEXT(name, NAME_MAX);
    TEXT(problem, PROBLEM_BYTES);
    place_make_id(id);
    text_add(&name, ".trial-%s", id);
    const char *step = try_steps(place, name.bytes, deletes, &problem);
    path_beneath_remove_tree(place->descriptor, name.bytes, NULL);
    return judge(step, &problem, warn, why);
}

// --- restic --------------------------------------------------------------------------------------

static bool read_back(const struct restic *restic, const char *id, struct text *why)
{
    CLEANUP_READER struct restic_reader reader = {.restic = restic};
    return restic_reader_open(&reader, id, false, why);
}

// A backup without files still has its manifest.
bool place_try_restic(const struct restic *restic, bool deletes, void (*warn)(const char *sentence),
                      struct text *why)
{
    CLEANUP_JSON struct json_object *about = json_object_new_object();
    CLEANUP_BANDS struct bands bands = {.count = 0};
    CLEANUP_PATHS struct paths ids = {.count = 0};
    TEXT(problem, PROBLEM_BYTES);
    TEXT(of_deletion, PROBLEM_BYTES);
    json_add_text(about, "trial", "1");
    if (!bands_plan(&bands, &(struct backup_contents){.count = 0}, NULL, &problem) ||
        !restic_snapshots_add(restic, &bands, NULL, about, &problem))
        return judge("write a backup", &problem, warn, why);
    paths_add(&ids, json_text(about, "restic_id"));
    bool is_read = read_back(restic, ids.each[0], &problem);
    bool is_deleted = !deletes || restic_snapshots_forget(restic, &ids, &of_deletion);
    return judge(is_read ? NULL : "read a backup", &problem, warn, why) &&
           judge(is_deleted ? NULL : "delete a backup", &of_deletion, warn, why);
}
