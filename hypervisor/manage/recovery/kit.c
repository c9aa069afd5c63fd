// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/recovery/kit.h"

#include <fcntl.h>
#include <pwd.h>
#include <stdio.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/host/draft.h"
#include "base/host/mount_type.h"
#include "base/json.h"
#include "base/memory.h"
#include "hypervisor/errors/failure.h"
#include "hypervisor/manage/settings/saved_jobs.h"
#include "hypervisor/storage/cloud_init/user_text.h"
#include "hypervisor/storage/restic/restic.h"
#include "hypervisor/store/home.h"
#include "hypervisor/store/record_file.h"
#include "hypervisor/store/record_volume.h"
#include "hypervisor/store/store.h"

#define FORMAT "lunvm recovery kit"

#define MEMBER(...) LAYOUT_MEMBER(struct kit_place, __VA_ARGS__)

enum { KIT_BYTES_MAX = 64000000, SSH_MS = 30000, SSH_OUTPUT_BYTES = 1 << 16 };

static const struct layout kit_place_layout = LAYOUT(
    struct kit_place, MEMBER(name, LAYOUT_TEXT, .is_required = true),
    MEMBER(record, LAYOUT_JSON, .is_required = true), MEMBER(mount, LAYOUT_STRING),
    MEMBER(ssh_config, LAYOUT_STRING), MEMBER(known_hosts, LAYOUT_STRING),
    MEMBER(ca, LAYOUT_STRING), MEMBER(identities, LAYOUT_TEXTS), MEMBER(logins, LAYOUT_STRING));

static const struct layout kit_layout =
    LAYOUT(struct kit, LAYOUT_MEMBER(struct kit, format, LAYOUT_TEXT, .is_required = true),
           LAYOUT_MEMBER(struct kit, version, LAYOUT_NUMBER, .is_required = true),
           LAYOUT_MEMBER(struct kit, cluster, LAYOUT_TEXT, .is_required = true),
           LAYOUT_MEMBER(struct kit, places, LAYOUT_LIST, .item = &kit_place_layout));

void kit_release(struct kit *kit)
{
    layout_release(&kit_layout, kit);
}

// --- collecting ----------------------------------------------------------------------------------

static void append(char **string, const char *line)
{
    size_t length = *string != NULL ? strlen(*string) : 0, bytes = strlen(line) + 2;
    struct text end;
    *string = memory_resize(*string, length + bytes, 1);
    text_init(&end, *string + length, bytes);
    text_add(&end, "%s%s", line, bytes > 2 && line[bytes - 3] == '\n' ? "" : "\n");
}

static bool append_file(char **string, const char *path, struct text *why)
{
    struct user_text text;
    if (!user_text_read_up_to(&text, path, KIT_BYTES_MAX, why))
        return false;
    append(string, text.bytes);
    free(text.bytes);
    return true;
}

// ssh names all files that it would try, also those that do not exist.
static bool append_ssh_file(char **string, const char *name, struct text *why)
{
    const struct passwd *user = getpwuid(getuid());
    TEXT(path, PATH_MAX);
    bool is_in_home = strncmp(name, "~/", 2) == 0 && user != NULL;
    text_add(&path, "%s%s", is_in_home ? user->pw_dir : "", name + is_in_home);
    return (access(path.bytes, F_OK) != 0 && errno == ENOENT) ||
           append_file(string, path.bytes, why);
}

// One line of `ssh -G`.
static bool take_ssh_setting(struct kit_place *place, char *line, struct text *why)
{
    static const char *const kept[] = {"hostname ",     "user ",      "port ",
                                       "hostkeyalias ", "proxyjump ", "proxycommand "};
    for (size_t i = 0; i < sizeof(kept) / sizeof(kept[0]); i++) {
        if (strncmp(line, kept[i], strlen(kept[i])) == 0)
            append(&place->ssh_config, line);
    }
    const char *name = strsep(&line, " ");
    CLEANUP_FREE char *key = NULL;
    if (line != NULL && strcmp(name, "identityfile") == 0 && !append_ssh_file(&key, line, why))
        return false;
    if (key != NULL && !paths_have(&place->identities, key))
        paths_add(&place->identities, key);
    while (line != NULL && strstr(name, "knownhostsfile") != NULL) {
        if (!append_ssh_file(&place->known_hosts, strsep(&line, " "), why))
            return false;
    }
    return true;
}

