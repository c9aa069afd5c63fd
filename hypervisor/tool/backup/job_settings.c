// SPDX-License-Identifier: Apache-2.0
// `lunvm backup-job add` and `set`. Nothing is stored until every option has been accepted.
#include <ctype.h>
#include <string.h>
#include <time.h>

#include "base/cli/value.h"
#include "base/host/clock.h"
#include "base/host/mount_type.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "hypervisor/manage/backup/deletion.h"
#include "hypervisor/manage/backup/job.h"
#include "hypervisor/manage/backup/selection.h"
#include "hypervisor/manage/places/place.h"
#include "hypervisor/tool/backup/backup_commands.h"
#include "hypervisor/tool/backup/backup_work.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/vm/catalog/vm_disks.h"
#include "hypervisor/vm/catalog/vm_names.h"
#include "hypervisor/vm/files/revision.h"
#include "hypervisor/vm/vm_labels.h"

enum {
    MS_PER_S = 1000,
    MINUTE_S = 60,
    HOUR_S = 3600,
    DAY_S = 24 * HOUR_S,
    WEEK_DAYS = 7,
    THURSDAY = 4, // 1 January 1970, as tm_wday counts
    COUNT_DEFAULT = 7,
};

// --- the VMs -------------------------------------------------------------------------------------

static bool add_vm(struct layout_list *vms, const char *name, struct text *why)
{
    static struct vm vm;
    char directory[PATH_MAX];
    if (!vm_name_resolve(name, NULL, directory, why) || !vm_load(&vm, directory, why))
        return false;
    vm_unload(&vm);
    if (mount_type_is_foreign(directory)) {
        text_fail(why, CODE_NO_VOLUME, "%s is not on a lunfs volume", directory);
        return false;
    }
    CANDIDATES(found);
    if (!selection_add(&found, directory, why))
        return false;
    if (job_vm_find(vms, found.each->id.text) == NULL)
        selection_describe(found.each, layout_list_add(vms, &job_named_layout));
    return true;
}

static bool add_choice(struct job_settings *job, const struct cli_given *given, struct text *why)
{
    char label[VM_FOLDER_BYTES];
    const char *option = given->option->name;
    bool is_tag = strcmp(option, "tag") == 0;
    if (strcmp(option, "vm") == 0)
        return add_vm(&job->vms, given->value, why);
    if (!is_tag && strcmp(option, "folder") != 0)
        return true;
    if (!(is_tag ? vm_labels_parse_tag(given->value, label, why)
                 : vm_labels_parse_folder(given->value, label, why)))
        return false;
    if (*label == '\0') {
        text_fail(why, CODE_SETTING, "--folder needs the name of a folder; --all selects all VMs");
        return false;
    }
    paths_add(is_tag ? &job->tags : &job->folders, label);
    return true;
}

static bool has_choice(const struct cli_call *call)
{
    return cli_has(call, "vm") || cli_has(call, "tag") || cli_has(call, "folder") ||
           cli_has(call, "all");
}

static void clear_texts(struct paths *texts)
{
    paths_deinit(texts);
    *texts = (struct paths){.count = 0};
}

static void clear_list(struct layout_list *list, const struct layout *item)
{
    while (list->count > 0)
        layout_list_remove(list, item, list->count - 1);
}

static bool take_choice(const struct cli_call *call, struct job_settings *job, struct text *why)
{
    if (!has_choice(call))
        return true;
    // By these two a run tells a volume that its host lacks from one that has been given up.
    place_make_id(job->choice);
    clear_texts(&job->volumes);
    mount_type_list_volumes(&job->volumes);
    job->all = cli_has(call, "all");
    clear_texts(&job->tags);
    clear_texts(&job->folders);
    clear_list(&job->vms, &job_named_layout);
    for (int i = 0; i < call->given_count; i++) {
        if (!add_choice(job, &call->given[i], why))
            return false;
    }
    return true;
}

static void add_disk(struct layout_list *excluded, const struct vm *vm,
                     const struct vm_disks *disks, const struct vm_disk *disk)
{
    for (size_t i = 0; i < excluded->count; i++) {
        if (strcmp(((struct job_disk *)excluded->items)[i].id, disk->id) == 0)
            return;
    }
    struct job_disk *entry = layout_list_add(excluded, &job_disk_layout);
    text_copy(entry->vm_id, sizeof(entry->vm_id), disks->records.vm_id);
    text_copy(entry->id, sizeof(entry->id), disk->id);
    layout_string_set(&entry->directory, vm->directory);
    layout_string_set(&entry->file, basename(disk->path));
}

