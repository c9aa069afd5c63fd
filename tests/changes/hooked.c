// SPDX-License-Identifier: Apache-2.0
// Linked into helpers of lunvm for the tests. Around an operation they run the test's program
//
//   lunvm-hook before|after OPERATION FILE PROCESS
//
// from PATH, and wait for it. PROCESS is the command whose child does the operation
// (hypervisor/operations/subcommand.h). A failed operation has no "after".
#include <signal.h>
#include <unistd.h>

#include "base/check.h"
#include "base/host/child.h"
#include "base/text.h"
#include "hypervisor/operations/power/stop.h"
#include "hypervisor/operations/snapshots/backup.h"

static bool run_hook(const char *when, const char *operation, const char *file)
{
    CLEANUP_CHILD struct child child;
    TEXT(process, 16);
    text_add(&process, "%d", getppid());
    CHECK(child_start(&child, CHILD_ARGUMENTS("lunvm-hook", when, operation, file, process.bytes),
                      &(struct child_options){.death_signal = SIGKILL}) == 0);
    child_wait(&child, CHILD_NO_LIMIT);
    return child.status == 0;
}

__typeof__(backup_create) real_backup __asm__("__real_backup_create");
__typeof__(backup_create) hooked_backup __asm__("__wrap_backup_create");

bool hooked_backup(const struct vm *vm, const struct backup_wish *wish,
                   const struct remarks *remarks, struct text *why)
{
    return run_hook("before", "backup", wish->path) && real_backup(vm, wish, remarks, why) &&
           run_hook("after", "backup", wish->path);
}

__typeof__(stop_run) real_stop __asm__("__real_stop_run");
__typeof__(stop_run) hooked_stop __asm__("__wrap_stop_run");

bool hooked_stop(struct vm *vm, const struct stop_wish *wish, const struct remarks *remarks,
                 struct text *why)
{
    const char *operation = wish->powers_off ? "power-off" : "stop";
    return run_hook("before", operation, vm->directory) && real_stop(vm, wish, remarks, why) &&
           run_hook("after", operation, vm->directory);
}
