// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/guest_files/guest_tree.h"

#include <ctype.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/escape.h"
#include "base/json.h"
#include "hypervisor/errors/codes.h"

enum { ESCAPE_BYTES = 4 }; // \xNN

// --- names ---------------------------------------------------------------------------------------

static void add_escaped(struct json_object *entry, const char *member, const char *name)
{
    TEXT(plain, ESCAPE_BYTES * PATH_MAX);
    TEXT(escaped, ESCAPE_BYTES * PATH_MAX);
    for (const char *at = name ?: ""; *at != '\0'; at++)
        text_add(&plain, *at == '\\' ? "\\x%02x" : "%c", *at);
    escape_add(&escaped, plain.bytes);
    json_add_text(entry, member, escaped.length > 0 ? escaped.bytes : NULL);
}

static bool unescape(const char *from, struct text *to)
{
    for (; *from != '\0'; from += *from == '\\' ? ESCAPE_BYTES : 1) {
        int byte = (unsigned char)*from;
        if (byte == '\\')
            byte = from[1] == 'x' && isxdigit((unsigned char)from[2]) &&
                           isxdigit((unsigned char)from[3])
                       ? (int)strtol((char[]){from[2], from[3], '\0'}, NULL, 16)
                       : 0;
        if (byte == 0)
            return false;
        text_add(to, "%c", byte);
    }
    return true;
}

// --- file systems --------------------------------------------------------------------------------

// `mountable` is /dev/sda1, /dev/GROUP/VOLUME or btrfsvol:/dev/sda1/NAME, which has no size.
static void add_file_system(struct guest_tree *tree, const char *mountable, const char *format)
{
    const struct appliance *appliance = tree->appliance;
    struct json_object *entry = json_append_object(tree->top);
    const char *device = strstr(mountable, "/dev/");
    CLEANUP_FREE char *label = appliance->calls.vfs_label(appliance->handle, mountable);
    int64_t size = appliance->calls.blockdev_getsize64(appliance->handle, mountable);
    TEXT(name, PATH_MAX);
    for (const char *at = device != NULL ? device + strlen("/dev/") : mountable; *at != '\0'; at++)
        text_add(&name, "%c", *at == '/' ? ':' : *at);
    add_escaped(entry, "name", name.bytes);
    json_add_text(entry, "type", "filesystem");
    json_add_signed(entry, "size_bytes", MAX(size, 0));
    add_escaped(entry, "format", format);
    add_escaped(entry, "label", label);
}

bool guest_tree_open(struct guest_tree *tree, const struct appliance *appliance, struct text *why)
{
    *tree = (struct guest_tree){.appliance = appliance, .top = json_object_new_array()};
    if (!libguestfs_take(appliance->calls.list_filesystems(appliance->handle), &tree->mountables))
        return appliance_fail(appliance, "cannot list the guest's file systems", why);
    for (size_t i = 0; i + 1 < tree->mountables.count; i += 2)
        add_file_system(tree, tree->mountables.each[i], tree->mountables.each[i + 1]);
    return true;
}

static bool mount_only(struct guest_tree *tree, const char *mountable, struct text *why)
{
    const struct appliance *appliance = tree->appliance;
    if (tree->mounted == mountable)
        return true;
    bool is_mounted = appliance->calls.umount_all(appliance->handle) == 0 &&
                      appliance->calls.mount_ro(appliance->handle, mountable, "/") == 0;
    tree->mounted = is_mounted ? mountable : NULL;
    return is_mounted || appliance_fail(appliance, "cannot read this file system", why);
}

static bool enter(struct guest_tree *tree, const char *name, size_t length, struct text *why)
{
    TEXT(all, PATH_MAX);
    for (size_t i = 0; i < json_length(tree->top); i++) {
        const char *known = json_text(json_at(tree->top, i), "name");
        if (strlen(known) == length && strncmp(known, name, length) == 0)
            return mount_only(tree, tree->mountables.each[2 * i], why);
        text_add(&all, "%s/%s", i > 0 ? ", " : "", known);
    }
    text_fail(why, CODE_NO_FILE, "the path must begin with one of the backup's file systems: %s",
              all.length > 0 ? all.bytes : "none was found");
    return false;
}

// --- files ---------------------------------------------------------------------------------------

struct found_file {
    char path[PATH_MAX + 2];
    struct libguestfs_status status;
};

