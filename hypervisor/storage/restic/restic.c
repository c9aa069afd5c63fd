// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/restic/restic.h"

#include <signal.h>
#include <sys/mman.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/host/draft.h"
#include "base/host/paths.h"
#include "base/host/stop_request.h"
#include "base/json.h"
#include "base/memory.h"
#include "hypervisor/errors/codes.h"

#define CACHE            "/var/cache/lunvm/restic"
#define LOGIN_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-@"

enum { POLL_MS = 200, UNLOCK_MS = 10000, CONFIG_S = 45, ERROR_LINES = 3, ERROR_BYTES = 16 << 10 };

static bool begins_with(const char *text, const char *start)
{
    return strncmp(text, start, strlen(start)) == 0;
}

// Adds the destination for ssh, from sftp:[USER@]HOST:PATH or sftp://[USER@]HOST[:PORT]/PATH.
static bool add_login(const char *address, struct text *login)
{
    bool is_url = begins_with(address, "sftp://");
    const char *start = address + strlen(is_url ? "sftp://" : "sftp:");
    const char *end = start + strspn(start, LOGIN_CHARACTERS);
    if (end == start || *start == '-')
        return false;
    if (is_url && *end == ':')
        end += 1 + strspn(end + 1, "0123456789");
    text_add(login, "%s%.*s", is_url ? "ssh://" : "", (int)(end - start), start);
    return *end == (is_url ? '/' : ':') && end[1] != '\0';
}

// A password in an address would be shown, so that is none of ours.
enum restic_backend restic_backend_of(const char *address)
{
    TEXT(login, PATH_MAX);
    if (begins_with(address, "sftp:"))
        return add_login(address, &login) ? RESTIC_SFTP : RESTIC_UNKNOWN;
    if (begins_with(address, "s3:"))
        return strchr(address, '@') == NULL ? RESTIC_S3 : RESTIC_UNKNOWN;
    return *address == '/' ? RESTIC_DIRECTORY : RESTIC_UNKNOWN;
}

// --- starting ------------------------------------------------------------------------------------

static void add_pair(struct paths *list, const char *name, const char *value)
{
    TEXT(pair, 3 * PATH_MAX);
    if (value == NULL || *value == '\0')
        return;
    text_add(&pair, "%s=%s", name, value);
    paths_add(list, pair.bytes);
}

static const char *const *terminate(struct paths *list)
{
    list->each = memory_resize((void *)list->each, list->count + 1, sizeof(*list->each));
    list->each[list->count] = NULL;
    return (const char *const *)list->each;
}

// Without keep-alive messages, a dead server would hold a job for good.
static void add_ssh_command(const struct restic *restic, struct paths *arguments)
{
    TEXT(command, 3 * PATH_MAX);
    text_add(&command, "ssh -oBatchMode=yes -oServerAliveInterval=60 -oServerAliveCountMax=10 ");
    if (*restic->ssh_config != '\0')
        text_add(&command, "-F '%s' ", restic->ssh_config);
    add_login(restic->address, &command);
    text_add(&command, " -s sftp");
    add_pair(arguments, "--option=sftp.command", command.bytes);
}

static void make_environment(const struct restic *restic, struct paths *environment)
{
    static const char *const kept[] = {"PATH",     "HOME",       "http_proxy",  "https_proxy",
                                       "no_proxy", "HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY"};
    for (size_t i = 0; i < sizeof(kept) / sizeof(kept[0]); i++)
        add_pair(environment, kept[i], getenv(kept[i]));
    add_pair(environment, "AWS_SHARED_CREDENTIALS_FILE", "/dev/fd/4");
    add_pair(environment, "AWS_DEFAULT_REGION", restic->region);
}

static int hold_in_memory(const char *secret)
{
    int file = memfd_create("secret", MFD_CLOEXEC);
    if (file < 0 || draft_write(file, secret, strlen(secret)) == 0)
        return file;
    cleanup_close_descriptor(&file);
    return -1;
}

