// SPDX-License-Identifier: Apache-2.0
// Which cluster and which of its generations a recovery means, among those of all its places. A
// history is a generation with those that came before it (lineage.h).
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>

#include "base/cleanup.h"
#include "base/json.h"
#include "base/memory.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/recovery/steps.h"
#include "hypervisor/manage/settings/settings_file.h"

enum { STAMP_BYTES = 32, HISTORIES_MAX = 9, GENERATIONS_OF_A_RUN = 8, DECIMAL = 10 };

enum reading { READ_DONE, READ_UNUSABLE, READ_FAILED };

struct head {
    struct generation generation;
    struct manifest manifest;
};

// --- the generations of all places ---------------------------------------------------------------

static void describe(const struct generation *generation, struct text *text)
{
    char stamp[STAMP_BYTES];
    struct tm utc;
    text_add(text, "%s (generation %" PRIu64 " in %s", generation->cluster, generation->number,
             generation->repository->place.path);
    if (generation->node[0] != '\0' &&
        gmtime_r(&(time_t){(time_t)generation->time}, &utc) != NULL &&
        strftime(stamp, sizeof(stamp), "%Y-%m-%dT%H:%M:%SZ", &utc) > 0)
        text_add(text, ", ID %s, stored by %s at %s", generation->id, generation->node, stamp);
    text_add(text, ")");
}

static int latest_first(const void *one, const void *other)
{
    const struct generation *a = one, *b = other;
    if (a->serial != b->serial)
        return a->serial > b->serial ? -1 : 1;
    if (a->time != b->time)
        return a->time > b->time ? -1 : 1;
    return (a->number < b->number) - (a->number > b->number) ?: strcmp(a->id, b->id);
}

static void gather(const struct recovery *recovery, struct generations *all)
{
    for (const struct source *source = recovery->sources; source != NULL; source = source->next) {
        for (size_t i = 0; source->problem == NULL && i < source->generations.count; i++) {
            all->each = memory_resize(all->each, all->count + 1, sizeof(*all->each));
            all->each[all->count++] = source->generations.each[i];
        }
    }
    if (all->count > 0)
        qsort(all->each, all->count, sizeof(*all->each), latest_first);
}

void recovery_list_generations(const struct recovery *recovery)
{
    GENERATIONS(all);
    gather(recovery, &all);
    for (size_t i = 0; i < all.count; i++) {
        TEXT(line, 2 * PATH_MAX);
        describe(&all.each[i], &line);
        recovery_tell(recovery->wish->place.say, "cluster %s", line.bytes);
    }
}

static struct source *source_of(const struct recovery *recovery,
                                const struct generation *generation)
{
    struct source *source = recovery->sources;
    while (&source->repository != generation->repository)
        source = source->next;
    return source;
}

// An outage is no reason for an older generation.
static enum reading read_manifest(const struct recovery *recovery,
                                  const struct generation *generation, struct manifest *manifest,
                                  struct text *why)
{
    struct source *source = source_of(recovery, generation);
    struct json_object *value = NULL;
    bool is_damaged = false;
    TEXT(name, 2 * PATH_MAX);
    TEXT(problem, SERIES_WHY_BYTES);
    describe(generation, &name);
    source->read = source->read ?: json_object_new_object();
    bool is_new = !json_object_object_get_ex(source->read, generation->file, &value);
    if (is_new && (value = generation_read(generation, &is_damaged, &problem)) == NULL &&
        !is_damaged) {
        text_fail(why, problem.code, "cannot read the settings of %s: %s", name.bytes,
                  problem.bytes);
        return READ_FAILED;
    }
    if (is_new)
        json_object_object_add(source->read, generation->file, value);
    if (value != NULL && layout_read(&manifest_layout, value, manifest, &problem) &&
        settings_check(manifest->settings, &problem))
        return READ_DONE;
    layout_release(&manifest_layout, manifest);
    if (is_new)
        recovery_tell(recovery->wish->place.warn, "cannot use the settings of %s: %s", name.bytes,
                      problem.bytes);
    return READ_UNUSABLE;
}

// --- which cluster -------------------------------------------------------------------------------

static uint64_t find_last_stamp(const struct generations *all, const char *cluster)
{
    uint64_t last = 0;
    for (const struct generation *each = all->each; each < all->each + all->count; each++) {
        if (strcmp(each->cluster, cluster) == 0)
            last = MAX(last, each->stamp);
    }
    return last;
}

