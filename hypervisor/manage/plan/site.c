// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/plan/site.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/host/mount_type.h"
#include "base/host/path_beneath.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/protocol/command_warning.h"
#include "fs/protocol/mount_health.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/errors/failure.h"
#include "hypervisor/manage/plan/members.h"
#include "hypervisor/store/home.h"
#include "hypervisor/store/record_volume.h"
#include "hypervisor/store/store.h"
#include "hypervisor/vm/files/new_file.h"

enum { LOCK_TRIES = 600, LOCK_REST_US = 100000, LOCK_QUIET_TRIES = 10 };

struct stored_vm {
    struct json_object *stored;
    char path[PLAN_PATH_BYTES];
    char id[PERSISTENT_ID_BYTES];
    char *directory;
};

static const struct layout vm_layout =
    LAYOUT(struct stored_vm, LAYOUT_MEMBER(struct stored_vm, path, LAYOUT_TEXT),
           LAYOUT_MEMBER(struct stored_vm, id, LAYOUT_TEXT),
           LAYOUT_MEMBER(struct stored_vm, directory, LAYOUT_STRING));

struct stored_plan {
    struct json_object *stored;
    char site[NAME_MAX + 1];
    struct json_object *plan;
    struct layout_list vms;
};

static const struct layout stored_layout =
    LAYOUT(struct stored_plan, LAYOUT_MEMBER(struct stored_plan, site, LAYOUT_TEXT),
           LAYOUT_MEMBER(struct stored_plan, plan, LAYOUT_JSON, .is_required = true),
           LAYOUT_MEMBER(struct stored_plan, vms, LAYOUT_MAP, .item = &vm_layout));

void site_init(struct site *site, const char *name, site_printer *print)
{
    *site = (struct site){.name = name, .lock = -1, .print = print};
}

void site_deinit(struct site *site)
{
    plan_free(site->plan);
    cleanup_close_descriptor(&site->lock);
    site_init(site, site->name, site->print);
}

// --- finding plans -------------------------------------------------------------------------------

bool site_list(struct paths *names, struct text *why)
{
    return record_list(&plan_records, names, why);
}

static bool find(struct site *site, struct record *record, struct text *why)
{
    if (!plan_check_name(site->name, why) || !record_find(record, &plan_records, site->name, why) ||
        (site->volume != NULL &&
         !record_find_on(record, site->volume, &plan_records, site->name, why)))
        return false;
    if (record->value == NULL)
        text_fail(why, CODE_NO_PLAN,
                  "%s: no such plan on a mounted volume; `lunvm plan list` shows the plans",
                  site->name);
    text_copy(site->folder, sizeof(site->folder), record->folder.path);
    return record->value != NULL;
}

bool site_exists(const char *name)
{
    struct site site = {.name = name};
    RECORD(record);
    TEXT(why, 1);
    return find(&site, &record, &why) || (why.code != CODE_NO_PLAN && plan_check_name(name, &why));
}

// --- loading and storing -------------------------------------------------------------------------

static bool read_plan(struct site *site, const struct record *record, struct text *why)
{
    struct stored_plan stored = {.plan = NULL};
    TEXT(problem, PLAN_WHY_BYTES);
    if (layout_read(&stored_layout, record->value, &stored, &problem))
        site->plan = plan_parse(json_object_get_string(stored.plan), &problem);
    site->side =
        strcmp(stored.site, plan_side_names[PLAN_RECOVERY]) == 0 ? PLAN_RECOVERY : PLAN_PROTECTED;
    const struct stored_vm *vms = stored.vms.items;
    for (size_t i = 0; site->plan != NULL && i < stored.vms.count; i++) {
        struct plan_member *member = plan_find_member(site->plan, vms[i].path);
        if (member == NULL || !member->is_vm)
            continue;
        text_copy(member->id, sizeof(member->id), vms[i].id);
        layout_string_set(&member->directory, vms[i].directory);
    }
    layout_release(&stored_layout, &stored);
    if (site->plan == NULL)
        text_fail(why, CODE_PLAN_INVALID,
                  "%s/%s is damaged (%s); remove it and define the plan again", site->folder,
                  plan_records.inner_file, problem.bytes);
    return site->plan != NULL;
}