bool restic_start(const struct restic *restic, const char *const *arguments, const char *directory,
                  struct child *child, struct text *why)
{
    CLEANUP_PATHS struct paths all = {.count = 0};
    CLEANUP_PATHS struct paths environment = {.count = 0};
    TEXT(profile, PATH_MAX);
    text_add(&profile, "[default]\naws_access_key_id = `%s`\naws_secret_access_key = `%s`\n",
             restic->access_key, restic->secret_key);
    CLEANUP_CLOSE int key = hold_in_memory(restic->key);
    CLEANUP_CLOSE int credentials = hold_in_memory(profile.bytes);
    paths_add(&all, "restic");
    for (; *arguments != NULL; arguments++)
        paths_add(&all, *arguments);
    add_pair(&all, "--repo", restic->directory > 0 ? "/dev/fd/5" : restic->address);
    add_pair(&all, "--password-file", "/dev/fd/3");
    add_pair(&all, "--cache-dir", CACHE);
    add_pair(&all, "--cacert", restic->ca_file);
    if (restic_backend_of(restic->address) == RESTIC_SFTP)
        add_ssh_command(restic, &all);
    make_environment(restic, &environment);
    // Only SIGINT makes restic 0.14 remove its lock. The session keeps ssh from our terminal.
    const struct child_options options = {.input = CHILD_NOTHING,
                                          .output = CHILD_CAPTURED,
                                          .errors = CHILD_CAPTURED,
                                          .files = {key, credentials, restic->directory},
                                          .environment = terminate(&environment),
                                          .directory = directory ?: "/",
                                          .death_signal = SIGINT,
                                          .closes_files = true,
                                          .has_session = true};
    *child = (struct child){.pid = 0};
    if (key >= 0 && credentials >= 0 && child_start(child, terminate(&all), &options) == 0)
        return true;
    text_fail(why, CODE_PROGRAM_MISSING, "cannot run restic: %s",
              errno == ENOENT ? "install the package restic on this host" : strerror(errno));
    return false;
}

// --- its result ----------------------------------------------------------------------------------

// With --json, later versions print their errors as objects.
void restic_add_errors(const struct child *child, struct text *why)
{
    CLEANUP_FREE char *errors = child_read(child->errors, ERROR_BYTES, NULL);
    char *rest = NULL, *line = strtok_r(errors, "\n", &rest);
    for (int i = 0; line != NULL && i < ERROR_LINES; i++, line = strtok_r(NULL, "\n", &rest)) {
        CLEANUP_JSON struct json_object *error = *line == '{' ? json_tokener_parse(line) : NULL;
        const char *message =
            json_text_or(json_object_object_get(error, "error") ?: error, "message", line);
        text_add(why, "%s%.*s", i == 0 ? ": " : "; ", (int)strcspn(message, "\r\n"), message);
    }
}

bool restic_wait(const struct restic *restic, struct child *child, unsigned limit_s,
                 struct text *why)
{
    uint64_t begun_s = clock_now_s(CLOCK_MONOTONIC);
    while (!child_wait(child, POLL_MS)) {
        if (stop_request_has_come(restic->stop))
            text_fail(why, CODE_CANCELLED, "the run was cancelled");
        else if (limit_s != 0 && clock_now_s(CLOCK_MONOTONIC) > begun_s + limit_s)
            text_fail(why, CODE_PLACE, "%s has not answered on this host for %u seconds",
                      restic->address, limit_s);
        else
            continue;
        restic_add_errors(child, why);
        kill(child->pid, SIGINT); // not its ssh, through which it removes its lock
        child_finish(child, UNLOCK_MS);
        return false;
    }
    if (child->status == 0)
        return true;
    text_fail(why, CODE_PROGRAM_FAILED, "restic %s",
              child->signal != 0 ? "was killed" : "has failed");
    restic_add_errors(child, why);
    return false;
}

bool restic_run(const struct restic *restic, const char *const *arguments, unsigned limit_s,
                struct text *why)
{
    CLEANUP_CHILD struct child child = {.pid = 0};
    return restic_start(restic, arguments, NULL, &child, why) &&
           restic_wait(restic, &child, limit_s, why);
}

struct json_object *restic_ask(const struct restic *restic, const char *const *arguments,
                               unsigned limit_s, struct text *why)
{
    CLEANUP_CHILD struct child child = {.pid = 0};
    if (!restic_start(restic, arguments, NULL, &child, why) ||
        !restic_wait(restic, &child, limit_s, why))
        return NULL;
    struct json_object *answer = child_read_json(child.output);
    if (answer == NULL)
        text_fail(why, CODE_PROGRAM_FAILED, "`restic %s` did not answer with JSON", arguments[0]);
    return answer;
}

struct json_object *restic_read_config(const struct restic *restic, struct text *why)
{
    return restic_ask(restic,
                      CHILD_ARGUMENTS("cat", "config", "--quiet", "--no-lock", "--no-cache"),
                      CONFIG_S, why);
}
