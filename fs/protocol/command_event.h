// SPDX-License-Identifier: Apache-2.0
// The event that says who ran a subcommand of lunfs or lunvm, on what, and how it ended. Each
// program has a table with a row for every subcommand, and its main function brackets the run:
//
//   command_event_begin ─► the subcommand; its errors and its VM are noted ─► command_event_end
//
// Only the outermost command records one. Those that it runs, also through `lunvm listen` on
// another host, are its means; those on this host post their own warnings. The state is that of
// the process, because errors are reported from everywhere without a context. For the main thread.
#pragma once

#include <stdbool.h>

#include "fs/protocol/event_post.h"

struct cli_call;
struct text;

// Set for the processes that a command starts.
#define COMMAND_EVENT_NESTED_VARIABLE "LUNFS_NESTED"

enum command_event_flag {
    COMMAND_OF_VM = 1 << 0,    // its first operand is a VM, unless another is noted
    COMMAND_OF_HOST = 1 << 1,  // if it names no volume, all volumes get the event
    COMMAND_SECRET = 1 << 2,   // its error messages may quote a secret, and are left out
    COMMAND_IN_STEPS = 1 << 3, // a step (command_event_step) takes the place of the event
    COMMAND_BATCH = 1 << 4,    // the commands that it runs record theirs, and it only its warnings
};

// Why a command has failed. Refused input is recorded as information, and so is no alert.
enum command_cause {
    COMMAND_CAUSE_UNKNOWN,
    COMMAND_CAUSE_INVALID, // the input would be refused at any time
    // It may just not fit what exists. That is refused input if a user sees the error at once; to a
    // script it means that something has changed.
    COMMAND_CAUSE_MISMATCH,
    COMMAND_CAUSE_FAULT,
};

struct command_event_row {
    const char *name; // without the program's: "snapshot create". NULL ends the table.
    const char *kind; // NULL: the subcommand changes nothing
    const char *verb, *past;
    // %1 to %3 are operands; others are never shown. [...] is left out if its operand is missing.
    const char *object;
    unsigned flags;
    // NULL: it always changes something. Otherwise only if one of these words holds: "apply" (the
    // option is given), "!dry-run" (it is not), "2" (there are at least two operands).
    const char *when;
};

// A subcommand without a row is recorded as "command".
void command_event_begin(const struct command_event_row *table, const struct cli_call *call);
// Posts the event and the warnings (command_warning.h), if one is due. `call` is still valid.
void command_event_end(bool has_succeeded);

// For a COMMAND_BATCH that does the work of another subcommand itself: brackets `work` in the same
// way, so that it gets that one's event and warnings. Returns its result.
bool command_event_run_part(const struct command_event_row *table, const struct cli_call *call,
                            bool (*work)(void *context), void *context);

// These do nothing outside of a command.
void command_event_note_error(const char *sentence);
void command_event_note_cause(enum command_cause cause); // of several, the highest counts
// Reads the VM's ID, or at the end that of one that is being made. A later call replaces an earlier
// one.
void command_event_note_vm(const char *directory);
void command_event_note_socket(const char *control_socket);
void command_event_note_host(const char *host); // that did the work, if it is not this one

// The kind of the running subcommand's event; NULL if it changes nothing, by its row.
const char *command_event_kind(void);
// That of the command's event, if it fails now for this cause.
enum event_level command_event_failure_level(enum command_cause cause);

// Posts an event of its own for a part of the work, such as one live migration of a drain. A nested
// command does so too. The message gets the command's name, unless it has COMMAND_IN_STEPS.
void command_event_step(const char *path, const struct event_post *event);

// The pure parts. The sentence has the options that were given, without values that may be secret.
bool command_event_is_due(const struct command_event_row *row, const struct cli_call *call);
void command_event_describe(const struct command_event_row *row, const struct cli_call *call,
                            bool has_succeeded, struct text *sentence);
