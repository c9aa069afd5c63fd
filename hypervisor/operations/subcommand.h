// SPDX-License-Identifier: Apache-2.0
// Runs an operation as its subcommand would, for a job or a command that has other work too. It is
// a child that has none of the caller's files and locks, so the operation may wait for signals. The
// child records the subcommand's events (fs/protocol/command_event.h), and is terminated when the
// caller dies. It is no fresh lunvm, so it must not start a VM
// (hypervisor/manage/cluster/starter.h).
#pragma once

#include <stddef.h>

#include "base/host/child.h"
#include "hypervisor/errors/remarks.h"
#include "hypervisor/vm/vm.h"

struct subcommand {
    const char *name;   // as in hypervisor/vm/events/command_rows.c: "snapshot create"
    const char *vm;     // its ID, name or directory; NULL: `work` gets none
    const char *object; // the second operand, or NULL
    // `context` is the child's copy.
    bool (*work)(struct vm *vm, void *context, const struct remarks *remarks, struct text *why);
    void *context;
    size_t result_bytes;   // so many bytes of `context` are copied back, also after a failure
    struct text *problems; // gets those remarks, or is NULL
    bool is_urgent;        // it takes no job lock, because HA must not wait for a command
};

// False with the causes and the failure in `why`, which has the first code.
bool subcommand_run(const struct subcommand *subcommand, struct text *why);

// The same in two halves, for several at once. After true from the first, the second must
// follow while `subcommand` still exists.
struct subcommand_child {
    const struct subcommand *subcommand;
    struct child process;
    struct subcommand_outcome *outcome;
};
bool subcommand_begin(struct subcommand_child *child, const struct subcommand *subcommand,
                      struct text *why);
bool subcommand_end(struct subcommand_child *child, struct text *why);
