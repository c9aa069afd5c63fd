// SPDX-License-Identifier: Apache-2.0
#include "fs/export/export_block_owner.h"

#include <errno.h>

#include "fs/export/blockdev/blockdev_host.h"
#include "fs/export/export_block.h"
#include "fs/export/export_file.h"
#include "fs/export/export_migration.h"
#include "fs/export/export_private.h"
#include "fs/export/export_state.h"
#include "fs/export/ownership.h"
#include "fs/files/open_file.h"
#include "fs/operations/claim_request.h"
#include "fs/volume/volume.h"

// In the place of a ring position, whose digest has its top bit set. Nodes compare the first, so it
// must not change between releases. No offer has the second.
enum { BLOCK_OFFER = 1, NO_OFFER = 2 };

static int run_event(struct export *export, enum vhost_event event, uint64_t digest, bool may_wait)
{
    const struct vhost_position position = {
        .digest = digest, .is_initial = may_wait, .is_logged = true};
    uint64_t size_bytes = export->served.disk.block.size_bytes;
    int result = export_migration_run(export, event, &position);
    if (export->served.disk.block.size_bytes != size_bytes)
        export_block_tell_size(export);
    return result;
}

// Taking the disk would make the writes of a QEMU fail that has the file open through the mount.
static int check_mount_users(struct export *export, bool is_final)
{
    struct exports *exports = export->exports;
    int result = export_file_test_writers(exports->volume, exports->config.range_locks,
                                          export->options.inode);
    if (result == -ETXTBSY && is_final)
        log_error(exports->volume->log, 0,
                  "export %s: requests fail because %s is in use through the mount or another "
                  "export: stop one of the two programs",
                  export->options.block, export->options.file);
    return result;
}

// A process with a history takes only its own offer. In its last attempt a process counts as a
// restored guest, which is refused where a new one would wait (ownership.h).
static int take_disk(struct export *export, bool is_final)
{
    uint64_t digest = export->claim.generation == 0 ? BLOCK_OFFER : NO_OFFER;
    int result = check_mount_users(export, is_final);
    if (result == 0)
        result = run_event(export, VHOST_STARTING, digest, !is_final);
    if (result != -EBUSY)
        return result;
    operation_request_claim(export->exports->volume, export->options.inode);
    return run_event(export, VHOST_STARTING, digest, true);
}

static int prepare_reads(struct export *export)
{
    int result = run_event(export, VHOST_CONNECTED, NO_OFFER, false);
    if (result == 0)
        export->served.disk.pass = open_file_pass(export->served.core.file);
    return result;
}

int export_block_owner_handle(struct export *export, const struct blockdev_report *report)
{
    switch (report->event) {
    case BLOCKDEV_IS_OWNER:
        return !atomic_load(&export->served.disk.is_standby);
    case BLOCKDEV_PREPARE_READS:
        return prepare_reads(export);
    case BLOCKDEV_SAVE_WRITER:
        export->options.writer = report->writer.process;
        export->options.writer_uses_locks = report->writer.uses_locks;
        return export_state_save(export->exports->run_id, &export->options, &export->claim);
    case BLOCKDEV_RIVAL_REFUSED:
        log_error(
            export->exports->volume->log, 0,
            "export %s: the writes of process %d fail, because process %d has locked %s through "
            "another device node: stop one of the two",
            export->options.block, report->writer.process.pid, export->options.writer.pid,
            export->options.file);
        return 0;
    case BLOCKDEV_TAKE_DISK:
        return take_disk(export, report->is_final);
    case BLOCKDEV_OFFER_DISK:
        return run_event(export, VHOST_STOPPED, BLOCK_OFFER, false);
    case BLOCKDEV_RELEASE_DISK:
        return run_event(export, VHOST_HUNG_UP, NO_OFFER, false);
    default:
        return -EINVAL;
    }
}

int exports_await(struct exports *exports, uint64_t inode)
{
    static uint8_t offer[16];
    ownership_make_label(BLOCK_OFFER, offer);
    return (inode & EXPORT_DEVICE) != 0 ? -ENOENT
                                        : operation_await_claim(exports->volume, inode, offer);
}