static bool lock(struct site *site, const struct record *record, struct text *why)
{
    struct flock whole = {.l_type = F_WRLCK, .l_whence = SEEK_SET};
    site->lock = path_beneath_open(record->folder.descriptor, "lock", O_RDWR | O_CREAT, 0600);
    if (site->lock < 0)
        return failure_of_errno(why, site->folder);
    for (int i = 0;; i++) {
        if (fcntl(site->lock, F_OFD_SETLK, &whole) == 0)
            return true;
        if (errno != EAGAIN && errno != EINTR)
            return failure_of_errno(why, site->folder);
        if (i == LOCK_TRIES) {
            text_fail(why, CODE_BUSY, "another command is still working on the plan %s",
                      site->name);
            return false;
        }
        if (i == LOCK_QUIET_TRIES)
            site_say(site, "waiting for another command that works on the plan %s", site->name);
        usleep(LOCK_REST_US);
    }
}

static bool write_plan(const struct site *site, struct record *record, struct text *why)
{
    const struct plan *plan = site->plan;
    struct stored_plan stored = {.stored = json_object_get(record->value),
                                 .plan = json_object_get(plan->json)};
    text_copy(stored.site, sizeof(stored.site), plan_side_names[site->side]);
    for (size_t i = 0; i < plan->member_count; i++) {
        if (plan->members[i].id[0] == '\0')
            continue;
        struct stored_vm *vm = layout_list_add(&stored.vms, &vm_layout);
        text_copy(vm->path, sizeof(vm->path), plan->members[i].path);
        text_copy(vm->id, sizeof(vm->id), plan->members[i].id);
        layout_string_set(&vm->directory, plan->members[i].directory);
    }
    bool is_stored = record_store(record, &stored_layout, &stored, why);
    layout_release(&stored_layout, &stored);
    return is_stored;
}

bool site_read(struct site *site, struct text *why)
{
    RECORD(record);
    return find(site, &record, why) && read_plan(site, &record, why);
}

bool site_load(struct site *site, struct text *why)
{
    if (!site_read(site, why))
        return false;
    members_locate(site);
    return true;
}

void site_follow(struct site *site)
{
    RECORD(record);
    TEXT(ignored, 1); // a fail-over must work on a full volume, and the next command tries again
    if (members_locate(site) && find(site, &record, &ignored))
        write_plan(site, &record, &ignored);
}

// The plan's volume may be mounted elsewhere, and another in its place.
static bool check_own_volume(const struct site *site, const struct record *record, struct text *why)
{
    const char *named = site->plan->sites[site->side].volume;
    CLEANUP_FREE char *real = realpath(named, NULL);
    if (real != NULL && strcmp(real, record->volume) == 0)
        return true;
    text_fail(why, CODE_NO_VOLUME, "the plan %s is for %s, but its volume is mounted at %s",
              site->name, named, record->volume);
    return false;
}

// A plan stays on its volume, which need not be the home (rule 150).
static bool check_original(struct record *record, struct text *why)
{
    struct mount_health health;
    mount_health_read(record->volume, &health);
    record->is_on_copy |= health.is_unadopted;
    return record_check_original(record, why);
}

bool site_take(struct site *site, struct text *why)
{
    RECORD(record);
    bool is_taken =
        find(site, &record, why) && check_original(&record, why) && lock(site, &record, why) &&
        find(site, &record, why) && read_plan(site, &record, why) &&
        site_check_volume(site->plan, site->side, why) && check_own_volume(site, &record, why);
    if (is_taken)
        site_follow(site);
    return is_taken;
}

bool site_take_on(struct site *site, const char *volume, struct text *why)
{
    site->volume = volume;
    return site_take(site, why);
}