static bool exclude_disk(struct layout_list *excluded, const char *wish, struct text *why)
{
    static struct vm vm;
    char directory[PATH_MAX];
    const char *colon = strrchr(wish, ':');
    VM_DISKS(disks);
    TEXT(name, PATH_MAX);
    if (colon == NULL) {
        text_fail(why, CODE_SETTING, "invalid --exclude-disk '%.200s' (example: web:disk1.raw)",
                  wish);
        return false;
    }
    text_add(&name, "%.*s", (int)(colon - wish), wish);
    if (!vm_name_resolve(name.bytes, NULL, directory, why) || !vm_load(&vm, directory, why))
        return false;
    const struct vm_disk *disk =
        vm_disks_read(&vm, &disks, why)
            ? vm_disks_select(&disks, colon + 1 + strspn(colon + 1, " "), why)
            : NULL;
    if (disk != NULL && disk->place == VM_DISK_FOREIGN)
        text_fail(why, CODE_DISK_OUTSIDE,
                  "%s is on no lunfs volume, so %s cannot have snapshots or backups at all",
                  disk->path, vm.name);
    else if (disk != NULL)
        add_disk(excluded, &vm, &disks, disk);
    vm_unload(&vm);
    return why->length == 0;
}

static bool take_exclusions(const struct cli_call *call, struct job_settings *job, struct text *why)
{
    if (cli_has(call, "exclude-nothing") || cli_has(call, "exclude-vm"))
        clear_list(&job->excluded_vms, &job_named_layout);
    if (cli_has(call, "exclude-nothing") || cli_has(call, "exclude-disk"))
        clear_list(&job->excluded_disks, &job_disk_layout);
    for (int i = 0; i < call->given_count; i++) {
        const char *option = call->given[i].option->name, *value = call->given[i].value;
        if ((strcmp(option, "exclude-vm") == 0 && !add_vm(&job->excluded_vms, value, why)) ||
            (strcmp(option, "exclude-disk") == 0 &&
             !exclude_disk(&job->excluded_disks, value, why)))
            return false;
    }
    for (size_t i = 0; i < job->vms.count && why->length == 0; i++) {
        if (job_vm_find(&job->excluded_vms, job_vm_at(&job->vms, i)->id) != NULL)
            text_fail(why, CODE_SETTING, "the job would both name and exclude %s",
                      job_vm_at(&job->vms, i)->directory);
    }
    return why->length == 0;
}

// --- the other settings --------------------------------------------------------------------------

static bool is_word(const char *value, const char *word)
{
    value += strspn(value, " ");
    return strncasecmp(value, word, strlen(word)) == 0 &&
           value[strlen(word) + strspn(value + strlen(word), " ")] == '\0';
}

static bool take_switch(const struct cli_call *call, const char *name, bool *is_on,
                        struct text *why)
{
    const char *value = cli_value(call, name);
    if (value == NULL)
        return true;
    if (!is_word(value, "on") && !is_word(value, "off")) {
        text_add(why, "invalid --%s '%.40s': use on or off", name, value);
        return false;
    }
    *is_on = is_word(value, "on");
    return true;
}

static bool take_count(const char *value, const struct value_rule *rule, uint64_t *count,
                       struct text *why)
{
    return value == NULL || value_parse_number(value, rule, count, why);
}

static bool take_interval(const char *value, struct job_settings *job, struct text *why)
{
    static const struct value_rule rule = {.name = "interval",
                                           .example = "1d",
                                           .min = 5ULL * MINUTE_S * MS_PER_S,
                                           .max = 366ULL * DAY_S * MS_PER_S,
                                           .step = (uint64_t)MINUTE_S * MS_PER_S};
    uint64_t ms = 0;
    if (value != NULL && !value_parse_duration(value, &rule, &ms, why))
        return false;
    if (value != NULL)
        job->interval_seconds = ms / MS_PER_S;
    return true;
}

