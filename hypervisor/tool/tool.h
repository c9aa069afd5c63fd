// SPDX-License-Identifier: Apache-2.0
// The verbs of lunvm, a file each (tool_*.c), and what they share.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "hypervisor/vm/vm.h"

enum {
    TOOL_EXIT_OK = 0,
    TOOL_EXIT_FAILURE = 1,
    TOOL_EXIT_USAGE = 2,
};

struct json_object;
struct text;

struct tool_verb {
    const char *name;
    const char *arguments; // as tool_arguments.c knows them
    const char *summary;
    const char *letters; // of the options that it takes (tool_options.c)
    const char *help;    // these options and examples, a line each
    int (*run)(const struct tool_verb *verb, int argc, char **argv);
};

struct tool_options {
    struct machine_options machine; // but for its disks
    const char *disks[MACHINE_DISKS_MAX];
    unsigned disk_count;
    int on_disk_loss;                                // enum vm_loss
    uint64_t downtime_ms, bytes_per_s, stream_count; // 0: not said
    struct vm_memory memory;
    uint64_t pool_bytes;
    const char *if_busy, *since, *format, *image;
    const char *from, *allowed; // of imported images: their format; where they may name files
    bool resets, is_forced, json, has_rates;
    const char *target, *second, *third; // the arguments that are no options; NULL: there is none
    char directories[2][PATH_MAX];       // of machines that these name
    char given[32];                      // letters of the options that were given
};

// -1: go on. Else the exit status: all has been said.
int tool_parse(const struct tool_verb *verb, int argc, char **argv, struct tool_options *options);
// tool_arguments.c, for tool_parse: the `count` arguments that are no options. 0; TOOL_EXIT_USAGE
// with nothing said; TOOL_EXIT_FAILURE: a name stands for no machine.
int tool_take_arguments(const struct tool_verb *verb, int count, char **arguments,
                        struct tool_options *options);
bool tool_is_given(const struct tool_options *options, int letter);
// 0, or TOOL_EXIT_USAGE: there is nothing that the machine could start.
int tool_check_start(const struct tool_options *options);

// tool_outcome.c. A sentence each, on standard error or output.
void tool_say(const char *format, ...) __attribute__((format(printf, 1, 2)));
int tool_refuse(const char *value, const char *what); // TOOL_EXIT_USAGE
int tool_fail(const char *format, ...) __attribute__((format(printf, 1, 2)));

// --json of a verb that has nothing else to show: the sentences are kept, and printed with the exit
// status, which is returned.
void tool_outcome_keep(void);
int tool_outcome_end(int status);

// False: the host has no random numbers.
bool tool_choose_mac(uint8_t mac[CARD_MAC_BYTES]);

// For verbs whose first argument is a machine: `work` gets it loaded, and returns the
// exit status.
int tool_on_vm(const struct tool_verb *verb, int argc, char **argv,
               int (*work)(struct vm *vm, const struct tool_options *options));

// What its keeper answers, on whichever node; the caller's, or NULL.
struct json_object *tool_ask(const struct vm *vm, const char *command);
// Who runs it, and "off", "saved", "unknown", or what its keeper says.
void tool_find_state(const struct vm *vm, struct vm_runner *runner, struct text *state);
// An array with the capacity of each disk as the guest sees it, null where unknown; the caller's.
struct json_object *tool_disk_capacities(const struct vm *vm);
// machine_directory_make, and the addresses of its network cards become its own: the exit status.
int tool_make_machine(const char *target,
                      bool (*fill)(void *context, const char *partial, struct text *why),
                      void *context);

// Leaves a keeper with `vm`, which has been taken and has settled here (keeper_run), and waits
// until the guest runs: the exit status. `arrival`, or NULL, is ended here.
struct arrival;
int tool_launch(struct vm *vm, struct arrival *arrival);
// The machine, which has been taken, goes on from its state, or from that of `snapshot`: the same.
int tool_go_on(struct vm *vm, const char *snapshot, const struct tool_options *options);
// Has its memory copied to the node or snapshot `name`, or "", and says how it went: the exit
// status. It is cancelled when `stop` comes.
struct stop_request;
enum tool_way { TOOL_TO_NODE, TOOL_TO_STATE, TOOL_TO_SNAPSHOT };
int tool_move_to(const struct vm *vm, enum tool_way way, const char *name,
                 const struct tool_options *options, struct stop_request *stop);
// Bytes of its memory that the guest writes to in a second; 0 also if nobody tells.
uint64_t tool_measure(const struct vm *vm);

int tool_run(const struct tool_verb *verb, int argc, char **argv);
int tool_create(const struct tool_verb *verb, int argc, char **argv);
int tool_import(const struct tool_verb *verb, int argc, char **argv);
int tool_start(const struct tool_verb *verb, int argc, char **argv);
int tool_stop(const struct tool_verb *verb, int argc, char **argv);
int tool_pause(const struct tool_verb *verb, int argc, char **argv);
int tool_resume(const struct tool_verb *verb, int argc, char **argv);
int tool_reset(const struct tool_verb *verb, int argc, char **argv);
int tool_console(const struct tool_verb *verb, int argc, char **argv);
int tool_list(const struct tool_verb *verb, int argc, char **argv);
int tool_show(const struct tool_verb *verb, int argc, char **argv);
int tool_set(const struct tool_verb *verb, int argc, char **argv);
int tool_attach(const struct tool_verb *verb, int argc, char **argv);
int tool_detach(const struct tool_verb *verb, int argc, char **argv);
int tool_resize(const struct tool_verb *verb, int argc, char **argv);
int tool_define(const struct tool_verb *verb, int argc, char **argv);
int tool_edit(const struct tool_verb *verb, int argc, char **argv);
int tool_clone(const struct tool_verb *verb, int argc, char **argv);
int tool_freeze(const struct tool_verb *verb, int argc, char **argv);
int tool_thaw(const struct tool_verb *verb, int argc, char **argv);
int tool_addresses(const struct tool_verb *verb, int argc, char **argv);
int tool_delete(const struct tool_verb *verb, int argc, char **argv);
int tool_restore(const struct tool_verb *verb, int argc, char **argv);
int tool_move(const struct tool_verb *verb, int argc, char **argv);
int tool_cancel(const struct tool_verb *verb, int argc, char **argv);
int tool_drain(const struct tool_verb *verb, int argc, char **argv);
int tool_listen(const struct tool_verb *verb, int argc, char **argv);
int tool_snapshot_create(const struct tool_verb *verb, int argc, char **argv);
int tool_snapshot_list(const struct tool_verb *verb, int argc, char **argv);
int tool_snapshot_revert(const struct tool_verb *verb, int argc, char **argv);
int tool_snapshot_delete(const struct tool_verb *verb, int argc, char **argv);
int tool_backup(const struct tool_verb *verb, int argc, char **argv);
int tool_unpack(const struct tool_verb *verb, int argc, char **argv);
int tool_balance(const struct tool_verb *verb, int argc, char **argv);
int tool_move_storage(const struct tool_verb *verb, int argc, char **argv);
