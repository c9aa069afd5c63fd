// SPDX-License-Identifier: Apache-2.0
// The words are those of restic 0.14 and 0.18: cmd/restic/global.go, find.go and internal/backend.
#include "hypervisor/storage/restic/restic_errors.h"

#include <string.h>

#include "base/cleanup.h"
#include "base/json.h"
#include "base/text.h"

#define WORDS CHILD_ARGUMENTS

enum { SHOWN_LINES = 3, ERROR_BYTES = 4 << 20 };

static void add_without_login(const char *message, struct text *why)
{
    const char *end = message + strcspn(message, "\r\n"), *host;
    while ((host = strstr(message, "://")) != NULL && host < end) {
        host += strlen("://");
        const char *after = host + strcspn(host, "@/ \r\n");
        text_add(why, "%.*s", (int)(host - message), message);
        message = *after == '@' ? after + 1 : host;
    }
    text_add(why, "%.*s", (int)(end - message), message);
}

// With --json, later versions print their errors as objects.
void restic_add_errors(const struct child *child, struct text *why)
{
    CLEANUP_FREE char *errors = child_read(child->errors, ERROR_BYTES, NULL);
    char *rest = NULL, *line = strtok_r(errors, "\n", &rest);
    for (int count = 0; line != NULL && count < SHOWN_LINES; line = strtok_r(NULL, "\n", &rest)) {
        if (strstr(line, RESTIC_SSH_HAS_ENDED) != NULL)
            continue;
        CLEANUP_JSON struct json_object *error = *line == '{' ? json_tokener_parse(line) : NULL;
        text_add(why, "%s", count++ == 0 ? ": " : "; ");
        add_without_login(
            json_text_or(json_object_object_get(error, "error") ?: error, "message", line), why);
    }
}

static bool has_any(const char *text, const char *const *words)
{
    while (*words != NULL && strcasestr(text, *words) == NULL)
        words++;
    return *words != NULL;
}

static bool has_said(const struct child *child, const char *const *words)
{
    CLEANUP_FREE char *errors = child_read(child->errors, ERROR_BYTES, NULL);
    return has_any(errors, words);
}

bool restic_met_lock(const struct child *child)
{
    return has_said(child, WORDS("repository is already locked"));
}

bool restic_was_refused_space(const struct child *child)
{
    return has_said(child, WORDS("no space left", "quota", "too large", "insufficient storage",
                                 "minimum free", "internal server error", "SSH_FX_FAILURE"));
}

bool restic_has_lost_ssh(const struct child *child)
{
    return has_said(child, WORDS(RESTIC_SSH_HAS_ENDED, ": connection lost"));
}

bool restic_has_lost_link(const struct child *child)
{
    return restic_has_lost_ssh(child) ||
           has_said(child, WORDS("connection reset", "broken pipe", "timeout", "timed out"));
}

// Over HTTP, an early end can also be that of the connection.
static bool blames_file(const struct restic *restic, const char *line)
{
    enum restic_backend backend = restic_backend_of(restic->address);
    return has_any(line, WORDS("does not exist", "no such file", "too short", "out of bounds",
                               "not satisfiable", "invalid data", "verification failed")) ||
           ((backend == RESTIC_DIRECTORY || backend == RESTIC_SFTP) && strstr(line, "EOF") != NULL);
}

static bool has_other_failure(const struct restic *restic, const struct child *child,
                              const char *const *failures)
{
    size_t length;
    CLEANUP_FREE char *errors = child_read(child->errors, ERROR_BYTES, &length);
    char *rest = NULL, *line = strtok_r(errors, "\n", &rest);
    while (line != NULL && (!has_any(line, failures) || blames_file(restic, line)))
        line = strtok_r(NULL, "\n", &rest);
    return line != NULL || length == ERROR_BYTES;
}

bool restic_met_outage(const struct restic *restic, const struct child *child)
{
    return has_other_failure(restic, child,
                             WORDS(") returned error, ", ") failed: ", RESTIC_SSH_HAS_ENDED));
}

// A file that is missing or damaged has its reason in the same line.
bool restic_skipped_snapshots(const struct restic *restic, const struct child *child)
{
    return has_said(child, WORDS("could not load snapshots")) ||
           has_other_failure(restic, child, WORDS("could not load snapshot", "Ignoring \""));
}
