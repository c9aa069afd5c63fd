// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/restic/restic_snapshots.h"

#include <ctype.h>
#include <sys/param.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/json.h"
#include "base/memory.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/storage/restic/band_mount.h"
#include "hypervisor/storage/restic/restic_errors.h"
#include "hypervisor/storage/restic/restic_locks.h"
#include "hypervisor/storage/restic/restic_reader.h"

#define OWN_TAG "--tag=lunvm"

enum {
    LIST_S = 300,
    LIST_ATTEMPTS = 3,
    TIME_BYTES = 64,
    TAGS_BYTES = 8 * PATH_MAX,
    OUTPUT_BYTES = 16 << 20,
    FORGET_AT_ONCE = 1000
};

// --- tags ----------------------------------------------------------------------------------------

// restic splits tags at commas, trims them, and replaces what is not UTF-8.
static void encode_tags(struct json_object *about, struct text *option)
{
    text_add(option, OWN_TAG);
    json_object_object_foreach(about, name, value)
    {
        if (value == NULL || strncmp(name, "restic_", strlen("restic_")) == 0 ||
            strcmp(name, "bytes") == 0)
            continue;
        text_add(option, ",%s=", name);
        for (const char *next = json_object_get_string(value); *next != '\0'; next++) {
            if (*next > ' ' && *next <= '~' && *next != ',' && *next != '%')
                text_add(option, "%c", *next);
            else
                text_add(option, "%%%02x", (unsigned char)*next);
        }
    }
}

static void decode_tag(const char *tag, struct json_object *about)
{
    const char *next = strchr(tag, '=');
    TEXT(name, NAME_MAX);
    TEXT(value, PATH_MAX);
    if (next == NULL)
        return;
    text_add(&name, "%.*s", (int)(next - tag), tag);
    for (next++; *next != '\0'; next++) {
        bool is_escape =
            *next == '%' && isxdigit((unsigned char)next[1]) && isxdigit((unsigned char)next[2]);
        text_add(&value, "%c",
                 is_escape ? (int)strtol((const char[]){next[1], next[2], '\0'}, NULL, 16) : *next);
        next += is_escape ? 2 : 0;
    }
    json_add_text(about, name.bytes, value.bytes);
}

static void add_host(struct json_object *about, struct text *host)
{
    text_add(host, "lunvm-%s", json_text_or(about, "id", json_text_or(about, "settings", "other")));
}

// restic succeeds although it has skipped what it could not fetch.
static struct json_object *fetch_list(const struct restic *restic, struct text *why)
{
    for (int attempt = 1;; attempt++) {
        CLEANUP_CHILD struct child child = {.pid = 0};
        if (!restic_start(restic, CHILD_ARGUMENTS("snapshots", "--json", "--no-lock", OWN_TAG),
                          NULL, &child, why) ||
            !restic_wait(restic, &child, LIST_S, why))
            return NULL;
        struct json_object *listed =
            restic_skipped_snapshots(restic, &child) ? NULL : child_read_json(child.output);
        if (listed != NULL)
            return listed;
        if (attempt == LIST_ATTEMPTS) {
            text_fail(why, CODE_PLACE, "restic cannot list all snapshots of %s", restic->address);
            restic_add_errors(&child, why);
            return NULL;
        }
    }
}

struct json_object *restic_snapshots_list(const struct restic *restic, struct text *why)
{
    CLEANUP_JSON struct json_object *listed = fetch_list(restic, why);
    struct json_object *all = listed != NULL ? json_object_new_array() : NULL;
    for (size_t i = 0; i < json_length(listed); i++) {
        struct json_object *snapshot = json_at(listed, i), *about = json_append_object(all);
        for (unsigned j = 0; j < json_count(snapshot, "tags"); j++)
            decode_tag(json_object_get_string(json_element(snapshot, "tags", j)) ?: "", about);
        TEXT(host, NAME_MAX);
        add_host(about, &host);
        json_add_flag(about, "restic_grouped",
                      strcmp(json_text(snapshot, "hostname"), host.bytes) != 0);
        json_add_text(about, "restic_id", json_text(snapshot, "id"));
        json_add_number(about, "bytes",
                        json_number(json_object_object_get(snapshot, "summary"), "data_added"));
    }
    return all;
}

// --- adding --------------------------------------------------------------------------------------

static bool take_summary(const struct child *child, struct json_object *about, struct text *why)
{
    CLEANUP_FREE char *output = child_read(child->output, OUTPUT_BYTES, NULL);
    char *rest = NULL;
    for (char *line = strtok_r(output, "\n", &rest); line != NULL;
         line = strtok_r(NULL, "\n", &rest)) {
        CLEANUP_JSON struct json_object *message = json_tokener_parse(line);
        if (json_string(message, "snapshot_id") == NULL)
            continue;
        json_add_text(about, "restic_id", json_text(message, "snapshot_id"));
        json_add_number(about, "bytes", json_number(message, "data_added"));
        return true;
    }
    text_fail(why, CODE_PROGRAM_FAILED, "restic has not named its new snapshot");
    return false;
}