// `login` is [ssh://][USER@]HOST[:PORT].
static bool add_login(struct kit_place *place, const char *login, const char *config,
                      struct text *why)
{
    const struct child_options options = {
        .input = CHILD_NOTHING, .output = CHILD_CAPTURED, .errors = CHILD_CAPTURED};
    CLEANUP_CHILD struct child ssh = {.pid = 0};
    const char *host = strrchr(login, '@') ?: strrchr(login, '/');
    TEXT(heading, PATH_MAX);
    if (child_start(&ssh,
                    *config != '\0' ? CHILD_ARGUMENTS("ssh", "-G", "-F", config, login)
                                    : CHILD_ARGUMENTS("ssh", "-G", login),
                    &options) != 0 ||
        !child_finish(&ssh, SSH_MS) || ssh.status != 0) {
        text_fail(why, CODE_PROGRAM_FAILED, "ssh cannot tell its settings for %s. ", login);
        child_add_errors(&ssh, "", why);
        return false;
    }
    host = host != NULL ? host + 1 : login;
    bool has_port = strchr(host, ':') == strrchr(host, ':'); // or else it is an address of IPv6
    text_add(&heading, "Host %.*s", (int)strcspn(host, has_port ? ":" : ""), host);
    append(&place->ssh_config, heading.bytes);
    CLEANUP_FREE char *output = child_read(ssh.output, SSH_OUTPUT_BYTES, NULL);
    for (char *rest = output; rest != NULL;) {
        if (!take_ssh_setting(place, strsep(&rest, "\n"), why))
            return false;
    }
    return true;
}

static bool add_ssh(struct kit_place *entry, const struct place *place, struct text *why)
{
    TEXT(login, PATH_MAX);
    if (restic_backend_of(place->path) == RESTIC_SFTP &&
        !(restic_add_login(place->path, &login) &&
          add_login(entry, login.bytes, place->ssh_config, why)))
        return false;
    for (size_t i = 0; i < place->hosts.count; i++) {
        if (!add_login(entry, place->hosts.each[i], place->ssh_config, why))
            return false;
    }
    if (*place->ssh_config == '\0')
        return true;
    append(&entry->ssh_config, "Host *");
    return append_file(&entry->ssh_config, place->ssh_config, why);
}

static void add_mount(struct kit_place *entry, const char *path)
{
    size_t longest = 0;
    MOUNT_TABLE(table);
    mount_table_open(&table, MOUNT_TABLE_OWN);
    for (const struct mount_entry *each; (each = mount_table_next(&table)) != NULL;) {
        TEXT(line, 2 * PATH_MAX);
        if (!path_is_within(path, each->place) || strlen(each->place) < longest)
            continue;
        longest = strlen(each->place);
        text_add(&line, "%s on %s type %s", each->source, each->place, each->type);
        layout_string_set(&entry->mount, line.bytes);
    }
}

static bool add_place(struct kit *kit, const char *name, struct text *why)
{
    PLACE(place);
    if (!place_read(&place, name, why))
        return false;
    if (place_kind_of(&place) == PLACE_DATASTORE || place_kind_of(&place) == PLACE_VMFS)
        return true;
    struct kit_place *entry = layout_list_add(&kit->places, &kit_place_layout);
    text_copy(entry->name, sizeof(entry->name), name);
    entry->record = layout_write(&place_layout, &place);
    if (place.hosts.count == 0)
        add_mount(entry, place.path);
    return add_ssh(entry, &place, why) &&
           (*place.ca_file == '\0' || append_file(&entry->ca, place.ca_file, why));
}

// [USER@]HOST[,HOST...] of a target, and the file of settings that goes with it.
static void add_logins_of(struct json_object *job, struct text *logins)
{
    const char *target = json_text(job, "target");
    text_add(logins, "%.*s %s", (int)((strstr(target, ":/") ?: target) - target), target,
             json_text(job, "ssh_config"));
}

bool kit_serves_job(const struct kit_place *place, struct json_object *job)
{
    TEXT(logins, 2 * PATH_MAX);
    add_logins_of(job, &logins);
    return place->logins != NULL && strcmp(place->logins, logins.bytes) == 0;
}

static bool add_target(struct kit *kit, struct json_object *job, struct text *why)
{
    PLACE(site);
    TEXT(logins, 2 * PATH_MAX);
    for (size_t i = 0; i < kit->places.count; i++) {
        if (kit_serves_job((struct kit_place *)kit->places.items + i, job))
            return true;
    }
    struct kit_place *entry = layout_list_add(&kit->places, &kit_place_layout);
    (void)snprintf(entry->name, sizeof(entry->name), "replication-%zu", kit->places.count);
    entry->record = json_folder_new_value();
    json_add_text(entry->record, "kind", place_kind_names[PLACE_SITE]);
    add_logins_of(job, &logins);
    layout_string_set(&entry->logins, logins.bytes);
    text_copy(site.ssh_config, sizeof(site.ssh_config), json_text(job, "ssh_config"));
    logins.bytes[strcspn(logins.bytes, " ")] = '\0';
    char *rest = strchr(logins.bytes, '@') != NULL ? strchr(logins.bytes, '@') + 1 : logins.bytes;
    for (const char *host; (host = strtok_r(NULL, ",[]", &rest)) != NULL;)
        paths_add(&site.hosts, host);
    return add_ssh(entry, &site, why);
}