// A cluster that has stored a generation after it was taken over was not lost.
static bool has_replaced(const struct generation *successor, const char *cluster, uint64_t last)
{
    for (const char *at = successor->predecessors; (at = strstr(at, cluster)) != NULL;) {
        at += strlen(cluster);
        if (*at != '@' || strtoull(at + 1, NULL, DECIMAL) >= last)
            return true;
    }
    return false;
}

// A cluster that has taken over another stands for it, except to itself: there the command is
// repeated for what is still missing.
static bool is_superseded(const struct generations *all, const char *cluster, const char *own)
{
    uint64_t last = find_last_stamp(all, cluster);
    for (const struct generation *other = all->each; other < all->each + all->count; other++) {
        bool is_own = strcmp(other->cluster, own) == 0;
        if (!is_own && has_replaced(other, cluster, last))
            return true;
        if (is_own && strcmp(cluster, own) == 0 && other->predecessors[0] != '\0')
            return true;
    }
    return false;
}

static bool continues(const struct generation *generation, const char *cluster)
{
    return strcmp(generation->cluster, cluster) == 0 ||
           strstr(generation->predecessors, cluster) != NULL;
}

// A place that only the settings name may also serve clusters that nobody has asked for.
static bool is_asked_for(const struct recovery *recovery, const struct generations *all,
                         const struct generation *generation)
{
    if (recovery->kit.cluster[0] != '\0')
        return continues(generation, recovery->kit.cluster);
    for (const struct generation *other = all->each; other < all->each + all->count; other++) {
        if (source_of(recovery, other)->is_given && continues(generation, other->cluster))
            return true;
    }
    return false;
}

