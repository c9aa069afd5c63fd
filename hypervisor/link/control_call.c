// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/link/control_call.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/errors/outdated.h"

struct talk {
    int socket;
    FILE *answers;                           // the same
    const struct control_listener *listener; // NULL: events are of no interest
    bool is_guest;                           // so its errors have no code of ours
};

// A socket with a timeout is interrupted even by Ctrl-Z and `fg`, and fgets would then drop what it
// has read.
static bool read_line(FILE *answers, char *line, size_t capacity)
{
    size_t length = 0;
    while (length + 1 < capacity && (length == 0 || line[length - 1] != '\n')) {
        int next = getc_unlocked(answers);
        if (next != EOF)
            line[length++] = (char)next;
        else if (feof(answers) || errno != EINTR)
            break;
    }
    line[length] = '\0';
    return length > 0;
}

// The member of the next message that has one of these names: events may come between. NULL: none
// will come.
static struct json_object *receive(const struct talk *talk, const char *good, const char *bad,
                                   bool *is_good)
{
    enum { LINE_BYTES_MAX = 4 << 20 }; // a guest may never end one; the rest is then no JSON
    CLEANUP_FREE char *line = memory_resize(NULL, LINE_BYTES_MAX, 1);
    while (read_line(talk->answers, line, LINE_BYTES_MAX)) {
        const char *mark = strrchr(line, AGENT_MARK);
        struct json_object *message = json_tokener_parse(mark != NULL ? mark + 1 : line),
                           *found = NULL;
        *is_good = json_object_object_get_ex(message, good, &found);
        if (!*is_good)
            json_object_object_get_ex(message, bad, &found);
        if (talk->listener != NULL && json_object_object_get_ex(message, "event", NULL))
            talk->listener->hear(talk->listener->context, message);
        json_object_get(found);
        json_object_put(message);
        if (found != NULL)
            return found;
    }
    return NULL;
}

static bool send_request(int socket, const char *command, struct json_object *arguments)
{
    struct json_object *request = json_object_new_object();
    json_add_text(request, "execute", command);
    if (arguments != NULL)
        json_object_object_add(request, "arguments", json_object_get(arguments));
    size_t length;
    const char *text = json_object_to_json_string_length(request, JSON_C_TO_STRING_PLAIN, &length);
    bool is_sent = send(socket, text, length, MSG_NOSIGNAL) == (ssize_t)length;
    json_object_put(request);
    return is_sent;
}

static int code_of_error(const struct talk *talk, struct json_object *error)
{
    if (talk->is_guest)
        return CODE_PROGRAM_FAILED;
    return code_of_number(json_number(error, "code"), CODE_REFUSED);
}

static bool execute(const struct talk *talk, const char *command, struct json_object *arguments,
                    struct json_object **result, struct text *why)
{
    struct json_object *description;
    bool is_done = false;
    if (!send_request(talk->socket, command, arguments))
        return false;
    struct json_object *answer = receive(talk, "return", "error", &is_done);
    if (!is_done && json_object_object_get_ex(answer, "desc", &description))
        text_fail(why, code_of_error(talk, answer), "%s", json_object_get_string(description));
    if (is_done && result != NULL)
        *result = json_object_get(answer);
    json_object_put(answer);
    return is_done;
}

static bool greet(const struct talk *talk, struct text *why)
{
    bool is_one;
    struct json_object *greeting = receive(talk, "QMP", "error", &is_one);
    json_object_put(greeting);
    return greeting != NULL && execute(talk, "qmp_capabilities", NULL, NULL, why);
}

// What any supervisor is sent: the means to watch its guest, to keep it well, and to end its run.
static bool suits_any_release(const char *command)
{
    static const char *const commands[] = {
        "balloon", "cont", "ft-stop",    "migrate",        "migrate_cancel",
        "quit",    "save", "set-action", "set-stop-cause", "system_powerdown",
        NULL};
    const char *const *each = commands;
    while (*each != NULL && strcmp(*each, command) != 0)
        each++;
    return *each != NULL || (strncmp(command, "query-", strlen("query-")) == 0 &&
                             strcmp(command, CONTROL_CHECK_RELEASE) != 0);
}

// A supervisor does not tell its release, but "hold" came with 0.4.0.
static bool check_release(const struct talk *talk, struct text *why)
{
    CLEANUP_JSON struct json_object *commands = NULL;
    if (!execute(talk, "query-commands", NULL, &commands, why))
        return false;
    for (size_t i = 0; i < json_length(commands); i++) {
        if (strcmp(json_text(json_at(commands, i), "name"), "hold") == 0)
            return true;
    }
    text_fail(why, CODE_OTHER_RELEASE, OUTDATED_SUPERVISOR);
    return false;
}

