// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/places/place_restic.h"

#include <ctype.h>
#include <libgen.h>
#include <stdio.h>

#include "base/cleanup.h"
#include "base/crc32c.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/memory.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/places/place_trial.h"
#include "hypervisor/storage/cloud_init/user_text.h"

enum { KEY_PARTS = 4, INIT_S = 300, PROBLEM_BYTES = PATH_MAX };

struct restic place_restic(const struct place *place)
{
    return (struct restic){.address = place->path,
                           .key = place->key,
                           .access_key = place->access_key,
                           .secret_key = place->secret_key,
                           .region = place->region,
                           .ca_file = place->ca_file,
                           .ssh_config = place->ssh_config};
}

// --- the options ---------------------------------------------------------------------------------

static char *trim(char *text)
{
    size_t length = strlen(text);
    while (length > 0 && isspace((unsigned char)text[length - 1]))
        text[--length] = '\0';
    return text + strspn(text, " \t\r\n");
}

// restic trims its password too.
bool place_restic_read_key(struct place *place, const char *file, struct text *why)
{
    struct user_text text;
    if (!user_text_read_up_to(&text, file, PLACE_SECRET_BYTES - 1, why))
        return false;
    text_copy(place->key, sizeof(place->key), text.is_binary ? "" : trim(text.bytes));
    free(text.bytes);
    if (place->key[0] == '\0')
        text_fail(why, CODE_SETTING, "%s has no key: it is empty, or not text", file);
    return place->key[0] != '\0';
}

// NAME=VALUE, as for a shell or in ~/.aws/credentials. False for a line that we cannot use.
static bool take_credential(struct place *place, char *line)
{
    bool is_rest = restic_backend_of(place->path) == RESTIC_REST;
    const struct {
        const char *name;
        char *value;
        size_t bytes;
    } all[] = {{is_rest ? "restic_rest_username" : "aws_access_key_id", place->access_key,
                sizeof(place->access_key)},
               {is_rest ? "restic_rest_password" : "aws_secret_access_key", place->secret_key,
                sizeof(place->secret_key)},
               {"aws_default_region", place->region, sizeof(place->region)},
               {"aws_region", place->region, sizeof(place->region)},
               {"region", place->region, sizeof(place->region)}};
    if (*line == '\0' || strchr("#;[", *line) != NULL)
        return true;
    line += strncmp(line, "export ", strlen("export ")) == 0 ? strlen("export ") : 0;
    const char *name = trim(strsep(&line, "="));
    if (line == NULL)
        return false;
    char *value = trim(line);
    size_t length = strlen(value);
    if (length >= 2 && strchr("\"'", *value) != NULL && value[length - 1] == *value) {
        value[length - 1] = '\0';
        value++;
    }
    for (size_t i = 0; i < sizeof(all) / sizeof(all[0]); i++) {
        if (strcasecmp(name, all[i].name) != 0 || *all[i].value != '\0' || length >= all[i].bytes)
            continue;
        text_copy(all[i].value, all[i].bytes, value);
        return true;
    }
    return false;
}

static bool read_credentials(struct place *place, const char *file, struct text *why)
{
    struct user_text text;
    unsigned number = 0;
    bool is_good = true;
    if (!user_text_read(&text, file, why))
        return false;
    for (char *rest = text.bytes; is_good && rest != NULL; number++)
        is_good = take_credential(place, trim(strsep(&rest, "\n")));
    free(text.bytes);
    if (is_good && place->access_key[0] != '\0' && place->secret_key[0] != '\0')
        return true;
    text_fail(why, CODE_SETTING, "%s needs one line each for %s", file,
              restic_backend_of(place->path) == RESTIC_REST
                  ? "RESTIC_REST_USERNAME= and RESTIC_REST_PASSWORD="
                  : "AWS_ACCESS_KEY_ID= and AWS_SECRET_ACCESS_KEY=, and may have one for "
                    "AWS_DEFAULT_REGION=");
    if (!is_good)
        text_add(why, "; line %u is something else", number);
    return false;
}

// restic splits these options at commas, and the command for ssh at quotes.
static bool take_path(const char *path, char resolved[PATH_MAX], struct text *why)
{
    int result = path != NULL ? path_named_resolve(path, R_OK, resolved) : 0;
    if (result != 0)
        text_fail(why, code_of_errno(result), "%s: %s", path, path_beneath_error_text(result));
    else if (strpbrk(resolved, ",'\"\\\n") != NULL)
        text_fail(why, CODE_SETTING,
                  "%s: restic cannot use a path with a comma, a quote or a backslash", resolved);
    return why->length == 0;
}