// Without --force, restic would choose a parent itself. `time` is an option, or NULL.
static bool back_up(const struct restic *restic, const char *directory, const char *parent,
                    const char *time, struct json_object *about, struct text *why)
{
    CLEANUP_CHILD struct child child = {.pid = 0};
    TEXT(tags, TAGS_BYTES);
    TEXT(host, NAME_MAX);
    TEXT(base, NAME_MAX);
    encode_tags(about, &tags);
    add_host(about, &host);
    text_add(&base, "%s%s", parent != NULL ? "--parent=" : "--force", parent ?: "");
    if (!restic_start(restic,
                      CHILD_ARGUMENTS("backup", ".", "--json", "--quiet", "--ignore-inode",
                                      tags.bytes, "--host", host.bytes, base.bytes, time),
                      directory, &child, why))
        return false;
    if (restic_wait(restic, &child, 0, why))
        return take_summary(&child, about, why);
    if (why->code == CODE_PROGRAM_FAILED && restic_was_refused_space(&child))
        why->code = CODE_VOLUME_FULL;
    return false;
}

bool restic_snapshots_add(const struct restic *restic, const struct bands *bands,
                          const char *parent, struct json_object *about, struct text *why)
{
    CLEANUP_MOUNT struct private_mount mount = {.path = ""};
    return band_mount_open(&mount, bands, why) &&
           back_up(restic, mount.path, parent, NULL, about, why);
}

// restic 0.14 cannot change a snapshot's host. It can back up a mounted one, whose files all have
// the times that they have in that parent.
bool restic_snapshots_ungroup(const struct restic *restic, struct json_object *grouped,
                              const struct tm *utc, struct text *why)
{
    CLEANUP_READER struct restic_reader reader = {.restic = restic};
    CLEANUP_JSON struct json_object *about = NULL;
    const char *id = json_text(grouped, "restic_id");
    char time[TIME_BYTES];
    TEXT(problem, PATH_MAX);
    CHECK(strftime(time, sizeof(time), "--time=%F %T", utc) > 0);
    CHECK(json_object_deep_copy(grouped, &about, NULL) == 0);
    if (restic_reader_open(&reader, id, true, &problem))
        return back_up(restic, reader.path, id, time, about, why);
    if (!reader.has_found_damage)
        text_fail(why, problem.code, "%s", problem.bytes);
    return reader.has_found_damage;
}

// --- deleting ------------------------------------------------------------------------------------

static bool run_exclusively(const struct restic *restic, const char *const *arguments,
                            struct text *why)
{
    TEXT(first, PATH_MAX);
    if (restic_run(restic, arguments, 0, &first))
        return true;
    if (first.code == CODE_BUSY && restic_locks_clear(restic, true))
        return restic_run(restic, arguments, 0, why);
    text_fail(why, first.code, "%s%s", first.bytes,
              first.code == CODE_BUSY ? "; if that process has died, run `restic unlock`" : "");
    return false;
}

// `restic forget` succeeds although it has skipped a snapshot, or was not allowed to delete it.
static bool check_forgotten(const struct restic *restic, const struct paths *restic_ids,
                            struct text *why)
{
    CLEANUP_JSON struct json_object *all = restic_snapshots_list(restic, why);
    for (size_t i = 0; i < json_length(all); i++) {
        const char *id = json_text(json_at(all, i), "restic_id");
        for (size_t j = 0; j < restic_ids->count; j++) {
            if (strncmp(id, restic_ids->each[j], strlen(restic_ids->each[j])) != 0)
                continue;
            text_fail(why, CODE_PROGRAM_FAILED,
                      "restic has not deleted its snapshot %.8s; check that %s allows deletions",
                      id, restic->address);
            return false;
        }
    }
    return all != NULL;
}

bool restic_snapshots_forget(const struct restic *restic, const struct paths *restic_ids,
                             struct text *why)
{
    for (size_t done = 0; done < restic_ids->count; done += FORGET_AT_ONCE) {
        const char *arguments[FORGET_AT_ONCE + 3] = {"forget", "--quiet"};
        for (size_t i = 0; i < MIN(FORGET_AT_ONCE, restic_ids->count - done); i++)
            arguments[2 + i] = restic_ids->each[done + i];
        if (!run_exclusively(restic, arguments, why))
            return false;
    }
    return restic_ids->count == 0 || check_forgotten(restic, restic_ids, why);
}

// Repacking needs free space, which a full repository gets by the second way.
bool restic_snapshots_prune(const struct restic *restic, struct text *why)
{
    TEXT(first, 1);
    if (restic_run(restic, CHILD_ARGUMENTS("prune", "--quiet"), 0, &first))
        return true;
    return run_exclusively(restic, CHILD_ARGUMENTS("prune", "--quiet", "--max-repack-size=0"),
                           why) &&
           restic_run(restic, CHILD_ARGUMENTS("prune", "--quiet"), 0, why);
}
