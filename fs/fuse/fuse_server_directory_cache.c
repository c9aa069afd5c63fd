// SPDX-License-Identifier: Apache-2.0
// Lets the kernel cache the attributes of directories for a moment, on any kernel and without
// `keep-names` (rule 71). fs/locks/directory_loans.h decides when.
//
// The core sends these invalidations itself. A directory has no pages, so the kernel waits for no
// request when it invalidates or evicts one, and a node ID says whether it is a directory's.
#include "fs/fuse/fuse_server_request.h"

#include "fs/volume/volume.h"

// Long enough for a burst of operations. It also bounds what a killed worker leaves in the kernel.
static const double cache_s_max = 0.1;

// It fails only if the kernel has forgotten the directory, or the mount is gone.
static void invalidate(struct directory_loans *loans, uint64_t node)
{
    struct fuse_server *server =
        (struct fuse_server *)((char *)loans - offsetof(struct fuse_server, directory_loans));
    fuse_lowlevel_notify_inval_inode(server->session, node, -1, 0);
}

static void inode_may_differ(struct borrower *borrower, uint64_t inode)
{
    struct fuse_server *server =
        (struct fuse_server *)((char *)borrower - offsetof(struct fuse_server, borrower));
    directory_loans_end(&server->directory_loans, inode);
}

void fuse_directory_cache_init(struct fuse_server *server)
{
    server->directory_loans.invalidate = invalidate;
    server->borrower.inode_may_differ = inode_may_differ;
}

static struct directory_reply reply_of(const struct fuse_server *server,
                                       const struct attributes *attributes)
{
    return (struct directory_reply){
        .inode = attributes->inode,
        .node = fuse_node_make(server, attributes),
        .mode = attributes->stat.st_mode,
        .uid = attributes->stat.st_uid,
        .gid = attributes->stat.st_gid,
        .has_xattrs = attributes->xattr_count > 0,
    };
}

double fuse_directory_cache_s(struct fuse_request *request)
{
    struct fuse_server *server = request->server;
    if (!S_ISDIR(request->out.attributes.stat.st_mode) || server->skips_recalls)
        return 0;
    struct directory_reply reply = reply_of(server, &request->out.attributes);
    double lease_s = fuse_server_lease_s(server);
    bool has_lock = lease_s > 0 && operation_lend(server->volume, reply.inode, reply.node, 0);
    if (!directory_loans_lend(&server->directory_loans, &reply, request->pid, has_lock))
        return 0;
    atomic_fetch_add_explicit(&server->loan_count, 1, memory_order_relaxed);
    return lease_s < cache_s_max ? lease_s : cache_s_max;
}

void fuse_directory_cache_note(struct fuse_server *server, const struct attributes *attributes)
{
    if (!S_ISDIR(attributes->stat.st_mode))
        return;
    struct directory_reply reply = reply_of(server, attributes);
    directory_loans_note(&server->directory_loans, &reply);
}
