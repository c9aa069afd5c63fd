// SPDX-License-Identifier: Apache-2.0
// A dry run of a packed source unpacks it too: nothing else shows what its disks hold.
#include <errno.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/text.h"
#include "hypervisor/operations/import/import_plan.h"
#include "hypervisor/vm/signal_cleanup.h"

static void remove_scratch(void *path)
{
    char name[NAME_MAX + 1];
    CLEANUP_CLOSE int parent = path_named_parent(path, name);
    if (parent >= 0)
        path_beneath_remove_tree(parent, name, NULL);
}

// Beside the new VM, so that it meets the same lack of space as the import would.
void import_plan_rehearse(struct import_plan *plan)
{
    const char *variable = getenv("TMPDIR");
    char folder[PATH_MAX];
    TEXT(scratch, PATH_MAX + 32);
    if (!import_plan_find_folder(plan, folder) || access(folder, W_OK | X_OK) != 0)
        text_copy(folder, sizeof(folder),
                  variable != NULL && *variable != '\0' ? variable : "/var/tmp");
    text_add(&scratch, "%s/.lunvm-dry-run-XXXXXX", folder);
    if (mkdtemp(scratch.bytes) == NULL) {
        import_plan_add_problem(plan, "cannot unpack the source in %s: %s", folder,
                                strerror(errno));
        import_plan_finish(plan, NULL);
        return;
    }
    signal_cleanup_begin(remove_scratch, scratch.bytes);
    import_plan_finish(plan, scratch.bytes);
    source_close_files(plan->source);
    remove_scratch(scratch.bytes);
    signal_cleanup_end();
}
