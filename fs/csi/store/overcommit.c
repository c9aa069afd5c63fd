// SPDX-License-Identifier: Apache-2.0
#include "fs/csi/store/overcommit.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <sys/statvfs.h>

#include "base/cleanup.h"

// A claim that is being deleted loses its name before its record.
static bool add_claim(struct csi_volume *volume, const char *key, uint64_t *sum, struct text *why)
{
    struct csi_claim claim;
    TEXT(cause, 512);
    csi_claim_init(&claim, volume, CSI_CLAIMS, key);
    bool is_read = csi_claim_read(&claim, F_UNLCK, &cause);
    cleanup_close_descriptor(&claim.directory);
    *sum += is_read ? claim.record.size_bytes : 0;
    return is_read || (faccessat(volume->folder, claim.path, F_OK, 0) != 0 && errno == ENOENT) ||
           csi_fail(why, cause.code, "cannot add up the sizes of the claims: %s", cause.bytes);
}

bool csi_overcommit_room(struct csi_volume *volume, uint32_t percent, uint64_t *bytes,
                         struct text *why)
{
    struct dirent **names;
    struct statvfs space;
    uint64_t sum = 0;
    if (fstatvfs(volume->root, &space) != 0)
        return csi_fail_errno(why, "cannot read the size of %s", volume->mount);
    int count = volume->folder >= 0 ? scandirat(volume->folder, CSI_CLAIMS, &names, NULL, NULL) : 0;
    if (count < 0 && errno != ENOENT)
        return csi_fail_errno(why, "cannot list the claims of %s", volume->mount);
    for (int i = 0; i < count; i++) {
        if (csi_claim_is_key(names[i]->d_name) && !add_claim(volume, names[i]->d_name, &sum, why))
            return false;
    }
    uint64_t limit = space.f_blocks * percent / 100 * space.f_frsize;
    *bytes = limit > sum ? limit - sum : 0;
    return true;
}

bool csi_overcommit_check(const struct csi_claim *claim, uint64_t old_bytes, struct text *why)
{
    const struct csi_record *record = &claim->record;
    uint64_t room = 0;
    if (record->overcommit_percent == 0 || record->size_bytes <= old_bytes)
        return true;
    return csi_volume_lock(claim->volume, "the sum of all claims", F_WRLCK, why) &&
           csi_overcommit_room(claim->volume, record->overcommit_percent, &room, why) &&
           (record->size_bytes - old_bytes <= room ||
            csi_fail(why, GRPC_STATUS_RESOURCE_EXHAUSTED,
                     "the class lets all claims together have %u %% of the lunfs volume %s, and "
                     "%" PRIu64 " MiB of that are left: delete claims, or grow the volume",
                     record->overcommit_percent, claim->volume->mount, room >> 20));
}