static bool order(const struct talk *talk, const char *command, struct json_object *arguments,
                  struct json_object **result, struct text *why)
{
    return (suits_any_release(command) || check_release(talk, why)) &&
           execute(talk, command, arguments, result, why);
}

static bool explain_silence(bool is_done, struct text *why)
{
    if (!is_done && why->length == 0)
        text_fail(why, CODE_VM_SILENT, "the VM did not respond; check its state with `lunvm show`");
    return is_done;
}

static bool call(int socket, const struct control_listener *listener, const char *command,
                 struct json_object *arguments, struct json_object **result, struct text *why)
{
    const struct talk talk = {socket, fdopen(socket, "r"), listener, false};
    CHECK(talk.answers != NULL);
    bool is_done = greet(&talk, why) && order(&talk, command, arguments, result, why);
    fclose(talk.answers);
    return explain_silence(is_done, why);
}

void control_limit_wait(int socket, uint64_t ms)
{
    const struct timeval patience = {(time_t)(ms / 1000), (suseconds_t)(ms % 1000 * 1000)};
    setsockopt(socket, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof(patience));
}

bool control_call(int socket, const char *command, struct json_object *arguments,
                  struct json_object **result, struct text *why)
{
    return call(socket, NULL, command, arguments, result, why);
}

bool control_follow(int socket, const char *command, struct json_object *arguments,
                    const struct control_listener *listener, struct text *why)
{
    return call(socket, listener, command, arguments, NULL, why);
}

bool control_session_open(struct control_session *session, int socket, struct text *why)
{
    session->answers = fdopen(socket, "r");
    CHECK(session->answers != NULL);
    bool is_open = greet(&(struct talk){socket, session->answers, NULL, false}, why);
    if (!is_open)
        control_session_close(session);
    return explain_silence(is_open, why);
}

bool control_session_call(const struct control_session *session, const char *command,
                          struct json_object *arguments, struct json_object **result,
                          struct text *why)
{
    const struct talk talk = {fileno(session->answers), session->answers, session->listener, false};
    return explain_silence(order(&talk, command, arguments, result, why), why);
}

void control_session_close(struct control_session *session)
{
    if (session->answers != NULL)
        fclose(session->answers);
    session->answers = NULL;
}

// --- the guest's agent ---------------------------------------------------------------------------

// Somebody else may have left before his answer came: what is before ours is not for us. The mark
// makes the agent forget half a request.
static bool find_agent(const struct talk *talk)
{
    const char mark = (char)AGENT_MARK;
    uint32_t number = 0;
    bool is_good = getrandom(&number, sizeof(number), 0) == sizeof(number) &&
                   send(talk->socket, &mark, 1, MSG_NOSIGNAL) == 1;
    struct json_object *arguments = json_object_new_object(), *answer = NULL;
    json_add_signed(arguments, "id", number);
    is_good = is_good && send_request(talk->socket, "guest-sync-delimited", arguments);
    while (is_good && json_object_get_int64(answer) != number) {
        json_object_put(answer);
        answer = receive(talk, "return", "error", &is_good);
        is_good = answer != NULL;
    }
    json_object_put(answer);
    json_object_put(arguments);
    return is_good;
}

void agent_fail_silent(bool is_there, struct text *why)
{
    text_fail(why, CODE_GUEST_SILENT,
              is_there ? "the guest agent did not respond in time"
                       : "the guest agent does not respond; check that qemu-guest-agent is "
                         "running in the guest");
}

bool agent_call(int socket, const char *command, struct json_object **result, struct text *why)
{
    return agent_call_with(socket, command, NULL, result, why);
}

bool agent_call_with(int socket, const char *command, struct json_object *arguments,
                     struct json_object **result, struct text *why)
{
    const struct talk talk = {socket, fdopen(socket, "r"), NULL, true};
    CHECK(talk.answers != NULL);
    control_limit_wait(socket, AGENT_SYNC_MS);
    bool is_there = find_agent(&talk);
    control_limit_wait(socket, AGENT_WORK_MS);
    bool is_done = is_there && execute(&talk, command, arguments, result, why);
    fclose(talk.answers);
    if (!is_done && why->length == 0)
        agent_fail_silent(is_there, why);
    return is_done;
}
