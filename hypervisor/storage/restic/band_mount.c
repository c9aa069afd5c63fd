// SPDX-License-Identifier: Apache-2.0
// An inode number says what the inode is, so the server keeps nothing for the kernel.
#include "hypervisor/storage/restic/band_mount.h"

#include <fuse3/fuse_lowlevel.h>
#include <inttypes.h>
#include <signal.h>
#include <sys/param.h>

#include "base/cleanup.h"
#include "base/json.h"
#include "base/memory.h"
#include "hypervisor/errors/codes.h"

enum { KIND_BITS = 3, FILE_BITS = 24, VALID_S = 7 * 86400, NS_PER_S = 1000000000, SIZE_BYTES = 24 };

enum node_kind {
    NODE_NONE,
    NODE_ROOT = FUSE_ROOT_ID,
    NODE_MANIFEST,
    NODE_SMALL,
    NODE_LARGE,
    NODE_SIZE,
    NODE_GROUP,
    NODE_BAND
};

struct node {
    enum node_kind kind;
    uint64_t file;
    uint64_t number; // of a group or a band
};

struct server {
    const struct bands *bands;
    const char *manifest;
    char *buffer; // of BAND_BYTES
};

// --- the tree ------------------------------------------------------------------------------------

static fuse_ino_t encode(struct node node)
{
    return (node.number << FILE_BITS | node.file) << KIND_BITS | node.kind;
}

static struct node decode(fuse_ino_t inode)
{
    return (struct node){(enum node_kind)(inode % (1U << KIND_BITS)),
                         (inode >> KIND_BITS) % (1U << FILE_BITS),
                         inode >> (KIND_BITS + FILE_BITS)};
}

// The first entry of a directory from `*position` on, which is advanced past it.
static struct node next_entry(const struct bands *bands, struct node parent, uint64_t *position)
{
    const struct banded_file *file = &bands->files[parent.file];
    uint64_t at = (*position)++;
    if (parent.kind == NODE_ROOT && at >= bands->count)
        return (struct node){.kind = at == bands->count ? NODE_MANIFEST : NODE_NONE};
    if (parent.kind == NODE_ROOT)
        return (struct node){
            bands_apply_to(bands->files[at].member->size) ? NODE_LARGE : NODE_SMALL, at, 0};
    if (parent.kind == NODE_LARGE && at == 0)
        return (struct node){NODE_SIZE, parent.file, 0};
    bool is_group = parent.kind == NODE_GROUP;
    size_t index = bands_find(file, is_group ? parent.number * BAND_GROUP_BANDS + at
                                             : (at - 1) * BAND_GROUP_BANDS);
    if (index == file->count)
        return (struct node){.kind = NODE_NONE};
    uint64_t band = file->bands[index].number, group = band / BAND_GROUP_BANDS;
    *position = is_group ? band % BAND_GROUP_BANDS + 1 : group + 2;
    return is_group
               ? (struct node){group == parent.number ? NODE_BAND : NODE_NONE, parent.file, band}
               : (struct node){NODE_GROUP, parent.file, group};
}

static void add_name(const struct bands *bands, struct node node, struct text *name)
{
    if (node.kind == NODE_BAND)
        text_add(name, BAND_NAME, node.number * BAND_BYTES);
    else if (node.kind == NODE_GROUP)
        text_add(name, BAND_GROUP, node.number);
    else if (node.kind == NODE_SIZE || node.kind == NODE_MANIFEST)
        text_add(name, "%s", node.kind == NODE_SIZE ? BAND_SIZE_FILE : BAND_MANIFEST);
    else
        text_add(name, "%s", bands->files[node.file].member->name);
}

// A name that is a number tells where to look.
static struct node find_entry(const struct bands *bands, struct node parent, const char *wanted)
{
    uint64_t number = strtoull(wanted, NULL, 10);
    uint64_t position = parent.kind == NODE_GROUP   ? number / BAND_BYTES % BAND_GROUP_BANDS
                        : parent.kind == NODE_LARGE ? number
                                                    : 0;
    for (;;) {
        struct node node = next_entry(bands, parent, &position);
        TEXT(name, NAME_MAX + 1);
        if (node.kind != NODE_NONE)
            add_name(bands, node, &name);
        if (node.kind == NODE_NONE || strcmp(name.bytes, wanted) == 0)
            return node;
    }
}

// The contents of a file that is made here, or NULL.
static const char *text_of(const struct server *server, struct node node, struct text *size)
{
    if (node.kind != NODE_SIZE)
        return node.kind == NODE_MANIFEST ? server->manifest : NULL;
    text_add(size, "%" PRIu64 "\n", server->bands->files[node.file].member->size);
    return size->bytes;
}

// A directory has no time, so that restic finds its tree unchanged.
static struct stat status_of(const struct server *server, struct node node)
{
    const struct banded_file *file = &server->bands->files[node.file];
    struct stat status = {.st_ino = encode(node), .st_mode = S_IFDIR | 0700, .st_nlink = 1};
    TEXT(size, SIZE_BYTES);
    if (node.kind == NODE_ROOT || node.kind == NODE_LARGE || node.kind == NODE_GROUP)
        return status;
    const char *text = text_of(server, node, &size);
    uint64_t time_ns = node.kind == NODE_BAND ? file->bands[bands_find(file, node.number)].time_ns
                                              : server->bands->time_ns;
    status.st_mode = S_IFREG | 0600;
    status.st_size =
        (off_t)(text != NULL ? strlen(text)
                             : MIN(BAND_BYTES, file->member->size - node.number * BAND_BYTES));
    status.st_mtim = (struct timespec){(time_t)(time_ns / NS_PER_S), (long)(time_ns % NS_PER_S)};
    return status;
}

