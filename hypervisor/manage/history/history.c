// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/history/history.h"

#include <dirent.h>
#include <fcntl.h>
#include <libgen.h>
#include <string.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/host/child.h"
#include "base/host/clock.h"
#include "base/host/draft.h"
#include "base/host/path_beneath.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "fs/protocol/promises/host_clocks.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/cluster/host_records.h"
#include "hypervisor/manage/host/local_vms.h"
#include "hypervisor/manage/records/sample_spool.h"

enum { WHY_BYTES = 1000, READ_MS = 8000, KEPT_S = 400 * 24 * 3600, SETTLED_S = 7 * 24 * 3600 };

// --- reading -------------------------------------------------------------------------------------

static char *ask_for_samples(const char *host, const char *key, struct json_object *problems)
{
    CLEANUP_JSON struct json_object *request = json_object_new_object();
    TEXT(why, WHY_BYTES);
    text_add(&why, "the last minutes may be missing: ");
    json_add_text(request, "what", "samples");
    json_add_text(request, "key", key);
    CLEANUP_JSON struct json_object *answer =
        host != NULL ? host_records_ask(host, request, &why) : NULL;
    if (host != NULL && json_flag(answer, "idle"))
        text_add(&why, "%s records no graphs; run `systemctl enable --now lunvm-listen` there",
                 host);
    if (host != NULL && (answer == NULL || json_flag(answer, "idle")))
        json_append_text(problems, why.bytes);
    char *lines = strdup(json_text(answer, "lines"));
    CHECK(lines != NULL);
    return lines;
}

// Copies the file to standard output, and returns 0 or an errno.
static int print_stored(const struct history_place *place)
{
    CLEANUP_CLOSE int folder = history_folder_open(place, false);
    CLEANUP_CLOSE int stored =
        folder >= 0 ? path_beneath_open(folder, place->name, O_RDONLY, 0) : -1;
    size_t length;
    if (stored < 0)
        return errno;
    CLEANUP_FREE char *bytes = child_read(stored, HISTORY_BYTES_MAX, &length);
    return -draft_write(STDOUT_FILENO, bytes, length);
}

// In a child, because a LUN hangs for some seconds before its daemon says so. Returns a descriptor
// of `reader`, or -1.
static int read_stored(struct child *reader, const struct history_place *place,
                       struct json_object *problems)
{
    const struct child_options options = {
        .input = CHILD_NOTHING, .output = CHILD_CAPTURED, .errors = CHILD_NOTHING};
    TEXT(why, WHY_BYTES);
    int error = -child_fork(reader, &options);
    if (error == 0 && reader->pid == 0)
        _exit(print_stored(place));
    if (error == 0)
        error = child_finish(reader, READ_MS) && reader->status >= 0 ? reader->status : ENOTCONN;
    if (error == 0 || error == ENOENT)
        return reader->output;
    text_add(&why, "only the last minutes are shown: %s",
             error == ENOTCONN ? "this host cannot use the volume" : strerror(error));
    json_append_text(problems, why.bytes);
    return -1;
}

// The host first: what it stores meanwhile is then read twice, and not missed.
struct json_object *history_read(const struct history_place *place, const char *host,
                                 const struct period *period, struct text *why)
{
    CLEANUP_JSON struct json_object *result = json_object_new_object();
    json_add_text(result, "period", period->name);
    json_add_number(result, "step_s", period->step_s);
    struct json_object *problems = json_add_array(result, "problems");
    CLEANUP_FREE char *lines = ask_for_samples(host, place->key, problems);
    CLEANUP_CHILD struct child reader;
    CLEANUP_CLOSE int archive = archive_load(read_stored(&reader, place, problems), lines, why);
    return archive >= 0 && archive_fetch(archive, period, clock_now_s(CLOCK_REALTIME), result, why)
               ? json_object_get(result)
               : NULL;
}

// --- storing -------------------------------------------------------------------------------------

static bool has_identity(const char *directory, const char *key)
{
    char identity[FILE_IDENTITY_TEXT_BYTES];
    return local_vm_identify(directory, identity) && strcmp(identity, key) == 0;
}

