// SPDX-License-Identifier: Apache-2.0
// The verbs of lunvm, a file each (tool_*.c), and what they share.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "hypervisor/machine/machine.h"

enum {
    TOOL_EXIT_OK = 0,
    TOOL_EXIT_FAILURE = 1,
    TOOL_EXIT_USAGE = 2,
};

struct json_object;
struct text;

struct tool_verb {
    const char *name, *arguments, *summary;
    const char *letters; // of the options that it takes (tool_options.c)
    const char *help;    // these options and examples, a line each
    int (*run)(const struct tool_verb *verb, int argc, char **argv);
};

struct tool_options {
    struct machine_options machine; // but for its disks
    const char *disks[MACHINE_DISKS_MAX];
    unsigned disk_count;
    int on_disk_loss; // enum vm_loss
    bool resets, is_forced, json, has_rates;
    const char *target, *second, *third; // the arguments that are no options; NULL: there is none
    char given[32];                      // letters of the options that were given
};

// -1: go on. Else the exit status: all has been said.
int tool_parse(const struct tool_verb *verb, int argc, char **argv, struct tool_options *options);
bool tool_is_given(const struct tool_options *options, int letter);
// 0, or TOOL_EXIT_USAGE: there is nothing that the machine could start.
int tool_check_start(const struct tool_options *options);
int tool_refuse(const char *value, const char *what); // TOOL_EXIT_USAGE
int tool_fail(const char *format, ...) __attribute__((format(printf, 1, 2)));

// False: the host has no random numbers.
bool tool_choose_mac(uint8_t mac[CARD_MAC_BYTES]);

// For verbs whose first argument is a machine's directory: `work` gets it loaded, and returns the
// exit status.
struct vm;
int tool_on_vm(const struct tool_verb *verb, int argc, char **argv,
               int (*work)(struct vm *vm, const struct tool_options *options));

// What its keeper answers, on whichever node; the caller's, or NULL.
struct json_object *tool_ask(const struct vm *vm, const char *command);
// Who runs it, and "off", "unknown", or what its keeper says.
struct vm_runner;
void tool_find_state(const struct vm *vm, struct vm_runner *runner, struct text *state);
// machine_directory_make, and the addresses of its network cards become its own: the exit status.
int tool_make_machine(const char *target,
                      bool (*fill)(void *context, const char *partial, struct text *why),
                      void *context);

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
