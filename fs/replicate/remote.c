// SPDX-License-Identifier: Apache-2.0
#include "fs/replicate/remote.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/json.h"
#include "base/text.h"

#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"

enum {
    GREETING_S = REPLICATED_LOCK_WAIT_S + 60,
    SILENCE_S = 600, // for a change of role, or the commit of a state
    BRIEF_S = 15,
    BRIEF_HOST_S = 10, // for each of several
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
    unsigned limit_s; // 0: the usual one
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
    remote->wire.silence_s = greeting->limit_s ?: changes_role ? SILENCE_S : GREETING_S;
    if (!wire_send_json(&remote->wire, WIRE_HELLO, json_object_get(hello)) ||
        !remote_read_answer(remote) ||
        !wire_check_release(remote->answer, "takes_origins", "the target site", why)) {
        remote_close(remote, true);
        return false;
    }
    remote->wire.why = greeting->source->why;
    remote->wire.silence_s = SILENCE_S;
    remote->wire.takes_busy = true;
    return true;
}

static void fill_hello(struct json_object *hello, const struct replicated *source,
                       const char *request, const char *directory)
{
    json_add_number(hello, "version", WIRE_VERSION);
    json_add_text(hello, "request", request);
    json_add_text(hello, "directory", directory);
    json_add_text(hello, "family", json_text(source->record, "family"));
    json_add_text(hello, "id", source->id.text);
    json_add_flag(hello, "takes_busy", true);
    json_add_flag(hello, "has_claims", replicated_has_claims(source));
}

static bool open_any(struct remote *remote, const struct replicated *source, const char *request,
                     struct json_object *hello, bool is_brief, struct text *why)
{
    CLEANUP_JSON struct json_object *owned = hello;
    const struct remote_address *address = &remote->address;
    const char *hosts[REMOTE_HOSTS_MAX];
    remote->answer = NULL;
    if (!remote_address_parse(json_text(source->record, "target"), &remote->address, why))
        return false;
    fill_hello(hello, source, request, address->directory);
    for (unsigned i = 0; i < address->host_count; i++)
        hosts[i] = address->hosts[i];
    const struct ssh_call call = {
        .hosts = hosts,
        .host_count = address->host_count,
        .first_host = json_text(source->record, "host"),
        .user = address->user,
        .config = json_text(source->record, "ssh_config"),
        .command = "lunfs replicate receive",
        .patience_s = is_brief ? BRIEF_S : 0,
    };
    struct greeting greeting = {remote, source, owned,
                                !is_brief                 ? 0
                                : address->host_count > 1 ? BRIEF_HOST_S
                                                          : BRIEF_S};
    return ssh_call(&call, &remote->session, greet, &greeting, why);
}

bool remote_open(struct remote *remote, const struct replicated *source, const char *request,
                 struct json_object *hello)
{
    return open_any(remote, source, request, hello, false, source->why);
}

struct json_object *remote_ask_briefly(const struct replicated *source, struct text *why)
{
    struct remote remote;
    if (!open_any(&remote, source, "status", json_object_new_object(), true, why))
        return NULL;
    struct json_object *answer = json_object_get(remote.answer);
    remote_close(&remote, false);
    return answer;
}

static int start_receiver(struct ssh_session *session)
{
    int to[2] = {-1, -1}, from[2] = {-1, -1};
    int result = pipe2(to, O_CLOEXEC) == 0 && pipe2(from, O_CLOEXEC) == 0 ? 0 : -errno;
    *session = (struct ssh_session){.to = to[1], .from = from[0], .stop_signal = SIGKILL};
    const struct child_options options = {
        .input = to[0], .output = from[1], .errors = CHILD_CAPTURED, .death_signal = SIGKILL};
    if (result == 0)
        result = child_start(&session->ssh, CHILD_ARGUMENTS(CHILD_SELF, "replicate", "receive"),
                             &options);
    cleanup_close_descriptor(&to[0]);
    cleanup_close_descriptor(&from[1]);
    return result;
}

bool remote_open_local(struct remote *remote, const struct replicated *source,
                       const char *directory)
{
    CLEANUP_JSON struct json_object *hello = json_object_new_object();
    int result = start_receiver(&remote->session);
    if (result != 0) {
        ssh_end(&remote->session, true);
        child_release(&remote->session.ssh);
        return replicated_refuse(source, "cannot start a receiver: %s", strerror(-result));
    }
    remote->answer = NULL;
    fill_hello(hello, source, "send", directory);
    if (!greet(&remote->session, &(struct greeting){remote, source, hello, 0}, source->why))
        return false;
    remote->wire.bytes_per_s = 0;
    return true;
}