// Since its last sample, a VM may have been stopped and then renamed or deleted.
static bool vm_exists(char *directory, const char *key)
{
    if (has_identity(directory, key))
        return true;
    const char *parent = dirname(directory);
    const ino_t inode = strtoull(key, NULL, 10);
    bool is_found = false;
    DIR *entries = opendir(parent);
    for (struct dirent *entry; entries != NULL && !is_found && (entry = readdir(entries));) {
        TEXT(path, PATH_MAX);
        text_add(&path, "%s/%s", parent, entry->d_name);
        is_found =
            entry->d_ino == inode && entry->d_name[0] != '.' && has_identity(path.bytes, key);
    }
    if (entries != NULL)
        closedir(entries);
    return is_found;
}

// Both hosts of a live migration may be here at once; the second tries again with its next sample.
static bool add_due(int stored, const char *key)
{
    TEXT(ignored, 1); // the caller is told that the samples were not stored
    if (fcntl(stored, F_OFD_SETLK, &(struct flock){.l_type = F_WRLCK}) != 0)
        return false;
    CLEANUP_FREE char *lines = spool_read(key, true);
    CLEANUP_CLOSE int archive = archive_load(stored, lines, &ignored);
    return archive >= 0 && archive_store(archive, stored);
}

// `lunvm delete` removes the directory and then the file, so a new file is checked in reverse
// order.
static bool store(int folder, const struct history_place *place, char *directory)
{
    CLEANUP_CLOSE int stored = path_beneath_open(folder, place->name, O_RDWR, 0);
    if (stored < 0 && errno == ENOENT) {
        stored = path_beneath_open(folder, place->name, O_RDWR | O_CREAT, S_IRUSR | S_IWUSR);
        if (stored >= 0 && directory != NULL && !vm_exists(directory, place->key))
            return unlinkat(folder, place->name, 0) == 0;
    }
    return stored >= 0 && add_due(stored, place->key);
}

static void store_key(const char *key, const char *host)
{
    struct history_place place;
    char directory[PATH_MAX];
    bool is_host = strcmp(key, SPOOL_HOST) == 0;
    TEXT(spool, PATH_MAX);
    text_add(&spool, SPOOL_FOLDER "/%s", key);
    if (is_host)
        history_place_of_host(&place, host);
    else if (!local_vm_read_directory(spool.bytes, directory) ||
             !history_place_of_key(&place, key, directory))
        return;
    CLEANUP_CLOSE int folder = history_folder_open(&place, true);
    if (folder >= 0 && store(folder, &place, is_host ? NULL : directory))
        spool_forget_due(key);
}

void history_store(const struct paths *keys)
{
    static struct nodes nodes;
    host_records_nodes(&nodes);
    for (size_t i = 0; i < keys->count; i++)
        store_key(keys->each[i], nodes.each[nodes.own].name);
}

// --- sweeping ------------------------------------------------------------------------------------

// What cannot be listed stays for the next sweep.
static void sweep(const char *volume)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    struct host_clocks clocks = {.asked_ms = 0};
    struct stat status;
    if (clock_facts_doubt(host_clocks_read(&clocks, volume), SETTLED_S) != NULL) // rule 125
        return;
    CLEANUP_CLOSE int folder = record_folder_open(volume, HISTORY_FOLDER, false);
    (void)paths_add_entries(&names, folder, ".");
    for (size_t i = 0; i < names.count; i++) {
        if (strstr(names.each[i], HISTORY_SUFFIX) != NULL &&
            fstatat(folder, names.each[i], &status, AT_SYMLINK_NOFOLLOW) == 0 &&
            (uint64_t)status.st_mtime + KEPT_S < clock_now_s(CLOCK_REALTIME))
            unlinkat(folder, names.each[i], 0);
    }
}

// Looking at a file takes its lock from the host that writes it, so only the first host looks.
void history_sweep(void)
{
    static struct nodes nodes;
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    uint64_t online = host_records_nodes(&nodes);
    if ((unsigned)__builtin_ctzll(online) != nodes.own)
        return;
    record_volumes(&volumes);
    for (size_t i = 0; i < volumes.count; i++)
        sweep(volumes.each[i]);
}
