// SPDX-License-Identifier: Apache-2.0
#include "fs/protocol/command_event.h"

#include <libgen.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/cli/cli.h"
#include "base/host/clock.h"
#include "base/host/paths.h"
#include "base/text.h"
#include "fs/protocol/command_warning.h"
#include "fs/protocol/persistent_id.h"
#include "fs/protocol/run_lock.h"

// The rest of a message is kept for the error.
enum { SENTENCE_BYTES = 400 };
enum { OPERANDS_SHOWN = 3 };
// A later failure has interrupted work, and its user may have left.
enum { REFUSAL_MS_MAX = 10000 };

// The value of COMMAND_EVENT_NESTED_VARIABLE below a command that records an event.
#define RECORDED "recorded"

struct command {
    const struct cli_call *call; // NULL: there is none
    const struct command_event_row *row;
    bool is_due, has_steps;
    bool posts_warnings;
    size_t first_warning; // earlier ones are of other parts
    uint64_t began_ms;
    enum command_cause cause;
    char errors[EVENT_MESSAGE_BYTES];
    char vm_directory[PATH_MAX];
    struct persistent_id vm_id;
    char named_directory[PATH_MAX]; // of the VM whose ID is the first operand
    char socket[RUN_PATH_BYTES];
    char host[EVENT_NAME_BYTES];
};

static struct command *this_command(void)
{
    static struct command command;
    return &command;
}

// --- the sentence ----------------------------------------------------------------------------

static bool is_word_of(const char *name, const char *const *words)
{
    while (*words != NULL && strcmp(*words, name) != 0)
        words++;
    return *words != NULL;
}

static bool is_given(const struct cli_call *call, const char *name, size_t length)
{
    for (int i = 0; i < call->given_count; i++) {
        const char *given = call->given[i].option->name;
        if (given != NULL && strlen(given) == length && strncmp(given, name, length) == 0)
            return true;
    }
    return false;
}

bool command_event_is_due(const struct command_event_row *row, const struct cli_call *call)
{
    if (row->kind == NULL || row->when == NULL)
        return row->kind != NULL;
    for (const char *word = row->when; *word != '\0'; word += strspn(word, " ")) {
        size_t length = strcspn(word, " ");
        bool holds = word[0] == '!'                     ? !is_given(call, word + 1, length - 1)
                     : word[0] >= '1' && word[0] <= '9' ? call->operand_count >= word[0] - '0'
                                                        : is_given(call, word, length);
        if (holds)
            return true;
        word += length;
    }
    return false;
}

// NULL if it is missing. `mark` points to a percent sign.
static const char *operand_at(const char *mark, const struct cli_call *call)
{
    int index = mark[1] - '1';
    return index < call->operand_count ? call->operands[index] : NULL;
}

// The API names a VM by its directory, and people by the last part of that.
static const char *short_name(const char *vm)
{
    const char *slash = strrchr(vm, '/');
    bool is_in_vms =
        slash != NULL && slash[1] != '\0' && slash - vm >= 4 && strncmp(slash - 4, "/vms", 4) == 0;
    return is_in_vms ? slash + 1 : vm;
}

static void add_object(struct text *sentence, const char *object, bool is_of_vm,
                       const struct cli_call *call)
{
    for (const char *next = object; *next != '\0'; next++) {
        if (*next == '[' && operand_at(strchr(next, '%'), call) == NULL) {
            next = strchr(next, ']');
        } else if (*next == '%') {
            const char *operand = operand_at(next++, call);
            if (operand != NULL && is_of_vm && *next == '1')
                operand = short_name(operand);
            text_add(sentence, "%s", operand == NULL || operand[0] == '\0' ? "''" : operand);
        } else if (*next != '[' && *next != ']') {
            text_add(sentence, "%c", *next);
        }
    }
}

// SCHEME://USER:PASSWORD@HOST, which a command refuses too late.
static bool has_password(const char *value)
{
    const char *login = strstr(value, "://");
    const char *password = login != NULL ? strchr(login + 1, ':') : NULL;
    return password != NULL && strchr(password, '@') != NULL;
}

static void add_options(struct text *sentence, const struct cli_call *call)
{
    static const char *const unimportant[] = {"json", "yes", "file", "if-revision", NULL};
    static const char *const secret[] = {"text",   "append",   "user-data", "ssh-key", "token",
                                         "ticket", "password", "proxy",     NULL};
    const char *separator = " with";
    for (int i = 0; i < call->given_count; i++) {
        const char *name = call->given[i].option->name, *value = call->given[i].value;
        if (name == NULL || is_word_of(name, unimportant))
            continue;
        text_add(sentence, "%s --%s", separator, name);
        if (value != NULL)
            text_add(sentence, " %s",
                     is_word_of(name, secret) || has_password(value) ? "(hidden)" : value);
        separator = "";
    }
}