bool site_check_volume(const struct plan *plan, enum plan_side side, struct text *why)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    char real[PATH_MAX];
    if (realpath(plan->sites[side].volume, real) != NULL)
        mount_type_list_volumes(&volumes);
    for (size_t i = 0; i < volumes.count; i++) {
        if (strcmp(volumes.each[i], real) == 0)
            return true;
    }
    text_fail(why, CODE_NO_VOLUME,
              "%s, the volume of the %s site, is not a lunfs mount point on this host",
              plan->sites[side].volume, plan_side_names[side]);
    return false;
}

// A plan on a copy of a volume would never be found.
static bool open_on_volume(struct site *site, struct record *record, struct text *why)
{
    STORE(store);
    TEXT(ignored, 1);     // store_need_volume refuses a volume that was not found
    store_tend(&ignored); // by its sign, a later copy of the volume is known
    store_open(&store, &ignored);
    const struct store_volume *volume =
        store_need_volume(&store, site->plan->sites[site->side].volume, why);
    bool is_copy = volume != NULL && (volume->is_copy || volume->is_on_other_lun);
    if (is_copy)
        store_explain_copy(volume->mount, why);
    if (volume == NULL || is_copy ||
        !record_open_on(record, volume->mount, &plan_records, site->name, true, why))
        return false;
    text_copy(site->folder, sizeof(site->folder), record->folder.path);
    return true;
}

bool site_store(struct site *site, struct plan *plan, enum plan_side side, struct text *why)
{
    RECORD(record);
    plan_free(site->plan);
    site->plan = plan;
    site->side = side;
    if (!plan_check_name(site->name, why) || !site_check_volume(plan, side, why) ||
        !open_on_volume(site, &record, why) || (site->lock < 0 && !lock(site, &record, why)) ||
        !record_reload(&record, why))
        return false;
    return write_plan(site, &record, why);
}

bool site_remove(struct site *site, struct text *why)
{
    char name[NAME_MAX + 1];
    CLEANUP_CLOSE int parent = path_named_parent(site->folder, name);
    return (parent >= 0 && path_beneath_remove_tree(parent, name, NULL) == 0) ||
           failure_of_errno(why, site->folder);
}

// --- what the steps share ------------------------------------------------------------------------

void site_name_path(const struct site *site, const struct plan_member *member, char path[PATH_MAX])
{
    const char *volume = site->plan->sites[site->side].volume;
    struct text text;
    text_init(&text, path, PATH_MAX);
    text_add(&text, "%s%s%s", volume, volume[strlen(volume) - 1] == '/' ? "" : "/", member->path);
}

void site_path(const struct site *site, const struct plan_member *member, char path[PATH_MAX])
{
    if (member->directory != NULL)
        text_copy(path, PATH_MAX, member->directory);
    else
        site_name_path(site, member, path);
}

void site_say(const struct site *site, const char *format, ...)
{
    va_list arguments;
    TEXT(sentence, PLAN_WHY_BYTES);
    va_start(arguments, format);
    text_add_arguments(&sentence, format, arguments);
    va_end(arguments);
    if (site->print != NULL)
        site->print(sentence.bytes);
}

void site_warn(const struct site *site, const char *format, ...)
{
    va_list arguments;
    TEXT(sentence, PLAN_WHY_BYTES);
    va_start(arguments, format);
    text_add_arguments(&sentence, format, arguments);
    va_end(arguments);
    command_warning_record(sentence.bytes);
    site_say(site, "warning: %s", sentence.bytes);
}

bool site_write_json(const char *path, struct json_object *value, struct text *why)
{
    struct new_file file;
    size_t length;
    const char *text = json_record_encode(value, JSON_C_TO_STRING_PRETTY, &length);
    if (text == NULL)
        return failure_of_errno(why, path);
    bool is_written =
        (new_file_open(&file, path) && draft_write(file.descriptor, text, length) == 0 &&
         new_file_publish(&file, true)) ||
        failure_of_errno(why, path);
    new_file_close(&file);
    return is_written;
}
