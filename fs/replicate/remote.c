// SPDX-License-Identifier: Apache-2.0
#include "fs/replicate/remote.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/ssh.h"
#include "base/json.h"
#include "base/text.h"

#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"

enum {
    EXIT_WAIT_MS = 2000,
    GREETING_S = REPLICATED_LOCK_WAIT_S + 60,
    SILENCE_S = 600, // for a change of role, or the commit of a state
};

// A name must not look like an option of ssh.
static bool take_name(const char **text, const char *allowed, char name[REMOTE_NAME_BYTES])
{
    size_t length = strspn(*text, allowed);
    if (length == 0 || length >= REMOTE_NAME_BYTES || **text == '-')
        return false;
    text_copy(name, length + 1, *text);
    *text += length;
    return true;
}

static bool take_host(const char **text, char host[REMOTE_NAME_BYTES])
{
    if (**text != '[')
        return take_name(text, NAME_CHARACTERS, host);
    ++*text;
    return take_name(text, NAME_CHARACTERS ":%", host) && *(*text)++ == ']';
}

bool remote_address_parse(const char *text, struct remote_address *address, struct text *why)
{
    const char *rest = text;
    *address = (struct remote_address){0};
    if (!take_name(&rest, NAME_CHARACTERS, address->user) || *rest++ != '@') {
        address->user[0] = '\0';
        rest = text;
    }
    while (address->host_count < REMOTE_HOSTS_MAX &&
           take_host(&rest, address->hosts[address->host_count++])) {
        if (rest[0] == ':' && rest[1] == '/' && rest[2] != '\0' && strlen(rest) < PATH_MAX) {
            address->directory = rest + 1;
            return true;
        }
        if (*rest++ != ',')
            break;
    }
    text_add(why, "invalid target '%.200s': expected [USER@]HOST[,HOST...]:/DIRECTORY", text);
    return false;
}

static bool start_ssh(struct remote *remote, const struct replicated *source, const char *user,
                      struct text *why)
{
    const struct ssh_target target = {remote->host, user, json_text(source->record, "ssh_config")};
    const char *arguments[SSH_ARGUMENTS_MAX];
    int to[2] = {-1, -1}, from[2] = {-1, -1};
    ssh_arguments(arguments, &target, "lunfs replicate receive");
    bool has_pipes = pipe2(to, O_CLOEXEC) == 0 && pipe2(from, O_CLOEXEC) == 0;
    if (!has_pipes)
        text_add(why, "cannot create a pipe: %s", strerror(errno));
    bool is_started =
        has_pipes && replicate_program_start(&remote->ssh, arguments, to[0], from[1], why);
    cleanup_close_descriptor(&to[0]);
    cleanup_close_descriptor(&from[1]);
    if (!is_started) {
        cleanup_close_descriptor(&to[1]);
        cleanup_close_descriptor(&from[0]);
        return false;
    }
    fcntl(to[1], F_SETPIPE_SZ, WIRE_PAYLOAD_BYTES_MAX); // so that reading and sending overlap
    fcntl(to[1], F_SETFL, O_NONBLOCK);
    wire_init(&remote->wire, from[0], to[1], why);
    remote->wire.bytes_per_s = json_number(source->record, "bandwidth");
    return true;
}

bool remote_read_answer(struct remote *remote)
{
    json_object_put(remote->answer);
    remote->answer = wire_expect_json(&remote->wire, WIRE_ANSWER);
    return remote->answer != NULL;
}

void remote_close(struct remote *remote, bool has_failed)
{
    TEXT(printed, 2048);
    close(remote->wire.out);
    close(remote->wire.in);
    child_finish(&remote->ssh, EXIT_WAIT_MS);
    if (!replicate_program_finish(&remote->ssh, &printed) && has_failed &&
        !remote->wire.has_heard_error)
        text_add(remote->wire.why, " (%s)", printed.bytes);
    json_object_put(remote->answer);
    remote->answer = NULL;
    wire_deinit(&remote->wire);
}

// A refusal is no reason to stop: that node may lack the mount.
bool remote_open(struct remote *remote, const struct replicated *source, const char *request,
                 struct json_object *hello)
{
    CLEANUP_JSON struct json_object *greeting = hello;
    struct remote_address address;
    unsigned first = 0;
    bool changes_role = strcmp(request, "promote") == 0 || json_flag(hello, "overwrite") ||
                        json_flag(hello, "seed");
    TEXT(reasons, TOOL_TREE_WHY_BYTES);
    if (!remote_address_parse(json_text(source->record, "target"), &address, source->why))
        return false;
    json_add_number(greeting, "version", WIRE_VERSION);
    json_add_text(greeting, "request", request);
    json_add_text(greeting, "directory", address.directory);
    json_add_text(greeting, "family", json_text(source->record, "family"));
    for (unsigned i = 0; i < address.host_count; i++) {
        if (strcmp(address.hosts[i], json_text(source->record, "host")) == 0)
            first = i;
    }
    for (unsigned i = 0; i < address.host_count; i++) {
        TEXT(why, TOOL_TREE_WHY_BYTES);
        *remote = (struct remote){0};
        text_copy(remote->host, sizeof(remote->host),
                  address.hosts[(first + i) % address.host_count]);
        if (start_ssh(remote, source, address.user, &why)) {
            remote->wire.silence_s = changes_role ? SILENCE_S : GREETING_S;
            if (wire_send_json(&remote->wire, WIRE_HELLO, json_object_get(greeting)) &&
                remote_read_answer(remote)) {
                remote->wire.why = source->why;
                remote->wire.silence_s = SILENCE_S;
                return true;
            }
            remote_close(remote, true);
        }
        if (strstr(reasons.bytes, why.bytes) == NULL)
            text_add(&reasons, "%s%s: %s", i > 0 ? "; " : "", remote->host, why.bytes);
    }
    text_add(source->why, "%s", reasons.bytes);
    return false;
}