void command_event_describe(const struct command_event_row *row, const struct cli_call *call,
                            bool has_succeeded, struct text *sentence)
{
    text_add(sentence, "%s%s ", has_succeeded ? "" : "failed to ",
             has_succeeded ? row->past : row->verb);
    if (row->object != NULL)
        add_object(sentence, row->object, (row->flags & COMMAND_OF_VM) != 0, call);
    else
        text_add(sentence, "%s", call->name);
    add_options(sentence, call);
}

// --- notes -----------------------------------------------------------------------------------

void command_event_note_error(const char *sentence)
{
    struct command *command = this_command();
    struct text errors = {.bytes = command->errors,
                          .capacity = sizeof(command->errors),
                          .length = strlen(command->errors)};
    text_add(&errors, "%s%s", errors.length > 0 ? "; " : "", sentence);
}

void command_event_note_cause(enum command_cause cause)
{
    if (cause > this_command()->cause)
        this_command()->cause = cause;
}

void command_event_note_vm(const char *directory)
{
    struct command *command = this_command();
    char named[PERSISTENT_ID_BYTES];
    text_copy(command->vm_directory, PATH_MAX, directory);
    if (!command->posts_warnings || persistent_id_read_path(directory, &command->vm_id) != 0)
        command->vm_id.text[0] = '\0';
    else if (command->call->operand_count > 0 &&
             persistent_id_parse(command->call->operands[0], named) &&
             strcmp(named, command->vm_id.text) == 0)
        text_copy(command->named_directory, PATH_MAX, directory);
}

void command_event_note_socket(const char *control_socket)
{
    text_copy(this_command()->socket, RUN_PATH_BYTES, control_socket);
}

void command_event_note_host(const char *host)
{
    text_copy(this_command()->host, EVENT_NAME_BYTES, host);
}

// --- posting ---------------------------------------------------------------------------------

// The file that an operand names may be gone by now, or not made; its directory is not.
static bool find_volume(const char *operand, char path[PATH_MAX])
{
    char copy[PATH_MAX];
    text_copy(path, PATH_MAX, operand);
    text_copy(copy, sizeof(copy), operand);
    return event_post_has_volume(path) ||
           ((realpath(operand, path) != NULL || realpath(dirname(copy), path) != NULL) &&
            event_post_has_volume(path));
}

static void deliver(const struct command *command, const struct event_post *event)
{
    char path[PATH_MAX];
    if (command->socket[0] != '\0') {
        event_post_to_socket(command->socket, event);
    } else if ((command->row->flags & COMMAND_OF_VM) != 0) {
        event_post(event_post_has_volume(command->vm_directory) ? command->vm_directory : NULL,
                   event);
    } else if ((command->row->flags & COMMAND_OF_HOST) != 0) {
        event_post(NULL, event);
    } else if (command->call->operand_count > 0 && find_volume(command->call->operands[0], path)) {
        event_post(path, event);
    }
}

// `names` is one name, or several with | between them.
static bool has_name(const char *names, const char *name)
{
    for (size_t length; *names != '\0'; names += length + (names[length] != '\0')) {
        length = strcspn(names, "|");
        if (length == strlen(name) && strncmp(names, name, length) == 0)
            return true;
    }
    return false;
}

void command_event_begin(const struct command_event_row *table, const struct cli_call *call)
{
    static const struct command_event_row unlisted = {
        .kind = "command", .verb = "run", .past = "ran", .flags = COMMAND_OF_HOST | COMMAND_SECRET};
    struct command *command = this_command();
    const char *name = strchr(call->name, ' ');
    while (table->name != NULL && (name == NULL || !has_name(table->name, name + 1)))
        table++;
    if (command->call != NULL) { // this is a fork of that command, which posts its own
        *command = (struct command){.call = NULL};
        command_warnings_forget();
    }
    command->call = call;
    command->began_ms = clock_now_ms(CLOCK_MONOTONIC);
    command->row = table->name != NULL ? table : &unlisted;
    const char *outer = getenv(COMMAND_EVENT_NESTED_VARIABLE);
    bool is_batch = (command->row->flags & COMMAND_BATCH) != 0;
    command->posts_warnings =
        geteuid() == 0 &&
        (outer != NULL ? strcmp(outer, RECORDED) == 0 : command_event_is_due(command->row, call));
    command->is_due = command->posts_warnings && outer == NULL && !is_batch;
    if (outer == NULL && !is_batch)
        setenv(COMMAND_EVENT_NESTED_VARIABLE, command->is_due ? RECORDED : "1", 1);
}

const char *command_event_kind(void)
{
    const struct command *command = this_command();
    return command->call != NULL && command_event_is_due(command->row, command->call)
               ? command->row->kind
               : NULL;
}

// NULL if the command is not about one. The result points into `directory`.
static const char *name_vm(const struct command *command, char directory[PATH_MAX])
{
    text_copy(directory, PATH_MAX,
              command->vm_directory[0] != '\0'   ? command->vm_directory
              : command->call->operand_count > 0 ? command->call->operands[0]
                                                 : "");
    bool has_vm = (command->row->flags & COMMAND_OF_VM) != 0 && directory[0] != '\0';
    return has_vm ? basename(directory) : NULL;
}

