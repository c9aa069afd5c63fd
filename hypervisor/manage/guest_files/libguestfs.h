// SPDX-License-Identifier: Apache-2.0
// The calls of guestfs(3) that we use. The library is loaded when it is needed, and its ABI is
// stable, so neither the package nor the build depends on it and on all that its appliance needs.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct guestfs_h;
struct paths;
struct text;

// The keys of optional arguments, each followed by its value.
enum {
    LIBGUESTFS_END = -1,
    LIBGUESTFS_DRIVE_READONLY = 0,
    LIBGUESTFS_DRIVE_FORMAT = 1,
    LIBGUESTFS_DRIVE_PROTOCOL = 5,
    LIBGUESTFS_DRIVE_SERVER = 6,
    LIBGUESTFS_DRIVE_BLOCKSIZE = 12,
    LIBGUESTFS_TAR_NUMERICOWNER = 1,
    LIBGUESTFS_TAR_XATTRS = 3,
    LIBGUESTFS_TAR_SELINUX = 4,
    LIBGUESTFS_TAR_ACLS = 5,
};

struct libguestfs_status {
    int64_t device, inode, mode, links, owner, group, special_device, size, block_bytes, blocks;
    int64_t accessed_s, accessed_ns, modified_s, modified_ns, changed_s, changed_ns;
    int64_t spare[6];
};

struct libguestfs_statuses {
    uint32_t count;
    struct libguestfs_status *each;
};

// The result, the name after "guestfs_", and the parameters.
#define LIBGUESTFS_CALLS(CALL)                                                                     \
    CALL(struct guestfs_h *, create, void)                                                         \
    CALL(void, close, struct guestfs_h *)                                                          \
    CALL(void, set_error_handler, struct guestfs_h *, void (*)(void), void *)                      \
    CALL(const char *, last_error, struct guestfs_h *)                                             \
    CALL(int, last_errno, struct guestfs_h *)                                                      \
    CALL(int, set_backend, struct guestfs_h *, const char *)                                       \
    CALL(const char *, get_path, struct guestfs_h *)                                               \
    CALL(int, set_path, struct guestfs_h *, const char *)                                          \
    CALL(int, set_cachedir, struct guestfs_h *, const char *)                                      \
    CALL(int, set_tmpdir, struct guestfs_h *, const char *)                                        \
    CALL(int, add_drive_opts, struct guestfs_h *, const char *, ...)                               \
    CALL(int, launch, struct guestfs_h *)                                                          \
    CALL(int, ping_daemon, struct guestfs_h *)                                                     \
    CALL(char **, list_filesystems, struct guestfs_h *)                                            \
    CALL(char *, vfs_label, struct guestfs_h *, const char *)                                      \
    CALL(int64_t, blockdev_getsize64, struct guestfs_h *, const char *)                            \
    CALL(int, mount_ro, struct guestfs_h *, const char *, const char *)                            \
    CALL(int, umount_all, struct guestfs_h *)                                                      \
    CALL(char *, realpath, struct guestfs_h *, const char *)                                       \
    CALL(char **, ls, struct guestfs_h *, const char *)                                            \
    CALL(char **, readlinklist, struct guestfs_h *, const char *, char *const *)                   \
    CALL(struct libguestfs_status *, statns, struct guestfs_h *, const char *)                     \
    CALL(struct libguestfs_statuses *, lstatnslist, struct guestfs_h *, const char *,              \
         char *const *)                                                                            \
    CALL(void, free_statns, struct libguestfs_status *)                                            \
    CALL(void, free_statns_list, struct libguestfs_statuses *)                                     \
    CALL(int, download, struct guestfs_h *, const char *, const char *)                            \
    CALL(int, tar_out_opts, struct guestfs_h *, const char *, const char *, ...)

struct libguestfs {
// NOLINTNEXTLINE(bugprone-macro-parentheses): it declares the name
#define LIBGUESTFS_MEMBER(result, name, ...) result (*name)(__VA_ARGS__);
    LIBGUESTFS_CALLS(LIBGUESTFS_MEMBER)
#undef LIBGUESTFS_MEMBER
};

// It stays loaded. False with one sentence in `why`.
bool libguestfs_load(struct libguestfs *calls, struct text *why);
// Takes over a list of strings that a call has returned. False if that is NULL.
bool libguestfs_take(char **strings, struct paths *list);
