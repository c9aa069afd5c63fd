// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/backup/repository.h"

#include <string.h>

#include "base/cleanup.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/manage/places/place_restic.h"

void repository_close(struct repository *repository)
{
    json_folder_close(&repository->folder);
    json_folder_close(&repository->catalogs);
    cleanup_close_descriptor(&repository->lock);
    if (repository->restic.directory > 0)
        close(repository->restic.directory);
    json_object_put(repository->series);
    json_object_put(repository->listed);
    json_object_put(repository->written);
    place_release(&repository->place);
}

// A share is open afterwards.
static bool reach(struct repository *repository, const char *name, struct text *why)
{
    struct place *place = &repository->place;
    repository->type = &share_repository;
    if (strchr(name, '/') != NULL) {
        text_copy(place->path, sizeof(place->path), name);
        return place_open_directory(name, &repository->folder, why);
    }
    if (!place_load(place, name, PLACE_BACKUP, why))
        return false;
    if (place_kind_of(place) != PLACE_RESTIC)
        return place_open_backups(place, &repository->folder, why);
    struct stop_request *stop = repository->restic.stop;
    repository->type = &restic_repository;
    repository->restic = place_restic(place);
    repository->restic.stop = stop;
    return restic_backend_of(place->path) != RESTIC_DIRECTORY ||
           place_check_answers(place->path, why);
}

bool repository_open_catalogs(const struct repository *repository, struct json_folder *folder,
                              enum repository_use use, struct text *why)
{
    TEXT(below, NAME_MAX);
    text_add(&below, "catalogs/%s", repository->place.id);
    return json_folder_open_private(folder, repository->place.volume, below.bytes,
                                    use == REPOSITORY_USE, why);
}

bool repository_open(struct repository *repository, const char *place, enum repository_use use,
                     struct text *why)
{
    if (!reach(repository, place, why))
        return false;
    if (repository->type == &restic_repository)
        return restic_repository_open(repository, use, why);
    repository->keeps_catalogs_apart = repository->place.append_only;
    return !repository->keeps_catalogs_apart ||
           repository_open_catalogs(repository, &repository->catalogs, use, why);
}

bool repository_is_in_reach(const char *name)
{
    REPOSITORY(repository);
    TEXT(ignored, 1); // a host that has to run the job says why it cannot
    if (!reach(&repository, name, &ignored))
        return false;
    if (repository.type != &restic_repository)
        return true;
    CLEANUP_JSON struct json_object *config = restic_read_config(&repository.restic, &ignored);
    return config != NULL;
}

bool repository_sweep(struct repository *repository, enum repository_sweep when, struct text *why)
{
    return repository->type->sweep == NULL || repository->type->sweep(repository, when, why);
}
