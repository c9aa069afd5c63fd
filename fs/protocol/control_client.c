// SPDX-License-Identifier: Apache-2.0
#include "fs/protocol/control_client.h"

#include <errno.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/cli/version.h"
#include "base/error.h"
#include "base/host/local_socket.h"
#include "base/json.h"
#include "base/text.h"

enum { ANSWER_SECONDS_MAX = 5, CHUNK_BYTES = 65536 };

static void limit_patience(int descriptor)
{
    struct timeval patience = {.tv_sec = ANSWER_SECONDS_MAX};
    setsockopt(descriptor, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof(patience));
    setsockopt(descriptor, SOL_SOCKET, SO_SNDTIMEO, &patience, sizeof(patience));
}

static int send_request(int descriptor, const char *verb, struct json_object *arguments)
{
    struct json_object *request = json_object_new_object();
    json_add_text(request, "verb", verb);
    if (arguments != NULL)
        json_object_object_add(request, "arguments", json_object_get(arguments));
    const char *text = json_object_to_json_string_ext(request, JSON_C_TO_STRING_PLAIN);
    size_t length = strlen(text);
    bool is_sent =
        TEMP_FAILURE_RETRY(send(descriptor, text, length, MSG_NOSIGNAL)) == (ssize_t)length &&
        TEMP_FAILURE_RETRY(send(descriptor, "\n", 1, MSG_NOSIGNAL)) == 1;
    int error = is_sent ? 0 : -errno;
    json_object_put(request);
    return error;
}

// The answer's line without its newline, the caller's to free; NULL with errno set.
static char *receive_line(int descriptor)
{
    size_t capacity = 0, length = 0;
    char *line = NULL;
    while (length < CONTROL_ANSWER_BYTES_MAX) {
        if (length + CHUNK_BYTES > capacity) {
            char *larger = realloc(line, 2 * capacity + CHUNK_BYTES);
            if (larger == NULL)
                break;
            line = larger;
            capacity = 2 * capacity + CHUNK_BYTES;
        }
        ssize_t got = TEMP_FAILURE_RETRY(recv(descriptor, line + length, CHUNK_BYTES, 0));
        if (got <= 0) {
            errno = got == 0 ? ECONNRESET : errno;
            break;
        }
        char *newline = memchr(line + length, '\n', (size_t)got);
        length += (size_t)got;
        if (newline != NULL) {
            *newline = '\0';
            return line;
        }
    }
    free(line);
    return NULL;
}

static int error_of(struct json_object *answer, struct text *why)
{
    struct json_object *member;
    int code = 0, number = EIO;
    if (json_object_object_get_ex(answer, "error", &member))
        text_add(why, "%s", json_object_get_string(member));
    if (json_object_object_get_ex(answer, "code", &member))
        code = json_object_get_int(member);
    if (json_object_object_get_ex(answer, "errno", &member))
        number = json_object_get_int(member);
    return code > 0 ? -code : number > 0 ? -number : -EIO;
}

static int take_answer(const char *line, struct json_object **result, bool *is_unfinished,
                       struct text *why)
{
    struct json_object *answer = json_tokener_parse(line), *ok, *found;
    int error = 0;
    if (!json_object_is_type(answer, json_type_object) ||
        !json_object_object_get_ex(answer, "ok", &ok)) {
        text_add(why, "the daemon sent an invalid answer");
        error = -EPROTO;
    } else if (!json_object_get_boolean(ok)) {
        error = error_of(answer, why);
        *is_unfinished = json_flag(answer, "unfinished");
    } else if (!json_object_object_get_ex(answer, "result", &found)) {
        text_add(why, "the daemon's answer has no result");
        error = -EPROTO;
    } else {
        *result = json_object_get(found);
    }
    json_object_put(answer);
    return error;
}

// A user who may not open the daemon's socket is left with the read-only one.
static int connect_to_daemon(const char *path)
{
    TEXT(readers, 256);
    int descriptor = local_socket_connect(path);
    if (descriptor != -EACCES)
        return descriptor;
    text_add(&readers, "%s" CONTROL_READERS_SUFFIX, path);
    descriptor = local_socket_connect(readers.bytes);
    return descriptor == -ENOENT ? -EACCES : descriptor;
}

int control_client_call(const char *path, const char *verb, struct json_object *arguments,
                        struct json_object **result, struct text *why)
{
    bool is_unfinished;
    return control_client_try(path, verb, arguments, result, &is_unfinished, why);
}

int control_client_try(const char *path, const char *verb, struct json_object *arguments,
                       struct json_object **result, bool *is_unfinished, struct text *why)
{
    *is_unfinished = false;
    CLEANUP_CLOSE int descriptor = connect_to_daemon(path);
    if (descriptor == -EACCES)
        text_add(why, "permission denied: run as root");
    else if (descriptor < 0)
        text_add(why, "cannot connect to the daemon at %s: %s", path, strerror(-descriptor));
    if (descriptor < 0)
        return descriptor;
    limit_patience(descriptor);
    int error = send_request(descriptor, verb, arguments);
    // A daemon that refuses the user answers and closes without reading the request.
    CLEANUP_FREE char *line = error == 0 || error == -EPIPE ? receive_line(descriptor) : NULL;
    if (line == NULL) {
        error = error != 0 ? error : -errno;
        text_add(why, "no answer from the daemon at %s: %s", path, strerror(-error));
        return error;
    }
    return take_answer(line, result, is_unfinished, why);
}

int control_client_repeat(const char *path, const char *verb, struct json_object *arguments,
                          unsigned tries, struct json_object **result, bool *is_unfinished,
                          struct text *why)
{
    for (;; tries--) {
        TEXT(reason, 512);
        int error = control_client_try(path, verb, arguments, result, is_unfinished, &reason);
        if (!*is_unfinished || tries <= 1) {
            text_add(why, "%s", reason.bytes);
            return error;
        }
    }
}

int control_client_check_release(const char *path, struct text *why)
{
    CLEANUP_JSON struct json_object *info = NULL;
    TEXT(no_answer, 1);
    if (control_client_call(path, "info", NULL, &info, &no_answer) != 0 ||
        strverscmp(json_text(info, "version"), LUNFS_PEER_VERSION_MIN) >= 0)
        return 0;
    text_add(why, "this host's daemon: %s", error_text(-ERROR_OLD_RELEASE));
    return -ERROR_OLD_RELEASE;
}
