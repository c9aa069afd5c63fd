// SPDX-License-Identifier: Apache-2.0
// The subcommands and options of `lunfs cluster`, which `lunvm cluster` accepts too and passes on.
#pragma once

#include <stdint.h>

#include "base/cli/cli.h"

struct text;

enum cluster_subcommand {
    CLUSTER_INIT,
    CLUSTER_JOIN,
    CLUSTER_ADD,
    CLUSTER_REMOVE,
    CLUSTER_REPLACE,
    CLUSTER_SET_ADDRESS,
    CLUSTER_ROTATE_KEY,
};

// The members of a struct cli_command that both programs have in common.
#define CLUSTER_ADD_TEXTS(program)                                                                 \
    .name = "add", .operands = "HOST=ADDRESS [MOUNT]",                                             \
    .summary = "Add a host to the running cluster",                                                \
    .notes = "Run it on one host of the cluster. It prints the command with which the new host "   \
             "joins all volumes, or only MOUNT.",                                                  \
    .examples = program " cluster add h4=10.0.0.4\n"
#define CLUSTER_REMOVE_TEXTS(program)                                                              \
    .name = "remove", .operands = "HOST...", .summary = "Take hosts out of the cluster",           \
    .notes = "Run it on a host that stays. A host that is running unmounts its volumes and stops " \
             "corosync. The others get a new key.",                                                \
    .examples = program " cluster remove h4\n"
#define CLUSTER_REPLACE_TEXTS(program)                                                             \
    .name = "replace", .operands = "HOST[=ADDRESS]",                                               \
    .summary = "Let a new host take the place of one that is off",                                 \
    .notes = "Gives the cluster a new key, which shuts the old host out, and prints the "          \
             "command for the new one.",                                                           \
    .examples = program " cluster replace h2\n"
#define CLUSTER_SET_ADDRESS_TEXTS(program)                                                         \
    .name = "set-address", .operands = "HOST=ADDRESS...",                                          \
    .summary = "Change the addresses of running hosts",                                            \
    .notes = "Each host needs its old and its new address until the command has ended, and the "   \
             "next UDP port of corosync must be open. To add or delete a link, give every host's " \
             "addresses, separated by commas.",                                                    \
    .examples = program " cluster set-address h2=10.0.0.12\n"
#define CLUSTER_ROTATE_KEY_TEXTS(program)                                                          \
    .name = "rotate-key", .summary = "Give all hosts a new cluster key",                           \
    .notes = "Earlier join tokens, and copies of the old key, then admit no one.",                 \
    .examples = program " cluster rotate-key\n"

#define CLUSTER_RECOVERY_TEXT "Keep this recovery key safe; it is not shown again:"

// A hidden option of `lunfs cluster remove`, for the dry run before lunvm empties the hosts.
#define CLUSTER_ASSUME_EMPTY "assume-empty"

extern const struct cli_option cluster_common_options[], cluster_mount_options[],
    cluster_init_options[], cluster_unlock_options[];

// The value of --timeout, or its default. False with a sentence in `why`.
bool cluster_options_timeout(const struct cli_call *call, uint64_t *timeout_ms, struct text *why);