// restic creates the last part of it.
static bool check_directory(const char *path, struct text *why)
{
    char copy[PATH_MAX], resolved[PATH_MAX];
    text_copy(copy, sizeof(copy), path);
    const char *existing = access(path, F_OK) == 0 ? path : dirname(copy);
    int result = path_named_resolve(existing, R_OK | W_OK, resolved);
    if (result != 0)
        text_fail(why, code_of_errno(result), "%s: %s", existing, path_beneath_error_text(result));
    return result == 0 && place_check_apart(resolved, why);
}

static const char *find_misfit(enum restic_backend backend, const struct place_wish *wish)
{
    if (backend == RESTIC_UNKNOWN || strlen(wish->where) >= PATH_MAX)
        return "invalid repository: expected /DIRECTORY, sftp:[USER@]HOST:/DIRECTORY, "
               "s3:https://HOST/BUCKET or rest:https://HOST/PATH; a login goes into --credentials";
    if (backend != RESTIC_SFTP && wish->ssh_config != NULL)
        return "--ssh-config needs a repository that begins with sftp:";
    if (backend != RESTIC_S3 && backend != RESTIC_REST &&
        (wish->credentials != NULL || wish->ca_file != NULL))
        return "--credentials and --ca-file need a repository that begins with s3: or rest:";
    return backend == RESTIC_S3 && wish->credentials == NULL ? "S3 needs --credentials FILE" : NULL;
}

static bool take_options(struct place *place, const struct place_wish *wish, struct text *why)
{
    char typed[PATH_MAX];
    text_copy(typed, sizeof(typed), wish->where);
    text_copy(place->path, sizeof(place->path), trim(typed));
    for (size_t end = strlen(place->path);
         end > 1 && place->path[end - 1] == '/' && strchr(":/", place->path[end - 2]) == NULL;)
        place->path[--end] = '\0';
    enum restic_backend backend = restic_backend_of(place->path);
    const char *misfit = find_misfit(backend, wish);
    if (misfit != NULL)
        text_fail(why, CODE_SETTING, "%s", misfit);
    return misfit == NULL && (backend != RESTIC_DIRECTORY || check_directory(place->path, why)) &&
           take_path(wish->ssh_config, place->ssh_config, why) &&
           take_path(wish->ca_file, place->ca_file, why) &&
           (wish->credentials == NULL || read_credentials(place, wish->credentials, why)) &&
           (wish->key_file == NULL || place_restic_read_key(place, wish->key_file, why));
}

// --- the repository ------------------------------------------------------------------------------

// The key is shown before any later step can fail. `earlier` is why the given key has opened
// nothing.
static bool create(struct place *place, const struct place_wish *wish, const struct text *earlier,
                   struct text *why)
{
    const struct restic restic = place_restic(place);
    TEXT(sentence, 2 * PATH_MAX);
    for (int i = 0; wish->key_file == NULL && i < KEY_PARTS; i++)
        place_make_id(place->key + strlen(place->key));
    if (wish->must_exist || !restic_run(&restic, CHILD_ARGUMENTS("init"), INIT_S, &sentence)) {
        if (wish->key_file == NULL)
            text_fail(why, sentence.code,
                      "cannot create the repository (one that exists needs --key-file): %s",
                      sentence.bytes);
        else
            text_fail(why, earlier->code, "cannot open the repository: %s%s%s", earlier->bytes,
                      sentence.length > 0 ? "; nor create it: " : "", sentence.bytes);
        return false;
    }
    text_add(&sentence, "created the repository %s", place->path);
    wish->say(sentence.bytes);
    if (wish->key_file == NULL) {
        wish->say("Keep its key outside this cluster. It is not shown again, and no backup can be "
                  "restored elsewhere without it:");
        wish->say(place->key);
    }
    return true;
}

bool place_restic_define(struct place *place, const struct place_wish *wish, struct text *why)
{
    const struct restic restic = place_restic(place);
    TEXT(problem, PROBLEM_BYTES);
    if (!take_options(place, wish, why))
        return false;
    CLEANUP_JSON struct json_object *config =
        wish->key_file != NULL ? restic_read_config(&restic, &problem) : NULL;
    bool is_new = config == NULL;
    if (is_new && (!create(place, wish, &problem, why) ||
                   (config = restic_read_config(&restic, why)) == NULL))
        return false;
    // Two names of one repository share their catalogs, but a copy of it at another address does
    // not.
    const char *id = json_text(config, "id");
    (void)snprintf(place->id, sizeof(place->id), "%08x%08x", crc32c(0, id, strlen(id)),
                   crc32c(0, place->path, strlen(place->path)));
    return wish->must_exist ||
           place_try_restic(&restic, !wish->is_append_only, is_new ? NULL : wish->warn, why);
}
