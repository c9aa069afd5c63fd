// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/moving/unused_disks.h"

#include <inttypes.h>

#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/moving/saved_state.h"
#include "hypervisor/vm/catalog/vm_uses.h"
#include "hypervisor/vm/disk_exports.h"
#include "hypervisor/vm/program.h"

static bool check_not_needed(const struct vm *vm, const char *file,
                             const struct disk_export_claim *claim, struct text *why)
{
    if (!vm_uses_check_none(&(struct vm_uses_query){.path = file}, why))
        return false;
    if (!saved_state_needs(vm, file, claim->generation))
        return true;
    text_fail(why, CODE_FILE_IN_USE,
              "%s: the VM's saved state needs it; attach it again and run `lunvm restore`, or "
              "discard the state with `lunvm start --force`",
              file);
    return false;
}

static bool check_known(const char *file, const struct disk_export_claim *claim, struct text *why)
{
    if (claim->is_unknown)
        text_fail(why, CODE_DAEMON_SLOW, "%s: cannot tell whether a host owns it; try again", file);
    return !claim->is_unknown;
}

// The claim was read first. A VM that gets the disk after the search for its users raises the
// generation, so its offer is not the one that ends.
static bool end_claim(const struct vm *vm, const char *file, const struct disk_export_claim *claim,
                      struct text *why)
{
    if (claim->node_id == 0)
        return check_known(file, claim, why);
    if (!check_not_needed(vm, file, claim, why))
        return false;
    TEXT(offer, DISK_EXPORT_OPTION_BYTES);
    TEXT(problem, PATH_MAX + 500);
    text_add(&offer, "--generation=%" PRIu64, claim->generation);
    const char *const arguments[] = {
        "lunfs", "export", "release", file, claim->is_offered ? offer.bytes : NULL, NULL};
    bool has_asked = program_run_quietly(arguments, &problem);
    const struct disk_export_claim left = disk_exports_read_claim(file);
    int64_t owner = left.node_id;
    if (owner != 0 && !has_asked)
        text_fail(why, CODE_FILE_IN_USE, "%s: node %lld owns it: %s", file, (long long)owner,
                  problem.bytes);
    else if (owner != 0)
        text_fail(why, CODE_FILE_IN_USE,
                  "%s: it is exported by node %lld. Run `lunfs export delete FILE` on that node. "
                  "If lunfsd has died there and no VM needs the disk, run `lunfs export create "
                  "--force FILE` here, then `lunfs export delete FILE`",
                  file, (long long)owner);
    return owner == 0 && check_known(file, &left, why);
}

bool unused_disk_free(const struct vm *vm, const char *file, struct text *why)
{
    const struct disk_export_claim claim = disk_exports_read_claim(file);
    return end_claim(vm, file, &claim, why);
}

void unused_disk_free_unless_offered(const struct vm *vm, const char *file)
{
    const struct disk_export_claim claim = disk_exports_read_claim(file);
    TEXT(ignored, 1); // a claim that stays is reported by the disk's next user
    if (!claim.is_offered)
        end_claim(vm, file, &claim, &ignored);
}

bool unused_disk_free_unless_saved(const struct vm *vm, const char *file, struct text *why)
{
    const struct disk_export_claim claim = disk_exports_read_claim(file);
    return (claim.node_id != 0 && saved_state_needs(vm, file, claim.generation)) ||
           end_claim(vm, file, &claim, why);
}
