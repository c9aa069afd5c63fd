// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/restic/restic.h"

#include <ctype.h>
#include <fcntl.h>
#include <sched.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/crc32c.h"
#include "base/host/clock.h"
#include "base/host/draft.h"
#include "base/host/paths.h"
#include "base/host/stop_request.h"
#include "base/json.h"
#include "base/memory.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/storage/restic/restic_errors.h"

#define CACHE            "/var/cache/lunvm/restic"
#define LOGIN_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-@"

enum { POLL_MS = 200, UNLOCK_MS = 10000, CONFIG_S = 45, BOOT_ID_BYTES = 36 };

static bool begins_with(const char *text, const char *start)
{
    return strncmp(text, start, strlen(start)) == 0;
}

bool restic_add_login(const char *address, struct text *login)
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
        return restic_add_login(address, &login) ? RESTIC_SFTP : RESTIC_UNKNOWN;
    if (begins_with(address, "s3:"))
        return strchr(address, '@') == NULL ? RESTIC_S3 : RESTIC_UNKNOWN;
    if (begins_with(address, "rest:http://") || begins_with(address, "rest:https://"))
        return strchr(address, '@') == NULL ? RESTIC_REST : RESTIC_UNKNOWN;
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

// Without keep-alive messages, a dead server would hold a job for good. restic 0.14 does not always
// say that ssh has ended. The shell does, before restic can notice it.
static void add_ssh_command(const struct restic *restic, struct paths *arguments)
{
    TEXT(command, 3 * PATH_MAX);
    TEXT(option, 3 * PATH_MAX);
    text_add(&command, "sh -c 'ssh \"$@\"; echo " RESTIC_SSH_HAS_ENDED " >&2' ");
    text_add(&command, "ssh -oBatchMode=yes -oServerAliveInterval=60 -oServerAliveCountMax=10 ");
    if (*restic->ssh_config != '\0')
        text_add(&command, "-F '%s' ", restic->ssh_config);
    restic_add_login(restic->address, &command);
    text_add(&command, " -s sftp");
    // The option is a field of CSV, in which a quote is doubled.
    text_add(&option, "--option=\"sftp.command=");
    for (const char *next = command.bytes; *next != '\0'; next++)
        text_add(&option, "%s%c", *next == '"' ? "\"" : "", *next);
    text_add(&option, "\"");
    paths_add(arguments, option.bytes);
}

static void make_environment(const struct restic *restic, struct paths *environment)
{
    static const char *const kept[] = {"PATH",     "HOME",       "http_proxy",  "https_proxy",
                                       "no_proxy", "HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY"};
    for (size_t i = 0; i < sizeof(kept) / sizeof(kept[0]); i++)
        add_pair(environment, kept[i], getenv(kept[i]));
    add_pair(environment, "AWS_SHARED_CREDENTIALS_FILE", "/dev/fd/4");
    add_pair(environment, "AWS_DEFAULT_REGION", restic->region);
    add_pair(environment, "TZ", "UTC");
}

static void add_escaped(struct text *url, const char *part)
{
    for (; *part != '\0'; part++)
        text_add(url, isalnum((unsigned char)*part) ? "%c" : "%%%02X", (unsigned char)*part);
}

// restic 0.14 takes the login of a REST server only as a part of its address.
static void add_credentials(const struct restic *restic, struct text *file)
{
    if (restic_backend_of(restic->address) != RESTIC_REST) {
        text_add(file, "[default]\naws_access_key_id = `%s`\naws_secret_access_key = `%s`\n",
                 restic->access_key, restic->secret_key);
        return;
    }
    const char *host = strchr(restic->address, '/') + strlen("//");
    text_add(file, "%.*s", (int)(host - restic->address), restic->address);
    if (*restic->access_key != '\0') {
        add_escaped(file, restic->access_key);
        text_add(file, ":");
        add_escaped(file, restic->secret_key);
        text_add(file, "@");
    }
    text_add(file, "%s", host);
}

// restic takes a lock for dead if it has our host name and its process ID is not in use. So the
// name stands for one set of process IDs. It ends with the real one, which may give DNS its domain.
static bool name_host(const struct restic *restic, struct text *name)
{
    char boot[BOOT_ID_BYTES], host[HOST_NAME_MAX + 1];
    struct stat processes;
    CLEANUP_CLOSE int file = open("/proc/sys/kernel/random/boot_id", O_RDONLY | O_CLOEXEC);
    if (file < 0 || read(file, boot, sizeof(boot)) != sizeof(boot) ||
        stat("/proc/self/ns/pid", &processes) != 0 || gethostname(host, sizeof(host)) != 0)
        return false;
    text_add(name, "%s%08x-%s", restic->owner,
             crc32c((uint32_t)processes.st_ino, boot, sizeof(boot)), host);
    return true;
}

static bool take_host_name(const void *name)
{
    return unshare(CLONE_NEWUTS) == 0 && sethostname(name, strlen(name)) == 0;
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
    TEXT(profile, 3 * PATH_MAX);
    TEXT(host, HOST_NAME_MAX + 1);
    bool has_owner = *restic->owner != '\0';
    add_credentials(restic, &profile);
    CLEANUP_CLOSE int key = hold_in_memory(restic->key);
    CLEANUP_CLOSE int credentials = hold_in_memory(profile.bytes);
    paths_add(&all, "restic");
    for (; *arguments != NULL; arguments++)
        paths_add(&all, *arguments);
    if (restic_backend_of(restic->address) == RESTIC_REST)
        add_pair(&all, "--repository-file", "/dev/fd/4");
    else
        add_pair(&all, "--repo", restic->directory > 0 ? "/dev/fd/5" : restic->address);
    add_pair(&all, "--password-file", "/dev/fd/3");
    paths_add(&all, restic->has_no_cache ? "--no-cache" : "--cache-dir=" CACHE);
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
                                          .has_session = true,
                                          .prepare = has_owner ? take_host_name : NULL,
                                          .context = host.bytes};
    *child = (struct child){.pid = 0};
    if (key >= 0 && credentials >= 0 && (!has_owner || name_host(restic, &host)) &&
        child_start(child, terminate(&all), &options) == 0)
        return true;
    text_fail(why, CODE_PROGRAM_MISSING, "cannot run restic: %s",
              errno == ENOENT ? "install the package restic on this host" : strerror(errno));
    return false;
}

// --- its result ----------------------------------------------------------------------------------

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
    text_fail(why, restic_met_lock(child) ? CODE_BUSY : CODE_PROGRAM_FAILED, "restic %s",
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