static const char *identify_vm(const struct command *command)
{
    return (command->row->flags & COMMAND_OF_VM) != 0 ? command->vm_id.text : NULL;
}

// People know a VM by its name, also where the command has got its ID.
static void describe(struct command *command, bool has_succeeded, struct text *sentence)
{
    struct cli_call call = *command->call;
    char *operands[OPERANDS_SHOWN] = {command->named_directory};
    for (int i = 1; i < call.operand_count && i < OPERANDS_SHOWN; i++)
        operands[i] = call.operands[i];
    if (command->named_directory[0] != '\0')
        call.operands = operands;
    command_event_describe(command->row, &call, has_succeeded, sentence);
}

// The origin is that of a request to lunvm-web.
static bool is_attended(void)
{
    const char *origin = getenv(EVENT_ORIGIN_VARIABLE);
    return isatty(STDERR_FILENO) ||
           (origin != NULL && strncmp(origin, "web ", strlen("web ")) == 0);
}

enum event_level command_event_failure_level(enum command_cause cause)
{
    bool is_early = clock_now_ms(CLOCK_MONOTONIC) - this_command()->began_ms < REFUSAL_MS_MAX;
    bool is_input =
        cause == COMMAND_CAUSE_INVALID || (cause == COMMAND_CAUSE_MISMATCH && is_attended());
    return is_early && is_input ? EVENT_INFO : EVENT_WARNING;
}

static void post(struct command *command, bool has_succeeded)
{
    const struct command_event_row *row = command->row;
    char directory[PATH_MAX];
    TEXT(sentence, SENTENCE_BYTES);
    TEXT(message, EVENT_MESSAGE_BYTES);
    describe(command, has_succeeded, &sentence);
    text_add(&message, "%s%s", sentence.bytes, sentence.truncated ? "..." : "");
    if (has_succeeded && command->host[0] != '\0')
        text_add(&message, " (runs on %s)", command->host);
    if (!has_succeeded && command->errors[0] != '\0' && (row->flags & COMMAND_SECRET) == 0)
        text_add(&message, ": %s", command->errors);
    enum event_level level =
        has_succeeded ? EVENT_INFO : command_event_failure_level(command->cause);
    deliver(command, &(struct event_post){.kind = row->kind,
                                          .message = message.bytes,
                                          .vm = name_vm(command, directory),
                                          .vm_id = identify_vm(command),
                                          .level = level});
}

// Each is an event of its own, because a message is too short for several.
static void post_warnings(const struct command *command)
{
    const struct paths *warnings = command_warnings();
    char directory[PATH_MAX];
    for (size_t i = command->first_warning; i < warnings->count; i++) {
        TEXT(message, EVENT_MESSAGE_BYTES);
        text_add(&message, "warning of %s: %s", command->call->name, warnings->each[i]);
        deliver(command, &(struct event_post){.kind = "command.warning",
                                              .message = message.bytes,
                                              .vm = name_vm(command, directory),
                                              .vm_id = identify_vm(command),
                                              .level = EVENT_WARNING});
    }
}

void command_event_end(bool has_succeeded)
{
    struct command *command = this_command();
    if (command->posts_warnings && has_succeeded && command->vm_directory[0] != '\0' &&
        command->vm_id.text[0] == '\0')
        (void)persistent_id_read_path(command->vm_directory, &command->vm_id);
    if (command->posts_warnings)
        post_warnings(command);
    if (command->is_due && !(command->has_steps && (command->row->flags & COMMAND_IN_STEPS) != 0))
        post(command, has_succeeded);
    command->call = NULL;
    command->is_due = command->posts_warnings = false;
}

bool command_event_run_part(const struct command_event_row *table, const struct cli_call *call,
                            bool (*work)(void *context), void *context)
{
    struct command *command = this_command(), batch = *command;
    bool is_nested = getenv(COMMAND_EVENT_NESTED_VARIABLE) != NULL;
    *command = (struct command){.first_warning = command_warnings()->count};
    command_event_begin(table, call);
    bool has_succeeded = work(context);
    command_event_end(has_succeeded);
    if (!is_nested)
        unsetenv(COMMAND_EVENT_NESTED_VARIABLE);
    *command = batch;
    return has_succeeded;
}

void command_event_step(const char *path, const struct event_post *event)
{
    struct command *command = this_command();
    struct event_post step = *event;
    TEXT(message, EVENT_MESSAGE_BYTES);
    text_add(&message, "%s", event->message);
    if (command->call != NULL && (command->row->flags & COMMAND_IN_STEPS) == 0)
        text_add(&message, " (%s)", command->call->name);
    step.message = message.bytes;
    command->has_steps = true;
    event_post(event_post_has_volume(path) ? path : NULL, &step);
}