static struct fuse_entry_param entry_of(const struct server *server, struct node node)
{
    return (struct fuse_entry_param){.ino = encode(node),
                                     .attr = status_of(server, node),
                                     .attr_timeout = VALID_S,
                                     .entry_timeout = VALID_S};
}

// --- requests ------------------------------------------------------------------------------------

static void on_lookup(fuse_req_t request, fuse_ino_t parent, const char *name)
{
    const struct server *server = fuse_req_userdata(request);
    struct node node = find_entry(server->bands, decode(parent), name);
    if (node.kind == NODE_NONE) {
        fuse_reply_err(request, ENOENT);
        return;
    }
    const struct fuse_entry_param entry = entry_of(server, node);
    fuse_reply_entry(request, &entry);
}

static void on_getattr(fuse_req_t request, fuse_ino_t inode, struct fuse_file_info *info)
{
    const struct stat status = status_of(fuse_req_userdata(request), decode(inode));
    (void)info;
    fuse_reply_attr(request, &status, VALID_S);
}

static void on_readdirplus(fuse_req_t request, fuse_ino_t inode, size_t room, off_t offset,
                           struct fuse_file_info *info)
{
    const struct server *server = fuse_req_userdata(request);
    uint64_t position = (uint64_t)offset;
    size_t length = 0;
    (void)info;
    room = MIN(room, BAND_BYTES);
    for (struct node node;
         (node = next_entry(server->bands, decode(inode), &position)).kind != NODE_NONE;) {
        const struct fuse_entry_param entry = entry_of(server, node);
        TEXT(name, NAME_MAX + 1);
        add_name(server->bands, node, &name);
        size_t needed = fuse_add_direntry_plus(request, server->buffer + length, room - length,
                                               name.bytes, &entry, (off_t)position);
        if (needed > room - length)
            break;
        length += needed;
    }
    fuse_reply_buf(request, server->buffer, length);
}

static void on_open(fuse_req_t request, fuse_ino_t inode, struct fuse_file_info *info)
{
    (void)inode;
    info->direct_io = 1;
    fuse_reply_open(request, info);
}

// restic would take a short read for the end of the band.
static void on_read(fuse_req_t request, fuse_ino_t inode, size_t wanted, off_t offset,
                    struct fuse_file_info *info)
{
    const struct server *server = fuse_req_userdata(request);
    struct node node = decode(inode);
    off_t end = status_of(server, node).st_size, from = MIN(offset, end);
    size_t length = MIN(wanted, (size_t)(end - from));
    TEXT(size, SIZE_BYTES);
    const char *text = text_of(server, node, &size);
    (void)info;
    if (text != NULL)
        fuse_reply_buf(request, text + from, length);
    else if (pread(server->bands->files[node.file].member->file, server->buffer, length,
                   (off_t)node.number * BAND_BYTES + from) == (ssize_t)length)
        fuse_reply_buf(request, server->buffer, length);
    else
        fuse_reply_err(request, EIO);
}

static int serve(const struct bands *bands, int device)
{
    static const struct fuse_lowlevel_ops operations = {.lookup = on_lookup,
                                                        .getattr = on_getattr,
                                                        .readdirplus = on_readdirplus,
                                                        .open = on_open,
                                                        .read = on_read};
    char program[] = "lunvm";
    struct fuse_args arguments = {.argc = 1, .argv = (char *[]){program, NULL}};
    CLEANUP_JSON struct json_object *manifest = bands_describe(bands, BANDS_ALL);
    CLEANUP_FREE char *buffer = memory_new(BAND_BYTES);
    struct server server = {bands, json_record_encode(manifest, 0, NULL), buffer};
    if (server.manifest == NULL)
        return 1;
    TEXT(mounted, SIZE_BYTES);
    text_add(&mounted, "/dev/fd/%d", device);
    struct fuse_session *session =
        fuse_session_new(&arguments, &operations, sizeof(operations), &server);
    return session == NULL || fuse_session_mount(session, mounted.bytes) != 0 ||
           fuse_session_loop(session) != 0;
}

bool band_mount_open(struct private_mount *mount, const struct bands *bands, struct text *why)
{
    static const struct child_options options = {
        .input = CHILD_NOTHING, .output = CHILD_NOTHING, .death_signal = SIGKILL};
    if (!private_mount_prepare(mount, "vm", why))
        return false;
    CLEANUP_CLOSE int device = private_mount_fuse(mount, why);
    if (device < 0)
        return false;
    int result = child_fork(&mount->server, &options);
    if (result == 0 && mount->server.pid == 0)
        _exit(serve(bands, device));
    if (result != 0)
        text_fail(why, CODE_HOST_RESOURCES, "cannot start a process: %s", strerror(-result));
    return result == 0;
}
