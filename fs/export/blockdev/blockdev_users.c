// SPDX-License-Identifier: Apache-2.0
#include "fs/export/blockdev/blockdev_users.h"

#include "vhd/host/file_locks.h"

struct search {
    const struct process_identity *known;
    struct blockdev_users *users;
    struct device_user known_lock; // its process is none until that is found
};

// Two QEMUs with share-rw allow other writers.
static bool is_rival(const struct device_user *user, const struct device_user *known)
{
    return known->process.pid != 0 && user->has_lock &&
           (user->has_second_lock || known->has_second_lock) &&
           !process_is_same(&user->process, &known->process) &&
           (user->node_system != known->node_system || user->node_inode != known->node_inode);
}

static void note_user(void *context, const struct device_user *user)
{
    struct search *search = context;
    struct blockdev_users *users = search->users;
    bool is_known = process_is_same(&user->process, search->known);
    users->any = user->process;
    users->is_open_by_known |= is_known;
    users->has_cached_writer |= user->is_writable && user->is_cached;
    if (user->has_lock && is_known)
        search->known_lock = *user;
    if (is_rival(user, &search->known_lock))
        users->rival = user->process;
    if (user->has_lock && (is_known || users->locker.pid == 0))
        users->locker = user->process;
    if (user->is_writable && (is_known || users->opener.pid == 0))
        users->opener = user->process;
}

// The known process first: listing all descriptors of a busy host takes a tenth of a second.
int blockdev_users_find(mode_t type, dev_t device, const struct process_identity *known,
                        enum blockdev_search extent, struct blockdev_users *users)
{
    struct search search = {.known = known, .users = users};
    struct device_query query = {.type = type,
                                 .device = device,
                                 .pid = known->pid,
                                 .lock_byte = VHD_LOCK_DOES + VHD_LOCK_WRITE,
                                 .second_lock_byte = VHD_LOCK_FORBIDS + VHD_LOCK_WRITE};
    *users = (struct blockdev_users){0};
    if (known->pid > 0)
        device_users_visit(&query, note_user, &search);
    if (extent == BLOCKDEV_SEARCH_KNOWN ||
        (extent == BLOCKDEV_SEARCH_LOCKER && users->locker.pid != 0))
        return 0;
    query.pid = 0;
    return device_users_visit(&query, note_user, &search);
}

// A QEMU that has its lock relies on what it reads, so its reads need the disk too.
bool blockdev_users_need_disk(const struct blockdev_users *users, bool has_writes,
                              struct blockdev_writer *writer)
{
    writer->uses_locks = users->locker.pid != 0;
    writer->process = writer->uses_locks ? users->locker : users->opener;
    return writer->uses_locks || has_writes;
}

// A program without locks does not say when it has finished, except by closing the device.
enum blockdev_verdict blockdev_users_judge(const struct blockdev_users *users,
                                           struct blockdev_writer *writer)
{
    if (users->locker.pid != 0) {
        *writer = (struct blockdev_writer){users->locker, true};
        return BLOCKDEV_KEEP;
    }
    if (!users->is_open_by_known)
        return BLOCKDEV_RELEASE;
    return writer->uses_locks ? BLOCKDEV_OFFER : BLOCKDEV_KEEP;
}
