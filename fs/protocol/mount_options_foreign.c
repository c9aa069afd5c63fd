// SPDX-License-Identifier: Apache-2.0
#include "fs/protocol/mount_options_foreign.h"

#include <stdbool.h>
#include <string.h>

// The first match counts, so an option with a particular value comes before "name=".
static const struct foreign_option options[] = {
    // mount(8)
    {"lazytime iversion noiversion nomand nousers noowner nogroup user= seclabel", FOREIGN_ACCEPTED,
     NULL},
    // ext4, XFS
    {"errors=continue barrier barrier=1 data=ordered journal_checksum block_validity "
     "auto_da_alloc delalloc nodelalloc dioread_lock dioread_nolock bsddf nogrpid sysvgroups "
     "i_version dax=never inode64 attr2 noattr2 ikeep noikeep largeio nolargeio",
     FOREIGN_ACCEPTED, NULL},
    // GFS2, OCFS2
    {"lockproto=lock_dlm coherency=full heartbeat=local heartbeat=global cluster_stack= intr "
     "nointr nosuiddir",
     FOREIGN_ACCEPTED, NULL},

    {"errors=remount-ro errors=panic errors=withdraw errors=deactivate data_err=abort "
     "data_err=ignore warn_on_error nowarn_on_error",
     FOREIGN_IGNORED,
     "after an error lunfs fails the affected requests with EIO, marks damaged metadata for "
     "fsck.lunfs and continues"},
    {"nobarrier barrier=0 data=writeback journal_async_commit nojournal_checksum noblock_validity "
     "noauto_da_alloc",
     FOREIGN_IGNORED, "lunfs always orders, checksums and flushes its journal"},
    {"commit=", FOREIGN_IGNORED, "only fsync makes data durable at a known time"},
    {"quota noquota quota= usrquota grpquota prjquota uquota gquota pquota uqnoenforce gqnoenforce "
     "pqnoenforce qnoenforce usrjquota= grpjquota= jqfmt= quota_quantum=",
     FOREIGN_IGNORED, "quotas belong to the volume; use 'lunfs quota on' or 'lunfs quota off'"},
    {"noacl nouser_xattr", FOREIGN_IGNORED, "ACLs and extended attributes are always enabled"},
    {"grpid bsdgroups suiddir", FOREIGN_IGNORED,
     "new files inherit only the group, and only from a directory with the setgid bit"},
    {"mand", FOREIGN_IGNORED, "file locks are advisory"},
    {"localflocks localcaching coherency=buffered", FOREIGN_IGNORED,
     "file locks and caches are always coherent across the cluster"},
    {"locktable= hostdata= preferred_slot=", FOREIGN_IGNORED,
     "lunfs takes the cluster from corosync and chooses its own slot"},
    {"nouuid", FOREIGN_IGNORED, "give a copy of a volume its own UUID with 'lunfs uuid --new'"},
    {"inode32", FOREIGN_IGNORED, "inode numbers may need more than 32 bits"},
    {"resuid= resgid= minixdf stripe= inode_readahead_blks= max_batch_time= min_batch_time= "
     "journal_ioprio= init_itable init_itable= noinit_itable max_dir_size_kb= nombcache "
     "mb_optimize_scan= prefetch_block_bitmaps no_prefetch_block_bitmaps orlov oldalloc "
     "allocsize= logbufs= logbsize= sunit= swidth= swalloc noalign filestreams "
     "statfs_quantum= statfs_percent= rgrplvb norgrplvb loccookie noloccookie upgrade "
     "ignore_local_fs atime_quantum= localalloc= resv_level= dir_resv_level=",
     FOREIGN_IGNORED, "it tunes another file system"},

    {"data=journal", FOREIGN_REFUSED, "lunfs journals only metadata; remove the option"},
    {"wsync", FOREIGN_REFUSED, "use fsync on the directory to make a new name durable"},
    {"noload spectator", FOREIGN_REFUSED, "use ro,norecovery to mount without writing to the LUN"},
    {"lockproto=lock_nolock heartbeat=none", FOREIGN_REFUSED,
     "use the option 'local' to mount on a single host"},
    {"journal_dev= journal_path= logdev= rtdev=", FOREIGN_REFUSED,
     "journals and data are stored on the volume's own LUNs; remove the option"},
    {"dax dax=", FOREIGN_REFUSED, "lunfs does not support direct access; remove the option"},
    {"inlinecrypt test_dummy_encryption test_dummy_encryption=", FOREIGN_REFUSED,
     "lunfs does not encrypt files; remove the option"},
    {"context= fscontext= defcontext= rootcontext=", FOREIGN_REFUSED,
     "lunfs cannot apply an SELinux context to a mount; remove the option"},
    {"uid= gid= umask= fmask= dmask=", FOREIGN_REFUSED,
     "each file has its own owner and mode; use chown and chmod"},
};

static bool matches(const char *names, const char *option)
{
    while (*names != '\0') {
        size_t length = strcspn(names, " ");
        if (strncmp(option, names, length) == 0 &&
            (option[length] == '\0' || names[length - 1] == '='))
            return true;
        names += length + (names[length] == ' ');
    }
    return false;
}

const struct foreign_option *mount_options_foreign_find(const char *option)
{
    for (size_t i = 0; i < sizeof(options) / sizeof(options[0]); i++) {
        if (matches(options[i].names, option))
            return &options[i];
    }
    return NULL;
}
