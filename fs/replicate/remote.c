// SPDX-License-Identifier: Apache-2.0
#include "fs/replicate/remote.h"

#include <fcntl.h>
#include <string.h>

#include "base/json.h"
#include "base/text.h"

#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"

enum {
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

bool remote_read_answer(struct remote *remote)
{
    json_object_put(remote->answer);
    remote->answer = wire_expect_json(&remote->wire, WIRE_ANSWER);
    return remote->answer != NULL;
}

void remote_close(struct remote *remote, bool has_failed)
{
    TEXT(printed, 2048);
    ssh_end(&remote->session, false);
    if (!replicate_program_finish(&remote->session.ssh, &printed) && has_failed &&
        !remote->wire.has_heard_error)
        text_add(remote->wire.why, " (%s)", printed.bytes);
    json_object_put(remote->answer);
    remote->answer = NULL;
    wire_deinit(&remote->wire);
}

struct greeting {
    struct remote *remote;
    const struct replicated *source;
    struct json_object *hello;
};

// A refusal is no reason to stop: that node may lack the mount.
static bool greet(struct ssh_session *session, void *context, struct text *why)
{
    const struct greeting *greeting = context;
    struct remote *remote = greeting->remote;
    struct json_object *hello = greeting->hello;
    bool changes_role = strcmp(json_text(hello, "request"), "promote") == 0 ||
                        json_flag(hello, "overwrite") || json_flag(hello, "seed");
    fcntl(session->to, F_SETPIPE_SZ, WIRE_PAYLOAD_BYTES_MAX); // so that reading and sending overlap
    fcntl(session->to, F_SETFL, O_NONBLOCK);
    wire_init(&remote->wire, session->from, session->to, why);
    remote->wire.bytes_per_s = json_number(greeting->source->record, "bandwidth");
    remote->wire.silence_s = changes_role ? SILENCE_S : GREETING_S;
    if (!wire_send_json(&remote->wire, WIRE_HELLO, json_object_get(hello)) ||
        !remote_read_answer(remote)) {
        remote_close(remote, true);
        return false;
    }
    remote->wire.why = greeting->source->why;
    remote->wire.silence_s = SILENCE_S;
    remote->wire.takes_busy = true;
    return true;
}

bool remote_open(struct remote *remote, const struct replicated *source, const char *request,
                 struct json_object *hello)
{
    CLEANUP_JSON struct json_object *owned = hello;
    const struct remote_address *address = &remote->address;
    const char *hosts[REMOTE_HOSTS_MAX];
    remote->answer = NULL;
    if (!remote_address_parse(json_text(source->record, "target"), &remote->address, source->why))
        return false;
    json_add_number(hello, "version", WIRE_VERSION);
    json_add_text(hello, "request", request);
    json_add_text(hello, "directory", address->directory);
    json_add_text(hello, "family", json_text(source->record, "family"));
    json_add_text(hello, "id", source->id.text);
    json_add_flag(hello, "takes_busy", true);
    for (unsigned i = 0; i < address->host_count; i++)
        hosts[i] = address->hosts[i];
    const struct ssh_call call = {
        .hosts = hosts,
        .host_count = address->host_count,
        .first_host = json_text(source->record, "host"),
        .user = address->user,
        .config = json_text(source->record, "ssh_config"),
        .command = "lunfs replicate receive",
    };
    struct greeting greeting = {remote, source, owned};
    return ssh_call(&call, &remote->session, greet, &greeting, source->why);
}