static bool take_start(const char *value, struct job_settings *job, struct text *why)
{
    struct tm start = {.tm_wday = THURSDAY};
    if (value == NULL)
        return true;
    if (is_word(value, "none")) {
        job->offset_seconds = (struct layout_optional){.is_set = false};
        return true;
    }
    bool has_day = isalpha((unsigned char)value[strspn(value, " ")]);
    const char *rest = strptime(value, has_day ? " %a %H:%M " : " %H:%M ", &start);
    if (rest == NULL || *rest != '\0')
        text_add(why, "invalid --at '%.40s' (examples: 02:30, 'sat 02:30', none)", value);
    else if (has_day && job->interval_seconds % ((uint64_t)WEEK_DAYS * DAY_S) != 0)
        text_add(why, "a day in --at needs an interval of whole weeks, such as --interval 1w");
    else
        job->offset_seconds = (struct layout_optional){
            true, (uint64_t)((start.tm_wday - THURSDAY + WEEK_DAYS) % WEEK_DAYS * DAY_S +
                             start.tm_hour * HOUR_S + start.tm_min * MINUTE_S)};
    return why->length == 0;
}

static bool take_values(const struct cli_call *call, struct job_settings *job, struct text *why)
{
    static const struct value_rule keep = {
        .name = "number of backups", .example = "14", .min = 1, .max = 10000};
    static const struct value_rule full_every = {
        .name = "--full-every", .example = "7", .min = 1, .max = 1000};
    static const struct value_rule periods = {
        .name = "number of backups", .example = "12", .max = 10000};
    return take_interval(cli_value(call, "interval"), job, why) &&
           take_start(cli_value(call, "at"), job, why) &&
           take_count(cli_value(call, "keep"), &keep, &job->keep.last, why) &&
           take_count(cli_value(call, "keep-daily"), &periods, &job->keep.periods[RETENTION_DAY],
                      why) &&
           take_count(cli_value(call, "keep-weekly"), &periods, &job->keep.periods[RETENTION_WEEK],
                      why) &&
           take_count(cli_value(call, "keep-monthly"), &periods,
                      &job->keep.periods[RETENTION_MONTH], why) &&
           take_switch(call, "compress", &job->compress, why) &&
           take_count(cli_value(call, "full-every"), &full_every, &job->full_every, why) &&
           take_switch(call, "library", &job->has_library, why) &&
           take_switch(call, "verify", &job->verify, why) &&
           take_switch(call, "enabled", &job->enabled, why);
}

// The place need not be mounted on this host.
static bool take_place(const char *name, struct job_settings *job, struct text *why)
{
    PLACE(place);
    if (name != NULL && !place_load(&place, name, PLACE_BACKUP, why))
        return false;
    if (name != NULL)
        text_copy(job->place, sizeof(job->place), name);
    return true;
}

static void set_defaults(struct job_settings *job, uint64_t now)
{
    place_make_id(job->id);
    job->added = now;
    job->interval_seconds = DAY_S;
    job->keep.last = job->full_every = COUNT_DEFAULT;
    job->verify = job->enabled = true;
}

static void announce_lower(const struct backup_job *job)
{
    TEXT(said, EVENT_MESSAGE_BYTES);
    deletion_announce_retention(job, &said);
    tool_say("%s", said.bytes);
}

int work_job_change(const struct cli_call *call)
{
    BACKUP_JOB(job);
    struct job_settings *settings = &job.settings;
    bool is_new = call->command->id == BACKUP_JOB_ADD;
    uint64_t now = clock_now_s(CLOCK_REALTIME);
    TEXT(why, WORK_WHY_BYTES);
    if (is_new && (!cli_has(call, "place") || !has_choice(call)))
        return tool_refuse("a job needs --place, and its VMs: --vm, --tag, --folder or --all");
    if (!record_take(&job.record, &backup_job_records, call->operands[0], is_new, &why))
        return tool_fail_why(CODE_BACKUP, &why);
    if (is_new) {
        settings->stored = json_object_get(job.record.value);
        set_defaults(settings, now);
    } else if (!backup_job_decode_any(&job, &why) ||
               !revision_check(cli_value(call, "if-revision"),
                               revision_of_json(json_object_get(job.record.value)), "the settings",
                               job.record.name, &why)) {
        return tool_fail_why(CODE_BACKUP, &why);
    }
    const struct retention_policy before = backup_job_policy(&job);
    settings->changed = now;
    if (!take_values(call, settings, &why))
        return tool_refuse("%s", why.bytes);
    bool is_lower = !is_new && deletion_note_retention(&job, &before);
    bool is_done = take_place(cli_value(call, "place"), settings, &why) &&
                   take_choice(call, settings, &why) && take_exclusions(call, settings, &why) &&
                   (!is_new || backup_job_make_files(&job, &why)) && backup_job_store(&job, &why);
    if (is_done && is_lower)
        announce_lower(&job);
    return is_done ? TOOL_EXIT_OK : tool_fail_why(CODE_BACKUP, &why);
}