// tar_out would follow a link into the appliance's own files, and download takes a path that begins
// with /dev/ for a device. So the result has no links, and begins with "/.".
static bool find(struct guest_tree *tree, const char *path, struct found_file *found,
                 struct text *why)
{
    const struct appliance *appliance = tree->appliance;
    const char *top = path + strspn(path, "/"), *rest = strchrnul(top, '/');
    TEXT(inside, PATH_MAX);
    if (!unescape(*rest != '\0' ? rest : "/", &inside) || inside.truncated) {
        text_fail(why, CODE_SETTING, "invalid path '%.200s': %s", path,
                  inside.truncated ? "it is too long"
                                   : "separate names with /, and write a backslash as \\x5c");
        return false;
    }
    if (!enter(tree, top, (size_t)(rest - top), why))
        return false;
    CLEANUP_FREE char *real = appliance->calls.realpath(appliance->handle, inside.bytes);
    struct libguestfs_status *status =
        real != NULL ? appliance->calls.statns(appliance->handle, real) : NULL;
    if (status == NULL)
        return appliance_fail(appliance, path, why);
    (void)snprintf(found->path, sizeof(found->path), "/.%s", real);
    found->status = *status;
    appliance->calls.free_statns(status);
    return true;
}

static void add_entry(struct json_object *entries, const char *name,
                      const struct libguestfs_status *status, const char *target)
{
    struct json_object *entry = json_append_object(entries);
    add_escaped(entry, "name", name);
    json_add_text(entry, "type",
                  S_ISDIR(status->mode)   ? "directory"
                  : S_ISREG(status->mode) ? "file"
                  : S_ISLNK(status->mode) ? "link"
                                          : "other");
    json_add_signed(entry, "size_bytes", status->size);
    json_add_signed(entry, "mode", status->mode & ALLPERMS);
    json_add_signed(entry, "uid", status->owner);
    json_add_signed(entry, "gid", status->group);
    json_add_signed(entry, "modified", status->modified_s);
    add_escaped(entry, "target", target);
}

static bool add_entries(const struct appliance *appliance, const char *directory,
                        struct json_object *entries)
{
    const struct libguestfs *calls = &appliance->calls;
    CLEANUP_PATHS struct paths names = {.count = 0};
    CLEANUP_PATHS struct paths targets = {.count = 0};
    if (!libguestfs_take(calls->ls(appliance->handle, directory), &names))
        return false;
    if (names.count == 0)
        return true;
    if (!libguestfs_take(calls->readlinklist(appliance->handle, directory, names.each), &targets))
        return false;
    struct libguestfs_statuses *statuses =
        calls->lstatnslist(appliance->handle, directory, names.each);
    if (statuses == NULL)
        return false;
    bool is_complete = statuses->count == names.count && targets.count == names.count;
    for (size_t i = 0; is_complete && i < names.count; i++)
        add_entry(entries, names.each[i], &statuses->each[i], targets.each[i]);
    calls->free_statns_list(statuses);
    return is_complete;
}

struct json_object *guest_tree_list(struct guest_tree *tree, const char *path, struct text *why)
{
    struct found_file found = {.path = ""};
    if (path[strspn(path, "/")] == '\0')
        return json_object_get(tree->top);
    if (!find(tree, path, &found, why))
        return NULL;
    CLEANUP_JSON struct json_object *entries = json_object_new_array();
    if (!S_ISDIR(found.status.mode)) {
        add_entry(entries, basename(found.path), &found.status, NULL);
    } else if (!add_entries(tree->appliance, found.path, entries)) {
        appliance_fail(tree->appliance, path, why);
        return NULL;
    }
    return json_object_get(entries);
}

bool guest_tree_extract(struct guest_tree *tree, const char *path, bool as_tar, int pipe,
                        struct text *why)
{
    const struct appliance *appliance = tree->appliance;
    struct found_file found = {.path = ""};
    TEXT(output, NAME_MAX);
    text_add(&output, "/proc/self/fd/%d", pipe);
    if (!find(tree, path, &found, why))
        return false;
    if (as_tar ? !S_ISDIR(found.status.mode) : !S_ISREG(found.status.mode)) {
        text_fail(why, CODE_UNSUPPORTED, "%s is %s", path,
                  as_tar                       ? "not a directory"
                  : S_ISDIR(found.status.mode) ? "a directory; --tar extracts it as an archive"
                                               : "not a regular file");
        return false;
    }
    // libguestfs passes the path through a shell to tar, which would change these characters.
    if (as_tar && strpbrk(found.path, "\n\\") != NULL) {
        text_fail(why, CODE_UNSUPPORTED,
                  "%s has a newline or a backslash in its path; extract a directory above it",
                  path);
        return false;
    }
    // The appliance does not have the names of the guest's users.
    int result = as_tar ? appliance->calls.tar_out_opts(
                              appliance->handle, found.path, output.bytes,
                              LIBGUESTFS_TAR_NUMERICOWNER, 1, LIBGUESTFS_TAR_XATTRS, 1,
                              LIBGUESTFS_TAR_SELINUX, 1, LIBGUESTFS_TAR_ACLS, 1, LIBGUESTFS_END)
                        : appliance->calls.download(appliance->handle, found.path, output.bytes);
    return result == 0 || appliance_fail(appliance, path, why);
}