static bool add_targets(struct kit *kit, struct text *why)
{
    CLEANUP_JSON struct json_object *saved = json_object_new_object();
    bool is_done = saved_replication_collect(saved, why);
    for (unsigned i = 0; is_done && i < json_count(saved, "replication"); i++)
        is_done = add_target(kit, json_element(saved, "replication", i), why);
    return is_done;
}

struct json_object *kit_collect(struct text *why)
{
    CLEANUP_KIT struct kit kit = {.format = FORMAT, .version = RECORD_VERSION};
    CLEANUP_PATHS struct paths names = {.count = 0};
    STORE(store);
    if (!store_tend(why) || !store_open(&store, why) || !record_list(&place_records, &names, why))
        return NULL;
    text_copy(kit.cluster, sizeof(kit.cluster), store.sign.store);
    for (size_t i = 0; i < names.count; i++) {
        if (!add_place(&kit, names.each[i], why))
            return NULL;
    }
    if (kit.places.count > 0)
        return add_targets(&kit, why) ? layout_write(&kit_layout, &kit) : NULL;
    text_fail(why, CODE_NO_PLACE, "this cluster has no place for backups; see `lunvm place add`");
    return NULL;
}

// --- using ---------------------------------------------------------------------------------------

bool kit_read(struct kit *kit, const char *file, struct text *why)
{
    struct user_text text;
    TEXT(problem, STORE_PROBLEM_BYTES);
    if (!user_text_read_up_to(&text, file, KIT_BYTES_MAX, why))
        return false;
    CLEANUP_JSON struct json_object *value = json_record_decode(text.bytes, text.length);
    free(text.bytes);
    if (strcmp(json_text(value, "format"), FORMAT) != 0)
        text_add(&problem, "it is cut off, or is not the output of `lunvm catalog kit`");
    else if (json_number(value, "version") != RECORD_VERSION)
        text_add(&problem, "a newer lunvm has written it");
    else if (layout_read(&kit_layout, value, kit, &problem) &&
             !persistent_id_parse(kit->cluster, kit->cluster))
        text_add(&problem, "its cluster has an invalid ID");
    return problem.length == 0 ||
           failure(why, CODE_SETTING, "cannot use %s: %s", file, problem.bytes);
}

// `member` of the record gets the file's path, unless it is NULL.
static bool write_file(const struct json_folder *folder, const char *name, const char *text,
                       struct kit_place *place, const char *member, struct text *why)
{
    const struct draft_content content = {text, strlen(text), .mode = 0600};
    TEXT(path, PATH_MAX);
    text_add(&path, "%s/%s", folder->path, name);
    if (member != NULL)
        json_add_text(place->record, member, path.bytes);
    return draft_replace(folder->descriptor, name, &content) == 0 ||
           json_folder_fail(folder, name, why);
}

// ssh takes the first value that it finds for a setting, and tries each key.
static bool unpack_ssh(struct kit_place *place, const struct json_folder *folder, struct text *why)
{
    CLEANUP_FREE char *config = NULL;
    TEXT(line, 2 * PATH_MAX);
    for (size_t i = 0; i < place->identities.count; i++) {
        TEXT(name, NAME_MAX);
        text_add(&name, "identity%zu", i);
        text_add(&line, "IdentityFile \"%s/%s\"\n", folder->path, name.bytes);
        if (!write_file(folder, name.bytes, place->identities.each[i], place, NULL, why))
            return false;
    }
    text_add(&line, "UserKnownHostsFile \"%s/known_hosts\"", folder->path);
    append(&config, line.bytes);
    append(&config, place->ssh_config);
    return write_file(folder, "known_hosts", place->known_hosts ?: "", place, NULL, why) &&
           write_file(folder, "ssh_config", config, place, "ssh_config", why);
}

bool kit_unpack(struct kit_place *place, const char *cluster, const char *volume, struct text *why)
{
    JSON_FOLDER(folder);
    TEXT(below, NAME_MAX);
    if (!record_check_name(&place_records, place->name, why))
        return false;
    if (place->ssh_config == NULL && place->ca == NULL)
        return true;
    text_add(&below, "kit/%.8s-%s", cluster, place->name);
    return json_folder_open_private(&folder, volume, below.bytes, true, why) &&
           (place->ssh_config == NULL || unpack_ssh(place, &folder, why)) &&
           (place->ca == NULL || write_file(&folder, "ca.pem", place->ca, place, "ca_file", why));
}