static const char *choose_cluster(const struct recovery *recovery, const struct generations *all,
                                  struct text *why)
{
    CLEANUP_PATHS struct paths seen = {.count = 0};
    const char *wish = recovery->wish->cluster, *chosen = NULL;
    unsigned count = 0;
    TEXT(list, PATH_MAX);
    for (const struct generation *each = all->each; each < all->each + all->count; each++) {
        if (paths_have(&seen, each->cluster))
            continue;
        text_add(&list, "%s", seen.count > 0 ? ", " : "");
        describe(each, &list);
        paths_add(&seen, each->cluster);
        if (wish != NULL ? strncasecmp(each->cluster, wish, strlen(wish)) != 0
                         : is_superseded(all, each->cluster, recovery->store_id) ||
                               !is_asked_for(recovery, all, each))
            continue;
        chosen = each->cluster;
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

// --- which generation ----------------------------------------------------------------------------

// Drops other clusters' generations, those before `first`, and those that are too late.
static void narrow(struct generations *all, const char *cluster, size_t first, uint64_t before)
{
    char id[PERSISTENT_ID_BYTES];
    size_t count = 0;
    text_copy(id, sizeof(id), cluster);
    for (size_t i = first; i < all->count; i++) {
        if (strcmp(all->each[i].cluster, id) == 0 && (before == 0 || all->each[i].time < before))
            all->each[count++] = all->each[i];
    }
    all->count = count;
}

static bool narrow_to_named(const struct recovery *recovery, struct generations *all,
                            const char *word, struct text *why)
{
    bool is_id = strlen(word) >= RECOVERY_ID_LENGTH_MIN;
    const char *cluster = is_id ? "" : choose_cluster(recovery, all, why);
    size_t found = all->count;
    TEXT(numbers, NAME_MAX);
    for (size_t i = 0; cluster != NULL && i < all->count; i++) {
        const struct generation *each = &all->each[i];
        if (!is_id && (strcmp(each->cluster, cluster) != 0 || !source_of(recovery, each)->is_given))
            continue;
        text_add(&numbers, " %" PRIu64, each->number);
        if (is_id ? strncmp(each->id, word, strlen(word)) != 0 &&
                        strncmp(each->file, word, strlen(word)) != 0
                  : each->number != strtoull(word, NULL, DECIMAL))
            continue;
        if (found < all->count && strcmp(all->each[found].id, each->id) != 0) {
            text_fail(why, CODE_SETTING,
                      "several generations are called %s; give an ID from --list", word);
            return false;
        }
        found = i;
    }
    if (found < all->count)
        narrow(all, all->each[found].cluster, found, 0);
    else if (cluster != NULL)
        text_fail(
            why, CODE_SETTINGS,
            "there is no generation %s (the place has the generations%s); --list shows their IDs",
            word, numbers.bytes);
    return why->length == 0;
}

// The cluster that was in charge at that time: this one, or one that it has taken over.
static const char *find_in_charge(const struct generations *all, const char *cluster,
                                  uint64_t before)
{
    const struct generation *found = NULL, *end = all->each + all->count, *own = all->each;
    while (strcmp(own->cluster, cluster) != 0)
        own++;
    for (const struct generation *each = all->each; each < end; each++) {
        if (each->time < before && strcmp(each->cluster, cluster) == 0)
            return cluster;
        if (each->time < before && continues(own, each->cluster) &&
            (found == NULL || each->stamp > found->stamp))
            found = each;
    }
    return found != NULL ? found->cluster : cluster;
}

// Leaves the generations from the chosen one on in `all`.
static bool choose(struct recovery *recovery, struct generations *all, const char *word,
                   struct text *why)
{
    const char *cluster = word == NULL ? choose_cluster(recovery, all, why) : NULL;
    if (word != NULL ? !narrow_to_named(recovery, all, word, why) : cluster == NULL)
        return false;
    if (word == NULL)
        narrow(all, find_in_charge(all, cluster, recovery->wish->before), 0,
               recovery->wish->before);
    for (size_t i = 0; i < (word != NULL ? 1 : all->count); i++) {
        enum reading reading = read_manifest(recovery, &all->each[i], &recovery->manifest, why);
        if (reading == READ_UNUSABLE)
            continue;
        recovery->generation = all->each[i];
        narrow(all, all->each[i].cluster, i, 0);
        return reading == READ_DONE;
    }
    text_fail(why, CODE_SETTINGS,
              "%s; --list shows the generations, and --cluster " RECOVERY_NO_CLUSTER
              " restores only the VMs",
              all->count == 0 ? "no settings are as old as that" : "cannot read those settings");
    return false;
}

// --- histories -----------------------------------------------------------------------------------

// All that release 0.4.0 shows of a fork is that a job has two series of one VM (rule 108).
static bool contradict(const struct manifest *one, const struct manifest *other)
{
    for (size_t i = 0; strcmp(one->place, other->place) == 0 && i < one->series.count; i++) {
        for (size_t j = 0; j < other->series.count; j++) {
            const struct manifest_series *a = manifest_series_at(one, i),
                                         *b = manifest_series_at(other, j);
            if (a->number != b->number && strcmp(a->vm_id, b->vm_id) == 0 &&
                strncmp(a->id, b->id, PLACE_ID_BYTES) == 0)
                return true;
        }
    }
    return false;
}

static bool has_left(const struct manifest *later, const struct generation *generation)
{
    return later->lineage.steps != NULL && generation->step[0] != '\0' &&
           !lineage_includes(&later->lineage, generation->serial, generation->step);
}

static bool read_sources(struct recovery *recovery, const struct generations *all, struct text *why)
{
    for (struct source *source = recovery->sources; source != NULL; source = source->next)
        layout_release(&manifest_layout, &source->manifest);
    for (const struct generation *each = all->each; each < all->each + all->count; each++) {
        struct manifest *manifest = &source_of(recovery, each)->manifest;
        if (manifest->settings == NULL && !has_left(&recovery->manifest, each) &&
            read_manifest(recovery, each, manifest, why) == READ_FAILED)
            return false;
    }
    return true;
}

static bool is_in_history(const struct recovery *recovery, const struct head *heads, size_t count)
{
    const struct head *next = &heads[count];
    for (size_t i = 0; i < count; i++) {
        if (lineage_has_moved(heads[i].generation.lun, next->generation.lun))
            continue;
        const struct manifest *same_place =
            i == 0 ? &source_of(recovery, &next->generation)->manifest : &heads[i].manifest;
        bool has_steps =
            heads[i].manifest.lineage.steps != NULL && next->generation.step[0] != '\0';
        if (has_steps ? !has_left(&heads[i].manifest, &next->generation)
                      : next->manifest.settings != NULL && !contradict(same_place, &next->manifest))
            return true;
    }
    return false;
}

// The latest generation of each history; the first is the chosen one. 0 after a failure.
static size_t find_heads(const struct recovery *recovery, const struct generations *all,
                         struct head *heads, struct text *why)
{
    size_t count = 0;
    for (size_t i = 0; i < all->count && count < HISTORIES_MAX; i++) {
        struct head *next = &heads[count];
        layout_release(&manifest_layout, &next->manifest);
        next->generation = all->each[i];
        if (is_in_history(recovery, heads, count))
            continue;
        enum reading reading = read_manifest(recovery, &next->generation, &next->manifest, why);
        if (reading == READ_FAILED)
            return 0;
        count += reading == READ_DONE && !is_in_history(recovery, heads, count);
    }
    return count;
}

static void show_head(const struct recovery *recovery, const struct head *head, size_t number)
{
    const struct manifest *manifest = &head->manifest;
    TEXT(line, 2 * PATH_MAX);
    describe(&head->generation, &line);
    text_add(&line, ", %zu VM(s)", manifest->vms.count);
    for (size_t i = 0; i < manifest->devices.count; i++)
        text_add(&line, "%s%s", i == 0 ? " on " : ", ", manifest->devices.each[i]);
    recovery_tell(recovery->wish->place.warn, "history %zu: cluster %s", number, line.bytes);
}

// `answer` gets the ID of the history that the user has chosen, if there are several.
static bool check_undivided(const struct recovery *recovery, const struct generations *all,
                            char answer[GENERATION_ID_BYTES], struct text *why)
{
    CLEANUP_FREE struct head *heads = memory_new(HISTORIES_MAX * sizeof(*heads));
    size_t count = find_heads(recovery, all, heads, why);
    for (size_t i = 0; count > 1 && i < count; i++)
        show_head(recovery, &heads[i], i + 1);
    size_t choice = count > 1 && recovery->wish->ask != NULL ? recovery->wish->ask(count) : 0;
    if (choice != 0) {
        text_copy(answer, GENERATION_ID_BYTES, heads[choice - 1].generation.id);
    } else if (count > 1) {
        text_fail(
            why, CODE_SETTING,
            "the cluster's history has forked: a copy of its LUN has run a backup job, or the "
            "LUN was replaced or rolled back. Nothing was restored; choose with");
        for (size_t i = 0; i < count; i++)
            text_add(why, "%s --as-of %s", i > 0 ? " or" : "", heads[i].generation.id);
    }
    for (size_t i = 0; i < HISTORIES_MAX; i++)
        layout_release(&manifest_layout, &heads[i].manifest);
    return why->length == 0;
}

// --- the series of the chosen history ------------------------------------------------------------

static const struct manifest_series *find_in(const struct layout_list *list, const char *place,
                                             const char *id)
{
    const struct manifest_series *all = list->items;
    for (size_t i = 0; i < list->count; i++) {
        if (strcmp(all[i].id, id) == 0 && (place == NULL || strcmp(all[i].place, place) == 0))
            return &all[i];
    }
    return NULL;
}

// A named generation vouches only for what it says itself.
const struct manifest_series *recovery_find_series(const struct recovery *recovery,
                                                   const struct source *source, const char *id)
{
    bool is_trusted = !recovery->is_exact || recovery->manifest.lineage.steps == NULL ||
                      &source->repository == recovery->generation.repository;
    return (is_trusted ? find_in(&source->manifest.series, NULL, id) : NULL)
               ?: find_in(&recovery->manifest.elsewhere, source->repository.place.name, id);
}

// Whoever can add a snapshot can give it the tags of another. So only those that the generation
// names stay in the list, unless two fit: it may lack restic's ID, or have only its beginning.
static void hide_other_snapshots(const struct recovery *recovery, struct source *source)
{
    struct repository *repository = &source->repository;
    CLEANUP_PATHS struct paths seen = {.count = 0};
    json_object_put(repository->series);
    repository->series = json_object_new_object();
    for (size_t i = 0; i < json_length(repository->listed); i++) {
        struct json_object *about = json_at(repository->listed, i);
        const char *series = json_text(about, "series"), *id = json_text(about, "id");
        const struct manifest_series *named = recovery_find_series(recovery, source, series);
        if (named == NULL || strcmp(named->newest, id) != 0 ||
            strncmp(named->restic_id, json_text(about, "restic_id"), strlen(named->restic_id)) != 0)
            continue;
        struct json_object *backups = json_add_object(repository->series, series);
        if (!paths_have(&seen, series))
            json_object_object_add(backups, id, json_object_get(about));
        paths_add(&seen, series);
    }
}

// Its generation came at the end of the run, perhaps after those of other jobs.
bool recovery_has_made(const struct recovery *recovery, const struct lost_backup *backup,
                       bool *has_made, struct text *why)
{
    const struct generations *all = &backup->source->generations;
    unsigned tries = 0;
    *has_made = false;
    for (size_t i = all->count; i-- > 0 && tries < GENERATIONS_OF_A_RUN && !*has_made;) {
        const struct generation *each = &all->each[i];
        struct manifest manifest = {.stored = NULL};
        if (each->stamp < backup->stamp ||
            strcmp(each->cluster, recovery->generation.cluster) != 0 ||
            has_left(&recovery->manifest, each))
            continue;
        if (read_manifest(recovery, each, &manifest, why) == READ_FAILED)
            return false;
        *has_made = find_in(&manifest.series, NULL, backup->series) != NULL;
        layout_release(&manifest_layout, &manifest);
        tries++;
    }
    return true;
}

// Either the chosen generation was dated by a clock that was behind, or an earlier one by a clock
// that was ahead. Nothing tells which.
static bool check_dates(const struct recovery *recovery, const struct generations *all,
                        struct text *why)
{
    const struct generation *chosen = &recovery->generation, *late = NULL, *safe = NULL;
    uint64_t before = recovery->wish->before;
    for (const struct generation *each = all->each; before != 0 && each < all->each + all->count;
         each++) {
        if (strcmp(each->cluster, chosen->cluster) != 0 || each->serial >= chosen->serial ||
            has_left(&recovery->manifest, each))
            continue;
        late = each->time >= before ? each : late;
        safe = each->time >= before ? NULL : safe ?: each;
    }
    if (late == NULL)
        return true;
    text_fail(
        why, CODE_SETTING,
        "a clock was wrong: the settings %s are dated before that time, but were stored after "
        "%s, which is not. Nothing was restored; see --list, and choose with --as-of %s%s%s",
        chosen->id, late->id, chosen->id, safe != NULL ? " or --as-of " : "",
        safe != NULL ? safe->id : "");
    return false;
}

static void settle(const struct recovery *recovery)
{
    const struct place_wish *out = &recovery->wish->place;
    bool names_backups = recovery->manifest.lineage.steps != NULL;
    TEXT(name, 2 * PATH_MAX);
    describe(&recovery->generation, &name);
    recovery_tell(out->say, "cluster %s", name.bytes);
    if (recovery->is_exact && !names_backups)
        out->warn("release 0.4.0 has stored that generation, which names only series; their "
                  "newest backups are used");
    for (struct source *source = recovery->sources; source != NULL; source = source->next) {
        if (recovery->is_exact && names_backups && source->repository.type == &restic_repository)
            hide_other_snapshots(recovery, source);
    }
}

// Each place that is opened may have later settings, which may name further places. The generation
// that was asked for may lie in one of them.
bool recovery_choose_history(struct recovery *recovery, struct text *why)
{
    const struct recovery_wish *wish = recovery->wish;
    const char *word = wish->generation;
    char answer[GENERATION_ID_BYTES] = "";
    if (wish->cluster != NULL && strcmp(wish->cluster, RECOVERY_NO_CLUSTER) == 0)
        return true;
    for (;;) {
        GENERATIONS(all);
        GENERATIONS(latest);
        TEXT(ignored, 1); // the first failure is reported
        text_init(why, why->bytes, why->capacity);
        gather(recovery, &all);
        gather(recovery, &latest);
        if (all.count == 0 && wish->cluster == NULL && word == NULL)
            return true;
        bool is_chosen = choose(recovery, &all, word, why) && read_sources(recovery, &all, why);
        if (!is_chosen && (word == NULL || !choose(recovery, &latest, NULL, &ignored)))
            return false;
        if (recovery_open_named(recovery))
            continue;
        if (!is_chosen || (word == NULL && !check_undivided(recovery, &all, answer, why)))
            return false;
        if (word != NULL || answer[0] == '\0')
            break;
        word = answer;
        recovery->is_exact = true;
    }
    GENERATIONS(all);
    gather(recovery, &all);
    recovery->last_stamp = find_last_stamp(&all, recovery->generation.cluster);
    settle(recovery);
    return recovery->is_exact || check_dates(recovery, &all, why);
}
