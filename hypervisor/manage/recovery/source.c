// SPDX-License-Identifier: Apache-2.0
// The place of a recovery, and which cluster and generation in it are meant.
#include <inttypes.h>
#include <string.h>
#include <time.h>

#include "base/json.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/places/place_restic.h"
#include "hypervisor/manage/recovery/steps.h"
#include "hypervisor/manage/settings/settings_file.h"
#include "hypervisor/store/store.h"

enum { STAMP_BYTES = 32 };

static bool open_share(struct repository *repository, const char *path, struct text *why)
{
    CLEANUP_JSON struct json_object *mark = NULL;
    struct place *place = &repository->place;
    repository->type = &share_repository;
    if (!place_check_answers(path, why))
        return false;
    if (!place_open_directory(path, &repository->folder, why)) {
        text_add(why, "; give the path of a share, or a repository of restic with --key-file");
        return false;
    }
    if (!json_folder_load(&repository->folder, PLACE_MARK, &mark, why))
        return false;
    text_copy(place->path, sizeof(place->path), repository->folder.path);
    text_copy(place->id, sizeof(place->id), json_text(mark, "id"));
    return true;
}

static bool open_place(struct repository *repository, const struct recovery_wish *wish,
                       const char *home, struct text *why)
{
    struct place *place = &repository->place;
    place->stored = json_folder_new_value();
    text_copy(place->kind, sizeof(place->kind), place_kind_names[wish->place.kind]);
    text_copy(place->volume, sizeof(place->volume), home);
    if (wish->place.kind != PLACE_RESTIC)
        return open_share(repository, wish->place.where, why);
    repository->type = &restic_repository;
    repository->restic = place_restic(place);
    return place_restic_define(place, &wish->place, why) &&
           restic_repository_open(repository, wish->is_dry_run ? REPOSITORY_LIST : REPOSITORY_USE,
                                  why);
}

static void describe(const struct generation *generation, struct text *text)
{
    char stamp[STAMP_BYTES];
    struct tm utc;
    text_add(text, "%s (generation %" PRIu64, generation->cluster, generation->number);
    if (generation->time != 0 && gmtime_r(&(time_t){(time_t)generation->time}, &utc) != NULL &&
        strftime(stamp, sizeof(stamp), "%Y-%m-%dT%H:%M:%SZ", &utc) > 0)
        text_add(text, ", stored by %s at %s", generation->node, stamp);
    text_add(text, ")");
}

// A cluster that has taken over another stands for it, except to itself: there the command is
// repeated for what is still missing.
static bool is_superseded(const struct generations *all, const char *cluster, const char *own)
{
    for (const struct generation *other = all->each; other < all->each + all->count; other++) {
        bool is_own = strcmp(other->cluster, own) == 0;
        if (!is_own && strstr(other->predecessors, cluster) != NULL)
            return true;
        if (is_own && strcmp(cluster, own) == 0 && other->predecessors[0] != '\0')
            return true;
    }
    return false;
}

static const char *choose_cluster(const struct generations *all, const char *wish, const char *own,
                                  struct text *why)
{
    CLEANUP_PATHS struct paths seen = {.count = 0};
    const char *chosen = NULL;
    unsigned count = 0;
    TEXT(list, PATH_MAX);
    for (size_t i = 0; i < all->count; i++) {
        const char *cluster = all->each[i].cluster;
        if (paths_have(&seen, cluster))
            continue;
        text_add(&list, "%s", seen.count > 0 ? ", " : "");
        describe(&all->each[i], &list);
        paths_add(&seen, cluster);
        if (wish != NULL ? strncasecmp(cluster, wish, strlen(wish)) != 0
                         : is_superseded(all, cluster, own))
            continue;
        chosen = cluster;
        count++;
    }
    if (count == 1)
        return chosen;
    if (all->count == 0)
        text_fail(why, CODE_SETTING, "the place has no settings of any cluster");
    else
        text_fail(why, CODE_SETTING, "choose one of the place's clusters with --cluster: %s",
                  list.bytes);
    return NULL;
}

static bool read_manifest(struct recovery *recovery, const struct generation *generation)
{
    const struct place_wish *out = &recovery->wish->place;
    TEXT(name, PATH_MAX);
    TEXT(problem, SERIES_WHY_BYTES);
    CLEANUP_JSON struct json_object *value =
        generation_read(recovery->repository, generation, &problem);
    describe(generation, &name);
    if (value == NULL || !layout_read(&manifest_layout, value, &recovery->manifest, &problem) ||
        !settings_check(recovery->manifest.settings, &problem)) {
        recovery_tell(out->warn, "cannot use the settings of %s: %s", name.bytes, problem.bytes);
        return false;
    }
    recovery->generation = *generation;
    recovery_tell(out->say, "cluster %s", name.bytes);
    return true;
}

static bool choose_manifest(struct recovery *recovery, const char *own, struct text *why)
{
    const struct recovery_wish *wish = recovery->wish;
    GENERATIONS(all);
    TEXT(numbers, NAME_MAX);
    if (wish->cluster != NULL && strcmp(wish->cluster, RECOVERY_NO_CLUSTER) == 0)
        return true;
    if (!generations_list(recovery->repository, "", &all, why))
        return false;
    if (all.count == 0 && wish->cluster == NULL && wish->generation == 0)
        return true;
    const char *cluster = choose_cluster(&all, wish->cluster, own, why);
    if (cluster == NULL)
        return false;
    for (size_t i = 0; i < all.count; i++) {
        if (strcmp(all.each[i].cluster, cluster) != 0)
            continue;
        text_add(&numbers, " %" PRIu64, all.each[i].number);
        if ((wish->generation == 0 || wish->generation == all.each[i].number) &&
            read_manifest(recovery, &all.each[i]))
            return true;
    }
    text_fail(why, CODE_SETTINGS,
              "cannot read those settings (the place has the generations%s); "
              "--cluster " RECOVERY_NO_CLUSTER " restores only the VMs",
              numbers.bytes);
    return false;
}

bool recovery_open_source(struct recovery *recovery, struct text *why)
{
    STORE(store);
    if (!store_open(&store, why))
        return false;
    if (store.is_on_copy) {
        store_explain_copy(store.home->mount, why);
        return false;
    }
    for (size_t i = 0; i < store.count; i++) {
        if (!store_check_usable(&store.volumes[i], why))
            return false;
    }
    return open_place(recovery->repository, recovery->wish, store.home->mount, why) &&
           choose_manifest(recovery, store.sign.store, why);
}
